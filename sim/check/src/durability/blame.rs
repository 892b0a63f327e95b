//! When may an acknowledged record be lost? The table "When losing an ok write is allowed" of the catalogue.
//!
//! The blame is exact: it follows every replica that held the record through the power losses and new disks that hit it.

use core::fmt;

use broker_core::protocol::Acks;
use broker_core::types::{LeaderEpoch, Offset};

use crate::deadline::{Excuses, Who};
use crate::history::{At, SimTime};
use crate::model::Partition;
use crate::model::ledger::Commit;
use crate::model::mirror::Batch;
use crate::model::nodes::{DiskLoss, Nodes};
use crate::verdict::Ruling;

/// The clauses of the contract.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Clause {
    /// acks=0.
    NoAcks,
    /// acks=1, and the leader changed.
    LeaderAckLeaderChange,
    /// acks=1, and the leader lost power.
    LeaderAckPowerLoss,
    /// acks=1, and the topic is gone.
    LeaderAckDeletion,
    /// The topic takes leaders from outside the ISR.
    Unclean,
    /// Nobody had it any more.
    EveryReplica,
    /// Nobody had it any more, since some got new disks.
    EveryDisk,
    /// The ISR was one replica, and that was damaged.
    LastDamaged,
    /// The ISR was one replica, and that lost power.
    LastStanding,
    /// More power losses than the topic's setting covers.
    Budget(u32),
    /// Nothing detects that the producer sent it twice.
    RetryWithoutIdempotence,
    /// Nothing keeps several requests in flight in order.
    InFlightWithoutIdempotence,
    /// The first attempt arrived after its producer had given it up, or at acks=0 gone on without an answer: it waited in the
    /// queue of an earlier connection.
    LateAttempt,
    /// Retention had deleted the first copy when the second came, and the leader's log began behind it.
    BeganBehind,
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Clause::NoAcks => f.write_str("acks=0 promises nothing"),
            Clause::LeaderAckLeaderChange => {
                f.write_str("acks=1 promises the leader's log alone: it was never committed and the leader changed after the ack")
            }
            Clause::LeaderAckPowerLoss => {
                f.write_str("acks=1 promises the leader's log alone: it was never committed and that leader lost power after the ack")
            }
            Clause::LeaderAckDeletion => {
                f.write_str("acks=1 promises the leader's log alone: the topic was deleted before it was committed")
            }
            Clause::Unclean => f.write_str("unclean.leader.election.enable=true: a replica outside the ISR was elected"),
            Clause::EveryReplica => f.write_str("every in-sync replica of the commit lost it to a power loss before a flush"),
            Clause::EveryDisk => f.write_str(
                "every in-sync replica of the commit lost it, and not to power losses alone: a disk was replaced by an empty one, or gave back damaged batches",
            ),
            Clause::LastDamaged => f.write_str(
                "last replica standing: the ISR had shrunk to one replica, whose disk gave back damaged batches",
            ),
            Clause::LastStanding => f.write_str(
                "last replica standing: the ISR had shrunk to one replica, which lost power before a flush. Kafka 4.1 would have elected an eligible leader replica (KIP-966, on by default in new clusters), which Trial does not model yet",
            ),
            Clause::Budget(min) => write!(
                f,
                "min.insync.replicas={min}: as many holders lost it to power losses before a flush as the setting covers"
            ),
            Clause::RetryWithoutIdempotence => f.write_str("enable.idempotence=false with retries"),
            Clause::InFlightWithoutIdempotence => {
                f.write_str("enable.idempotence=false with retries and several requests in flight")
            }
            Clause::BeganBehind => f.write_str(
                "retention deleted the first copy before it was sent again, and the leader had begun its log behind that",
            ),
            Clause::LateAttempt => f.write_str("enable.idempotence=false: an attempt took effect after its producer had gone on without it"),
        }
    }
}

impl From<Clause> for Ruling {
    fn from(clause: Clause) -> Ruling {
        Ruling::Allowed(clause.to_string())
    }
}

