//! Gives the rounds of a hunt to the sweep engine until the budget is spent.

use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex};

use serde::Serialize;
use sim_events::checks::Word;
use sim_hunt::{Hunt, Planned, signature};
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::describe;
use sim_runner::sweep::engine::{Engine, Execute, Job};
use sim_runner::sweep::executor::Finished;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use super::Error;
use super::budget::Budget;
use super::confirm::{Reruns, Suspect, Suspects};
use super::findings::Findings;
use super::unconfirmed::Pending;
use crate::args::hunt::HuntArgs;
use crate::backend::Backend;
use crate::printer::Printer;
use crate::progress::Progress;
use crate::signals::set_by_signals;
use crate::trial::plain_engine;
use crate::trial_line::TrialLine;
use crate::watchdog::Watchdog;

/// The interval between saves, which bounds the work lost if a hunt is killed. A hunt of real programs saves after
/// every trial instead.
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// The line that `--json` prints for each trial.
#[derive(Serialize)]
pub struct Line<'a> {
    #[serde(flatten)]
    pub trial: TrialLine,
    /// If true, running the scenario's file with this seed does not reproduce the trial.
    pub mutated: bool,
    /// The names of the trial's derived faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub derived: Option<&'a [String]>,
    /// Whether the programs were allowed to start from snapshots. If so, a replay has a different digest.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub warm: bool,
    /// Whether the trial reruns an earlier finding that still fails.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub earlier: bool,
}

pub struct Search<'a> {
    pub args: &'a HuntArgs,
    pub backend: &'a Backend<'a>,
    pub budget: &'a Budget,
    pub ends_at_failure: bool,
}

/// Processes the finished trials in their planned order.
struct Collector<'a, 'h, 'f> {
    hunt: &'a mut Hunt<'h>,
    findings: &'a mut Findings<'f>,
    printer: &'a mut Printer,
    progress: &'a Mutex<Progress>,
    budget: &'a Budget,
    trials: u64,
    saved: Stopwatch,
    has_ended: bool,
}

