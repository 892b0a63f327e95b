//! What majorities of the quorum really have and said: Q1, Q2, Q8 and Q11; and whether its leader gets on: L1, L3 and L11.

use core::time::Duration;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::trace::{QuorumRole, ReplicaRole, VoteGranted};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use crate::deadline::{Excuses, Who};
use crate::history::{At, SimTime};
use crate::model::mirror::{Batch, count_below, span};
use crate::model::nodes::Nodes;
use crate::model::witness::Notes;
use crate::model::{Model, Registration, Scene};
use crate::quorum::{LABEL, Quorum, Voter};
use crate::verdict::Check;

/// How long from one look at others to the next, and how many in a row must find the same.
const LOOK: Duration = Duration::from_secs(1);
const LOOKS: u32 = 3;
/// A broker that is to end waits a little longer than this for its controller.
const SHUTDOWN: Duration = Duration::from_secs(290);
/// How long the answer to a heartbeat may wait for a busy disk.
const BUSY: Duration = Duration::from_secs(5);

/// The epoch and the end of a log, by which voters compare.
fn length(batches: &[Batch]) -> (LeaderEpoch, Offset) {
    batches
        .last()
        .map_or((LeaderEpoch::NONE, Offset::ZERO), |last| (last.epoch, last.next))
}

impl Quorum {
    /// A voter gave its vote away. Q1: it is durable by then. Q11: its own log is not the longer one.
    pub fn vote_granted(&mut self, scene: &mut Scene<'_>, &VoteGranted { epoch, candidate }: &VoteGranted) {
        let node = scene.name();
        let voter = self.speaker(scene);
        let own = length(voter.mirror.batches());
        // A late answer may leave when a later epoch is stored already.
        let is_durable = self.votes.contains_key(&(scene.node, epoch));
        self.vote(scene, epoch, candidate);
        let shape = "a vote was given before it was durable";
        if !is_durable {
            scene.violation(Check::Q1, shape, &self.notes, || {
                format!(
                    "{node} voted for {} in epoch {epoch} without persisting the vote",
                    scene.nodes.named(candidate)
                )
            });
        }
        let Some(stands) = self.nodes.get(&candidate) else {
            return;
        };
        // Its log is as it was when it asked, unless it stands no more or has started again.
        let stands_still = stands.epoch == epoch
            && matches!(stands.role, QuorumRole::Candidate | QuorumRole::Leader)
            && stands.mirror.life == scene.nodes.life(candidate);
        let theirs = length(stands.mirror.batches());
        if stands_still && theirs < own {
            scene.violation(Check::Q11, "a vote was given to a shorter log", &self.notes, || {
                let candidate = scene.nodes.named(candidate);
                let ((own_epoch, own), (their_epoch, theirs)) = (own, theirs);
                format!("{node}, whose log of {LABEL} ends at {own} in epoch {own_epoch}, voted in epoch {epoch} for {candidate}, whose log ends at {theirs} in epoch {their_epoch}")
            });
        }
    }

    /// Whether a majority of the voters is awake, and one of them leads the others.
    /// Those that are hindered do not count.
    pub fn works(&self, nodes: &Nodes, hindered: &[NodeId]) -> bool {
        let awake = || {
            self.nodes
                .iter()
                .filter(|(node, voter)| {
                    !hindered.contains(node) && nodes.is_awake(**node) && voter.mirror.life == nodes.life(**node)
                })
                .map(|(_, voter)| voter)
        };
        awake().filter(|voter| voter.role == QuorumRole::Leader).any(|leader| {
            let followers = awake().filter(|voter| voter.role == QuorumRole::Follower && voter.epoch == leader.epoch);
            self.electorate.is_majority(followers.count() + 1)
        })
    }

    /// Q1: whoever leads was elected.
    pub fn check_elected(&mut self, scene: &mut Scene<'_>, epoch: LeaderEpoch) {
        let leader = scene.node;
        let votes = self
            .nodes
            .keys()
            .filter(|voter| self.votes.get(&(**voter, epoch)) == Some(&leader));
        let votes = votes.count();
        if !self.electorate.is_majority(votes) {
            scene.violation(
                Check::Q1,
                "a quorum leader was not elected by a majority",
                &self.notes,
                || {
                    let voters = self.electorate.voters;
                    format!(
                        "{} leads the quorum in epoch {epoch} with {votes} of {voters} votes",
                        scene.nodes.named(leader)
                    )
                },
            );
        }
    }

