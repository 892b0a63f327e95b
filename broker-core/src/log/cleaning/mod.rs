//! Log compaction: keeps the latest record of each key (Kafka's `Cleaner` and `LogCleanerManager`; KIP-354, KIP-534).
//!
//! A pass first reads the dirty part of the log to find the latest offset of each key. It then rewrites the log from
//! its start in groups: the surviving records of as many segments as fit into one replace the group's first segment,
//! and the others are removed. Replacing a file is atomic, so a crash leaves either the old records or the new ones,
//! and older segments are always cleaned before newer ones.
//!
//! Records keep their offsets, so readers see gaps between them. There are no gaps between batches, though: unlike in
//! Kafka, an empty placeholder batch covers the offsets of removed batches. Recovery can therefore tell a lost batch
//! from a compacted one, and leader epochs and producer state can still be derived from the batches alone.

mod batches;

use alloc::vec::Vec;

use batches::{Aborted, Cleaning, Latest};

use super::producer_state::ProducerStates;
use super::segment::{BatchEntries, Segment};
use super::{FileRead, Log};
use crate::config::Ratio;
use crate::disk::OpId;
use crate::machine::Context;
use crate::protocol::{Codecs, CorruptBatch, RecordBatch};
use crate::sorted::SortedSet;
use crate::trace::{self, Event};
use crate::types::{Offset, ProducerId, Timestamp};

/// One pass over a log.
#[derive(Debug)]
pub struct Pass {
    /// The log's count of truncations when the pass began. Another truncation invalidates what the pass has read.
    truncations: u64,
    /// The end offset of the segments that this pass cleans.
    end: Offset,
    /// The base offset of the next segment to read.
    next: Offset,
    phase: Phase,
    latest: Latest,
    /// The group being built, to which more segments may be added.
    group: Option<Group>,
    /// A completed group that is ready to be written.
    full: Option<Group>,
    /// The producer state as of `end`. The current state would not do, since later batches may still be truncated or
    /// lost.
    producers: ProducerStates,
    /// See [`Cleaning::in_transaction`].
    in_transaction: SortedSet<ProducerId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Learning the latest record of each key.
    Reading,
    /// Replacing segments.
    Cleaning,
}

impl Log {
    /// Whether the log still has all the segments that `group` was built from.
    fn has_all(&self, group: &Group) -> bool {
        group.base_offset >= self.segments[0].base_offset
    }

    /// The dirty ratio of the cleanable segments, or `None` if no pass is due. Not cleanable are the active segment,
    /// and segments that are not durable, not below the last stable offset, or too young.
    pub fn dirty_ratio(&self, high_watermark: Offset, now: Timestamp) -> Option<Ratio> {
        if !self.config.compacts || self.is_uncleanable || self.is_offline() {
            return None;
        }
        let cleanable = &self.segments[..self.cleanable(high_watermark, now)];
        let (clean, dirty) = cleanable.split_at(cleanable.partition_point(|segment| segment.end <= self.cleaned_end));
        let size = |segments: &[Segment]| segments.iter().map(|segment| segment.size).sum::<u64>();
        let first = dirty.iter().find_map(|segment| segment.first_timestamp)?;
        let waits = now.0.saturating_sub(first.0).max(0).cast_unsigned();
        let ratio = Ratio::of(size(dirty), size(clean) + size(dirty));
        (ratio > self.config.min_dirty_ratio || waits > self.config.max_compaction_lag_ms).then_some(ratio)
    }

    /// Excludes the log from cleaning until it is reopened, so that a corrupt segment does not block the cleaning of
    /// other logs (Kafka's uncleanable partitions).
    pub fn give_up_cleaning(&mut self) {
        self.is_uncleanable = true;
    }

    /// Whether there is more than the active segment.
    pub fn has_closed_segments(&self) -> bool {
        self.segments.len() > 1
    }

    /// The number of leading segments that may be cleaned.
    fn cleanable(&self, high_watermark: Offset, now: Timestamp) -> usize {
        let settled = match self.config.quirks.cleaner_past_hw {
            false => self.last_stable_offset(high_watermark).min(self.flushed_end),
            true => self.flushed_end,
        };
        let youngest = now.0.saturating_sub_unsigned(self.config.min_compaction_lag_ms);
        let closed = &self.segments[..self.segments.len() - 1];
        let is_young = |segment: &Segment| self.config.min_compaction_lag_ms > 0 && segment.newest().0 > youngest;
        let kept = closed
            .iter()
            .position(|segment| segment.end > settled || segment.may_have_cut_bytes || is_young(segment));
        kept.unwrap_or(closed.len())
    }

