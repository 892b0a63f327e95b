//! The latency samples of one program for the records of one topic.

use broker_core::packed_vec::PackedVec;
use sim_events::history::SimTime;

use super::steps::SECOND;

/// The number of samples that are kept individually, so that any part of a trial has exact figures.
const EXACT: usize = 1 << 20;
/// Beyond [`EXACT`], samples are merged if they ended in the same second and differ by less than one part in
/// `PRECISION`.
const PRECISION: u64 = 100;
/// The number of samples merged at once.
const BATCH: usize = 1 << 17;

/// Latency samples, ordered by end time.
#[derive(Default)]
pub(super) struct Samples {
    times: PackedVec<Time>,
    /// The number of leading samples that are already merged.
    merged: usize,
}

/// A latency sample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Time {
    /// The end time.
    pub at: SimTime,
    /// The latency in nanoseconds.
    pub nanos: u64,
    /// The number of records that this sample stands for. `nanos` is the longest of their latencies.
    pub count: u64,
}

broker_core::row!(struct Time { at, nanos, count });

impl Samples {
    /// Adds latencies that ended at `at`.
    pub fn extend(&mut self, at: SimTime, nanos: impl Iterator<Item = u64>) {
        self.times
            .tail_mut()
            .extend(nanos.map(|nanos| Time { at, nanos, count: 1 }));
        let limit = if self.merged == 0 { EXACT } else { self.merged + BATCH };
        if self.times.len() > limit {
            self.merge();
        }
    }

    pub fn into_times(self) -> PackedVec<Time> {
        self.times
    }

    /// Merges similar samples, rounding up so that merging never hides a violation of an upper bound.
    #[cold]
    fn merge(&mut self) {
        let mut unmerged = Vec::from_iter(self.times.range(self.merged..self.times.len()));
        let mut merged = Vec::new();
        for second in unmerged.chunk_by_mut(|a, b| a.at.0.div_ceil(SECOND) == b.at.0.div_ceil(SECOND)) {
            second.sort_unstable_by_key(|time| (time.nanos, time.at));
            let mut rest = &*second;
            while let Some(shortest) = rest.first() {
                let count = rest.partition_point(|time| time.nanos - shortest.nanos <= shortest.nanos / PRECISION);
                merged.push(Time {
                    count: count as u64,
                    ..rest[count - 1]
                });
                rest = &rest[count..];
            }
        }
        merged.sort_by_key(|time| time.at);
        self.times.truncate(self.merged);
        self.times.tail_mut().extend(merged);
        self.merged = self.times.len();
    }
}

impl Time {
    /// The sample between two times, which are given in seconds. `None` unless `to` is later than `from`.
    pub(super) fn between(from: f64, to: f64) -> Option<Time> {
        (to > from).then(|| Time {
            at: SimTime((to * 1e9).round() as u64),
            nanos: ((to - from) * 1e9).round() as u64,
            count: 1,
        })
    }

    /// The latency in milliseconds, rounded to three decimals.
    pub(super) fn millis(self) -> f64 {
        (self.nanos as f64 / 1e3).round() / 1e3
    }
}

/// The weighted percentile: the smallest value that is at least as large as `share` of all values. Each value counts
/// `weight` times.
pub(super) fn rank<T: Copy>(sorted: &[T], share: f64, weight: impl Fn(&T) -> u64) -> T {
    let total: u64 = sorted.iter().map(&weight).sum();
    let target = (share * total as f64).ceil() as u64;
    let mut seen = 0;
    let found = sorted.iter().find(|value| {
        seen += weight(value);
        seen >= target
    });
    *found.expect("there are values, and a share is at most 1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_percentiles_are_at_most_one_per_cent_too_high() {
        let mut exact = Vec::from_iter((0..(EXACT + 2 * BATCH) as u64).map(|index| (index * 7_919 % 100_003).pow(2)));
        let mut samples = Samples::default();
        for (index, poll) in (0..).zip(exact.chunks(500)) {
            samples.extend(SimTime(index * SECOND / 100), poll.iter().copied());
        }
        let mut times = Vec::from_iter(samples.into_times().iter());
        assert!(times.len() < exact.len() / 5, "{}", times.len());
        assert!(times.is_sorted_by_key(|time| time.at));
        assert_eq!(times.iter().map(|time| time.count).sum::<u64>(), exact.len() as u64);
        times.sort_unstable_by_key(|time| time.nanos);
        exact.sort_unstable();
        for share in [0.01, 0.5, 0.99, 0.999] {
            let expected = rank(&exact, share, |_| 1);
            let merged = rank(&times, share, |time| time.count).nanos;
            assert!(
                (expected..=expected + expected / 100).contains(&merged),
                "{share}: {merged} for {expected}"
            );
        }
        assert_eq!(times.last().map(|time| &time.nanos), exact.last());
    }
}
