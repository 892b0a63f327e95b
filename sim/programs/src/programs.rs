//! A scenario's real programs: where they run, their commands, and the limits of their trials.

use core::time::Duration;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use reports::escape;
use sim_runner::load::files::{self, Loaded};
use sim_scenario::faults::target::EXTERNAL;
use sim_scenario::scenario::{self, Limits, MainCommand, Query, Ready, Scenario, Time};
use sim_scenario::toml_file::assignment::Assignment;

use super::error::LoadError;
use super::{builtin, containers, databases, portable};
use crate::gateway::{Command, Echo, Watch};

/// Loads a scenario file for the given kind of time, and prepares its programs. Every file derived from the result is
/// [portable]. A non-empty `command` replaces the file's command.
pub fn load_in(time: Time, path: &Path, command: &[OsString], assignments: &[Assignment]) -> Result<Loaded, LoadError> {
    let mut loaded = read(path, Some(time), assignments)?;
    let mut given = None;
    if !command.is_empty() {
        let argv = command.iter().map(|word| path_text(Path::new(word)));
        given = Some(MainCommand {
            run: scenario::Command::Argv(argv.collect::<Result<_, _>>()?),
            directory: Some(path_text(&std::env::current_dir().map_err(LoadError::Host)?)?),
            ends_trial: loaded.scenario.command.as_ref().and_then(|command| command.ends_trial),
        });
    }
    portable::detach(&mut loaded, given).map_err(LoadError::Host)?;
    let scenario = &loaded.scenario;
    check_directories(scenario)?;
    if scenario.programs.is_empty() && scenario.command.is_none() {
        return Err(LoadError::NothingToExec);
    }
    builtin::requests::Plan::new(&portable::attach(scenario)).map_err(LoadError::Host)?;
    databases::commands::prepare(scenario, &base(path)).map_err(LoadError::Host)?;
    if cfg!(virtual_time) && scenario.programs.iter().any(|group| group.image.is_some()) {
        // Fill the image cache now, so that unpacking does not count against a trial's time limit.
        commands(scenario, time, &base(path), Path::new(""), Echo::No).map_err(LoadError::Host)?;
    }
    Ok(loaded)
}

/// Reads a scenario file for real clients, without preparing its programs. `time` overrides the file's setting.
pub fn read(path: &Path, time: Option<Time>, assignments: &[Assignment]) -> Result<Loaded, LoadError> {
    Ok(files::load_for_real_clients(path, time)?.assigned_for_real_clients(assignments, time)?)
}

/// The file's `time` setting. Also `None` if the file is invalid, since loading it reports that error.
pub fn time_of(path: &Path, assignments: &[Assignment]) -> Option<Time> {
    read(path, None, assignments).ok()?.scenario.time
}

/// The folder that a file's relative paths start from.
pub fn base(file: &Path) -> PathBuf {
    let folder = file.parent().filter(|folder| folder.is_dir());
    folder.map_or(PathBuf::from("."), Path::to_owned)
}

fn check_directories(scenario: &Scenario) -> Result<(), LoadError> {
    let attached = portable::attach(scenario);
    let is_used = !scenario.programs.is_empty() || scenario.queries().next().is_some();
    let directories = [
        attached.directory.filter(|_| is_used),
        attached.command.and_then(|command| command.directory),
    ];
    let missing = directories
        .into_iter()
        .flatten()
        .find(|directory| !Path::new(directory).is_dir());
    missing.map_or(Ok(()), |directory| Err(LoadError::Directory(directory)))
}

pub fn path_text(path: &Path) -> Result<String, LoadError> {
    let text = path.to_str().map(str::to_owned);
    text.ok_or_else(|| LoadError::NotUnicode(path.display().to_string()))
}

