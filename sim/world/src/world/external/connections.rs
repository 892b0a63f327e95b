//! The connections of real clients: each is a simulated connection from the client's node, behind a [`Session`].

use broker_core::config::ANONYMOUS;
use broker_core::machine::{ConnectionId, Input, RequestId};
use broker_core::protocol::Request;
use broker_core::types::{Listener, NodeId};
use bytes::Bytes;
use sim_events::history::SimTime;
use wire::{Action, Context, Session};

use super::{BrokerCommand, Connection, Emission, World};
use crate::address;
use crate::program::client::ClientMachine;

/// The approximate memory that the world and the checks keep per connection and per record, in bytes.
const CONNECTION_SIZE: u64 = 1_024;
const RECORD_SIZE: u64 = 200;

impl World<'_> {
    pub(super) fn connect(&mut self, connection: u64, client: usize, broker: NodeId) {
        let node = self.node_of(client).filter(|node| self.nodes[*node].is_alive());
        let user = node.and_then(|node| self.implicit_user(node));
        let (Some(node), Some(external)) = (node, &mut self.external) else {
            return self.emit(Emission::Close {
                connection,
                reason: None,
            });
        };
        let link = (node, self.nodes[node].opened.len() as u64 + 1);
        let opened = Connection {
            client,
            link,
            session: Session::new(broker, connection),
            is_closing: false,
            user,
            expires: None,
            is_logging_in: false,
        };
        external.connections.insert(connection, opened);
        external.by_link.insert(link, connection);
        self.memory += CONNECTION_SIZE;
        let endpoint = address::endpoint(broker, Listener::Broker);
        self.open_connection(node, ConnectionId::Outbound(link.1), Some(endpoint), None);
    }

    pub(super) fn receive_frame(&mut self, connection: u64, frame: Bytes) {
        // The frame is kept in the recording rather than in memory, but the memory limit bounds the recording too.
        self.memory += frame.len() as u64;
        if let Some(external) = self.external.as_deref_mut()
            && let Some(open) = external.connections.get(&connection)
        {
            external.absences.observe(open.client, &frame);
        }
        self.drive(connection, |conn, cx| conn.session.on_frame(cx, frame));
    }

    pub(in crate::world) fn disconnect(&mut self, connection: u64) {
        self.drive(connection, |conn, _| conn.is_closing = true);
    }

    /// Passes the inputs that a real client's node has received to its sessions.
    pub(in crate::world) fn deliver_to_sessions(&mut self, client: usize) {
        let node = self.roles.len() + client;
        while let Some(ClientMachine::Real(mailbox)) = &mut self.shared.clients[client].machine
            && let Some(input) = mailbox.take()
        {
            let (Input::Response { connection, .. }
            | Input::Sent { connection, .. }
            | Input::Closed { connection, .. }) = input
            else {
                continue;
            };
            let (ConnectionId::Outbound(number), Some(external)) = (connection, &self.external) else {
                continue;
            };
            let Some(&connection) = external.by_link.get(&(node, number)) else {
                continue;
            };
            match input {
                Input::Response { id, .. } | Input::Sent { id, .. } if external.brokers.is_some() => {
                    self.command_broker(BrokerCommand::Finish { connection, id });
                }
                Input::Response { body, .. } => self.drive(connection, |conn, cx| conn.session.on_response(cx, body)),
                Input::Sent { .. } => self.drive(connection, |conn, cx| conn.session.on_sent(cx)),
                _ => self.forget(connection, None),
            }
        }
    }

    /// Drops the connections of a node whose process has ended.
    pub(in crate::world) fn forget_connections(&mut self, node: usize) {
        let Some(external) = &self.external else { return };
        let open = external.by_link.range((node, 0)..(node + 1, 0));
        for connection in open.map(|(_, connection)| *connection).collect::<Vec<u64>>() {
            self.forget(connection, None);
        }
    }

    /// Applies `input` to a connection, and carries out the actions that its session then requests.
    fn drive(&mut self, connection: u64, input: impl FnOnce(&mut Connection, Context<'_>)) {
        let Some(external) = self.external.as_deref_mut() else {
            return;
        };
        let Some(conn) = external.connections.get_mut(&connection) else {
            return;
        };
        let user = conn.user.clone();
        let cx = Context {
            user: user.as_deref().unwrap_or(ANONYMOUS),
            catalog: &external.catalog,
            config: &self.scenario.cluster.config,
            host: &external.location.host,
            brokers: &external.broker_ids,
            ports: &external.location.ports[conn.client],
        };
        input(conn, cx);
        let actions: Vec<Action> = std::iter::from_fn(|| conn.session.poll()).collect();
        let ((node, number), mut closes) = (conn.link, conn.is_closing && conn.session.is_flushed());
        let client = conn.client;
        let (link, mut reason) = (ConnectionId::Outbound(number), None);
        let has_waiting = !conn.session.is_flushed();
        let opened = self.nodes[node].opened[number as usize - 1];
        let state = &mut self.network.connections[opened as usize];
        if !state.is_accepted {
            state.client_id = conn.session.client_id().cloned();
        }
        let (now, broker, is_logging_in) = (SimTime(self.now), state.server, conn.is_logging_in);
        conn.is_logging_in &= !actions.iter().any(|action| matches!(action, Action::Finished(_)));
        let is_expired = !is_logging_in && conn.expires.is_some_and(|end| end < now);
        let expired_user = conn.user.as_ref().filter(|_| is_expired).cloned();
        for action in actions {
            match action {
                Action::Request(..) if is_expired => {
                    closes = true;
                    reason =
                        expired_user.map(|user| format!("the session of {user} expired without re-authentication"));
                    break;
                }
                Action::Finished(_) if is_logging_in => {
                    let wall = self.nodes[broker].clocks.at(now).wall;
                    self.emit(Emission::LoginStep { connection, wall });
                }
                Action::Request(id, request) => self.send_real_request(client, (node, number), id, request),
                Action::Finished(response) => self.emit(Emission::Finished { connection, response }),
                Action::Close(why) => (closes, reason) = (true, Some(why.to_string())),
            }
        }
        // Some faults hold a request only until the next one follows. A session sends one request at a time, so such a
        // fault would never see the next one. Release the held request here instead.
        if has_waiting && let Some(stream) = self.faults.filters.take_yielding(opened) {
            self.release(stream);
        }
        if closes {
            self.close_connection(node, link);
            self.forget(connection, reason);
        }
    }

    pub(super) fn send_real_request(
        &mut self,
        client: usize,
        (node, number): (usize, u64),
        id: RequestId,
        request: Request,
    ) {
        if let Request::Produce(body) = &request {
            let records: u64 = body.partitions.iter().map(|(_, batch)| batch.count() as u64).sum();
            self.shared.records += records;
            self.records_sent = self.shared.records;
            self.memory += records * RECORD_SIZE;
        }
        self.program_requested(client, request.api_key());
        self.send_request(node, ConnectionId::Outbound(number), id, request);
    }

    fn forget(&mut self, connection: u64, reason: Option<String>) {
        if let Some(external) = &mut self.external
            && let Some(gone) = external.connections.remove(&connection)
        {
            external.by_link.remove(&gone.link);
            self.emit(Emission::Close { connection, reason });
        }
    }
}
