//! The logic of the producer, the consumer and the share consumer, between the application and the sockets.
//!
//! All three use two private modules: `network` (in-flight requests per connection, timeouts and backoff) and
//! `metadata` (partition leaders, and when to refresh them).

/// Builds a `Context` from a client's fields. A macro, so that the client's other fields can still be borrowed.
macro_rules! context {
    ($client:ident, $now:ident) => {
        $crate::machine::Context {
            now: $now,
            wall: $client.wall,
            rng: &mut $client.rng,
            out: &mut $client.out,
        }
    };
}

#[cfg(test)]
mod any_response;
pub mod consumer;
mod metadata;
mod network;
pub mod producer;
pub mod share;

pub use consumer::Consumer;
pub use producer::Producer;

/// For tests: brokers 1 and 2, with their endpoints.
#[cfg(test)]
fn two_brokers() -> alloc::vec::Vec<(crate::types::NodeId, crate::types::Endpoint)> {
    use crate::types::{Endpoint, Listener, NodeId};

    let at = |node| (node, Endpoint::of(node, Listener::Broker));
    [NodeId(1), NodeId(2)].map(at).into()
}
