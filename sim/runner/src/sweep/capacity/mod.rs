//! How much load a design sustains: its trial at rising rates, until it falls behind.

use core::time::Duration;

use reports::capacity::Point;
use reports::record::{NodeUsage, RunRecord};
use reports::units::show_count;
use sim_scenario::scenario::{ProducerGroup, Scenario};

use self::backlog::{Lag, Trend, Window, tolerated, uncommitted};
use self::remedies::{Path, Remedy};
use crate::trial::outcome::{Outcome, Signature};

mod backlog;
mod remedies;

/// The search ends when the lowest rate that is too high is at most so many times the highest that is not.
const PRECISION: f64 = 1.05;
/// No further from the scenario's own rate than by this factor.
const FARTHEST: f64 = 16_384.0;
/// Who is behind by what comes in during so many seconds, when the load ends, does not keep up.
const BEHIND: f64 = 1.0;
/// Workers may be behind, besides, by what comes in while they process a record so many times: the next ones wait behind it.
const QUEUE: f64 = 3.0;
/// Unless the user says otherwise, the load lasts at least this long after the last client has started.
const LEAST_LOAD: Duration = Duration::from_secs(12);
/// The page cache holds what the disks write in so many seconds. Under a lasting load it fills, however large it is.
const CACHED: f64 = 0.05;
/// A setting is the limit if relaxing it lets the design carry this many times a rate that was too high.
const GAIN: f64 = 1.1;
/// A disk or a network card that needs this share of the time for its bytes has no room left. With few records, chance
/// would hide the backlog.
const FULL: f64 = 0.99;
/// Hardware that is busy for a larger share of the time is what limits a design.
const BUSY: f64 = 0.85;

/// Tries rates until two are found that are close to each other, of which `is_carried` says yes to the lower one only, or
/// until it is clear that there are none such near. Factors of the scenario's own rates.
pub fn search(mut is_carried: impl FnMut(f64) -> bool) {
    let (mut carried, mut too_high) = (None, None);
    let mut factor = 1.0_f64;
    while (FARTHEST.recip()..=FARTHEST).contains(&factor) {
        match is_carried(factor) {
            true => carried = Some(factor),
            false => too_high = Some(factor),
        }
        factor = match (carried, too_high) {
            (Some(low), Some(high)) if high / low <= PRECISION => return,
            (Some(low), Some(high)) => (low * high).sqrt(),
            (Some(low), None) => low * 2.0,
            (None, Some(high)) => high / 2.0,
            (None, None) => return,
        };
    }
}

/// The scenario with so many times its rates. Its limits on a trial grow with them.
pub fn scaled(scenario: &Scenario, factor: f64) -> Scenario {
    let mut scenario = scenario.clone();
    for producer in &mut scenario.producers {
        producer.rate *= factor;
        producer.schedule.iter_mut().for_each(|change| change.rate *= factor);
    }
    let limits = &mut scenario.limits;
    for limit in [&mut limits.events, &mut limits.records, &mut limits.memory] {
        *limit = (*limit as f64 * factor.max(1.0)) as u64;
    }
    scenario
}

/// The scenario as it is after a long time: its page caches are nearly full. Its load lasts for `duration`, or else long
/// enough for a steady state. A rate that changes stays at its peak, and a key that becomes hot is hot throughout.
pub fn sustained(scenario: &Scenario, duration: Option<Duration>) -> Scenario {
    let mut sustained = scenario.clone();
    sustained.duration = duration.unwrap_or(scenario.duration.max(last_start(scenario) + LEAST_LOAD));
    for group in &mut sustained.producers {
        group.rate = group.peak_rate(scenario.duration);
        group.schedule.clear();
        (group.keys.start, group.keys.stop) = (None, None);
        group.stop = group.stop.filter(|stop| *stop < scenario.duration);
    }
    let times = sustained.duration.div_duration_f64(scenario.duration).max(1.0);
    let limits = &mut sustained.limits;
    limits.sim_time += sustained.duration.saturating_sub(scenario.duration);
    for limit in [&mut limits.events, &mut limits.records, &mut limits.memory] {
        *limit = ((*limit as f64 * times) as u64).min(i64::MAX as u64);
    }
    let hardware = &mut sustained.cluster.hardware;
    let cached = hardware.disk_bytes_per_sec as f64 * f64::from(hardware.disks) * CACHED;
    if hardware.dirty_limit.is_some() {
        // The default size would shrink with the limit.
        hardware.page_cache = Some(hardware.page_cache_bytes());
    }
    hardware.dirty_limit = hardware.dirty_limit.map(|limit| limit.min(cached as u64));
    sustained
}

