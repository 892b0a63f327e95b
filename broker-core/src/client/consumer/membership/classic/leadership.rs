//! The leader of a classic group: its view of the members, and running the assignor.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::consumer::assignor::{self, AssignorMember};
use crate::config::ConsumerConfig;
use crate::protocol::consumer_protocol::{Assignment, StickyUserData, Subscription};
use crate::protocol::{JoinGroupMember, JoinGroupResponse};
use crate::sorted::SortedMap;
use crate::types::{AssignorName, GroupEpoch, MemberId, PartitionIndex, TopicName};

/// The state that only the group leader has.
pub(super) struct Leadership {
    strategy: AssignorName,
    members: Vec<AssignorMember>,
    /// The partition counts that the assignment was made from.
    assigned: Option<SortedMap<TopicName, u32>>,
    /// Whether the coordinator told the leader to skip the assignment, because the group already has one.
    skips_assignment: bool,
}

impl Leadership {
    /// The leader's state from a JoinGroup response. `None` for other members.
    pub fn of(response: &JoinGroupResponse) -> Option<Leadership> {
        if response.leader.is_none() || response.leader != response.member {
            return None;
        }
        let strategy = response.protocol.clone()?;
        let members = response.members.iter().map(|member| assignor_member(member, &strategy));
        Some(Leadership {
            members: members.collect(),
            strategy,
            assigned: None,
            skips_assignment: response.skip_assignment,
        })
    }

    /// The members' subscribed topics, with duplicates.
    pub fn topics(&self) -> impl Iterator<Item = &TopicName> {
        self.members.iter().flat_map(|member| &member.topics)
    }

    /// Runs the assignor with these partition counts, and encodes the result for SyncGroup. The result is empty if the
    /// assignment is skipped, and `None` if the strategy is unknown.
    pub fn assign(&mut self, counts: SortedMap<TopicName, u32>) -> Option<Vec<(MemberId, Bytes)>> {
        let mut encoded = Vec::new();
        if !self.skips_assignment {
            for (member, partitions) in assignor::assign(&self.strategy, &self.members, &counts)? {
                let partitions = by_topic(partitions.into_iter());
                encoded.push((member, Assignment { partitions }.encode()));
            }
        }
        self.assigned = Some(counts);
        Some(encoded)
    }

    /// Whether a topic's partition count has changed since the assignment.
    pub fn is_outdated(&self, count: impl Fn(&TopicName) -> Option<u32>) -> bool {
        let Some(assigned) = &self.assigned else { return false };
        self.topics().any(|topic| count(topic) != assigned.get(topic).copied())
    }
}

/// The configured assignment strategies, in order of preference.
pub(super) fn strategies(config: &ConsumerConfig) -> Vec<AssignorName> {
    let names = config.partition_assignment_strategy.iter();
    names.map(|name| AssignorName::from(name.as_str())).collect()
}

/// A member whose subscription cannot be read subscribes to nothing.
fn assignor_member(member: &JoinGroupMember, strategy: &AssignorName) -> AssignorMember {
    let subscription = Subscription::decode(&member.metadata).ok();
    let topics = subscription.as_ref().map(|subscription| subscription.topics.clone());
    let claim = subscription.and_then(|subscription| {
        if &*strategy.0 == "sticky" {
            let memory = StickyUserData::decode(subscription.user_data.as_deref()?).ok()?;
            return Some((memory.partitions, memory.generation));
        }
        Some((subscription.owned, subscription.generation))
    });
    let (owned, generation) = claim.unwrap_or((Vec::new(), GroupEpoch::NONE));
    AssignorMember {
        id: member.member.clone(),
        instance: member.instance.clone(),
        topics: topics.unwrap_or_default(),
        owned: owned
            .into_iter()
            .flat_map(|(topic, indexes)| indexes.into_iter().map(move |index| (topic.clone(), index)))
            .collect(),
        generation,
    }
}

/// Groups partitions by topic.
pub(super) fn by_topic(
    partitions: impl Iterator<Item = (TopicName, PartitionIndex)>,
) -> Vec<(TopicName, Vec<PartitionIndex>)> {
    let mut topics: SortedMap<TopicName, Vec<PartitionIndex>> = SortedMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    topics.into_iter().collect()
}
