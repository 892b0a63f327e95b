//! The state of a partition reassignment.

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::NodeId;

/// The replicas that a partition is gaining and losing (KIP-455). Until the reassignment ends, both are in its replica
/// list.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Reassignment {
    /// The new replicas, which are dropped if the reassignment is cancelled.
    pub adding: Vec<NodeId>,
    /// The old replicas, which are dropped when the reassignment completes.
    pub removing: Vec<NodeId>,
}

impl Reassignment {
    pub fn is_in_progress(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

/// Without a reassignment in progress, nothing is added to the metadata digest.
impl Hash for Reassignment {
    fn hash<H: Hasher>(&self, state: &mut H) {
        if self.is_in_progress() {
            (&self.adding, &self.removing).hash(state);
        }
    }
}
