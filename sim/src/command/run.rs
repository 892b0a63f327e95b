//! `trial run`: gives the planned trials to the sweep engine, and reports what came out.

use core::ops::{ControlFlow, Range};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use reports::escape::terminal;
use reports::numbers::counted;
use reports::record::RunRecord;

use super::Host;
use super::args::RunArgs;
use super::exit::Exit;
use super::identity;
use super::line::TrialLine;
use super::plan::{Mode, PlanError, RunPlan, plan};
use super::progress::Progress;
use super::publish::Publish;
use super::resume::SweepFile;
use super::shard::Shard;
use super::trial::{Runner, run_trial};
use super::verify::Again;
use super::voice::Voice;
use super::wall;
use super::watchdog::Watchdog;
use crate::observers::reached::Reach;
use crate::runner::{Outcome, Wanted};
use crate::sweep::Ruled;
use crate::sweep::engine::{Engine, Finished, Job, Swept, Trouble};
use crate::sweep::keep::{KeepError, Store};
use crate::sweep::story;
use crate::sweep::summary::Notes;
use crate::sweep::tally::{Group, Tally};
use crate::units::show_duration;

mod report;
mod shrink;

/// Runs what the command line asks for.
pub fn run(args: &RunArgs, host: &Host) -> Exit {
    let mut voice = Voice::new(args.json, args.quiet);
    let prepared = plan(args, host.seed_variable.as_deref()).and_then(|plan| Run::open(plan, host.runner));
    let (run, sweep_file) = match prepared {
        Ok(prepared) => prepared,
        Err(error) => {
            voice.report(error.render(voice.terminal));
            return voice.end(error.exit());
        }
    };
    let plan = &run.plan;
    if plan.skipped > 0 {
        let skipped = counted(plan.skipped as u64, "scenario");
        voice.remark(format!(
            "skipped {skipped} with programs or pipelines, which only `trial exec` runs"
        ));
    }
    let part = plan.shard.map_or(String::new(), |shard| format!(", shard {shard}"));
    let trials = match plan.mode {
        Mode::For(time) => format!("trials for {}", show_duration(time)),
        Mode::Own | Mode::One | Mode::Sweep => counted(plan.trials(), "trial"),
    };
    let scenarios = counted(plan.scenarios.len() as u64, "scenario");
    voice.remark(format!("trial {}: {scenarios}, {trials}{part}", identity::build()));
    let mut collected = Collected {
        sweep_file,
        ..Collected::default()
    };
    let swept = run.sweep(&mut collected, args.json, &mut voice);
    let publish = Publish::new(&args.publish, run.store.used_folder().as_deref(), args.profile, host);
    let exit = run.report(swept, &collected, &publish, args.verbose, &mut voice);
    voice.end(exit)
}

/// A run that is ready to begin.
struct Run {
    plan: RunPlan,
    runner: Runner,
    store: Store,
    /// The key of each scenario of the plan.
    keys: Vec<String>,
    /// The notes on each.
    notes: Vec<Notes>,
}

/// What the command collects from trials besides their tallies.
#[derive(Default)]
struct Collected {
    sweep_file: Option<SweepFile>,
    /// Why the sweep's progress was not written.
    sweep_file_error: Option<io::Error>,
    /// Whether some seeds of the plan are not finished.
    ended_early: bool,
    /// How many trials were compared with a second process.
    verified: u64,
    reach: Reach,
    /// The first trial of each scenario, by its `compare` value.
    compared: BTreeMap<String, Vec<RunRecord>>,
    /// The first folder that was written.
    first_folder: Option<PathBuf>,
}

