//! Whether a leader keeps up: its high watermark follows what the replicas have, and its ISR who is in sync. Both are
//! computed here from the logs and the fetches, independently of the core.

use core::mem::take;
use core::time::Duration;

use broker_core::config::millis;
use broker_core::sorted::SortedMap;
use broker_core::trace::{BrokerChanged, ReplicaRole, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch};

use crate::Finish;
use crate::deadline::{Deadline, Excuses, Who, slack};
use crate::history::{At, SimTime};
use crate::model::{
    Append, FollowerFetch, Leading, Model, Noted, PerReplica, Proposal, Registration, ReplicaRef, ReplicaSet,
    RoleChange, Scene, Watermark, bytes, count_below,
};
use crate::rule::{Contract, Rule, Tier, violation};
use crate::units::show_seconds;
use crate::verdict::{Check, Clause, Ruling};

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

    fn appended(&mut self, scene: &mut Scene<'_>, replica: ReplicaRef<'_>, _: &Append<'_>) {
        self.check(scene, replica);
    }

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
        if let Some(reach) = Reach::of(scene, leader).filter(|reach| reach.all > leader.high_watermark) {
            self.due.of(leader).get_or_insert((scene.at.step, reach.all)).1 = reach.all;
        }
    }

    /// The leader is active, so it has finished its earlier steps.
    fn check(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>) {
        if leader.leading.is_some()
            && let Some((_, due)) = self.due.of(leader).take_if(|(step, _)| *step < scene.at.step)
            && leader.high_watermark < due
        {
            report_stall(scene, leader, due);
        }
    }
}

/// The offsets below which replicas have everything, going by their fetches.
struct Reach {
    /// The maximal ISR.
    isr: Offset,
    /// That and the replicas about to join it, for which a leader also waits.
    all: Offset,
}

impl Reach {
    /// `None` while the high watermark must not move.
    fn of(scene: &Scene<'_>, leader: ReplicaRef<'_>) -> Option<Reach> {
        let (partition, log) = (leader.partition, &leader.mirror);
        let leading = leader.leading.as_ref()?;
        let sufficient = partition.promise.highest_min_isr.min(leader.known_replicas(scene.at));
        if leading.isr.len() < sufficient || log.offline {
            return None;
        }
        let own = if partition.promise.may_flush_each {
            log.flushed
        } else {
            log.end()
        };
        let (mut isr, mut all) = (own, own);
        // The leader may not know yet that a replica was dropped.
        for slot in (0..partition.replicas.len()).filter(|slot| *slot != leader.slot) {
            let end = leading.fetched_by(slot).map(|fetched| fetched.end);
            if leading.maximal_isr.contains(slot) {
                (isr, all) = (isr.min(end?), all.min(end?));
            } else if let Some(end) = end.filter(|end| *end < all)
                && leader.lag_of(scene, slot) <= Some(partition.lag_time_max)
            {
                all = end;
            }
        }
        Some(Reach { isr, all })
    }
}

fn report_stall(scene: &mut Scene<'_>, leader: ReplicaRef<'_>, reached: Offset) {
    violation!(scene, leader, Check::StalledHighWatermark => "a leader's high watermark lags behind its ISR",
        "has high watermark {}, although its whole ISR has reached offset {reached}", leader.high_watermark);
}

/// stalled-high-watermark, L4: a leader does not wait forever for a lagging replica or for the controller.
///
/// Time is counted in samples, at most one a tick and only when the leader's metadata high watermark moves. Each proves
/// that the broker is awake and hears from an active controller.
#[derive(Default)]
pub(crate) struct LeaderProgress(SortedMap<NodeId, Samples>);

#[derive(Default)]
struct Samples {
    next: SimTime,
    /// By the partition's index and the start of the leadership.
    streaks: SortedMap<(usize, SimTime), Streaks>,
}

