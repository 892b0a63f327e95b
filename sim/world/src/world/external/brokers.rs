//! Real Kafka nodes as the world's servers.
//!
//! A client's request crosses the simulated network as usual, and the gateway then passes it to the node. The nodes
//! connect to each other like any two real programs.

use core::time::Duration;

use broker_core::machine::{ConnectionId, HaltReason, Input, ReplyTo, RequestId};
use broker_core::protocol::{ErrorCode, Request};
use sim_events::history::SimTime;

use super::{BrokerCommand, BrokerEvent, Emission, ProcessCommand, World};
use crate::world::End;
use crate::world::node::Membership;
use crate::world::real_brokers::RealBrokers;

/// A node that fails this soon after starting is assumed to fail at every start, for example because of an invalid
/// setting.
const START_UP: Duration = Duration::from_secs(5);

impl World<'_> {
    pub(super) fn real_brokers(&self) -> Option<&RealBrokers> {
        self.external.as_ref()?.brokers.as_ref()
    }

    /// The gateway's number for the process on a node: a real client or a real server.
    pub(super) fn process_on(&self, node: usize) -> Option<usize> {
        let brokers = self.real_brokers().filter(|_| node < self.roles.len());
        brokers
            .map(|brokers| brokers.first_process + node)
            .or_else(|| self.real_client(node))
    }

    /// The node index of a process, if it is a real server.
    pub(super) fn server_of(&self, process: usize) -> Option<usize> {
        process.checked_sub(self.real_brokers()?.first_process)
    }

    pub(in crate::world) fn command_broker(&mut self, command: BrokerCommand) {
        if self.real_brokers().is_some() {
            self.emit(Emission::Broker(command));
        }
    }

    /// Remembers the nodes' current disk errors, because a node may exit from one only after the fault has ended.
    fn remember_disk_errors(&mut self) {
        let Some(brokers) = self.external.as_mut().and_then(|external| external.brokers.as_mut()) else {
            return;
        };
        for (index, node) in self.nodes[..self.roles.len()].iter().enumerate() {
            if let Some(error) = node.disk_errors.first() {
                brokers.disk_errors.insert(index, (node.incarnation, *error));
            }
        }
    }

    /// Forwards the inputs that the nodes' stand-ins have received to the gateway.
    pub(super) fn forward_inputs(&mut self) {
        self.remember_disk_errors();
        while let Some((broker, input)) = self.real_brokers().and_then(|brokers| brokers.inputs.try_recv().ok()) {
            let node = self.slot(broker);
            let link = |connection| u64::from(self.connection_of(node, connection));
            let command = match input {
                Input::Opened {
                    connection, client_id, ..
                } => {
                    let link = link(connection);
                    let is_real = self
                        .real_client(self.network.connections[link as usize].client)
                        .is_some();
                    BrokerCommand::Connect {
                        link,
                        broker,
                        is_real,
                        client_id,
                    }
                }
                Input::LoggedIn { connection, user } => BrokerCommand::LogIn {
                    link: link(connection),
                    user,
                },
                Input::Request { reply_to, body } => BrokerCommand::Forward {
                    link: link(reply_to.connection),
                    id: reply_to.id,
                    request: body,
                },
                Input::Closed { connection, .. } => BrokerCommand::Close { link: link(connection) },
                Input::Stop => {
                    self.command_process(node, ProcessCommand::Stop);
                    continue;
                }
                _ => continue,
            };
            self.command_broker(command);
        }
    }

    pub(super) fn on_broker_event(&mut self, event: BrokerEvent) {
        match event {
            BrokerEvent::Requested {
                connection,
                id,
                request,
            } => self.relay_request(connection, id, request),
            BrokerEvent::Responded { link, id, response } => {
                let client = self.network.connections[link as usize].client;
                if let Some(user) = self.implicit_user(client)
                    && response.errors().into_iter().any(ErrorCode::is_denial)
                {
                    self.cluster.count_refusal(user);
                }
                let node = self.nodes[client].id;
                if let Some(server) = self.live_server(link) {
                    let connection = ConnectionId::Inbound(link);
                    self.send_response(server, ReplyTo { node, connection, id }, response);
                }
            }
            BrokerEvent::Closed { link } => {
                if let Some(server) = self.live_server(link) {
                    self.close_connection(server, ConnectionId::Inbound(link));
                }
            }
            BrokerEvent::Listening(broker) => {
                let node = self.slot(broker);
                self.nodes[node].is_closed = false;
                self.report_listener(node, true);
            }
            BrokerEvent::Event(node, event) => self.report_event(self.slot(node), event),
            BrokerEvent::ConfigNeeded(topic, change) => {
                self.with_admin(|admin, now| admin.alter_config(now, topic, vec![change]));
            }
        }
    }

    /// The node that accepted a connection, unless that process has ended.
    fn live_server(&self, link: u64) -> Option<usize> {
        let state = &self.network.connections[link as usize];
        self.nodes[state.server]
            .is_in_run(state.server_incarnation)
            .then_some(state.server)
    }

    fn relay_request(&mut self, connection: u64, id: RequestId, request: Request) {
        if let Some(external) = &self.external
            && let Some(open) = external.connections.get(&connection)
        {
            self.send_real_request(open.client, open.link, id, request);
        }
    }

    pub(super) fn server_exited(&mut self, node: usize, run: u32, failure: Option<String>) {
        if !self.nodes[node].is_in_run(run) {
            return;
        }
        let Some(brokers) = self.real_brokers() else { return };
        let started = brokers.started[&node];
        let disk_error = brokers.disk_errors.get(&node).filter(|(failed, _)| *failed == run);
        match (failure, disk_error.copied()) {
            (None, _) => self.halt(node, &HaltReason::Stopped),
            (Some(_), Some((_, error))) => {
                self.halt(node, &HaltReason::LogDirOffline(error));
                if self.nodes[node].kept_down == 0 && self.nodes[node].membership != Membership::Removed {
                    self.start(node);
                }
            }
            (Some(how), None) if SimTime(self.now) < started + START_UP => {
                self.end = Some(End::Limit(format!(
                    "{} failed to start: it {how}",
                    self.nodes[node].name
                )));
            }
            // With a working disk, a node exits by itself only when it cannot reach a controller.
            (Some(_), None) => self.halt(node, &HaltReason::RegistrationTimeout),
        }
    }
}
