//! Share groups: their members, their state on partition leaders and the share coordinator, and the lifecycle of each
//! record.
//!
//! Members and records are derived from network traffic, and the stored state from `__share_group_state`, so both also
//! work with real brokers. Only simulated brokers report a leader's in-memory state.

mod apply;
mod dead_letters;
mod leader;
mod messages;
mod partition;
mod record;
mod settings;
mod stored;
mod traffic;

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, LeaderEpoch, MemberId, NodeId, Offset, TopicName, TopicPartition};
use sim_events::history::{At, SimTime};
use sim_scenario::scenario::WorkerGroup;

use super::{Model, Nodes, Partition};
pub(crate) use dead_letters::DeadLetter;
pub(crate) use leader::{InFlight, Leader};
pub(crate) use messages::{SessionRequest, ShareExchange, acknowledge_result, is_share_request, offsets};
pub(crate) use partition::SharePartition;
pub use record::Ending;
pub(crate) use record::{Action, is_finished};
use settings::Configured;
pub(crate) use settings::Settings;
use stored::StateLog;
pub(crate) use stored::states;

#[derive(Default)]
pub(crate) struct Shares {
    pub groups: SortedMap<GroupId, ShareGroup>,
    /// The partitions of `__share_group_state` that have records.
    pub logs: SortedMap<TopicPartition, StateLog>,
    configured: SortedMap<GroupId, Configured>,
    /// Every topic that any group has configured as its dead-letter topic.
    pub dead_letter_topics: SortedSet<String>,
    /// The dead-letter batches, by partition index, leader epoch and base offset. Brokers write these, so no producer
    /// has sent them.
    pub dead_letter_batches: BTreeSet<(usize, LeaderEpoch, Offset)>,
}

#[derive(Default)]
pub(crate) struct ShareGroup {
    pub members: SortedMap<MemberId, Member>,
    pub partitions: SortedMap<TopicPartition, SharePartition>,
    /// When an administrator last asked to set the group's start offsets.
    pub altered: Option<At>,
    /// When a member last received or acknowledged a record.
    pub progress: Option<At>,
    /// How long each simulated member has worked since the faults ended.
    pub work: SortedMap<NodeId, Work>,
    /// The simulated members that the group has permanently rejected.
    pub refused: SortedSet<NodeId>,
}

pub(crate) struct Member {
    pub node: NodeId,
    /// The incarnation of the member's process.
    pub incarnation: usize,
    pub topics: Vec<TopicName>,
    /// The last assignment that the member received.
    pub assigned: Vec<TopicPartition>,
    /// A later assignment that the member missed, because it had already abandoned that heartbeat.
    lost_assignment: Vec<TopicPartition>,
    heartbeat_sent: SimTime,
    /// Whether the member had already sent a newer heartbeat when a coordinator read the last one.
    is_heartbeat_late: bool,
    /// When the member last joined, left, was removed or subscribed.
    pub changed: SimTime,
    /// Whether the member has joined, and has neither left nor been removed.
    pub is_joined: bool,
}

#[derive(Default)]
pub(crate) struct Work {
    pub busy: Duration,
    /// When the member began its current record. `None` while it is idle.
    pub since: Option<SimTime>,
}

impl Shares {
    pub fn find(&self, group: &GroupId, partition: TopicPartition) -> Option<&SharePartition> {
        self.groups.get(group)?.partitions.get(&partition)
    }

    pub fn partitions(&self) -> impl Iterator<Item = &SharePartition> {
        self.groups.values().flat_map(|group| group.partitions.values())
    }

    pub fn node_of(&self, group: &GroupId, member: &MemberId) -> Option<NodeId> {
        Some(self.groups.get(group)?.members.get(member)?.node)
    }
}

impl ShareGroup {
    pub fn live_members<'a>(&'a self, nodes: &'a Nodes) -> impl Iterator<Item = &'a Member> {
        self.members.values().filter(|member| member.is_live(nodes))
    }

    /// Whether a partition has no consumer because a member missed its assignment (`lost-share-assignment`).
    fn has_lost_assignment(&self, nodes: &Nodes, partition: TopicPartition) -> bool {
        self.live_members(nodes)
            .any(|member| member.lost_assignment.contains(&partition))
            && self
                .live_members(nodes)
                .all(|member| !member.assigned.contains(&partition))
    }

    /// The union of the members' latest subscriptions.
    pub fn topics(&self) -> SortedSet<&str> {
        let topics = self.members.values().flat_map(|member| &member.topics);
        topics.map(|topic| &*topic.0).collect()
    }
}

impl Member {
    pub fn is_live(&self, nodes: &Nodes) -> bool {
        self.is_joined && nodes.is_incarnation_up(self.node, self.incarnation)
    }
}

impl Model {
    /// Whether these workers form a share group. For a user-defined program, this is known only from its requests.
    pub fn is_share(&self, workers: &WorkerGroup) -> bool {
        workers.is_share() || self.shares.groups.keys().any(|id| *id.0 == *workers.group)
    }

    /// The first record of a partition that a share group can receive and has not finished.
    pub fn first_unfinished(&self, group: &GroupId, log: &Partition) -> Option<Offset> {
        let isolation = self.share_settings(group).isolation;
        let Some(share) = self.shares.find(group, log.id) else {
            return log.next_due(Offset::ZERO, isolation);
        };
        let mut offset = log.next_due(share.start(), isolation)?;
        while share.ending(self, offset).is_some() {
            offset = log.next_due(offset.next(), isolation)?;
        }
        Some(offset)
    }

    /// The offset below which a consumer group or share group has finished a partition, according to network traffic.
    pub fn done_below(&self, group: &GroupId, log: &Partition) -> Option<Offset> {
        if self.shares.find(group, log.id).is_some() {
            return Some(self.first_unfinished(group, log).unwrap_or(log.committed_log.end()));
        }
        Some(self.external.reads.last_commit(group, log.id)?.0)
    }

    /// Returns the share partition, adding it if it is new.
    pub fn share_partition(&mut self, group: &GroupId, partition: TopicPartition) -> &mut SharePartition {
        let index = self.partition_index(partition);
        let partitions = &mut self.shares.groups.entry(group.clone()).or_default().partitions;
        partitions
            .entry(partition)
            .or_insert_with(|| SharePartition::new(group.clone(), partition, index))
    }
}
