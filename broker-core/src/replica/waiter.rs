//! Who waits for the result of an append.

use crate::machine::{ConnectionId, ReplyTo};

/// Names one call of [`Replicas::append_marker`](super::Replicas::append_marker).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct MarkerId(pub(super) u64);

/// Who waits for appends.
#[derive(Clone, Copy)]
pub(super) enum Waiter {
    Producer(ReplyTo),
    Marker(MarkerId),
    /// A producer whose connection has closed. Its request still runs to its end, and counts against its quota then.
    Disconnected(ConnectionId),
}

impl Waiter {
    /// Notes that `connection` has closed. Returns whether the request came over it.
    pub fn disconnect(&mut self, connection: ConnectionId) -> bool {
        let came_over = match *self {
            Waiter::Producer(reply_to) => reply_to.connection == connection,
            Waiter::Disconnected(closed) => closed == connection,
            Waiter::Marker(_) => false,
        };
        if came_over {
            *self = Waiter::Disconnected(connection);
        }
        came_over
    }
}