/// Whether a committed batch may be missing in the log with which `leader` begins to lead.
pub(crate) fn committed_loss(
    partition: &Partition,
    nodes: &Nodes,
    leader: usize,
    batch: &Batch,
    commit: &Commit,
) -> Ruling {
    if partition.unclean_pending && partition.promise.unclean_election {
        return Clause::Unclean.into();
    }
    let is_in_new_folder = |slot: usize| partition.has_new_folder(slot, nodes);
    let is_damaged = |slot: usize| partition.replicas[slot].mirror.has_lost_to_damage(batch.base);
    let has_lost = |slot: usize| {
        if is_in_new_folder(slot) || is_damaged(slot) {
            return true;
        }
        // What was committed was durable everywhere.
        if partition.promise.flushes_each || partition.was_due(nodes, slot, batch.base, commit) {
            return false;
        }
        let replica = &partition.replicas[slot];
        let mirror = &replica.mirror;
        // A node that lost power and is not back yet has lost what its disk does not have.
        let first = mirror.oldest_segment().first().map_or(mirror.start, |first| first.base);
        let on_disk = nodes
            .disks
            .intact_end(replica.node, partition.id, first)
            .filter(|_| !mirror.has_unsynced_cut());
        let unknown_yet = nodes.crashes_since(replica.node, mirror.life).iter();
        mirror.has_lost(batch.base)
            || batch.next > mirror.flushed
                && on_disk < Some(batch.next)
                && unknown_yet
                    .into_iter()
                    .any(|crash| matches!(crash, DiskLoss::Unflushed(bytes) if *bytes > 0))
    };
    let is_gone = commit.isr.iter().all(has_lost);
    if is_gone && commit.isr.iter().any(|slot| is_in_new_folder(slot) || is_damaged(slot)) {
        return Clause::EveryDisk.into();
    }
    if !has_lost(leader) || is_in_new_folder(leader) {
        return Ruling::Violation;
    }
    if is_gone {
        return Clause::EveryReplica.into();
    }
    let isr = partition.state.as_ref().map(|state| state.isr);
    if isr.is_some_and(|isr| isr.len() == 1 && isr.contains(leader)) {
        return match is_damaged(leader) {
            true => Clause::LastDamaged.into(),
            false => Clause::LastStanding.into(),
        };
    }
    let min = partition.effective_min_isr();
    let hits = (0..partition.replicas.len()).filter(|slot| has_lost(*slot)).count() as u32;
    // One loss is what every setting covers, even min.insync.replicas=1, while others are in sync.
    if hits >= min.max(2) {
        return Clause::Budget(min).into();
    }
    Ruling::Violation
}

impl Partition {
    /// Whether a replica of the commit should have flushed a record long before the power loss that took it: `flush.ms`.
    fn was_due(&self, nodes: &Nodes, slot: usize, offset: Offset, commit: &Commit) -> bool {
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
        failed_at > due
            && had_time
            && !nodes
                .disturbances
                .was_disturbed(Who::Node(node), Excuses::Io, commit.at.time, due)
    }

    /// What follows from a loss between the two moments, if there was one that the contract allows: with the records
    /// the leader lost its producer state, so that it does not recognise an attempt that came twice or late.
    pub fn ruling_of_loss_between(&self, from: SimTime, to: SimTime) -> Ruling {
        let losses = self
            .ledger
            .versions
            .iter()
            .filter(|version| from <= version.at.time && version.at.time <= to);
        let mut rulings = losses.map(|version| &version.rulings[0]);
        rulings
            .find(|ruling| **ruling != Ruling::Violation)
            .cloned()
            .unwrap_or(Ruling::Violation)
    }
}

/// Whether an acknowledged record may never have been committed.
pub(crate) fn uncommitted_loss(partition: &Partition, acks: Acks, offset: Option<Offset>, acked: At) -> Ruling {
    match acks {
        Acks::None => return Clause::NoAcks.into(),
        Acks::All => return Ruling::Violation,
        Acks::Leader if partition.deleted.is_some() => return Clause::LeaderAckDeletion.into(),
        Acks::Leader => {}
    }
    let newest = partition
        .leaders
        .last_key_value()
        .map_or(LeaderEpoch::NONE, |(epoch, _)| *epoch);
    let Some(offset) = offset else {
        return if partition.leaders.len() > 1 {
            Clause::LeaderAckLeaderChange.into()
        } else {
            Ruling::Violation
        };
    };
    let answers = partition.leader_acks.iter().rev();
    let mut of_record = answers.filter(|ack| ack.first <= offset && offset <= ack.last && ack.at <= acked);
    let Some(ack) = of_record.next() else {
        return Ruling::Violation;
    };
    if ack.epoch < newest {
        return Clause::LeaderAckLeaderChange.into();
    }
    let taken = partition
        .losses
        .iter()
        .any(|loss| loss.slot == ack.slot && loss.at >= ack.at && loss.from <= offset);
    if taken && !partition.promise.flushes_each {
        Clause::LeaderAckPowerLoss.into()
    } else {
        Ruling::Violation
    }
}
