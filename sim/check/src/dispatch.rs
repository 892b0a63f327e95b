//! Hands each [`Change`] of the model to the hooks that it concerns.

use core::ops::Range;

use broker_core::trace::ReplicaRole;
use broker_core::types::LeaderEpoch;

use crate::model::mirror::Kind;
use crate::model::{Batch, Change, Model, QuorumUpdate, ReplicaRef, Scene, StateChange, Update};
use crate::rules::Rules;

impl Rules {
    #[inline]
    pub fn dispatch(&mut self, scene: &mut Scene<'_>, model: &Model, change: &Change<'_>) {
        match change {
            Change::None => {}
            Change::Replica(index, slot, change) => {
                self.replica(scene, model, model.partitions[*index].replica(*slot), change)
            }
            Change::Quorum(change) => self.quorum(scene, model, change),
            Change::Broker(fact, before) => self.broker_changed(scene, model, fact, *before),
            Change::Partition(index, fact, before) => {
                let (partition, before) = (&model.partitions[*index], before.as_ref());
                let state = partition.state.as_ref().expect("the fact has set it");
                self.partition_changed(
                    scene,
                    model,
                    &StateChange {
                        partition,
                        fact,
                        state,
                        before,
                    },
                );
            }
        }
    }

    fn replica(&mut self, scene: &mut Scene<'_>, model: &Model, replica: ReplicaRef<'_>, change: &Update<'_>) {
        match change {
            Update::None => {}
            Update::Restarted(restart) => {
                self.log_recovered(scene, replica.log(), &restart.log);
                self.restarted(scene, replica, restart);
            }
            Update::Appended(append) => {
                self.log_appended(scene, replica.log(), append);
                self.appended(scene, replica, append);
                if append.role == ReplicaRole::Leader
                    && let Some(marker) = append.batch.end_txn_marker()
                {
                    self.marker_appended(scene, model, replica, append.batch, marker);
                }
            }
            Update::Removed => self.replica_removed(scene, replica),
            Update::Flushed(end) => {
                self.log_flushed(scene, replica.log(), *end);
                self.flushed(scene, replica);
            }
            Update::Role(change) => {
                self.role_changed(scene, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(scene, model, replica, replica.epoch, &change.committed);
                }
            }
            Update::HighWatermark(change) => {
                self.log_high_watermark(scene, replica.log(), change.fact.to);
                self.high_watermark_changed(scene, replica, change);
                if !change.committed.is_empty() {
                    self.newly_committed(scene, model, replica, change.fact.leader_epoch, &change.committed);
                }
            }
            Update::Truncated(truncation) => self.truncated(scene, replica, truncation),
            Update::StartRaised(fact, before) => self.start_raised(scene, replica, fact, *before),
            Update::SegmentCleaned(fact, removed) => self.segment_cleaned(scene, replica, fact, removed),
            Update::LogCleaned(from) => self.cleaning_ended(scene, replica, *from),
            Update::StateRebuilt(state) => self.state_rebuilt(scene, replica, state),
            Update::Fetched(fetch) => self.follower_fetched(scene, replica, fetch),
            Update::IsrProposed(new, pending) => self.isr_proposed(scene, replica, *new, *pending),
            Update::IsrSettled(adopted) => self.isr_settled(scene, replica, *adopted),
            Update::ProduceAnswered(fact) => self.produce_answered(scene, replica, fact),
        }
    }

    fn newly_committed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        leader: ReplicaRef<'_>,
        epoch: LeaderEpoch,
        indexes: &Range<usize>,
    ) {
        self.committed(scene, leader, epoch, indexes);
        let ledger = &leader.partition.ledger;
        if !ledger.transactions.is_empty() {
            let is_transactional = |batch: &&Batch| batch.numbered.is_some_and(|of| of.kind != Kind::Idempotent);
            for batch in ledger.batches[indexes.clone()].iter().filter(is_transactional) {
                self.transaction_batch(scene, model, leader.partition, batch);
            }
        }
    }

    fn quorum(&mut self, scene: &mut Scene<'_>, model: &Model, change: &QuorumUpdate<'_>) {
        let (quorum, node) = (&model.quorum, scene.node);
        match change {
            QuorumUpdate::Restarted(found) => self.log_recovered(scene, quorum.log(node), found),
            QuorumUpdate::Appended(append) => {
                self.log_appended(scene, quorum.log(node), append);
                self.metadata_appended(scene, quorum, append);
            }
            QuorumUpdate::HighWatermark(change) => {
                self.log_high_watermark(scene, quorum.log(node), change.fact.to);
                self.metadata_high_watermark(scene, model, change);
            }
            QuorumUpdate::Flushed(end) => self.log_flushed(scene, quorum.log(node), *end),
            QuorumUpdate::Truncated(truncation) => self.metadata_truncated(scene, quorum, truncation),
            QuorumUpdate::Role(change) => self.quorum_role_changed(scene, quorum, change),
            QuorumUpdate::VoteStored(fact, before) => self.vote_stored(scene, quorum, fact, *before),
            QuorumUpdate::Applied(fact) => self.metadata_applied(scene, model, fact),
            QuorumUpdate::Diverged(offset) => self.metadata_diverged(scene, quorum, *offset),
        }
    }
}
