//! How far each partition and each group's positions in it have come, and the lag between the two.

use broker_core::sorted::SortedSet;
use broker_core::types::Offset;
use reports::record::StableSeries;

use super::steps::Steps;
use super::transactions::Transactions;

/// What is committed in one partition.
#[derive(Default)]
pub(super) struct Progress {
    /// The largest high watermark that a leader has had.
    end: Steps,
    /// Offsets of records that only probe.
    probes: SortedSet<i64>,
    pub transactions: Transactions,
}

/// Whose lag is meant. Markers count only for an exporter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    /// Every record below the high watermark counts.
    ReadUncommitted,
    /// As the consumer's own metric has it: up to the last stable offset. Aborted records do not count.
    ReadCommitted,
    /// A `read_committed` group, as Kafka's tools show it: up to the high watermark. Aborted records do not count.
    Group,
    /// Every offset below the high watermark counts.
    Exporter,
}

/// Where a consumer group began in a partition, and where it ended.
pub(super) struct Position {
    pub begin: i64,
    pub steps: Steps,
}

impl Position {
    /// The median of its advances; 0 if there are too few to call any usual.
    pub fn stride(&self) -> u64 {
        let advances = self.steps.changes().windows(2).map(|pair| pair[1].1 - pair[0].1);
        let mut advances: Vec<i64> = advances.filter(|advance| *advance > 0).collect();
        if advances.len() < 2 {
            return 0;
        }
        let middle = (advances.len() - 1) / 2;
        *advances.select_nth_unstable(middle).1 as u64
    }
}

impl Progress {
    /// A leader's high watermark reached `to`.
    pub fn reach(&mut self, bucket: usize, to: Offset) {
        // A new leader may begin with a lower high watermark than the old one had; nothing is committed twice.
        if to.0 > self.end.last() {
            self.end.set(bucket, to.0);
        }
    }

    pub fn high_watermark(&self) -> i64 {
        self.end.last()
    }

    /// The record at `offset` only probes.
    pub fn has_probe(&mut self, offset: Offset) {
        self.probes.insert(offset.0);
    }

    /// Two buckets become one.
    pub fn halve(&mut self) {
        self.end.halve();
        self.transactions.halve();
    }

    /// The last stable offset and the high watermark over time, if the partition had transactions.
    pub fn stable_series(&self, partition: String, buckets: usize) -> Option<StableSeries> {
        if self.transactions.is_empty() {
            return None;
        }
        let high_watermark = self.end.in_buckets(buckets);
        let mut held_back = self.transactions.held_back();
        let stable = (0..buckets).map(|bucket| high_watermark[bucket].min(held_back.at(bucket) as u64));
        Some(StableSeries {
            partition,
            last_stable_offset: stable.collect(),
            high_watermark,
        })
    }

    /// How many records were committed in each bucket.
    pub fn advances(&self, mut add: impl FnMut(usize, u64)) {
        let mut from = 0;
        for (bucket, to) in self.end.changes() {
            add(*bucket, self.records(from, *to, Reader::ReadUncommitted));
            from = *to;
        }
    }

    /// At the end of each bucket, how many buckets ago the first record from `position` on became committed. Within a
    /// bucket, the high watermark is taken to advance evenly.
    pub fn ages(&self, position: &Position, buckets: usize, reader: Reader) -> Vec<f64> {
        let ends = self.end.changes();
        let mut offsets = position.steps.levels(position.begin);
        let age = |(bucket, records): (usize, u64)| {
            if records == 0 {
                return 0.0;
            }
            let offset = offsets.at(bucket);
            let index = ends.partition_point(|(_, end)| self.records(offset, *end, reader) == 0);
            let Some((arrival, end)) = ends.get(index) else {
                return 0.0;
            };
            let start = index.checked_sub(1).map_or(0, |previous| ends[previous].1);
            (bucket + 1).saturating_sub(*arrival) as f64 - (offset - start).max(0) as f64 / (end - start) as f64
        };
        lag(Some(self), position, buckets, reader)
            .into_iter()
            .enumerate()
            .map(age)
            .collect()
    }

    /// How many records that are for programs stand between two offsets.
    fn records(&self, from: i64, to: i64, reader: Reader) -> u64 {
        if to <= from {
            return 0;
        }
        let skipped = match reader {
            Reader::Exporter => 0,
            _ => self.transactions.skipped(from..to, reader != Reader::ReadUncommitted),
        };
        // After an unclean election, a probe and a marker may have had the same offset.
        ((to - from) as u64).saturating_sub(self.probes.range(from..to).count() as u64 + skipped)
    }
}

/// What is committed and not yet given to the group, at the end of each bucket. What was committed before the group
/// appeared counts from where it began: a consumer that starts late is behind from the first record on.
pub(super) fn lag(committed: Option<&Progress>, position: &Position, buckets: usize, reader: Reader) -> Vec<u64> {
    let Some(committed) = committed else {
        return vec![0; buckets];
    };
    let mut end = committed.end.levels(0);
    let mut held_back = committed.transactions.held_back();
    let mut position = position.steps.levels(position.begin);
    (0..buckets)
        .map(|bucket| {
            let end = match reader {
                Reader::ReadCommitted => end.at(bucket).min(held_back.at(bucket)),
                Reader::ReadUncommitted | Reader::Group | Reader::Exporter => end.at(bucket),
            };
            committed.records(position.at(bucket), end, reader)
        })
        .collect()
}
