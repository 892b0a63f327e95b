//! The values of a quantity in a measure's period, and the figure that the measure makes of them.

use std::borrow::Cow;

use sim_events::history::SimTime;
use sim_scenario::scenario::measures::{Aggregate, Measure, Quantity, Reading, Whose};

use crate::observers::metrics::curve::{Curve, Shape};
use crate::observers::metrics::exact::{Exact, shape_of};
use crate::observers::metrics::pods::integral;
use crate::observers::metrics::rounded;
use crate::observers::metrics::samples::{Time, rank};
use crate::observers::metrics::steps::{Change, Steps, end_of_millisecond};

/// A value in the unit of its measure.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figure {
    pub value: f64,
    /// In seconds, if one moment has it.
    pub at: Option<f64>,
}

pub(super) enum Values<'a> {
    /// Latencies or waits, in the order in which they ended.
    Times(Vec<Time>),
    /// A level or a rate.
    Course(Course<'a>),
    /// What was added to a running total after `from`, up to and including `until`.
    Count {
        total: Cow<'a, Steps>,
        from: SimTime,
        until: SimTime,
    },
}

/// A level or a rate over time.
pub(super) struct Course<'a> {
    steps: Cow<'a, Steps>,
    shape: Shape,
    from: SimTime,
    until: SimTime,
    /// The value of `steps` that is 1 in the measure's unit.
    unit: f64,
    /// For a rate, the nanoseconds that each value covers. It is dated at their end.
    interval: u64,
    /// For a rate, the total divided by the time.
    mean: Option<f64>,
}

impl<'a> Values<'a> {
    /// The values of a level, a rate or a count; none if the measure names something that never appeared.
    pub fn of(exact: &'a Exact, measure: &Measure, from: SimTime, until: SimTime) -> Option<Values<'a>> {
        let quantity = match measure.quantity {
            Quantity::MemberSeconds => Quantity::Members,
            quantity => quantity,
        };
        let is_zero_if_absent = quantity.whose() == Whose::Programs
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
        Some(match measure.quantity.reading() {
            Reading::Count => {
                // Nothing is counted in an instant, so `at` means the interval that ends then.
                let is_instant = measure.until == Some(measure.from);
                let from = match measure.quantity {
                    // A cost is what has run up by then.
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
            // The counters of network cards are read once an interval.
            Reading::Rate if matches!(quantity, Quantity::BytesIn | Quantity::BytesOut) => {
                let from = SimTime(from.0.next_multiple_of(interval));
                Values::Course(Course::rate(
                    &steps,
                    from,
                    SimTime(until.0 - until.0 % interval),
                    interval,
                    unit,
                ))
            }
            Reading::Rate => Values::Course(Course::rate(&steps, from, until, interval, unit)),
            Reading::Level | Reading::Time => Values::Course(Course {
                steps,
                shape: shape_of(quantity),
                from,
                until,
                unit,
                interval: 0,
                mean: None,
            }),
        })
    }

    /// What a measure makes of its values.
    pub fn figure(&self, measure: &Measure, is_cut_off: bool) -> Option<Figure> {
        if let (Values::Course(course), Some(period)) = (self, measure.sustained) {
            return course.sustained(measure, period.as_nanos() as u64, is_cut_off);
        }
        if measure.quantity.is_wait() {
            // That nobody waited is good to know; that no record was timed is not.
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
            None if measure.quantity.reading() == Reading::Rate => self.aggregate(Aggregate::Mean),
            None => self.aggregate(Aggregate::Max),
        }
    }

    pub fn aggregate(&self, aggregate: Aggregate) -> Option<Figure> {
        match self {
            Values::Times(times) => aggregate_times(times, aggregate),
            Values::Course(course) => Some(course.aggregate(course.curve(), aggregate)),
            Values::Count { total, from, until } => Some(Figure::overall(total.growth(*from, *until) as f64)),
        }
    }

    /// The `extreme` value in each bucket of `width` nanoseconds. For a count, it is the total at the bucket's end.
    pub fn thinned(&self, width: u64, extreme: Aggregate) -> Vec<Figure> {
        let buckets = |from: SimTime, until: SimTime| {
            let starts = (from.0..until.0).step_by(width as usize);
            starts.map(move |start| (SimTime(start), SimTime(start + width).min(until)))
        };
        match self {
            Values::Times(times) => {
                let chunks = times.chunk_by(|one, next| one.at.0 / width == next.at.0 / width);
                chunks.filter_map(|times| aggregate_times(times, extreme)).collect()
            }
            Values::Course(course) => buckets(course.from, course.until)
                .map(|(start, end)| Curve::new(&course.steps, course.shape, start, SimTime(end.0 - 1)))
                .map(|curve| course.aggregate(curve, extreme))
                .collect(),
            Values::Count { total, from, until } => buckets(*from, *until)
                .map(|(_, end)| Figure::at(end, total.growth(*from, end) as f64))
                .collect(),
        }
    }
}

impl Course<'_> {
    /// The rate of a total in consecutive intervals from `from` on. The last one reaches back to be a whole interval.
    fn rate(total: &Steps, from: SimTime, until: SimTime, interval: u64, unit: f64) -> Course<'static> {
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
        Course {
            steps: Cow::Owned(counts),
            shape: Shape::Level,
            from,
            until,
            unit: unit * interval as f64 / 1e9,
            interval,
            mean: Some(total.growth(from, until) as f64 / unit / until.since(from).as_secs_f64()),
        }
    }

    fn curve(&self) -> Curve<'_> {
        Curve::new(&self.steps, self.shape, self.from, self.until)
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

    /// The worst value that held for `nanos`, or throughout a shorter period.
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

/// The extreme that decides a measure with bounds.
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
