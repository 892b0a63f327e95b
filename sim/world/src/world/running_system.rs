//! Makes a trial a window on a system that has been running, although its processes have just started.
//!
//! Slow timers get phases from random streams of their own, so a trial changes only where such a timer fires. Consumers
//! that start with the trial begin at the start of the log, until their group has committed an offset.

use core::time::Duration;

use broker_core::random::Random;
use broker_core::trace::Event;
use broker_core::types::{GroupId, NodeId, TopicPartition};
use sim_events::history::SimTime;

use super::engine::World;
use super::node::Kind;
use crate::program::client::ClientMachine;

/// How long the process of a node had been running when the trial began.
pub(super) fn uptime(seed: u64, node: NodeId) -> Duration {
    Random::new(seed, &format!("uptime {node}")).duration(Duration::ZERO, Duration::from_hours(30 * 24))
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
