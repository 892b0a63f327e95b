//! `omit_topic`: brokers omit a topic from their Metadata responses.

use core::time::Duration;

use broker_core::protocol::{ErrorCode, Response};
use sim_events::history::Effect;

use super::active_fault::filtering;
use super::kind_keys::{kind, weight};
use super::{
    Applied, Disposition, Entry, FaultContext, FaultKind, Filter, Node, PassingMessage, Primitives, Target,
    ValidationError,
};
use crate::toml_file::keys::Type;
use crate::toml_file::section::section;

pub const ENTRY: Entry = Entry {
    key: kind("omit_topic", Type::Table(&SECTION), SECTION.meaning),
    allows: "clients forget the topic until it reappears: sends that wait too long fail, and a classic group rebalances \
             (`reprocessed`)",
    examples: &["{ topic = \"orders\", on = \"broker 1\" }"],
    read: |value| Some(OmitTopic::read(&value.table()?).into()),
    drawn: &[weight(
        "omit_topic",
        "0",
        "omit a topic from all Metadata responses for a while",
    )
    .on_others(|draw| {
        let topic = draw.topic()?.name;
        Some(OmitTopic { topic, on: Target::All }.into())
    })],
};

section! {
    /// Makes brokers report a topic as unknown in their Metadata responses.
    pub struct OmitTopic is SECTION {
        name: "faults.omit_topic",
        meaning: "brokers omit a topic from their Metadata responses",
        rules: &[],
        writer: table,
    }

    topic: String,
        key("topic", String, Required, "which topic");
    on: Target,
        key("on", Target, Value("\"all\""), "the brokers that omit it");
}

impl FaultKind for OmitTopic {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!("{} does not know {}", name(&self.on), self.topic)
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        vec![("omit_topic.on".to_owned(), &self.on)]
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        ValidationError::of("omit_topic.topic", scenario.topic_exists(&self.topic))
    }

    fn effect(&self, _: &dyn Primitives) -> Effect {
        Effect::WrongMetadata
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let omission = Omission {
            topic: self.topic.clone(),
            on: world.resolve(&self.on),
        };
        world.filter(Box::new(omission));
        filtering()
    }
}

/// A filter that marks a topic as unknown in Metadata responses.
struct Omission {
    topic: String,
    /// The brokers that omit the topic.
    on: Vec<Node>,
}

impl Filter for Omission {
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition {
        let Some(Response::Metadata(metadata)) = &mut message.response else {
            return Disposition::Sent;
        };
        let mut topics = metadata.topics.iter_mut();
        let topic = topics.find(|topic| *topic.name.0 == self.topic);
        let Some(topic) = topic.filter(|_| self.on.contains(&message.from)) else {
            return Disposition::Sent;
        };
        topic.id = None;
        topic.error = ErrorCode::UnknownTopicOrPartition;
        topic.partitions.clear();
        Disposition::Changed
    }
}
