//! Removes the parts of a Compose file that cannot run on this machine, and tells the user.

use std::env;

use reports::escape::terminal;
use sim_scenario::scenario::Ready;

use super::hosts::Hosts;
use crate::Console;

/// Leaves out the servers and init scripts that cannot run here. The service may not need them.
pub(super) fn check_databases(hosts: &mut Hosts, console: &mut dyn Console) {
    for program in &mut hosts.programs {
        let Some(database) = &mut program.database else {
            continue;
        };
        let name = terminal(&program.name);
        if let Err(error) = sim_databases::check_installed(database.kind) {
            console.report(format!("warning: the database `{name}` is left as a comment: {error}"));
            hosts.uninstalled.insert(program.name.clone());
        }
        for path in std::mem::take(&mut database.init) {
            let (usable, errors) = sim_databases::usable_scripts(database.kind, &path);
            database.init.extend(usable);
            for error in errors {
                console.report(format!("warning: `{name}` starts without an init script: {error}"));
            }
        }
    }
}

/// Lists the keys that the running programs lose. Without `curl`, that includes their health checks.
pub(super) fn check_keys(hosts: &mut Hosts, console: &mut dyn Console) {
    let path = env::var_os("PATH").unwrap_or_default();
    if !env::split_paths(&path).any(|folder| folder.join("curl").is_file()) {
        for program in hosts.programs.iter_mut().filter(|program| program.image.is_none()) {
            if let Some(Ready::Command(_)) = program.health_check {
                program.health_check = program.port.map(Ready::Port);
                program.left_out.insert("healthcheck, which needs curl".to_owned());
            }
        }
    }
    let affected = hosts
        .programs
        .iter()
        .filter(|program| hosts.runs(program) && !program.left_out.is_empty());
    let lists = Vec::from_iter(affected.map(|program| {
        let keys = Vec::from_iter(program.left_out.iter().map(String::as_str));
        format!("{} ({})", program.name, keys.join(", "))
    }));
    if !lists.is_empty() {
        let hint = if hosts.commands.is_empty() {
            "a scenario has no such keys, so check that the services work without them"
        } else {
            "programs run on this machine and see its files, so check the paths in their `env`"
        };
        console.report(format!(
            "warning: left out these parts of the Compose file: {}\n  hint: {hint}",
            terminal(&lists.join(", "))
        ));
    }
}
