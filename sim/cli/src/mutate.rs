//! `trial mutate`.

use core::ops::Range;
use std::sync::{Mutex, PoisonError};

use reports::escape::{terminal, terminal_lines};
use reports::requirements::{Listing, Status};
use sim_drill::mutate::{self, MutateError, Options, Report};
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::engine::{Engine, Job};
use sim_runner::sweep::keep::{KeepError, Store};
use sim_runner::sweep::wall::Stopwatch;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use crate::args::mutate::MutateArgs;
use crate::conclusion::{Conclusion, StrictArgs, print_not_checked};
use crate::drill::{end, refusal};
use crate::exit::Exit;
use crate::overrides::Overrides;
use crate::plan::{self, NEEDS_EXEC, PlanError};
use crate::printer::Printer;
use crate::progress::Progress;
use crate::publish::Publish;
use crate::shard::Shard;
use crate::trial::plain_engine;
use crate::watchdog::Watchdog;
use crate::{Host, wall_clock};

pub fn mutate(args: &MutateArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let result = run(args, host, &mut printer);
    end(result, printer)
}

fn run(args: &MutateArgs, host: &Host, printer: &mut Printer) -> Result<Exit, PlanError> {
    let selected = plan::selected(plan::load_all(&args.paths, &Overrides::default())?, &args.filters)?;
    let (skipped, suite): (Vec<_>, Vec<_>) = selected.into_iter().partition(|file| plan::needs_exec(&file.scenario));
    let mut options = Options {
        seeds: args.seeds.as_ref().map(|seeds| seeds.0.clone()),
        ..Options::default()
    };
    if let Some(seeds) = options.seeds.as_ref().filter(|seeds| seeds.is_empty()) {
        return Err(PlanError::NoSeeds(seeds.start));
    }
    options.shard = args.shard.map(Shard::numbers);
    options.accepted.clone_from(&args.accept);
    options.is_dry_run = args.no_write;

    let clock = Stopwatch::start();
    let progress = Mutex::new(Progress::new(None, printer.terminal, printer.is_quiet()));
    let watchdog = Watchdog::new(None);
    // No trial is kept, so this folder is never created.
    let store = Store::by_time(wall_clock::now);
    let mut sweep_errors = Vec::new();
    let mut trials = |scenario: &Scenario, seeds: Range<u64>, each: &mut dyn FnMut(&Outcome)| {
        if clock.elapsed() >= args.time {
            return false;
        }
        let engine = Engine {
            scenarios: vec![scenario],
            around: &|job, execute| {
                let watched = watchdog.watch(scenario, job.seed, false);
                let gauge = Some(&*watched.gauge);
                execute(Wanted { gauge, ..job.options() })
            },
            is_last: &|_, outcome| !outcome.judgement.word.is_as_expected(),
            ..plain_engine(&host.simulator, &store, plan::threads(args.jobs))
        };
        let jobs = seeds.map(|seed| Job { seed, ..Job::default() });
        let swept = engine.sweep(vec![Counters::default()], jobs, |_, finished, _| {
            each(&finished.outcome);
            let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
            progress.trial(&scenario.name, &finished.outcome, finished.wall);
        });
        sweep_errors.extend(swept.errors);
        true
    };
    let report = watchdog.monitored(&progress, || mutate::mutate(&suite, &options, &mut trials));
    progress.into_inner().unwrap_or_else(PoisonError::into_inner).end();
    let mut report = report.map_err(|error| match error {
        MutateError::Write(path, cause) => KeepError::Io { path, cause }.into(),
        error => refusal(error),
    })?;
    report.not_run.merge(plan::not_run(&skipped, NEEDS_EXEC));

    let mut conclusion = conclude(&report, args.strict, printer);
    let publish = Publish::new(&args.publish, None, None, host);
    let written = publish.write_for_ci(|| report.junit(), &report.markdown(), &report.annotations(), printer);
    let errors = sweep_errors
        .iter()
        .map(ToString::to_string)
        .chain(report.errors.clone());
    for error in errors.chain(written.err().map(|error| error.to_string())) {
        printer.report(terminal_lines(&format!("error: {error}")));
        conclusion.worsen(Exit::Internal);
    }
    Ok(conclusion.finish(args.strict, printer))
}

fn conclude(report: &Report, strict: StrictArgs, printer: &mut Printer) -> Conclusion {
    printer.json(report);
    for line in report.table().lines().iter().filter(|_| !report.rows.is_empty()) {
        printer.say(terminal(line.trim_end()));
    }
    print_not_checked(&Listing::of(report.not_run.clone()), printer);
    for warning in &report.warnings {
        printer.say(terminal(&format!("warning: {warning}")));
    }
    for path in &report.written {
        printer.say(terminal(&format!("wrote {}", path.display())));
    }
    if let Some(hint) = report.hint() {
        printer.say(terminal(&format!("hint: {hint}")));
    }
    let requirements = report.requirements();
    let not_checked = requirements.not_checked().count();
    let is_open = not_checked > 0 && (strict.is_strict() || not_checked == requirements.iter().count());
    let (exit, verdict) = if requirements.iter().any(|one| one.status == Status::Missed) {
        (Exit::Violation, "failed")
    } else if is_open {
        (Exit::Inconclusive, "inconclusive")
    } else {
        (Exit::AsExpected, "passed")
    };
    Conclusion::new(exit, Listing::of(requirements)).with_statement(format!("{verdict}: {}", report.headline()))
}
