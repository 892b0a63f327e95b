//! Dispatches each [`Change`] of the model to the matching rule hooks.

use core::ops::Range;

use broker_core::trace::ReplicaRole;
use broker_core::types::LeaderEpoch;

use crate::model::replica_log::Kind;
use crate::model::{Batch, Change, Context, Model, QuorumUpdate, ReplicaRef, StateChange, Update};
use crate::rules::Rules;

impl Rules {
    #[inline]
    pub fn dispatch(&mut self, ctx: &mut Context<'_>, model: &Model, change: &Change<'_>) {
        match change {
            Change::None => {}
            Change::Replica(index, slot, change) => {
                self.replica(ctx, model, model.partitions[*index].replica(*slot), change)
            }
            Change::Quorum(change) => self.quorum(ctx, model, change),
            Change::Broker(event, before) => self.broker_changed(ctx, model, event, *before),
            Change::Partition(index, event, before) => {
                let (partition, before) = (&model.partitions[*index], before.as_ref());
                let state = partition.state.as_ref().expect("the fact has set it");
                self.partition_changed(
                    ctx,
                    model,
                    &StateChange {
                        partition,
                        event,
                        state,
                        before,
                    },
                );
            }
        }
    }

    fn replica(&mut self, ctx: &mut Context<'_>, model: &Model, replica: ReplicaRef<'_>, change: &Update<'_>) {
        match change {
            Update::None => {}
            Update::Restarted(restart) => {
                self.log_recovered(ctx, replica.log(), &restart.log);
                self.restarted(ctx, replica, restart);
            }
            Update::Appended(append) => {
                self.log_appended(ctx, replica.log(), append);
                self.appended(ctx, replica, append);
                if append.role == ReplicaRole::Leader
                    && let Some(marker) = append.batch.end_txn_marker()
                {
                    self.marker_appended(ctx, model, replica, append.batch, marker);
                }
            }
            Update::Removed => self.replica_removed(ctx, replica),
            Update::Flushed(end) => {
                self.log_flushed(ctx, replica.log(), *end);
                self.flushed(ctx, replica);
            }
            Update::Role(change) => {
                self.role_changed(ctx, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(ctx, model, replica, replica.epoch, &change.committed);
                }
            }
            Update::HighWatermark(change) => {
                self.log_high_watermark(ctx, replica.log(), change.event.to);
                self.high_watermark_changed(ctx, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(ctx, model, replica, change.event.leader_epoch, &change.committed);
                }
            }
            Update::Truncated(truncation) => self.truncated(ctx, replica, truncation),
            Update::StartRaised(event, before) => self.start_raised(ctx, replica, event, *before),
            Update::SegmentCleaned(event, removed) => self.segment_cleaned(ctx, replica, event, removed),
            Update::LogCleaned(from) => self.cleaning_ended(ctx, replica, *from),
            Update::StateRebuilt(state) => self.state_rebuilt(ctx, replica, state),
            Update::Fetched(fetch) => self.follower_fetched(ctx, replica, fetch),
            Update::IsrProposed(new, pending) => self.isr_proposed(ctx, replica, *new, *pending),
            Update::IsrSettled(adopted) => self.isr_settled(ctx, replica, *adopted),
            Update::ProduceResponded(event) => self.produce_responded(ctx, replica, event),
        }
    }

    fn newly_committed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        leader: ReplicaRef<'_>,
        epoch: LeaderEpoch,
        indexes: &Range<usize>,
    ) {
        self.committed(ctx, leader, epoch, indexes);
        let committed_log = &leader.partition.committed_log;
        if !committed_log.transactions.is_empty() {
            let is_transactional = |batch: &&Batch| batch.producer_info.is_some_and(|of| of.kind != Kind::Idempotent);
            for batch in committed_log.batches[indexes.clone()].iter().filter(is_transactional) {
                self.transaction_batch(ctx, model, leader.partition, batch);
            }
        }
    }

    fn quorum(&mut self, ctx: &mut Context<'_>, model: &Model, change: &QuorumUpdate<'_>) {
        let (quorum, node) = (&model.quorum, ctx.node);
        match change {
            QuorumUpdate::Restarted(found) => self.log_recovered(ctx, quorum.log(node), found),
            QuorumUpdate::Appended(append) => {
                self.log_appended(ctx, quorum.log(node), append);
                self.metadata_appended(ctx, quorum, append);
            }
            QuorumUpdate::HighWatermark(change) => {
                self.log_high_watermark(ctx, quorum.log(node), change.event.to);
                self.metadata_high_watermark(ctx, model, change);
            }
            QuorumUpdate::Flushed(end) => self.log_flushed(ctx, quorum.log(node), *end),
            QuorumUpdate::Truncated(truncation) => self.metadata_truncated(ctx, quorum, truncation),
            QuorumUpdate::Role(change) => self.quorum_role_changed(ctx, quorum, change),
            QuorumUpdate::VoteStored(event, before) => self.vote_stored(ctx, quorum, event, *before),
            QuorumUpdate::Applied(event) => self.metadata_applied(ctx, model, event),
            QuorumUpdate::Diverged(offset) => self.metadata_diverged(ctx, quorum, *offset),
        }
    }
}
