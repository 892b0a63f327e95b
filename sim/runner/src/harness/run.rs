//! Runs a user's trial with one seed or many, on the sweep engine.

use core::ops::Range;
use std::path::{Path, PathBuf};

use reports::atomic_file::Output;
use reports::escape::{relative_path, shell_word};
use reports::html::timeline::{self, Command};
use reports::requirements::Listing;
use sim_events::checks::Word;
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;
use sim_world::panics;
use tracing::dispatcher;

use super::builder::{Keep, Trial};
use super::diagnosing::{SHRINK, WHY, is_set};
use super::following::Following;
use super::results::{Run, Sweep};
use super::trace_file::traced;
use crate::sweep::counters::Counters;
use crate::sweep::describe::{digest_mismatch, listed_evidence};
use crate::sweep::engine::{Engine, Execute, Job};
use crate::sweep::keep::Store;
use crate::sweep::seed::{self, Seed};
use crate::sweep::summary::{Notes, summarize};
use crate::trial::{Outcome, UserCode, Wanted, on_fresh_thread, run_planned};

/// The environment variable that selects one seed to inspect.
const SEED_VARIABLE: &str = "TRIAL_SEED";

/// The environment variable with the digest that the inspected seed is expected to produce.
const DIGEST_VARIABLE: &str = "TRIAL_DIGEST";

/// The maximum number of trials per signature whose files a sweep keeps.
const KEPT: usize = 3;

/// Why trials are run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Judge all trials together.
    Sweep,
    /// Return the outcome of one trial.
    Single,
    /// Print and keep everything about the trial that `TRIAL_SEED` selects.
    Inspect,
}

impl Trial {
    /// Runs one trial with `seed`. If `TRIAL_SEED` is that seed, prints [`Run::story`] and keeps the trial's files.
    ///
    /// # Panics
    /// If the scenario is invalid, with the message that `trial lint` would print, or if Trial itself fails. A panic in
    /// your code does not propagate: it becomes a finding.
    #[must_use]
    pub fn run(&self, seed: u64) -> Run {
        let purpose = match requested_seed() == Some(seed) {
            true => Purpose::Inspect,
            false => Purpose::Single,
        };
        let (_, run) = self.execute(seed..seed.saturating_add(1), purpose);
        let run = run.expect("a single trial returns its outcome");
        assert_no_internal_error(&run.outcome);
        run
    }

    /// Runs one trial for each seed, on all cores. If `TRIAL_SEED` is set, runs only that seed and prints
    /// [`Run::story`].
    ///
    /// ```
    /// # let trial = sim::Trial::from_toml("duration = \"5s\"\ntopics = [{ name = \"orders\" }]");
    /// let sweep = trial.sweep(0..3);
    /// assert_eq!((sweep.trials(), sweep.failed()), (3, 0));
    /// sweep.assert_pass();
    /// ```
    ///
    /// # Panics
    /// If the scenario is invalid, or `seeds` is empty.
    #[must_use]
    pub fn sweep(&self, seeds: Range<u64>) -> Sweep {
        assert!(!seeds.is_empty(), "the range of seeds {seeds:?} is empty");
        match requested_seed() {
            Some(seed) => self.execute(seed..seed + 1, Purpose::Inspect).0,
            None => self.execute(seeds, Purpose::Sweep).0,
        }
    }

