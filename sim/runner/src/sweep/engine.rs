//! The sweep engine: runs trials in parallel, counts their outcomes, and keeps the files of failures.
//!
//! A trial does not record its series unless its files are wanted anyway. A failure that is chosen to have files is
//! run a second time, which also tests that it is deterministic. The first failure of each signature is rerun at once,
//! so that a long sweep has something to look at; the others follow at the end.
//!
//! If the executor runs real programs, the engine runs no trial twice.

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

use super::executor::{Executor, Finished, Trouble};
use super::keep::Store;
use super::pool::in_order;
use super::tally::Tally;
use crate::trial::outcome::Signature;
use crate::trial::{Outcome, Wanted};

/// Runs the trials of the `trial` command and of a user's test.
pub struct Engine<'a> {
    /// What jobs refer to by index.
    pub scenarios: Vec<&'a Scenario>,
    pub executor: &'a dyn Executor,
    /// Is called around each trial, on its thread, for what the caller adds: a time limit, a trace, notes.
    pub around: &'a (dyn Fn(&Job, Execute<'_>) -> io::Result<Finished> + Sync),
    /// Describes a failure for its [`Tally`].
    pub evidence: fn(&Outcome) -> String,
    pub threads: usize,
    pub store: &'a Store,
    /// How many failures of one signature are rerun for their files, at most [`super::tally::Group::SEEDS`].
    pub per_signature: usize,
    /// How many are in total.
    pub at_most: usize,
    /// Whether the first trial that shows each expected anomaly is rerun for its files too, or else the worst.
    pub keeps_expected: bool,
    /// Whether every trial keeps its files.
    pub keeps_all: bool,
    /// Whether a trial ends the sweep.
    pub is_last: &'a (dyn Fn(&Job, &Outcome) -> bool + Sync),
}

/// Has the executor run a job.
pub type Execute<'a> = &'a dyn Fn(Wanted<'_>) -> io::Result<Finished>;

/// A scenario's index and a seed.
pub type TrialId = (usize, u64);

/// One trial to run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Job {
    pub scenario: usize,
    pub seed: u64,
    /// Whether to write its files whatever the verdict.
    pub keep: bool,
    /// Whether the caller gets its record.
    pub returns_record: bool,
    /// Whether to compare it with the same trial in a second process.
    pub verify: bool,
    /// Set by the engine when it runs a failure again for its files.
    pub is_rerun: bool,
}

/// What came of a sweep.
#[derive(Default)]
pub struct Swept {
    /// One for each scenario.
    pub tallies: Vec<Tally>,
    pub troubles: Vec<Trouble>,
    /// Why the executor could not run a trial, which ended the sweep.
    pub error: Option<io::Error>,
    /// The files of kept trials.
    pub folders: BTreeMap<TrialId, PathBuf>,
    /// The trials that came out otherwise when they were run again.
    pub unrepeatable: BTreeSet<TrialId>,
    /// How many failed trials have no files because of the limits.
    pub not_kept: u64,
}

/// Which failures get files.
#[derive(Default)]
struct Reruns {
    /// The signatures that have been seen.
    signatures: BTreeSet<Signature>,
    /// The trials to rerun, and whether that is done.
    chosen: BTreeMap<TrialId, bool>,
    /// Digest and number of events of the failures that may yet be chosen.
    digests: BTreeMap<TrialId, (u64, u64)>,
    /// Failures that have their files already, or can have none.
    settled: BTreeSet<TrialId>,
}

