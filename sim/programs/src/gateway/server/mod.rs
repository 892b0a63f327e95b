//! Serves the brokers' ports, the control endpoint and the schema registry. The current time is passed in, so it may be
//! virtual.

mod controls;
mod endpoint;
mod schemas;
mod sockets;
#[cfg(virtual_time)]
mod zookeeper;

use std::io;
use std::time::{Duration, Instant};

use broker_core::types::NodeId;
use mio::{Events, Poll, Registry, Token};
use sim_world::world::external::{Arrival, Emission};

use crate::gateway::listener::Listener;
use controls::Controls;
pub(crate) use schemas::Schemas;
pub(crate) use sockets::Sockets;

pub(crate) const WAKER: Token = Token(0);
/// The kinds of poll token, stored in the two lowest bits. Kind 0 is for the waker, and for descriptors that the code
/// using this server registers itself (see `Server::owner_token`).
const LISTENER: usize = 1;
const CONNECTION: usize = 2;
const CONTROL: usize = 3;

fn token(kind: usize, number: u64) -> Token {
    Token((number as usize) << 2 | kind)
}

pub(crate) struct Server {
    poll: Poll,
    events: Events,
    pub sockets: Sockets,
    controls: Controls,
    schemas: Schemas,
    #[cfg(virtual_time)]
    pub zookeeper: Option<zookeeper::ZooKeeper>,
}

impl Server {
    /// `listeners` is ordered by client, and then by broker. They refuse connections until the world opens them.
    pub fn new(
        listeners: Vec<Listener>,
        brokers: Vec<NodeId>,
        mut control: Listener,
        mut schemas: Schemas,
    ) -> io::Result<Server> {
        let poll = Poll::new()?;
        control.set_open(true, poll.registry(), token(CONTROL, 0))?;
        let registry_port = &mut schemas.endpoint.listener;
        registry_port.set_open(true, poll.registry(), token(CONTROL, 0))?;
        Ok(Server {
            poll,
            schemas,
            #[cfg(virtual_time)]
            zookeeper: None,
            events: Events::with_capacity(256),
            sockets: Sockets::new(listeners, brokers),
            controls: Controls::new(control),
        })
    }

    #[cfg(virtual_time)]
    pub fn add_zookeeper(&mut self, mut listener: Listener) -> io::Result<()> {
        listener.set_open(true, self.poll.registry(), token(CONTROL, 0))?;
        self.zookeeper = Some(zookeeper::ZooKeeper::new(listener));
        Ok(())
    }

    /// Makes the control endpoint refuse requests without this token.
    pub fn require(&mut self, secret: crate::gateway::control::Token) {
        self.controls.secret = Some(secret);
    }

    pub fn registry(&self) -> &Registry {
        self.poll.registry()
    }

    /// Waits until a socket is ready. [`Server::serve`] then acts on it.
    pub fn wait(&mut self, timeout: Duration) -> io::Result<()> {
        match self.poll.poll(&mut self.events, Some(timeout)) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => Err(error),
            _ => Ok(()),
        }
    }

    /// The poll token for a descriptor that the server's owner registers.
    #[cfg(virtual_time)]
    pub fn owner_token(number: usize) -> Token {
        token(0, number as u64 + 1)
    }

    /// The numbers of the owner's descriptors that [`Server::wait`] found ready.
    #[cfg(virtual_time)]
    pub fn owner_events(&self) -> impl Iterator<Item = usize> {
        let tokens = self.events.iter().map(|event| event.token().0);
        tokens
            .filter(|token| token & 3 == 0)
            .filter_map(|token| (token >> 2).checked_sub(1))
    }

    /// Performs all pending accepts, writes and reads.
    pub fn serve(&mut self, now: Instant, arrivals: &mut Vec<Arrival>) {
        let registry = self.poll.registry();
        for event in &self.events {
            let Token(token) = event.token();
            match token & 3 {
                LISTENER => self.sockets.accept(token >> 2, registry, now, arrivals),
                CONNECTION => self.sockets.touch(token as u64 >> 2),
                CONTROL => {
                    self.controls.serve(registry, now, arrivals);
                    self.schemas.serve(registry, now, arrivals);
                    #[cfg(virtual_time)]
                    if let Some(zookeeper) = &mut self.zookeeper {
                        zookeeper.serve(registry);
                    }
                }
                _ => {}
            }
        }
        self.events.clear();
        self.sockets.serve(now, arrivals);
    }

    /// Executes an emission that concerns sockets, and ignores any other.
    pub fn execute(&mut self, emission: Emission, now: Instant) -> io::Result<()> {
        match emission {
            Emission::Listening { broker, is_open } => self.sockets.set_open(broker, is_open, self.poll.registry())?,
            Emission::Finished { connection, response } => self.sockets.finish(connection, response),
            Emission::Close { connection, reason } => self.sockets.close(connection, reason, now),
            Emission::LoginStep { connection, wall } => self.sockets.respond_to_login(connection, wall.0),
            Emission::Revoked { user, is_revoked } => self.sockets.set_revoked(&user, is_revoked),
            Emission::Reply(result) => self.controls.reply(result),
            Emission::Ready
            | Emission::Process { .. }
            | Emission::Clocks { .. }
            | Emission::Fork(_)
            | Emission::Stalls { .. }
            | Emission::Broker(_)
            | Emission::Input { .. }
            | Emission::Disk { .. }
            | Emission::Stream { .. } => {}
        }
        Ok(())
    }

    /// Closes the connections whose deadlines have passed.
    pub fn housekeep(&mut self, now: Instant, arrivals: &mut Vec<Arrival>) {
        self.sockets.housekeep(self.poll.registry(), now, arrivals);
        self.controls.serve(self.poll.registry(), now, arrivals);
        self.schemas.serve(self.poll.registry(), now, arrivals);
    }
}

/// Raises the limit on open files, since the usual soft limit of 1,024 is below the number of connections allowed.
pub(crate) fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    let current = limit
        .current
        .map(|files| files.max(limit.maximum.unwrap_or(u64::MAX).min(65_536)));
    let _ = setrlimit(Resource::Nofile, Rlimit { current, ..limit });
}