/// How many consecutive samples found each problem.
#[derive(Clone, Copy, PartialEq, Default)]
struct Streaks {
    stalled: u32,
    lagging: u32,
    /// With the step of the proposal.
    undecided: (u32, u64),
}

impl Rule for LeaderProgress {
    const EVIDENCE: Tier = Tier::Brokers;

    fn metadata_high_watermark(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Watermark<'_>) {
        let samples = self.0.entry(scene.node).or_default();
        if scene.at.time < samples.next {
            return;
        }
        samples.next = scene.at.time + slack::TICK;
        let before = take(&mut samples.streaks);
        for leader in model.active_leaders(scene.node, scene.nodes) {
            let Some(leading) = &leader.leading else { continue };
            let key = (leader.partition.index, leading.since);
            let streaks = sample(scene, leader, leading, before.get(&key).copied().unwrap_or_default());
            if streaks != Streaks::default() {
                samples.streaks.insert(key, streaks);
            }
        }
    }
}

fn sample(scene: &mut Scene<'_>, leader: ReplicaRef<'_>, leading: &Leading, before: Streaks) -> Streaks {
    let (partition, nodes, now) = (leader.partition, scene.nodes, scene.at.time);
    let elapsed = |since| nodes.clocks.elapsed(leader.node, since, now);
    // A leader checks its ISR twice per `replica.lag.time.max.ms`.
    let budget = partition.lag_time_max * 3 / 2 + slack::TICK;
    let is_current = leader.epoch >= partition.newest_epoch();
    let mut streaks = Streaks::default();

    if let Some(reach) = Reach::of(scene, leader).filter(|reach| reach.isr > leader.high_watermark) {
        match elapsed(scene.ago(slack::TICK * (before.stalled + 1))) > budget + slack::TICK * 3 {
            true => report_stall(scene, leader, reach.isr),
            false => streaks.stalled = before.stalled + 1,
        }
    }
    let is_cut_off = |since| scene.is_excused(Who::Servers, Excuses::Impairment, since, now);
    if let Some(proposal) = leading
        .proposal
        .filter(|proposal| is_current && !is_cut_off(proposal.at.time))
    {
        let (count, step) = before.undecided;
        streaks.undecided = (if step == proposal.at.step { count + 1 } else { 1 }, proposal.at.step);
        if streaks.undecided.0 == 5 {
            let (isr, at) = (partition.names(proposal.isr), proposal.at.time);
            violation!(scene, leader, Check::L4 => "a proposal for the ISR stays undecided",
                "proposed ISR [{isr}] at {at} and has had no response, although a controller is active");
        }
    }
    // A leader that had a proposal in flight leaves the ISR alone until its next check. That proposal may have added a
    // follower that lags, since the high watermark is all that one needs to join.
    let settled = leading.rejected.max(leading.isr_since);
    let may_propose = is_current && leading.proposal.is_none() && elapsed(settled) >= budget / 3;
    let followers = leading.isr.iter().filter(|slot| may_propose && *slot != leader.slot);
    let slowest = followers
        .filter_map(|slot| Some((leader.lag_of(scene, slot)?, slot)))
        .max();
    if let Some((lag, slot)) = slowest.filter(|(lag, _)| *lag > budget) {
        streaks.lagging = (before.lagging + 1) % 3;
        if streaks.lagging == 0 {
            let (name, max) = (leader.peer(slot).name(scene), partition.lag_time_max.as_millis());
            violation!(scene, leader, Check::L4 => "a replica that lags stays in the ISR",
                "keeps {name} in the ISR, which lags by {} with replica.lag.time.max.ms={max}", show_seconds(lag));
        }
    }
    streaks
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
        let recovery = Deadline::recovery(Who::Servers, Excuses::AnyFault, slack::RECOVERY.max(max * 2));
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
            // A follower that trails by a little, but never reaches the log end, is out of sync in Kafka too.
            let reached = leading.fetched_by(slot).and_then(|fetched| fetched.reached_end);
            let is_recent = |end| {
                leading
                    .append_at(end)
                    .is_none_or(|at| scene.at.time.since(at) < max / 2)
            };
            // A restarted broker opens its logs only once it is registered, however long that takes.
            if reached.is_some_and(is_recent) && leader.peer(slot).is_live(scene) && scene.is_overdue(recovery) {
                violation!(scene, leader, Check::L4 => "a leader proposed to remove a replica that keeps up",
                    "proposed to remove {name} from the ISR, which lags by less than half of replica.lag.time.max.ms");
            }
        }
    }
}

