//! The sweep engine: runs trials in parallel, counts their outcomes, and keeps the files of failures.
//!
//! A trial does not record its series unless its files are needed anyway. A failure that is chosen to have files is run
//! a second time, which also tests that it is deterministic. The first failure of each signature is rerun at once, so
//! that a long sweep has early results. The others are rerun at the end.
//!
//! If the executor runs real programs, the engine never runs a trial twice.

use core::iter;
use core::ops::ControlFlow;
use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use reports::chart::severity;
use reports::escape::terminal;
use reports::units::show_count;
use sim_events::checks::Word;
use sim_scenario::scenario::Scenario;

use super::counters::Counters;
use super::executor::{Executor, Finished, RunError};
use super::keep::Store;
use super::pool::in_order;
use crate::trial::outcome::Signature;
use crate::trial::{Outcome, Wanted};

/// Runs the trials of the `trial` command and of a user's test.
pub struct Engine<'a> {
    /// The scenarios, which jobs refer to by index.
    pub scenarios: Vec<&'a Scenario>,
    pub executor: &'a dyn Executor,
    /// Wraps each trial on its thread, so that the caller can add a time limit, a trace or notes.
    pub around: &'a (dyn Fn(&Job, Execute<'_>) -> io::Result<Finished> + Sync),
    /// Describes a failure for its [`Counters`].
    pub evidence: fn(&Outcome) -> String,
    pub threads: usize,
    pub store: &'a Store,
    /// How many failures of one signature are rerun for their files, at most [`super::counters::Group::SEEDS`].
    pub per_signature: usize,
    /// The maximum total number of failures that are rerun for their files.
    pub at_most: usize,
    /// Whether to also keep the files of the first trial that shows each expected anomaly or, failing that, of the
    /// worst trial.
    pub keeps_expected: bool,
    /// Whether every trial keeps its files.
    pub keeps_all: bool,
    /// Decides whether a trial ends the sweep.
    pub is_last: &'a (dyn Fn(&Job, &Outcome) -> bool + Sync),
}

/// A callback that runs a job on the executor.
pub type Execute<'a> = &'a dyn Fn(Wanted<'_>) -> io::Result<Finished>;

/// A scenario's index and a seed.
pub type TrialId = (usize, u64);

/// One trial to run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Job {
    pub scenario: usize,
    pub seed: u64,
    /// Whether to write the trial's files regardless of its verdict.
    pub keep: bool,
    /// Whether to return the trial's run record to the caller.
    pub returns_record: bool,
    /// Whether to compare the trial with a run in a second process.
    pub verify: bool,
    /// Set by the engine when it runs a failure again for its files.
    pub is_rerun: bool,
}

/// The result of a sweep.
#[derive(Default)]
pub struct SweepResult {
    /// The counters of each scenario.
    pub scenario_counters: Vec<Counters>,
    pub errors: Vec<RunError>,
    /// The executor's error, if it could not run a trial and so ended the sweep.
    pub error: Option<io::Error>,
    /// The folders of kept trials.
    pub folders: BTreeMap<TrialId, PathBuf>,
    /// The trials that gave a different result when rerun.
    pub unrepeatable: BTreeSet<TrialId>,
    /// How many failed trials have no files because of the limits.
    pub not_kept: u64,
}

/// Tracks which failures are rerun to write their files.
#[derive(Default)]
struct Reruns {
    /// The signatures that have been seen.
    signatures: BTreeSet<Signature>,
    /// The trials to rerun, each with whether its rerun has finished.
    chosen: BTreeMap<TrialId, bool>,
    /// The digest and event count of each failure that may still be chosen.
    digests: BTreeMap<TrialId, (u64, u64)>,
    /// The failures that already have their files, or cannot have any.
    settled: BTreeSet<TrialId>,
}

impl Job {
    /// The options that say what the trial must record.
    pub fn options(&self) -> Wanted<'static> {
        Wanted {
            record: self.keep || self.returns_record,
            timeline: self.keep,
            figures: true,
            ..Wanted::default()
        }
    }

    fn rerun((scenario, seed): TrialId) -> Job {
        Job {
            scenario,
            seed,
            keep: true,
            is_rerun: true,
            ..Job::default()
        }
    }
}

