//! The programs of a trial in virtual time: orders from the world, and exits back to it.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitStatus;
use std::{env, fs, io};

use broker_core::random::Random;
use mio::Registry;
use sim_history::clocks::{EPOCH, FRACTION_BITS, NodeClocks};
use sim_history::history::SimTime;
use sim_supervisor::{Clock, Clocks, Launch, ProgramId, Supervisor};
use sim_world::traced::Line;
use sim_world::world::external::{Arrival, Order};

use super::output::{Lines, Stream};
use crate::command::{Addresses, Command, GRACE, LINGER, Watch, failure};
use crate::tail::Tail;

/// The folders of `TRIAL_STATE` and `TMPDIR`, in the supervisor's.
pub(super) const STATE: &str = "state";
const TEMPORARY: &str = "tmp";
/// What a monotonic clock shows at time 0, in nanoseconds. It is far from the wall clock, as on a real host.
const UPTIME: u64 = 1_000_000_000_000;
/// These differ between two shells, or between the verbs of one, and would move everything in a program's memory.
const VOLATILE: [&str; 10] = [
    "_",
    "OLDPWD",
    "PWD",
    "SHLVL",
    "SSH_CLIENT",
    "SSH_CONNECTION",
    "SSH_TTY",
    "TMUX_PANE",
    "WINDOWID",
    "PYTEST_CURRENT_TEST",
];

const _: () = assert!(FRACTION_BITS == Clock::RATE_BITS);

pub(super) struct Programs {
    clients: Vec<Client>,
    seed: u64,
    /// Orders wait here until the cluster is ready.
    early: Option<Vec<(usize, u32, Order)>>,
    /// With the time by which each is reported, whatever its connections do.
    exits: Vec<(SimTime, Arrival)>,
    lines: Lines,
}

struct Client {
    command: Option<(Command, Launch)>,
    clocks: Clocks,
    running: Option<Run>,
    /// Whether its readiness has been reported.
    has_announced: bool,
}

struct Run {
    number: u32,
    program: ProgramId,
    streams: [Stream; 2],
    /// When it is killed, once it has been asked to stop.
    stop_by: Option<SimTime>,
}

impl Run {
    fn tails(&self) -> [Tail; 2] {
        self.streams.each_ref().map(|stream| stream.sink.tail.clone())
    }
}

/// Trial's own environment, less what would make two runs differ.
fn environment(folder: &Path) -> BTreeMap<OsString, OsString> {
    let mut variables: BTreeMap<OsString, OsString> = env::vars_os().collect();
    variables.retain(|name, _| !VOLATILE.iter().any(|volatile| name == volatile));
    // Files in /tmp would outlast the trial, and parallel trials of one seed would draw the same names for them.
    let temporary = folder.join(TEMPORARY);
    let mut java_options = OsString::from(format!("-Djava.io.tmpdir=\"{}\"", temporary.display()));
    if let Some(given) = env::var_os("JAVA_TOOL_OPTIONS") {
        java_options.extend([" ".into(), given]);
    }
    variables.insert("JAVA_TOOL_OPTIONS".into(), java_options);
    variables.insert("TMPDIR".into(), temporary.into());
    // A run that compiles a module has another heap than one that loads it, and buffered lines have no time.
    for name in ["PYTHONDONTWRITEBYTECODE", "PYTHONUNBUFFERED"] {
        variables.entry(name.into()).or_insert_with(|| "1".into());
    }
    variables
}

impl Programs {
    pub fn new(
        commands: Vec<Option<Command>>,
        addresses: &Addresses,
        seed: u64,
        supervisor: &Supervisor,
    ) -> io::Result<Programs> {
        for folder in [STATE, TEMPORARY].map(|name| supervisor.folder().join(name)) {
            fs::create_dir(&folder)?;
            fs::set_permissions(&folder, PermissionsExt::from_mode(0o1777))?;
        }
        let (shared, state) = (
            environment(supervisor.inner_folder()),
            supervisor.inner_folder().join(STATE),
        );
        let clients = commands.into_iter().enumerate().map(|(client, command)| Client {
            command: command.map(|command| {
                let variables = command.variables(client, addresses, seed, &state);
                let launch = Launch {
                    name: command.name.clone(),
                    argv: command.argv.clone(),
                    directory: command.directory.clone(),
                    environment: shared.clone().into_iter().chain(variables).collect(),
                };
                (command, launch)
            }),
            clocks: Clocks {
                monotonic: Clock::starting_at(0),
                wall: Clock::starting_at(EPOCH),
            },
            running: None,
            has_announced: false,
        });
        Ok(Programs {
            clients: clients.collect(),
            seed,
            early: Some(Vec::new()),
            exits: Vec::new(),
            lines: Lines::default(),
        })
    }

    /// The cluster is ready.
    pub fn begin(&mut self, supervisor: &mut Supervisor, registry: &Registry) {
        for (client, run, order) in self.early.take().into_iter().flatten() {
            self.order(client, run, order, supervisor, registry);
        }
    }

    /// Programs that are running keep their random numbers.
    pub fn reseed(&mut self, seed: u64, supervisor: &mut Supervisor) {
        self.seed = seed;
        supervisor.reseed(seed);
    }

    pub fn set_clocks(&mut self, client: usize, clocks: &NodeClocks, supervisor: &mut Supervisor) {
        let [mut monotonic, wall] =
            clocks
                .lines()
                .map(|(SimTime(since), reading, rate)| Clock { since, reading, rate });
        monotonic.reading = monotonic.reading + UPTIME - EPOCH;
        let client = &mut self.clients[client];
        client.clocks = Clocks { monotonic, wall };
        if let Some(run) = &client.running {
            supervisor.set_clocks(run.program, client.clocks);
        }
    }

