//! Confirms the failures of real programs from a cold start, on the threads that found them.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sim_hunt::keys;
use sim_runner::diagnose::explicit;
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

/// A cold trial has another schedule than a warm one, so a race may need another seed.
const MOST_SEEDS: u64 = 6;
/// Further seeds are tried only while the hunt has time, and until the cold trials have had `MOST_EVENTS`.
const LEAST_SEEDS: u64 = 2;
const MOST_EVENTS: u64 = 60_000;

/// A trial with a failure that was new when it ended.
pub struct Suspect {
    /// What `cold` ran.
    pub scenario: Scenario,
    /// The trial that counts. It may have passed.
    pub cold: Finished,
    /// The trial that failed first, if that was a warm one or had too little time.
    pub warm: Option<Finished>,
}

/// How failures are run again.
pub struct Reruns<'a> {
    pub cold: &'a dyn Executor,
    pub is_search_warm: bool,
    /// Called for each suspect, before its reruns.
    pub on_suspect: &'a (dyn Fn() + Sync),
    pub has_time: &'a (dyn Fn() -> bool + Sync),
}

/// The suspects of a round, until their turn comes.
pub struct Suspects<'a> {
    reruns: Reruns<'a>,
    state: Mutex<State>,
}

struct State {
    /// By scenario and key, the first place in the round at which it needs no confirmation.
    known_from: BTreeMap<(String, String), usize>,
    /// Held while a failure is confirmed, which spares the later trials that have it too.
    turns: BTreeMap<(String, String), Arc<Mutex<()>>>,
    waiting: BTreeMap<usize, Suspect>,
}

impl<'a> Suspects<'a> {
    /// `known` has the scenario and the key of each finding so far.
    pub fn new(reruns: Reruns<'a>, known: impl Iterator<Item = (String, String)>) -> Suspects<'a> {
        let state = State {
            known_from: known.map(|key| (key, 0)).collect(),
            turns: BTreeMap::new(),
            waiting: BTreeMap::new(),
        };
        Suspects {
            reruns,
            state: Mutex::new(state),
        }
    }

    /// A failure of the trial at `place` that no earlier one has had.
    pub fn first_new(&self, place: usize, scenario: &Scenario, trial: &Finished) -> Option<(String, String)> {
        let state = self.lock();
        let mut failures = keys(&trial.outcome).into_iter().map(|key| (scenario.name.clone(), key));
        failures.find(|failure| state.known_from.get(failure).is_none_or(|from| *from > place))
    }

    /// Takes the trial at `place` in the round, and returns what counts for it. `prolonged` is to be run instead of a
    /// trial that had too little time.
    pub fn examine(
        &self,
        place: usize,
        scenario: &Scenario,
        prolonged: Option<Scenario>,
        finished: Finished,
    ) -> io::Result<Finished> {
        let Some(failure) = self.first_new(place, scenario, &finished) else {
            return Ok(finished);
        };
        let turn = Arc::clone(self.lock().turns.entry(failure).or_default());
        let _turn = prolonged
            .is_none()
            .then(|| turn.lock().unwrap_or_else(PoisonError::into_inner));
        if self.first_new(place, scenario, &finished).is_none() {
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
                self.first_new(place, scenario, cold).is_some()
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
            let from = state.known_from.entry((scenario.name.clone(), key)).or_insert(place);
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

impl Reruns<'_> {
    /// Runs the faults of a warm failure cold, until the verdict is as grave and some failure is new.
    fn confirm(&self, scenario: &Scenario, warm: Finished, is_new: &dyn Fn(&Finished) -> bool) -> io::Result<Suspect> {
        let seed = warm.outcome.seed;
        let scenario = if scenario.nemesis.is_some() {
            explicit(scenario, seed)
        } else {
            scenario.case(seed).into_owned()
        };
        let affordable = (MOST_EVENTS / warm.outcome.events.max(1)).min(MOST_SEEDS);
        let mut cold = self.run(&scenario, seed)?;
        let mut seeds = 1;
        let gravity = |trial: &Finished| (trial.outcome.judgement.word, is_new(trial));
        while gravity(&cold) < gravity(&warm) && (seeds < LEAST_SEEDS || seeds < affordable && (self.has_time)()) {
            let next = self.run(&scenario, seed + seeds)?;
            seeds += 1;
            if gravity(&next) > gravity(&cold) {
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
        let wanted = Wanted {
            reached: true,
            ..Wanted::files()
        };
        self.cold.execute(scenario, seed, wanted)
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
            (None, true, 2 * MOST_SEEDS),
            (Some(1), false, 2),
            (None, false, 2 * LEAST_SEEDS),
        ] {
            let runs = Mutex::new(0);
            let cold = |_: &Scenario, seed: u64, wanted: Wanted<'_>| {
                *runs.lock().unwrap() += 1;
                run(
                    if cold_failure == Some(seed) { &failing } else { &passing },
                    seed,
                    wanted,
                )
            };
            let reruns = Reruns {
                cold: &cold,
                is_search_warm: true,
                on_suspect: &|| {},
                has_time: &|| has_time,
            };
            let suspects = Suspects::new(reruns, [].into_iter());
            let [first, _] = [0, 1].map(|place| {
                let warm = Finished::new(run(&failing, 0, Wanted::default()), Duration::ZERO);
                suspects.examine(place, &passing, None, warm).unwrap().outcome
            });
            assert_eq!(signature(&first).map(|_| first.seed), cold_failure);
            assert_eq!(*runs.lock().unwrap(), expected_runs);
        }
    }
}
