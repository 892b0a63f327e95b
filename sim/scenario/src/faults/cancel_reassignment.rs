//! `cancel_reassignment`: an operator cancels the partition reassignments in progress.

use core::time::Duration;

use super::kind_keys::{kind, weight};
use super::{Applied, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError};
use crate::toml_file::keys::Type;
use crate::toml_file::reader::Value;
use crate::toml_file::writer::text;

pub const ENTRY: Entry = Entry {
    key: kind(
        "cancel_reassignment",
        Type::Either(&[Type::String, Type::Boolean]),
        "cancels the reassignments of a topic, or all reassignments with `true`. Kafka refuses to cancel the move of a \
         partition whose old replicas are all out of sync, unless the topic allows unclean elections",
    ),
    allows: "with `unclean.leader.election.enable`, committed records that only the added replicas had are lost \
             (`lost-write`)",
    examples: &["\"orders\"", "true"],
    read,
    drawn: &[weight("cancel_reassignment", "0", "cancel the moves in progress")
        .on_others(|_| Some(CancelReassignment { topic: None }.into()))],
};

#[derive(Clone, PartialEq, Debug)]
pub struct CancelReassignment {
    /// The topic whose reassignments are cancelled, or `None` for all topics.
    pub topic: Option<String>,
}

impl FaultKind for CancelReassignment {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.topic.as_deref().map_or("true".to_owned(), text)
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        match &self.topic {
            Some(topic) => format!("cancel the moves of {topic}"),
            None => "cancel all moves".to_owned(),
        }
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let exists = self
            .topic
            .iter()
            .try_for_each(|topic| scenario.partition_exists(topic, 0));
        ValidationError::of(ENTRY.key.name, exists)
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some(("a cancelled move stays cancelled", "remove `for`"))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        Applied::at_once_if(world.cancel_reassignments(self.topic.as_deref()))
    }
}

fn read(value: &Value<'_>) -> Option<Fault> {
    let topic = match value.is_text() {
        true => Some(value.text()?.to_owned()),
        false if value.boolean()? => None,
        false => return value.reject("`false` cancels nothing", "name a topic, or write `true` for all moves"),
    };
    Some(CancelReassignment { topic }.into())
}
