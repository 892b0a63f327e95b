//! A step function: a number over time, with every change recorded.
//!
//! Lag can only be computed after the trial, once it is known which transactions aborted and where each group started.
//! All changes are therefore kept, delta-encoded in about five bytes each.

use core::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use broker_core::protocol::varint::{take_unsigned, write_unsigned};

use crate::history::SimTime;

pub const MILLISECOND: u64 = 1_000_000;
pub const SECOND: u64 = 1_000 * MILLISECOND;
/// The approximate distance between checkpoints, from which decoding can start.
const CHECKPOINT_BYTES: usize = 128;

/// A time, and the value from then on.
pub type Change = (SimTime, i64);

/// A level or a running total, which starts at 0. Of several changes at one instant, only the last counts.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Steps {
    /// Every change but the latest, as varints of its differences from the previous one. The first is at time 0.
    packed: Vec<u8>,
    /// Positions from which decoding can start: a packed change, and the index of the byte after it.
    checkpoints: Vec<(Change, usize)>,
    last_packed: Change,
    latest: Change,
}

impl Steps {
    /// A level that has this value from the start.
    pub fn starting_at(value: i64) -> Steps {
        Steps::from_iter([(SimTime(0), value)])
    }

    #[inline]
    pub fn last(&self) -> i64 {
        self.latest.1
    }

    pub fn last_changed(&self) -> SimTime {
        self.latest.0
    }

    /// Sets the value from `time` on. A time before the latest change is treated as the time of that change.
    #[inline]
    pub fn set(&mut self, time: SimTime, value: i64) {
        if value != self.latest.1 && time > self.latest.0 {
            self.pack_latest();
            self.latest.0 = time;
        }
        self.latest.1 = value;
    }

    /// Adds to a running total at the end of the current millisecond, so that memory does not grow with the rate.
    pub fn count(&mut self, time: SimTime, count: u64) {
        self.set(end_of_millisecond(time), self.last() + count as i64);
    }

    fn pack_latest(&mut self) {
        let (time, value) = self.latest;
        let difference = value.wrapping_sub(self.last_packed.1);
        write_unsigned(&mut self.packed, time.0 - self.last_packed.0.0);
        write_unsigned(&mut self.packed, ((difference << 1) ^ (difference >> 63)) as u64);
        self.last_packed = self.latest;
        if self.packed.len() > (self.checkpoints.len() + 1) * CHECKPOINT_BYTES {
            self.checkpoints.push((self.latest, self.packed.len()));
        }
    }

    /// A cursor positioned at `time`.
    pub fn cursor(&self, time: SimTime) -> Cursor<'_> {
        let earlier = self.checkpoints.partition_point(|((at, _), _)| *at <= time);
        let (change, index) = self.checkpoints[..earlier].last().copied().unwrap_or_default();
        let mut cursor = Cursor {
            packed: &self.packed[index..],
            latest: Some(self.latest),
            value: 0,
            next: Some(change),
        };
        cursor.advance_to(time);
        cursor
    }

    pub fn at(&self, time: SimTime) -> i64 {
        self.cursor(time).value
    }

    /// The increase in value after `from`, up to and including `until`.
    pub fn growth(&self, from: SimTime, until: SimTime) -> i64 {
        self.at(until) - self.at(from)
    }

    /// The value at time 0, and each later change.
    pub fn changes(&self) -> impl Iterator<Item = Change> {
        let cursor = self.cursor(SimTime(0));
        [(SimTime(0), cursor.value)].into_iter().chain(cursor)
    }

    /// The first time at which the value was above 0.
    pub fn first_rise(&self) -> Option<SimTime> {
        self.changes().find(|(_, value)| *value > 0).map(|(time, _)| time)
    }

    pub fn map(&self, convert: impl Fn(i64) -> i64) -> Steps {
        self.changes().map(|(time, value)| (time, convert(value))).collect()
    }

    /// Combines this level with `other` by applying `function` at every point in time.
    pub fn combine(&self, other: &Steps, function: impl Fn(i64, i64) -> i64) -> Steps {
        let mut time = SimTime(0);
        let mut left = self.cursor(time);
        let mut right = other.cursor(time);
        let mut result = Steps::default();
        loop {
            result.set(time, function(left.advance_to(time), right.advance_to(time)));
            time = match (left.next, right.next) {
                (Some((one, _)), Some((other, _))) => one.min(other),
                (Some((next, _)), None) | (None, Some((next, _))) => next,
                (None, None) => return result,
            };
        }
    }

    /// Combines any number of levels. It recurses on halves of the list, to stay fast for hundreds of partitions.
    pub fn reduce(parts: &[&Steps], function: fn(i64, i64) -> i64) -> Steps {
        match parts {
            [] => Steps::default(),
            [only] => (*only).clone(),
            [left, right] => left.combine(right, function),
            _ => {
                let (left, right) = parts.split_at(parts.len() / 2);
                Steps::reduce(left, function).combine(&Steps::reduce(right, function), function)
            }
        }
    }

    pub fn sum<'a>(parts: impl IntoIterator<Item = &'a Steps>) -> Steps {
        Steps::merge(parts.into_iter().map(|part| part.cursor(SimTime(0))).collect())
    }

    /// Adds up levels in one pass, which reads and writes each change once.
    fn merge(mut cursors: Vec<Cursor<'_>>) -> Steps {
        let mut total: i128 = cursors.iter().map(|cursor| i128::from(cursor.value)).sum();
        let mut ahead = BinaryHeap::new();
        for (index, cursor) in cursors.iter().enumerate() {
            ahead.extend(cursor.next.map(|(time, _)| Reverse((time, index))));
        }
        let clamp = |total: i128| total.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
        let mut sum = Steps::default();
        let mut now = SimTime(0);
        while let Some(mut first) = ahead.peek_mut() {
            let Reverse((time, index)) = *first;
            if time > now {
                sum.set(now, clamp(total));
                now = time;
            }
            let cursor = &mut cursors[index];
            total -= i128::from(cursor.value);
            total += i128::from(cursor.advance_to(time));
            match cursor.next {
                Some((next, _)) => *first = Reverse((next, index)),
                None => _ = PeekMut::pop(first),
            }
        }
        sum.set(now, clamp(total));
        sum
    }
}

