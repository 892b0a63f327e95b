//! Makes a trial a window on a system that has been running, although its processes have just started.
//!
//! Slow timers get phases from random streams of their own, so a trial changes only where such a timer fires. Consumers
//! that start with the trial begin at the start of the log, until their group has committed an offset.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::random::Random;
use broker_core::trace::Event;
use broker_core::types::{GroupId, NodeId, PartitionIndex, TopicName, TopicPartition};

use super::engine::World;
use super::node::Kind;
use crate::history::SimTime;
use crate::program::Cast;
use crate::program::client::ClientMachine;
use crate::program::station::Unread;
use crate::scenario::{CommitMode, Scenario};

/// How long the process of a node had been running when the trial began.
pub(super) fn uptime(seed: u64, node: NodeId) -> Duration {
    Random::new(seed, &format!("uptime {node}")).duration(Duration::ZERO, Duration::from_hours(30 * 24))
}

/// The readers that begin at the start of the log despite their reset policy.
pub(super) fn unread(scenario: &Scenario, cast: &Cast) -> Vec<Unread> {
    let starts = scenario.starts().filter(|start| start.overrides_policy());
    Vec::from_iter(starts.map(|start| {
        let workers = scenario.workers.iter().find(|workers| workers.name == start.name);
        let mut members = Vec::from_iter(&cast.members);
        members.retain(|member| member.name.split_once('/').is_some_and(|(name, _)| name == start.name));
        let mut partitions = BTreeSet::new();
        for topic in scenario
            .topics
            .iter()
            .filter(|topic| start.topics.contains(&&*topic.name))
        {
            let name = TopicName::from(&*topic.name);
            partitions.extend((0..topic.partitions as i32).map(|index| (name.clone(), PartitionIndex(index))));
        }
        let group = start.group.or(start.config.group_id.as_deref());
        let commits = workers.map_or(start.config.enable_auto_commit, |workers| {
            workers.commit != CommitMode::None
        });
        Unread {
            group: group.map(GroupId::from),
            commits: commits && group.is_some(),
            clients: members.iter().map(|member| member.endpoints.start).collect(),
            partitions,
        }
    }))
}

impl World<'_> {
    /// Gives the periodic metadata refresh of each client its phase. A refresh matters only after a change that no error
    /// announces, such as new partitions. So it is left alone until then, and other trials pay nothing for it.
    pub(super) fn phase_metadata_refreshes(&mut self) {
        for place in 0..self.station.clients.len() {
            let client = &mut self.station.clients[place];
            let now = client.clocks.at(SimTime(self.now)).monotonic;
            let uptime = uptime(self.seed, client.node) + Duration::from_nanos(self.now);
            match &mut client.machine {
                Some(ClientMachine::Producer(producer)) => producer.set_uptime(now, uptime),
                Some(ClientMachine::Consumer(consumer)) => consumer.set_uptime(now, uptime),
                _ => continue,
            }
            self.drain_client(place);
        }
    }

    /// Notes the partitions in which readers follow `auto.offset.reset` from now on.
    #[inline(never)]
    pub(super) fn follow_positions(&mut self, index: usize, event: &Event) {
        match (event, self.nodes[index].kind) {
            (Event::OffsetCommitted(fact), _) => self.committed(&fact.group, fact.partition),
            (Event::TxnOffsetApplied(fact), _) => self.committed(&fact.group, fact.partition),
            // Readers that never commit have a position only while their process lives.
            (Event::PositionReset(fact), Kind::Client(place)) => {
                if let Some(topic) = self.cluster.name(fact.partition.topic) {
                    let partition = (topic.clone(), fact.partition.partition);
                    self.station.mark_read(&partition, |readers| {
                        !readers.commits && readers.clients.contains(&place)
                    });
                }
            }
            (Event::TopicDeleted(fact), _) => {
                if let Some(topic) = self.cluster.name(fact.topic) {
                    self.station.mark_deleted(topic);
                }
            }
            _ => {}
        }
    }

    fn committed(&mut self, group: &GroupId, id: TopicPartition) {
        if let Some(topic) = self.cluster.name(id.topic) {
            let partition = (topic.clone(), id.partition);
            self.station
                .mark_read(&partition, |readers| readers.group.as_ref() == Some(group));
        }
    }
}
