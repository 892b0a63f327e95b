//! What brokers have told the controller in their heartbeats, and what they have heard back.

use broker_core::protocol::{Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{BrokerEpoch, NodeId};
use sim_events::history::SimTime;

use super::Exchange;

#[derive(Default)]
pub(crate) struct Heartbeats {
    /// When each broker last sent one.
    pub sent: SortedMap<NodeId, SimTime>,
    /// When each node's quorum role or leader last changed. It ignores responses to earlier requests.
    pub turned: SortedMap<NodeId, SimTime>,
    /// The registration that each broker uses, and whether it has heard that it is unfenced in that.
    known: SortedMap<NodeId, (BrokerEpoch, bool)>,
    /// The registrations that have sent another heartbeat after hearing that.
    started: SortedSet<BrokerEpoch>,
    /// The registrations that have asked to shut down.
    leaving: SortedSet<BrokerEpoch>,
    /// When an earlier heartbeat of such a registration, which does not ask that, first arrived afterwards.
    pub overtaken: SortedMap<BrokerEpoch, SimTime>,
}

impl Heartbeats {
    #[inline]
    pub fn asked(&mut self, now: SimTime, request: &Request) {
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
            && self.turned.get(&broker) <= Some(&sent)
            && let Some((_, is_unfenced)) = self.known.get_mut(&broker)
        {
            *is_unfenced |= response.error.is_ok() && !response.is_fenced;
        }
    }

    /// Whether a broker has yet to hear that it is unfenced, or may have heard it only as it was shutting down.
    pub fn is_starting(&self, broker: NodeId) -> bool {
        self.known
            .get(&broker)
            .is_some_and(|(epoch, _)| !self.started.contains(epoch))
    }

    /// Whether a registration has asked to shut down.
    pub fn is_leaving(&self, epoch: BrokerEpoch) -> bool {
        self.leaving.contains(&epoch)
    }
}
