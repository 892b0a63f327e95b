//! Network connections, and the state of the clients and brokers at their ends.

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

use super::Context;
use super::disturbances::slack;
pub(crate) use connections::{Connection, Exchange, RequestSummary};

/// A fetch size limit, in bytes, that is large enough to return every record unless there is a large backlog.
pub(crate) const LARGE_FETCH_BYTES: u32 = 1 << 20;

#[derive(Default)]
pub(crate) struct Wire {
    pub connections: connections::Connections,
    pub clients: libraries::Libraries,
    pub heartbeats: heartbeats::Heartbeats,
    pub applied: Applied,
    /// The last tick at which each node was legitimately waiting for a slow or unreachable peer.
    pub held_up: SortedMap<NodeId, SimTime>,
}

/// How far each node has applied the metadata log.
#[derive(Default)]
pub(crate) struct Applied {
    /// The incarnation of each node's process, and the digest of its metadata image.
    nodes: SortedMap<NodeId, (usize, u64)>,
    newest: (Offset, u64),
}

impl Applied {
    /// Whether another node has applied newer metadata than `node`.
    pub fn is_behind(&self, ctx: &Context<'_>, node: NodeId) -> bool {
        !self.nodes.is_empty() && !self.is_current(ctx, node)
    }

    /// Whether `node` has applied the newest metadata that any node has.
    pub fn is_current(&self, ctx: &Context<'_>, node: NodeId) -> bool {
        self.nodes.get(&node) == Some(&(ctx.nodes.incarnation(node), self.newest.1))
    }
}

impl Wire {
    #[inline]
    pub fn apply(&mut self, ctx: &Context<'_>, event: &Event) {
        match event {
            Event::QuorumRoleChanged(_) => _ = self.heartbeats.role_changed.insert(ctx.node, ctx.at.time),
            Event::MetadataApplied(event) => {
                let applied = &mut self.applied;
                applied
                    .nodes
                    .insert(ctx.node, (ctx.nodes.incarnation(ctx.node), event.digest));
                applied.newest = applied.newest.max((event.end, event.digest));
            }
            Event::PartitionsLost(_) => self.clients.lost_membership(ctx.node),
            _ => {}
        }
    }

    pub fn tick(&mut self, ctx: &Context<'_>, config: &BrokerConfig) {
        self.connections.forget_closed(ctx.nodes);
        let longest = (config.request_timeout_ms)
            .max(config.controller_socket_timeout_ms)
            .max(config.socket_connection_setup_timeout_max_ms);
        for connection in self.connections.open() {
            let Some((since, allowed)) = connection.waits() else {
                continue;
            };
            let (Link { client, server, .. }, waited) = (connection.link, ctx.at.time.since(since));
            let is_slow = waited > allowed + slack::TICK || !ctx.nodes.is_awake(server);
            // Another rule reports a producer or consumer that waits too long. Other nodes are excused for a limited
            // time.
            if is_slow && (self.clients.get(client).is_some() || waited < millis(longest).saturating_mul(2)) {
                self.held_up.insert(client, ctx.at.time);
            }
        }
    }
}

/// Whether this is an error-free Produce or Fetch response, the common case.
#[inline]
pub(crate) fn is_routine(response: &Response) -> bool {
    match response {
        Response::Produce(body) => body.partitions.iter().all(|of| of.error.is_ok()),
        Response::Fetch(body) => body.error.is_ok() && body.partitions.iter().all(|of| of.error.is_ok()),
        _ => false,
    }
}
