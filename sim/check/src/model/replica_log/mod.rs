//! The checker's summary of one replica's log, maintained from the events that the replica's node traces.

use core::ops::{Deref, Range};
use std::collections::VecDeque;
use std::sync::Arc;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::partition_point_near_end;
use broker_core::trace::LogRecovered;
use broker_core::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use sim_events::describe;
use sim_events::history::{Decision, SimTime};

use crate::model::format;

#[cfg(test)]
mod tests;

/// A batch without its records. A long trial has millions, so the committed log and all replicas that agree share one
/// allocation per batch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Batch(Arc<BatchSummary>);

impl Deref for Batch {
    type Target = BatchSummary;

    #[inline]
    fn deref(&self) -> &BatchSummary {
        &self.0
    }
}

/// The metadata of a [`Batch`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BatchSummary {
    /// The offset of the first record.
    pub base: Offset,
    /// The offset after the last record.
    pub next: Offset,
    /// The epoch of the leader that appended the batch.
    pub epoch: LeaderEpoch,
    /// A checksum of the content. Computed by the checker, not taken from the batch header.
    pub crc: u32,
    /// The producer id, epoch and sequence, if the producer is idempotent.
    pub producer_info: Option<ProducerInfo>,
    /// The largest record timestamp.
    pub timestamp: Timestamp,
    pub size: u32,
    /// A chained hash of this batch and all batches before it. Two logs with the same hash at the same index agree up
    /// to there, so prefixes compare in one step.
    pub chain: u64,
}

impl BatchSummary {
    /// This batch's chained hash, given the hash `before` of the preceding batch.
    #[inline]
    fn chain_after(&self, before: u64) -> u64 {
        let content = (self.epoch.0 as u64) << 32 | u64::from(self.crc);
        mix(mix(mix(before, self.base.0 as u64), self.next.0 as u64), content)
    }
}

impl Batch {
    /// Summarizes `batch`, given the chained hash `before` of the preceding batch.
    pub fn after(before: u64, batch: &RecordBatch) -> Batch {
        let summary = BatchSummary {
            base: batch.base_offset(),
            next: batch.next_offset(),
            epoch: batch.leader_epoch(),
            crc: format::content_crc(batch.bytes()),
            producer_info: ProducerInfo::of(batch),
            timestamp: batch.max_timestamp(),
            size: batch.size() as u32,
            chain: 0,
        };
        Batch::of(summary, before)
    }

    /// This batch, rehashed to follow a batch whose chained hash is `before`.
    #[inline]
    fn moved_after(self, before: u64) -> Batch {
        let chain = self.chain_after(before);
        if chain == self.chain {
            return self;
        }
        Batch(Arc::new(BatchSummary { chain, ..*self.0 }))
    }

    /// Builds a batch from its summary and the chained hash `before` of the preceding batch.
    pub(super) fn of(summary: BatchSummary, before: u64) -> Batch {
        let chain = summary.chain_after(before);
        Batch(Arc::new(BatchSummary { chain, ..summary }))
    }

    /// A single batch that stands in for the whole log up to the end of this batch.
    pub(super) fn as_prefix(&self) -> Batch {
        Batch(Arc::new(BatchSummary {
            base: Offset::ZERO,
            ..*self.0
        }))
    }

    /// The producer id, if the producer is idempotent.
    pub fn producer(&self) -> Option<ProducerId> {
        self.producer_info.map(|producer_info| producer_info.producer)
    }

    /// Whether this is a data batch of `producer`, as opposed to a transaction marker.
    pub fn is_sent_by(&self, producer: ProducerId) -> bool {
        self.producer_info
            .is_some_and(|producer_info| producer_info.producer() == producer && !producer_info.is_marker())
    }

    /// Whether both batches have the same offsets, epoch and content, ignoring the batches before them.
    pub fn same(&self, other: &Batch) -> bool {
        (self.base, self.next, self.epoch, self.crc) == (other.base, other.next, other.epoch, other.crc)
    }
}

