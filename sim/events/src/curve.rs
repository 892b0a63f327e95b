//! Exact statistics of a level (such as lag) or an age over a period: extremes, mean, percentiles, and values sustained
//! for some time.

use super::steps::{Change, Steps};
use crate::history::SimTime;

/// How the values of [`Steps`] are interpreted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CurveKind {
    Level,
    /// Each value is a start time from [`waiting_since`], or 0 while nothing is waiting. The curve is the time elapsed
    /// since then, in nanoseconds.
    Age,
}

/// Encodes `time` as the start of an age. The result is never 0, which means that nothing is waiting.
pub fn waiting_since(time: SimTime) -> i64 {
    time.0.max(1) as i64
}

/// The earlier of two start times from [`waiting_since`], ignoring any that is 0.
pub fn oldest(one: i64, other: i64) -> i64 {
    if one == 0 || other == 0 {
        one.max(other)
    } else {
        one.min(other)
    }
}

/// The values on one side of a threshold, including the threshold itself.
#[derive(Clone, Copy)]
pub enum Side {
    AtLeast(i64),
    AtMost(i64),
}

/// A level or an age over the period `from..=until`.
#[derive(Clone, Copy)]
pub struct Curve<'a> {
    steps: &'a Steps,
    kind: CurveKind,
    from: SimTime,
    until: SimTime,
}

/// A segment of a curve that is either flat or rises by one per nanosecond.
struct Segment {
    from: SimTime,
    until: SimTime,
    first: i64,
    last: i64,
}

