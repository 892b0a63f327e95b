//! How reassignments add and remove a partition's replicas.

use broker_core::trace::{BrokerUnregistered, PartitionReassigning};
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch};

use super::change::Change;
use super::{Commit, Context, ControllerState, Harm, Model, NoteKind, Partition, ReplicaSet};
use crate::verdict::{Classification, Weakness};

/// The state of a partition's reassignments.
#[derive(Default)]
pub(crate) struct Moves {
    /// The adding and removing replicas of the state at this metadata offset, which is about to be committed.
    announced: Option<(Offset, ReplicaSet, ReplicaSet)>,
    /// When replicas were last dropped, and the ISR that remained to hold the committed records.
    handover: Option<Commit>,
    /// The minimum and maximum replica count of the earlier states that the leader may still be acting on.
    earlier_counts: Option<(u32, u32)>,
    /// Each partition epoch that changed the replicas, with the replica count before it.
    counts_before: Vec<(PartitionEpoch, u32)>,
    /// The replicas that were added in this leader epoch.
    added: (LeaderEpoch, ReplicaSet),
    /// Whether the replicas have changed since the partition was created.
    pub has_moved: bool,
}

impl Moves {
    /// The replicas that were added in the current leader `epoch`.
    pub fn added_in(&self, epoch: LeaderEpoch) -> ReplicaSet {
        if self.added.0 == epoch {
            self.added.1
        } else {
            ReplicaSet::default()
        }
    }

    /// The adding and removing replicas of the state at a metadata offset.
    pub(super) fn at(&self, offset: Offset) -> (ReplicaSet, ReplicaSet) {
        let announced = self.announced.filter(|(at, ..)| *at == offset);
        announced.map_or_else(Default::default, |(_, adding, removing)| (adding, removing))
    }
}

impl ControllerState {
    pub fn is_reassigning(&self) -> bool {
        self.adding.with(self.removing).len() > 0
    }

    /// Whether `next` may be the result of cancelling this state's reassignment.
    pub fn is_cancelled_by(&self, next: &ControllerState) -> bool {
        self.is_reassigning() && !next.is_reassigning() && next.replicas == self.replicas.without(self.adding)
    }

    /// Whether `next` is the result of completing this state's reassignment.
    pub fn is_completed_by(&self, next: &ControllerState) -> bool {
        self.is_reassigning() && !next.is_reassigning() && next.replicas == self.replicas.without(self.removing)
    }
}

impl Partition {
    pub(super) fn announce(&mut self, event: &PartitionReassigning) {
        let adding = self.set(&event.reassignment.adding);
        let removing = self.set(&event.reassignment.removing);
        self.moves.announced = Some((event.offset, adding, removing));
    }

    /// Applies a committed state with a different set of replicas.
    pub(super) fn change_replicas(&mut self, ctx: &Context<'_>, before: &ControllerState, state: &ControllerState) {
        let count = before.replicas.len();
        let (min, max) = self.moves.earlier_counts.unwrap_or((count, count));
        self.moves.earlier_counts = Some((min.min(count), max.max(count)));
        self.moves.counts_before.push((state.partition_epoch, count));
        self.moves.has_moved = true;
        let added = state.replicas.without(before.replicas);
        self.moves.added = (state.leader_epoch, added.with(self.moves.added_in(state.leader_epoch)));
        let replicas = self.names(state.replicas);
        ctx.note(&mut self.notes, NoteKind::Reassigned { replicas });
        let dropped = before.replicas.without(state.replicas);
        if dropped.len() > 0 {
            let (at, isr) = (ctx.at, state.isr);
            self.moves.handover = Some(Commit { at, isr });
        }
        for slot in dropped.iter() {
            self.replicas[slot].unassigned = Some(ctx.at.time);
        }
        for slot in state.replicas.iter() {
            self.replicas[slot].unassigned = None;
        }
        // If a cancellation finds no original replica in sync, it puts the first original replica into the ISR, which
        // counts as an unclean election.
        self.unclean_pending |= before.is_cancelled_by(state) && before.isr.without(before.adding).len() == 0;
    }

