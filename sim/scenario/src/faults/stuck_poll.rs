//! `stuck_poll`: a worker stops polling while its consumer stays alive.

use core::time::Duration;

use sim_events::history::Effect;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault, target};
use crate::toml_file::keys::Type;

pub const ENTRY: Entry = Entry {
    key: kind(
        "stuck_poll",
        Type::Target,
        "makes a worker hang: its consumer keeps sending heartbeats, but it stops polling",
    ),
    allows: "a worker that does not poll within `max.poll.interval.ms` loses its partitions, and other members \
             process its records again (`reprocessed`)",
    examples: &["\"client billing/1\""],
    read: |value| target::read(value).map(|target| StuckPoll(target).into()),
    drawn: &[weight("stuck_poll", "0", "keep a worker from polling for a while")
        .on_workers(|draw| Some(StuckPoll(draw.worker()?).into()))],
};

/// Pauses a program but not its client library, so that heartbeats continue while nothing polls.
#[derive(Clone, PartialEq, Debug)]
pub struct StuckPoll(pub Target);

impl FaultKind for StuckPoll {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("{} does not poll", name(&self.0))
    }

    fn target(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let why = "Trial cannot block its poll loop and leave its heartbeats running";
        let is_simulated = scenario.is_simulated(&self.0, why, "use `pause`, which freezes the whole process");
        ValidationError::of(ENTRY.key.name, is_simulated.and(scenario.is_worker(&self.0)))
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn effect(&self, _: &dyn Primitives) -> Effect {
        Effect::IdleProgram
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut nodes = world.alive(&self.0);
        nodes.retain(|node| world.has_program(*node));
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        let runs = Vec::from_iter(nodes.into_iter().map(|node| (node, world.hold_program(node))));
        active_fault::until(move |world| {
            for (node, run) in runs {
                world.release_program(node, run);
            }
        })
    }
}