impl<'a> Curve<'a> {
    /// If `until` is before `from`, the period is the single instant `from`.
    pub fn new(steps: &'a Steps, kind: CurveKind, from: SimTime, until: SimTime) -> Curve<'a> {
        Curve {
            steps,
            kind,
            from,
            until: until.max(from),
        }
    }

    pub fn level(steps: &'a Steps, from: SimTime, until: SimTime) -> Curve<'a> {
        Curve::new(steps, CurveKind::Level, from, until)
    }

    pub fn nanos(self) -> u64 {
        self.until.0 - self.from.0
    }

    /// The highest value, and the time at which it was first reached.
    pub fn highest(self) -> Change {
        let mut highest = (self.from, i64::MIN);
        for segment in self.segments() {
            if segment.last > highest.1 {
                let time = if segment.last > segment.first {
                    segment.until
                } else {
                    segment.from
                };
                highest = (time, segment.last);
            }
        }
        highest
    }

    /// The lowest value, and the time at which it was first reached.
    pub fn lowest(self) -> Change {
        let mut lowest = (self.from, i64::MAX);
        for segment in self.segments() {
            if segment.first < lowest.1 {
                lowest = (segment.from, segment.first);
            }
        }
        lowest
    }

    pub fn last(self) -> Change {
        (self.until, self.read(self.steps.at(self.until), self.until))
    }

    /// The time-weighted mean.
    pub fn mean(self) -> f64 {
        if self.nanos() == 0 {
            return self.last().1 as f64;
        }
        let area = |segment: Segment| {
            (segment.first as f64).midpoint(segment.last as f64) * (segment.until.0 - segment.from.0) as f64
        };
        self.segments().map(area).sum::<f64>() / self.nanos() as f64
    }

    /// The smallest value that the curve stayed at or below for the fraction `share` of the period.
    pub fn percentile(self, share: f64) -> i64 {
        let required = (share * self.nanos() as f64).round() as u64;
        self.min_value(|value| {
            let stretches = self.stretches(Side::AtMost(value));
            stretches.map(|(from, until)| until.0 - from.0).sum::<u64>() >= required
        })
    }

    /// The highest value that the curve stayed at or above for `nanos` without a break, and the time at which it had
    /// first done so.
    pub fn highest_held(self, nanos: u64) -> Option<Change> {
        let value = self.min_value(|value| self.held(Side::AtLeast(value + 1), nanos).is_none());
        Some((self.held(Side::AtLeast(value), nanos)?, value))
    }

    /// The lowest value that the curve stayed at or below for `nanos` without a break, and the time at which it had
    /// first done so.
    pub fn lowest_held(self, nanos: u64) -> Option<Change> {
        let value = self.min_value(|value| self.held(Side::AtMost(value), nanos).is_some());
        Some((self.held(Side::AtMost(value), nanos)?, value))
    }

    /// The start and the end of each unbroken stretch on one side of a threshold.
    pub fn stretches(self, side: Side) -> impl Iterator<Item = (SimTime, SimTime)> {
        let mut parts = self.segments().filter_map(move |segment| segment.part(side)).peekable();
        core::iter::from_fn(move || {
            let (from, mut until) = parts.next()?;
            while let Some((_, later)) = parts.next_if(|(start, _)| *start == until) {
                until = later;
            }
            Some((from, until))
        })
    }

    fn held(self, side: Side, nanos: u64) -> Option<SimTime> {
        let (from, _) = self.stretches(side).find(|(from, until)| until.0 - from.0 >= nanos)?;
        Some(SimTime(from.0 + nanos))
    }

    /// The smallest value in the curve's range that satisfies `is_enough`. Bisection avoids copying a long curve.
    fn min_value(self, is_enough: impl Fn(i64) -> bool) -> i64 {
        let mut low = self.lowest().1;
        let mut high = self.highest().1;
        while low < high {
            let middle = low + (high - low) / 2;
            if is_enough(middle) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        low
    }

    fn segments(self) -> impl Iterator<Item = Segment> {
        let mut cursor = self.steps.cursor(self.from);
        let mut next = Some((self.from, cursor.value));
        core::iter::from_fn(move || {
            let (from, value) = next?;
            next = cursor.next().filter(|(time, _)| *time <= self.until);
            let until = next.map_or(self.until, |(time, _)| time);
            Some(Segment {
                from,
                until,
                first: self.read(value, from),
                last: self.read(value, until),
            })
        })
    }

    fn read(self, value: i64, time: SimTime) -> i64 {
        match self.kind {
            CurveKind::Age if value != 0 => (time.0 as i64 - value).max(0),
            _ => value,
        }
    }
}

impl Segment {
    fn part(&self, side: Side) -> Option<(SimTime, SimTime)> {
        let reaches = |value: i64| SimTime(self.from.0 + (value - self.first) as u64);
        match side {
            Side::AtLeast(value) if self.last < value => None,
            Side::AtMost(value) if self.first > value => None,
            Side::AtLeast(value) if self.first < value => Some((reaches(value), self.until)),
            Side::AtMost(value) if self.last > value => Some((self.from, reaches(value))),
            _ => Some((self.from, self.until)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps(changes: &[(u64, i64)]) -> Steps {
        changes.iter().map(|(time, value)| (SimTime(*time), *value)).collect()
    }

    #[test]
    fn a_level_counts_for_as_long_as_it_holds() {
        let steps = steps(&[(10, 50), (30, 900), (31, 60), (40, 0), (41, 50), (60, 2)]);
        let curve = Curve::level(&steps, SimTime(0), SimTime(100));
        assert_eq!(curve.highest(), (SimTime(30), 900));
        assert_eq!(curve.mean(), 34.7);
        assert_eq!([0.5, 0.95, 0.999].map(|share| curve.percentile(share)), [2, 60, 900]);
        assert_eq!(curve.highest_held(30), Some((SimTime(40), 50)));
        // The dip at 40 restarts the count, however short it is.
        assert_eq!(curve.highest_held(31), Some((SimTime(72), 2)));
        assert_eq!(curve.lowest_held(11), Some((SimTime(71), 2)));
        assert_eq!(curve.highest_held(101), None);
        assert_eq!(Curve::level(&steps, SimTime(31), SimTime(39)).highest().1, 60);
    }

    #[test]
    fn an_age_grows_between_its_changes() {
        let steps = steps(&[(10, 10), (50, 30), (60, 0)]);
        let curve = Curve::new(&steps, CurveKind::Age, SimTime(0), SimTime(100));
        assert_eq!(curve.highest(), (SimTime(50), 40));
        assert_eq!(curve.mean(), 10.5);
        assert_eq!(curve.percentile(0.95), 35);
        assert_eq!(curve.highest_held(15), Some((SimTime(50), 25)));
        assert_eq!(curve.highest_held(30), Some((SimTime(60), 20)));
        assert_eq!(
            Curve::new(&steps, CurveKind::Age, SimTime(0), SimTime(25)).highest().1,
            15
        );
    }
}