    /// Starts and ends [`Harm::DroppedEligible`] for a new state, in which the replicas `caught_up` joined the ISR.
    pub(super) fn track_dropped_eligible(&mut self, state: &ControllerState, caught_up: ReplicaSet) {
        let now = state.since.time;
        for slot in 0..self.replicas.len() {
            let node = self.replicas[slot].node;
            let is_candidate = state.isr.with(state.elr).contains(slot) || state.last_known_leader == Some(slot);
            if state.elr.without(state.replicas).contains(slot) {
                self.record_damage(
                    Weakness::DroppedReplicaEligible,
                    Harm::DroppedEligible.since(now).node(node),
                );
            } else if !is_candidate || caught_up.contains(slot) {
                self.end_damage(Harm::DroppedEligible.ongoing().node(node), now);
            }
        }
    }

    /// Classifies a replica that can lead although it lacks committed records, as far as reassignments explain that.
    pub fn excuse_dropped(&self, slot: usize) -> Classification {
        self.excuse(Harm::DroppedEligible.ongoing().node(self.replicas[slot].node))
    }

    /// Whether a weakness of Kafka keeps the partition from recovering.
    pub fn is_stranded(&self) -> bool {
        self.awaits_dropped_replica() || self.is_stalled_by_stale_epochs()
    }

    /// Whether the partition has no leader because all of its eligible replicas were dropped by reassignments.
    fn awaits_dropped_replica(&self) -> bool {
        let state = self.state.as_ref().filter(|_| self.deleted.is_none());
        state.is_some_and(|state| state.leader.is_none() && state.elr.len() > 0 && state.electable().len() == 0)
    }

    /// The minimum and maximum replica count that the leader may believe the partition to have.
    pub(super) fn replica_counts(&self) -> (u32, u32) {
        let count = self.state.as_ref().map_or(u32::MAX, |state| state.replicas.len());
        let (min, max) = self.moves.earlier_counts.unwrap_or((count, count));
        (min.min(count), max.max(count))
    }

    /// Records that a leader adopted the state with this partition epoch.
    pub(super) fn adopt_replicas(&mut self, ctx: &Context<'_>, slot: usize, epoch: PartitionEpoch) {
        let earlier = self.moves.counts_before.iter().find(|(changed, _)| epoch < *changed);
        let current = self.state.as_ref().map_or(u32::MAX, |state| state.replicas.len());
        let count = earlier.map_or(current, |(_, count)| *count);
        self.replicas[slot].replica_counts.push((ctx.at.step, count));
        if self.state.as_ref().is_some_and(|state| state.partition_epoch == epoch) {
            self.moves.earlier_counts = None;
        }
    }

    /// Applies a broker's deletion of its replica. Like a truncation, the deletion is not immediately durable.
    pub(super) fn remove_replica(&mut self, ctx: &Context<'_>, slot: usize) {
        self.keep_uncommitted(slot);
        let replica = &mut self.replicas[slot];
        replica.replica_log.delete(ctx.nodes.incarnation(ctx.node));
        replica.history.truncate(Offset::ZERO);
        (replica.high_watermark, replica.epoch, replica.leading) = (Offset::ZERO, LeaderEpoch::NONE, None);
        (replica.active, replica.end_lowered_at, replica.cut) = (None, ctx.at.time, ctx.at.time);
        (replica.is_removed, replica.removed_at) = (true, Some(ctx.at.time));
        ctx.note(&mut self.notes, NoteKind::Removed);
        self.note_shortened(ctx, slot);
    }

    /// The replicas that must still hold a committed batch, and since when: the ISR that committed it, or the replicas
    /// that remained if a reassignment has dropped some since.
    pub fn keepers(&self, commit: Commit) -> Commit {
        match (self.moves.handover, &self.state) {
            (Some(handover), _) if commit.at < handover.at => handover,
            // The leader may not have known of the reassignment when it committed, so exclude dropped replicas.
            (Some(_), Some(state)) => Commit {
                at: commit.at,
                isr: commit.isr.within(state.replicas),
            },
            _ => commit,
        }
    }
}

impl Model {
    /// Classifies a wait for a [stranded](Partition::is_stranded) partition.
    pub fn excuse_stranded(&self) -> Classification {
        if self.partitions.iter().any(Partition::awaits_dropped_replica) {
            Weakness::DroppedReplicaEligible.into()
        } else {
            Weakness::UndoneTruncation.into()
        }
    }

    /// Whether a partition of this topic is [stranded](Partition::is_stranded).
    pub fn is_topic_stranded(&self, topic: &str) -> bool {
        self.partitions_of(topic).any(Partition::is_stranded)
    }

    pub(super) fn unregister(&mut self, event: &BrokerUnregistered) -> Change<'static> {
        self.brokers.remove(&event.broker);
        self.unregistered.insert(event.broker);
        Change::None
    }
}
