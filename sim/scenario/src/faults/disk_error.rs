//! `disk_error`: a disk is broken.

use core::time::Duration;

use broker_core::disk;

use super::failing_disk;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "disk_error",
        Type::Target,
        "every operation on the node's disk fails. The broker has no other log directory, so it halts; it restarts \
         when the fault ends. A real program gets EIO",
    ),
    allows: "everything that `power_loss` allows: writes that did not reach the disk are lost with the process",
    examples: &["\"controller\""],
    read: |value| target::read(value).map(|target| DiskError(target).into()),
    drawn: &[weight("disk_error", "0", "make a node's disk fail for a while")
        .on_nodes(|draw| draw.node().map(|node| DiskError(node).into()))],
};

/// Fails all operations on a disk. When the fault ends, a process that halted because of it restarts.
#[derive(Clone, PartialEq, Debug)]
pub struct DiskError(pub Target);

impl FaultKind for DiskError {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("broken disk of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of("disk_error".to_owned(), scenario.has_disk_or_state(&self.0))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn keeps_down(&self) -> Option<&Target> {
        failing_disk::halts(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        failing_disk::apply(world, &self.0, disk::DiskError::Io)
    }
}
