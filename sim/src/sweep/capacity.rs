//! How much load a design sustains: its trial at rising rates, until it falls behind.

use core::time::Duration;

use reports::capacity::Point;
use reports::record::{NodeUsage, RunRecord};

use crate::runner::outcome::Outcome;
use crate::scenario::{ProducerGroup, Scenario};
use crate::units::show_count;
use crate::verdict::readable;

/// The search ends when the lowest rate that is too high is at most so many times the highest that is not.
const PRECISION: f64 = 1.05;
/// No further from the scenario's own rate than by this factor.
const FARTHEST: f64 = 16_384.0;
/// Who is behind by what comes in during so many seconds, when the load ends, does not keep up.
const BEHIND: f64 = 1.0;
/// Workers may be behind, besides, by what comes in while they process a record so many times: the next ones wait behind it.
const QUEUE: f64 = 3.0;
/// Producers that send less than this share of what is due do not keep up.
const SENT: f64 = 0.95;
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
#[must_use]
pub fn scaled(scenario: &Scenario, factor: f64) -> Scenario {
    let mut scenario = scenario.clone();
    for producer in &mut scenario.producers {
        producer.rate *= factor;
    }
    let limits = &mut scenario.limits;
    for limit in [&mut limits.events, &mut limits.records, &mut limits.memory] {
        *limit = (*limit as f64 * factor.max(1.0)) as u64;
    }
    scenario
}

/// How many records a second the producers are to send together, on average between these times.
#[must_use]
pub fn offered(scenario: &Scenario, from: Duration, until: Duration) -> f64 {
    let of_group = |group: &ProducerGroup| {
        let stop = group.stop.map_or(until, |stop| stop.min(until));
        let active = stop.saturating_sub(group.start.max(from));
        f64::from(group.count) * group.rate * active.as_secs_f64()
    };
    let records: f64 = scenario.producers.iter().map(of_group).sum();
    records / (until - from).as_secs_f64()
}

/// What a trial of this scenario says of it; the trial must have a record.
///
/// # Panics
/// Without a record.
#[must_use]
pub fn point(scenario: &Scenario, outcome: &Outcome) -> Point {
    let record = outcome.record.as_ref().expect("it was asked for");
    let lag = Lag::of(record, scenario.duration);
    let trouble = trouble(scenario, outcome, record, &lag);
    let (busiest, busy) = busiest(&record.usage);
    let latencies = outcome.latencies.iter();
    Point {
        rate: offered(scenario, Duration::ZERO, scenario.duration),
        limit: trouble
            .as_ref()
            .map(|(trouble, _)| limit(*trouble, &lag, &busiest, busy)),
        trouble: trouble.map(|(_, said)| said),
        behind: lag.records,
        stored: stored(record, scenario.duration),
        busiest,
        busy,
        latencies: latencies
            .map(|(span, latency)| (*span, latency.percentiles()))
            .collect(),
    }
}

/// Who does not keep up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Trouble {
    Producers,
    Consumers,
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

/// Who is farthest behind when the load ends.
#[derive(Default)]
struct Lag {
    consumer: String,
    records: u64,
    /// The partition with the largest part of it, and that part.
    worst: (String, u64),
    partitions: usize,
}

impl Lag {
    fn of(record: &RunRecord, duration: Duration) -> Lag {
        let last = (duration.as_secs_f64() / record.bucket_seconds).ceil() as usize;
        let mut lags: Vec<Lag> = Vec::new();
        for series in &record.lag {
            let behind = series.records.get(last.saturating_sub(1)).or(series.records.last());
            let behind = behind.copied().unwrap_or(0);
            if lags.last().is_none_or(|lag| lag.consumer != series.consumer) {
                let consumer = series.consumer.clone();
                lags.push(Lag {
                    consumer,
                    ..Lag::default()
                });
            }
            let lag = lags.last_mut().expect("one was pushed");
            lag.records += behind;
            lag.partitions += 1;
            if behind >= lag.worst.1 {
                lag.worst = (series.partition.clone(), behind);
            }
        }
        lags.into_iter().max_by_key(|lag| lag.records).unwrap_or_default()
    }
}

