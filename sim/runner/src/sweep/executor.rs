//! The [`Executor`] trait, which runs one trial. Sweeps, hunts, shrinking, `why`, replays and users' tests all use it.

use core::time::Duration;
use std::io;
use std::path::PathBuf;

use sim_scenario::scenario::Scenario;
use sim_world::panics::Panic;

use crate::trial::{Outcome, Wanted};

/// Turns a scenario and a seed into an outcome. Called from several threads at once.
pub trait Executor: Sync {
    /// Whether a scenario and a seed always give the same trial. If not, a trial cannot be run again for its files.
    fn is_deterministic(&self) -> bool;

    /// Whether this executor runs real programs. Their trials take seconds, and leave files that only running the
    /// programs can produce.
    fn runs_programs(&self) -> bool {
        false
    }

    /// Runs a trial. A panic inside the trial is returned as an outcome.
    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished>;

    /// Ends slow trials that are still running, because their outcomes are no longer needed.
    fn cancel(&self) {}

    /// Like [`Executor::execute`], but a failure to run the trial becomes an internal-error outcome.
    fn finished(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> Finished {
        self.execute(scenario, seed, options).unwrap_or_else(|error| {
            let panic = Panic {
                location: "the start of a trial".to_owned(),
                message: error.to_string(),
                origin: None,
            };
            Finished::new(Outcome::of_internal_error(seed, &panic), Duration::ZERO)
        })
    }

    /// Like [`Executor::finished`], but returns only the outcome.
    fn outcome(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> Outcome {
        self.finished(scenario, seed, options).outcome
    }
}

/// A function is a deterministic executor that does not measure wall time.
impl<F: Fn(&Scenario, u64, Wanted<'_>) -> Outcome + Sync> Executor for F {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished> {
        Ok(Finished::new(self(scenario, seed, options), Duration::ZERO))
    }
}

/// A trial that was run.
pub struct Finished {
    pub outcome: Outcome,
    pub wall: Duration,
    /// The files that the executor wrote during the trial.
    pub scratch: Option<Scratch>,
    /// Whether the wall-time limit ended the trial, which then cannot be repeated.
    pub is_cut_off: bool,
    /// Whether the trial was compared with a second run.
    pub is_verified: bool,
    pub errors: Vec<RunError>,
    /// The folder to which the engine wrote the trial's files.
    pub folder: Option<PathBuf>,
}

/// A hidden folder with a trial's recording and its programs' output. It is removed unless the trial is kept.
pub struct Scratch {
    pub folder: PathBuf,
    /// The scenario as it ran, which the recording needs for its replay.
    pub scenario: Box<Scenario>,
}

/// An error in running a trial, as opposed to a finding within it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RunError {
    /// One seed gave two different runs.
    #[error("{0}")]
    NotDeterministic(String),
    /// A file could not be written, or a process could not be started.
    #[error("{0}")]
    Internal(String),
}

impl Finished {
    /// A trial that ran to its end without errors.
    pub fn new(outcome: Outcome, wall: Duration) -> Finished {
        Finished {
            outcome,
            wall,
            scratch: None,
            is_cut_off: false,
            is_verified: false,
            errors: Vec::new(),
            folder: None,
        }
    }

    /// How a second run of the trial differed, if it did.
    pub fn difference(&self) -> Option<&str> {
        self.errors.iter().find_map(|error| match error {
            RunError::NotDeterministic(difference) => Some(&**difference),
            RunError::Internal(_) => None,
        })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Ignore errors: if the trial was kept, its folder has been renamed by now.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
