//! `trial run`, and the code that `trial serve` shares with it: passes the planned trials to the sweep engine, and
//! reports the results.

use core::ops::Range;
use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::BTreeMap;
use std::io;
use std::sync::Mutex;

use reports::curves::Curves;
use reports::escape::{relative_path, terminal};
use reports::numbers::counted;
use reports::record::RunRecord;
use reports::units::show_duration;
use sim_runner::diagnose::Trials;
use sim_runner::observers::reached::Coverage;
use sim_runner::sweep::counters::{Counters, Group};
use sim_runner::sweep::engine::{Engine, Execute, Job, SweepResult};
use sim_runner::sweep::executor::{Executor, Finished, RunError};
use sim_runner::sweep::keep::{KeepError, Store};
use sim_runner::sweep::summary::Notes;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::sweep::{describe, identity};
use sim_runner::trial::{Outcome, Wanted};

use super::args::{RunArgs, SweepArgs};
use super::baseline::BaselineArgs;
use super::exit::Exit;
use super::lint::warn_of_limits;
use super::plan::{Mode, PlanError, RunPlan, plan};
use super::printer::Printer;
use super::progress::Progress;
use super::publish::Publish;
use super::resume::SweepFile;
use super::shard::Shard;
use super::trial_line::TrialLine;
use super::verify::SecondRun;
use super::watchdog::Watchdog;
use super::{Host, folder, stale, wall_clock};

mod bands;
mod report;
mod shrink;

pub(super) use report::report_error;

pub fn run(args: &RunArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.sweep.quiet);
    let ran = plan(args, host.seed_variable.as_deref()).and_then(|plan| {
        let (store, sweep_file) = open(&plan, plan.mode == Mode::Sweep, host)?;
        let run = Run {
            is_verbose: args.verbose,
            ..Run::new(plan, &host.simulator, &store, None)
        };
        Ok(run.complete(sweep_file, &args.sweep, host, &mut printer))
    });
    let exit = ran.unwrap_or_else(|error| {
        printer.report(error.render(printer.terminal));
        error.exit()
    });
    printer.end(exit)
}

/// Opens the output folder and the sweep's progress file. This checks that they are writable before any trial runs.
pub fn open(plan: &RunPlan, is_resumable: bool, host: &Host) -> Result<(Store, Option<SweepFile>), PlanError> {
    let (store, progress_folder) = match (&plan.out, is_resumable) {
        (Some(out), _) => (Store::at(out), is_resumable.then(|| out.clone())),
        (None, true) => {
            let folder = Store::sweep_folder(&identity::hash(keys(plan).iter().map(String::as_str)));
            let store = Store::of_sweep(folder.clone()).with_plots(plan.plots);
            store.mark();
            let cleared = (host.destinations.claim(&folder)).and_then(|()| host.destinations.clear_folder(&folder));
            match cleared
                .and_then(|()| host.destinations.check_folder(&folder))
                .and_then(|()| check(plan, &store))
            {
                // The user did not choose this folder, so fall back to another if it is in use or has an edited file.
                Err(KeepError::Io { cause, .. }) if Exit::of_write(&cause) == Exit::Usage => {
                    (Store::by_time(wall_clock::now), None)
                }
                checked => checked.map(|()| (store, Some(folder)))?,
            }
        }
        (None, false) => (Store::by_time(wall_clock::now), None),
    };
    let store = store.indexed().with_plots(plan.plots);
    store.prepare()?;
    host.destinations.claim_chosen()?;
    if plan.out.is_some() {
        check(plan, &store)?;
    }
    let sweep_file = progress_folder.map(|path| SweepFile::open(&path).map_err(|cause| KeepError::Io { path, cause }));
    let sweep_file = sweep_file.transpose()?;
    if let Some(out) = &plan.out {
        for ((loaded, seeds), key) in plan.scenarios.iter().zip(keys(plan)) {
            let trials = out.join(relative_path(&loaded.scenario.name));
            let left = match &sweep_file {
                Some(file) => file.remaining(&key, seeds.clone()).seeds,
                None => Vec::from([seeds.clone()]),
            };
            stale::remove_passed_trials(&trials, &left)?;
        }
    }
    Ok((store, sweep_file))
}

/// Refuses a run that could replace a file of the user's in the folder of one of its scenarios.
fn check(plan: &RunPlan, store: &Store) -> Result<(), KeepError> {
    for (loaded, seeds) in &plan.scenarios {
        store.check(&loaded.scenario.name, |seed| seeds.contains(&seed))?;
        if let Some(out) = plan.out.as_ref().filter(|_| plan.plots) {
            reports::plot::check("seeds", &out.join(relative_path(&loaded.scenario.name)))?;
        }
    }
    Ok(())
}

