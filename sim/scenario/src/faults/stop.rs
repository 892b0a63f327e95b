//! `stop`: a process is asked to shut down gracefully.

use core::time::Duration;

use super::active_fault::keep_down;
use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stop",
        Type::Target,
        "shuts a broker, controller, worker or real program down gracefully, as SIGTERM does. It restarts when the \
         fault ends",
    ),
    allows: "writes at acks=0 or acks=1 are lost if no follower had copied them when the broker handed over \
             leadership (`lost-write`); none is lost at acks=all. A worker finishes the work in progress and leaves \
             its group; records that it had not committed are processed again (`reprocessed`)",
    examples: &["\"client billing/2\""],
    read: |value| target::read(value).map(|target| Stop(target).into()),
    drawn: &[
        weight(
            "stop",
            "0",
            "ask a node to shut down gracefully, and start it after a while",
        )
        .on_nodes(|draw| draw.node().map(|node| Stop(node).into())),
        weight(
            "stop_worker",
            "0",
            "ask a worker or a program to shut down gracefully, and start it after a while",
        )
        .on_workers(|draw| Some(Stop(draw.worker_or_program()?).into())),
    ],
};

/// Asks a program, a broker or a controller to shut down gracefully (SIGTERM). It restarts when the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct Stop(pub Target);

impl FaultKind for Stop {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stop {}", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        match self.0 {
            Target::Client(_) => ValidationError::of(ENTRY.key.name, scenario.is_worker(&self.0)),
            _ => Vec::new(),
        }
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        stop(world, &self.0)
    }
}

/// Asks the target's live processes to shut down, and keeps them down once they have exited.
pub(super) fn stop(world: &mut dyn Primitives, target: &Target) -> Applied {
    let nodes = world.alive(target);
    let stopping = nodes.clone();
    let applied = keep_down(world, nodes);
    for node in stopping {
        world.request_stop(node);
    }
    applied
}
