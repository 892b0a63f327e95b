//! Checks that a leader keeps its high watermark and its ISR up to date with its followers' progress. Both are computed
//! here from the logs and the fetches, independently of the core.

use broker_core::types::{Offset, PartitionEpoch};

use crate::model::{
    Append, Context, FollowerFetch, Model, PerReplica, Proposal, ReplicaRef, ReplicaSet, RoleChange, Watermark,
};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// stalled-high-watermark: a leader advances its high watermark in the same step in which it learns that it can.
#[derive(Default)]
pub(crate) struct PromptCommits {
    /// For each leader, the step in which its high watermark should have advanced, and the offset that it should reach.
    due: PerReplica<Option<(u64, Offset)>>,
}

impl Rule for PromptCommits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, _: &mut Context<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        *self.due.of(replica) = None;
    }

    #[inline]
    fn appended(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>, _: &Append<'_>) {
        self.check(ctx, replica);
    }

    #[inline]
    fn follower_fetched(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        self.check(ctx, leader);
        if fetch.is_current {
            self.expect(ctx, leader);
        }
    }

    fn flushed(&mut self, ctx: &mut Context<'_>, replica: ReplicaRef<'_>) {
        self.expect(ctx, replica);
    }

    /// A leader expands its ISR before it advances its high watermark, and then also waits for the new replica.
    fn isr_proposed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, _: Proposal, _: Option<Proposal>) {
        self.due.of(leader).take_if(|(step, _)| *step == ctx.at.step);
    }

    fn isr_settled(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, _: Option<(PartitionEpoch, ReplicaSet)>) {
        self.expect(ctx, leader);
    }

    fn metadata_high_watermark(&mut self, ctx: &mut Context<'_>, model: &Model, _: &Watermark<'_>) {
        for leader in model.active_leaders(ctx.node, ctx.nodes) {
            self.check(ctx, leader);
        }
    }
}

impl PromptCommits {
    fn expect(&mut self, ctx: &Context<'_>, leader: ReplicaRef<'_>) {
        if let Some(reach) = reach(ctx, leader).filter(|reach| *reach > leader.high_watermark) {
            self.due.of(leader).get_or_insert((ctx.at.step, reach)).1 = reach;
        }
    }

    /// Reports an advance that is overdue. Called when the leader is active, which shows that it has finished its
    /// earlier steps.
    #[inline]
    fn check(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>) {
        if leader.leading.is_some()
            && let Some((_, due)) = self.due.of(leader).take_if(|(step, _)| *step < ctx.at.step)
            && leader.high_watermark < due
        {
            report_stall(ctx, leader, due);
        }
    }
}

/// The offset that the high watermark can advance to: the lowest log end in the maximal ISR and the replicas about to
/// join it, according to their fetches. `None` while the high watermark must not move.
fn reach(ctx: &Context<'_>, leader: ReplicaRef<'_>) -> Option<Offset> {
    let (partition, log) = (leader.partition, &leader.replica_log);
    let leading = leader.leading.as_ref()?;
    let sufficient = partition.guarantee.highest_min_isr.min(leader.known_replicas(ctx.at));
    if leading.isr.len() < sufficient || log.offline {
        return None;
    }
    let mut lowest_end = if partition.guarantee.may_flush_each {
        log.flushed
    } else {
        log.end()
    };
    // Include replicas that a reassignment has dropped, since the leader may not know that yet.
    for slot in (0..partition.replicas.len()).filter(|slot| *slot != leader.slot) {
        let end = leading.fetched_by(slot).map(|fetched| fetched.end);
        if leading.maximal_isr.contains(slot) {
            lowest_end = lowest_end.min(end?);
        } else if let Some(end) = end.filter(|end| *end < lowest_end)
            && leader.lag_of(ctx, slot) <= Some(partition.lag_time_max)
        {
            lowest_end = end;
        }
    }
    Some(lowest_end)
}

fn report_stall(ctx: &mut Context<'_>, leader: ReplicaRef<'_>, reached: Offset) {
    violation!(ctx, leader, Check::StalledHighWatermark => "a leader's high watermark lags behind its ISR",
        "has high watermark {}, although its whole ISR has reached offset {reached}", leader.high_watermark);
}

/// L4: a leader removes a replica from the ISR only after `replica.lag.time.max.ms`.
#[derive(Default)]
pub(crate) struct IsrShrinking;

impl Rule for IsrShrinking {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn isr_proposed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, new: Proposal, _: Option<Proposal>) {
        let (Some(leading), max) = (&leader.leading, leader.partition.lag_time_max) else {
            return;
        };
        // A member of the epoch's first ISR counts as caught up when the epoch starts.
        let at_start = (leading.isr_since == leading.since).then_some(leading.since);
        for slot in leading.isr.without(new.isr).iter() {
            let name = leader.peer(slot).name(ctx);
            let caught_up = leading
                .fetched_by(slot)
                .and_then(|fetched| fetched.caught_up)
                .or(at_start);
            if let Some(at) = caught_up.filter(|at| ctx.is_early(leader.node, *at, max)) {
                violation!(ctx, leader, Check::L4 => "a leader proposed to remove a lagging replica too early",
                    "proposed to remove {name} from the ISR, which was caught up at {at}");
            }
        }
    }
}
