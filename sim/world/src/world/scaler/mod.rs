//! The decisions of KEDA 2.21's Kafka scalers and of Kubernetes' HorizontalPodAutoscaler (HPA), as a pure state machine.
//!
//! Two loops share one replica count. Every `pollingInterval`, [`Scaler::poll`] scales between zero and one. Every
//! [`SYNC_PERIOD`], [`Scaler::sync`] does all other scaling. While the offsets cannot be read, [`Scaler::fail`]
//! replaces both.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::TopicPartition;
use sim_events::history::SimTime;
use sim_scenario::scenario::{Autoscale, ScalingRules};

/// `--horizontal-pod-autoscaler-sync-period`
pub(super) const SYNC_PERIOD: Duration = Duration::from_secs(15);
/// `--horizontal-pod-autoscaler-downscale-stabilization`, in seconds.
const DOWNSCALE_WINDOW: u32 = 300;
/// The HPA ignores a metric that is within a tenth of its target.
const TOLERANCE_DIVISOR: u64 = 10;
/// The longest period that any stabilization window or policy can cover, in seconds.
const LONGEST_MEMORY: u32 = 3_600;

/// The offsets that KEDA reads for a partition.
#[derive(Clone, Copy)]
pub(super) struct Offsets {
    pub partition: TopicPartition,
    /// The log start offset.
    pub start: i64,
    pub end: i64,
    pub committed: Option<i64>,
}

pub(super) struct Scaler {
    spec: Autoscale,
    replicas: u32,
    /// The lag that KEDA read last, before any cap or exclusion.
    lag: i64,
    last_active: SimTime,
    /// The committed offsets of the previous reading, for `excludePersistentLag`.
    previous: SortedMap<TopicPartition, i64>,
    recommendations: Vec<(SimTime, u32)>,
    /// The time and the size of each change that the HPA made to the replica count.
    changes: Vec<(SimTime, i64)>,
}

impl Scaler {
    /// The scaler of a deployment that was active with `replicas` until `now`.
    pub fn new(spec: Autoscale, replicas: u32, now: SimTime) -> Scaler {
        Scaler {
            spec,
            replicas,
            lag: 0,
            last_active: now,
            previous: SortedMap::new(),
            recommendations: vec![(now, replicas)],
            changes: Vec::new(),
        }
    }

    pub fn replicas(&self) -> u32 {
        self.replicas
    }

    pub fn lag(&self) -> u64 {
        self.lag.max(0).unsigned_abs()
    }

    /// Whether KEDA's loop reads offsets. With a minimum above zero, it has nothing to decide and reuses the HPA's
    /// reading.
    pub fn polls(&self) -> bool {
        self.spec.min_replica_count == 0
    }

    /// After a failed reading, KEDA builds a new scaler, which knows no earlier commits.
    pub fn fail(&mut self) {
        self.previous = SortedMap::new();
    }

    /// One run of KEDA's loop, which only runs if the scaler [polls](Scaler::polls).
    pub fn poll(&mut self, now: SimTime, offsets: &[Offsets]) {
        self.read(offsets);
        if self.lag() > self.spec.activation_lag_threshold {
            self.last_active = now;
            self.replicas = self.replicas.max(1);
        } else if now.since(self.last_active) > self.spec.cooldown_period {
            self.replicas = 0;
        }
    }

    /// One run of the HPA's loop, which is disabled at zero replicas.
    pub fn sync(&mut self, now: SimTime, offsets: &[Offsets]) {
        let current = self.replicas;
        if current == 0 {
            return;
        }
        let (metric, threshold) = (self.read(offsets), self.spec.lag_threshold);
        let target = threshold * u64::from(current);
        let proposal = if metric.abs_diff(target) <= target / TOLERANCE_DIVISOR {
            current
        } else {
            u32::try_from(metric.div_ceil(threshold)).unwrap_or(u32::MAX)
        };
        self.recommendations
            .retain(|(at, _)| is_within(*at, now, LONGEST_MEMORY));
        self.changes.retain(|(at, _)| is_within(*at, now, LONGEST_MEMORY));
        let desired = if self.spec.scale_up.is_none() && self.spec.scale_down.is_none() {
            // Without a `behavior`, the HPA follows the highest recent recommendation, even when that scales up.
            let highest = self.recent(now, DOWNSCALE_WINDOW).fold(proposal, u32::max);
            highest.min((2 * current).max(4))
        } else {
            self.follow_behavior(now, proposal)
        };
        self.recommendations.push((now, proposal));
        self.replicas = desired.clamp(self.spec.min_replica_count.max(1), self.spec.max_replica_count);
        self.changes.push((now, i64::from(self.replicas) - i64::from(current)));
    }

