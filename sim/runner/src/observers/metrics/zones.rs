//! Bytes that cross from one zone to another, which clouds charge for.

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::{At, Link, Traffic};
use sim_scenario::scenario::measures::Quantity;

use super::Gatherer;

impl Gatherer {
    /// Sets each node's zone, to count the bytes that cross zones.
    pub fn with_zones(mut self, zones: SortedMap<NodeId, String>) -> Gatherer {
        self.zones = zones;
        self
    }

    /// Counts a cross-zone request or response when it is sent, and attributes it to the group of the connection's
    /// client.
    pub(super) fn count_cross_zone(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        let ends = self.zones.get(&link.client).zip(self.zones.get(&link.server));
        let bytes = match traffic {
            _ if ends.is_none_or(|(one, other)| one == other) => return,
            Traffic::Requested(_, request) => request.wire_size(),
            Traffic::Responded(_, response) => response.wire_size(),
            _ => return,
        };
        self.count_work(at.time, link.client, Quantity::CrossZone, bytes);
    }
}
