//! Keeps the values of a missed measure, for its plot.

use core::time::Duration;

use reports::record::{Measured, Miss};
use sim_events::history::SimTime;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::measures::{Aggregate, Measure, MetricKind, Quantity};

use super::values::{Figure, Values};
use crate::observers::metrics::steps::from_seconds;
use crate::observers::metrics::{Series, rounded};

impl Series {
    /// The plot data for each missed measure in `results`, in a trial that ended at `end`.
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
        let extreme = if is_low { Aggregate::Min } else { Aggregate::Max };
        let width = from_seconds(self.bucket_seconds).0;
        let exact = self.exact();
        let judged = self.values(&exact, measure, until, end)?;
        let mut miss = Miss {
            lag_of: measure.of.clone().filter(|_| measure.quantity == Quantity::Lag),
            below: measure.below,
            above: measure.above,
            from: rounded(measure.from.min(end).as_secs_f64()),
            until: rounded(until.min(end).as_secs_f64()),
            ..Miss::default()
        };
        let reading = measure.quantity.metric_kind();
        miss.caption = String::from(match reading {
            MetricKind::Count => "running total",
            MetricKind::Rate if width == exact.interval => "mean of each interval",
            MetricKind::Rate | MetricKind::Level if is_low => "lowest of each interval",
            MetricKind::Rate | MetricKind::Level => "highest of each interval",
            MetricKind::Time if is_low => "shortest of each interval",
            MetricKind::Time => "longest of each interval",
        });
        if let Values::Count { total, from, .. } = &judged {
            let mut later = total.cursor(*from);
            let before = later.value;
            let reached = later.find(|(_, total)| measure.below.is_some_and(|below| (total - before) as f64 >= below));
            miss.at = reached.map_or(miss.until, |(time, _)| rounded(time.seconds()).min(miss.until));
            miss.points = points(&judged.downsampled(width, extreme));
            return Some(miss);
        }
        miss.at = measured.at.or_else(|| judged.aggregate(extreme)?.at)?;
        // Also plot the values outside the measure's window, which show how the miss came about.
        let mut throughout = measure.clone();
        throughout.from = Duration::ZERO;
        miss.points = points(&self.values(&exact, &throughout, end, end)?.downsampled(width, extreme));
        Some(miss)
    }
}

/// The (time, value) points of the figures, sorted by time.
fn points(figures: &[Figure]) -> Vec<(f64, f64)> {
    let point = |figure: &Figure| Some((figure.at?, figure.value));
    let mut points: Vec<(f64, f64)> = figures.iter().filter_map(point).collect();
    points.sort_by(|one, other| one.0.total_cmp(&other.0));
    points
}
