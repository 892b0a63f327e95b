//! Turns the command line into an exact plan of what to run, with all names resolved.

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
use super::args::{RunArgs, Seed, SeedError, SeedRange, SweepArgs, scenario_paths};
use super::exit::Exit;
use super::filter::{Filter, nothing_selected_hint, selects, unused};
use super::grid::{self, Cells, GridError};
use super::overrides::{OverrideError, Overrides};
use super::printer::Printer;
use super::shard::Shard;

/// The trials of one `trial run` or `trial serve`.
#[derive(Clone, Debug)]
pub struct RunPlan {
    /// Scenarios and their seeds, in the order in which they are listed.
    pub scenarios: Vec<(Loaded, Range<u64>)>,
    /// The scenarios that were skipped because they [need `--exec`](needs_exec), or have no programs for it to run.
    pub skipped: Requirements,
    /// How the seeds were chosen.
    pub mode: Mode,
    /// The shard of the trials that this process runs.
    pub shard: Option<Shard>,
    /// With a shard, a hash of all scenarios and seeds that the shards divide.
    pub selection: Option<String>,
    /// How many trials are run at the same time.
    pub jobs: usize,
    /// Whether the first failure ends the run.
    pub fail_fast: bool,
    /// The output folder, if one was given.
    pub out: Option<PathBuf>,
    /// The command line's changes to each scenario.
    pub overrides: Overrides,
    /// The scenarios that `--vary` generated.
    pub cells: Cells,
    /// Whether the files of passing trials are kept too.
    pub keep: bool,
    /// Whether to discard even each scenario's first trial, unless it fails.
    pub no_keep: bool,
    /// Whether kept trials and comparisons are plotted.
    pub plots: bool,
    /// The maximum number of failing trials whose files are kept.
    pub keep_at_most: u64,
    /// Whether progress is printed as plain lines even on a terminal.
    pub plain: bool,
    /// Every nth trial is repeated in a second process to verify determinism. 0 disables this.
    pub verify_every: u64,
    /// Whether to report the coverage that the trials reached.
    pub reached: bool,
    /// How long one trial may take, in wall time.
    pub wall_limit: Option<Duration>,
    /// The time limit for shrinking failures.
    pub shrink_for: Duration,
}

/// How the seeds of a run are chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Each scenario uses the seeds in its file.
    PerScenario,
    /// All scenarios use one given seed.
    One,
    /// All scenarios use one given range of seeds.
    Sweep,
    /// Successive seeds are run until this much wall time has passed.
    For(Duration),
}

impl RunPlan {
    /// The overrides that turn this scenario's file into the scenario.
    pub fn overrides_of(&self, loaded: &Loaded) -> &Overrides {
        let cell = self.cells.get(&loaded.scenario.name);
        cell.map_or(&self.overrides, |(_, overrides)| overrides)
    }

    /// Whether the trial with this zero-based index is repeated in a second process. That applies to the first trial
    /// and every `verify_every` trials after it. A short run verifies none, unless the user asked for more verification
    /// than the default.
    pub fn verifies(&self, index: u64) -> bool {
        const FEW: u64 = 25;
        self.trials() >= FEW.min(self.verify_every) && self.verify_every > 0 && index.is_multiple_of(self.verify_every)
    }

    /// Whether the user requested one seed of one scenario.
    pub fn is_single_trial(&self) -> bool {
        self.mode == Mode::One && self.scenarios.len() <= 1
    }

    pub fn trials(&self) -> u64 {
        self.scenarios
            .iter()
            .fold(0, |sum: u64, (_, seeds)| sum.saturating_add(seeds.end - seeds.start))
    }
}

