//! Kafka's `leader-epoch-checkpoint`, stored only when it may differ from the epochs in the log's batches.
//!
//! Kafka syncs that file whenever an epoch begins, but does not sync a truncation. A power loss can therefore bring back
//! truncated batches at offsets that the file gives to another epoch, and recovery believes the file. Without an unsynced
//! truncation the two agree, so nothing is stored.

use alloc::vec::Vec;

use super::{EpochCache, Log};
use crate::machine::Context;

impl Log {
    /// Stores the epoch cache after an epoch has begun.
    pub(crate) fn checkpoint_epochs(&mut self, ctx: &mut Context<'_>) {
        let is_truncation_unsynced =
            self.unsynced_truncation.is_some() && self.segments.iter().any(|segment| segment.may_have_cut_bytes);
        let mut epochs = Vec::new();
        if is_truncation_unsynced || self.has_stale_epochs {
            epochs.extend(
                self.epochs
                    .entries()
                    .iter()
                    .map(|entry| (entry.leader_epoch, entry.start_offset)),
            );
        }
        if epochs != self.beginning.epochs && !self.is_offline() {
            self.beginning.epochs = epochs;
            self.write_beginning(ctx);
        }
    }

    /// Updates the checkpoint, if there is one, after epochs were removed.
    pub(super) fn trim_epoch_checkpoint(&mut self, ctx: &mut Context<'_>) {
        if !self.beginning.epochs.is_empty() {
            self.checkpoint_epochs(ctx);
        }
    }

    /// Replaces the epochs of a recovered log with the checkpoint's. Batches add only epochs that are later than all of
    /// those (`LogSegment.recover`).
    pub(super) fn restore_epochs(&mut self) {
        if self.beginning.epochs.is_empty() || self.start == self.log_end_offset() {
            return;
        }
        let mut restored = EpochCache::default();
        for &(epoch, start) in &self.beginning.epochs {
            restored.assign(epoch, start);
        }
        for entry in self.epochs.entries() {
            if restored.latest() < Some(entry.leader_epoch) {
                restored.assign(entry.leader_epoch, entry.start_offset);
            }
        }
        restored.truncate_from_end(self.log_end_offset());
        restored.truncate_from_start(self.start);
        self.has_stale_epochs = restored != self.epochs;
        self.epochs = restored;
    }
}