/// A batch found by log recovery after a restart.
#[derive(Clone)]
pub(crate) enum RecoveredBatch<'a> {
    /// Recovery read the batch from disk.
    Read(&'a RecordBatch),
    /// Recovery skipped the batch because an index covers it, so it is taken to be as written. Includes the records if
    /// the model still keeps them.
    Known(Batch, Option<RecordBatch>),
}

impl RecoveredBatch<'_> {
    pub fn base_offset(&self) -> Offset {
        match self {
            RecoveredBatch::Read(batch) => batch.base_offset(),
            RecoveredBatch::Known(batch, _) => batch.base,
        }
    }

    /// The offset after the last record.
    pub fn next_offset(&self) -> Offset {
        match self {
            RecoveredBatch::Read(batch) => batch.next_offset(),
            RecoveredBatch::Known(batch, _) => batch.next,
        }
    }
}

/// The idempotence fields of a batch header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
// Packed so that each batch summary fits an allocation of 80 bytes instead of 96.
#[repr(Rust, packed(4))]
pub(crate) struct ProducerInfo {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    /// The sequence number of the first record.
    pub first: Sequence,
    /// The number of records.
    pub records: i32,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Idempotent,
    Transactional,
    /// A transaction marker, which has no sequence numbers.
    Marker(Decision),
}

impl ProducerInfo {
    /// `None` for a non-idempotent producer, and for a control batch that is not a transaction marker.
    pub fn of(batch: &RecordBatch) -> Option<ProducerInfo> {
        let kind = match batch.is_transactional() {
            _ if batch.producer_id() < ProducerId(0) => return None,
            _ if batch.is_control() => Kind::Marker(Decision::of(batch.end_txn_marker()?)),
            true => Kind::Transactional,
            false => Kind::Idempotent,
        };
        Some(ProducerInfo {
            producer: batch.producer_id(),
            epoch: batch.producer_epoch(),
            first: batch.base_sequence(),
            records: batch.count(),
            kind,
        })
    }

    /// Returns a copy, because comparisons borrow their operands and a packed field cannot be borrowed.
    pub fn producer(&self) -> ProducerId {
        self.producer
    }

    pub fn is_marker(&self) -> bool {
        matches!(self.kind, Kind::Marker(_))
    }
}

/// Formats a batch's offsets and leader epoch for a message.
pub(crate) fn span(batch: &RecordBatch) -> String {
    let (first, last, epoch) = (batch.base_offset(), batch.last_offset(), batch.leader_epoch());
    format!("{} (leader epoch {epoch})", describe::offsets(first, last))
}

/// One round of a multiplicative hash, with the high half folded back so that every bit counts.
fn mix(state: u64, part: u64) -> u64 {
    let product = (state.rotate_left(23) ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ product >> 32
}

/// The chained hash of the last batch, or 0 if there is none.
pub(crate) fn chain(batches: &[Batch]) -> u64 {
    batches.last().map_or(0, |batch| batch.chain)
}

/// The batches of `written` that the log cleaner turned into `cleaned`. `None` if the batch is unchanged.
pub(crate) fn originals<'a>(written: &'a [Batch], cleaned: &RecordBatch) -> Option<&'a [Batch]> {
    let first = count_below(written, cleaned.base_offset());
    let next = count_below(written, cleaned.next_offset());
    let originals = written.get(first..next)?;
    let covers = originals.first()?.base == cleaned.base_offset() && originals.last()?.next == cleaned.next_offset();
    let is_as_written = originals.len() == 1 && originals[0].same(&Batch::after(0, cleaned));
    (covers && !is_as_written).then_some(originals)
}

pub(crate) fn bytes(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| u64::from(batch.size)).sum()
}

/// How many of `batches` lie wholly below `offset`.
#[inline]
pub(crate) fn count_below(batches: &[Batch], offset: Offset) -> usize {
    partition_point_near_end(batches, |batch| batch.next <= offset)
}

/// Whether one of `batches` contains `offset` and was appended in `epoch`.
#[inline]
pub(crate) fn has_offset_in_epoch(batches: &[Batch], offset: Offset, epoch: LeaderEpoch) -> bool {
    let batch = batches.get(count_below(batches, offset));
    batch.is_some_and(|batch| batch.base <= offset && batch.epoch == epoch)
}

