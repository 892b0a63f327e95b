//! The quorum keeps one leader, and nodes hand over before they shut down.

use core::time::Duration;

use broker_core::trace::{Event, QuorumRole};
use broker_core::types::NodeId;
use sim_events::history::{Entry, Environment, SimTime, What};

use crate::deadline::{Deadline, Excuses, Scope, slack};
use crate::kafka::Change;
use crate::model::{Context, Model, Quorum, Watermark};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// A broker gives up on a controlled shutdown after a little longer than this.
const SHUTDOWN: Duration = Duration::from_secs(290);

/// L11: a leader keeps its leadership while a majority hears from it (KIP-996).
#[derive(Default)]
pub(crate) struct StableLeadership;

impl Rule for StableLeadership {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn before_event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        if matches!(event, Event::QuorumRoleChanged(event) if event.role == QuorumRole::Candidate)
            && Change::PreVotes.applies(&model.config)
        {
            check_pre_vote(ctx, &model.quorum);
        }
    }
}

/// A voter that hears from the leader grants no pre-vote, so a node may only become a candidate if the voters that do
/// not hear from it form a majority.
fn check_pre_vote(ctx: &mut Context<'_>, quorum: &Quorum) {
    let Some(candidate) = quorum.nodes.get(&ctx.node) else {
        return;
    };
    let with_role = |role| {
        quorum
            .nodes
            .values()
            .filter(move |of| (of.role, of.epoch) == (role, candidate.epoch))
    };
    let followers = with_role(QuorumRole::Follower).filter_map(|voter| voter.hears_leader);
    let followers = followers.filter(|since| *since < candidate.since).count();
    let leaders = with_role(QuorumRole::Leader).count();
    if leaders > 0 && !quorum.is_majority(quorum.voters.saturating_sub(leaders + followers)) {
        let epoch = candidate.epoch;
        let category = "an election began although a majority follows the quorum leader";
        violation!(ctx, quorum, Check::L11 => category,
            "became a candidate, although {followers} other voters fetch from the leader of epoch {epoch}");
    }
}

/// L1: a deposed quorum leader resigns.
///
/// The active controller is sampled at most once a tick, when it commits. A problem must last for three samples.
#[derive(Default)]
pub(crate) struct ControllerProgress {
    next_sample: SimTime,
    /// How many consecutive samples found a deposed leader.
    streak: u32,
}

impl Rule for ControllerProgress {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn metadata_high_watermark(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Watermark<'_>) {
        let (quorum, nodes, now, controller) = (&model.quorum, ctx.nodes, ctx.at.time, ctx.node);
        if now < self.next_sample {
            return;
        }
        self.next_sample = now + slack::TICK;
        let leader = &quorum.nodes[&controller];
        if leader.role != QuorumRole::Leader {
            return;
        }
        let has_expired = |node: NodeId, since: SimTime, timeout: Duration| {
            ctx.is_overdue(Deadline::timer(node, since.max(leader.since), timeout + slack::TICK).without_slack())
        };
        let deposed = quorum.running(nodes).find_map(|(node, voter)| {
            let is_deposed = voter.role == QuorumRole::Leader && voter.epoch < leader.epoch;
            (is_deposed && has_expired(node, voter.since, quorum.check_quorum)).then_some(node)
        });
        self.streak = deposed.map_or(0, |_| self.streak + 1);
        if let Some(node) = deposed.filter(|_| self.streak == 3) {
            violation!(ctx, nodes.named(node), Check::L1 => "a replaced quorum leader does not resign",
                "still acts as the quorum's leader, although another controller has led epoch {} since {}",
                leader.epoch, leader.since);
        }
    }
}

/// L1, L3, D1: before a clean shutdown a quorum leader resigns, and a broker is fenced and flushes its logs.
#[derive(Default)]
pub(crate) struct CleanShutdown;

impl Rule for CleanShutdown {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn before_entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        if matches!(entry.what, What::Environment(Environment::Ended)) {
            check_shutdown(ctx, model);
        }
    }
}

fn check_shutdown(ctx: &mut Context<'_>, model: &Model) {
    let (quorum, nodes, node, now) = (&model.quorum, ctx.nodes, ctx.node, ctx.at.time);
    if quorum
        .running(nodes)
        .any(|(id, voter)| id == node && voter.role == QuorumRole::Leader)
    {
        violation!(ctx, quorum, Check::L1 => "a quorum leader shut down cleanly without resigning",
            "shut down without sending EndQuorumEpoch");
    }
    let was_cut_off = |time| ctx.is_excused(Scope::Servers, Excuses::Impairment, time, time);
    let gave_up = now > SimTime::after(SHUTDOWN) && was_cut_off(ctx.ago(SHUTDOWN)) && was_cut_off(now);
    let Some(broker) = model.brokers.get(&node).filter(|_| !gave_up) else {
        return;
    };
    // A broker that is still starting has nothing to hand over.
    let is_active = !broker.fenced && broker.since > nodes.started_at(node) && !model.wire.heartbeats.is_starting(node);
    // As in Kafka, a delayed heartbeat from before the shutdown unfences the broker again.
    let overtaken = model.wire.heartbeats.overtaken.get(&broker.epoch);
    let is_unfenced_again = overtaken.is_some_and(|arrived| *arrived <= broker.changed.time);
    if is_active && !is_unfenced_again && model.config.controlled_shutdown_enable {
        violation!(ctx, ctx.name(), Check::L3 => "a broker that shut down cleanly is not fenced",
            "shut down cleanly, but the controller has not fenced it");
    }
    let partitions = model.partitions.iter().filter(|partition| partition.deleted.is_none());
    let mut replicas = partitions.flat_map(|partition| partition.live(nodes));
    if let Some(replica) = replicas.find(|of| of.node == node && of.replica_log.flushed < of.replica_log.end()) {
        let (flushed, end) = (replica.replica_log.flushed, replica.replica_log.end());
        violation!(ctx, replica, Check::D1 => "a broker shut down cleanly before its logs were flushed",
            "shut down with log end offset {end}, but had flushed only up to {flushed}");
    }
}
