//! `disk_full`: a disk has no room left.

use core::time::Duration;

use broker_core::disk::DiskError;

use super::failing_disk;
use super::kind_keys::{kind, weight};
use super::{Applied, Drawn, Entry, FaultKind, Objection, Primitives, Surroundings, Target, Victims, target};
use crate::toml_file::keys::Type;

/// See [`DiskFull`].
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
    drawn: &[Drawn {
        weight: weight("disk_full", "0", "fill the disk of a node for a while"),
        of: Victims::Nodes,
        draw: |draw| draw.node().map(|node| DiskFull(node).into()),
    }],
};

/// The disk has no room. When the fault ends it has, and a process that has halted of it starts again.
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

    fn problems(&self, _: Duration, scenario: &Surroundings) -> Vec<Objection> {
        Objection::of("disk_full".to_owned(), scenario.has_disk_or_state(&self.0))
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
