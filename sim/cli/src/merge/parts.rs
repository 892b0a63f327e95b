//! Reads the folders of a run's shards.

use std::io::ErrorKind;
use std::path::PathBuf;

use reports::record;
use reports::run::{FailureSummary, RunError, RunSummary, ScenarioSummary};
use sim_runner::sweep::summary::conclude;

use crate::folder::is_marked_unfinished;

/// The shards of a run that have finished.
pub struct Parts {
    pub merged: RunSummary,
    pub folders: Vec<PathBuf>,
}

/// Why folders cannot be merged.
#[derive(Debug, thiserror::Error)]
pub enum PartsError {
    #[error(transparent)]
    Summary(#[from] RunError),
    #[error("all shards are missing: no folder has a summary.json of a finished run")]
    Nothing,
    #[error("{0} was not written with `--shard m/{1}`")]
    OtherRun(PathBuf, u16),
    #[error("{0} has shard {1}, which another folder has too")]
    Twice(PathBuf, u16),
    #[error("{0} is a shard of other scenarios, settings or seeds than the folders before it")]
    OtherSelection(PathBuf),
}

impl Parts {
    /// Merges the summaries in `folders`. If `shards` is given, each folder must be from a run with that many shards,
    /// and folders without a summary are skipped.
    pub fn load(folders: &[PathBuf], shards: Option<u16>) -> Result<Parts, PartsError> {
        let (mut merged, mut finished) = (None::<RunSummary>, Vec::new());
        for folder in folders.iter().filter(|folder| !is_marked_unfinished(folder)) {
            let part = match RunSummary::load(folder) {
                Err(RunError::Read { cause, .. }) if shards.is_some() && cause.kind() == ErrorKind::NotFound => {
                    continue;
                }
                loaded => loaded?,
            };
            if let Some(count) = shards {
                if part.shards.is_empty() || part.shards.iter().any(|(_, of)| *of != count) {
                    return Err(PartsError::OtherRun(folder.clone(), count));
                }
                let mut known = merged.iter().flat_map(|merged| &merged.shards);
                if let Some((number, _)) = known.find(|shard| part.shards.contains(shard)) {
                    return Err(PartsError::Twice(folder.clone(), *number));
                }
            }
            match &mut merged {
                Some(merged) => {
                    let selection = part.selection.clone();
                    merged.merge(part, folder)?;
                    if selection.is_some() && merged.selection.is_some() && selection != merged.selection {
                        return Err(PartsError::OtherSelection(folder.clone()));
                    }
                    merged.selection = merged.selection.take().or(selection);
                }
                None => merged = Some(part),
            }
            finished.push(folder.clone());
        }
        let mut merged = merged.ok_or(PartsError::Nothing)?;
        merged.scenarios.iter_mut().for_each(conclude);
        merged.find_missing_shards();
        Ok(Parts {
            merged,
            folders: finished,
        })
    }

    /// The folder of the shard that kept the first trial of a failure, if one did.
    pub fn shard_with_trial(&self, scenario: &ScenarioSummary, failure: &FailureSummary) -> Option<&PathBuf> {
        // Check the signature, since a shard's folder may still hold trials of an earlier run. Findings about real
        // programs skip that check, because in real time several share one trial.
        self.folders.iter().find(|folder| {
            let record = record::load(&folder.join(scenario.trial_path(failure, folder)).join("record.json"));
            let signature = record.ok().and_then(|record| record.signature);
            signature.is_some_and(|signature| signature == failure.signature || scenario.finding_of(failure).is_some())
        })
    }
}

impl PartsError {
    /// Advice on how to fix the error.
    pub fn hint(&self) -> &'static str {
        match self {
            PartsError::Summary(RunError::Read { .. }) => {
                "give folders that `trial run --out DIR` has written; `--shards N` skips those of unfinished shards"
            }
            PartsError::Summary(RunError::Format { .. } | RunError::Newer { .. }) => "use the program that wrote it",
            PartsError::Summary(RunError::OtherBuild { .. }) => "run all shards with one program",
            PartsError::Summary(RunError::Overlap { .. }) | PartsError::Twice(..) => "give each shard once",
            PartsError::Nothing => "give the shards' `--out` folders, once the shards have finished",
            PartsError::OtherSelection(_) => "run every shard with the same files and arguments, apart from `--shard`",
            PartsError::OtherRun(..) => "give only the shards of one run, and their number as `--shards`",
        }
    }
}
