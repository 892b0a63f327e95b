//! The recipient of an append's result.

use crate::machine::{ConnectionId, ReplyTo};

/// Identifies one call of [`Replicas::append_marker`](super::Replicas::append_marker).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MarkerId(pub(super) u64);

/// The producer or transaction marker that waits for an append.
#[derive(Clone, Copy)]
pub(super) enum Waiter {
    Producer(ReplyTo),
    Marker(MarkerId),
    /// A producer whose connection has closed. Its request still runs to completion, and is then charged to its quota.
    Disconnected(ConnectionId),
}

impl Waiter {
    /// Records that `connection` has closed. Returns whether the request arrived on it.
    pub fn disconnect(&mut self, connection: ConnectionId) -> bool {
        let is_affected = match *self {
            Waiter::Producer(reply_to) => reply_to.connection == connection,
            Waiter::Disconnected(closed) => closed == connection,
            Waiter::Marker(_) => false,
        };
        if is_affected {
            *self = Waiter::Disconnected(connection);
        }
        is_affected
    }
}
