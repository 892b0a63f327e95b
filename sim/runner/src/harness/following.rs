//! `TRIAL_FOLLOW`, `TRIAL_SINCE` and `TRIAL_UNTIL`: the flags of `trial replay`, for a user's test.

use reports::escape::terminal;
use sim_scenario::scenario::Scenario;
use sim_world::panics;
use sim_world::traced::Line;
use tracing::subscriber::{NoSubscriber, with_default};

use super::builder::Trial;
use crate::follow::{FollowError, Followed, Moment, Window, journey_lines, with_trace};
use crate::trial::{Wanted, on_fresh_thread};

const FOLLOW: &str = "TRIAL_FOLLOW";
const SINCE: &str = "TRIAL_SINCE";
const UNTIL: &str = "TRIAL_UNTIL";

/// The values of `TRIAL_FOLLOW`, `TRIAL_SINCE` and `TRIAL_UNTIL`.
pub(super) struct Following {
    name: Option<String>,
    window: Window,
}

impl Following {
    /// Reads the environment variables. Returns `None` if none is set.
    ///
    /// # Panics
    /// When a step or time is malformed.
    pub(super) fn from_env() -> Option<Following> {
        let name = variable(FOLLOW);
        let window = Window {
            since: moment(SINCE),
            until: moment(UNTIL),
        };
        (name.is_some() || window != Window::default()).then_some(Following { name, window })
    }

    /// Prints the selected lines. They come from a separate run of the trial, so that the test still judges all of it.
    ///
    /// # Panics
    /// When the trial has nothing of that name.
    pub(super) fn print(&self, trial: &Trial, scenario: &Scenario, seed: u64) {
        // Hide this run from the test's subscriber, which should see only the judged run.
        let printed = with_default(NoSubscriber::new(), || self.try_print(trial, scenario, seed));
        if let Err(error) = printed {
            panic!("{FOLLOW}: {}", error.render());
        }
    }

    fn try_print(&self, trial: &Trial, scenario: &Scenario, seed: u64) -> Result<(), FollowError> {
        let scenario = &self.window.case_up_to_end(scenario, seed);
        // Unlike a write to `stdout()`, this is captured by the test runner.
        let print = |line: Line| println!("{line}");
        match Followed::find(scenario, &trial.programs, seed, self.name.as_deref())? {
            Followed::Events(subject) => {
                let options = Wanted {
                    trace: true,
                    ..Wanted::default()
                };
                with_trace(self.window, subject, print, || trial.run_seed(scenario, seed, options));
            }
            Followed::Records(selector) => {
                let follow = || crate::trial::follow(scenario, &trial.programs, seed, selector, None);
                // Ignore a panic here, because the judged run reports it.
                if let Ok(steps) = on_fresh_thread(|| panics::catch(follow)) {
                    let end = self.window.until.map(|until| until.to_string());
                    let steps = steps.map_err(|error| FollowError::no_record(error, end))?;
                    journey_lines(steps, self.window).for_each(print);
                }
            }
        }
        Ok(())
    }
}

pub(super) fn variable(name: &str) -> Option<String> {
    let text = std::env::var_os(name).filter(|text| !text.is_empty())?;
    Some(text.to_string_lossy().into_owned())
}

fn moment(name: &str) -> Option<Moment> {
    let text = variable(name)?;
    match text.parse() {
        Ok(moment) => Some(moment),
        Err(error) => panic!("{name} is `{}`: {error}", terminal(&text)),
    }
}
