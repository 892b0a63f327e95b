//! Decides whether a group cannot keep up with its load, from the periods that no fault affects.

use core::time::Duration;

use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::recovery::AFTERMATH;
use super::{Lag, Trial};
use crate::observers::metrics::curve::Curve;
use crate::observers::metrics::steps::from_seconds;

/// The shortest period that can show a trend.
const SHORTEST: Duration = Duration::from_secs(8);
/// The minimum length at which the period after the faults can show an overload by itself. In a shorter one, the lag
/// may still be due to a fault, whose effects can last a session timeout longer.
const CONCLUSIVE: Duration = Duration::from_secs(60);

/// The number of records that arrived for a group in a period, and by how many its backlog grew (`left`).
pub(super) struct Balance {
    pub arrived: i64,
    pub left: i64,
}

impl Trial<'_> {
    pub(super) fn is_overloaded(&self, lag: &Lag<'_>) -> bool {
        let end = self.producers_stopped(lag).unwrap_or(self.load_end);
        let start = self
            .scale_outs(lag.name)
            .filter(|time| *time < end)
            .fold(lag.joined, SimTime::max);
        let calm_end = self.calm_end.min(end);
        let faults = self.series.conditions.faults.iter();
        let last_effect = faults
            .map(|fault| from_seconds(fault.to.max(fault.from)) + AFTERMATH)
            .max();
        let calm_again = last_effect.map_or(end, |time| time.max(start));

        let before = calm_end.since(start);
        let after = end.since(calm_again);
        // An operation, such as a reassignment to new brokers, can cure an overload.
        let is_cured = || self.balance(lag, start, end).left < self.balance(lag, start, calm_end).left / 2;
        if after < SHORTEST {
            return before >= SHORTEST && self.falls_behind(lag, start, calm_end) && !is_cured();
        }
        if before < SHORTEST {
            return after >= CONCLUSIVE && self.falls_behind(lag, calm_again, end);
        }
        let earlier = self.balance(lag, start, calm_end);
        let later = self.balance(lag, calm_again, end);
        if self.falls_behind(lag, start, calm_end) {
            return later.left > 0 && !is_cured();
        }
        // If the group kept up before the faults, blame the faults and not an overload, unless it now works as fast as
        // before and the load has risen.
        let chance = earlier.arrived.isqrt();
        let kept_up = earlier.left < -chance || self.catches_up(lag, start, calm_end, earlier.arrived);
        let scale = after.div_duration_f64(before);
        let has_more_load = later.arrived as f64 > (earlier.arrived + chance) as f64 * scale;
        let earlier_work = earlier.arrived - earlier.left.max(0);
        let is_as_fast = (later.arrived - later.left) as f64 >= 0.95 * earlier_work as f64 * scale;
        (!kept_up || has_more_load && is_as_fast) && self.falls_behind(lag, calm_again, end)
    }

    /// Whether the backlog grew by more than random variation, and still grew in the second half although the group was
    /// working.
    fn falls_behind(&self, lag: &Lag<'_>, from: SimTime, until: SimTime) -> bool {
        let overall = self.balance(lag, from, until);
        let late = self.balance(lag, SimTime(from.0.midpoint(until.0)), until);
        overall.left > overall.arrived.isqrt()
            && late.left > overall.left / 10
            && late.left < late.arrived
            && !self.catches_up(lag, from, until, overall.arrived)
            && !self.is_only_uneven(lag, from, until, &overall)
    }

    /// Whether lag was negligible at some time in the last quarter of a period.
    fn catches_up(&self, lag: &Lag<'_>, from: SimTime, until: SimTime, arrived: i64) -> bool {
        let last_quarter = SimTime(until.0 - (until.0 - from.0) / 4);
        let lowest = Curve::level(lag.records, last_quarter, until).lowest().1;
        // If only commits show progress, the records since the last commit may already be done.
        let reports_work = lag
            .consumption
            .is_some_and(|consumption| consumption.finished.is_some());
        lowest <= arrived.isqrt() + if reports_work { 0 } else { lag.stride }
    }

    fn balance(&self, lag: &Lag<'_>, from: SimTime, until: SimTime) -> Balance {
        let reads_committed = lag.consumption.is_some_and(|consumption| consumption.reads_committed);
        let mut arrived = 0;
        for topic in lag.consumption.iter().flat_map(|consumption| &consumption.topics) {
            let total = if reads_committed {
                self.exact.written.get(topic)
            } else {
                self.exact.get(Quantity::Committed, topic)
            };
            // A retry does not count as backlog until it is due.
            let backoff = self.series.conditions.backoffs.get(topic).copied().unwrap_or_default();
            let written = |due: SimTime| SimTime(due.0.saturating_sub(SimTime::after(backoff).0));
            arrived += total.map_or(0, |total| total.growth(written(from), written(until)).max(0));
        }
        // Lag also grows during a long poll of a group that is catching up, so finished work is the better evidence.
        let left = match lag.consumption.and_then(|consumption| consumption.finished.as_ref()) {
            Some(finished) => arrived - finished.growth(from, until),
            None => lag.records.growth(from, until),
        };
        Balance { arrived, left }
    }
}
