//! Rules about when a high watermark may move.

use core::mem::take;

use broker_core::trace::ReplicaRole;
use broker_core::types::{LeaderEpoch, Offset};
use sim_events::history::SimTime;

use crate::deadline::slack;
use crate::model::{Context, DiskLoss, Leading, PerReplica, ReplicaRef, Restart, RoleChange, Watermark, count_below};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Weakness};

/// R2, R6: a leader's high watermark only increases, and only covers records that its whole ISR has. No follower's high
/// watermark is ahead of the leader's.
#[derive(Default)]
pub(crate) struct HighWatermarks;

impl Rule for HighWatermarks {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let (end, high_watermark, role) = (replica.replica_log.end(), replica.high_watermark, replica.role());
        let reported = change.reported_end.unwrap_or(end);
        if reported != end || high_watermark > end {
            let category = format!("a new {role}'s offsets do not match its log");
            violation!(ctx, replica, Check::R2 => &category,
                "became {role} with log end offset {reported} and high watermark {high_watermark}, but its log ends \
                 at {end}");
        }
        let category = match replica.leading {
            Some(_) => "a leader began with a high watermark beyond the committed log",
            None => FOLLOWER_AHEAD,
        };
        check_committed(ctx, replica, change.ever_committed, category);
    }

    #[inline]
    fn high_watermark_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        let (epoch, before, to) = (change.event.leader_epoch, change.before, change.event.to);
        match (change.event.role, replica.leading_in(epoch)) {
            (ReplicaRole::Follower, _) if to < before => {}
            (ReplicaRole::Follower, _) => {
                check_committed(ctx, replica, replica.partition.committed_log.ever_end, FOLLOWER_AHEAD);
            }
            _ if to < before => {
                violation!(ctx, replica, Check::R2 => "a leader's high watermark decreased within its epoch",
                    "lowered its high watermark from {before} to {to} as the leader of epoch {epoch}");
            }
            (_, Some(leading)) => check_advance(ctx, replica, leading),
            // The leader of a deleted topic continues until it hears of the deletion.
            (_, None) if replica.partition.deleted.is_some() => {}
            (_, None) => {
                violation!(ctx, replica, Check::R6 => "a replica that does not lead moved the high watermark",
                "moved its high watermark to {to} without being the leader of epoch {epoch}")
            }
        }
    }
}

const FOLLOWER_AHEAD: &str = "a follower's high watermark is beyond every leader's";

#[inline]
fn check_committed(ctx: &mut Context<'_>, replica: ReplicaRef<'_>, committed: Offset, category: &str) {
    if replica.high_watermark > committed {
        violation!(ctx, replica, Check::R6 => category,
            "has high watermark {}, but only offsets below {committed} were committed", replica.high_watermark);
    }
}

