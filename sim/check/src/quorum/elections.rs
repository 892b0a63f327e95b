//! The safety of the quorum's elections.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, QuorumRole, VoteGranted, VoteRecovered, VoteStored};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use crate::model::{Model, Quorum, QuorumRoleChange, Scene, Voter};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// Q1, Q6, Q11: epochs never decrease, a voter casts one durable vote per epoch and none for a shorter log, and the one
/// leader of an epoch has a majority of the votes.
#[derive(Default)]
pub(crate) struct Elections {
    /// The candidate of each voter in each epoch, and the run of its process in which it last gave that vote.
    votes: SortedMap<(NodeId, LeaderEpoch), (NodeId, usize)>,
}

impl Rule for Elections {
    const EVIDENCE: Tier = Tier::Brokers;

    fn quorum_role_changed(&mut self, scene: &mut Scene<'_>, quorum: &Quorum, change: &QuorumRoleChange<'_>) {
        let (role, epoch, before, nodes) = (change.fact.role, change.fact.epoch, change.epoch_before, scene.nodes);
        if epoch < before {
            violation!(scene, quorum, Check::Q6 => "a node's quorum epoch decreased",
                "became {role:?} in epoch {epoch} after epoch {before}");
        }
        let leads = (role == QuorumRole::Leader).then_some(scene.node);
        let Some(leader) = leads.or(change.fact.leader) else {
            return;
        };
        let first = quorum.leaders[&epoch];
        if first != leader {
            scene.violation_by(
                leader,
                Check::Q1,
                "two quorum leaders in one epoch",
                &quorum.notes,
                || format!("and {} were both leader in epoch {epoch}", nodes.named(first)),
            );
        }
        let votes = quorum.nodes.keys().filter(|voter| {
            self.votes
                .get(&(**voter, epoch))
                .is_some_and(|(candidate, _)| *candidate == leader)
        });
        let votes = votes.count();
        if leads.is_some() && !quorum.is_majority(votes) {
            violation!(scene, quorum, Check::Q1 => "a quorum leader was not elected by a majority",
                "became leader in epoch {epoch} with {votes} of {} votes", quorum.voters);
        }
    }

    fn vote_stored(&mut self, scene: &mut Scene<'_>, quorum: &Quorum, fact: &VoteStored, before: LeaderEpoch) {
        if fact.epoch < before {
            violation!(scene, quorum, Check::Q6 => "a durable epoch decreased",
                "stored epoch {} after epoch {before}", fact.epoch);
        }
        if let Some(candidate) = fact.voted_for {
            self.vote(scene, quorum, fact.epoch, candidate);
        }
    }

    fn fact(&mut self, scene: &mut Scene<'_>, model: &Model, event: &Event) {
        match event {
            Event::VoteGranted(fact) => self.granted(scene, &model.quorum, fact),
            Event::VoteRecovered(fact) => self.recovered(scene, &model.quorum, fact),
            _ => {}
        }
    }
}

impl Elections {
    fn vote(&mut self, scene: &mut Scene<'_>, quorum: &Quorum, epoch: LeaderEpoch, candidate: NodeId) {
        let life = scene.nodes.life(scene.node);
        let (first, given_in) = self.votes.entry((scene.node, epoch)).or_insert((candidate, life));
        if *first == candidate {
            *given_in = life;
        } else {
            let (first, second) = (scene.nodes.named(*first), scene.nodes.named(candidate));
            violation!(scene, quorum, Check::Q1 => "a voter voted twice in one epoch",
                "voted for both {first} and {second} in epoch {epoch}");
        }
    }

    fn granted(&mut self, scene: &mut Scene<'_>, quorum: &Quorum, &VoteGranted { epoch, candidate }: &VoteGranted) {
        let name = scene.nodes.named(candidate);
        if !self.votes.contains_key(&(scene.node, epoch)) {
            violation!(scene, quorum, Check::Q1 => "a vote was given before it was durable",
                "voted for {name} in epoch {epoch} without persisting the vote");
        }
        self.vote(scene, quorum, epoch, candidate);
        // The candidate's log is as it was when it asked, unless it has withdrawn or restarted.
        let is_unchanged = |of: &&Voter| {
            let stands = matches!(of.role, QuorumRole::Candidate | QuorumRole::Leader);
            stands && of.epoch == epoch && of.mirror.life == scene.nodes.life(candidate)
        };
        let own = log_end(&quorum.nodes[&scene.node]);
        let theirs = quorum.nodes.get(&candidate).filter(is_unchanged).map(log_end);
        if let Some(theirs) = theirs.filter(|theirs| *theirs < own) {
            let [own, theirs] = [own, theirs].map(|(epoch, end)| format!("offset {end} of epoch {epoch}"));
            violation!(scene, quorum, Check::Q11 => "a vote was given to a shorter log",
                "voted in epoch {epoch} for {name}, whose log ends at {theirs}, while its own ends at {own}");
        }
    }

    fn recovered(&self, scene: &mut Scene<'_>, quorum: &Quorum, &VoteRecovered { epoch, voted_for }: &VoteRecovered) {
        if let Some(&(candidate, life)) = self.votes.get(&(scene.node, epoch))
            && voted_for != Some(candidate)
            && !scene.nodes.has_new_disk_since(scene.node, life)
        {
            let candidate = scene.nodes.named(candidate);
            violation!(scene, quorum, Check::Q1 => "a voter has forgotten its vote",
                "restarted in epoch {epoch} without its vote for {candidate}");
        }
    }
}

/// The last epoch and the end offset of a log, by which voters compare logs.
fn log_end(voter: &Voter) -> (LeaderEpoch, Offset) {
    let last = voter.mirror.batches().last();
    last.map_or((LeaderEpoch::NONE, Offset::ZERO), |last| (last.epoch, last.next))
}
