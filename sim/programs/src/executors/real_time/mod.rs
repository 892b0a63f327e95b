//! The executor of real clients in real time: a trial's ports, processes and recording.

mod credentials;
mod unsupported;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use reports::escape::{json_line, terminal};
use serde_json::{Map, json};
use sim_runner::sweep::executor::{Executor, Finished, Scratch};
use sim_runner::sweep::identity;
use sim_runner::sweep::keep::{STATE, Store};
use sim_runner::sweep::wall::{self, timed};
use sim_runner::trial::{Wanted, on_fresh_thread};
use sim_scenario::scenario::{Scenario, Time};
use sim_world::world::external::{self, GatewayLocation};

use crate::databases;
use crate::gateway::control::Token;
use crate::gateway::{Addresses, Echo, Header, Options, Reactor, Recorder, Stop};
use crate::{RECORDING, portable, programs};
use credentials::Credentials;

/// Runs trials with real clients in real time. Such a trial can only be reproduced from its recording.
pub struct RealTime<'a> {
    /// The address that brokers listen on. They also advertise it, unless `advertise` is set.
    pub bind: IpAddr,
    pub advertise: Option<String>,
    pub store: &'a Store,
    pub interrupted: Arc<AtomicBool>,
    pub mode: Mode,
    /// Where the command's output is shown.
    pub echo: Echo,
}

/// The options of `trial serve`.
pub struct ServeOptions {
    pub port: u16,
    pub control_port: u16,
    pub registry_port: u16,
    pub advertised_ports: Vec<u16>,
    pub control_bind: Option<(IpAddr, Token)>,
    /// Whether a test library started the server.
    pub is_managed: bool,
    pub no_verdict: bool,
}

pub enum Mode {
    Serve(ServeOptions),
    /// Runs the scenario's programs. `directory` is the folder of the scenario file.
    Exec,
}

impl Executor for RealTime<'_> {
    fn is_deterministic(&self) -> bool {
        false
    }

    fn runs_programs(&self) -> bool {
        true
    }

    fn cancel(&self) {
        self.interrupted.store(true, Ordering::Relaxed);
    }

    fn execute(&self, scenario: &Scenario, seed: u64, requested: Wanted<'_>) -> io::Result<Finished> {
        let _ports_guard = match self.mode {
            Mode::Exec => databases::commands::reserve_ports(scenario)?,
            Mode::Serve(_) => None,
        };
        let mut scratch = Scratch {
            folder: self.store.scratch(scenario, seed).map_err(io::Error::other)?,
            scenario: Box::new(scenario.case(seed).into_owned()),
        };
        let scenario = &mut *scratch.scenario;
        programs::raise_limits(scenario);
        if let Mode::Serve(_) = self.mode {
            // `trial serve` starts no programs, so clear the settings about starting them.
            for group in &mut scenario.programs {
                group.restart = None;
                group.ready = None;
                group.depends_on.clear();
            }
        }
        let state = std::path::absolute(scratch.folder.join(STATE))?;
        std::fs::create_dir(&state)?;
        let (mut reactor, paced) = Reactor::bind(self.options(scenario, seed, &scratch.folder, state)?)?;
        let credentials = Credentials::issue(scenario, &mut reactor)?;
        let location = GatewayLocation {
            host: reactor.addresses().host.clone(),
            ports: reactor.addresses().ports.clone(),
            ends_with_duration: matches!(self.mode, Mode::Exec) && scenario.command.is_none(),
            searches_stores: false,
        };
        // Booting the cluster takes simulated time but no real time. Backdate time 0 by that much, so that the
        // simulated wall clock matches the host's when the cluster is ready.
        let boot = on_fresh_thread(|| external::boot_time(scenario, seed, &location));
        scenario.wall_clock = scenario
            .wall_clock
            .filter(|_| scenario.time != Some(Time::Virtual))
            .or(Some(wall::epoch_millis().saturating_sub(boot.as_millis() as u64)));

        let header = Header {
            version: identity::build().to_owned(),
            scenario: scenario.name.clone(),
            seed,
            site: location,
        };
        let mut gateway = Recorder::create(&scratch.folder.join(RECORDING), &header, paced)?;
        let announcement = announcement(scenario, &reactor.variables());
        let finished = thread::scope(|scope| {
            // Ignore write errors: the trial continues even if nobody reads these lines.
            let warn =
                |warning: &str| drop(io::stderr().write_all(format!("warning: {}\n", terminal(warning)).as_bytes()));
            let ready = |addresses: &Addresses| {
                if matches!(&self.mode, Mode::Serve(serving) if serving.is_managed) {
                    let _ = writeln!(io::stdout(), "{announcement}");
                } else if let Mode::Serve(_) = self.mode {
                    let _ = writeln!(io::stderr(), "control={}", addresses.control);
                    credentials.iter().for_each(Credentials::announce);
                    let _ = writeln!(io::stderr(), "schema.registry.url={}", addresses.registry);
                    let _ = writeln!(io::stdout(), "bootstrap.servers={}", addresses.bootstrap(0));
                }
            };
            let reactor = thread::Builder::new()
                .name("gateway".to_owned())
                .spawn_scoped(scope, move || reactor.run(ready, warn))?;
            let unsupported = unsupported::in_real_time(scenario, seed);
            unsupported.iter().for_each(|warning| warn(warning));
            let mut finished = timed(seed, || {
                crate::run(scenario, seed, &header.site, &mut gateway, requested)
            });
            finished.outcome.untested.extend(unsupported);
            let recorded = gateway.finish().map(drop);
            reactor
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            recorded.map(|()| finished)
        })?;
        Ok(Finished {
            scratch: Some(scratch),
            ..finished
        })
    }
}

