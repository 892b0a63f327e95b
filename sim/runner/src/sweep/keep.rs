//! What is kept of a trial: `<folder of the run>/<scenario>/<seed>/` with the scenario as it was
//! understood (defaults and planted defects included), the record, the timeline, the report and, with the feature `plots`, its plots.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use reports::escape;
use reports::html::trial::{REPORT, Trial};
use reports::html::{index, timeline};
#[cfg(feature = "plots")]
use reports::plot;
use reports::record::{SaveError, save};
use reports::whole::{self, Output};

use super::executor::Finished;
use crate::trial::outcome::Outcome;
use sim_events::checks::Check;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::write::to_toml;

/// The folder above all runs whose place nobody chose.
const RUNS: &str = "trial-runs";
/// The link to the folder of the last of those runs.
pub const LATEST: &str = "trial-runs/latest";
/// In virtual time, programs do not see a folder with this file in the listing of its parent.
const MARKER: &str = ".trial-output";
/// The folder of `TRIAL_STATE`, in that of its trial.
pub const STATE: &str = "state";

/// Why the files of a trial were not written.
#[derive(Debug, thiserror::Error)]
pub enum KeepError {
    /// The file system refused.
    #[error("write to {}: {cause}", escape::printable(&path.to_string_lossy()))]
    Io {
        /// Where.
        path: PathBuf,
        /// Why.
        cause: io::Error,
    },
    /// The record was not written.
    #[error(transparent)]
    Record(#[from] SaveError),
    /// The report or the index was not drawn.
    #[error(transparent)]
    Report(#[from] reports::html::Error),
    /// The plots were not drawn.
    #[cfg(feature = "plots")]
    #[error(transparent)]
    Plots(#[from] plot::PlotError),
}

impl KeepError {
    /// Adds the place to an error of the file system.
    pub fn at(path: &Path) -> impl FnOnce(io::Error) -> KeepError + use<> {
        let path = path.to_owned();
        |cause| KeepError::Io { path, cause }
    }
}

/// Where the files of one run go. Its own folder is not made before the first trial is kept.
#[derive(Debug)]
pub struct Store {
    folder: Mutex<Folder>,
    /// Whether the run will end with an index, to which reports link.
    is_indexed: bool,
    has_plots: bool,
}

#[derive(Debug)]
enum Folder {
    /// It will be named by the time of its making, which this gives.
    ByTime(fn() -> String),
    /// It is known; `latest` is set once something is in it.
    Known { path: PathBuf, latest: Latest },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Latest {
    /// The user chose the place.
    Never,
    /// With the first trial that is kept.
    Wanted,
    /// It points here.
    Set,
}

impl Store {
    /// A new folder below `trial-runs`, called by the time that `now` gives when the folder is made.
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
            latest: Latest::Wanted,
        })
    }

    fn new(folder: Folder) -> Store {
        Store {
            folder: Mutex::new(folder),
            is_indexed: false,
            has_plots: true,
        }
    }

    /// The same for a run that will end with an index. Until then, its folder has one that says so.
    pub fn indexed(self) -> Store {
        Store {
            is_indexed: true,
            ..self
        }
    }

    /// The same, with or without plots.
    pub fn with_plots(self, has_plots: bool) -> Store {
        Store { has_plots, ..self }
    }

    /// Whether plots are drawn.
    pub fn has_plots(&self) -> bool {
        self.has_plots
    }

    /// The folder of the run, if the user chose it or something is kept in it.
    pub fn used_folder(&self) -> Option<PathBuf> {
        match &*self.folder.lock().expect("no thread panics while it holds the folder") {
            Folder::Known { path, latest } if *latest != Latest::Wanted => Some(path.clone()),
            Folder::Known { .. } | Folder::ByTime(_) => None,
        }
    }

    /// The folder of the sweep with this hash.
    pub fn sweep_folder(hash: &str) -> PathBuf {
        Path::new(RUNS).join("sweeps").join(hash)
    }

    /// Marks the folder as Trial's output, so that its appearance in a project changes no trial. A folder that the user
    /// chose is marked only if it is new.
    pub fn mark(&self) {
        let folder = self.folder.lock().expect("no thread panics while it holds the folder");
        let path = match &*folder {
            Folder::Known { path, .. } if !path.starts_with(RUNS) => path,
            _ => Path::new(RUNS),
        };
        if path == Path::new(RUNS) || !path.exists() {
            // The first file that matters reports a folder that cannot be written.
            let _ = fs::create_dir_all(path).and_then(|()| File::create_new(path.join(MARKER)));
        }
    }

    /// Makes the folder above all that will be kept, and tries whether it takes files.
    pub fn prepare(&self) -> Result<(), KeepError> {
        self.mark();
        let folder = self.folder.lock().expect("no thread panics while it holds the folder");
        let place = match &*folder {
            Folder::ByTime(_) => Path::new(RUNS),
            Folder::Known { path, .. } => path,
        };
        (fs::create_dir_all(place).and_then(|()| whole::probe(place))).map_err(KeepError::at(place))
    }

    /// Refuses beforehand to keep a scenario's trials with some seeds, if that would replace a file of the user's.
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

    /// Writes the files of a trial, all or none, with its recording and its programs' output if it has any. Returns
    /// their folder. Trial's earlier files there are replaced.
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

    /// Makes the hidden folder in which a trial's files are gathered until they are complete.
    pub fn scratch(&self, scenario: &Scenario, seed: u64) -> Result<PathBuf, KeepError> {
        let parent = self.folder()?.join(escape::relative_path(&scenario.name));
        let unfinished = parent.join(format!(".{seed}.{}.part", std::process::id()));
        fs::create_dir_all(&unfinished).map_err(KeepError::at(&unfinished))?;
        Ok(unfinished)
    }

    /// Adds the usual files to a scratch folder, and gives it its name.
    fn keep_with(
        &self,
        scenario: &Scenario,
        outcome: &Outcome,
        unfinished: &Path,
        with_plots: bool,
    ) -> Result<PathBuf, KeepError> {
        let folder = unfinished.with_file_name(outcome.seed.to_string());
        let written = write(
            unfinished,
            &scenario.case(outcome.seed),
            outcome,
            with_plots && self.has_plots,
        );
        commit(written, unfinished, &folder)?;
        Ok(folder)
    }

    /// Draws runs of different scenarios side by side, into the folder of the run, and returns the files.
    #[cfg(feature = "plots")]
    pub fn compare(&self, name: &str, records: &[reports::record::RunRecord]) -> Result<Vec<PathBuf>, KeepError> {
        Ok(plot::compare(name, records, &self.folder()?)?)
    }

    /// The folder of the run, made now if it is not there, with `trial-runs/latest` pointing to it.
    pub fn folder(&self) -> Result<PathBuf, KeepError> {
        let mut folder = self.folder.lock().expect("no thread panics while it holds the folder");
        if let Folder::ByTime(now) = *folder {
            *folder = Folder::Known {
                path: make_by_time(&now())?,
                latest: Latest::Wanted,
            };
        }
        let Folder::Known { path, latest } = &mut *folder else {
            unreachable!("it was named above")
        };
        fs::create_dir_all(&*path).map_err(KeepError::at(path))?;
        if *latest == Latest::Wanted {
            point_latest_to(path)?;
            *latest = Latest::Set;
        }
        if self.is_indexed {
            index::begin(path)?;
        }
        Ok(path.clone())
    }
}

/// Writes the files of a trial into exactly this folder, all or none. Trial's earlier files there are replaced.
pub fn keep_in(folder: &Path, scenario: &Scenario, outcome: &Outcome, with_plots: bool) -> Result<(), KeepError> {
    let unfinished = scratch_beside(folder)?;
    let written = write(&unfinished, &scenario.case(outcome.seed), outcome, with_plots);
    commit(written, &unfinished, folder)
}

/// The same, with the recording and the programs' output if the trial has any.
pub fn keep_finished_in(
    folder: &Path,
    scenario: &Scenario,
    finished: &Finished,
    with_plots: bool,
) -> Result<(), KeepError> {
    let scenario = gather(scenario, finished, &scratch_beside(folder)?)?;
    keep_in(folder, scenario, &finished.outcome, with_plots)
}

/// Brings the files that a trial's executor wrote to `unfinished`. Returns the scenario as it ran.
fn gather<'a>(scenario: &'a Scenario, finished: &'a Finished, unfinished: &Path) -> Result<&'a Scenario, KeepError> {
    let Some(scratch) = &finished.scratch else {
        return Ok(scenario);
    };
    if scratch.folder != unfinished {
        copy_files(&scratch.folder, unfinished).map_err(KeepError::at(unfinished))?;
    }
    // It is removed only if the programs have left it empty.
    let _ = fs::remove_dir(unfinished.join(STATE));
    Ok(&scratch.scenario)
}

/// Copies the files of a kept trial to `folder`, all or none. Trial's earlier files there are replaced.
pub fn copy_trial(kept: &Path, folder: &Path) -> Result<(), KeepError> {
    let unfinished = scratch_beside(folder)?;
    commit(
        copy_files(kept, &unfinished).map_err(KeepError::at(folder)),
        &unfinished,
        folder,
    )
}

/// Copies the regular files and folders below `from`.
pub fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        // Programs may leave sockets and pipes in their state.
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

/// Draws the report in a trial's folder again from the files there, `diagnosis.json` among them, and returns its path.
pub fn redraw(folder: &Path) -> Result<PathBuf, KeepError> {
    Ok(Trial::load(folder)?.draw(meaning)?)
}

/// The line that names the report in a trial's folder, if it has one.
pub fn report_line(folder: &Path) -> Option<String> {
    let report = Some(folder.join(REPORT)).filter(|report| report.is_file())?;
    Some(escape::terminal(&format!("report to open: {}", report.display())))
}

/// What a violation of the check with this id means.
pub fn meaning(check: &str) -> Option<&'static str> {
    Check::from_name(check).map(Check::meaning)
}

/// Gives a scratch folder its name if its files were `written`, and removes it otherwise.
fn commit(written: Result<(), KeepError>, unfinished: &Path, folder: &Path) -> Result<(), KeepError> {
    let replaced = written.and_then(|()| whole::replace_folder(folder, unfinished).map_err(KeepError::at(folder)));
    if replaced.is_err() {
        // The first error is the one to report.
        let _ = fs::remove_dir_all(unfinished);
    }
    replaced
}

/// Two runs of one second get different folders.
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

/// Takes the place of the old link in one step: there is a `latest` at every moment.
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

/// Elsewhere links need rights that few have: a file with the path in it does.
#[cfg(not(unix))]
fn link(target: &Path, link: &Path) -> io::Result<()> {
    fs::write(link, target.to_string_lossy().as_bytes())
}

fn write(folder: &Path, scenario: &Scenario, outcome: &Outcome, with_plots: bool) -> Result<(), KeepError> {
    let file = folder.join("scenario.toml");
    whole::write(&file, to_toml(scenario).as_bytes()).map_err(KeepError::at(&file))?;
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
