//! The brokers' listeners and the connections of clients, within fixed limits.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use broker_core::types::NodeId;
use bytes::Bytes;
use mio::Registry;
use sim_world::world::external::Arrival;

use super::{CONNECTION, LISTENER, token};
use crate::gateway::channel::Channel;
use crate::gateway::connection::{Connection, Ended};
use crate::gateway::listener::{Listener, register};
use crate::security::Realm;

const MAX_CONNECTIONS: usize = 2_000;
/// If all buffered requests and responses together exceed this many bytes, the connection that buffers the most is
/// closed.
const MAX_BUFFERED: usize = 256 << 20;
/// The number of bytes read from one connection before moving on to the others.
const READ_BUDGET: usize = 1 << 20;
/// The maximum number of distinct reasons for closing connections that are reported.
const MAX_WARNINGS: usize = 20;

pub(crate) struct Sockets {
    /// The listeners, ordered by client and then by broker.
    listeners: Vec<Listener>,
    brokers: Vec<NodeId>,
    /// The TLS and SASL configuration. If `None`, connections are plaintext and anonymous.
    pub realm: Option<Realm>,
    connections: BTreeMap<u64, Connection>,
    opened: u64,
    /// The connections that may have something to read or write.
    touched: BTreeSet<u64>,
    /// The sum of [`Connection::buffered`].
    buffered: usize,
    scratch: Box<[u8]>,
    warned: BTreeSet<String>,
    warnings: Vec<String>,
}

impl Sockets {
    pub fn new(listeners: Vec<Listener>, brokers: Vec<NodeId>) -> Sockets {
        Sockets {
            listeners,
            brokers,
            realm: None,
            connections: BTreeMap::new(),
            opened: 0,
            touched: BTreeSet::new(),
            buffered: 0,
            scratch: vec![0; 256 << 10].into(),
            warned: BTreeSet::new(),
            warnings: Vec::new(),
        }
    }

    pub fn set_open(&mut self, broker: NodeId, is_open: bool, registry: &Registry) -> io::Result<()> {
        let listeners = self.listeners.iter_mut().zip(0..).zip(self.brokers.iter().cycle());
        for ((listener, index), _) in listeners.filter(|(_, owner)| **owner == broker) {
            listener
                .set_open(is_open, registry, token(LISTENER, index))
                .map_err(|error| {
                    io::Error::new(
                        error.kind(),
                        format!("failed to keep port {}: {error}", listener.port()),
                    )
                })?;
        }
        Ok(())
    }

    pub fn accept(&mut self, listener: usize, registry: &Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        while let Some(stream) = self.listeners[listener].accept() {
            let connection = self.opened;
            if self.connections.len() >= MAX_CONNECTIONS {
                self.warn(format!("there are already {MAX_CONNECTIONS} connections"));
            } else if register(registry, &stream, token(CONNECTION, connection)).is_ok() {
                let client = listener / self.brokers.len();
                let broker = self.brokers[listener % self.brokers.len()];
                self.opened += 1;
                let channel = Channel::new(connection, self.realm.as_ref(), now);
                self.connections
                    .insert(connection, Connection::new(stream, client, channel, now));
                arrivals.push(Arrival::Connected {
                    connection,
                    client,
                    broker,
                });
            }
        }
    }

    pub fn touch(&mut self, connection: u64) {
        self.touched.insert(connection);
    }

    pub fn has_work(&self) -> bool {
        !self.touched.is_empty()
    }

    /// Whether any client may have sent requests that have not been read.
    pub fn has_backlog(&self) -> bool {
        self.has_work() || self.connections.values().any(Connection::has_backlog)
    }

    pub fn is_connected(&self, client: usize) -> bool {
        self.connections.values().any(|connection| connection.client == client)
    }

    pub fn finish(&mut self, number: u64, response: Option<Bytes>) {
        self.update(number, |connection| connection.finish(response));
    }

    pub fn respond_to_login(&mut self, number: u64, wall_ms: i64) {
        self.update(number, |connection| connection.respond_to_login(wall_ms));
    }

    pub fn set_revoked(&self, user: &str, is_revoked: bool) {
        if let Some(realm) = &self.realm {
            realm.set_revoked(user, is_revoked);
        }
    }

    fn update(&mut self, number: u64, change: impl FnOnce(&mut Connection)) {
        if let Some(connection) = self.connections.get_mut(&number) {
            self.buffered -= connection.buffered();
            change(connection);
            self.buffered += connection.buffered();
            self.touch(number);
        }
    }

    pub fn close(&mut self, number: u64, reason: Option<String>, now: Instant) {
        self.update(number, |connection| connection.close(now));
        reason.into_iter().for_each(|reason| self.warn(reason));
    }

    /// Performs the pending writes and reads of the `touched` connections.
    pub fn serve(&mut self, now: Instant, arrivals: &mut Vec<Arrival>) {
        for number in std::mem::take(&mut self.touched) {
            let Some(connection) = self.connections.get_mut(&number) else {
                continue;
            };
            self.buffered -= connection.buffered();
            connection.write();
            let read = connection.read(&mut self.scratch, READ_BUDGET, now, arrivals);
            let warning = connection.warning.take();
            self.buffered += connection.buffered();
            match read {
                Ok(_) if connection.is_closing && connection.is_flushed() => self.end(number, None, arrivals),
                Ok(true) => self.touch(number),
                Ok(false) => {}
                Err(Ended(reason)) => self.end(number, reason, arrivals),
            }
            warning.into_iter().for_each(|reason| self.warn(reason));
            while self.buffered > MAX_BUFFERED
                && let Some((&largest, _)) = self.connections.iter().max_by_key(|(_, of)| of.buffered())
            {
                let reason = format!(
                    "it held the most of more than {} MiB of requests and responses",
                    MAX_BUFFERED >> 20
                );
                self.end(largest, Some(reason), arrivals);
            }
        }
    }

    pub fn housekeep(&mut self, registry: &Registry, now: Instant, arrivals: &mut Vec<Arrival>) {
        let overdue = self
            .connections
            .iter()
            .filter(|(_, connection)| connection.is_overdue(now));
        let overdue: Vec<(u64, bool)> = overdue.map(|(number, of)| (*number, of.is_closing)).collect();
        for (number, is_closing) in overdue {
            self.end(
                number,
                (!is_closing).then(|| "it did not complete a request in time".to_owned()),
                arrivals,
            );
        }
        // Retry accepts, since one that failed for lack of file descriptors is not signalled again.
        for listener in 0..self.brokers.len() {
            self.accept(listener, registry, now, arrivals);
        }
    }

    fn end(&mut self, number: u64, reason: Option<String>, arrivals: &mut Vec<Arrival>) {
        let Some(connection) = self.connections.remove(&number) else {
            return;
        };
        self.buffered -= connection.buffered();
        if !connection.is_closing {
            arrivals.push(Arrival::Disconnected { connection: number });
        }
        reason.into_iter().for_each(|reason| self.warn(reason));
    }

    fn warn(&mut self, reason: String) {
        if self.warned.len() < MAX_WARNINGS && self.warned.insert(reason.clone()) {
            self.warnings.push(format!("closed a connection: {reason}"));
        }
    }

    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }
}
