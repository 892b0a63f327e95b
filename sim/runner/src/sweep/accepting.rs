//! Judges trials without the findings that a project has accepted, so that no effort is spent on them.

use std::collections::BTreeMap;
use std::io;

use sim_scenario::scenario::Scenario;

use super::executor::{Executor, Finished};
use crate::trial::Wanted;
use crate::trial::outcome::Accepted;

/// The accepted findings of each scenario, by its name.
pub type Known = BTreeMap<String, Accepted>;

/// Applies [`Outcome::accept`](crate::trial::Outcome::accept) to the trials of another executor.
pub struct Accepting<'a> {
    pub inner: Box<dyn Executor + 'a>,
    pub known: &'a Known,
}

impl Executor for Accepting<'_> {
    fn is_deterministic(&self) -> bool {
        self.inner.is_deterministic()
    }

    fn runs_programs(&self) -> bool {
        self.inner.runs_programs()
    }

    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished> {
        let mut finished = self.inner.execute(scenario, seed, options)?;
        if let Some(accepted) = self.known.get(&scenario.name) {
            finished.outcome.accept(scenario, accepted);
        }
        Ok(finished)
    }

    fn cancel(&self) {
        self.inner.cancel();
    }
}
