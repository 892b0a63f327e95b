//! `trial run --exec` and `trial serve`: trials with real clients.

pub mod fault;
mod selection;
mod serving;

use std::net::IpAddr;
use std::sync::Arc;

use sim_programs::executors::real_time::{Mode, RealTime, ServeOptions};
use sim_programs::executors::virtual_time::{Rerun, VirtualTime};
use sim_programs::gateway::Echo;
use sim_programs::portable;
use sim_runner::load::files::{self, Loaded};
use sim_runner::sweep::keep::Store;
use sim_runner::sweep::summary::Notes;
use sim_runner::trial::outcome::{ExtraClients, Unenforced};
use sim_scenario::scenario::{Security, Time};

use super::Host;
use super::args::live::ServeArgs;
use super::args::{RunArgs, SweepArgs};
use super::exit::Exit;
use super::plan::{PlanError, RunPlan, plan_serve};
use super::printer::Printer;
use super::run::{Run, open};
use super::signals::{interruption, set_by_signals};

const BROKER_PORT: u16 = 9092;
const CONTROL_PORT: u16 = 9091;
/// A trial in real time mostly waits, so several can share a core.
const REAL_TIME_JOBS_PER_CORE: usize = 4;

/// The scenario of `trial serve` without a file: a cluster that is as fast as the host allows.
const DEFAULT_SCENARIO: &str = r#"
[cluster]
brokers = 3
network = { latency_min = "10us", latency_mean = "10us" }
hardware = { cpu_per_request = "0s", cpu_per_byte = "0s", fsync = "0s", nic = "100GB/s", disk = "100GB/s" }
"#;

/// The flags that both subcommands share, besides those of their plan.
struct Options {
    bind: IpAddr,
    advertise: Option<String>,
    json: bool,
    is_verbose: bool,
}

/// `trial run --exec`: runs a command or the scenarios' programs against their clusters.
pub fn run_programs(args: &RunArgs, host: &Host) -> Exit {
    let planned = selection::plan(args, host);
    let mode = matches!(planned, Ok((_, Time::Real))).then_some(Mode::Exec);
    let options = Options {
        bind: args.bind,
        advertise: args.advertise.clone(),
        json: args.json,
        is_verbose: args.verbose,
    };
    run(planned.map(|(plan, _)| plan), mode, &options, &args.sweep, host)
}

/// Serves a cluster until it is interrupted.
pub fn serve(args: &ServeArgs, host: &Host) -> Exit {
    let loaded = match &args.file {
        Some(file) => files::load_for_real_clients(file, None),
        None => {
            let version = args.kafka_version.unwrap_or_default();
            files::text_for_real_clients("serve", &format!("{DEFAULT_SCENARIO}version = \"{version}\"\n"))
        }
    };
    let default_control = if args.port == BROKER_PORT { CONTROL_PORT } else { 0 };
    let control_bind = args
        .control_bind
        .map(|ip| serving::token().map(|token| (ip, token)))
        .transpose();
    let mode = Mode::Serve(ServeOptions {
        port: args.port,
        registry_port: args.registry_port,
        advertised_ports: args.advertise_ports.clone(),
        is_managed: args.managed,
        no_verdict: args.no_verdict,
        control_port: args.control_port.unwrap_or(default_control),
        control_bind: control_bind.as_ref().ok().cloned().flatten(),
    });
    let sweep = SweepArgs {
        strict: args.strict,
        ..SweepArgs::default()
    };
    let plan = || {
        let mut loaded = loaded?.assigned_for_real_clients(&args.overrides.assignments, None)?;
        portable::detach(&mut loaded, None).map_err(PlanError::Host)?;
        control_bind.map_err(PlanError::Host)?;
        serving::check_ports(args, loaded.scenario.cluster.all_brokers()).map_err(PlanError::Host)?;
        plan_serve(loaded, args, &sweep, host.seed_variable.as_deref())
    };
    let options = Options {
        bind: args.bind,
        advertise: args.advertise.clone(),
        json: args.json,
        is_verbose: args.verbose,
    };
    run(plan(), Some(mode), &options, &sweep, host)
}

