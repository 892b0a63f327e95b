//! The contents of one partition over time, from which the lag of a position is computed.
//!
//! The history is built from the committed log after the trial, because only then is it known which transactions were
//! aborted.

use core::ops::Range;
use std::borrow::Cow;
use std::collections::BTreeSet;

use sim_events::curve::waiting_since;
use sim_events::history::SimTime;
use sim_events::steps::Steps;

use crate::model::transactions::Status;
use crate::model::{CommittedLog, Partition};

/// The history of a partition's committed records.
pub struct Log {
    /// The high watermark. It falls when committed records are lost.
    end: Steps,
    /// The log start offset.
    start: Steps,
    /// When the partition's topic was deleted.
    deleted: Option<SimTime>,
    /// The offsets that compaction removed, with the time of each removal, in time order.
    compacted: Vec<(SimTime, i64)>,
    probes: Offsets,
    markers: Offsets,
    aborted: Offsets,
    /// For each transaction, its first offset and the highest marker offset among it and all earlier transactions. An
    /// open transaction's marker counts as `i64::MAX`.
    transactions: Vec<(i64, i64)>,
}

/// The point of view from which lag is measured.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// Every record below the high watermark counts.
    ReadUncommitted,
    /// Records up to the last stable offset count, except aborted ones. This matches the consumer's own metric.
    ReadCommitted,
    /// A `read_committed` group as Kafka's tools show it: records up to the high watermark count, except aborted ones.
    Group,
    /// Every offset below the high watermark counts, including markers and records that retention or compaction has
    /// removed.
    Exporter,
}

/// Ascending ranges of offsets, each with the total length of the ranges before it.
#[derive(Default)]
struct Offsets(Vec<(Range<i64>, i64)>);

impl Log {
    pub(super) fn of(partition: &Partition) -> Log {
        let committed_log = &partition.committed_log;
        let mut log = Log {
            end: high_watermark(committed_log),
            start: committed_log.starts.clone(),
            deleted: partition.deleted.map(|at| at.time),
            compacted: Vec::from_iter(committed_log.compacted.iter().map(|(time, offset)| (time, offset.0))),
            probes: Offsets::default(),
            markers: Offsets::default(),
            aborted: Offsets::default(),
            transactions: Vec::new(),
        };
        for (offset, record) in committed_log.records.kept() {
            if record.is_probe {
                log.probes.push(offset.0..offset.0 + 1);
            } else if record.status == Status::ABORTED {
                log.aborted.push(offset.0..offset.0 + 1);
            }
        }
        if !committed_log.transactions.is_empty() {
            for batch in &committed_log.batches {
                if batch.producer_info.is_some_and(|numbered| numbered.is_marker()) {
                    log.markers.push(batch.base.0..batch.next.0);
                }
            }
        }
        let mut highest_marker = 0;
        for span in committed_log.transactions.spans() {
            highest_marker = highest_marker.max(span.end.map_or(i64::MAX, |marker| marker.offset.0));
            log.transactions.push((span.first.0, highest_marker));
        }
        log
    }

    /// The high watermark over time.
    pub fn high_watermark(&self) -> &Steps {
        &self.end
    }

    /// Whether the partition has any committed transactional batch.
    pub fn has_transactions(&self) -> bool {
        !self.transactions.is_empty()
    }

    /// The last stable offset over time.
    pub fn last_stable_offset(&self) -> Steps {
        self.end.map(|end| {
            let decided = self.transactions.partition_point(|(_, marker)| *marker < end);
            self.transactions.get(decided).map_or(end, |(first, _)| end.min(*first))
        })
    }

    /// The running total of the committed records that count for `reader`, including those that were lost later.
    pub fn total(&self, reader: Reader) -> Steps {
        let mut total = Steps::default();
        let mut previous = 0;
        for (time, end) in self.end.changes() {
            total.set(time, total.last() + self.records(previous, end, reader));
            previous = end;
        }
        total
    }

    /// The number of readable records from `position` on, over time. A position applies from the start of the trial, so
    /// a consumer that starts late lags from the first record on.
    pub fn lag(&self, position: &Steps, reader: Reader) -> Steps {
        let first = self.first_unread(position, reader);
        let lag = first.combine(&self.readable_end(reader), |from, to| self.records(from, to, reader));
        if self.compacted.is_empty() || reader == Reader::Exporter {
            return lag;
        }
        lag.combine(&self.compacted_from(&first, reader), |all, gone| (all - gone).max(0))
    }

