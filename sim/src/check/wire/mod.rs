//! What nodes say to each other: every request beside its answer.
//!
//! | file | what it watches | checks |
//! |---|---|---|
//! | [`connections`] | which requests wait, and since when | |
//! | [`clients`] | whether producers and consumers keep to their settings | setting-not-kept |
//! | [`fetches`] | how much a fetch is given, and when | setting-not-kept, stalled-consumer, stale-tail |
//! | [`answers`] | whether what a broker says is true | wrong-answer, R12 |
//! | [`admin`] | whether what an administrator is answered has been done | wrong-answer |
//! | [`parked`] | whether a request without an answer has anything to wait for | unanswered |
//! | [`controller`] | what the controller makes of heartbeats and proposals | wrong-answer, L3 |
//! | [`spinning`] | who asks on and on without a pause | L11 |
//!
//! What members and coordinators say to each other goes on to [`super::groups`].

mod admin;
mod answers;
mod clients;
mod connections;
mod controller;
mod fetches;
mod parked;
mod spinning;

use core::time::Duration;

use broker_core::config::{BrokerConfig, millis};
use broker_core::protocol::{ApiKey, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;

use super::groups::Groups;
use super::model::{Model, Scene};
use super::nodes::Nodes;
use super::quorum::Quorum;
use crate::history::{Link, SimTime, Traffic};
use answers::Applied;
use clients::Libraries;
use connections::{Asked, Connections};
use controller::Heartbeats;
use fetches::Fetches;
use spinning::Spinning;

/// An answer that takes longer than this, besides what its request allows it to wait, holds its client up.
const SLOW: Duration = Duration::from_secs(1);

/// Everything about requests and answers.
#[derive(Default)]
pub(super) struct Wire {
    /// Producers and consumers.
    pub libraries: Libraries,
    /// How far each node knows the metadata.
    pub applied: Applied,
    /// What controllers have heard of brokers.
    pub heartbeats: Heartbeats,
    connections: Connections,
    fetches: Fetches,
    spinning: Spinning,
}

impl Wire {
    /// Something happened on a connection; the scene's node is its client.
    pub fn traffic(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        groups: &mut Groups,
        link: Link,
        traffic: Traffic<'_>,
    ) {
        if let Traffic::Opened = traffic {
            self.spinning.count(link, None);
            return self.connections.open(scene, link);
        }
        let connection = self.connections.get(link);
        match traffic {
            Traffic::Opened => {}
            Traffic::Received(id) => connection.received(scene.at.time, id),
            Traffic::Abandoned => connection.served = None,
            Traffic::Asked(id, request) => {
                connection.asked(scene.at.time, id, request);
                self.libraries.asked(scene, connection, request);
                match request {
                    Request::Produce(_) | Request::Fetch(_) => {}
                    Request::BrokerHeartbeat(heartbeat) => self.heartbeats.sent(scene, model, heartbeat),
                    Request::AlterPartition(_) => self.heartbeats.proposed(scene),
                    _ => groups.asked(scene, request),
                }
            }
            Traffic::Answered(id, response) => {
                let Some(exchange) = connection.answered(scene.at.time, id) else {
                    return;
                };
                if spinning::is_fruitless(scene.at.time, exchange, response) {
                    self.spinning.count(link, Some(exchange.api()));
                }
                if !traffic.is_routine() {
                    answers::check(scene, model, &self.applied, link, exchange, response);
                }
                match (&exchange.asked, response) {
                    (Asked::Fetch(fetch), Response::Fetch(answer)) => {
                        self.fetches.answered(scene, link, exchange.turn, fetch, answer)
                    }
                    (Asked::Other(request), _) => {
                        admin::check(scene, model, link, exchange.sent, request, response);
                        self.heartbeats
                            .answered(scene, model, link, exchange.sent, request, response);
                        groups.answered(scene, link.server, exchange.sent, request, response);
                    }
                    _ => {}
                }
            }
            Traffic::Returned(id, response) => {
                if let Some(Asked::Other(request)) = connection.returned(scene.at.time, id) {
                    self.libraries.returned(scene, response);
                    self.heartbeats.returned(scene, response);
                    groups.returned(scene, &request, response);
                }
            }
            Traffic::Closed | Traffic::Lost => {
                self.libraries
                    .disconnected(scene, connection, matches!(traffic, Traffic::Closed));
                connection.is_open = false;
            }
        }
    }

    /// A consumer is closed, which took so long.
    pub fn consumer_closed(&mut self, scene: &mut Scene<'_>, took: Duration) {
        let own = self
            .connections
            .open_ones()
            .filter(|of| of.link.client == scene.node && of.life == scene.nodes.life(scene.node));
        let commits = own
            .flat_map(|of| &of.exchanges)
            .filter(|of| of.api() == ApiKey::OffsetCommit);
        let commit = commits.map(|commit| commit.sent).max();
        self.libraries.closed(scene, took, commit);
    }

    /// Judges what has been collected since the last look, and what waits.
    pub fn look(&mut self, scene: &mut Scene<'_>, model: &Model, quorum: &Quorum) {
        self.connections.forget_closed(scene.nodes);
        self.fetches.look(scene, model);
        self.spinning.look(scene, model, &self.libraries);
        for connection in self.connections.open_ones() {
            self.libraries.check_timeout(scene, connection);
            parked::check(scene, model, quorum, &self.connections, connection);
        }
        self.heartbeats.check_proposals(scene, model);
    }

    /// The nodes that wait for another one which is slow or gone, and need not have given up yet.
    pub fn held_up(&self, now: SimTime, nodes: &Nodes, config: &BrokerConfig) -> SortedSet<NodeId> {
        let of_brokers = [
            config.replica_socket_timeout_ms,
            config.controller_socket_timeout_ms,
            config.socket_connection_setup_timeout_max_ms,
        ];
        let longest = millis(of_brokers.into_iter().max().unwrap_or_default()).saturating_mul(2);
        let slow = self.connections.open_ones().filter(|connection| {
            let Some((since, may_wait)) = connection.waits() else {
                return false;
            };
            let is_slow = now.since(since) > may_wait + SLOW || !nodes.is_awake(connection.link.server);
            // A client that does not give up is a finding of its own.
            is_slow && (self.libraries.has(connection.link.client) || now.since(since) < longest)
        });
        slow.map(|connection| connection.link.client).collect()
    }
}
