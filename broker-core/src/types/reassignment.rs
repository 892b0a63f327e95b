//! The state of a partition's move between brokers.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::NodeId;

/// The replicas that a partition is gaining and losing (KIP-455). Until the move ends, both kinds are among its
/// replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Reassignment {
    /// The replicas that a cancellation would drop.
    pub adding: Vec<NodeId>,
    /// The replicas that the completion will drop.
    pub removing: Vec<NodeId>,
}

impl Reassignment {
    /// Whether the partition is being reassigned.
    pub fn is_in_progress(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

/// A partition that stays where it is adds nothing to the digest of the metadata.
impl Hash for Reassignment {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.is_in_progress() {
            (&self.adding, &self.removing).hash(state);
        }
    }
}
