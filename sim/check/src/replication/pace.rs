//! Whether a leader does what it has to: its high watermark follows what replicas have, and its ISR who keeps up. Both
//! are computed here from the logs and the fetches, apart from the core.
//!
//! A leader that is paused is not to blame. So its time is counted in looks: at most one a second, and only when its
//! node says something, if only that the metadata log has grown.

use core::time::Duration;

use broker_core::types::{NodeId, Offset};

use crate::deadline::{Excuses, Who, slack};
use crate::history::SimTime;
use crate::model::replica_set::ReplicaSet;
use crate::model::{Leading, Model, Partition, Scene};
use crate::verdict::Check;

/// How long from one look to the next.
const LOOK: Duration = Duration::from_secs(1);
/// How many looks in a row must find a replica too late before the leader is to blame: it proposes without delay.
const LATE_LOOKS: u32 = 3;
/// How many looks in a row may find a proposal without a decision. Each proves that the leader hears of a controller.
const UNDECIDED_LOOKS: u32 = 5;

impl Model {
    /// A node shows that it is awake: the partitions that it leads are looked at.
    pub fn look_at_leaders(&mut self, scene: &mut Scene<'_>) {
        for place in self.ever_led.get(&scene.node).into_iter().flatten() {
            let active = self.partitions.active_mut(*place);
            let Some(partition) = active.filter(|partition| partition.deleted.is_none()) else {
                continue;
            };
            let of_node = partition
                .replicas
                .iter()
                .position(|replica| replica.node == scene.node && replica.leading.is_some());
            if let Some(slot) = of_node.filter(|slot| partition.is_live(*slot, scene.nodes)) {
                partition.check_pace(scene, slot);
                partition.look(scene, slot);
            }
        }
    }
}

impl Partition {
    /// The leader learnt something by which its high watermark may be due to rise. What it does about that belongs to the
    /// same step.
    pub fn expect_high_watermark(&mut self, scene: &Scene<'_>, slot: usize) {
        let (reached, _) = self.reached(scene, slot);
        let replica = &mut self.replicas[slot];
        if let Some(leading) = &mut replica.leading
            && let Some(reached) = reached.filter(|reached| *reached > replica.high_watermark)
        {
            let step = leading.pace.due.map_or(scene.at.step, |(step, _)| step);
            leading.pace.due = Some((step, reached));
        }
    }

    /// How far all replicas are that a leader may wait for, and how far its maximal ISR is; none while the high watermark
    /// must not move. A leader waits besides for replicas that are about to join its ISR: those that keep up.
    fn reached(&self, scene: &Scene<'_>, slot: usize) -> (Option<Offset>, Option<Offset>) {
        let replica = &self.replicas[slot];
        let (Some(leading), Some(state)) = (&replica.leading, &self.state) else {
            return (None, None);
        };
        if leading.isr.len() < self.effective_min_isr() || replica.mirror.offline {
            return (None, None);
        }
        let own = match self.promise.flushes_each {
            true => replica.mirror.flushed,
            false => replica.mirror.end(),
        };
        let (mut of_all, mut of_isr) = (own, own);

        for other in state.replicas.iter().filter(|other| *other != slot) {
            match (leading.fetched_by(other), leading.maximal_isr.contains(other)) {
                (None, true) => return (None, None),
                (None, false) => {}
                (Some(fetched), true) => {
                    of_all = of_all.min(fetched.end);
                    of_isr = of_isr.min(fetched.end);
                }
                (Some(fetched), false) if fetched.end < of_all => {
                    let lag = self.lag(scene, slot, other);
                    if lag.is_none_or(|lag| lag <= self.lag_time_max) {
                        of_all = fetched.end;
                    }
                }
                (Some(_), false) => {}
            }
        }
        (Some(of_all), Some(of_isr))
    }

    /// A leader says something: by now it has done what was due in earlier steps.
    pub fn check_pace(&mut self, scene: &mut Scene<'_>, slot: usize) {
        let replica = &mut self.replicas[slot];
        let Some(leading) = &mut replica.leading else { return };
        if let Some((step, due)) = leading.pace.due
            && step < scene.at.step
        {
            leading.pace.due = None;
            let high_watermark = replica.high_watermark;
            // A replica that was proposed in that very step is waited for, too.
            if high_watermark < due && leading.proposal.is_none_or(|proposal| proposal.at.step != step) {
                self.report_stall(scene, slot, due);
            }
        }
    }

