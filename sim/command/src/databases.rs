//! The database servers among a scenario's programs.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use reports::escape::terminal;
use sim_databases::Prepared;
use sim_gateway::expand;
use sim_history::clocks::EPOCH;
use sim_scenario::scenario::{ProgramGroup, Scenario, Time};

use super::{portable, temporary};

/// Each server with the name of its program. `base` is the folder of the scenario's file.
///
/// The first call builds the servers' templates, and later ones find them in the cache.
pub fn prepare<'a>(scenario: &'a Scenario, base: &Path) -> io::Result<Vec<(&'a str, Prepared)>> {
    let attached = portable::attach(scenario);
    let directory = base.join(attached.directory.as_deref().unwrap_or("."));
    let start = (scenario.time == Some(Time::Virtual)).then(|| wall_clock(scenario));
    let mut servers = Vec::new();
    for (group, attached) in scenario.programs.iter().zip(&attached.programs) {
        if let Some(database) = &attached.database {
            temporary::check_room()?;
            let variables = expand::variables(&[], &attached.env)?.into_iter();
            let variables = variables.map(|(name, value)| (name.display().to_string(), value.display().to_string()));
            let prepared = sim_databases::prepare(database, &variables.collect(), &directory, start);
            servers.push((
                group.name.as_str(),
                prepared.map_err(|cause| failure(group, &cause.to_string()))?,
            ));
        }
    }
    Ok(servers)
}

/// When a trial in virtual time starts, in nanoseconds since the Unix epoch.
pub fn wall_clock(scenario: &Scenario) -> u64 {
    scenario.wall_clock.map_or(EPOCH, |millis| millis * 1_000_000)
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
