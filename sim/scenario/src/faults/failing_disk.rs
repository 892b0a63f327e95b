//! Logic shared by `disk_error` and `disk_full`.

use broker_core::disk::DiskError;

use super::{Applied, Primitives, Target, active_fault};

/// The target that halts when its disk fails. `None` for a program, which may keep running.
pub(super) fn halts(target: &Target) -> Option<&Target> {
    (!target.is_client()).then_some(target)
}

/// Makes the target's disks fail until the fault ends. A process that halts because of that restarts at the end.
pub(super) fn apply(world: &mut dyn Primitives, target: &Target, error: DiskError) -> Applied {
    let nodes = world.resolve(target);
    if nodes.is_empty() {
        return Applied::Nothing;
    }
    for node in &nodes {
        world.keep_down(*node);
        world.fail_disk(*node, error);
    }
    active_fault::on_nodes(nodes, move |world, node| {
        world.end_fail_disk(node, error);
        world.end_keep_down(node);
    })
}
