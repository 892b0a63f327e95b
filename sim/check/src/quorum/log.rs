//! The safety of the metadata log (Raft, section 5).

use broker_core::sorted::SortedMap;
use broker_core::trace::{MetadataApplied, QuorumRole, ReplicaRole};
use broker_core::types::{LeaderEpoch, Offset};
use sim_events::sparse::SparseVec;

use crate::model::{
    Append, Context, Model, Quorum, QuorumRoleChange, Truncation, Voter, Watermark, chain, count_below, span,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// Q2, Q3, R11: only the leader of an epoch appends in that epoch, logs that share an entry share all earlier entries,
/// and committed entries are never truncated.
#[derive(Default)]
pub(crate) struct LogMatching {
    /// The hash of the log up to each entry that any log has ever held, by epoch and offset.
    chains: SortedMap<LeaderEpoch, SparseVec<Option<u64>>>,
}

impl Rule for LogMatching {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn metadata_appended(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, append: &Append<'_>) {
        let (voter, batch) = (&quorum.nodes[&ctx.node], append.batch);
        let (role, epoch) = (voter.role, voter.epoch);
        let did = || format!("appended {} as {role:?} in epoch {epoch}", span(batch));
        match append.role {
            ReplicaRole::Leader if (role, epoch) != (QuorumRole::Leader, batch.leader_epoch()) => {
                let category = "a node wrote to the metadata log without leading the quorum";
                quorum.violation(ctx, Check::Q2, category, did);
            }
            ReplicaRole::Follower if role == QuorumRole::Leader => {
                quorum.violation(ctx, Check::Q2, "a quorum leader copied entries", did);
            }
            _ => {}
        }
        let offset = batch.base_offset().0 as usize;
        let chains = self.chains.entry(batch.leader_epoch());
        let first = chains
            .or_insert_with(|| SparseVec::starting_at(offset))
            .get_or_fill(offset, None);
        let chain = chain(voter.replica_log.batches());
        if *first.get_or_insert(chain) != chain {
            violation!(ctx, quorum, Check::Q3 => "logs differ below an entry that they share",
                "appended {}, but another node has a different log up to there", span(batch));
        }
    }

    fn metadata_truncated(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, truncation: &Truncation<'_>) {
        let (voter, last, event) = (&quorum.nodes[&ctx.node], quorum.committed.last(), truncation.event);
        // No commit relies on an observer, or on a voter that still follows a deposed leader.
        let is_relied_on =
            voter.role != QuorumRole::Observer && last.is_none_or(|last| last.epoch <= event.leader_epoch);
        let category = if voter.role == QuorumRole::Leader {
            "a quorum leader truncated its own log"
        } else if truncation.removed_committed && is_relied_on || event.to < voter.high_watermark {
            "committed metadata was truncated"
        } else if voter.replica_log.end() != event.to {
            "a log was truncated in the middle of a batch or beyond its end"
        } else {
            return;
        };
        let committed = last.map_or(Offset::ZERO, |last| last.next);
        quorum.violation(ctx, Check::R11, category, || truncation.describe(committed));
    }
}

/// Q3, Q4, Q7, Q8: an entry is committed once a majority has flushed it and an entry of the leader's epoch, and every later
/// leader has it.
#[derive(Default)]
pub(crate) struct MetadataCommits;

impl Rule for MetadataCommits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn quorum_role_changed(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, change: &QuorumRoleChange<'_>) {
        if let Some(missing) = change.missing {
            let nodes = ctx.nodes;
            let cause = quorum.wiped_voter(nodes).map_or(String::new(), |node| {
                let name = nodes.named(node);
                format!("; {name} votes although it has lost its disk, which only kraft.version=1 prevents")
            });
            violation!(ctx, quorum, Check::Q4 => "a quorum leader lacks committed metadata",
                "became leader in epoch {} without the committed offset {missing}{cause}", change.event.epoch);
        }
    }

    fn metadata_high_watermark(&mut self, ctx: &mut Context<'_>, model: &Model, change: &Watermark<'_>) {
        let (quorum, epoch, before, to) = (&model.quorum, change.event.leader_epoch, change.before, change.event.to);
        if change.event.role == ReplicaRole::Follower || to == before {
            return;
        }
        let log = quorum.nodes[&ctx.node].replica_log.batches();
        let count = count_below(log, to);
        let moved = || format!("moved the high watermark from {before} to {to} as the leader of epoch {epoch}");
        let has_flushed = |voter: &&Voter| {
            voter.role != QuorumRole::Observer
                && voter.replica_log.flushed >= to
                && voter.replica_log.shares(log, count)
        };
        let flushed = quorum.nodes.values().filter(has_flushed).count();
        if !quorum.is_majority(flushed) {
            violation!(ctx, quorum, Check::Q8 => "metadata was committed that no majority has flushed",
                "{}, but only {flushed} of {} voters had flushed up to there", moved(), quorum.voters);
        }
        if to < before {
            quorum.violation(ctx, Check::Q7, "the quorum leader's high watermark decreased", moved);
        } else if log[..count].last().is_none_or(|last| last.epoch != epoch) {
            violation!(ctx, quorum, Check::Q7 =>
                "the quorum's high watermark moved without an entry of the leader's epoch",
                "{}, over no entry of that epoch", moved());
        }
        check_committed(ctx, quorum, to);
    }

    fn metadata_applied(&mut self, ctx: &mut Context<'_>, model: &Model, event: &MetadataApplied) {
        check_committed(ctx, &model.quorum, event.end);
    }
}

/// Checks that the current node's log below `to`, which it treats as committed, matches what the quorum committed.
fn check_committed(ctx: &mut Context<'_>, quorum: &Quorum, to: Offset) {
    let (log, committed) = (&quorum.nodes[&ctx.node].replica_log, &quorum.committed);
    if !log.shares(committed, count_below(committed, to)) {
        violation!(ctx, quorum, Check::Q3 => "an applied entry is not the committed one",
            "committed entries below offset {to} that differ from the quorum's");
    }
}

/// Q5: all nodes reach the same state from the same metadata.
#[derive(Default)]
pub(crate) struct StateMachines {
    /// The digest of the state at each offset, as first reported.
    digests: SortedMap<Offset, u64>,
}

impl Rule for StateMachines {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn metadata_applied(&mut self, ctx: &mut Context<'_>, model: &Model, event: &MetadataApplied) {
        let &MetadataApplied { end, digest } = event;
        let first = *self.digests.entry(end).or_insert(digest);
        if first != digest {
            let category = "two nodes applied the same metadata to different states";
            model.quorum.violation(ctx, Check::Q5, category, || {
                format!("has state digest {digest:016x} at offset {end}, but another node has {first:016x}")
            });
        }
    }

    fn metadata_diverged(&mut self, ctx: &mut Context<'_>, quorum: &Quorum, offset: Offset) {
        violation!(ctx, quorum, Check::Q5 => "two nodes applied different metadata at one offset",
            "applied a different record at offset {offset} than another node");
    }
}
