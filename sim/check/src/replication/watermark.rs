//! When a high watermark may move.

use core::mem::take;

use broker_core::trace::ReplicaRole;
use broker_core::types::{LeaderEpoch, Offset};
use sim_events::history::SimTime;

use crate::deadline::slack;
use crate::model::{DiskLoss, Leading, PerReplica, ReplicaRef, Restart, RoleChange, Scene, Watermark, count_below};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Ruling, Weakness};

/// R2, R6: a leader's high watermark only rises, and only over what its whole ISR has. No other replica's is ahead of it.
#[derive(Default)]
pub(crate) struct HighWatermarks;

impl Rule for HighWatermarks {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let (end, high_watermark, role) = (replica.mirror.end(), replica.high_watermark, replica.role());
        let reported = change.reported_end.unwrap_or(end);
        if reported != end || high_watermark > end {
            let shape = format!("a new {role}'s offsets do not match its log");
            violation!(scene, replica, Check::R2 => &shape,
                "became {role} with log end offset {reported} and high watermark {high_watermark}, but its log ends \
                 at {end}");
        }
        let shape = match replica.leading {
            Some(_) => "a leader began with a high watermark beyond the committed log",
            None => FOLLOWER_AHEAD,
        };
        check_committed(scene, replica, change.ever_committed, shape);
    }

    #[inline]
    fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        let (epoch, before, to) = (change.fact.leader_epoch, change.before, change.fact.to);
        match (change.fact.role, replica.leading_in(epoch)) {
            (ReplicaRole::Follower, _) if to < before => {}
            (ReplicaRole::Follower, _) => {
                check_committed(scene, replica, replica.partition.ledger.ever_end, FOLLOWER_AHEAD);
            }
            _ if to < before => {
                violation!(scene, replica, Check::R2 => "a leader's high watermark decreased within its epoch",
                    "lowered its high watermark from {before} to {to} as the leader of epoch {epoch}");
            }
            (_, Some(leading)) => check_advance(scene, replica, leading),
            // The leader of a deleted topic continues until it hears of the deletion.
            (_, None) if replica.partition.deleted.is_some() => {}
            (_, None) => {
                violation!(scene, replica, Check::R6 => "a replica that does not lead moved the high watermark",
                "moved its high watermark to {to} without being the leader of epoch {epoch}")
            }
        }
    }
}

const FOLLOWER_AHEAD: &str = "a follower's high watermark is beyond every leader's";

#[inline]
fn check_committed(scene: &mut Scene<'_>, replica: ReplicaRef<'_>, committed: Offset, shape: &str) {
    if replica.high_watermark > committed {
        violation!(scene, replica, Check::R6 => shape,
            "has high watermark {}, but only offsets below {committed} were committed", replica.high_watermark);
    }
}

