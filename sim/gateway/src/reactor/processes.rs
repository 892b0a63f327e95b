//! The processes of a trial's clients: orders from the world, and exits back to it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Instant;

use rustix::process::Signal;
use sim_world::world::external::{Arrival, Order};

use crate::command::{Addresses, Command, LINGER, Watch};
use crate::process::Process;
use crate::server::Sockets;
use crate::tail::Tail;

pub(super) struct Processes {
    pub commands: Vec<Option<Command>>,
    addresses: Addresses,
    seed: u64,
    state: PathBuf,
    /// Orders wait here until the cluster is ready.
    early: Option<Vec<(usize, u32, Order)>>,
    running: BTreeMap<usize, Process>,
    /// The clients whose readiness has been reported.
    announced: BTreeSet<usize>,
    dying: Vec<Process>,
    exits: Vec<Exit>,
}

struct Exit {
    client: usize,
    run: u32,
    failure: Option<String>,
    tails: [Tail; 2],
    at: Instant,
}

impl Processes {
    pub fn new(commands: Vec<Option<Command>>, addresses: Addresses, seed: u64, state: PathBuf) -> Processes {
        Processes {
            commands,
            addresses,
            seed,
            state,
            early: Some(Vec::new()),
            announced: BTreeSet::new(),
            running: BTreeMap::new(),
            dying: Vec::new(),
            exits: Vec::new(),
        }
    }

    pub fn variables(&self, client: usize) -> Vec<(OsString, OsString)> {
        let variables = |command: &Command| command.variables(client, &self.addresses, self.seed, &self.state);
        self.commands[client].as_ref().map(variables).unwrap_or_default()
    }

    /// The cluster is ready.
    pub fn begin(&mut self, now: Instant) {
        for (client, run, order) in self.early.take().into_iter().flatten() {
            self.order(client, run, order, now);
        }
    }

    /// Client 0 counts as having exited.
    pub fn finish(&mut self, at: Instant) {
        let (client, run, failure) = (0, 0, None);
        self.exits.push(Exit {
            client,
            run,
            failure,
            tails: Default::default(),
            at,
        });
    }

    pub fn order(&mut self, client: usize, run: u32, order: Order, now: Instant) {
        if let Some(early) = &mut self.early {
            return early.push((client, run, order));
        }
        match (
            order,
            self.running.get_mut(&client).filter(|process| process.run == run),
        ) {
            (Order::Start, _) => self.start(client, run, now),
            (Order::Stop, Some(process)) => process.ask_to_stop(now),
            (Order::Pause, Some(process)) => process.signal(Signal::STOP),
            (Order::Resume, Some(process)) => process.signal(Signal::CONT),
            (Order::Kill, Some(process)) => {
                process.kill();
                self.dying.extend(self.running.remove(&client));
            }
            (_, None) => {}
        }
    }

    fn start(&mut self, client: usize, run: u32, at: Instant) {
        let failure = match &self.commands[client] {
            None if client == 0 => return,
            None => None,
            Some(command) if command.argv.is_empty() => return,
            Some(command) => {
                let variables = self.variables(client);
                match Process::spawn(command, run, &variables) {
                    Ok(process) => return self.dying.extend(self.running.insert(client, process)),
                    Err(error) => Some(command.start_failure(&error)),
                }
            }
        };
        self.exits.push(Exit {
            client,
            run,
            failure,
            tails: Default::default(),
            at,
        });
    }

    pub fn report_exits(&mut self, now: Instant, sockets: &Sockets, arrivals: &mut Vec<Arrival>) {
        for (&client, process) in &self.running {
            let has_announced = |command: &Command| command.has_announced(&process.tails);
            if !self.announced.contains(&client) && self.commands[client].as_ref().is_some_and(has_announced) {
                self.announced.insert(client);
                arrivals.push(Arrival::Announced { client });
            }
        }
        let exited = self.running.extract_if(.., |&client, process| {
            let (run, at) = (process.run, now);
            let exit = process.exit(now).map(|failure| Exit {
                client,
                run,
                failure,
                tails: std::mem::take(&mut process.tails),
                at,
            });
            exit.map(|exit| self.exits.push(exit)).is_some()
        });
        self.dying.extend(exited.map(|(_, process)| process));
        self.dying.retain_mut(|process| !process.is_gone());
        let is_listing = |exit: &Exit| {
            self.commands[exit.client]
                .as_ref()
                .is_some_and(|command| command.watch == Watch::Listing)
        };
        let is_read = |exit: &Exit| {
            let needs_output = exit.failure.is_some() || is_listing(exit);
            let may_send = match &self.commands[exit.client] {
                Some(command) if !command.argv.is_empty() => sockets.is_connected(exit.client),
                // The clients of `serve` live on, and need not close their connections.
                _ => sockets.is_connected(exit.client) && sockets.has_backlog(),
            };
            !may_send && (!needs_output || exit.tails.iter().all(Tail::is_complete))
        };
        let due = self
            .exits
            .extract_if(.., |exit| is_read(exit) || !is_listing(exit) && exit.at + LINGER < now);
        for Exit {
            client,
            run,
            failure,
            tails,
            ..
        } in due
        {
            match &self.commands[client] {
                Some(command) => arrivals.extend(command.exit(client, run, failure, &tails)),
                None => arrivals.push(Arrival::Exited { client, run, failure }),
            }
        }
    }
}
