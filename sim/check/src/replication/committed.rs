//! Committed records stay committed, and replicas agree on them.

use core::mem::replace;
use core::ops::Range;

use broker_core::trace::{ReplicaRole, Truncated, TruncationCause};
use broker_core::types::{LeaderEpoch, Offset};
use sim_events::describe;

use crate::Finish;
use crate::model::{
    Append, Context, Harm, Model, PerReplica, ReplicaRef, Restart, RoleChange, StateChange, Truncation, Watermark,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Weakness};

/// R1, replica-divergence: a replica's log below its high watermark matches the committed log.
#[derive(Default)]
pub(crate) struct CommittedPrefix;

impl Rule for CommittedPrefix {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        check_prefix(ctx, replica);
    }

    #[inline]
    fn high_watermark_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        if replica.high_watermark >= change.before {
            check_prefix(ctx, replica);
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Finish<'_>) {
        for partition in model.partitions.iter() {
            let is_assigned = |slot| {
                partition
                    .state
                    .as_ref()
                    .is_none_or(|state| state.replicas.contains(slot))
            };
            let nodes = ctx.nodes;
            let replicas = || partition.live(nodes).filter(|replica| is_assigned(replica.slot));
            let lowest = replicas().map(|replica| replica.high_watermark).min();
            for replica in replicas() {
                if let Some(offset) = divergence(replica, lowest.unwrap_or_default()) {
                    violation!(ctx, replica, Check::ReplicaDivergence => "replicas differ below the high watermark",
                        "ended with other records at offset {offset} than were committed");
                }
            }
        }
    }
}

fn check_prefix(ctx: &mut Context<'_>, replica: ReplicaRef<'_>) {
    let high_watermark = replica.high_watermark;
    if let Some(offset) = divergence(replica, high_watermark) {
        let partition = replica.partition;
        let class = partition.excuse(Harm::StaleRecords.ongoing().at(offset).node(replica.node));
        let category = "an entry below the high watermark is not the committed one";
        let name = replica.name(ctx);
        ctx.finding(Check::R1, class, category, &partition.notes, || {
            format!(
                "{}: {name} has other records at offset {offset} than were committed, with high watermark \
                 {high_watermark}",
                partition.label
            )
        });
    }
}

/// The first offset below `end` at which a replica differs from the committed log. `None` if the differing batch was
/// once committed and later lost.
#[inline]
fn divergence(replica: ReplicaRef<'_>, end: Offset) -> Option<Offset> {
    let (committed_log, log) = (&replica.partition.committed_log, &replica.replica_log);
    // A power loss may undo a log reset in part, so that the log starts at or after `end` and has nothing to compare.
    if log.shares(&committed_log.batches, committed_log.count_below(end)) || log.start >= end {
        return None;
    }
    let index = log.common(&committed_log.batches);
    let other = log.batches().get(index)?;
    (!committed_log.was_committed(index, other)).then_some(other.base)
}

/// R3: a new leader has every committed record, unless the contract allows the loss.
#[derive(Default)]
pub(crate) struct LeaderCompleteness;

impl Rule for LeaderCompleteness {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let partition = leader.partition;
        let Some(lost) = partition.committed_log.lost_versions.last().filter(|_| change.has_lost) else {
            return;
        };
        let leniency =
            |class: &&Classification| (**class != Classification::Violation, class.clause(Check::R3).is_some());
        let class = lost
            .classifications
            .iter()
            .min_by_key(leniency)
            .expect("a batch was lost")
            .clone();
        let node = ctx.name();
        ctx.finding(
            Check::R3,
            class,
            "a new leader lacks committed records",
            &partition.notes,
            || {
                let (label, epoch) = (&partition.label, leader.epoch);
                let offsets = describe::offsets(lost.base, lost.records.end().plus(-1));
                format!("{label}: {node} became leader in epoch {epoch} without the committed {offsets}")
            },
        );
    }
}

/// R3: a running in-sync replica has every committed record, except those that it lost in a crash.
#[derive(Default)]
pub(crate) struct IsrCompleteness {
    /// Whether each replica was incomplete when it was last checked, so that it is reported only once.
    was_incomplete: PerReplica<bool>,
}

impl Rule for IsrCompleteness {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn restarted(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Restart<'_>) {
        *self.was_incomplete.of(replica) = false;
        self.check(ctx, replica);
    }

    fn truncated(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        if truncation.removed_committed {
            self.check(ctx, replica);
        }
    }

