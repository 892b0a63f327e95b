//! Deleting records before their time (KIP-107; Kafka `ReplicaManager.deleteRecords`): the leader's log starts later at once,
//! and the answer comes when those of its followers do.

use alloc::vec::Vec;

use crate::machine::{Context, ReplyTo};
use crate::protocol::{DeleteRecordsRequest, DeleteRecordsResponse, ErrorCode};
use crate::replica::{Replicas, led};
use crate::trace::{self, Event};
use crate::types::{Offset, TopicPartition};

/// A request to delete records that waits for followers.
pub(super) struct ParkedDeletion {
    pub reply_to: ReplyTo,
    /// Each partition with the offset at which its log shall begin, or why it does not.
    partitions: Vec<(TopicPartition, Result<Offset, ErrorCode>)>,
}

impl Replicas {
    /// Deletes records from the front of partitions that are led here.
    pub fn on_delete_records(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: &DeleteRecordsRequest) {
        let partitions = request.partitions.iter();
        let partitions = partitions.map(|(id, to)| (*id, self.delete_records(ctx, *id, *to)));
        let deletion = ParkedDeletion {
            reply_to,
            partitions: partitions.collect(),
        };
        self.deletions.insert(ctx.now + request.timeout, deletion);
        self.answer_deletions(ctx);
        self.settle_led(ctx);
    }

    /// Deletes the records below `to` for the partition's own coordinator, which tries again later if that fails.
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
            return Err(self.refusal(id, error));
        }
        if self.watched.contains(&id.topic) {
            return Err(ErrorCode::InvalidTopic);
        }
        let partition = self.partitions.get_mut(&id).expect("it is led here");
        let start = partition.delete_records(ctx, to)?;
        // Followers learn of it with the answers to their next fetches.
        self.notify_readers(id, |_| true);
        Ok(start)
    }

    /// Answers the requests that wait for no follower any more.
    pub(super) fn answer_deletions(&mut self, ctx: &mut Context<'_>) {
        let mut deletions = core::mem::take(&mut self.deletions);
        let waits = |(id, wanted): &(TopicPartition, Result<Offset, ErrorCode>)| {
            wanted.is_ok_and(|wanted| self.deleted_to(*id, wanted) == Err(ErrorCode::RequestTimedOut))
        };
        for deletion in deletions.take_done(|deletion| !deletion.partitions.iter().any(waits)) {
            self.answer_deletion(ctx, deletion);
        }
        self.deletions = deletions;
    }

    /// Answers a request, whose time may be up.
    pub(super) fn answer_deletion(&self, ctx: &mut Context<'_>, deletion: ParkedDeletion) {
        let partitions = deletion.partitions.into_iter();
        let partitions = partitions.map(|(id, wanted)| (id, wanted.and_then(|wanted| self.deleted_to(id, wanted))));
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

    /// Where a partition's log begins on every replica that is alive: REQUEST_TIMED_OUT until that is `wanted` or later.
    fn deleted_to(&self, id: TopicPartition, wanted: Offset) -> Result<Offset, ErrorCode> {
        let partition = led(self.partitions.get(&id), None).map_err(|error| self.refusal(id, error))?;
        let low_watermark = partition.low_watermark(self.own.view());
        low_watermark
            .filter(|reached| *reached >= wanted)
            .ok_or(ErrorCode::RequestTimedOut)
    }
}
