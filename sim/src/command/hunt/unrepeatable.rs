//! The failures of a hunt that ran in real time, or came out otherwise when they were run again. Only their recordings
//! repeat them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::scenario::Scenario;
use crate::sweep::executor::Finished;
use crate::sweep::keep::Store;

/// By scenario and seed: how the runs differed, if a seed should have repeated them, and the folder of the first.
type Trials = BTreeMap<(String, u64), (Option<String>, Option<PathBuf>)>;

pub struct Unrepeatable<'a> {
    store: &'a Store,
    trials: Mutex<Trials>,
}

impl<'a> Unrepeatable<'a> {
    pub fn new(store: &'a Store) -> Unrepeatable<'a> {
        Unrepeatable {
            store,
            trials: Mutex::default(),
        }
    }

    /// Writes the files of a trial if its seed does not repeat it.
    pub fn keep(&self, scenario: &Scenario, finished: &Finished, is_deterministic: bool) {
        let difference = finished.difference().map(str::to_owned);
        if difference.is_none() && (is_deterministic || finished.outcome.judgement.word.is_as_expected()) {
            return;
        }
        let kept = match self.store.keep_finished(scenario, finished, false) {
            Ok(folder) => (difference, Some(folder)),
            Err(error) => (
                difference.map(|difference| format!("{difference}\n  failed to {error}")),
                None,
            ),
        };
        self.lock().insert((scenario.name.clone(), finished.outcome.seed), kept);
    }

    pub fn folder(&self, scenario: &str, seed: u64) -> Option<PathBuf> {
        self.lock().get(&(scenario.to_owned(), seed))?.1.clone()
    }

    pub fn differences(&self) -> Vec<String> {
        self.lock()
            .values()
            .filter_map(|(difference, _)| difference.clone())
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, Trials> {
        self.trials.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