/// The checker's copy of one replica's log.
#[derive(Default)]
pub(crate) struct ReplicaLog {
    /// All batches, including those that retention has deleted.
    batches: Vec<Batch>,
    /// The log start offset.
    pub start: Offset,
    /// When retention last raised the log start offset.
    pub start_raised: SimTime,
    /// The base offsets of the segments. May include segments that retention has deleted.
    segments: Vec<Offset>,
    /// The newest batches with their records, kept until they are in the committed log.
    recent: VecDeque<RecordBatch>,
    summary_only: bool,
    /// Whether the log cleaner has replaced a segment, in this log or in one that it was replicated from.
    pub is_cleaned: bool,
    /// The offset up to which the log cleaner has run since the log was opened.
    pub cleaned_end: Offset,
    /// The log as it was before each truncation, oldest first. A truncation is durable only after the next sync, so a
    /// power loss may undo it.
    prior: Vec<PriorLog>,
    /// The offsets written after a truncation that was then undone. Kept until the recovery has been checked.
    pub undone: Option<Range<Offset>>,
    /// The offset below which the node has reported everything as durable.
    pub flushed: Offset,
    /// The base offsets of the batches that are corrupted on disk.
    pub damaged: Vec<Offset>,
    /// The offset at which recovery truncated the log because of a corrupted batch.
    pub cut_by_damage: Option<Offset>,
    /// The incarnation of the node that last traced an event about this log.
    pub incarnation: usize,
    /// Whether a disk operation failed, which takes the log offline until it is recovered.
    pub offline: bool,
    /// The offsets lost to power losses or disk replacements, and not yet replicated back from a leader.
    pub lost: Option<Range<Offset>>,
}

/// A log as it was before a truncation or reset.
struct PriorLog {
    batches: Vec<Batch>,
    recent: VecDeque<RecordBatch>,
    start: Offset,
    cleaned_end: Offset,
    flushed: Offset,
    /// The offset that the log was truncated or reset to.
    to: Offset,
}

impl PriorLog {
    /// Whether recovery found this earlier log, although the log had since been reset to begin at `start`.
    fn has_reappeared(&self, start: Offset, found: &LogRecovered) -> bool {
        // The old log may end exactly where the new one starts.
        let is_below = found.log_start_offset < self.to && found.log_end_offset <= self.to;
        start >= self.to && self.start < self.to && is_below
    }
}

impl ReplicaLog {
    /// An empty log that keeps only batch summaries, never records.
    pub fn summary(incarnation: usize) -> ReplicaLog {
        ReplicaLog {
            summary_only: true,
            incarnation,
            ..ReplicaLog::default()
        }
    }

    /// All batches, oldest first, including those that retention has deleted.
    #[inline]
    pub fn batches(&self) -> &[Batch] {
        &self.batches
    }

    /// The batches that retention has not deleted.
    pub fn kept(&self) -> &[Batch] {
        &self.batches[count_below(&self.batches, self.start)..]
    }

    /// Records that a new segment starts at `base`.
    pub fn segment_begun(&mut self, base: Offset) {
        self.segments.push(base);
    }

    /// Records that the segments from `base` to `end` were merged into one.
    pub fn segments_joined(&mut self, base: Offset, end: Offset) {
        self.segments.retain(|segment| *segment <= base || end <= *segment);
    }

    /// The base offset of the segment that was active when the log end offset was `known`.
    pub fn closed_end(&self, known: Offset) -> Offset {
        let older = self.segments.iter().filter(|base| **base < known);
        older.max().copied().unwrap_or(self.start)
    }

    /// Replaces the segments by those that recovery found.
    pub fn segments_found(&mut self, bases: Vec<Offset>) {
        self.segments = bases;
    }

    pub fn begins_segment(&self, offset: Offset) -> bool {
        self.segments.contains(&offset)
    }

