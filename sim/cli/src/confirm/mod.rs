//! `trial confirm`: runs a scenario or a finding on real Apache Kafka, and counts the seeds that show its failure.

mod overlay;
mod target;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use reports::curves::Curves;
use reports::escape::{shell_word, terminal};
use reports::html::timeline::{Command, Purpose};
use reports::numbers::counted;
use reports::requirements::{Kind, Listing, Requirement, Requirements};
use sim_programs::executors::kafka::unjudged::{NEEDS_MODEL, unjudged};
use sim_programs::executors::kafka::{OnKafka, case_on_kafka, drawing_seed, obstacles};
use sim_programs::executors::virtual_time::VirtualTime;
use sim_programs::kafka::Installation;
use sim_runner::load::files::Loaded;
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::engine::{Engine, Execute, Job};
use sim_runner::sweep::executor::{Finished, RunError};
use sim_runner::sweep::keep::{Store, report_line};
use sim_runner::sweep::{describe, identity};
use sim_runner::trial::Wanted;
use sim_scenario::scenario::Scenario;

use crate::args::SCENARIO_FILE;
use crate::args::diagnose::ConfirmArgs;
use crate::conclusion::{Conclusion, print_not_checked};
use crate::exit::Exit;
use crate::plan::{self, PlanError, load_simulated, needs_exec, threads};
use crate::printer::Printer;
use crate::progress::Progress;
use crate::trial::plain_engine;
use crate::trial_line::TrialLine;
use crate::watchdog::Watchdog;
use crate::{Host, bands, signals, wall_clock};
use target::Target;

/// The limit on seeds. Each takes tens of CPU seconds, and its files stay on disk.
const MAX_SEEDS: usize = 1_000;
/// The default limit on concurrent trials, since each needs almost a gigabyte.
const MAX_DEFAULT_JOBS: usize = 4;

pub fn confirm(args: &ConfirmArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let exit = Confirmation::prepare(args, host, &mut printer).and_then(|confirmation| confirmation.run(&mut printer));
    let exit = exit.unwrap_or_else(|error| {
        printer.report(error.render(printer.terminal));
        error.exit()
    });
    printer.end(exit)
}

struct Confirmation<'a> {
    args: &'a ConfirmArgs,
    host: &'a Host,
    loaded: Loaded,
    seeds: Vec<u64>,
    target: Target,
    /// The checks, bounds and measures that cannot be judged on real Kafka.
    unjudged: Requirements,
    /// One line of output for each entry of `unjudged`.
    not_checked: Vec<String>,
    executor: OnKafka,
    store: Store,
    /// Set only by a signal, unlike the executor's flag, which `--fail-fast` sets too.
    interrupted: Arc<AtomicBool>,
}

/// The line that `--json` prints for each trial.
#[derive(serde::Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    trial: TrialLine,
    kafka: &'a str,
    confirmed: bool,
}

#[derive(Default)]
struct Results {
    tried: u64,
    confirmed: u64,
    failed_differently: u64,
    /// The trials without a verdict, or in which no fault took effect or no record was consumed.
    undecided: u64,
    /// The trial to show, with its rank. The first confirming trial is preferred, then the first failing one, then the
    /// first of all.
    example: Option<((bool, bool), Finished)>,
    exit: Option<Exit>,
    /// The trials' curves. Empty if plots are off.
    curves: Vec<Curves>,
}

fn refusal(text: impl ToString) -> PlanError {
    PlanError::Host(io::Error::other(text.to_string()))
}

