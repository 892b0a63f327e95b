//! Connections, and what the clients and brokers at their ends know.

mod committed_epochs;
mod connections;
mod heartbeats;
mod libraries;

use broker_core::config::{BrokerConfig, millis};
use broker_core::protocol::Response;
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset};
use sim_events::history::{Link, SimTime};

use super::Scene;
use super::disturbances::slack;
pub(crate) use connections::{Asked, Connection, Exchange};

/// A fetch with this much room leaves no record out unless there is a large backlog.
pub(crate) const ROOMY_FETCH: u32 = 1 << 20;

/// What the model knows of connections and of the nodes at their ends.
#[derive(Default)]
pub(crate) struct Wire {
    pub connections: connections::Connections,
    pub clients: libraries::Libraries,
    pub heartbeats: heartbeats::Heartbeats,
    pub applied: Applied,
    /// The last tick at which each node waited for one that is slow or gone, and did not have to give up yet.
    pub held_up: SortedMap<NodeId, SimTime>,
}

/// How far each node has applied the metadata log.
#[derive(Default)]
pub(crate) struct Applied {
    /// The run of each node's process, and the digest of its metadata image.
    nodes: SortedMap<NodeId, (usize, u64)>,
    newest: (Offset, u64),
}

impl Applied {
    /// Whether some node knows more than this one.
    pub fn is_behind(&self, scene: &Scene<'_>, node: NodeId) -> bool {
        !self.nodes.is_empty() && !self.is_current(scene, node)
    }

    /// Whether a node knows all that any node does.
    pub fn is_current(&self, scene: &Scene<'_>, node: NodeId) -> bool {
        self.nodes.get(&node) == Some(&(scene.nodes.life(node), self.newest.1))
    }
}

impl Wire {
    #[inline]
    pub fn apply(&mut self, scene: &Scene<'_>, event: &Event) {
        match event {
            Event::QuorumRoleChanged(_) => _ = self.heartbeats.turned.insert(scene.node, scene.at.time),
            Event::MetadataApplied(fact) => {
                let applied = &mut self.applied;
                applied
                    .nodes
                    .insert(scene.node, (scene.nodes.life(scene.node), fact.digest));
                applied.newest = applied.newest.max((fact.end, fact.digest));
            }
            Event::PartitionsLost(_) => self.clients.lost_membership(scene.node),
            _ => {}
        }
    }

    pub fn tick(&mut self, scene: &Scene<'_>, config: &BrokerConfig) {
        self.connections.forget_closed(scene.nodes);
        let longest = (config.request_timeout_ms)
            .max(config.controller_socket_timeout_ms)
            .max(config.socket_connection_setup_timeout_max_ms);
        for connection in self.connections.open() {
            let Some((since, allowed)) = connection.waits() else {
                continue;
            };
            let (Link { client, server, .. }, waited) = (connection.link, scene.at.time.since(since));
            let is_slow = waited > allowed + slack::TICK || !scene.nodes.is_awake(server);
            // A client that does not give up is a finding of its own. A server that does not is no longer excused.
            if is_slow && (self.clients.get(client).is_some() || waited < millis(longest).saturating_mul(2)) {
                self.held_up.insert(client, scene.at.time);
            }
        }
    }
}

/// Whether a response is about records and has no error, as most are.
#[inline]
pub(crate) fn is_routine(response: &Response) -> bool {
    match response {
        Response::Produce(body) => body.partitions.iter().all(|of| of.error.is_ok()),
        Response::Fetch(body) => body.error.is_ok() && body.partitions.iter().all(|of| of.error.is_ok()),
        _ => false,
    }
}