    /// The batches of the oldest remaining segment, including any below the log start offset.
    pub fn oldest_segment(&self) -> &[Batch] {
        let base = self.segments.iter().filter(|base| **base <= self.start).max();
        let [first, next] =
            [base.copied().unwrap_or(Offset::ZERO), self.oldest_end()].map(|offset| count_below(&self.batches, offset));
        &self.batches[first..next]
    }

    /// The end offset of the oldest remaining segment.
    pub fn oldest_end(&self) -> Offset {
        let later = self.segments.iter().filter(|base| **base > self.start);
        later.min().copied().unwrap_or(self.end())
    }

    /// The log end offset.
    #[inline]
    pub fn end(&self) -> Offset {
        // A log may be reset to an offset in the middle of a batch that it has not fetched yet.
        self.batches
            .last()
            .map_or(self.start, |batch| batch.next.max(self.start))
    }

    /// Appends a batch, first truncating the log if the batch overlaps it. `summary` is reused if another log already
    /// has one.
    pub fn append(&mut self, batch: &RecordBatch, summary: Option<Batch>) {
        if batch.base_offset() < self.end() {
            self.truncate(batch.base_offset());
        }
        let before = chain(&self.batches);
        let known = summary.map(|summary| summary.moved_after(before));
        self.batches.push(known.unwrap_or_else(|| Batch::after(before, batch)));
        if !self.summary_only {
            self.recent.push_back(batch.clone());
        }
    }

    /// Appends batch summaries without records, such as the originals that the log cleaner merged into one batch.
    pub fn append_originals(&mut self, originals: &[Batch]) {
        for original in originals {
            self.batches.push(original.clone().moved_after(chain(&self.batches)));
        }
        self.recent.clear();
    }

    /// Removes every batch that extends beyond `to`. Returns the number of batches left.
    pub fn truncate(&mut self, to: Offset) -> usize {
        let stay = count_below(&self.batches, to);
        let cut = self.batches.len() - stay;
        self.batches.truncate(stay);
        self.recent.truncate(self.recent.len().saturating_sub(cut));
        self.flushed = self.flushed.min(to);
        self.cleaned_end = self.cleaned_end.min(to);
        self.damaged.retain(|damaged| *damaged < to);
        // The next batch continues the previous segment, unless the node reports a new one.
        self.segments.retain(|base| *base < to);
        stay
    }

