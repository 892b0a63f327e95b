//! Builds the first draft from the command line and the Compose files, before the service has run.

use std::path::Path;

use chrono::{DateTime, Utc};
use reports::escape::{file_name, terminal};
use sim_import::Options;
use sim_runner::sweep::wall::epoch_millis;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::Command;
use sim_scenario::scenario::request_text::Url;

use super::draft::Draft;
use super::error::Error;
use super::hosts::{Hosts, is_reserved};
use super::load::Load;
use super::{images, omissions, sources, steps};
use crate::deployment::{Origin, Program, deployment, is_host_name};
use crate::group::GroupExt;
use crate::{Console, Inputs};

pub(super) fn draft(args: &Inputs, command: Vec<String>, console: &mut dyn Console) -> Result<Draft, Error> {
    let uses_images = command.is_empty() && args.program.is_empty();
    if uses_images && args.from.is_empty() || command.is_empty() && args.service.is_some() {
        return Err(Error::NoCommand);
    }
    let load = load(&args.request)?;
    if let Some(topic) = args.topic.iter().find(|topic| valid_topic_name(topic).is_err()) {
        return Err(Error::Topic(terminal(topic)));
    }
    let options = Options {
        client: None,
        profiles: &args.profile,
        read: &sources::read_file,
    };
    let named = args.program.iter().filter_map(|argument| argument.split('=').next());
    let named = Vec::from_iter(named.chain(args.service.as_deref()));
    let origin = if uses_images {
        Origin::Images
    } else {
        Origin::Host(&named)
    };
    let deployment = sources::read_all(&args.from)
        .and_then(|sources| deployment(&sources, options, origin))
        .map_err(Error::Import)?;
    for note in &deployment.notes {
        console.report(terminal(note));
    }
    for warning in &deployment.warnings {
        console.report(format!("warning: {warning}"));
    }
    let mut programs = deployment.programs;
    if uses_images {
        images::prepare(&mut programs, &args.from, console)?;
    } else {
        add_commands(&mut programs, args, command)?;
        omissions::check_databases(&mut programs, console);
    }
    omissions::check_commands(&mut programs, &named, console);
    programs.sort_by_key(|program| program.is_commented_out || program.group.is_server() || program.group.is_job());
    omissions::check_keys(&programs, console);
    let idle = programs.iter().filter(|program| program.is_commented_out);
    let jobs = programs
        .iter()
        .filter(|program| program.group.is_job() && !program.is_commented_out);
    let mut hosts = Hosts {
        called_by_jobs: jobs.flat_map(|job| job.group.depends_on.clone()).collect(),
        commented_out: idle.map(|program| program.group.name.clone()).collect(),
        programs: programs.into_iter().map(|program| program.group).collect(),
        replaced: deployment.replaced,
        ..Hosts::default()
    };
    for (host, port) in &deployment.brokers {
        hosts.add_broker(host, *port);
    }
    steps::add(&mut hosts, args).map_err(Error::Import)?;
    let topics = deployment.topics.into_iter().chain(args.topic.clone()).collect();
    Ok(Draft {
        hosts,
        topics,
        topic_settings: deployment.topic_settings,
        load,
        // Round the clock up, so that a certificate created a moment ago is already valid.
        wall_clock: next_minute(),
        ..Draft::default()
    })
}

fn load(arguments: &[String]) -> Result<Option<Load>, Error> {
    let mut requests = Vec::new();
    for argument in arguments {
        requests.extend(crate::request::requests(argument, &sources::read_file).map_err(Error::Import)?);
    }
    // Validate URLs here, because an error from parsing the draft would quote the URL, which may contain a token.
    for request in &requests {
        Url::parse(&request.url).map_err(|(problem, hint)| Error::Url(problem, hint))?;
    }
    Ok(Load::new(requests))
}

/// Derives a program name from the command's script, class or executable.
fn program_name(command: &[String]) -> Option<String> {
    let mut files = command.iter().skip(1).filter(|word| Path::new(word).is_file());
    let path = Path::new(files.next().or(command.first())?);
    let name = file_name(&path.file_stem().unwrap_or_default().to_string_lossy());
    let is_plain = name.starts_with(char::is_alphabetic) && is_host_name(&name) && !name.contains('.');
    Some(if is_plain && !is_reserved(&name) {
        name
    } else {
        "service".to_owned()
    })
}