    /// L11: whoever still hears the leader promises nobody a vote (KIP-996), so nobody stands whom only those could elect.
    pub fn check_disturbance(&self, scene: &mut Scene<'_>) {
        let Some(asker) = self.nodes.get(&scene.node) else {
            return;
        };
        let in_epoch = |role: QuorumRole| {
            let voters = self.nodes.values();
            voters.filter(move |voter| voter.role == role && voter.epoch == asker.epoch)
        };
        let followers = in_epoch(QuorumRole::Follower)
            .filter(|voter| voter.hears_leader.is_some_and(|since| since < asker.since))
            .count();
        let leaders = in_epoch(QuorumRole::Leader).count();
        let others = self.electorate.voters.saturating_sub(leaders + followers);
        if leaders == 0 || self.electorate.is_majority(others) {
            return;
        }
        let (node, epoch) = (scene.name(), asker.epoch);
        let shape = "an election began although a majority hears the quorum's leader";
        scene.violation(Check::L11, shape, &self.notes, || {
            format!(
                "{node} stands for election against the leader of epoch {epoch}, which {followers} other voters hear"
            )
        });
    }

    /// Q2: only the leader of an epoch adds entries to it, and only to its own log.
    pub fn check_author(&self, scene: &mut Scene<'_>, role: ReplicaRole, batch: &RecordBatch) {
        let Some(voter) = self.nodes.get(&scene.node) else {
            return;
        };
        let leads = voter.role == QuorumRole::Leader;
        let is_own = batch.leader_epoch() == voter.epoch;
        let shape = match role {
            ReplicaRole::Leader if !leads || !is_own => "a node wrote to the metadata log without leading the quorum",
            ReplicaRole::Follower if leads => "a quorum leader copied entries",
            _ => return,
        };
        let node = scene.name();
        scene.violation(Check::Q2, shape, &self.notes, || {
            let (role, epoch) = (voter.role, voter.epoch);
            format!("{node}, {role:?} in epoch {epoch}, appended {} to {LABEL}", span(batch))
        });
    }

    /// Q8: what a leader takes for committed is flushed at a majority.
    pub fn check_held(&self, scene: &mut Scene<'_>, to: Offset) {
        let log = self.nodes[&scene.node].mirror.batches();
        let count = count_below(log, to);
        let holds = |voter: &&Voter| {
            voter.role != QuorumRole::Observer && voter.mirror.flushed >= to && voter.mirror.shares(log, count)
        };
        let held = self.nodes.values().filter(holds).count();
        if !self.electorate.is_majority(held) {
            let (node, voters) = (scene.name(), self.electorate.voters);
            let shape = "metadata was committed that no majority has flushed";
            scene.violation(Check::Q8, shape, &self.notes, || {
                format!("{node} moved the high watermark of {LABEL} to {to}, but only {held} of {voters} voters have flushed all below")
            });
        }
    }

    /// The quorum's leader gets on. By now a leader that it has replaced must have resigned (L1), and a broker that is gone
    /// must be fenced, and one that works must not (L3). `heard` is when each broker's last heartbeat arrived, which may
    /// be after its death.
    pub fn look_at_others(
        &mut self,
        scene: &mut Scene<'_>,
        brokers: &SortedMap<NodeId, Registration>,
        heard: &SortedMap<NodeId, SimTime>,
    ) {
        if scene.at.time < self.electorate.next_look {
            return;
        }
        self.electorate.next_look = SimTime(scene.at.time.0 + LOOK.as_nanos() as u64);
        let leader = &self.nodes[&scene.node];
        if leader.role != QuorumRole::Leader {
            return;
        }
        let is_over = |node: NodeId, since: SimTime, patience: Duration| {
            scene.nodes.clocks.elapsed(node, since.max(leader.since), scene.at.time) > patience + LOOK
        };
        let deposed = self.nodes.iter().find(|(node, voter)| {
            voter.role == QuorumRole::Leader
                && voter.epoch < leader.epoch
                && voter.mirror.life == scene.nodes.life(**node)
                && scene.nodes.is_awake(**node)
                && is_over(**node, voter.since, self.electorate.check_quorum)
        });
        let deposed = deposed.map(|(node, _)| *node);
        let mut down = scene.nodes.down();
        // A controller that was paused reads heartbeats late.
        let was_awake = scene.undisturbed_for(Who::Node(scene.node), Excuses::Downtime) > Some(self.electorate.session);
        let silent = down.find(|node| {
            let is_unfenced = brokers.get(node).is_some_and(|broker| !broker.fenced);
            is_unfenced
                && was_awake
                && scene
                    .nodes
                    .down_since(*node)
                    .is_some_and(|since| is_over(scene.node, since.time, self.electorate.session))
                && heard
                    .get(node)
                    .is_none_or(|heard| is_over(scene.node, *heard, self.electorate.session))
        });
        let is_steady = scene
            .undisturbed_for(Who::Servers, Excuses::Impairment)
            .is_some_and(|steady| steady > self.electorate.session * 2);
        let mut fenced = brokers.iter().filter(|(_, broker)| is_steady && broker.fenced);
        let shut_out = fenced.find(|(broker, _)| scene.nodes.is_awake(**broker));
        let electorate = &mut self.electorate;
        electorate.shut_out = if shut_out.is_some() { electorate.shut_out + 1 } else { 0 };
        electorate.deposed = if deposed.is_some() { electorate.deposed + 1 } else { 0 };
        electorate.silent = if silent.is_some() { electorate.silent + 1 } else { 0 };
        let node = scene.name();
        let (has_deposed, has_silent) = (electorate.deposed == LOOKS, electorate.silent == LOOKS);
        let has_shut_out = electorate.shut_out == LOOKS;
        if let Some(deposed) = deposed.filter(|_| has_deposed) {
            scene.violation(
                Check::L1,
                "a replaced quorum leader does not resign",
                &self.notes,
                || {
                    let deposed = scene.nodes.named(deposed);
                    format!(
                        "{deposed} still leads the quorum in an earlier epoch than {node}, and hears from no majority"
                    )
                },
            );
        }
        if let Some(silent) = silent.filter(|_| has_silent) {
            scene.violation(Check::L3, "a broker that is gone is not fenced", &self.notes, || {
                let silent = scene.nodes.named(silent);
                format!("{silent} is down for longer than broker.session.timeout.ms, and {node} has not fenced it")
            });
        }
        if let Some((broker, _)) = shut_out.filter(|_| has_shut_out) {
            scene.violation(Check::L3, "a healthy broker stays fenced", &self.notes, || {
                let broker = scene.nodes.named(*broker);
                format!("{broker} runs and nothing keeps it from {node}, but it is still fenced")
            });
        }
    }
}

