//! Rules about which replicas may lead and be in the ISR. They use the committed metadata and the logs, not the
//! leader's view.

use broker_core::trace::{BrokerChanged, MetadataApplied};
use broker_core::types::{NodeId, TopicPartition};

use crate::model::{
    Context, ControllerState, Election, Model, Partition, Proposal, Registration, ReplicaRef, StateChange, count_below,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Weakness};

/// R8: the controller commits only valid partition states.
#[derive(Default)]
pub(crate) struct PartitionStates;

impl Rule for PartitionStates {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn partition_changed(&mut self, ctx: &mut Context<'_>, model: &Model, change: &StateChange<'_>) {
        let &StateChange {
            partition,
            event,
            state,
            before,
        } = change;
        let (count, config) = (event.replicas.len(), &model.config);
        let (topic, key, configured) = if partition.is_transaction_log {
            (
                "__transaction_state",
                "transaction.state.log",
                config.transaction_state_log_replication_factor,
            )
        } else if partition.is_share_log {
            (
                "__share_group_state",
                "share.coordinator.state.topic",
                config.share_coordinator_state_topic_replication_factor,
            )
        } else {
            (
                "the offsets topic",
                "offsets.topic",
                config.offsets_topic_replication_factor,
            )
        };
        if before.is_none() && partition.is_internal && count < usize::from(configured) {
            violation!(ctx, partition, Check::R8 => &format!("{topic} was created with too few replicas"),
                "the replication factor is {count}, but {key}.replication.factor={configured}");
        }
        let isr_before = before.map(|before| before.isr).unwrap_or_default();
        let is_fenced = |slot: usize| model.is_fenced(partition.replicas[slot].node);
        let elected = state
            .leader
            .filter(|_| before.is_some_and(|before| before.leader != state.leader));
        let is_unclean = elected
            .zip(before)
            .is_some_and(|(leader, before)| before.election_of(leader, state) == Election::Unclean);
        // Cancelling a reassignment may leave no replica in sync. The controller then elects the first replica,
        // whatever its state.
        let is_cancelled = before
            .is_some_and(|before| before.is_cancelled_by(state) && isr_before.without(before.adding).len() == 0)
            && partition.guarantee.may_elect_unclean;
        let category = if state.isr.len() as usize != event.isr.len() || state.isr.len() == 0 && !partition.has_elr {
            "an ISR is empty, or names a replica twice"
        } else if state.isr.without(state.replicas).len() > 0 {
            "an in-sync replica is not a replica of the partition"
        } else if state.leader.is_some_and(|leader| !state.isr.contains(leader)) {
            "the leader is not in sync"
        } else if is_unclean && !partition.guarantee.may_elect_unclean {
            "a leader was elected from outside the ISR"
        } else if is_unclean && isr_before.len() > 1 && !is_cancelled {
            "a leader was elected from outside the ISR although another was in sync"
        } else if elected.is_some_and(is_fenced) {
            "a fenced broker was elected"
        } else if state.isr.without(isr_before).iter().any(is_fenced) && !is_cancelled {
            "a fenced broker joined an ISR"
        } else if let Some(category) = before.and_then(|before| wrong_elr(ctx, model, change, before)) {
            category
        } else {
            return;
        };
        let leader = event.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let (replicas, isr) = (partition.names(state.replicas), partition.members(state));
        let before = before.map_or("[]".to_owned(), |before| partition.members(before));
        let offset = event.offset;
        violation!(ctx, partition, Check::R8 => category,
            "metadata offset {offset} set leader {leader}, replicas [{replicas}] and ISR {isr} (was {before})");
    }
}

