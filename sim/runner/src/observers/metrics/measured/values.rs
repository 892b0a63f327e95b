//! The values of a quantity in a measure's period, and their aggregation into the measure's figure.

use std::borrow::Cow;

use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Aggregate, Measure, MetricKind, Quantity, SubjectKind};

use crate::observers::metrics::curve::{Curve, CurveKind};
use crate::observers::metrics::exact::{Exact, curve_kind_of};
use crate::observers::metrics::pods::integral;
use crate::observers::metrics::rounded;
use crate::observers::metrics::samples::{Time, rank};
use crate::observers::metrics::steps::{Change, Steps, end_of_millisecond};

/// A value in the unit of its measure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figure {
    pub value: f64,
    /// The time of the value in seconds, if it belongs to a single point in time.
    pub at: Option<f64>,
}

pub(super) enum Values<'a> {
    /// Latencies or waits, in the order in which they ended.
    Times(Vec<Time>),
    /// A level or a rate.
    TimeSeries(TimeSeries<'a>),
    /// The increase of a running total after `from`, up to and including `until`.
    Count {
        total: Cow<'a, Steps>,
        from: SimTime,
        until: SimTime,
    },
}

/// A level or a rate over time.
pub(super) struct TimeSeries<'a> {
    steps: Cow<'a, Steps>,
    kind: CurveKind,
    from: SimTime,
    until: SimTime,
    /// The divisor that converts a value of `steps` to the measure's unit.
    unit: f64,
    /// For a rate, the nanoseconds that each value covers. A value is reported at the end of its interval.
    interval: u64,
    /// For a rate, the total divided by the time.
    mean: Option<f64>,
}

impl<'a> Values<'a> {
    /// The values of a level, a rate or a count. `None` if the measure's subject never appeared.
    pub fn of(exact: &'a Exact, measure: &Measure, from: SimTime, until: SimTime) -> Option<Values<'a>> {
        let quantity = match measure.quantity {
            Quantity::MemberSeconds => Quantity::Members,
            quantity => quantity,
        };
        let is_zero_if_absent = quantity.subject_kind() == SubjectKind::Programs
            || matches!(
                quantity,
                Quantity::Committed | Quantity::Reassigning | Quantity::LeftToCopy
            );
        let steps = match measure.of.as_deref().map(|name| exact.get(quantity, name)) {
            None if quantity == Quantity::Members && exact.each(quantity).next().is_none() => return None,
            None => exact.total(quantity),
            Some(Some(steps)) => Cow::Borrowed(steps),
            Some(None) if is_zero_if_absent => Cow::default(),
            Some(None) => return None,
        };
        let unit = match quantity {
            // Bytes become megabytes, and nanoseconds milliseconds.
            Quantity::Stored | Quantity::BytesIn | Quantity::BytesOut | Quantity::CrossZone | Quantity::TimeLag => 1e6,
            _ => 1.0,
        };
        let interval = exact.interval;
        Some(match measure.quantity.metric_kind() {
            MetricKind::Count => {
                // A count needs a period, so `at` means the interval that ends at that time.
                let is_instant = measure.until == Some(measure.from);
                let from = match measure.quantity {
                    // A cost accumulates from the start of the trial.
                    Quantity::MemberSeconds if is_instant => SimTime(0),
                    _ if is_instant => SimTime(from.0.saturating_sub(interval)),
                    _ => from,
                };
                let steps = match measure.quantity {
                    Quantity::MemberSeconds => Cow::Owned(integral(&steps, from, until)),
                    _ => steps,
                };
                Values::Count {
                    total: steps,
                    from,
                    until: end_of_millisecond(until),
                }
            }
            // The network counters are sampled only once per interval, so shrink the period to whole intervals.
            MetricKind::Rate if matches!(quantity, Quantity::BytesIn | Quantity::BytesOut) => {
                let from = SimTime(from.0.next_multiple_of(interval));
                Values::TimeSeries(TimeSeries::rate(
                    &steps,
                    from,
                    SimTime(until.0 - until.0 % interval),
                    interval,
                    unit,
                ))
            }
            MetricKind::Rate => Values::TimeSeries(TimeSeries::rate(&steps, from, until, interval, unit)),
            MetricKind::Level | MetricKind::Time => Values::TimeSeries(TimeSeries {
                steps,
                kind: curve_kind_of(quantity),
                from,
                until,
                unit,
                interval: 0,
                mean: None,
            }),
        })
    }

    /// Aggregates the values into the measure's figure.
    pub fn figure(&self, measure: &Measure, is_cut_off: bool) -> Option<Figure> {
        if let (Values::TimeSeries(series), Some(period)) = (self, measure.sustained) {
            return series.sustained(measure, period.as_nanos() as u64, is_cut_off);
        }
        if measure.quantity.is_wait() {
            // No wait at all is a valid result of 0, whereas no latency sample means that nothing was measured.
            return self
                .aggregate(measure.aggregate.unwrap_or(Aggregate::Max))
                .or(Some(Figure::overall(0.0)));
        }
        match measure.aggregate {
            Some(aggregate) => self.aggregate(aggregate),
            None if measure.is_bounded() => worst(
                measure,
                || self.aggregate(Aggregate::Min),
                || self.aggregate(Aggregate::Max),
            ),
            None if measure.quantity.metric_kind() == MetricKind::Rate => self.aggregate(Aggregate::Mean),
            None => self.aggregate(Aggregate::Max),
        }
    }

    pub fn aggregate(&self, aggregate: Aggregate) -> Option<Figure> {
        match self {
            Values::Times(times) => aggregate_times(times, aggregate),
            Values::TimeSeries(series) => Some(series.aggregate(series.curve(), aggregate)),
            Values::Count { total, from, until } => Some(Figure::overall(total.growth(*from, *until) as f64)),
        }
    }

    /// The `extreme` value in each bucket of `width` nanoseconds. For a count, it is the total at the bucket's end.
    pub fn downsampled(&self, width: u64, extreme: Aggregate) -> Vec<Figure> {
        let buckets = |from: SimTime, until: SimTime| {
            let starts = (from.0..until.0).step_by(width as usize);
            starts.map(move |start| (SimTime(start), SimTime(start + width).min(until)))
        };
        match self {
            Values::Times(times) => {
                let chunks = times.chunk_by(|one, next| one.at.0 / width == next.at.0 / width);
                chunks.filter_map(|times| aggregate_times(times, extreme)).collect()
            }
            Values::TimeSeries(series) => buckets(series.from, series.until)
                .map(|(start, end)| Curve::new(&series.steps, series.kind, start, SimTime(end.0 - 1)))
                .map(|curve| series.aggregate(curve, extreme))
                .collect(),
            Values::Count { total, from, until } => buckets(*from, *until)
                .map(|(_, end)| Figure::at(end, total.growth(*from, end) as f64))
                .collect(),
        }
    }
}

impl TimeSeries<'_> {
    /// The rate of a total in consecutive intervals from `from` on. The last interval extends backwards to have the
    /// full length.
    fn rate(total: &Steps, from: SimTime, until: SimTime, interval: u64, unit: f64) -> TimeSeries<'static> {
        let until = until.max(SimTime(interval));
        let from = from.min(SimTime(until.0 - interval));
        let mut starts = total.cursor(from);
        let mut ends = total.cursor(from);
        let mut counts = Steps::default();
        for start in (from.0..until.0).step_by(interval as usize) {
            let end = SimTime(start + interval).min(until);
            let count = ends.advance_to(end) - starts.advance_to(SimTime(end.0 - interval));
            counts.set(SimTime(start), count.max(0));
        }
        TimeSeries {
            steps: Cow::Owned(counts),
            kind: CurveKind::Level,
            from,
            until,
            unit: unit * interval as f64 / 1e9,
            interval,
            mean: Some(total.growth(from, until) as f64 / unit / until.since(from).as_secs_f64()),
        }
    }

    fn curve(&self) -> Curve<'_> {
        Curve::new(&self.steps, self.kind, self.from, self.until)
    }

    fn aggregate(&self, curve: Curve<'_>, aggregate: Aggregate) -> Figure {
        let (time, value) = match aggregate {
            Aggregate::Max => curve.highest(),
            Aggregate::Min => curve.lowest(),
            Aggregate::Last => curve.last(),
            Aggregate::Mean => return Figure::overall(self.mean.unwrap_or_else(|| curve.mean() / self.unit)),
            percentile => return Figure::overall(curve.percentile(share(percentile)) as f64 / self.unit),
        };
        Figure::at(
            SimTime(time.0 + self.interval).min(self.until),
            value as f64 / self.unit,
        )
    }

    /// The worst value that held for `nanos`, or for the whole period if that is shorter.
    fn sustained(&self, measure: &Measure, nanos: u64, is_cut_off: bool) -> Option<Figure> {
        let curve = self.curve();
        let nanos = if is_cut_off { nanos } else { nanos.min(curve.nanos()) };
        let figure = |(time, value): Change| Figure::at(time, value as f64 / self.unit);
        worst(
            measure,
            || curve.lowest_held(nanos).map(figure),
            || curve.highest_held(nanos).map(figure),
        )
    }
}

