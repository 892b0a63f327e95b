//! Moves messages through the network, and opens, closes and breaks connections.

use core::time::Duration;

use broker_core::config::{Library, Limit};
use broker_core::machine::{CloseReason, ConnectionId, Input, ReplyTo, RequestId};
use broker_core::protocol::{Request, Response};
use broker_core::types::acl::INTERNAL_USER;
use broker_core::types::{ClientId, Endpoint, Listener, NodeId};
use sim_events::history::{Link, ResponseAnomaly, Traffic};
use sim_scenario::faults::Disposition;
use sim_scenario::scenario::Authorization;

use super::engine::World;
use super::event::{Delivery, WorldEvent};
use super::filters::HeldStream;
use super::flows::{Flows, InFlight};
use super::network::{Body, Condition, Connection, Direction, Message, Route};
use super::node::{Kind, State};
use crate::address;
use crate::program::Role;
use crate::program::shared_state::SocketBuffers;

/// The delay before both ends learn of a lost message, in nanoseconds. It stands for TCP's retransmissions.
const LOSS_DETECTION_DELAY: u64 = 1_000_000_000;
/// A message that waits longer than this many nanoseconds for a network card indicates congestion.
const CONGESTION: u64 = 20_000_000;
/// How often to check whether a closing stream has sent all its data, in nanoseconds.
const FLUSH_CHECK_INTERVAL: u64 = 100_000;

