//! The arguments of `--since` and `--until`: a step or a time in a trial.

use core::cmp::Ordering;
use core::fmt;
use core::str::FromStr;
use core::time::Duration;

use reports::units::{duration, show_count, show_duration};
use sim_events::history::At;
use sim_scenario::scenario::Scenario;

/// A point in a trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    /// The sequence number of a delivered event.
    Step(u64),
    /// Simulated time since the start.
    Time(Duration),
}

/// The error for text that is neither a step nor a time.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("expected a step (`5000`) or a simulated time with its unit (`12s`, `500ms`, `2m`)")]
pub struct NotAMoment;

impl Moment {
    /// Whether an event is before, at or after this moment. Times are compared as a trace prints them, to the
    /// microsecond, so that a time copied from a line selects that line.
    pub fn locate(self, event: At) -> Ordering {
        match self {
            Moment::Step(step) => event.step.cmp(&step),
            Moment::Time(time) => u128::from(event.time.0 / 1_000).cmp(&time.as_micros()),
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Moment::Step(step) => write!(f, "step {}", show_count(*step)),
            Moment::Time(time) => f.write_str(&show_duration(*time)),
        }
    }
}

impl FromStr for Moment {
    type Err = NotAMoment;

    fn from_str(text: &str) -> Result<Moment, NotAMoment> {
        match text.parse() {
            Ok(step) => Ok(Moment::Step(step)),
            Err(_) => duration(text).map(Moment::Time).map_err(|_| NotAMoment),
        }
    }
}

/// The part of a trial that is printed; both ends are inclusive.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Window {
    pub since: Option<Moment>,
    pub until: Option<Moment>,
}

impl Window {
    pub fn contains(self, event: At) -> bool {
        self.since.is_none_or(|since| since.locate(event).is_ge())
            && self.until.is_none_or(|until| until.locate(event).is_le())
    }

    /// The scenario of `seed`, with limits that end its trial at the first event after the window.
    pub fn case_up_to_end(self, scenario: &Scenario, seed: u64) -> Scenario {
        let mut case = scenario.case(seed).into_owned();
        match self.until {
            Some(Moment::Step(step)) => case.limits.events = step.min(case.limits.events),
            Some(Moment::Time(time)) => {
                let end_of_microsecond = time.saturating_add(Duration::from_nanos(999));
                case.limits.sim_time = end_of_microsecond.min(case.limits.sim_time);
            }
            None => {}
        }
        case
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use sim_events::history::SimTime;

    use super::*;

    #[test]
    fn a_moment_is_a_step_or_a_time() {
        let moment = |text: &str| text.parse::<Moment>();
        assert_eq!(moment("5000"), Ok(Moment::Step(5_000)));
        assert_eq!(moment("12s"), Ok(Moment::Time(Duration::from_secs(12))));
        assert_eq!(moment("35.066 s"), Ok(Moment::Time(Duration::from_millis(35_066))));
        assert_eq!(moment("noon"), Err(NotAMoment));
    }

    proptest! {
        #[test]
        fn the_step_or_time_of_a_trace_line_selects_it(step in 1..1_u64 << 40, nanos in 1_000..1_u64 << 50) {
            let at = |step, nanos| At { step, time: SimTime(nanos) };
            for typed in [step.to_string(), SimTime(nanos).precise().to_string()] {
                let moment = typed.parse().ok();
                let window = Window { since: moment, until: moment };
                prop_assert!(window.contains(at(step, nanos)));
                prop_assert!(!window.contains(at(step - 1, nanos - 1_000)));
                prop_assert!(!window.contains(at(step + 1, nanos + 1_000)));
            }
        }
    }
}
