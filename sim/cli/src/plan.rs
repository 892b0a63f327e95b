//! From the command line to what exactly is to be run: parsed once, all names resolved.

use core::ops::Range;
use core::time::Duration;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use reports::numbers::thousands;
use reports::plot::PlotError;
use reports::requirements::{Kind, Requirement, Requirements};
use sim_programs::{LoadError, programs};
use sim_runner::load::files::{self, Loaded};
use sim_runner::sweep::failures::counted;
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::KeepError;
use sim_scenario::scenario::{Expectation, Scenario, Time};
use sim_scenario::toml_file::error::ScenarioError;

use super::args::live::ServeArgs;
use super::args::{RunArgs, Seed, SeedError, SeedRange, SweepArgs, places};
use super::exit::Exit;
use super::filter::{Filter, nothing_selected_hint, selects, unused};
use super::grid::{self, Cells, GridError};
use super::overrides::{OverrideError, Overrides};
use super::shard::Shard;
use super::voice::Voice;

/// The trials of one `trial run`, `exec` or `serve`.
#[derive(Clone, Debug)]
pub struct RunPlan {
    /// Scenarios and their seeds, in the order in which they are listed.
    pub scenarios: Vec<(Loaded, Range<u64>)>,
    /// Those that were left out because they [need `--exec`](needs_exec), or have no programs for it to run.
    pub skipped: Requirements,
    /// Which seeds these are.
    pub mode: Mode,
    /// The part of them that is run.
    pub shard: Option<Shard>,
    /// With a shard, a hash of all scenarios and seeds that the shards divide.
    pub selection: Option<String>,
    /// How many trials are run at the same time.
    pub jobs: usize,
    /// Whether the first failure ends it.
    pub fail_fast: bool,
    /// Where results go, if it was said.
    pub out: Option<PathBuf>,
    /// What the command line adds to each scenario.
    pub overrides: Overrides,
    /// The scenarios that `--vary` made.
    pub cells: Cells,
    /// Whether the files of passing trials are kept too.
    pub keep: bool,
    /// Whether not even each scenario's first trial is kept, unless it fails.
    pub no_keep: bool,
    /// Whether kept trials and comparisons are plotted.
    pub plots: bool,
    /// Of how many failing trials files are kept.
    pub keep_at_most: u64,
    /// Whether progress is printed in lines, also to a terminal.
    pub plain: bool,
    /// One trial in so many is compared with the same trial in a second process; 0 for none.
    pub verify_every: u64,
    /// Whether to report what the trials reached.
    pub reached: bool,
    /// How long one trial may take, in wall time.
    pub wall_limit: Option<Duration>,
    /// How long failures may be shrunk.
    pub shrink_for: Duration,
}

/// Which seeds are run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Each scenario's own.
    Own,
    /// One for all.
    One,
    /// A range for all.
    Sweep,
    /// Further and further ones, until this much wall time has passed.
    For(Duration),
}

impl RunPlan {
    /// What turns the file of this scenario into the scenario.
    pub fn overrides_of(&self, loaded: &Loaded) -> &Overrides {
        let cell = self.cells.get(&loaded.scenario.name);
        cell.map_or(&self.overrides, |(_, overrides)| overrides)
    }

    /// Whether the trial with this place in the run, from 0, is compared with the same trial in a second process: the
    /// first, and every so many. A short run compares none, unless it was asked for more than the default.
    pub fn verifies(&self, place: u64) -> bool {
        const FEW: u64 = 25;
        self.trials() >= FEW.min(self.verify_every) && self.verify_every > 0 && place.is_multiple_of(self.verify_every)
    }

    /// Whether one seed of one scenario was asked for.
    pub fn is_single_trial(&self) -> bool {
        self.mode == Mode::One && self.scenarios.len() <= 1
    }

    /// How many trials there are.
    pub fn trials(&self) -> u64 {
        self.scenarios
            .iter()
            .fold(0, |sum: u64, (_, seeds)| sum.saturating_add(seeds.end - seeds.start))
    }
}