/// The command for each client. Index 0 is the scenario's main command, if it has one. `base` is the folder of the
/// scenario file, and `logs` is the folder for the commands' output. `time` differs from the scenario's under
/// `trial confirm`.
pub fn commands(
    scenario: &Scenario,
    time: Time,
    base: &Path,
    logs: &Path,
    echo: Echo,
) -> io::Result<Vec<Option<Command>>> {
    containers::check_support(scenario, time)?;
    let servers = databases::commands::prepare(scenario, base)?;
    let redacted = portable::secret_values(scenario, &[]);
    let scenario = &portable::attach(scenario);
    let argv = |command: &scenario::Command| command.argv().into_iter().map(OsString::from).collect();
    let directory = |given: &Option<String>| Some(base.join(given.as_deref().unwrap_or(".")));
    let command = scenario.command.as_ref();
    let command = command.map(|command| Command {
        redacted: redacted.clone(),
        ..main_command(argv(&command.run), directory(&command.directory), logs, echo)
    });
    let of = |name: String, log: &str, command, watch| Command {
        directory: directory(&scenario.directory),
        watch,
        redacted: redacted.clone(),
        ..Command::new(name, argv(command), logs.join(format!("{log}.log")))
    };
    let names = Vec::from_iter(scenario.instances().map(|(group, number)| {
        let log = format!("{}-{number}", escape::file_name(&group.name));
        (format!("{}/{number}", group.name), log)
    }));
    let programs = scenario
        .instances()
        .zip(names.clone())
        .map(|((group, _), (name, log))| {
            let watch = match &group.ready {
                Some(Ready::Output(text)) => Watch::Text(text.clone()),
                Some(Ready::Port(port)) => Watch::Port(*port),
                _ => Watch::Failure,
            };
            let mut command = of(name, &log, &group.command, watch);
            command.is_database = group.database.is_some();
            // A snapshot is taken before a program first opens its state files. A database does so at once, so it gains
            // nothing.
            command.wants_snapshot = !command.is_database;
            command.cores = group.cores.unwrap_or(1);
            command.env.clone_from(&group.env);
            if let Some((_, server)) = servers.iter().find(|(name, _)| *name == group.name) {
                command.argv.clone_from(&server.argv);
            }
            command
        });
    let queries = scenario.queries().map(|(query, command)| {
        let numbered =
            |role: &str, index: usize, watch| of(role.to_owned(), &format!("{role}.{}", index + 1), command, watch);
        match query {
            Query::Ready(instance) => {
                let (name, log) = &names[instance];
                of(name.clone(), &format!("{log}.ready"), command, Watch::Failure)
            }
            Query::Source(pipeline) => numbered("source", pipeline, Watch::Listing),
            Query::Sink(pipeline) => numbered("sink", pipeline, Watch::Listing),
            Query::Store(instance) => {
                let (_, log) = &names[instance];
                of("store".to_owned(), &format!("{log}.contents"), command, Watch::Listing)
            }
            Query::Invariant(index) => numbered("invariant", index, Watch::Violation),
        }
    });
    let mut commands = Vec::from_iter([command].into_iter().chain(programs.chain(queries).map(Some)));
    builtin::commands::install(scenario, time, &mut commands)?;
    containers::install(scenario, databases::commands::wall_clock(scenario), &mut commands)?;
    Ok(commands)
}

pub fn main_command(argv: Vec<OsString>, directory: Option<PathBuf>, logs: &Path, echo: Echo) -> Command {
    Command {
        directory,
        echo,
        wants_snapshot: true,
        ..Command::new(EXTERNAL.to_owned(), argv, logs.join("command.log"))
    }
}

/// Raises the default limits, which are meant for trials that last seconds. Limits that the scenario sets are kept.
pub fn raise_limits(scenario: &mut Scenario) {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    let empty = files::text_for_real_clients("defaults", "").expect("an empty scenario is valid");
    let (planned, defaults) = (scenario.duration.saturating_add(scenario.settle), empty.scenario.limits);
    let limits = &mut scenario.limits;
    for (limit, default, raised) in [
        (&mut limits.events, Limits::default_events(planned), 2_000_000_000),
        (&mut limits.records, defaults.records, 20_000_000),
        (&mut limits.memory, defaults.memory, 4 << 30),
    ] {
        *limit = if *limit == default { raised } else { *limit };
    }
    if limits.sim_time == planned.saturating_mul(2) {
        limits.sim_time = limits.sim_time.max(DAY);
    }
}
