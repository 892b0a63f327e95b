//! Counts under-replicated and offline partitions, according to the cluster's metadata.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PartitionChanged, TopicDeleted};
use broker_core::types::{Offset, TopicId, TopicPartition};
use sim_events::history::SimTime;

use super::steps::Steps;

#[derive(Default)]
pub(super) struct Health {
    /// For each partition, the offset of its latest metadata record, and `[is_under_replicated, is_offline]`.
    partitions: SortedMap<TopicPartition, (Option<Offset>, [bool; 2])>,
    /// How many partitions of each topic are under-replicated, and how many offline.
    pub topics: SortedMap<TopicId, [Steps; 2]>,
}

impl Health {
    pub fn changed(&mut self, time: SimTime, event: &PartitionChanged) {
        let state = [event.isr.len() < event.replicas.len(), event.leader.is_none()];
        self.set(time, event.partition, event.offset, state);
    }

    pub fn topic_deleted(&mut self, time: SimTime, event: &TopicDeleted) {
        let partitions = self
            .partitions
            .keys()
            .filter(|partition| partition.topic == event.topic);
        for partition in partitions.copied().collect::<Vec<_>>() {
            self.set(time, partition, event.offset, [false; 2]);
        }
    }

    fn set(&mut self, time: SimTime, partition: TopicPartition, offset: Offset, state: [bool; 2]) {
        let (latest, known) = self.partitions.entry(partition).or_default();
        // Skip repeats: every node reports each metadata record, and does so again after a restart.
        if *latest >= Some(offset) {
            return;
        }
        for (index, total) in self.topics.entry(partition.topic).or_default().iter_mut().enumerate() {
            total.set(time, total.last() + i64::from(state[index]) - i64::from(known[index]));
        }
        *latest = Some(offset);
        *known = state;
    }
}
