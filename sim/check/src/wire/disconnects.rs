//! Why servers close connections, and how soon producers open them again: setting-not-kept and unanswered.

use broker_core::config::{BrokerConfig, ProducerConfig, millis};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::NodeId;

use super::connections::Connection;
use crate::deadline::Deadline;

use crate::history::{Link, SimTime};
use crate::model::Scene;
use crate::verdict::Check;

/// Connections that have ended, or should have.
#[derive(Default)]
pub(crate) struct Disconnects {
    /// The servers that have refused records at `acks=0`, and have not closed a connection for it.
    refusing: SortedSet<NodeId>,
    /// How many connections in a row each run of a client could not establish to each server, and when the last ended.
    failures: SortedMap<(NodeId, usize, NodeId), (u32, SimTime)>,
}

impl Disconnects {
    /// A server refuses records whose producer reads no answer. It can say so only by closing the connection.
    pub fn refused(&mut self, server: NodeId) {
        self.refusing.insert(server);
    }

    /// A server closes a connection: for what it has just read, or because that is idle.
    pub(super) fn hung_up(&mut self, scene: &mut Scene<'_>, config: &BrokerConfig, connection: &Connection) {
        let (server, now) = (connection.link.server, scene.at.time);
        let has_refused = self.refusing.remove(&server);
        let Some(used) = connection.served.filter(|used| !has_refused && *used < now) else {
            return;
        };
        if scene.is_early(server, used, millis(config.connections_max_idle_ms))
            && scene.nodes.started_at(server).time < used
        {
            let (server, client) = (scene.nodes.named(server), scene.name());
            scene.setting_not_kept("connections.max.idle.ms", || {
                format!("{server} closed a connection that {client} had used at {used}")
            });
        }
    }

    pub(super) fn look(&mut self, scene: &mut Scene<'_>) {
        for server in core::mem::take(&mut self.refusing) {
            let server = scene.nodes.named(server);
            scene.finds(
                Check::Unanswered,
                "a producer cannot know that its records were refused",
                || format!("{server} refused records at acks=0, and kept their connection"),
            );
        }
    }

    /// A client has closed a connection, or lost it.
    pub(super) fn ended(&mut self, now: SimTime, connection: &Connection) {
        let Link { client, server, .. } = connection.link;
        let (count, last) = self.failures.entry((client, connection.life, server)).or_default();
        (*count, *last) = (if connection.opening.is_some() { *count + 1 } else { 0 }, now);
    }

    /// Only after a failure does a producer give the next connection more time (KIP-601).
    pub(super) fn check_set_up(&self, scene: &mut Scene<'_>, config: &ProducerConfig, connection: &Connection) {
        let Link { client, server, .. } = connection.link;
        let is_first = || {
            self.failures
                .get(&(client, connection.life, server))
                .is_none_or(|(count, _)| *count == 0)
        };
        if let Some(since) = connection.opening
            && is_first()
            && scene.is_overdue(Deadline::timer(
                client,
                since,
                millis(config.socket_connection_setup_timeout_ms) * 6 / 5,
            ))
        {
            let (client, server) = (scene.nodes.named(client), scene.nodes.named(server));
            scene.setting_not_kept("socket.connection.setup.timeout.ms", || {
                format!("{client} has tried to connect to {server} since {since}")
            });
        }
    }

    /// A producer, which has one connection to each broker, opens one. After each failure it waits twice as long, less a fifth by
    /// chance (KIP-144).
    pub(super) fn opened(&self, scene: &mut Scene<'_>, config: &ProducerConfig, server: NodeId) {
        let Some(&(count, last)) = self.failures.get(&(scene.node, scene.nodes.life(scene.node), server)) else {
            return;
        };
        let doubled = millis(config.reconnect_backoff_ms).saturating_mul(1 << count.saturating_sub(1).min(20));
        if scene.is_early(
            scene.node,
            last,
            doubled.min(millis(config.reconnect_backoff_max_ms)) / 5 * 4,
        ) {
            let (client, server, pause) = (scene.name(), scene.nodes.named(server), scene.at.time.since(last));
            scene.setting_not_kept("reconnect.backoff.ms", || {
                format!("{client} connected to {server} again after {pause:.1?} and {count} failures")
            });
        }
    }
}
