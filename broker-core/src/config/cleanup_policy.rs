//! The values of Kafka's `cleanup.policy`.

use serde::{Deserialize, Serialize};

/// How a topic's old records are removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum CleanupPolicy {
    /// Records are deleted by age and size.
    #[serde(rename = "delete")]
    Delete,
    /// Only the latest record of each key is kept.
    #[serde(rename = "compact")]
    Compact,
    /// The latest record of each key is kept until it is deleted by age or size.
    #[serde(rename = "compact,delete", alias = "delete,compact")]
    CompactAndDelete,
    /// All records are kept.
    #[serde(rename = "")]
    Keep,
}

impl CleanupPolicy {
    /// Whether records are deleted by age and size.
    pub fn deletes(self) -> bool {
        matches!(self, CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete)
    }

    /// Whether a record is removed by a later one with the same key.
    pub fn compacts(self) -> bool {
        matches!(self, CleanupPolicy::Compact | CleanupPolicy::CompactAndDelete)
    }
}