/// Why nothing can be run.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// A scenario with programs or pipelines says nothing without them.
    #[error("{} has programs or pipelines, which run only with `--exec`", reports::escape::printable(.0))]
    NeedsExec(String),
    /// `--exec` runs programs in virtual time only.
    #[error("{} asks for real time, in which a seed does not repeat a trial", reports::escape::printable(.0))]
    RealTime(String),
    /// Only its recording repeats such a trial.
    #[error("the trial ran in real time, so its seed does not repeat it")]
    RecordedInRealTime,
    /// The programs cannot be run as given.
    #[error("{0}")]
    Programs(LoadError),
    /// The host does not allow virtual time, or cannot serve as asked. The error has its own hint.
    #[error("{0}")]
    Host(std::io::Error),
    /// What is wrong with a recorded trial.
    #[error("failed to replay the recording: {}", reports::escape::printable(.0))]
    Recording(String),
    /// A scenario cannot be used.
    #[error("{0}")]
    Scenario(#[from] ScenarioError),
    /// A file without any setting would pass without testing anything.
    #[error("{} is empty", reports::escape::printable(.0))]
    Empty(String),
    /// A quirk or a check of the command line is wrong.
    #[error("{0}")]
    Override(#[from] OverrideError),
    /// The `--vary` flags do not make a grid.
    #[error("{0}")]
    Grid(#[from] GridError),
    /// The environment's seed is none.
    #[error("TRIAL_SEED is `{0}`, but {1}")]
    SeedVariable(String, SeedError),
    /// No seed was given where one is needed.
    #[error("no seed was given")]
    NoSeed,
    /// `A..A`.
    #[error("the range of seeds {0}..{0} is empty")]
    NoSeeds(u64),
    /// A filter selects no scenario, or the filters together leave none.
    #[error("no scenario is selected by {filters}, among {}", counted(*.among as u64, "scenario"))]
    NoneSelected {
        /// The filters that select nothing, as flags.
        filters: String,
        /// How many scenarios there are.
        among: usize,
        /// The way out.
        hint: String,
    },
    /// `--records` cannot export this trial.
    #[error("the trial has about {} records, and `--records` exports at most {}", thousands(*.records), thousands(*.most))]
    Export { records: u64, most: u64 },
    /// The place of the results takes no files.
    #[error("failed to {0}")]
    Place(#[from] KeepError),
}

impl From<LoadError> for PlanError {
    fn from(error: LoadError) -> PlanError {
        match error {
            LoadError::Scenario(error) => PlanError::Scenario(error),
            LoadError::Host(error) => PlanError::Host(error),
            error => PlanError::Programs(error),
        }
    }
}

impl PlanError {
    /// The exit code.
    pub fn exit(&self) -> Exit {
        match self {
            PlanError::Host(error) if sim_programs::temporary::is_full(error) => Exit::Internal,
            PlanError::Scenario(ScenarioError::NothingThere { .. })
            | PlanError::NoSeeds(_)
            | PlanError::NeedsExec(_)
            | PlanError::NoneSelected { .. } => Exit::NothingSelected,
            PlanError::Scenario(_)
            | PlanError::Override(_)
            | PlanError::Grid(_)
            | PlanError::Empty(_)
            | PlanError::SeedVariable(..)
            | PlanError::NoSeed
            | PlanError::Programs(_)
            | PlanError::RealTime(_)
            | PlanError::RecordedInRealTime
            | PlanError::Host(_)
            | PlanError::Recording(_)
            | PlanError::Export { .. } => Exit::Usage,
            PlanError::Place(KeepError::Io { cause, .. } | KeepError::Plots(PlotError::Io { source: cause, .. })) => {
                Exit::of_write(cause)
            }
            PlanError::Place(_) => Exit::Internal,
        }
    }

    /// Prints it, and returns the exit code.
    pub(crate) fn report(&self, voice: &mut Voice) -> Exit {
        voice.report(self.render(voice.terminal));
        self.exit()
    }

    /// The error for a person.
    pub fn render(&self, fancy: bool) -> String {
        let hint = match self {
            PlanError::Scenario(error) => return error.render(fancy),
            PlanError::Override(error) => error.hint(),
            PlanError::Grid(error) => error.hint().to_owned(),
            PlanError::Export { .. } => "shorten the trial, as with `--set duration=5m`, or lower its rates".to_owned(),
            PlanError::Empty(_) => "add `[[topics]]` and clients, or start from `trial init`".to_owned(),
            PlanError::SeedVariable(..) => "unset it, or give `--seed`, which goes before it".to_owned(),
            PlanError::NoSeed => "give `--seed N`, or set TRIAL_SEED".to_owned(),
            PlanError::NeedsExec(_) => "add the flag, as in `trial run FILE --exec`".to_owned(),
            PlanError::RealTime(_) => "remove `time = \"real\"`, or use `trial run FILE --exec`".to_owned(),
            PlanError::RecordedInRealTime => {
                "replay it without `--exec`, or find the failure again in virtual time: `trial run FILE --exec`"
                    .to_owned()
            }
            PlanError::Host(_) | PlanError::Programs(_) => return format!("error: {self}\n"),
            PlanError::Recording(_) => "give the trial's folder as `serve` or `run --exec` wrote it".to_owned(),
            PlanError::NoSeeds(_) => "A..B goes from A up to, but not including, B".to_owned(),
            PlanError::NoneSelected { hint, .. } => hint.clone(),
            PlanError::Place(KeepError::Io { cause, .. }) if cause.kind() == std::io::ErrorKind::ResourceBusy => {
                "wait until it has ended, or give this one its own `--out DIR`".to_owned()
            }
            // A refusal, unlike an error of the system, names the way out.
            PlanError::Place(KeepError::Io { cause, .. }) if cause.get_ref().is_none() => {
                "make room, or choose another place with `--out DIR` or the flag that names the file".to_owned()
            }
            PlanError::Place(_) => return format!("error: {self}\n"),
        };
        format!("error: {self}\n  hint: {hint}\n")
    }
}

/// How long `--profile ci` shrinks failures.
const CI_SHRINK_TIME: Duration = Duration::from_secs(120);

/// Where `--profile ci` puts the results of a run.
pub const CI_FOLDER: &str = "trial-runs/ci";

/// What `trial run` is to run. `seed_variable` is the value of `TRIAL_SEED`, which `--seed` and `--seeds` go before.
pub fn plan(args: &RunArgs, seed_variable: Option<&str>) -> Result<RunPlan, PlanError> {
    let seeds = asked_seeds(&args.sweep, args.seed, args.seeds.as_ref(), seed_variable)?;
    // Only the selected scenarios need to have the keys that are set.
    let unassigned = Overrides {
        assignments: Vec::new(),
        ..args.overrides.clone()
    };
    let all = load_all(&places(&args.paths, args.shipped), &unassigned)?;
    let (skipped, selected): (Vec<Loaded>, Vec<Loaded>) = selected(all, &args.filters)?
        .into_iter()
        .partition(|of| needs_exec(&of.scenario));
    if let (Some(first), []) = (skipped.first(), &selected[..]) {
        return Err(PlanError::NeedsExec(first.scenario.name.clone()));
    }
    let load = |base: &Loaded, overrides: &Overrides| simulated(base.clone(), overrides);
    let (selected, cells) = grid::expand(&selected, &args.vary, &args.overrides, load)?;
    if let Some(loaded) = selected.iter().find(|loaded| needs_exec(&loaded.scenario)) {
        return Err(PlanError::NeedsExec(loaded.scenario.name.clone()));
    }
    Ok(RunPlan {
        cells,
        skipped: not_run(&skipped, NEEDS_EXEC),
        ..run_plan(args, selected, seeds)
    })
}

/// What `trial run --exec` is to run, given the scenarios that have programs.
pub fn plan_programs(
    args: &RunArgs,
    mut selected: Vec<Loaded>,
    seed_variable: Option<&str>,
) -> Result<RunPlan, PlanError> {
    // Real programs are slow and have output to show, so the default is one trial: that of a finding, if it is one.
    for Loaded { scenario, marks, .. } in &mut selected {
        if let Some(failure) = &scenario.failure {
            scenario.seeds = only(Seed(failure.seed));
        } else if !marks.contains_key("seeds") {
            scenario.seeds = only(Seed(scenario.seeds.start));
        }
    }
    let mut seeds = asked_seeds(&args.sweep, args.seed, args.seeds.as_ref(), seed_variable)?;
    if let ((Mode::Own, _), [Loaded { scenario, .. }]) = (&seeds, &selected[..])
        && scenario.seeds.end - scenario.seeds.start == 1
    {
        seeds = (Mode::One, None);
    }
    Ok(RunPlan {
        // The executor reruns failures itself.
        verify_every: 0,
        ..run_plan(args, selected, seeds)
    })
}

fn run_plan(args: &RunArgs, selected: Vec<Loaded>, seeds: Seeds) -> RunPlan {
    let shrink_for = args.shrink_for.or(args.sweep.profile.map(|_| CI_SHRINK_TIME));
    RunPlan {
        jobs: threads(args.jobs),
        overrides: args.overrides.clone(),
        keep: args.keep,
        no_keep: args.no_keep,
        plots: !args.no_plots,
        keep_at_most: args.keep_at_most,
        reached: args.reached,
        verify_every: args.verify_every,
        wall_limit: args.wall_limit,
        shrink_for: shrink_for.unwrap_or_default(),
        ..sweep_plan(selected, seeds, &args.sweep, args.out.clone())
    }
}

/// The plan of `trial serve`, which has one trial.
pub fn plan_serve(
    loaded: Loaded,
    args: &ServeArgs,
    sweep: &SweepArgs,
    seed_variable: Option<&str>,
) -> Result<RunPlan, PlanError> {
    let loaded = args.overrides.apply(loaded)?;
    let first = one_seed(None, None, &loaded.scenario).unwrap_or(loaded.scenario.seeds.start);
    let seeds = match asked_seeds(sweep, args.seed, None, seed_variable)? {
        (Mode::Own, _) => (Mode::One, Some(only(Seed(first)))),
        seeds => seeds,
    };
    Ok(RunPlan {
        overrides: args.overrides.clone(),
        plots: !args.no_plots,
        ..sweep_plan(vec![loaded], seeds, sweep, args.out.clone())
    })
}

/// The seeds that replace each scenario's own, if any do.
type Seeds = (Mode, Option<Range<u64>>);

fn asked_seeds(
    sweep: &SweepArgs,
    seed: Option<Seed>,
    seeds: Option<&SeedRange>,
    variable: Option<&str>,
) -> Result<Seeds, PlanError> {
    if let Some(trials) = sweep.trials {
        return Ok((Mode::Sweep, Some(0..trials)));
    }
    Ok(match (sweep.time, seed, seeds) {
        (Some(time), ..) => (Mode::For(time), None),
        (_, Some(seed), _) => (Mode::One, Some(only(seed))),
        (.., Some(range)) if range.0.is_empty() => return Err(PlanError::NoSeeds(range.0.start)),
        (.., Some(range)) => (Mode::Sweep, Some(range.0.clone())),
        (None, None, None) => match variable_seed(variable)? {
            Some(seed) => (Mode::One, Some(only(seed))),
            None => (Mode::Own, None),
        },
    })
}

/// The plan that follows from the flags which all sweeps share.
fn sweep_plan(selected: Vec<Loaded>, (mode, seeds): Seeds, args: &SweepArgs, out: Option<PathBuf>) -> RunPlan {
    let shard = args.shard.unwrap_or(Shard::WHOLE);
    let selection = args.shard.map(|_| {
        let mut parts = Vec::new();
        for loaded in &selected {
            let seeds = seeds.as_ref().unwrap_or(&loaded.scenario.seeds);
            parts.push(format!("{} {seeds:?}", identity::scenario_key(loaded)));
        }
        identity::hash(parts.iter().map(String::as_str))
    });
    let selected = selected.into_iter().enumerate();
    let scenarios = selected.map(|(place, loaded)| {
        let seeds = seeds.clone().unwrap_or_else(|| loaded.scenario.seeds.clone());
        let seeds = match mode {
            Mode::For(_) => shard.unending(seeds.start),
            Mode::Own | Mode::One | Mode::Sweep => {
                let is_cut = loaded.scenario.expect == Expectation::Pass;
                shard.part(place, seeds, is_cut)
            }
        };
        (loaded, seeds)
    });
    // Others have those of which no seed is left.
    let scenarios = scenarios.filter(|(_, seeds)| !seeds.is_empty());
    RunPlan {
        scenarios: scenarios.collect(),
        mode,
        shard: args.shard,
        selection,
        fail_fast: args.fail_fast && !args.no_fail_fast,
        out: out.or_else(|| args.profile.map(|_| PathBuf::from(CI_FOLDER))),
        plain: args.profile.is_some(),
        skipped: Requirements::default(),
        jobs: 1,
        overrides: Overrides::default(),
        cells: Cells::new(),
        keep: false,
        no_keep: false,
        plots: true,
        keep_at_most: 0,
        reached: false,
        verify_every: 0,
        wall_limit: None,
        shrink_for: Duration::ZERO,
    }
}

/// The scenarios that the filters mean.
pub fn selected(mut scenarios: Vec<Loaded>, filters: &[Filter]) -> Result<Vec<Loaded>, PlanError> {
    let names: Vec<String> = scenarios.iter().map(|loaded| loaded.scenario.name.clone()).collect();
    scenarios.retain(|loaded| selects(filters, &loaded.scenario));
    let unused = unused(filters, scenarios.iter().map(|loaded| &loaded.scenario));
    if (scenarios.is_empty() || !unused.is_empty()) && !names.is_empty() {
        let blamed = if unused.is_empty() { filters } else { &unused };
        let flags = blamed
            .iter()
            .map(|filter| format!("`-E {}`", reports::escape::shell_word(&filter.text)));
        return Err(PlanError::NoneSelected {
            filters: Vec::from_iter(flags).join(" or "),
            among: names.len(),
            hint: nothing_selected_hint(filters, &names),
        });
    }
    Ok(scenarios)
}

/// The one seed of a replay: that of the flag, of the environment, or of the failure that the file records.
pub fn one_seed(seed: Option<Seed>, seed_variable: Option<&str>, scenario: &Scenario) -> Result<u64, PlanError> {
    match seed {
        Some(Seed(seed)) => Ok(seed),
        None => variable_seed(seed_variable)?
            .map(|Seed(seed)| seed)
            .or(scenario.failure.as_ref().map(|failure| failure.seed))
            .ok_or(PlanError::NoSeed),
    }
}

/// Why a scenario that [`needs_exec`] was skipped.
pub const NEEDS_EXEC: &str = "it has programs or pipelines, which run only with `--exec`";

/// Selected scenarios of which no trial runs, for this reason.
pub fn not_run<'a>(scenarios: impl IntoIterator<Item = &'a Loaded>, reason: &str) -> Requirements {
    let mut not_run = Requirements::default();
    for loaded in scenarios {
        not_run.set(Requirement::open(Kind::Scenario, &loaded.scenario.name).idle(reason));
    }
    not_run
}

/// Whether a scenario is about real programs.
pub fn needs_exec(scenario: &Scenario) -> bool {
    !scenario.programs.is_empty()
        || !scenario.pipelines.is_empty()
        || !scenario.invariants.is_empty()
        || scenario.command.is_some()
}

/// Reads a file for `--exec`.
pub fn load_to_exec(path: &Path, command: &[OsString], overrides: &Overrides) -> Result<Loaded, PlanError> {
    let loaded = programs::load_virtual(path, command, &overrides.assignments)?;
    if programs::time_of(path, &overrides.assignments) == Some(Time::Real) {
        return Err(PlanError::RealTime(loaded.scenario.name));
    }
    Ok(overrides.apply(loaded)?)
}

/// The flag that a command line needs to run a scenario, with a space before it.
pub fn exec_flag(scenario: &Scenario) -> &'static str {
    if needs_exec(scenario) { " --exec" } else { "" }
}

/// Reads all scenarios in `paths`, for trials without real clients.
pub fn load_all(paths: &[PathBuf], overrides: &Overrides) -> Result<Vec<Loaded>, PlanError> {
    let found = files::find(paths)?;
    found
        .iter()
        .map(|found| simulated(files::load(found)?, overrides))
        .collect()
}

/// Reads one scenario, for trials without real clients.
pub fn load_simulated(path: &Path, overrides: &Overrides) -> Result<Loaded, PlanError> {
    simulated(files::load_one(path)?, overrides)
}

fn simulated(loaded: Loaded, overrides: &Overrides) -> Result<Loaded, PlanError> {
    if loaded.is_empty() {
        return Err(PlanError::Empty(loaded.path.display().to_string()));
    }
    Ok(overrides.apply(loaded.assigned(&overrides.assignments)?)?)
}

/// How many trials run at the same time: as many as are asked for, or as there are cores.
pub fn threads(jobs: Option<u16>) -> usize {
    let cores = || std::thread::available_parallelism().map_or(1, usize::from);
    jobs.map_or_else(cores, usize::from)
}

/// The seed that `TRIAL_SEED` gives.
pub fn variable_seed(variable: Option<&str>) -> Result<Option<Seed>, PlanError> {
    match variable {
        None | Some("") => Ok(None),
        Some(text) => text
            .parse()
            .map(Some)
            .map_err(|error| PlanError::SeedVariable(text.to_owned(), error)),
    }
}

/// The range of one seed.
fn only(Seed(seed): Seed) -> Range<u64> {
    seed..seed + 1
}
