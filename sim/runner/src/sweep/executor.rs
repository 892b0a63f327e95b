//! What runs one trial. Sweeps, hunts, shrinking, `why`, replays and users' tests all get their trials from one.

use core::time::Duration;
use std::io;
use std::path::PathBuf;

use sim_scenario::scenario::Scenario;
use sim_world::panics::Panic;

use crate::trial::{Outcome, Wanted};

/// Turns a scenario and a seed into an outcome. It is called on several threads at once.
pub trait Executor: Sync {
    /// Whether a scenario and a seed always give the same trial. If not, a trial cannot be run again for its files.
    fn is_deterministic(&self) -> bool;

    /// Whether it runs real programs. Their trials take seconds, and leave files that only a run of the programs gives.
    fn runs_programs(&self) -> bool {
        false
    }

    /// Runs a trial. A panic inside it is an outcome.
    fn execute(&self, scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> io::Result<Finished>;

    /// Ends the trials that are still running, if they would take long. Nobody needs their outcomes.
    fn cancel(&self) {}

    /// Runs a trial. One that cannot be run is an internal error.
    fn finished(&self, scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> Finished {
        self.execute(scenario, seed, wanted).unwrap_or_else(|error| {
            let panic = Panic {
                place: "the start of a trial".to_owned(),
                message: error.to_string(),
                during: None,
            };
            Finished::new(Outcome::of_internal_error(seed, &panic), Duration::ZERO)
        })
    }

    /// The same for its outcome alone.
    fn outcome(&self, scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> Outcome {
        self.finished(scenario, seed, wanted).outcome
    }
}

/// A function is a deterministic executor that does not measure wall time.
impl<F: Fn(&Scenario, u64, Wanted<'_>) -> Outcome + Sync> Executor for F {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn execute(&self, scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> io::Result<Finished> {
        Ok(Finished::new(self(scenario, seed, wanted), Duration::ZERO))
    }
}

/// A trial that was run.
pub struct Finished {
    pub outcome: Outcome,
    pub wall: Duration,
    /// What the executor wrote while it ran.
    pub scratch: Option<Scratch>,
    /// Whether the wall-time limit ended it. Such a trial cannot be repeated.
    pub is_cut_off: bool,
    /// Whether it was compared with a second run.
    pub is_verified: bool,
    pub troubles: Vec<Trouble>,
    /// Where the engine wrote its files.
    pub folder: Option<PathBuf>,
}

/// A hidden folder with a trial's recording and its programs' output. It is removed unless the trial is kept.
pub struct Scratch {
    pub folder: PathBuf,
    /// The scenario as it ran, which the recording needs for its replay.
    pub scenario: Box<Scenario>,
}

/// Something that went wrong around a trial.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Trouble {
    /// One seed gave two different runs.
    #[error("{0}")]
    NotDeterministic(String),
    /// A file was not written, or a process not started.
    #[error("{0}")]
    Internal(String),
}

impl Finished {
    /// A trial that ran to its end without trouble.
    pub fn new(outcome: Outcome, wall: Duration) -> Finished {
        Finished {
            outcome,
            wall,
            scratch: None,
            is_cut_off: false,
            is_verified: false,
            troubles: Vec::new(),
            folder: None,
        }
    }

    /// How a second run of it differed, if one did.
    pub fn difference(&self) -> Option<&str> {
        self.troubles.iter().find_map(|trouble| match trouble {
            Trouble::NotDeterministic(difference) => Some(&**difference),
            Trouble::Internal(_) => None,
        })
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // The folder of a kept trial has been renamed by now.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
