//! `power_loss`: a node loses its power.

use core::time::Duration;

use super::active_fault::keep_down;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "power_loss",
        Type::Target,
        "cuts the power of a node or a real program: writes since the last fsync may be lost or torn. It restarts when \
         the fault ends",
    ),
    allows: "everything that `kill` allows. Even at acks=all, acknowledged records are lost if every in-sync replica \
             loses power before flushing them (`lost-write`); with `flush.messages` = 1 that is a violation",
    examples: &["\"broker 2\""],
    read: |value| target::read(value).map(|target| PowerLoss(target).into()),
    // The weights default to 0: Kafka flushes lazily, and does not promise that unflushed data survives a power loss.
    drawn: &[
        weight("power_loss", "0", "cut a node's power for a while")
            .on_nodes(|draw| draw.node().map(|node| PowerLoss(node).into())),
        weight(
            "power_loss_of_some",
            "0",
            "cut the power of two or more nodes at once, but not of all, within `max_concurrent`",
        )
        .on_nodes(|draw| {
            let nodes = draw.some_nodes(2, draw.nodes.len() - 1)?;
            Some(PowerLoss(Target::Several(nodes)).into())
        }),
        weight("power_loss_of_all", "0", "cut the power of all nodes at once")
            .on_nodes(|_| Some(PowerLoss(Target::All).into())),
        weight(
            "power_loss_of_zone",
            "0",
            "cut the power of all nodes of a zone, within `max_concurrent`",
        )
        .on_nodes(|draw| Some(PowerLoss(draw.zone()?).into())),
    ],
};

/// Cuts the power, so that unsynced writes may be lost or torn. The process restarts when the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct PowerLoss(pub Target);

impl FaultKind for PowerLoss {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("power loss of {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.has_disk_or_state(&self.0))
    }

    fn keeps_down(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut nodes = world.resolve(&self.0);
        nodes.retain(|node| world.has_power(*node));
        for node in &nodes {
            world.cut_power(*node);
        }
        keep_down(world, nodes)
    }
}
