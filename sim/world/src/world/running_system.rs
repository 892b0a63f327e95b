//! Makes a trial behave like a window onto a long-running system, although its processes have just started.
//!
//! Slow timers start at random phases. These come from separate random streams, so they only change a trial in which
//! such a timer fires. Consumers that start with the trial read from the beginning of the log, until their group has
//! committed an offset.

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
    /// Randomizes the phase of each client's periodic metadata refresh. The refresh only matters after a change that no
    /// error announces, such as new partitions. So this is only called for such a change, and other trials pay nothing.
    pub(super) fn phase_metadata_refreshes(&mut self) {
        for endpoint in 0..self.shared.clients.len() {
            let client = &mut self.shared.clients[endpoint];
            let now = client.clocks.at(SimTime(self.now)).monotonic;
            let uptime = uptime(self.seed, client.node) + Duration::from_nanos(self.now);
            match &mut client.machine {
                Some(ClientMachine::Producer(producer)) => producer.set_uptime(now, uptime),
                Some(ClientMachine::Consumer(consumer)) => consumer.set_uptime(now, uptime),
                _ => continue,
            }
            self.drain_client(endpoint);
        }
    }

    /// Tracks the partitions in which readers have a position, and so follow `auto.offset.reset` from now on.
    #[inline(never)]
    pub(super) fn follow_positions(&mut self, index: usize, event: &Event) {
        match (event, self.nodes[index].kind) {
            (Event::OffsetCommitted(event), _) => self.committed(&event.group, event.partition),
            (Event::TxnOffsetApplied(event), _) => self.committed(&event.group, event.partition),
            // For readers that never commit, the first reset counts as a position, although it lasts only while their
            // process lives.
            (Event::PositionReset(event), Kind::Client(endpoint)) => {
                if let Some(topic) = self.cluster.name(event.partition.topic) {
                    let partition = (topic.clone(), event.partition.partition);
                    self.shared.mark_read(&partition, |readers| {
                        !readers.commits && readers.clients.contains(&endpoint)
                    });
                }
            }
            (Event::TopicDeleted(event), _) => {
                if let Some(topic) = self.cluster.name(event.topic) {
                    self.shared.mark_deleted(topic);
                }
            }
            _ => {}
        }
    }

    fn committed(&mut self, group: &GroupId, id: TopicPartition) {
        if let Some(topic) = self.cluster.name(id.topic) {
            let partition = (topic.clone(), id.partition);
            self.shared
                .mark_read(&partition, |readers| readers.group.as_ref() == Some(group));
        }
    }
}
