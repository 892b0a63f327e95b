//! The first draft: what the command line and the Compose files say, before the service has run.

use std::path::Path;

use chrono::{DateTime, Utc};
use reports::escape::{file_name, terminal};
use sim_engine::sweep::wall::epoch_millis;
use sim_import::Options;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::Command;
use sim_scenario::scenario::request_text::Url;

use super::draft::Draft;
use super::error::Error;
use super::hosts::{Hosts, is_reserved};
use super::load::Load;
use super::{images, omissions, sources};
use crate::Console;
use crate::Inputs;
use crate::deployment::{Origin, Program, deployment, is_host_name};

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
    let origin = if uses_images { Origin::Images } else { Origin::Host };
    let deployment = sources::read_all(&args.from)
        .and_then(|sources| deployment(&sources, options, origin))
        .map_err(Error::Import)?;
    for note in &deployment.notes {
        console.report(terminal(note));
    }
    for warning in &deployment.warnings {
        console.report(format!("warning: {warning}"));
    }
    let mut hosts = Hosts {
        programs: deployment.programs,
        brokers: deployment.brokers,
        sql: args.sql.clone(),
        ..Hosts::default()
    };
    for argument in &args.program {
        add_program(&mut hosts, argument)?;
    }
    if uses_images {
        images::prepare(&mut hosts, &args.from, console)?;
    } else {
        omissions::check_databases(&mut hosts, console);
    }
    if let Some(name) = program_name(&command) {
        let service = match chosen(&hosts, args.service.as_deref(), &name, &command)? {
            Some(index) => hosts.programs.remove(index),
            None => outside_compose(&hosts, name),
        };
        hosts.commands.insert(service.name.clone(), Command::Argv(command));
        // Its port may be a debugger's, and the runs will show when it is ready.
        hosts.programs.insert(0, Program { port: None, ..service });
    }
    hosts.programs.sort_by_key(|program| match &program.image {
        Some(image) => image.is_dashboard || program.database.is_some(),
        None => !hosts.commands.contains_key(&program.name),
    });
    omissions::check_keys(&mut hosts, console);
    let idle = applications(&hosts).map(|(_, program)| terminal(&program.name));
    let idle = Vec::from_iter(idle).join(", ");
    if !idle.is_empty() {
        console.report(format!(
            "warning: these services have no command, so they are left as comments: {idle}\n  \
             hint: start one with `--program 'NAME=COMMAND'`, or say with `--service NAME` that the command does"
        ));
    }
    let topics = deployment.topics.into_iter().chain(args.topic.clone()).collect();
    Ok(Draft {
        hosts,
        topics,
        topic_settings: deployment.topic_settings,
        provided: args.topic.iter().cloned().collect(),
        load,
        // A certificate that was made a moment ago is then valid.
        wall_clock: next_minute(),
        ..Draft::default()
    })
}

fn load(arguments: &[String]) -> Result<Option<Load>, Error> {
    let mut requests = Vec::new();
    for argument in arguments {
        requests.extend(crate::request::requests(argument, &sources::read_file).map_err(Error::Import)?);
    }
    // An error in the draft would quote the URL, which may hold a token.
    for request in &requests {
        Url::parse(&request.url).map_err(|(problem, hint)| Error::Url(problem, hint))?;
    }
    Ok(Load::new(requests))
}

/// The name of the script, class or executable.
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

/// Takes `NAME=COMMAND`.
fn add_program(hosts: &mut Hosts, argument: &str) -> Result<(), Error> {
    let parts = argument
        .split_once('=')
        .filter(|(name, line)| is_host_name(name) && !is_reserved(name) && !line.trim().is_empty());
    let (name, line) = parts.ok_or_else(|| Error::Program(terminal(argument)))?;
    match hosts.programs.iter_mut().find(|program| program.name == name) {
        Some(program) => {
            program.database = None;
            program.stub = None;
        }
        None => hosts.programs.push(Program {
            name: name.to_owned(),
            depends_on: hosts.databases().map(|(program, _)| program.name.clone()).collect(),
            ..Program::default()
        }),
    }
    hosts.commands.insert(name.to_owned(), Command::Shell(line.to_owned()));
    Ok(())
}

/// The Compose services that have no command yet, with their indices.
fn applications(hosts: &Hosts) -> impl Iterator<Item = (usize, &Program)> {
    let programs = hosts.programs.iter().enumerate();
    programs.filter(|(_, program)| program.database.is_none() && program.image.is_none() && !hosts.runs(program))
}

/// The index of the Compose service that the command starts, if it is one.
fn chosen(hosts: &Hosts, given: Option<&str>, name: &str, command: &[String]) -> Result<Option<usize>, Error> {
    let matching = |test: &dyn Fn(&Program) -> bool| {
        Vec::from_iter(
            applications(hosts)
                .filter(|(_, program)| test(program))
                .map(|(index, _)| index),
        )
    };
    let unclear = |why: String| {
        let names = Vec::from_iter(applications(hosts).map(|(_, program)| terminal(&program.name)));
        Error::Service(why, names.join(", "))
    };
    if let Some(given) = given {
        let index = matching(&|program| program.name == given).pop();
        return index
            .map(Some)
            .ok_or_else(|| unclear(format!("the files have no application `{}`", terminal(given))));
    }
    let runs_same_file = |word: &String| Path::new(word).file_stem().is_some_and(|stem| stem == name);
    // From the strongest sign to the weakest.
    let candidates = [
        matching(&|program| command.len() > 1 && program.command.ends_with(&command[1..])),
        matching(&|program| program.name == name),
        matching(&|program| program.command.iter().any(runs_same_file)),
        matching(&|program| program.is_built && !program.is_job),
    ];
    match candidates.iter().find(|indices| indices.len() == 1) {
        Some(indices) => Ok(Some(indices[0])),
        None if candidates.iter().all(Vec::is_empty) => Ok(None),
        None => Err(unclear("it is unclear which service the command starts".to_owned())),
    }
}

/// A service that runs beside the containers starts after all of them.
fn outside_compose(hosts: &Hosts, mut name: String) -> Program {
    while hosts.programs.iter().any(|program| program.is_named(&name)) {
        name += "-service";
    }
    let depends_on = hosts.programs.iter().map(|program| program.name.clone()).collect();
    Program {
        name,
        depends_on,
        ..Program::default()
    }
}

/// The time, rounded up to a whole minute.
fn next_minute() -> DateTime<Utc> {
    DateTime::from_timestamp_millis(epoch_millis().next_multiple_of(60_000) as i64).unwrap_or_default()
}