    /// Runs all the seeds for a sweep. For other purposes, runs only the first seed and also returns its [`Run`].
    fn execute(&self, seeds: Range<u64>, purpose: Purpose) -> (Sweep, Option<Run>) {
        let (scenario, notes) = self.read();
        let (first, out) = (seeds.start, self.out.clone().unwrap_or_else(default_folder));
        let (is_sweep, is_inspected) = (purpose == Purpose::Sweep, purpose == Purpose::Inspect);
        let following = Following::from_env();
        assert!(
            requested_seed().is_some() || following.is_none() && !is_set(SHRINK) && !is_set(WHY),
            "{SHRINK}, {WHY}, TRIAL_FOLLOW, TRIAL_SINCE and TRIAL_UNTIL need a seed\n  hint: set {SEED_VARIABLE} too"
        );
        // With `TRIAL_SHRINK`, `TRIAL_FOLLOW` applies to the shrunk trial instead, and is printed after shrinking.
        if let Some(following) = following.filter(|_| is_inspected && !is_set(SHRINK)) {
            following.print(self, &scenario, first);
        }
        let trace = (is_inspected && self.keep != Keep::Nothing).then(|| {
            out.join(relative_path(&scenario.name))
                .join(format!(".{first}.trace.part"))
        });
        let subscriber = dispatcher::get_default(Clone::clone);
        let around = |job: &Job, execute: Execute<'_>| {
            let options = Wanted {
                trace: trace.is_some(),
                ..job.options()
            };
            let mut finished = dispatcher::with_default(&subscriber, || match &trace {
                Some(trace) => traced(trace, || execute(options)),
                None => execute(options),
            })?;
            if let Some(timeline) = &mut finished.outcome.timeline {
                timeline.commands = self.commands(job.seed, finished.outcome.digest);
            }
            finished.outcome = finished.outcome.with_notes(&notes.all);
            Ok(finished)
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let engine = Engine {
            scenarios: vec![&scenario],
            executor: &|scenario: &Scenario, seed: u64, options: Wanted<'_>| self.run_seed(scenario, seed, options),
            around: &around,
            evidence: listed_evidence,
            threads: if is_sweep { cores } else { 1 },
            store: &Store::at(&out),
            per_signature: KEPT,
            at_most: if self.keep == Keep::Failures { usize::MAX } else { 0 },
            keeps_expected: false,
            keeps_all: false,
            is_last: &|_, _| false,
        };
        let jobs = [first].into_iter().chain(seeds.skip(1)).map(|seed| Job {
            seed,
            keep: self.keep == Keep::Everything || trace.is_some(),
            returns_record: is_inspected || (!is_sweep && self.keep == Keep::Everything),
            ..Job::default()
        });
        let mut single = None;
        let swept = engine.sweep(vec![Counters::default()], jobs, |_, finished, _| {
            single = (!is_sweep).then_some(finished);
        });
        let summary = summarize(&scenario, &notes, &swept.scenario_counters[0], is_sweep, |seed| {
            self.replay(seed, swept.scenario_counters[0].digest(seed))
        });
        let doubts = Listing::of(summary.row.requirements()).not_checked_text();
        let mut sweep = Sweep {
            summary,
            doubts: if self.is_strict { doubts } else { Vec::new() },
            folders: swept
                .folders
                .into_iter()
                .map(|((_, seed), folder)| (seed, folder))
                .collect(),
            errors: swept.errors.iter().map(ToString::to_string).collect(),
        };
        let mut run = single.map(|finished| Run {
            folder: finished.folder.or_else(|| sweep.folders.get(&first).cloned()),
            replay: self.replay(first, Some(finished.outcome.digest)),
            outcome: finished.outcome,
            errors: sweep.errors.clone(),
            doubts: sweep.doubts.clone(),
        });
        if let Some(run) = run.as_mut().filter(|_| is_inspected) {
            run.errors.extend(inspect(run, trace.as_deref()));
            let diagnosed = self.diagnose(&scenario, run);
            run.errors.extend(diagnosed.err().map(|error| error.to_string()));
            sweep.errors.clone_from(&run.errors);
        }
        (sweep, run)
    }

    pub(super) fn read(&self) -> (Scenario, Notes) {
        self.parse()
            .unwrap_or_else(|error| panic!("{}", reports::secrets::redact(&error.render(false))))
    }

    /// Runs one trial. A panic that cannot be attributed to a program's process becomes the trial's outcome.
    pub(super) fn run_seed(&self, scenario: &Scenario, seed: u64, options: Wanted<'_>) -> Outcome {
        let scenario = &*scenario.case(seed);
        let plan = nemesis::plan(scenario, seed);
        let own = UserCode {
            programs: &self.programs,
            checks: Some(&self.checks),
        };
        let ran = on_fresh_thread(|| panics::catch(|| run_planned(scenario, own, seed, plan.clone(), options)));
        ran.unwrap_or_else(|panic| Outcome::of_panic(scenario, seed, plan, &panic))
    }

    /// The replay and diagnosis commands that a trial's report lists.
    pub(super) fn commands(&self, seed: u64, digest: u64) -> Vec<Command> {
        let command = |purpose, label: &str, prefix: &str| Command {
            purpose,
            label: label.to_owned(),
            command: format!("{prefix}{}", self.replay(seed, Some(digest))),
        };
        vec![
            command(timeline::Purpose::Replay, "Replay it", ""),
            command(timeline::Purpose::Shrink, "Shrink it", &format!("{SHRINK}=1 ")),
            command(timeline::Purpose::Why, "Find what it needs", &format!("{WHY}=1 ")),
        ]
    }

    /// The command that replays a trial.
    fn replay(&self, seed: u64, digest: Option<u64>) -> String {
        let digest = digest
            .map(|digest| format!(" {DIGEST_VARIABLE}={digest:016x}"))
            .unwrap_or_default();
        let test = self.test.as_ref().map(|test| format!(" {}", shell_word(test)));
        format!("{SEED_VARIABLE}={seed}{digest} cargo test{}", test.unwrap_or_default())
    }
}

