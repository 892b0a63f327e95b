//! `stuck_disk`: a disk hangs.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stuck_disk",
        Type::Target,
        "makes a node's disk hang until the fault ends, then completes all pending I/O. The process keeps running from \
         memory, so a broker may stay leader while it can neither flush nor read older records. Appends do not block, \
         whatever `dirty_limit` is; use `stall_appends` to block them. A real program blocks when it syncs a file",
    ),
    allows: "no anomaly by itself: requests that wait for the disk are not acknowledged",
    examples: &["\"broker 2\""],
    read: |value| target::read(value).map(|target| StuckDisk(target).into()),
    drawn: &[weight("stuck_disk", "0", "make a node's disk hang for a while")
        .on_nodes(|draw| draw.node().map(|node| StuckDisk(node).into()))],
};

/// Keeps the disk from completing any operation until the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct StuckDisk(pub Target);

impl FaultKind for StuckDisk {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stuck disk of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.has_disk_or_state(&self.0))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.resolve(&self.0);
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        for node in &nodes {
            world.block_disk(*node);
        }
        active_fault::on_nodes(nodes, |world, node| world.end_block_disk(node))
    }
}
