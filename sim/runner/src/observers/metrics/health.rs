//! Under-replicated and offline partitions, as the cluster's metadata has them.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PartitionChanged, TopicDeleted};
use broker_core::types::{Offset, TopicId, TopicPartition};
use sim_events::history::SimTime;

use super::steps::Steps;

#[derive(Default)]
pub(super) struct Health {
    /// The latest metadata record about each partition, and whether it is under-replicated and offline.
    partitions: SortedMap<TopicPartition, (Option<Offset>, [bool; 2])>,
    /// How many partitions of each topic are under-replicated, and how many offline.
    pub topics: SortedMap<TopicId, [Steps; 2]>,
}

impl Health {
    pub fn changed(&mut self, time: SimTime, fact: &PartitionChanged) {
        let state = [fact.isr.len() < fact.replicas.len(), fact.leader.is_none()];
        self.set(time, fact.partition, fact.offset, state);
    }

    pub fn topic_deleted(&mut self, time: SimTime, fact: &TopicDeleted) {
        let partitions = self.partitions.keys().filter(|partition| partition.topic == fact.topic);
        for partition in partitions.copied().collect::<Vec<_>>() {
            self.set(time, partition, fact.offset, [false; 2]);
        }
    }

    fn set(&mut self, time: SimTime, partition: TopicPartition, offset: Offset, state: [bool; 2]) {
        let (latest, known) = self.partitions.entry(partition).or_default();
        // Every node states each record, and again when it restarts.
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
