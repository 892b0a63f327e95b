//! `disk_full`: a disk runs out of space.

use core::time::Duration;

use broker_core::disk::DiskError;

use super::failing_disk;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "disk_full",
        Type::Target,
        "every write to the node's disk fails for lack of space. The broker has no other log directory, so it halts; \
         it restarts when the fault ends. A real program gets ENOSPC",
    ),
    allows: "everything that `power_loss` allows: writes that did not reach the disk are lost with the process",
    examples: &["\"broker 1\""],
    read: |value| target::read(value).map(|target| DiskFull(target).into()),
    drawn: &[weight("disk_full", "0", "fill the disk of a node for a while")
        .on_nodes(|draw| draw.node().map(|node| DiskFull(node).into()))],
};

/// Fails all writes to a disk for lack of space. When the fault ends, a process that halted because of it restarts.
#[derive(Clone, PartialEq, Debug)]
pub struct DiskFull(pub Target);

impl FaultKind for DiskFull {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("full disk of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of("disk_full".to_owned(), scenario.has_disk_or_state(&self.0))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn keeps_down(&self) -> Option<&Target> {
        failing_disk::halts(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        failing_disk::apply(world, &self.0, DiskError::NoSpace)
    }
}
