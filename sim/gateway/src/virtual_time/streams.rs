//! Translates between the supervisor's connections and the world, which sees their exchanges but not their bytes.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};

use broker_core::digest::digest_of;
use broker_core::machine::CloseReason;
use sim_history::history::SimTime;
use sim_supervisor::{ConnectionId, Delivery, HostId, Side, Supervisor, Traffic};
use sim_world::world::external::{Arrival, Direction, Payload, StreamEvent, StreamOrder};

use super::labels::Labeller;
use crate::command::{Command, MAX_LOG, Watch};

pub(super) struct Streams {
    streams: BTreeMap<ConnectionId, Stream>,
    /// The name of each client.
    names: Vec<String>,
    /// The hosts of real Kafka nodes.
    nodes: Vec<HostId>,
    /// The files of the programs that have `capture`.
    captures: BTreeMap<HostId, File>,
}

struct Stream {
    /// By [`Side`].
    hosts: [HostId; 2],
    /// The side that has sent the latest bytes. A server's greeting is thus no reply.
    speaker: Side,
    labeller: Labeller,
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

    /// What programs have done on their connections since the last call.
    pub fn arrivals(&mut self, supervisor: &mut Supervisor) -> Vec<Arrival> {
        let traffic = supervisor.take_traffic().into_iter();
        let events = traffic.filter_map(|(id, traffic)| Some((id, self.translate(id, traffic, supervisor)?)));
        events
            .map(|(ConnectionId(id), event)| Arrival::Stream { id, event })
            .collect()
    }

    fn translate(&mut self, id: ConnectionId, traffic: Traffic, supervisor: &mut Supervisor) -> Option<StreamEvent> {
        Some(match traffic {
            Traffic::Connecting { client, server, port } => {
                let stream = Stream {
                    hosts: [client, server],
                    speaker: Side::Server,
                    labeller: Labeller::default(),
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
            Traffic::Answered { is_accepted } => StreamEvent::Answered { is_accepted },
            Traffic::Finished(from) => StreamEvent::Sent(direction(from), Payload::Fin),
            Traffic::Reset(from) => StreamEvent::Sent(direction(from), Payload::Reset),
            Traffic::Sent(from, bytes) => {
                supervisor.note(&"bytes for another program", digest_of(&bytes));
                self.capture(id, from, &bytes, SimTime(supervisor.now()));
                let stream = self.streams.get_mut(&id)?;
                let size = bytes.len() as u32;
                if std::mem::replace(&mut stream.speaker, from) == from {
                    return Some(StreamEvent::Sent(direction(from), Payload::Bytes(size)));
                }
                // A node has at most one request in flight to another, so each begins an exchange.
                if stream.is_between_nodes && from == Side::Client {
                    let api = sim_kafka::api_of(&bytes);
                    return Some(StreamEvent::KafkaRequest { api, size });
                }
                let label = match from {
                    Side::Client => stream.labeller.request(&bytes),
                    Side::Server => stream.labeller.status(&bytes),
                };
                StreamEvent::Began {
                    direction: direction(from),
                    size,
                    label,
                }
            }
        })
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
                // A full disk must not change the trial.
                let _ = file.write_all(line.as_bytes());
            }
        }
    }

    pub fn carry_out(&mut self, id: ConnectionId, order: StreamOrder, supervisor: &mut Supervisor) {
        let delivery = match order {
            StreamOrder::Syn => Delivery::Syn,
            StreamOrder::SynAck => Delivery::SynAck,
            StreamOrder::Deliver(direction, Payload::Bytes(size)) => Delivery::Bytes(sender(direction), size as usize),
            StreamOrder::Deliver(direction, Payload::Fin) => Delivery::Fin(sender(direction)),
            StreamOrder::Deliver(_, Payload::Reset) | StreamOrder::Break(CloseReason::Refused) => Delivery::Reset,
            StreamOrder::Break(CloseReason::Peer) => Delivery::Death,
            StreamOrder::Break(_) => Delivery::Timeout,
        };
        supervisor.deliver(id, delivery);
        if let Some(stream) = self.streams.get_mut(&id) {
            stream.fins += u8::from(matches!(delivery, Delivery::Fin(_)));
            if stream.fins == 2 || matches!(order, StreamOrder::Break(_)) {
                self.streams.remove(&id);
            }
        }
    }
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
