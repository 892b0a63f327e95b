//! `pause`: a process freezes.

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultKind, Primitives, Target, active_fault, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "pause",
        Type::Target,
        "freezes the process, as a long garbage collection does",
    ),
    allows: "a leader that is replaced while frozen loses the unreplicated writes that it accepted at acks=0 or \
             acks=1 (`lost-write`). A worker that is frozen for longer than its session timeout loses its \
             partitions: other members process its records again (`reprocessed`), and it still acts as their owner \
             until it hears from the coordinator (`overlapping-owners`)",
    examples: &["\"client app/2\""],
    read: |value| target::read(value).map(|target| Pause(target).into()),
    drawn: &[
        weight("pause", "1", "freeze a node for a while").on_nodes(|draw| draw.node().map(|node| Pause(node).into())),
        weight(
            "pause_worker",
            "0",
            "freeze a worker and its consumer, or a program, for a while",
        )
        .on_workers(|draw| draw.worker_or_program().map(|worker| Pause(worker).into())),
        weight("pause_client", "0", "freeze a producer, consumer or worker for a while")
            .on_others(|draw| Some(Pause(draw.client()?).into())),
    ],
};

/// The process is paused, as in a long garbage collection.
#[derive(Clone, PartialEq, Debug)]
pub struct Pause(pub Target);

impl FaultKind for Pause {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("pause {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.alive(&self.0);
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        let runs = Vec::from_iter(nodes.into_iter().map(|node| (node, world.pause(node))));
        active_fault::until(move |world| runs.into_iter().for_each(|(node, run)| world.resume(node, run)))
    }
}
