//! Connections between real programs. They use the links, the handshake and the faults of all other connections.

use std::sync::Arc;

use broker_core::config::Limit;
use broker_core::machine::{CloseReason, RequestId};
use broker_core::types::Listener;
use sim_events::history::{Exchange, ExchangeStep, Link, What};
use sim_scenario::faults::trigger::TriggerCounter;

use super::{Emission, World};
use crate::program::shared_state::SocketBuffers;
use crate::world::network::{Body, Condition, Connection, ConnectionState};
use crate::world::segment::{Direction, Payload, Segment, Stream, StreamCommand, StreamEvent};

const AUTOTUNED: SocketBuffers = SocketBuffers {
    send: Limit::NONE,
    receive: Limit::NONE,
};

impl World<'_> {
    pub(super) fn on_stream(&mut self, id: u64, event: StreamEvent) {
        let known = self.external.as_ref().and_then(|external| external.stream_ids.get(&id));
        match (event, known.copied()) {
            (StreamEvent::Connecting { client, server, port }, _) => self.open_stream(id, client, server, port),
            (_, None) => {}
            (StreamEvent::Answered { is_accepted }, Some(connection)) => self.respond_to_syn(connection, is_accepted),
            (StreamEvent::Began { direction, size, label }, Some(connection)) => {
                self.begin_message(connection, direction, size, label.map(Arc::from));
            }
            (StreamEvent::KafkaRequest { api, size }, Some(connection)) => {
                if let Some(stream) = self.stream(connection) {
                    stream.api = api;
                }
                self.begin_message(connection, Direction::ToServer, size, None);
            }
            (StreamEvent::Replied { size, label, status }, Some(connection)) => {
                if let Some(stream) = self.stream(connection) {
                    stream.label = label.map(Arc::from);
                }
                self.begin_message(connection, Direction::ToClient, size, status.map(Arc::from));
            }
            (StreamEvent::Sent(direction, payload), Some(connection)) => {
                self.send_payload(connection, direction, payload)
            }
        }
    }

    fn open_stream(&mut self, id: u64, client: usize, server: usize, port: u16) {
        let [from, to] = [client, server].map(|process| self.node_of(process).or_else(|| self.server_of(process)));
        let from = from.filter(|node| self.nodes[*node].is_alive());
        let (Some(from), Some(to), Some(external)) = (from, to, &mut self.external) else {
            let command = StreamCommand::Break(CloseReason::Refused);
            return self.emit(Emission::Stream { id, command });
        };
        let run = (from, self.nodes[from].incarnation);
        let connection = self.network.open(run, id, (to, Listener::Broker), None, [AUTOTUNED; 2]);
        self.network.connections[connection as usize].is_stream = true;
        let stream = Stream {
            id,
            port,
            is_established: false,
            api: None,
            label: None,
            is_closed: [false; 2],
            fins: 0,
        };
        external.streams.insert(connection, stream);
        external.stream_ids.insert(id, connection);
        external.callers.insert((client, server));
        self.memory += size_of::<ConnectionState>() as u64;
        self.begin_handshake(connection);
    }

    pub(in crate::world) fn stream_established(&mut self, connection: Connection) {
        self.network.connecting.remove(&connection);
        let Some(stream) = self.stream(connection) else { return };
        stream.is_established = true;
        self.command_stream(connection, StreamCommand::SynAck);
        self.note_step(connection, Direction::ToServer, ExchangeStep::Connected, None);
    }

    /// Sends the first bytes of a request or a reply. `stated` is the request's label, or the reply's status.
    fn begin_message(&mut self, connection: Connection, direction: Direction, size: u32, stated: Option<Arc<str>>) {
        let Some(stream) = self.stream(connection) else { return };
        let (step, status) = match direction {
            Direction::ToServer => {
                stream.label = stated;
                (ExchangeStep::Requested, None)
            }
            Direction::ToClient => (ExchangeStep::Responded, stated),
        };
        let segment = Segment {
            direction,
            payload: Payload::Bytes(size),
            is_first: true,
            api: stream.api,
            label: stream.label.clone(),
            status,
            rejection: None,
        };
        self.note_step(connection, direction, step, Some(&segment));
        self.depart(connection, RequestId(0), Body::Segment(Box::new(segment)), self.now);
    }

    fn send_payload(&mut self, connection: Connection, direction: Direction, payload: Payload) {
        let Some(stream) = self.stream(connection) else { return };
        if !stream.is_established {
            // The client has abandoned its connection attempt.
            return self.break_connection(connection, self.now, CloseReason::Lost);
        }
        let closes = !matches!(payload, Payload::Bytes(_));
        if closes && !std::mem::replace(&mut stream.is_closed[direction as usize], true) {
            self.note_step(connection, direction, ExchangeStep::Closed, None);
        }
        let segment = Segment {
            direction,
            payload,
            is_first: false,
            api: None,
            label: None,
            status: None,
            rejection: None,
        };
        self.depart(connection, RequestId(0), Body::Segment(Box::new(segment)), self.now);
    }

    #[cold]
    pub(in crate::world) fn segment_arrives(&mut self, connection: Connection, segment: &Segment) {
        if segment.payload == Payload::Reset {
            return self.stream_broke(connection, CloseReason::Lost);
        }
        if let Some(status) = segment.rejection {
            self.command_stream(connection, StreamCommand::Reject(status));
        }
        self.command_stream(connection, StreamCommand::Deliver(segment.direction, segment.payload));
        let Some(stream) = self.stream(connection) else { return };
        stream.fins += u8::from(segment.payload == Payload::Fin);
        let has_client_left = stream.is_closed[Direction::ToServer as usize];
        match segment.direction {
            _ if stream.fins == 2 => self.forget_stream(connection),
            _ if !segment.is_first => {}
            Direction::ToServer => {
                self.note_step(connection, Direction::ToClient, ExchangeStep::Received, Some(segment))
            }
            // The program never sees a reply that arrives after it has timed out and closed the connection.
            Direction::ToClient if has_client_left => {}
            Direction::ToClient => {
                self.note_step(connection, Direction::ToServer, ExchangeStep::Returned, Some(segment))
            }
        }
    }

    /// Notifies both ends that their connection is broken.
    pub(in crate::world) fn stream_broke(&mut self, connection: Connection, reason: CloseReason) {
        let Some(&mut Stream {
            is_established,
            is_closed,
            fins,
            ..
        }) = self.stream(connection)
        else {
            return;
        };
        if !is_established {
            self.note_step(connection, Direction::ToServer, ExchangeStep::Refused, None);
        } else if fins == 0 {
            for direction in [Direction::ToServer, Direction::ToClient] {
                if !is_closed[direction as usize] {
                    self.note_step(connection, direction, ExchangeStep::Reset, None);
                }
            }
        }
        self.command_stream(connection, StreamCommand::Break(reason));
        self.forget_stream(connection);
    }

    /// Ends the connections whose client has died during the handshake.
    pub(in crate::world) fn forget_abandoned_streams(&mut self) {
        let streams = self
            .external
            .iter()
            .flat_map(|external| external.streams.keys().copied());
        let is_closed =
            |connection: &Connection| self.network.connections[*connection as usize].condition == Condition::Closed;
        for connection in streams.filter(is_closed).collect::<Vec<_>>() {
            self.stream_broke(connection, CloseReason::Lost);
        }
    }

    fn forget_stream(&mut self, connection: Connection) {
        self.network.connections[connection as usize].condition = Condition::Closed;
        if let Some(external) = &mut self.external
            && let Some(stream) = external.streams.remove(&connection)
        {
            external.stream_ids.remove(&stream.id);
        }
    }

    pub(in crate::world) fn command_stream(&mut self, connection: Connection, command: StreamCommand) {
        if let Some(&mut Stream { id, .. }) = self.stream(connection) {
            self.emit(Emission::Stream { id, command });
        }
    }

    fn stream(&mut self, connection: Connection) -> Option<&mut Stream> {
        self.external.as_mut()?.streams.get_mut(&connection)
    }

    /// Records a step of an exchange in the history, and counts it for triggers. It is attributed to the sender of
    /// `direction`.
    fn note_step(
        &mut self,
        connection: Connection,
        direction: Direction,
        step: ExchangeStep,
        segment: Option<&Segment>,
    ) {
        let Some(&mut Stream { port, .. }) = self.stream(connection) else {
            return;
        };
        let state = &self.network.connections[connection as usize];
        // The history only records calls between programs, not those of Kafka nodes.
        if state.client.min(state.server) < self.roles.len() {
            if let Some(api) = segment
                .and_then(|segment| segment.api)
                .filter(|_| step == ExchangeStep::Requested)
            {
                self.watch_message(state.client, api, direction);
            }
            return;
        }
        let client = &self.nodes[state.client];
        let server = &self.nodes[state.server];
        let (node, run) = match direction {
            Direction::ToServer => (client, state.client_incarnation),
            Direction::ToClient => (server, state.server_incarnation),
        };
        if !node.is_in_run(run) {
            return;
        }
        let link = Link {
            number: connection as usize,
            client: client.id,
            server: server.id,
        };
        let mut exchange = Exchange::new(link, port, step);
        exchange.label = segment.and_then(|segment| segment.label.clone());
        exchange.status = segment.and_then(|segment| segment.status.clone());
        let name = |node: usize| &*self.programs.endpoints[node - self.roles.len()].name;
        let due = self.watch.count(|counted| match (counted, step) {
            (TriggerCounter::Calls(calls), ExchangeStep::Requested)
            | (TriggerCounter::Replies(calls), ExchangeStep::Returned) => {
                calls.matches(name(state.client), name(state.server), exchange.label.as_deref())
            }
            _ => false,
        });
        self.write(node.id, run, What::Exchange(exchange));
        for fault in due {
            self.trigger(fault);
        }
    }
}
