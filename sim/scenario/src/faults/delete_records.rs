//! `delete_records`: deletes the oldest records of a topic before retention would.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind("delete_records", Type::Table(&SECTION), SECTION.meaning),
    allows: "consumers skip the deleted records that they had not read yet (`deleted-unread`)",
    examples: &["{ topic = \"orders\" }", "{ topic = \"orders\", before = 500 }"],
    read: |value| Some(DeleteRecords::read(&value.table()?).into()),
    drawn: &[
        weight("delete_records", "0", "delete the committed records of a topic").on_others(|draw| {
            let topic = draw.topic().filter(|topic| topic.deletes)?.name;
            Some(DeleteRecords { topic, before: None }.into())
        }),
    ],
};

section! {
    /// Deletes the oldest records of a topic. Nothing undoes it.
    pub struct DeleteRecords is SECTION {
        name: "faults.delete_records",
        meaning: "deletes the oldest records of a topic for good, as kafka-delete-records.sh does (KIP-107)",
        rules: &[],
        writer: table,
    }

    topic: String,
        key("topic", String, Required, "which topic");
    before: Option<u32>,
        key("before", Whole(0, u32::MAX as u64), Words("the high watermark at that time"),
            "the new log start offset of each partition");
}

impl FaultKind for DeleteRecords {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        match self.before {
            Some(before) => format!("the records of {} before offset {before} are deleted", self.topic),
            None => format!("the records of {} are deleted", self.topic),
        }
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut found = ValidationError::of("delete_records.topic", scenario.topic_exists(&self.topic));
        if scenario.topic(&self.topic).is_some_and(|topic| !topic.deletes) {
            found.push(ValidationError::new(
                "delete_records.topic",
                format!(
                    "brokers delete no records of `{}`: its `cleanup.policy` is `compact`",
                    self.topic
                ),
                "`\"cleanup.policy\" = \"compact,delete\"` allows it",
            ));
        }
        found
    }

    fn is_transient(&self) -> bool {
        true
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("deleted records do not come back", "remove `for`"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        Applied::at_once_if(world.delete_records(&self.topic, self.before))
    }
}
