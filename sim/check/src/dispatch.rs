//! Dispatches each [`Change`] of the model to the matching rule hooks.

use core::ops::Range;

use broker_core::trace::ReplicaRole;
use broker_core::types::LeaderEpoch;

use crate::model::replica_log::Kind;
use crate::model::{Batch, Change, Context, Model, QuorumUpdate, ReplicaRef, StateChange, Update};
use crate::rules::Rules;

impl Rules {
    #[inline]
    pub fn dispatch(&mut self, context: &mut Context<'_>, model: &Model, change: &Change<'_>) {
        match change {
            Change::None => {}
            Change::Replica(index, slot, change) => {
                self.replica(context, model, model.partitions[*index].replica(*slot), change)
            }
            Change::Quorum(change) => self.quorum(context, model, change),
            Change::Broker(event, before) => self.broker_changed(context, model, event, *before),
            Change::Partition(index, event, before) => {
                let (partition, before) = (&model.partitions[*index], before.as_ref());
                let state = partition.state.as_ref().expect("the fact has set it");
                self.partition_changed(
                    context,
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

    fn replica(&mut self, context: &mut Context<'_>, model: &Model, replica: ReplicaRef<'_>, change: &Update<'_>) {
        match change {
            Update::None => {}
            Update::Restarted(restart) => {
                self.log_recovered(context, replica.log(), &restart.log);
                self.restarted(context, replica, restart);
            }
            Update::Appended(append) => {
                self.log_appended(context, replica.log(), append);
                self.appended(context, replica, append);
                if append.role == ReplicaRole::Leader
                    && let Some(marker) = append.batch.end_txn_marker()
                {
                    self.marker_appended(context, model, replica, append.batch, marker);
                }
            }
            Update::Removed => self.replica_removed(context, replica),
            Update::Flushed(end) => {
                self.log_flushed(context, replica.log(), *end);
                self.flushed(context, replica);
            }
            Update::Role(change) => {
                self.role_changed(context, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(context, model, replica, replica.epoch, &change.committed);
                }
            }
            Update::HighWatermark(change) => {
                self.log_high_watermark(context, replica.log(), change.event.to);
                self.high_watermark_changed(context, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(context, model, replica, change.event.leader_epoch, &change.committed);
                }
            }
            Update::Truncated(truncation) => self.truncated(context, replica, truncation),
            Update::StartRaised(event, before) => self.start_raised(context, replica, event, *before),
            Update::SegmentCleaned(event, removed) => self.segment_cleaned(context, replica, event, removed),
            Update::LogCleaned(from) => self.cleaning_ended(context, replica, *from),
            Update::StateRebuilt(state) => self.state_rebuilt(context, replica, state),
            Update::Fetched(fetch) => self.follower_fetched(context, replica, fetch),
            Update::IsrProposed(new, pending) => self.isr_proposed(context, replica, *new, *pending),
            Update::IsrSettled(adopted) => self.isr_settled(context, replica, *adopted),
            Update::ProduceResponded(event) => self.produce_responded(context, replica, event),
        }
    }

    fn newly_committed(
        &mut self,
        context: &mut Context<'_>,
        model: &Model,
        leader: ReplicaRef<'_>,
        epoch: LeaderEpoch,
        indexes: &Range<usize>,
    ) {
        self.committed(context, leader, epoch, indexes);
        let committed_log = &leader.partition.committed_log;
        if !committed_log.transactions.is_empty() {
            let is_transactional = |batch: &&Batch| batch.producer_info.is_some_and(|of| of.kind != Kind::Idempotent);
            for batch in committed_log.batches[indexes.clone()].iter().filter(is_transactional) {
                self.transaction_batch(context, model, leader.partition, batch);
            }
        }
    }

    fn quorum(&mut self, context: &mut Context<'_>, model: &Model, change: &QuorumUpdate<'_>) {
        let (quorum, node) = (&model.quorum, context.node);
        match change {
            QuorumUpdate::Restarted(found) => self.log_recovered(context, quorum.log(node), found),
            QuorumUpdate::Appended(append) => {
                self.log_appended(context, quorum.log(node), append);
                self.metadata_appended(context, quorum, append);
            }
            QuorumUpdate::HighWatermark(change) => {
                self.log_high_watermark(context, quorum.log(node), change.event.to);
                self.metadata_high_watermark(context, model, change);
            }
            QuorumUpdate::Flushed(end) => self.log_flushed(context, quorum.log(node), *end),
            QuorumUpdate::Truncated(truncation) => self.metadata_truncated(context, quorum, truncation),
            QuorumUpdate::Role(change) => self.quorum_role_changed(context, quorum, change),
            QuorumUpdate::VoteStored(event, before) => self.vote_stored(context, quorum, event, *before),
            QuorumUpdate::Applied(event) => self.metadata_applied(context, model, event),
            QuorumUpdate::Diverged(offset) => self.metadata_diverged(context, quorum, *offset),
        }
    }
}
