//! `trial shrink` and `trial why`.

use core::time::Duration;
use std::path::{Path, PathBuf};

use reports::diagnosis::{Shrunk, Why};
use reports::escape::{printable, terminal};
use reports::html::trial::REPORT;
use reports::record;
use reports::whole::{Format, Output};
use serde::Serialize;
use sim_drill::remedies::{self, Remedies};
use sim_programs::executors::virtual_time::VirtualTime;
use sim_runner::diagnose::{self, DiagnoseError, PROGRAM_RERUNS, RERUNS, Shrinking, Trials, files, text};
use sim_runner::sweep::executor::Finished;
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::{KeepError, Store};
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use super::args::diagnose::{FailedArgs, ShrinkArgs, WhyArgs};
use super::backend::{Backend, Clients};
use super::exit::Exit;
use super::folder::{check_export, is_same_file};
use super::line::TrialLine;
use super::plan::{PlanError, threads};
use super::progress::Reporting;
use super::recording::{Recording, trial_to_exec, trial_to_simulate};
use super::signals::interruption;
use super::summary::command;
use super::trial::with_trials;
use super::verdict::{Occasion, verdict_text};
use super::voice::Voice;
use super::{Host, wall};
use crate::plan;

/// For how long `why` shrinks a trial at most.
const SHRINK_TIME: Duration = Duration::from_secs(120);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error(
        "a trial with real clients cannot be run again with changes, unless its programs run too\n  hint: add `--exec` to run \
         them in virtual time, or read its report"
    )]
    Recorded,
    #[error("{0}")]
    NotDeterministic(String),
    #[error("{0} is the file to shrink\n  hint: give `--to` a new file")]
    WouldOverwrite(String),
    #[error(transparent)]
    Diagnose(#[from] DiagnoseError),
    #[error("failed to {0}")]
    Keep(#[from] KeepError),
}

/// The line of `--json`: that of the trial, and the result.
#[derive(Serialize)]
struct Line<'a> {
    #[serde(flatten)]
    trial: TrialLine,
    #[serde(skip_serializing_if = "Option::is_none")]
    shrunk: Option<&'a Shrunk>,
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<&'a Why>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remedies: Option<&'a Remedies>,
    /// The folder with the trial's files.
    folder: Option<&'a Path>,
}

/// Finds a smaller scenario that fails in the same way.
pub fn shrink(args: &ShrinkArgs, host: &Host) -> Exit {
    with_failure(&args.failed, args.to.as_deref(), host, |failed, voice| {
        let stopwatch = Stopwatch::start();
        let backend = failed.backend.stopped_by(interruption());
        let shrinking = backend.shrink(failed.scenario, failed.outcome(), args.time, voice)?;
        let wall = stopwatch.elapsed();
        voice.remark(format!("\n{}", text::shrunk(&shrinking.shrunk)));
        if let Some(to) = &args.to {
            voice.flush();
            let written = Output::new(to, Format::Shrunk).write(shrinking.shrunk.scenario.as_bytes());
            written.map_err(KeepError::at(to))?;
        }
        let folder = failed.folder()?;
        let kept = files::keep_shrunk(failed.trials, &folder, &shrinking, failed.store.has_plots())?;
        if let Some(why) = &kept.why {
            voice.remark(format!("\n{}", text::why(why)));
        }
        voice.json(&Line {
            shrunk: Some(&shrinking.shrunk),
            ..failed.line(wall, Some(&folder))
        });
        voice.say(format!("\nreport to open: {}", shown(&kept.folder.join(REPORT))));
        let file = args.to.clone().unwrap_or_else(|| kept.folder.join(files::SCENARIO));
        voice.say(terminal(&command(
            "replay",
            &file,
            plan::exec_flag(failed.scenario),
            &[],
        )));
        Ok(())
    })
}

