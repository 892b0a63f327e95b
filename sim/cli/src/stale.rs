//! Removes the results of an earlier command before a new one loads anything. That way, a command that fails or is
//! killed leaves no results that could be mistaken for its own.
//!
//! The summary is written last, so a folder without one is unfinished. The files from which a sweep or a hunt resumes
//! are kept, and so are failed trials. A file is removed only if Trial wrote it and nobody has edited it. If any other
//! file is in the way of the results, the command is refused.

use core::ops::Range;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use clap::error::ErrorKind;
use clap::{Arg, CommandFactory as _, value_parser};
use reports::atomic_file::{self, Author, Format, Output};
use reports::escape::terminal;
use reports::html::index;
use reports::html::trial::REPORT;
use reports::{record, run};
use sim_drill::{runbook, stored};
use sim_hunt::corpus;
use sim_runner::sweep::keep::{KeepError, LATEST};

use crate::args::CommandLine;
use crate::folder::{self, REPLACED_BASELINE, UNFINISHED, check_export, check_files, is_same_file};
use crate::plan::CI_FOLDER;
use crate::printer::Printer;
use crate::recording::RECORD;
use crate::{bands, resume};

/// The JUnit file of `--profile ci`.
pub const JUNIT: &str = "junit.xml";

/// The subcommands that end with a verdict on a whole folder. The others only add trials to a folder.
const SUBCOMMANDS: [&str; 7] = ["run", "serve", "hunt", "drill", "mutate", "confirm", "merge"];

/// The files of a baseline. The summaries are last, because they mark a folder as finished.
const DATA: [&str; 3] = [bands::FILE, run::FILE, stored::FILE];

/// The notice appended to a Markdown page while its command runs. The page is shared with other commands, so it cannot
/// be removed.
const PENDING: &str = "\n## trial: not finished\n\nA command started, and wrote no results. Those above are older.\n\n";

/// The paths to which a command writes its results, and the stored results that it reads.
#[derive(Default)]
pub struct Destinations {
    subcommand: String,
    is_ci: bool,
    folder: Option<PathBuf>,
    junit: Option<PathBuf>,
    markdown: Option<PathBuf>,
    baseline: Option<PathBuf>,
    /// The folders that `merge` combines.
    shards: Vec<PathBuf>,
    /// Whether the command gets a new folder, to which `trial-runs/latest` will point.
    takes_latest: bool,
    /// The folders that this command has locked. The OS releases the locks when the process ends, however it ends.
    locks: Mutex<BTreeMap<PathBuf, File>>,
}

