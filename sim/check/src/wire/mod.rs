//! What nodes say to each other: every request beside its answer.
//!
//! | file | what it watches | checks |
//! |---|---|---|
//! | [`connections`] | which requests wait, and since when | |
//! | [`clients`] | whether producers and consumers keep to their settings | setting-not-kept |
//! | [`commits`] | how consumers end their commits | wrong-answer, setting-not-kept |
//! | [`positions`] | what consumers ask leaders about their positions | unexplained-reset, undetected-truncation |
//! | [`disconnects`] | why connections are closed, and how soon they are opened again | setting-not-kept, unanswered |
//! | [`turns`] | whether the partitions of a fetch take turns | stalled-consumer |
//! | [`voters`] | how long each role of the quorum lasts | setting-not-kept, L11 |
//! | [`lifecycle`] | when brokers send their heartbeats | setting-not-kept |
//! | [`fetches`] | how much a fetch is given, and when | setting-not-kept, stalled-consumer, stale-tail |
//! | [`answers`] | whether what a broker says is true | wrong-answer, R12 |
//! | [`admin`] | whether what an administrator is answered has been done | wrong-answer |
//! | [`parked`] | whether a request without an answer has anything to wait for | unanswered |
//! | [`controller`] | what the controller makes of heartbeats and proposals | wrong-answer, L3 |
//! | [`spinning`] | who asks on and on without a pause | L11 |
//!
//! Facts and the history come in by [`events`]. What members and coordinators say to each other goes on to [`crate::groups`].

mod admin;
mod answers;
mod clients;
mod commits;
mod connections;
mod controller;
mod disconnects;
mod events;
mod fetches;
mod lifecycle;
mod parked;
mod positions;
mod spinning;
mod turns;
mod voters;

use core::time::Duration;

use broker_core::config::{BrokerConfig, millis};
use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, Request, Response};
use broker_core::sorted::SortedSet;
use broker_core::types::NodeId;

use crate::history::{Link, SimTime, Traffic};
use crate::model::Quorum;
use crate::model::groups::sessions::GroupExchange;
use crate::model::nodes::Nodes;
use crate::model::{Model, Scene};

use crate::verdict::Check;
use answers::Applied;
use clients::Libraries;
use connections::{Asked, Connections};
use controller::Heartbeats;
use disconnects::Disconnects;
use fetches::Fetches;
use lifecycle::Lifecycles;
use positions::Positions;
use spinning::Spinning;
use voters::Voters;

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
    lifecycles: Lifecycles,
    voters: Voters,
    positions: Positions,
    disconnects: Disconnects,
    connections: Connections,
    fetches: Fetches,
    spinning: Spinning,
}

impl Wire {
    /// A request other than Produce and Fetch that waits for its response, and whether its connection is still open.
    pub fn exchange(&mut self, link: Link, id: RequestId) -> Option<(GroupExchange<'_>, bool)> {
        let connection = self.connections.get(link);
        let exchange = connection.exchanges.iter().find(|exchange| exchange.id == id)?;
        let Asked::Other(request) = &exchange.asked else {
            return None;
        };
        let (server, sent, turn) = (link.server, exchange.sent, exchange.turn);
        Some((
            GroupExchange {
                server,
                sent,
                turn,
                request,
            },
            connection.is_open,
        ))
    }

    /// Something happened on a connection; the scene's node is its client.
    pub fn traffic(
        &mut self,
        scene: &mut Scene<'_>,
        (model, quorum): (&Model, &Quorum),
        link: Link,
        traffic: Traffic<'_>,
    ) {
        let now = scene.at.time;
        match traffic {
            Traffic::Opened => {
                self.spinning.count(link, None);
                if let Some(config) = self.libraries.producers.get(&link.client) {
                    self.disconnects.opened(scene, config, link.server);
                }
                self.connections.open(scene, link);
            }
            Traffic::Asked(id, request) => self.asked(scene, model, link, (id, request)),
            Traffic::Received(id) => match self.connections.get(link).received(now, id) {
                Some(Asked::Fetch(fetch)) if fetch.is_of_metadata => self.voters.fetched(now, link),
                Some(Asked::Other(request)) if request.api_key() == ApiKey::BrokerHeartbeat => {
                    self.heartbeats.heard.insert(link.client, now);
                }
                Some(Asked::Other(request)) => self.voters.received(now, link.server, request),
                _ => {}
            },
            Traffic::Answered(id, response) => self.answered(scene, (model, quorum), link, (id, response)),
            Traffic::Returned(id, response) => self.returned(scene, model, link, (id, response)),
            Traffic::HungUp => {
                let connection = self.connections.get(link);
                self.disconnects.hung_up(scene, &model.config, connection);
                (connection.served, connection.is_hung_up) = (None, true);
            }
            Traffic::Abandoned => self.connections.get(link).served = None,
            Traffic::Closed | Traffic::Lost => {
                let connection = self.connections.get(link);
                if !core::mem::take(&mut connection.is_open) {
                    return;
                }
                self.libraries
                    .disconnected(scene, connection, matches!(traffic, Traffic::Closed));
                self.disconnects.ended(now, connection);
                for heartbeat in connection.exchanges.iter().filter(|of| is_of_lifecycle(of.api())) {
                    self.lifecycles.ended(scene, heartbeat.sent);
                }
            }
        }
    }