impl Engine<'_> {
    /// Runs `jobs` and adds them to `scenario_counters`, which has one entry per scenario and may already count earlier
    /// trials.
    ///
    /// `each` receives every trial with that trial's own counters, in job order and on the calling thread.
    pub fn sweep(
        &self,
        scenario_counters: Vec<Counters>,
        mut jobs: impl Iterator<Item = Job> + Send,
        mut each: impl FnMut(&Job, Finished, &Counters),
    ) -> SweepResult {
        let mut reruns = Reruns {
            signatures: scenario_counters
                .iter()
                .flat_map(|counters| counters.failures.keys().cloned())
                .collect(),
            ..Reruns::default()
        };
        let mut results = SweepResult {
            scenario_counters,
            ..SweepResult::default()
        };
        let urgent = Mutex::new(VecDeque::new());
        let urgent = || urgent.lock().unwrap_or_else(PoisonError::into_inner);
        // A worker thread sets `is_ending` to stop new jobs at once. `has_ended` is set later, when that result is
        // delivered in job order.
        let (is_ending, has_ended) = (AtomicBool::new(false), AtomicBool::new(false));
        let jobs = iter::from_fn(|| {
            let rerun = urgent().pop_front();
            rerun.or_else(|| jobs.next().filter(|_| !is_ending.load(Ordering::Relaxed)))
        });
        let is_last = |job: &Job, finished: &Finished| !job.is_rerun && (self.is_last)(job, &finished.outcome);
        let work = |job: &Job| {
            let mut finished = self
                .execute(job)
                .inspect_err(|_| is_ending.store(true, Ordering::Relaxed))?;
            is_ending.fetch_or(is_last(job, &finished), Ordering::Relaxed);
            if job.is_rerun || !has_ended.load(Ordering::SeqCst) {
                self.keep(job, &mut finished);
            }
            Ok(finished)
        };
        let end = || {
            has_ended.store(true, Ordering::SeqCst);
            self.executor.cancel();
            ControlFlow::Break(())
        };
        in_order(self.threads, jobs, work, |job, result| {
            let Some(finished) = results.take(&job, result) else {
                return end();
            };
            if job.is_rerun {
                self.compare(&job, &finished.outcome, &mut reruns, &mut results);
                return ControlFlow::Continue(());
            }
            let counters = Counters::of(&finished.outcome, finished.wall, self.evidence);
            results.scenario_counters[job.scenario].merge(counters.clone());
            let rerun = self.note_failure(&job, &finished, &mut reruns, &results);
            urgent().extend(rerun);
            let flow = if is_last(&job, &finished) {
                end()
            } else {
                ControlFlow::Continue(())
            };
            each(&job, finished, &counters);
            flow
        });
        if self.executor.runs_programs() {
            return results;
        }
        self.choose_the_rest(&results.scenario_counters, &mut reruns);
        let failures = results.scenario_counters.iter().flat_map(|counters| &counters.failures);
        let failures = failures.filter(|(signature, _)| can_have_files(signature));
        let failed: u64 = failures.map(|(_, group)| group.count).sum();
        results.not_kept = failed - (reruns.settled.len() + reruns.chosen.len()) as u64;
        let pending = reruns.chosen.iter().filter(|(_, is_done)| !**is_done);
        let pending: BTreeSet<TrialId> = pending
            .map(|(id, _)| *id)
            .chain(self.expected(&results, &reruns))
            .chain(self.worst(&results))
            .collect();
        let threads = self.threads.min(pending.len());
        in_order(threads, pending.into_iter().map(Job::rerun), work, |job, result| {
            if let Some(finished) = results.take(&job, result) {
                self.compare(&job, &finished.outcome, &mut reruns, &mut results);
            }
            ControlFlow::Continue(())
        });
        results
    }

    fn keeps(&self, job: &Job) -> bool {
        job.keep || self.keeps_all
    }

    fn execute(&self, job: &Job) -> io::Result<Finished> {
        let (scenario, keep) = (self.scenarios[job.scenario], self.keeps(job));
        (self.around)(&Job { keep, ..*job }, &|options| {
            self.executor.execute(scenario, job.seed, options)
        })
    }

    /// Writes a trial's files if they are needed, and frees the data recorded for them.
    fn keep(&self, job: &Job, finished: &mut Finished) {
        let outcome = &finished.outcome;
        let has_files = self.keeps(job) && (finished.scratch.is_some() || outcome.judgement.word != Word::Error);
        // Skip plots where possible: drawing takes longer than most trials in virtual time, and disturbs trials in real
        // time.
        let with_plots = job.keep || !outcome.judgement.word.is_as_expected();
        let kept = has_files.then(|| {
            self.store
                .keep_finished(self.scenarios[job.scenario], finished, with_plots)
        });
        finished.scratch = None;
        match kept.transpose() {
            Ok(folder) => finished.folder = folder,
            Err(error) => finished.errors.push(RunError::Internal(format!("failed to {error}"))),
        }
        finished.outcome.timeline = None;
        if !job.returns_record {
            finished.outcome.record = None;
        }
    }

    /// The first trial that showed each expected anomaly, if it should have files and has none.
    fn expected(&self, results: &SweepResult, reruns: &Reruns) -> impl Iterator<Item = TrialId> {
        let scenario_counters = results
            .scenario_counters
            .iter()
            .enumerate()
            .filter(|_| self.keeps_expected);
        let first = scenario_counters
            .flat_map(|(scenario, counters)| counters.first_found.values().map(move |seed| (scenario, *seed)));
        first.filter(|id| !results.folders.contains_key(id) && !reruns.settled.contains(id))
    }

    /// The worst trial of each scenario without failures or expected anomalies, unless a kept trial already shows an
    /// equally severe anomaly.
    fn worst(&self, results: &SweepResult) -> Vec<TrialId> {
        let mut chosen = Vec::new();
        for (scenario, counters) in results.scenario_counters.iter().enumerate() {
            if !self.keeps_expected || !counters.failures.is_empty() || !counters.first_found.is_empty() {
                continue;
            }
            let trials = counters.details.figures.trials().iter();
            let kept = trials
                .clone()
                .filter(|trial| results.folders.contains_key(&(scenario, trial.seed)));
            let shown = kept.filter_map(|trial| severity(trial).0).max();
            if let Some(worst) = trials.rev().max_by_key(|trial| severity(trial))
                && severity(worst).0 > shown
            {
                chosen.push((scenario, worst.seed));
            }
        }
        chosen
    }

    /// Records a trial if it failed. Returns a rerun job if it is the first of its signature.
    fn note_failure(&self, job: &Job, finished: &Finished, reruns: &mut Reruns, results: &SweepResult) -> Option<Job> {
        let (id, outcome) = ((job.scenario, job.seed), &finished.outcome);
        let signature = outcome.judgement.failure().cloned().filter(can_have_files)?;
        if self.keeps(job) || finished.is_cut_off {
            reruns.settled.insert(id);
            reruns.signatures.insert(signature);
            return None;
        }
        if results.scenario_counters[job.scenario].failures[&signature]
            .first
            .contains_key(&job.seed)
        {
            reruns.digests.insert(id, (outcome.digest, outcome.events));
        }
        let is_urgent = reruns.signatures.insert(signature) && reruns.chosen.len() < self.at_most;
        is_urgent.then(|| {
            reruns.chosen.insert(id, false);
            Job::rerun(id)
        })
    }

    /// Chooses the lowest seeds of each signature, round-robin, so that a frequent signature does not crowd out the
    /// others.
    fn choose_the_rest(&self, scenario_counters: &[Counters], reruns: &mut Reruns) {
        let mut by_signature: BTreeMap<&Signature, Vec<TrialId>> = BTreeMap::new();
        for (scenario, counters) in scenario_counters.iter().enumerate() {
            for (signature, group) in counters
                .failures
                .iter()
                .filter(|(signature, _)| can_have_files(signature))
            {
                let trials = group.first.keys().map(|seed| (scenario, *seed));
                let trials = trials.filter(|id| !reruns.settled.contains(id));
                by_signature.entry(signature).or_default().extend(trials);
            }
        }
        for trials in by_signature.values_mut() {
            trials.sort_by_key(|id| !reruns.chosen.contains_key(id));
        }
        let round_robin =
            (0..self.per_signature).flat_map(|nth| by_signature.values().filter_map(move |ids| ids.get(nth)));
        for id in round_robin {
            if reruns.chosen.len() < self.at_most {
                reruns.chosen.entry(*id).or_insert(false);
            }
        }
    }

    /// Checks that a rerun gave the same result as the first run.
    fn compare(&self, job: &Job, again: &Outcome, reruns: &mut Reruns, results: &mut SweepResult) {
        let id = (job.scenario, job.seed);
        reruns.chosen.insert(id, true);
        // A trial from before the sweep was interrupted and resumed has no stored digest to compare with.
        let Some((digest, events)) = reruns.digests.remove(&id) else {
            return;
        };
        let second = match again.judgement.word {
            Word::Error => format!("it panicked: {}", again.judgement.evidence),
            _ if (again.digest, again.events) == (digest, events) => return,
            _ => format!("{:016x} after {}", again.digest, show_count(again.events)),
        };
        results.errors.push(RunError::NotDeterministic(format!(
            "{}, seed {} is not deterministic: digest {digest:016x} after {} events, then {second}",
            terminal(&self.scenarios[job.scenario].name),
            job.seed,
            show_count(events),
        )));
    }
}

impl SweepResult {
    /// Collects a trial's folder and errors, or the error that kept it from running.
    fn take(&mut self, job: &Job, result: io::Result<Finished>) -> Option<Finished> {
        let mut finished = result.map_err(|error| self.error = Some(error)).ok()?;
        if finished.difference().is_some() {
            self.unrepeatable.insert((job.scenario, job.seed));
        }
        self.errors.append(&mut finished.errors);
        if let Some(folder) = &finished.folder {
            self.folders.insert((job.scenario, job.seed), folder.clone());
        }
        Some(finished)
    }
}

/// Whether a failure can have files. A trial in which Trial itself panicked leaves nothing to write.
fn can_have_files(signature: &Signature) -> bool {
    signature.verdict() != Word::Error
}
