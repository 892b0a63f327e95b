//! Selects the scenarios of `trial run --exec`, and decides between real and virtual time.

use sim_programs::databases;
use sim_programs::executors::virtual_time;
use sim_programs::programs;
use sim_runner::load::files::{self, Loaded};
use sim_scenario::scenario::Time;

use super::REAL_TIME_JOBS_PER_CORE;
use crate::args::{RunArgs, scenario_paths};
use crate::overrides::Overrides;
use crate::plan::{PlanError, RunPlan, needs_exec, not_run, plan_programs, selected};
use crate::{Host, grid};

/// All trials of a run share an executor, so one scenario in real time puts all of them in real time.
pub(super) fn plan(args: &RunArgs, host: &Host) -> Result<(RunPlan, Time), PlanError> {
    let (chosen, skipped): (Vec<Loaded>, Vec<Loaded>) = selected(read_all(args)?, &args.filters)?
        .into_iter()
        .partition(|loaded| needs_exec(&loaded.scenario) || !host.command.is_empty());
    if chosen.is_empty() {
        return Err(sim_programs::LoadError::NothingToExec.into());
    }
    let is_real_time = chosen.iter().any(|loaded| loaded.scenario.time == Some(Time::Real));
    let time = if is_real_time { Time::Real } else { Time::Virtual };
    let load = |file: &Loaded, overrides: &Overrides| -> Result<Loaded, PlanError> {
        let mut loaded = programs::load_in(time, &file.path, &host.command, &overrides.assignments)?;
        loaded.scenario.name.clone_from(&file.scenario.name);
        if is_real_time {
            drop(databases::commands::reserve_ports(&loaded.scenario).map_err(PlanError::Host)?);
        }
        Ok(overrides.apply(loaded)?)
    };
    let (scenarios, cells) = grid::expand(&chosen, &args.vary, &args.overrides, load)?;
    let mut plan = plan_programs(args, scenarios, host.seed_variable.as_deref())?;
    plan.cells = cells;
    plan.skipped = not_run(&skipped, "it has no programs, and runs only without `--exec`");
    if is_real_time && args.jobs.is_none() {
        plan.jobs *= REAL_TIME_JOBS_PER_CORE;
    }
    Ok((plan, time))
}

/// Reads the files without setting up their databases, since a filter may yet exclude them.
fn read_all(args: &RunArgs) -> Result<Vec<Loaded>, PlanError> {
    let mut all = Vec::new();
    for found in files::find(&scenario_paths(&args.paths, args.shipped))? {
        let time = if args.real_time || !virtual_time::IS_SUPPORTED {
            Time::Real
        } else {
            programs::time_of(&found.path, &args.overrides.assignments).unwrap_or(Time::Virtual)
        };
        let mut loaded = files::load_for_real_clients(&found.path, Some(time))?;
        loaded.scenario.name = found.name;
        all.push(loaded);
    }
    Ok(all)
}
