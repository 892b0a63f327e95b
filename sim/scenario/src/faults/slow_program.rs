//! `slow_program`: a worker is slower by a factor.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault, slowdown};
use crate::toml_file::keys::{Section, Type};

pub const ENTRY: Entry = Entry {
    key: kind("slow_program", Type::Table(&SECTION), SECTION.meaning),
    allows: "a worker that takes longer than `max.poll.interval.ms` to process a poll loses its partitions, and \
             other members process its records again (`reprocessed`). A group that falls behind its input is \
             reported as `overload`",
    examples: &["{ target = \"client billing/1\", factor = 10 }"],
    read: |value| slowdown::read(value).map(|(target, factor)| SlowProgram(target, factor).into()),
    drawn: &[weight("slow_worker", "0", "make a worker up to 50 times slower")
        .on_workers(|draw| Some(SlowProgram(draw.worker()?, libm::round(2.0 + 48.0 * draw.severity)).into()))],
};

const SECTION: Section = Section {
    name: "faults.slow_program",
    meaning: "slows a worker's processing of each record down by a factor; if such faults overlap, the largest factor \
              applies",
    rules: &[],
    keys: &slowdown::keys("which worker"),
};

/// Multiplies the target's processing time by a factor.
#[derive(Clone, PartialEq, Debug)]
pub struct SlowProgram(pub Target, pub f64);

impl FaultKind for SlowProgram {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        slowdown::write(&self.0, self.1)
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("slow {}, {} times", name(&self.0), self.1)
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![(slowdown::path(&ENTRY), &self.0)]
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let why = "Trial cannot slow down its code";
        let is_simulated = scenario.is_simulated(&self.0, why, "use `pause`, or `link` with a `delay`");
        ValidationError::of(slowdown::path(&ENTRY), is_simulated.and(scenario.is_worker(&self.0)))
    }

    fn never_fires(&self, _: &FaultContext) -> Option<String> {
        slowdown::never_fires(self.1)
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.0)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut nodes = world.resolve(&self.0);
        nodes.retain(|node| world.has_program(*node));
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        for node in &nodes {
            world.slow_program(*node, self.1);
        }
        let factor = self.1;
        active_fault::on_nodes(nodes, move |world, node| world.end_slow_program(node, factor))
    }
}