    /// The age of the oldest unread record over time, measured from when it was committed.
    pub fn age(&self, position: &Steps, reader: Reader) -> Steps {
        const CAUGHT_UP: i64 = -1;
        let first = self.first_unread(position, reader);
        let behind_from = first.combine(&self.readable_end(reader), |from, to| {
            if self.records(from, to, reader) == 0 {
                CAUGHT_UP
            } else {
                from
            }
        });
        let mut age = Steps::default();
        let mut ends = self.end.changes().peekable();
        // The advances of the high watermark so far, excluding those that data loss has undone.
        let mut commits: Vec<(SimTime, i64)> = Vec::new();
        for (time, from) in behind_from.changes() {
            while let Some((committed, end)) = ends.next_if(|(committed, _)| *committed <= time) {
                let undone = commits.partition_point(|(_, earlier)| *earlier < end);
                let committed = commits.get(undone).map_or(committed, |(first, _)| *first);
                commits.truncate(undone);
                commits.push((committed, end));
            }
            if from == CAUGHT_UP {
                age.set(time, 0);
            } else {
                let oldest = commits.partition_point(|(_, end)| self.records(from, *end, reader) == 0);
                age.set(time, commits.get(oldest).map_or(0, |(since, _)| waiting_since(*since)));
            }
        }
        age
    }

    fn first_unread<'a>(&self, position: &'a Steps, reader: Reader) -> Cow<'a, Steps> {
        if reader == Reader::Exporter || self.start == Steps::default() {
            return Cow::Borrowed(position);
        }
        Cow::Owned(position.combine(&self.start, i64::max))
    }

    fn readable_end(&self, reader: Reader) -> Cow<'_, Steps> {
        let end = if reader == Reader::ReadCommitted {
            Cow::Owned(self.last_stable_offset())
        } else {
            Cow::Borrowed(&self.end)
        };
        let Some(deleted) = self.deleted else { return end };
        let before = end.changes().take_while(|(time, _)| *time < deleted);
        Cow::Owned(before.chain([(deleted, 0)]).collect())
    }

    /// The number of records at or after `first` that compaction has removed, over time.
    fn compacted_from(&self, first: &Steps, reader: Reader) -> Steps {
        let mut times = Vec::from_iter(first.changes().map(|(time, _)| time));
        times.extend(self.compacted.iter().map(|(time, _)| *time));
        times.sort();
        times.dedup();
        let mut removals = self.compacted.iter().peekable();
        let mut removed = BTreeSet::new();
        let mut cursor = first.cursor(SimTime(0));
        let mut counts = Steps::default();
        let mut count = 0;
        for time in times {
            let before = cursor.value;
            let from = cursor.advance_to(time);
            let passed = removed.range(before.min(from)..before.max(from)).count() as i64;
            count += if from < before { passed } else { -passed };
            while let Some(&(_, offset)) = removals.next_if(|(removed_at, _)| *removed_at <= time) {
                if self.records(offset, offset + 1, reader) == 1 && removed.insert(offset) && offset >= from {
                    count += 1;
                }
            }
            counts.set(time, count);
        }
        counts
    }

    /// How many records that count for `reader` were committed between two offsets.
    fn records(&self, from: i64, to: i64, reader: Reader) -> i64 {
        if to <= from {
            return 0;
        }
        let mut records = to.saturating_sub(from) - self.probes.count(from, to);
        if reader != Reader::Exporter {
            records -= self.markers.count(from, to);
        }
        if matches!(reader, Reader::ReadCommitted | Reader::Group) {
            records -= self.aborted.count(from, to);
        }
        records
    }
}

impl Offsets {
    fn push(&mut self, offsets: Range<i64>) {
        match self.0.last_mut() {
            Some((last, _)) if last.end == offsets.start => last.end = offsets.end,
            _ => self.0.push((offsets, self.below(i64::MAX))),
        }
    }

    #[inline]
    fn count(&self, from: i64, to: i64) -> i64 {
        if self.0.first().is_none_or(|(first, _)| to <= first.start) {
            return 0;
        }
        self.below(to) - self.below(from)
    }

    fn below(&self, end: i64) -> i64 {
        let begun = self.0.partition_point(|(offsets, _)| offsets.start < end);
        let last = self.0[..begun].last();
        last.map_or(0, |(offsets, before)| before + offsets.end.min(end) - offsets.start)
    }
}

/// The high watermark over time, computed by replaying the commits and losses of the committed log in order.
fn high_watermark(committed_log: &CommittedLog) -> Steps {
    let standing = committed_log.commits.iter().zip(&committed_log.batches);
    if committed_log.lost_versions.is_empty() {
        return standing.map(|(commit, batch)| (commit.at.time, batch.next.0)).collect();
    }
    // A new leader may commit in the same step in which it loses records, so the flag sorts the loss before those
    // commits.
    let mut changes = Vec::from_iter(standing.map(|(commit, batch)| (commit.at, true, batch.next)));
    for lost in committed_log
        .lost_versions
        .iter()
        .filter(|lost| !lost.commits.is_empty())
    {
        let commits = lost.commits.iter().zip(&lost.batches);
        changes.extend(commits.map(|(commit, batch)| (commit.at, true, batch.next)));
        changes.push((lost.at, false, lost.base));
    }
    changes.sort();
    changes.into_iter().map(|(at, _, end)| (at.time, end.0)).collect()
}
