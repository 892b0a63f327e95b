//! `kill`: kills a process.

use super::active_fault::keep_down;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultKind, Primitives, Target, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "kill",
        Type::Target,
        "kills the process, as SIGKILL does; the page cache survives. The process restarts when the fault ends",
    ),
    allows: "a killed leader loses the writes at acks=0 or acks=1 that no follower had copied (`lost-write`); none \
             is lost at acks=all unless `unclean.leader.election.enable` is true. Records that a killed worker had \
             not committed are processed again (`reprocessed`)",
    examples: &["\"leader of orders/0\""],
    read: |value| target::read(value).map(|target| Kill(target).into()),
    drawn: &[
        weight("kill", "3", "kill a node for a while").on_nodes(|draw| draw.node().map(|node| Kill(node).into())),
        weight("kill_worker", "0", "kill a worker or a program for a while")
            .on_workers(|draw| draw.worker_or_program().map(|worker| Kill(worker).into())),
        weight("kill_coordinator", "0", "kill a group's coordinator for a while")
            .on_nodes(|draw| Some(Kill(Target::CoordinatorOf(draw.one_of(&draw.scenario.groups)?)).into())),
        weight("kill_client", "0", "kill a producer, consumer or worker for a while")
            .on_others(|draw| Some(Kill(draw.client()?).into())),
        weight(
            "kill_transaction_coordinator",
            "0",
            "kill the coordinator of a stable transactional id for a while",
        )
        .on_nodes(|draw| {
            let id = draw.one_of(&draw.scenario.transactional_ids)?;
            Some(Kill(Target::TransactionCoordinatorOf(id)).into())
        }),
        weight(
            "kill_zone",
            "0",
            "kill all nodes of a zone for a while, within `max_concurrent`",
        )
        .on_nodes(|draw| Some(Kill(draw.zone()?).into())),
    ],
};

/// Kills the process, and restarts it when the fault ends. The page cache survives.
#[derive(Clone, PartialEq, Debug)]
pub struct Kill(pub Target);

impl FaultKind for Kill {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("kill {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn keeps_down(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn is_in_history(&self) -> bool {
        false
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.alive(&self.0);
        for node in &nodes {
            world.kill(*node);
        }
        keep_down(world, nodes)
    }
}
