//! Offsets that are committed in a transaction (KIP-98, KIP-447).
//!
//! Such offsets are written as a transactional batch, and stay pending until the producer's transaction marker reaches
//! the partition.

use alloc::boxed::Box;

use super::commits::{refusal, with_current_ids};
use super::shard::{CompletionId, Host, Shard, Waiter};
use crate::config::millis;
use crate::coordinator::client_error;
use crate::group::GroupRecord;
use crate::group::offsets::Offsets;
use crate::machine::{Context, ReplyTo};
use crate::protocol::{ErrorCode, OffsetCommitRequest, RecordBatch, TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use crate::replica::VerificationGuard;
use crate::trace::{self, Event};
use crate::types::{Offset, Sequence};

impl Shard {
    /// Handles a TxnOffsetCommit whose producer has this partition in its transaction.
    pub(super) fn commit_transactional(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        reply_to: ReplyTo,
        request: &TxnOffsetCommitRequest,
        guard: Option<VerificationGuard>,
    ) -> Result<(), ErrorCode> {
        if self.share_groups.contains_key(&request.group) {
            return Err(ErrorCode::GroupIdNotFound);
        }
        let commit = OffsetCommitRequest {
            group: request.group.clone(),
            generation_id_or_member_epoch: request.generation,
            member: request.member.clone(),
            instance: request.instance.clone(),
            partitions: request.partitions.clone(),
            is_classic_only: false,
        };
        if !host.quirks.zombie_offset_commit
            && let Err(error) = self
                .groups
                .validate_transactional_commit(&with_current_ids(&commit, host.topics))
        {
            let error = match error {
                ErrorCode::GroupIdNotFound if self.is_simple(&commit.group) => ErrorCode::UnknownMemberId,
                ErrorCode::GroupIdNotFound | ErrorCode::StaleMemberEpoch => ErrorCode::IllegalGeneration,
                error => error,
            };
            ctx.out.trace(refusal(&commit, error));
            return Err(error);
        }
        self.named.insert(commit.group.clone());
        let max_metadata = host.config.offset_metadata_max_bytes as usize;
        let checked = Offsets::check(&commit, host.topics, ctx.wall, max_metadata);
        self.check_min_isr(host, &checked.records)?;
        if !checked.records.is_empty() {
            let appended = self.append_transactional(ctx, host, request, &checked.records, guard);
            let base_offset = appended.map_err(client_error)?;
            for (index, record) in (0..).zip(&checked.records) {
                let at = base_offset.plus(index);
                self.offsets.replay_pending(at, request.producer_id, record);
            }
            for commit in self.commit_events(&commit, &checked.records, base_offset) {
                ctx.out
                    .trace(Event::TxnOffsetCommitted(Box::new(trace::TxnOffsetCommitted {
                        commit,
                        producer_id: request.producer_id,
                        producer_epoch: request.producer_epoch,
                    })));
            }
        }
        let partitions = checked.results;
        self.reply(ctx, host, reply_to, TxnOffsetCommitResponse { partitions }.into(), None);
        Ok(())
    }

    fn append_transactional(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        request: &TxnOffsetCommitRequest,
        records: &[GroupRecord],
        guard: Option<VerificationGuard>,
    ) -> Result<Offset, ErrorCode> {
        let serialized = self.serialize(host, records);
        let batch = self
            .log
            .writer
            .build(ctx, host.replicas, &serialized.records())?
            .build();
        let batch = batch.with_producer(request.producer_id, request.producer_epoch, Sequence(0));
        let batch = batch.into_transactional();
        self.log.writer.append(ctx, host.replicas, &batch, guard)
    }

    /// Appends a marker, and applies or drops its producer's pending offsets.
    pub(super) fn complete_transaction(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_>,
        id: CompletionId,
        marker: &RecordBatch,
    ) -> Result<(), ErrorCode> {
        let at = self.log.writer.append(ctx, host.replicas, marker, None)?;
        let producer_id = marker.producer_id();
        let is_commit = marker.end_txn_marker().is_some_and(|marker| marker.committed);
        for (group, partition, offset) in self.offsets.replay_marker(at, producer_id, is_commit) {
            ctx.out.trace(Event::TxnOffsetApplied(trace::TxnOffsetApplied {
                group,
                partition,
                offset,
                producer_id,
                at: (self.log.partition, at),
            }));
        }
        self.wait(ctx, host, millis(host.config.request_timeout_ms), Waiter::Marker(id));
        Ok(())
    }
}
