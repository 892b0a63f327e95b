//! Shrinking for real programs, whose trials take a second or more.
//!
//! The search uses few seeds, and only the edits that remove the most. Topics, settings and records are kept, because a
//! program may fail for another reason without them.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::write::to_toml;

use super::{Case, Judge, Search};
use crate::diagnose::document::Document;
use crate::diagnose::edits::{self, Edit};
use crate::diagnose::safeguards::Scope;
use crate::diagnose::{DiagnoseError, episodes};
use crate::sweep::executor::{Executor, Finished};
use crate::trial::{Outcome, Wanted};

/// The number of seeds tried when removing a fault from an already short trial, and when confirming a result.
const SEEDS: u64 = 3;

/// A failure counts as reliable if it survives moving its faults earlier by these amounts. This mimics another cluster,
/// on which a program's timers differ: a client that misses its coordinator at first joins a second later, for example.
/// Another seed alone hardly moves those timers.
///
/// A failure that is tied to start-up survives no shift, so the second list only requires it to recur with other seeds.
const SHIFTS: [&[Duration]; 2] = [
    &[Duration::from_millis(1_300), Duration::from_millis(600)],
    &[Duration::ZERO; 2],
];

/// A cache of outcomes, keyed by scenario text and seed. Different edits often lead to the same trial.
#[derive(Default)]
pub(super) struct OutcomeCache(Mutex<BTreeMap<(String, u64), Outcome>>);

impl OutcomeCache {
    pub fn outcome(&self, executor: &dyn Executor, scenario: &Scenario, seed: u64) -> Outcome {
        let outcomes = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (to_toml(scenario), seed);
        if let Some(outcome) = outcomes().get(&key) {
            return outcome.clone();
        }
        let outcome = executor.outcome(scenario, seed, Wanted::default());
        outcomes().insert(key, outcome.clone());
        outcome
    }
}

impl Judge<'_> {
    /// Whether a document that fails with `seed` also fails with each of the `shifts`, each time with another seed.
    pub(super) fn is_reliable(&self, document: &Document, seed: u64) -> bool {
        (1..).zip(self.shifts).all(|(offset, shift)| {
            let mut shifted = Edit::Cut(Duration::ZERO, *shift).apply(document);
            edits::keep_total_time(document, &mut shifted);
            self.document_fails(&shifted, seed.wrapping_add(offset)).is_some()
        })
    }

    fn document_fails(&self, document: &Document, seed: u64) -> Option<Outcome> {
        self.fails(&document.read(self.name, self.trials.programs).ok()?, seed)
    }
}

impl Search<'_> {
    /// Shrinks a trial of real programs. Returns the shrunk trial, run as a replay will run it.
    pub(super) fn run_for_programs(&mut self) -> Result<Finished, DiagnoseError> {
        if self.judge.scope == Scope::Removals {
            self.remove_faults();
        } else {
            self.isolate_and_reduce();
        }
        let is_unchanged = self.larger.is_empty();
        let fewest_faults = self.fault_count();
        let finished = self.confirm()?;
        let is_larger = self.fault_count() > fewest_faults;
        let may_need_cold_start = is_larger || is_unchanged && fewest_faults > 1;
        if !may_need_cold_start || self.judge.trials.quick.is_none() {
            self.is_cut_off |= is_larger;
            return Ok(finished);
        }
        // The failure may be a narrow race that needs different faults after a start from a snapshot than after a cold
        // start. So shrink again, with cold starts only.
        self.judge.trials.quick = None;
        self.judge.cache = Some(OutcomeCache::default());
        self.judge.shifts = &[];
        self.tried.clear();
        self.remove_faults();
        if self.larger.is_empty() {
            return Ok(finished);
        }
        self.confirm()
    }

    fn fault_count(&self) -> usize {
        self.best.document.items("faults").count()
    }

    fn remove_faults(&mut self) {
        self.repeat(&[(edits::faults, 1)]);
        self.remove_bridging_faults();
        self.repeat(&[(edits::faults, SEEDS)]);
    }

    /// Removes faults that only prolong an outage until a later fault begins, by starting the later one sooner.
    fn remove_bridging_faults(&mut self) {
        if self.is_cut_off || self.judge.scope == Scope::Removals || self.fault_count() < 3 {
            return;
        }
        if self.first_that_fails(edits::faults_in_a_row, 0, 1).is_some() {
            self.repeat(&[(edits::faults, 1)]);
        }
    }

    fn isolate_and_reduce(&mut self) {
        self.first_that_fails(episodes::isolate_each, 0, 1);
        self.reduce();
        if self.revert_to_reliable() {
            self.reduce();
        }
    }

    fn reduce(&mut self) {
        self.repeat(&[(edits::faults, 1), (edits::bursts, 1)]);
        self.remove_bridging_faults();
        self.repeat(&[(edits::long_gaps, 1)]);
        self.repeat(&[(edits::round_moments, 1)]);
        self.repeat(&[(edits::faults, SEEDS), (edits::long_gaps, 1)]);
    }

    /// Undoes the edits that reduced the failure to a race, which another machine or real Kafka would not reproduce.
    /// Returns whether any were undone. From here on, every edit must pass `is_reliable`, which is too costly to
    /// require from the start.
    fn revert_to_reliable(&mut self) -> bool {
        for shifts in SHIFTS {
            self.judge.shifts = shifts;
            if !(self.should_continue)(self.count)
                || self.judge.is_reliable(&self.best.document, self.best.outcome.seed)
            {
                return false;
            }
            let larger = self.larger.iter().enumerate().rev();
            let reliable = larger
                .take_while(|_| (self.should_continue)(self.count))
                .filter(|(_, (document, seed))| self.judge.is_reliable(document, *seed))
                .find_map(|(index, (document, seed))| Some((index, self.judge.document_fails(document, *seed)?)));
            if let Some((index, outcome)) = reliable {
                let document = self.larger[index].0.clone();
                self.larger.truncate(index);
                self.fewest_events = outcome.events;
                self.best = Case { document, outcome };
                return true;
            }
        }
        false
    }

    /// Runs the best case as a replay will, and returns that trial. If it does not fail that way, falls back to ever
    /// larger cases, at worst the original.
    fn confirm(&mut self) -> Result<Finished, DiagnoseError> {
        let mut cases = core::mem::take(&mut self.larger);
        cases.push((self.best.document.clone(), self.best.outcome.seed));
        for (document, seed) in cases.into_iter().rev() {
            if let Some(finished) = self.confirmed(&document, seed) {
                self.best = Case {
                    document,
                    outcome: finished.outcome.clone(),
                };
                return Ok(finished);
            }
        }
        Err(DiagnoseError::NotDeterministic)
    }

    fn confirmed(&self, document: &Document, seed: u64) -> Option<Finished> {
        let judge = &self.judge;
        let mut scenario = document.read(judge.name, judge.trials.programs).ok()?;
        let control = judge.control.and_then(|control| control.apply(&scenario));
        if control.is_some_and(|control| judge.fails(&control, seed).is_some()) {
            return None;
        }
        scenario.failure = judge.recorded.cloned();
        let run = |offset| {
            judge
                .trials
                .executor
                .finished(&scenario, seed.wrapping_add(offset), Wanted::files())
        };
        (0..SEEDS)
            .map(run)
            .find(|finished| judge.symptom.is_shown_by(&finished.outcome))
    }
}

#[cfg(test)]
mod tests;