/// Replaces `trial-runs/latest` in the paths of a command line with its target, since the command may remove that link.
/// A baseline is read before that, and is looked up by the link's name.
pub fn resolve_latest(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if !arguments
        .get(1)
        .is_some_and(|subcommand| SUBCOMMANDS.iter().any(|known| subcommand == known))
    {
        return arguments;
    }
    let baseline = baseline_argument(&arguments).map(|(index, _)| index);
    let trial_args = arguments.iter_mut().take_while(|argument| *argument != "--");
    for (_, argument) in trial_args.enumerate().filter(|(index, _)| Some(*index) != baseline) {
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

/// The index and the value of `--baseline`, even in a command line that cannot be parsed.
fn baseline_argument(arguments: &[OsString]) -> Option<(usize, PathBuf)> {
    let trial_args = arguments.iter().take_while(|argument| *argument != "--");
    trial_args.enumerate().find_map(
        |(index, argument)| match argument.to_str()?.strip_prefix("--baseline")? {
            "" => Some((index + 1, arguments.get(index + 1)?.into())),
            rest => Some((index, rest.strip_prefix('=')?.into())),
        },
    )
}

impl Destinations {
    /// Reads the command line without validating its values, because validation would fail on a baseline that does not
    /// load.
    pub fn of(arguments: &[OsString]) -> Destinations {
        let unvalidated = |arg: Arg| match arg.get_action().takes_values() {
            true => arg.value_parser(value_parser!(OsString)),
            false => arg,
        };
        let mut command = CommandLine::command();
        for subcommand in SUBCOMMANDS {
            command = command.mut_subcommand(subcommand, |subcommand| subcommand.mut_args(unvalidated));
        }
        let lenient = command.clone();
        // The arguments after `--` may be the user's command, which most subcommands do not declare.
        let without_command = arguments.iter().take_while(|argument| *argument != "--");
        let matches = command
            .try_get_matches_from_mut(arguments)
            .or_else(|_| command.try_get_matches_from_mut(without_command))
            .or_else(|error| match error.kind() {
                // Only these errors are safe to ignore. After any other, the rest of the line is unparsed, and may name
                // the output folder as the baseline, which clearing it would destroy.
                ErrorKind::MissingRequiredArgument | ErrorKind::ArgumentConflict => {
                    lenient.ignore_errors(true).try_get_matches_from(arguments)
                }
                _ => Err(error),
            });
        let Some((subcommand, matches)) = matches.as_ref().ok().and_then(|matches| matches.subcommand()) else {
            let has_subcommand = arguments
                .get(1)
                .is_some_and(|subcommand| SUBCOMMANDS.iter().any(|known| subcommand == known));
            return Destinations {
                takes_latest: has_subcommand && matches.is_err_and(|error| error.use_stderr()),
                baseline: baseline_argument(arguments).map(|(_, path)| path),
                ..Destinations::default()
            };
        };
        if !SUBCOMMANDS.contains(&subcommand) {
            return Destinations::default();
        }
        let values = |id: &str| {
            let given = matches.try_get_raw(id).ok().flatten();
            given.into_iter().flatten().map(PathBuf::from)
        };
        let ci_folder = values("profile").next().map(|_| PathBuf::from(CI_FOLDER));
        let folder = values("out").next().or(ci_folder);
        Destinations {
            subcommand: subcommand.to_owned(),
            is_ci: values("profile").next().is_some(),
            takes_latest: values("out").next().is_none() && subcommand != "merge",
            folder,
            junit: values("junit").next(),
            markdown: values("markdown").next(),
            baseline: values("baseline").next(),
            shards: values("folders").collect(),
            locks: Mutex::default(),
        }
    }

    /// Removes the earlier results from all destinations.
    pub fn clear(&self, printer: &mut Printer) -> Result<(), KeepError> {
        if self.takes_latest {
            self.clear_latest()?;
        }
        if let Some(junit) = &self.junit {
            Output::new(junit, Format::Junit)
                .remove()
                .map_err(KeepError::at(junit))?;
        }
        if let Some(folder) = &self.folder {
            self.clear_folder(folder)?;
            if self.has_earlier_results(folder)
                && let Some(kept) = runbook::archive(folder).map_err(KeepError::at(folder))?
            {
                printer.report(terminal(&format!("the earlier runbook is now in {}", kept.display())));
            }
        }
        if let Some(page) = self.markdown.as_ref().filter(|page| is_page(page)) {
            mark_pending(page).map_err(KeepError::at(page))?;
        }
        Ok(())
    }

    /// Removes the `latest` link. If it is the baseline, its results are first copied so that they remain the baseline.
    fn clear_latest(&self) -> Result<(), KeepError> {
        let (link, replaced) = (Path::new(LATEST), Path::new(LATEST).with_file_name(REPLACED_BASELINE));
        let baseline = self.baseline.as_deref().map(folder::of_baseline);
        let baseline = baseline.filter(|folder| {
            folder.ends_with(LATEST) && is_same_file(&folder.with_file_name(""), &link.with_file_name(""))
        });
        let source = baseline.map(|folder| folder::preserved_baseline(&folder).unwrap_or(folder));
        if !source.as_ref().is_some_and(|source| is_same_file(source, &replaced)) {
            remove_baseline(&replaced)?;
            for (source, name) in source
                .iter()
                .filter(|source| folder::is_finished(source))
                .flat_map(|source| DATA.map(|name| (source, name)))
            {
                if let Ok(bytes) = fs::read(source.join(name)) {
                    atomic_file::write(&replaced.join(name), &bytes).map_err(KeepError::at(&replaced))?;
                }
            }
        }
        match fs::remove_file(link) {
            Err(error) if link.is_symlink() => Err(KeepError::at(link)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Refuses the command if one of its results would replace a file of the user's, or could not be written.
    pub fn check(&self) -> Result<(), KeepError> {
        let in_folder = self
            .folder
            .as_ref()
            .filter(|_| self.is_ci)
            .map(|folder| folder.join(JUNIT));
        if let Some(junit) = self.junit.clone().or(in_folder) {
            check_export(&junit, Format::Junit)?;
        }
        match &self.markdown {
            Some(page) if !is_page(page) => {
                let why = "it is not a Markdown page; give `--markdown` a new file, or one that ends in `.md`";
                return Err(KeepError::at(page)(io::Error::new(io::ErrorKind::AlreadyExists, why)));
            }
            Some(page) if !page.exists() => check_export(page, Format::Named)?,
            Some(_) | None => {}
        }
        self.folder
            .as_deref()
            .map_or(Ok(()), |folder| self.check_folder(folder))
    }

    /// Checks that the result files at the top of `folder` can be replaced.
    pub fn check_folder(&self, folder: &Path) -> Result<(), KeepError> {
        let mut names = Vec::from([index::FILE, UNFINISHED].map(PathBuf::from));
        if self.subcommand == "drill" || self.shards.iter().any(|shard| folder::is_drill(shard)) {
            names.extend([stored::FILE, "drill.md"].map(PathBuf::from));
            // A shard's own runbook is still there, and will be kept.
            let runbook = runbook::marked_files().into_iter();
            names.extend(runbook.filter(|name| !runbook::is_generated(&folder.join(name))));
        } else {
            let progress = if self.subcommand == "run" {
                resume::FILE
            } else {
                corpus::FILE
            };
            names.extend([run::FILE, "summary.md", bands::FILE, progress].map(PathBuf::from));
            names.extend(self.baseline.as_ref().map(|_| "baseline.md".into()));
        }
        check_files(names.iter().map(|name| folder.join(name)))
    }

    /// Creates a folder, and locks it against other commands until this one ends.
    pub fn claim(&self, folder: &Path) -> Result<(), KeepError> {
        let path = fs::create_dir_all(folder)
            .and_then(|()| fs::canonicalize(folder))
            .map_err(KeepError::at(folder))?;
        let mut locks = self.locks.lock().expect("no thread panics while it holds the locks");
        // Not every system can lock a folder.
        let Some(lock) = File::open(&path).ok().filter(|_| !locks.contains_key(&path)) else {
            return Ok(());
        };
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            let why = "another trial command is using this folder";
            return Err(KeepError::at(folder)(io::Error::new(io::ErrorKind::ResourceBusy, why)));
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
        if !self.has_earlier_results(folder) {
            return Ok(());
        }
        let junit = folder.join(JUNIT);
        Output::new(&junit, Format::Junit)
            .remove()
            .map_err(KeepError::at(&junit))?;
        for page in [index::FILE, "summary.md", "baseline.md", "drill.md"] {
            remove(&folder.join(page))?;
        }

        let replaced = folder.join(REPLACED_BASELINE);
        let becomes_replaced =
            self.is_baseline(folder) && folder::is_finished(folder) && folder::preserved_baseline(folder).is_none();
        let is_replaced_needed = self.is_baseline(&replaced) || self.is_baseline(folder) && !becomes_replaced;
        if !is_replaced_needed {
            remove_baseline(&replaced)?;
        }
        for name in DATA {
            let file = folder.join(name);
            if becomes_replaced && Output::at(&file).author() == Author::Trial {
                let moved = Output::at(&replaced.join(name)).replace_with(&file);
                moved.map_err(KeepError::at(&replaced))?;
            }
            remove(&file)?;
        }
        remove(&folder.join(UNFINISHED))
    }

    /// Whether `folder` may have stale results to remove. A shard's folder does not: it may receive the merged run, but
    /// the merge must read its results first.
    fn has_earlier_results(&self, folder: &Path) -> bool {
        folder.is_dir() && !self.shards.iter().any(|shard| is_same_file(shard, folder))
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

/// Removes a preserved baseline. Fails if it was edited, because it would otherwise stay in effect forever.
fn remove_baseline(replaced: &Path) -> Result<(), KeepError> {
    check_files(DATA.map(|name| replaced.join(name)))?;
    DATA.iter().rev().try_for_each(|name| remove(&replaced.join(name)))?;
    // The folder stays if the user has put files into it.
    let _ = fs::remove_dir(replaced);
    Ok(())
}

/// Whether `--markdown` may append to a file. This guards against a shell glob passing it a scenario file.
fn is_page(file: &Path) -> bool {
    let is_text = |ending: &OsStr| {
        ["md", "markdown", "txt"]
            .iter()
            .any(|known| ending.eq_ignore_ascii_case(known))
    };
    let is_summary = |text: String| text.is_empty() || text.contains("## trial");
    !file.is_dir()
        && (!file.is_file() || file.extension().is_none_or(is_text) || fs::read_to_string(file).is_ok_and(is_summary))
}

/// Appends the [`PENDING`] notice to a non-empty regular file. An empty page has no earlier results to flag, and the
/// notice could not be removed from a pipe or a terminal.
fn mark_pending(page: &Path) -> io::Result<()> {
    if fs::symlink_metadata(page).is_ok_and(|file| file.is_file() && file.len() > 0) {
        Output::at(page).append(PENDING.as_bytes())?;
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
    // Keep what follows the notice: this command's results, and perhaps those of other commands.
    let mut file = OpenOptions::new().write(true).open(page)?;
    file.seek(SeekFrom::Start(start as u64))?;
    file.write_all(&text[start + PENDING.len()..])?;
    file.set_len((text.len() - PENDING.len()) as u64)
}

/// Removes a file if Trial wrote it, and nobody has edited it.
fn remove(file: &Path) -> Result<(), KeepError> {
    Output::at(file).remove().map_err(KeepError::at(file))
}
