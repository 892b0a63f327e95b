//! Shrinking for real programs, whose trials take a second or more.
//!
//! They get few seeds, and only the edits that remove the most. Their topics, settings and records stay, because a
//! program may fail without those for another reason.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use super::{Case, Search};
use crate::diagnose::document::Document;
use crate::diagnose::safeguards::Scope;
use crate::diagnose::{DiagnoseError, edits, episodes};
use crate::runner::{Outcome, Wanted};
use crate::scenario::Scenario;
use crate::scenario::write::to_toml;
use crate::sweep::executor::{Executor, Finished};

/// How many seeds the removal of a fault gets once the trial is short, and how many may confirm a result.
const SEEDS: u64 = 3;

/// Outcomes by scenario and seed. Different edits often lead to the same trial.
#[derive(Default)]
pub(super) struct Memory(Mutex<BTreeMap<(String, u64), Outcome>>);

impl Memory {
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

impl Search<'_> {
    pub(super) fn run_for_programs(&mut self) {
        if self.judge.scope == Scope::Removals {
            self.repeat(&[(edits::faults, 1)]);
            return self.repeat(&[(edits::faults, SEEDS)]);
        }
        self.first_that_fails(episodes::alone, 0, 1);
        self.repeat(&[(edits::faults, 1), (edits::bursts, 1)]);
        self.repeat(&[(edits::long_gaps, 1)]);
        self.repeat(&[(edits::round_moments, 1)]);
        self.repeat(&[(edits::faults, SEEDS), (edits::long_gaps, 1)]);
        self.prefer_reliable();
    }

    /// Undoes cuts that have left a failure of only some seeds, which another machine would not reproduce.
    fn prefer_reliable(&mut self) {
        let judge = &self.judge;
        let reliable_failure = |document: &Document, seed: u64| {
            if !(self.goes_on)(self.count) {
                return None;
            }
            let scenario = document.read(judge.name, judge.trials.programs).ok()?;
            judge.fails(&scenario, seed.wrapping_add(1))?;
            judge.fails(&scenario, seed.wrapping_add(2))
        };
        if reliable_failure(&self.best.document, self.best.outcome.seed).is_some() {
            return;
        }
        let parts = self.best.document.parts().len();
        let mut longer = self
            .larger
            .iter()
            .rev()
            .take_while(|(document, _)| document.parts().len() == parts);
        let found = longer.find_map(|(document, seed)| Some((document.clone(), reliable_failure(document, *seed)?)));
        if let Some((document, outcome)) = found {
            self.best = Case { document, outcome };
        }
    }

    /// Runs the best case as a replay will, and returns that trial. If it does not fail so, a larger one takes its
    /// place, and at worst the original.
    pub(super) fn confirm(&mut self) -> Result<Finished, DiagnoseError> {
        let mut cases = core::mem::take(&mut self.larger);
        cases.push((self.best.document.clone(), self.best.outcome.seed));
        for (document, seed) in cases.into_iter().rev() {
            if let Some(finished) = self.confirmed(&document, seed) {
                self.is_cut_off |= document.items("faults").count() > self.best.document.items("faults").count();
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
        let scenario = document.read(judge.name, judge.trials.programs).ok()?;
        let control = judge.control.and_then(|control| control.apply(&scenario));
        if control.is_some_and(|control| judge.fails(&control, seed).is_some()) {
            return None;
        }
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
