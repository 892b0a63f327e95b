//! The lifecycle of a trial's programs, in real or virtual time. Executes the world's orders (start, stop, pause,
//! kill), and reports readiness and exits back.

use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use sim_events::history::SimTime;
use sim_world::world::external::{Arrival, ProcessCommand};

use crate::gateway::command::{Addresses, Command, Invocation, Watch, failure};
use crate::gateway::server::Sockets;
use crate::gateway::tail::Tail;

/// How long a program may take to stop before it is killed.
const GRACE: Duration = Duration::from_secs(15);
/// The grace period of a real Kafka node. Kafka abandons a controlled shutdown after five minutes.
const NODE_GRACE: Duration = Duration::from_secs(330);
/// An exit is reported once the program's connections and output have been drained, or after this long.
const LINGER: Duration = Duration::from_secs(1);

/// Runs processes, on the wall clock or under the supervisor. A client has at most one run at a time.
pub(crate) trait Backend {
    /// Starts a run, and returns the tails of its standard output and standard error.
    fn start(&mut self, client: usize, run: u32, command: &Command, invocation: Invocation) -> io::Result<[Tail; 2]>;
    fn terminate(&mut self, client: usize);
    fn terminate_database(&mut self, client: usize, _is_last: bool) {
        self.terminate(client);
    }
    fn set_paused(&mut self, client: usize, is_paused: bool);
    /// Kills all remaining processes of the run.
    fn kill(&mut self, client: usize);
    fn exit_status(&mut self, client: usize) -> Option<ExitStatus>;
    /// For a run that has just failed: a phrase for the error message that names the system call, if any, that the
    /// supervisor refused shortly before the failure.
    fn last_refusal(&self, _client: usize) -> Option<String> {
        None
    }
    /// Like `last_refusal`, for a refused call that most programs can do without. Also returns phrases: the call is
    /// blamed only if the run's output contains one of them.
    fn last_probe(&self, _client: usize) -> Option<(String, Vec<String>)> {
        None
    }
    fn is_listening(&mut self, client: usize, port: u16) -> bool;
}

pub(crate) struct Lifecycle {
    pub commands: Vec<Option<Command>>,
    /// A path that differs between runs, and the fixed text that replaces it in reported output, since that output goes
    /// into the digest.
    pub renamed: Option<(String, &'static str)>,
    clients: Vec<Client>,
    addresses: Addresses,
    seed: u64,
    state: PathBuf,
    /// The orders that are queued until the cluster is ready, as (client, run, order). `None` once it is ready.
    queued: Option<Vec<(usize, u32, ProcessCommand)>>,
    exits: Vec<Exit>,
}

#[derive(Default)]
struct Client {
    running: Option<Run>,
    /// The standard input for the client's next run.
    input: Option<Vec<u8>>,
    /// Whether the client's readiness has been reported.
    has_announced: bool,
    has_started: bool,
}

#[derive(Default)]
struct Run {
    number: u32,
    tails: [Tail; 2],
    /// The deadline at which the run is killed. Set once it has been asked to stop.
    stop_by: Option<SimTime>,
}

/// An exit that has not been reported yet.
struct Exit {
    client: usize,
    run: Run,
    failure: Option<String>,
    code: Option<i32>,
    at: SimTime,
}

impl Lifecycle {
    /// `state` is the folder of `TRIAL_STATE` as programs see it.
    pub fn new(commands: Vec<Option<Command>>, addresses: Addresses, seed: u64, state: PathBuf) -> Lifecycle {
        Lifecycle {
            clients: commands.iter().map(|_| Client::default()).collect(),
            commands,
            addresses,
            seed,
            state,
            renamed: None,
            queued: Some(Vec::new()),
            exits: Vec::new(),
        }
    }

    pub fn invocation(&self, client: usize) -> Option<io::Result<Invocation>> {
        let command = self.commands[client].as_ref()?;
        Some(command.invocation(client, &self.addresses, self.seed, &self.state))
    }

    /// Executes the orders that were queued until the cluster became ready.
    pub fn begin(&mut self, now: SimTime, backend: &mut impl Backend) {
        for (client, run, order) in self.queued.take().into_iter().flatten() {
            self.order(client, run, order, now, backend);
        }
    }

    pub fn set_input(&mut self, client: usize, bytes: Vec<u8>) {
        self.clients[client].input = Some(bytes);
    }

    pub fn order(
        &mut self,
        client: usize,
        number: u32,
        order: ProcessCommand,
        now: SimTime,
        backend: &mut impl Backend,
    ) {
        let is_node = self.commands[client]
            .as_ref()
            .is_some_and(|command| command.watch == Watch::KafkaNode);
        if let Some(queued) = self.queued.as_mut().filter(|_| !is_node) {
            return queued.push((client, number, order));
        }
        let running = self.clients[client].running.as_mut().filter(|run| run.number == number);
        match (order, running) {
            (ProcessCommand::Start, _) => self.start(client, number, now, backend),
            // Ignore the stop if the run has already exited, so that its exit can still be reported as a failure.
            (ProcessCommand::Stop | ProcessCommand::LastStop, Some(_)) if backend.exit_status(client).is_some() => {}
            (ProcessCommand::Stop | ProcessCommand::LastStop, Some(run)) => {
                run.stop_by
                    .get_or_insert(now + if is_node { NODE_GRACE } else { GRACE });
                if self.commands[client]
                    .as_ref()
                    .is_some_and(|command| command.is_database)
                {
                    backend.terminate_database(client, order == ProcessCommand::LastStop);
                } else {
                    backend.terminate(client);
                }
            }
            (ProcessCommand::Pause | ProcessCommand::Resume, Some(_)) => {
                backend.set_paused(client, order == ProcessCommand::Pause)
            }
            (ProcessCommand::Kill, Some(_)) => drop(self.end(client, backend)),
            (_, None) => {}
        }
    }

