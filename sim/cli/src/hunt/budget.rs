//! Divides the time of a hunt's `--for` between its phases.
//!
//! One trial of real programs can take minutes. With `--exec`, `--for` therefore also covers the replays before the
//! search and the shrinking after it.

use core::time::Duration;
use std::sync::atomic::{AtomicBool, Ordering};

use sim_runner::sweep::wall::Stopwatch;

use crate::args::hunt::HuntArgs;

const MAX_SHRINK_TIME: Duration = Duration::from_secs(120);

pub struct Budget {
    total: Option<Duration>,
    started: Stopwatch,
    /// Whether `total` also covers the reruns and shrinking after the search.
    is_inclusive: bool,
    shrinks: bool,
    shrink_for: Option<Duration>,
    has_finding: AtomicBool,
}

impl Budget {
    /// Starts the clock. `replays` is the time already spent on earlier findings, which is charged up to half of the
    /// total.
    pub fn new(args: &HuntArgs, replays: Duration) -> Budget {
        let charged = if args.exec { replays } else { Duration::ZERO };
        Budget {
            total: args.time.map(|time| time - charged.min(time / 2)),
            started: Stopwatch::start(),
            is_inclusive: args.exec && args.shrink_for.is_none(),
            shrinks: !args.no_shrink,
            shrink_for: args.shrink_for,
            has_finding: AtomicBool::new(false),
        }
    }

    /// Records that there is a finding, so that time is set aside for shrinking.
    pub fn note_finding(&self) {
        self.has_finding.store(true, Ordering::Relaxed);
    }

    /// The time left for the search; `None` without `--for`.
    pub fn for_search(&self) -> Option<Duration> {
        let mut total = self.total?;
        if self.is_inclusive && self.shrinks && self.has_finding.load(Ordering::Relaxed) {
            total -= (total / 4).min(MAX_SHRINK_TIME);
        }
        Some(total.saturating_sub(self.started.elapsed()))
    }

    /// The time left for rerunning and shrinking findings; `None` if `--for` does not limit that.
    pub fn left(&self) -> Option<Duration> {
        let total = self.total?;
        self.is_inclusive.then(|| total.saturating_sub(self.started.elapsed()))
    }

    /// The time for shrinking all findings; `None` with `--no-shrink`.
    pub fn for_shrinking(&self) -> Option<Duration> {
        let default = self.left().unwrap_or(Duration::MAX).min(MAX_SHRINK_TIME);
        self.shrinks.then(|| self.shrink_for.unwrap_or(default))
    }
}

/// Rounds an estimate up to tens of seconds, or to minutes, for suggesting it as `--for`.
pub fn suggestion(estimate: Duration) -> Duration {
    let seconds = estimate.as_secs().max(1);
    Duration::from_secs(seconds.next_multiple_of(if seconds < 60 { 10 } else { 60 }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finding_of_real_programs_shortens_the_search() {
        let total = Duration::from_secs(400);
        for (is_inclusive, has_finding) in [(true, true), (true, false), (false, true)] {
            let budget = Budget {
                total: Some(total),
                started: Stopwatch::start(),
                is_inclusive,
                shrinks: true,
                shrink_for: None,
                has_finding: AtomicBool::new(has_finding),
            };
            assert_eq!(budget.for_search() <= Some(total * 3 / 4), is_inclusive && has_finding);
            assert_eq!(budget.left().is_some(), is_inclusive);
        }
    }

    #[test]
    fn a_suggested_budget_covers_the_estimate() {
        let suggested = [0, 11, 60, 61].map(|seconds| suggestion(Duration::from_secs(seconds)).as_secs());
        assert_eq!(suggested, [10, 20, 60, 120]);
    }
}
