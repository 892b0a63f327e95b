//! Finds how much load a design sustains, by running its trial at rising rates until it falls behind.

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

/// The search ends when the ratio of the lowest failing rate to the highest passing rate is at most this.
const PRECISION: f64 = 1.05;
/// The largest factor by which the search moves away from the scenario's own rate.
const FARTHEST: f64 = 16_384.0;
/// The largest backlog at the end of the load that still counts as keeping up, in seconds of input.
const BEHIND: f64 = 1.0;
/// The extra backlog allowed for workers, in processing times' worth of input, because records queue behind the one
/// being processed.
const QUEUE: f64 = 3.0;
/// Unless the user says otherwise, the load lasts at least this long after the last client has started.
const MIN_LOAD: Duration = Duration::from_secs(12);
/// The limit on dirty page cache, in seconds of disk writes. It is small because sustained load fills a cache of any
/// size.
const CACHED: f64 = 0.05;
/// A setting counts as the bottleneck if relaxing it lets the design sustain this multiple of a rate that was too high.
const GAIN: f64 = 1.1;
/// The utilisation at which a disk or a network card has no bandwidth left. This is checked besides the backlog, whose
/// growth would be lost in noise if there are few records.
const FULL: f64 = 0.99;
/// The utilisation from which a piece of hardware counts as the bottleneck.
const BUSY: f64 = 0.85;

/// Searches for two close rates such that `is_carried` holds only for the lower one, or gives up beyond [`FARTHEST`].
/// Rates are given as factors of the scenario's own rates.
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

/// The scenario with its rates multiplied by `factor`. The trial's limits grow accordingly.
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

/// The scenario in its long-run state, with nearly full page caches. Its load lasts for `duration`, or else long enough
/// to reach a steady state. A varying rate stays at its peak, and a key that becomes hot is hot throughout.
pub fn sustained(scenario: &Scenario, duration: Option<Duration>) -> Scenario {
    let mut sustained = scenario.clone();
    sustained.duration = duration.unwrap_or(scenario.duration.max(last_start(scenario) + MIN_LOAD));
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
        // Pin the page cache size, whose default would shrink with the dirty limit.
        hardware.page_cache = Some(hardware.page_cache_bytes());
    }
    hardware.dirty_limit = hardware.dirty_limit.map(|limit| limit.min(cached as u64));
    sustained
}

/// The start time of the last client that starts before the load ends.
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

/// The producers' combined configured rate in records per second, averaged between `from` and `until`.
pub fn offered(scenario: &Scenario, from: Duration, until: Duration) -> f64 {
    let of_group = |group: &ProducerGroup| group.records(from, until);
    let records: f64 = scenario.producers.iter().map(of_group).sum();
    records / (until - from).as_secs_f64()
}

/// The assessment of a design at one rate.
pub struct Assessment {
    pub point: Point,
    problem: Option<Problem>,
    /// The setting that is probably the bottleneck.
    suspect: Option<Remedy>,
}

/// # Panics
/// If the outcome has no run record.
pub fn assess(scenario: &Scenario, outcome: &Outcome) -> Assessment {
    let record = outcome.record.as_ref().expect("it was asked for");
    let lags = Lag::all(scenario, record);
    let window = Window::of(scenario, record);
    let problem = match &window {
        Ok(window) => falls_behind(scenario, record, window, &lags).or_else(|| fails(scenario, outcome)),
        Err(why) => Some((Problem::Unsteady, format!("there is no steady state: {why}"))),
    };
    let catches_up = |window: &Window| {
        let mut backlogs = lags.iter().map(|lag| lag.series.clone()).chain([uncommitted(record)]);
        backlogs.any(|backlog| window.trend(&backlog) == Trend::Shrinks)
    };
    let (problem, text) = problem.unzip();
    let (limit, suspect) = problem.map(|problem| limit(problem, &lags, &record.usage)).unzip();
    let (busiest, busy) = busiest(&record.usage);
    let latencies = outcome.latencies.iter();
    let point = Point {
        rate: final_rate(scenario),
        is_steady: problem.is_none() && window.is_ok_and(|window| !catches_up(&window)),
        limit,
        setting: None,
        trouble: text,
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
        problem,
        suspect: suspect.flatten(),
    }
}

impl Assessment {
    /// Whether another rate could fare better.
    pub fn depends_on_rate(&self) -> bool {
        self.problem != Some(Problem::Unsteady)
    }

