//! Kafka's weakness `undone-truncation`: a recovered leader epoch cache that contradicts the recovered batches.
//!
//! Replicas compare their logs only by these caches. So the affected replica can keep different records than its
//! leader, and as the leader it tells its followers to truncate at the wrong offsets.

use broker_core::trace::LogState;
use broker_core::types::Offset;

use super::{Batch, Context, Harm, NO_END, Partition};
use crate::verdict::{Check, Classification, Weakness};

/// The partition checks that rely on replicas and consumers finding where logs diverge.
const BROKEN_CHECKS: &[Check] = &[
    Check::S3,
    Check::R1,
    Check::R3,
    Check::R6,
    Check::R7,
    Check::R10,
    Check::R11,
    Check::L4,
    Check::ReplicaDivergence,
    Check::UndetectedTruncation,
    // These too, because the replica may become leader with a log that mixes batches from before and after the
    // truncation.
    Check::S1,
    Check::S2,
    Check::C2,
];

impl Partition {
    /// Records stale-epoch damage when a replica becomes a leader or a follower with this log state.
    pub(super) fn track_stale_epochs(&mut self, ctx: &Context<'_>, slot: usize, state: &LogState) {
        let replica = &mut self.replicas[slot];
        let extent = Harm::StaleEpochs.since(ctx.at.time);
        if let Some(cut) = replica.cut_before_power_loss.take()
            && let Some(batch) = replica.replica_log.kept().iter().find(|batch| !agrees(state, batch))
            && batch.next > cut
        {
            let offsets = batch.base..NO_END;
            self.record_damage(Weakness::UndoneTruncation, extent.clone().over(offsets).node(ctx.node));
            self.notes.explained = Some((Weakness::UndoneTruncation, BROKEN_CHECKS));
        }
        if self.replicas[slot].leading.is_some() {
            let leader_damage = self.damage_in(Harm::StaleEpochs.ongoing().node(ctx.node));
            let Some(first) = leader_damage.map(|damage| damage.extent.offsets.start).min() else {
                return;
            };
            for peer in 0..self.replicas.len() {
                let node = self.replicas[peer].node;
                self.record_damage(
                    Weakness::UndoneTruncation,
                    extent.clone().over(first..NO_END).node(node),
                );
            }
        }
    }

    /// Ends a replica's stale-epoch damage after a truncation, if neither it nor its leader has an affected batch left.
    pub(super) fn repair_stale_epochs(&mut self, ctx: &Context<'_>, slot: usize, to: Offset) {
        if self.notes.explained.is_none() {
            return;
        }
        let leader = self.leaders.get(&self.replicas[slot].epoch);
        if leader.is_some_and(|leader| self.is_damaged(Harm::StaleEpochs.ongoing().node(self.replicas[*leader].node))) {
            return;
        }
        for extent in self.damage_mut(Harm::StaleEpochs.ongoing().node(ctx.node)) {
            if to <= extent.offsets.start {
                extent.until = ctx.at.time;
            }
        }
        if !self.is_damaged(Harm::StaleEpochs.ongoing()) {
            self.notes.explained = None;
        }
    }

    /// Classifies a replica that lacks the committed record at `offset`, as far as stale epochs explain that.
    pub fn excuse_stale_epochs(&self, slot: usize, offset: Offset) -> Classification {
        self.excuse(Harm::StaleEpochs.ongoing().at(offset).node(self.replicas[slot].node))
    }

    /// Classifies a finding about the record at `offset`, which is excused if the leader's log mixes two histories
    /// there.
    pub fn excuse_mixed_log(&self, offset: Offset) -> Classification {
        let leader = self.leaders.last_key_value();
        Classification::any(
            leader.map(|(_, slot)| self.excuse(Harm::StaleEpochs.at(offset).node(self.replicas[*slot].node))),
        )
    }

    /// Whether a replica with stale epochs, or one that has followed it, is out of sync.
    pub fn is_stalled_by_stale_epochs(&self) -> bool {
        let (Some(state), None) = (&self.state, self.deleted) else {
            return false;
        };
        state.replicas.iter().any(|slot| {
            self.is_damaged(Harm::StaleEpochs.ongoing().node(self.replicas[slot].node))
                && !(state.isr.contains(slot) && self.holds_all(slot))
        })
    }
}

/// Whether the epoch cache agrees with a batch's leader epoch.
fn agrees(state: &LogState, batch: &Batch) -> bool {
    let entry = state.epochs.iter().rfind(|(_, start)| *start < batch.next);
    entry.is_some_and(|(epoch, _)| *epoch == batch.epoch)
}
