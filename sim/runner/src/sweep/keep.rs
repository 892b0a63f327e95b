//! Writes a kept trial's files to `<run folder>/<scenario>/<seed>/`: the scenario as parsed (including defaults and
//! quirks), the record, the timeline, the report and, with the `plots` feature, the plots.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use reports::atomic_file::{self, Output};
use reports::escape;
use reports::html::trial::{REPORT, Trial};
use reports::html::{index, timeline};
#[cfg(feature = "plots")]
use reports::plot;
use reports::record::{SaveError, save};

use super::executor::Finished;
use crate::trial::outcome::Outcome;
use sim_events::checks::Check;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::write::to_toml;

/// The parent folder of all runs without an explicit output folder.
const RUNS: &str = "trial-runs";
/// The link to the latest run in [`RUNS`].
pub const LATEST: &str = "trial-runs/latest";
/// A marker file. In virtual time, a folder that contains it is hidden from programs that list its parent.
const MARKER: &str = ".trial-output";
/// The name of the `TRIAL_STATE` folder, inside its trial's folder.
pub const STATE: &str = "state";

/// Why the files of a trial were not written.
#[derive(Debug, thiserror::Error)]
pub enum KeepError {
    #[error("write to {}: {cause}", escape::printable(&path.to_string_lossy()))]
    Io { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    Record(#[from] SaveError),
    /// The report or the index was not drawn.
    #[error(transparent)]
    Report(#[from] reports::html::Error),
    #[cfg(feature = "plots")]
    #[error(transparent)]
    Plots(#[from] plot::PlotError),
}

impl KeepError {
    /// Returns a function that adds `path` to an I/O error.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> KeepError + use<> {
        let path = path.to_owned();
        |cause| KeepError::Io { path, cause }
    }
}

/// The output folder of one run. It is not created until the first trial is kept.
#[derive(Debug)]
pub struct Store {
    folder: Mutex<Folder>,
    /// Whether the run will end with an index, to which reports link.
    is_indexed: bool,
    has_plots: bool,
}

#[derive(Debug)]
enum Folder {
    /// The folder will be named after its creation time, which the function returns.
    ByTime(fn() -> String),
    /// The path is known. `latest` says whether the [`LATEST`] link is to point to it.
    Known { path: PathBuf, latest: Latest },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Latest {
    /// Never update the link, because the user chose the folder.
    Never,
    /// Update the link when the first trial is kept.
    Pending,
    /// The link already points to this folder.
    Set,
}

impl Store {
    /// A new folder in `trial-runs`, named after the time that `now` returns when the folder is created.
    pub fn by_time(now: fn() -> String) -> Store {
        Store::new(Folder::ByTime(now))
    }

    /// The folder that the user chose.
    pub fn at(path: &Path) -> Store {
        Store::new(Folder::Known {
            path: path.to_owned(),
            latest: Latest::Never,
        })
    }

    /// The folder of a sweep, below `trial-runs`.
    pub fn of_sweep(path: PathBuf) -> Store {
        Store::new(Folder::Known {
            path,
            latest: Latest::Pending,
        })
    }

    fn new(folder: Folder) -> Store {
        Store {
            folder: Mutex::new(folder),
            is_indexed: false,
            has_plots: true,
        }
    }

    /// Marks the run as one that will end with an index. Until then, its folder has a placeholder index.
    pub fn indexed(self) -> Store {
        Store {
            is_indexed: true,
            ..self
        }
    }

    pub fn with_plots(self, has_plots: bool) -> Store {
        Store { has_plots, ..self }
    }

    pub fn has_plots(&self) -> bool {
        self.has_plots
    }

    /// The folder of the run, if the user chose it or something is kept in it.
    pub fn used_folder(&self) -> Option<PathBuf> {
        match &*self.folder.lock().expect("no thread panics while it holds the folder") {
            Folder::Known { path, latest } if *latest != Latest::Pending => Some(path.clone()),
            Folder::Known { .. } | Folder::ByTime(_) => None,
        }
    }

    /// The folder of the sweep with this hash.
    pub fn sweep_folder(hash: &str) -> PathBuf {
        Path::new(RUNS).join("sweeps").join(hash)
    }

    /// Marks the folder as Trial's output, so that its appearance in a project does not change any trial. A folder that
    /// the user chose is marked only if it is new.
    pub fn mark(&self) {
        let folder = self.folder.lock().expect("no thread panics while it holds the folder");
        let path = match &*folder {
            Folder::Known { path, .. } if !path.starts_with(RUNS) => path,
            _ => Path::new(RUNS),
        };
        if path == Path::new(RUNS) || !path.exists() {
            // Ignore errors: an unwritable folder is reported when the first real file is written.
            let _ = fs::create_dir_all(path).and_then(|()| File::create_new(path.join(MARKER)));
        }
    }

    /// Creates the output's parent folder, and checks that it is writable.
    pub fn prepare(&self) -> Result<(), KeepError> {
        self.mark();
        let folder = self.folder.lock().expect("no thread panics while it holds the folder");
        let dir = match &*folder {
            Folder::ByTime(_) => Path::new(RUNS),
            Folder::Known { path, .. } => path,
        };
        (fs::create_dir_all(dir).and_then(|()| atomic_file::probe(dir))).map_err(KeepError::at(dir))
    }

    /// Fails early if keeping a scenario's trials with the selected seeds would overwrite one of the user's files.
    pub fn check(&self, scenario: &str, has_seed: impl Fn(u64) -> bool) -> Result<(), KeepError> {
        let trials = match &*self.folder.lock().expect("no thread panics while it holds the folder") {
            Folder::Known { path, .. } => path.join(escape::relative_path(scenario)),
            Folder::ByTime(_) => return Ok(()),
        };
        let mut names = ["scenario.toml", "record.json", timeline::FILE, REPORT]
            .map(String::from)
            .to_vec();
        for plot in reports::record::PLOTS.iter().filter(|_| self.has_plots) {
            names.extend(["svg", "png"].map(|ending| format!("{plot}.{ending}")));
        }
        for entry in fs::read_dir(trials).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().parse().is_ok_and(&has_seed) {
                let mut files = names.iter().map(|name| entry.path().join(name));
                files.try_for_each(|file| Output::at(&file).check().map_err(KeepError::at(&file)))?;
            }
        }
        Ok(())
    }

    /// Atomically writes a trial's files, including any recording and program output. Returns their folder. Files that
    /// Trial wrote there earlier are replaced.
    pub fn keep_finished(
        &self,
        scenario: &Scenario,
        finished: &Finished,
        with_plots: bool,
    ) -> Result<PathBuf, KeepError> {
        let unfinished = self.scratch(scenario, finished.outcome.seed)?;
        let scenario = gather(scenario, finished, &unfinished)?;
        self.keep_with(scenario, &finished.outcome, &unfinished, with_plots)
    }

    /// Keeps the replay of the trial in `recorded`, with its recording and its programs' output.
    pub fn keep_replay(&self, scenario: &Scenario, outcome: &Outcome, recorded: &Path) -> Result<PathBuf, KeepError> {
        let unfinished = self.scratch(scenario, outcome.seed)?;
        for entry in fs::read_dir(Path::new(".").join(recorded)).map_err(KeepError::at(recorded))? {
            let entry = entry.map_err(KeepError::at(recorded))?;
            let file = entry.path();
            if file
                .extension()
                .is_some_and(|ending| ending == "bin" || ending == "log")
            {
                fs::copy(&file, unfinished.join(entry.file_name())).map_err(KeepError::at(&unfinished))?;
            }
        }
        self.keep_with(scenario, outcome, &unfinished, true)
    }

    /// Creates the hidden folder in which a trial's files are gathered until they are complete.
    pub fn scratch(&self, scenario: &Scenario, seed: u64) -> Result<PathBuf, KeepError> {
        let parent = self.folder()?.join(escape::relative_path(&scenario.name));
        scratch_beside(&parent.join(seed.to_string()))
    }

    /// Adds the standard files to a scratch folder, and renames it to its final name.
    fn keep_with(
        &self,
        scenario: &Scenario,
        outcome: &Outcome,
        unfinished: &Path,
        with_plots: bool,
    ) -> Result<PathBuf, KeepError> {
        let folder = unfinished.with_file_name(outcome.seed.to_string());
        let with_plots = with_plots && self.has_plots;
        let written = write(unfinished, &scenario.case(outcome.seed), outcome, with_plots);
        commit(written, unfinished, &folder)?;
        Ok(folder)
    }

    /// Draws runs of different scenarios side by side, into the folder of the run, and returns the files.
    #[cfg(feature = "plots")]
    pub fn compare(&self, name: &str, records: &[reports::record::RunRecord]) -> Result<Vec<PathBuf>, KeepError> {
        Ok(plot::compare(name, records, &self.folder()?)?)
    }

    /// Returns the run's folder, creating it and updating `trial-runs/latest` if needed.
    pub fn folder(&self) -> Result<PathBuf, KeepError> {
        let mut folder = self.folder.lock().expect("no thread panics while it holds the folder");
        if let Folder::ByTime(now) = *folder {
            *folder = Folder::Known {
                path: make_by_time(&now())?,
                latest: Latest::Pending,
            };
        }
        let Folder::Known { path, latest } = &mut *folder else {
            unreachable!("it was named above")
        };
        fs::create_dir_all(&*path).map_err(KeepError::at(path))?;
        if *latest == Latest::Pending {
            point_latest_to(path)?;
            *latest = Latest::Set;
        }
        if self.is_indexed {
            index::begin(path)?;
        }
        Ok(path.clone())
    }
}

/// Atomically writes a trial's files into exactly `folder`. Files that Trial wrote there earlier are replaced.
pub fn keep_in(folder: &Path, scenario: &Scenario, outcome: &Outcome, with_plots: bool) -> Result<(), KeepError> {
    let unfinished = scratch_beside(folder)?;
    let written = write(&unfinished, &scenario.case(outcome.seed), outcome, with_plots);
    commit(written, &unfinished, folder)
}

/// Like [`keep_in`], and also keeps the recording and the programs' output, if any.
pub fn keep_finished_in(
    folder: &Path,
    scenario: &Scenario,
    finished: &Finished,
    with_plots: bool,
) -> Result<(), KeepError> {
    let scenario = gather(scenario, finished, &scratch_beside(folder)?)?;
    keep_in(folder, scenario, &finished.outcome, with_plots)
}

/// Copies the files that a trial's executor wrote into `unfinished`. Returns the scenario as it ran.
fn gather<'a>(scenario: &'a Scenario, finished: &'a Finished, unfinished: &Path) -> Result<&'a Scenario, KeepError> {
    let Some(scratch) = &finished.scratch else {
        return Ok(scenario);
    };
    if scratch.folder != unfinished {
        copy_files(&scratch.folder, unfinished).map_err(KeepError::at(unfinished))?;
    }
    // Remove the state folder only if the programs left it empty.
    let _ = fs::remove_dir(unfinished.join(STATE));
    Ok(&scratch.scenario)
}

/// Atomically copies a kept trial's files to `folder`. Files that Trial wrote there earlier are replaced.
pub fn copy_trial(kept: &Path, folder: &Path) -> Result<(), KeepError> {
    let unfinished = scratch_beside(folder)?;
    let written = copy_files(kept, &unfinished).map_err(KeepError::at(folder));
    commit(written, &unfinished, folder)
}

/// Copies the regular files and folders below `from`.
pub fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        // Skip special files: programs may leave sockets and pipes in their state folder.
        match entry.file_type()? {
            kind if kind.is_dir() => copy_files(&entry.path(), &copy)?,
            kind if kind.is_file() => _ = fs::copy(entry.path(), copy)?,
            _ => {}
        }
    }
    Ok(())
}

/// Makes the hidden folder that will become `folder`.
fn scratch_beside(folder: &Path) -> Result<PathBuf, KeepError> {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let unfinished = folder.with_file_name(format!(".{name}.{}.part", std::process::id()));
    fs::create_dir_all(&unfinished).map_err(KeepError::at(&unfinished))?;
    Ok(unfinished)
}

/// Regenerates the report in a trial's folder from the files there, including `diagnosis.json`. Returns the report's
/// path.
pub fn redraw(folder: &Path) -> Result<PathBuf, KeepError> {
    Ok(Trial::load(folder)?.draw(meaning)?)
}

/// The line that names the report in a trial's folder, if it has one.
pub fn report_line(folder: &Path) -> Option<String> {
    let report = Some(folder.join(REPORT)).filter(|report| report.is_file())?;
    Some(escape::terminal(&format!("report to open: {}", report.display())))
}

/// The explanation of a violation of the check with this id.
pub fn meaning(check: &str) -> Option<&'static str> {
    Check::from_name(check).map(Check::meaning)
}

