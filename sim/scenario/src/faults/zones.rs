//! Zones as the targets of faults.

use std::collections::BTreeSet;

use super::fault_context::HintedError;
use super::{Draw, Fault, FaultContext, Target};
use crate::nearest::did_you_mean;

/// The zones in the order of their first mention.
pub(crate) fn distinct_zones(zones: &[String]) -> Vec<&String> {
    let mut seen = BTreeSet::new();
    zones.iter().filter(|zone| seen.insert(*zone)).collect()
}

impl FaultContext {
    pub fn zone_exists(&self, name: &str) -> Result<(), HintedError> {
        if self.zones.iter().any(|zone| zone == name) {
            return Ok(());
        }
        let zones = self.zones.iter().map(String::as_str);
        let hint = did_you_mean(name, zones, "list it under `zones` in `[cluster]`");
        Err((format!("there is no zone `{name}`"), hint))
    }

    /// The brokers and dedicated controllers in a zone.
    pub(super) fn servers_in(&self, zone: &str) -> Vec<Target> {
        let brokers = self
            .broker_ids
            .iter()
            .copied()
            .map(Target::Broker)
            .zip(self.zones.iter().cycle());
        let controllers = (1..=self.controllers)
            .map(Target::ControllerNode)
            .zip(distinct_zones(&self.zones).into_iter().cycle());
        let servers = brokers.chain(controllers);
        servers
            .filter(|(_, name)| *name == zone)
            .map(|(server, _)| server)
            .collect()
    }

    /// Replaces each zone in `targets` with its servers.
    pub(super) fn without_zones(&self, targets: &[Target]) -> Vec<Target> {
        let expanded = targets.iter().flat_map(|target| match target {
            Target::Zone(zone) => self.servers_in(zone),
            other => vec![other.clone()],
        });
        expanded.collect()
    }

    /// [`FaultKind::affects`](super::FaultKind::affects), with a zone counted as all of its servers.
    pub fn affected_by(&self, fault: &Fault, node_count: u32) -> (u32, Vec<Target>) {
        let (count, known) = fault.affects(node_count);
        let servers = self.without_zones(&known);
        (count + servers.len() as u32 - known.len() as u32, servers)
    }
}

impl Draw<'_> {
    /// A random zone whose servers are all unaffected and fit within the concurrency limit.
    pub fn zone(&self) -> Option<Target> {
        let fits = |zone: &&String| {
            let servers = self.scenario.servers_in(zone);
            (1..=self.capacity as usize).contains(&servers.len())
                && servers.iter().all(|server| self.free.contains(server))
        };
        let zones: Vec<&String> = distinct_zones(&self.scenario.zones).into_iter().filter(fits).collect();
        self.one_of(&zones).map(|zone| Target::Zone(zone.clone()))
    }
}
