//! `wipe`: a node gets an empty disk.

use core::time::Duration;

use super::active_fault::keep_down;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "wipe",
        Type::Target,
        "kills the process and replaces its disk with an empty one; it restarts with the same node id when the fault \
         ends. A broker stays out of the ISR until it has copied everything. A voter of the metadata quorum votes \
         again although it has forgotten its log, which can lose committed metadata; with `kraft.version=1` it returns \
         as an observer (KIP-853). A voter is not wiped if that would leave no majority of voters with intact logs",
    ),
    allows: "everything that `kill` allows. Even at acks=all, acknowledged records are lost if every in-sync replica \
             is wiped or loses power before flushing them (`lost-write`). One wipe is enough with a replication \
             factor of 1, or while the ISR has one member and `min.insync.replicas` is 1. `flush.messages` does not \
             help",
    examples: &["\"broker 2\""],
    read: |value| target::read(value).map(|target| Wipe(target).into()),
    drawn: &[weight("wipe", "0", "kill a node for a while and replace its disk")
        .on_nodes(|draw| draw.node().map(|node| Wipe(node).into()))],
};

/// Kills the process and replaces its disk with an empty one. The process restarts when the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct Wipe(pub Target);

impl FaultKind for Wipe {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("new disk of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let result = scenario.has_disk(&self.0);
        ValidationError::of(
            ENTRY.key.name,
            result.and_then(|()| scenario.quorum_survives_without(&self.0)),
        )
    }

    fn keeps_down(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut nodes = world.resolve(&self.0);
        nodes.retain(|node| {
            let is_dispensable = world.is_dispensable(*node);
            if is_dispensable {
                world.replace_disk(*node);
            }
            is_dispensable
        });
        keep_down(world, nodes)
    }
}
