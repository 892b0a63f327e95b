//! Runs a finding with the seeds after its own. One schedule says little once the trial is no longer the recorded one.

use core::fmt;
use core::ops::ControlFlow;

use serde::Serialize;
use sim_engine::runner::Outcome;
use sim_engine::sweep::pool::in_order;
use sim_history::verdict::Word;
use sim_scenario::scenario::Failure;

use super::exit::Exit;

/// The seeds by their results.
#[derive(Default, Serialize)]
pub struct Nearby {
    /// They have the recorded signature.
    pub reproduced: Vec<u64>,
    pub failed_differently: Vec<u64>,
    pub passed: Vec<u64>,
    /// They have no verdict, or passed although no fault took effect.
    pub inconclusive: Vec<u64>,
    /// That of the trials with the recorded signature.
    #[serde(skip)]
    pub exit: Option<Exit>,
    /// Whether any read the same files of the project as the recorded trial. Which are read can depend on the seed.
    #[serde(skip)]
    pub has_same_project: bool,
}

impl Nearby {
    /// How many seeds are tried by default.
    pub const SEEDS: u16 = 8;

    /// Whether the finding's own seed has given another trial than the recorded one.
    pub fn is_needed(failure: &Failure, outcome: &Outcome) -> bool {
        outcome.judgement.word != Word::Error && failure.digest != format!("{:016x}", outcome.digest)
    }

    pub fn run(failure: &Failure, count: u16, threads: usize, trial: impl Fn(&u64) -> Outcome + Sync) -> Nearby {
        let mut nearby = Nearby::default();
        let seeds = (1..=count).map(|offset| failure.seed.wrapping_add(offset.into()));
        in_order(threads, seeds, trial, |seed, outcome| {
            nearby.has_same_project |=
                outcome.programs.as_ref().map(|files| &files.project) == failure.project.as_ref();
            match Exit::of(outcome.judgement.word) {
                exit if outcome.judgement.signature.as_ref() == Some(&failure.signature) => {
                    nearby.reproduced.push(seed);
                    nearby.exit = Some(exit);
                }
                Exit::Violation => nearby.failed_differently.push(seed),
                Exit::AsExpected if outcome.plan.is_empty() || outcome.faults_fired() > 0 => nearby.passed.push(seed),
                _ => nearby.inconclusive.push(seed),
            }
            ControlFlow::Continue(())
        });
        nearby
    }
}

impl fmt::Display for Nearby {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.reproduced.len() + self.failed_differently.len() + self.passed.len() + self.inconclusive.len();
        write!(
            f,
            "{} of {total} nearby seeds fail in the same way",
            self.reproduced.len()
        )?;
        for (seeds, result) in [
            (&self.failed_differently, "failing differently"),
            (&self.inconclusive, "inconclusive, or without an effective fault"),
        ] {
            if let Some(first) = seeds.first() {
                write!(f, " ({result}: {}, such as seed {first})", seeds.len())?;
            }
        }
        Ok(())
    }
}
