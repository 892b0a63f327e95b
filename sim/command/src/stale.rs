//! Removes the results of an earlier command before a new one loads anything, so that a command that fails or is killed
//! leaves none that could pass for its own.
//!
//! The summary is written last, so a folder without one is unfinished. What a sweep or a hunt resumes from stays, and so
//! do the trials that failed. A file is removed only if its content, or that of the summary beside it, shows that Trial
//! wrote it.

use core::ops::Range;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use clap::error::ErrorKind;
use clap::{Arg, CommandFactory as _, value_parser};
use reports::{record, run};
use reports_html::index;
use reports_html::trial::REPORT;
use sim_drill::{runbook, stored};
use sim_engine::sweep::keep::{KeepError, LATEST};

use crate::args::CommandLine;
use crate::bands;
use crate::folder::{self, REPLACED_BASELINE, UNFINISHED};
use crate::plan::CI_FOLDER;
use crate::recording::RECORD;

/// The JUnit file of `--profile ci`.
pub const JUNIT: &str = "junit.xml";

/// The verbs that end with a verdict on a whole folder. The others only add trials to one.
const VERBS: [&str; 8] = ["run", "exec", "serve", "hunt", "drill", "mutate", "confirm", "merge"];

/// Ends a Markdown page while its command runs. The page is shared with other commands, so it cannot be removed.
const PENDING: &str = "\n## trial: not finished\n\nA command started, and wrote no results. Those above are older.\n\n";

/// Where a command is told to write its results, and which stored ones it reads.
#[derive(Default)]
pub struct Destinations {
    folder: Option<PathBuf>,
    junit: Option<PathBuf>,
    markdown: Option<PathBuf>,
    baseline: Option<PathBuf>,
    /// The folders that `merge` combines.
    shards: Vec<PathBuf>,
    /// Whether the command gets a new folder, for which `trial-runs/latest` is to stand.
    takes_latest: bool,
    /// The folders that this command has locked. The system releases them when it ends, however it ends.
    locks: Mutex<BTreeMap<PathBuf, File>>,
}

/// Replaces `trial-runs/latest` in the paths of a command line with its target, since the command may remove that link.
pub fn resolve_latest(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if !arguments
        .get(1)
        .is_some_and(|verb| VERBS.iter().any(|known| verb == known))
    {
        return arguments;
    }
    for argument in arguments.iter_mut().take_while(|argument| *argument != "--") {
        let Some((before, after)) = argument.to_str().and_then(|text| text.split_once(LATEST)) else {
            continue;
        };
        let (flag, parent) = before.split_at(
            before
                .find('=')
                .filter(|_| before.starts_with("--"))
                .map_or(0, |at| at + 1),
        );
        let link = PathBuf::from(format!("{parent}{LATEST}"));
        if let Ok(target) = fs::read_link(&link)
            && (after.is_empty() || after.starts_with('/'))
        {
            *argument = format!("{flag}{}{after}", link.with_file_name("").join(target).display()).into();
        }
    }
    arguments
}