impl Search<'_> {
    /// Runs the search. Returns `Ok(Some(error))` if it ended because a trial could not be run.
    pub fn run(
        &self,
        hunt: &mut Hunt<'_>,
        findings: &mut Findings<'_>,
        printer: &mut Printer,
    ) -> Result<Option<io::Error>, Error> {
        let has_bar = printer.terminal && self.args.profile.is_none();
        let progress = Mutex::new(Progress::new(self.args.trials, has_bar, printer.is_quiet()));
        let mut watchdog = Watchdog::new(None);
        watchdog.interrupted = Arc::clone(&self.backend.stop);
        // Give the search its own stop flag: the engine cancels its executor at the last trial, which must not stop the
        // shrinking.
        let backend = self.backend.stopped_by(set_by_signals(Arc::default()));
        let mut collector = Collector {
            hunt,
            findings,
            printer,
            progress: &progress,
            budget: self.budget,
            trials: 0,
            saved: Stopwatch::start(),
            has_ended: false,
        };
        let searched = watchdog.monitored(&progress, || {
            while !collector.has_ended && self.allows(collector.trials) {
                if let Some(error) = self.round(&backend, &watchdog, &mut collector)? {
                    return Ok(Some(error));
                }
            }
            Ok(None)
        });
        progress.into_inner().expect("progress does not panic").end();
        searched
    }

    fn has_time(&self) -> bool {
        self.budget.for_search() != Some(Duration::ZERO)
    }

    /// Whether the trial with this number may start. The first one may, however short the time.
    fn allows(&self, number: u64) -> bool {
        let has_time = number == 0 || self.has_time();
        has_time && self.args.trials.is_none_or(|trials| number < trials) && !self.backend.is_stopped()
    }

    /// Runs one round. The engine sees each planned trial as a separate scenario.
    fn round(
        &self,
        backend: &Backend<'_>,
        watchdog: &Watchdog,
        collector: &mut Collector<'_, '_, '_>,
    ) -> Result<Option<io::Error>, Error> {
        let round = collector.hunt.plan();
        let files = collector.findings.scenarios;
        let plans = round.iter();
        let cases = Vec::from_iter(plans.map(|planned| planned.case().unwrap_or(&files[planned.source].scenario)));
        let executor = backend.warm();
        let cold = backend.cold();
        let progress = collector.progress;
        let reruns = Reruns {
            cold: &*cold,
            is_search_warm: backend.is_warm(),
            on_suspect: &|| progress.lock().expect("progress does not panic").unconfirmed += 1,
            has_time: &|| self.has_time(),
        };
        let suspects = Suspects::new(reruns, collector.findings.known());
        let pending = Pending::new(collector.findings.folder);
        let first = collector.trials;
        let is_virtual_time = backend.runs_programs() && !backend.is_real_time();
        // Cold trials of real programs are not rerun to produce their files, so record them right away.
        let records = backend.runs_programs() && !backend.is_warm();
        let around = |job: &Job, execute: Execute<'_>| {
            let watched = watchdog.watch(cases[job.scenario], job.seed, false);
            // Abandon a trial when time runs out. Let the hunt's first trial finish, or a series of short hunts that
            // each resume at the same long trial would never get past it.
            if is_virtual_time
                && (first > 0 || job.scenario > 0)
                && let Some(time) = self.budget.for_search()
            {
                watched.abandon_after(time);
            }
            let options = Wanted {
                record: records,
                timeline: records,
                reached: true,
                ..Wanted::default()
            };
            let mut finished = execute(Wanted {
                gauge: Some(&watched.gauge),
                ..options
            })?;
            let is_cut_off = watched.gauge.reason().is_some();
            drop(watched);
            // If a trial with a new violation was cut off, it deserves a complete cold run. A warm trial gets that in
            // `examine`.
            let verdict = finished.outcome.judgement.word;
            let new = suspects.first_new(job.scenario, cases[job.scenario], &finished);
            let is_suspect = backend.runs_programs() && verdict == Word::Violation && new.is_some();
            if let Some((_, key)) = new.filter(|_| matches!(verdict, Word::Violation | Word::Missed))
                && (backend.runs_programs() || self.backend.is_stopped())
            {
                pending
                    .add(job.scenario, cases[job.scenario], key, &finished)
                    .map_err(io::Error::other)?;
            }
            let is_abandoned = is_cut_off && !is_suspect;
            if is_cut_off && is_suspect && !backend.is_warm() && !backend.is_stopped() && !self.backend.is_stopped() {
                finished = execute(options)?;
            }
            let mut finished = if backend.runs_programs() && !backend.is_stopped() && !is_abandoned {
                let derived = round[job.scenario].derived().filter(|_| is_virtual_time);
                let prolonged = derived.and_then(|derived| derived.prolonged(&finished.outcome));
                let needed_time = prolonged.is_some();
                let counted = suspects.examine(job.scenario, cases[job.scenario], prolonged, finished)?;
                if needed_time && !backend.is_stopped() {
                    pending.remove(job.scenario);
                }
                counted
            } else {
                finished
            };
            finished.is_cut_off = is_abandoned || self.backend.is_stopped() || backend.is_stopped();
            Ok(finished)
        };
        let is_last = |job: &Job, outcome: &Outcome| {
            // With derived faults, keep going after an inconclusive trial: the same bug often causes a violation in a
            // later one.
            let is_open = round[job.scenario].derived().is_some() && outcome.judgement.word == Word::Inconclusive;
            // A trial abandoned for lack of time must not cancel the confirmation of another.
            let is_open = is_open || outcome.judgement.word == Word::Inconclusive && !self.has_time();
            self.ends_at_failure && signature(outcome).is_some() && !is_open && !outcome.judgement.is_model_defect()
        };
        let engine = Engine {
            scenarios: cases.clone(),
            around: &around,
            evidence: describe::evidence,
            is_last: &is_last,
            ..plain_engine(&*executor, collector.findings.store, backend.threads)
        };
        let jobs = round
            .iter()
            .enumerate()
            .take_while(|(index, _)| self.allows(first + *index as u64) && !backend.is_stopped());
        let jobs = jobs.map(|(scenario, planned)| Job {
            scenario,
            seed: planned.seed,
            ..Job::default()
        });
        let mut collected = Ok(());
        let mut has_gap = false;
        let swept = engine.sweep(vec![Counters::default(); round.len()], jobs, |job, finished, _| {
            // A resumed hunt continues after the last counted trial, so counting trials after one that was cut off
            // would skip that one. Later trials therefore count only if they have a new failure.
            has_gap |= finished.is_cut_off;
            let index = job.scenario;
            let suspect = suspects.take(index);
            if collector.has_ended || finished.is_cut_off || has_gap && suspect.is_none() {
                return;
            }
            collector.has_ended = is_last(job, &finished.outcome);
            if collector.findings.is_new(&cases[index].name, &finished.outcome)
                && finished.outcome.judgement.word > Word::Inconclusive
            {
                pending.remove(index);
            }
            collected = collector.take(&round[index], cases[index], finished, suspect, backend);
            if collected.is_err() {
                collector.has_ended = true;
                executor.cancel();
            }
        });
        pending.finish(&mut collector.hunt.corpus, collector.has_ended);
        collector.has_ended |= has_gap;
        collected.map(|()| swept.error.filter(|_| !self.backend.is_stopped()))
    }
}

