//! The database servers among a scenario's programs.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use reports::escape::terminal;
use reports::secrets::Redactor;
use sim_events::clocks::EPOCH;
use sim_scenario::scenario::{DatabaseQuery, ProgramGroup, Scenario, Time};

use crate::databases::Prepared;
use crate::databases::query::Plan;
use crate::gateway::expand;
use crate::{containers, portable, temp_space};

/// Prepares the installed (not containerized) servers, and returns each with its program's name. `base` is the folder
/// of the scenario file.
///
/// The first call builds the servers' templates, and later ones find them in the cache.
pub fn prepare<'a>(scenario: &'a Scenario, base: &Path) -> io::Result<Vec<(&'a str, Prepared)>> {
    let attached = portable::attach(scenario);
    let directory = base.join(attached.directory.as_deref().unwrap_or("."));
    let start = (scenario.time == Some(Time::Virtual)).then(|| wall_clock(scenario));
    let mut servers = Vec::new();
    for (group, attached) in scenario.programs.iter().zip(&attached.programs) {
        if let Some(database) = attached.database.as_ref().filter(|_| group.image.is_none()) {
            temp_space::check_space()?;
            let prepared = crate::databases::prepare(database, &variables(attached)?, &directory, start);
            servers.push((
                group.name.as_str(),
                prepared.map_err(|cause| {
                    // The cause quotes the server's output, so redact it like any program's output.
                    let secrets = portable::secret_values(scenario, &[]);
                    let redactor = Redactor::default().with(secrets.iter().map(String::as_str));
                    failure(group, &redactor.redact(&cause.to_string()))
                })?,
            ));
        }
    }
    Ok(servers)
}

/// The plan by which a source or a sink reads its database. The secrets in `scenario` must already be resolved.
pub fn query_plan(scenario: &Scenario, query: &DatabaseQuery, time: Time) -> io::Result<Plan> {
    let mut named = scenario.programs.iter().filter(|group| group.name == query.program);
    let (group, mut database) = named
        .find_map(|group| Some((group, group.server()?)))
        .expect("a valid query names a database");
    let arguments = Vec::from_iter(database.args.iter().map(Into::into));
    let arguments = expand::arguments(&arguments, &expand::variables(&[], &group.env)?)?;
    database.args = arguments.iter().map(|word| word.display().to_string()).collect();
    let host = if time == Time::Virtual {
        group.host_name()
    } else {
        Ipv4Addr::LOCALHOST.to_string()
    };
    let plan = if let Some(name) = &group.image {
        let image = containers::image(name, containers::directory(scenario))?;
        let mut variables = image.config.env.iter().cloned().chain(variables(group)?).collect();
        containers::read_login_files(&mut variables, group, containers::directory(scenario));
        Plan::new(
            query,
            &database,
            &variables,
            &host,
            Some(&|client| image.has_executable(client)),
        )
    } else {
        Plan::new(query, &database, &variables(group)?, &host, None)
    };
    plan.map_err(|cause| failure(group, &cause.to_string()))
}

fn variables(group: &ProgramGroup) -> io::Result<BTreeMap<String, String>> {
    let variables = expand::variables(&[], &group.env)?.into_iter();
    Ok(variables
        .map(|(name, value)| (name.display().to_string(), value.display().to_string()))
        .collect())
}

/// When a trial in virtual time starts, in nanoseconds since the Unix epoch.
pub fn wall_clock(scenario: &Scenario) -> u64 {
    scenario.wall_clock.map_or(EPOCH, |millis| millis * 1_000_000)
}

/// Checks that the ports of the servers and stubs are free, and returns a lock guard if there are any. In real time
/// these are the host's ports, so such trials must run one at a time.
pub fn reserve_ports(scenario: &Scenario) -> io::Result<Option<MutexGuard<'static, ()>>> {
    static PORTS: Mutex<()> = Mutex::new(());
    let mut guard = None;
    for group in &scenario.programs {
        let (ports, advice) = match (&group.database, &group.stub) {
            (Some(database), _) => (vec![database.port], "give the database another `port`"),
            (_, Some(stub)) => (stub.ports.clone(), "give the stub other `ports`"),
            _ => continue,
        };
        guard.get_or_insert_with(|| PORTS.lock().unwrap_or_else(PoisonError::into_inner));
        for port in ports {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|cause| {
                let hint = format!("{advice}, or use virtual time, where a trial has all ports to itself");
                failure(group, &format!("port {port}: {cause}\n  hint: {hint}"))
            })?;
        }
    }
    Ok(guard)
}

fn failure(group: &ProgramGroup, cause: &str) -> io::Error {
    let kind = if group.stub.is_some() { "stub" } else { "database" };
    io::Error::other(format!("cannot start the {kind} `{}`: {cause}", terminal(&group.name)))
}
