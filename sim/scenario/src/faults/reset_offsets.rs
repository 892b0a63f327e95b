//! `reset_offsets`: an operator moves a consumer group's committed offsets.

use core::time::Duration;

use reports::units::show_duration;

use super::kind_keys::{kind, weight};
use super::new_offset::NewOffset;
use super::scope::{PARTITION, Scope};
use super::{Applied, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError};
use crate::toml_file::keys::Default::*;
use crate::toml_file::keys::{Rule, Section, Type, key, optional};
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::writer::{Written, duration, text};

pub const ENTRY: Entry = Entry {
    key: kind("reset_offsets", Type::Table(&SECTION), SECTION.meaning),
    allows: "the group processes the records between the two offsets again (`reprocessed`), even with transactions, or \
             never (`skipped-processing`, `missing-output`)",
    examples: &[
        "{ group = \"billing\", to = \"earliest\" }",
        "{ group = \"billing\", by_duration = \"10s\" }",
        "{ group = \"billing\", topic = \"orders\", partition = 0, shift_by = 1 }",
    ],
    read,
    drawn: &[weight(
        "reset_offsets",
        "0",
        "reset a group to the earliest or latest offsets, if it has no members",
    )
    .on_others(|draw| {
        let mut groups = draw.scenario.groups.clone();
        groups.retain(|group| !draw.scenario.share_groups.contains(group));
        let reset = ResetOffsets {
            group: draw.one_of(&groups)?,
            scope: Scope::All,
            to: if draw.severity > 0.5 {
                NewOffset::Latest
            } else {
                NewOffset::Earliest
            },
        };
        Some(reset.into())
    })],
};

const TARGETS: &[&str] = &["to", "shift_by", "by_duration"];
const MAX_OFFSET: u32 = u32::MAX;

const SECTION: Section = Section {
    name: "faults.reset_offsets",
    meaning: "resets a consumer group's offsets, as kafka-consumer-groups.sh --reset-offsets does. Kafka refuses that \
              while the group has members. An offset outside the log becomes the log's start or end",
    rules: &[Rule::ExactlyOne(TARGETS)],
    keys: &[
        key("group", Type::String, Required, "which group"),
        key(
            "topic",
            Type::String,
            Words("wherever the group has committed offsets"),
            "which topic",
        ),
        PARTITION,
        optional(
            "to",
            Type::Either(&[Type::Word(&["earliest", "latest"]), Type::Whole(0, MAX_OFFSET as u64)]),
            "the new offset",
        ),
        optional(
            "shift_by",
            Type::Signed(-(MAX_OFFSET as i64), MAX_OFFSET as i64),
            "add this to the committed offset",
        ),
        optional(
            "by_duration",
            Type::PositiveDuration,
            "go to the first record that is at most this old",
        ),
    ],
};

/// Resets the committed offsets of a group that has no members.
#[derive(Clone, PartialEq, Debug)]
pub struct ResetOffsets {
    pub group: String,
    /// The partitions. [`Scope::All`] means those in which the group has a committed offset.
    pub scope: Scope,
    /// The new offset in each partition.
    pub to: NewOffset,
}

impl FaultKind for ResetOffsets {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let mut written = Written::of(&SECTION);
        written.put("group", text(&self.group));
        self.scope.write(&mut written);
        match self.to {
            NewOffset::Earliest => written.put("to", text("earliest")),
            NewOffset::Latest => written.put("to", text("latest")),
            NewOffset::At(offset) => written.put("to", offset),
            NewOffset::ShiftedBy(shift) => written.put("shift_by", shift),
            NewOffset::Ago(age) => written.put("by_duration", duration(age)),
        }
        written.inline()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        let target = match self.to {
            NewOffset::Earliest => "to earliest".to_owned(),
            NewOffset::Latest => "to latest".to_owned(),
            NewOffset::At(offset) => format!("to {offset}"),
            NewOffset::ShiftedBy(shift) => format!("by {shift:+}"),
            NewOffset::Ago(age) => format!("to {} ago", show_duration(age)),
        };
        format!("reset offsets of {} {target}{}", self.group, self.scope.suffix())
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut found = ValidationError::of("reset_offsets.group", scenario.group_exists(&self.group));
        found.extend(self.scope.problems(ENTRY.key.name, scenario));
        found
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a reset is not undone", "remove `for`"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        world.reset_offsets(&self.group, self.scope.clone(), self.to);
        Applied::Nothing
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let group = table.required("group").and_then(|value| value.text());
    let scope = Scope::read(&table);
    let reset = ResetOffsets {
        to: read_target(&table)?,
        group: group?.to_owned(),
        scope: scope?,
    };
    Some(reset.into())
}

fn read_target(table: &Table<'_>) -> Option<NewOffset> {
    let [(name, _)] = table.given(TARGETS)[..] else {
        return table.reject(
            "a reset needs exactly one of `to`, `shift_by` and `by_duration`",
            "for example `to = \"earliest\"`",
        );
    };
    let value = table.get(name)?;
    match name {
        "shift_by" => value.signed().map(NewOffset::ShiftedBy),
        "by_duration" => value.duration().map(NewOffset::Ago),
        _ if !value.is_text() => value.count().map(NewOffset::At),
        _ if value.word()? == "earliest" => Some(NewOffset::Earliest),
        _ => Some(NewOffset::Latest),
    }
}
