//! `trial drill`, and `trial merge` of its shards.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use reports::atomic_file;
use reports::escape::{terminal, terminal_lines};
use reports::numbers::counted;
use sim_drill::results::Results;
use sim_drill::runbook::{self, CURED_FILE};
use sim_drill::{Drill, DrillError, Options, Purpose, output};
use sim_runner::load::files::Loaded;
use sim_runner::sweep::counters::Counters;
use sim_runner::sweep::engine::{Engine, Job};
use sim_runner::sweep::executor::RunError;
use sim_runner::sweep::keep::{KeepError, Store, copy_trial};
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use crate::args::drill::DrillArgs;
use crate::args::{MergeArgs, Profile};
use crate::conclusion::{Conclusion, StrictArgs};
use crate::exit::Exit;
use crate::folder::{check_files, is_drill, is_same_file};
use crate::plan::{CI_FOLDER, PlanError, load_simulated, threads, variable_seed};
use crate::printer::Printer;
use crate::progress::Progress;
use crate::publish::Publish;
use crate::shard::Shard;
use crate::trial::plain_engine;
use crate::watchdog::Watchdog;
use crate::{Host, wall_clock};

pub fn drill(args: &DrillArgs, host: &Host) -> Exit {
    let mut printer = Printer::new(args.json, args.quiet);
    let result = run(args, host, &mut printer);
    end(result, printer)
}

fn run(args: &DrillArgs, host: &Host, printer: &mut Printer) -> Result<Exit, PlanError> {
    let Loaded { scenario, sources, .. } = match load_simulated(&args.file, &args.overrides) {
        Err(PlanError::NeedsExec(_)) => return Err(refusal(DrillError::FromWire)),
        loaded => loaded?,
    };
    let seed = match args.seed {
        None => variable_seed(host.seed_variable.as_deref())?,
        given => given,
    };
    let mut options = Options {
        seed: seed.map_or(scenario.seeds.start, |seed| seed.0),
        ..Options::default()
    };
    options.only.clone_from(&args.only);
    options.skip.clone_from(&args.skip);
    options.every_broker = args.every_broker;
    options.full_load = args.full_load;
    options.no_cures = args.no_cures;
    options.all_topics = args.all_topics;
    let store = match (&args.out, args.profile) {
        (Some(out), _) => Store::at(out),
        (None, Some(Profile::Ci)) => Store::at(Path::new(CI_FOLDER)),
        (None, None) => Store::by_time(wall_clock::now),
    };
    let store = store.indexed().with_plots(false);
    store.prepare()?;
    host.destinations.claim_chosen()?;
    // An earlier drill's cured scenario may be the input of this drill, so it can only be removed once the input is
    // loaded.
    if let Some(cured) = store.used_folder().map(|folder| folder.join(CURED_FILE))
        && !sources.paths().any(|path| is_same_file(Path::new(path), &cured))
    {
        // A generated file is safe to remove: the earlier runbook has a copy.
        if runbook::is_generated(&cured) {
            (fs::remove_file(&cured).and_then(|()| atomic_file::Output::at(&cured).remove()))
                .map_err(KeepError::at(&cured))?;
        }
        check_files((!args.no_cures).then_some(cured))?;
    }
    // Trial folders are named after failures that are not planned yet, so check every existing folder.
    let earlier = store
        .used_folder()
        .into_iter()
        .flat_map(fs::read_dir)
        .flatten()
        .flatten();
    for name in earlier.map(|entry| entry.file_name().to_string_lossy().into_owned()) {
        store.check(&name, |seed| seed == options.seed)?;
    }

    let mut trials = Trials {
        args,
        host,
        store: &store,
        seed: options.seed,
        errors: Vec::new(),
        announced: None,
    };
    let shard = args.shard.map(Shard::numbers);
    let drill = Drill::run(&scenario, &options, shard, &mut |purpose, scenarios, each| {
        trials.run(purpose, scenarios, each, printer)
    });
    let Drill { mut results, cured, .. } = drill.map_err(refusal)?;
    results.file = args.file.to_string_lossy().into_owned();
    if let Some(baseline) = &args.baseline {
        results.compare(baseline);
    }
    let folder = store.folder()?;
    let publish = Publish::new(&args.publish, Some(&folder), args.profile, host);
    let mut conclusion = publish_drill(&results, &publish, args.verbose, printer);
    if let Some(text) = cured {
        let path = folder.join(CURED_FILE);
        match atomic_file::write(&path, text.as_bytes()) {
            Ok(()) => printer.say(terminal(&format!("with the cures: {}", path.display()))),
            Err(error) => trials
                .errors
                .push(RunError::Internal(format!("failed to write {CURED_FILE}: {error}"))),
        }
    }
    for error in trials.errors {
        printer.report(terminal(&format!("error: {error}")));
        conclusion.worsen(Exit::Internal);
    }
    Ok(finish(conclusion, &results, &publish, args.strict, printer))
}

/// Runs the drill's scenarios on the sweep engine.
struct Trials<'a> {
    args: &'a DrillArgs,
    host: &'a Host,
    store: &'a Store,
    seed: u64,
    errors: Vec<RunError>,
    announced: Option<Purpose>,
}

