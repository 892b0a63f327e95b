//! Translates between the supervisor's TCP connections and the world, which sees their requests and replies but not
//! their bytes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};

use broker_core::digest::digest_of;
use broker_core::machine::CloseReason;
use sim_events::history::SimTime;
use sim_supervisor::{ConnectionId, Delivery, HostId, Side, Supervisor, Traffic};
use sim_world::world::external::{Arrival, Direction, Payload, StreamCommand, StreamEvent};

use super::http2::{Call, Http2, PREFACE};
use super::labels::Labeller;
use crate::gateway::command::{Command, MAX_LOG, Watch};

/// The maximum number of bytes kept of a server's greeting. Enough for the SETTINGS that an HTTP/2 server may send
/// before its client sends anything.
const MAX_GREETING: usize = 1 << 10;

pub(super) struct Streams {
    streams: BTreeMap<ConnectionId, Stream>,
    /// The name of each client.
    names: Vec<String>,
    /// The hosts of real Kafka nodes.
    nodes: Vec<HostId>,
    /// The capture file of each program that has `capture`.
    captures: BTreeMap<HostId, File>,
}

struct Stream {
    /// The client's and the server's host, indexed by [`Side`].
    hosts: [HostId; 2],
    /// The side that sent the latest bytes. It starts as the server, so that a greeting does not count as a reply.
    last_sender: Side,
    labeller: Labeller,
    /// The bytes that the server has sent first. `None` once the client has sent anything.
    greeting: Option<Vec<u8>>,
    http2: Option<Box<Http2>>,
    is_between_nodes: bool,
    fins: u8,
}

impl Streams {
    pub fn new(commands: &[Option<Command>], captured: &[HostId]) -> io::Result<Streams> {
        let mut captures = BTreeMap::new();
        for host in captured {
            if let Some(command) = &commands[host.0] {
                captures.insert(*host, File::create(command.log.with_extension("capture.log"))?);
            }
        }
        let name = |command: &Option<Command>| command.as_ref().map_or(String::new(), |command| command.name.clone());
        let is_node = |index: &usize| {
            commands[*index]
                .as_ref()
                .is_some_and(|command| command.watch == Watch::KafkaNode)
        };
        Ok(Streams {
            streams: BTreeMap::new(),
            names: commands.iter().map(name).collect(),
            nodes: (0..commands.len()).filter(is_node).map(HostId).collect(),
            captures,
        })
    }

    /// The programs' traffic since the last call, as arrivals for the world.
    pub fn arrivals(&mut self, supervisor: &mut Supervisor) -> Vec<Arrival> {
        let mut arrivals = Vec::new();
        for (id, traffic) in supervisor.take_traffic() {
            let events = self.translate(id, traffic, supervisor).into_iter();
            arrivals.extend(events.map(|event| Arrival::Stream { id: id.0, event }));
        }
        arrivals
    }

    fn translate(&mut self, id: ConnectionId, traffic: Traffic, supervisor: &mut Supervisor) -> Vec<StreamEvent> {
        let event = match traffic {
            Traffic::Connecting { client, server, port } => {
                let stream = Stream {
                    hosts: [client, server],
                    last_sender: Side::Server,
                    labeller: Labeller::default(),
                    greeting: Some(Vec::new()),
                    http2: None,
                    is_between_nodes: self.nodes.contains(&server),
                    fins: 0,
                };
                self.streams.insert(id, stream);
                StreamEvent::Connecting {
                    client: client.0,
                    server: server.0,
                    port,
                }
            }
            Traffic::SynReply { is_accepted } => StreamEvent::Answered { is_accepted },
            Traffic::Finished(from) => StreamEvent::Sent(direction(from), Payload::Fin),
            Traffic::Reset(from) => StreamEvent::Sent(direction(from), Payload::Reset),
            Traffic::Sent(from, bytes) => {
                supervisor.note(&"bytes for another program", digest_of(&bytes));
                self.capture(id, from, &bytes, SimTime(supervisor.now()));
                let stream = self.streams.get_mut(&id);
                return stream.map_or_else(Vec::new, |stream| stream.split(from, &bytes));
            }
        };
        vec![event]
    }

    fn capture(&self, id: ConnectionId, from: Side, bytes: &[u8], now: SimTime) {
        let Some(stream) = self.streams.get(&id) else { return };
        for mut file in stream.hosts.iter().filter_map(|host| self.captures.get(host)) {
            let [client, server] = stream.hosts.map(|host| &self.names[host.0]);
            let arrow = if from == Side::Client { "->" } else { "<-" };
            if file.metadata().is_ok_and(|file| file.len() < MAX_LOG) {
                let line = format!(
                    "{} #{} {client} {arrow} {server} {}\n",
                    now.precise(),
                    id.0,
                    bytes.escape_ascii()
                );
                // Ignore errors, since a full disk must not change the trial.
                let _ = file.write_all(line.as_bytes());
            }
        }
    }