impl World<'_> {
    /// The index of a node in `nodes`.
    ///
    /// # Panics
    /// When there is no such node.
    pub(super) fn slot(&self, node: NodeId) -> usize {
        match self.node_indexes.get(&node) {
            Some(slot) => *slot,
            None => panic!("there is no node {node}"),
        }
    }

    /// Reports traffic on a connection to the observer.
    #[inline]
    pub(super) fn report_traffic(&mut self, connection: Connection, traffic: Traffic<'_>) {
        let (client, server) = self.network.ends(connection, Direction::ToServer);
        let link = Link {
            number: connection as usize,
            client: self.nodes[client].id,
            server: self.nodes[server].id,
        };
        self.observer.traffic(self.at(), link, traffic);
    }

    // ---- departure

    /// Opens a connection for a state machine. It is refused if nothing listens at `endpoint`.
    #[cold]
    pub(super) fn open_connection(
        &mut self,
        from: usize,
        connection: ConnectionId,
        endpoint: Option<Endpoint>,
        client_id: Option<ClientId>,
    ) {
        let found = endpoint.and_then(|endpoint| self.addresses.get(&endpoint).copied());
        let (to, listener) = found.unwrap_or((from, Listener::Broker));
        let buffers = self.socket_buffers(from);
        let node = &mut self.nodes[from];
        let number = node.opened.len() as u64 + 1;
        assert_eq!(
            connection,
            ConnectionId::Outbound(number),
            "{} counts the connections that it opens",
            node.name
        );
        let opened = self
            .network
            .open((from, node.incarnation), number, (to, listener), client_id, buffers);
        node.opened.push(opened);
        self.network.connections[opened as usize].login = self.implicit_user(from);
        self.report_traffic(opened, Traffic::Opened);
        if found.is_some() {
            self.begin_handshake(opened);
        } else {
            let refusal = self.now + self.network.latency(from, from);
            self.break_connection(opened, refusal, CloseReason::Refused);
        }
    }

    /// The user that the authorizer assumes for a node without a login. Under `[security]`, real clients have to log
    /// in.
    pub(super) fn implicit_user(&self, node: usize) -> Option<String> {
        self.scenario.authorizer.as_ref()?;
        let Kind::Client(index) = self.nodes[node].kind else {
            return Some(INTERNAL_USER.to_owned());
        };
        let member = self.programs.member_of(index);
        let logs_in = matches!(member.role, Role::Real) && self.scenario.security.is_some();
        (!logs_in).then(|| Authorization::user_of(&member.name).to_owned())
    }

    /// The buffers of a connection that `client` opens: its own, and the server's.
    fn socket_buffers(&self, client: usize) -> [SocketBuffers; 2] {
        let config = &self.scenario.cluster.config;
        let client_buffers = match self.nodes[client].kind {
            Kind::Client(index) => self.shared.clients[index].socket_buffers,
            Kind::Server => SocketBuffers {
                send: Limit::NONE,
                receive: config.replica_socket_receive_buffer_bytes,
            },
        };
        let server_buffers = SocketBuffers {
            send: config.socket_send_buffer_bytes,
            receive: config.socket_receive_buffer_bytes,
        };
        [client_buffers, server_buffers]
    }

    /// Converts a node's own id for a connection to the world's.
    pub(super) fn connection_of(&self, index: usize, connection: ConnectionId) -> Connection {
        match connection {
            ConnectionId::Inbound(number) => number as Connection,
            ConnectionId::Outbound(number) => self.nodes[index].opened[number as usize - 1],
        }
    }

    /// The node at the other end of a node's connection.
    pub(super) fn peer_of(&self, index: usize, connection: ConnectionId) -> NodeId {
        let state = &self.network.connections[self.connection_of(index, connection) as usize];
        let peer = match connection {
            ConnectionId::Inbound(_) => state.client,
            ConnectionId::Outbound(_) => state.server,
        };
        self.nodes[peer].id
    }

    #[inline(always)]
    pub(super) fn send_request(&mut self, from: usize, connection: ConnectionId, id: RequestId, body: Request) {
        self.trace_request(from, connection, id, &body);
        let connection = self.connection_of(from, connection);
        self.report_traffic(connection, Traffic::Requested(id, &body));
        self.depart(connection, id, Body::Request(body), self.now);
    }

    /// Closes a connection for a state machine. Messages in flight still arrive, and then the other end is notified.
    #[cold]
    pub(super) fn close_connection(&mut self, index: usize, connection: ConnectionId) {
        let towards = match connection {
            ConnectionId::Inbound(_) => Direction::ToClient,
            ConnectionId::Outbound(_) => Direction::ToServer,
        };
        let connection = self.connection_of(index, connection);
        let (_, peer) = self.network.ends(connection, towards);
        if towards == Direction::ToServer {
            self.note_unanswered(connection);
            self.report_traffic(connection, Traffic::Closed);
        } else {
            self.report_traffic(connection, Traffic::ClosedByServer);
        }
        let state = &mut self.network.connections[connection as usize];
        state.closed_by[towards as usize] = true;
        match state.condition {
            Condition::Connecting => {
                state.condition = Condition::Closed;
                self.network.connecting.remove(&connection);
            }
            Condition::Open => self.finish_connection(connection, towards, self.network.is_cut(index, peer)),
            Condition::Broken | Condition::Closed => {}
        }
    }

    /// Called when a client closes a connection. Reports a request that is still unanswered although the server is
    /// alive and idle.
    fn note_unanswered(&mut self, connection: Connection) {
        let state = &self.network.connections[connection as usize];
        let (server, client) = (&self.nodes[state.server], &self.nodes[state.client]);
        let is_current = state.condition == Condition::Open && server.is_in_run(state.server_incarnation);
        if let Some(waiting) = state
            .oldest_waiting()
            .filter(|_| server.is_free(self.now) && is_current)
        {
            let waited = Duration::from_nanos(self.now - waiting.since);
            let (server, client, how) = (server.id, client.id, ResponseAnomaly::Unanswered(waiting.api, waited));
            self.observer.response_anomaly(self.at(), server, client, how);
        }
    }

    /// Closes one end of an open connection, after the bytes that it has already sent. `silently` means that the peer
    /// is unreachable.
    pub(super) fn finish_connection(&mut self, connection: Connection, towards: Direction, silently: bool) {
        if self.forgotten_by(connection).is_some() {
            return;
        }
        if silently {
            self.break_silently(connection);
            return;
        }
        let state = &mut self.network.connections[connection as usize];
        if state.held[towards as usize] {
            state.condition = Condition::Broken;
            state.reason = CloseReason::Peer;
            self.faults.filters.close_behind(connection, towards);
            return;
        }
        let arrival = self.end_of_stream(connection, towards);
        self.break_connection(connection, arrival, CloseReason::Peer);
    }

    /// Releases a held stream when its fault ends. The messages are sent on, or, if they are lost, the connection is
    /// reset.
    pub(super) fn release(&mut self, stream: HeldStream) {
        let (connection, towards) = (stream.connection, stream.direction);
        self.network.connections[connection as usize].held[towards as usize] = false;
        if !stream.is_lost {
            for message in stream.messages {
                self.transmit(Box::new(message), self.now, 0);
            }
        }
        if stream.is_closed {
            let arrival = self.end_of_stream(connection, towards);
            self.queue.push(arrival, WorldEvent::Closed(connection));
        } else if stream.is_lost {
            let arrival = self.end_of_stream(connection, towards);
            self.break_connection(connection, arrival, CloseReason::Lost);
        }
    }

    /// When the receiver sees the end of a stream that its sender closes now, which is after all earlier messages.
    fn end_of_stream(&mut self, connection: Connection, towards: Direction) -> u64 {
        let (from, to) = self.network.ends(connection, towards);
        let departs = self.nodes[from].busy_until.max(self.now);
        let arrival = departs + self.network.latency(from, to);
        self.network.in_order(connection, towards, arrival)
    }

    #[inline(always)]
    pub(super) fn send_response(&mut self, from: usize, to: ReplyTo, body: Response) {
        let connection = self.connection_of(from, to.connection);
        let state = &self.network.connections[connection as usize];
        assert!(
            state.server == from && self.nodes[state.client].id == to.node,
            "{} answers over a connection that is not its own",
            self.nodes[from].name
        );
        if state.server_incarnation != self.nodes[from].incarnation {
            return;
        }
        self.report_traffic(connection, Traffic::Responded(to.id, &body));
        let state = &mut self.network.connections[connection as usize];
        if let Some(how) = state.on_response(to.id, &body, self.now) {
            let (server, at) = (self.nodes[from].id, self.at());
            self.observer.response_anomaly(at, server, to.node, how);
        }
        let written = self.write_response(from, connection, &body);
        self.depart(connection, to.id, Body::Response(body), written);
        self.complete_request(from, to.connection, written);
    }

    /// Sends a message once the sender's CPU has finished the input that caused it and the connection is established,
    /// but not before `earliest`.
    #[inline(always)]
    pub(super) fn depart(&mut self, connection: Connection, id: RequestId, body: Body, earliest: u64) {
        let route = self.network.route(connection, body.direction());
        let sender = &self.nodes[route.from];
        // Get the allocation first, so that the message is built in place rather than copied.
        let slot = self.spare_messages.pop().unwrap_or_else(Box::new_uninit);
        self.send(Box::write(
            slot,
            Message {
                route,
                incarnation: sender.incarnation,
                departs: sender.busy_until.max(earliest),
                size: body.size(),
                id,
                body,
            },
        ));
    }

    fn send(&mut self, mut message: Box<Message>) {
        let Route {
            connection,
            direction,
            from,
            to,
        } = message.route;
        if direction == Direction::ToServer
            && let Some(pending) = self.network.connecting.get_mut(&connection)
        {
            pending.waiting.push((message.id, message.body));
            return;
        }
        if !self.load_balancers.is_empty()
            && let Some(fault) = self.forgotten_by(connection)
        {
            return self.faults.had_effect(fault);
        }
        let state = &self.network.connections[connection as usize];
        if state.condition != Condition::Open {
            return self.write_to_broken_socket(&message);
        }
        let mut is_held = state.held[direction as usize];
        if is_held
            && direction == Direction::ToServer
            && let Some(stream) = self.faults.filters.take_yielding(connection)
        {
            self.release(stream);
            is_held = false;
        }
        if matches!(&message.body, Body::Request(request) if !request.expects_response()) {
            self.write_to_socket(connection, message.id, message.size);
        }
        if self.watch.is_needed
            && let Body::Request(request) = &message.body
        {
            self.watch_message(from, request.api_key(), direction);
        }
        let verdict = self.faults.filters.pass(&mut message, is_held);
        if let Some(verdict) = verdict {
            self.faults.had_effect(verdict.fault);
        }
        if is_held {
            let fault = self.faults.filters.hold_behind(*message);
            self.faults.had_effect(fault);
            return;
        }
        if let Some(verdict) =
            verdict.filter(|verdict| matches!(verdict.outcome, Disposition::Held | Disposition::Lost))
        {
            self.network.connections[connection as usize].held[direction as usize] = true;
            self.faults.filters.hold(verdict, *message);
            return;
        }
        let effect = self.network.effect(from, to);
        if effect.lost {
            self.break_connection(connection, self.now + LOSS_DETECTION_DELAY, CloseReason::Lost);
            return;
        }
        let departs = message.departs;
        self.transmit(message, departs, effect.delay);
    }

    /// Writes a request that expects no response to its socket. The sender is notified once it fits into the buffers.
    fn write_to_socket(&mut self, connection: Connection, id: RequestId, size: u64) {
        let state = &mut self.network.connections[connection as usize];
        if state.sockets.write(id, size) {
            let time = self.nodes[state.client].busy_until.max(self.now);
            self.notify_sent(connection, id, time);
        }
    }

    /// Lets a broken connection's socket accept an `acks=0` request, as it does until the sender learns of the break.
    /// The request's records are lost. The model of the Java client is exempt: its request waits instead.
    #[cold]
    fn write_to_broken_socket(&mut self, message: &Message) {
        let Route { connection, from, .. } = message.route;
        if let (Kind::Client(index), Body::Request(request)) = (&self.nodes[from].kind, &message.body)
            && !request.expects_response()
            && self.shared.clients[*index].library != Library::Java
            && self.network.connections[connection as usize].condition == Condition::Broken
        {
            self.write_to_socket(connection, message.id, message.size);
        }
    }

    /// Records that the server has read a request that expects no response, which may make room for the next.
    pub(super) fn read_from_socket(&mut self, connection: Connection, id: RequestId) {
        let next = self.network.connections[connection as usize].sockets.read(id);
        if let Some(next) = next {
            let time = self.now + self.network.latency_min;
            self.notify_sent(connection, next, time);
        }
    }

    fn notify_sent(&mut self, connection: Connection, id: RequestId, time: u64) {
        let state = &self.network.connections[connection as usize];
        let input = Input::Sent {
            connection: ConnectionId::Outbound(state.number),
            id,
        };
        let delivery = Delivery {
            node: state.client,
            incarnation: state.client_incarnation,
            input,
            cost: 0,
        };
        self.queue.push(time, WorldEvent::Input(Box::new(delivery)));
    }

    /// Sends a message through its TCP window and the sender's NIC at `departs`, over the link, and to the receiver's NIC.
    #[inline(always)]
    pub(super) fn transmit(&mut self, message: Box<Message>, departs: u64, delay: u64) {
        let route = message.route;
        if route.from == route.to {
            return self.cross_link(message, departs + delay);
        }
        let window_opens = self.network.pass_window(route, departs, message.size);
        self.note_congestion(route, departs, window_opens);
        if self.flows.is_some() {
            // Keep a connection's messages in order, even if different cores send them.
            let departs = self.network.leave_in_order(route.connection, route.direction, departs);
            let in_flight = Box::new(InFlight {
                message,
                delay,
                window_opens,
            });
            return self.queue.push(departs, WorldEvent::Departure(in_flight));
        }
        let sender = &mut self.nodes[route.from];
        let sent = departs.max(sender.egress_free) + self.costs.nic.bytes(message.size);
        sender.egress_free = sent;
        sender.usage.sent_bytes += message.size;
        self.note_congestion(route, departs, sent);
        self.cross_link(message, sent.max(window_opens) + delay);
    }

    /// Schedules a message to arrive one latency after `time`, but not before earlier messages on its connection.
    #[inline(always)]
    fn cross_link(&mut self, message: Box<Message>, time: u64) {
        let route = message.route;
        let arrival = time + self.network.latency(route.from, route.to);
        let arrival = self.network.in_order(route.connection, route.direction, arrival);
        self.queue.push(arrival, WorldEvent::Message(message));
    }

    /// Starts passing a message through the shared network cards.
    pub(super) fn enter_nics(&mut self, in_flight: InFlight) {
        let Some(flows) = &mut self.flows else { return };
        self.nodes[in_flight.message.route.from].usage.sent_bytes += in_flight.message.size;
        flows.send(self.now, in_flight);
        self.schedule_passage();
    }

    /// Forwards the messages that have finished passing through the shared network cards.
    pub(super) fn leave_nics(&mut self) {
        let Some(flows) = self.flows.as_mut().filter(|flows| flows.is_due(self.now)) else {
            return;
        };
        for in_flight in flows.passed(self.now) {
            self.note_congestion(in_flight.message.route, in_flight.message.departs, self.now);
            self.cross_link(
                in_flight.message,
                self.now.max(in_flight.window_opens) + in_flight.delay,
            );
        }
        self.schedule_passage();
    }

    fn schedule_passage(&mut self) {
        if let Some(time) = self.flows.as_mut().and_then(Flows::schedule) {
            self.queue.push(time, WorldEvent::Passed);
        }
    }

    /// Reports both ends as congested if a message waits long for a network card or a TCP window.
    #[inline(always)]
    fn note_congestion(&mut self, route: Route, from: u64, until: u64) {
        if until > from + CONGESTION {
            self.congested(route.from, until);
            self.congested(route.to, until);
        }
    }

    // ---- arrival

    /// Handles a message that reaches its receiver's NIC, unless it turns out to be lost.
    pub(super) fn arrive(&mut self, message: Box<Message>) {
        let Route {
            connection,
            direction,
            from,
            to,
        } = message.route;
        if self.nodes[from].died_before(message.incarnation, message.departs) {
            return;
        }
        if self.network.meets_cut(from, to) || self.nodes[to].state == State::PowerOff {
            self.lose(connection, direction);
            return;
        }
        if self.nodes[to].state == State::Dead {
            if direction == Direction::ToServer {
                let refusal = self.now + self.network.latency(to, from);
                self.break_connection(connection, refusal, CloseReason::Refused);
            }
            return;
        }
        let receiver = &mut self.nodes[to];
        let state = &mut self.network.connections[connection as usize];
        if state.hole[direction as usize] {
            return;
        }
        let mut has_new_identity = false;
        let is_expected = match &message.body {
            Body::Segment(segment) => return self.segment_arrives(connection, segment),
            Body::Request(request) => {
                let is_expected =
                    state.server_incarnation == receiver.incarnation && !state.closed_by[Direction::ToClient as usize];
                has_new_identity = !state.is_accepted || state.login.is_some();
                if is_expected && request.expects_response() {
                    state.on_request(message.id, request, self.now);
                }
                is_expected
            }
            Body::Response(_) => {
                state.client_incarnation == receiver.incarnation
                    && state.condition != Condition::Closed
                    && !state.closed_by[Direction::ToServer as usize]
            }
        };
        if !is_expected {
            return;
        }
        let mut received = self.now;
        if from != to {
            receiver.usage.received_bytes += message.size;
        }
        if from != to && self.flows.is_none() {
            // Bytes are received while they are being sent, so an idle NIC adds no delay.
            received = received.max(receiver.ingress_free + self.costs.nic.bytes(message.size));
            receiver.ingress_free = received;
        }
        let mut cost = self.costs.cpu(receiver.kind, message.size);
        if let (Some(cpu), Body::Request(request)) = (&mut self.kafka_cpu, &message.body) {
            cost += cpu.read(request);
        }
        self.note_congestion(message.route, self.now, received);
        let name = self.network.name(connection, direction);
        if has_new_identity {
            self.introduce_client(connection, received);
        }
        let node = self.nodes[from].id;
        let (Message { id, body, .. }, slot) = Box::take(message);
        let input = match body {
            Body::Segment(_) => unreachable!("a segment goes to the gateway"),
            Body::Request(body) => Input::Request {
                reply_to: ReplyTo {
                    node,
                    connection: name,
                    id,
                },
                body,
            },
            Body::Response(body) => Input::Response {
                connection: name,
                id,
                body,
            },
        };
        self.spare_messages.push(slot);
        if received == self.now && self.nodes[to].takes_input(self.now) {
            self.handle_input(to, input, cost);
        } else {
            self.receive(to, received, input, cost);
        }
    }

    /// Notifies a server of a new connection, or of a login on it, just before the request that arrives at `received`.
    #[cold]
    fn introduce_client(&mut self, connection: Connection, received: u64) {
        let name = self.network.name(connection, Direction::ToServer);
        let state = &mut self.network.connections[connection as usize];
        let (client, server, login) = (state.client, state.server, state.login.take());
        if !std::mem::replace(&mut state.is_accepted, true) {
            let opened = Input::Opened {
                connection: name,
                listener: state.listener,
                client_id: state.client_id.clone(),
                peer: self.client_address(client, connection),
            };
            self.receive(server, received, opened, 0);
        }
        if let Some(user) = login {
            self.receive(server, received, Input::LoggedIn { connection: name, user }, 0);
        }
    }

    /// Passes an input to a process at the time `received`, when its last byte has arrived.
    fn receive(&mut self, node: usize, received: u64, input: Input, cost: u64) {
        match received == self.now {
            true => self.accept(node, input, cost),
            false => self.accept_at(node, received, input, cost),
        }
    }

    /// The client's address for a connection, with a port from Linux's ephemeral range.
    fn client_address(&self, client: usize, connection: Connection) -> Endpoint {
        let number = self.network.connections[connection as usize].number;
        Endpoint {
            host: address::host(self.nodes[client].id),
            port: 32_768 + (number % 28_232) as u16,
        }
    }

    // ---- broken connections

    /// Breaks a connection, and notifies both ends at `when`.
    #[cold]
    pub(super) fn break_connection(&mut self, connection: Connection, when: u64, reason: CloseReason) {
        let state = &mut self.network.connections[connection as usize];
        if matches!(state.condition, Condition::Connecting | Condition::Open) {
            state.condition = Condition::Broken;
            state.reason = reason;
            self.network.connecting.remove(&connection);
            self.queue.push(when, WorldEvent::Closed(connection));
        }
    }

    /// Breaks a connection without notifying its ends, until they can reach each other again.
    pub(super) fn break_silently(&mut self, connection: Connection) {
        let state = &mut self.network.connections[connection as usize];
        if state.condition == Condition::Open {
            state.condition = Condition::Broken;
            self.network.connecting.remove(&connection);
            self.network.silent.push(connection);
        }
    }

    /// Loses a message without either end noticing.
    #[cold]
    fn lose(&mut self, connection: Connection, direction: Direction) {
        self.network.connections[connection as usize].hole[direction as usize] = true;
        self.break_silently(connection);
    }

    /// Notifies the ends of silently broken connections that can now reach each other again.
    pub(super) fn end_silence(&mut self) {
        for connection in std::mem::take(&mut self.network.silent) {
            let (client, server) = self.network.ends(connection, Direction::ToServer);
            let is_silent = self.network.is_cut(client, server)
                || self.network.is_cut(server, client)
                || self.nodes[client].state == State::PowerOff
                || self.nodes[server].state == State::PowerOff;
            if is_silent {
                self.network.silent.push(connection);
                continue;
            }
            let reset = self.now + self.network.latency(server, client);
            self.queue.push(reset, WorldEvent::Closed(connection));
        }
    }

    /// Notifies the ends of a broken connection, except for an end that closed it.
    pub(super) fn notify(&mut self, connection: Connection) {
        if self.flows.as_ref().is_some_and(|flows| flows.carries(connection)) {
            // The end of a stream must arrive after its last byte.
            self.queue
                .push(self.now + FLUSH_CHECK_INTERVAL, WorldEvent::Closed(connection));
            return;
        }
        let state = &mut self.network.connections[connection as usize];
        state.condition = Condition::Closed;
        let reason = state.reason;
        if state.is_stream {
            return self.stream_broke(connection, reason);
        }
        let ends = [
            (Direction::ToClient, state.client, state.client_incarnation),
            (Direction::ToServer, state.server, state.server_incarnation),
        ];
        let [to_server, to_client] = state.closed_by;
        // A server that has received no message does not know of the connection.
        let to_client = to_client || !state.is_accepted;
        for ((end, node, incarnation), has_closed) in ends.into_iter().zip([to_server, to_client]) {
            if !has_closed {
                let connection = self.network.name(connection, end);
                self.deliver_input(node, incarnation, Input::Closed { connection, reason }, 0);
            }
        }
    }
}
