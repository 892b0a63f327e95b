//! Decides when an acknowledged record may be lost. Implements the table "When losing an ok write is allowed" in the
//! catalogue of checks.
//!
//! The attribution is exact: it tracks every replica that held the record through its power losses and disk
//! replacements.

use broker_core::protocol::Acks;
use broker_core::types::{LeaderEpoch, Offset};
use reports::record_counts::Cause;
use sim_events::history::Uid;

use crate::model::Partition;
use crate::model::committed_log::{Commit, cause_of_election};
use crate::model::nodes::{DiskLoss, Nodes};
use crate::model::replica_log::Batch;
use crate::model::sends::Ack;
use crate::verdict::{Check, Classification, Clause, Weakness};

/// Classifies the loss of a committed batch that is missing from the log of the new `leader`.
pub(crate) fn committed_loss(
    partition: &Partition,
    nodes: &Nodes,
    leader: usize,
    batch: &Batch,
    commit: Commit,
) -> Classification {
    if partition.unclean_pending && partition.guarantee.may_elect_unclean {
        return partition.unclean_clause.into();
    }
    if partition
        .dropped_expansions
        .may_lack(leader, batch.epoch, commit.at, commit.isr)
    {
        return Weakness::LateIsrExpansion.into();
    }
    loss_on_disks(partition, nodes, leader, batch, commit)
        .or_else(|| partition.excuse_dropped(leader))
        .or_else(|| partition.excuse_stale_epochs(leader, batch.next.plus(-1)))
}

/// The cause of a loss with this classification. An unclean election is the cause only if some replica still had the
/// batch.
pub(crate) fn cause_of_committed_loss(
    partition: &Partition,
    nodes: &Nodes,
    leader: usize,
    (batch, commit): (&Batch, Commit),
    class: &Classification,
) -> Cause {
    match class {
        Classification::Allowed(..) => {}
        Classification::Weakness(_) => return Cause::KafkaWeakness,
        Classification::Violation | Classification::Unknown(_) => return Cause::Unexplained,
    }
    let keepers = partition.keepers(commit);
    let is_gone = keepers
        .isr
        .iter()
        .all(|slot| partition.has_lost(nodes, slot, batch, keepers));
    let is_due_to_disk = if is_gone {
        keepers
            .isr
            .iter()
            .any(|slot| partition.has_bad_disk(nodes, slot, batch))
    } else if let Some(election) = cause_of_election(class) {
        return election;
    } else {
        partition.has_bad_disk(nodes, leader, batch)
    };
    if is_due_to_disk {
        Cause::LostDisk
    } else {
        Cause::PowerLoss
    }
}

/// Classifies `leader` lacking a committed batch, based on power losses and damaged disks.
fn loss_on_disks(partition: &Partition, nodes: &Nodes, leader: usize, batch: &Batch, commit: Commit) -> Classification {
    let commit = partition.keepers(commit);
    let has_new_log_dir = |slot: usize| partition.has_new_log_dir(slot, nodes);
    let is_damaged = |slot: usize| partition.replicas[slot].replica_log.has_lost_to_damage(batch.base);
    let has_lost = |slot: usize| partition.has_lost(nodes, slot, batch, commit);
    let is_gone = commit.isr.iter().all(has_lost);
    if is_gone && commit.isr.iter().any(|slot| has_new_log_dir(slot) || is_damaged(slot)) {
        return Clause::IsrDiskLoss.into();
    }
    if !has_lost(leader) {
        return Classification::Violation;
    }
    if is_gone {
        return Clause::IsrPowerLoss.into();
    }
    if partition.last_known_pending {
        return Clause::LastKnownLeader.into();
    }
    let isr = partition.state.as_ref().map(|state| state.isr);
    let is_alone = isr.is_some_and(|isr| isr.len() == 1 && isr.contains(leader));
    // Disk damage may be discovered even after a clean shutdown.
    if is_alone && is_damaged(leader) && !has_new_log_dir(leader) {
        return Clause::LastReplicaCorrupt.into();
    }
    // Any other loss involves an unclean shutdown. With ELR, the controller then avoids electing that replica.
    if partition.has_elr {
        return Classification::Violation;
    }
    if has_new_log_dir(leader) {
        let was_alone = partition.isrs.values().rev().nth(1).copied() == isr;
        return match is_alone && was_alone {
            true => Clause::LastReplicaCorrupt.into(),
            false => Classification::Violation,
        };
    }
    if is_alone {
        return Clause::LastReplicaPowerLoss.into();
    }
    let min = partition.effective_min_isr();
    let hits = (0..partition.replicas.len())
        .filter(|slot| partition.replicas[*slot].unassigned.is_none() && has_lost(*slot))
        .count() as u32;
    // One replica's loss is never an excuse while others are in sync, even with `min.insync.replicas=1`.
    if hits >= min.max(2) {
        return Clause::TooManyPowerLosses.into();
    }
    Classification::Violation
}

