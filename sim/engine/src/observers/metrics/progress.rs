//! How far each partition and each group's positions in it have come, and the lag between the two.

use std::borrow::Cow;

use broker_core::sorted::SortedSet;
use broker_core::types::Offset;
use reports::record::StableSeries;

use super::buckets::Buckets;
use super::curve::waiting_since;
use super::steps::{SECOND, Steps};
use super::transactions::Transactions;
use crate::history::SimTime;

/// For how many nanoseconds from its first advance a group is watched to find its stride.
const STRIDE_PERIOD: u64 = 20 * SECOND;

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

impl Progress {
    /// A leader's high watermark reached `to`.
    pub fn reach(&mut self, time: SimTime, to: Offset) {
        // A new leader may begin with a lower high watermark than the old one had; nothing is committed twice.
        if to.0 > self.end.last() {
            self.end.set(time, to.0);
        }
    }

    pub fn high_watermark(&self) -> i64 {
        self.end.last()
    }

    /// The record at `offset` only probes.
    pub fn has_probe(&mut self, offset: Offset) {
        self.probes.insert(offset.0);
    }

    /// The last stable offset and the high watermark over time, if the partition had transactions.
    pub fn stable_series(&self, partition: String, buckets: Buckets) -> Option<StableSeries> {
        (!self.transactions.is_empty()).then(|| StableSeries {
            partition,
            last_stable_offset: buckets.levels(&self.readable_end(Reader::ReadCommitted)),
            high_watermark: buckets.levels(&self.end),
        })
    }

    /// The running total of the committed records that count for `reader`.
    pub fn total(&self, reader: Reader) -> Steps {
        self.end.map(|end| self.records(0, end, reader))
    }

    /// The committed records from `position` on. A position holds from the start of the trial, so a consumer that
    /// starts late is behind from its first record on.
    pub fn lag(&self, position: &Steps, reader: Reader) -> Steps {
        position.combine(&self.readable_end(reader), |from, to| self.records(from, to, reader))
    }

    /// The age of the first of those records, which counts from when it became committed.
    pub fn age(&self, position: &Steps, reader: Reader) -> Steps {
        let commits = Vec::from_iter(self.end.changes());
        position.combine(&self.readable_end(reader), |from, to| {
            if self.records(from, to, reader) == 0 {
                return 0;
            }
            let first = commits.partition_point(|(_, end)| self.records(from, *end, reader) == 0);
            commits.get(first).map_or(0, |(time, _)| waiting_since(*time))
        })
    }

    fn readable_end(&self, reader: Reader) -> Cow<'_, Steps> {
        match reader {
            Reader::ReadCommitted => Cow::Owned(self.transactions.last_stable_offset(&self.end)),
            Reader::ReadUncommitted | Reader::Group | Reader::Exporter => Cow::Borrowed(&self.end),
        }
    }

    /// How many records that are for programs stand between two offsets.
    fn records(&self, from: i64, to: i64, reader: Reader) -> i64 {
        if to <= from {
            return 0;
        }
        let mut records = to.saturating_sub(from);
        if self.probes.first().is_some_and(|probe| *probe < to) {
            records -= self.probes.range(from..to).len() as i64;
        }
        if reader != Reader::Exporter && !self.transactions.is_empty() {
            let skipped_below = |end| self.transactions.skipped_below(end, reader != Reader::ReadUncommitted);
            records -= skipped_below(to) - skipped_below(from);
        }
        // After an unclean election, a probe and a marker may have had the same offset.
        records.max(0)
    }
}

/// By how many records a group's positions usually advance in an interval: the sum of each partition's median. Only
/// its early commits count, so that the result does not depend on the length of the trial.
pub(super) fn stride(positions: &[&Steps], interval: u64) -> u64 {
    let earliest = |nth: usize| {
        let advances = positions
            .iter()
            .filter_map(|position| advances(position, interval).nth(nth));
        advances.map(|(time, _)| time).min()
    };
    let (Some(first), Some(third)) = (earliest(0), earliest(2)) else {
        return 0;
    };
    // A group that commits rarely is watched until each member has had time for its third commit.
    let until = first.0 + STRIDE_PERIOD.max((third.0 - first.0) * 3 / 2);
    let mut stride: u64 = 0;
    for position in positions {
        // The first advance covers the backlog of start-up.
        let early = advances(position, interval)
            .skip(1)
            .take_while(|(time, _)| time.0 <= until);
        let mut sizes = Vec::from_iter(early.map(|(_, records)| records));
        if sizes.len() >= 2 {
            let middle = (sizes.len() - 1) / 2;
            stride = stride.saturating_add(*sizes.select_nth_unstable(middle).1);
        }
    }
    stride
}

/// The end of each interval in which a position advanced, and by how much.
fn advances(position: &Steps, interval: u64) -> impl Iterator<Item = (SimTime, u64)> {
    let mut cursor = position.cursor(SimTime(0));
    core::iter::from_fn(move || {
        loop {
            let before = cursor.value;
            let (time, _) = cursor.next()?;
            let end = SimTime(time.0.next_multiple_of(interval));
            if cursor.advance_to(end) > before {
                return Some((end, cursor.value.abs_diff(before)));
            }
        }
    })
}