/// When the last of the clients starts that start at all.
fn last_start(scenario: &Scenario) -> Duration {
    let producers = scenario.producers.iter().map(|group| group.start);
    let consumers = scenario.consumers.iter().map(|group| group.start);
    let starts = producers
        .chain(consumers)
        .chain(scenario.workers.iter().map(|group| group.start));
    starts
        .filter(|start| *start < scenario.duration)
        .max()
        .unwrap_or_default()
}

/// The records per second of the producers that still send when the load ends.
pub fn final_rate(scenario: &Scenario) -> f64 {
    let sending = scenario
        .producers
        .iter()
        .filter(|group| group.start < scenario.duration && group.stop.is_none_or(|stop| stop >= scenario.duration));
    sending
        .map(|group| f64::from(group.count) * group.peak_rate(scenario.duration))
        .sum()
}

/// How many records a second the producers are to send together, on average between these times.
pub fn offered(scenario: &Scenario, from: Duration, until: Duration) -> f64 {
    let of_group = |group: &ProducerGroup| group.records(from, until);
    let records: f64 = scenario.producers.iter().map(of_group).sum();
    records / (until - from).as_secs_f64()
}

/// What a trial of this scenario says of it; the trial must have a record.
///
/// # Panics
/// Without a record.
pub fn point(scenario: &Scenario, outcome: &Outcome) -> Point {
    assess(scenario, outcome).point
}

/// What one trial says of a design.
pub struct Assessment {
    pub point: Point,
    trouble: Option<Trouble>,
    /// The setting that probably limits it.
    suspect: Option<Remedy>,
}

/// # Panics
/// Without a record.
pub fn assess(scenario: &Scenario, outcome: &Outcome) -> Assessment {
    let record = outcome.record.as_ref().expect("it was asked for");
    let lags = Lag::all(scenario, record);
    let window = Window::of(scenario, record);
    let trouble = match &window {
        Ok(window) => falls_behind(scenario, record, window, &lags).or_else(|| fails(scenario, outcome)),
        Err(why) => Some((Trouble::Unsteady, format!("there is no steady state: {why}"))),
    };
    let catches_up = |window: &Window| {
        let mut backlogs = lags.iter().map(|lag| lag.series.clone()).chain([uncommitted(record)]);
        backlogs.any(|backlog| window.trend(&backlog) == Trend::Shrinks)
    };
    let (trouble, said) = trouble.unzip();
    let (limit, suspect) = trouble.map(|trouble| limit(trouble, &lags, &record.usage)).unzip();
    let (busiest, busy) = busiest(&record.usage);
    let latencies = outcome.latencies.iter();
    let point = Point {
        rate: final_rate(scenario),
        is_steady: trouble.is_none() && window.is_ok_and(|window| !catches_up(&window)),
        limit,
        setting: None,
        trouble: said,
        behind: lags.first().map_or(0, |lag| lag.records),
        stored: stored(record, scenario.duration),
        busiest,
        busy,
        latencies: latencies
            .map(|(span, latency)| (*span, latency.percentiles()))
            .collect(),
    };
    Assessment {
        point,
        trouble,
        suspect: suspect.flatten(),
    }
}

impl Assessment {
    /// Whether another rate could fare better.
    pub fn depends_on_rate(&self) -> bool {
        self.trouble != Some(Trouble::Unsteady)
    }

    /// Finds the setting that keeps `scenario`, of which this is the assessment, from carrying its rate: the first with which
    /// `is_carried` holds for a higher one.
    pub fn find_setting(&mut self, scenario: &Scenario, mut is_carried: impl FnMut(&Scenario) -> bool) {
        let (Some(suspect), Some(limit)) = (self.suspect, &mut self.point.limit) else {
            return;
        };
        let excluded = match self.trouble {
            Some(Trouble::Consumers(_)) => Path::Write,
            _ => Path::Read,
        };
        let others = remedies::ALL.iter();
        let others = others.filter(|remedy| remedy.path != excluded && remedy.setting != suspect.setting);
        let higher = scaled(scenario, GAIN);
        let found = [&suspect].into_iter().chain(others).find_map(|remedy| {
            let (relaxed, names) = remedy.relaxed(&higher)?;
            is_carried(&relaxed).then_some((remedy, names))
        });
        let Some((remedy, names)) = found else {
            *limit += "; no single setting that was tried raises the capacity by a tenth";
            return;
        };
        let rate = count(self.point.rate * GAIN);
        let (setting, change) = (names.join("` and `"), remedy.change);
        *limit = match remedy.setting == suspect.setting {
            true => format!("{limit}; with `{setting}` {change}, {rate} records/s are carried"),
            false => format!("`{setting}`; with it {change}, {rate} records/s are carried"),
        };
        self.point.setting = Some(names.join(", "));
    }
}

