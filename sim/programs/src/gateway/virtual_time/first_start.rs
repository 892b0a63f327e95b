//! Runs a container alone, without a world, and keeps the files that its first start has written.

use std::path::Path;
use std::time::Duration;
use std::{io, thread};

use sim_events::history::SimTime;
use sim_world::world::external::{Arrival, Emission, Gateway, ProcessCommand};

use super::{Attachment, Host, HostId, Options, Supervised, Topology, on_isolated_thread};
use crate::gateway::command::Command;

/// The client indices of the server and of its readiness probe.
const SERVER: usize = 0;
const PROBE: usize = 1;
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const READY_WITHIN: Duration = Duration::from_secs(120);
/// Extra time after the server seems ready, since an entrypoint runs its scripts against a temporary server that may
/// already pass the check.
const SETTLING: Duration = Duration::from_secs(10);
/// How long before a trial's start the first start runs, so that no file is dated in the trial's future.
const LEAD: Duration = Duration::from_secs(150);
const BUSY_LIMIT: Duration = Duration::from_secs(120);

pub struct FirstStart {
    /// The server's command. It is ready when its `watch` says so, or when the `probe` succeeds.
    pub server: Command,
    /// The command that checks the server's readiness.
    pub probe: Option<Command>,
    pub host_name: String,
    /// The server's additional host names.
    pub aliases: Vec<String>,
    /// When trials begin, in nanoseconds since the Unix epoch.
    pub wall_clock: u64,
}

impl FirstStart {
    /// Starts the server, stops it once it is ready, and copies its files to the new folder `to`.
    pub fn run(mut self, to: &Path) -> io::Result<()> {
        // A database that hangs in a busy loop while stopping is normally excused. Not here: every trial starts from
        // the files that this shutdown leaves.
        self.server.is_database = false;
        let root = self
            .server
            .container
            .as_ref()
            .ok_or(io::ErrorKind::InvalidInput)?
            .name
            .clone();
        let has_probe = self.probe.is_some();
        on_isolated_thread(thread::Builder::new(), || {
            let mut session = Supervised::start(self.options())?;
            session.emit(SimTime(0), Emission::Ready);
            order(&mut session, SERVER, ProcessCommand::Start);
            wait_until_ready(&mut session, has_probe)?;
            let settled = session.now() + SETTLING;
            while next(&mut session, settled)?.is_some() {}
            order(&mut session, SERVER, ProcessCommand::Stop);
            while let Some((_, arrival)) = session.next(SimTime::after(LEAD)) {
                match arrival {
                    Arrival::Exited { client: SERVER, .. } => break,
                    Arrival::Abort(reason) => return Err(io::Error::other(reason)),
                    _ => {}
                }
            }
            session.programs.supervisor.keep_root(&root, to)
        })
    }

    fn options(self) -> Options {
        let hosts = vec![
            Host::new(self.host_name, self.aliases, Attachment::Linked),
            Host::new("localhost".to_owned(), Vec::new(), Attachment::Inside(HostId(SERVER))),
        ];
        Options {
            topology: Topology {
                hosts,
                ..Topology::default()
            },
            wall_clock: self.wall_clock.saturating_sub(LEAD.as_nanos() as u64),
            ..Options::outside_trial(vec![Some(self.server), self.probe], BUSY_LIMIT)
        }
    }
}

fn wait_until_ready(session: &mut Supervised, has_probe: bool) -> io::Result<()> {
    let mut is_probe_due = has_probe;
    let mut last_probe = String::new();
    while session.now() < SimTime::after(READY_WITHIN) {
        if std::mem::take(&mut is_probe_due) {
            order(session, PROBE, ProcessCommand::Start);
        }
        let until = session.now() + PROBE_INTERVAL;
        while let Some(arrival) = next(session, until)? {
            match arrival {
                Arrival::Announced { .. } | Arrival::Exited { failure: None, .. } => return Ok(()),
                Arrival::Exited {
                    failure: Some(failure), ..
                } => {
                    is_probe_due = true;
                    last_probe = format!(": its `ready` command {}", failure.lines().next().unwrap_or_default());
                }
                _ => {}
            }
        }
    }
    let message = format!("it was not ready after {} s{last_probe}", READY_WITHIN.as_secs());
    Err(io::Error::new(io::ErrorKind::TimedOut, message))
}

/// The next arrival. Fails if the server exits or the run is aborted.
fn next(session: &mut Supervised, until: SimTime) -> io::Result<Option<Arrival>> {
    match session.next(until).map(|(_, arrival)| arrival) {
        Some(Arrival::Abort(reason)) => Err(io::Error::other(reason)),
        Some(Arrival::Exited {
            client: SERVER,
            failure,
            ..
        }) => Err(io::Error::other(format!(
            "it {}",
            failure.as_deref().unwrap_or("exited")
        ))),
        arrival => Ok(arrival),
    }
}

fn order(session: &mut Supervised, client: usize, order: ProcessCommand) {
    session.emit(
        session.now(),
        Emission::Process {
            client,
            run: 1,
            command: order,
        },
    );
}
