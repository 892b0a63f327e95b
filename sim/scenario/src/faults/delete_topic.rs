//! `delete_topic`: deletes a topic, and recreates it when the fault ends.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError, active_fault};
use crate::toml_file::keys::Type;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

pub const ENTRY: Entry = Entry {
    key: kind(
        "delete_topic",
        Type::String,
        "deletes a topic with its records and committed offsets. When the fault ends, the topic is created again with \
         the same name, partition count and settings, unless a client has already auto-created it with the brokers' \
         defaults (`auto.create.topics.enable`)",
    ),
    allows: "the topic's records are gone, processed or not; with `acks` = 1 that includes acknowledged records that \
             were never committed (`lost-write`). A send whose acknowledgement was lost in the deletion may be \
             written to both the old and the new topic. While the topic is missing, sends wait for up to \
             `delivery.timeout.ms` or `max.block.ms`. A consumer keeps its position, and may skip the first records \
             of the new topic (`poll-skip`)",
    examples: &["\"orders\""],
    read,
    drawn: &[
        weight("delete_topic", "0", "delete a topic, and recreate it after a while").on_others(|draw| {
            let topic = draw.topic()?.name;
            Some(DeleteTopic { topic }.into())
        }),
    ],
};

/// Deletes a topic, and creates a new one with the same name when the fault ends.
#[derive(Clone, PartialEq, Debug)]
pub struct DeleteTopic {
    pub topic: String,
}

impl FaultKind for DeleteTopic {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        text(&self.topic)
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        format!("topic {} is deleted", self.topic)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of("delete_topic", scenario.topic_exists(&self.topic))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let topic = self.topic.clone();
        match world.delete_topic(&topic) {
            true => active_fault::until(move |world| world.recreate_topic(&topic)),
            false => Applied::Nothing,
        }
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let topic = value.text()?.to_owned();
    Some(DeleteTopic { topic }.into())
}
