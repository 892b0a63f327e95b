//! `trial shrink` and `trial why`.

use core::time::Duration;
use std::path::{Path, PathBuf};

use reports::atomic_file::{Format, Output};
use reports::diagnosis::{Shrunk, Why};
use reports::escape::{printable, terminal};
use reports::html::trial::REPORT;
use reports::record;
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
use super::plan::{PlanError, threads};
use super::printer::Printer;
use super::progress::Reporting;
use super::recording::{Recording, trial_to_exec, trial_to_simulate};
use super::signals::interruption;
use super::summary::command;
use super::trial::with_trials;
use super::trial_line::TrialLine;
use super::verdict::{RunKind, verdict_text};
use super::{Host, wall_clock};
use crate::plan;

/// The time limit for the shrinking that `why` does first.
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

/// The `--json` output: the trial's line, plus the result of the subcommand.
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
    with_failure(&args.failed, args.to.as_deref(), host, |failed, printer| {
        let stopwatch = Stopwatch::start();
        let backend = failed.backend.stopped_by(interruption());
        let shrinking = backend.shrink(failed.scenario, failed.outcome(), args.time, printer)?;
        let wall = stopwatch.elapsed();
        printer.info(format!("\n{}", text::shrunk(&shrinking.shrunk)));
        if let Some(to) = &args.to {
            printer.flush();
            let written = Output::new(to, Format::Shrunk).write(shrinking.shrunk.scenario.as_bytes());
            written.map_err(KeepError::at(to))?;
        }
        let folder = failed.folder()?;
        let kept = files::keep_shrunk(failed.trials, &folder, &shrinking, failed.store.has_plots())?;
        if let Some(why) = &kept.why {
            printer.info(format!("\n{}", text::why(why)));
        }
        printer.json(&Line {
            shrunk: Some(&shrinking.shrunk),
            ..failed.line(wall, Some(&folder))
        });
        printer.say(format!("\nreport to open: {}", shown(&kept.folder.join(REPORT))));
        let file = args.to.clone().unwrap_or_else(|| kept.folder.join(files::SCENARIO));
        printer.say(terminal(&command(
            "replay",
            &file,
            plan::exec_flag(failed.scenario),
            &[],
        )));
        Ok(())
    })
}

/// Finds which parts of a scenario a failure needs, when the failure became likely, and what cures it.
pub fn why(args: &WhyArgs, host: &Host) -> Exit {
    with_failure(&args.failed, None, host, |failed, printer| {
        let stopwatch = Stopwatch::start();
        let shrinking = shrink_first(args, failed, printer)?;
        let (scenario, outcome) = match &shrinking {
            Some(shrinking) => (&shrinking.scenario, &shrinking.finished.outcome),
            None => (failed.scenario, failed.outcome()),
        };
        let reruns = args
            .reruns
            .unwrap_or(if args.failed.exec { PROGRAM_RERUNS } else { RERUNS });
        let warm = failed.backend.warm();
        let warm = Reporting::new(&*warm, "leaving out parts", printer);
        let trials = Trials {
            quick: failed.backend.is_warm().then_some(&warm),
            ..failed.trials
        };
        let (signature, why) = diagnose::why_outcome(trials, scenario, outcome, reruns)?;
        printer.say(format!("\n{}", text::why(&why)));
        printer.flush();
        let reruns = diagnose::reruns_to_rule_out(why.baseline);
        let remedies = remedies::find(failed.trials, failed.scenario, failed.outcome(), reruns);
        let wall = stopwatch.elapsed();
        let cures = remedies::text(&remedies);
        if !cures.is_empty() {
            printer.say(cures);
        }
        let original = failed.folder()?;
        let mut folder = original.clone();
        if let Some(shrinking) = &shrinking {
            folder = files::keep_shrunk_trial(&folder, shrinking, failed.store.has_plots())?;
        }
        let report = files::keep_why(&folder, &signature, &why)?;
        if folder != original {
            // Also write the result to the original trial's folder, where scripts look for it.
            files::keep_why(&original, &signature, &why)?;
        }
        printer.json(&Line {
            shrunk: shrinking.as_ref().map(|shrinking| &shrinking.shrunk),
            why: Some(&why),
            remedies: Some(&remedies),
            ..failed.line(wall, Some(&folder))
        });
        printer.say(format!("\nreport to open: {}", shown(&report)));
        Ok(())
    })
}

/// Shrinks the trial before `why` analyses it, and returns the smaller trial if there is one. When several faults can
/// each cause the failure, none of them looks necessary until the others are removed. Reruns of a small trial are also
/// cheaper.
fn shrink_first(args: &WhyArgs, failed: &Failed<'_>, printer: &mut Printer) -> Result<Option<Shrinking>, Error> {
    if args.no_shrink || args.failed.exec || failed.scenario.failure.is_some() {
        return Ok(None);
    }
    let shrinking = failed
        .backend
        .shrink(failed.scenario, failed.outcome(), SHRINK_TIME, printer)?;
    let (before, after) = (shrinking.shrunk.before, shrinking.shrunk.after);
    if after.faults >= before.faults && after.events >= before.events {
        return Ok(None);
    }
    printer.say(format!("\n{}", text::removed(&shrinking.shrunk)));
    Ok(Some(shrinking))
}

/// The failing trial, after its first run.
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

    /// The folder with the trial's files. They are written now, unless the scenario file already comes from such a
    /// folder.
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

/// Runs the trial, and calls `work` if it fails with a signature. Returns the trial's exit code.
fn with_failure(
    args: &FailedArgs,
    to: Option<&Path>,
    host: &Host,
    work: impl FnOnce(&Failed<'_>, &mut Printer) -> Result<(), Error>,
) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let done = load(args, to, host).and_then(|(scenario, seed, store)| {
        printer.info(format!(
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
            &Reporting::new(&*cold, "rerunning", &printer),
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
                printer.say(verdict_text(&scenario, failed.outcome(), RunKind::First));
                printer.flush();
                if let Some(difference) = failed.finished.difference() {
                    return Err(Error::NotDeterministic(format!(
                        "{difference}\n  files: {}",
                        shown(&failed.folder()?)
                    )));
                }
                match judgement.cause {
                    Some(_) => work(&failed, &mut printer)?,
                    None => _ = printer.json(&failed.line(Duration::ZERO, None)),
                }
                Ok(Exit::of(judgement.word))
            },
        )
    });
    let exit = done.unwrap_or_else(|error| {
        printer.report(match &error {
            Error::Plan(error) => error.render(printer.terminal),
            error => format!("error: {error}"),
        });
        match error {
            Error::Plan(error) => error.exit(),
            Error::Recorded | Error::WouldOverwrite(_) => Exit::Usage,
            Error::NotDeterministic(_) | Error::Diagnose(DiagnoseError::NotDeterministic) => Exit::NotDeterministic,
            Error::Diagnose(_) | Error::Keep(_) => Exit::Internal,
        }
    });
    printer.end(exit)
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
    let store = args.out.as_deref().map_or(Store::by_time(wall_clock::now), Store::at);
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

/// Whether a folder holds the files of exactly this trial: the same seed and digest.
fn is_folder_of(folder: &Path, outcome: &Outcome) -> bool {
    let (kept, record) = (record::load(&folder.join("record.json")), outcome.record.as_ref());
    kept.is_ok_and(|kept| record.is_some_and(|record| (kept.seed, &kept.digest) == (record.seed, &record.digest)))
}

fn shown(path: &Path) -> String {
    printable(&path.to_string_lossy()).to_string()
}
