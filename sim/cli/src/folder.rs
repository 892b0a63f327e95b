//! What an output folder holds: the results of one finished command, of an unfinished one, or of several.

use std::fs;
use std::path::{Path, PathBuf};

use reports::escape::terminal;
use reports::run::{self, RunSummary};
use reports::whole::{self, Format, Output};
use sim_drill::results::Results;
use sim_drill::stored;
use sim_hunt::corpus;
use sim_runner::sweep::keep::{KeepError, LATEST};

use crate::conclusion::Conclusion;

/// The stored verdict of a figure that only more faults or load have made worse.
pub const HARDER_TEST: &str = "harder test";

/// Lies beside the summary of a command that ended before all its trials had run.
pub const UNFINISHED: &str = "unfinished.txt";
/// Holds a baseline whose place the command that is compared with it has taken: in its folder, or beside `latest`.
pub const REPLACED_BASELINE: &str = ".baseline";

/// Why a folder gives no verdict.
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

/// Whether a folder has a finished pass in which everything was checked. No other result replaces a baseline, or a retry
/// would be compared with the regression, and pass.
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

/// A harder test passes although its figures are worse.
fn has_worse_figures(summary: &RunSummary) -> bool {
    let verdicts = summary.scenarios.iter().filter_map(|one| one.row.baseline.as_ref());
    verdicts
        .flat_map(|verdict| &verdict.changes)
        .any(|change| change.verdict == HARDER_TEST)
}

/// The earlier baseline that still stands for a folder, if there is one.
pub fn standing_baseline(folder: &Path) -> Option<PathBuf> {
    let of_link = folder
        .ends_with(LATEST)
        .then(|| folder.with_file_name(REPLACED_BASELINE));
    let mut places = of_link.into_iter().chain([folder.join(REPLACED_BASELINE)]);
    places.find(|place| is_finished(place)).filter(|_| !has_passed(folder))
}

/// Refuses before the trials run if one of these files, whose names Trial chose, could not be replaced.
pub fn check_files(files: impl IntoIterator<Item = PathBuf>) -> Result<(), KeepError> {
    (files.into_iter()).try_for_each(|file| Output::at(&file).check().map_err(KeepError::at(&file)))
}

/// The same for the file that a flag names, and for its folder.
pub fn check_export(file: &Path, format: Format) -> Result<(), KeepError> {
    let output = Output::new(file, format);
    (output.check().and_then(|()| output.probe())).map_err(KeepError::at(file))
}

pub fn is_same_file(one: &Path, other: &Path) -> bool {
    fs::canonicalize(one).is_ok_and(|one| fs::canonicalize(other).is_ok_and(|other| one == other))
}

/// Must come before the summary is written, so that no moment shows the folder as finished.
pub fn mark_unfinished(folder: &Path) -> Result<(), KeepError> {
    let path = folder.join(UNFINISHED);
    let text = "The command ended before all trials had run. Its summary counts only those that did.\n";
    whole::write(&path, text.as_bytes()).map_err(KeepError::at(&path))
}

/// Refuses a folder whose results are not those of one finished command. One without any is left to its reader.
pub fn check(folder: &Path) -> Result<(), FolderError> {
    if is_run(folder) && is_drill(folder) {
        return Err(FolderError::Mixed(folder.to_owned(), "drill"));
    }
    // A hunt's corpus outlives its summary, which unlike that of a run has no ranges of seeds.
    let has_seeds = |summary: RunSummary| summary.scenarios.iter().any(|scenario| !scenario.seeds.is_empty());
    if folder.join(corpus::FILE).is_file() && RunSummary::load(folder).is_ok_and(has_seeds) {
        return Err(FolderError::Mixed(folder.to_owned(), "hunt"));
    }
    if is_marked_unfinished(folder) {
        return Err(FolderError::Unfinished(folder.to_owned()));
    }
    Ok(())
}

/// The same for the folders of a merge, which must also be of one kind.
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

/// The folder that `--baseline` names. For a drill, it may name the file instead.
pub fn of_baseline(path: &Path) -> PathBuf {
    match path.parent() {
        Some(folder) if path.ends_with(stored::FILE) => Path::new(".").join(folder),
        _ => path.to_owned(),
    }
}

/// Where `--baseline` is read from: a baseline stands until a command that took its place has passed.
pub fn stored_baseline(path: PathBuf) -> PathBuf {
    standing_baseline(&of_baseline(&path)).unwrap_or(path)
}
