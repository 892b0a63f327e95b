//! `trial replay`: runs one trial again, and shows what happened in it.

use std::io::{self, BufWriter, Write};
use std::sync::{Mutex, OnceLock, PoisonError};

use reports::escape::terminal;
use reports::record::{self, RunRecord};
use reports::units::show_count;
use sim_events::checks::Word;
use sim_events::history::{At, SimTime};
use sim_programs::executors::virtual_time::{Rerun, VirtualTime};
use sim_runner::follow::{FollowError, Followed, Window, journey_lines, with_trace};
use sim_runner::load::files::Loaded;
use sim_runner::observers::journey::RecordSelector;
use sim_runner::sweep::describe::{describe, digest_mismatch};
use sim_runner::sweep::executor::{Executor, Finished};
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::{Store, report_line};
use sim_runner::sweep::summary::Notes;
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::records::RecordTable;
use sim_runner::trial::{Outcome, Wanted, follow};
use sim_scenario::scenario::{Failure, Scenario};
use sim_world::gauge::Gauge;
use sim_world::panics;
use sim_world::traced::Line;

use super::args::ReplayArgs;
use super::exit::Exit;
use super::nearby::Nearby;
use super::plan::{PlanError, threads};
use super::printer::Printer;
use super::progress::Progress;
use super::recording::{Recording, record_of, trial_to_exec, trial_to_simulate};
use super::trial_line::TrialLine;
use super::verdict::{RunKind, verdict_text};
use super::verify::SecondRun;
use super::watchdog::Watchdog;
use super::{Host, export, recorded};

pub fn replay(args: &ReplayArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let exit = open_and_run(args, host, &mut printer).unwrap_or_else(|error| {
        printer.report(error.render(printer.terminal));
        error.exit()
    });
    printer.end(exit)
}

fn open_and_run(args: &ReplayArgs, host: &Host, printer: &mut Printer) -> Result<Exit, PlanError> {
    let recording = if args.exec { None } else { Recording::at(&args.file)? };
    let (loaded, seed) = match &recording {
        None if args.exec => trial_to_exec(&args.file, args.seed, &args.overrides, host)?,
        Some(recording) => match recording.load(args.seed, &args.overrides) {
            Err(PlanError::Scenario(error)) if recording.has_foreign_verdict() => {
                printer.report(error.render(printer.terminal));
                return Ok(recording.show_stored(&[], printer));
            }
            loaded => loaded?,
        },
        None => trial_to_simulate(&args.file, args.seed, &args.overrides, host)?,
    };
    if let Some(out) = &args.out {
        let store = Store::at(out).with_plots(!args.no_plots);
        store.prepare()?;
        store.check(&loaded.scenario.name, |kept| kept == seed)?;
    }
    if let Some(file) = &args.records {
        export::check(&loaded.scenario.case(seed), file)?;
    }
    let recording = recording.as_ref();
    let programs = args.exec.then(VirtualTime::new).transpose()?;
    let programs = programs.map(|programs| programs.rerunning(if args.verify { Rerun::All } else { Rerun::None }));
    let executor: &dyn Executor = match (recording, &programs) {
        (Some(recording), _) => recording,
        (None, Some(programs)) => programs,
        (None, None) => &host.simulator,
    };
    let replay = Replay {
        args,
        executor,
        loaded,
        seed,
        recording,
        records: OnceLock::new(),
    };
    Ok(replay.run(printer))
}

/// The `--json` output.
#[derive(serde::Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    trial: &'a TrialLine,
    #[serde(skip_serializing_if = "Option::is_none")]
    nearby: Option<&'a Nearby>,
    /// The expected digest, from `--digest` or the kept trial. Only set if the replay's digest differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    stored_digest: Option<&'a str>,
}

struct Replay<'a> {
    args: &'a ReplayArgs,
    executor: &'a dyn Executor,
    loaded: Loaded,
    seed: u64,
    /// The recorded traffic of the real clients, if the trial had any.
    recording: Option<&'a Recording>,
    /// The table that `--records` writes.
    records: OnceLock<RecordTable>,
}