    /// Replaces the log by the batches that recovery found. `start` is the log start offset, and `first` the base
    /// offset of the first batch.
    pub fn replace(&mut self, start: Offset, first: Offset, found: &[RecoveredBatch<'_>]) {
        let kept = count_below(&self.batches, first);
        let written = self.batches.split_off(kept);
        self.recent.clear();
        if self.undone.take().is_some() {
            self.prior.clear();
        }
        let end = found.last().map_or(start, RecoveredBatch::next_offset);
        self.cleaned_end = if self.cleaned_end <= end {
            self.cleaned_end.max(start)
        } else {
            start
        };
        self.start = start;
        for batch in found {
            match batch {
                RecoveredBatch::Read(batch) => match self.is_cleaned.then(|| originals(&written, batch)).flatten() {
                    Some(originals) => self.append_originals(originals),
                    None => self.append(batch, None),
                },
                RecoveredBatch::Known(batch, Some(records)) => self.append(records, Some(batch.clone())),
                RecoveredBatch::Known(batch, None) => self.append_originals(core::slice::from_ref(batch)),
            }
        }
        // Batches that were found unchanged stay shared.
        for (batch, written) in self.batches.iter_mut().skip(kept).zip(written) {
            if *batch == written {
                *batch = written;
            }
        }
    }

    /// The batches of an indexed segment from `start` to `end`, as they were written.
    pub fn between<'a>(&self, start: Offset, end: Offset) -> impl Iterator<Item = RecoveredBatch<'a>> {
        // Only durable segments have an index. After an unsynced truncation, such a segment may be one that the
        // truncation deleted.
        let has_segment = |prior: &&PriorLog| prior.to < start && prior.batches.iter().any(|batch| batch.next == end);
        let may_be_stale = self.has_unsynced_truncation() && self.undone.is_none() && self.flushed < start;
        let prior = self.prior.iter().rfind(has_segment).filter(|_| may_be_stale);
        let batches = prior.map_or(&self.batches, |prior| &prior.batches);
        (count_below(batches, start)..count_below(batches, end)).map(move |index| {
            let records = self.records(index).filter(|_| prior.is_none());
            RecoveredBatch::Known(batches[index].clone(), records.cloned())
        })
    }

    /// Maps the batches that recovery found to the batches as originally written, before any compaction.
    pub fn recognise(&self, first: Offset, found: &[RecoveredBatch<'_>]) -> Vec<Batch> {
        let mut before = chain(&self.batches[..count_below(&self.batches, first)]);
        let mut recognised = Vec::with_capacity(found.len());
        for batch in found {
            let (originals, one) = match batch {
                RecoveredBatch::Known(batch, _) => (None, [batch.clone()]),
                RecoveredBatch::Read(batch) => (
                    self.is_cleaned.then(|| originals(&self.batches, batch)).flatten(),
                    [Batch::after(before, batch)],
                ),
            };
            for batch in originals.unwrap_or(&one) {
                let batch = batch.clone().moved_after(before);
                before = batch.chain;
                recognised.push(batch);
            }
        }
        recognised
    }

    /// Skips ahead to `next` over deleted records, filling the gap with the batches of `committed`.
    pub fn skip_to(&mut self, next: Offset, committed: &[Batch]) {
        let count = count_below(committed, next);
        if !self.shares(committed, count) && committed[..count].last().is_some_and(|last| last.next == next) {
            self.batches = committed[..count].to_vec();
            self.recent.clear();
        }
    }

    /// Resets the log to `start`, the leader's log start offset. The batches below it are taken from `committed`.
    pub fn reset_to(&mut self, start: Offset, committed: &[Batch]) {
        self.batches = committed[..count_below(committed, start)].to_vec();
        self.recent.clear();
        self.start = start;
        self.flushed = start;
        self.segments.push(start);
    }

    /// Records that this incarnation of the node deleted the log. As with a reset, a power loss may bring it back.
    pub fn delete(&mut self, incarnation: usize) {
        (self.incarnation, self.offline) = (incarnation, false);
        self.save_prior_log(Offset::ZERO);
        self.reset_to(Offset::ZERO, &[]);
        self.truncate(Offset::ZERO);
        (self.lost, self.cut_by_damage, self.cleaned_end) = (None, None, Offset::ZERO);
    }

    /// Undoes a reset that a power loss reverted, so that the log spans `start..end`.
    pub fn undo_reset(&mut self, start: Offset, end: Offset) {
        self.truncate(end);
        self.start = start;
    }

    /// Saves the current log, before its node truncates or resets it to `to`.
    pub fn save_prior_log(&mut self, to: Offset) {
        self.forget_durable_truncations();
        // Drop the last saved log if it is identical, since a follower can fetch and truncate the same batches forever.
        self.prior.pop_if(|last| {
            (last.to, last.start, last.flushed, chain(&last.batches))
                == (to, self.start, self.flushed, chain(&self.batches))
        });
        self.prior.push(PriorLog {
            batches: self.batches.clone(),
            recent: self.recent.clone(),
            start: self.start,
            cleaned_end: self.cleaned_end,
            flushed: self.flushed,
            to,
        });
    }

    /// Replaces the first `count` batches, which must not have been affected by any truncation.
    pub(super) fn replace_prefix(&mut self, count: usize, prefix: &[Batch]) {
        let earlier_logs = self.prior.iter_mut().map(|prior| &mut prior.batches);
        for batches in earlier_logs.chain([&mut self.batches]) {
            batches.splice(..count, prefix.iter().cloned());
        }
    }

    /// The number of leading batches shared with `others`, or 0 if a power loss could still undo a truncation.
    pub(super) fn durable_common(&mut self, others: &[Batch]) -> usize {
        self.forget_durable_truncations();
        if self.prior.is_empty() { self.common(others) } else { 0 }
    }

    /// The log start offset and the batches before the last truncation.
    pub fn before_truncation(&self) -> (Offset, &[Batch]) {
        self.prior
            .last()
            .map_or((self.start, &self.batches), |prior| (prior.start, &prior.batches))
    }

    /// The uncommitted batches, whose records are still kept.
    pub fn recent(&self) -> impl Iterator<Item = &RecordBatch> {
        self.recent.iter()
    }

    /// Copies the recent batches out of the segment buffers that recovery read, so that those can be freed.
    pub fn detach(&mut self) {
        self.recent = self.recent.iter().map(RecordBatch::detached).collect();
    }

    /// Whether the last truncation may not be durable, because nothing after it has been flushed.
    #[inline]
    pub fn has_unsynced_truncation(&self) -> bool {
        self.prior.last().is_some_and(|last| last.to >= self.flushed)
    }

    /// The lowest offset at which a truncation is not known to be durable.
    pub fn lowest_unsynced_truncation(&self) -> Option<Offset> {
        let cuts = self.prior.iter().map(|prior| prior.to);
        cuts.filter(|to| *to >= self.flushed).min()
    }

    fn forget_durable_truncations(&mut self) {
        if !self.has_unsynced_truncation() {
            self.prior.clear();
        }
    }

    /// Restores the log from before a truncation, if that is what recovery found after a power loss.
    pub fn undo_truncations(&mut self, found: &LogRecovered) {
        self.forget_durable_truncations();
        let is_cleaned = self.is_cleaned;
        let has = |log: &[Batch], batch: &RecordBatch| match originals(log, batch) {
            Some(originals) => is_cleaned && originals[0].epoch == batch.leader_epoch(),
            None => log
                .get(count_below(log, batch.base_offset()))
                .is_some_and(|written| written.same(&Batch::after(0, batch))),
        };
        let fits = |log: &[Batch], start: Offset| {
            found.log_end_offset <= log.last().map_or(start, |last| last.next.max(start))
                && found.batches.iter().all(|batch| has(log, batch))
        };
        // Kafka indexes and deletes only durable data, so the log was durable up to the higher of those two offsets.
        let indexed = found
            .files
            .iter()
            .filter(|file| file.known_bytes > 0 && file.known_end <= found.log_end_offset)
            .map(|file| file.known_end);
        let indexed_end = indexed.max().unwrap_or_default();
        let durable = indexed_end.max(found.log_start_offset);
        if self.prior.last().is_none_or(|last| {
            !last.has_reappeared(self.start, found)
                && durable <= last.to.max(self.start)
                && fits(&self.batches, self.start)
        }) {
            return;
        }
        // Recovery does not read indexed batches, so several earlier logs can match. Prefer one that was durable, since
        // only that had an index.
        let fitting = self
            .prior
            .iter()
            .enumerate()
            .filter(|(_, prior)| fits(&prior.batches, prior.start));
        let Some((index, _)) = fitting.max_by_key(|(index, prior)| (prior.flushed >= indexed_end, *index)) else {
            return;
        };
        let prior = self.prior.swap_remove(index);
        let shared = prior.batches[..self.common(&prior.batches)]
            .last()
            .map_or(Offset::ZERO, |last| last.next);
        // A reset removes the log's files, even durable ones.
        let shared = if self.start >= prior.to {
            shared.min(found.log_end_offset)
        } else {
            shared
        };
        self.undone = Some(shared..self.end());
        self.cleaned_end = prior.cleaned_end;
        (self.batches, self.recent, self.start) = (
            prior.batches,
            prior.recent,
            prior.start.max(self.start).min(found.log_start_offset),
        );
        self.flushed = self.flushed.min(shared);
    }

    /// Whether the segments that recovery found from `base` on are stale: a truncation deleted them, but a power loss
    /// brought them back, and they follow the batches appended since without a decrease in leader epoch.
    pub fn are_stale_segments(&self, found: &LogRecovered, base: Offset) -> bool {
        let previous = self.batches[..count_below(&self.batches, base)].last();
        let has_returned = |prior: &PriorLog| {
            let deleted = |offset| prior.batches.get(count_below(&prior.batches, offset));
            let mut stale = found.batches.iter().filter(|batch| batch.base_offset() >= base);
            prior.to < base
                && previous
                    .zip(deleted(base))
                    .is_some_and(|(previous, first)| previous.epoch <= first.epoch)
                && stale.all(|batch| deleted(batch.base_offset()).is_some_and(|old| old.same(&Batch::after(0, batch))))
        };
        self.has_unsynced_truncation()
            && found.files.iter().any(|file| file.base_offset == base)
            && self.prior.iter().any(has_returned)
    }

    /// Whether this log and `others` have the same first `count` batches.
    #[inline]
    pub fn shares(&self, others: &[Batch], count: usize) -> bool {
        let Some(last) = count.checked_sub(1) else { return true };
        match (self.batches.get(last), others.get(last)) {
            (Some(mine), Some(theirs)) => mine.chain == theirs.chain,
            _ => false,
        }
    }

    /// The number of leading batches shared with `others`.
    pub fn common(&self, others: &[Batch]) -> usize {
        let max = self.batches.len().min(others.len());
        if self.shares(others, max) {
            return max;
        }
        let (mut equal, mut different) = (0, max);
        while different - equal > 1 {
            let middle = equal + (different - equal) / 2;
            if self.shares(others, middle) {
                equal = middle;
            } else {
                different = middle;
            }
        }
        equal
    }

    /// The batch at `index` with its records, if they are still kept.
    pub fn records(&self, index: usize) -> Option<&RecordBatch> {
        let first = self.batches.len() - self.recent.len();
        self.recent.get(index.checked_sub(first)?)
    }

    /// The summary of the batch at `index`, if that batch and `batch` are the same buffer in memory.
    pub fn summary_of(&self, index: usize, batch: &RecordBatch) -> Option<Batch> {
        let (mine, theirs) = (self.records(index)?.bytes(), batch.bytes());
        (mine.as_ptr() == theirs.as_ptr() && mine.len() == theirs.len()).then(|| self.batches[index].clone())
    }

    /// Drops the records of the leading batches that match `settled`.
    pub fn forget_records(&mut self, settled: &[Batch]) {
        loop {
            let index = self.batches.len() - self.recent.len();
            let pair = self.batches.get(index).zip(settled.get(index));
            if pair.is_none_or(|(mine, settled)| mine.chain != settled.chain) {
                return;
            }
            self.recent.pop_front();
        }
    }

    /// Shrinks [`ReplicaLog::lost`] by the prefix of `committed` that the log has again.
    #[inline]
    pub fn regain(&mut self, committed: &[Batch]) {
        let Some(lost) = &self.lost else { return };
        let held = self.common(committed);
        let from = committed[..held]
            .last()
            .map_or(Offset::ZERO, |batch| batch.next)
            .max(lost.start);
        self.lost = (from < lost.end).then_some(from..lost.end);
    }

    /// Empties the log, because the node's disk was replaced before this incarnation.
    pub fn lose_all(&mut self, incarnation: usize) {
        let earlier = self.lost.as_ref().map_or(Offset::ZERO, |lost| lost.end);
        let lost = Offset::ZERO..self.end().max(earlier);
        *self = ReplicaLog {
            summary_only: self.summary_only,
            incarnation,
            lost: (!lost.is_empty()).then_some(lost),
            ..ReplicaLog::default()
        };
    }

    /// Whether recovery truncated the record at `offset` because of corruption at or before it, and it has not been
    /// replicated back.
    pub fn has_lost_to_damage(&self, offset: Offset) -> bool {
        self.has_lost(offset) && self.cut_by_damage.is_some_and(|damaged| damaged <= offset)
    }

    /// Whether the record at `offset` was lost from this replica, as in a power loss, and has not been replicated back.
    pub fn has_lost(&self, offset: Offset) -> bool {
        self.lost.as_ref().is_some_and(|lost| lost.contains(&offset))
    }
}