    fn start(&mut self, client: usize, number: u32, now: SimTime, backend: &mut impl Backend) {
        self.end(client, backend);
        let Some((command, invocation)) = self.commands[client].as_ref().zip(self.invocation(client)) else {
            return self.skip(client, number, None, now);
        };
        if command.is_external() {
            return;
        }
        let is_restart = std::mem::replace(&mut self.clients[client].has_started, true);
        if is_restart && command.watch == Watch::Requests {
            // Do not restart the HTTP load, since a second run would repeat the ids of the first.
            return self.skip(client, number, None, now);
        }
        let input = self.clients[client].input.take().or_else(|| command.plan.clone());
        let invocation = invocation.map(|invocation| Invocation { input, ..invocation });
        match invocation.and_then(|invocation| backend.start(client, number, command, invocation)) {
            Ok(tails) => {
                self.clients[client].running = Some(Run {
                    number,
                    tails,
                    stop_by: None,
                })
            }
            Err(error) => self.skip(client, number, Some(command.start_failure(&error)), now),
        }
    }

    /// Queues an exit for a run that never got a process.
    pub fn skip(&mut self, client: usize, number: u32, failure: Option<String>, at: SimTime) {
        let run = Run {
            number,
            ..Run::default()
        };
        self.exits.push(Exit {
            client,
            run,
            failure,
            code: None,
            at,
        });
    }

    fn end(&mut self, client: usize, backend: &mut impl Backend) -> Option<Run> {
        self.clients[client].running.take().inspect(|_| backend.kill(client))
    }

    /// Reports the programs that have become ready, detects exits, and kills the programs that take too long to stop.
    pub fn inspect(&mut self, now: SimTime, backend: &mut impl Backend, arrivals: &mut Vec<Arrival>) {
        for client in 0..self.clients.len() {
            let Client {
                running, has_announced, ..
            } = &mut self.clients[client];
            let (Some(run), Some(command)) = (running, &self.commands[client]) else {
                continue;
            };
            let becomes_ready = !*has_announced
                && match &command.watch {
                    Watch::Text(text) => run.tails.iter().any(|tail| tail.contains(text)),
                    Watch::Port(port) => backend.is_listening(client, *port),
                    Watch::Failure | Watch::Listing | Watch::Violation | Watch::KafkaNode | Watch::Requests => false,
                };
            if becomes_ready {
                *has_announced = true;
                arrivals.push(Arrival::Announced { client });
            }
            let status = backend.exit_status(client);
            let refusal = status.and_then(|_| backend.last_refusal(client));
            let probe = status.and_then(|_| backend.last_probe(client));
            let is_overdue = run.stop_by.is_some_and(|deadline| deadline <= now);
            if (status.is_some() || is_overdue)
                && let Some(run) = self.end(client, backend)
            {
                // Any exit is fine after the program was asked to stop.
                let mut failure = status.and_then(failure).filter(|_| run.stop_by.is_none());
                let is_printed = |phrase: &String| run.tails.iter().any(|tail| tail.contains(phrase));
                let quoted = probe.filter(|(_, phrases)| phrases.iter().any(is_printed));
                if let (Some(failure), Some(refusal)) = (&mut failure, refusal.or(quoted.map(|(clause, _)| clause))) {
                    *failure += &format!(" ({refusal})");
                }
                self.exits.push(Exit {
                    client,
                    run,
                    failure,
                    code: status.and_then(|status| status.code()),
                    at: now,
                });
            }
        }
    }

    /// Forwards the HTTP load's reports, and the exits of runs whose requests and output have been fully read.
    pub fn report_exits(&mut self, now: SimTime, sockets: &Sockets, arrivals: &mut Vec<Arrival>) {
        for (client, (state, command)) in self.clients.iter().zip(&self.commands).enumerate() {
            if let (Some(run), Some(command)) = (&state.running, command) {
                command.take_reports(client, &run.tails, arrivals);
            }
        }
        let is_due = |exit: &mut Exit| {
            let Some(command) = &self.commands[exit.client] else {
                return true;
            };
            let is_listing = matches!(command.watch, Watch::Listing | Watch::Requests);
            // Under `trial serve`, clients may stay connected, so wait only until their pending requests have been
            // read.
            let may_send = sockets.is_connected(exit.client) && (!command.is_external() || sockets.has_backlog());
            let is_read = !may_send && exit.run.tails.iter().all(Tail::is_complete);
            is_read || !is_listing && exit.at + LINGER <= now
        };
        for Exit {
            client,
            run,
            failure,
            code,
            ..
        } in self.exits.extract_if(.., is_due)
        {
            if let Some((from, to)) = &self.renamed {
                run.tails.iter().for_each(|tail| tail.replace(from, to));
            }
            match &self.commands[client] {
                Some(command) => {
                    command.take_reports(client, &run.tails, arrivals);
                    arrivals.extend(command.exit(client, run.number, failure, code, &run.tails));
                }
                None => arrivals.push(Arrival::Exited {
                    client,
                    run: run.number,
                    failure,
                }),
            }
        }
    }
}

#[cfg(test)]
mod tests;
