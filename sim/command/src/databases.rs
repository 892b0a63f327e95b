//! The database servers among a scenario's programs.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use reports::escape::terminal;
use sim_databases::Prepared;
use sim_scenario::scenario::{ProgramGroup, Scenario};

use super::portable;

/// Each server with the name of its program. `base` is the folder of the scenario's file.
///
/// The first call builds the servers' templates, and later ones find them in the cache.
pub fn prepare<'a>(scenario: &'a Scenario, base: &Path) -> io::Result<Vec<(&'a str, Prepared)>> {
    let attached = portable::attach(scenario);
    let directory = base.join(attached.directory.as_deref().unwrap_or("."));
    let mut servers = Vec::new();
    for (group, attached) in scenario.programs.iter().zip(&attached.programs) {
        if let Some(database) = &attached.database {
            let variables = attached.env.iter().map(|(name, value)| {
                let value = sim_gateway::expand(value, |name| std::env::var_os(name));
                (name.clone(), value.to_string_lossy().into_owned())
            });
            let prepared = sim_databases::prepare(database, &variables.collect(), &directory);
            servers.push((
                group.name.as_str(),
                prepared.map_err(|cause| failure(group, &cause.to_string()))?,
            ));
        }
    }
    Ok(servers)
}

/// In real time the servers listen on the host's ports, so their trials take turns by holding the guard.
///
/// # Errors
/// When a port is taken. The programs would otherwise write to whatever database listens there.
pub fn reserve_ports(scenario: &Scenario) -> io::Result<Option<MutexGuard<'static, ()>>> {
    static TURN: Mutex<()> = Mutex::new(());
    let mut guard = None;
    for group in &scenario.programs {
        let Some(database) = &group.database else { continue };
        guard.get_or_insert_with(|| TURN.lock().unwrap_or_else(PoisonError::into_inner));
        TcpListener::bind((Ipv4Addr::LOCALHOST, database.port)).map_err(|cause| {
            let hint = "give the database another `port`, or use virtual time, where a trial has all ports to itself";
            failure(group, &format!("port {}: {cause}\n  hint: {hint}", database.port))
        })?;
    }
    Ok(guard)
}

fn failure(group: &ProgramGroup, cause: &str) -> io::Error {
    io::Error::other(format!(
        "cannot start the database `{}`: {cause}",
        terminal(&group.name)
    ))
}
