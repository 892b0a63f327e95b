//! `TRIAL_SHRINK` and `TRIAL_WHY`: `trial shrink` and `trial why`, for a user's test.

use std::error::Error;

use sim_scenario::scenario::Scenario;
use tracing::subscriber::{NoSubscriber, with_default};

use super::builder::Trial;
use super::following::{Following, variable};
use super::results::Run;
use crate::diagnose::{self, RERUNS, Trials, files, text};
use crate::sweep::keep::report_line;
use crate::trial::Wanted;

pub(super) const SHRINK: &str = "TRIAL_SHRINK";
pub(super) const WHY: &str = "TRIAL_WHY";

/// The maximum number of trials for shrinking. A time budget would make the result depend on the machine.
const MAX_TRIALS: u64 = 5_000;

pub(super) fn is_set(name: &str) -> bool {
    variable(name).is_some_and(|value| value != "0")
}

impl Trial {
    /// If the trial failed, runs the diagnoses that the variables request, and prints and saves their results.
    pub(super) fn diagnose(&self, scenario: &Scenario, run: &Run) -> Result<(), Box<dyn Error>> {
        if run.judgement.signature.is_none() {
            return Ok(());
        }
        let run_trial = |scenario: &Scenario, seed, options: Wanted<'_>| {
            let mut outcome = self.run_seed(scenario, seed, options);
            if let Some(timeline) = &mut outcome.timeline {
                timeline.commands = self.commands(run.seed, run.digest);
            }
            outcome
        };
        let trials = Trials {
            executor: &run_trial,
            quick: None,
            programs: &self.program_counts(),
            threads: std::thread::available_parallelism().map_or(1, usize::from),
        };
        // Hide the reruns from the test's subscriber, which should see only the judged run.
        with_default(NoSubscriber::new(), || {
            if is_set(WHY) {
                explain(trials, scenario, run)?;
            }
            if is_set(SHRINK) {
                self.shrink(trials, scenario, run)?;
            }
            Ok(())
        })
    }

    fn shrink(&self, trials: Trials<'_>, scenario: &Scenario, run: &Run) -> Result<(), Box<dyn Error>> {
        let shrinking = diagnose::shrink(trials, scenario, run.seed, &|count| count < MAX_TRIALS)?;
        println!("{}", text::shrunk(&shrinking.shrunk));
        if let Some(following) = Following::from_env() {
            following.print(self, &shrinking.scenario, shrinking.shrunk.seed);
        }
        if let Some(folder) = &run.folder {
            let kept = files::keep_shrunk(trials, folder, &shrinking, true)?;
            let why = kept.why.as_ref().map(text::why).unwrap_or_default();
            let report = report_line(&kept.folder).unwrap_or_default();
            println!("{why}\n{report}");
        }
        Ok(())
    }
}

fn explain(trials: Trials<'_>, scenario: &Scenario, run: &Run) -> Result<(), Box<dyn Error>> {
    let (signature, why) = diagnose::why(trials, scenario, run.seed, RERUNS)?;
    println!("{}", text::why(&why));
    if let Some(folder) = &run.folder {
        files::keep_why(folder, &signature, &why)?;
    }
    Ok(())
}
