//! `trial drill`, and `trial merge` of its shards.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::{fs, io};

use reports::escape::{terminal, terminal_lines};
use reports::numbers::counted;
use reports::whole;
use sim_drill::results::Results;
use sim_drill::runbook::{self, CURED_FILE};
use sim_drill::{Drill, DrillError, Options, Purpose, output};
use sim_runner::load::files::Loaded;
use sim_runner::sweep::engine::{Engine, Job};
use sim_runner::sweep::executor::Trouble;
use sim_runner::sweep::keep::{KeepError, Store, copy_trial};
use sim_runner::sweep::tally::Tally;
use sim_runner::trial::{Outcome, Wanted};
use sim_scenario::scenario::Scenario;

use crate::args::drill::DrillArgs;
use crate::args::{MergeArgs, Profile};
use crate::conclusion::{Conclusion, StrictArgs};
use crate::exit::Exit;
use crate::folder::{check_files, is_drill, is_same_file};
use crate::plan::{CI_FOLDER, PlanError, load_simulated, threads, variable_seed};
use crate::progress::Progress;
use crate::publish::Publish;
use crate::shard::Shard;
use crate::voice::Voice;
use crate::watchdog::Watchdog;
use crate::{Host, wall};

pub fn drill(args: &DrillArgs, host: &Host) -> Exit {
    let mut voice = Voice::new(args.json, args.quiet);
    let result = run(args, host, &mut voice);
    end(result, voice)
}

fn run(args: &DrillArgs, host: &Host, voice: &mut Voice) -> Result<Exit, PlanError> {
    let Loaded { scenario, sources, .. } = match load_simulated(&args.file, &args.overrides) {
        Err(PlanError::NeedsExec(_)) => return Err(refusal(DrillError::FromWire)),
        loaded => loaded?,
    };
    let seed = match args.seed {
        None => variable_seed(host.seed_variable.as_deref())?,
        given => given,
    };
    let mut options = Options::default();
    options.seed = seed.map_or(scenario.seeds.start, |seed| seed.0);
    options.only.clone_from(&args.only);
    options.skip.clone_from(&args.skip);
    options.every_broker = args.every_broker;
    options.full_load = args.full_load;
    options.no_cures = args.no_cures;
    options.all_topics = args.all_topics;
    let store = match (&args.out, args.profile) {
        (Some(out), _) => Store::at(out),
        (None, Some(Profile::Ci)) => Store::at(Path::new(CI_FOLDER)),
        (None, None) => Store::by_time(wall::now),
    };
    let store = store.indexed().with_plots(false);
    store.prepare()?;
    host.destinations.claim_chosen()?;
    // The cures of an earlier drill may be the very scenario of this one, which is known only once that is loaded.
    if let Some(cured) = store.used_folder().map(|folder| folder.join(CURED_FILE))
        && !sources.paths().any(|path| is_same_file(Path::new(path), &cured))
    {
        // It has been copied to the earlier runbook.
        if runbook::is_generated(&cured) {
            (fs::remove_file(&cured).and_then(|()| whole::Output::at(&cured).remove()))
                .map_err(KeepError::at(&cured))?;
        }
        check_files((!args.no_cures).then_some(cured))?;
    }
    // The failures that name the trials are planned later.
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
        troubles: Vec::new(),
        announced: None,
    };
    let shard = args.shard.map(Shard::numbers);
    let drill = Drill::run(&scenario, &options, shard, &mut |purpose, scenarios, each| {
        trials.run(purpose, scenarios, each, voice)
    });
    let Drill { mut results, cured, .. } = drill.map_err(refusal)?;
    results.file = args.file.to_string_lossy().into_owned();
    if let Some(baseline) = &args.baseline {
        results.compare(baseline);
    }
    let folder = store.folder()?;
    let publish = Publish::new(&args.publish, Some(&folder), args.profile, host);
    let mut conclusion = publish_drill(&results, &publish, args.verbose, voice);
    if let Some(text) = cured {
        let path = folder.join(CURED_FILE);
        match whole::write(&path, text.as_bytes()) {
            Ok(()) => voice.say(terminal(&format!("with the cures: {}", path.display()))),
            Err(error) => trials
                .troubles
                .push(Trouble::Internal(format!("failed to write {CURED_FILE}: {error}"))),
        }
    }
    for trouble in trials.troubles {
        voice.report(terminal(&format!("error: {trouble}")));
        conclusion.worsen(Exit::Internal);
    }
    Ok(finish(conclusion, &results, &publish, args.strict, voice))
}

/// Gives the drill's scenarios to the sweep engine.
struct Trials<'a> {
    args: &'a DrillArgs,
    host: &'a Host,
    store: &'a Store,
    seed: u64,
    troubles: Vec<Trouble>,
    announced: Option<Purpose>,
}