fn check_advance(ctx: &mut Context<'_>, leader: ReplicaRef<'_>, leading: &Leading) {
    let (partition, epoch, to) = (leader.partition, leader.epoch, leader.high_watermark);
    let min = partition
        .guarantee
        .min_insync_replicas
        .min(leader.known_replicas(ctx.at));
    if leading.isr.len() < min {
        violation!(ctx, leader, Check::R6 => "a high watermark advanced under min.insync.replicas",
            "committed up to offset {to} with ISR [{}] and min.insync.replicas={min}", partition.names(leading.isr));
    }
    let current = partition.state.as_ref().filter(|state| state.leader_epoch == epoch);
    let ignored = current.map(|state| state.isr.without(leading.maximal_isr));
    if let Some(ignored) = ignored.filter(|ignored| ignored.len() > 0) {
        // The leader has not yet learned that the controller accepted an ISR expansion that the leader had abandoned.
        let is_unknown = |slot| {
            partition
                .dropped_expansions
                .of(slot)
                .is_some_and(|dropped| dropped.leader_epoch == epoch && leading.isr_since <= dropped.dropped_at.time)
        };
        let class = match ignored.iter().all(is_unknown) {
            true => Weakness::LateIsrExpansion.into(),
            false => Classification::Violation,
        };
        let (label, name, ignored) = (&partition.label, leader.name(ctx), partition.names(ignored));
        let category = "a high watermark advanced without a member of the committed ISR";
        ctx.finding(Check::R6, class, category, &partition.notes, || {
            format!("{label}: {name} committed up to offset {to} without waiting for the replicas [{ignored}]")
        });
    }
    let count = count_below(leader.replica_log.batches(), to);
    for slot in leading.maximal_isr.iter().filter(|slot| *slot != leader.slot) {
        let (follower, fetched) = (leader.peer(slot), leading.fetched_by(slot).map(|fetched| fetched.end));
        // After its fetch, a follower may crash, be removed in a later epoch, or truncate to match a leader that
        // discarded the records.
        let may_lack = || {
            let crashes = ctx.nodes.crashes_since(follower.node, follower.replica_log.incarnation);
            let has_lost = follower.replica_log.has_lost(to.plus(-1));
            let was_dropped = epoch < partition.newest_epoch() && follower.removed_at >= Some(leading.since);
            has_lost
                || was_dropped
                || crashes.iter().any(|crash| *crash != DiskLoss::Nothing)
                || leader.is_given_up(epoch)
        };
        let category = if fetched < Some(to) {
            "a high watermark advanced beyond what an in-sync replica had fetched in the epoch"
        } else if !follower.replica_log.shares(leader.replica_log.batches(), count) && !may_lack() {
            "a high watermark advanced beyond what an in-sync replica holds"
        } else {
            continue;
        };
        let (name, end) = (follower.name(ctx), follower.replica_log.end());
        let fetched = fetched.map_or("nothing".to_owned(), |offset| format!("up to {offset}"));
        violation!(ctx, leader, Check::R6 => category,
            "committed up to offset {to}, but the in-sync {name} fetched {fetched} in this epoch and ends at {end}");
    }
    if let Some(successor) = leader.successor_without(epoch, to)
        && !successor.replica_log.has_lost(to.plus(-1))
    {
        let name = successor.name(ctx);
        violation!(ctx, leader, Check::R6 => "a deposed leader moved the high watermark alone",
            "committed up to offset {to} as the deposed leader of epoch {epoch}, but the in-sync {name} lacks that");
    }
}

/// R2: a replica restarts with its checkpointed high watermark, which is never higher than the replica ever had, and no
/// lower after a clean shutdown. Otherwise committed records cannot be read until the other replicas are back.
#[derive(Default)]
pub(crate) struct Checkpoints(PerReplica<Checkpoint>);

/// The bounds on a checkpointed high watermark. They apply until the restarted replica gets its first role.
#[derive(Default)]
struct Checkpoint {
    min: Offset,
    max: Option<Offset>,
}

impl Rule for Checkpoints {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn restarted(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, before: &Restart<'_>) {
        let checkpoint = self.0.of(replica);
        let could_write = |from, until| ctx.nodes.could_write(replica.node, from, until);
        // The last checkpoint is written just before the process ends, unless its disk is slow.
        let written = SimTime(before.ended.0.saturating_sub(slack::TICK.as_nanos() as u64));
        let last_moment = SimTime(before.ended.0.saturating_sub(1));
        checkpoint.min = match before.was_stopped && !replica.has_new_log_dir && could_write(written, last_moment) {
            true => before.history.at(written).min(before.high_watermark),
            false => Offset::ZERO,
        };
        // After a truncation or recovery lowers the log end, the checkpoint stays too high until it is next written.
        let corrected = before.end_lowered_at + slack::TIMER;
        let had_time = corrected < before.ended
            && before.epoch != LeaderEpoch::NONE
            && could_write(before.end_lowered_at, corrected);
        checkpoint.max = checkpoint.max.max(Some(before.high_watermark)).filter(|_| had_time);
    }

    #[inline]
    fn high_watermark_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        let to = replica.high_watermark;
        // The checkpoint may still hold the old, higher value. That is valid unless a truncation removed those records.
        if to < change.before && (to < replica.replica_log.end() || replica.end_lowered_at < ctx.at.time) {
            let checkpoint = self.0.of(replica);
            checkpoint.max = checkpoint.max.max(Some(change.before));
        }
    }

    fn role_changed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let (checkpoint, loaded) = (self.0.of(replica), replica.high_watermark);
        let max = checkpoint.max.take_if(|_| change.epoch_before == LeaderEpoch::NONE);
        let min = take(&mut checkpoint.min).min(replica.replica_log.end());
        let (category, had) = match max {
            Some(max) if loaded > max.max(replica.replica_log.start) => {
                ("a replica restarted with too high a high watermark", max)
            }
            _ if loaded < min => ("a replica lost its high watermark in a clean shutdown", min),
            _ => return,
        };
        violation!(ctx, replica, Check::R2 => category,
            "restarted with high watermark {loaded}, but had {had} when it stopped");
    }
}
