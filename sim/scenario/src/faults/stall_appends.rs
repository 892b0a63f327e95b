//! `stall_appends`: a file system blocks its writers.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{ActiveFault, Applied, Entry, FaultContext, FaultKind, Node, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stall_appends",
        Type::Target,
        "makes a node's file system hang, as a journal commit or a stalled NFS mount does. This is like `stuck_disk`, \
         but appends block too, whether for producers, replication, offset commits or transactions. Once \
         `num.io.threads` appends are blocked, all requests wait. The broker still sends heartbeats, so it stays \
         leader",
    ),
    allows: "no anomaly by itself. A request that has timed out is still appended afterwards, so a retry without \
             idempotence is a `duplicate`",
    examples: &["\"broker 2\""],
    read: |value| target::read(value).map(|target| StallAppends(target).into()),
    drawn: &[weight("stall_appends", "0", "make a node's appends wait for a while")
        .on_nodes(|draw| draw.node().map(|node| StallAppends(node).into()))],
};

/// Appends, syncs and reads from the disk wait until the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct StallAppends(pub Target);

impl StallAppends {
    pub fn new(target: Target) -> StallAppends {
        StallAppends(target)
    }
}

impl FaultKind for StallAppends {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stalled appends on {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of(ENTRY.key.name, scenario.has_disk(&self.0))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut nodes = world.resolve(&self.0);
        // Keep only brokers and controllers, since a zone can resolve to clients too.
        nodes.retain(|node| *node < world.servers());
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        for node in &nodes {
            world.block_disk(*node);
            world.stall_appends(*node);
        }
        Applied::ActiveFault(Box::new(Stalled(nodes)))
    }
}

struct Stalled(Vec<Node>);

impl ActiveFault for Stalled {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.0.iter().any(|node| world.has_stalled(*node))
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for node in self.0 {
            world.end_block_disk(node);
            world.end_stall_appends(node);
        }
    }
}
