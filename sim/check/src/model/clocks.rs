//! What faults did to the clocks of each node.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use crate::history::{ClockChange, SimTime};

/// The changes of each node's clocks, oldest first. Most trials have none.
#[derive(Default)]
pub(crate) struct Clocks(SortedMap<NodeId, Vec<Period>>);

/// The time from one change to the next. Errors are in nanoseconds, rates in parts per million.
#[derive(Clone, Copy, Default)]
struct Period {
    from: SimTime,
    wall: Drift,
    monotonic: Drift,
}

#[derive(Clone, Copy, Default)]
struct Drift {
    /// The error at the start of the period.
    error: i64,
    ppm: i64,
}

impl Drift {
    fn error_after(self, time: Duration) -> i64 {
        let gained = time.as_nanos() as i128 * i128::from(self.ppm) / 1_000_000;
        self.error.saturating_add(gained as i64)
    }
}

/// How far faults have put a wall clock ahead and behind at most, in milliseconds. Neither is negative.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ClockError {
    pub ahead: i64,
    pub behind: i64,
}

impl ClockError {
    pub const NONE: ClockError = ClockError { ahead: 0, behind: 0 };

    /// How much longer an interval can look than it is.
    pub fn spread(self) -> i64 {
        self.ahead + self.behind
    }
}

impl Clocks {
    pub fn changed(&mut self, now: SimTime, node: NodeId, change: ClockChange) {
        let periods = self.0.entry(node).or_default();
        let last = periods.last().copied().unwrap_or_default();
        let mut next = Period { from: now, ..last };
        next.wall.error = last.wall.error_after(now.since(last.from));
        next.monotonic.error = last.monotonic.error_after(now.since(last.from));
        match change {
            ClockChange::Jump(nanos) => next.wall.error = next.wall.error.saturating_add(nanos),
            ClockChange::WallDrift(ppm) => next.wall.ppm = ppm,
            ClockChange::MonotonicDrift(ppm) => next.monotonic.ppm = ppm,
        }
        periods.push(next);
    }

    /// How much time passed between two moments on the monotonic clock of `node`.
    pub fn elapsed(&self, node: NodeId, from: SimTime, until: SimTime) -> Duration {
        let Some(periods) = self.0.get(&node).filter(|_| from < until) else {
            return until.since(from);
        };
        let shown = |time: SimTime| {
            let period = periods.iter().rfind(|period| period.from <= time);
            let error = period.map_or(0, |period| period.monotonic.error_after(time.since(period.from)));
            SimTime(time.0.saturating_add_signed(error))
        };
        shown(until).since(shown(from))
    }

    /// The largest errors of the wall clocks of `nodes` between two moments.
    pub fn error(&self, nodes: impl IntoIterator<Item = NodeId>, from: SimTime, until: SimTime) -> ClockError {
        let (mut ahead, mut behind) = (0, 0);
        for periods in nodes.into_iter().filter_map(|node| self.0.get(&node)) {
            let ends = periods.iter().skip(1).map(|next| next.from).chain([until]);
            for (period, end) in periods.iter().zip(ends) {
                if period.from > until || end < from {
                    continue;
                }
                for time in [from.max(period.from), until.min(end)] {
                    let error = period.wall.error_after(time.since(period.from)) / 1_000_000;
                    (ahead, behind) = (ahead.max(error), behind.max(-error));
                }
            }
        }
        ClockError { ahead, behind }
    }
}
