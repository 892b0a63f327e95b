//! Decides whether a trial is in a steady state: no backlog grows during the second half of its load.

use core::ops::Range;
use core::time::Duration;

use reports::record::RunRecord;
use sim_scenario::scenario::Scenario;

use super::{last_start, offered};

/// A backlog is steady if it changes by less than this fraction of the records that arrive meanwhile.
const TOLERANCE: f64 = 0.01;
/// The minimum number of buckets in a quarter of the load that is needed to judge its backlog.
const MIN_BUCKETS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Trend {
    Shrinks,
    Steady,
    Grows,
}

/// The last two quarters of the time in which all clients run, in buckets of the run record.
pub(super) struct Window {
    pub(super) buckets: Range<usize>,
    pub(super) seconds: f64,
    /// The producers' configured rate, in records per second.
    pub(super) due: f64,
}

impl Window {
    pub(super) fn of(scenario: &Scenario, record: &RunRecord) -> Result<Window, &'static str> {
        let bucket = |seconds: f64| (seconds / record.bucket_seconds) as usize;
        let time = |bucket: usize| Duration::from_secs_f64(bucket as f64 * record.bucket_seconds);
        let first_record = record.throughput.produced.iter().position(|rate| *rate > 0.0);
        let begin = bucket(last_start(scenario).as_secs_f64()).max(first_record.unwrap_or(0));
        let end = bucket(scenario.duration.as_secs_f64());
        let quarter = end.saturating_sub(begin) / 4;
        if quarter < MIN_BUCKETS {
            return Err("the load is too short; raise `--duration`");
        }
        let buckets = end - 2 * quarter..end;
        let (from, until) = (time(buckets.start), time(end));
        let due = offered(scenario, from, until);
        let mut stops = scenario.producers.iter().filter_map(|group| group.stop);
        if due <= 0.0 || stops.any(|stop| from < stop && stop < until) {
            return Err("producers stop before the end; remove `stop`");
        }
        Ok(Window {
            buckets,
            seconds: (until - from).as_secs_f64(),
            due,
        })
    }

    /// Compares the minimum backlog of the two quarters, which batching and polling do not affect.
    pub(super) fn trend(&self, backlog: &[f64]) -> Trend {
        let min = |buckets: Range<usize>| buckets.map(|bucket| at(backlog, bucket)).fold(f64::MAX, f64::min);
        let Range { start, end } = self.buckets;
        let growth = min(start.midpoint(end)..end) - min(start..start.midpoint(end));
        let tolerated = tolerated(self.due * self.seconds / 2.0);
        match growth {
            _ if growth > tolerated => Trend::Grows,
            _ if growth < -tolerated => Trend::Shrinks,
            _ => Trend::Steady,
        }
    }

    /// The backlog when the load ends.
    pub(super) fn last(&self, backlog: &[f64]) -> f64 {
        at(backlog, self.buckets.end - 1)
    }
}

/// The deviation allowed on a count of `records`: [`TOLERANCE`] plus random variation.
pub(super) fn tolerated(records: f64) -> f64 {
    TOLERANCE * records + 3.0 * records.sqrt()
}

/// The backlog in `bucket`, or else the last one, since a trial that was cut off has fewer buckets.
fn at(backlog: &[f64], bucket: usize) -> f64 {
    backlog.get(bucket).or(backlog.last()).copied().unwrap_or(0.0)
}

/// Records that were sent and are not committed, at the end of each bucket.
pub(super) fn uncommitted(record: &RunRecord) -> Vec<f64> {
    let rates = record.throughput.produced.iter().zip(&record.throughput.committed);
    let sums = rates.scan(0.0, |sum, (produced, committed)| {
        *sum += (produced - committed) * record.bucket_seconds;
        Some(*sum)
    });
    sums.collect()
}

/// The lag of one group of consumers.
#[derive(Default)]
pub(super) struct Lag {
    pub(super) consumer: String,
    /// The lag over all partitions, at the end of each bucket.
    pub(super) series: Vec<f64>,
    /// The lag when the load ends.
    pub(super) records: u64,
    /// The partition with the most lag when the load ends, and its lag.
    pub(super) worst: (String, u64),
    pub(super) partitions: usize,
}

impl Lag {
    /// The lag of each group, largest first.
    pub(super) fn all(scenario: &Scenario, record: &RunRecord) -> Vec<Lag> {
        let last = (scenario.duration.as_secs_f64() / record.bucket_seconds).ceil() as usize;
        let mut lags = Vec::new();
        for partitions in record.lag.chunk_by(|a, b| a.consumer == b.consumer) {
            let mut lag = Lag {
                consumer: partitions[0].consumer.clone(),
                series: vec![0.0; partitions[0].records.len()],
                partitions: partitions.len(),
                ..Lag::default()
            };
            for partition in partitions {
                for (sum, records) in lag.series.iter_mut().zip(&partition.records) {
                    *sum += *records as f64;
                }
                let behind = partition
                    .records
                    .get(last.saturating_sub(1))
                    .or(partition.records.last());
                let behind = behind.copied().unwrap_or(0);
                lag.records += behind;
                if behind >= lag.worst.1 {
                    lag.worst = (partition.partition.clone(), behind);
                }
            }
            lags.push(lag);
        }
        lags.sort_by_key(|lag| core::cmp::Reverse(lag.records));
        lags
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trend_is_a_change_of_the_least_backlog() {
        let window = Window {
            buckets: 2..8,
            seconds: 3.0,
            due: 100_000.0,
        };
        for (thousands, trend) in [
            ([0, 90, 1, 50, 2, 60, 1, 70], Trend::Steady),
            ([0, 0, 2, 4, 6, 8, 10, 12], Trend::Grows),
            ([0, 90, 80, 70, 60, 50, 40, 30], Trend::Shrinks),
        ] {
            assert_eq!(
                window.trend(&thousands.map(|count| f64::from(count) * 1e3)),
                trend,
                "{thousands:?}"
            );
        }
    }
}
