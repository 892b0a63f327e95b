//! `stall`: briefly pauses individual threads of a real program.

use core::time::Duration;

use super::exchanges::is_program;
use super::kind_keys::kind;
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind("stall", Type::Table(&SECTION), SECTION.meaning),
    allows: "the program is slower. If stalls add up to its session timeout, it loses its partitions, as with `pause`",
    examples: &["{ target = \"client invoicing/1\", longest = \"100ms\" }"],
    read: |value| Some(Stall::read(&value.table()?).into()),
    drawn: &[],
};

section! {
    /// Widens the windows of a program's races, which otherwise last no virtual time.
    pub struct Stall is SECTION {
        name: "faults.stall",
        meaning: "in virtual time, delays individual threads of a real program before some of their system calls, \
                  while its other threads run",
        rules: &[],
        writer: table,
    }

    target: Target,
        key("target", Target, Required, "which instance");
    longest: Duration,
        key("longest", PositiveDuration, Value("\"200ms\""), "the longest stall; the shortest is a hundredth of it");
}

impl Stall {
    /// The default of `longest`. It exceeds the gap between two records under light load, and is far below a session
    /// timeout.
    pub const LONGEST: Duration = Duration::from_millis(200);

    pub fn new(target: Target, longest: Duration) -> Stall {
        Stall { target, longest }
    }
}

impl FaultKind for Stall {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("stall the threads of {}", name(&self.target))
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![("stall.target".to_owned(), &self.target)]
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let has_threads =
            |target: &Target| matches!(target, Target::Client(name) if is_program(scenario, name).is_ok());
        match self.target.each().iter().find(|target| !has_threads(target)) {
            // A target that does not exist is reported elsewhere.
            Some(other) if scenario.target_exists(other).is_ok() => vec![ValidationError::new(
                "stall.target",
                format!("`{other}` is not one of the `[[programs]]`, so it has no threads to stall"),
                "use `pause`, which freezes the whole process",
            )],
            None if !scenario.has_virtual_time => vec![ValidationError::new(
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
        active_fault::on_nodes(nodes, move |world, node| world.set_stalls(node, longest, false))
    }
}
