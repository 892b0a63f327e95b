//! The steps that run once before the load: migrations before the applications, and seed data after them.
//!
//! Each is a program with `ready = { exit = 0 }`, and `depends_on` gives their order.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use sim_import::Message;
use sim_scenario::scenario::{Command, ProgramGroup, Ready, Restart};

use crate::Inputs;
use crate::deployment::is_host_name;
use crate::group::GroupExt;
use crate::hosts::Hosts;
use crate::hosts::Script;

/// Adds the steps for `--sql`, `--migrate`, `--seed-sql` and `--seed-command`, in that order.
pub(crate) fn add(hosts: &mut Hosts, args: &Inputs) -> Result<(), Message> {
    let mut earlier = Vec::new();
    for argument in &args.sql {
        let mut script = Script::parse("--sql", argument, hosts)?;
        // An init script can only run in the server's default database, so a script for another runs as a separate
        // step.
        if script.database.is_some() {
            let step = step(hosts, "schema");
            script.step = Some(step.name.clone());
            add_before_applications(hosts, step, &mut earlier);
        }
        hosts.scripts.push(script);
    }
    for argument in &args.migrate {
        let step = with_command(step(hosts, "migrate"), "--migrate", argument, hosts)?;
        add_before_applications(hosts, step, &mut earlier);
    }
    for argument in &args.seed_sql {
        let mut script = Script::parse("--seed-sql", argument, hosts)?;
        script.require_one_server("--seed-sql", hosts)?;
        let step = step(hosts, "seed");
        script.step = Some(step.name.clone());
        hosts.scripts.push(script);
        add_last(hosts, step);
    }
    for argument in &args.seed_command {
        let step = with_command(step(hosts, "seed"), "--seed-command", argument, hosts)?;
        add_last(hosts, step);
    }
    Ok(())
}

fn step(hosts: &Hosts, purpose: &str) -> ProgramGroup {
    let mut step = ProgramGroup::named(purpose);
    let mut number = 1;
    // Number steps without a hyphen, since `seed-1` is the host name of an instance of `seed`.
    while hosts.programs.iter().any(|program| program.is_named(&step.name)) {
        number += 1;
        step.name = format!("{purpose}{number}");
    }
    step.ready = Some(Ready::Exit);
    step
}

/// Sets the step's command from `[SERVICE=]COMMAND`. The step gets the variables and the image of that service, or of
/// the only application.
fn with_command(mut step: ProgramGroup, flag: &str, argument: &str, hosts: &Hosts) -> Result<ProgramGroup, Message> {
    let find = |name: &str| hosts.programs.iter().find(|program| program.name == name);
    let is_application = |program: &&ProgramGroup| hosts.runs(program) && !program.is_server() && !program.is_job();
    let applications = Vec::from_iter(hosts.programs.iter().filter(is_application));
    let error = |text: &str| {
        let names = Vec::from_iter(applications.iter().map(|program| program.name.as_str())).join(", ");
        Message::new(
            flag,
            text,
            format!("write `{flag} 'SERVICE=COMMAND'`, with one of [{names}]"),
        )
    };
    let (service, line) = match argument.split_once('=') {
        Some((name, line)) if find(name).is_some() => (find(name), line),
        // A lowercase name must be a service. An uppercase one is a variable, as in `ENV=test make migrate`.
        Some((name, _)) if is_host_name(name) && name.contains(char::is_lowercase) => {
            return Err(error(&format!("there is no service `{name}`")));
        }
        _ if applications.len() == 1 => (Some(applications[0]), argument),
        _ if applications
            .iter()
            .all(|program| program.image.is_none() && program.env.is_empty()) =>
        {
            (None, argument)
        }
        _ => return Err(error("it is unclear whose variables the command needs")),
    };
    if line.trim().is_empty() {
        return Err(error("the command is empty"));
    }
    step.command = Command::Shell(line.to_owned());
    let Some(service) = service.cloned() else {
        return Ok(step);
    };
    if service.image.is_some() {
        step.entrypoint = Some(Vec::new());
        // Run a plain command without a shell, since the image may have none.
        let is_plain = |letter: char| letter.is_alphanumeric() || " ._-/:@".contains(letter);
        if line.chars().all(is_plain) {
            step.command = Command::Argv(line.split_whitespace().map(str::to_owned).collect());
        }
    }
    let jobs = service
        .depends_on
        .into_iter()
        .filter(|name| find(name).is_some_and(ProgramGroup::is_job));
    Ok(ProgramGroup {
        depends_on: jobs.collect(),
        env: service.env,
        image: service.image,
        user: service.user,
        working_dir: service.working_dir,
        volumes: service.volumes,
        ..step
    })
}

/// Adds a step that waits for the servers and the `earlier` steps. Every program that it does not wait for is made to
/// wait for it.
fn add_before_applications(hosts: &mut Hosts, mut step: ProgramGroup, earlier: &mut Vec<String>) {
    step.restart = Some(Restart::Never);
    let servers = hosts.programs.iter().filter(|program| program.is_server());
    for name in servers.map(|server| &server.name).chain(earlier.last()) {
        step.depend_on(name);
    }
    let mut awaited = BTreeSet::new();
    let mut pending = step.depends_on.clone();
    while let Some(name) = pending.pop() {
        if let Some(program) = hosts.programs.iter().find(|program| program.name == name)
            && awaited.insert(name)
        {
            pending.extend_from_slice(&program.depends_on);
        }
    }
    for program in hosts
        .programs
        .iter_mut()
        .filter(|program| !awaited.contains(&program.name))
    {
        program.depend_on(&step.name);
    }
    earlier.push(step.name.clone());
    hosts.programs.push(step);
}

fn add_last(hosts: &mut Hosts, mut step: ProgramGroup) {
    // Retry on failure: a program without a known `ready` condition may still be creating its tables.
    step.restart = Some(Restart::OnFailure);
    for program in &hosts.programs {
        step.depend_on(&program.name);
    }
    hosts.programs.push(step);
}
