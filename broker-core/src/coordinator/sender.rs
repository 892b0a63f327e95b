//! Sends requests to other brokers, with at most one in flight per broker (Kafka's `InterBrokerSendThread`).

use core::time::Duration;

use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::Request;
use crate::sorted::SortedMap;
use crate::types::NodeId;

/// The requests in flight on one channel. Each carries a `T`, which the caller gets back when the request completes or
/// fails.
pub(crate) struct Sender<T> {
    channel: Channel,
    timeout: Duration,
    in_flight: SortedMap<NodeId, Attempt<T>>,
}

struct Attempt<T> {
    id: RequestId,
    give_up_at: Instant,
    contents: T,
}

impl<T> Sender<T> {
    pub fn new(channel: Channel, timeout: Duration) -> Sender<T> {
        Sender {
            channel,
            timeout,
            in_flight: SortedMap::new(),
        }
    }

    pub fn is_free(&self, broker: NodeId) -> bool {
        !self.in_flight.contains_key(&broker)
    }

    pub fn send(&mut self, ctx: &mut Context<'_>, to: NodeId, request: Request, contents: T) {
        let attempt = Attempt {
            id: ctx.request(self.channel, to, request),
            give_up_at: ctx.now + self.timeout,
            contents,
        };
        let earlier = self.in_flight.insert(to, attempt);
        assert!(earlier.is_none(), "a second request in flight to broker {to}");
    }

    pub fn contents(&mut self) -> impl Iterator<Item = &mut T> {
        self.in_flight.values_mut().map(|attempt| &mut attempt.contents)
    }

    pub fn on_response(&mut self, from: NodeId, id: RequestId) -> Option<T> {
        self.in_flight.get(&from).filter(|attempt| attempt.id == id)?;
        self.on_disconnected(from)
    }

    pub fn on_disconnected(&mut self, peer: NodeId) -> Option<T> {
        self.in_flight.remove(&peer).map(|attempt| attempt.contents)
    }

    /// Closes the connections whose requests have timed out. [`Sender::on_disconnected`] follows for each.
    pub fn on_wake(&self, ctx: &mut Context<'_>) {
        for (broker, attempt) in &self.in_flight {
            if attempt.give_up_at <= ctx.now {
                ctx.out.time_out(self.channel, *broker);
            }
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.in_flight.values().map(|attempt| attempt.give_up_at).min()
    }
}