/// Panics if Trial itself panicked during the trial.
pub(super) fn assert_no_internal_error(Outcome { seed, judgement, .. }: &Outcome) {
    let signature = judgement.signature.as_deref().unwrap_or_default();
    assert!(
        judgement.word != Word::Error,
        "seed {seed}: {signature}: {}",
        judgement.evidence
    );
}

/// Prints a trial's [`Run::story`], and saves it and the trace with the trial's other files. Returns an error message,
/// if any.
fn inspect(run: &Run, trace: Option<&Path>) -> Option<String> {
    let narrative = run.story();
    println!("{narrative}");
    if let Some(text) = std::env::var(DIGEST_VARIABLE).ok().filter(|text| !text.is_empty()) {
        let expected = match seed::digest(&text) {
            Ok(expected) => expected,
            Err(error) => return Some(format!("{DIGEST_VARIABLE} is `{text}`, but {error}")),
        };
        let line = digest_mismatch(run, expected);
        println!("{}", line.as_deref().unwrap_or("reproduced: the same digest"));
    }
    let (folder, trace) = run.folder.as_ref().zip(trace)?;
    let kept = (Output::at(&folder.join("trace.txt")).replace_with(trace))
        .and_then(|()| Output::at(&folder.join("story.txt")).write(narrative.as_bytes()));
    kept.err()
        .map(|error| format!("failed to write to {}: {error}", folder.display()))
}

/// The seed in `TRIAL_SEED`, if set.
fn requested_seed() -> Option<u64> {
    let text = std::env::var(SEED_VARIABLE).ok().filter(|text| !text.is_empty())?;
    match text.parse() {
        Ok(Seed(seed)) => Some(seed),
        Err(error) => panic!("{SEED_VARIABLE} is `{text}`, but {error}\n  hint: unset it, or give a seed"),
    }
}

/// The default output folder: `trial` in the Cargo target folder that holds this test binary, or else `trial-runs`.
fn default_folder() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    // Cargo's path is TARGET/PROFILE/build/PACKAGE/HASH/out/PROGRAM.
    let build = program.ancestors().nth(4).filter(|folder| folder.ends_with("build"));
    let target = build.and_then(Path::parent).and_then(Path::parent);
    target.map_or_else(|| PathBuf::from("trial-runs"), |target| target.join("trial"))
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use sim_events::checks::Check;

    use super::*;

    const SCENARIO: &str = "duration = \"5s\"\ntopics = [{ name = \"orders\" }]";

    #[test]
    fn a_replay_names_the_test_that_it_runs_in() {
        let mut trial = Trial::from_toml(SCENARIO);
        trial.test = Some("billing::survives".to_owned());
        assert_eq!(
            trial.replay(7, Some(0xab)),
            "TRIAL_SEED=7 TRIAL_DIGEST=00000000000000ab cargo test billing::survives"
        );
        trial.test = None;
        assert_eq!(trial.replay(0, None), "TRIAL_SEED=0 cargo test");
    }

    #[test]
    fn a_panic_in_a_task_that_trial_does_not_know_is_a_finding() {
        let trial = Trial::from_toml(SCENARIO)
            .keep(Keep::Nothing)
            .program("stray", |env| async move {
                env.clock.sleep(Duration::from_secs(2)).await;
                drop(madsim::task::spawn(async { panic!("astray") }));
                env.stopping().await;
            });
        let run = trial.run(1);
        let finding = run.findings.worst().expect("one");
        assert_eq!(
            (finding.check, &*finding.evidence),
            (Check::Panic, "stray/1 panicked: astray")
        );
        // The program starts once the topics exist.
        assert!((2.0..4.0).contains(&finding.at.time.seconds()), "{:?}", finding.at);
        assert_eq!((trial.sweep(0..2).failed(), run.judgement.word), (2, Word::Violation));
    }

    #[test]
    fn a_name_cannot_lead_out_of_the_folder() {
        let scratch = std::env::temp_dir().join(format!("trial-harness-names-{}", std::process::id()));
        let out = scratch.join("a/out");
        let absolute = scratch.join("absolute");
        for name in ["../up", "..", &absolute.to_string_lossy()] {
            let trial = Trial::from_toml(SCENARIO).named(name).out(&out).keep(Keep::Everything);
            let folder = trial
                .run(0)
                .folder
                .expect("it is kept")
                .canonicalize()
                .expect("and exists");
            assert!(folder.starts_with(out.canonicalize().expect("exists")), "{folder:?}");
        }
        std::fs::remove_dir_all(scratch).expect("is removed");
    }

    #[test]
    fn files_go_below_the_target_folder() {
        assert!(default_folder().ends_with("trial"), "{:?}", default_folder());
    }
}
