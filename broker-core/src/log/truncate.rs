//! Truncating a log, and removing it.

use super::producer_state::ProducerStates;
use super::segment::index_of;
use super::{FileRead, Log};
use crate::disk::DiskOp;
use crate::machine::Context;
use crate::trace::{self, Event, ReplicaRole, TruncationCause};
use crate::types::{LeaderEpoch, Offset};

impl Log {
    /// Truncates the log to `to`, or to the start of the batch that contains it, and emits `Truncated`. Removes no
    /// batch if `to` is at or above the log end offset. Epochs, producers and transactions are rebuilt for the
    /// remaining log.
    ///
    /// An epoch that starts at the log end and has no batch yet is dropped even if no batch is removed, since the
    /// leader does not have it (as in Kafka's `UnifiedLog.truncateTo`). If `to` is below the log start offset,
    /// everything is removed and the log restarts at `to`.
    ///
    /// Returns `Some`, without truncating, if an index must first be read and passed to [`Log::open_index`]. That never
    /// happens for a log without indexes.
    pub fn truncate_to(
        &mut self,
        ctx: &mut Context<'_>,
        to: Offset,
        leader_epoch: LeaderEpoch,
        cause: TruncationCause,
    ) -> Option<FileRead> {
        if self.is_offline() {
            return None;
        }
        if to >= self.log_end_offset() {
            if !self.config.quirks.epoch_cache_kept_on_noop_truncate {
                self.epochs.truncate_from_end(to);
                self.trim_epoch_checkpoint(ctx);
            }
            return None;
        }
        if to < self.log_start_offset() {
            self.reset(ctx, to);
        } else if let Some(read) = self.index_for_truncation(to) {
            return Some(read);
        } else {
            self.cut(ctx, to);
        }
        self.trace_truncated(ctx, leader_epoch, cause);
        ctx.out.trace(Event::LogStateRebuilt(trace::LogStateRebuilt {
            partition: self.partition,
            log: self.state(),
        }));
        if self.active().forgotten.is_some() {
            self.begin_segment(ctx, ReplicaRole::Follower);
        } else if self.active().size == 0 && self.segments.len() > 1 {
            // `to` was within this segment's first batch, so the segment stays, empty. Trace it, as `Truncated` does
            // not.
            ctx.out.trace(Event::SegmentBegun(trace::SegmentBegun {
                partition: self.partition,
                role: ReplicaRole::Follower,
                base_offset: self.log_end_offset(),
            }));
        }
        None
    }

    /// The log end offset that a truncation to `to` would leave. Returns `to` itself if the segment's index is not in
    /// memory.
    pub(crate) fn end_after_truncation(&self, to: Offset) -> Offset {
        let segment = &self.segments[self.segment_of(to.max(self.start))];
        let batches = self.batches_in(segment);
        let holder = batches.and_then(|batches| batches.get(index_of(batches, to)));
        holder.map_or(to, |batch| batch.base_offset.min(to))
    }

    /// Removes everything, and restarts the log at offset `start`.
    pub fn truncate_fully_and_start_at(&mut self, ctx: &mut Context<'_>, start: Offset, leader_epoch: LeaderEpoch) {
        if self.is_offline() {
            return;
        }
        self.reset(ctx, start);
        self.trace_truncated(ctx, leader_epoch, TruncationCause::OutOfRange);
    }

    fn trace_truncated(&self, ctx: &mut Context<'_>, leader_epoch: LeaderEpoch, cause: TruncationCause) {
        ctx.out.trace(Event::Truncated(trace::Truncated {
            partition: self.partition,
            to: self.log_end_offset(),
            leader_epoch,
            cause,
        }));
    }

    /// Removes the log's files. The log must not be used afterwards.
    pub fn remove_files(&mut self, ctx: &mut Context<'_>) {
        for index in 0..self.segments.len() {
            self.remove_segment(ctx, self.segments[index].base_offset);
        }
        self.remove_deleted(ctx);
        self.remove_merged(ctx);
        // Sync the removals. The same batches may be replicated again, and an index that a power loss brought back
        // would then match them, so recovery would treat them as durable. The same applies to an epoch checkpoint.
        if let Some(segment) = self
            .segments
            .iter()
            .find(|segment| segment.indexed_end > segment.base_offset || !self.beginning.epochs.is_empty())
        {
            ctx.out.disk(DiskOp::Sync {
                file: segment.file(self.partition),
            });
        }
    }

    fn reset(&mut self, ctx: &mut Context<'_>, start: Offset) {
        self.remove_files(ctx);
        let (truncations, deleted_files) = (self.truncations + 1, self.deleted_files.clone());
        let verifications = core::mem::take(&mut self.verifications);
        *self = Log::new(self.partition, self.config, start);
        (self.truncations, self.deleted_files, self.verifications) = (truncations, deleted_files, verifications);
        self.unsynced_truncation = Some(start);
        if start > Offset::ZERO {
            self.create_active_file(ctx);
            self.beginning.base = start;
            self.pending_reset = Some(self.write_beginning(ctx));
        }
    }

    fn cut(&mut self, ctx: &mut Context<'_>, to: Offset) {
        self.truncations += 1;
        // Remove the files of segments that the cleaner has merged now, since the next segment may reuse a name.
        self.remove_merged(ctx);
        let mut dropped = ProducerStates::default();
        // The first segment stays, even empty: its base offset is the log's start.
        while self.segments.len() > 1 && self.active().base_offset >= to {
            let segment = self.segments.pop().expect("there are two or more");
            self.remove_segment(ctx, segment.base_offset);
            segment.update_producers(&mut dropped);
        }
        self.remember_batches();
        self.open_indexes.clear();
        let active = self.segments.last_mut().expect("a log has an active segment");
        let cut = active.cut(to);
        let is_truncated = !cut.is_empty();
        let had_producers = dropped != ProducerStates::default() || cut.iter().any(|entry| entry.has_producer());
        let end = self.log_end_offset();
        self.forget_flushes_after(end);
        self.unsynced_truncation = Some(end);
        // The new end may be far below `to`, because the cleaner merges many batches into one.
        let was_cleaned = end < self.cleaned_end;
        self.cleaned_end = self.cleaned_end.min(end);
        if is_truncated {
            self.remove_index(ctx, self.active().base_offset);
            ctx.out.disk(DiskOp::Truncate {
                file: self.active().file(self.partition),
                len: self.active().size,
            });
            self.note_truncated_file(ctx);
        }

        if end < self.start {
            // The log start offset was inside a batch that has been removed.
            (self.start, self.epoch_before_start) = (end, None);
            self.write_beginning(ctx);
        } else if was_cleaned {
            self.write_beginning(ctx);
        }
        self.tail.cut(end);
        self.epochs.truncate_from_end(end);
        self.trim_epoch_checkpoint(ctx);
        if had_producers {
            self.rebuild_producers();
        }
    }

    pub(super) fn rebuild_producers(&mut self) {
        self.set_producers(self.producers_after(self.segments.len()));
    }
}