fn keys(plan: &RunPlan) -> Vec<String> {
    plan.scenarios
        .iter()
        .map(|(loaded, _)| identity::scenario_key(loaded))
        .collect()
}

/// A run that is ready to begin.
pub struct Run<'a> {
    plan: RunPlan,
    executor: &'a dyn Executor,
    store: &'a Store,
    /// Once this flag is set, no further trial starts. If it is `None`, a signal ends the process.
    interrupted: Option<&'a AtomicBool>,
    pub is_verbose: bool,
    /// Runs the trials for shrinking a failure.
    pub shrinker: Trials<'a>,
    /// The key that identifies each scenario of the plan in the sweep's progress file and in the summary.
    keys: Vec<String>,
    /// The notes on each scenario of the plan.
    notes: Vec<Notes>,
}

/// The data that the command collects from trials, besides their counters.
#[derive(Default)]
struct Collected {
    sweep_file: Option<SweepFile>,
    /// The first error in writing the sweep's progress file.
    sweep_file_error: Option<io::Error>,
    /// Whether the run ended before all planned seeds had finished.
    ended_early: bool,
    /// How many trials were verified by rerunning them in a second process.
    verified: u64,
    reach: Coverage,
    /// The first trial of each scenario, grouped by the scenario's `compare` value.
    compared: BTreeMap<String, Vec<RunRecord>>,
    /// The curves for the plots over seeds, each with the index of its scenario and the digest of its trial.
    curves: Vec<(usize, u64, Curves)>,
    /// The outcome of the only trial, if the run [describes it in full](Run::describes_its_trial).
    single: Option<Outcome>,
}

