//! Stores each new failure as soon as it is seen, so that it is still reported if no rerun confirms it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use reports::escape::relative_path;
use reports::requirements::{Requirement, Status};
use reports::run::{FailureSummary, ScenarioSummary};
use sim_events::checks::{Word, readable};
use sim_hunt::Corpus;
use sim_hunt::corpus::{ScenarioState, Unconfirmed};
use sim_runner::sweep::describe;
use sim_runner::sweep::executor::Finished;
use sim_runner::sweep::keep::{KeepError, keep_finished_in};
use sim_runner::trial::outcome::Signature;
use sim_scenario::scenario::Scenario;

use super::findings;
use crate::summary::{command, digest_flag};

/// The failures of a round that are waiting for their confirmation.
pub struct Pending {
    folder: PathBuf,
    /// (scenario name, failure key, failure), keyed by the trial's index in its round.
    failures: Mutex<BTreeMap<usize, (String, String, Unconfirmed)>>,
}

impl Pending {
    /// `folder` is the hunt's output folder.
    pub fn new(folder: &Path) -> Pending {
        Pending {
            folder: folder.join("unconfirmed"),
            failures: Mutex::default(),
        }
    }

    /// Keeps a trial that has failed with this key, with its recording.
    pub fn add(&self, index: usize, scenario: &Scenario, key: String, trial: &Finished) -> Result<(), KeepError> {
        let outcome = &trial.outcome;
        let name = format!("{}-{}-{index}", outcome.seed, findings::id(&key));
        let folder = self.folder.join(relative_path(&scenario.name)).join(name);
        keep_finished_in(&folder, scenario, trial, false)?;
        let mut missed = outcome.details.requirements.clone();
        missed.retain(|one| one.status == Status::Missed);
        let failure = Unconfirmed {
            seed: outcome.seed,
            evidence: describe::evidence(outcome),
            replay: match trial.scratch {
                Some(_) => command("replay", &folder, "", &[]),
                None => {
                    let flags = format!(" --seed {}{}", outcome.seed, digest_flag(outcome.digest));
                    command("replay", &folder.join("scenario.toml"), &flags, &[])
                }
            },
            folder,
            missed,
        };
        self.lock().insert(index, (scenario.name.clone(), key, failure));
        Ok(())
    }

    /// Forgets a failure that a rerun has explained.
    pub fn remove(&self, index: usize) {
        if let Some((_, _, failure)) = self.lock().remove(&index) {
            delete(&failure);
        }
    }

    /// Adds the still unconfirmed failures to the corpus, one per key. They are discarded if the hunt stopped at a
    /// finding.
    pub fn finish(self, corpus: &mut Corpus, has_ended_at_finding: bool) {
        for (name, key, failure) in core::mem::take(&mut *self.lock()).into_values() {
            let hunted = corpus.scenarios.entry(name).or_default();
            let known = hunted.unconfirmed.get(&key);
            if known.is_none() && !has_ended_at_finding && !hunted.findings.contains_key(&key) {
                hunted.unconfirmed.insert(key, failure);
            } else if known.is_none_or(|known| known.folder != failure.folder) {
                delete(&failure);
            }
        }
        // Clean up. `remove_dir` only removes empty folders.
        for name in corpus.scenarios.keys() {
            let folder = self.folder.join(relative_path(name));
            for folder in folder.ancestors().take_while(|folder| folder.starts_with(&self.folder)) {
                let _ = fs::remove_dir(folder);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, (String, String, Unconfirmed)>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn delete(failure: &Unconfirmed) {
    // Ignore errors: nothing refers to a folder that is left behind.
    let _ = reports::atomic_file::remove_folder(&failure.folder);
}

/// Reports each unconfirmed failure as inconclusive, and marks the requirements that it missed as not checked.
pub fn report(hunted: &ScenarioState, summary: &mut ScenarioSummary) {
    for (key, failure) in hunted
        .unconfirmed
        .iter()
        .filter(|(key, _)| !hunted.findings.contains_key(*key))
    {
        let why = "no rerun from a cold start had it, or the hunt ended first";
        summary.failures.push(FailureSummary {
            signature: Signature::Inconclusive(format!("unconfirmed failure ({})", readable(key))).to_string(),
            title: None,
            verdict: Some(Word::Inconclusive),
            check: None,
            count: 1,
            seed: failure.seed,
            evidence: format!(
                "{}\n{why}; the trial is in {}",
                failure.evidence.trim_end(),
                failure.folder.display()
            ),
            replay: failure.replay.clone(),
        });
        for Requirement { kind, name, .. } in failure.missed.iter() {
            let doubt = Requirement::open(*kind, name).unknown("a trial missed it, and no rerun confirmed that");
            summary.row.details.requirements.add(doubt);
        }
    }
}