/// Who does not keep up, and how that shows.
fn trouble(scenario: &Scenario, outcome: &Outcome, record: &RunRecord, lag: &Lag) -> Option<(Trouble, String)> {
    let duration = scenario.duration;
    let (half, due) = (duration / 2, offered(scenario, duration / 2, duration));
    let bucket = |time: Duration| (time.as_secs_f64() / record.bucket_seconds) as usize;
    let sum = |rates: &[f64], from: usize| {
        let rates = rates.get(from..bucket(duration).min(rates.len()));
        rates.unwrap_or_default().iter().sum::<f64>() * record.bucket_seconds
    };
    let (produced, committed) = (&record.throughput.produced, &record.throughput.committed);
    let sent = sum(produced, bucket(half)) / half.as_secs_f64();
    // Of few records fewer come by chance.
    let chance = 3.0 * (due / half.as_secs_f64().max(1e-9)).sqrt();
    if sent < due * SENT - chance {
        let said = format!("producers hand over {} records/s of {}", count(sent), count(due));
        return Some((Trouble::Producers, said));
    }
    let waiting = sum(produced, 0) - sum(committed, 0);
    if waiting > BEHIND * due.max(1.0) {
        let said = format!("{} records were sent and are not committed", count(waiting));
        return Some((Trouble::Producers, said));
    }
    let processing = scenario.workers.iter().map(|group| group.processing).max();
    let slack = BEHIND + QUEUE * processing.unwrap_or_default().as_secs_f64();
    if lag.records as f64 > (slack * due).max(1.0) {
        let said = format!("{} is {} records behind", lag.consumer, show_count(lag.records));
        return Some((Trouble::Consumers, said));
    }
    let missed = scenario.measures.iter().zip(&outcome.measures);
    let mut missed = missed.filter(|(measure, measured)| measure.below.is_some() && measured.is_met == Some(false));
    if let Some((_, measured)) = missed.next() {
        return Some((Trouble::Nobody, measured.evidence.clone()));
    }
    let signature = outcome.judgement.signature.as_deref()?;
    let is_trouble = !outcome.judgement.word.is_as_expected() && !signature.starts_with("measure: ");
    is_trouble.then(|| (Trouble::Verdict, readable(signature)))
}

fn count(records: f64) -> String {
    show_count(records.round() as u64)
}

/// The busiest part of the hardware, and the share of the time in which it was.
pub(crate) fn busiest(usage: &[NodeUsage]) -> (String, f64) {
    let parts = usage.iter().flat_map(|node| {
        // A process that writes waits for its disk.
        let process = node.cpu + node.writes;
        let process = if node.cpu >= node.writes {
            ("CPU", process)
        } else {
            ("disk", process)
        };
        let others = [
            ("network threads", node.network_threads),
            ("I/O threads", node.io_threads),
            ("disk", node.disk),
            ("network card (out)", node.network_out),
            ("network card (in)", node.network_in),
        ];
        [process]
            .into_iter()
            .chain(others)
            .map(|(part, share)| (part, &node.node, share))
    });
    let busiest = parts.max_by(|a, b| a.2.total_cmp(&b.2));
    busiest.map_or_else(Default::default, |(part, node, share)| {
        (format!("{part} of {node}"), share.min(1.0))
    })
}

/// What limits a design that does not keep up.
fn limit(trouble: Trouble, lag: &Lag, busiest: &str, busy: f64) -> String {
    let Lag {
        consumer,
        records,
        worst: (partition, most),
        partitions,
    } = lag;
    let hardware = format!(
        "no part of the hardware is saturated (busiest: {busiest}, {:.0} %)",
        busy * 100.0
    );
    match trouble {
        Trouble::Verdict => "not known: the trial failed, perhaps for another reason than its rate".to_owned(),
        _ if busy >= BUSY => format!("{busiest}, busy for {:.0} % of the time", busy * 100.0),
        Trouble::Consumers if *partitions > 1 && *most * 2 > *records => {
            let share = most * 100 / records;
            format!("partition {partition}, which has {share} % of the lag of {consumer}")
        }
        Trouble::Consumers => format!("the programs of {consumer}"),
        Trouble::Producers => format!("probably the producers' settings: {hardware}"),
        Trouble::Nobody => format!("a measure of the scenario: {hardware}"),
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