impl<'a> Confirmation<'a> {
    /// Rejects a scenario that cannot run on real Kafka before locating Kafka, since that may need a download.
    fn prepare(args: &'a ConfirmArgs, host: &'a Host, printer: &mut Printer) -> Result<Confirmation<'a>, PlanError> {
        let loaded = load(args, host)?;
        let seeds = seeds(args)?;
        let cases = seeds.iter().map(|seed| case_on_kafka(&loaded.scenario, *seed));
        let obstacles: BTreeSet<String> = cases
            .flat_map(|case| obstacles::obstacles(&case, &loaded.spans))
            .collect();
        if !obstacles.is_empty() {
            let list: String = obstacles
                .iter()
                .map(|obstacle| format!("\n  - {}", terminal(obstacle)))
                .collect();
            return Err(refusal(format!(
                "{} cannot run on real Kafka:{list}\n  hint: remove these from a copy of the file, or from the weights \
                 of its `[nemesis]`; `trial shrink` removes what a failure does not need",
                terminal(&loaded.scenario.name)
            )));
        }
        let target = Target::of(&loaded.scenario);
        let unjudged = unjudged_in(&loaded.scenario, &seeds, &target);
        let reasons = unjudged.iter();
        let mut not_checked = Vec::from_iter(reasons.map(|one| format!("not checked on Kafka: {}", one.reason)));
        not_checked.sort();
        for line in &not_checked {
            printer.report(terminal(&format!("warning: {line}")));
        }
        let cache = sim_programs::databases::cache_folder("kafka")
            .map_err(|error| refusal(sim_programs::kafka::Error::Cache(error)))?;
        let mut announce = |text: String| {
            printer.info(text);
            printer.flush();
        };
        let fetching = |version: &str| announce(format!("fetching Kafka {version} with Maven"));
        let kafka = Installation::find(args.kafka.as_deref(), &cache, fetching).map_err(refusal)?;
        if let Some(obstacle) = obstacles::wrong_release(&loaded.scenario, &kafka) {
            return Err(refusal(obstacle));
        }
        let mut versions = seeds
            .iter()
            .map(|seed| case_on_kafka(&loaded.scenario, *seed).cluster.config.version);
        if let Some(version) = versions.find(|version| !kafka.version().starts_with(&format!("{version}."))) {
            announce(format!(
                "warning: the scenario follows Kafka {version}, but the jars are those of {}, which can behave differently\n  \
                 hint: pass `--kafka {}`, or change `version` in `[cluster]`",
                terminal(kafka.version()),
                version.release()
            ));
        }
        let store = args
            .out
            .as_deref()
            .map_or_else(|| Store::by_time(wall_clock::now), Store::at);
        store.prepare()?;
        host.destinations.claim_chosen()?;
        let mut time = VirtualTime::new()?;
        time.interrupted = signals::interruption();
        let executor = OnKafka { kafka, time };
        let preparing = || {
            announce(format!(
                "preparing Kafka {} for its first use",
                executor.kafka.version()
            ))
        };
        executor.warm_up(preparing).map_err(PlanError::Host)?;
        Ok(Confirmation {
            args,
            host,
            loaded,
            seeds,
            target,
            unjudged,
            not_checked,
            executor,
            store: store.with_plots(!args.no_plots),
            interrupted: signals::set_by_signals(Arc::default()),
        })
    }

    fn run(&self, printer: &mut Printer) -> Result<Exit, PlanError> {
        let scenario = &self.loaded.scenario;
        printer.info(format!(
            "trial {}: {} on Kafka {}, looking for {}",
            identity::build(),
            terminal(&scenario.name),
            self.executor.kafka.version(),
            self.target.title()
        ));
        printer.flush();
        let watchdog = Watchdog::new(self.args.wall_limit);
        let around = |job: &Job, execute: Execute<'_>| {
            let watched = watchdog.watch(scenario, job.seed, false);
            let mut finished = execute(Wanted {
                gauge: Some(&watched.gauge),
                ..Wanted::files()
            })?;
            self.label(&mut finished);
            Ok(finished)
        };
        let engine = Engine {
            scenarios: vec![scenario],
            around: &around,
            evidence: describe::evidence,
            keeps_all: true,
            is_last: &|_, outcome| {
                self.executor.time.interrupted.load(Ordering::Relaxed)
                    || self.args.fail_fast && self.target.shown_by(outcome).is_some()
            },
            ..plain_engine(&self.executor, &self.store, self.threads())
        };
        let progress = Mutex::new(Progress::new(
            Some(self.seeds.len() as u64),
            printer.terminal,
            printer.is_quiet(),
        ));
        let jobs = self.seeds.iter().map(|&seed| Job {
            seed,
            keep: true,
            returns_record: !self.args.no_plots,
            ..Job::default()
        });
        let mut results = Results::default();
        let mut swept = watchdog.monitored(&progress, || {
            engine.sweep(vec![Counters::default()], jobs, |_, finished, _| {
                let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
                progress.trial(&scenario.name, &finished.outcome, finished.wall);
                progress.suspend(|| self.count(finished, &mut results, printer));
            })
        });
        progress.into_inner().unwrap_or_else(PoisonError::into_inner).end();
        if let Some(error) = swept.error {
            return Err(PlanError::Host(error));
        }
        if let Err(error) = self.write_pages(&swept, &results, printer) {
            swept.errors.push(RunError::Internal(format!("failed to {error}")));
        }
        let mut exit = self.conclude(&results, &swept.scenario_counters[0], printer);
        for error in swept.errors {
            printer.report(format!("error: {error}\n"));
            exit = exit.or_worse(Exit::Internal);
        }
        Ok(exit)
    }

    /// Adds to a trial's report the Kafka version, the unchecked requirements, and the command that repeats the trial
    /// on Kafka.
    fn label(&self, finished: &mut Finished) {
        let version = self.executor.kafka.version();
        let outcome = &mut finished.outcome;
        outcome.untested.extend_from_slice(&self.not_checked);
        outcome.details.requirements.merge(self.unjudged.clone());
        if !self.args.exec {
            // Without real programs, there is no program output to report as checked.
            outcome.details.checked = None;
        }
        if let Some(record) = &mut outcome.record {
            record.untested.extend_from_slice(&self.not_checked);
            record.details.requirements.clone_from(&outcome.details.requirements);
            record.details.checked.clone_from(&outcome.details.checked);
        }
        let Some(timeline) = &mut outcome.timeline else { return };
        let exec = plan::exec_flag(&self.loaded.scenario);
        timeline.commands = vec![Command {
            purpose: Purpose::Replay,
            label: format!("Repeat it on Kafka {version}, from this folder"),
            command: format!(
                "trial confirm {SCENARIO_FILE}{exec} --kafka {version} --seed {}",
                outcome.seed
            ),
        }];
        timeline.omissions.push(format!(
            "This trial ran on Apache Kafka {version}. The brokers' events are derived from their files and responses, \
             and the messages between them are not shown. Their own logs are the files kafka.*.log."
        ));
    }

    fn count(&self, mut finished: Finished, results: &mut Results, printer: &mut Printer) {
        if let Some(record) = finished.outcome.record.take()
            && results.curves.len() < bands::SEEDS
        {
            let mut curves = Curves::of(&record);
            curves.replay = self.repeat_command(record.seed);
            results.curves.push(curves);
        }
        let outcome = &finished.outcome;
        let shown = self.target.shown_by(outcome);
        let confirmed = shown.is_some();
        let scenario = &self.loaded.scenario;
        let trial = TrialLine::of(scenario, outcome, finished.wall);
        let is_idle = !outcome.plan.is_empty() && outcome.faults_fired() == 0;
        let case = case_on_kafka(scenario, outcome.seed);
        let has_readers = !case.consumers.is_empty() || !case.workers.is_empty();
        let failure = outcome
            .judgement
            .failure()
            .map(|signature| signature.readable())
            .unwrap_or_default();
        let (exit, text) = match (shown, Exit::of(outcome.judgement.word)) {
            (Some(shown), _) => (Exit::Violation, shown),
            (None, Exit::AsExpected) if is_idle => (Exit::Inconclusive, "inconclusive".to_owned()),
            (None, Exit::AsExpected) if has_readers && trial.records_consumed == 0 => (
                Exit::Inconclusive,
                "inconclusive, since no record was consumed".to_owned(),
            ),
            (None, Exit::AsExpected) => (Exit::AsExpected, "not seen".to_owned()),
            (None, Exit::Violation) => (Exit::Violation, format!("failed differently: {failure}")),
            (None, exit) => (exit, failure),
        };
        results.tried += 1;
        results.confirmed += u64::from(confirmed);
        results.failed_differently += u64::from(!confirmed && exit == Exit::Violation);
        results.undecided += u64::from(!matches!(exit, Exit::Violation | Exit::AsExpected));
        results.exit = Some(results.exit.map_or(exit, |worst| worst.or_worse(exit)));
        printer.info(format!(
            "  seed {}: {}; {} of {} faults took effect, digest {:016x}",
            outcome.seed,
            terminal(&text),
            outcome.faults_fired(),
            outcome.plan.len(),
            outcome.digest
        ));
        printer.json(&JsonLine {
            trial,
            kafka: self.executor.kafka.version(),
            confirmed,
        });
        printer.flush();
        let rank = (confirmed, exit != Exit::AsExpected);
        if results.example.as_ref().is_none_or(|(best, _)| rank > *best) {
            results.example = Some((rank, finished));
        }
    }

    fn conclude(&self, results: &Results, counters: &Counters, printer: &mut Printer) -> Exit {
        let (Some((_, example)), Some(exit)) = (&results.example, results.exit) else {
            return Exit::Inconclusive;
        };
        printer.info(format!(
            "\nseed {}: {}",
            example.outcome.seed,
            describe::describe(&example.outcome)
        ));
        if let Some(line) = example.folder.as_deref().and_then(report_line) {
            printer.say(line);
        }
        if let Some(line) = counters.details.checked_line() {
            printer.say(terminal(&line));
        }
        let requirements = Listing::of(counters.details.requirements.clone());
        print_not_checked(&requirements, printer);
        // If the target failure cannot be observed on Kafka, the result must not look like a pass.
        let hidden = if self.target.is_unobservable {
            Exit::Inconclusive
        } else {
            Exit::AsExpected
        };
        let conclusion = Conclusion::new(exit.or_worse(hidden), requirements).with_statement(self.conclusion(results));
        let concluded = conclusion.finish(self.args.strict, printer);
        if exit != Exit::AsExpected {
            printer.say(format!("  repeat: {}", self.repeat_command(example.outcome.seed)));
        }
        concluded
    }

    fn conclusion(&self, results: &Results) -> String {
        let version = self.executor.kafka.version();
        let mut text = match (results.confirmed, results.tried - results.undecided) {
            (_, 0) => format!("no verdict on Kafka {version}"),
            (0, decided) => format!(
                "not seen in {} on Kafka {version}, which refutes nothing",
                counted(decided, "seed")
            ),
            (count, _) => format!(
                "confirmed on Kafka {version} in {count} of {}",
                counted(results.tried, "seed")
            ),
        };
        for (count, how) in [
            (results.failed_differently, "failed differently"),
            (results.undecided, "inconclusive"),
        ] {
            text.extend((count > 0).then(|| format!("; {} {how}", counted(count, "seed"))));
        }
        text
    }

    fn threads(&self) -> usize {
        self.args
            .jobs
            .map_or_else(|| threads(None).min(MAX_DEFAULT_JOBS), usize::from)
    }

    fn repeat_command(&self, seed: u64) -> String {
        let quote = |path: &Path| shell_word(&path.to_string_lossy());
        let exec = if self.args.exec { " --exec" } else { "" };
        let mut command = format!("trial confirm {}{exec} --seed {seed}", quote(&self.args.file));
        let release = self.args.kafka.as_deref();
        command.extend(release.map(|kafka| format!(" --kafka {}", quote(kafka))));
        let overrides = self.args.overrides.arguments();
        let overrides = overrides.into_iter().map(sim_scenario::secrets::masked_assignment);
        command.extend(overrides.map(|argument| format!(" {}", shell_word(&argument))));
        command.extend((!self.host.command.is_empty()).then_some(" --"));
        let words = self.host.command.iter();
        command.extend(words.map(|argument| format!(" {}", quote(argument.as_ref()))));
        command
    }
}

