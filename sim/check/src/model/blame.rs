//! When may an acknowledged record be lost? The table "When losing an ok write is allowed" of the catalogue.
//!
//! The blame is exact: it follows every replica that held the record through the power losses and new disks that hit it.

use broker_core::protocol::Acks;
use broker_core::types::{LeaderEpoch, Offset};
use reports::account::Cause;
use sim_events::history::Uid;

use crate::model::Partition;
use crate::model::ledger::{Commit, cause_of_election};
use crate::model::mirror::Batch;
use crate::model::nodes::{DiskLoss, Nodes};
use crate::model::sends::Ack;
use crate::verdict::{Check, Clause, Ruling, Weakness};

/// Whether a committed batch may be missing in the log with which `leader` begins to lead.
pub(crate) fn committed_loss(
    partition: &Partition,
    nodes: &Nodes,
    leader: usize,
    batch: &Batch,
    commit: Commit,
) -> Ruling {
    if partition.unclean_pending && partition.promise.may_elect_unclean {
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

/// What a loss with this ruling is due to. An unclean election is the cause only if a replica still had the batch.
pub(crate) fn cause_of_committed_loss(
    partition: &Partition,
    nodes: &Nodes,
    leader: usize,
    (batch, commit): (&Batch, Commit),
    ruling: &Ruling,
) -> Cause {
    match ruling {
        Ruling::Allowed(..) => {}
        Ruling::Weakness(_) => return Cause::KafkaWeakness,
        Ruling::Violation | Ruling::Unknown(_) => return Cause::Unexplained,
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
    } else if let Some(election) = cause_of_election(ruling) {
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

/// Whether power losses and damaged disks explain that `leader` lacks a committed batch.
fn loss_on_disks(partition: &Partition, nodes: &Nodes, leader: usize, batch: &Batch, commit: Commit) -> Ruling {
    let commit = partition.keepers(commit);
    let is_in_new_folder = |slot: usize| partition.has_new_folder(slot, nodes);
    let is_damaged = |slot: usize| partition.replicas[slot].mirror.has_lost_to_damage(batch.base);
    let has_lost = |slot: usize| partition.has_lost(nodes, slot, batch, commit);
    let is_gone = commit.isr.iter().all(has_lost);
    if is_gone && commit.isr.iter().any(|slot| is_in_new_folder(slot) || is_damaged(slot)) {
        return Clause::IsrDiskLoss.into();
    }
    if !has_lost(leader) {
        return Ruling::Violation;
    }
    if is_gone {
        return Clause::IsrPowerLoss.into();
    }
    if partition.last_known_pending {
        return Clause::LastKnownLeader.into();
    }
    let isr = partition.state.as_ref().map(|state| state.isr);
    let is_alone = isr.is_some_and(|isr| isr.len() == 1 && isr.contains(leader));
    // Damage may be found after a clean shutdown.
    if is_alone && is_damaged(leader) && !is_in_new_folder(leader) {
        return Clause::LastReplicaCorrupt.into();
    }
    // Any other loss comes with an unclean shutdown, which the controller notices.
    if partition.has_elr {
        return Ruling::Violation;
    }
    if is_in_new_folder(leader) {
        let was_alone = partition.isrs.values().rev().nth(1).copied() == isr;
        return match is_alone && was_alone {
            true => Clause::LastReplicaCorrupt.into(),
            false => Ruling::Violation,
        };
    }
    if is_alone {
        return Clause::LastReplicaPowerLoss.into();
    }
    let min = partition.effective_min_isr();
    let hits = (0..partition.replicas.len())
        .filter(|slot| partition.replicas[*slot].unassigned.is_none() && has_lost(*slot))
        .count() as u32;
    // One loss is what every setting covers, even min.insync.replicas=1, while others are in sync.
    if hits >= min.max(2) {
        return Clause::TooManyPowerLosses.into();
    }
    Ruling::Violation
}

impl Partition {
    /// Whether a power loss or a bad disk has taken a committed batch from a replica.
    fn has_lost(&self, nodes: &Nodes, slot: usize, batch: &Batch, commit: Commit) -> bool {
        if self.has_bad_disk(nodes, slot, batch) {
            return true;
        }
        // What was committed was durable everywhere.
        if self.promise.flushes_each || self.was_due(nodes, slot, batch.base, commit) {
            return false;
        }
        let replica = &self.replicas[slot];
        let mirror = &replica.mirror;
        // A node that lost power and is not back yet has lost what its disk does not have.
        let first = mirror.oldest_segment().first().map_or(mirror.start, |first| first.base);
        let on_disk = nodes
            .disks
            .intact_end(replica.node, self.id, first)
            .filter(|_| !mirror.has_unsynced_cut());
        let unknown_yet = nodes.crashes_since(replica.node, mirror.life).iter();
        mirror.has_lost(batch.base)
            || batch.next > mirror.flushed
                && on_disk < Some(batch.next)
                && unknown_yet
                    .into_iter()
                    .any(|crash| matches!(crash, DiskLoss::Unflushed(bytes) if *bytes > 0))
    }

    /// Whether a replica has a new log directory, or has lost a batch to damage.
    fn has_bad_disk(&self, nodes: &Nodes, slot: usize, batch: &Batch) -> bool {
        self.has_new_folder(slot, nodes) || self.replicas[slot].mirror.has_lost_to_damage(batch.base)
    }

    /// Whether a replica of the commit should have flushed a record long before the power loss that took it: `flush.ms`.
    fn was_due(&self, nodes: &Nodes, slot: usize, offset: Offset, commit: Commit) -> bool {
        let Some(within) = self.promise.flushes_within.filter(|_| commit.isr.contains(slot)) else {
            return false;
        };
        let mut losses = self
            .losses
            .iter()
            .filter(|loss| loss.slot == slot && loss.from <= offset);
        // It may have got the record again after the first of them.
        let first = losses.find(|loss| loss.failed_at >= commit.at.time);
        let node = self.replicas[slot].node;
        let failed_at = first.map_or(nodes.ended_at(node).time, |loss| loss.failed_at);
        // Behind a cut it has copied the record again.
        let due = commit.at.time.max(self.replicas[slot].cut) + within;
        let had_time = nodes.clocks.elapsed(node, commit.at.time, due) >= within;
        failed_at > due && had_time && nodes.could_write(node, commit.at.time, due)
    }

    /// The ruling on a consequence of a loss in this partition: it is allowed if the loss was, and shares its weakness.
    pub fn after_loss(&self, loss: &Ruling) -> Ruling {
        match loss.clause(Check::LostWrite) {
            Some(clause) => Ruling::allowed(
                Clause::AfterLoss,
                format_args!("{} lost records ({})", self.label, clause.name()),
            ),
            None => loss.clone(),
        }
    }
}

/// Whether an acknowledged record may never have been committed.
pub(crate) fn uncommitted_loss(partition: &Partition, uid: Uid, ack: Ack) -> Ruling {
    let Ack {
        acks,
        offset,
        at: acked,
        ..
    } = ack;
    match acks {
        Acks::None => return Clause::AcksZero.into(),
        Acks::All => return Ruling::Violation,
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
            Ruling::Violation
        };
    };
    let answers = &partition.leader_acks[..partition.leader_acks.partition_point(|ack| ack.at <= acked)];
    let mut of_offset = answers.iter().filter(|ack| ack.first <= offset && offset <= ack.last);
    // A response can reach its producer after a later leader has acknowledged another record at the same offset.
    // The leader that appended this one may have had a new epoch by the time that it answered.
    let ack = match partition.append_of_record(uid, offset, Some(acked)) {
        Some(append) => of_offset.find(|ack| ack.slot == append.slot as usize && ack.at >= append.at),
        None => of_offset.next_back(),
    };
    let Some(ack) = ack else {
        return Ruling::Violation;
    };
    if ack.epoch < newest {
        return Clause::AcksOneLeaderChange.into();
    }
    let taken = partition
        .losses
        .iter()
        .any(|loss| loss.slot == ack.slot && loss.at >= ack.at && loss.from <= offset);
    if taken && !partition.promise.flushes_each {
        Clause::AcksOnePowerLoss.into()
    } else {
        Ruling::Violation
    }
}
