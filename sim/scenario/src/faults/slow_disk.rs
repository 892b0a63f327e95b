//! `slow_disk`: a disk is slower by a factor.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault, slowdown};
use crate::toml_file::keys::{Section, Type};

pub const ENTRY: Entry = Entry {
    key: kind(
        "slow_disk",
        Type::Table(&SECTION),
        "slows the disk of a node or a real program down by a factor",
    ),
    allows: "no anomaly by itself: a slow disk only causes delay. If the leader is replaced as a result, everything \
             that `pause` allows",
    examples: &["{ target = \"all\", factor = 20 }"],
    read: |value| slowdown::read(value).map(|(target, factor)| SlowDisk(target, factor).into()),
    drawn: &[
        weight("slow_disk", "1", "slow a disk down, 2 to 100 times").on_nodes(|draw| {
            let factor = libm::exp2(1.0 + draw.severity * 5.6);
            draw.node().map(|node| SlowDisk(node, factor).into())
        }),
    ],
};

const SECTION: Section = Section {
    name: "faults.slow_disk",
    meaning: "slows the disk of a node or a real program down by a factor",
    rules: &[],
    keys: &slowdown::keys("the node"),
};

/// Multiplies the latency of the target's disk by a factor until the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct SlowDisk(pub Target, pub f64);

impl FaultKind for SlowDisk {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        slowdown::write(&self.0, self.1)
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("slow disk of {}, {} times", name(&self.0), self.1)
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![(slowdown::path(&ENTRY), &self.0)]
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(slowdown::path(&ENTRY), scenario.has_disk_or_state(&self.0))
    }

    fn never_fires(&self, scenario: &FaultContext) -> Option<String> {
        slowdown::never_fires(self.1).or_else(|| scenario.too_few_replicas(&self.0))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.resolve(&self.0);
        for node in &nodes {
            world.slow_disk(*node, self.1);
        }
        let factor = self.1;
        active_fault::on_nodes(nodes, move |world, node| world.end_slow_disk(node, factor))
    }
}