impl Job {
    /// What the trial must record.
    pub fn wanted(&self) -> Wanted<'static> {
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
    /// Runs `jobs` and adds them to `tallies`, which has one entry for each scenario and may count earlier trials.
    ///
    /// `each` gets every trial with its own tally, in the order of the jobs and on the calling thread.
    pub fn sweep(
        &self,
        tallies: Vec<Tally>,
        mut jobs: impl Iterator<Item = Job> + Send,
        mut each: impl FnMut(&Job, Finished, &Tally),
    ) -> Swept {
        let mut reruns = Reruns {
            signatures: tallies
                .iter()
                .flat_map(|tally| tally.failures.keys().cloned())
                .collect(),
            ..Reruns::default()
        };
        let mut swept = Swept {
            tallies,
            ..Swept::default()
        };
        let urgent = Mutex::new(VecDeque::new());
        let urgent = || urgent.lock().unwrap_or_else(PoisonError::into_inner);
        // Results wait for their turn, so a thread knows of a failure before `each` does.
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
            let Some(finished) = swept.take(&job, result) else {
                return end();
            };
            if job.is_rerun {
                self.compare(&job, &finished.outcome, &mut reruns, &mut swept);
                return ControlFlow::Continue(());
            }
            let tally = Tally::of(&finished.outcome, finished.wall, self.evidence);
            swept.tallies[job.scenario].merge(tally.clone());
            let rerun = self.note_failure(&job, &finished, &mut reruns, &swept);
            urgent().extend(rerun);
            let flow = if is_last(&job, &finished) {
                end()
            } else {
                ControlFlow::Continue(())
            };
            each(&job, finished, &tally);
            flow
        });
        if self.executor.runs_programs() {
            return swept;
        }
        self.choose_the_rest(&swept.tallies, &mut reruns);
        let failures = swept.tallies.iter().flat_map(|tally| &tally.failures);
        let failures = failures.filter(|(signature, _)| can_have_files(signature));
        let failed: u64 = failures.map(|(_, group)| group.count).sum();
        swept.not_kept = failed - (reruns.settled.len() + reruns.chosen.len()) as u64;
        let pending = reruns.chosen.iter().filter(|(_, is_done)| !**is_done);
        let pending: BTreeSet<TrialId> = pending
            .map(|(id, _)| *id)
            .chain(self.expected(&swept, &reruns))
            .chain(self.worst(&swept))
            .collect();
        let threads = self.threads.min(pending.len());
        in_order(threads, pending.into_iter().map(Job::rerun), work, |job, result| {
            if let Some(finished) = swept.take(&job, result) {
                self.compare(&job, &finished.outcome, &mut reruns, &mut swept);
            }
            ControlFlow::Continue(())
        });
        swept
    }

    fn keeps(&self, job: &Job) -> bool {
        job.keep || self.keeps_all
    }

    fn execute(&self, job: &Job) -> io::Result<Finished> {
        let (scenario, keep) = (self.scenarios[job.scenario], self.keeps(job));
        (self.around)(&Job { keep, ..*job }, &|wanted| {
            self.executor.execute(scenario, job.seed, wanted)
        })
    }

    /// Writes the files of a trial if they are wanted, and frees what was recorded for them.
    fn keep(&self, job: &Job, finished: &mut Finished) {
        let outcome = &finished.outcome;
        let has_files = self.keeps(job) && (finished.scratch.is_some() || outcome.judgement.word != Word::Error);
        // Drawing takes longer than most trials in virtual time, and disturbs those in real time.
        let with_plots = job.keep || !outcome.judgement.word.is_as_expected();
        let kept = has_files.then(|| {
            self.store
                .keep_finished(self.scenarios[job.scenario], finished, with_plots)
        });
        finished.scratch = None;
        match kept.transpose() {
            Ok(folder) => finished.folder = folder,
            Err(error) => finished.troubles.push(Trouble::Internal(format!("failed to {error}"))),
        }
        finished.outcome.timeline = None;
        if !job.returns_record {
            finished.outcome.record = None;
        }
    }

    /// The first trial that showed each expected anomaly, if it should have files and has none.
    fn expected(&self, swept: &Swept, reruns: &Reruns) -> impl Iterator<Item = TrialId> {
        let tallies = swept.tallies.iter().enumerate().filter(|_| self.keeps_expected);
        let first = tallies.flat_map(|(scenario, tally)| tally.first_found.values().map(move |seed| (scenario, *seed)));
        first.filter(|id| !swept.folders.contains_key(id) && !reruns.settled.contains(id))
    }

    /// The worst trial of each scenario that has nothing else to show, if no kept trial has as grave an anomaly.
    fn worst(&self, swept: &Swept) -> Vec<TrialId> {
        let mut chosen = Vec::new();
        for (scenario, tally) in swept.tallies.iter().enumerate() {
            if !self.keeps_expected || !tally.failures.is_empty() || !tally.first_found.is_empty() {
                continue;
            }
            let trials = tally.details.figures.trials().iter();
            let kept = trials
                .clone()
                .filter(|trial| swept.folders.contains_key(&(scenario, trial.seed)));
            let shown = kept.filter_map(|trial| severity(trial).0).max();
            if let Some(worst) = trials.rev().max_by_key(|trial| severity(trial))
                && severity(worst).0 > shown
            {
                chosen.push((scenario, worst.seed));
            }
        }
        chosen
    }

    /// Notes a trial if it failed. Returns its rerun if it is the first of its signature.
    fn note_failure(&self, job: &Job, finished: &Finished, reruns: &mut Reruns, swept: &Swept) -> Option<Job> {
        let (id, outcome) = ((job.scenario, job.seed), &finished.outcome);
        let signature = outcome.judgement.failure().cloned().filter(can_have_files)?;
        if self.keeps(job) || finished.is_cut_off {
            reruns.settled.insert(id);
            reruns.signatures.insert(signature);
            return None;
        }
        if swept.tallies[job.scenario].failures[&signature]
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

    /// Chooses the lowest seeds of each signature, in turn, so that a frequent one does not crowd out the others.
    fn choose_the_rest(&self, tallies: &[Tally], reruns: &mut Reruns) {
        let mut by_signature: BTreeMap<&Signature, Vec<TrialId>> = BTreeMap::new();
        for (scenario, tally) in tallies.iter().enumerate() {
            for (signature, group) in tally.failures.iter().filter(|(signature, _)| can_have_files(signature)) {
                let trials = group.first.keys().map(|seed| (scenario, *seed));
                let trials = trials.filter(|id| !reruns.settled.contains(id));
                by_signature.entry(signature).or_default().extend(trials);
            }
        }
        for trials in by_signature.values_mut() {
            trials.sort_by_key(|id| !reruns.chosen.contains_key(id));
        }
        let in_turn = (0..self.per_signature).flat_map(|nth| by_signature.values().filter_map(move |ids| ids.get(nth)));
        for id in in_turn {
            if reruns.chosen.len() < self.at_most {
                reruns.chosen.entry(*id).or_insert(false);
            }
        }
    }

    /// Takes the result of a rerun, which must be the same as the first run.
    fn compare(&self, job: &Job, again: &Outcome, reruns: &mut Reruns, swept: &mut Swept) {
        let id = (job.scenario, job.seed);
        reruns.chosen.insert(id, true);
        // An interrupted sweep does not store the digests of its trials.
        let Some((digest, events)) = reruns.digests.remove(&id) else {
            return;
        };
        let second = match again.judgement.word {
            Word::Error => format!("it panicked: {}", again.judgement.evidence),
            _ if (again.digest, again.events) == (digest, events) => return,
            _ => format!("{:016x} after {}", again.digest, show_count(again.events)),
        };
        swept.troubles.push(Trouble::NotDeterministic(format!(
            "{}, seed {} is not deterministic: digest {digest:016x} after {} events, then {second}",
            terminal(&self.scenarios[job.scenario].name),
            job.seed,
            show_count(events),
        )));
    }
}

impl Swept {
    /// Takes over the folder and the troubles of a trial, or the reason why it could not be run.
    fn take(&mut self, job: &Job, result: io::Result<Finished>) -> Option<Finished> {
        let mut finished = result.map_err(|error| self.error = Some(error)).ok()?;
        if finished.difference().is_some() {
            self.unrepeatable.insert((job.scenario, job.seed));
        }
        self.troubles.append(&mut finished.troubles);
        if let Some(folder) = &finished.folder {
            self.folders.insert((job.scenario, job.seed), folder.clone());
        }
        Some(finished)
    }
}

/// A trial in which Trial itself panicked leaves nothing to write.
fn can_have_files(signature: &Signature) -> bool {
    signature.word() != Word::Error
}