/// Finds what a failure needs, when it became likely, and what cures it.
pub fn why(args: &WhyArgs, host: &Host) -> Exit {
    with_failure(&args.failed, None, host, |failed, voice| {
        let stopwatch = Stopwatch::start();
        let shrinking = shrink_first(args, failed, voice)?;
        let (scenario, outcome) = match &shrinking {
            Some(shrinking) => (&shrinking.scenario, &shrinking.finished.outcome),
            None => (failed.scenario, failed.outcome()),
        };
        let reruns = args
            .reruns
            .unwrap_or(if args.failed.exec { PROGRAM_RERUNS } else { RERUNS });
        let warm = failed.backend.warm();
        let warm = Reporting::new(&*warm, "leaving out parts", voice);
        let trials = Trials {
            quick: failed.backend.is_warm().then_some(&warm),
            ..failed.trials
        };
        let (signature, why) = diagnose::why_outcome(trials, scenario, outcome, reruns)?;
        voice.say(format!("\n{}", text::why(&why)));
        voice.flush();
        let reruns = diagnose::reruns_to_rule_out(why.baseline);
        let remedies = remedies::find(failed.trials, failed.scenario, failed.outcome(), reruns);
        let wall = stopwatch.elapsed();
        let cures = remedies::text(&remedies);
        if !cures.is_empty() {
            voice.say(cures);
        }
        let original = failed.folder()?;
        let mut folder = original.clone();
        if let Some(shrinking) = &shrinking {
            folder = files::keep_shrunk_trial(&folder, shrinking, failed.store.has_plots())?;
        }
        let report = files::keep_why(&folder, &signature, &why)?;
        if folder != original {
            // Scripts read the result in the folder of the trial that they asked about.
            files::keep_why(&original, &signature, &why)?;
        }
        voice.json(&Line {
            shrunk: shrinking.as_ref().map(|shrinking| &shrinking.shrunk),
            why: Some(&why),
            remedies: Some(&remedies),
            ..failed.line(wall, Some(&folder))
        });
        voice.say(format!("\nreport to open: {}", shown(&report)));
        Ok(())
    })
}

/// A smaller trial with the same failure, if there is one. Of several faults that can each cause a failure none is
/// needed, and reruns of a small trial cost less.
fn shrink_first(args: &WhyArgs, failed: &Failed<'_>, voice: &mut Voice) -> Result<Option<Shrinking>, Error> {
    if args.no_shrink || args.failed.exec || failed.scenario.failure.is_some() {
        return Ok(None);
    }
    let shrinking = failed
        .backend
        .shrink(failed.scenario, failed.outcome(), SHRINK_TIME, voice)?;
    let (before, after) = (shrinking.shrunk.before, shrinking.shrunk.after);
    if after.faults >= before.faults && after.events >= before.events {
        return Ok(None);
    }
    voice.say(format!("\n{}", text::removed(&shrinking.shrunk)));
    Ok(Some(shrinking))
}

/// A trial that has been run once.
struct Failed<'a> {
    args: &'a FailedArgs,
    scenario: &'a Scenario,
    finished: Finished,
    trials: Trials<'a>,
    backend: &'a Backend<'a>,
    store: Store,
}

impl Failed<'_> {
    fn outcome(&self) -> &Outcome {
        &self.finished.outcome
    }

    /// The folder with its files, which are written now unless the scenario file is one of them.
    fn folder(&self) -> Result<PathBuf, KeepError> {
        let file = &*self.args.file;
        let folder = if file.is_dir() { Some(file) } else { file.parent() }.filter(|_| self.args.out.is_none());
        match folder.filter(|folder| is_folder_of(folder, self.outcome())) {
            Some(folder) => Ok(Path::new(".").join(folder).components().collect()),
            None => self.store.keep_finished(self.scenario, &self.finished, true),
        }
    }

    fn line<'a>(&self, wall: Duration, folder: Option<&'a Path>) -> Line<'a> {
        Line {
            trial: TrialLine::of(self.scenario, self.outcome(), wall),
            shrunk: None,
            why: None,
            remedies: None,
            folder,
        }
    }
}

