//! `elect_leaders`: an operator forces an election.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::scope::{PARTITION, Scope};
use super::{Applied, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError};
use crate::toml_file::keys::{Default::*, Section, Type, key};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::{Written, text};

pub const ENTRY: Entry = Entry {
    key: kind("elect_leaders", Type::Table(&SECTION), SECTION.meaning),
    allows: "an unclean election loses the records that the new leader lacks (`lost-write`). A preferred election can \
             lose only records that were sent without acks=all",
    examples: &[
        "{ type = \"preferred\" }",
        "{ type = \"unclean\", topic = \"orders\", partition = 0 }",
    ],
    read,
    drawn: &[weight(
        "elect_leaders",
        "0",
        "force a preferred or an unclean election in a topic",
    )
    .on_others(|draw| {
        let scope = Scope::Topic(draw.topic()?.name);
        let is_unclean = draw.severity > 0.5;
        Some(ElectLeaders { scope, is_unclean }.into())
    })],
};

const SECTION: Section = Section {
    name: "faults.elect_leaders",
    meaning: "forces an election, as kafka-leader-election.sh does (KIP-460)",
    rules: &[],
    keys: &[
        key(
            "type",
            Type::Word(&["preferred", "unclean"]),
            Required,
            "`preferred` elects a partition's first replica if it is in sync. `unclean` elects any live replica of a \
             partition without a leader, whatever `unclean.leader.election.enable` says",
        ),
        key(
            "topic",
            Type::String,
            Words("all, including the internal ones"),
            "which topic",
        ),
        PARTITION,
    ],
};

/// Asks the controller to elect a leader for each partition in `scope`.
#[derive(Clone, PartialEq, Debug)]
pub struct ElectLeaders {
    pub scope: Scope,
    /// Whether the election is unclean, rather than preferred.
    pub is_unclean: bool,
}

impl ElectLeaders {
    /// A preferred election in every partition.
    pub const PREFERRED: ElectLeaders = ElectLeaders {
        scope: Scope::All,
        is_unclean: false,
    };

    fn election_type(&self) -> &'static str {
        if self.is_unclean { "unclean" } else { "preferred" }
    }
}

impl FaultKind for ElectLeaders {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let mut written = Written::of(&SECTION);
        written.put("type", text(self.election_type()));
        self.scope.write(&mut written);
        written.inline()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("{} election{}", self.election_type(), self.scope.suffix())
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        self.scope.problems(ENTRY.key.name, scenario)
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("an election is not undone", "remove `for`"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        world.elect_leaders(self.scope.clone(), self.is_unclean);
        Applied::Nothing
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let election_type = table.required("type").and_then(|value| value.word());
    let election = ElectLeaders {
        scope: Scope::read(&table)?,
        is_unclean: election_type? == "unclean",
    };
    Some(election.into())
}
