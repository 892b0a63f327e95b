//! `trial hunt`: runs a [`Hunt`] within its budget, saves its corpus, and reports.

mod earlier;
mod findings;
mod observe;
mod unrepeatable;

use core::ops::ControlFlow;
use core::time::Duration;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use reports::escape::terminal;
use reports::numbers::{counted, thousands};
use reports::run::{RunSummary, ScenarioSummary};
use serde::Serialize;

use super::args::hunt::HuntArgs;
use super::exit::Exit;
use super::line::TrialLine;
use super::live::RealTime;
use super::plan::{PlanError, load_all, needs_exec, selected, threads, variable_seed};
use super::progress::{Progress, Reporting};
use super::publish::{Publish, PublishError};
use super::shard::Shard;
use super::virtual_time::{self, Rerun, VirtualTime};
use super::voice::Voice;
use super::wall::{self, Stopwatch};
use super::watchdog::Watchdog;
use super::{Host, identity, programs, summary};
use crate::hunt::corpus::{CorpusError, FILE, Hunted};
use crate::hunt::derived::{Search, Table};
use crate::hunt::{Corpus, Hunt, Options, Ran};
use crate::load::files::{self, Loaded};
use crate::runner::Wanted;
use crate::scenario::{Scenario, Time};
use crate::sweep::executor::Executor;
use crate::sweep::failures::Failures;
use crate::sweep::keep::{KeepError, Store};
use crate::verdict::Word;
use findings::Findings;
use observe::{Observed, observe};
use unrepeatable::Unrepeatable;

