//! A group's stride: the number of records by which its commits usually advance. The group has that much lag without
//! being behind.

use sim_events::history::SimTime;

use super::steps::{SECOND, Steps};

/// How long after its first advance a group is observed to find its stride, in nanoseconds.
const STRIDE_PERIOD: u64 = 20 * SECOND;

/// The number of records by which a group's positions usually advance per interval: the sum of each partition's median.
/// Only early commits count, so that the result does not depend on the length of the trial.
pub(super) fn stride(positions: &[&Steps], interval: u64) -> u64 {
    let earliest = |nth: usize| {
        let advances = positions
            .iter()
            .filter_map(|position| advances(position, interval).nth(nth));
        advances.map(|(time, _)| time).min()
    };
    let (Some(first), Some(third)) = (earliest(0), earliest(2)) else {
        return 0;
    };
    // Observe a group that commits rarely until each member has had time for its third commit.
    let until = first.0 + STRIDE_PERIOD.max((third.0 - first.0) * 3 / 2);
    let mut stride: u64 = 0;
    for position in positions {
        // Skip the first advance, which covers the start-up backlog.
        let early = advances(position, interval)
            .skip(1)
            .take_while(|(time, _)| time.0 <= until);
        let mut sizes = Vec::from_iter(early.map(|(_, records)| records));
        if sizes.len() >= 2 {
            let middle = (sizes.len() - 1) / 2;
            stride = stride.saturating_add(*sizes.select_nth_unstable(middle).1);
        }
    }
    stride
}

/// The end of each interval in which a position advanced, and by how much.
fn advances(position: &Steps, interval: u64) -> impl Iterator<Item = (SimTime, u64)> {
    let mut cursor = position.cursor(SimTime(0));
    core::iter::from_fn(move || {
        loop {
            let before = cursor.value;
            let (time, _) = cursor.next()?;
            let end = SimTime(time.0.next_multiple_of(interval));
            if cursor.advance_to(end) > before {
                return Some((end, cursor.value.abs_diff(before)));
            }
        }
    })
}
