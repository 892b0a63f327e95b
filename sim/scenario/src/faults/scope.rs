//! The partitions that an admin command applies to.

use super::{FaultContext, ValidationError};
use crate::toml_file::keys::{Default::Words, Key, Type, key};
use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, text};

pub(super) const PARTITION: Key = key(
    "partition",
    Type::Whole(0, i32::MAX as u64),
    Words("all"),
    "which partition of `topic`",
);

/// A selection of partitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scope {
    /// All partitions of all topics.
    All,
    /// All partitions of one topic.
    Topic(String),
    /// One partition of a topic.
    Partition(String, i32),
}

impl Scope {
    pub fn contains(&self, topic: &str, partition: i32) -> bool {
        match self {
            Scope::All => true,
            Scope::Topic(name) => name == topic,
            Scope::Partition(name, index) => name == topic && *index == partition,
        }
    }

    /// Reads the keys `topic` and `partition`.
    pub(super) fn read(table: &Table<'_>) -> Option<Scope> {
        match (table.get("topic"), table.get("partition")) {
            (None, None) => Some(Scope::All),
            (Some(topic), None) => Some(Scope::Topic(topic.text()?.to_owned())),
            (Some(topic), Some(partition)) => Some(Scope::Partition(topic.text()?.to_owned(), partition.count()?)),
            (None, Some(partition)) => partition.reject("`partition` needs a topic", "add `topic`"),
        }
    }

    pub(super) fn write(&self, written: &mut Written) {
        if let Scope::Topic(topic) | Scope::Partition(topic, _) = self {
            written.put("topic", text(topic));
        }
        if let Scope::Partition(_, partition) = self {
            written.put("partition", partition);
        }
    }

    /// The end of a fault's description, such as ` in orders/0`.
    pub(super) fn suffix(&self) -> String {
        match self {
            Scope::All => String::new(),
            Scope::Topic(topic) => format!(" in {topic}"),
            Scope::Partition(topic, partition) => format!(" in {topic}/{partition}"),
        }
    }

    /// Validates that the topic or partition exists. `fault` is the fault's key, for the error's path.
    pub(super) fn problems(&self, fault: &str, scenario: &FaultContext) -> Vec<ValidationError> {
        let exists = match self {
            Scope::All => Ok(()),
            Scope::Topic(topic) => scenario.partition_exists(topic, 0),
            Scope::Partition(topic, partition) => scenario.partition_exists(topic, *partition),
        };
        ValidationError::of(format!("{fault}.topic"), exists)
    }
}
