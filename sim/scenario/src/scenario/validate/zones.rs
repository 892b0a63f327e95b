//! Validates zones and racks.

use super::Validator;
use crate::scenario::measures::Quantity;

impl Validator<'_> {
    pub(super) fn zones(&mut self) {
        let (scenario, cluster) = (self.scenario, &self.scenario.cluster);
        for ((table, index), _, zone) in scenario.client_zones() {
            if let Some(zone) = zone {
                self.report(&format!("{table}.{index}.zone"), self.fault_context.zone_exists(zone));
            }
        }
        if !cluster.zones.is_empty() {
            if cluster.is_rack_aware && cluster.config.broker_rack.is_some() {
                self.add(
                    "cluster.config.broker.rack",
                    "`zones` already gives each broker its `broker.rack`",
                    "remove it, or set `rack_aware = false` to give all brokers this one",
                );
            }
            return;
        }
        for (index, measure) in scenario.measures.iter().enumerate() {
            if measure.quantity == Quantity::CrossZone {
                let hint = "add `zones = [\"a\", \"b\", \"c\"]` to `[cluster]`";
                self.add(&format!("measures.{index}.that"), "the cluster has no zones", hint);
            }
        }
    }
}