impl<'a> RealTime<'a> {
    /// An executor for scenarios from [`programs::load_in`], which listens on loopback and shows no output.
    pub fn quiet(store: &'a Store) -> RealTime<'a> {
        RealTime {
            bind: Ipv4Addr::LOCALHOST.into(),
            advertise: None,
            store,
            interrupted: Arc::default(),
            mode: Mode::Exec,
            echo: Echo::No,
        }
    }

    fn options(&self, scenario: &Scenario, seed: u64, scratch: &Path, state: PathBuf) -> io::Result<Options> {
        let (serving, commands) = match &self.mode {
            Mode::Serve(serving) => {
                let clients = 1 + scenario.instances().count() + scenario.queries().count();
                let mut commands = vec![None; clients];
                commands[0] = Some(programs::main_command(Vec::new(), None, scratch, Echo::No));
                (Some(serving), commands)
            }
            Mode::Exec => (
                None,
                programs::commands(scenario, Time::Real, Path::new("."), scratch, self.echo)?,
            ),
        };
        let is_judged = serving.is_some_and(|serving| !serving.no_verdict);
        let bind = self.bind;
        let default_host = if bind.is_unspecified() {
            "localhost".to_owned()
        } else {
            bind.to_string()
        };
        Ok(Options {
            bind,
            host: self.advertise.clone().unwrap_or(default_host),
            port: serving.map_or(0, |serving| serving.port),
            control_port: serving.map_or(0, |serving| serving.control_port),
            control_bind: serving.and_then(|serving| serving.control_bind.clone()),
            advertised_ports: serving.map_or(Vec::new(), |serving| serving.advertised_ports.clone()),
            brokers: scenario.cluster.broker_nodes(),
            spare_brokers: scenario.cluster.spare_brokers,
            registry: scenario.registry.clone(),
            registry_port: serving.map_or(0, |serving| serving.registry_port),
            commands,
            seed,
            state,
            interrupted: Arc::clone(&self.interrupted),
            on_interrupt: if is_judged { Stop::Judge } else { Stop::Abort },
        })
    }
}

/// The JSON line that the test libraries wait for. Secrets that they already have in their own environment appear by
/// name only.
fn announcement(scenario: &Scenario, variables: &[(OsString, OsString)]) -> String {
    let secrets = portable::inherited_secrets();
    let mut environment = Map::new();
    let mut inherited = Vec::new();
    // Omit `TRIAL_PROGRAM`, which would tell a library that it runs inside `trial run --exec`.
    for (name, value) in variables.iter().filter(|(name, _)| name != "TRIAL_PROGRAM") {
        let name = name.to_string_lossy().into_owned();
        let is_secret =
            portable::is_password_variable(scenario, &name) || secrets.iter().any(|(known, _)| *known == name);
        if is_secret && std::env::var_os(&name).as_ref() == Some(value) {
            inherited.push(name);
        } else {
            environment.insert(name, value.to_string_lossy().into());
        }
    }
    json_line(&json!({ "environment": environment, "inherited": inherited }).to_string())
}
