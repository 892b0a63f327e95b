//! The `trial` command.
//!
//! [`args`] parses the command line, and [`plan`] turns it into cases. Each subcommand has a module, which runs its
//! cases on the sweep engine.
#![forbid(unsafe_code)]

mod acls;
mod args;
mod backend;
mod bands;
mod baseline;
mod capacity;
mod catalogue;
mod columns;
mod conclusion;
mod confirm;
mod diagnose;
mod doctor;
mod drill;
mod exit;
mod explain;
mod explain_topics;
mod export;
mod filter;
mod folder;
mod grid;
mod hunt;
mod init;
mod lint;
mod live;
mod merge;
mod mutate;
mod nearby;
mod overrides;
mod plan;
mod play;
mod printer;
mod progress;
mod publish;
mod quirks;
mod recorded;
mod recording;
mod replay;
mod report;
mod resume;
mod run;
mod shard;
mod signals;
mod stale;
mod summary;
mod trial;
mod trial_line;
mod vary;
mod verdict;
mod verify;
mod wall_clock;
mod watchdog;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::CommandFactory;
use sim_runner::load::shipped;

use args::{CommandLine, TrialCommand};
pub use exit::Exit;
use sim_scenario::secrets;
use stale::Destinations;
pub use trial::Runner;
use trial::Simulator;
pub use trial_line::TrialLine;

/// The inputs that the command takes from its process and environment.
struct Host {
    simulator: Simulator,
    /// The command line after `--exec` and `--`.
    command: Vec<OsString>,
    /// The value of `TRIAL_SEED`.
    seed_variable: Option<String>,
    /// Whether the command is running in GitHub Actions.
    on_github: bool,
    /// The job summary file of GitHub Actions (`GITHUB_STEP_SUMMARY`).
    job_summary: Option<PathBuf>,
    destinations: Destinations,
}

/// Runs the command with the process's arguments.
pub fn main(scenarios: shipped::Table) -> ExitCode {
    main_with(scenarios, sim_runner::trial::run)
}

/// Runs the command with `runner` instead of [`sim_runner::trial::run`].
pub fn main_with(scenarios: shipped::Table, runner: Runner) -> ExitCode {
    if let Some(exit) = sim_programs::builtin::commands::run_if_builtin() {
        return exit;
    }
    shipped::install(scenarios);
    let arguments = stale::resolve_latest(std::env::args_os().collect());
    let argv = Vec::from_iter(arguments.iter().map(|arg| arg.to_string_lossy().into_owned()));
    secrets::hide_in_arguments(&argv);
    // Parse before clearing old results, because parsing loads the baseline, which may be one of them.
    let parsed = CommandLine::parse_with_command(&arguments);
    let destinations = Destinations::of(&arguments);
    let mut printer = printer::Printer::new(false, false);
    let cleared = destinations.clear(&mut printer);
    if let Err(error) = cleared.and_then(|()| parsed.as_ref().map_or(Ok(()), |_| destinations.check())) {
        let exit = plan::PlanError::from(error).report(&mut printer);
        return printer.end(exit).into();
    }
    let (line, command) = match parsed {
        Ok(parsed) => parsed,
        Err(error) if error.use_stderr() => {
            let mut printer = printer::Printer::new(false, false);
            let message = match printer.terminal && printer.colour() {
                true => error.render().ansi().to_string(),
                false => error.render().to_string(),
            };
            // The message may quote an invalid assignment, so mask any secrets in it.
            let values = argv
                .iter()
                .map(|arg| arg.trim_start_matches("--set=").trim_start_matches("--vary="));
            printer.report(
                values.fold(message, |message, value| match secrets::masked_assignment(value) {
                    masked if masked == value => message,
                    masked => message.replace(value, &masked),
                }),
            );
            return printer.end(Exit::Usage).into();
        }
        Err(error) => {
            // `--help` and `--version` are not errors. Ignore a failure to print, since the pipe may be closed.
            let _ = error.print();
            return Exit::AsExpected.into();
        }
    };
    let seed_variable = std::env::var_os("TRIAL_SEED").map(|seed| seed.to_string_lossy().into_owned());
    let host = Host {
        simulator: Simulator(runner),
        command,
        seed_variable,
        on_github: std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true"),
        job_summary: std::env::var_os("GITHUB_STEP_SUMMARY").map(PathBuf::from),
        destinations,
    };
    let exit = match &line.verb {
        TrialCommand::Init(args) if args.exec => init::init_service(args, &host.command),
        TrialCommand::Init(args) => init::init(&args.path, &args.from, args.client.as_deref(), &args.profile),
        TrialCommand::Run(args) if args.exec => live::run_programs(args, &host),
        TrialCommand::Run(args) => run::run(args, &host),
        TrialCommand::Play(args) => play::play(args, &host),
        TrialCommand::Replay(args) => replay::replay(args, &host),
        TrialCommand::Shrink(args) => diagnose::shrink(args, &host),
        TrialCommand::Why(args) => diagnose::why(args, &host),
        TrialCommand::Confirm(args) => confirm::confirm(args, &host),
        TrialCommand::Drill(args) => drill::drill(args, &host),
        TrialCommand::Mutate(args) => mutate::mutate(args, &host),
        TrialCommand::Hunt(args) => hunt::hunt(args, &host),
        TrialCommand::Serve(args) => live::serve(args, &host),
        TrialCommand::Fault(args) => live::fault::fault(args),
        TrialCommand::List {
            paths,
            shipped,
            filters,
        } => catalogue::list(&args::scenario_paths(paths, *shipped), filters),
        TrialCommand::Report(args) => report::report(args),
        TrialCommand::Acls { folder } => acls::acls(folder),
        TrialCommand::Merge(args) => merge::merge(args, &host),
        TrialCommand::Completions { shell } => {
            clap_complete::generate(*shell, &mut CommandLine::command(), "trial", &mut std::io::stdout());
            Exit::AsExpected
        }
        TrialCommand::Man => match merge::manual() {
            Ok(()) => Exit::AsExpected,
            Err(_) => Exit::Internal,
        },
        TrialCommand::Explain { name } => explain::explain(&name.join(" ")),
        TrialCommand::Doctor { json } => doctor::doctor(*json),
        TrialCommand::Schema => catalogue::schema(),
        TrialCommand::Quirks(args) => quirks::quirks(args, &host),
        TrialCommand::Capacity(args) => capacity::capacity(args, &host),
        TrialCommand::Lint { paths, json } => lint::lint(paths, *json),
    };
    exit.into()
}