fn check_advance(scene: &mut Scene<'_>, leader: ReplicaRef<'_>, leading: &Leading) {
    let (partition, epoch, to) = (leader.partition, leader.epoch, leader.high_watermark);
    let min = partition
        .promise
        .min_insync_replicas
        .min(leader.known_replicas(scene.at));
    if leading.isr.len() < min {
        violation!(scene, leader, Check::R6 => "a high watermark advanced under min.insync.replicas",
            "committed up to offset {to} with ISR [{}] and min.insync.replicas={min}", partition.names(leading.isr));
    }
    let current = partition.state.as_ref().filter(|state| state.leader_epoch == epoch);
    let ignored = current.map(|state| state.isr.without(leading.maximal_isr));
    if let Some(ignored) = ignored.filter(|ignored| ignored.len() > 0) {
        // It has not learned yet that the controller accepted what it had dropped.
        let is_unknown = |slot| {
            partition
                .dropped_expansions
                .of(slot)
                .is_some_and(|dropped| dropped.leader_epoch == epoch && leading.isr_since <= dropped.dropped_at.time)
        };
        let ruling = match ignored.iter().all(is_unknown) {
            true => Weakness::LateIsrExpansion.into(),
            false => Ruling::Violation,
        };
        let (label, name, ignored) = (&partition.label, leader.name(scene), partition.names(ignored));
        let shape = "a high watermark advanced without a member of the committed ISR";
        scene.rule(Check::R6, ruling, shape, &partition.notes, || {
            format!("{label}: {name} committed up to offset {to} without waiting for the replicas [{ignored}]")
        });
    }
    let count = count_below(leader.mirror.batches(), to);
    for slot in leading.maximal_isr.iter().filter(|slot| *slot != leader.slot) {
        let (follower, fetched) = (leader.peer(slot), leading.fetched_by(slot).map(|fetched| fetched.end));
        // After its fetch a follower may crash, be dropped by a later epoch, or truncate for a leader that gave the records up.
        let may_lack = || {
            let crashes = scene.nodes.crashes_since(follower.node, follower.mirror.life);
            let has_lost = follower.mirror.has_lost(to.plus(-1));
            let was_dropped = epoch < partition.newest_epoch() && follower.removed_at >= Some(leading.since);
            has_lost
                || was_dropped
                || crashes.iter().any(|crash| *crash != DiskLoss::Nothing)
                || leader.is_given_up(epoch)
        };
        let shape = if fetched < Some(to) {
            "a high watermark advanced beyond what an in-sync replica had fetched in the epoch"
        } else if !follower.mirror.shares(leader.mirror.batches(), count) && !may_lack() {
            "a high watermark advanced beyond what an in-sync replica holds"
        } else {
            continue;
        };
        let (name, end) = (follower.name(scene), follower.mirror.end());
        let fetched = fetched.map_or("nothing".to_owned(), |offset| format!("up to {offset}"));
        violation!(scene, leader, Check::R6 => shape,
            "committed up to offset {to}, but the in-sync {name} fetched {fetched} in this epoch and ends at {end}");
    }
    if let Some(successor) = leader.successor_without(epoch, to)
        && !successor.mirror.has_lost(to.plus(-1))
    {
        let name = successor.name(scene);
        violation!(scene, leader, Check::R6 => "a deposed leader moved the high watermark alone",
            "committed up to offset {to} as the deposed leader of epoch {epoch}, but the in-sync {name} lacks that");
    }
}

/// R2: a replica restarts with the high watermark that it checkpointed: no higher than it ever was, and after a clean
/// shutdown no lower. Otherwise committed records cannot be read until the other replicas are back.
#[derive(Default)]
pub(crate) struct Checkpoints(PerReplica<Checkpoint>);

/// The bounds on a checkpoint, until the replica has its first role.
#[derive(Default)]
struct Checkpoint {
    least: Offset,
    most: Option<Offset>,
}

impl Rule for Checkpoints {
    const EVIDENCE: Tier = Tier::Brokers;

    fn restarted(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, before: &Restart<'_>) {
        let checkpoint = self.0.of(replica);
        let could_write = |from, until| scene.nodes.could_write(replica.node, from, until);
        // The last checkpoint is written just before the process ends, unless its disk is slow.
        let written = SimTime(before.ended.0.saturating_sub(slack::TICK.as_nanos() as u64));
        let last_moment = SimTime(before.ended.0.saturating_sub(1));
        checkpoint.least = match before.was_stopped && !replica.has_new_folder && could_write(written, last_moment) {
            true => before.history.at(written).min(before.high_watermark),
            false => Offset::ZERO,
        };
        // After a truncation or recovery the checkpoint is too high for a moment.
        let corrected = before.lowered + slack::TIMER;
        let had_time =
            corrected < before.ended && before.epoch != LeaderEpoch::NONE && could_write(before.lowered, corrected);
        checkpoint.most = checkpoint.most.max(Some(before.high_watermark)).filter(|_| had_time);
    }

    #[inline]
    fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &Watermark<'_>) {
        let to = replica.high_watermark;
        // Unless a truncation lowered it, the old value was committed all the same.
        if to < change.before && (to < replica.mirror.end() || replica.lowered < scene.at.time) {
            let checkpoint = self.0.of(replica);
            checkpoint.most = checkpoint.most.max(Some(change.before));
        }
    }

    fn role_changed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let (checkpoint, loaded) = (self.0.of(replica), replica.high_watermark);
        let most = checkpoint.most.take_if(|_| change.epoch_before == LeaderEpoch::NONE);
        let least = take(&mut checkpoint.least).min(replica.mirror.end());
        let (shape, had) = match most {
            Some(most) if loaded > most.max(replica.mirror.start) => {
                ("a replica restarted with too high a high watermark", most)
            }
            _ if loaded < least => ("a replica lost its high watermark in a clean shutdown", least),
            _ => return,
        };
        violation!(scene, replica, Check::R2 => shape,
            "restarted with high watermark {loaded}, but had {had} when it stopped");
    }
}
