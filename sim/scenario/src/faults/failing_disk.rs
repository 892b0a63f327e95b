//! Disks that fail, for one reason or another.

use broker_core::disk::DiskError;

use super::{Applied, Lasting, Node, Primitives, Target};

/// Disks that fail until it ends. A process that halts of it starts then.
pub(super) struct FailingDisk {
    nodes: Vec<Node>,
    error: DiskError,
}

impl FailingDisk {
    /// The target, unless it is a program, which may carry on.
    pub(super) fn halts(target: &Target) -> Option<&Target> {
        (!matches!(target, Target::Client(_))).then_some(target)
    }

    pub(super) fn apply(world: &mut dyn Primitives, target: &Target, error: DiskError) -> Applied {
        let nodes = world.resolve(target);
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        for node in &nodes {
            world.keep_down(*node);
            world.fail_disk(*node, error);
        }
        Applied::Lasting(Box::new(FailingDisk { nodes, error }))
    }
}

impl Lasting for FailingDisk {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.nodes.iter().any(|node| world.is_alive(*node))
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for node in self.nodes {
            world.end_fail_disk(node, self.error);
            world.end_keep_down(node);
        }
    }
}
