//! What becomes of a topic's old records.

use serde::{Deserialize, Serialize};

/// What becomes of a topic's old records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum CleanupPolicy {
    /// They are deleted by age and size.
    #[serde(rename = "delete")]
    Delete,
    /// Those stay that are the latest of their keys.
    #[serde(rename = "compact")]
    Compact,
    /// Those stay that are the latest of their keys, until they are deleted by age or size.
    #[serde(rename = "compact,delete", alias = "delete,compact")]
    CompactAndDelete,
    /// All of them stay.
    #[serde(rename = "")]
    Keep,
}

impl CleanupPolicy {
    /// Whether age and size end the time of a record.
    pub fn deletes(self) -> bool {
        matches!(self, CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete)
    }

    /// Whether a later record of the same key does.
    pub fn compacts(self) -> bool {
        matches!(self, CleanupPolicy::Compact | CleanupPolicy::CompactAndDelete)
    }
}