impl Destinations {
    /// Reads the command line without validating its values, because a baseline that fails to load is such a value.
    pub fn of(arguments: &[OsString]) -> Destinations {
        let unvalidated = |arg: Arg| match arg.get_action().takes_values() {
            true => arg.value_parser(value_parser!(OsString)),
            false => arg,
        };
        let mut command = CommandLine::command();
        for verb in VERBS {
            command = command.mut_subcommand(verb, |verb| verb.mut_args(unvalidated));
        }
        let lenient = command.clone();
        // What follows `--` may be the user's command, for which most verbs have no argument.
        let without_command = arguments.iter().take_while(|argument| *argument != "--");
        let matches = command
            .try_get_matches_from_mut(arguments)
            .or_else(|_| command.try_get_matches_from_mut(without_command))
            .or_else(|error| match error.kind() {
                // After any other error, the rest of the line is unread, and may name the folder as the baseline.
                ErrorKind::MissingRequiredArgument | ErrorKind::ArgumentConflict => {
                    lenient.ignore_errors(true).try_get_matches_from(arguments)
                }
                _ => Err(error),
            });
        let Some((verb, matches)) = matches.as_ref().ok().and_then(|matches| matches.subcommand()) else {
            let has_verb = arguments
                .get(1)
                .is_some_and(|verb| VERBS.iter().any(|known| verb == known));
            return Destinations {
                takes_latest: has_verb && matches.is_err_and(|error| error.use_stderr()),
                ..Destinations::default()
            };
        };
        if !VERBS.contains(&verb) {
            return Destinations::default();
        }
        let values = |id: &str| {
            let given = matches.try_get_raw(id).ok().flatten();
            given.into_iter().flatten().map(PathBuf::from)
        };
        let ci_folder = values("profile").next().map(|_| PathBuf::from(CI_FOLDER));
        let folder = values("out").next().or(ci_folder);
        Destinations {
            takes_latest: values("out").next().is_none() && verb != "merge",
            folder,
            junit: values("junit").next(),
            markdown: values("markdown").next(),
            baseline: values("baseline").next(),
            shards: values("folders").collect(),
            locks: Mutex::default(),
        }
    }

    /// Removes the earlier results from all of them.
    pub fn clear(&self) -> Result<(), KeepError> {
        if self.takes_latest && fs::symlink_metadata(LATEST).is_ok_and(|link| !link.is_dir()) {
            remove(Path::new(LATEST))?;
        }
        if let Some(junit) = &self.junit {
            remove_junit(junit)?;
        }
        if let Some(folder) = &self.folder {
            self.clear_folder(folder)?;
        }
        if let Some(page) = &self.markdown {
            mark_pending(page).map_err(at(page))?;
        }
        Ok(())
    }

    /// Makes a folder, and keeps other commands out of it until this one ends.
    pub fn claim(&self, folder: &Path) -> Result<(), KeepError> {
        let path = fs::create_dir_all(folder)
            .and_then(|()| fs::canonicalize(folder))
            .map_err(at(folder))?;
        let mut locks = self.locks.lock().expect("no thread panics while it holds the locks");
        // Not every system can lock a folder.
        let Some(lock) = File::open(&path).ok().filter(|_| !locks.contains_key(&path)) else {
            return Ok(());
        };
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            let why = "another trial command is using this folder";
            return Err(at(folder)(io::Error::new(io::ErrorKind::ResourceBusy, why)));
        }
        locks.insert(path, lock);
        Ok(())
    }

    /// Claims the folder that the user chose, which may not have existed when the command started.
    pub fn claim_chosen(&self) -> Result<(), KeepError> {
        self.folder.as_deref().map_or(Ok(()), |folder| self.claim(folder))
    }

    /// Removes the earlier results from a folder. If they are the baseline, they move to a subfolder.
    pub fn clear_folder(&self, folder: &Path) -> Result<(), KeepError> {
        if folder.is_dir() {
            self.claim(folder)?;
        }
        // A shard's folder can take the merged run, which needs the shard's results first.
        if !folder.is_dir() || self.shards.iter().any(|shard| is_same_file(shard, folder)) {
            return Ok(());
        }
        remove_junit(&folder.join(JUNIT))?;
        let has_run = is_summary(&folder.join(run::FILE));
        let has_drill = is_summary(&folder.join(stored::FILE));
        let mut pages = Vec::new();
        let mut data = Vec::new();
        if has_run {
            pages.extend([index::FILE, "summary.md", "baseline.md"]);
            data.extend([bands::FILE, run::FILE]);
        }
        if has_drill {
            pages.extend([index::FILE, "drill.md"]);
            data.push(stored::FILE);
            runbook::remove(folder).map_err(at(folder))?;
        }
        for page in pages {
            remove(&folder.join(page))?;
        }

        let replaced = folder.join(REPLACED_BASELINE);
        let becomes_replaced =
            self.is_baseline(folder) && folder::is_finished(folder) && !folder::keeps_replaced_baseline(folder);
        let is_replaced_needed = self.is_baseline(&replaced) || self.is_baseline(folder) && !becomes_replaced;
        if !is_replaced_needed && replaced.is_dir() {
            for file in [bands::FILE, run::FILE, stored::FILE] {
                remove(&replaced.join(file))?;
            }
            // It stays if the user has put files into it.
            let _ = fs::remove_dir(&replaced);
        }
        for name in data {
            let file = folder.join(name);
            if becomes_replaced && file.exists() {
                fs::create_dir_all(&replaced).map_err(at(&replaced))?;
                fs::rename(&file, replaced.join(name)).map_err(at(&replaced))?;
            } else {
                remove(&file)?;
            }
        }
        remove(&folder.join(UNFINISHED))
    }

    fn is_baseline(&self, folder: &Path) -> bool {
        let baseline = self.baseline.as_deref().map(folder::of_baseline);
        baseline.is_some_and(|baseline| is_same_file(&baseline, folder))
    }
}

