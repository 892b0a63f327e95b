//! Adds a diagnosis to a kept trial's folder, and regenerates its report.

use std::path::{Path, PathBuf};

use reports::atomic_file;
use reports::diagnosis::{Diagnosis, FILE, FORMAT, SHRUNK_FOLDER, Why};

use super::{RERUNS, Shrinking, Trials, why};
use crate::sweep::keep::{KeepError, keep_finished_in, redraw};

/// The largest shrunk trial, in events, on which `why` runs automatically. It takes about a thousand reruns.
const MAX_EVENTS_TO_EXPLAIN: u64 = 20_000;

/// The file name of the shrunk scenario, in its trial's folder.
pub const SCENARIO: &str = "scenario.toml";

/// The files of a shrunk trial.
pub struct ShrunkFiles {
    pub folder: PathBuf,
    /// The result of `why`, if the shrunk trial was small enough to run it.
    pub why: Option<Why>,
}

/// Saves the shrunk trial inside the original's folder, with the result of `why` if the trial is small.
pub fn keep_shrunk(
    trials: Trials<'_>,
    folder: &Path,
    shrinking: &Shrinking,
    with_plots: bool,
) -> Result<ShrunkFiles, KeepError> {
    let inner = keep_shrunk_trial(folder, shrinking, with_plots)?;
    let shrunk = &shrinking.shrunk;
    let is_small = shrunk.is_minimal && shrunk.after.events <= MAX_EVENTS_TO_EXPLAIN;
    let is_small = is_small && !trials.executor.runs_programs();
    let why = is_small.then(|| why(trials, &shrinking.scenario, shrunk.seed, RERUNS));
    let why = why.and_then(Result::ok).map(|(_, why)| why);
    if let Some(why) = &why {
        keep_why(&inner, &shrinking.signature, why)?;
    }
    Ok(ShrunkFiles { folder: inner, why })
}

/// Like [`keep_shrunk`], but without running `why`. Returns the shrunk trial's folder.
pub fn keep_shrunk_trial(folder: &Path, shrinking: &Shrinking, with_plots: bool) -> Result<PathBuf, KeepError> {
    let inner = folder.join(SHRUNK_FOLDER);
    keep_finished_in(&inner, &shrinking.scenario, &shrinking.finished, with_plots)?;
    write(&inner.join(SCENARIO), &shrinking.shrunk.scenario)?;
    for (folder, is_shrunk) in [(&*inner, true), (folder, false)] {
        update(folder, &shrinking.signature, |diagnosis| {
            (diagnosis.shrunk, diagnosis.is_shrunk) = (Some(shrinking.shrunk.clone()), is_shrunk);
        })?;
    }
    Ok(inner)
}

/// Adds the result of `why` to the folder's diagnosis. Returns the report's path.
pub fn keep_why(folder: &Path, signature: &str, why: &Why) -> Result<PathBuf, KeepError> {
    update(folder, signature, |diagnosis| diagnosis.why = Some(why.clone()))
}

/// Updates the folder's diagnosis, creating it if needed. Returns the report's path.
fn update(folder: &Path, signature: &str, change: impl FnOnce(&mut Diagnosis)) -> Result<PathBuf, KeepError> {
    let path = folder.join(FILE);
    let stored = std::fs::read(&path).ok();
    let stored = stored.and_then(|bytes| serde_json::from_slice::<Diagnosis>(&bytes).ok());
    let mut diagnosis = stored.unwrap_or_else(|| Diagnosis {
        format: FORMAT,
        signature: signature.to_owned(),
        shrunk: None,
        is_shrunk: false,
        why: None,
    });
    change(&mut diagnosis);
    let json = serde_json::to_string_pretty(&diagnosis).expect("numbers and texts are JSON");
    write(&path, &json)?;
    redraw(folder)
}

fn write(path: &Path, text: &str) -> Result<(), KeepError> {
    atomic_file::write(path, text.as_bytes()).map_err(KeepError::at(path))
}
