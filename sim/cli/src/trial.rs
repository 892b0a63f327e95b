//! The executor of simulated clients.

use std::io;

use sim_runner::diagnose::Trials;
use sim_runner::sweep::engine::Engine;
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::sweep::keep::Store;
use sim_runner::sweep::wall::timed;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

/// The function that runs a trial: [`sim_runner::trial::run`], or a stand-in in tests of the command.
pub type Runner = fn(&Scenario, u64, Wanted<'_>) -> Outcome;

/// Runs trials whose clients are all simulated.
#[derive(Clone, Copy)]
pub struct Simulator(pub Runner);

impl Executor for Simulator {
    fn is_deterministic(&self) -> bool {
        true
    }

    fn execute(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> io::Result<Finished> {
        Ok(timed(seed, || self.0(scenario, seed, options)))
    }
}

/// Calls `work` with the `Trials` that a diagnosis uses for its reruns.
pub(super) fn with_trials<T>(executor: &dyn Executor, threads: usize, work: impl FnOnce(Trials<'_>) -> T) -> T {
    work(Trials {
        executor,
        quick: None,
        programs: &[],
        threads,
    })
}

/// An engine that runs every job, and keeps only the trials whose jobs ask for that. The caller adds the scenarios.
pub(super) fn plain_engine<'a>(executor: &'a dyn Executor, store: &'a Store, threads: usize) -> Engine<'a> {
    Engine {
        scenarios: Vec::new(),
        executor,
        around: &|job, execute| execute(job.options()),
        evidence: |_| String::new(),
        threads,
        store,
        per_signature: 0,
        at_most: 0,
        keeps_expected: false,
        keeps_all: false,
        is_last: &|_, _| false,
    }
}
