//! The assignors that a coordinator runs for groups of the consumer protocol (KIP-848): `uniform`, the default, and
//! `range`. They are pure functions from members and topics to a target assignment.

use alloc::vec::Vec;

use crate::sorted::{SortedMap, SortedSet};
use crate::types::{AssignorName, GroupInstanceId, MemberId, TopicId, TopicPartition};

mod heterogeneous;
mod homogeneous;
mod range;

#[cfg(test)]
mod tests;

/// The assignor of groups whose members ask for none.
pub(super) const DEFAULT: &str = "uniform";

/// A member as an assignor sees it.
#[derive(Debug)]
pub(super) struct Subscriber {
    pub(super) instance: Option<GroupInstanceId>,
    /// The subscribed topics that exist.
    pub(super) topics: SortedSet<TopicId>,
    /// The member's previous target assignment.
    pub(super) target: Vec<TopicPartition>,
}

pub(super) type Members = SortedMap<MemberId, Subscriber>;

/// A target assignment: the sorted partitions of each member.
pub(super) type Target = SortedMap<MemberId, Vec<TopicPartition>>;

pub(super) fn supported(name: &AssignorName) -> bool {
    matches!(&*name.0, "uniform" | "range")
}

/// Runs an assignor over the members and the partition counts of the topics. Every partition of a subscribed topic
/// goes to exactly one of the topic's subscribers.
pub(super) fn assign(name: &AssignorName, members: &Members, topics: &SortedMap<TopicId, u32>) -> Target {
    let mut target = match &*name.0 {
        "range" => range::assign(members, topics),
        _ if is_homogeneous(members) => homogeneous::assign(members, topics),
        _ => heterogeneous::assign(members, topics),
    };
    for owned in target.values_mut() {
        owned.sort();
    }
    target
}

/// Whether all members subscribe to the same topics.
fn is_homogeneous(members: &Members) -> bool {
    let mut topics = members.values().map(|member| &member.topics);
    let first = topics.next();
    topics.all(|topics| Some(topics) == first)
}

/// A target that assigns no partitions to any member.
fn empty_target(members: &Members) -> Target {
    members.keys().map(|member| (member.clone(), Vec::new())).collect()
}

fn partitions(topic: TopicId, count: u32) -> impl Iterator<Item = TopicPartition> {
    (0..count).map(move |index| TopicPartition::new(topic, index as i32))
}

fn exists(topics: &SortedMap<TopicId, u32>, partition: TopicPartition) -> bool {
    topics
        .get(&partition.topic)
        .is_some_and(|&count| (partition.partition.0 as u32) < count)
}