impl Run {
    /// Tries the place for the results before the first trial, which would otherwise be run for nothing.
    fn open(plan: RunPlan, runner: Runner) -> Result<(Run, Option<SweepFile>), PlanError> {
        let loaded = || plan.scenarios.iter().map(|(loaded, _)| loaded);
        let keys: Vec<String> = loaded().map(identity::scenario_key).collect();
        let notes = loaded()
            .map(|loaded| Notes::of(&loaded.scenario, &loaded.marks))
            .collect();
        let (store, progress_folder) = match (&plan.out, plan.mode == Mode::Sweep) {
            (Some(out), is_sweep) => (Store::at(out), is_sweep.then(|| out.clone())),
            (None, true) => {
                let folder = Store::sweep_folder(&identity::hash(keys.iter().map(String::as_str)));
                (Store::of_sweep(folder.clone()), Some(folder))
            }
            (None, false) => (Store::by_time(wall::now), None),
        };
        let sweep_file = match progress_folder {
            Some(path) => Some(SweepFile::open(&path).map_err(|cause| KeepError::Io { path, cause })?),
            None => store.prepare().map(|()| None)?,
        };
        let run = Run {
            store: store.indexed().with_plots(plan.plots),
            plan,
            runner,
            keys,
            notes,
        };
        Ok((run, sweep_file))
    }

