//! Disks that fail, for one reason or another.

use broker_core::disk::DiskError;

use super::{Applied, Primitives, Target, lasting};

/// The target, unless it is a program, which may carry on.
pub(super) fn halts(target: &Target) -> Option<&Target> {
    (!target.is_client()).then_some(target)
}

/// Makes disks fail until the fault ends. A process that halts of it starts then.
pub(super) fn apply(world: &mut dyn Primitives, target: &Target, error: DiskError) -> Applied {
    let nodes = world.resolve(target);
    if nodes.is_empty() {
        return Applied::Nothing;
    }
    for node in &nodes {
        world.keep_down(*node);
        world.fail_disk(*node, error);
    }
    lasting::on_nodes(nodes, move |world, node| {
        world.end_fail_disk(node, error);
        world.end_keep_down(node);
    })
}
