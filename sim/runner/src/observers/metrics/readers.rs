//! Aggregates readers (groups and plain consumers) over their partitions, and decides which work counts as useful.

use std::borrow::Cow;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{TopicId, TopicPartition};
use reports::record::{LagSeries, PartitionLag};
use sim_check::view::{Log, Reader, View};
use sim_scenario::scenario::measures::Quantity;

use super::Conditions;
use super::buckets::Buckets;
use super::curve::oldest;
use super::deliveries::Distinct;
use super::exact::{Consumption, Exact};
use super::names::Names;
use super::steps::Steps;
use super::stride::stride;

/// A reader's position in one partition, over time.
pub(super) struct Position<'a> {
    pub partition: TopicPartition,
    pub offsets: &'a Steps,
    /// How many records beyond the offset a share group has finished.
    pub finished: Option<&'a Steps>,
}

impl<'a> Position<'a> {
    pub fn new((partition, offsets): (&TopicPartition, &'a Steps)) -> Position<'a> {
        Position {
            partition: *partition,
            offsets,
            finished: None,
        }
    }
}

/// Collects the readers of a finished trial into its exact values.
pub(super) struct Readers<'a> {
    pub exact: &'a mut Exact,
    pub names: &'a Names,
    pub logs: &'a SortedMap<TopicPartition, Log>,
    pub buckets: Buckets,
    /// Whether to compute time lag and offset lag too.
    pub has_all_lags: bool,
    /// See [`super::Series::strides`].
    pub strides: SortedMap<String, u64>,
    /// The highest lag in each partition and bucket.
    pub peaks: Vec<LagSeries>,
    /// The partitions of each reader, and the running totals of the distinct records that it processed.
    pub work: Vec<(Vec<TopicPartition>, Vec<TopicTotal>)>,
}

type TopicTotal = (TopicId, Steps);

impl Readers<'_> {
    pub fn lag(&self, position: &Position<'_>, reader: Reader) -> Steps {
        let Some(log) = self.logs.get(&position.partition) else {
            return Steps::default();
        };
        let lag = log.lag(position.offsets, reader);
        match position.finished {
            Some(finished) if reader != Reader::Exporter => {
                lag.combine(finished, |all, finished| (all - finished).max(0))
            }
            _ => lag,
        }
    }