    /// Replaces the segments of `group` with one segment of its cleaned batches.
    fn replace_segments(&mut self, ctx: &mut Context<'_>, group: Group) -> OpId {
        let first = self.segment_of(group.base_offset);
        let count = self.segments[first..].partition_point(|segment| segment.base_offset < group.end);
        let mut segment = Segment::new(group.base_offset);
        for batch in &group.batches {
            segment.push(batch);
        }
        assert_eq!(
            segment.end, group.end,
            "{}: cleaned batches hold every place",
            self.partition
        );
        segment.flushed_end = segment.end;
        segment.requested_end = segment.end;
        let bytes: Vec<u8> = group.batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
        self.keep_as_deleted(ctx, group.base_offset);
        let replaced = ctx.out.replace_file(segment.file(self.partition), bytes.into());
        let old = self.segments.splice(first..first + count, [segment]);
        let merged: Vec<Offset> = old.skip(1).map(|segment| segment.base_offset).collect();
        self.syncs.retain(|sync| !merged.contains(&sync.segment));
        self.open_indexes.clear();
        self.transactions.cleaned(group.base_offset..group.end, &group.batches);
        // The tail cache still has the records that the cleaner removed.
        self.tail.drop_below(group.end);
        self.replacement = Some(Replacement {
            op: replaced,
            segment: group.base_offset,
            merged,
        });
        ctx.out.trace(Event::SegmentCleaned(trace::SegmentCleaned {
            partition: self.partition,
            batches: group.batches,
        }));
        replaced
    }

    /// Handles a successful disk operation. If it was a segment replacement, removes the files of the merged segments
    /// and returns `true`.
    pub(super) fn on_replaced(&mut self, ctx: &mut Context<'_>, op: OpId) -> bool {
        let is_awaited = |replacement: &Replacement| replacement.op == op;
        if !self.replacement.as_ref().is_some_and(is_awaited) {
            return false;
        }
        self.remove_merged(ctx);
        if let Some(Replacement { segment, .. }) = self.replacement.take()
            && segment >= self.segments[0].base_offset
        {
            self.index_if_settled(ctx, self.segment_of(segment));
        }
        true
    }

    /// Removes the files of segments that were merged into another.
    pub(super) fn remove_merged(&mut self, ctx: &mut Context<'_>) {
        let replacement = self.replacement.as_mut();
        let merged = replacement.map(|replacement| core::mem::take(&mut replacement.merged));
        for base_offset in merged.into_iter().flatten() {
            self.remove_segment(ctx, base_offset);
        }
    }
}

/// A cleaned segment that is being written in place of one or more old ones.
#[derive(Clone, Debug)]
pub(super) struct Replacement {
    /// The disk operation that performs the replacement.
    op: OpId,
    /// The base offset of the cleaned segment.
    pub(super) segment: Offset,
    /// The base offsets of the other segments merged into it, whose files are removed once `op` completes.
    merged: Vec<Offset>,
}

/// The cleaned batches of consecutive segments, which will form one segment.
#[derive(Debug)]
struct Group {
    /// The base offset of the first segment.
    base_offset: Offset,
    /// The end offset of the last segment.
    end: Offset,
    batches: Vec<RecordBatch>,
    /// The index entries of the first segment before cleaning.
    first_entries: BatchEntries,
    /// The total size of `batches`, in bytes.
    size: u64,
    /// Whether the group needs writing: cleaning changed a batch, or segments were merged.
    is_changed: bool,
}

impl Group {
    fn of(segment: &Segment, original: &[RecordBatch], batches: Vec<RecordBatch>) -> Group {
        let mut first = Segment::new(segment.base_offset);
        for batch in original {
            first.push(batch);
        }
        Group {
            base_offset: segment.base_offset,
            end: segment.end,
            first_entries: first.batches,
            size: batches.iter().map(RecordBatch::size).sum(),
            is_changed: batches != original,
            batches,
        }
    }

    fn join(&mut self, next: Group) {
        self.end = next.end;
        self.size += next.size;
        self.is_changed = true;
        let mut batches = next.batches.into_iter().peekable();
        // Merge the placeholders on both sides of the segment boundary into one.
        if let (Some(last), Some(first)) = (self.batches.last_mut(), batches.peek())
            && let Some(joined) = last.joined(first)
        {
            *last = joined;
            batches.next();
        }
        self.batches.extend(batches);
    }
}

/// The operation that a pass waits for next.
#[derive(Debug)]
pub enum Next {
    /// A read of a segment. Pass the result to [`Pass::on_read`].
    Read(FileRead),
    /// The disk operation that replaces a segment.
    Replace(OpId),
    /// The pass has ended.
    Nothing,
}