/// Who does not keep up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Trouble {
    Producers,
    /// By the index of their lag.
    Consumers(usize),
    /// Nobody can tell.
    Unsteady,
    /// A measure says so.
    Nobody,
    /// The trial failed or could not be judged, which need not be due to the rate.
    Verdict,
}

/// Bytes that a record takes up, on all disks together.
fn stored(record: &RunRecord, duration: Duration) -> f64 {
    let last = (duration.as_secs_f64() / record.bucket_seconds) as usize;
    let first = record
        .throughput
        .produced
        .iter()
        .position(|rate| *rate > 0.0)
        .unwrap_or(0);
    let on_disks = |bucket: usize| {
        let disks = record.storage.iter();
        disks.filter_map(|disk| disk.bytes.get(bucket)).sum::<u64>()
    };
    let committed = record.throughput.committed.get(first..last).unwrap_or_default();
    let records = committed.iter().sum::<f64>() * record.bucket_seconds;
    let bytes = on_disks(last.saturating_sub(1)).saturating_sub(on_disks(first.saturating_sub(1)));
    bytes as f64 / records.max(1.0)
}

/// Who does not keep up, and how that shows.
fn falls_behind(scenario: &Scenario, record: &RunRecord, window: &Window, lags: &[Lag]) -> Option<(Trouble, String)> {
    // A trial that a limit has cut off says nothing of the rest of its load.
    if record.sim_seconds < scenario.duration.as_secs_f64() {
        return None;
    }
    let Window { due, seconds, .. } = *window;
    let produced = record.throughput.produced.iter().take(window.buckets.end);
    let sent = produced.skip(window.buckets.start).sum::<f64>() * record.bucket_seconds;
    if sent < due * seconds - tolerated(due * seconds) {
        let said = format!(
            "producers hand over {} records/s of {}",
            count(sent / seconds),
            count(due)
        );
        return Some((Trouble::Producers, said));
    }
    let is_behind = |backlog: &[f64], slack: f64| match window.trend(backlog) {
        Trend::Grows => true,
        Trend::Steady => window.last(backlog) > (slack * due).max(1.0),
        Trend::Shrinks => false,
    };
    let waiting = uncommitted(record);
    if is_behind(&waiting, BEHIND) {
        let said = format!(
            "{} records were sent and are not committed",
            count(window.last(&waiting))
        );
        return Some((Trouble::Producers, said));
    }
    // Without a page cache, the time of a disk includes its fsyncs, which fill whatever time there is.
    let has_cache = scenario.cluster.hardware.dirty_limit.is_some();
    // Usage also covers the time before the topics existed.
    let all = record.throughput.produced.iter().take(window.buckets.end).sum::<f64>() * record.bucket_seconds;
    let until = Duration::from_secs_f64(window.buckets.end as f64 * record.bucket_seconds);
    let loaded = (all / (offered(scenario, Duration::ZERO, until) * until.as_secs_f64())).min(1.0);
    let is_full = |node: &&NodeUsage| {
        let disk = if has_cache { node.disk } else { node.writes };
        disk.max(node.network_in).max(node.network_out) >= FULL * loaded
    };
    if let Some(node) = record.usage.iter().find(is_full) {
        return Some((Trouble::Producers, format!("{} has no bandwidth left", node.node)));
    }
    let processing = scenario.workers.iter().map(|group| group.processing).max();
    let slack = BEHIND + QUEUE * processing.unwrap_or_default().as_secs_f64();
    let index = lags.iter().position(|lag| is_behind(&lag.series, slack))?;
    let said = format!(
        "{} is {} records behind",
        lags[index].consumer,
        show_count(lags[index].records)
    );
    Some((Trouble::Consumers(index), said))
}