/// Removes the verdicts of the passing trials with these seeds from a scenario's folder. A run keeps few of its passing
/// trials, so its index would otherwise show those of an earlier run.
pub fn remove_passed_trials(trials: &Path, seeds: &[Range<u64>]) -> Result<(), KeepError> {
    for entry in fs::read_dir(trials).into_iter().flatten().flatten() {
        let seed = entry.file_name().to_str().and_then(|name| name.parse::<u64>().ok());
        let file = entry.path().join(RECORD);
        if seed.is_some_and(|seed| seeds.iter().any(|range| range.contains(&seed)))
            && record::load(&file).is_ok_and(|record| record.verdict.is_as_expected())
        {
            remove(&entry.path().join(REPORT))?;
            remove(&file)?;
        }
    }
    Ok(())
}

/// An empty page has no earlier results to disown, and a pipe or a terminal cannot take the notice back.
fn mark_pending(page: &Path) -> io::Result<()> {
    if fs::symlink_metadata(page).is_ok_and(|file| file.is_file() && file.len() > 0) {
        let mut file = OpenOptions::new().append(true).open(page)?;
        file.write_all(PENDING.as_bytes())?;
    }
    Ok(())
}

/// Removes the notice that this command has not finished from its Markdown page.
pub fn unmark_pending(page: &Path) -> io::Result<()> {
    if !fs::symlink_metadata(page).is_ok_and(|file| file.is_file()) {
        return Ok(());
    }
    let text = fs::read(page)?;
    let Some(start) = text.windows(PENDING.len()).rposition(|part| part == PENDING.as_bytes()) else {
        return Ok(());
    };
    // Other commands may have appended their results since.
    let mut file = OpenOptions::new().append(true).open(page)?;
    file.set_len(start as u64)?;
    file.write_all(&text[start + PENDING.len()..])
}

pub fn is_same_file(one: &Path, other: &Path) -> bool {
    fs::canonicalize(one).is_ok_and(|one| fs::canonicalize(other).is_ok_and(|other| one == other))
}

/// Removes a file, if it is there.
pub fn remove(file: &Path) -> Result<(), KeepError> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(at(file)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn remove_junit(file: &Path) -> Result<(), KeepError> {
    if beginning(file).contains(r#"<testsuites name="trial""#) {
        remove(file)?;
    }
    Ok(())
}

/// Whether Trial wrote this `summary.json` or `drill.json`, be it damaged or of another version.
fn is_summary(file: &Path) -> bool {
    let text = beginning(file);
    text.contains(r#""schema_version":"#) && text.contains(r#""build":"#)
}

/// The first bytes of a regular file, and nothing for any other path.
fn beginning(file: &Path) -> String {
    let mut bytes = Vec::new();
    if file.is_file() {
        // A file that cannot be read is not known to be Trial's.
        let _ = File::open(file).and_then(|file| file.take(256).read_to_end(&mut bytes));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> KeepError {
    let path = path.to_owned();
    |cause| KeepError::Io { path, cause }
}