impl Replay<'_> {
    fn window(&self) -> Window {
        let ReplayArgs { since, until, .. } = *self.args;
        Window { since, until }
    }

    /// Runs `work` under the wall-time limit, and shows progress unless it is traced. Also returns whether the limit
    /// cut it off.
    fn watched<T>(
        &self,
        scenario: &Scenario,
        traced: bool,
        printer: &Printer,
        work: impl FnOnce(&Gauge) -> T,
    ) -> (T, bool) {
        let watchdog = Watchdog::new(self.args.wall_limit);
        let progress = Mutex::new(Progress::new(Some(1), printer.terminal, traced || printer.is_quiet()));
        let ran = {
            let watched = watchdog.watch(scenario, self.seed, false);
            let ran = watchdog.monitored(&progress, || work(&watched.gauge));
            (ran, watched.gauge.reason().is_some())
        };
        progress.into_inner().unwrap_or_else(PoisonError::into_inner).end();
        ran
    }

    fn run(&self, printer: &mut Printer) -> Exit {
        let name = terminal(&self.loaded.scenario.name);
        printer.info(format!("trial {}: {name}, seed {}", identity::build(), self.seed));
        // Events are printed as they happen, so first check in a separate run that they are the recorded ones.
        let prints_events = self.args.trace || self.args.follow.is_some() || self.window() != Window::default();
        if let Some(recording) = self.recording.filter(|_| prints_events) {
            let full_scenario = &self.loaded.scenario;
            let run = |gauge: &Gauge| {
                recording.outcome(
                    full_scenario,
                    self.seed,
                    Wanted {
                        gauge: Some(gauge),
                        ..Wanted::default()
                    },
                )
            };
            if let (outcome, false) = self.watched(full_scenario, false, printer, run)
                && recording.differs_from(&outcome)
            {
                return recording.show_stored(&full_scenario.quirks, printer);
            }
        }
        let scenario = self.window().case_up_to_end(&self.loaded.scenario, self.seed);
        let stopwatch = Stopwatch::start();
        let (mut finished, is_cut_off) = match self.run_and_print(&scenario, printer) {
            Ok(ran) => ran,
            Err(exit) => return exit,
        };
        let notes = Notes::of(&self.loaded.scenario, &self.loaded.spans);
        finished.outcome = finished.outcome.with_notes(&notes.all);
        let outcome = &finished.outcome;
        // A trial cut short by `--until` gets no verdict, totals or fault effects, because those describe a whole
        // trial.
        if let Some(until) = self.args.until
            && outcome.judgement.word != Word::Error
            && until.locate(last_event(outcome)).is_gt()
        {
            let files = if self.args.out.is_some() { " or files" } else { "" };
            printer.info(format!("ended at {until} without a verdict{files}"));
            return Exit::AsExpected;
        }
        match self.recording {
            Some(_) if is_cut_off => {
                printer.say("ended at the wall-time limit without a verdict");
                return Exit::Inconclusive;
            }
            Some(recording) if recording.differs_from(outcome) => {
                return recording.show_stored(&scenario.quirks, printer);
            }
            _ => {}
        }
        let line = TrialLine::of(&scenario, outcome, stopwatch.elapsed());
        let nearby = if is_cut_off {
            None
        } else {
            self.try_nearby(outcome, printer)
        };
        let stored = self.stored(printer);
        let requested = self.args.digest.map(|digest| format!("{digest:016x}"));
        let expected = requested.as_ref().or(stored.as_ref().map(|stored| &stored.digest));
        // A recording needs no expected digest here, because its digest was already compared.
        let is_same_trial = expected.map_or(self.recording.is_some(), |digest| *digest == line.digest);
        // Requirements are no part of the digest, so `--set` can make the same trial fail for another reason.
        let signature = &outcome.judgement.signature;
        let is_same_failure =
            signature.is_none() || stored.as_ref().is_none_or(|stored| stored.signature == *signature);
        let run_kind = match is_same_trial && is_same_failure {
            true => RunKind::Replay,
            false => RunKind::First,
        };
        let other = expected.filter(|digest| !is_cut_off && **digest != line.digest);
        printer.json(&JsonLine {
            trial: &line,
            nearby: nearby.as_ref(),
            stored_digest: other.map(String::as_str),
        });
        let exported = match self.args.records.as_ref().zip(self.records.get()) {
            Some((file, table)) => export::write(table, file, printer),
            None => Exit::AsExpected,
        };
        let mut exit = exported.or_worse(self.report(&scenario, &finished, nearby.as_ref(), run_kind, printer));
        if let Some(stored) = stored.as_ref().filter(|_| other.is_some() && requested.is_none()) {
            printer.report(recorded::another_trial(stored, outcome));
        }
        if self.args.verify {
            exit = exit.or_worse(self.verify(&line, &finished, printer));
        }
        exit
    }

    /// The record of the kept trial that is being replayed, if any. `None` for a recording, which does its own
    /// comparison.
    fn stored(&self, printer: &mut Printer) -> Option<RunRecord> {
        let file = record_of(&self.args.file).filter(|_| self.recording.is_none())?;
        let stored = record::load(&file).inspect_err(|error| {
            printer.report(format!(
                "warning: it is unknown whether this is the kept trial: failed to {error}"
            ));
        });
        stored.ok().filter(|stored| stored.seed == self.seed)
    }

    /// Tries more seeds if a finding's programs have produced a different trial from the recorded one.
    fn try_nearby(&self, outcome: &Outcome, printer: &mut Printer) -> Option<Nearby> {
        let scenario = &self.loaded.scenario;
        let failure = scenario.failure.as_ref().filter(|failure| failure.seed == self.seed)?;
        if !self.args.exec || !Nearby::is_needed(failure, outcome) {
            return None;
        }
        let count = self.args.nearby;
        printer.info(format!(
            "the digest is not the recorded one; nearby seeds to try: {count}"
        ));
        printer.flush();
        let executor = self.executor;
        let watchdog = Watchdog::new(self.args.wall_limit);
        let trial = |seed: &u64| {
            let watched = watchdog.watch(scenario, *seed, false);
            executor.outcome(
                scenario,
                *seed,
                Wanted {
                    gauge: Some(&watched.gauge),
                    ..Wanted::default()
                },
            )
        };
        let hidden = Mutex::new(Progress::new(None, false, true));
        Some(watchdog.monitored(&hidden, || Nearby::run(failure, count, threads(None), trial)))
    }

    /// Runs the trial, and prints the trace or the journey that the flags ask for. Also returns whether the wall-time
    /// limit cut it off.
    fn run_and_print(&self, scenario: &Scenario, printer: &mut Printer) -> Result<(Finished, bool), Exit> {
        let window = self.window();
        let run = |trace: bool, gauge: &Gauge| {
            let options = Wanted {
                record: true,
                timeline: self.args.out.is_some(),
                trace,
                records: self.args.records.as_ref().map(|_| &self.records),
                gauge: Some(gauge),
                ..Wanted::default()
            };
            self.executor.finished(scenario, self.seed, options)
        };
        let followed = Followed::find(scenario, &[], self.seed, self.args.follow.as_deref());
        let subject = match followed.map_err(|error| usage_error(printer, &error))? {
            Followed::Events(subject) => subject,
            Followed::Records(selector) => {
                self.print_journey(scenario, selector, window, printer)?;
                return Ok(self.watched(scenario, false, printer, |gauge| run(false, gauge)));
            }
        };
        let trace = self.args.trace || subject.is_some() || window != Window::default();
        printer.flush();
        let work = |gauge: &Gauge| match trace {
            true => with_trace(window, subject, trace_writer(self.args.json), || run(true, gauge)),
            false => run(false, gauge),
        };
        Ok(self.watched(scenario, trace, printer, work))
    }

    /// Prints what happened to the selected records (`--follow`). This needs a separate run of the same trial.
    fn print_journey(
        &self,
        scenario: &Scenario,
        selector: RecordSelector,
        window: Window,
        printer: &mut Printer,
    ) -> Result<(), Exit> {
        let work = |gauge: &Gauge| panics::catch(|| follow(scenario, &[], self.seed, selector, Some(gauge)));
        let steps = match self.watched(scenario, false, printer, work) {
            (Ok(Ok(steps)), _) => steps,
            (Ok(Err(error)), hit_wall_limit) => {
                let end = match hit_wall_limit {
                    true => Some("the wall-time limit".to_owned()),
                    false => window.until.map(|until| until.to_string()),
                };
                return Err(usage_error(printer, &FollowError::no_record(error, end)));
            }
            // The main run of the trial will report the panic.
            (Err(_), _) => return Ok(()),
        };
        for line in journey_lines(steps, window) {
            printer.info(line.to_string());
        }
        Ok(())
    }

    fn report(
        &self,
        scenario: &Scenario,
        finished: &Finished,
        nearby: Option<&Nearby>,
        run_kind: RunKind,
        printer: &mut Printer,
    ) -> Exit {
        let outcome = &finished.outcome;
        let is_complete = outcome.judgement.word != Word::Error;
        if is_complete {
            printer.info(describe(outcome));
        }
        let mut exit = Exit::AsExpected;
        if let Some(out) = self.args.out.as_ref().filter(|_| is_complete) {
            let store = Store::at(out).with_plots(!self.args.no_plots);
            let kept = match self.recording {
                Some(recording) => store.keep_replay(&self.loaded.scenario, outcome, &recording.folder),
                None => store.keep_finished(&self.loaded.scenario, finished, true),
            };
            match kept {
                Ok(folder) => {
                    printer.info(format!("files: {}", terminal(&folder.to_string_lossy())));
                    report_line(&folder).into_iter().for_each(|line| printer.info(line));
                }
                Err(error) => {
                    printer.report(format!("error: failed to {error}"));
                    exit = Exit::Internal;
                }
            }
        }
        if let Some(recording) = self.recording {
            recording.compare(outcome, printer);
        }
        // `--digest` may name a different trial from the one that the file records.
        let is_target = |failure: &&Failure| {
            let is_requested = |digest| failure.digest == format!("{digest:016x}");
            failure.seed == self.seed && self.args.digest.is_none_or(is_requested)
        };
        let Some(failure) = scenario.failure.as_ref().filter(is_target) else {
            printer.say(verdict_text(scenario, outcome, run_kind));
            let may_be_cut_off = self.args.wall_limit.is_some() && outcome.judgement.word == Word::Inconclusive;
            let expected = self.args.digest.filter(|_| !may_be_cut_off);
            if let Some(line) = expected.and_then(|digest| digest_mismatch(outcome, digest)) {
                printer.say(line);
            }
            return exit.or_worse(Exit::of(outcome.judgement.word));
        };
        let (comparison, compared) = recorded::compare(failure, outcome, nearby);
        printer.say(verdict_text(scenario, outcome, RunKind::First));
        printer.say(comparison);
        exit.or_worse(compared)
    }

    fn verify(&self, here: &TrialLine, finished: &Finished, printer: &mut Printer) -> Exit {
        if let Some(difference) = finished.difference() {
            printer.say(difference);
            return Exit::NotDeterministic;
        }
        if self.executor.runs_programs() {
            printer.say(match finished.is_verified {
                true => format!(
                    "verified: a second run gave the same {} events, digest {}",
                    show_count(here.events),
                    here.digest
                ),
                false => "not verified: the trial was cut off".to_owned(),
            });
            return Exit::AsExpected;
        }
        let again = SecondRun {
            file: if self.recording.is_some() {
                &self.args.file
            } else {
                &self.loaded.path
            },
            seed: self.seed,
            overrides: &self.args.overrides,
        };
        match again.compare(here) {
            Ok(None) => {
                printer.say(format!(
                    "verified: a second process gave the same {} events, digest {}",
                    show_count(here.events),
                    here.digest
                ));
                Exit::AsExpected
            }
            Ok(Some(difference)) => {
                printer.say(format!("not deterministic: {difference}"));
                Exit::NotDeterministic
            }
            Err(why) => {
                printer.report(format!("error: failed to run the second process: {why}"));
                Exit::Internal
            }
        }
    }
}

fn last_event(outcome: &Outcome) -> At {
    At {
        step: outcome.events,
        time: SimTime((outcome.sim_seconds * 1e9).round() as u64),
    }
}

/// Returns a callback that prints the lines of a trace.
fn trace_writer(to_stderr: bool) -> impl FnMut(Line) + Send {
    let mut out = BufWriter::<Box<dyn Write + Send>>::new(match to_stderr {
        true => Box::new(io::stderr()),
        false => Box::new(io::stdout()),
    });
    // The reader may be gone, as with `| head`.
    move |line| drop(writeln!(out, "{line}"))
}

fn usage_error(printer: &mut Printer, error: &FollowError) -> Exit {
    printer.report(format!("error: {}", error.render()));
    Exit::Usage
}
