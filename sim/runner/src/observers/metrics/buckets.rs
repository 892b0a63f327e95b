//! Downsamples exact values into the buckets of a run record. Buckets are only for plots: no figure is computed from
//! them.

use sim_events::history::SimTime;

use super::curve::{Curve, CurveKind};
use super::steps::Steps;

/// Bucket i holds the times above `i * width` up to and including `(i + 1) * width`, so that an event at the very end
/// of a trial falls into its last bucket.
#[derive(Clone, Copy)]
pub(super) struct Buckets {
    pub width: u64,
    pub end: SimTime,
}

impl Buckets {
    /// Doubles `width` until at most `limit` buckets cover a trial.
    pub fn covering(end: SimTime, width: u64, limit: usize) -> Buckets {
        let mut buckets = Buckets { width, end };
        while buckets.count() > limit {
            buckets.width *= 2;
        }
        buckets
    }

    pub fn count(self) -> usize {
        self.end.0.div_ceil(self.width) as usize
    }

    pub fn seconds(self) -> f64 {
        self.width as f64 / 1e9
    }

    pub fn of(self, time: SimTime) -> usize {
        time.0.div_ceil(self.width).saturating_sub(1) as usize
    }

    /// The end time of each bucket. The last bucket counts as full width.
    pub fn ends(self) -> impl Iterator<Item = SimTime> {
        (1..=self.count() as u64).map(move |number| SimTime(number * self.width))
    }

    /// The value at the end of each bucket.
    pub fn levels(self, steps: &Steps) -> Vec<u64> {
        let mut cursor = steps.cursor(SimTime(0));
        self.ends().map(|end| cursor.advance_to(end) as u64).collect()
    }

    /// The increase of a running total in each bucket.
    pub fn counts(self, total: &Steps) -> Vec<u64> {
        let mut counts = self.levels(total);
        for index in (1..counts.len()).rev() {
            counts[index] = counts[index].saturating_sub(counts[index - 1]);
        }
        counts
    }

    /// The increase of a running total per second, in each bucket.
    pub fn rates(self, total: &Steps) -> Vec<f64> {
        self.counts(total)
            .into_iter()
            .map(|count| count as f64 / self.seconds())
            .collect()
    }

    pub fn integer_rates(self, total: &Steps) -> Vec<u64> {
        self.rates(total).into_iter().map(|rate| rate.round() as u64).collect()
    }

    /// The lowest and highest of the `rates` within each bucket, since an outage and its catch-up cancel out in a long
    /// bucket's average. Empty if buckets are short.
    pub fn ranges(self, rates: impl FnOnce(Buckets) -> Vec<f64>) -> Vec<(f64, f64)> {
        // Cap the number of sub-buckets to bound the cost.
        let parts = (self.seconds() as usize).min(256);
        if parts <= 1 {
            return Vec::new();
        }
        let width = self.width.div_ceil(parts as u64);
        let range = |rates: &[f64]| {
            let lowest = rates.iter().copied().fold(f64::MAX, f64::min);
            (lowest, rates.iter().copied().fold(0.0, f64::max))
        };
        rates(Buckets { width, ..self }).chunks(parts).map(range).collect()
    }

    /// The part of a curve in each bucket.
    pub fn curves(self, steps: &Steps, kind: CurveKind) -> impl Iterator<Item = Curve<'_>> {
        self.ends()
            .map(move |end| Curve::new(steps, kind, SimTime(end.0 - self.width + 1), end.min(self.end)))
    }

    /// The highest value of a level in each bucket.
    pub fn highest(self, steps: &Steps) -> Vec<u64> {
        self.curves(steps, CurveKind::Level)
            .map(|curve| curve.highest().1 as u64)
            .collect()
    }

    /// The lowest value of a level in each bucket.
    pub fn lowest(self, steps: &Steps) -> Vec<u64> {
        self.curves(steps, CurveKind::Level)
            .map(|curve| curve.lowest().1 as u64)
            .collect()
    }
}
