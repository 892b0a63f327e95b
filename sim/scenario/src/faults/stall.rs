//! `stall`: the threads of a real program are held for a moment, each by itself.

use core::time::Duration;

use super::exchanges::is_program;
use super::kind_keys::kind;
use super::{Applied, Entry, Fault, FaultKind, Lasting, Node, Objection, Primitives, Surroundings, Target, target};
use crate::toml_file::keys::{Default, Section, Type, key};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::duration;

/// See [`Stall`].
pub const ENTRY: Entry = Entry {
    key: kind("stall", Type::Table(&SECTION), SECTION.meaning),
    allows: "the program is slower. If stalls add up to its session timeout, it loses its partitions, as with `pause`",
    examples: &["{ target = \"client invoicing/1\", longest = \"100ms\" }"],
    read,
    drawn: &[],
};

const SECTION: Section = Section {
    name: "faults.stall",
    meaning: "in virtual time, holds single threads of a real program before some of their system calls, while its \
              other threads run",
    rules: &[],
    keys: &[
        key("target", Type::Target, Default::Required, "which instance"),
        key(
            "longest",
            Type::PositiveDuration,
            Default::Value("\"200ms\""),
            "the longest stall; the shortest is a hundredth of it",
        ),
    ],
};

/// Widens the windows of a program's races, which otherwise last no virtual time.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Stall {
    /// The instances.
    pub target: Target,
    /// The longest time for which a thread is held.
    pub longest: Duration,
}

impl Stall {
    /// The default of `longest`: beyond the gap between two records of a light load, and far below a session timeout.
    pub const LONGEST: Duration = Duration::from_millis(200);

    /// See the fields.
    #[must_use]
    pub fn new(target: Target, longest: Duration) -> Stall {
        Stall { target, longest }
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let target = table.required("target").and_then(|value| target::read(&value));
    let longest = table
        .get("longest")
        .map_or(Some(Stall::LONGEST), |value| value.duration());
    Some(Stall::new(target?, longest?).into())
}

impl FaultKind for Stall {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let target = target::write(&self.target);
        format!("{{ target = {target}, longest = {} }}", duration(self.longest))
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stall the threads of {}", name(&self.target))
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![("stall.target".to_owned(), &self.target)]
    }

    fn problems(&self, _: Duration, scenario: &Surroundings) -> Vec<Objection> {
        let has_threads =
            |target: &Target| matches!(target, Target::Client(name) if is_program(scenario, name).is_ok());
        match self.target.each().iter().find(|target| !has_threads(target)) {
            // A name that does not exist has its own error.
            Some(other) if scenario.target_exists(other).is_ok() => vec![Objection::new(
                "stall.target",
                format!("`{other}` is not one of the `[[programs]]`, so it has no threads to stall"),
                "use `pause`, which freezes the whole process",
            )],
            None if !scenario.has_virtual_time => vec![Objection::new(
                "stall",
                "in real time, Trial does not schedule a program's threads",
                "set `time = \"virtual\"`, or `pause` the program instead",
            )],
            _ => Vec::new(),
        }
    }

    fn needs(&self) -> Option<&Target> {
        Some(&self.target)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = world.resolve(&self.target);
        for node in &nodes {
            world.set_stalls(*node, self.longest, true);
        }
        let longest = self.longest;
        Applied::Lasting(Box::new(Stalling { nodes, longest }))
    }
}

struct Stalling {
    nodes: Vec<Node>,
    longest: Duration,
}

impl Lasting for Stalling {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.nodes.iter().any(|node| world.is_alive(*node))
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for node in self.nodes {
            world.set_stalls(node, self.longest, false);
        }
    }
}
