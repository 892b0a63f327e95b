//! A reassignment neither drops a replica too early nor leaves a stray one behind (KIP-455).

use broker_core::config::millis;
use broker_core::trace::Event;

use crate::Finish;
use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::kafka::Change;
use crate::model::{Context, ControllerState, Model, ReplicaRef, ReplicaSet, StateChange};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// R16: replicas are dropped only by a cancellation or once the target replicas are in sync, and then without delay.
///
/// L4 checks that the added replicas catch up and join the ISR, as it does for any replica.
#[derive(Default)]
pub(crate) struct Reassignments;

impl Rule for Reassignments {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        // Kafka sorts both lists. Admin clients see that order, and removed replicas are elected in it.
        if let Event::PartitionReassigning(payload) = event
            && !(payload.reassignment.adding.is_sorted() && payload.reassignment.removing.is_sorted())
            && let Some(partition) = model.find(payload.partition)
        {
            violation!(ctx, partition, Check::R16 => "a reassignment lists its replicas out of order",
                "metadata offset {} has added or removed replicas that are not sorted by id", payload.offset);
        }
    }

    fn partition_changed(&mut self, ctx: &mut Context<'_>, model: &Model, change: &StateChange<'_>) {
        let (partition, state) = (change.partition, change.state);
        let Some(before) = change.before else { return };
        let has_dropped = before.replicas.without(state.replicas).len() > 0;
        let target = state.replicas.without(state.removing);
        let awaited = if Change::MovesAwaitAddedReplicas.applies(&model.config) {
            awaited_replicas(before, state)
        } else {
            target
        };
        let completes = |isr: ReplicaSet| {
            let synced = isr.without(state.removing);
            synced.len() > 0 && awaited.without(synced).len() == 0
        };
        let is_in_sync = completes(state.isr);
        let has_ended = has_dropped || before.is_reassigning() && !state.is_reassigning();
        // Kafka checks the ISR before it elects, so electing a leader from outside the ISR does not complete the
        // reassignment.
        let has_new_member = state.leader != before.leader && state.isr.without(before.isr).len() > 0;
        // Since Kafka checks first, the ISR from before an unclean election can complete the reassignment.
        let was_in_sync = has_new_member && before.leader.is_none() && completes(before.isr);
        // Without an ELR, the last member stays in the recorded ISR when it is fenced, but does not count.
        let has_lost_last_member = before.leader.is_some() && state.leader.is_none();
        let category = if has_ended && !is_in_sync && !was_in_sync && !before.is_cancelled_by(state) {
            "a reassignment completed before its target was in sync"
        } else if has_dropped && state.leader_epoch == before.leader_epoch {
            "a replica was dropped without a new leader epoch"
        } else if state.is_reassigning() && is_in_sync && !has_new_member && !has_lost_last_member {
            "a reassignment goes on although its target is in sync"
        } else if !before.is_reassigning() && state.adding != state.replicas.without(before.replicas) {
            "a reassignment does not list the replicas that it adds"
        } else {
            return;
        };
        let offset = change.event.offset;
        let replicas = partition.names(state.replicas);
        let isr = partition.members(state);
        violation!(ctx, partition, Check::R16 => category,
            "metadata offset {offset} set replicas [{replicas}] and ISR {isr} (was [{}] and {})",
            partition.names(before.replicas), partition.members(before));
    }
}

/// The replicas that Kafka 4.4 waits for before completing the reassignment that is in progress in `state`, or that
/// ends with it.
fn awaited_replicas(before: &ControllerState, state: &ControllerState) -> ReplicaSet {
    // A reassignment that replaces another inherits its list of added replicas, unless it adds a replica itself.
    let (adding, removing) = if state.is_reassigning() {
        (state.adding, state.removing)
    } else {
        (
            before.adding.with(state.replicas.without(before.replicas)),
            before.replicas.without(state.replicas),
        )
    };
    if adding.len() < removing.len() {
        adding.with(state.replicas.without(removing))
    } else {
        adding
    }
}

/// stray-replica: a broker stops and deletes the replicas that were reassigned away from it, and no others.
#[derive(Default)]
pub(crate) struct RemovedReplicas;

impl Rule for RemovedReplicas {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn replica_removed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>) {
        // A lagging broker may apply a removal that a later reassignment has undone. That is not reported here, since
        // its replica cannot be back in the ISR yet.
        if replica.is_in_sync() {
            violation!(ctx, replica, Check::StrayReplica => "a broker deleted an in-sync replica",
                "deleted its log, although it is in the ISR");
        }
    }

    fn finish(&mut self, ctx: &mut Context<'_>, model: &Model, end: &Finish<'_>) {
        // A follower learns of the change with its next metadata fetch.
        let budget = millis(model.config.replica_fetch_wait_max_ms) + slack::PROGRESS;
        for partition in model.partitions.iter().filter(|partition| partition.deleted.is_none()) {
            for replica in (0..partition.replicas.len()).map(|slot| partition.replica(slot)) {
                let (node, Some(since)) = (replica.node, replica.unassigned) else {
                    continue;
                };
                let registered = model.brokers.get(&node).map(|broker| broker.since);
                let knows = registered.is_some_and(|registered| registered > ctx.nodes.started_at(node))
                    && ctx.nodes.is_awake(node)
                    && !model.wire.applied.is_behind(ctx, node);
                let since = since.max(registered.unwrap_or_default().time);
                if !knows || !ctx.is_overdue(Deadline::new(Scope::Servers, Excuses::Impairment, since, budget)) {
                    continue;
                }
                if replica.is_live(ctx) && replica.epoch.0 >= 0 {
                    violation!(ctx, replica, Check::StrayReplica => "a removed replica keeps running",
                        "still has its replica, although it has not been assigned since {since}");
                } else if end.logs.contains(&(node, partition.id)) {
                    violation!(ctx, replica, Check::StrayReplica => "the log of a removed replica stays on a disk",
                        "still has its files, although it has not been assigned since {since}");
                }
            }
        }
    }
}
