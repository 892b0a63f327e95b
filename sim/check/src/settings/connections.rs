//! The settings for connections: timeouts, backoffs and idle times.

use core::time::Duration;

use broker_core::config::millis;
use broker_core::protocol::{Acks, ApiKey};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::ProduceAnswered;
use broker_core::types::NodeId;

use crate::deadline::{Deadline, Excuses, Who};
use crate::history::{Link, SimTime};
use crate::model::wire::Connection;
use crate::model::{Model, ReplicaRef, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::settings::*;
use crate::verdict::Check;

/// Kafka's consumer waits this much longer than `max.poll.interval.ms` for a JoinGroup response.
const JOIN_GROUP_TIMEOUT_LAPSE: Duration = Duration::from_secs(5);

/// A client closes a connection when a timeout expires, and not before.
#[derive(Default)]
pub(crate) struct ClientTimeouts;

impl Rule for ClientTimeouts {
    const EVIDENCE: Tier = Tier::Clients;

    fn disconnected(&mut self, scene: &mut Scene<'_>, model: &Model, connection: &Connection, by_client: bool) {
        let (link, clients) = (connection.link, &model.wire.clients);
        let (Some(oldest), Some(client), true) = (connection.exchanges.front(), clients.get(link.client), by_client)
        else {
            return;
        };
        let (timer, timing) = ((link.client, oldest.sent), &client.timing);
        match (oldest.api(), clients.consumer(link.client)) {
            (ApiKey::Produce | ApiKey::Fetch, _) => {
                scene.observe_timer(REQUEST_ABORT, timer, timing.request_timeout.min(timing.max_idle), link);
            }
            // A response may just have sent the consumer to another coordinator.
            (ApiKey::JoinGroup, Some(consumer))
                if connection.exchanges.len() == 1
                    && connection.used < scene.at.time
                    && !scene.is_early(link.client, oldest.sent, timing.request_timeout) =>
            {
                let timeout = millis(consumer.config.max_poll_interval_ms).min(timing.max_idle);
                scene.observe_timer(JOIN_ABORT, timer, timeout, link);
            }
            _ => {}
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        let clients = &model.wire.clients;
        for connection in model.wire.connections.open() {
            let link = connection.link;
            let Some(timing) = clients.get(link.client).map(|client| &client.timing) else {
                continue;
            };
            let (setting, since, timeout) = match (connection.exchanges.front(), connection.opening) {
                (None, None) => (IDLE_KEPT, connection.used, timing.max_idle),
                (None, Some(since)) => (SETUP, since, with_jitter(timing.setup_timeout)),
                (Some(oldest), _) => match clients
                    .consumer(link.client)
                    .filter(|_| oldest.api() == ApiKey::JoinGroup)
                {
                    Some(consumer) => {
                        let timeout = millis(consumer.config.max_poll_interval_ms) + JOIN_GROUP_TIMEOUT_LAPSE;
                        (JOIN_WAIT, oldest.sent, timeout.max(timing.request_timeout))
                    }
                    None => (REQUEST_WAIT, oldest.sent, timing.request_timeout + oldest.throttled),
                },
            };
            // A closed consumer has no timers, and its sockets stay open for as long as its program is stuck in `close`.
            if clients.consumer(link.client).is_none()
                || !scene.is_excused(
                    Who::Node(link.client),
                    Excuses::IdleProgram,
                    scene.at.time,
                    scene.at.time,
                )
            {
                scene.observe_timer(setting, (link.client, since), timeout, link);
            }
        }
    }
}

/// Kafka varies timeouts and backoffs by up to 20 %.
fn with_jitter(timeout: Duration) -> Duration {
    timeout * 6 / 5
}

/// After each failure to connect, a producer doubles its backoff (KIP-144). Only after a failure does it raise its setup
/// timeout (KIP-601). It has one connection to each broker.
#[derive(Default)]
pub(crate) struct Reconnects {
    /// By client, run of its process and server: the consecutive failures, and when the last connection ended.
    failures: SortedMap<(NodeId, usize, NodeId), (u32, SimTime)>,
}

fn peers(connection: &Connection) -> (NodeId, usize, NodeId) {
    (connection.link.client, connection.life, connection.link.server)
}

impl Rule for Reconnects {
    const EVIDENCE: Tier = Tier::Clients;

    fn connecting(&mut self, scene: &mut Scene<'_>, model: &Model, connection: &Connection) {
        if let Some(config) = model.wire.clients.producer(scene.node)
            && let Some(&(count, ended)) = self.failures.get(&peers(connection))
        {
            let doubled = millis(config.reconnect_backoff_ms).saturating_mul(1 << count.saturating_sub(1).min(20));
            let least = doubled.min(millis(config.reconnect_backoff_max_ms)) / 5 * 4;
            scene.observe_timer(RECONNECT, (scene.node, ended), least, connection.link);
        }
    }

    fn disconnected(&mut self, scene: &mut Scene<'_>, _: &Model, connection: &Connection, _by_client: bool) {
        let (count, ended) = self.failures.entry(peers(connection)).or_default();
        (*count, *ended) = (connection.opening.map_or(0, |_| *count + 1), scene.at.time);
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for connection in model.wire.connections.open() {
            let link = connection.link;
            if let Some(since) = connection.opening
                && let Some(config) = model.wire.clients.producer(link.client)
                && self
                    .failures
                    .get(&peers(connection))
                    .is_none_or(|(count, _)| *count == 0)
            {
                let timeout = with_jitter(millis(config.socket_connection_setup_timeout_ms));
                scene.observe_timer(FIRST_SETUP, (link.client, since), timeout, link);
            }
        }
    }
}

/// A server closes a connection when it has been idle for `connections.max.idle.ms`, or to report an error at `acks=0`.
#[derive(Default)]
pub(crate) struct IdleConnections {
    /// The servers that have rejected records at `acks=0` and not yet closed a connection.
    rejecting: SortedSet<NodeId>,
}

impl Rule for IdleConnections {
    const EVIDENCE: Tier = Tier::Brokers;

    fn produce_answered(&mut self, scene: &mut Scene<'_>, _: ReplicaRef<'_>, answer: &ProduceAnswered) {
        if answer.acks == Acks::None && !answer.error.is_ok() {
            self.rejecting.insert(scene.node);
        }
    }

    fn hanging_up(&mut self, scene: &mut Scene<'_>, model: &Model, connection: &Connection) {
        let (link, max_idle) = (connection.link, millis(model.config.connections_max_idle_ms));
        // A server also closes a connection for what it has just read, which may have waited for the end of a throttle.
        let unmuted = Deadline::timer(link.server, connection.muted_until.min(scene.at.time), Duration::ZERO);
        if !self.rejecting.remove(&link.server)
            && let Some(used) = connection.served
            && scene.nodes.started_at(link.server).time < used
            && used < scene.at.time
            && (connection.muted_until < used || scene.is_overdue(unmuted))
        {
            scene.observe_timer(IDLE_CLOSED, (link.server, used), max_idle, link);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        // From the wire, this rule does not see the connections of clients close.
        let rejecting = core::mem::take(&mut self.rejecting).into_iter();
        for server in rejecting.filter(|_| !model.contract.is_from_wire) {
            violation!(scene, scene.nodes.named(server), Check::Unanswered => "a producer cannot know that its records were rejected",
                "rejected records at acks=0 and kept their connection open");
        }
        let max_idle = millis(model.config.connections_max_idle_ms);
        for connection in model
            .wire
            .connections
            .open()
            .filter(|connection| connection.pending().is_none())
        {
            let Link { server, .. } = connection.link;
            // Requests without a response may have waited for the end of a throttle.
            if let Some(used) = connection
                .served
                .map(|served| served.max(connection.muted_until.min(scene.at.time)))
                .filter(|used| scene.at.time.since(*used) > max_idle / 2)
                && let Some(voter) = model.quorum.current(scene.nodes, server)
                && !scene.nodes.has_ended_since(server, used)
                && scene.is_overdue(Deadline::new(
                    Who::Node(server),
                    Excuses::Io,
                    used.max(voter.since),
                    max_idle,
                ))
            {
                let idle = scene.at.time.since(used).as_millis();
                scene.setting_not_kept(IDLE_KEPT, &idle, &max_idle.as_millis(), connection.link);
            }
        }
    }
}
