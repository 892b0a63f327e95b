//! `bit_rot`: corrupts data on a disk.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "bit_rot",
        Type::Target,
        "flips a bit in one batch of every partition log on the node's disk. The broker serves the batch unchecked: \
         consumers fail on it, and followers fetch it again and again. With `trial.verify.reads` the broker halts instead, \
         restarts without the batch, and copies it from another replica",
    ),
    allows: "the corrupt batch is served (`malformed-batch`). With `trial.verify.reads`, everything that `kill` \
     allows, once the damage is read. Acknowledged records are lost if every in-sync copy is damaged (`lost-write`)",
    examples: &["\"broker 2\""],
    read: |value| target::read(value).map(|target| BitRot(target).into()),
    drawn: &[weight("bit_rot", "0", "corrupt one batch in each log of a node")
        .on_nodes(|draw| draw.node().map(|node| BitRot(node).into()))],
};

/// Flips a bit in one batch of every partition log on the target's disk.
#[derive(Clone, PartialEq, Debug)]
pub struct BitRot(pub Target);

impl FaultKind for BitRot {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("damaged disk of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.has_disk(&self.0))
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("damage does not end by itself", "remove `for`"))
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.resolve(&self.0);
        let damaged = nodes.into_iter().filter(|node| world.damage_disk(*node)).count();
        Applied::at_once_if(damaged > 0)
    }
}