/// Assigns commands to the services. The service of the command after `--` is moved to the front.
fn add_commands(programs: &mut Vec<Program>, args: &Inputs, command: Vec<String>) -> Result<(), Error> {
    for argument in &args.program {
        add_program(programs, argument)?;
    }
    let Some(name) = program_name(&command) else {
        return Ok(());
    };
    let mut service = match chosen(programs, args.service.as_deref(), &name, &command)? {
        Some(index) => programs.remove(index),
        None => outside_compose(programs, name),
    };
    service.group.command = Command::Argv(command);
    // Unless others depend on the service, drop its readiness check: its port may be a debugger's, and the runs will
    // show when it is ready.
    if !programs
        .iter()
        .any(|other| other.group.depends_on.contains(&service.group.name))
    {
        service.group.ready = None;
    }
    programs.insert(0, service);
    Ok(())
}

/// Adds a program from a `NAME=COMMAND` argument.
fn add_program(programs: &mut Vec<Program>, argument: &str) -> Result<(), Error> {
    let parts = argument
        .split_once('=')
        .filter(|(name, line)| is_host_name(name) && !is_reserved(name) && !line.trim().is_empty());
    let (name, line) = parts.ok_or_else(|| Error::Program(terminal(argument)))?;
    let known = programs.iter().position(|program| program.group.name == name);
    let index = known.unwrap_or(programs.len());
    if known.is_none() {
        let mut added = Program::named(name);
        for database in programs.iter().filter(|program| program.group.database.is_some()) {
            added.group.depend_on(&database.group.name);
        }
        programs.push(added);
    }
    programs[index].group.command = Command::Shell(line.to_owned());
    Ok(())
}

/// The Compose services that have no command yet, with their indices.
fn applications(programs: &[Program]) -> impl Iterator<Item = (usize, &Program)> {
    let programs = programs.iter().enumerate();
    programs.filter(|(_, program)| program.lacks_command())
}

/// The index of the Compose service that the command starts, or `None` if it starts none of them.
fn chosen(programs: &[Program], given: Option<&str>, name: &str, command: &[String]) -> Result<Option<usize>, Error> {
    let matching = |test: &dyn Fn(&Program) -> bool| {
        Vec::from_iter(
            applications(programs)
                .filter(|(_, program)| test(program))
                .map(|(index, _)| index),
        )
    };
    let unclear = |why: String| {
        let names = Vec::from_iter(applications(programs).map(|(_, program)| terminal(&program.group.name)));
        Error::Service(why, names.join(", "))
    };
    if let Some(given) = given {
        let index = matching(&|program| program.group.name == given).pop();
        return index
            .map(Some)
            .ok_or_else(|| unclear(format!("the files have no application `{}`", terminal(given))));
    }
    let runs_same_file = |word: &String| Path::new(word).file_stem().is_some_and(|stem| stem == name);
    // Heuristics, from the most reliable to the least.
    let candidates = [
        matching(&|program| command.len() > 1 && program.words.ends_with(&command[1..])),
        matching(&|program| program.group.name == name),
        matching(&|program| program.words.iter().any(runs_same_file)),
        matching(&|program| program.is_built && !program.group.is_job()),
    ];
    match candidates.iter().find(|indices| indices.len() == 1) {
        Some(indices) => Ok(Some(indices[0])),
        None if candidates.iter().all(Vec::is_empty) => Ok(None),
        None => Err(unclear("it is unclear which service the command starts".to_owned())),
    }
}

/// Creates a program for a service that is not in the Compose files. It starts after all those that are.
fn outside_compose(programs: &[Program], mut name: String) -> Program {
    while programs.iter().any(|program| program.group.is_named(&name)) {
        name += "-service";
    }
    let mut service = Program::named(&name);
    for other in programs {
        service.group.depend_on(&other.group.name);
    }
    service
}

/// The current time, rounded up to a whole minute.
fn next_minute() -> DateTime<Utc> {
    DateTime::from_timestamp_millis(epoch_millis().next_multiple_of(60_000) as i64).unwrap_or_default()
}