    /// Returns the lag series of each partition. Also adds the reader's totals, unless a group of this name already has
    /// them.
    pub fn add_lag(&mut self, name: &str, positions: &[Position<'_>], reader: Reader) -> Vec<PartitionLag> {
        let lags = Vec::from_iter(positions.iter().map(|position| self.lag(position, reader)));
        if !positions.is_empty() && self.exact.get(Quantity::Lag, name).is_none() {
            self.exact.add(Quantity::Lag, name, Steps::sum(&lags));
            let offsets = Vec::from_iter(positions.iter().map(|position| position.offsets));
            self.strides
                .insert(name.to_owned(), stride(&offsets, self.exact.interval));
            if self.has_all_lags {
                self.add_offset_and_time_lag(name, positions, reader);
            }
        }
        // The partitions of a topic that was deleted and created again have the same names.
        let mut by_name: SortedMap<_, Vec<&Steps>> = SortedMap::new();
        for (position, lag) in positions.iter().zip(&lags) {
            let partition = self.names.partition(position.partition);
            by_name.entry(partition).or_default().push(lag);
        }
        let mut series = Vec::new();
        for (partition, lags) in by_name {
            let lag = match lags[..] {
                [only] => Cow::Borrowed(only),
                _ => Cow::Owned(Steps::sum(lags)),
            };
            if self.buckets.count() > 0 && !self.exact.partition_lags.contains_key(name) {
                self.peaks.push(LagSeries {
                    consumer: name.to_owned(),
                    partition: partition.to_string(),
                    records: self.buckets.highest(&lag),
                });
            }
            series.push(PartitionLag {
                partition: partition.to_string(),
                records: self.buckets.levels(&lag),
            });
        }
        let partitions = positions
            .iter()
            .map(|position| self.names.partition(position.partition).to_string());
        let named = partitions.zip(lags).collect();
        self.exact.partition_lags.entry(name.to_owned()).or_insert(named);
        series
    }

    fn add_offset_and_time_lag(&mut self, name: &str, positions: &[Position<'_>], reader: Reader) {
        let mut offsets = Vec::new();
        let mut ages = Vec::new();
        for position in positions {
            offsets.push(self.lag(position, Reader::Exporter));
            if let Some(log) = self.logs.get(&position.partition) {
                ages.push(log.age(position.offsets, reader));
            }
        }
        self.exact.add(Quantity::OffsetLag, name, Steps::sum(&offsets));
        self.exact
            .add(Quantity::TimeLag, name, Steps::reduce(&Vec::from_iter(&ages), oldest));
    }

    /// Adds a reader's own figures, and its contribution to the throughput.
    pub fn add_work(
        &mut self,
        name: &str,
        positions: &[Position<'_>],
        useful: impl IntoIterator<Item = TopicTotal>,
        finished: Option<Steps>,
        reads_committed: bool,
    ) {
        let partitions = Vec::from_iter(positions.iter().map(|position| position.partition));
        let topics = partitions
            .iter()
            .map(|partition| self.names.topic(partition.topic))
            .collect();
        let useful = Vec::from_iter(useful);
        let unreported = positions.iter().filter(|_| finished.is_none());
        let positions = Vec::from_iter(unreported.map(|position| (position.partition, position.offsets.clone())));
        self.exact.readers.entry(name.to_owned()).or_insert(Consumption {
            topics,
            finished,
            reads_committed,
            useful: useful.iter().map(|(_, total)| total.clone()).collect(),
            positions,
            received: Vec::new(),
        });
        self.work.push((partitions, useful));
    }

    /// Like [`Self::add_work`], for programs that do not report their work. Uses the records that they received
    /// instead.
    pub fn add_deliveries(
        &mut self,
        model: View<'_>,
        name: &str,
        positions: &[Position<'_>],
        received: &[&Distinct],
        reads_committed: bool,
    ) {
        let is_new = !self.exact.readers.contains_key(name);
        let useful = received.iter().flat_map(|program| program.useful.kept(model));
        self.add_work(name, positions, useful, None, reads_committed);
        if let Some(reader) = self.exact.readers.get_mut(name).filter(|_| is_new) {
            reader.received = received.iter().map(|program| program.seen.clone()).collect();
        }
    }

    /// Fills in [`Exact::useful`] so that each record counts once. `consumers` are the programs that read anything.
    pub fn add_useful_work(&mut self, conditions: &Conditions, consumers: &SortedSet<usize>) {
        // Retries, dead letters and outputs were already counted with their inputs.
        let is_derived = |topic: &String| {
            // Only brokers write to the dead-letter topic of a share group, so it has no sends.
            let Some(sends) = self.exact.sends.get(topic) else {
                return true;
            };
            let mut programs = sends.senders.keys().map(|node| self.names.clients.get(node));
            let is_from_readers = !conditions.is_from_wire
                && programs.all(|program| program.is_some_and(|program| consumers.contains(program)));
            let is_read = self.exact.readers.values().any(|reader| reader.topics.contains(topic));
            sends.has_only_copies
                || conditions.failure_topics.contains(topic)
                || conditions.output_topics.contains(topic)
                || is_from_readers && !is_read
        };
        let mut originals = SortedSet::from_iter(self.names.topics.values().map(ToString::to_string));
        originals.extend(self.exact.written.keys().cloned());
        originals.retain(|topic| !is_derived(topic));
        // Ignore the readers' work, since the wire shows only fetches. Committed records count as useful instead.
        if conditions.is_from_wire {
            self.work.clear();
        }
        let mut reader_counts: SortedMap<TopicPartition, u64> = SortedMap::new();
        let mut read_topics = SortedSet::new();
        for partition in self.work.iter().flat_map(|(partitions, _)| partitions) {
            let topic = self.names.topic(partition.topic);
            if originals.contains(&topic) {
                *reader_counts.entry(*partition).or_default() += 1;
                read_topics.insert(topic);
            }
        }
        let mut useful = Vec::new();
        for (partitions, totals) in self.work.drain(..) {
            for (topic, total) in totals {
                let of_topic = partitions.iter().filter(|partition| partition.topic == topic);
                let readers = of_topic.filter_map(|partition| reader_counts.get(partition)).max();
                useful.extend(readers.map(|readers| (self.names.topic(topic), total, *readers)));
            }
        }
        for (topic, written) in &self.exact.written {
            // An unread topic's committed records count as useful, unless workers should have read them: workers that
            // never got a partition did no work.
            let is_for_workers = !conditions.is_from_wire && conditions.input_topics.contains(topic);
            if originals.contains(topic) && !read_topics.contains(topic) && !is_for_workers {
                self.exact.unread.push((topic.clone(), useful.len()));
                useful.push((topic.clone(), written.clone(), 1));
            }
        }
        for (topic, total, readers) in useful {
            let weight = self.original_share(conditions, &topic) / readers as f64;
            self.exact.useful.push((total, weight));
        }
    }

    /// The fraction of a topic's records that are not outputs. It is below 1 if both producers and workers write to the
    /// topic.
    fn original_share(&self, conditions: &Conditions, topic: &str) -> f64 {
        let (mut all, mut originals) = (0, 0);
        for (node, records) in self.exact.sends.get(topic).into_iter().flat_map(|sends| &sends.senders) {
            let mut workers = conditions.worker_groups.iter();
            let is_output = workers.any(|(name, _)| self.names.program(*node) == Some(name));
            all += records;
            originals += if is_output { 0 } else { *records };
        }
        originals as f64 / all.max(1) as f64
    }
}
