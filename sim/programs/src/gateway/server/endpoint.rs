//! An HTTP port of the gateway, with one request per connection. Connections are few and short-lived, so all are polled
//! whenever any is ready.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mio::Registry;

use super::{CONTROL, token};
use crate::gateway::listener::Listener;
use crate::http::Peer;
use crate::http::message::{Connection, Rejection, Request, Response};

pub(super) struct Limits {
    /// The maximum size of a request, in bytes.
    pub request: usize,
    /// The maximum number of connections. Beyond it, the oldest is closed.
    pub connections: usize,
    pub lifetime: Duration,
}

pub(super) struct Endpoint {
    pub listener: Listener,
    limits: Limits,
    /// The open connections and their deadlines, by connection number.
    connections: BTreeMap<u64, (Connection, Instant)>,
    opened: u64,
}

impl Endpoint {
    pub fn new(listener: Listener, limits: Limits) -> Endpoint {
        Endpoint {
            listener,
            limits,
            connections: BTreeMap::new(),
            opened: 0,
        }
    }

    /// The new requests, each with the number of its connection.
    pub fn receive(&mut self, registry: &Registry, now: Instant) -> Vec<(u64, Result<Request, Rejection>)> {
        while let Some(stream) = self.listener.accept() {
            self.opened += 1;
            if let Ok(peer) = Peer::new(stream, registry, token(CONTROL, 0)) {
                let connection = Connection::new(peer, self.limits.request);
                self.connections
                    .insert(self.opened, (connection, now + self.limits.lifetime));
            }
            if self.connections.len() > self.limits.connections {
                self.connections.pop_first();
            }
        }
        let mut requests = Vec::new();
        self.connections.retain(|number, (connection, deadline)| {
            let Some(request) = connection.receive() else {
                return connection.is_open() && now < *deadline;
            };
            requests.push((*number, request));
            true
        });
        requests
    }

    pub fn respond(&mut self, number: u64, response: Response) {
        if let Some((connection, _)) = self.connections.get_mut(&number) {
            connection.respond(response.with("Connection", "close"));
            if !connection.is_open() {
                self.connections.remove(&number);
            }
        }
    }
}
