//! How the clocks of each node drift, and what faults did to them.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::clocks::FRACTION_BITS;
use sim_events::history::{ClockChange, SimTime};

/// How much natural clock drift the rules' margins already cover, in milliseconds.
const COVERED_DRIFT: i64 = 50;

#[derive(Default)]
pub(crate) struct Clocks {
    /// The changes of each node's clocks, oldest first. Most trials have none.
    changes: SortedMap<NodeId, Vec<Period>>,
    /// The natural drift rate of each node's clocks, as a fixed-point fraction with [`FRACTION_BITS`] bits.
    natural_drifts: SortedMap<NodeId, i64>,
}

/// The state of a node's clocks from one change to the next. Errors are in nanoseconds, rates in parts per million.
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

/// The maximum amounts by which faults or long-term drift have put a wall clock ahead and behind, in milliseconds.
/// Neither is negative.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ClockError {
    pub ahead: i64,
    pub behind: i64,
}

impl ClockError {
    pub const NONE: ClockError = ClockError { ahead: 0, behind: 0 };

    /// How much longer than its true length an interval can appear.
    pub fn spread(self) -> i64 {
        self.ahead + self.behind
    }
}

impl Clocks {
    /// Observes the rate of a node's wall clock. Only the first rate is kept, since later ones include faults.
    pub fn observe(&mut self, node: NodeId, rate: u64) {
        self.natural_drifts
            .entry(node)
            .or_insert(rate as i64 - (1 << FRACTION_BITS));
    }

    pub fn changed(&mut self, now: SimTime, node: NodeId, change: ClockChange) {
        let periods = self.changes.entry(node).or_default();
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
        let Some(periods) = self.changes.get(&node).filter(|_| from < until) else {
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
        let (mut gained, mut lost) = (0, 0);
        for node in nodes {
            // Nothing synchronises the clocks, so each can be off by seconds after a day.
            let natural_drift = self.natural_drifts.get(&node).copied().unwrap_or(0);
            let error = ((i128::from(until.0 / 1_000_000) * i128::from(natural_drift)) >> FRACTION_BITS) as i64;
            (gained, lost) = (gained.max(error - COVERED_DRIFT), lost.max(-error - COVERED_DRIFT));

            let periods = self.changes.get(&node).map_or(&[][..], Vec::as_slice);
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
        ClockError {
            ahead: ahead + gained,
            behind: behind + lost,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_off_by_its_own_drift_and_no_more() {
        let mut clocks = Clocks::default();
        // A drift of about 30 ppm, or 2,636 ms a day.
        for (node, drift) in [(1, 1 << (FRACTION_BITS - 15)), (2, -1 << (FRACTION_BITS - 15)), (3, 0)] {
            clocks.observe(NodeId(node), (1_u64 << FRACTION_BITS).strict_add_signed(drift));
        }
        let error = |node, hours| {
            let error = clocks.error(
                [NodeId(node)],
                SimTime(0),
                SimTime::after(Duration::from_secs_f64(hours * 3600.0)),
            );
            (error.ahead, error.behind)
        };
        assert_eq!(
            [error(1, 0.25), error(1, 24.0), error(2, 24.0), error(3, 24.0)],
            [(0, 0), (2_586, 0), (0, 2_587), (0, 0)]
        );
    }
}
