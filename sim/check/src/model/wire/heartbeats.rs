//! The state of brokers according to their heartbeats to the controller and its responses.

use broker_core::protocol::{Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{BrokerEpoch, NodeId};
use sim_events::history::SimTime;

use super::Exchange;

#[derive(Default)]
pub(crate) struct Heartbeats {
    /// When each broker last sent a heartbeat.
    pub sent: SortedMap<NodeId, SimTime>,
    /// When each node's quorum role or leader last changed. The node ignores responses to requests sent before that.
    pub role_changed: SortedMap<NodeId, SimTime>,
    /// Each broker's current broker epoch, and whether the broker has learned that it is unfenced in that epoch.
    known: SortedMap<NodeId, (BrokerEpoch, bool)>,
    /// The broker epochs in which the broker sent another heartbeat after learning that it is unfenced.
    started: SortedSet<BrokerEpoch>,
    /// The broker epochs in which the broker requested a controlled shutdown.
    leaving: SortedSet<BrokerEpoch>,
    /// For each `leaving` epoch, when a delayed heartbeat from before the shutdown request first reached the
    /// controller.
    pub overtaken: SortedMap<BrokerEpoch, SimTime>,
}

impl Heartbeats {
    #[inline]
    pub fn on_request(&mut self, now: SimTime, request: &Request) {
        let Request::BrokerHeartbeat(heartbeat) = request else {
            return;
        };
        let (broker, epoch) = (heartbeat.broker, heartbeat.broker_epoch);
        self.sent.insert(broker, now);
        let is_unfenced = self.known.get(&broker) == Some(&(epoch, true));
        self.known.insert(broker, (epoch, is_unfenced));
        if is_unfenced {
            self.started.insert(epoch);
        }
        if heartbeat.want_shut_down {
            self.leaving.insert(epoch);
        }
    }

    #[inline]
    pub fn received(&mut self, now: SimTime, exchange: &Exchange) {
        if let Some(Request::BrokerHeartbeat(heartbeat)) = exchange.request()
            && !heartbeat.want_shut_down
            && self.is_leaving(heartbeat.broker_epoch)
        {
            self.overtaken.entry(heartbeat.broker_epoch).or_insert(now);
        }
    }

    #[inline]
    pub fn returned(&mut self, broker: NodeId, sent: SimTime, response: &Response) {
        if let Response::BrokerHeartbeat(response) = response
            && self.role_changed.get(&broker) <= Some(&sent)
            && let Some((_, is_unfenced)) = self.known.get_mut(&broker)
        {
            *is_unfenced |= response.error.is_ok() && !response.is_fenced;
        }
    }

    /// Whether a broker has yet to learn that it is unfenced, or may have learned it only while shutting down.
    pub fn is_starting(&self, broker: NodeId) -> bool {
        self.known
            .get(&broker)
            .is_some_and(|(epoch, _)| !self.started.contains(epoch))
    }

    /// Whether the broker requested a controlled shutdown in this broker epoch.
    pub fn is_leaving(&self, epoch: BrokerEpoch) -> bool {
        self.leaving.contains(&epoch)
    }
}
