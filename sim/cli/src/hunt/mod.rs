//! `trial hunt`: reruns the findings of earlier hunts (`earlier`), observes the programs (`observe`), and runs the
//! trials of a [`Hunt`] on the sweep engine (`search`). It then confirms, shrinks and reports the findings.

mod budget;
mod confirm;
mod earlier;
mod findings;
mod known;
mod observe;
mod regressions;
mod report;
mod search;
mod shrink;
mod unconfirmed;

use core::time::Duration;
use std::path::{Path, PathBuf};

use reports::escape::terminal;
use reports::numbers::counted;
use reports::run::RunSummary;
use sim_events::checks::Check;
use sim_hunt::corpus::{CorpusError, FILE, ScenarioState};
use sim_hunt::{Corpus, Hunt, Options};
use sim_programs::executors::virtual_time::{self, VirtualTime};
use sim_programs::programs;
use sim_runner::load::files::{self, Loaded};
use sim_runner::load::known::KnownError;
use sim_runner::sweep::failures::Failures;
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::{KeepError, Store};
use sim_runner::sweep::wall::Stopwatch;
use sim_scenario::scenario::Time;

use super::args::hunt::HuntArgs;
use super::backend::{Backend, Clients};
use super::conclusion::{Conclusion, print_not_checked};
use super::exit::Exit;
use super::folder::{check_files, mark_unfinished};
use super::lint::warn_of_limits;
use super::plan::{CI_FOLDER, NEEDS_EXEC, PlanError, load_all, needs_exec, not_run, selected, threads, variable_seed};
use super::printer::Printer;
use super::publish::{Publish, PublishError};
use super::run::report_error;
use super::shard::Shard;
use super::signals::interruption;
use super::{Host, wall_clock};
use budget::Budget;
use findings::Findings;
use observe::{FirstPass, Observed, observe};
use search::Search;

