//! Retention: deletes the oldest segments, by age and by size (Kafka `UnifiedLog.deleteOldSegments`).
//!
//! The files of deleted segments are removed only once the log's state as of their end ([`Beginning`]) is durable.
//! Recovery starts from that state, even if a crash brings the files back. Also, only durable segments are deleted, so
//! that what survives a power loss ends at the log end offset.
//!
//! [`Beginning`]: super::beginning::Beginning

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use bytes::Bytes;

use super::Log;
use super::segment::Segment;
use crate::disk::{DiskOp, FileName, OpId};
use crate::machine::Context;
use crate::trace::{self, Branch, Event, ReplicaRole, StartCause};
use crate::types::{LeaderEpoch, Offset};

/// The files of deleted segments that are still to be removed.
#[derive(Clone, Debug, Default)]
pub(super) struct Deleted {
    /// The segments' base offsets, oldest first.
    pub(super) files: VecDeque<Offset>,
    /// The pending write of the `log-beginning` file, and how many of `files` to remove when it completes.
    pub(super) durable: Option<(OpId, usize)>,
    /// A retention check found the segments below this offset expired, and is waiting for them to be flushed.
    deferred: Option<Offset>,
    /// Whether the `log-beginning` file exists.
    pub(super) has_beginning: bool,
}

impl Log {
    /// Deletes the oldest segments that are below the log start offset, exceed `retention.bytes`, or are older than
    /// `retention.ms`. Only whole segments below `high_watermark` are deleted. A segment that is not durable yet is
    /// flushed first: see [`Log::delete_deferred`]. Returns whether the log start offset moved.
    pub fn delete_old_segments(&mut self, ctx: &mut Context<'_>, high_watermark: Offset, role: ReplicaRole) -> bool {
        if self.is_offline() {
            return false;
        }
        let high_watermark = match self.config.quirks.retention_past_hw {
            false => high_watermark,
            true => self.log_end_offset(),
        };
        for segment in &mut self.segments {
            segment.written.get_or_insert(ctx.wall);
        }
        let start = self.start;
        let below_start = self.count_deletable(high_watermark, |_, end| end <= start);
        self.delete(ctx, below_start, role, None);

        let mut excess = self
            .config
            .retention_bytes
            .get()
            .and_then(|keep| self.size().checked_sub(keep));
        let too_much = self.count_deletable(high_watermark, |segment, _| {
            excess = excess.and_then(|excess| excess.checked_sub(segment.size));
            excess.is_some()
        });
        self.delete(ctx, too_much, role, Some(StartCause::Size));

        let too_old = self.config.retention_ms.get().map_or(0, |keep| {
            let is_old = |segment: &Segment| ctx.wall.0.saturating_sub(segment.newest().0) > keep.cast_signed();
            self.count_deletable(high_watermark, |segment, _| is_old(segment))
        });
        self.delete(ctx, too_old, role, Some(StartCause::Age));
        self.forget_batches(self.last_stable_offset(high_watermark));
        self.start > start
    }

    /// Finishes a retention check that waited for a flush. It deletes nothing that was written since that check. Returns
    /// whether the log's start has moved.
    pub fn delete_deferred(&mut self, ctx: &mut Context<'_>, high_watermark: Offset, role: ReplicaRole) -> bool {
        let due = self.deleted.deferred.take_if(|end| *end <= self.flushed_end);
        due.is_some_and(|end| self.delete_old_segments(ctx, high_watermark.min(end), role))
    }

    /// Raises the log start offset to `to`, if that is higher and committed, to follow the leader or at a client's
    /// request. The next [`Log::delete_old_segments`] deletes the data below it, which stays hidden even if the node
    /// stops before then.
    #[inline]
    pub fn raise_start(&mut self, ctx: &mut Context<'_>, to: Offset, high_watermark: Offset, cause: StartCause) {
        if to > self.start && to <= high_watermark && !self.is_offline() {
            self.start_at(ctx, to, cause);
            self.write_beginning(ctx);
        }
    }

    /// The leader epoch of the record just before the log start offset, if this log ever had that record.
    pub fn epoch_before_start(&self) -> Option<LeaderEpoch> {
        self.epoch_before_start
    }

    pub(super) fn forget_epochs_before_start(&mut self) {
        self.epoch_before_start = self
            .epochs
            .epoch_for_offset(Offset(self.start.0 - 1))
            .or(self.epoch_before_start);
        self.epochs.truncate_from_start(self.start);
    }

    /// The number of leading segments that are fully committed and satisfy `due`, which gets the segment and its end
    /// offset. The active segment counts if it has records.
    fn count_deletable(&self, high_watermark: Offset, mut due: impl FnMut(&Segment, Offset) -> bool) -> usize {
        let mut segments = self.segments.iter();
        let is_deletable = |segment: &Segment| segment.size > 0 && segment.end <= high_watermark;
        let kept = segments.position(|segment| !is_deletable(segment) || !due(segment, segment.end));
        kept.unwrap_or(self.segments.len())
    }

