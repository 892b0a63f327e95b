//! The partitions that an operator's command is about.

use super::{Objection, Surroundings};
use crate::toml_file::keys::{Default::Words, Key, Type, key};
use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, text};

pub(super) const PARTITION: Key = key(
    "partition",
    Type::Whole(0, i32::MAX as u64),
    Words("all"),
    "which partition of `topic`",
);

/// Some partitions of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scope {
    /// Those of all topics.
    All,
    /// Those of one topic.
    Topic(String),
    /// One partition of a topic.
    Partition(String, i32),
}

impl Scope {
    /// Whether it has this partition.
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

    /// The objections to a scope in the table of `fault`.
    pub(super) fn problems(&self, fault: &str, scenario: &Surroundings) -> Vec<Objection> {
        let exists = match self {
            Scope::All => Ok(()),
            Scope::Topic(topic) => scenario.partition_exists(topic, 0),
            Scope::Partition(topic, partition) => scenario.partition_exists(topic, *partition),
        };
        Objection::of(format!("{fault}.topic"), exists)
    }
}
