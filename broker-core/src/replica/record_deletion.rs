//! DeleteRecords (KIP-107; Kafka's `ReplicaManager.deleteRecords`). The leader advances its log start offset
//! immediately, and responds once its followers have done the same.

use alloc::vec::Vec;

use crate::machine::{Context, ReplyTo};
use crate::protocol::{DeleteRecordsRequest, DeleteRecordsResponse, ErrorCode};
use crate::replica::{Replicas, led};
use crate::trace::{self, Event};
use crate::types::{Offset, TopicPartition};

/// A DeleteRecords request that waits for followers.
pub(super) struct ParkedDeletion {
    pub reply_to: ReplyTo,
    /// Each partition with its target log start offset, or an error.
    partitions: Vec<(TopicPartition, Result<Offset, ErrorCode>)>,
}

impl Replicas {
    /// Handles DeleteRecords for partitions that this broker leads.
    pub fn on_delete_records(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: &DeleteRecordsRequest) {
        let partitions = request.partitions.iter();
        let partitions = partitions.map(|(id, to)| (*id, self.delete_records(ctx, *id, *to)));
        let deletion = ParkedDeletion {
            reply_to,
            partitions: partitions.collect(),
        };
        self.deletions.insert(ctx.now + request.timeout, deletion);
        self.complete_deletions(ctx);
        self.settle_led(ctx);
    }

    /// Deletes the records below `to` on behalf of the partition's coordinator. Failures are ignored, since the
    /// coordinator tries again later.
    pub(crate) fn prune(&mut self, ctx: &mut Context<'_>, id: TopicPartition, to: Offset) {
        if let Some(partition) = self.partitions.get_mut(&id)
            && partition.leads()
            && partition.log().log_start_offset() < to
            && partition.delete_records(ctx, Some(to)).is_ok()
        {
            self.notify_readers(id, |_| true);
            self.settle_led(ctx);
        }
    }

    fn delete_records(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        to: Option<Offset>,
    ) -> Result<Offset, ErrorCode> {
        if let Err(error) = led(self.partitions.get(&id), None) {
            return Err(self.refine_error(id, error));
        }
        if self.watched.contains(&id.topic) {
            return Err(ErrorCode::InvalidTopic);
        }
        let partition = self.partitions.get_mut(&id).expect("it is led here");
        let start = partition.delete_records(ctx, to)?;
        // Followers learn the new log start offset from their next fetch response.
        self.notify_readers(id, |_| true);
        Ok(start)
    }

    /// Completes the DeleteRecords requests that no longer wait for any follower.
    pub(super) fn complete_deletions(&mut self, ctx: &mut Context<'_>) {
        let mut deletions = core::mem::take(&mut self.deletions);
        let waits = |(id, target): &(TopicPartition, Result<Offset, ErrorCode>)| {
            target.is_ok_and(|target| self.deleted_to(*id, target) == Err(ErrorCode::RequestTimedOut))
        };
        for deletion in deletions.take_done(|deletion| !deletion.partitions.iter().any(waits)) {
            self.complete_deletion(ctx, deletion);
        }
        self.deletions = deletions;
    }

    /// Responds to a DeleteRecords request that has completed or timed out.
    pub(super) fn complete_deletion(&self, ctx: &mut Context<'_>, deletion: ParkedDeletion) {
        let partitions = deletion.partitions.into_iter();
        let partitions = partitions.map(|(id, target)| (id, target.and_then(|target| self.deleted_to(id, target))));
        let partitions: Vec<(TopicPartition, Result<Offset, ErrorCode>)> = partitions.collect();
        for (partition, reached) in &partitions {
            if let Ok(low_watermark) = *reached {
                let partition = *partition;
                let deleted = trace::RecordsDeleted {
                    partition,
                    low_watermark,
                };
                ctx.out.trace(Event::RecordsDeleted(deleted));
            }
        }
        ctx.out
            .respond(deletion.reply_to, DeleteRecordsResponse { partitions }.into());
    }

    /// The partition's low watermark: the lowest log start offset of its live replicas. Returns REQUEST_TIMED_OUT until
    /// that has reached `target`.
    fn deleted_to(&self, id: TopicPartition, target: Offset) -> Result<Offset, ErrorCode> {
        let partition = led(self.partitions.get(&id), None).map_err(|error| self.refine_error(id, error))?;
        let low_watermark = partition.low_watermark(self.local.view());
        low_watermark
            .filter(|reached| *reached >= target)
            .ok_or(ErrorCode::RequestTimedOut)
    }
}
