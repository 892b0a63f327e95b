//! The safety of the quorum's elections.

use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, QuorumRole, VoteGranted, VoteRecovered, VoteStored};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use crate::model::{Context, Model, Quorum, QuorumRoleChange, Voter};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// Q1, Q6, Q11: epochs never decrease, a voter casts one durable vote per epoch and none for a shorter log, and the one
/// leader of an epoch has a majority of the votes.
#[derive(Default)]
pub(crate) struct Elections {
    /// Keyed by voter and epoch: the candidate voted for, and the incarnation of the voter's process that last cast the
    /// vote.
    votes: SortedMap<(NodeId, LeaderEpoch), (NodeId, usize)>,
}

impl Rule for Elections {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn quorum_role_changed(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, change: &QuorumRoleChange<'_>) {
        let (role, epoch, before, nodes) = (change.event.role, change.event.epoch, change.epoch_before, ctx.nodes);
        if epoch < before {
            violation!(ctx, quorum, Check::Q6 => "a node's quorum epoch decreased",
                "became {role:?} in epoch {epoch} after epoch {before}");
        }
        let leads = (role == QuorumRole::Leader).then_some(ctx.node);
        let Some(leader) = leads.or(change.event.leader) else {
            return;
        };
        let first = quorum.leaders[&epoch];
        if first != leader {
            ctx.violation_by(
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
            violation!(ctx, quorum, Check::Q1 => "a quorum leader was not elected by a majority",
                "became leader in epoch {epoch} with {votes} of {} votes", quorum.voters);
        }
    }

    fn vote_stored(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, event: &VoteStored, before: LeaderEpoch) {
        if event.epoch < before {
            violation!(ctx, quorum, Check::Q6 => "a durable epoch decreased",
                "stored epoch {} after epoch {before}", event.epoch);
        }
        if let Some(candidate) = event.voted_for {
            self.vote(ctx, quorum, event.epoch, candidate);
        }
    }

    fn event(&mut self, ctx: &mut Context<'_>, model: &Model, event: &Event) {
        match event {
            Event::VoteGranted(event) => self.granted(ctx, &model.quorum, event),
            Event::VoteRecovered(event) => self.recovered(ctx, &model.quorum, event),
            _ => {}
        }
    }
}

impl Elections {
    fn vote(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, epoch: LeaderEpoch, candidate: NodeId) {
        let life = ctx.nodes.incarnation(ctx.node);
        let (first, given_in) = self.votes.entry((ctx.node, epoch)).or_insert((candidate, life));
        if *first == candidate {
            *given_in = life;
        } else {
            let (first, second) = (ctx.nodes.named(*first), ctx.nodes.named(candidate));
            violation!(ctx, quorum, Check::Q1 => "a voter voted twice in one epoch",
                "voted for both {first} and {second} in epoch {epoch}");
        }
    }

    fn granted(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, &VoteGranted { epoch, candidate }: &VoteGranted) {
        let name = ctx.nodes.named(candidate);
        if !self.votes.contains_key(&(ctx.node, epoch)) {
            violation!(ctx, quorum, Check::Q1 => "a vote was given before it was durable",
                "voted for {name} in epoch {epoch} without persisting the vote");
        }
        self.vote(ctx, quorum, epoch, candidate);
        // The candidate's log is unchanged since it requested the vote, unless it has withdrawn or restarted.
        let is_unchanged = |voter: &&Voter| {
            let stands = matches!(voter.role, QuorumRole::Candidate | QuorumRole::Leader);
            stands && voter.epoch == epoch && voter.replica_log.incarnation == ctx.nodes.incarnation(candidate)
        };
        let ours = log_end(&quorum.nodes[&ctx.node]);
        let theirs = quorum.nodes.get(&candidate).filter(is_unchanged).map(log_end);
        if let Some(theirs) = theirs.filter(|theirs| *theirs < ours) {
            let [ours, theirs] = [ours, theirs].map(|(epoch, end)| format!("offset {end} of epoch {epoch}"));
            violation!(ctx, quorum, Check::Q11 => "a vote was given to a shorter log",
                "voted in epoch {epoch} for {name}, whose log ends at {theirs}, while its own ends at {ours}");
        }
    }

    fn recovered(&self, ctx: &mut Context<'_>, quorum: &Quorum, &VoteRecovered { epoch, voted_for }: &VoteRecovered) {
        if let Some(&(candidate, life)) = self.votes.get(&(ctx.node, epoch))
            && voted_for != Some(candidate)
            && !ctx.nodes.has_new_disk_since(ctx.node, life)
        {
            let candidate = ctx.nodes.named(candidate);
            violation!(ctx, quorum, Check::Q1 => "a voter has forgotten its vote",
                "restarted in epoch {epoch} without its vote for {candidate}");
        }
    }
}

/// The last epoch and the end offset of a log, by which voters compare logs.
fn log_end(voter: &Voter) -> (LeaderEpoch, Offset) {
    let last = voter.replica_log.batches().last();
    last.map_or((LeaderEpoch::NONE, Offset::ZERO), |last| (last.epoch, last.next))
}