    /// Finds the setting that keeps the assessed `scenario` from sustaining its rate: the first one that, when relaxed,
    /// makes `is_carried` hold at a higher rate.
    pub fn find_setting(&mut self, scenario: &Scenario, mut is_carried: impl FnMut(&Scenario) -> bool) {
        let (Some(suspect), Some(limit)) = (self.suspect, &mut self.point.limit) else {
            return;
        };
        let excluded = match self.problem {
            Some(Problem::Consumers(_)) => Path::Write,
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

/// Why a rate was not sustained.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Problem {
    Producers,
    /// The consumers fell behind. Holds their index in the list of lags.
    Consumers(usize),
    /// The trial has no steady state to judge by.
    Unsteady,
    /// No client fell behind, but a measure was missed.
    MissedMeasure,
    /// The trial failed or could not be judged, which need not be due to the rate.
    Verdict,
}

/// The bytes stored per record, over all disks.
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

/// Finds who does not keep up, with a description of the evidence.
fn falls_behind(scenario: &Scenario, record: &RunRecord, window: &Window, lags: &[Lag]) -> Option<(Problem, String)> {
    // A trial that a limit cut off says nothing about the rest of its load.
    if record.sim_seconds < scenario.duration.as_secs_f64() {
        return None;
    }
    let Window { due, seconds, .. } = *window;
    let produced = record.throughput.produced.iter().take(window.buckets.end);
    let sent = produced.skip(window.buckets.start).sum::<f64>() * record.bucket_seconds;
    if sent < due * seconds - tolerated(due * seconds) {
        let text = format!(
            "producers hand over {} records/s of {}",
            count(sent / seconds),
            count(due)
        );
        return Some((Problem::Producers, text));
    }
    let is_behind = |backlog: &[f64], slack: f64| match window.trend(backlog) {
        Trend::Grows => true,
        Trend::Steady => window.last(backlog) > (slack * due).max(1.0),
        Trend::Shrinks => false,
    };
    let waiting = uncommitted(record);
    if is_behind(&waiting, BEHIND) {
        let text = format!(
            "{} records were sent and are not committed",
            count(window.last(&waiting))
        );
        return Some((Problem::Producers, text));
    }
    // Without a page cache, fsyncs keep a disk busy at any load, so judge it by the time spent waiting for writes.
    let has_cache = scenario.cluster.hardware.dirty_limit.is_some();
    // Usage is averaged over time that includes the idle period before the topics existed, so lower `FULL` in
    // proportion.
    let all = record.throughput.produced.iter().take(window.buckets.end).sum::<f64>() * record.bucket_seconds;
    let until = Duration::from_secs_f64(window.buckets.end as f64 * record.bucket_seconds);
    let loaded = (all / (offered(scenario, Duration::ZERO, until) * until.as_secs_f64())).min(1.0);
    let is_full = |node: &&NodeUsage| {
        let disk = if has_cache { node.disk } else { node.writes };
        disk.max(node.network_in).max(node.network_out) >= FULL * loaded
    };
    if let Some(node) = record.usage.iter().find(is_full) {
        return Some((Problem::Producers, format!("{} has no bandwidth left", node.node)));
    }
    let processing = scenario.workers.iter().map(|group| group.processing).max();
    let slack = BEHIND + QUEUE * processing.unwrap_or_default().as_secs_f64();
    let index = lags.iter().position(|lag| is_behind(&lag.series, slack))?;
    let text = format!(
        "{} is {} records behind",
        lags[index].consumer,
        show_count(lags[index].records)
    );
    Some((Problem::Consumers(index), text))
}

/// Finds a missed measure or an unexpected verdict.
fn fails(scenario: &Scenario, outcome: &Outcome) -> Option<(Problem, String)> {
    let missed = scenario.measures.iter().zip(&outcome.measures);
    let mut missed = missed.filter(|(measure, measured)| measure.below.is_some() && measured.is_met == Some(false));
    if let Some((_, measured)) = missed.next() {
        return Some((Problem::MissedMeasure, measured.evidence.clone()));
    }
    let signature = outcome.judgement.failure()?;
    let is_problem = !matches!(signature, Signature::Measure(_));
    is_problem.then(|| (Problem::Verdict, signature.readable()))
}

fn count(records: f64) -> String {
    show_count(records.round() as u64)
}

/// The busiest piece of hardware, and its utilisation.
pub fn busiest(usage: &[NodeUsage]) -> (String, f64) {
    busiest_part(usage).map_or_else(Default::default, |(part, share, _)| (part, share))
}

/// Like [`busiest`], and also returns the setting that sizes that hardware.
fn busiest_part(usage: &[NodeUsage]) -> Option<(String, f64, Remedy)> {
    let parts = usage.iter().flat_map(|node| {
        // A process cannot compute while it waits to write, so add both shares, and blame the larger.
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

/// Describes the likely bottleneck of a design that does not keep up, and returns the setting to try first.
fn limit(problem: Problem, lags: &[Lag], usage: &[NodeUsage]) -> (String, Option<Remedy>) {
    let (busiest, busy, sized_by) = busiest_part(usage).expect("a trial has nodes");
    let percent = busy * 100.0;
    let hardware = format!("no part of the hardware is saturated (busiest: {busiest}, {percent:.0} %)");
    match problem {
        Problem::Unsteady => ("not known without a steady state".to_owned(), None),
        Problem::Verdict => {
            let text = "not known: the trial failed, perhaps for another reason than its rate";
            (text.to_owned(), None)
        }
        _ if busy >= BUSY => (
            format!("{busiest}, busy for {percent:.0} % of the time"),
            Some(sized_by),
        ),
        Problem::Consumers(index) => {
            let Lag {
                consumer,
                records,
                worst: (partition, max),
                partitions,
                ..
            } = &lags[index];
            let text = match *partitions > 1 && max * 2 > *records {
                true => format!(
                    "partition {partition}, which has {} % of the lag of {consumer}",
                    max * 100 / records
                ),
                false => format!("the programs of {consumer}"),
            };
            (text, Some(remedies::PROCESSING))
        }
        Problem::Producers => (format!("the write path, while {hardware}"), Some(remedies::BATCH_SIZE)),
        Problem::MissedMeasure => (format!("a measure of the scenario: {hardware}"), None),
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
        for response in [true, false] {
            let mut count = 0;
            search(|_| {
                count += 1;
                response
            });
            assert_eq!(count, 15);
        }
    }
}