    fn asked(&mut self, scene: &mut Scene<'_>, model: &Model, link: Link, (id, request): (RequestId, &Request)) {
        let connection = self.connections.get(link);
        connection.asked(scene.at.time, id, request);
        self.libraries.asked(scene, connection, request);
        match request {
            Request::Produce(_) => {}
            Request::Fetch(fetch) => {
                let (session, epoch) = (fetch.metadata.session_id, fetch.metadata.epoch);
                let before = core::mem::replace(&mut connection.session, (session, epoch));
                if session == before.0 && epoch > 0 && before.1 > 0 && epoch - 1 != before.1 {
                    let client = scene.name();
                    scene.finds(
                        Check::WrongAnswer,
                        "the epochs of a fetch session are not consecutive",
                        || format!("{client} sent fetch {epoch} of a session after fetch {}", before.1),
                    );
                }
            }
            Request::BrokerRegistration(_) => self.lifecycles.sent(scene, &model.config),
            Request::BrokerHeartbeat(heartbeat) => {
                self.lifecycles.sent(scene, &model.config);
                self.heartbeats.sent(scene, model, heartbeat);
            }
            Request::AlterPartition(_) => self.heartbeats.proposed(scene),
            _ => {
                if let Some(consumer) = self.libraries.consumers.get(&link.client) {
                    self.positions.asked(scene, model, &consumer.config, request);
                    if let Request::OffsetCommit(commit) = request
                        && consumer.config.enable_auto_commit
                        && !model.contract.has_user_programs
                    {
                        self.positions.sends_commit(scene, model, commit);
                    }
                }
            }
        }
    }

    fn answered(
        &mut self,
        scene: &mut Scene<'_>,
        (model, quorum): (&Model, &Quorum),
        link: Link,
        (id, response): (RequestId, &Response),
    ) {
        let Some(exchange) = self.connections.get(link).answered(scene.at.time, id) else {
            return;
        };
        if spinning::is_fruitless(scene.at.time, exchange, response) {
            self.spinning.count(link, Some(exchange.api()));
        }
        if !Traffic::Answered(id, response).is_routine() {
            answers::check(scene, model, &self.applied, link, exchange, response);
        }
        match (&exchange.asked, response) {
            (Asked::Fetch(fetch), Response::Fetch(answer)) => {
                self.fetches.answered(scene, link, exchange.turn, fetch, answer)
            }
            (Asked::Other(request), _) => {
                if let (Request::BrokerHeartbeat(asked), Response::BrokerHeartbeat(answer), Some(voter)) =
                    (&**request, response, quorum.nodes.get(&link.server))
                {
                    self.heartbeats.check_leave(
                        scene,
                        model,
                        (link.server, voter.since),
                        exchange.sent,
                        (asked, answer),
                    );
                }
                controller::check_committed(scene, quorum, link.server, exchange, response);
                admin::check(scene, model, link, exchange.sent, request, response);
                self.heartbeats
                    .answered(scene, model, link, exchange.sent, request, response);
                self.voters
                    .answered(scene, quorum, link.server, exchange.sent, response);
            }
            _ => {}
        }
    }

    fn returned(&mut self, scene: &mut Scene<'_>, model: &Model, link: Link, (id, response): (RequestId, &Response)) {
        let connection = self.connections.get(link);
        let Some(exchange) = connection.returned(scene.at.time, id) else {
            return;
        };
        match (&exchange.asked, response) {
            (Asked::Fetch(fetch), _) if fetch.is_of_metadata => self.voters.returned(scene, exchange.sent, response),
            (Asked::Fetch(_), Response::Fetch(answer)) => {
                if let Some(starved) = connection.turns.returned(answer) {
                    let (client, server, label) = (scene.name(), scene.nodes.named(link.server), model.label(starved));
                    scene.finds(
                        Check::StalledConsumer,
                        "a partition does not get its turn in the answers to fetches",
                        || format!("{server} answers {client} again and again without the records that {label} has"),
                    );
                }
            }
            (Asked::Other(request), _) if is_of_lifecycle(request.api_key()) => {
                self.lifecycles.ended(scene, exchange.sent);
                self.heartbeats.returned(scene, exchange.sent, response);
            }
            (Asked::Other(_), _) => {
                self.libraries.returned(scene, link.server, exchange.sent, response);
                self.positions.returned(scene, response);
            }
            _ => {}
        }
    }

    /// A consumer is closed, which took so long.
    fn consumer_closed(&mut self, scene: &mut Scene<'_>, took: Duration) {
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
        self.disconnects.look(scene);
        self.voters.look(scene, &model.config, quorum);
        self.spinning.look(scene, model, quorum, &self.libraries);
        for connection in self.connections.open_ones() {
            self.libraries.check_timeout(scene, connection);
            if let Some(config) = self.libraries.producers.get(&connection.link.client) {
                self.disconnects.check_set_up(scene, config, connection);
            }
            voters::check_timeout(
                scene,
                &model.config,
                self.heartbeats.turned.get(&connection.link.client).copied(),
                connection,
            );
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

fn is_of_lifecycle(api: ApiKey) -> bool {
    matches!(api, ApiKey::BrokerHeartbeat | ApiKey::BrokerRegistration)
}