impl Collector<'_, '_, '_> {
    fn take(
        &mut self,
        planned: &Planned,
        case: &Scenario,
        mut finished: Finished,
        mut suspect: Option<Suspect>,
        backend: &Backend<'_>,
    ) -> Result<(), Error> {
        let name = &case.name;
        let was_suspect = suspect.is_some();
        // An earlier trial may have confirmed the same failure in the meantime. Discard the confirmation then, so that
        // the result does not depend on that race.
        let is_known = |suspect: &mut Suspect| {
            !self
                .findings
                .is_new(name, &suspect.warm.as_ref().unwrap_or(&suspect.cold).outcome)
        };
        if let Some(known) = suspect.take_if(is_known) {
            finished = known.warm.unwrap_or(known.cold);
        }
        let scenario = suspect.as_ref().map_or(case, |suspect| &suspect.scenario);
        self.hunt.name_faults(planned, &mut finished.outcome);
        let Finished { outcome, wall, .. } = &finished;
        self.trials += 1;
        self.hunt.absorb(planned, scenario, outcome, *wall);
        let mut progress = self.progress.lock().expect("progress does not panic");
        progress.unconfirmed -= u64::from(was_suspect);
        progress.trial(name, outcome, *wall);
        if self.printer.is_json() {
            self.printer.json(&Line {
                trial: TrialLine::of(scenario, outcome, *wall),
                mutated: planned.case().is_some() || outcome.seed != planned.seed,
                derived: planned.derived().map(|derived| &derived.names[..]),
                warm: backend.is_warm() && suspect.is_none(),
                earlier: false,
            });
        }
        let is_new = self.findings.is_new(name, outcome);
        if is_new || backend.runs_programs() || self.saved.elapsed() >= SAVE_EVERY {
            self.hunt.corpus.save(self.findings.folder)?;
            self.saved = Stopwatch::start();
        }
        if is_new {
            self.budget.note_finding();
            progress.suspend(|| self.findings.write_new(&self.hunt.corpus, self.printer))?;
        }
        if let Some(Suspect { scenario, cold, warm }) = suspect.filter(|_| is_new) {
            let has_repeated = warm.is_some_and(|warm| warm.outcome.digest == cold.outcome.digest);
            self.findings
                .keep_confirmed(&scenario, cold, has_repeated, &self.hunt.corpus)?;
        }
        Ok(())
    }
}
