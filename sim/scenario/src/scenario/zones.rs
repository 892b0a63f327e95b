//! Maps the nodes of a scenario to their zones.

use super::Scenario;

impl Scenario {
    /// The zone of the node with this name: `broker 2`, `controller 1`, `billing/3`, `billing/3 producer`.
    pub fn zone_of(&self, node: &str) -> Option<&str> {
        if let Some((group, _)) = node.split_once('/') {
            let mut groups = self.client_zones();
            return groups.find(|(_, name, _)| *name == group)?.2;
        }
        let (kind, number) = node.split_once(' ')?;
        let number: u32 = number.parse().ok()?;
        match kind {
            "broker" => self.cluster.zone_of(number),
            "controller" => {
                let zones = self.cluster.distinct_zones();
                let index = (number as usize).checked_sub(1)?.checked_rem(zones.len())?;
                Some(zones[index])
            }
            _ => None,
        }
    }

    /// Each group of clients, as its (table name, index), its name and its zone.
    pub(super) fn client_zones(&self) -> impl Iterator<Item = ((&'static str, usize), &str, Option<&str>)> {
        macro_rules! of {
            ($table:ident) => {
                self.$table
                    .iter()
                    .enumerate()
                    .map(|(index, group)| ((stringify!($table), index), &*group.name, group.zone.as_deref()))
            };
        }
        of!(producers)
            .chain(of!(consumers))
            .chain(of!(workers))
            .chain(of!(programs))
    }
}
