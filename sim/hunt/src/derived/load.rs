//! Reduces the load while a trial is only waiting for a timeout. Idle seconds are cheap to simulate, but records are
//! not.
//!
//! The load keeps its usual rate around the start and the end of each fault. In between it slows to a tenth, but not
//! below one input per second.

use core::ops::Range;
use core::time::Duration;

use sim_scenario::scenario::{RateChange, Scenario};

use super::seconds;

/// How long the usual load runs before a fault begins or ends, so that work is in progress then.
pub(super) const BEFORE: Duration = seconds(2);
/// How long the usual load continues after a fault begins or ends.
pub(super) const AFTER: Duration = seconds(3);
/// A shorter gap would save little, and add an entry to the scenario.
const SHORTEST_GAP: Duration = seconds(4);

/// The reduced rate of a load between busy periods.
pub(super) fn thinned_rate(usual: f64) -> f64 {
    (usual / 10.0).max(1.0).min(usual)
}

/// The gaps between the `busy` periods, in order.
pub(super) fn gaps(mut busy: Vec<Range<Duration>>) -> Vec<Range<Duration>> {
    busy.sort_by_key(|period| period.start);
    let mut gaps = Vec::new();
    let mut end = busy.first().map_or(Duration::ZERO, |first| first.end);
    for period in busy {
        if period.start >= end + SHORTEST_GAP {
            gaps.push(end..period.start);
        }
        end = end.max(period.end);
    }
    gaps
}

/// Slows the loads of `scenario` between the `busy` periods. A load is left alone while its schedule in `base` still
/// applies.
pub(super) fn thin(scenario: &mut Scenario, base: &Scenario, busy: Vec<Range<Duration>>) {
    let gaps = gaps(busy);
    let slow_down = |rate: f64, original: &[RateChange], schedule: &mut Vec<RateChange>| {
        for gap in &gaps {
            let is_over = |change: &RateChange| {
                change.every.is_none() && change.length.is_some_and(|length| change.at + length <= gap.start)
            };
            if rate > 1.0 && original.iter().all(is_over) {
                schedule.push(RateChange {
                    length: Some(gap.end - gap.start),
                    ..RateChange::step(gap.start, thinned_rate(rate))
                });
            }
        }
    };
    for (group, original) in scenario.producers.iter_mut().zip(&base.producers) {
        slow_down(group.rate, &original.schedule, &mut group.schedule);
    }
    for (load, original) in scenario.requests.iter_mut().zip(&base.requests) {
        slow_down(load.rate.unwrap_or_default(), &original.schedule, &mut load.schedule);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_overlaps_no_period_and_is_not_short() {
        let periods =
            |pairs: &[(u64, u64)]| Vec::from_iter(pairs.iter().map(|(from, to)| seconds(*from)..seconds(*to)));
        let busy = periods(&[(40, 45), (0, 30), (5, 10), (32, 35), (60, 65)]);
        assert_eq!(gaps(busy), periods(&[(35, 40), (45, 60)]));
    }
}
