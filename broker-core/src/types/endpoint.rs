//! Listeners and their network endpoints.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::Host;

/// The kind of requests that an endpoint accepts (Kafka's `ListenerType`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub enum Listener {
    /// Requests to the broker, from clients and other brokers.
    Broker,
    /// Requests to the controller, or to a member of the metadata quorum.
    Controller,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub struct Endpoint {
    pub host: Host,
    pub port: u16,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "host-{}:{}", self.host, self.port)
    }
}

/// The endpoints of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Listeners(pub alloc::vec::Vec<(Listener, Endpoint)>);

impl Listeners {
    /// The endpoint of `listener`, if the node has that listener.
    pub fn endpoint(&self, listener: Listener) -> Option<Endpoint> {
        let (_, endpoint) = self.0.iter().find(|(of, _)| *of == listener)?;
        Some(*endpoint)
    }
}

#[cfg(test)]
impl Endpoint {
    /// For tests: the conventional endpoint of a node's listener.
    pub(crate) fn of(node: super::NodeId, listener: Listener) -> Endpoint {
        let port = match listener {
            Listener::Broker => 9092,
            Listener::Controller => 9093,
        };
        Endpoint {
            host: Host(node.0),
            port,
        }
    }

    /// For tests: the listener that conventionally uses this port.
    pub(crate) fn listener(self) -> Listener {
        match self.port {
            9092 => Listener::Broker,
            _ => Listener::Controller,
        }
    }
}
