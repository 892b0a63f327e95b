//! TCP's three-way handshake (RFC 9293), which the nodes' operating systems perform regardless of what their processes
//! do.
//!
//! If a SYN or its reply is lost, or the host has no power, the SYN is retransmitted after 1 s, 2 s, 4 s and so on, as
//! on Linux. A host whose process is dead refuses the connection. A host whose process is paused accepts it.

use broker_core::machine::{CloseReason, Input};
use broker_core::types::Listener;

use super::engine::World;
use super::event::WorldEvent;
use super::network::{Condition, Connection, Direction, Handshake, PendingConnection};
use super::node::State;
use super::segment::StreamCommand;

/// The delay before the first retransmission of a SYN, in nanoseconds. It doubles with each further one.
const RETRANSMISSION: u64 = 1_000_000_000;
/// The maximum number of retransmissions (Linux `tcp_syn_retries`).
const RETRIES: u32 = 6;

impl World<'_> {
    /// Starts a handshake, once the client's CPU has finished the input that requested the connection.
    pub(super) fn begin_handshake(&mut self, connection: Connection) {
        self.network.connecting.insert(connection, PendingConnection::default());
        let (client, _) = self.network.ends(connection, Direction::ToServer);
        let departs = self.nodes[client].busy_until.max(self.now);
        self.send_syn(connection, departs);
    }

    /// Performs one step of a handshake, unless either end has abandoned it.
    pub(super) fn handshake_step(&mut self, connection: Connection, step: Handshake) {
        if self.network.connections[connection as usize].condition != Condition::Connecting {
            return;
        }
        match step {
            Handshake::Retransmit => self.send_syn(connection, self.now),
            Handshake::Syn => self.syn_arrives(connection),
            Handshake::SynAck => self.syn_ack_arrives(connection),
        }
    }

    fn send_syn(&mut self, connection: Connection, departs: u64) {
        if let Some(set_up) = self.network.connecting.get_mut(&connection) {
            set_up.attempts += 1;
            set_up.sent_at = departs;
        }
        self.send_segment(connection, Direction::ToServer, departs, Handshake::Syn);
    }

    fn send_segment(&mut self, connection: Connection, direction: Direction, departs: u64, step: Handshake) {
        let (from, to) = self.network.ends(connection, direction);
        let harm = self.network.effect(from, to);
        if harm.lost {
            return self.retransmit(connection);
        }
        let arrival = departs + self.network.latency(from, to) + harm.delay;
        self.queue.push(arrival, WorldEvent::Handshake(connection, step));
    }

    /// Schedules the retransmission of an unanswered SYN, or fails the connection after the last one.
    fn retransmit(&mut self, connection: Connection) {
        let Some(PendingConnection { attempts, sent_at, .. }) = self.network.connecting.get(&connection) else {
            return;
        };
        let next = (sent_at + (RETRANSMISSION << (attempts - 1).min(RETRIES))).max(self.now);
        if *attempts > RETRIES {
            self.break_connection(connection, next, CloseReason::Lost);
        } else {
            self.queue
                .push(next, WorldEvent::Handshake(connection, Handshake::Retransmit));
        }
    }

    fn syn_arrives(&mut self, connection: Connection) {
        let (client, server) = self.network.ends(connection, Direction::ToServer);
        let is_stream = self.network.connections[connection as usize].is_stream;
        let is_cut = self.network.meets_cut(client, server);
        let is_closed =
            self.nodes[server].is_closed && self.network.connections[connection as usize].listener == Listener::Broker;
        match self.nodes[server].state {
            _ if is_cut => self.retransmit(connection),
            State::PowerOff => self.retransmit(connection),
            State::Dead if self.network.meets_cut(server, client) => self.retransmit(connection),
            // Only the gateway knows whether a program listens on the port.
            State::Running | State::Paused if is_stream => self.command_stream(connection, StreamCommand::Syn),
            State::Running | State::Paused => self.respond_to_syn(connection, !is_closed),
            State::Dead => self.respond_to_syn(connection, false),
        }
    }

    pub(super) fn respond_to_syn(&mut self, connection: Connection, is_accepted: bool) {
        let (client, server) = self.network.ends(connection, Direction::ToServer);
        if is_accepted {
            self.network.connections[connection as usize].server_incarnation = self.nodes[server].incarnation;
            self.send_segment(connection, Direction::ToClient, self.now, Handshake::SynAck);
        } else {
            let refusal = self.now + self.network.latency(server, client);
            self.break_connection(connection, refusal, CloseReason::Refused);
        }
    }

    fn syn_ack_arrives(&mut self, connection: Connection) {
        let (client, server) = self.network.ends(connection, Direction::ToServer);
        if self.network.meets_cut(server, client) {
            return self.retransmit(connection);
        }
        let state = &mut self.network.connections[connection as usize];
        if !self.nodes[server].is_in_run(state.server_incarnation) {
            // The process that accepted the connection has died since.
            return self.break_connection(connection, self.now, CloseReason::Refused);
        }
        state.condition = Condition::Open;
        if state.is_stream {
            return self.stream_established(connection);
        }
        let incarnation = state.client_incarnation;
        self.network.in_order(connection, Direction::ToClient, self.now);
        let connection = self.network.name(connection, Direction::ToClient);
        self.deliver_input(client, incarnation, Input::Connected { connection }, 0);
    }

    /// Sends the requests that were queued during the handshake, once the client's process has seen it complete.
    pub(super) fn send_waiting(&mut self, connection: Connection) {
        if let Some(set_up) = self.network.connecting.remove(&connection) {
            for (id, body) in set_up.waiting {
                self.depart(connection, id, body, self.now);
            }
        }
    }
}