fn unjudged_in(scenario: &Scenario, seeds: &[u64], target: &Target) -> Requirements {
    let mut all = Requirements::default();
    for check in &target.unchecked {
        let reason = format!("{}, which {NEEDS_MODEL}", check.name());
        all.set(Requirement::open(Kind::Expect, check.title()).unknown(reason));
    }
    for seed in seeds {
        for requirement in unjudged(&scenario.case(drawing_seed(scenario, *seed))) {
            all.set(requirement);
        }
    }
    all
}

fn load(args: &ConfirmArgs, host: &Host) -> Result<Loaded, PlanError> {
    let kept = args.file.join(SCENARIO_FILE);
    let file = if kept.is_file() { &kept } else { &args.file };
    if args.exec {
        return plan::load_to_exec(file, &host.command, &args.overrides);
    }
    let loaded = load_simulated(file, &args.overrides)?;
    if needs_exec(&loaded.scenario) {
        Err(PlanError::NeedsExec(loaded.scenario.name))
    } else {
        Ok(loaded)
    }
}

fn seeds(args: &ConfirmArgs) -> Result<Vec<u64>, PlanError> {
    let range = args.seeds.0.clone();
    match args.seed {
        Some(seed) => Ok(vec![seed.0]),
        None if range.is_empty() => Err(PlanError::NoSeeds(range.start)),
        None if range.end - range.start > MAX_SEEDS as u64 => Err(refusal(format!(
            "`confirm` tries at most {MAX_SEEDS} seeds\n  hint: search with `trial hunt`, and confirm what it finds"
        ))),
        None => Ok(range.collect()),
    }
}
