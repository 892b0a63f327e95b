//! The quorum keeps one leader, and the controller fences exactly the brokers that are gone.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::trace::{BrokerChanged, Event, QuorumRole};
use broker_core::types::NodeId;

use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::{Entry, Environment, SimTime, What};
use crate::model::{Model, Quorum, QuorumRoleChange, Registration, Scene, Watermark};
use crate::rule::{Rule, Tier, violation};
use crate::units::show_seconds;
use crate::verdict::Check;

/// The voters elect a leader within this time, if they can.
const ELECTIONS: Duration = Duration::from_secs(15);
/// A broker waits a little longer than this for a controlled shutdown.
const SHUTDOWN: Duration = Duration::from_secs(290);
/// How long the response to a heartbeat may wait for a busy disk.
const BUSY_DISK: Duration = Duration::from_secs(5);

/// L11: an election soon has a winner (Raft, section 5.2), who stays while a majority hears from it (KIP-996).
#[derive(Default)]
pub(crate) struct StableLeadership {
    /// Since when elections have had no winner.
    undecided: Option<SimTime>,
}

impl Rule for StableLeadership {
    const EVIDENCE: Tier = Tier::Brokers;

    fn before_fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        if matches!(event, Event::QuorumRoleChanged(fact) if fact.role == QuorumRole::Candidate) {
            check_pre_vote(scene, &model.quorum);
        }
    }

    fn quorum_role_changed(&mut self, scene: &mut Scene<'_>, quorum: &Quorum, change: &QuorumRoleChange<'_>) {
        let (role, epoch, now) = (change.fact.role, change.fact.epoch, scene.at.time);
        if role == QuorumRole::Candidate {
            let since = *self.undecided.get_or_insert(now);
            if scene.is_overdue(Deadline::new(Who::Servers, Excuses::Impairment, since, ELECTIONS).without_slack()) {
                self.undecided = Some(now);
                violation!(scene, quorum, Check::L11 => "elections of the quorum have no winner",
                    "became a candidate again after {} of elections without a winner", show_seconds(now.since(since)));
            }
        } else if role == QuorumRole::Leader {
            self.undecided = None;
            let stable = Deadline::recovery(Who::Servers, Excuses::ImpairmentExceptPartitions, ELECTIONS);
            if quorum.leaders.len() > 1 && scene.is_overdue(stable) {
                violation!(scene, quorum, Check::L11 => "the active controller changed without a fault",
                    "became leader in epoch {epoch}, although no fault began or ended for {}", show_seconds(ELECTIONS));
            }
        }
    }
}

/// A voter that hears from the leader grants no pre-vote, so a node becomes a candidate only if the others are a majority.
fn check_pre_vote(scene: &mut Scene<'_>, quorum: &Quorum) {
    let Some(candidate) = quorum.nodes.get(&scene.node) else {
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
        let shape = "an election began although a majority follows the quorum leader";
        violation!(scene, quorum, Check::L11 => shape,
            "became a candidate, although {followers} other voters fetch from the leader of epoch {epoch}");
    }
}

/// L1, L3: a deposed quorum leader resigns, and the controller fences a broker if and only if its session has expired.
///
/// The active controller is sampled at most once a tick, when it commits. A problem must last for three samples.
#[derive(Default)]
pub(crate) struct ControllerProgress {
    next_sample: SimTime,
    /// How many consecutive samples found each problem.
    streaks: [u32; 3],
}

impl Rule for ControllerProgress {
    const EVIDENCE: Tier = Tier::Brokers;

    fn metadata_high_watermark(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Watermark<'_>) {
        let (quorum, nodes, now, controller) = (&model.quorum, scene.nodes, scene.at.time, scene.node);
        if now < self.next_sample {
            return;
        }
        self.next_sample = now + slack::TICK;
        let leader = &quorum.nodes[&controller];
        let session = millis(model.config.broker_session_timeout_ms);
        if leader.role != QuorumRole::Leader {
            return;
        }
        let has_expired = |node: NodeId, since: SimTime, timeout: Duration| {
            scene.is_overdue(Deadline::timer(node, since.max(leader.since), timeout + slack::TICK).without_slack())
        };
        let deposed = quorum.running(nodes).find_map(|(node, voter)| {
            let is_deposed = voter.role == QuorumRole::Leader && voter.epoch < leader.epoch;
            (is_deposed && has_expired(node, voter.since, quorum.check_quorum)).then_some(node)
        });
        // A heartbeat may arrive after its broker's death.
        let gone = nodes.down().find(|node| {
            let heard = model.wire.heartbeats.heard.get(node).copied().unwrap_or_default();
            // The controller checks sessions eight times per timeout.
            let is_silent = |down: SimTime| has_expired(controller, down.max(heard), session + session / 8);
            let is_unfenced = model.brokers.get(node).is_some_and(|broker| !broker.fenced);
            is_unfenced && nodes.down_since(*node).is_some_and(|down| is_silent(down.time))
        });
        let is_steady = scene.is_overdue(Deadline::recovery(Who::Servers, Excuses::Impairment, session * 2));
        let mut brokers = model.brokers.keys().copied();
        let healthy = brokers.find(|node| is_steady && model.is_fenced(*node) && nodes.is_awake(*node));
        let problems = [
            (
                deposed,
                Check::L1,
                "a replaced quorum leader does not resign",
                "is still leader in an older epoch",
            ),
            (
                gone,
                Check::L3,
                "a broker that is gone is not fenced",
                "is not fenced, although its session expired",
            ),
            (
                healthy,
                Check::L3,
                "a healthy broker stays fenced",
                "is still fenced, although it is healthy",
            ),
        ];
        for (streak, (node, check, shape, is)) in self.streaks.iter_mut().zip(problems) {
            *streak = node.map_or(0, |_| *streak + 1);
            if let Some(node) = node.filter(|_| *streak == 3) {
                let text = || format!("{is}; the active controller is {}", nodes.named(controller));
                scene.violation_by(node, check, shape, &quorum.notes, text);
            }
        }
    }