/// stalled-high-watermark: without faults, records are replicated without waiting for a fetch to time out, and followers
/// learn the high watermark.
#[derive(Default)]
pub(crate) struct ReplicationLatency {
    /// When the high watermark last rose, while a leader works off a backlog.
    draining: PerReplica<Option<SimTime>>,
    /// The slot of the last leader that each replica has known in this run, and whether it was also the one before.
    leaders: PerReplica<(Option<usize>, bool)>,
    /// How long a leader may hold records back, because they are fewer than `replica.fetch.min.bytes`.
    batching: Duration,
    /// The most bytes of a partition that a follower gets in one response.
    fetch_bytes: u64,
    /// When each broker last registered. After a restart, it begins to catch up only then.
    registered: SortedMap<NodeId, SimTime>,
}

impl Rule for ReplicationLatency {
    const EVIDENCE: Tier = Tier::Brokers;

    fn new(contract: &Contract) -> ReplicationLatency {
        ReplicationLatency {
            batching: match contract.config.replica_fetch_min_bytes {
                0 | 1 => Duration::ZERO,
                _ => millis(contract.config.replica_fetch_wait_max_ms),
            },
            fetch_bytes: u64::from(contract.config.replica_fetch_max_bytes)
                .min(contract.config.replica_fetch_response_max_bytes.into()),
            ..ReplicationLatency::default()
        }
    }

    fn broker_changed(&mut self, scene: &mut Scene<'_>, _: &Model, fact: &BrokerChanged, before: Option<Registration>) {
        if before.is_none_or(|before| before.epoch != fact.broker_epoch) {
            self.registered.insert(fact.broker, scene.at.time);
        }
    }

    fn role_changed(&mut self, _: &mut Scene<'_>, replica: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let known = self.leaders.of(replica);
        if change.epoch_before == LeaderEpoch::NONE {
            *known = (None, false);
        }
        if let Some(&leader) = replica.partition.leaders.get(&replica.epoch) {
            *known = (Some(leader), known.0 == Some(leader));
        }
    }

    fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, change: &Watermark<'_>) {
        let rose = change.fact.role == ReplicaRole::Leader && change.fact.to >= change.before;
        let Some(leading) = leader.leading.as_ref().filter(|_| rose) else {
            return;
        };
        let (now, fetch_wait) = (scene.at.time, leader.partition.fetch_wait_max);
        let draining = self.draining.of(leader);
        // Before the ISR last changed there was a replica to wait for.
        let Some(appended) = leading.append_at(change.before).filter(|at| *at >= leading.isr_since) else {
            *draining = Some(now);
            return;
        };
        // A follower joins the ISR at the high watermark, which may be far below the log end. Later records queue behind
        // that backlog, so their delay counts from the previous commit.
        let delay = now.since(draining.map_or(appended, |rose| rose.max(appended)));
        // A burst that takes several fetches is a backlog too.
        let is_burst = now.since(appended) > fetch_wait / 4 && {
            let batches = leader.mirror.batches();
            bytes(&batches[count_below(batches, change.before)..]) > self.fetch_bytes
        };
        *draining = (draining.is_some() && now.since(appended) > fetch_wait / 2 || is_burst).then_some(now);
        let needed = match delay.saturating_sub(self.batching) {
            excess if excess > slack::RECOVERY => slack::RECOVERY,
            excess if excess > fetch_wait / 2 => slack::RECOVERY + delay,
            _ => return,
        };
        // The followers of a new leader may have fetched too early, and back off. A leader also waits for a restarted
        // follower that has caught up in this partition, while that follower's fetcher is busy with others.
        let since = leader
            .partition
            .replicas
            .iter()
            .filter_map(|replica| self.registered.get(&replica.node).copied())
            .fold(leading.since, SimTime::max);
        if scene.is_overdue(Deadline::of_servers(since, needed)) {
            violation!(scene, leader, Check::StalledHighWatermark => "a commit was delayed without a fault",
                "took {} ms to commit offset {} without a fault", delay.as_millis(), change.before);
        }
    }

    fn follower_fetched(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, fetch: &FollowerFetch<'_>) {
        let (Some(before), fact, follower) = (fetch.before, fetch.fact, leader.peer(fetch.follower)) else {
            return;
        };
        // Only a fetch beyond all earlier ones proves that a response arrived: an old request may be delivered late.
        let is_same_run = fact.broker_epoch.is_some() && fact.broker_epoch == before.broker_epoch;
        let (sent, known) = (before.high_watermark.min(fact.fetch_offset), follower.high_watermark);
        // A deposed leader may get a request of a follower that has restarted since.
        let is_same_run = is_same_run && follower.epoch == leader.epoch;
        if known < sent && is_same_run && fact.fetch_offset > before.most && follower.is_live(scene) {
            let (name, shape) = (scene.name(), "a follower does not adopt its leader's high watermark");
            violation!(scene, follower, Check::StalledHighWatermark => shape,
                "has high watermark {known}, but {name} had sent it {sent}");
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for partition in model.partitions.iter().filter(|partition| partition.deleted.is_none()) {
            // By then a follower has fetched again and has had the response.
            let budget = partition.fetch_wait_max + slack::PROGRESS + slack::TICK;
            let since = scene.ago(budget);
            let state = partition
                .state
                .as_ref()
                .filter(|state| scene.is_overdue(Deadline::of_servers(state.since.time, budget)));
            let leader = state
                .and_then(|state| state.leader)
                .map(|leader| partition.replica(leader));
            let Some(leader) = leader.filter(|leader| leader.is_live(scene)) else {
                continue;
            };
            let committed = leader.high_watermark_at(since);
            // Skip followers whose high watermark is still 0.
            let is_behind =
                |of: &ReplicaRef<'_>| of.is_in_sync() && (Offset(1)..committed).contains(&of.high_watermark);
            if let Some(follower) = partition.live(scene.nodes).find(is_behind) {
                // A fetch session outlives the re-election of its leader (KIP-227, KAFKA-18991).
                let elected = leader.leading.as_ref().map(|leading| leading.since);
                let is_of_earlier_epoch = elected.is_some_and(|at| leader.high_watermark_at(at) >= committed);
                // A follower takes nothing else from a response that makes it truncate.
                let has_diverged = partition.notes.since(At::default()).any(|note| {
                    matches!(
                        note.what,
                        Noted::Truncated {
                            cause: TruncationCause::DivergingEpoch,
                            ..
                        }
                    ) && note.node == follower.node
                        && Some(note.at.time) >= elected
                        && leader.high_watermark_at(note.at.time) >= committed
                });
                let is_discarded = is_of_earlier_epoch && *self.leaders.of(follower) == (Some(leader.slot), true);
                let ruling = match is_discarded || has_diverged {
                    true => Clause::DiscardedFetchResponse.into(),
                    false => Ruling::Violation,
                };
                let (known, shape) = (follower.high_watermark, "a follower does not learn what is committed");
                let (label, name) = (&partition.label, follower.name(scene));
                scene.rule(Check::StalledHighWatermark, ruling, shape, &partition.notes, || {
                    let time = show_seconds(budget);
                    format!(
                        "{label}: {name} has high watermark {known}, but its leader's has been {committed} for {time}"
                    )
                });
            }
        }
    }
}
