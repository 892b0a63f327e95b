//! Keeps the values of a missed measure, for its plot.

use core::time::Duration;

use reports::record::{Measured, Miss};

use super::{Figure, Series, rounded};
use crate::history::SimTime;
use crate::scenario::Scenario;
use crate::scenario::measures::{Measure, Quantity, Reading};

impl Series {
    /// The misses among the results of a scenario's measures, in a trial that ended at `end`.
    pub(crate) fn misses(&self, scenario: &Scenario, results: &[Measured], end: SimTime) -> Vec<Miss> {
        let end = Duration::from_nanos(end.0);
        let all = scenario.measures.iter().zip(results).enumerate();
        all.filter(|(_, (_, measured))| measured.is_met == Some(false))
            .filter_map(|(index, (measure, measured))| {
                let mut miss = self.miss(measure, measured, measure.end(scenario.duration), end)?;
                miss.measure = index;
                Some(miss)
            })
            .collect()
    }

    fn miss(&self, measure: &Measure, measured: &Measured, until: Duration, end: Duration) -> Option<Miss> {
        let value = measured.value?;
        let is_low = measure.above.is_some_and(|above| value <= above);
        let worst = |points: &[(f64, f64)]| {
            let is_worse = |one: f64, other: f64| if is_low { one < other } else { one > other };
            points
                .iter()
                .copied()
                .reduce(|worst, next| if is_worse(next.1, worst.1) { next } else { worst })
        };
        let mut judged = points(&self.values(measure, until, end)?);
        let mut miss = Miss::default();
        miss.lag_of = measure.of.clone().filter(|_| measure.quantity == Quantity::Lag);
        miss.below = measure.below;
        miss.above = measure.above;
        miss.from = rounded(measure.from.min(end).as_secs_f64());
        miss.until = rounded(until.min(end).as_secs_f64());
        let reading = measure.quantity.reading();
        miss.caption = String::from(match reading {
            Reading::Count => "running total",
            Reading::Rate => "mean of each interval",
            Reading::Level => "at the end of each interval",
            Reading::Time if is_low => "shortest of each interval",
            Reading::Time => "longest of each interval",
        });
        if reading == Reading::Count {
            let mut total = 0.0;
            for (_, count) in &mut judged {
                total += *count;
                *count = total;
            }
            let reached = judged
                .iter()
                .find(|(_, total)| measure.below.is_some_and(|below| *total >= below));
            miss.at = reached.map_or(miss.until, |(at, _)| *at);
            miss.points = judged;
            return Some(miss);
        }
        miss.at = measured.at.or_else(|| Some(worst(&judged)?.0))?;
        // What lies outside the measure's window shows how the miss came about.
        let mut throughout = measure.clone();
        throughout.from = Duration::ZERO;
        miss.points = points(&self.values(&throughout, end, end)?);
        if reading == Reading::Time {
            let bucket = |at: f64| (at / self.bucket_seconds) as usize;
            let buckets = miss.points.chunk_by(|one, next| bucket(one.0) == bucket(next.0));
            miss.points = buckets.filter_map(worst).collect();
        }
        Some(miss)
    }
}

/// Times and values, in order.
fn points(figures: &[Figure]) -> Vec<(f64, f64)> {
    let point = |figure: &Figure| Some((figure.at?, rounded(figure.value)));
    let mut points: Vec<(f64, f64)> = figures.iter().filter_map(point).collect();
    points.sort_by(|one, other| one.0.total_cmp(&other.0));
    points
}
