//! `create_partitions`: a topic gets more partitions.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, FaultContext, FaultKind, Primitives, Target, ValidationError, below};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind("create_partitions", Type::Table(&SECTION), SECTION.meaning),
    allows: "keys map to other partitions (`key-moved`), so their records may be processed out of order \
             (`retry-key-order`). With `auto.offset.reset` = \"latest\", a group skips the records that a new \
             partition received before the group discovered it (`poll-skip`)",
    examples: &["{ topic = \"audit\", partitions = 8 }"],
    read: |value| Some(CreatePartitions::read(&value.table()?).into()),
    drawn: &[
        weight("create_partitions", "0", "give a topic up to four more partitions").on_others(|draw| {
            let topic = draw.topic()?;
            let more = CreatePartitions {
                partitions: topic.partitions + 1 + below(draw.other_bits, 4) as u32,
                topic: topic.name,
            };
            Some(more.into())
        }),
    ],
};

section! {
    /// Gives a topic more partitions. Nothing undoes it.
    pub struct CreatePartitions is SECTION {
        name: "faults.create_partitions",
        meaning: "adds partitions to a topic, for good",
        rules: &[],
        writer: table,
    }

    topic: String,
        key("topic", String, Required, "which topic");
    partitions: u32,
        key("partitions", Whole(1, 10_000), Required, "the new partition count");
}

impl FaultKind for CreatePartitions {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("{} gets {} partitions", self.topic, self.partitions)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut found = ValidationError::of("create_partitions.topic", scenario.topic_exists(&self.topic));
        let known = scenario.topic(&self.topic);
        if let Some(known) = known.filter(|known| known.partitions >= self.partitions) {
            found.push(ValidationError::new(
                "create_partitions.partitions",
                format!("`{}` has {} partitions already", self.topic, known.partitions),
                "more than that: partitions never become fewer",
            ));
        }
        found
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("partitions stay", "remove `for`"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        world.create_partitions(&self.topic, self.partitions);
        Applied::AtOnce
    }
}
