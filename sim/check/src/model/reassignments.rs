//! How a partition's replicas come and go.

use broker_core::trace::{BrokerUnregistered, PartitionReassigning};
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch};

use super::change::Change;
use super::{Commit, ControllerState, Harm, Model, Noted, Partition, ReplicaSet, Scene};
use crate::verdict::{Ruling, Weakness};

/// What the model keeps of a partition's reassignments.
#[derive(Default)]
pub(crate) struct Moves {
    /// The adding and removing replicas of the state at this metadata offset, which is about to be committed.
    announced: Option<(Offset, ReplicaSet, ReplicaSet)>,
    /// When replicas were last dropped, and the ISR that was left with the committed records.
    handover: Option<Commit>,
    /// The fewest and the most replicas of the earlier states that its leader may still go by.
    earlier_counts: Option<(u32, u32)>,
    /// Each partition epoch that brought other replicas, and how many there were before it.
    counts_before: Vec<(PartitionEpoch, u32)>,
    /// The replicas that were added in this leader epoch.
    added: (LeaderEpoch, ReplicaSet),
    /// Its replicas have changed since it was created.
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

    /// Whether `next` may be what a cancellation makes of this state.
    pub fn is_cancelled_by(&self, next: &ControllerState) -> bool {
        self.is_reassigning() && !next.is_reassigning() && next.replicas == self.replicas.without(self.adding)
    }

    /// Whether `next` is what the completion of its reassignment makes of this state.
    pub fn is_completed_by(&self, next: &ControllerState) -> bool {
        self.is_reassigning() && !next.is_reassigning() && next.replicas == self.replicas.without(self.removing)
    }
}

impl Partition {
    pub(super) fn announce(&mut self, fact: &PartitionReassigning) {
        let adding = self.set(&fact.reassignment.adding);
        let removing = self.set(&fact.reassignment.removing);
        self.moves.announced = Some((fact.offset, adding, removing));
    }

    /// The controller committed a state with other replicas.
    pub(super) fn change_replicas(&mut self, scene: &Scene<'_>, before: &ControllerState, state: &ControllerState) {
        let count = before.replicas.len();
        let (fewest, most) = self.moves.earlier_counts.unwrap_or((count, count));
        self.moves.earlier_counts = Some((fewest.min(count), most.max(count)));
        self.moves.counts_before.push((state.partition_epoch, count));
        self.moves.has_moved = true;
        let added = state.replicas.without(before.replicas);
        self.moves.added = (state.leader_epoch, added.with(self.moves.added_in(state.leader_epoch)));
        let replicas = self.names(state.replicas);
        scene.note(&mut self.notes, Noted::Reassigned { replicas });
        let dropped = before.replicas.without(state.replicas);
        if dropped.len() > 0 {
            let (at, isr) = (scene.at, state.isr);
            self.moves.handover = Some(Commit { at, isr });
        }
        for slot in dropped.iter() {
            self.replicas[slot].unassigned = Some(scene.at.time);
        }
        for slot in state.replicas.iter() {
            self.replicas[slot].unassigned = None;
        }
        // A cancellation that finds none of the old replicas in sync puts the first of them into the ISR.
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

    /// The ruling on a replica that can lead although it lacks committed records, as far as reassignments explain it.
    pub fn excuse_dropped(&self, slot: usize) -> Ruling {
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

    /// The fewest and the most replicas that its leader may believe it to have.
    pub(super) fn replica_counts(&self) -> (u32, u32) {
        let count = self.state.as_ref().map_or(u32::MAX, |state| state.replicas.len());
        let (fewest, most) = self.moves.earlier_counts.unwrap_or((count, count));
        (fewest.min(count), most.max(count))
    }

    /// A leader acts on the state with this epoch.
    pub(super) fn adopt_replicas(&mut self, scene: &Scene<'_>, slot: usize, epoch: PartitionEpoch) {
        let earlier = self.moves.counts_before.iter().find(|(changed, _)| epoch < *changed);
        let current = self.state.as_ref().map_or(u32::MAX, |state| state.replicas.len());
        let count = earlier.map_or(current, |(_, count)| *count);
        self.replicas[slot].replica_counts.push((scene.at.step, count));
        if self.state.as_ref().is_some_and(|state| state.partition_epoch == epoch) {
            self.moves.earlier_counts = None;
        }
    }

    /// A broker deleted its replica. Like a truncation, that is not durable at once.
    pub(super) fn remove_replica(&mut self, scene: &Scene<'_>, slot: usize) {
        self.keep_uncommitted(slot);
        let replica = &mut self.replicas[slot];
        replica.mirror.delete(scene.nodes.life(scene.node));
        replica.history.truncate(Offset::ZERO);
        (replica.high_watermark, replica.epoch, replica.leading) = (Offset::ZERO, LeaderEpoch::NONE, None);
        (replica.active, replica.lowered, replica.cut) = (None, scene.at.time, scene.at.time);
        (replica.is_removed, replica.removed_at) = (true, Some(scene.at.time));
        scene.note(&mut self.notes, Noted::Removed);
        self.note_shortened(scene, slot);
    }

    /// Which replicas answer for a committed batch, and since when. Once some have been dropped, those that were left do.
    pub fn keepers(&self, commit: Commit) -> Commit {
        match (self.moves.handover, &self.state) {
            (Some(handover), _) if commit.at < handover.at => handover,
            // Its leader may not have known yet.
            (Some(_), Some(state)) => Commit {
                at: commit.at,
                isr: commit.isr.within(state.replicas),
            },
            _ => commit,
        }
    }
}

impl Model {
    /// The ruling on what waits for a [stranded](Partition::is_stranded) partition.
    pub fn excuse_stranded(&self) -> Ruling {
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

    pub(super) fn unregister(&mut self, fact: &BrokerUnregistered) -> Change<'static> {
        self.brokers.remove(&fact.broker);
        self.unregistered.insert(fact.broker);
        Change::None
    }
}
