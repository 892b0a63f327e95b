//! Committed records stay committed, and replicas agree on them.

use core::mem::replace;
use core::ops::Range;

use broker_core::trace::{ReplicaRole, Truncated, TruncationCause};
use broker_core::types::{LeaderEpoch, Offset};
use sim_events::words;

use crate::Finish;
use crate::model::{
    Append, Harm, Model, PerReplica, ReplicaRef, Restart, RoleChange, Scene, StateChange, Truncation, Watermark,
};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling, Weakness};

/// R1, replica-divergence: what a replica has below its high watermark is what was committed.
#[derive(Default)]
pub(crate) struct CommittedPrefix;

impl Rule for CommittedPrefix {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        check_prefix(scene, replica);
    }

    #[inline]
    fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        if replica.high_watermark >= change.before {
            check_prefix(scene, replica);
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for partition in model.partitions.iter() {
            let is_assigned = |slot| {
                partition
                    .state
                    .as_ref()
                    .is_none_or(|state| state.replicas.contains(slot))
            };
            let nodes = scene.nodes;
            let replicas = || partition.live(nodes).filter(|replica| is_assigned(replica.slot));
            let lowest = replicas().map(|replica| replica.high_watermark).min();
            for replica in replicas() {
                if let Some(offset) = divergence(replica, lowest.unwrap_or_default()) {
                    violation!(scene, replica, Check::ReplicaDivergence => "replicas differ below the high watermark",
                        "ended with other records at offset {offset} than were committed");
                }
            }
        }
    }
}

fn check_prefix(scene: &mut Scene<'_>, replica: ReplicaRef<'_>) {
    let high_watermark = replica.high_watermark;
    if let Some(offset) = divergence(replica, high_watermark) {
        let partition = replica.partition;
        let ruling = partition.excuse(Harm::StaleRecords.ongoing().at(offset).node(replica.node));
        let shape = "an entry below the high watermark is not the committed one";
        let name = replica.name(scene);
        scene.rule(Check::R1, ruling, shape, &partition.notes, || {
            format!(
                "{}: {name} has other records at offset {offset} than were committed, with high watermark \
                 {high_watermark}",
                partition.label
            )
        });
    }
}

/// The first offset below `end` at which a log differs from the ledger, unless it has what was committed and then lost.
#[inline]
fn divergence(replica: ReplicaRef<'_>, end: Offset) -> Option<Offset> {
    let (ledger, log) = (&replica.partition.ledger, &replica.mirror);
    // A power loss may undo a reset in part: the log starts at the new offset, and has nothing below `end`.
    if log.shares(&ledger.batches, ledger.count_below(end)) || log.start >= end {
        return None;
    }
    let index = log.common(&ledger.batches);
    let other = log.batches().get(index)?;
    (!ledger.was_committed(index, other)).then_some(other.base)
}

/// R3: a new leader has every committed record, unless the contract allows the loss.
#[derive(Default)]
pub(crate) struct LeaderCompleteness;

impl Rule for LeaderCompleteness {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let partition = leader.partition;
        let Some(lost) = partition.ledger.versions.last().filter(|_| change.has_lost) else {
            return;
        };
        let leniency = |ruling: &&Ruling| (**ruling != Ruling::Violation, ruling.clause(Check::R3).is_some());
        let ruling = lost
            .rulings
            .iter()
            .min_by_key(leniency)
            .expect("a batch was lost")
            .clone();
        let node = scene.name();
        scene.rule(
            Check::R3,
            ruling,
            "a new leader lacks committed records",
            &partition.notes,
            || {
                let (label, epoch) = (&partition.label, leader.epoch);
                let offsets = words::offsets(lost.base, lost.records.end().plus(-1));
                format!("{label}: {node} became leader in epoch {epoch} without the committed {offsets}")
            },
        );
    }
}

/// R3: a running in-sync replica has every committed record, except those that a crash took from it.
#[derive(Default)]
pub(crate) struct IsrCompleteness {
    /// Whether each replica was incomplete when it was last checked. It is reported once.
    was_incomplete: PerReplica<bool>,
}

impl Rule for IsrCompleteness {
    const EVIDENCE: Tier = Tier::Brokers;

    fn restarted(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        *self.was_incomplete.of(replica) = false;
        self.check(scene, replica);
    }

    fn truncated(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        if truncation.removed_committed {
            self.check(scene, replica);
        }
    }