/// If the search has time for fewer than this many fault-free runs, the programs start cold instead of from a snapshot.
const FEW_RUNS: u32 = 5;
/// How long a trial continues after a violation. Most end sooner, but one that waits for a backlog or a new partition
/// may not.
const MAX_AFTER_VIOLATION: Duration = Duration::from_secs(150);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("{0}\n  hint: give a folder that `trial hunt` or `trial merge` of this version has written")]
    Load(CorpusError),
    #[error("there is no fault to try{0}\n  hint: a hunt without `--only-faults` and `--skip-faults` lists the kinds")]
    NoneSelected(String),
    #[error(transparent)]
    Known(#[from] KnownError),
    #[error(transparent)]
    Save(#[from] CorpusError),
    #[error("failed to {0}")]
    Keep(#[from] KeepError),
    #[error(transparent)]
    Publish(#[from] PublishError),
}

pub fn hunt(args: &HuntArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let exit = run(args, host, &mut printer).unwrap_or_else(|error| error.report(&mut printer));
    printer.end(exit)
}

/// The hunt-specific part of `trial merge`: merges the corpora in `folders`, if there are any, and prints what was
/// tried.
pub fn merge(folders: &[PathBuf], summary: &mut RunSummary, out: Option<&Path>, printer: &mut Printer) -> Exit {
    let mut merged = || {
        let mut corpus: Option<Corpus> = None;
        for folder in folders.iter().filter(|folder| folder.join(FILE).exists()) {
            corpus
                .get_or_insert_default()
                .merge(Corpus::load(folder).map_err(Error::Load)?);
        }
        if let Some(corpus) = corpus {
            if summary.scenarios.iter().all(|scenario| scenario.row.derived.is_none()) {
                report::coverage(&corpus, printer);
            }
            report::tried(summary, &corpus, printer);
            if let Some(out) = out {
                corpus.save(out)?;
                findings::write_merged(&corpus, summary, out)?;
            }
        }
        Ok(Exit::AsExpected)
    };
    merged().unwrap_or_else(|error: Error| error.report(printer))
}

/// Prints the ranked findings at the end of a hunt of real programs, or of a merge of such hunts. `known` is the value
/// of `--known`.
pub fn rank(known: Option<&Path>, summary: &RunSummary, printer: &mut Printer) {
    known::suggest(known, summary, printer);
    report::ranking(summary, printer);
}

fn run(args: &HuntArgs, host: &Host, printer: &mut Printer) -> Result<Exit, Error> {
    let launched = Stopwatch::start();
    let seed = match args.seed {
        Some(seed) => Some(seed),
        None => variable_seed(host.seed_variable.as_deref())?,
    };
    let (mut scenarios, skipped) = if args.exec {
        (load_programs(args, host)?, Vec::new())
    } else {
        load(args)?
    };
    // Forbid lost writes by default, except in Trial's self-tests, which lose records on purpose.
    for Loaded { scenario, .. } in scenarios.iter_mut().filter(|loaded| !loaded.scenario.self_test) {
        scenario.forbids_loss_by_default = scenario.forbid_unless_named(Check::LostWrite);
    }
    let known = known::load(args.known.as_deref(), if args.exec { &scenarios } else { &[] })?;
    let has_known = known.values().any(|accepted| !accepted.is_empty());
    if has_known {
        // Keep running after a violation, or a known finding would end its trial before a new one could show.
        for loaded in &mut scenarios {
            loaded.scenario.limits.after_violation = None;
        }
    }
    let is_real_time = args.exec && scenarios.iter().any(|loaded| loaded.scenario.time == Some(Time::Real));
    let options = Options {
        seed: seed.map_or(0, |seed| seed.0),
        shard: args.shard.map_or(0, |shard| shard.unending(0).start),
        is_guided: args.guided,
    };
    let out = args.out.as_deref().or(args.profile.map(|_| Path::new(CI_FOLDER)));
    let store = out
        .map_or(Store::by_time(wall_clock::now), Store::at)
        .indexed()
        .with_plots(!args.no_plots);
    let mut backend = Backend {
        clients: if is_real_time {
            Clients::RealTime(&store)
        } else if args.exec {
            Clients::VirtualTime(VirtualTime::new().map_err(PlanError::from)?)
        } else {
            Clients::Simulated(host.simulator)
        },
        allows_snapshots: !args.no_snapshots,
        known: &known,
        // A trial in real time mostly waits, so run more of them at once.
        threads: threads(args.jobs) * if is_real_time && args.jobs.is_none() { 4 } else { 1 },
        stop: interruption(),
    };
    let mut corpus = open_corpus(args, out, &scenarios, printer)?;
    store
        .prepare()
        .and_then(|()| host.destinations.claim_chosen())
        .map_err(PlanError::from)?;
    let folder = store.folder().map_err(PlanError::from)?;
    // A resumed hunt rewrites the files of its findings, so check now that they may be replaced.
    for (name, hunted) in &corpus.scenarios {
        let files = hunted.findings.keys().map(|key| findings::file(&folder, name, key));
        check_files(files).map_err(PlanError::from)?;
    }
    printer.info(format!(
        "trial {}: hunting in {}, seed {}{}",
        identity::build(),
        counted(scenarios.len() as u64, "scenario"),
        options.seed,
        args.shard.map_or(String::new(), |shard| format!(", shard {shard}")),
    ));
    for loaded in &scenarios {
        warn_of_limits(loaded, printer);
    }
    printer.flush();

    let regressions = match &args.regressions {
        Some(committed) => regressions::replay_all(committed, &backend, &store, printer)?,
        None => Vec::new(),
    };
    let mut findings = Findings::new(&scenarios, &known, &store, &folder);
    let has_regression = findings.recheck_earlier(&mut corpus, &backend, printer)?;
    let mut hunt = Hunt::new(
        scenarios.iter().map(|loaded| &loaded.scenario).collect(),
        corpus,
        options,
    );
    hunt.ends_trials_early = args.fail_fast && !has_known;
    hunt.after_violation = (!has_known).then_some(MAX_AFTER_VIOLATION);
    let mut exit = Exit::AsExpected;
    let budget = Budget::new(args, launched.elapsed());
    if !(has_regression && args.fail_fast) {
        let fails_without_faults = args.exec
            && derive(
                &mut hunt,
                &scenarios,
                &mut backend,
                args,
                options.seed,
                &budget,
                printer,
            )?;
        let search = Search {
            args,
            backend: &backend,
            budget: &budget,
            ends_at_failure: args.fail_fast || fails_without_faults,
        };
        if let Some(error) = search.run(&mut hunt, &mut findings, printer)? {
            exit = report_error(&error, printer);
        }
    }
    let is_unfinished = backend.is_stopped() || exit != Exit::AsExpected;
    let mut corpus = hunt.corpus;
    corpus.save(&folder)?;
    findings.shrink(&mut corpus, &backend, &budget, printer)?;

    let mut summary = findings.summary(&corpus, args.shard);
    summary.not_run.merge(not_run(&skipped, NEEDS_EXEC));
    if is_unfinished {
        mark_unfinished(&folder)?;
        exit = exit.or_worse(Exit::Inconclusive);
        for scenario in &mut summary.scenarios {
            scenario
                .row
                .important_notes
                .push("the hunt was interrupted before its budget was spent".to_owned());
        }
    }
    // Coverage is meaningless if `--fail-fast` cut the search short.
    if !args.fail_fast || Failures::of(&summary.scenarios).first().is_none() {
        report::scenarios(&summary, &corpus, printer);
        // Coverage measures the simulated cluster, which says little about a real program.
        if !args.exec {
            report::coverage(&corpus, printer);
        }
    }
    report::tried(&summary, &corpus, printer);
    report::checked(&summary, printer);
    report::warnings(&summary, printer);
    print_not_checked(&summary.requirements(), printer);
    for difference in &summary.not_deterministic {
        printer.report(format!("error: {difference}"));
    }
    for regression in regressions {
        exit = exit.or_worse(regression.exit);
        summary.scenarios.push(regression.summary);
    }
    let failures = Failures::of(&summary.scenarios);
    let text = failures
        .text_with(|scenario, failure| findings.kept(&scenario.row.scenario, scenario.key_of(failure), failure.seed));
    if !text.is_empty() {
        printer.say(format!("\n{text}"));
    }
    rank(args.known.as_deref(), &summary, printer);
    // An unfinished shard gets no summary, because `trial merge` treats a shard with a summary as finished.
    let has_summary = !is_unfinished || args.shard.is_none();
    let publish = Publish::new(&args.publish, has_summary.then_some(&*folder), args.profile, host);
    printer.say(format!("\n{}", publish.index_line().unwrap_or_default()));
    publish.write(&summary, printer)?;
    let mut conclusion = Conclusion::of_run(&summary);
    conclusion.worsen(exit);
    let exit = conclusion.finish(args.strict, printer);
    if let Some((_, first)) = failures.first() {
        printer.say(terminal(&first.replay));
    }
    Ok(exit)
}

/// Derives faults for the scenarios that have none. Returns whether every scenario already fails without faults.
fn derive(
    hunt: &mut Hunt<'_>,
    scenarios: &[Loaded],
    backend: &mut Backend<'_>,
    args: &HuntArgs,
    seed: u64,
    budget: &Budget,
    printer: &mut Printer,
) -> Result<bool, Error> {
    let (shard, shards) = args.shard.unwrap_or(Shard::UNSHARDED).numbers();
    let mut failed = 0;
    let mut unselected = 0;
    let mut unused_kinds = Vec::from_iter(&args.only_faults);
    let mut first_pass = FirstPass::default();
    for (index, Loaded { scenario, .. }) in scenarios.iter().enumerate() {
        let name = terminal(&scenario.name);
        let mut observed = observe(scenario, &*backend.warm(), args, seed, printer);
        if backend.is_warm() && matches!(observed, Observed::Failure(_)) {
            observed = observe(scenario, &*backend.cold(), args, seed, printer);
            if !matches!(observed, Observed::Failure(_)) {
                printer.info(format!(
                    "note: {name} failed when it was started from snapshots, so this hunt uses none"
                ));
                backend.allows_snapshots = false;
            }
        }
        match observed {
            _ if backend.is_stopped() => break,
            Observed::Nothing => {}
            Observed::Failure(headline) => {
                printer.info(format!("{name}: it fails without faults: {}", terminal(&headline)));
                failed += 1;
            }
            Observed::NoneSelected => {
                printer.report(format!("warning: {name} has no fault of the selected kinds"));
                unselected += 1;
            }
            Observed::Search {
                search,
                programs,
                unused,
                wall,
            } => {
                first_pass.add(&search, wall);
                unused_kinds.retain(|kinds| !search.kinds().any(|kind| kinds.contains(kind)));
                if let Clients::VirtualTime(executor) = &mut backend.clients
                    && !unused.is_empty()
                {
                    executor.unused.insert(scenario.name.clone(), unused);
                }
                hunt.derive(index, *search, programs, (u64::from(shard) - 1, u64::from(shards)))
            }
        }
        printer.flush();
    }
    if unselected == scenarios.len() {
        return Err(Error::NoneSelected(String::new()));
    }
    // Report `--only-faults` kinds that matched nothing, unless they might apply to a scenario that failed or was not
    // reached.
    if !unused_kinds.is_empty() && failed == 0 && !backend.is_stopped() {
        let kinds = Vec::from_iter(unused_kinds.into_iter().flatten().copied());
        return Err(Error::NoneSelected(format!(" among {}", kinds.join(", "))));
    }
    first_pass.announce(backend.threads as u32 * u32::from(shards), budget, printer);
    // A failure in a trial started from a snapshot must be confirmed from a cold start. If there is no time for both,
    // skip snapshots.
    if budget
        .for_search()
        .is_some_and(|time| time < first_pass.longest_run * FEW_RUNS)
    {
        backend.allows_snapshots = false;
    }
    Ok(failed == scenarios.len())
}

/// Returns the selected scenarios, sorted by name, and those that are skipped because they need `--exec`.
fn load(args: &HuntArgs) -> Result<(Vec<Loaded>, Vec<Loaded>), PlanError> {
    let all = load_all(&args.paths, &args.overrides)?;
    let mut all = selected(all, &args.filters)?;
    let skipped: Vec<Loaded> = all.extract_if(.., |loaded| needs_exec(&loaded.scenario)).collect();
    if let (Some(first), []) = (skipped.first(), &all[..]) {
        return Err(PlanError::NeedsExec(first.scenario.name.clone()));
    }
    all.sort_by(|one, other| one.scenario.name.cmp(&other.scenario.name));
    Ok((all, skipped))
}

/// Loads the selected scenarios for `--exec`. If any file asks for real time, all run in real time.
fn load_programs(args: &HuntArgs, host: &Host) -> Result<Vec<Loaded>, PlanError> {
    let found = files::find(&args.paths)?;
    let asks_for_real_time = found
        .iter()
        .any(|found| programs::time_of(&found.path, &args.overrides.assignments) == Some(Time::Real));
    let time = match args.real_time || asks_for_real_time || !virtual_time::IS_SUPPORTED {
        true => Time::Real,
        false => Time::Virtual,
    };
    let all = found.iter().map(|found| {
        let loaded = programs::load_in(time, &found.path, &host.command, &args.overrides.assignments)?;
        Ok(args.overrides.apply(loaded)?)
    });
    let mut all = selected(all.collect::<Result<_, PlanError>>()?, &args.filters)?;
    all.sort_by(|one, other| one.scenario.name.cmp(&other.scenario.name));
    Ok(all)
}

/// Loads the corpus from `--out`, or else from `--corpus`, or else starts an empty one.
fn open_corpus(
    args: &HuntArgs,
    out: Option<&Path>,
    scenarios: &[Loaded],
    printer: &mut Printer,
) -> Result<Corpus, Error> {
    // A profile's output folder may be left over from an unrelated hunt, so `--corpus` takes precedence over it.
    let resumed = out.filter(|out| out.join(FILE).exists() && (args.out.is_some() || args.corpus.is_none()));
    let stored = resumed.or(args.corpus.as_deref()).map(Corpus::load);
    let mut corpus = match stored.transpose() {
        // Ignore a damaged corpus in CI. It comes from a cache, so it would otherwise fail every later job too.
        Err(error @ CorpusError::Format(..)) if args.profile.is_some() && resumed.is_none() => {
            printer.report(terminal(&format!("warning: {error}; starting afresh")));
            Corpus::default()
        }
        stored => stored.map_err(Error::Load)?.unwrap_or_default(),
    };
    if resumed.is_none() {
        corpus.scenarios.values_mut().for_each(ScenarioState::retire_results);
    }
    let (stored_cases, stored_trials) = (corpus.cases(), corpus.trials());
    for loaded in scenarios {
        let source = identity::source(&loaded.sources);
        corpus.rebase(&loaded.scenario.name, source, identity::scenario_key(loaded));
        corpus
            .scenarios
            .entry(loaded.scenario.name.clone())
            .or_default()
            .is_self_test = loaded.scenario.self_test;
    }
    if stored_cases > 0 {
        let (cases, trials) = (
            counted(corpus.cases(), "case"),
            counted(corpus.trials(), "finished trial"),
        );
        printer.info(format!("starting from {cases} and {trials}"));
    }
    if (corpus.cases(), corpus.trials()) != (stored_cases, stored_trials) {
        printer
            .info("note: cases of changed scenarios are dropped, and so are counts of another build or other quirks");
    }
    Ok(corpus)
}

impl Error {
    fn report(self, printer: &mut Printer) -> Exit {
        let (text, exit) = match &self {
            Error::Plan(error) => (error.render(printer.terminal), error.exit()),
            Error::Load(_) | Error::Known(_) | Error::NoneSelected(_) => (format!("error: {self}"), Exit::Usage),
            Error::Save(_) | Error::Keep(_) | Error::Publish(_) => (format!("error: {self}"), Exit::Internal),
        };
        printer.report(text);
        exit
    }
}