    /// Records the lag, and returns the metric that KEDA reports to the HPA.
    fn read(&mut self, offsets: &[Offsets]) -> u64 {
        let spec = &self.spec;
        let (mut total, mut lagging) = (0, 0);
        self.lag = 0;
        for of in offsets {
            let lag = match of.committed {
                Some(committed) => of.end - committed,
                None if spec.scale_to_zero_on_invalid_offset => 0,
                None if spec.resets_to_earliest => (of.end - of.start).max(0),
                None => 1,
            };
            self.lag += lag;
            let is_persistent = |committed| self.previous.insert(of.partition, committed) == Some(committed);
            if !(spec.exclude_persistent_lag && of.committed.is_some_and(is_persistent)) {
                total += lag;
                lagging += u64::from(lag > 0);
            }
        }
        let (mut metric, threshold) = (total.max(0).unsigned_abs(), spec.lag_threshold);
        let partitions = offsets.len() as u64;
        if spec.ensure_even_distribution {
            let is_enough = |count: &u64| partitions.is_multiple_of(*count) && count * threshold >= metric;
            metric = (1..=partitions).find(is_enough).unwrap_or(partitions) * threshold;
        }
        let cap = if spec.limit_to_partitions_with_lag {
            lagging
        } else {
            partitions
        };
        if !spec.allow_idle_consumers && metric / threshold > cap {
            metric = cap * threshold;
        }
        metric
    }

    fn recent(&self, now: SimTime, seconds: u32) -> impl Iterator<Item = u32> {
        let all = self.recommendations.iter();
        all.filter_map(move |(at, replicas)| is_within(*at, now, seconds).then_some(*replicas))
    }

    fn follow_behavior(&self, now: SimTime, proposal: u32) -> u32 {
        let (up, down) = (self.spec.scale_up.as_ref(), self.spec.scale_down.as_ref());
        let window =
            |rules: Option<&ScalingRules>, default| rules.and_then(|rules| rules.window_seconds).unwrap_or(default);
        let lowest = self.recent(now, window(up, 0)).fold(proposal, u32::min);
        let highest = self
            .recent(now, window(down, DOWNSCALE_WINDOW))
            .fold(proposal, u32::max);
        if lowest > self.replicas {
            let step = self.largest_step(now, 1, up, &[("Percent", 100, 15), ("Pods", 4, 15)]);
            lowest.min(self.replicas.saturating_add(step))
        } else if highest < self.replicas {
            let step = self.largest_step(now, -1, down, &[("Percent", 100, 15)]);
            highest.max(self.replicas.saturating_sub(step))
        } else {
            self.replicas
        }
    }

    /// How many replicas the policies still allow to add, or to remove if `direction` is -1.
    fn largest_step(
        &self,
        now: SimTime,
        direction: i64,
        rules: Option<&ScalingRules>,
        defaults: &[(&str, u32, u32)],
    ) -> u32 {
        let given = rules.iter().flat_map(|rules| &rules.policies);
        let given = Vec::from_iter(given.map(|policy| (policy.unit, policy.value, policy.period_seconds)));
        let policies = if given.is_empty() { defaults } else { &given };
        let steps = policies.iter().map(|(unit, value, seconds)| {
            let changes = self.changes.iter().filter(|(at, _)| is_within(*at, now, *seconds));
            let changed: i64 = changes.map(|(_, change)| change).sum();
            let before = (i64::from(self.replicas) - changed).max(0).unsigned_abs();
            let allowed = match *unit {
                "Percent" => (before * u64::from(*value)).div_ceil(100),
                _ => u64::from(*value),
            };
            u32::try_from(allowed as i64 - direction * changed).unwrap_or(0)
        });
        match rules.map(|rules| rules.select_policy) {
            Some("Disabled") => None,
            Some("Min") => steps.min(),
            _ => steps.max(),
        }
        .unwrap_or(0)
    }
}

/// Whether `at` is less than `seconds` before `now`. Exactly `seconds` does not count, because the real HPA's runs are
/// slightly more than a period apart.
fn is_within(at: SimTime, now: SimTime, seconds: u32) -> bool {
    now.since(at) < Duration::from_secs(seconds.into())
}

#[cfg(test)]
mod tests;
