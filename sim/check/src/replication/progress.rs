//! Whether a leader keeps up: its high watermark follows what the replicas have, and its ISR who is in sync. Both are
//! computed here from the logs and the fetches, independently of the core.

use broker_core::types::{Offset, PartitionEpoch};

use crate::model::{
    Append, FollowerFetch, Model, PerReplica, Proposal, ReplicaRef, ReplicaSet, RoleChange, Scene, Watermark,
};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// stalled-high-watermark: a leader advances its high watermark in the step in which it learns that it can.
#[derive(Default)]
pub(crate) struct PromptCommits {
    /// The step in which each leader's high watermark became due to rise, and the offset.
    due: PerReplica<Option<(u64, Offset)>>,
}

impl Rule for PromptCommits {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &RoleChange<'_>) {
        *self.due.of(replica) = None;
    }

    #[inline]
    fn appended(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Append<'_>) {
        self.check(scene, replica);
    }

    #[inline]
    fn follower_fetched(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        self.check(scene, leader);
        if fetch.is_current {
            self.expect(scene, leader);
        }
    }

    fn flushed(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>) {
        self.expect(scene, replica);
    }

    /// A leader expands its ISR before it advances its high watermark, and then also waits for the new replica.
    fn isr_proposed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, _: Proposal, _: Option<Proposal>) {
        self.due.of(leader).take_if(|(step, _)| *step == scene.at.step);
    }

    fn isr_settled(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, _: Option<(PartitionEpoch, ReplicaSet)>) {
        self.expect(scene, leader);
    }

    fn metadata_high_watermark(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Watermark<'_>) {
        for leader in model.active_leaders(scene.node, scene.nodes) {
            self.check(scene, leader);
        }
    }
}

impl PromptCommits {
    fn expect(&mut self, scene: &Scene<'_>, leader: ReplicaRef<'_>) {
        if let Some(reach) = reach(scene, leader).filter(|reach| *reach > leader.high_watermark) {
            self.due.of(leader).get_or_insert((scene.at.step, reach)).1 = reach;
        }
    }

    /// The leader is active, so it has finished its earlier steps.
    #[inline]
    fn check(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>) {
        if leader.leading.is_some()
            && let Some((_, due)) = self.due.of(leader).take_if(|(step, _)| *step < scene.at.step)
            && leader.high_watermark < due
        {
            report_stall(scene, leader, due);
        }
    }
}

/// The offset below which the maximal ISR and the replicas about to join it have everything, going by their fetches.
/// `None` while the high watermark must not move.
fn reach(scene: &Scene<'_>, leader: ReplicaRef<'_>) -> Option<Offset> {
    let (partition, log) = (leader.partition, &leader.mirror);
    let leading = leader.leading.as_ref()?;
    let sufficient = partition.promise.highest_min_isr.min(leader.known_replicas(scene.at));
    if leading.isr.len() < sufficient || log.offline {
        return None;
    }
    let mut all = if partition.promise.may_flush_each {
        log.flushed
    } else {
        log.end()
    };
    // The leader may not know yet that a replica was dropped.
    for slot in (0..partition.replicas.len()).filter(|slot| *slot != leader.slot) {
        let end = leading.fetched_by(slot).map(|fetched| fetched.end);
        if leading.maximal_isr.contains(slot) {
            all = all.min(end?);
        } else if let Some(end) = end.filter(|end| *end < all)
            && leader.lag_of(scene, slot) <= Some(partition.lag_time_max)
        {
            all = end;
        }
    }
    Some(all)
}

fn report_stall(scene: &mut Scene<'_>, leader: ReplicaRef<'_>, reached: Offset) {
    violation!(scene, leader, Check::StalledHighWatermark => "a leader's high watermark lags behind its ISR",
        "has high watermark {}, although its whole ISR has reached offset {reached}", leader.high_watermark);
}

/// L4: a leader removes a replica from the ISR only after `replica.lag.time.max.ms`.
#[derive(Default)]
pub(crate) struct IsrShrinking;

impl Rule for IsrShrinking {
    const EVIDENCE: Tier = Tier::Brokers;

    fn isr_proposed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, new: Proposal, _: Option<Proposal>) {
        let (Some(leading), max) = (&leader.leading, leader.partition.lag_time_max) else {
            return;
        };
        // A member of the epoch's first ISR counts as caught up when the epoch starts.
        let at_start = (leading.isr_since == leading.since).then_some(leading.since);
        for slot in leading.isr.without(new.isr).iter() {
            let name = leader.peer(slot).name(scene);
            let caught_up = leading
                .fetched_by(slot)
                .and_then(|fetched| fetched.caught_up)
                .or(at_start);
            if let Some(at) = caught_up.filter(|at| scene.is_early(leader.node, *at, max)) {
                violation!(scene, leader, Check::L4 => "a leader proposed to remove a lagging replica too early",
                    "proposed to remove {name} from the ISR, which was caught up at {at}");
            }
        }
    }
}