/// An error that prevents any trial from running.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    /// A scenario with programs or pipelines is meaningless unless they run.
    #[error("{} has programs or pipelines, which run only with `--exec`", reports::escape::printable(.0))]
    NeedsExec(String),
    /// `--exec` runs programs in virtual time only.
    #[error("{} asks for real time, in which a seed does not repeat a trial", reports::escape::printable(.0))]
    RealTime(String),
    /// A trial that ran in real time can only be repeated from its recording.
    #[error("the trial ran in real time, so its seed does not repeat it")]
    RecordedInRealTime,
    /// The programs cannot be run as given.
    #[error("{0}")]
    Programs(LoadError),
    /// The host does not allow virtual time, or cannot serve as asked. The error has its own hint.
    #[error("{0}")]
    Host(std::io::Error),
    /// A recorded trial cannot be replayed.
    #[error("failed to replay the recording: {}", reports::escape::printable(.0))]
    Recording(String),
    #[error("{0}")]
    Scenario(#[from] ScenarioError),
    /// A file without any setting would pass without testing anything.
    #[error("{} is empty", reports::escape::printable(.0))]
    Empty(String),
    /// A quirk or a check named on the command line is invalid.
    #[error("{0}")]
    Override(#[from] OverrideError),
    /// The `--vary` flags do not form a valid grid.
    #[error("{0}")]
    Grid(#[from] GridError),
    #[error("TRIAL_SEED is `{0}`, but {1}")]
    SeedVariable(String, SeedError),
    #[error("no seed was given")]
    NoSeed,
    /// The range of seeds is empty, as in `A..A`.
    #[error("the range of seeds {0}..{0} is empty")]
    NoSeeds(u64),
    /// A filter selects no scenario, or the filters together leave none.
    #[error("no scenario is selected by {filters}, among {}", counted(*.among as u64, "scenario"))]
    NoneSelected {
        /// The filters that select nothing, as flags.
        filters: String,
        /// The number of scenarios before filtering.
        among: usize,
        hint: String,
    },
    /// `--records` cannot export this trial.
    #[error("the trial has about {} records, and `--records` exports at most {}", thousands(*.records), thousands(*.max))]
    Export { records: u64, max: u64 },
    /// The output location cannot be written.
    #[error("failed to {0}")]
    Output(#[from] KeepError),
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
    pub fn exit(&self) -> Exit {
        match self {
            PlanError::Host(error) if sim_programs::temp_space::is_full(error) => Exit::Internal,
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
            PlanError::Output(KeepError::Io { cause, .. } | KeepError::Plots(PlotError::Io { source: cause, .. })) => {
                Exit::of_write(cause)
            }
            PlanError::Output(_) => Exit::Internal,
        }
    }

    /// Prints the error, and returns its exit code.
    pub(crate) fn report(&self, printer: &mut Printer) -> Exit {
        printer.report(self.render(printer.terminal));
        self.exit()
    }

    /// The error message with its hint.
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
            PlanError::Output(KeepError::Io { cause, .. }) if cause.kind() == std::io::ErrorKind::ResourceBusy => {
                "wait until it has ended, or give this one its own `--out DIR`".to_owned()
            }
            // Only OS errors need this hint. Trial's own refusals already include one.
            PlanError::Output(KeepError::Io { cause, .. }) if cause.get_ref().is_none() => {
                "make room, or choose another place with `--out DIR` or the flag that names the file".to_owned()
            }
            PlanError::Output(_) => return format!("error: {self}\n"),
        };
        format!("error: {self}\n  hint: {hint}\n")
    }
}

/// How long `--profile ci` shrinks failures.
const CI_SHRINK_TIME: Duration = Duration::from_secs(120);

/// The output folder of `--profile ci`.
pub const CI_FOLDER: &str = "trial-runs/ci";

/// Plans `trial run`. `seed_variable` is the value of `TRIAL_SEED`, which `--seed` and `--seeds` override.
pub fn plan(args: &RunArgs, seed_variable: Option<&str>) -> Result<RunPlan, PlanError> {
    let seeds = requested_seeds(&args.sweep, args.seed, args.seeds.as_ref(), seed_variable)?;
    // Apply `--set` after filtering, because only the selected scenarios need to have those keys.
    let unassigned = Overrides {
        assignments: Vec::new(),
        ..args.overrides.clone()
    };
    let all = load_all(&scenario_paths(&args.paths, args.shipped), &unassigned)?;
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

/// Plans `trial run --exec`, given the scenarios that have programs.
pub fn plan_programs(
    args: &RunArgs,
    mut selected: Vec<Loaded>,
    seed_variable: Option<&str>,
) -> Result<RunPlan, PlanError> {
    // Real programs are slow and have output to show, so default to one trial. If the file records a finding, use its
    // seed.
    for Loaded {
        scenario, spans: marks, ..
    } in &mut selected
    {
        if let Some(failure) = &scenario.failure {
            scenario.seeds = only(Seed(failure.seed));
        } else if !marks.contains_key("seeds") {
            scenario.seeds = only(Seed(scenario.seeds.start));
        }
    }
    let mut seeds = requested_seeds(&args.sweep, args.seed, args.seeds.as_ref(), seed_variable)?;
    if let ((Mode::PerScenario, _), [Loaded { scenario, .. }]) = (&seeds, &selected[..])
        && scenario.seeds.end - scenario.seeds.start == 1
    {
        seeds = (Mode::One, None);
    }
    Ok(RunPlan {
        // No separate determinism check is needed, because the executor of real programs reruns failures itself.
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
    let seeds = match requested_seeds(sweep, args.seed, None, seed_variable)? {
        (Mode::PerScenario, _) => (Mode::One, Some(only(Seed(first)))),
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

fn requested_seeds(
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
            None => (Mode::PerScenario, None),
        },
    })
}

/// Builds the part of a plan that depends on the flags common to all sweeps.
fn sweep_plan(selected: Vec<Loaded>, (mode, seeds): Seeds, args: &SweepArgs, out: Option<PathBuf>) -> RunPlan {
    let shard = args.shard.unwrap_or(Shard::UNSHARDED);
    let selection = args.shard.map(|_| {
        let mut parts = Vec::new();
        for loaded in &selected {
            let seeds = seeds.as_ref().unwrap_or(&loaded.scenario.seeds);
            parts.push(format!("{} {seeds:?}", identity::scenario_key(loaded)));
        }
        identity::hash(parts.iter().map(String::as_str))
    });
    let selected = selected.into_iter().enumerate();
    let scenarios = selected.map(|(index, loaded)| {
        let seeds = seeds.clone().unwrap_or_else(|| loaded.scenario.seeds.clone());
        let seeds = match mode {
            Mode::For(_) => shard.unending(seeds.start),
            Mode::PerScenario | Mode::One | Mode::Sweep => {
                let is_cut = loaded.scenario.expect == Expectation::Pass;
                shard.part(index, seeds, is_cut)
            }
        };
        (loaded, seeds)
    });
    // Drop the scenarios whose seeds all belong to other shards.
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

/// The seed of a replay: from the flag, else from the environment, else from the failure that the file records.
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

/// Records selected scenarios as not checked, because `reason` prevents their trials from running.
pub fn not_run<'a>(scenarios: impl IntoIterator<Item = &'a Loaded>, reason: &str) -> Requirements {
    let mut not_run = Requirements::default();
    for loaded in scenarios {
        not_run.set(Requirement::open(Kind::Scenario, &loaded.scenario.name).idle(reason));
    }
    not_run
}

/// Whether a scenario involves real programs.
pub fn needs_exec(scenario: &Scenario) -> bool {
    !scenario.programs.is_empty()
        || !scenario.pipelines.is_empty()
        || !scenario.invariants.is_empty()
        || scenario.command.is_some()
}

/// Reads a file for `--exec`.
pub fn load_to_exec(path: &Path, command: &[OsString], overrides: &Overrides) -> Result<Loaded, PlanError> {
    let loaded = programs::load_in(Time::Virtual, path, command, &overrides.assignments)?;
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

/// The number of trials to run in parallel: `jobs`, or else the number of cores.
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

fn only(Seed(seed): Seed) -> Range<u64> {
    seed..seed + 1
}