impl Partition {
    /// Whether a power loss or a bad disk has taken a committed batch from a replica.
    fn has_lost(&self, nodes: &Nodes, slot: usize, batch: &Batch, commit: Commit) -> bool {
        if self.has_bad_disk(nodes, slot, batch) {
            return true;
        }
        // A committed record that was already flushed cannot be lost to a power loss.
        if self.guarantee.flushes_each || self.was_flush_due(nodes, slot, batch.base, commit) {
            return false;
        }
        let replica = &self.replicas[slot];
        let replica_log = &replica.replica_log;
        // A node that lost power and has not restarted yet has lost whatever is not on its disk.
        let first = replica_log
            .oldest_segment()
            .first()
            .map_or(replica_log.start, |first| first.base);
        let on_disk = nodes
            .disks
            .intact_end(replica.node, self.id, first)
            .filter(|_| !replica_log.has_unsynced_truncation());
        let unknown_yet = nodes.crashes_since(replica.node, replica_log.incarnation).iter();
        replica_log.has_lost(batch.base)
            || batch.next > replica_log.flushed
                && on_disk < Some(batch.next)
                && unknown_yet
                    .into_iter()
                    .any(|crash| matches!(crash, DiskLoss::Unflushed(bytes) if *bytes > 0))
    }

    /// Whether a replica has a new log directory, or has lost a batch to damage.
    fn has_bad_disk(&self, nodes: &Nodes, slot: usize, batch: &Batch) -> bool {
        self.has_new_log_dir(slot, nodes) || self.replicas[slot].replica_log.has_lost_to_damage(batch.base)
    }

    /// Whether `flush.ms` required a replica in the commit's ISR to flush the record well before the power loss that
    /// took it.
    fn was_flush_due(&self, nodes: &Nodes, slot: usize, offset: Offset, commit: Commit) -> bool {
        let Some(within) = self.guarantee.flushes_within.filter(|_| commit.isr.contains(slot)) else {
            return false;
        };
        let mut losses = self
            .losses
            .iter()
            .filter(|loss| loss.slot == slot && loss.from <= offset);
        // Use the first loss after the commit: the replica may have fetched the record again since.
        let first = losses.find(|loss| loss.failed_at >= commit.at.time);
        let node = self.replicas[slot].node;
        let failed_at = first.map_or(nodes.ended_at(node).time, |loss| loss.failed_at);
        // After a truncation, the replica had to copy the record again, so count from then.
        let due = commit.at.time.max(self.replicas[slot].cut) + within;
        let had_time = nodes.clocks.elapsed(node, commit.at.time, due) >= within;
        failed_at > due && had_time && nodes.could_write(node, commit.at.time, due)
    }

    /// Classifies a consequence of a loss in this partition: it is allowed if the loss was, and inherits the loss's
    /// weakness.
    pub fn after_loss(&self, loss: &Classification) -> Classification {
        match loss.clause(Check::LostWrite) {
            Some(clause) => Classification::allowed(
                Clause::AfterLoss,
                format_args!("{} lost records ({})", self.label, clause.name()),
            ),
            None => loss.clone(),
        }
    }
}

/// Classifies the loss of an acknowledged record that was never committed.
pub(crate) fn uncommitted_loss(partition: &Partition, uid: Uid, ack: Ack) -> Classification {
    let Ack {
        acks,
        offset,
        at: acked,
        ..
    } = ack;
    match acks {
        Acks::None => return Clause::AcksZero.into(),
        Acks::All => return Classification::Violation,
        Acks::Leader if partition.deleted.is_some() => return Clause::AcksOneTopicDeleted.into(),
        Acks::Leader => {}
    }
    let newest = partition
        .leaders
        .last_key_value()
        .map_or(LeaderEpoch::NONE, |(epoch, _)| *epoch);
    let Some(offset) = offset else {
        return if partition.leaders.len() > 1 {
            Clause::AcksOneLeaderChange.into()
        } else {
            Classification::Violation
        };
    };
    let earlier_acks = &partition.leader_acks[..partition.leader_acks.partition_point(|ack| ack.at <= acked)];
    let mut of_offset = earlier_acks
        .iter()
        .filter(|ack| ack.first <= offset && offset <= ack.last);
    // A response can reach its producer after a later leader has acknowledged another record at the same offset. Match
    // by replica, since the leader that appended this record may have had a new epoch by the time it responded.
    let ack = match partition.append_of_record(uid, offset, Some(acked)) {
        Some(append) => of_offset.find(|ack| ack.slot == append.slot as usize && ack.at >= append.at),
        None => of_offset.next_back(),
    };
    let Some(ack) = ack else {
        return Classification::Violation;
    };
    if ack.epoch < newest {
        return Clause::AcksOneLeaderChange.into();
    }
    let taken = partition
        .losses
        .iter()
        .any(|loss| loss.slot == ack.slot && loss.at >= ack.at && loss.from <= offset);
    if taken && !partition.guarantee.flushes_each {
        Clause::AcksOnePowerLoss.into()
    } else {
        Classification::Violation
    }
}
