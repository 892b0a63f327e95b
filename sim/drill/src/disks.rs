//! Forecasts how full the disks get, from the topics' retention and the rates in the scenario.
//!
//! A topic's partitions are assumed to grow evenly, except the one with its busiest key, which may be on any of its
//! brokers. Sizes are in bytes, and times in seconds.

use std::collections::BTreeMap;

use broker_core::config::TopicConfig;
use broker_core::types::Compression;
use sim_scenario::scenario::described::DescribedTopic;
use sim_scenario::scenario::{KeyStrategy, Keys, ProducerGroup, Scenario, Topic};

/// The usage from which a disk counts as nearly full, leaving no room to move replicas.
pub(crate) const NEARLY_FULL: f64 = 0.85;
/// The usage from which a disk counts as full. Indexes and the file system take the rest.
const FULL: f64 = 0.98;
/// A disk that takes longer than this to fill is only reported as at risk.
const HORIZON: f64 = 3.0 * YEAR;
const YEAR: f64 = 365.0 * 86_400.0;
const CENTURY: f64 = 100.0 * YEAR;
/// The fraction of a disk that logs may use after a cure.
pub(crate) const TARGET_USAGE: f64 = 0.75;
/// A key counts as hot if it has this fraction of an average partition's bytes.
const SKEWED: f64 = 0.1;
/// The minimum `segment.bytes` of Kafka 4.
const MIN_SEGMENT: f64 = (1 << 20) as f64;

/// The replica logs of one topic, or of the similar topics outside the sample that it represents. Figures are per
/// replica.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Logs {
    /// The name of the `[[topics]]` entry.
    pub topic: String,
    pub config: TopicConfig,
    /// Bytes written per second. Only a lower bound, unless `is_known`.
    pub rate: f64,
    /// Whether the scenario determines the log's size.
    is_known: bool,
    /// How long a segment stays on disk after it has expired.
    pub delay: f64,
    /// The number of replicas, by broker id.
    replicas: BTreeMap<u32, f64>,
}

impl Logs {
    pub fn on(&self, broker: u32) -> f64 {
        self.replicas.get(&broker).copied().unwrap_or(0.0)
    }

    /// A lower bound on a replica's peak size. It includes an extra segment, since retention frees only whole ones.
    pub fn peak(&self) -> f64 {
        self.retained() + self.segment() + self.rate * self.delay
    }

    pub fn retained(&self) -> f64 {
        // Count nothing for a compacted topic, whose size depends on the number of keys.
        if self.config.cleanup_policy.compacts() {
            return 0.0;
        }
        let by_size = self.size_limit();
        let by_time = match self.config.retention_ms.get() {
            Some(milliseconds) if self.config.cleanup_policy.deletes() => self.rate * milliseconds as f64 / 1e3,
            // Without a time limit, the log eventually reaches its size limit, however low the rate.
            _ if self.rate > 0.0 || by_size.is_finite() => f64::INFINITY,
            _ => 0.0,
        };
        by_time.min(by_size)
    }

    pub fn segment(&self) -> f64 {
        let mut roll_ms = self.config.segment_ms;
        if self.config.cleanup_policy.compacts() {
            roll_ms = roll_ms.min(self.config.max_compaction_lag_ms);
        }
        (self.rate * roll_ms as f64 / 1e3).min(self.config.segment_bytes as f64)
    }

    /// An upper bound on a replica's size, whatever the unknown rates are.
    pub fn ceiling(&self) -> f64 {
        if self.is_known {
            self.peak()
        } else {
            self.size_limit() + self.config.segment_bytes as f64
        }
    }

    /// A replica's peak size, assuming that an unknown rate fills its `retention.bytes`.
    fn allowed(&self) -> f64 {
        if self.is_known || self.size_limit().is_infinite() {
            self.peak()
        } else {
            self.peak().max(self.size_limit())
        }
    }

    fn size_limit(&self) -> f64 {
        match self.config.retention_bytes.get() {
            Some(bytes) if self.config.cleanup_policy.deletes() => bytes as f64,
            _ => f64::INFINITY,
        }
    }