/// Describes what is wrong with the ELR, if anything. The ELR must hold exactly the replicas that left an ISR below its
/// minimum and have not restarted uncleanly (KIP-966).
fn wrong_elr(
    ctx: &Context<'_>,
    model: &Model,
    change: &StateChange<'_>,
    before: &ControllerState,
) -> Option<&'static str> {
    let (partition, state) = (change.partition, change.state);
    let left = before.isr.with(before.elr).without(state.isr);
    // The controller caps the minimum at the replication factor that partition 0 had before the change.
    let first = model
        .find(TopicPartition::new(partition.id.topic, 0))
        .unwrap_or(partition);
    let minimum = first.effective_min_isr().min(partition.guarantee.min_insync_replicas);
    let is_below_minimum = partition.has_elr && state.isr.len() < minimum;
    // While the minimum is changing, `minimum` is the lower of the old and new values.
    let is_changing = partition.guarantee.since > ctx.at.time
        || first.moves.has_moved && minimum < partition.guarantee.min_insync_replicas;
    // An election may leave replicas in the ELR even though the new leader alone meets a minimum of 1.
    let is_election = state.leader_epoch != before.leader_epoch;
    let may_be_cleared = is_election && partition.guarantee.may_elect_unclean;
    let has_registered = |slot: usize| {
        let registration = model.brokers.get(&partition.replicas[slot].node);
        registration.is_some_and(|registration| registration.since.time == ctx.at.time)
    };
    if state.elr.without(left).len() > 0 {
        Some("a replica became eligible that was not in sync")
    } else if state.elr.len() > 0 && !is_below_minimum && !is_changing && !is_election {
        Some("replicas stayed eligible although the ISR has reached its minimum")
    } else if is_below_minimum && !may_be_cleared && !left.without(state.elr).iter().all(has_registered) {
        Some("a replica with every committed record is not eligible")
    } else {
        None
    }
}

/// R8, L2: the metadata batch that fences a broker removes it from leaderships and ISRs. The batch that unfences it
/// makes it leader of the partitions that were waiting for it.
#[derive(Default)]
pub(crate) struct FencingEffects {
    /// The brokers whose registration changed in the batch that is being applied.
    changed: Vec<NodeId>,
}

impl Rule for FencingEffects {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn broker_changed(&mut self, _: &mut Context<'_>, _: &Model, event: &BrokerChanged, _: Option<Registration>) {
        self.changed.push(event.broker);
    }

    fn metadata_applied(&mut self, ctx: &mut Context<'_>, model: &Model, _: &MetadataApplied) {
        for broker in self.changed.drain(..) {
            for partition in model.partitions.iter().filter(|partition| partition.deleted.is_none()) {
                check_broker(ctx, partition, broker, model.is_fenced(broker));
            }
        }
    }
}

fn check_broker(ctx: &mut Context<'_>, partition: &Partition, broker: NodeId, is_fenced: bool) {
    let (Some(state), Some(slot)) = (&partition.state, partition.slot_of(broker)) else {
        return;
    };
    let eligible = if partition.guarantee.unclean_leader_election_enable {
        state.replicas
    } else {
        state.electable()
    };
    let is_leaderless = state.leader.is_none() && state.since.step < ctx.at.step;
    let (check, category) = match is_fenced {
        true if state.leader == Some(slot) => (Check::R8, "a fenced broker still leads"),
        true if state.isr.contains(slot) && (partition.has_elr || state.isr.len() > 1) => {
            (Check::R8, "a fenced broker was not removed from the ISR")
        }
        false if is_leaderless && eligible.contains(slot) => {
            (Check::L2, "a partition has no leader although one could lead")
        }
        _ => return,
    };
    partition
        .replica(slot)
        .violation(ctx, check, category, || match is_fenced {
            true => format!("was fenced, but is still in the ISR [{}]", partition.names(state.isr)),
            false => "was unfenced, but not elected leader".to_owned(),
        });
}

/// R5, R7: an ISR grows only on its leader's proposal, by replicas that have caught up in their current broker epoch.
#[derive(Default)]
pub(crate) struct IsrExpansion;