impl FromIterator<Change> for Steps {
    fn from_iter<I: IntoIterator<Item = Change>>(changes: I) -> Steps {
        let mut steps = Steps::default();
        for (time, value) in changes {
            steps.set(time, value);
        }
        steps
    }
}

/// Reads [`Steps`] forwards. As an iterator, it yields the changes that are still ahead.
pub struct Cursor<'a> {
    packed: &'a [u8],
    latest: Option<Change>,
    next: Option<Change>,
    pub value: i64,
}

impl Cursor<'_> {
    /// Moves forward to `time`, and returns the value there.
    #[inline]
    pub fn advance_to(&mut self, time: SimTime) -> i64 {
        while self.next.is_some_and(|(at, _)| at <= time) {
            self.next();
        }
        self.value
    }
}

impl Iterator for Cursor<'_> {
    type Item = Change;

    fn next(&mut self) -> Option<Change> {
        let (time, value) = self.next?;
        self.value = value;
        self.next = if self.packed.is_empty() {
            self.latest.take()
        } else {
            let elapsed = read_varint(&mut self.packed);
            let zigzag = read_varint(&mut self.packed);
            let difference = (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64);
            Some((SimTime(time.0 + elapsed), value.wrapping_add(difference)))
        };
        Some((time, value))
    }
}

/// Rounds up to a whole millisecond. Time 0 becomes 1 ms, so that every total is 0 when the trial starts.
#[inline]
pub fn end_of_millisecond(time: SimTime) -> SimTime {
    SimTime(time.0.max(1).next_multiple_of(MILLISECOND))
}

pub fn from_seconds(seconds: f64) -> SimTime {
    SimTime((seconds * 1e9).round() as u64)
}

#[inline(always)]
fn read_varint(bytes: &mut &[u8]) -> u64 {
    take_unsigned(bytes, 10).expect("the steps were written as varints")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_read_back_from_any_time() {
        let value = |index: u64| (index as i64).wrapping_mul(0x1e37_79b9_7f4a_7c15) >> (index % 64);
        let steps = Steps::from_iter((0..1_000).map(|index| (SimTime(index * SECOND), value(index))));
        for index in 1..1_000 {
            assert_eq!(steps.at(SimTime(index * SECOND)), value(index));
            assert_eq!(steps.at(SimTime(index * SECOND - 1)), value(index - 1));
        }
    }

    #[test]
    fn a_sum_has_no_spike_where_its_parts_change_together() {
        let parts = [[(1, 5), (3, 0)], [(3, 5), (7, 1)], [(0, 2), (9, 0)]];
        let parts = parts.map(|part| Steps::from_iter(part.map(|(time, value)| (SimTime(time), value))));
        let sum = Vec::from_iter(Steps::sum(&parts).changes().map(|(time, value)| (time.0, value)));
        assert_eq!(sum, [(0, 2), (1, 7), (7, 3), (9, 1)]);
    }

    #[test]
    fn a_total_takes_a_few_bytes_a_millisecond_at_any_rate() {
        let mut total = Steps::default();
        for micros in (0..1_000_000).step_by(10) {
            total.count(SimTime(micros * 1_000), 1);
        }
        assert_eq!(total.growth(SimTime(0), SimTime(SECOND)), 100_000);
        assert!(total.packed.len() <= 5_000, "{}", total.packed.len());
    }
}
