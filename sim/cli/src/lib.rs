//! The `trial` command.
//!
//! [`args`] parses the command line, and [`plan`] turns it into cases. Each verb has a module, which runs its cases on
//! the sweep engine of `sim-engine`.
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
mod export;
mod filter;
mod folder;
mod grid;
mod hunt;
mod init;
mod line;
mod lint;
mod live;
mod meanings;
mod merge;
mod mutate;
mod nearby;
mod overrides;
mod plan;
mod play;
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
mod vary;
mod verdict;
mod verify;
mod voice;
mod wall;
mod watchdog;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::CommandFactory;
use sim_runner::load::shipped;

use args::{CommandLine, Verb};
pub use exit::Exit;
pub use line::TrialLine;
use sim_scenario::secrets;
use stale::Destinations;
pub use trial::Runner;
use trial::Simulator;

/// What the command has from its process.
struct Host {
    simulator: Simulator,
    /// What follows `--exec` and `--`.
    command: Vec<OsString>,
    /// The value of `TRIAL_SEED`.
    seed_variable: Option<String>,
    /// Whether GitHub Actions runs it.
    on_github: bool,
    /// Where GitHub Actions takes the page of the job from.
    job_page: Option<PathBuf>,
    destinations: Destinations,
}

/// The whole command, with the process's arguments.
pub fn main(scenarios: shipped::Table) -> ExitCode {
    main_with(scenarios, sim_runner::trial::run)
}

/// The command with another runner in the place of [`sim_runner::trial::run`].
pub fn main_with(scenarios: shipped::Table, runner: Runner) -> ExitCode {
    if let Some(exit) = sim_programs::builtin::commands::run_if_host() {
        return exit;
    }
    shipped::install(scenarios);
    let arguments = stale::resolve_latest(std::env::args_os().collect());
    let words = Vec::from_iter(arguments.iter().map(|word| word.to_string_lossy().into_owned()));
    secrets::hide_in_arguments(&words);
    // Parsing loads the baseline, which may be among the results that are cleared next.
    let parsed = CommandLine::parse_with_command(&arguments);
    let destinations = Destinations::of(&arguments);
    let mut voice = voice::Voice::new(false, false);
    let cleared = destinations.clear(&mut voice);
    if let Err(error) = cleared.and_then(|()| parsed.as_ref().map_or(Ok(()), |_| destinations.check())) {
        let exit = plan::PlanError::from(error).report(&mut voice);
        return voice.end(exit).into();
    }
    let (line, command) = match parsed {
        Ok(parsed) => parsed,
        Err(error) if error.use_stderr() => {
            let mut voice = voice::Voice::new(false, false);
            let message = match voice.terminal && voice.colour() {
                true => error.render().ansi().to_string(),
                false => error.render().to_string(),
            };
            // The message may quote an invalid assignment.
            let values = words
                .iter()
                .map(|word| word.trim_start_matches("--set=").trim_start_matches("--vary="));
            voice.report(
                values.fold(message, |message, value| match secrets::masked_assignment(value) {
                    masked if masked == value => message,
                    masked => message.replace(value, &masked),
                }),
            );
            return voice.end(Exit::Usage).into();
        }
        Err(error) => {
            // Help and version are answers, not mistakes. Nobody may be left to read them.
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
        job_page: std::env::var_os("GITHUB_STEP_SUMMARY").map(PathBuf::from),
        destinations,
    };
    let exit = match &line.verb {
        Verb::Init(args) if args.exec => init::init_service(args, &host.command),
        Verb::Init(args) => init::init(&args.path, &args.from, args.client.as_deref(), &args.profile),
        Verb::Run(args) if args.exec => live::run_programs(args, &host),
        Verb::Run(args) => run::run(args, &host),
        Verb::Play(args) => play::play(args, &host),
        Verb::Replay(args) => replay::replay(args, &host),
        Verb::Shrink(args) => diagnose::shrink(args, &host),
        Verb::Why(args) => diagnose::why(args, &host),
        Verb::Confirm(args) => confirm::confirm(args, &host),
        Verb::Drill(args) => drill::drill(args, &host),
        Verb::Mutate(args) => mutate::mutate(args, &host),
        Verb::Hunt(args) => hunt::hunt(args, &host),
        Verb::Serve(args) => live::serve(args, &host),
        Verb::Fault(args) => live::fault::fault(args),
        Verb::List {
            paths,
            shipped,
            filters,
        } => catalogue::list(&args::places(paths, *shipped), filters),
        Verb::Report(args) => report::report(args),
        Verb::Acls { folder } => acls::acls(folder),
        Verb::Merge(args) => merge::merge(args, &host),
        Verb::Completions { shell } => {
            clap_complete::generate(*shell, &mut CommandLine::command(), "trial", &mut std::io::stdout());
            Exit::AsExpected
        }
        Verb::Man => match merge::manual() {
            Ok(()) => Exit::AsExpected,
            Err(_) => Exit::Internal,
        },
        Verb::Explain { name } => explain::explain(&name.join(" ")),
        Verb::Doctor { json } => doctor::doctor(*json),
        Verb::Schema => catalogue::schema(),
        Verb::Quirks(args) => quirks::quirks(args, &host),
        Verb::Capacity(args) => capacity::capacity(args, &host),
        Verb::Lint { paths, json } => lint::lint(paths, *json),
    };
    exit.into()
}