/// How much work an interrupted hunt loses at most, besides its last round.
const SAVE_EVERY: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Plan(#[from] PlanError),
    #[error("{0}\n  hint: give a folder that `trial hunt` or `trial merge` of this version has written")]
    Load(CorpusError),
    #[error(transparent)]
    Save(#[from] CorpusError),
    #[error("failed to {0}")]
    Keep(#[from] KeepError),
    #[error(transparent)]
    Publish(#[from] PublishError),
}

/// The line of `--json`.
#[derive(Serialize)]
struct Line {
    #[serde(flatten)]
    trial: TrialLine,
    /// If true, the seed does not give this trial with the scenario's own file.
    mutated: bool,
    /// The names of its derived faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    derived: Option<Vec<String>>,
}

/// Hunts as the command line asks.
pub fn hunt(args: &HuntArgs, host: &Host) -> Exit {
    let mut voice = Voice::new(args.json, args.quiet);
    let exit = run(args, host, &mut voice).unwrap_or_else(|error| error.report(&mut voice));
    voice.end(exit)
}

/// The part of `trial merge` for hunts: merges the corpora in `folders`, if there are any, and reports their coverage.
pub fn merge(folders: &[PathBuf], out: Option<&Path>, voice: &mut Voice) -> Exit {
    let mut merged = || {
        let mut whole: Option<Corpus> = None;
        for folder in folders.iter().filter(|folder| folder.join(FILE).exists()) {
            whole
                .get_or_insert_default()
                .merge(Corpus::load(folder).map_err(Error::Load)?);
        }
        if let Some(whole) = whole {
            report_coverage(&whole, voice);
            out.map(|out| whole.save(out)).transpose()?;
        }
        Ok(Exit::AsExpected)
    };
    merged().unwrap_or_else(|error: Error| error.report(voice))
}

fn run(args: &HuntArgs, host: &Host, voice: &mut Voice) -> Result<Exit, Error> {
    let seed = match args.seed {
        Some(seed) => Some(seed),
        None => variable_seed(host.seed_variable.as_deref())?,
    };
    let scenarios = if args.exec {
        load_programs(args, host)?
    } else {
        load(args, voice)?
    };
    let is_real_time = args.exec && scenarios.iter().any(|loaded| loaded.scenario.time == Some(Time::Real));
    let options = Options {
        seed: seed.map_or(0, |seed| seed.0),
        shard: args.shard.map_or(0, |shard| shard.unending(0).start),
        // A trial in real time mostly waits.
        threads: threads(args.jobs) * if is_real_time && args.jobs.is_none() { 4 } else { 1 },
        is_guided: args.guided,
    };
    let programs = (args.exec && !is_real_time).then(VirtualTime::new).transpose()?;
    let mut corpus = open(args, &scenarios, voice)?;
    let store = args
        .out
        .as_deref()
        .map_or(Store::by_time(wall::now), Store::at)
        .indexed()
        .with_plots(!args.no_plots);
    store.prepare().map_err(PlanError::from)?;
    let folder = store.folder()?;
    voice.remark(format!(
        "trial {}: hunting in {}, seed {}{}",
        identity::build(),
        counted(scenarios.len() as u64, "scenario"),
        options.seed,
        args.shard.map_or(String::new(), |shard| format!(", shard {shard}")),
    ));
    voice.flush();

    let unrepeatable = Unrepeatable::new(&store);
    let mut findings = Findings::new(&scenarios, &store, &folder, &unrepeatable);
    let checking = programs.as_ref().map(|programs| programs.rerunning(Rerun::Failures));
    let reporting = programs.as_ref().map(|programs| Reporting::new(programs, voice));
    let real_time = RealTime::quiet(&store);
    let (searcher, executor): (&dyn Executor, &dyn Executor) = match checking.as_ref().zip(reporting.as_ref()) {
        Some((checking, reporting)) => (checking, reporting),
        None if is_real_time => (&real_time, &real_time),
        None => (&host.simulator, &host.simulator),
    };
    findings.recheck_earlier(&mut corpus, executor)?;
    let (started, mut fails_as_it_is) = (Stopwatch::start(), true);
    let searches: Vec<Option<Search>> = Vec::from_iter(scenarios.iter().map(|loaded| {
        let observed = args
            .exec
            .then(|| observe(&loaded.scenario, executor, args, options.seed, voice));
        fails_as_it_is &= matches!(observed, Some(Observed::Failure));
        match observed? {
            Observed::Search(search) => Some(*search),
            Observed::Nothing | Observed::Failure => None,
        }
    }));
    let mut hunt = Hunt::new(scenarios.iter().map(|of| &of.scenario).collect(), corpus, options);
    let (shard, shards) = args.shard.unwrap_or(Shard::WHOLE).numbers();
    hunt.derive(&searches, (u64::from(shard) - 1, u64::from(shards)));
    let budget = Budget {
        started,
        ends_at_failure: args.fail_fast || fails_as_it_is,
    };
    let tables = search(args, budget, searcher, &mut hunt, &mut findings, voice)?;
    let mut corpus = hunt.corpus;
    let shrink_for = (!args.no_shrink).then_some(args.shrink_for);
    let folders = findings.keep(&mut corpus, executor, options.threads, shrink_for, voice)?;
    corpus.save(&folder)?;

    let whole = findings.summary(&corpus, args.shard);
    let failures = Failures::of(&whole.scenarios);
    // The coverage of a search that was cut short says nothing.
    if !args.fail_fast || failures.first().is_none() {
        report_scenarios(&whole, &corpus, voice);
        // It is that of the cluster, which says little about a program.
        if !args.exec {
            report_coverage(&corpus, voice);
        }
    }
    for (loaded, search) in scenarios.iter().zip(&searches).filter(|_| failures.first().is_none()) {
        if let (Some(search), Some(table)) = (search, tables.get(&loaded.scenario.name)) {
            voice.say(format!("\n{}\n{}", terminal(&loaded.scenario.name), table.text(search)));
        }
    }
    report_warnings(&whole, voice);
    for difference in &whole.not_deterministic {
        voice.report(format!("error: {difference}"));
    }
    let text = failures.text(|name, seed| folders.get(&(name.to_owned(), seed)).cloned());
    if !text.is_empty() {
        voice.say(format!("\n{text}"));
    }
    let publish = Publish::new(&args.publish, Some(&folder), None, host);
    let replay = failures.first().map(|(_, first)| terminal(&first.replay));
    let ending: Vec<String> = publish.index_line().into_iter().chain(replay).collect();
    voice.say(format!("\n{}", ending.join("\n")));
    publish.write(&whole, voice)?;
    Ok(summary::exit(&whole))
}

/// The selected scenarios, by name.
fn load(args: &HuntArgs, voice: &mut Voice) -> Result<Vec<Loaded>, PlanError> {
    let all = load_all(&args.paths, &args.overrides)?;
    let mut all = selected(all, &args.filters)?;
    let skipped: Vec<Loaded> = all.extract_if(.., |loaded| needs_exec(&loaded.scenario)).collect();
    for Loaded { scenario, .. } in skipped {
        let error = PlanError::NeedsExec(scenario.name);
        if all.is_empty() {
            return Err(error);
        }
        voice.remark(format!("skipped: {error}"));
    }
    all.sort_by(|one, other| one.scenario.name.cmp(&other.scenario.name));
    Ok(all)
}

/// The same for `--exec`. If one file asks for real time, all get it.
fn load_programs(args: &HuntArgs, host: &Host) -> Result<Vec<Loaded>, PlanError> {
    let found = files::find(&args.paths)?;
    let asks_for_real_time = found
        .iter()
        .any(|found| programs::time_of(&found.path) == Some(Time::Real));
    let time = match args.real_time || asks_for_real_time || !virtual_time::IS_SUPPORTED {
        true => Time::Real,
        false => Time::Virtual,
    };
    let all = found.iter().map(|found| {
        Ok(args
            .overrides
            .apply(programs::load_in(time, &found.path, &host.command)?)?)
    });
    let mut all = selected(all.collect::<Result<_, PlanError>>()?, &args.filters)?;
    all.sort_by(|one, other| one.scenario.name.cmp(&other.scenario.name));
    Ok(all)
}

/// The corpus of `--out`, or else the cases of `--corpus`, or else an empty one.
fn open(args: &HuntArgs, scenarios: &[Loaded], voice: &mut Voice) -> Result<Corpus, Error> {
    let resumed = args.out.as_deref().filter(|out| out.join(FILE).exists());
    let stored = resumed.or(args.corpus.as_deref()).map(Corpus::load);
    let mut corpus = stored.transpose().map_err(Error::Load)?.unwrap_or_default();
    if resumed.is_none() {
        corpus.scenarios.values_mut().for_each(Hunted::forget_results);
    }
    let (stored_cases, stored_trials) = (corpus.cases(), corpus.trials());
    for loaded in scenarios {
        let source = identity::source(&loaded.sources);
        corpus.rebase(&loaded.scenario.name, source, identity::scenario_key(loaded));
    }
    if stored_cases > 0 {
        let (cases, trials) = (
            counted(corpus.cases(), "case"),
            counted(corpus.trials(), "finished trial"),
        );
        voice.remark(format!("starting from {cases} and {trials}"));
    }
    if (corpus.cases(), corpus.trials()) != (stored_cases, stored_trials) {
        voice
            .remark("note: cases of changed scenarios are dropped, and so are counts of another build or other quirks");
    }
    Ok(corpus)
}

/// What ends a search, besides the arguments.
struct Budget {
    started: Stopwatch,
    ends_at_failure: bool,
}

/// Runs rounds until the budget is spent. Findings are written as they come, so that they can be read during a long hunt.
/// Returns what was tried of each scenario's derived faults.
fn search(
    args: &HuntArgs,
    Budget {
        started,
        ends_at_failure,
    }: Budget,
    executor: &dyn Executor,
    hunt: &mut Hunt<'_>,
    findings: &mut Findings<'_>,
    voice: &mut Voice,
) -> Result<BTreeMap<String, Table>, Error> {
    let progress = Mutex::new(Progress::new(args.trials, voice.terminal, voice.is_quiet()));
    let (watchdog, unrepeatable) = (Watchdog::new(None), findings.unrepeatable);
    let trial = |scenario: &Scenario, seed, wanted: Wanted<'_>| {
        let (watched, stopwatch) = (watchdog.watch(scenario, seed, false), Stopwatch::start());
        let gauge = Some(&*watched.gauge);
        // A trial of real programs may turn out not to repeat, so what its files need is collected the first time.
        let (record, timeline) = (executor.runs_programs(), executor.runs_programs());
        let mut finished = executor.finished(
            scenario,
            seed,
            Wanted {
                gauge,
                record,
                timeline,
                ..wanted
            },
        );
        unrepeatable.keep(scenario, &finished, executor.is_deterministic());
        (finished.outcome.record, finished.outcome.timeline) = (None, None);
        (finished.outcome, stopwatch.elapsed())
    };
    let (mut tables, mut saved, mut trials) = (BTreeMap::<String, Table>::new(), Stopwatch::start(), 0);
    let searched = watchdog.patrolled(&progress, || {
        loop {
            let round = hunt.round(&trial, |ran: &Ran| {
                let mut progress = progress.lock().expect("progress does not panic");
                progress.trial(&ran.scenario.name, &ran.outcome, ran.wall);
                if args.json {
                    let trial = TrialLine::of(&ran.scenario, &ran.outcome, ran.wall);
                    let mutated = ran.is_mutated;
                    let derived = ran.derived.as_ref().map(|derived| derived.names.clone());
                    voice.json(&Line {
                        trial,
                        mutated,
                        derived,
                    });
                }
                if let Some(derived) = &ran.derived {
                    tables
                        .entry(ran.scenario.name.clone())
                        .or_default()
                        .add(derived, &ran.outcome);
                }
                trials += 1;
                let is_spent = args.trials == Some(trials) || args.time.is_some_and(|time| started.elapsed() >= time);
                // Under derived faults, a bug that makes one trial inconclusive often gives a later one a violation.
                let is_open = ran.derived.is_some() && ran.outcome.judgement.word == Word::Inconclusive;
                match is_spent || ends_at_failure && ran.signature().is_some() && !is_open {
                    true => ControlFlow::Break(()),
                    false => ControlFlow::Continue(()),
                }
            });
            let has_new = findings.write_new(&hunt.corpus, voice)?;
            if round.is_break() || has_new || saved.elapsed() >= SAVE_EVERY {
                hunt.corpus.save(findings.folder)?;
                saved = Stopwatch::start();
            }
            if round.is_break() {
                return Ok(());
            }
        }
    });
    progress.into_inner().expect("progress does not panic").end();
    searched.map(|()| tables)
}

/// A line for each scenario. What the contract allowed is left to `summary.md`: a hunt provokes nearly all of it.
fn report_scenarios(whole: &RunSummary, corpus: &Corpus, voice: &mut Voice) {
    let names = whole.scenarios.iter().map(|of| terminal(&of.row.scenario));
    let width = names
        .map(|name| name.chars().count())
        .fold("scenario".len(), usize::max);
    voice.say(format!("{:<width$}  verdict          trials   cases", "scenario"));
    for ScenarioSummary { row, .. } in &whole.scenarios {
        let (name, verdict, trials) = (terminal(&row.scenario), row.verdict.to_string(), thousands(row.trials));
        let cases = thousands(corpus.scenarios[&row.scenario].cases.len() as u64);
        voice.say(format!("{name:<width$}  {verdict:<12} {trials:>10} {cases:>7}"));
    }
}

/// Earlier findings, and what a scenario forbids in vain. Random trials often have idle faults, so those are left out.
fn report_warnings(whole: &RunSummary, voice: &mut Voice) {
    for ScenarioSummary { row, .. } in &whole.scenarios {
        for warning in row.important_notes.iter().chain(row.coverage.unenforced.keys()) {
            voice.say(terminal(&format!("warning: {}: {warning}", row.scenario)));
        }
    }
}

fn report_coverage(corpus: &Corpus, voice: &mut Voice) {
    let cases = counted(corpus.cases(), "case");
    voice.say(format!("\n{}\nthe corpus has {cases}", corpus.coverage));
    let never = corpus.coverage.never_reached();
    if !never.is_empty() {
        voice.remark(format!("never reached:\n  {}", never.join("\n  ")));
    }
}

impl Error {
    fn report(self, voice: &mut Voice) -> Exit {
        let (text, exit) = match &self {
            Error::Plan(error) => (error.render(voice.terminal), error.exit()),
            Error::Load(_) => (format!("error: {self}"), Exit::Usage),
            Error::Save(_) | Error::Keep(_) | Error::Publish(_) => (format!("error: {self}"), Exit::Internal),
        };
        voice.report(text);
        exit
    }
}
