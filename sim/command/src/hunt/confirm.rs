//! Confirms the failures of real programs from a cold start, on the threads that found them.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use sim_engine::diagnose::explicit;
use sim_engine::runner::Wanted;
use sim_engine::sweep::executor::{Executor, Finished};
use sim_scenario::scenario::Scenario;

use crate::search::signature;

/// A cold trial has another schedule than a warm one, so a race may need another seed.
pub const COLD_SEEDS: u64 = 6;

/// A failure whose signature was new when its trial ended.
pub struct Suspect {
    /// What `cold` ran.
    pub scenario: Scenario,
    /// The trial that counts. It may have passed.
    pub cold: Finished,
    /// The trial that failed first, if that was a warm one.
    pub warm: Option<Finished>,
}

/// The suspects of a round, until their turn comes.
pub struct Suspects<'a> {
    /// `None` if the round's own trials are cold.
    cold: Option<&'a dyn Executor>,
    state: Mutex<State>,
}

struct State {
    /// By scenario and signature, the first place in the round at which it needs no confirmation.
    known_from: BTreeMap<(String, String), usize>,
    waiting: BTreeMap<usize, Suspect>,
}

impl<'a> Suspects<'a> {
    /// `known` has the scenario and the signature of each finding so far.
    pub fn new(cold: Option<&'a dyn Executor>, known: impl Iterator<Item = (String, String)>) -> Suspects<'a> {
        let state = State {
            known_from: known.map(|key| (key, 0)).collect(),
            waiting: BTreeMap::new(),
        };
        Suspects {
            cold,
            state: Mutex::new(state),
        }
    }

    /// Takes the trial at `place` in the round, and returns what counts for it.
    pub fn examine(&self, place: usize, scenario: &Scenario, finished: Finished) -> io::Result<Finished> {
        let key = |trial: &Finished| Some((scenario.name.clone(), signature(&trial.outcome)?.to_owned()));
        let is_known = |key| self.lock().known_from.get(&key).is_some_and(|from| *from <= place);
        if key(&finished).is_none_or(is_known) {
            return Ok(finished);
        }
        let suspect = match self.cold {
            Some(cold) => rerun(cold, scenario, finished)?,
            None => Suspect {
                scenario: scenario.clone(),
                cold: finished,
                warm: None,
            },
        };
        let counted = Finished::new(suspect.cold.outcome.clone(), suspect.cold.wall);
        let mut state = self.lock();
        if let Some(key) = key(&suspect.cold) {
            let from = state.known_from.entry(key).or_insert(place);
            *from = place.min(*from);
        }
        state.waiting.insert(place, suspect);
        Ok(counted)
    }

    pub fn take(&self, place: usize) -> Option<Suspect> {
        self.lock().waiting.remove(&place)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs the faults of a warm failure cold, until the verdict is as grave.
fn rerun(executor: &dyn Executor, scenario: &Scenario, warm: Finished) -> io::Result<Suspect> {
    let seed = warm.outcome.seed;
    let scenario = if scenario.nemesis.is_some() {
        explicit(scenario, seed)
    } else {
        scenario.case(seed).into_owned()
    };
    let run = |seed| {
        executor.execute(
            &scenario,
            seed,
            Wanted {
                reached: true,
                ..Wanted::files()
            },
        )
    };
    let mut cold = run(seed)?;
    for offset in 1..COLD_SEEDS {
        if cold.outcome.judgement.word >= warm.outcome.judgement.word {
            break;
        }
        let next = run(seed + offset)?;
        if next.outcome.judgement.word > cold.outcome.judgement.word {
            cold = next;
        }
    }
    Ok(Suspect {
        scenario,
        cold,
        warm: Some(warm),
    })
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use sim_engine::runner::run;
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn a_warm_failure_counts_only_if_a_cold_trial_has_it_too() {
        let read = |text| parse("test", "test.toml", text).unwrap().scenario;
        let passing = read("duration = '1s'");
        let failing = read("duration = '1s'\nlimits = { events = 10 }");
        for (cold_failure, expected_runs) in [(Some(0), 1), (Some(2), 3), (None, 2 * COLD_SEEDS)] {
            let runs = Mutex::new(0);
            let cold = |_: &Scenario, seed: u64, wanted: Wanted<'_>| {
                *runs.lock().unwrap() += 1;
                run(
                    if cold_failure == Some(seed) { &failing } else { &passing },
                    seed,
                    wanted,
                )
            };
            let suspects = Suspects::new(Some(&cold), [].into_iter());
            let [first, _] = [0, 1].map(|place| {
                let warm = Finished::new(run(&failing, 0, Wanted::default()), Duration::ZERO);
                suspects.examine(place, &passing, warm).unwrap().outcome
            });
            assert_eq!(signature(&first).map(|_| first.seed), cold_failure);
            assert_eq!(*runs.lock().unwrap(), expected_runs);
        }
    }
}