impl Figure {
    fn overall(value: f64) -> Figure {
        Figure {
            value: rounded(value),
            at: None,
        }
    }

    fn at(time: SimTime, value: f64) -> Figure {
        Figure {
            value: rounded(value),
            at: Some(rounded(time.seconds())),
        }
    }
}

/// The lowest or the highest value, whichever decides a bounded measure.
fn worst(
    measure: &Measure,
    lowest: impl FnOnce() -> Option<Figure>,
    highest: impl FnOnce() -> Option<Figure>,
) -> Option<Figure> {
    if let Some(above) = measure.above {
        let low = lowest()?;
        if measure.below.is_none() || low.value <= above {
            return Some(low);
        }
    }
    highest()
}

fn aggregate_times(times: &[Time], aggregate: Aggregate) -> Option<Figure> {
    let last = times.last()?;
    let time = match aggregate {
        Aggregate::Max => times.iter().rev().max_by_key(|time| time.nanos)?,
        Aggregate::Min => times.iter().min_by_key(|time| time.nanos)?,
        Aggregate::Last => last,
        Aggregate::Mean => {
            let total: f64 = times.iter().map(|time| time.millis() * time.count as f64).sum();
            let count: u64 = times.iter().map(|time| time.count).sum();
            return Some(Figure::overall(total / count as f64));
        }
        percentile => {
            let mut sorted = times.to_vec();
            sorted.sort_unstable_by_key(|time| time.nanos);
            return Some(Figure::overall(
                rank(&sorted, share(percentile), |time| time.count).millis(),
            ));
        }
    };
    Some(Figure::at(time.at, time.millis()))
}

fn share(percentile: Aggregate) -> f64 {
    match percentile {
        Aggregate::P50 => 0.5,
        Aggregate::P95 => 0.95,
        Aggregate::P99 => 0.99,
        Aggregate::P999 => 0.999,
        Aggregate::Max | Aggregate::Min | Aggregate::Mean | Aggregate::Last => {
            unreachable!("{percentile:?} is no percentile")
        }
    }
}
