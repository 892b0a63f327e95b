//! Exact statistics of a level or an age in a period: extremes, mean, percentiles, and what held for some time.

use super::steps::{Change, Steps};
use crate::history::SimTime;

/// How the values of [`Steps`] are read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shape {
    Level,
    /// Each value is a time from [`waiting_since`], or 0 while nothing waits. The curve is the nanoseconds since then.
    Age,
}

/// The value of an age that counts from `time`.
pub fn waiting_since(time: SimTime) -> i64 {
    time.0.max(1) as i64
}

/// The older of two values of ages.
pub fn oldest(one: i64, other: i64) -> i64 {
    if one == 0 || other == 0 {
        one.max(other)
    } else {
        one.min(other)
    }
}

/// A side of a threshold, which includes the threshold.
#[derive(Clone, Copy)]
pub enum Side {
    AtLeast(i64),
    AtMost(i64),
}

/// A level or an age between two times, both included.
#[derive(Clone, Copy)]
pub struct Curve<'a> {
    steps: &'a Steps,
    shape: Shape,
    from: SimTime,
    until: SimTime,
}

/// A part of a curve that is flat, or that rises by one each nanosecond.
struct Piece {
    from: SimTime,
    until: SimTime,
    first: i64,
    last: i64,
}

impl<'a> Curve<'a> {
    /// A period that would end before it starts is only its start.
    pub fn new(steps: &'a Steps, shape: Shape, from: SimTime, until: SimTime) -> Curve<'a> {
        Curve {
            steps,
            shape,
            from,
            until: until.max(from),
        }
    }

    pub fn level(steps: &'a Steps, from: SimTime, until: SimTime) -> Curve<'a> {
        Curve::new(steps, Shape::Level, from, until)
    }

    pub fn nanos(self) -> u64 {
        self.until.0 - self.from.0
    }

    /// The highest value, when it was first reached.
    pub fn highest(self) -> Change {
        let mut highest = (self.from, i64::MIN);
        for piece in self.pieces() {
            if piece.last > highest.1 {
                let time = if piece.last > piece.first {
                    piece.until
                } else {
                    piece.from
                };
                highest = (time, piece.last);
            }
        }
        highest
    }

    /// The lowest value, when it was first reached.
    pub fn lowest(self) -> Change {
        let mut lowest = (self.from, i64::MAX);
        for piece in self.pieces() {
            if piece.first < lowest.1 {
                lowest = (piece.from, piece.first);
            }
        }
        lowest
    }

    pub fn last(self) -> Change {
        (self.until, self.read(self.steps.at(self.until), self.until))
    }

    /// The mean over time.
    pub fn mean(self) -> f64 {
        if self.nanos() == 0 {
            return self.last().1 as f64;
        }
        let area =
            |piece: Piece| (piece.first as f64).midpoint(piece.last as f64) * (piece.until.0 - piece.from.0) as f64;
        self.pieces().map(area).sum::<f64>() / self.nanos() as f64
    }

    /// The least value that was not exceeded for this share of the time.
    pub fn percentile(self, share: f64) -> i64 {
        let wanted = (share * self.nanos() as f64).round() as u64;
        self.least_value(|value| {
            let stretches = self.stretches(Side::AtMost(value));
            stretches.map(|(from, until)| until.0 - from.0).sum::<u64>() >= wanted
        })
    }

    /// The highest value that it stayed at or above for `nanos`, when it had first done so.
    pub fn highest_held(self, nanos: u64) -> Option<Change> {
        let value = self.least_value(|value| self.held(Side::AtLeast(value + 1), nanos).is_none());
        Some((self.held(Side::AtLeast(value), nanos)?, value))
    }

    /// The lowest value that it stayed at or below for `nanos`, when it had first done so.
    pub fn lowest_held(self, nanos: u64) -> Option<Change> {
        let value = self.least_value(|value| self.held(Side::AtMost(value), nanos).is_some());
        Some((self.held(Side::AtMost(value), nanos)?, value))
    }

    /// The start and the end of each unbroken stretch on one side of a threshold.
    pub fn stretches(self, side: Side) -> impl Iterator<Item = (SimTime, SimTime)> {
        let mut parts = self.pieces().filter_map(move |piece| piece.part(side)).peekable();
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

    /// Bisects the curve's range of values, which needs no copy of a long curve.
    fn least_value(self, is_enough: impl Fn(i64) -> bool) -> i64 {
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

    fn pieces(self) -> impl Iterator<Item = Piece> {
        let mut cursor = self.steps.cursor(self.from);
        let mut next = Some((self.from, cursor.value));
        core::iter::from_fn(move || {
            let (from, value) = next?;
            next = cursor.next().filter(|(time, _)| *time <= self.until);
            let until = next.map_or(self.until, |(time, _)| time);
            Some(Piece {
                from,
                until,
                first: self.read(value, from),
                last: self.read(value, until),
            })
        })
    }

    fn read(self, value: i64, time: SimTime) -> i64 {
        match self.shape {
            Shape::Age if value != 0 => (time.0 as i64 - value).max(0),
            _ => value,
        }
    }
}

impl Piece {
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
        let curve = Curve::new(&steps, Shape::Age, SimTime(0), SimTime(100));
        assert_eq!(curve.highest(), (SimTime(50), 40));
        assert_eq!(curve.mean(), 10.5);
        assert_eq!(curve.percentile(0.95), 35);
        assert_eq!(curve.highest_held(15), Some((SimTime(50), 25)));
        assert_eq!(curve.highest_held(30), Some((SimTime(60), 20)));
        assert_eq!(Curve::new(&steps, Shape::Age, SimTime(0), SimTime(25)).highest().1, 15);
    }
}
