//! Making a log durable: which syncs are issued, and what their completion proves.
//!
//! A sync covers the batches that were in its file when it was issued and are still in the log when it completes. Each
//! segment has at most one sync in flight, and one further sync covers everything appended meanwhile (group commit).
//!
//! Truncations need syncs too. If the truncated end of a file came back after a power loss, the later segments would no
//! longer continue it, and recovery would drop them. So until a sync issued after the truncation completes, nothing
//! after a truncated segment counts as flushed, and nothing is appended to its file. Removed files cannot come back
//! once any later sync has succeeded, because file system journals are written in order. As in Kafka, a truncation is
//! not synced at once.

use super::{DiskProgress, Log};
use crate::config::millis;
use crate::disk::{DiskError, DiskOp, DiskReply, OpId};
use crate::machine::Context;
use crate::trace::{self, Event};
use crate::types::{Offset, TopicPartition};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SyncInFlight {
    op: OpId,
    /// The base offset of the segment being synced.
    pub(super) segment: Offset,
    /// On success, the segment's batches below this offset are durable. Truncating the segment resets this to its base
    /// offset.
    covers: Offset,
}

impl Log {
    /// Requests syncs for everything that is not yet durable or being synced.
    pub fn flush(&mut self, ctx: &mut Context<'_>) {
        let end = self.log_end_offset();
        if self.is_offline() {
            return;
        }
        if self.requested_end != end {
            self.last_flush = Some(ctx.now);
        }
        for index in self.segment_of(self.requested_end)..self.segments.len() {
            let segment = &mut self.segments[index];
            if segment.requested_end < segment.end {
                segment.requested_end = segment.end;
                self.sync(ctx, index);
            }
        }
        self.requested_end = end;
        self.sync_truncations(ctx);
    }

    /// Makes the log's truncations durable, but not what was appended after them.
    pub(crate) fn sync_truncations(&mut self, ctx: &mut Context<'_>) {
        self.sync_truncated_files(ctx, self.segments.len());
    }

    /// Syncs the truncated files among the first `count` segments.
    fn sync_truncated_files(&mut self, ctx: &mut Context<'_>, count: usize) {
        if self.unsynced_truncation.is_none() || self.is_offline() {
            return;
        }
        for index in self.segment_of(self.flushed_end).saturating_sub(1)..count {
            let segment = &mut self.segments[index];
            if segment.may_have_cut_bytes {
                segment.requested_end = segment.end;
                self.sync(ctx, index);
            }
        }
    }

    /// Flushes the log if `flush.ms` has passed since the last flush.
    pub fn flush_if_due(&mut self, ctx: &mut Context<'_>) {
        let last = *self.last_flush.get_or_insert(ctx.now);
        if ctx.now >= last + millis(self.config.flush_ms) {
            self.flush(ctx);
        }
    }

    /// Whether a follower may acknowledge everything up to its log end offset.
    #[inline]
    pub fn is_ackable(&self) -> bool {
        self.ackable_end() == self.log_end_offset() && self.pending_reset.is_none()
    }

    /// Handles the result of a disk operation on one of the log's files, except for the data of reads.
    pub fn on_disk(&mut self, ctx: &mut Context<'_>, op: OpId, result: &Result<DiskReply, DiskError>) -> DiskProgress {
        if self.is_offline() {
            return DiskProgress::Nothing;
        }
        if let Err(error) = *result {
            self.offline = true;
            self.syncs.clear();
            ctx.out.trace(Event::LogWentOffline(trace::LogWentOffline {
                partition: self.partition,
                error,
            }));
            return DiskProgress::Failed(error);
        }
        if self.pending_reset.take_if(|awaited| *awaited == op).is_some() {
            return DiskProgress::Flushed;
        }
        if self.on_beginning_durable(ctx, op) || self.on_replaced(ctx, op) || self.on_indexed(op) {
            return DiskProgress::Nothing;
        }
        // A sync of a segment that has since been removed is no longer tracked, and proves nothing.
        let Some(position) = self.syncs.iter().position(|sync| sync.op == op) else {
            return DiskProgress::Nothing;
        };
        let sync = self.syncs.swap_remove(position);
        let index = self.segment_of(sync.segment);
        let segment = &mut self.segments[index];
        segment.flushed_end = segment.flushed_end.max(sync.covers);
        if sync.covers > segment.base_offset {
            // The sync was issued after the last truncation, so that truncation is now durable too.
            let was_truncated = core::mem::take(&mut segment.may_have_cut_bytes);
            self.unsynced_truncation
                .take_if(|cut| was_truncated && *cut == segment.end);
        }
        self.sync(ctx, index);
        self.index_if_settled(ctx, index);
        self.advance_flushed_end(ctx)
    }

    /// Records that `op` syncs the whole segment at `index`.
    pub(super) fn note_sync(&mut self, op: OpId, index: usize) {
        let segment = &mut self.segments[index];
        segment.requested_end = segment.end;
        self.syncs.push(SyncInFlight {
            op,
            segment: segment.base_offset,
            covers: segment.end,
        });
    }

    /// After a truncation to `end`, forgets all flush progress and syncs in flight beyond it.
    pub(super) fn forget_flushes_after(&mut self, end: Offset) {
        let last = self.active().base_offset;
        self.syncs.retain(|sync| sync.segment <= last);
        self.flushed_end = self.flushed_end.min(end);
        self.requested_end = self.requested_end.min(end);
    }

    /// After the active segment's file was truncated, invalidates its syncs, which have to be issued again.
    pub(super) fn note_truncated_file(&mut self, ctx: &mut Context<'_>) {
        self.note_truncation();
        let index = self.segments.len() - 1;
        let segment = &self.segments[index];
        for sync in &mut self.syncs {
            if sync.segment == segment.base_offset {
                sync.covers = segment.base_offset;
            }
        }
        // Sync earlier truncations: a power loss could restore batches that end exactly where the next segment begins
        // (see `may_roll`).
        self.sync_truncated_files(ctx, index);
        if self.partition == TopicPartition::CLUSTER_METADATA {
            self.sync(ctx, index);
        }
    }

    /// Issues a sync of a segment if one is needed and none is in flight.
    fn sync(&mut self, ctx: &mut Context<'_>, index: usize) {
        let segment = &self.segments[index];
        let in_flight = self.syncs.iter().any(|sync| sync.segment == segment.base_offset);
        if !in_flight && segment.flushed_end < segment.requested_end {
            let file = segment.file(self.partition);
            let op = ctx.out.disk(DiskOp::Sync { file });
            self.note_sync(op, index);
        }
    }

    pub(super) fn advance_flushed_end(&mut self, ctx: &mut Context<'_>) -> DiskProgress {
        // Start one segment earlier: if that one ends at the flushed end, it may have been truncated and still need its
        // sync.
        let first = self.segment_of(self.flushed_end).saturating_sub(1);
        let mut end = self.flushed_end;
        for segment in &self.segments[first..] {
            end = segment.flushed_end;
            if end < segment.end {
                break;
            }
        }
        if end <= self.flushed_end {
            return DiskProgress::Nothing;
        }
        self.flushed_end = end;
        ctx.out.trace(Event::Flushed(trace::Flushed {
            partition: self.partition,
            end,
        }));
        DiskProgress::Flushed
    }
}