/// Runs the trial, and does `work` if it has a signature. The exit code is that of the trial.
fn with_failure(
    args: &FailedArgs,
    to: Option<&Path>,
    host: &Host,
    work: impl FnOnce(&Failed<'_>, &mut Voice) -> Result<(), Error>,
) -> Exit {
    let mut voice = Voice::new(args.json, args.quiet);
    let done = load(args, to, host).and_then(|(scenario, seed, store)| {
        voice.remark(format!(
            "trial {}: {}, seed {seed}",
            identity::build(),
            terminal(&scenario.name)
        ));
        let programs = args.exec.then(VirtualTime::new).transpose().map_err(PlanError::from)?;
        let backend = Backend {
            clients: programs.map_or(Clients::Simulated(host.simulator), Clients::VirtualTime),
            allows_snapshots: !args.no_snapshots,
            known: &Default::default(),
            threads: threads(args.jobs),
            stop: Default::default(),
        };
        let finished = backend.checking().finished(&scenario, seed, Wanted::files());
        let cold = backend.cold();
        with_trials(
            &Reporting::new(&*cold, "rerunning", &voice),
            backend.threads,
            |trials| {
                let failed = Failed {
                    args,
                    scenario: &scenario,
                    finished,
                    trials,
                    backend: &backend,
                    store,
                };
                let judgement = &failed.outcome().judgement;
                voice.say(verdict_text(&scenario, failed.outcome(), Occasion::First));
                voice.flush();
                if let Some(difference) = failed.finished.difference() {
                    return Err(Error::NotDeterministic(format!(
                        "{difference}\n  files: {}",
                        shown(&failed.folder()?)
                    )));
                }
                match judgement.cause {
                    Some(_) => work(&failed, &mut voice)?,
                    None => _ = voice.json(&failed.line(Duration::ZERO, None)),
                }
                Ok(Exit::of(judgement.word))
            },
        )
    });
    let exit = done.unwrap_or_else(|error| {
        voice.report(match &error {
            Error::Plan(error) => error.render(voice.terminal),
            error => format!("error: {error}"),
        });
        match error {
            Error::Plan(error) => error.exit(),
            Error::Recorded | Error::WouldOverwrite(_) => Exit::Usage,
            Error::NotDeterministic(_) | Error::Diagnose(DiagnoseError::NotDeterministic) => Exit::NotDeterministic,
            Error::Diagnose(_) | Error::Keep(_) => Exit::Internal,
        }
    });
    voice.end(exit)
}

fn load(args: &FailedArgs, to: Option<&Path>, host: &Host) -> Result<(Scenario, u64, Store), Error> {
    let (scenario, seed) = if args.exec {
        let (loaded, seed) = trial_to_exec(&args.file, args.seed, &args.overrides, host)?;
        (loaded.scenario, seed)
    } else {
        if Recording::at(&args.file)?.is_some() {
            return Err(Error::Recorded);
        }
        match trial_to_simulate(&args.file, args.seed, &args.overrides, host) {
            Ok((loaded, seed)) => (loaded.scenario, seed),
            Err(PlanError::NeedsExec(_)) => return Err(Error::Recorded),
            Err(error) => return Err(error.into()),
        }
    };
    let store = args.out.as_deref().map_or(Store::by_time(wall::now), Store::at);
    let store = store.with_plots(!args.no_plots);
    if args.out.is_some() {
        let prepared = store
            .prepare()
            .and_then(|()| store.check(&scenario.name, |kept| kept == seed));
        prepared.map_err(PlanError::from)?;
    }
    if let Some(to) = to {
        if is_same_file(to, &args.file) {
            return Err(Error::WouldOverwrite(shown(to)));
        }
        check_export(to, Format::Shrunk).map_err(PlanError::from)?;
    }
    Ok((scenario, seed, store))
}

/// Whether a folder has the files of this very trial.
fn is_folder_of(folder: &Path, outcome: &Outcome) -> bool {
    let (kept, record) = (record::load(&folder.join("record.json")), outcome.record.as_ref());
    kept.is_ok_and(|kept| record.is_some_and(|record| (kept.seed, &kept.digest) == (record.seed, &record.digest)))
}

fn shown(path: &Path) -> String {
    printable(&path.to_string_lossy()).to_string()
}