    /// Not in the middle of a step of the partition's own: what is appended may be committed in the next moment.
    fn look(&mut self, scene: &mut Scene<'_>, slot: usize) {
        let Some(leading) = &mut self.replicas[slot].leading else {
            return;
        };
        if scene.at.time < leading.pace.next_look {
            return;
        }
        leading.pace.next_look = SimTime(scene.at.time.0 + LOOK.as_nanos() as u64);
        let replica = &self.replicas[slot];
        let Some(leading) = &replica.leading else { return };
        let is_deposed = replica.epoch < self.newest_epoch();
        let reached = self
            .reached(scene, slot)
            .1
            .filter(|reached| *reached > replica.high_watermark);
        let patience = self.patience();
        // A leader that finds a proposal on its way leaves the ISR alone until it looks the next time.
        let has_proposed = leading.proposal.is_some()
            || scene
                .nodes
                .clocks
                .elapsed(replica.node, leading.pace.rejected, scene.at.time)
                < patience / 3;
        let late = match is_deposed || has_proposed {
            true => None,
            false => self
                .latest_member(scene, slot, leading)
                .filter(|(_, lag)| *lag > patience),
        };
        let waiting = leading.proposal.filter(|proposal| {
            let is_cut_off = scene.nodes.disturbances.was_disturbed(
                Who::Servers,
                Excuses::Impairment,
                proposal.at.time,
                scene.at.time,
            );
            !is_deposed && !is_cut_off
        });
        let Some(leading) = &mut self.replicas[slot].leading else {
            return;
        };
        let pace = &mut leading.pace;
        pace.undecided = if waiting.is_some() { pace.undecided + 1 } else { 0 };
        let is_undecided = pace.undecided == UNDECIDED_LOOKS;
        pace.stalled = if reached.is_some() { pace.stalled + 1 } else { 0 };
        pace.late = if late.is_some() { pace.late + 1 } else { 0 };
        let stalled_since = SimTime(scene.at.time.0.saturating_sub((LOOK * pace.stalled).as_nanos() as u64));
        let is_stalled =
            scene.nodes.clocks.elapsed(scene.node, stalled_since, scene.at.time) > patience + LOOK * LATE_LOOKS;
        let is_late = pace.late >= LATE_LOOKS;
        if is_stalled {
            pace.stalled = 0;
        }
        if is_late {
            pace.late = 0;
        }
        if let Some(reached) = reached.filter(|_| is_stalled) {
            self.report_stall(scene, slot, reached);
        }
        if let Some(proposal) = waiting.filter(|_| is_undecided) {
            scene.violation(Check::L4, "a proposal for the ISR stays undecided", &self.notes, || {
                format!(
                    "{} proposed {} as the in-sync replicas of {} at {}, and has had no answer since, though it hears of a controller",
                    scene.nodes.named(self.replicas[slot].node),
                    self.names(proposal.isr),
                    self.label,
                    proposal.at.time
                )
            });
        }
        if let Some((member, lag)) = late.filter(|_| is_late) {
            scene.violation(Check::L4, "a replica that lags stays in the ISR", &self.notes, || {
                let name = |slot: usize| scene.nodes.named(self.replicas[slot].node);
                format!(
                    "{} keeps {} among the in-sync replicas of {}, which has lacked a record for {} s; replica.lag.time.max.ms is {}",
                    name(slot),
                    name(member),
                    self.label,
                    lag.as_secs(),
                    self.lag_time_max.as_millis()
                )
            });
        }
    }

    /// How long a replica may lag before its leader must have noticed: it looks twice in `replica.lag.time.max.ms`.
    fn patience(&self) -> Duration {
        self.lag_time_max * 3 / 2 + LOOK
    }

    /// The member of the ISR that has lacked a record for the longest time, and that time.
    fn latest_member(&self, scene: &Scene<'_>, slot: usize, leading: &Leading) -> Option<(usize, Duration)> {
        let others = leading.isr.iter().filter(|member| *member != slot);
        let lags = others.filter_map(|member| Some((member, self.lag(scene, slot, member)?)));
        lags.max_by_key(|(_, lag)| *lag)
    }

    /// For how long a follower has lacked a record that its leader has, as far as its fetches say; none if it has all.
    fn lag(&self, scene: &Scene<'_>, slot: usize, follower: usize) -> Option<Duration> {
        let replica = &self.replicas[slot];
        let leading = replica.leading.as_ref()?;
        let fetched = leading.fetched_by(follower);
        if fetched.is_some_and(|fetched| fetched.end == replica.mirror.end()) {
            return None;
        }
        // Since the first batch came that it has never had; those of earlier epochs were there when this one began.
        let pace = &leading.pace;
        let since = match fetched.filter(|fetched| fetched.most >= leading.start) {
            Some(fetched) => pace.append_at(fetched.most).unwrap_or(scene.at.time),
            None => pace.since,
        };
        Some(scene.nodes.clocks.elapsed(replica.node, since, scene.at.time))
    }

    /// For how long it has had its leader and its ISR, all of them awake and enough to commit, while nothing changed for
    /// the servers and `client`.
    pub fn works_for(&self, scene: &Scene<'_>, client: NodeId) -> Option<Duration> {
        Some(
            self.is_led_for(scene)?
                .min(scene.undisturbed_for(Who::ServersAnd(client), Excuses::Impairment)?),
        )
    }

