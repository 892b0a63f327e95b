//! Confirms failures of real programs, on the threads that found them. A failure in a *warm* trial (restored from a
//! snapshot) counts only if a *cold* trial (started from scratch) has it too.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sim_hunt::keys;
use sim_runner::diagnose::explicit;
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

/// The maximum number of cold seeds per failure. A cold trial is scheduled differently from a warm one, so a race may
/// need another seed.
const MAX_SEEDS: u64 = 6;
/// The number of cold seeds that a failure always gets. More are tried only while the hunt has time, and until the cold
/// trials total `MAX_EVENTS` events.
const MIN_SEEDS: u64 = 2;
const MAX_EVENTS: u64 = 60_000;

/// A trial with a failure that was new when it ended.
pub struct Suspect {
    /// The scenario that `cold` ran.
    pub scenario: Scenario,
    /// The cold trial, whose result counts. It may have passed.
    pub cold: Finished,
    /// The trial that originally failed, if it had to be rerun because it was warm or had too little time.
    pub warm: Option<Finished>,
}

/// The executor and callbacks for rerunning failures.
pub struct Reruns<'a> {
    pub cold: &'a dyn Executor,
    pub is_search_warm: bool,
    /// Called for each suspect, before its reruns.
    pub on_suspect: &'a (dyn Fn() + Sync),
    pub has_time: &'a (dyn Fn() -> bool + Sync),
}

/// Holds the suspects of a round of trials until their results are processed, in order.
pub struct Suspects<'a> {
    reruns: Reruns<'a>,
    state: Mutex<State>,
}

struct State {
    /// For each (scenario, failure key), the index of the first trial in the round that has the failure. Later trials
    /// need not confirm it.
    known_from: BTreeMap<(String, String), usize>,
    /// One lock per (scenario, failure key), held while the failure is confirmed, so that other trials with the same
    /// failure wait instead of confirming it again.
    locks: BTreeMap<(String, String), Arc<Mutex<()>>>,
    waiting: BTreeMap<usize, Suspect>,
}

impl<'a> Suspects<'a> {
    /// `known` yields the (scenario, failure key) of each finding so far.
    pub fn new(reruns: Reruns<'a>, known: impl Iterator<Item = (String, String)>) -> Suspects<'a> {
        let state = State {
            known_from: known.map(|key| (key, 0)).collect(),
            locks: BTreeMap::new(),
            waiting: BTreeMap::new(),
        };
        Suspects {
            reruns,
            state: Mutex::new(state),
        }
    }

    /// The first failure of the trial at `index` that no earlier trial has had.
    pub fn first_new(&self, index: usize, scenario: &Scenario, trial: &Finished) -> Option<(String, String)> {
        let state = self.lock();
        let mut failures = keys(&trial.outcome).into_iter().map(|key| (scenario.name.clone(), key));
        failures.find(|failure| state.known_from.get(failure).is_none_or(|from| *from > index))
    }

    /// Confirms any new failure of the trial at `index` in the round, and returns the result that counts. If the trial
    /// had too little time, `prolonged` is the longer scenario to run instead.
    pub fn examine(
        &self,
        index: usize,
        scenario: &Scenario,
        prolonged: Option<Scenario>,
        finished: Finished,
    ) -> io::Result<Finished> {
        let Some(failure) = self.first_new(index, scenario, &finished) else {
            return Ok(finished);
        };
        let lock = Arc::clone(self.lock().locks.entry(failure).or_default());
        let _guard = prolonged
            .is_none()
            .then(|| lock.lock().unwrap_or_else(PoisonError::into_inner));
        if self.first_new(index, scenario, &finished).is_none() {
            return Ok(finished);
        }
        (self.reruns.on_suspect)();
        let suspect = match prolonged {
            Some(scenario) => Suspect {
                cold: self.reruns.run(&scenario, finished.outcome.seed)?,
                scenario,
                warm: Some(finished),
            },
            None if self.reruns.is_search_warm => self.reruns.confirm(scenario, finished, &|cold| {
                self.first_new(index, scenario, cold).is_some()
            })?,
            None => Suspect {
                scenario: scenario.clone(),
                cold: finished,
                warm: None,
            },
        };
        let counted = Finished::new(suspect.cold.outcome.clone(), suspect.cold.wall);
        let mut state = self.lock();
        for key in keys(&suspect.cold.outcome) {
            let from = state.known_from.entry((scenario.name.clone(), key)).or_insert(index);
            *from = index.min(*from);
        }
        state.waiting.insert(index, suspect);
        Ok(counted)
    }

    pub fn take(&self, index: usize) -> Option<Suspect> {
        self.lock().waiting.remove(&index)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reruns<'_> {
    /// Reruns the faults of a warm failure from a cold start, trying further seeds until the verdict is as severe and
    /// some failure is new.
    fn confirm(&self, scenario: &Scenario, warm: Finished, is_new: &dyn Fn(&Finished) -> bool) -> io::Result<Suspect> {
        let seed = warm.outcome.seed;
        let scenario = if scenario.nemesis.is_some() {
            explicit(scenario, seed)
        } else {
            scenario.case(seed).into_owned()
        };
        let affordable = (MAX_EVENTS / warm.outcome.events.max(1)).min(MAX_SEEDS);
        let mut cold = self.run(&scenario, seed)?;
        let mut seeds = 1;
        let severity = |trial: &Finished| (trial.outcome.judgement.word, is_new(trial));
        while severity(&cold) < severity(&warm) && (seeds < MIN_SEEDS || seeds < affordable && (self.has_time)()) {
            let next = self.run(&scenario, seed + seeds)?;
            seeds += 1;
            if severity(&next) > severity(&cold) {
                cold = next;
            }
        }
        Ok(Suspect {
            scenario,
            cold,
            warm: Some(warm),
        })
    }

    fn run(&self, scenario: &Scenario, seed: u64) -> io::Result<Finished> {
        let options = Wanted {
            reached: true,
            ..Wanted::files()
        };
        self.cold.execute(scenario, seed, options)
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use sim_hunt::signature;
    use sim_runner::trial::run;
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn a_warm_failure_counts_only_if_a_cold_trial_has_it_too() {
        let read = |text| parse("test", "test.toml", text).unwrap().scenario;
        let passing = read("duration = '1s'");
        let failing = read("duration = '1s'\nlimits = { events = 10 }");
        for (cold_failure, has_time, expected_runs) in [
            (Some(0), true, 1),
            (Some(2), true, 3),
            (None, true, 2 * MAX_SEEDS),
            (Some(1), false, 2),
            (None, false, 2 * MIN_SEEDS),
        ] {
            let runs = Mutex::new(0);
            let cold = |_: &Scenario, seed: u64, options: Wanted<'_>| {
                *runs.lock().unwrap() += 1;
                run(
                    if cold_failure == Some(seed) { &failing } else { &passing },
                    seed,
                    options,
                )
            };
            let reruns = Reruns {
                cold: &cold,
                is_search_warm: true,
                on_suspect: &|| {},
                has_time: &|| has_time,
            };
            let suspects = Suspects::new(reruns, [].into_iter());
            let [first, _] = [0, 1].map(|index| {
                let warm = Finished::new(run(&failing, 0, Wanted::default()), Duration::ZERO);
                suspects.examine(index, &passing, None, warm).unwrap().outcome
            });
            assert_eq!(signature(&first).map(|_| first.seed), cold_failure);
            assert_eq!(*runs.lock().unwrap(), expected_runs);
        }
    }
}
