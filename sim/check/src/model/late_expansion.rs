//! A weakness in Kafka's replication: an ISR expansion that is committed after its leader has dropped it.
//!
//! 1. A leader asks to add a replica. The request is delayed, and the leader sends it again.
//! 2. The replica is fenced, so the retry gets INELIGIBLE_REPLICA. The leader stops waiting for the replica.
//! 3. The replica is unfenced, and the first request arrives. No epoch has changed, so the controller accepts it.
//!
//! The replica is now in the ISR, and may lack what that leader committed from step 2 until it learns of step 3.

use broker_core::types::LeaderEpoch;
use sim_events::history::At;

use super::replica_set::ReplicaSet;

/// The ISR expansions that a partition's leaders gave up on (dropped) after getting INELIGIBLE_REPLICA.
#[derive(Default)]
pub(crate) struct DroppedExpansions {
    /// The dropped expansions based on the current partition epoch, which the controller may still accept.
    pending: Vec<Dropped>,
    /// The dropped expansions that the controller accepted, each with the slot of a replica that joined and has been
    /// electable since.
    accepted: Vec<(usize, Dropped)>,
}

#[derive(Clone, Copy)]
pub(crate) struct Dropped {
    pub isr: ReplicaSet,
    pub leader_epoch: LeaderEpoch,
    pub proposed_at: At,
    pub dropped_at: At,
}

impl DroppedExpansions {
    pub(super) fn add(&mut self, dropped: Dropped) {
        self.pending.push(dropped);
    }

    /// Records that the leader proposed this ISR again, which means that its members have caught up again.
    pub(super) fn proposed(&mut self, isr: ReplicaSet) {
        self.pending.retain(|dropped| dropped.isr != isr);
    }

    /// Records a new partition epoch, in which the replicas `joined` entered the ISR. The same change may have
    /// completed a reassignment, and so dropped the replicas `removed` from the proposal.
    pub(super) fn committed(
        &mut self,
        (leader_epoch, removed): (LeaderEpoch, ReplicaSet),
        isr: ReplicaSet,
        elr: ReplicaSet,
        joined: ReplicaSet,
    ) {
        let stayed = isr.with(elr).without(joined);
        let late = self
            .pending
            .iter()
            .find(|dropped| (dropped.leader_epoch, dropped.isr.without(removed)) == (leader_epoch, isr));
        // A replica that is elected from the ELR has not caught up, so keep its entry.
        self.accepted
            .retain(|(slot, _)| stayed.contains(*slot) || isr.len() == 1 && isr.contains(*slot));
        if let Some(&dropped) = late {
            self.accepted.extend(joined.iter().map(|slot| (slot, dropped)));
        }
        self.pending.clear();
    }

    /// The dropped expansion by which a replica joined the ISR.
    pub fn of(&self, slot: usize) -> Option<Dropped> {
        self.accepted
            .iter()
            .find(|(joined, _)| *joined == slot)
            .map(|(_, dropped)| *dropped)
    }

    /// Whether a replica may lack a batch of `epoch`, which was committed at `at` by the replicas `isr`.
    pub fn may_lack(&self, slot: usize, epoch: LeaderEpoch, at: At, isr: ReplicaSet) -> bool {
        !isr.contains(slot)
            && self
                .of(slot)
                .is_some_and(|dropped| epoch == dropped.leader_epoch && at >= dropped.dropped_at)
    }
}