    fn partition_changed(&mut self, scene: &mut Scene<'_>, _: &Model, change: &StateChange<'_>) {
        for slot in change.expansion().iter() {
            self.check(scene, change.partition.replica(slot));
        }
    }

    fn committed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, epoch: LeaderEpoch, _: &Range<usize>) {
        let current = leader
            .partition
            .state
            .iter()
            .filter(|state| state.leader_epoch == epoch);
        for slot in current.flat_map(|state| state.isr.iter()) {
            self.check(scene, leader.peer(slot));
        }
    }
}

impl IsrCompleteness {
    #[inline]
    fn check(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>) {
        let partition = replica.partition;
        if !replica.is_in_sync() || partition.is_giving_up() || !replica.is_live(scene) {
            return;
        }
        let is_complete = partition.holds_all(replica.slot);
        if replace(self.was_incomplete.of(replica), !is_complete) || is_complete {
            return;
        }
        let index = replica.mirror.common(&partition.ledger.batches);
        let (missing, commit) = (&partition.ledger.batches[index], partition.ledger.commits.at(index));
        if replica.mirror.has_lost(missing.base) {
            return;
        }
        let ruling = if partition
            .dropped_expansions
            .may_lack(replica.slot, missing.epoch, commit.at, commit.isr)
        {
            Weakness::LateIsrExpansion.into()
        } else {
            partition.excuse_dropped(replica.slot)
        };
        let label = &partition.label;
        let name = replica.name(scene);
        let shape = "a running in-sync replica lacks committed records";
        scene.rule(Check::R3, ruling, shape, &partition.notes, || {
            format!(
                "{label}: {name} is in the ISR but lacks the committed offset {}",
                missing.base
            )
        });
    }
}

/// R10, R11: a follower truncates to where it diverges from its leader, and no further (KIP-101, KIP-279).
#[derive(Default)]
pub(crate) struct Truncations;

impl Rule for Truncations {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn appended(&mut self, scene: &mut Scene<'_>, follower: ReplicaRef<'_>, append: &Append<'_>) {
        let (epoch, log) = (follower.epoch, &follower.mirror);
        if append.role == ReplicaRole::Follower
            && epoch == follower.partition.newest_epoch()
            && let Some(leader) = follower.leader().filter(|leader| leader.leading.is_some())
            && !log.shares(leader.mirror.batches(), log.batches().len())
            && leader.mirror.life == scene.nodes.life(leader.node)
        {
            let name = leader.name(scene);
            let shape = "a follower appended to a log that differs from its leader's";
            let other = log.batches().get(log.common(leader.mirror.batches()));
            let offset = other.map_or(log.end(), |other| other.base);
            violation!(scene, follower, Check::R10 => shape,
                "follows {name} in epoch {epoch}, but their logs diverge at offset {offset}");
        }
    }

    fn truncated(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        let (partition, from) = (replica.partition, truncation.from);
        let &Truncated {
            to,
            leader_epoch,
            cause,
            ..
        } = truncation.fact;
        let shape = if replica.leading.is_some() {
            "a leader truncated its own log"
        } else if leader_epoch != replica.epoch {
            "a log was truncated on a response from another leader epoch"
        } else if cause == TruncationCause::HighWatermark {
            "a log was truncated without a response from the leader"
        } else if to > from && to > partition.deleted_below {
            "a log was reset past records that nobody has deleted"
        } else if cause == TruncationCause::OutOfRange && discarded_shared(scene, replica, to) {
            "a log was reset although it shares records with its leader"
        } else if truncation.removed_committed && !partition.is_giving_up() && replica.is_in_sync() {
            "an in-sync replica truncated committed records"
        } else if replica.mirror.end() != to {
            "a log was truncated in the middle of a batch or beyond its end"
        } else {
            return;
        };
        replica.violation(scene, Check::R11, shape, || truncation.describe(partition.ledger.end()));
    }
}

/// Whether a follower discarded its whole log, although its leader still has some of the same records.
fn discarded_shared(scene: &Scene<'_>, follower: ReplicaRef<'_>, to: Offset) -> bool {
    let (start, batches) = follower.mirror.before_truncation();
    // The cleaner may have made one batch of the shared records and the diverging ones.
    let could_keep = to < start || to == start && !follower.mirror.is_cleaned;
    let leader = follower.leader().filter(|leader| could_keep && leader.is_live(scene));
    leader.is_some_and(|leader| {
        let shared = &batches[..leader.mirror.common(batches)];
        shared
            .last()
            .is_some_and(|last| last.next > start.max(leader.mirror.start))
    })
}