/// Renames a scratch folder to `folder` if its files were `written`, and removes it otherwise.
fn commit(written: Result<(), KeepError>, unfinished: &Path, folder: &Path) -> Result<(), KeepError> {
    let replaced =
        written.and_then(|()| atomic_file::replace_folder(folder, unfinished).map_err(KeepError::at(folder)));
    if replaced.is_err() {
        // Ignore a failed cleanup, so that the first error is reported.
        let _ = fs::remove_dir_all(unfinished);
    }
    replaced
}

/// Creates a run folder named after `time`, with a numeric suffix if several runs start in the same second.
fn make_by_time(time: &str) -> Result<PathBuf, KeepError> {
    let runs = Path::new(RUNS);
    fs::create_dir_all(runs).map_err(KeepError::at(runs))?;
    for number in 1_u32.. {
        let name = if number == 1 {
            time.to_owned()
        } else {
            format!("{time}-{number}")
        };
        let path = runs.join(name);
        match fs::create_dir(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(cause) => return Err(KeepError::Io { path, cause }),
        }
    }
    unreachable!("no second has four billion runs")
}

/// Replaces the `latest` link atomically, so that it exists at every moment.
fn point_latest_to(path: &Path) -> Result<(), KeepError> {
    let latest = PathBuf::from(LATEST);
    let target = path.strip_prefix(RUNS).unwrap_or(path);
    let new = Path::new(RUNS).join(format!(".latest.{}", std::process::id()));
    let _ = fs::remove_file(&new);
    link(target, &new).map_err(KeepError::at(&new))?;
    fs::rename(&new, &latest).map_err(KeepError::at(&latest))
}

#[cfg(unix)]
fn link(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Writes a file that contains the path, because symlinks need special privileges on non-Unix systems.
#[cfg(not(unix))]
fn link(target: &Path, link: &Path) -> io::Result<()> {
    fs::write(link, target.to_string_lossy().as_bytes())
}

fn write(folder: &Path, scenario: &Scenario, outcome: &Outcome, with_plots: bool) -> Result<(), KeepError> {
    let file = folder.join("scenario.toml");
    atomic_file::write(&file, to_toml(scenario).as_bytes()).map_err(KeepError::at(&file))?;
    if let Some(record) = &outcome.record {
        save(record, &folder.join("record.json"))?;
        if with_plots {
            #[cfg(feature = "plots")]
            plot::write_chosen(
                record,
                folder,
                scenario.plots.as_deref().unwrap_or(reports::record::PLOTS),
            )?;
        }
        let timeline = outcome.timeline.as_deref();
        Trial::save(folder, record, timeline)?.draw(meaning)?;
    }
    Ok(())
}
