//! The assignors of the classic protocol, which the leader of a group runs: `range`, `roundrobin`, `sticky` and
//! `cooperative-sticky`. They are pure functions from members and topics to assignments.

use alloc::vec::Vec;

use crate::sorted::{SortedMap, SortedSet, sort_by_key};
use crate::types::{AssignorName, GroupEpoch, GroupInstanceId, MemberId, PartitionIndex, TopicName};

mod range;
mod round_robin;
mod sticky;

#[cfg(test)]
mod tests;

/// A partition identified by topic name instead of topic id.
pub type NamedPartition = (TopicName, PartitionIndex);

/// The partitions assigned to each member. Every member has an entry, possibly empty.
pub type Assignments = SortedMap<MemberId, Vec<NamedPartition>>;

/// A member as an assignor sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AssignorMember {
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<GroupInstanceId>,
    /// The subscribed topics. Topics that do not exist are ignored.
    pub topics: Vec<TopicName>,
    /// The partitions that the member claims to own. Only the sticky assignors use this.
    pub owned: Vec<NamedPartition>,
    /// The generation in which the member was assigned `owned`; [`GroupEpoch::NONE`] if unknown.
    pub generation: GroupEpoch,
}

/// Whether there is an assignor of this name.
pub fn supported(name: &AssignorName) -> bool {
    matches!(&*name.0, "range" | "roundrobin" | "sticky" | "cooperative-sticky")
}

/// Whether members keep their partitions during a rebalance, and hand them over in two rounds (KIP-429). A member does
/// so only if all its assignors are cooperative.
pub fn is_cooperative(name: &AssignorName) -> bool {
    &*name.0 == "cooperative-sticky"
}

/// Runs the assignor called `name` over `members` and the partition counts of `topics`. `None` if there is no such
/// assignor.
///
/// Every partition of a subscribed topic goes to exactly one of the topic's subscribers, except that
/// `cooperative-sticky` gives a partition to nobody while its former owner has still to release it.
pub fn assign(
    name: &AssignorName,
    members: &[AssignorMember],
    topics: &SortedMap<TopicName, u32>,
) -> Option<Assignments> {
    match &*name.0 {
        "range" => Some(range::assign(members, topics)),
        "roundrobin" => Some(round_robin::assign(members, topics)),
        "sticky" => Some(sticky::assign(members, topics).assignments),
        "cooperative-sticky" => Some(sticky::assign_cooperatively(members, topics)),
        _ => None,
    }
}

/// An empty assignment for every member.
fn empty_assignments(members: &[AssignorMember]) -> Assignments {
    members.iter().map(|member| (member.id.clone(), Vec::new())).collect()
}

/// The members in the order that `range` and `roundrobin` use: static members by instance id, then the others by member
/// id, so that restarting a static member moves nothing (KIP-345).
fn by_instance(members: &[AssignorMember]) -> Vec<&AssignorMember> {
    let mut sorted: Vec<_> = members.iter().collect();
    sort_by_key(&mut sorted, |member| {
        (member.instance.is_none(), &member.instance, &member.id)
    });
    sorted
}

/// The topics that exist and that somebody subscribes to, with their partition counts.
fn subscribed<'a>(members: &[AssignorMember], topics: &'a SortedMap<TopicName, u32>) -> SortedMap<&'a TopicName, u32> {
    let names: SortedSet<&TopicName> = members.iter().flat_map(|member| &member.topics).collect();
    let known = topics.iter().filter(|(topic, _)| names.contains(topic));
    known.map(|(topic, &count)| (topic, count)).collect()
}

fn partitions(topic: &TopicName, count: u32) -> impl Iterator<Item = NamedPartition> {
    (0..count).map(move |index| (topic.clone(), PartitionIndex(index as i32)))
}