    /// The `retention.bytes` and `segment.bytes`, as multiples of 1 MiB, that keep a replica within `budget` bytes.
    pub fn limits_within(&self, budget: f64) -> Option<(u64, u64)> {
        let floor_to_mib = |bytes: f64| (bytes / MIN_SEGMENT).floor() * MIN_SEGMENT;
        let segment = floor_to_mib(budget / 4.0).min(self.config.segment_bytes as f64);
        let retention = floor_to_mib(budget - segment - self.rate * self.delay);
        // A broker refuses a batch that is larger than a segment.
        let takes_batches = segment >= f64::from(self.config.max_message_bytes).min(self.config.segment_bytes as f64);
        (takes_batches && retention >= segment).then_some((retention.min(self.size_limit()) as u64, segment as u64))
    }

    /// Whether a replica exceeds `budget`, and its retention can be lowered without deleting a key's latest record.
    pub fn is_cut_by(&self, budget: f64) -> bool {
        let policy = self.config.cleanup_policy;
        self.peak() > budget && policy.deletes() && !policy.compacts()
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Disk {
    pub broker: u32,
    pub size: f64,
    pub used: Option<f64>,
    volumes: f64,
    smallest_volume: f64,
}

impl Disk {
    /// The brokers' disks whose sizes are known.
    pub fn all(scenario: &Scenario) -> Vec<Disk> {
        let mut disks = Vec::new();
        for broker in scenario.cluster.initial_ids() {
            let described = scenario.described.disks.iter().find(|disk| disk.broker == broker);
            let size = described.and_then(|disk| disk.size);
            let Some(size) = size.or(scenario.cluster.hardware.disk_size).map(|size| size as f64) else {
                continue;
            };
            let volumes = f64::from(described.and_then(|disk| disk.volumes).unwrap_or(1));
            let smallest = described.and_then(|disk| disk.smallest);
            disks.push(Disk {
                broker,
                size,
                used: described.and_then(|disk| disk.used).map(|used| used as f64),
                volumes,
                smallest_volume: smallest.map_or(size / volumes, |smallest| smallest as f64),
            });
        }
        disks
    }

    /// The fraction of the disk that is in use now.
    pub fn usage(&self) -> f64 {
        self.used.unwrap_or(0.0) / self.size
    }

    pub fn is_full(&self) -> bool {
        self.usage() >= FULL
    }
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Forecast {
    pub logs: Vec<Logs>,
    /// The disks whose sizes are known.
    pub disks: Vec<Disk>,
}

impl Forecast {
    pub fn of(scenario: &Scenario) -> Forecast {
        let logs = scenario.topics.iter().flat_map(|topic| logs_of(scenario, topic));
        Forecast {
            logs: logs.collect(),
            disks: Disk::all(scenario),
        }
    }

    /// The sum of a figure over the replicas on a disk.
    fn sum(&self, disk: &Disk, figure: impl Fn(&Logs) -> f64) -> f64 {
        let present = self.logs.iter().filter(|logs| logs.on(disk.broker) > 0.0);
        present.map(|logs| logs.on(disk.broker) * figure(logs)).sum()
    }

    pub fn peak(&self, disk: &Disk) -> f64 {
        self.sum(disk, Logs::peak)
    }

    /// A disk's peak usage if the topics with unknown rates reach their `retention.bytes`.
    pub fn allowed(&self, disk: &Disk) -> f64 {
        self.sum(disk, Logs::allowed)
    }

    /// The disk that fills first or, if none fills, comes closest to it.
    pub fn fullest(&self) -> Option<&Disk> {
        let urgency = |disk: &Disk| {
            let speed = self.time_to_fill(disk).map_or(0.0, f64::recip);
            (speed, self.peak(disk) / disk.size)
        };
        self.disks.iter().reduce(|fullest, disk| {
            if urgency(disk) > urgency(fullest) {
                disk
            } else {
                fullest
            }
        })
    }

    /// Whether a disk's logs outgrow it, other than in the distant future.
    pub fn fills(&self, disk: &Disk) -> bool {
        let has_rate = self.sum(disk, |logs| logs.rate) > 0.0;
        let is_distant = has_rate && self.time_to_fill(disk).is_none_or(|seconds| seconds > HORIZON);
        let without_rate = self.sum(disk, |logs| if logs.rate > 0.0 { 0.0 } else { logs.peak() });
        self.peak(disk) > disk.size && (!is_distant || without_rate > disk.size)
    }

    /// The percentage of an empty disk that the known rates would fill in a century. Baselines compare this figure.
    pub fn speed(&self, disk: &Disk) -> u64 {
        let seconds = self.time_to_fill(&Disk { used: None, ..*disk });
        seconds.map_or(0, |seconds| (100.0 * CENTURY / seconds) as u64)
    }

    /// Whether some disk may or may not fill, depending on rates that the scenario does not give.
    pub fn is_uncertain(&self) -> bool {
        self.disks.iter().any(|disk| self.may_fill(disk))
    }

    /// Whether this disk may or may not fill, depending on rates that the scenario does not give.
    pub fn may_fill(&self, disk: &Disk) -> bool {
        let has_unknown = self.sum(disk, |logs| f64::from(logs.ceiling() > logs.peak())) > 0.0;
        !self.fills(disk) && has_unknown && self.sum(disk, Logs::ceiling) > disk.size
    }

    /// Whether one volume of a disk can fill although the volumes together have enough space. Kafka gives each volume
    /// the same number of replicas regardless of size, so the smallest volume may get the largest replicas.
    pub fn may_fill_a_volume(&self) -> bool {
        let mut disks = self.disks.iter().filter(|disk| disk.volumes > 1.0 && !self.fills(disk));
        disks.any(|disk| {
            let mut present = Vec::from_iter(self.logs.iter().filter(|logs| logs.on(disk.broker) > 0.0));
            present.sort_by(|a, b| b.allowed().total_cmp(&a.allowed()));
            let mut slots = (self.sum(disk, |_| 1.0) / disk.volumes).ceil();
            let mut held = 0.0;
            for logs in present {
                let replicas = logs.on(disk.broker).min(slots);
                if replicas > 0.0 {
                    held += replicas * logs.allowed();
                }
                slots -= replicas;
            }
            held > disk.smallest_volume
        })
    }

    /// The seconds until the known rates fill a disk, if they ever do. Assumes that those rates wrote what it holds
    /// now.
    pub fn time_to_fill(&self, disk: &Disk) -> Option<f64> {
        let stored_after = |seconds: f64| self.sum(disk, |logs| logs.peak().min(logs.rate * seconds));
        let time_for = |bytes: f64| greatest(CENTURY, |seconds| stored_after(seconds) <= bytes);
        let used = disk.used.unwrap_or(0.0).min(disk.size);
        (stored_after(CENTURY) > disk.size).then(|| time_for(disk.size) - time_for(used))
    }

    /// The maximum size per replica at which all logs fit, if lowering retention can achieve that.
    pub fn budget_per_replica(&self) -> Option<f64> {
        let largest = self.disks.iter().map(|disk| disk.size).fold(0.0, f64::max);
        let budget = greatest(largest, |budget| {
            let held = |logs: &Logs| if logs.is_cut_by(budget) { budget } else { logs.peak() };
            self.disks
                .iter()
                .all(|disk| self.sum(disk, held) <= disk.size * TARGET_USAGE)
        });
        let cut = Vec::from_iter(self.logs.iter().filter(|logs| logs.is_cut_by(budget)));
        let is_possible = !cut.is_empty() && cut.iter().all(|logs| logs.limits_within(budget).is_some());
        is_possible.then_some(budget)
    }

    /// The topics to blame for filling a disk: those whose retention a cure lowers, or else those with at least an
    /// average share.
    pub fn culprits(&self, disk: &Disk) -> Vec<&str> {
        let mut logs = Vec::from_iter(&self.logs);
        if let Some(budget) = self.budget_per_replica() {
            logs.retain(|logs| logs.is_cut_by(budget));
        } else {
            logs.retain(|logs| logs.on(disk.broker) > 0.0);
            let average = disk.size / logs.len() as f64;
            logs.retain(|logs| logs.on(disk.broker) * logs.peak() >= average);
        }
        let mut topics = Vec::from_iter(logs.iter().map(|logs| logs.topic.as_str()));
        topics.dedup();
        topics
    }
}

/// Binary search for the greatest value up to `max` that satisfies `holds`, or 0. `holds` must be true for all lower
/// values too.
fn greatest(max: f64, holds: impl Fn(f64) -> bool) -> f64 {
    let (mut low, mut high) = (0.0, max);
    for _ in 0..50 {
        let middle = (low + high) / 2.0;
        if holds(middle) {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}

/// The logs of a topic, and of the topics outside the sample that it represents.
fn logs_of(scenario: &Scenario, topic: &Topic) -> Vec<Logs> {
    let described = &scenario.described.topics;
    let mut replicas = BTreeMap::new();
    let listed = described.iter().find(|described| described.name == topic.name);
    let partitions = count_replicas(scenario, topic, listed, &mut replicas);
    let Written {
        rate,
        of_busiest_keys,
        is_complete,
    } = written(scenario, topic);
    let delay_ms = scenario.cluster.config.log_retention_check_interval_ms;
    let mut all = vec![Logs {
        topic: topic.name.clone(),
        config: topic.config.clone(),
        rate: rate / partitions,
        is_known: is_complete && !topic.config.cleanup_policy.compacts(),
        delay: delay_ms.saturating_add(topic.config.file_delete_delay_ms) as f64 / 1e3,
        replicas,
    }];
    if partitions > 1.0 && of_busiest_keys > SKEWED * all[0].rate {
        let mut busiest = all[0].clone();
        all[0].rate = (rate - of_busiest_keys) / partitions;
        busiest.rate = all[0].rate + of_busiest_keys;
        for (one, others) in busiest.replicas.values_mut().zip(all[0].replicas.values_mut()) {
            *one = 1.0;
            *others = (*others - 1.0).max(0.0);
        }
        all.insert(0, busiest);
    }
    let mut replicas = BTreeMap::new();
    for alike in described
        .iter()
        .filter(|other| other.like.as_ref() == Some(&topic.name))
    {
        count_replicas(scenario, topic, Some(alike), &mut replicas);
    }
    if !replicas.is_empty() {
        all.push(Logs {
            rate: 0.0,
            is_known: false,
            replicas,
            ..all[0].clone()
        });
    }
    all
}

/// Adds the replicas of a real topic to each broker's count, and returns the number of its partitions.
fn count_replicas(
    scenario: &Scenario,
    topic: &Topic,
    described: Option<&DescribedTopic>,
    counts: &mut BTreeMap<u32, f64>,
) -> f64 {
    let mut add = |broker: &u32, replicas: f64| *counts.entry(*broker).or_default() += replicas;
    for observer in described.iter().flat_map(|described| &described.observers).flatten() {
        add(observer, 1.0);
    }
    let real_partitions = described.and_then(|described| described.partitions);
    let placed: &[Vec<u32>] = match described {
        Some(described) if !described.replicas.is_empty() => &described.replicas,
        Some(described) if described.like.is_some() || real_partitions.is_some() => &[],
        _ => &topic.replicas,
    };
    if placed.is_empty() {
        let partitions = f64::from(real_partitions.unwrap_or(topic.partitions));
        let each = partitions * f64::from(topic.replication_factor) / f64::from(scenario.cluster.brokers);
        for broker in &scenario.cluster.initial_ids() {
            add(broker, each);
        }
        return partitions;
    }
    for broker in placed.iter().flatten() {
        add(broker, 1.0);
    }
    placed.len() as f64
}

/// The bytes per second that a topic stores, according to the scenario.
struct Written {
    rate: f64,
    /// The part of `rate` that goes to each producer's most frequent key.
    of_busiest_keys: f64,
    /// Whether `rate` covers all writers of the topic.
    is_complete: bool,
}

fn written(scenario: &Scenario, topic: &Topic) -> Written {
    let mut outputs = scenario.workers.iter().flat_map(|workers| workers.outputs());
    let mut written = Written {
        rate: 0.0,
        of_busiest_keys: 0.0,
        is_complete: outputs.all(|output| output != topic.name),
    };
    for producers in scenario
        .producers
        .iter()
        .filter(|group| group.topics.contains(&topic.name))
    {
        let codec = topic.config.compression_type.codec();
        let ratio = match codec.unwrap_or(producers.config.compression_type) {
            Compression::None => Some(1.0),
            _ => producers.compression_ratio,
        };
        if let Some(ratio) = ratio
            && !producers.assumed_rate
        {
            let records = producers.rate * f64::from(producers.count) / producers.topics.len() as f64;
            let rate = records * f64::from(producers.record_size) * (1.0 - producers.tombstones) / ratio;
            written.rate += rate;
            written.of_busiest_keys += rate * busiest_key_share(producers);
        } else {
            written.is_complete = false;
        }
    }
    written
}

fn busiest_key_share(producers: &ProducerGroup) -> f64 {
    /// The number of Zipf weights to sum. Further keys add little, and leaving them out errs on the safe side.
    const MAX_RANKS: u64 = 10_000;
    let share = match producers.keys.distribution {
        _ if producers.config.partitioner_ignore_keys => 0.0,
        Keys::None => 0.0,
        Keys::Uniform { count } => (count as f64).recip(),
        Keys::Hot { count, share } => share.max((count as f64).recip()),
        Keys::Zipf { count, exponent } => {
            let weights = (1..=count.min(MAX_RANKS)).map(|rank| libm::pow(rank as f64, -exponent));
            weights.sum::<f64>().recip()
        }
    };
    match producers.keys.strategy {
        KeyStrategy::Plain => share,
        KeyStrategy::Salted(parts) | KeyStrategy::Compound(parts) => share / f64::from(parts),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    const GIB: f64 = (1u64 << 30) as f64;
    const HOUR: f64 = 3_600.0;

    /// A forecast for three partitions that get 30 kB/s each, with a replica on every 10 GiB disk.
    fn forecast(config: &str, producer: &str, rest: &str) -> Forecast {
        Forecast::of(&scenario(&format!(
            "cluster = {{ hardware = {{ disk_size = '10GiB' }} }}
             topics = [{{ name = 'logs', partitions = 3, config = {{ {config} }} }}]
             producers = [{{ name = 'app', topic = 'logs', rate = 90, record_size = 1000, {producer} }}]
             {rest}"
        )))
    }

    fn assert_near(found: f64, expected: f64) {
        assert!((found / expected - 1.0).abs() < 1e-3, "{found}, not {expected}");
    }

    #[test]
    fn a_replica_holds_its_retention_a_segment_and_what_awaits_deletion() {
        let late = 30e3 * 360.0;
        for (config, expected) in [
            ("", 30e3 * 168.0 * HOUR + GIB + late),
            ("'retention.bytes' = 1073741824", 2.0 * GIB + late),
            ("'retention.ms' = 3600000, 'segment.ms' = 3600000", 60e3 * HOUR + late),
            ("'cleanup.policy' = 'compact'", GIB + late),
        ] {
            assert_near(forecast(config, "count = 1", "").logs[0].peak(), expected);
        }
        assert!(
            forecast("'retention.ms' = -1", "count = 1", "").logs[0]
                .peak()
                .is_infinite()
        );
    }

    #[test]
    fn the_smallest_free_space_fills_first() {
        let empty = forecast("", "count = 1", "");
        assert_near(empty.time_to_fill(&empty.disks[0]).unwrap(), 10.0 * GIB / 90e3);
        let used = forecast("", "count = 1", "described.disks = [{ broker = 2, used = '9GiB' }]");
        let fullest = used.fullest().unwrap();
        assert_eq!(fullest.broker, 2);
        assert_near(used.time_to_fill(fullest).unwrap(), GIB / 90e3);
        let bounded = forecast("'retention.bytes' = 1073741824", "count = 1", "");
        assert_eq!(bounded.time_to_fill(&bounded.disks[0]), None);
    }

    #[test]
    fn an_assumed_rate_fills_nothing_and_proves_nothing() {
        for (config, peak, is_uncertain) in [
            ("", 0.0, true),
            ("'retention.bytes' = 1073741824", 0.0, false),
            ("'retention.bytes' = 4294967296", 0.0, true),
            ("'retention.bytes' = 4294967296, 'retention.ms' = -1", 12.0 * GIB, false),
        ] {
            let forecast = forecast(config, "assumed_rate = true", "");
            assert_eq!(forecast.peak(&forecast.disks[0]), peak, "{config}");
            assert_eq!(forecast.is_uncertain(), is_uncertain, "{config}");
        }
    }

    #[test]
    fn topics_outside_the_sample_take_room_too() {
        let config = "'retention.bytes' = 1073741824, 'retention.ms' = -1";
        let alike = "described.topics = [{ name = 'more', like = 'logs', partitions = 9 }]";
        let forecast = forecast(config, "assumed_rate = true", alike);
        assert_near(forecast.peak(&forecast.disks[0]), 12.0 * GIB);
        assert_eq!(forecast.culprits(&forecast.disks[0]), ["logs"]);
    }

    #[test]
    fn lower_retention_fits_and_spares_compacted_topics() {
        let weak = forecast("", "count = 1", "");
        let budget = weak.budget_per_replica().unwrap();
        let (retention, segment) = weak.logs[0].limits_within(budget).unwrap();
        let limits = format!("'retention.bytes' = {retention}, 'segment.bytes' = {segment}");
        let cured = forecast(&limits, "count = 1", "");
        let share = cured.peak(&cured.disks[0]) / cured.disks[0].size;
        assert!((0.74..=TARGET_USAGE).contains(&share), "{share}");

        let segments = forecast(
            "'retention.bytes' = 1000000, 'segment.bytes' = 2000000000",
            "count = 1",
            "",
        );
        assert_eq!(segments.logs[0].limits_within(GIB), Some((1_000_000, 1 << 28)));
        assert_eq!(segments.logs[0].limits_within(5e6), None);

        let small = "described.disks = [{ broker = 1, size = '1GiB' }]";
        let compacted = forecast("'cleanup.policy' = 'compact,delete'", "count = 1", small);
        assert_eq!(compacted.budget_per_replica(), None);
        assert_eq!(compacted.culprits(&compacted.disks[0]), ["logs"]);
    }

    #[test]
    fn the_partition_of_a_hot_key_fills_a_disk_that_even_partitions_would_not() {
        let spread = |keys: &str| {
            let forecast = Forecast::of(&scenario(&format!(
                "cluster = {{ brokers = 6, hardware = {{ disk_size = '20GiB' }} }}
                 topics = [{{ name = 'logs', partitions = 6, replication_factor = 1 }}]
                 producers = [{{ name = 'app', topic = 'logs', rate = 90, record_size = 1000, keys = {keys} }}]"
            )));
            !forecast.fills(&forecast.disks[0])
        };
        assert!(spread("{ distribution = 'uniform', count = 1000 }"));
        assert!(!spread("{ distribution = 'uniform', count = 1 }"));
        assert!(!spread("{ distribution = 'hot', count = 1000, share = 0.5 }"));
        assert!(spread(
            "{ distribution = 'hot', count = 1000, share = 0.5, salted = 60 }"
        ));
    }

    #[test]
    fn a_disk_that_takes_decades_does_not_fill_and_a_faster_one_is_graded_worse() {
        let with_disks = |size: &str| {
            let disks = [1, 2, 3].map(|broker| format!("{{ broker = {broker}, size = '{size}' }}"));
            let rest = format!("described.disks = [{}]", disks.join(", "));
            let forecast = forecast("'retention.ms' = -1", "count = 1", &rest);
            (forecast.fills(&forecast.disks[0]), forecast.speed(&forecast.disks[0]))
        };
        let (small, large, huge) = (with_disks("100GiB"), with_disks("1000GiB"), with_disks("90000GiB"));
        assert!(small.0 && large.0 && !huge.0);
        assert!(small.1 > large.1 && large.1 > huge.1);
    }

    #[test]
    fn replicas_must_fit_on_the_smallest_volume() {
        for (volumes, may_fill) in [("volumes = 1", false), ("volumes = 3", false), ("volumes = 6", true)] {
            let rest = format!("described.disks = [{{ broker = 1, {volumes} }}]");
            let forecast = forecast("'retention.bytes' = 1073741824", "count = 1", &rest);
            assert_eq!(forecast.may_fill_a_volume(), may_fill, "{volumes}");
        }
    }
}