    fn partition_changed(&mut self, ctx: &mut Context<'_>, _: &Model, change: &StateChange<'_>) {
        for slot in change.expansion().iter() {
            self.check(ctx, change.partition.replica(slot));
        }
    }

    fn committed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, epoch: LeaderEpoch, _: &Range<usize>) {
        let current = leader
            .partition
            .state
            .iter()
            .filter(|state| state.leader_epoch == epoch);
        for slot in current.flat_map(|state| state.isr.iter()) {
            self.check(ctx, leader.peer(slot));
        }
    }
}

impl IsrCompleteness {
    #[inline]
    fn check(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>) {
        let partition = replica.partition;
        if !replica.is_in_sync() || partition.is_electing_unclean() || !replica.is_live(ctx) {
            return;
        }
        let is_complete = partition.holds_all(replica.slot);
        if replace(self.was_incomplete.of(replica), !is_complete) || is_complete {
            return;
        }
        let index = replica.replica_log.common(&partition.committed_log.batches);
        let (missing, commit) = (
            &partition.committed_log.batches[index],
            partition.committed_log.commits.at(index),
        );
        if replica.replica_log.has_lost(missing.base) {
            return;
        }
        let class = if partition
            .dropped_expansions
            .may_lack(replica.slot, missing.epoch, commit.at, commit.isr)
        {
            Weakness::LateIsrExpansion.into()
        } else {
            partition.excuse_dropped(replica.slot)
        };
        let label = &partition.label;
        let name = replica.name(ctx);
        let category = "a running in-sync replica lacks committed records";
        ctx.finding(Check::R3, class, category, &partition.notes, || {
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
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, follower: ReplicaRef<'_>, append: &Append<'_>) {
        let (epoch, log) = (follower.epoch, &follower.replica_log);
        if append.role == ReplicaRole::Follower
            && epoch == follower.partition.newest_epoch()
            && let Some(leader) = follower.leader().filter(|leader| leader.leading.is_some())
            && !log.shares(leader.replica_log.batches(), log.batches().len())
            && leader.replica_log.incarnation == ctx.nodes.incarnation(leader.node)
        {
            let name = leader.name(ctx);
            let category = "a follower appended to a log that differs from its leader's";
            let other = log.batches().get(log.common(leader.replica_log.batches()));
            let offset = other.map_or(log.end(), |other| other.base);
            violation!(ctx, follower, Check::R10 => category,
                "follows {name} in epoch {epoch}, but their logs diverge at offset {offset}");
        }
    }

    fn truncated(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, truncation: &Truncation<'_>) {
        let (partition, from) = (replica.partition, truncation.from);
        let &Truncated {
            to,
            leader_epoch,
            cause,
            ..
        } = truncation.event;
        let category = if replica.leading.is_some() {
            "a leader truncated its own log"
        } else if leader_epoch != replica.epoch {
            "a log was truncated on a response from another leader epoch"
        } else if cause == TruncationCause::HighWatermark {
            "a log was truncated without a response from the leader"
        } else if to > from && to > partition.deleted_below {
            "a log was reset past records that nobody has deleted"
        } else if cause == TruncationCause::OutOfRange && discarded_shared(ctx, replica, to) {
            "a log was reset although it shares records with its leader"
        } else if truncation.removed_committed && !partition.is_electing_unclean() && replica.is_in_sync() {
            "an in-sync replica truncated committed records"
        } else if replica.replica_log.end() != to {
            "a log was truncated in the middle of a batch or beyond its end"
        } else {
            return;
        };
        replica.violation(ctx, Check::R11, category, || {
            truncation.describe(partition.committed_log.end())
        });
    }
}

/// Whether a follower discarded its whole log, although its leader still has some of the same records.
fn discarded_shared(ctx: &Context<'_>, follower: ReplicaRef<'_>, to: Offset) -> bool {
    let (start, batches) = follower.replica_log.before_truncation();
    // The log cleaner may have merged the shared records and the diverging ones into one batch.
    let could_keep = to < start || to == start && !follower.replica_log.is_cleaned;
    let leader = follower.leader().filter(|leader| could_keep && leader.is_live(ctx));
    leader.is_some_and(|leader| {
        let shared = &batches[..leader.replica_log.common(batches)];
        shared
            .last()
            .is_some_and(|last| last.next > start.max(leader.replica_log.start))
    })
}