impl Trials<'_> {
    fn run(
        &mut self,
        purpose: Purpose,
        scenarios: Vec<&Scenario>,
        each: &mut dyn FnMut(usize, &Outcome),
        voice: &mut Voice,
    ) {
        let count = scenarios.len();
        let keep = matches!(purpose, Purpose::Failures | Purpose::Cures | Purpose::WeakerDefaults);
        if count == 0 {
            return;
        }
        // The later rounds of cures would repeat the line.
        if keep && self.announced.replace(purpose) != Some(purpose) {
            let failures = counted(count as u64, "failure");
            voice.remark(match purpose {
                Purpose::Cures => format!("trying {failures} again, with cures"),
                Purpose::WeakerDefaults => "trying one again, with other libraries as the assumed producers".to_owned(),
                _ => format!("trying {failures}"),
            });
            voice.flush();
        }
        let has_bar = voice.terminal && self.args.profile.is_none();
        let progress = Mutex::new(Progress::new(Some(count as u64), has_bar, voice.is_quiet()));
        let watchdog = Watchdog::new(self.args.wall_limit);
        let engine = Engine {
            scenarios: scenarios.clone(),
            executor: &self.host.simulator,
            around: &|job, execute| {
                let watched = watchdog.watch(scenarios[job.scenario], job.seed, false);
                // Events would double the cost of a trial, and a replay records them.
                execute(Wanted {
                    gauge: Some(&watched.gauge),
                    timeline: false,
                    ..job.wanted()
                })
            },
            evidence: |_| String::new(),
            threads: threads(self.args.jobs),
            store: self.store,
            per_signature: 0,
            at_most: 0,
            keeps_expected: false,
            keeps_all: false,
            is_last: &|_, _| false,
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
        let swept = watchdog.patrolled(&progress, || {
            engine.sweep(vec![Tally::default(); count], jobs, |job, finished, _| {
                each(job.scenario, &finished.outcome);
                let mut progress = progress.lock().unwrap_or_else(PoisonError::into_inner);
                progress.trial(&scenarios[job.scenario].name, &finished.outcome, finished.wall);
            })
        });
        progress.into_inner().unwrap_or_else(PoisonError::into_inner).end();
        self.troubles.extend(swept.troubles);
    }
}

/// At least one of the folders must have a drill.
pub fn merge(args: &MergeArgs, host: &Host, mut voice: Voice) -> Exit {
    let publish = Publish::new(&args.publish, args.out.as_deref(), None, host);
    let result = merged(args).map(|whole| {
        let conclusion = publish_drill(&whole, &publish, args.verbose, &mut voice);
        finish(conclusion, &whole, &publish, args.strict, &mut voice)
    });
    end(result, voice)
}

fn merged(args: &MergeArgs) -> Result<Results, PlanError> {
    let mut whole: Option<Results> = None;
    let mut trials: Vec<(&PathBuf, String)> = Vec::new();
    for folder in args
        .folders
        .iter()
        .filter(|folder| args.shards.is_none() || is_drill(folder))
    {
        let shard = Results::load(folder).map_err(refusal)?;
        trials.extend(
            shard
                .rows
                .iter()
                .flat_map(|row| row.folders())
                .map(|trial| (folder, trial.clone())),
        );
        match &mut whole {
            Some(whole) => whole.merge(shard, folder).map_err(refusal)?,
            None => whole = Some(shard),
        }
    }
    if let Some(out) = &args.out {
        for (folder, trial) in trials.iter().filter(|(folder, trial)| folder.join(trial).is_dir()) {
            copy_trial(&folder.join(trial), &out.join(trial))?;
        }
    }
    let mut whole = whole.expect("a folder has a drill");
    whole.shard = None;
    Ok(whole)
}

/// Draws the page of a stored drill again.
pub fn redraw(folder: &Path, voice: &mut Voice) -> Result<Conclusion, Exit> {
    let results = Results::load(folder).map_err(|error| refusal(error).report(voice))?;
    output::save(&results, folder).map_err(|error| PlanError::from(KeepError::at(folder)(error)).report(voice))?;
    Ok(Conclusion::of_drill(&results).of_part(results.shard.is_some_and(|(_, shards)| shards > 1)))
}

fn publish_drill(results: &Results, publish: &Publish, is_verbose: bool, voice: &mut Voice) -> Conclusion {
    let mut conclusion = Conclusion::of_drill(results);
    voice.json(results);
    voice.say(output::terminal(results, is_verbose));
    if let Err(error) = publish.write_drill(results, voice) {
        voice.report(format!("error: {error}"));
        conclusion.worsen(Exit::Internal);
        return conclusion;
    }
    voice.say(format!("\n{}", publish.index_line().unwrap_or_default()));
    if let Some(folder) = publish.folder.as_ref().filter(|_| !results.procedures.is_empty()) {
        voice.say(terminal(&format!("runbook: {}", folder.join(runbook::FILE).display())));
        if let Some(patch) = runbook::patch_in(folder) {
            voice.say(terminal(&format!("patch for your files: {}", patch.display())));
        }
    }
    conclusion
}

fn finish(conclusion: Conclusion, results: &Results, publish: &Publish, strict: StrictArgs, voice: &mut Voice) -> Exit {
    let exit = conclusion.finish(strict, voice);
    if let Some(replay) = publish
        .folder
        .as_ref()
        .and_then(|folder| output::replay(results, folder))
    {
        voice.say(replay);
    }
    exit
}

pub fn refusal(error: impl ToString) -> PlanError {
    PlanError::Host(io::Error::other(terminal_lines(&error.to_string())))
}

pub fn end(result: Result<Exit, PlanError>, mut voice: Voice) -> Exit {
    let exit = result.unwrap_or_else(|error| error.report(&mut voice));
    voice.end(exit)
}