    fn broker_changed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        fact: &BrokerChanged,
        was: Option<Registration>,
    ) {
        let session = millis(model.config.broker_session_timeout_ms);
        // The next heartbeat follows one interval after the response to the last.
        let margin = session.saturating_sub(millis(model.config.broker_heartbeat_interval_ms));
        // The registration of an earlier run expires while the broker starts.
        let started = scene.nodes.started_at(fact.broker);
        let was_active = was.is_some_and(|was| !was.fenced && was.epoch == fact.broker_epoch && was.since > started);
        let recovery = Deadline::recovery(Who::Servers, Excuses::AnyFault, session * 2);
        if fact.fenced && was_active && margin >= BUSY_DISK && scene.is_overdue(recovery) {
            let broker = scene.nodes.named(fact.broker);
            scene.finds(Check::L3, "a broker was fenced without a reason", || {
                format!("{broker} was fenced, although no fault was active")
            });
        }
    }
}

/// L1, L3, D1: before a clean shutdown a quorum leader resigns, and a broker is fenced and flushes its logs.
#[derive(Default)]
pub(crate) struct CleanShutdown;

impl Rule for CleanShutdown {
    const EVIDENCE: Tier = Tier::Brokers;

    fn before_entry(&mut self, scene: &mut Scene<'_>, model: &Model, entry: &Entry) {
        if matches!(entry.what, What::Environment(Environment::Ended)) {
            check_shutdown(scene, model);
        }
    }
}

fn check_shutdown(scene: &mut Scene<'_>, model: &Model) {
    let (quorum, nodes, node, now) = (&model.quorum, scene.nodes, scene.node, scene.at.time);
    if quorum
        .running(nodes)
        .any(|(id, voter)| id == node && voter.role == QuorumRole::Leader)
    {
        violation!(scene, quorum, Check::L1 => "a quorum leader shut down cleanly without resigning",
            "shut down without sending EndQuorumEpoch");
    }
    let was_cut_off = |time| scene.is_excused(Who::Servers, Excuses::Impairment, time, time);
    let gave_up = now > SimTime::after(SHUTDOWN) && was_cut_off(scene.ago(SHUTDOWN)) && was_cut_off(now);
    let Some(broker) = model.brokers.get(&node).filter(|_| !gave_up) else {
        return;
    };
    // A broker that is still starting has nothing to hand over.
    let is_active = !broker.fenced && broker.since > nodes.started_at(node) && !model.wire.heartbeats.is_starting(node);
    // As in Kafka, a delayed heartbeat from before the shutdown unfences the broker again.
    let overtaken = model.wire.heartbeats.overtaken.get(&broker.epoch);
    let is_unfenced_again = overtaken.is_some_and(|arrived| *arrived <= broker.changed.time);
    if is_active && !is_unfenced_again && model.config.controlled_shutdown_enable {
        let name = scene.name();
        scene.finds(Check::L3, "a broker that shut down cleanly is not fenced", || {
            format!("{name} shut down cleanly, but the controller has not fenced it")
        });
    }
    let partitions = model.partitions.iter().filter(|partition| partition.deleted.is_none());
    let mut replicas = partitions.flat_map(|partition| partition.live(nodes));
    if let Some(replica) = replicas.find(|of| of.node == node && of.mirror.flushed < of.mirror.end()) {
        let (flushed, end) = (replica.mirror.flushed, replica.mirror.end());
        violation!(scene, replica, Check::D1 => "a broker shut down cleanly before its logs were flushed",
            "shut down with log end offset {end}, but had flushed only up to {flushed}");
    }
}