impl Trials<'_> {
    fn run(
        &mut self,
        purpose: Purpose,
        scenarios: Vec<&Scenario>,
        each: &mut dyn FnMut(usize, &Outcome),
        printer: &mut Printer,
    ) {
        let count = scenarios.len();
        let keep = matches!(purpose, Purpose::Failures | Purpose::Cures | Purpose::WeakerDefaults);
        if count == 0 {
            return;
        }
        // Announce each purpose only once, although cures take several rounds.
        if keep && self.announced.replace(purpose) != Some(purpose) {
            let failures = counted(count as u64, "failure");
            printer.info(match purpose {
                Purpose::Cures => format!("trying {failures} again, with cures"),
                Purpose::WeakerDefaults => "trying one again, with other libraries as the assumed producers".to_owned(),
                _ => format!("trying {failures}"),
            });
            printer.flush();
        }
        let has_bar = printer.terminal && self.args.profile.is_none();
        let progress = Mutex::new(Progress::new(Some(count as u64), has_bar, printer.is_quiet()));
        let watchdog = Watchdog::new(self.args.wall_limit);
        let engine = Engine {
            scenarios: scenarios.clone(),
            around: &|job, execute| {
                let watched = watchdog.watch(scenarios[job.scenario], job.seed, false);
                // Recording the timeline would double the cost of a trial, and a replay can record it later.
                execute(Wanted {
                    gauge: Some(&watched.gauge),
                    timeline: false,
                    ..job.options()
                })
            },
            ..plain_engine(&self.host.simulator, self.store, threads(self.args.jobs))
        };
        if purpose == Purpose::Layout {
            return each(0, &engine.executor.outcome(scenarios[0], self.seed, Wanted::files()));
        }
        let seed = self.seed;
        let jobs = (0..count).map(|scenario| Job {
            scenario,
            seed,
            keep,
            returns_record: true,
            ..Job::default()
        });
        let swept = watchdog.monitored(&progress, || {
            engine.sweep(vec![Counters::default(); count], jobs, |job, finished, _| {
                each(job.scenario, &finished.outcome);
                let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
                progress.trial(&scenarios[job.scenario].name, &finished.outcome, finished.wall);
            })
        });
        progress.into_inner().unwrap_or_else(PoisonError::into_inner).end();
        self.errors.extend(swept.errors);
    }
}

/// Merges the shards of a drill. At least one of the folders must contain a drill.
pub fn merge(args: &MergeArgs, host: &Host, mut printer: Printer) -> Exit {
    let publish = Publish::new(&args.publish, args.out.as_deref(), None, host);
    let result = merged(args).map(|combined| {
        let conclusion = publish_drill(&combined, &publish, args.verbose, &mut printer);
        finish(conclusion, &combined, &publish, args.strict, &mut printer)
    });
    end(result, printer)
}

fn merged(args: &MergeArgs) -> Result<Results, PlanError> {
    let mut combined: Option<Results> = None;
    let mut trials: Vec<(&PathBuf, String)> = Vec::new();
    for folder in args
        .folders
        .iter()
        .filter(|folder| args.shards.is_none() || is_drill(folder))
    {
        let shard = Results::load(folder).map_err(refusal)?;
        let kept = shard.rows.iter().flat_map(|row| row.folders());
        trials.extend(kept.map(|trial| (folder, trial.clone())));
        match &mut combined {
            Some(combined) => combined.merge(shard, folder).map_err(refusal)?,
            None => combined = Some(shard),
        }
    }
    if let Some(out) = &args.out {
        for (folder, trial) in trials.iter().filter(|(folder, trial)| folder.join(trial).is_dir()) {
            copy_trial(&folder.join(trial), &out.join(trial))?;
        }
    }
    let mut combined = combined.expect("a folder has a drill");
    combined.shard = None;
    Ok(combined)
}

/// Draws the page of a stored drill again.
pub fn redraw(folder: &Path, printer: &mut Printer) -> Result<Conclusion, Exit> {
    let results = Results::load(folder).map_err(|error| refusal(error).report(printer))?;
    output::save(&results, folder).map_err(|error| PlanError::from(KeepError::at(folder)(error)).report(printer))?;
    Ok(Conclusion::of_drill(&results).of_part(results.shard.is_some_and(|(_, shards)| shards > 1)))
}

fn publish_drill(results: &Results, publish: &Publish, is_verbose: bool, printer: &mut Printer) -> Conclusion {
    let mut conclusion = Conclusion::of_drill(results);
    printer.json(results);
    printer.say(output::terminal(results, is_verbose));
    if let Err(error) = publish.write_drill(results, printer) {
        printer.report(format!("error: {error}"));
        conclusion.worsen(Exit::Internal);
        return conclusion;
    }
    printer.say(format!("\n{}", publish.index_line().unwrap_or_default()));
    if let Some(folder) = publish.folder.as_ref().filter(|_| !results.procedures.is_empty()) {
        printer.say(terminal(&format!("runbook: {}", folder.join(runbook::FILE).display())));
        if let Some(patch) = runbook::patch_in(folder) {
            printer.say(terminal(&format!("patch for your files: {}", patch.display())));
        }
    }
    conclusion
}

fn finish(
    conclusion: Conclusion,
    results: &Results,
    publish: &Publish,
    strict: StrictArgs,
    printer: &mut Printer,
) -> Exit {
    let exit = conclusion.finish(strict, printer);
    if let Some(replay) = publish
        .folder
        .as_ref()
        .and_then(|folder| output::replay(results, folder))
    {
        printer.say(replay);
    }
    exit
}

pub fn refusal(error: impl ToString) -> PlanError {
    PlanError::Host(io::Error::other(terminal_lines(&error.to_string())))
}

pub fn end(result: Result<Exit, PlanError>, mut printer: Printer) -> Exit {
    let exit = result.unwrap_or_else(|error| error.report(&mut printer));
    printer.end(exit)
}
