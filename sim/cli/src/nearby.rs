//! Reruns a finding with the seeds that follow its own. If its own seed no longer gives the recorded trial, as after a
//! code change, a pass with that one seed proves little.

use core::fmt;
use core::ops::ControlFlow;

use serde::Serialize;
use sim_events::checks::Word;
use sim_runner::sweep::pool::in_order;
use sim_runner::trial::Outcome;
use sim_scenario::scenario::Failure;

use super::exit::Exit;
use super::recorded::is_same_trial;

/// The most seeds tried for each one requested. Without a limit, a fix that removes a fault's target would make every
/// seed test nothing, and be replaced forever.
const ATTEMPTS_PER_SEED: u64 = 4;

/// The seeds that were tried, grouped by result.
#[derive(Default, Serialize)]
pub struct Nearby {
    /// The seeds that failed with the recorded signature.
    pub reproduced: Vec<u64>,
    pub failed_differently: Vec<u64>,
    pub passed: Vec<u64>,
    /// The seeds that gave no verdict, or passed although no fault took effect.
    pub inconclusive: Vec<u64>,
    /// The exit code of the trials with the recorded signature.
    #[serde(skip)]
    pub exit: Option<Exit>,
    /// Whether any trial read the same project files as the recorded trial. Which files are read can depend on the
    /// seed.
    #[serde(skip)]
    pub has_same_project: bool,
}

impl Nearby {
    /// How many seeds are tried by default.
    pub const SEEDS: u16 = 8;

    /// Whether the finding's own seed has produced a different trial from the recorded one.
    pub fn is_needed(failure: &Failure, outcome: &Outcome) -> bool {
        outcome.judgement.word != Word::Error && !is_same_trial(failure, outcome)
    }

    /// Tries `count` seeds. A short fault can miss its target, so another seed replaces each one that tested nothing.
    pub fn run(failure: &Failure, count: u16, threads: usize, trial: impl Fn(&u64) -> Outcome + Sync) -> Nearby {
        let mut nearby = Nearby::default();
        let limit = u64::from(count) * ATTEMPTS_PER_SEED;
        let mut seeds = (1..=limit).map(|offset| failure.seed.wrapping_add(offset));
        let mut missing = usize::from(count);
        while missing > 0 {
            let round = Vec::from_iter(seeds.by_ref().take(missing));
            missing = 0;
            in_order(threads, round.into_iter(), &trial, |seed, outcome| {
                missing += usize::from(is_untested(&outcome));
                nearby.add(failure, seed, &outcome);
                ControlFlow::Continue(())
            });
        }
        nearby
    }

    fn add(&mut self, failure: &Failure, seed: u64, outcome: &Outcome) {
        self.has_same_project |= outcome.programs.as_ref().map(|files| &files.project) == failure.project.as_ref();
        match Exit::of(outcome.judgement.word) {
            exit if outcome.reproduces(failure) => {
                self.reproduced.push(seed);
                self.exit = Some(exit);
            }
            Exit::Violation => self.failed_differently.push(seed),
            Exit::AsExpected if !is_untested(outcome) => self.passed.push(seed),
            _ => self.inconclusive.push(seed),
        }
    }
}

/// Whether the trial passed, but none of its faults took effect.
fn is_untested(outcome: &Outcome) -> bool {
    outcome.judgement.word.is_as_expected() && !outcome.plan.is_empty() && outcome.faults_fired() == 0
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

#[cfg(test)]
mod tests {
    use sim_runner::trial::{self, Wanted, on_fresh_thread};
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn a_seed_whose_fault_missed_is_replaced() {
        let text = "duration = '2s'\nfaults = [{ at = '1s', for = '100ms', pause = 'broker 1' }]";
        let scenario = parse("paused", "paused.toml", text).unwrap().scenario;
        let run = |hits: fn(u64) -> bool| {
            let nearby = Nearby::run(&Failure::blank(), 2, 1, |seed| {
                let mut outcome = on_fresh_thread(|| trial::run(&scenario, *seed, Wanted::default()));
                if !hits(*seed) {
                    outcome.idle_faults.push("pause".to_owned());
                }
                outcome
            });
            (nearby.passed, nearby.inconclusive)
        };
        assert_eq!(run(|seed| seed % 2 == 0), (vec![2, 4], vec![1, 3]));
        assert_eq!(run(|_| false), (vec![], Vec::from_iter(1..=8)));
    }
}
