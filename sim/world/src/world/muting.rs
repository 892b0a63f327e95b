//! A broker does not read the connection of a client that it throttles, so its socket fills. That is all that slows a
//! producer with acks=0, which gets no response with a throttle time.

use broker_core::machine::RequestId;
use broker_core::trace::ClientThrottled;

use super::engine::World;
use super::event::WorldEvent;
use super::network::Connection;

/// How long after a throttle time the broker has read the next request, in nanoseconds.
const READ_WITHIN: u64 = 500_000;

impl World<'_> {
    #[cold]
    pub(super) fn mute(&mut self, broker: usize, fact: &ClientThrottled) {
        let connection = self.connection_of(broker, fact.connection);
        let until = self.now + fact.delay.as_nanos() as u64;
        self.network.connections[connection as usize].muting.until = until;
        self.queue.push(until + READ_WITHIN, WorldEvent::Unmuted(connection));
    }

    /// Leaves a request without a response in the socket if the connection is muted. Returns whether it is.
    pub(super) fn leave_unread(&mut self, connection: Connection, id: RequestId) -> bool {
        let muting = &mut self.network.connections[connection as usize].muting;
        let is_muted = muting.until > self.now;
        muting.unread.extend(is_muted.then_some(id));
        is_muted
    }

    /// A throttle time is over. The broker has read all that waited, or at least the request that began the next one.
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