impl<'a> Run<'a> {
    pub fn new(
        plan: RunPlan,
        executor: &'a dyn Executor,
        store: &'a Store,
        interrupted: Option<&'a AtomicBool>,
    ) -> Run<'a> {
        let notes = plan
            .scenarios
            .iter()
            .map(|(loaded, _)| Notes::of(&loaded.scenario, &loaded.spans));
        Run {
            notes: notes.collect(),
            keys: keys(&plan),
            shrinker: Trials {
                executor,
                quick: None,
                programs: &[],
                threads: plan.jobs,
            },
            plan,
            executor,
            store,
            interrupted,
            is_verbose: false,
        }
    }

    /// Runs the trials, and prints and publishes their results.
    pub fn complete(
        &self,
        sweep_file: Option<SweepFile>,
        args: &SweepArgs,
        host: &Host,
        printer: &mut Printer,
    ) -> Exit {
        let plan = &self.plan;
        if !self.describes_its_trial() {
            let part = plan.shard.map_or(String::new(), |shard| format!(", shard {shard}"));
            let trials = match plan.mode {
                Mode::For(time) => format!("trials for {}", show_duration(time)),
                Mode::PerScenario | Mode::One | Mode::Sweep => counted(plan.trials(), "trial"),
            };
            let scenarios = counted(plan.scenarios.len() as u64, "scenario");
            printer.info(format!("trial {}: {scenarios}, {trials}{part}", identity::build()));
            printer.flush();
        }
        for (loaded, _) in &plan.scenarios {
            warn_of_limits(loaded, printer);
        }
        let mut collected = Collected {
            sweep_file,
            ..Collected::default()
        };
        let mut swept = self.sweep(&mut collected, &args.baseline, printer);
        // Create the output folder if needed. Even `--no-keep` stores grids, curves and comparisons.
        let has_summary = !plan.no_keep && swept.scenario_counters.iter().any(|counters| counters.trials > 0);
        if (has_summary || !plan.cells.is_empty() || !collected.curves.is_empty() || args.baseline.is_given())
            && let Err(error) = self.store.folder()
        {
            swept.errors.push(RunError::Internal(format!("failed to {error}")));
        }
        // Mark an interrupted run as unfinished. If a failure or a limit ended it, its verdict already says so.
        let ran: u64 = swept.scenario_counters.iter().map(|counters| counters.trials).sum();
        let was_stopped = swept.error.is_some() || self.is_interrupted() && !collected.ended_early;
        if was_stopped
            && (1..plan.trials()).contains(&ran)
            && let Some(Err(error)) = self.store.used_folder().as_deref().map(folder::mark_unfinished)
        {
            swept.errors.push(RunError::Internal(format!("failed to {error}")));
        }
        let publish = Publish::new(&args.publish, self.store.used_folder().as_deref(), args.profile, host);
        self.report(swept, &collected, publish, args, printer)
    }

    /// Whether the run is a single trial with real clients. Such a trial shares the terminal with them, and is
    /// described in full instead of in a table.
    fn describes_its_trial(&self) -> bool {
        self.plan.is_single_trial() && self.executor.runs_programs()
    }

    fn is_interrupted(&self) -> bool {
        self.interrupted.is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    fn sweep(&self, collected: &mut Collected, baseline: &BaselineArgs, printer: &mut Printer) -> SweepResult {
        let plan = &self.plan;
        let (counters, todo) = self.resume(collected.sweep_file.as_ref(), printer);
        let total = match plan.mode {
            Mode::For(_) => None,
            _ => Some(
                todo.iter()
                    .fold(0_u64, |sum, (_, seeds)| sum.saturating_add(seeds.end - seeds.start)),
            ),
        };
        // Trials of real programs are few, so each gets its own line instead of a progress bar.
        let has_lines = self.executor.runs_programs();
        let progress = Mutex::new(Progress::new(
            total,
            printer.terminal && !plan.plain,
            printer.is_quiet() || has_lines,
        ));
        let keeps_first = matches!(plan.mode, Mode::PerScenario | Mode::One) && !plan.no_keep;
        let watchdog = Watchdog::new(plan.wall_limit);
        let engine = Engine {
            scenarios: plan.scenarios.iter().map(|(loaded, _)| &loaded.scenario).collect(),
            executor: self.executor,
            around: &|job, execute| self.run_job(job, execute, &watchdog),
            evidence: describe::evidence,
            threads: plan.jobs,
            store: self.store,
            per_signature: Group::SEEDS,
            at_most: usize::try_from(plan.keep_at_most).unwrap_or(usize::MAX),
            keeps_expected: keeps_first,
            keeps_all: self.executor.runs_programs(),
            is_last: &|_, outcome| plan.fail_fast && !outcome.judgement.word.is_as_expected(),
        };
        let trials = (0..).zip(order(plan.mode, &todo));
        let trials = trials.take_while(|(index, _)| *index == 0 || !self.is_interrupted());
        let jobs = trials.map(|(index, (scenario, seed))| {
            let (loaded, seeds) = &plan.scenarios[scenario];
            let is_first = keeps_first && seed == seeds.start;
            Job {
                scenario,
                seed,
                keep: plan.keep || is_first,
                returns_record: self.describes_its_trial()
                    || self.keeps_curves(scenario, seed, baseline)
                    || plan.plots && is_first && loaded.scenario.compare.is_some(),
                verify: plan.verifies(index),
                is_rerun: false,
            }
        });
        let each = |job: &Job, finished: Finished, totals: &Counters| {
            let scenario = engine.scenarios[job.scenario];
            let Finished { outcome, wall, .. } = &finished;
            progress
                .lock()
                .expect("progress does not panic")
                .trial(&scenario.name, outcome, *wall);
            let is_printed = !printer.is_json() || printer.json(&TrialLine::of(scenario, outcome, *wall));
            // A trial that is recorded as finished is never rerun, so record it only after its JSON line has been
            // printed.
            if let Some(file) = collected
                .sweep_file
                .as_mut()
                .filter(|_| is_printed && !finished.is_cut_off)
                && let Err(error) = file.note(&self.keys[job.scenario], job.seed, totals.clone())
            {
                collected.sweep_file_error.get_or_insert(error);
            }
            let stops = plan.fail_fast && !outcome.judgement.word.is_as_expected();
            collected.ended_early |= stops || finished.is_cut_off;
            collected.verified += u64::from(finished.is_verified);
            collected.reach.add(&outcome.reached);
            if let Some(record) = &outcome.record
                && self.keeps_curves(job.scenario, job.seed, baseline)
            {
                collected
                    .curves
                    .push((job.scenario, outcome.digest, Curves::of(record)));
            }
            if self.describes_its_trial() {
                collected.single = Some(finished.outcome);
            } else if has_lines {
                let name = if plan.scenarios.len() > 1 {
                    format!("{}, ", scenario.name)
                } else {
                    String::new()
                };
                printer.info(terminal(&format!(
                    "{name}seed {}: {}",
                    job.seed,
                    outcome.judgement.headline()
                )));
                printer.flush();
            } else if let (Some(name), Some(record)) = (&scenario.compare, finished.outcome.record)
                && job.seed == plan.scenarios[job.scenario].1.start
                && keeps_first
            {
                collected.compared.entry(name.clone()).or_default().push(record);
            }
        };
        let mut swept = watchdog.monitored(&progress, || engine.sweep(counters, jobs, each));
        progress.into_inner().expect("progress does not panic").end();
        if let Err(error) = collected.close_sweep_file() {
            let message = format!("the progress of the sweep cannot be written: {error}");
            swept.errors.push(RunError::Internal(message));
        }
        swept
    }

    /// Resumes an interrupted sweep. Returns the counters of the finished trials, and the remaining seeds of each
    /// scenario.
    fn resume(&self, file: Option<&SweepFile>, printer: &mut Printer) -> (Vec<Counters>, Vec<(usize, Range<u64>)>) {
        let seeds = self.plan.scenarios.iter().map(|(_, seeds)| seeds.clone()).enumerate();
        let Some(file) = file else {
            return (vec![Counters::default(); self.keys.len()], seeds.collect());
        };
        let (mut counters, mut todo) = (Vec::new(), Vec::new());
        for (scenario, seeds) in seeds {
            let remaining = file.remaining(&self.keys[scenario], seeds);
            counters.push(remaining.finished);
            todo.extend(remaining.seeds.into_iter().map(|seeds| (scenario, seeds)));
        }
        let skipped: u64 = counters.iter().map(|totals| totals.trials).sum();
        if skipped > 0 {
            let skipped = counted(skipped, "trial");
            printer.info(format!("{skipped} skipped: an interrupted sweep had finished them"));
        }
        let foreign = file.trials_of_other_keys(&self.keys);
        if foreign > 0 {
            printer.info(format!(
                "note: sweep.jsonl has {} of another build or scenario, which this sweep does not count",
                counted(foreign, "finished trial")
            ));
        }
        (counters, todo)
    }

    fn run_job(&self, job: &Job, execute: Execute<'_>, watchdog: &Watchdog) -> io::Result<Finished> {
        let scenario = &self.plan.scenarios[job.scenario].0.scenario;
        let watched = watchdog.watch(scenario, job.seed, job.is_rerun);
        let mut finished = execute(Wanted {
            reached: self.plan.reached,
            gauge: Some(&watched.gauge),
            ..job.options()
        })?;
        finished.outcome = finished.outcome.with_notes(&self.notes[job.scenario].all);
        finished.is_cut_off = watched.gauge.reason().is_some();
        drop(watched);
        if job.verify && !finished.is_cut_off {
            self.verify(job, &mut finished);
        }
        Ok(finished)
    }

    /// Reruns a trial in a second process, and checks that both results are identical.
    fn verify(&self, job: &Job, finished: &mut Finished) {
        let loaded = &self.plan.scenarios[job.scenario].0;
        let again = SecondRun {
            file: &loaded.path,
            seed: job.seed,
            overrides: self.plan.overrides_of(loaded),
        };
        let here = TrialLine::of(&loaded.scenario, &finished.outcome, finished.wall);
        let name = format!("{}, seed {}", terminal(&loaded.scenario.name), job.seed);
        let compared = again.compare(&here);
        finished.is_verified = compared.is_ok();
        finished.errors.push(match compared {
            Ok(None) => return,
            Ok(Some(difference)) => RunError::NotDeterministic(format!("{name} is not deterministic: {difference}")),
            Err(why) => RunError::Internal(format!("{name} could not be verified in a second process: {why}")),
        });
    }
}