/// A measure that is missed, or a verdict that is not as expected.
fn fails(scenario: &Scenario, outcome: &Outcome) -> Option<(Trouble, String)> {
    let missed = scenario.measures.iter().zip(&outcome.measures);
    let mut missed = missed.filter(|(measure, measured)| measure.below.is_some() && measured.is_met == Some(false));
    if let Some((_, measured)) = missed.next() {
        return Some((Trouble::Nobody, measured.evidence.clone()));
    }
    let signature = outcome.judgement.failure()?;
    let is_trouble = !matches!(signature, Signature::Measure(_));
    is_trouble.then(|| (Trouble::Verdict, signature.readable()))
}

fn count(records: f64) -> String {
    show_count(records.round() as u64)
}

/// The busiest part of the hardware, and the share of the time in which it was.
pub fn busiest(usage: &[NodeUsage]) -> (String, f64) {
    busiest_part(usage).map_or_else(Default::default, |(part, share, _)| (part, share))
}

/// The same with the setting that sizes it.
fn busiest_part(usage: &[NodeUsage]) -> Option<(String, f64, Remedy)> {
    let parts = usage.iter().flat_map(|node| {
        // A process that writes waits for its disk.
        let process = node.cpu + node.writes;
        let process = if node.cpu >= node.writes {
            ("CPU", process, remedies::CORES)
        } else {
            ("disk", process, remedies::DISK)
        };
        let others = [
            ("network threads", node.network_threads, remedies::NETWORK_THREADS),
            ("I/O threads", node.io_threads, remedies::IO_THREADS),
            ("network card (out)", node.network_out, remedies::NIC),
            ("network card (in)", node.network_in, remedies::NIC),
            ("disk", node.disk, remedies::DISK),
        ];
        let parts = [process].into_iter().chain(others);
        parts.map(|(part, share, remedy)| (part, &node.node, share.min(1.0), remedy))
    });
    let (part, node, share, remedy) = parts.max_by(|a, b| a.2.total_cmp(&b.2))?;
    Some((format!("{part} of {node}"), share, remedy))
}

/// What seems to limit a design that does not keep up, and the setting to try first.
fn limit(trouble: Trouble, lags: &[Lag], usage: &[NodeUsage]) -> (String, Option<Remedy>) {
    let (busiest, busy, sized_by) = busiest_part(usage).expect("a trial has nodes");
    let percent = busy * 100.0;
    let hardware = format!("no part of the hardware is saturated (busiest: {busiest}, {percent:.0} %)");
    match trouble {
        Trouble::Unsteady => ("not known without a steady state".to_owned(), None),
        Trouble::Verdict => {
            let said = "not known: the trial failed, perhaps for another reason than its rate";
            (said.to_owned(), None)
        }
        _ if busy >= BUSY => (
            format!("{busiest}, busy for {percent:.0} % of the time"),
            Some(sized_by),
        ),
        Trouble::Consumers(index) => {
            let Lag {
                consumer,
                records,
                worst: (partition, most),
                partitions,
                ..
            } = &lags[index];
            let said = match *partitions > 1 && most * 2 > *records {
                true => format!(
                    "partition {partition}, which has {} % of the lag of {consumer}",
                    most * 100 / records
                ),
                false => format!("the programs of {consumer}"),
            };
            (said, Some(remedies::PROCESSING))
        }
        Trouble::Producers => (format!("the write path, while {hardware}"), Some(remedies::BATCH_SIZE)),
        Trouble::Nobody => (format!("a measure of the scenario: {hardware}"), None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_ends_close_to_the_limit() {
        for limit in [0.003, 0.7, 1.0, 1.02, 7.3, 900.0] {
            let mut tried = Vec::new();
            search(|factor| {
                tried.push(factor);
                factor <= limit
            });
            let carried = tried
                .iter()
                .copied()
                .filter(|factor| *factor <= limit)
                .fold(0.0, f64::max);
            let too_high = tried
                .iter()
                .copied()
                .filter(|factor| *factor > limit)
                .fold(f64::MAX, f64::min);
            assert!(too_high / carried <= PRECISION, "{limit}: {tried:?}");
            assert!(tried.len() < 20, "{tried:?}");
        }
    }

    #[test]
    fn a_design_without_a_limit_ends_the_search() {
        for answer in [true, false] {
            let mut count = 0;
            search(|_| {
                count += 1;
                answer
            });
            assert_eq!(count, 15);
        }
    }
}
