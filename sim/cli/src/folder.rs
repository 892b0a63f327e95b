//! Inspects an output folder, which may hold the results of one finished command, of an unfinished one, or of several.

use std::fs;
use std::path::{Path, PathBuf};

use reports::atomic_file::{self, Format, Output};
use reports::escape::terminal;
use reports::run::{self, RunSummary};
use sim_drill::results::Results;
use sim_drill::stored;
use sim_hunt::corpus;
use sim_runner::sweep::keep::{KeepError, LATEST};

use crate::conclusion::Conclusion;

/// The stored verdict for a metric that is only worse because the test had more faults or load.
pub const HARDER_TEST: &str = "harder test";

/// The marker file that is written next to the summary if a command ended before all its trials had run.
pub const UNFINISHED: &str = "unfinished.txt";
/// The folder that preserves a baseline when the command being compared with it overwrites it. It is inside the output
/// folder, or next to `latest`.
pub const REPLACED_BASELINE: &str = ".baseline";

/// The reasons why a folder's results cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    #[error("{0} has the results of both a run and a {1}")]
    Mixed(PathBuf, &'static str),
    #[error("{0} is unfinished: its command ended before all trials had run")]
    Unfinished(PathBuf),
    #[error("{0} has a run, but {1} has a drill")]
    DifferentKinds(PathBuf, PathBuf),
}

impl FolderError {
    pub fn render(&self) -> String {
        let hint = match self {
            FolderError::Mixed(..) => "give each command its own `--out` folder, and run it again",
            FolderError::Unfinished(_) => "run that command again; `merge --shards N` counts such a shard as missing",
            FolderError::DifferentKinds(..) => "merge runs and drills separately",
        };
        format!("error: {}\n  hint: {hint}", terminal(&self.to_string()))
    }
}

pub fn is_drill(folder: &Path) -> bool {
    folder.join(stored::FILE).is_file()
}

fn is_run(folder: &Path) -> bool {
    folder.join(run::FILE).is_file()
}

pub fn is_marked_unfinished(folder: &Path) -> bool {
    folder.join(UNFINISHED).is_file()
}

pub fn is_finished(folder: &Path) -> bool {
    (is_run(folder) || is_drill(folder)) && !is_marked_unfinished(folder)
}

/// Whether a folder holds a finished, passing result in which everything was checked. Only such a result may replace a
/// baseline. Otherwise a retry would be compared with the regression, and pass.
fn has_passed(folder: &Path) -> bool {
    let conclusion = match is_drill(folder) {
        true => Results::load(folder).ok().map(|results| Conclusion::of_drill(&results)),
        false => RunSummary::load(folder)
            .ok()
            .filter(|summary| !has_worse_figures(summary))
            .map(|summary| Conclusion::of_run(&summary)),
    };
    is_finished(folder) && conclusion.is_some_and(Conclusion::passes)
}

/// Whether any metric has the verdict "harder test", which passes although the metric is worse.
fn has_worse_figures(summary: &RunSummary) -> bool {
    let verdicts = summary.scenarios.iter().filter_map(|one| one.row.baseline.as_ref());
    verdicts
        .flat_map(|verdict| &verdict.changes)
        .any(|change| change.verdict == HARDER_TEST)
}

/// The preserved baseline that still applies to a folder, if there is one.
pub fn preserved_baseline(folder: &Path) -> Option<PathBuf> {
    let of_link = folder
        .ends_with(LATEST)
        .then(|| folder.with_file_name(REPLACED_BASELINE));
    let mut dirs = of_link.into_iter().chain([folder.join(REPLACED_BASELINE)]);
    dirs.find(|dir| is_finished(dir)).filter(|_| !has_passed(folder))
}

/// Checks, before any trial runs, that these files can be replaced. For files whose names Trial chose.
pub fn check_files(files: impl IntoIterator<Item = PathBuf>) -> Result<(), KeepError> {
    (files.into_iter()).try_for_each(|file| Output::at(&file).check().map_err(KeepError::at(&file)))
}

/// Checks, before any trial runs, that a file named by a flag can be written to its folder.
pub fn check_export(file: &Path, format: Format) -> Result<(), KeepError> {
    let output = Output::new(file, format);
    (output.check().and_then(|()| output.probe())).map_err(KeepError::at(file))
}

pub fn is_same_file(one: &Path, other: &Path) -> bool {
    fs::canonicalize(one).is_ok_and(|one| fs::canonicalize(other).is_ok_and(|other| one == other))
}

/// Marks a folder as unfinished. Call this before writing the summary, so that the folder never appears finished.
pub fn mark_unfinished(folder: &Path) -> Result<(), KeepError> {
    let path = folder.join(UNFINISHED);
    let text = "The command ended before all trials had run. Its summary counts only those that did.\n";
    atomic_file::write(&path, text.as_bytes()).map_err(KeepError::at(&path))
}

/// Fails unless the folder's results come from one finished command. A folder without results passes, and is left for
/// the caller to report.
pub fn check(folder: &Path) -> Result<(), FolderError> {
    if is_run(folder) && is_drill(folder) {
        return Err(FolderError::Mixed(folder.to_owned(), "drill"));
    }
    // A hunt's corpus stays when a run overwrites the hunt's summary. Seed ranges show that the summary is a run's.
    let has_seeds = |summary: RunSummary| summary.scenarios.iter().any(|scenario| !scenario.seeds.is_empty());
    if folder.join(corpus::FILE).is_file() && RunSummary::load(folder).is_ok_and(has_seeds) {
        return Err(FolderError::Mixed(folder.to_owned(), "hunt"));
    }
    if is_marked_unfinished(folder) {
        return Err(FolderError::Unfinished(folder.to_owned()));
    }
    Ok(())
}

/// Applies [`check`] to the folders of a merge, and also requires them all to be runs or all to be drills.
pub fn check_shards(folders: &[PathBuf], skips_unfinished: bool) -> Result<(), FolderError> {
    for folder in folders {
        match check(folder) {
            Err(FolderError::Unfinished(_)) if skips_unfinished => {}
            checked => checked?,
        }
    }
    let run = folders.iter().find(|folder| is_run(folder));
    let drill = folders.iter().find(|folder| is_drill(folder));
    match run.zip(drill) {
        Some((run, drill)) => Err(FolderError::DifferentKinds(run.clone(), drill.clone())),
        None => Ok(()),
    }
}

/// The folder that `--baseline` names. For a drill, the flag may name the results file instead.
pub fn of_baseline(path: &Path) -> PathBuf {
    match path.parent() {
        Some(folder) if path.ends_with(stored::FILE) => Path::new(".").join(folder),
        _ => path.to_owned(),
    }
}

/// The path from which `--baseline` is read. A baseline stays in effect until a command that overwrote it has passed.
pub fn stored_baseline(path: PathBuf) -> PathBuf {
    preserved_baseline(&of_baseline(&path)).unwrap_or(path)
}