impl Collected {
    fn close_sweep_file(&mut self) -> io::Result<()> {
        let closed = match self.sweep_file.take() {
            Some(mut file) if self.ended_early => file.flush(),
            Some(file) => file.complete(),
            None => Ok(()),
        };
        self.sweep_file_error.take().map_or(closed, Err)
    }
}

/// The (scenario, seed) of each trial, in execution order: scenario by scenario, or round-robin with `--for`.
fn order(mode: Mode, todo: &[(usize, Range<u64>)]) -> Box<dyn Iterator<Item = (usize, u64)> + Send + '_> {
    let Mode::For(time) = mode else {
        let trials = todo.iter();
        return Box::new(trials.flat_map(|(scenario, seeds)| seeds.clone().map(move |seed| (*scenario, seed))));
    };
    let stopwatch = Stopwatch::start();
    let rounds = (0..Shard::UNENDING).flat_map(move |round| {
        let seeds = todo
            .iter()
            .map(move |(scenario, seeds)| (*scenario, seeds, seeds.start.checked_add(round)));
        seeds.filter_map(|(scenario, seeds, seed)| Some((scenario, seed.filter(|seed| seeds.contains(seed))?)))
    });
    // Always run the first trial, however short the time, so that a run cannot pass without any.
    let in_time = rounds
        .enumerate()
        .take_while(move |(index, _)| *index == 0 || stopwatch.elapsed() < time);
    Box::new(in_time.map(|(_, trial)| trial))
}