impl Rule for IsrExpansion {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn isr_proposed(
        &mut self,
        ctx: &mut Context<'_>,
        leader: ReplicaRef<'_>,
        new: Proposal,
        pending: Option<Proposal>,
    ) {
        if pending.is_some_and(|pending| pending.partition_epoch == new.partition_epoch && pending.isr != new.isr) {
            violation!(ctx, leader, Check::R5 => "a leader proposed an ISR while another proposal was pending",
                "proposed two ISRs for partition epoch {}", new.partition_epoch);
        }
        // Skip a deposed leader, whose followers may have truncated their logs since they fetched from it.
        let is_current = leader.epoch >= leader.partition.newest_epoch();
        let Some(leading) = leader.leading.as_ref().filter(|_| is_current) else {
            return;
        };
        let needed = leading.start.max(leader.high_watermark);
        let count = count_below(leader.replica_log.batches(), needed);
        let is_behind = |follower: &ReplicaRef<'_>| {
            let has_crashed = !follower.is_live(ctx) || follower.replica_log.lost.is_some();
            leading
                .fetched_by(follower.slot)
                .is_none_or(|fetched| fetched.end < needed)
                || !has_crashed && !follower.replica_log.shares(leader.replica_log.batches(), count)
        };
        if let Some(follower) = new
            .isr
            .without(leading.isr)
            .iter()
            .map(|slot| leader.peer(slot))
            .find(is_behind)
        {
            let (name, end) = (follower.name(ctx), follower.replica_log.end());
            violation!(ctx, leader, Check::R7 => "a leader proposed to add a replica before it had caught up",
                "proposed to add {name} to the ISR, whose log ends at {end} and must match up to {needed}");
        }
    }

    fn partition_changed(&mut self, ctx: &mut Context<'_>, model: &Model, change: &StateChange<'_>) {
        let (partition, state, joined) = (change.partition, change.state, change.expansion());
        // Skip a leader that has restarted since it proposed this ISR, because it has forgotten the proposal.
        let Some(before) = change.before else { return };
        let leader = before.leader.map(|leader| partition.replica(leader));
        let Some(leading) = leader.and_then(|leader| leader.leading_in(before.leader_epoch)) else {
            return;
        };
        let dropped = before.replicas.without(state.replicas);
        let is_this_change = |proposal: &Proposal| {
            (proposal.partition_epoch, proposal.isr.without(dropped)) == (before.partition_epoch, state.isr)
        };
        // The controller only accepts a previously rejected proposal if the replica was unfenced in between.
        let late = joined.iter().find_map(|slot| {
            let dropped = partition.dropped_expansions.of(slot)?;
            (model.brokers.get(&partition.replicas[slot].node)?.changed > dropped.proposed_at).then_some(dropped)
        });
        let proposed_at = leading
            .proposal
            .filter(is_this_change)
            .map(|proposal| proposal.at)
            .or(late.map(|late| late.proposed_at));
        let has_restarted = |slot: &usize| {
            let known = leading.fetched_by(*slot).and_then(|fetched| fetched.broker_epoch);
            let registration = model.brokers.get(&partition.replicas[*slot].node);
            registration.is_some_and(|current| known != Some(current.epoch) || proposed_at < Some(current.since))
        };
        let has_lost = |slot: &usize| {
            let loss = partition.losses.iter().rfind(|loss| loss.slot == *slot);
            loss.is_some_and(|loss| Some(loss.at) < proposed_at)
                && !partition.holds_all(*slot)
                && partition.is_live(*slot, ctx.nodes)
        };
        let (slot, category) = if let Some(slot) = joined.iter().find(|_| proposed_at.is_none()) {
            (slot, "an ISR grew without a proposal based on its previous state")
        } else if let Some(slot) = joined.iter().find(has_restarted) {
            (slot, "a broker joined an ISR with a stale broker epoch")
        } else if let Some(late) = late {
            let category = "an ISR grew by a proposal that its leader had dropped";
            return ctx.finding(
                Check::R7,
                Weakness::LateIsrExpansion.into(),
                category,
                &partition.notes,
                || {
                    let (label, isr, dropped) = (&partition.label, partition.names(state.isr), late.dropped_at.time);
                    format!("{label}: the controller committed ISR [{isr}], which the leader had dropped at {dropped}")
                },
            );
        } else if let Some(slot) = joined.iter().find(has_lost) {
            (slot, "a replica joined an ISR without records that it had lost")
        } else {
            return;
        };
        let isr = partition.names(before.isr);
        partition
            .replica(slot)
            .violation(ctx, Check::R7, category, || format!("joined the ISR [{isr}]"));
    }
}
