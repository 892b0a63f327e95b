//! Under-replicated and offline partitions, as the cluster's metadata has them.

use broker_core::sorted::SortedMap;
use broker_core::trace::{PartitionChanged, TopicDeleted};
use broker_core::types::{Offset, TopicId, TopicPartition};
use reports::record::{Indicator, IndicatorSeries};

use super::steps::Steps;

const INDICATORS: [Indicator; 2] = [Indicator::UnderReplicated, Indicator::Offline];

#[derive(Default)]
pub(super) struct Health {
    /// The latest metadata record about each partition, and which of [`INDICATORS`] it shows.
    partitions: SortedMap<TopicPartition, (Option<Offset>, [bool; 2])>,
    topics: SortedMap<TopicId, [Steps; 2]>,
}

impl Health {
    pub fn changed(&mut self, bucket: usize, fact: &PartitionChanged) {
        let state = [fact.isr.len() < fact.replicas.len(), fact.leader.is_none()];
        self.set(bucket, fact.partition, fact.offset, state);
    }

    pub fn topic_deleted(&mut self, bucket: usize, fact: &TopicDeleted) {
        let partitions = self.partitions.keys().filter(|partition| partition.topic == fact.topic);
        for partition in partitions.copied().collect::<Vec<_>>() {
            self.set(bucket, partition, fact.offset, [false; 2]);
        }
    }

    fn set(&mut self, bucket: usize, partition: TopicPartition, offset: Offset, state: [bool; 2]) {
        let (latest, known) = self.partitions.entry(partition).or_default();
        // Every node states each record, and again when it restarts.
        if *latest >= Some(offset) {
            return;
        }
        for (index, total) in self.topics.entry(partition.topic).or_default().iter_mut().enumerate() {
            total.set(bucket, total.last() + i64::from(state[index]) - i64::from(known[index]));
        }
        *latest = Some(offset);
        *known = state;
    }

    pub fn halve(&mut self) {
        self.topics.values_mut().flatten().for_each(Steps::halve);
    }

    pub fn series(&self, buckets: usize, name: impl Fn(TopicId) -> String) -> Vec<IndicatorSeries> {
        // A topic that was deleted and created again has several ids.
        let mut by_name: SortedMap<(Indicator, String), Vec<u64>> = SortedMap::new();
        for (topic, levels) in &self.topics {
            for (indicator, steps) in INDICATORS.into_iter().zip(levels) {
                let totals = by_name
                    .entry((indicator, name(*topic)))
                    .or_insert_with(|| vec![0; buckets]);
                for (total, count) in totals.iter_mut().zip(steps.in_buckets(buckets)) {
                    *total += count;
                }
            }
        }
        let series = by_name.into_iter();
        series
            .map(|((indicator, topic), values)| IndicatorSeries::new(indicator, topic, values))
            .collect()
    }
}