    /// The same, whatever else is wrong.
    pub fn is_led_for(&self, scene: &Scene<'_>) -> Option<Duration> {
        let leader = &self.replicas[self.state.as_ref()?.leader?];
        let leading = leader.leading.as_ref()?;
        let is_awake = |member: usize| scene.nodes.is_awake(self.replicas[member].node);
        let works = leading.isr.len() >= self.effective_min_isr() && leading.maximal_isr.iter().all(is_awake);
        let since = leading.pace.since.max(leading.pace.isr_since);
        let led = Duration::from_nanos(scene.at.time.0.saturating_sub(since.0));
        works.then_some(led)
    }

    /// A leader wants these replicas in sync. While nothing disturbs anybody, all keep up.
    pub fn check_dropped(&self, scene: &mut Scene<'_>, slot: usize, isr: ReplicaSet) {
        let replica = &self.replicas[slot];
        let Some(leading) = &replica.leading else { return };
        let dropped = leading.isr.without(isr);
        // Who was in sync when the epoch began has its whole time from then on.
        let first = (leading.pace.isr_since == leading.pace.since).then_some(leading.pace.since);
        let caught_up = |member: usize| {
            Some((
                member,
                leading
                    .fetched_by(member)
                    .and_then(|fetched| fetched.caught_up)
                    .or(first)?,
            ))
        };
        if let Some((member, since)) = dropped
            .iter()
            .filter_map(caught_up)
            .find(|(_, since)| scene.is_early(scene.node, *since, self.lag_time_max))
        {
            let (leader, member) = (scene.name(), scene.nodes.named(self.replicas[member].node));
            scene.violation(Check::L4, "a leader proposed to remove a lagging replica too early", &self.notes, || format!("{leader} asked to drop {member} from the in-sync replicas of {}, which had all records at {since}", self.label));
        }
        let calm = scene.undisturbed_for(Who::Servers, Excuses::AnyFault);
        if dropped.len() == 0 || calm.is_none_or(|calm| calm < slack::RECOVERY.max(self.lag_time_max * 2)) {
            return;
        }
        // A follower that trails by a little, but never reaches the log end, is out of sync in Kafka too.
        let keeps_up = |member: &usize| {
            let reached_end = leading.fetched_by(*member).and_then(|fetched| fetched.reached_end);
            reached_end.is_some_and(|end| {
                let behind_since = leading.pace.append_at(end);
                behind_since.is_none_or(|since| scene.at.time.since(since) < self.lag_time_max / 2)
            })
        };
        if let Some(member) = dropped.iter().find(keeps_up) {
            scene.violation(
                Check::L4,
                "a leader proposed to remove a replica that keeps up",
                &self.notes,
                || {
                    let name = |slot: usize| scene.nodes.named(self.replicas[slot].node);
                    format!(
                        "{} asked to drop {} from the in-sync replicas of {} although it lagged for less than half of \
                     replica.lag.time.max.ms and nothing had disturbed it",
                        name(slot),
                        name(member),
                        self.label
                    )
                },
            );
        }
    }

    /// A leader committed more than what lay below `from`. A follower asks for the next records at once, and is answered as
    /// soon as there are any: while nothing disturbs anybody, nothing waits for a fetch to be given up.
    pub fn check_delay(&self, scene: &mut Scene<'_>, slot: usize, from: Offset) {
        let Some(leading) = &self.replicas[slot].leading else {
            return;
        };
        // Until a replica had left the ISR, or was back in it, there was somebody to wait for.
        let appended = leading.pace.append_at(from).filter(|at| *at >= leading.pace.isr_since);
        let Some(appended) = appended else { return };
        let delay = Duration::from_nanos(scene.at.time.0.saturating_sub(appended.0));
        // Followers of a new leader may have asked it too early, and ask again after a back-off.
        let led = Duration::from_nanos(scene.at.time.0.saturating_sub(leading.pace.since.0));
        let is_too_long = |calm: Duration| {
            let calm = calm.min(led);
            calm > slack::RECOVERY + delay && delay > self.fetch_wait_max / 2 || calm.min(delay) > slack::RECOVERY
        };
        if delay <= slack::RECOVERY.min(self.fetch_wait_max / 2)
            || !scene
                .undisturbed_for(Who::Servers, Excuses::AnyFault)
                .is_some_and(is_too_long)
        {
            return;
        }
        let shape = "records waited for their commit although nothing had disturbed anybody";
        scene.violation(Check::StalledHighWatermark, shape, &self.notes, || {
            format!(
                "{} committed the record at offset {from} of {} only after {} ms",
                scene.nodes.named(self.replicas[slot].node),
                self.label,
                delay.as_millis()
            )
        });
    }

    fn report_stall(&self, scene: &mut Scene<'_>, slot: usize, reached: Offset) {
        let replica = &self.replicas[slot];
        let shape = "a leader's high watermark stays behind what its ISR has";
        scene.violation(Check::StalledHighWatermark, shape, &self.notes, || {
            format!(
                "{}'s high watermark of {} is {} although all in sync have everything below {reached}",
                scene.nodes.named(replica.node),
                self.label,
                replica.high_watermark
            )
        });
    }
}