    fn sweep(&self, collected: &mut Collected, is_json: bool, voice: &mut Voice) -> Swept {
        let plan = &self.plan;
        let (tallies, todo) = self.resume(collected.sweep_file.as_ref(), voice);
        let total = match plan.mode {
            Mode::For(_) => None,
            _ => Some(
                todo.iter()
                    .fold(0_u64, |sum, (_, seeds)| sum.saturating_add(seeds.end - seeds.start)),
            ),
        };
        let progress = Mutex::new(Progress::new(total, voice.terminal && !plan.plain, voice.is_quiet()));
        let watchdog = Watchdog::new(plan.wall_limit);
        let engine = Engine {
            scenarios: plan.scenarios.iter().map(|(loaded, _)| &loaded.scenario).collect(),
            run: &|job| self.run_job(job, &watchdog),
            evidence: story::evidence,
            threads: plan.jobs,
            store: &self.store,
            per_signature: Group::SEEDS,
            at_most: usize::try_from(plan.keep_at_most).unwrap_or(usize::MAX),
        };
        let jobs = (0..).zip(order(plan.mode, &todo)).map(|(index, (scenario, seed))| {
            let (loaded, seeds) = &plan.scenarios[scenario];
            let is_first = matches!(plan.mode, Mode::Own | Mode::One) && seed == seeds.start;
            Job {
                scenario,
                seed,
                keep: plan.keep || is_first,
                returns_record: plan.plots && is_first && loaded.scenario.compare.is_some(),
                verify: plan.verifies(index),
                is_rerun: false,
            }
        });
        let each = |job: &Job, finished: Finished, tally: &Tally| {
            let scenario = engine.scenarios[job.scenario];
            let Finished { outcome, wall, .. } = &finished;
            progress
                .lock()
                .expect("progress does not panic")
                .trial(&scenario.name, outcome, *wall);
            let is_printed = !is_json || voice.json(&TrialLine::new(scenario, &Ruled::of(outcome, *wall)));
            // A noted trial is not run again: its line must be printed before it is noted, or nobody ever gets it.
            if let Some(file) = collected
                .sweep_file
                .as_mut()
                .filter(|_| is_printed && !finished.is_cut_off)
                && let Err(error) = file.note(&self.keys[job.scenario], job.seed, tally.clone())
            {
                collected.sweep_file_error.get_or_insert(error);
            }
            let stops = plan.fail_fast && !outcome.judgement.word.is_as_expected();
            collected.ended_early |= stops || finished.is_cut_off;
            collected.verified += u64::from(finished.is_verified);
            collected.reach.add(&outcome.reached);
            collected.first_folder = collected.first_folder.take().or(finished.folder);
            if let (Some(name), Some(record)) = (&scenario.compare, finished.outcome.record) {
                collected.compared.entry(name.clone()).or_default().push(record);
            }
            if stops {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        let mut swept = watchdog.patrolled(&progress, || engine.sweep(tallies, jobs, each));
        progress.into_inner().expect("progress does not panic").end();
        if let Err(error) = collected.close_sweep_file() {
            let message = format!("the progress of the sweep cannot be written: {error}");
            swept.troubles.push(Trouble::Internal(message));
        }
        swept
    }

    /// The tallies of what an interrupted sweep has finished, and the seeds that are left of each scenario.
    fn resume(&self, file: Option<&SweepFile>, voice: &mut Voice) -> (Vec<Tally>, Vec<(usize, Range<u64>)>) {
        let seeds = self.plan.scenarios.iter().map(|(_, seeds)| seeds.clone()).enumerate();
        let Some(file) = file else {
            return (vec![Tally::default(); self.keys.len()], seeds.collect());
        };
        let (mut tallies, mut todo) = (Vec::new(), Vec::new());
        for (scenario, seeds) in seeds {
            let remaining = file.remaining(&self.keys[scenario], seeds);
            tallies.push(remaining.finished);
            todo.extend(remaining.seeds.into_iter().map(|seeds| (scenario, seeds)));
        }
        let skipped: u64 = tallies.iter().map(|tally| tally.trials).sum();
        if skipped > 0 {
            let skipped = counted(skipped, "trial");
            voice.remark(format!("{skipped} skipped: an interrupted sweep had finished them"));
        }
        let foreign = file.trials_of_other_keys(&self.keys);
        if foreign > 0 {
            voice.remark(format!(
                "note: sweep.jsonl has {} of another build or scenario, which this sweep does not count",
                counted(foreign, "finished trial")
            ));
        }
        (tallies, todo)
    }

    fn run_job(&self, job: &Job, watchdog: &Watchdog) -> Finished {
        let scenario = &self.plan.scenarios[job.scenario].0.scenario;
        let watched = watchdog.watch(scenario, job.seed, job.is_rerun);
        let wanted = Wanted {
            record: job.needs_record(),
            timeline: job.keep,
            reached: self.plan.reached,
            gauge: Some(&watched.gauge),
            ..Wanted::default()
        };
        let (ran, wall) = run_trial(self.runner, scenario, job.seed, wanted);
        let outcome = match ran {
            Ok(outcome) => outcome.with_notes(&self.notes[job.scenario].all),
            Err(panic) => Outcome::of_internal_error(job.seed, &panic),
        };
        let mut finished = Finished::new(outcome, wall);
        finished.is_cut_off = watched.gauge.reason().is_some();
        drop(watched);
        if job.verify && !finished.is_cut_off {
            self.verify(job, &mut finished);
        }
        finished
    }

    /// Runs a trial in a second process too: the two must be the same.
    fn verify(&self, job: &Job, finished: &mut Finished) {
        let loaded = &self.plan.scenarios[job.scenario].0;
        let again = Again {
            file: &loaded.path,
            seed: job.seed,
            quirks: &self.plan.quirks,
        };
        let here = TrialLine::new(&loaded.scenario, &Ruled::of(&finished.outcome, finished.wall));
        let name = format!("{}, seed {}", terminal(&loaded.scenario.name), job.seed);
        let compared = again.compare(&here);
        finished.is_verified = compared.is_ok();
        finished.troubles.push(match compared {
            Ok(None) => return,
            Ok(Some(difference)) => Trouble::NotDeterministic(format!("{name} is not deterministic: {difference}")),
            Err(why) => Trouble::Internal(format!("{name} could not be verified in a second process: {why}")),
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

/// Scenario and seed of each trial: one scenario after the other, or for a time one seed of each in turn.
fn order(mode: Mode, todo: &[(usize, Range<u64>)]) -> Box<dyn Iterator<Item = (usize, u64)> + Send + '_> {
    let Mode::For(time) = mode else {
        let trials = todo.iter();
        return Box::new(trials.flat_map(|(scenario, seeds)| seeds.clone().map(move |seed| (*scenario, seed))));
    };
    let stopwatch = wall::Stopwatch::start();
    let rounds = (0..Shard::UNENDING).flat_map(move |round| {
        let seeds = todo
            .iter()
            .map(move |(scenario, seeds)| (*scenario, seeds, seeds.start.checked_add(round)));
        seeds.filter_map(|(scenario, seeds, seed)| Some((scenario, seed.filter(|seed| seeds.contains(seed))?)))
    });
    Box::new(rounds.take_while(move |_| stopwatch.elapsed() < time))
}
