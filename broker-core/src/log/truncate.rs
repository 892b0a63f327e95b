//! Truncating a log, and removing it.

use super::producer_state::ProducerStates;
use super::segment::index_of;
use super::{FileRead, Log};
use crate::disk::DiskOp;
use crate::machine::Context;
use crate::trace::{self, Event, ReplicaRole, TruncationCause};
use crate::types::{LeaderEpoch, Offset};

impl Log {
    /// Cuts the log so that it ends at `to` or at the start of the batch that holds it; nothing if `to` is not below
    /// the end. States the fact. Epochs, producers and transactions are those of the log that remains.
    ///
    /// An epoch that was begun at the log's end, and has no batch yet, is forgotten even if no batch is cut: the
    /// leader says that it is not the log's (as in Kafka's `UnifiedLog.truncateTo`). Below the log's start everything
    /// goes and the log starts at `to`.
    ///
    /// `Some` says that nothing was cut: an index has to be read first and given to [`Log::open_index`]. That does not happen to a
    /// log without indexes.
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
            self.start_over(ctx, to);
        } else if let Some(read) = self.index_for_cut(to) {
            return Some(read);
        } else {
            self.cut(ctx, to);
        }
        self.state_truncated(ctx, leader_epoch, cause);
        ctx.out.trace(Event::LogStateRebuilt(trace::LogStateRebuilt {
            partition: self.partition,
            log: self.state(),
        }));
        if self.active().forgotten.is_some() {
            self.begin_segment(ctx, ReplicaRole::Follower);
        } else if self.active().size == 0 && self.segments.len() > 1 {
            // `to` was within the first batch of this segment, which therefore stays. `Truncated` does not show that.
            ctx.out.trace(Event::SegmentBegun(trace::SegmentBegun {
                partition: self.partition,
                role: ReplicaRole::Follower,
                base_offset: self.log_end_offset(),
            }));
        }
        None
    }

    /// Where a truncation to `to` would end the log. That is `to` itself while the index of its segment is not read.
    pub(crate) fn end_after_truncation(&self, to: Offset) -> Offset {
        let segment = &self.segments[self.segment_of(to.max(self.start))];
        let batches = self.batches_in(segment);
        let holder = batches.and_then(|batches| batches.get(index_of(batches, to)));
        holder.map_or(to, |batch| batch.base_offset.min(to))
    }

    /// Drops everything; the next record will have `start`.
    pub fn truncate_fully_and_start_at(&mut self, ctx: &mut Context<'_>, start: Offset, leader_epoch: LeaderEpoch) {
        if self.is_offline() {
            return;
        }
        self.start_over(ctx, start);
        self.state_truncated(ctx, leader_epoch, TruncationCause::OutOfRange);
    }

    fn state_truncated(&self, ctx: &mut Context<'_>, leader_epoch: LeaderEpoch, cause: TruncationCause) {
        ctx.out.trace(Event::Truncated(trace::Truncated {
            partition: self.partition,
            to: self.log_end_offset(),
            leader_epoch,
            cause,
        }));
    }

    /// Removes its files. Nothing more is to be done with the log.
    pub fn remove_files(&mut self, ctx: &mut Context<'_>) {
        for index in 0..self.segments.len() {
            self.remove_segment(ctx, self.segments[index].base_offset);
        }
        self.remove_deleted(ctx);
        self.remove_merged(ctx);
        // The same batches may be copied again. An index that a power loss brought back would then pass for theirs, and
        // recovery would take them for durable. The same goes for a checkpoint of epochs.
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

    fn start_over(&mut self, ctx: &mut Context<'_>, start: Offset) {
        self.remove_files(ctx);
        let (cuts, deleted_files) = (self.cuts + 1, self.deleted_files.clone());
        let verifications = core::mem::take(&mut self.verifications);
        *self = Log::new(self.partition, self.config, start);
        (self.cuts, self.deleted_files, self.verifications) = (cuts, deleted_files, verifications);
        self.unsynced_cut = Some(start);
        if start > Offset::ZERO {
            self.name_end(ctx);
            self.beginning.base = start;
            self.starting_over = Some(self.write_beginning(ctx));
        }
    }

    fn cut(&mut self, ctx: &mut Context<'_>, to: Offset) {
        self.cuts += 1;
        // The next segment may get the name of one of them.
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
        let is_cut = !cut.is_empty();
        let had_producers = dropped != ProducerStates::default() || cut.iter().any(|entry| entry.has_producer());
        let end = self.log_end_offset();
        self.forget_flushes_behind(end);
        self.unsynced_cut = Some(end);
        // That may be far below `to`: the cleaner makes one batch of many.
        let was_cleaned = end < self.cleaned_end;
        self.cleaned_end = self.cleaned_end.min(end);
        if is_cut {
            self.remove_index(ctx, self.active().base_offset);
            ctx.out.disk(DiskOp::Truncate {
                file: self.active().file(self.partition),
                len: self.active().size,
            });
            self.note_truncated_file(ctx);
        }

        if end < self.start {
            // It started within a batch that is gone.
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
        self.set_producers(self.producers_behind(self.segments.len()));
    }
}
