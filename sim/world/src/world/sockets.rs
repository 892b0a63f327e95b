//! Socket buffers for requests that get no response (acks=0): the sender continues once a request is buffered, and
//! blocks while the peer does not read.

use std::collections::VecDeque;

use broker_core::machine::RequestId;

/// Bytes that the two sockets of a connection take: a client's `send.buffer.bytes` and a broker's
/// `socket.receive.buffer.bytes`.
const BUFFERS: u64 = 131_072 + 102_400;

/// The requests on their way that are not answered.
#[derive(Clone, Debug, Default)]
pub(super) struct Sockets {
    /// Those that the server has not read, oldest first, with their sizes.
    unread: VecDeque<(RequestId, u64)>,
    /// The latest one, if the sockets have not taken all of it.
    waiting: Option<RequestId>,
}

impl Sockets {
    /// A request is written. Returns whether the sockets take it at once.
    pub(super) fn write(&mut self, id: RequestId, size: u64) -> bool {
        self.unread.push_back((id, size));
        self.waiting = Some(id);
        self.take_written().is_some()
    }

    /// The server has read a request. Returns one that the sockets have taken now.
    pub(super) fn read(&mut self, id: RequestId) -> Option<RequestId> {
        self.unread.retain(|(unread, _)| *unread != id);
        self.take_written()
    }

    /// What is larger than the buffers is written once nothing is before it.
    fn take_written(&mut self) -> Option<RequestId> {
        let last = self.unread.back().map_or(0, |(_, size)| *size);
        let before: u64 = self.unread.iter().rev().skip(1).map(|(_, size)| size).sum();
        self.waiting.take_if(|_| before + last.min(BUFFERS) <= BUFFERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_waits_while_a_peer_does_not_read() {
        let [small, large, next] = [1, 2, 3].map(RequestId);
        let mut sockets = Sockets::default();
        assert!(sockets.write(small, 100_000));
        assert!(!sockets.write(large, 1_000_000), "one is before it");
        assert_eq!(sockets.read(small), Some(large));
        assert!(!sockets.write(next, 1));
        assert_eq!(sockets.read(large), Some(next));
        assert_eq!(sockets.read(next), None);
        assert!(sockets.write(small, 1_000_000), "nothing is before it");
    }
}