    pub fn order(
        &mut self,
        client: usize,
        number: u32,
        order: Order,
        supervisor: &mut Supervisor,
        registry: &Registry,
    ) {
        if let Some(early) = &mut self.early {
            return early.push((client, number, order));
        }
        let (now, has_no_command) = (SimTime(supervisor.now()), self.clients[client].command.is_none());
        match (
            order,
            self.clients[client].running.as_mut().filter(|run| run.number == number),
        ) {
            (Order::Start, _) if client == 0 && has_no_command => {}
            (Order::Start, _) => {
                self.end(client, supervisor);
                if let Err(failure) = self.start(client, number, supervisor, registry) {
                    self.exits.push((
                        now,
                        Arrival::Exited {
                            client,
                            run: number,
                            failure,
                        },
                    ));
                }
            }
            (Order::Stop, Some(run)) => {
                run.stop_by.get_or_insert(now + GRACE);
                supervisor.terminate(run.program);
            }
            (Order::Pause | Order::Resume, Some(run)) => supervisor.set_paused(run.program, order == Order::Pause),
            (Order::Kill, Some(_)) => drop(self.end(client, supervisor)),
            (_, None) => {}
        }
    }

    /// Fails if nothing runs afterwards, with the reason if that is a failure.
    fn start(
        &mut self,
        client: usize,
        number: u32,
        supervisor: &mut Supervisor,
        registry: &Registry,
    ) -> Result<(), Option<String>> {
        let Client {
            command,
            clocks,
            running,
            ..
        } = &mut self.clients[client];
        let (command, launch) = command.as_ref().ok_or(None)?;
        let seed = Random::new(self.seed, &format!("program {} run {number}", command.name)).next_u64();
        let mut spawn = || {
            let [stdout_sink, stderr_sink] = command.sinks()?;
            let (program, [stdout, stderr]) = supervisor.spawn(launch, seed, *clocks)?;
            Ok(Run {
                number,
                program,
                streams: [
                    Stream::new(stdout, stdout_sink, client, registry)?.shown(command.watch != Watch::Listing),
                    Stream::new(stderr, stderr_sink, client, registry)?,
                ],
                stop_by: None,
            })
        };
        *running = Some(spawn().map_err(|error| command.start_failure(&error))?);
        Ok(())
    }

    /// Kills what is left of a client's run, and reads its output to the end.
    fn end(&mut self, client: usize, supervisor: &mut Supervisor) -> Option<Run> {
        let Client { command, running, .. } = &mut self.clients[client];
        let (mut run, name) = (running.take()?, &command.as_ref()?.0.name);
        supervisor.kill(run.program);
        for stream in &mut run.streams {
            stream.read(name, &mut self.lines, supervisor);
            stream.finish(name, &mut self.lines, supervisor);
        }
        Some(run)
    }

    /// Any exit is fine after the program was asked to stop.
    pub fn exited(&mut self, program: ProgramId, status: Option<ExitStatus>, supervisor: &mut Supervisor) {
        let runs = |client: &Client| client.running.as_ref().is_some_and(|run| run.program == program);
        let Some(client) = self.clients.iter().position(runs) else {
            return;
        };
        let run = self.end(client, supervisor).expect("it is running");
        let failure = status.and_then(failure).filter(|_| run.stop_by.is_none());
        let (command, _) = self.clients[client].command.as_ref().expect("it was running");
        let (arrivals, deadline) = (
            command.exit(client, run.number, failure, &run.tails()),
            SimTime(supervisor.now()) + LINGER,
        );
        self.exits
            .extend(arrivals.into_iter().map(|arrival| (deadline, arrival)));
    }

    pub fn kill_overdue(&mut self, supervisor: &mut Supervisor) {
        let runs = self.clients.iter().filter_map(|client| client.running.as_ref());
        let overdue = runs.filter(|run| run.stop_by.is_some_and(|deadline| deadline.0 <= supervisor.now()));
        for program in overdue.map(|run| run.program).collect::<Vec<_>>() {
            self.exited(program, None, supervisor);
        }
    }

    pub fn report_announcements(&mut self, arrivals: &mut Vec<Arrival>) {
        for (index, client) in self
            .clients
            .iter_mut()
            .enumerate()
            .filter(|(_, client)| !client.has_announced)
        {
            if let (Some((command, _)), Some(run)) = (&client.command, &client.running)
                && command.has_announced(&run.tails())
            {
                client.has_announced = true;
                arrivals.push(Arrival::Announced { client: index });
            }
        }
    }

    pub fn report_exits(&mut self, now: SimTime, is_connected: impl Fn(usize) -> bool, arrivals: &mut Vec<Arrival>) {
        let is_read = |exit: &Arrival| !matches!(exit, Arrival::Exited { client, .. } if is_connected(*client));
        let due = self
            .exits
            .extract_if(.., |(deadline, exit)| *deadline <= now || is_read(exit));
        arrivals.extend(due.map(|(_, exit)| exit));
    }

    pub fn read_output(&mut self, client: usize, supervisor: &mut Supervisor) {
        let Client { command, running, .. } = &mut self.clients[client];
        if let (Some((command, _)), Some(run)) = (command, running) {
            for stream in &mut run.streams {
                stream.read(&command.name, &mut self.lines, supervisor);
            }
        }
    }

    /// Ends all programs, and returns their lines.
    pub fn take_lines(&mut self, supervisor: &mut Supervisor) -> Vec<Line> {
        for client in 0..self.clients.len() {
            self.end(client, supervisor);
        }
        self.lines.take()
    }
}
