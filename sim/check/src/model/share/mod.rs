//! Share groups: their members, what leaders and the share coordinator keep for them, and the life of each record.
//!
//! Members and records follow from the traffic, and the stored state from the state log, so real brokers show them too.
//! Only the simulated brokers report what a leader has in memory.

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
    /// Every topic that some group has named for its dead letters.
    pub dead_letter_topics: SortedSet<String>,
    /// The batches of dead letters, by partition index, leader epoch and base offset. No producer has sent them.
    pub dead_letter_batches: BTreeSet<(usize, LeaderEpoch, Offset)>,
}

#[derive(Default)]
pub(crate) struct ShareGroup {
    pub members: SortedMap<MemberId, Member>,
    pub partitions: SortedMap<TopicPartition, SharePartition>,
    /// When an administrator last asked to set its start offsets.
    pub altered: Option<At>,
    /// When a member last received or acknowledged a record.
    pub progress: Option<At>,
    /// How long each simulated member has worked since the faults ended.
    pub work: SortedMap<NodeId, Work>,
    /// The simulated members that it has refused for good.
    pub refused: SortedSet<NodeId>,
}

pub(crate) struct Member {
    pub node: NodeId,
    /// The run of its process.
    pub life: usize,
    pub topics: Vec<TopicName>,
    /// The last assignment that reached it.
    pub assigned: Vec<TopicPartition>,
    /// A later assignment, which was the response to a heartbeat that it had given up.
    lost_assignment: Vec<TopicPartition>,
    heartbeat_sent: SimTime,
    /// Whether it had already sent another heartbeat when a coordinator read the last one.
    is_heartbeat_late: bool,
    /// When it last joined, left, was removed or subscribed.
    pub changed: SimTime,
    /// It has joined, and has neither left nor been removed.
    pub is_joined: bool,
}

#[derive(Default)]
pub(crate) struct Work {
    pub busy: Duration,
    /// When it began its current record.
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

    /// Whether a partition has no consumer because of `lost-share-assignment`.
    fn has_lost_assignment(&self, nodes: &Nodes, partition: TopicPartition) -> bool {
        self.live_members(nodes)
            .any(|member| member.lost_assignment.contains(&partition))
            && self
                .live_members(nodes)
                .all(|member| !member.assigned.contains(&partition))
    }

    /// The topics that any member has had in its last subscription.
    pub fn topics(&self) -> SortedSet<&str> {
        let topics = self.members.values().flat_map(|member| &member.topics);
        topics.map(|topic| &*topic.0).collect()
    }
}

impl Member {
    pub fn is_live(&self, nodes: &Nodes) -> bool {
        self.is_joined && nodes.is_in_run(self.node, self.life)
    }
}

impl Model {
    /// Whether these workers form a share group. For a user-defined program, only its requests tell.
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

    /// The offset below which a group of any type is done with a partition, as the wire shows it.
    pub fn done_below(&self, group: &GroupId, log: &Partition) -> Option<Offset> {
        if self.shares.find(group, log.id).is_some() {
            return Some(self.first_unfinished(group, log).unwrap_or(log.ledger.end()));
        }
        Some(self.external.reads.last_commit(group, log.id)?.0)
    }

    /// The share partition, which is added if it is new.
    pub fn share_partition(&mut self, group: &GroupId, partition: TopicPartition) -> &mut SharePartition {
        let index = self.place(partition);
        let partitions = &mut self.shares.groups.entry(group.clone()).or_default().partitions;
        partitions
            .entry(partition)
            .or_insert_with(|| SharePartition::new(group.clone(), partition, index))
    }
}