impl Pass {
    /// A pass over everything that may be cleaned now.
    pub fn new(log: &Log, high_watermark: Offset, now: Timestamp) -> Pass {
        let count = log.cleanable(high_watermark, now);
        let mut producers = log.producers_after(count);
        producers.retain(&log.producers);
        Pass {
            truncations: log.truncations,
            end: log.segments[count].base_offset,
            next: log.cleaned_end,
            phase: Phase::Reading,
            latest: Latest::default(),
            group: None,
            full: None,
            producers,
            in_transaction: SortedSet::new(),
        }
    }

    /// Advances the pass, once the previous operation has completed. The pass ends after the last cleanable segment, or
    /// when the log was truncated or went offline.
    pub fn next(&mut self, ctx: &mut Context<'_>, log: &mut Log) -> Next {
        if log.truncations != self.truncations || log.is_offline() {
            return Next::Nothing;
        }
        // Retention has meanwhile deleted some segments of a group. Rebuild the groups from the remaining segments now,
        // because a later pass would not know the keys that this pass has read.
        if self.full.iter().chain(&self.group).any(|group| !log.has_all(group)) {
            (self.full, self.group, self.next) = (None, None, Offset::ZERO);
        }
        if let Some(group) = self.full.take() {
            // A crash must not leave the old index with the new segment.
            if let Some(emptied) = log.empty_index(ctx, group.base_offset) {
                // Restore the segment's batch entries in memory: a truncation may end the pass here, with the index
                // emptied.
                let first = log.segment_of(group.base_offset);
                let segment = &mut log.segments[first];
                if segment.forgotten.take().is_some() {
                    segment.batches = group.first_entries.clone();
                }
                self.full = Some(group);
                return Next::Replace(emptied);
            }
            return Next::Replace(log.replace_segments(ctx, group));
        }
        if self.next >= self.end && self.phase == Phase::Reading {
            self.phase = Phase::Cleaning;
            self.next = Offset::ZERO;
        }
        // Retention may have deleted segments meanwhile.
        let next = self.next.max(log.segments[0].base_offset);
        if next < self.end {
            let segment = &log.segments[log.segment_of(next)];
            self.next = segment.base_offset;
            return Next::Read(FileRead {
                file: segment.file(log.partition),
                at: 0,
                len: segment.size,
                from: segment.base_offset,
                limit: segment.end,
                end: segment.end,
                max_bytes: u64::MAX,
                partial_len: 0,
                truncations: log.truncations,
            });
        }
        self.full = self.group.take().filter(|group| group.is_changed);
        if self.full.is_some() {
            return self.next(ctx, log);
        }
        log.cleaned_end = self.end;
        log.write_beginning(ctx);
        ctx.out.trace(Event::LogCleaned(trace::LogCleaned {
            partition: log.partition,
            end: self.end,
        }));
        Next::Nothing
    }

    /// Processes the batches of the segment that was read.
    pub fn on_read(
        &mut self,
        now: Timestamp,
        log: &Log,
        batches: Vec<RecordBatch>,
        codecs: Codecs,
    ) -> Result<(), CorruptBatch> {
        let segment = &log.segments[log.segment_of(self.next.max(log.segments[0].base_offset))];
        if log.truncations != self.truncations || segment.base_offset != self.next {
            return Ok(());
        }
        if batches.last().map(RecordBatch::next_offset) != Some(segment.end) {
            return Err(CorruptBatch::Records);
        }
        self.next = segment.end;
        let aborted = Aborted::within(log, segment.base_offset..segment.end);
        if self.phase == Phase::Reading {
            let mut counted = batches.iter().filter(|batch| !aborted.has(batch));
            return counted.try_for_each(|batch| self.latest.track(batch, codecs));
        }
        if segment.base_offset == log.segments[0].base_offset {
            // Recovery starts with the transactions that deleted segments left open, so it needs their markers.
            let open = log.beginning.producers.open_transactions();
            self.in_transaction = open.map(|(producer_id, _)| producer_id).collect();
        } else if log.config.quirks.cleaner_drops_marker_early {
            self.in_transaction.clear();
        }
        let mut cleaning = Cleaning {
            latest: &self.latest,
            aborted: &aborted,
            in_transaction: &mut self.in_transaction,
            producers: &self.producers,
            now,
            delete_retention_ms: log.config.delete_retention_ms,
            codecs,
        };
        let cleaned = cleaning.clean(&batches)?;
        let next = Group::of(segment, &batches, cleaned);
        match &mut self.group {
            Some(group) if group.end == next.base_offset && group.size + next.size <= log.config.segment_bytes => {
                group.join(next);
            }
            group => self.full = group.replace(next).filter(|group| group.is_changed),
        }
        Ok(())
    }
}