impl Model {
    /// A broker shuts down cleanly. L3: it waited until the controller had let it go, unless its patience ended before. D1: its
    /// logs are flushed. One that `is_starting` knows of nothing to hand over.
    pub fn check_shutdown(&self, scene: &mut Scene<'_>, is_starting: bool) {
        let registered = self.brokers.get(&scene.node);
        let counts =
            registered.is_some_and(|broker| !broker.fenced && broker.since > scene.nodes.started_at(scene.node));
        let has_waited = |since: At| Duration::from_nanos(scene.at.time.0 - since.time.0) > SHUTDOWN;
        let gave_up = scene
            .nodes
            .disturbances
            .faults(scene.at.time, scene.at.time)
            .any(|(began, ..)| has_waited(began));
        if counts && !gave_up && !is_starting && self.config.controlled_shutdown_enable {
            let (node, shape) = (scene.name(), "a broker that shut down cleanly is not fenced");
            scene.violation(Check::L3, shape, &Notes::default(), || {
                format!("{node} shut down cleanly, but the controller has not fenced it")
            });
        }
        if registered.is_none() || gave_up {
            return;
        }
        let partitions = self.partitions.iter().filter(|partition| partition.deleted.is_none());
        let mut unflushed = partitions.filter_map(|partition| {
            let is_own = |slot: &usize| partition.replicas[*slot].node == scene.node;
            let slot = (0..partition.replicas.len()).find(is_own)?;
            let log = &partition.replicas[slot].mirror;
            let is_behind = partition.is_live(slot, scene.nodes) && log.flushed < log.end();
            is_behind.then_some((partition, log))
        });
        let Some((partition, log)) = unflushed.next() else {
            return;
        };
        let (node, shape) = (scene.name(), "a broker shut down cleanly before its logs were flushed");
        scene.violation(Check::D1, shape, &partition.notes, || {
            let (label, flushed, end) = (&partition.label, log.flushed, log.end());
            format!("{node} shut down cleanly with {label} up to {end}, of which {flushed} is flushed")
        });
    }

    /// A broker was fenced in this registration. L3: while nothing disturbs anybody, nobody is silent.
    pub fn check_fenced(&self, scene: &mut Scene<'_>, broker: NodeId) {
        let calm = scene.undisturbed_for(Who::Servers, Excuses::AnyFault);
        let session = Duration::from_millis(self.config.broker_session_timeout_ms);
        // A process that takes long to start is silent meanwhile.
        let registration = self.brokers.get(&broker);
        let is_of_this_run =
            registration.is_some_and(|registration| registration.since > scene.nodes.started_at(broker));
        // The next heartbeat follows an interval after the answer to the last, which waits for a disk that may be busy.
        let interval = Duration::from_millis(self.config.broker_heartbeat_interval_ms);
        let has_time = session.saturating_sub(interval) >= BUSY;
        if is_of_this_run && has_time && calm.is_some_and(|calm| calm > session * 2) {
            scene.violation(
                Check::L3,
                "a broker was fenced without a reason",
                &Notes::default(),
                || format!("{} was fenced, but nothing had disturbed it", scene.nodes.named(broker)),
            );
        }
    }
}
