//! Socket buffers: how many bytes a connection carries per round trip, and when the sender of a request without a
//! response (acks=0) continues.

use std::collections::VecDeque;

use broker_core::config::Limit;
use broker_core::machine::RequestId;

/// The window to which Linux tunes a socket: half of the default maximum of `net.ipv4.tcp_rmem`.
const AUTOTUNED: u64 = 3 << 20;
/// The size of one TCP segment, in bytes, which even a smaller buffer can hold.
const SEGMENT: u64 = 1_448;

/// The bytes that a buffer holds. Linux doubles the setting, and reserves about half for its bookkeeping.
fn capacity(buffer: Limit) -> u64 {
    buffer.get().map_or(AUTOTUNED, |bytes| bytes.max(SEGMENT))
}

/// The TCP window of one direction of a connection.
///
/// A full window can leave immediately, and acknowledgements reopen it at a steady rate of one window per round trip.
/// Slow start and congestion control are not modelled.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    bytes: u64,
    /// When everything sent so far has been acknowledged, in nanoseconds.
    acknowledged_at: u64,
}

impl Window {
    /// Creates a window as large as the smaller of the sender's and the receiver's buffer.
    pub(super) fn new(send: Limit, receive: Limit) -> Window {
        Window {
            bytes: capacity(send).min(capacity(receive)),
            acknowledged_at: 0,
        }
    }

    /// Sends `size` bytes from `now` on. Returns when the last of them leaves.
    #[inline]
    pub(super) fn send(&mut self, now: u64, size: u64, round_trip: u64) -> u64 {
        self.acknowledged_at = self.acknowledged_at.max(now) + size.saturating_mul(round_trip) / self.bytes;
        self.acknowledged_at.saturating_sub(round_trip).max(now)
    }
}

/// The socket buffers of a connection, tracking only the requests that expect no response.
#[derive(Clone, Debug)]
pub(super) struct Sockets {
    /// The combined capacity of both sockets, in bytes.
    capacity: u64,
    /// The requests that the server has not read yet, with their sizes, oldest first.
    unread: VecDeque<(RequestId, u64)>,
    /// The latest request, if it does not fit into the buffers yet.
    waiting: Option<RequestId>,
}

impl Sockets {
    /// `send` is the client's send buffer, and `receive` the server's receive buffer.
    pub(super) fn new(send: Limit, receive: Limit) -> Sockets {
        Sockets {
            capacity: capacity(send) + capacity(receive),
            unread: VecDeque::new(),
            waiting: None,
        }
    }

    /// Writes a request. Returns whether it fits into the buffers immediately.
    pub(super) fn write(&mut self, id: RequestId, size: u64) -> bool {
        self.unread.push_back((id, size));
        self.waiting = Some(id);
        self.take_written().is_some()
    }

    /// Records that the server has read a request. Returns the blocked request, if that now fits.
    pub(super) fn read(&mut self, id: RequestId) -> Option<RequestId> {
        self.unread.retain(|(unread, _)| *unread != id);
        self.take_written()
    }

    /// Takes the blocked request if it fits. A request larger than the buffers fits once nothing is ahead of it.
    fn take_written(&mut self) -> Option<RequestId> {
        let last = self.unread.back().map_or(0, |(_, size)| *size);
        let before: u64 = self.unread.iter().rev().skip(1).map(|(_, size)| size).sum();
        self.waiting
            .take_if(|_| before + last.min(self.capacity) <= self.capacity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_carries_one_window_per_round_trip() {
        let mut window = Window::new(Limit::at(20_000), Limit::at(10_000));
        // When a message is sent, its size, and when its last byte leaves. A round trip takes 100.
        for (now, size, leaves) in [(0, 10_000, 0), (0, 5_000, 50), (60, 25_000, 300), (1_000, 9_000, 1_000)] {
            assert_eq!(window.send(now, size, 100), leaves, "{size} bytes at {now}");
        }
        assert_eq!(Window::new(Limit::NONE, Limit::NONE).send(0, 2 * AUTOTUNED, 100), 100);
        assert_eq!(Window::new(Limit::NONE, Limit::at(0)).send(0, 2 * SEGMENT, 100), 100);
    }

    #[test]
    fn a_sender_waits_while_a_peer_does_not_read() {
        let [small, large, next] = [1, 2, 3].map(RequestId);
        let mut sockets = Sockets::new(Limit::at(131_072), Limit::at(102_400));
        assert!(sockets.write(small, 100_000));
        assert!(!sockets.write(large, 1_000_000), "one is before it");
        assert_eq!(sockets.read(small), Some(large));
        assert!(!sockets.write(next, 1));
        assert_eq!(sockets.read(large), Some(next));
        assert_eq!(sockets.read(next), None);
        assert!(sockets.write(small, 1_000_000), "nothing is before it");
    }
}