/// Runs the plan in real time if `mode` is given, and otherwise in virtual time.
fn run(
    plan: Result<RunPlan, PlanError>,
    mode: Option<Mode>,
    options: &Options,
    sweep: &SweepArgs,
    host: &Host,
) -> Exit {
    let mut printer = Printer::new(options.json, sweep.quiet);
    let ran = plan.and_then(|plan| {
        let (no_verdict, is_managed) = match &mode {
            Some(Mode::Serve(serving)) => (serving.no_verdict, serving.is_managed),
            _ => (false, false),
        };
        let temporary = no_verdict
            .then(tempfile::tempdir)
            .transpose()
            .map_err(PlanError::Host)?;
        let store = match &temporary {
            Some(folder) => Store::at(folder.path()),
            // Never resume an earlier sweep, because the programs may have changed since.
            None => open(&plan, false, host)?.0,
        };
        let interrupted = interruption();
        if is_managed {
            serving::stop_on_input(Arc::clone(&interrupted));
        }
        for (loaded, _) in &plan.scenarios {
            warn(loaded, mode.as_ref(), options.bind, &mut printer);
        }
        let echo = match mode {
            Some(Mode::Serve(_)) => Echo::No,
            _ if sweep.quiet || !plan.is_single_trial() => Echo::No,
            _ if options.json => Echo::Stderr,
            _ => Echo::Inherit,
        };
        let Some(mode) = mode else {
            let mut cold = VirtualTime::new()?;
            let mut executor = cold.rerunning(Rerun::Failures);
            executor.echo = echo;
            executor.interrupted = Arc::clone(&interrupted);
            // Shrinking needs its own stop flag, because it runs after `--fail-fast` has cancelled the sweep's
            // executor.
            cold.interrupted = set_by_signals(Arc::default());
            let warm = cold.warm();
            let mut run = Run::new(plan, &executor, &store, Some(&cold.interrupted));
            run.is_verbose = options.is_verbose;
            run.shrinker.executor = &cold;
            run.shrinker.quick = Some(&warm);
            return Ok(run.complete(None, sweep, host, &mut printer));
        };
        let executor = RealTime {
            bind: options.bind,
            advertise: options.advertise.clone(),
            store: &store,
            interrupted: Arc::clone(&interrupted),
            mode,
            echo,
        };
        if no_verdict {
            return Ok(serving::run_unjudged(&plan, &executor, &interrupted, &mut printer));
        }
        let mut run = Run::new(plan, &executor, &store, Some(&interrupted));
        run.is_verbose = options.is_verbose;
        Ok(run.complete(None, sweep, host, &mut printer))
    });
    let exit = ran.unwrap_or_else(|error| {
        printer.report(error.render(printer.terminal));
        error.exit()
    });
    printer.end(exit)
}

/// Prints the warnings that the user should see before the trial starts.
fn warn(loaded: &Loaded, mode: Option<&Mode>, bind: IpAddr, printer: &mut Printer) {
    if matches!(mode, Some(Mode::Serve(_))) && !loaded.scenario.programs.is_empty() {
        printer.report("warning: the scenario's programs are not started; `trial run --exec` runs them");
    }
    if !bind.is_loopback() && !loaded.scenario.security.as_ref().is_some_and(Security::requires_secret) {
        printer.report(format!(
            "warning: listening on {} with no authentication: anyone who can reach it can read and write every topic",
            bind
        ));
    }
    // Warn now rather than in the summary, since these notes may explain why a client hangs waiting for a coordinator.
    if matches!(mode, Some(Mode::Serve(_))) {
        let notes = Notes::of(&loaded.scenario, &loaded.spans);
        for note in notes
            .important
            .into_iter()
            .chain(notes.doubts.not_checked().map(|one| one.reason.clone()))
        {
            printer.report(format!("warning: {note}"));
        }
    }
    for unenforced in Unenforced::all(&loaded.scenario, ExtraClients::RealClients) {
        printer.report(format!("warning: {unenforced}"));
    }
}
