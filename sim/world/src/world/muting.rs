//! A broker stops reading from a throttled client's connection, so the socket fills up. Nothing else slows a producer
//! with acks=0, which gets no response that could carry a throttle time.

use broker_core::machine::RequestId;
use broker_core::trace::ClientThrottled;

use super::engine::World;
use super::event::WorldEvent;
use super::network::Connection;

/// The time after the end of a throttle by which the broker has read the next request, in nanoseconds.
const READ_WITHIN: u64 = 500_000;

impl World<'_> {
    #[cold]
    pub(super) fn mute(&mut self, broker: usize, event: &ClientThrottled) {
        let connection = self.connection_of(broker, event.connection);
        let until = self.now + event.delay.as_nanos() as u64;
        self.network.connections[connection as usize].muting.until = until;
        self.queue.push(until + READ_WITHIN, WorldEvent::Unmuted(connection));
    }

    /// If the connection is muted, leaves a request that expects no response in the socket. Returns whether it did.
    pub(super) fn leave_unread(&mut self, connection: Connection, id: RequestId) -> bool {
        let muting = &mut self.network.connections[connection as usize].muting;
        let is_muted = muting.until > self.now;
        muting.unread.extend(is_muted.then_some(id));
        is_muted
    }

    /// Ends a throttle. The broker has now read all waiting requests, or only the first if that started a new throttle.
    #[cold]
    pub(super) fn unmute(&mut self, connection: Connection) {
        let muting = &mut self.network.connections[connection as usize].muting;
        let count = match muting.until > self.now {
            true => muting.unread.len().min(1),
            false => muting.unread.len(),
        };
        for id in muting.unread.drain(..count).collect::<Vec<_>>() {
            self.read_from_socket(connection, id);
        }
    }
}
