//! `restart`: kills a process and restarts it immediately.

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultKind, Primitives, Target, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind("restart", Type::Target, "kills the process and restarts it immediately"),
    allows: "everything that `kill` allows",
    examples: &["\"the controller\""],
    read: |value| target::read(value).map(|target| Restart(target).into()),
    drawn: &[
        weight("restart", "1", "kill a node and restart it immediately")
            .on_nodes(|draw| draw.node().map(|node| Restart(node).into())),
        weight(
            "restart_worker",
            "0",
            "kill a worker or a program and restart it immediately",
        )
        .on_workers(|draw| draw.worker_or_program().map(|worker| Restart(worker).into())),
    ],
};

#[derive(Clone, PartialEq, Debug)]
pub struct Restart(pub Target);

impl FaultKind for Restart {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("restart {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_transient(&self) -> bool {
        true
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a restart takes no time", "remove `for`, or use `kill`"))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.alive(&self.0);
        for node in &nodes {
            world.kill(*node);
            world.start(*node);
        }
        Applied::at_once_if(!nodes.is_empty())
    }
}
