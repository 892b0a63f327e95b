//! Where the nodes of a simulated cluster listen. Each has a host of its own.

use broker_core::broker::Roles;
use broker_core::types::{Endpoint, Host, Listener, Listeners, NodeId};

pub(crate) fn host(node: NodeId) -> Host {
    Host(node.0)
}

/// The endpoint of one of a node's listeners, whether or not the node has that listener.
pub(crate) fn endpoint(node: NodeId, listener: Listener) -> Endpoint {
    let port = match listener {
        Listener::Broker => 9092,
        Listener::Controller => 9093,
    };
    Endpoint { host: host(node), port }
}

/// All endpoints of a server.
pub(crate) fn listeners(node: NodeId, roles: Roles) -> Listeners {
    let listeners: &[Listener] = match roles {
        Roles::Broker => &[Listener::Broker],
        Roles::Controller => &[Listener::Controller],
        Roles::Combined => &[Listener::Broker, Listener::Controller],
    };
    let listen = |listener: &Listener| (*listener, endpoint(node, *listener));
    Listeners(listeners.iter().map(listen).collect())
}

/// The brokers that clients know initially (`bootstrap.servers`), with their endpoints.
pub(crate) type Bootstrap = Vec<(NodeId, Endpoint)>;

pub(crate) fn bootstrap(brokers: impl IntoIterator<Item = NodeId>) -> Bootstrap {
    let brokers = brokers.into_iter();
    brokers.map(|node| (node, endpoint(node, Listener::Broker))).collect()
}