    fn delete(&mut self, ctx: &mut Context<'_>, due: usize, role: ReplicaRole, cause: Option<StartCause>) {
        // A truncated segment is durable only once its truncation is: otherwise its old end may come back, with no
        // segment that continues it.
        let is_durable = |segment: &&Segment| segment.end <= self.flushed_end && segment.flushed_end == segment.end;
        let count = self.segments[..due].iter().take_while(is_durable).count();
        if count < due {
            ctx.out.reached(Branch::DeletionPutOff);
            self.flush(ctx);
            if cause.is_some() {
                self.deleted.deferred = self.deleted.deferred.max(Some(self.segments[due - 1].end));
                // Roll an active segment that is due for deletion, as Kafka does. While it takes appends, it never
                // becomes durable.
                if due == self.segments.len() && self.may_roll() {
                    self.begin_segment(ctx, role);
                    self.create_active_file(ctx);
                }
            }
        }
        if count == 0 {
            return;
        }
        if count == self.segments.len() {
            self.begin_segment(ctx, role);
            self.create_active_file(ctx);
        }
        for segment in self.segments.drain(..count) {
            self.deleted.files.push_back(segment.base_offset);
            segment.update_producers(&mut self.beginning.producers);
            if segment.size > 0 {
                self.beginning.epoch = Some(segment.last_epoch);
            }
        }
        if self.config.quirks.pid_dropped_with_retention {
            self.beginning.producers.clear();
            self.rebuild_producers();
        }
        let start = self.segments[0].base_offset;
        self.beginning.base = start;
        // `requested_end` may lie in a deleted segment: a truncation's sync can make one durable without a flush.
        self.requested_end = self.requested_end.max(start);
        self.syncs.retain(|sync| sync.segment >= start);
        self.tail.drop_below(start);
        self.transactions.deleted_below(start);
        if let Some(cause) = cause {
            self.start_at(ctx, start, cause);
        }
        self.remove_next(ctx);
    }

    /// Creates the file of the empty active segment, whose name records the end offset of a log without records.
    pub(super) fn create_active_file(&self, ctx: &mut Context<'_>) {
        ctx.out.disk(DiskOp::Write {
            file: self.active().file(self.partition),
            at: 0,
            bytes: Bytes::new(),
        });
    }

    fn start_at(&mut self, ctx: &mut Context<'_>, to: Offset, cause: StartCause) {
        let from = core::mem::replace(&mut self.start, to);
        self.forget_epochs_before_start();
        ctx.out.trace(Event::LogStartRaised(trace::LogStartRaised {
            partition: self.partition,
            from,
            to,
            cause,
        }));
    }

    /// Writes the `log-beginning` file so that deleted segments can be removed, unless a write is in flight or none are
    /// waiting.
    pub(super) fn remove_next(&mut self, ctx: &mut Context<'_>) {
        if self.deleted.durable.is_some() || self.deleted.files.is_empty() {
            return;
        }
        let written = self.write_beginning(ctx);
        self.deleted.durable = Some((written, self.deleted.files.len()));
    }

    pub(super) fn write_beginning(&mut self, ctx: &mut Context<'_>) -> OpId {
        self.deleted.has_beginning = true;
        let bytes = self.beginning.encode(self.start, self.cleaned_end);
        ctx.out.replace_file(self.beginning_file(), bytes)
    }

    /// Handles a successful disk operation. If it was the awaited write of the `log-beginning` file, removes the
    /// deleted segments' files and returns `true`.
    pub(super) fn on_beginning_durable(&mut self, ctx: &mut Context<'_>, op: OpId) -> bool {
        let Some((_, count)) = self.deleted.durable.take_if(|(replaced, _)| *replaced == op) else {
            return false;
        };
        for base_offset in self.deleted.files.drain(..count).collect::<Vec<_>>() {
            self.remove_segment(ctx, base_offset);
        }
        self.remove_next(ctx);
        true
    }

    fn beginning_file(&self) -> FileName {
        FileName::LogBeginning {
            partition: self.partition,
        }
    }

    /// Keeps the bytes of a segment that is about to be removed or replaced (Kafka `LocalLog.deleteSegmentFiles`).
    pub(super) fn keep_as_deleted(&mut self, ctx: &mut Context<'_>, base_offset: Offset) {
        if self.config.defers_deletion {
            let (partition, number) = (self.partition, self.deleted_files.end);
            self.deleted_files.end += 1;
            ctx.out.disk(DiskOp::Link {
                file: FileName::Segment { partition, base_offset },
                link: FileName::Deleted { partition, number },
            });
        }
    }

    /// The files of the segments that were deleted since the last call. The caller removes them after `file.delete.delay.ms`.
    #[inline]
    pub fn take_deleted_files(&mut self) -> impl Iterator<Item = FileName> + '_ {
        let partition = self.partition;
        self.deleted_files
            .by_ref()
            .map(move |number| FileName::Deleted { partition, number })
    }

    /// Removes the files of deleted segments at once.
    pub(super) fn remove_deleted(&mut self, ctx: &mut Context<'_>) {
        for base_offset in core::mem::take(&mut self.deleted.files) {
            self.remove_segment(ctx, base_offset);
        }
        if self.deleted.has_beginning {
            ctx.out.remove_file(self.beginning_file());
        }
    }
}
