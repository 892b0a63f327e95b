//! The executor of real clients in real time: a trial's ports, processes and recording.

use core::time::Duration;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use reports::escape::{self, terminal};
use sim_gateway::{Addresses, Command, Echo, Header, Options, Reactor, Recorder, Stop};

use crate::command::args::live::LiveArgs;
use crate::command::recording::RECORDING;
use crate::command::trial::timed;
use crate::command::{identity, wall};
use crate::runner::{self, Wanted, on_fresh_thread};
use crate::scenario::Scenario;
use crate::sweep::executor::{Executor, Finished, Scratch};
use crate::sweep::keep::Store;
use crate::world::external::{self, Site};

/// Runs trials with real clients. Each repeats only from its recording.
pub(super) struct RealTime<'a> {
    pub args: &'a LiveArgs,
    pub store: &'a Store,
    pub interrupted: Arc<AtomicBool>,
    pub mode: Mode<'a>,
}

pub(super) enum Mode<'a> {
    Serve {
        port: u16,
        control_port: u16,
    },
    /// The scenario's programs run in `directory`.
    Exec {
        command: &'a [OsString],
        directory: PathBuf,
        echo: Echo,
    },
}

impl Executor for RealTime<'_> {
    fn is_deterministic(&self) -> bool {
        false
    }

    fn cancel(&self) {
        self.interrupted.store(true, Ordering::Relaxed);
    }

    fn execute(&self, scenario: &Scenario, seed: u64, wanted: Wanted<'_>) -> io::Result<Finished> {
        let mut scratch = Scratch {
            folder: self.store.scratch(scenario, seed).map_err(io::Error::other)?,
            scenario: Box::new(scenario.case(seed).into_owned()),
        };
        let scenario = &mut *scratch.scenario;
        raise_limits(scenario);
        let (reactor, paced) = Reactor::bind(self.options(scenario, seed, &scratch.folder))?;
        let site = Site {
            host: reactor.addresses().host.clone(),
            ports: reactor.addresses().ports.clone(),
            ends_with_duration: matches!(self.mode, Mode::Exec { command: [], .. }),
        };
        // The boot is skipped, so time 0 lies that far in the past.
        let boot = on_fresh_thread(|| external::boot_time(scenario, seed, &site));
        scenario.wall_clock = scenario
            .wall_clock
            .or(Some(wall::epoch_millis().saturating_sub(boot.as_millis() as u64)));

        let header = Header {
            version: identity::build().to_owned(),
            scenario: scenario.name.clone(),
            seed,
            site,
        };
        let mut gateway = Recorder::create(&scratch.folder.join(RECORDING), &header, paced)?;
        let finished = thread::scope(|scope| {
            // The trial goes on if nobody reads these lines.
            let warn =
                |warning: &str| drop(io::stderr().write_all(format!("warning: {}\n", terminal(warning)).as_bytes()));
            let ready = |addresses: &Addresses| {
                if let Mode::Serve { .. } = self.mode {
                    let _ = writeln!(io::stderr(), "control={}", addresses.control);
                    let _ = writeln!(io::stdout(), "bootstrap.servers={}", addresses.bootstrap(0));
                }
            };
            let reactor = thread::Builder::new()
                .name("gateway".to_owned())
                .spawn_scoped(scope, move || reactor.run(ready, warn))?;
            let finished = timed(seed, || {
                runner::run_real(scenario, seed, &header.site, &mut gateway, wanted)
            });
            let recorded = gateway.finish();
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

impl RealTime<'_> {
    fn options(&self, scenario: &Scenario, seed: u64, scratch: &Path) -> Options {
        let instances = scenario
            .programs
            .iter()
            .flat_map(|group| (1..=group.count).map(move |number| (group, number)));
        let (ports, on_interrupt, commands) = match &self.mode {
            Mode::Serve { port, control_port } => {
                ((*port, *control_port), Stop::Judge, vec![None; instances.count() + 1])
            }
            Mode::Exec {
                command,
                directory,
                echo,
            } => {
                let command = (!command.is_empty()).then(|| Command {
                    name: "external".to_owned(),
                    argv: command.to_vec(),
                    directory: None,
                    log: scratch.join("command.log"),
                    echo: *echo,
                });
                let programs = instances.map(|(group, number)| Command {
                    name: format!("{}/{number}", group.name),
                    argv: group.argv().into_iter().map(OsString::from).collect(),
                    directory: Some(directory.clone()),
                    log: scratch.join(format!("{}-{number}.log", escape::file_name(&group.name))),
                    echo: Echo::No,
                });
                (
                    (0, 0),
                    Stop::Abort,
                    [command].into_iter().chain(programs.map(Some)).collect(),
                )
            }
        };
        let bind = self.args.bind;
        let own = if bind.is_unspecified() {
            "localhost".to_owned()
        } else {
            bind.to_string()
        };
        Options {
            bind,
            host: self.args.advertise.clone().unwrap_or(own),
            port: ports.0,
            control_port: ports.1,
            brokers: scenario.cluster.brokers,
            commands,
            seed,
            interrupted: Arc::clone(&self.interrupted),
            on_interrupt,
        }
    }
}

/// The default limits are made for trials of seconds. Those that the scenario has set stay.
fn raise_limits(scenario: &mut Scenario) {
    const DAY: Duration = Duration::from_secs(24 * 3600);
    let empty = crate::load::files::text_for_real_clients("defaults", "").expect("an empty scenario is valid");
    let (planned, defaults) = (scenario.duration.saturating_add(scenario.settle), empty.scenario.limits);
    let limits = &mut scenario.limits;
    for (limit, default, raised) in [
        (&mut limits.events, defaults.events, 2_000_000_000),
        (&mut limits.records, defaults.records, 20_000_000),
        (&mut limits.memory, defaults.memory, 4 << 30),
    ] {
        *limit = if *limit == default { raised } else { *limit };
    }
    if limits.sim_time == planned.saturating_mul(2) {
        limits.sim_time = limits.sim_time.max(DAY);
    }
}