    pub fn execute(&mut self, id: ConnectionId, order: StreamCommand, supervisor: &mut Supervisor) {
        let delivery = match order {
            StreamCommand::Syn => Delivery::Syn,
            StreamCommand::SynAck => Delivery::SynAck,
            StreamCommand::Deliver(direction, Payload::Bytes(size)) => {
                Delivery::Bytes(sender(direction), size as usize)
            }
            StreamCommand::Deliver(direction, Payload::Fin) => Delivery::Fin(sender(direction)),
            StreamCommand::Deliver(_, Payload::Reset) | StreamCommand::Break(CloseReason::Refused) => Delivery::Reset,
            StreamCommand::Break(CloseReason::Peer) => Delivery::Death,
            StreamCommand::Break(_) => Delivery::Timeout,
            StreamCommand::Reject(status) => {
                let is_http2 = self.streams.get(&id).is_some_and(|stream| stream.http2.is_some());
                let response = if is_http2 { String::new() } else { http_error(status) };
                return supervisor.respond(id, response.into_bytes());
            }
        };
        supervisor.deliver(id, delivery);
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.fins += u8::from(matches!(delivery, Delivery::Fin(_)));
            if stream.fins == 2 || matches!(order, StreamCommand::Break(_)) {
                self.streams.remove(&id);
            }
        }
    }
}

impl Stream {
    /// Splits `bytes` into events at the points where requests or replies begin.
    fn split(&mut self, from: Side, bytes: &[u8]) -> Vec<StreamEvent> {
        self.detect_http2(from, bytes);
        let Some(http2) = &mut self.http2 else {
            return vec![self.split_by_sender(from, bytes)];
        };
        let direction = direction(from);
        let mut events = Vec::new();
        let mut end = bytes.len();
        for (start, Call { label, status, .. }) in http2.read(from, bytes).into_iter().rev() {
            let size = (end - start) as u32;
            events.push(match from {
                Side::Client => StreamEvent::Began { direction, size, label },
                Side::Server => StreamEvent::Replied { size, label, status },
            });
            end = start;
        }
        if end > 0 {
            events.push(StreamEvent::Sent(direction, Payload::Bytes(end as u32)));
        }
        events.reverse();
        events
    }

    fn detect_http2(&mut self, from: Side, bytes: &[u8]) {
        let Some(mut greeting) = self.greeting.take() else {
            return;
        };
        if from == Side::Server && greeting.len() + bytes.len() <= MAX_GREETING {
            greeting.extend(bytes);
            self.greeting = Some(greeting);
        } else if from == Side::Client && bytes.starts_with(PREFACE) {
            self.http2.insert(Box::new(Http2::new())).read(Side::Server, &greeting);
        }
    }

    /// For protocols other than HTTP/2, a request or a reply begins whenever the sending side changes.
    fn split_by_sender(&mut self, from: Side, bytes: &[u8]) -> StreamEvent {
        let direction = direction(from);
        let size = bytes.len() as u32;
        if std::mem::replace(&mut self.last_sender, from) == from {
            return StreamEvent::Sent(direction, Payload::Bytes(size));
        }
        // A Kafka node has at most one request in flight to another, so every request begins an exchange.
        if self.is_between_nodes && from == Side::Client {
            let api = crate::kafka::api_of(bytes);
            return StreamEvent::KafkaRequest { api, size };
        }
        let label = match from {
            Side::Client => self.labeller.request(bytes),
            Side::Server => self.labeller.status(bytes),
        };
        StreamEvent::Began { direction, size, label }
    }
}

fn http_error(status: u16) -> String {
    let (reason, header) = match status {
        401 => ("Unauthorized", "WWW-Authenticate: Bearer\r\n"),
        429 => ("Too Many Requests", "Retry-After: 1\r\n"),
        503 => ("Service Unavailable", ""),
        _ => ("Error", ""),
    };
    format!("HTTP/1.1 {status} {reason}\r\n{header}Content-Length: 0\r\nConnection: close\r\n\r\n")
}

fn direction(sender: Side) -> Direction {
    match sender {
        Side::Client => Direction::ToServer,
        Side::Server => Direction::ToClient,
    }
}

fn sender(direction: Direction) -> Side {
    match direction {
        Direction::ToServer => Side::Client,
        Direction::ToClient => Side::Server,
    }
}
