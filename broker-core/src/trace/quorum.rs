//! Metadata quorum events.

use crate::types::{LeaderEpoch, NodeId, Offset};

/// A node's role in the metadata quorum (KIP-595).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum QuorumRole {
    Unattached,
    Observer,
    Follower,
    Prospective,
    Candidate,
    Leader,
    Resigned,
}

/// The node's role, epoch or known leader changed.
#[derive(Clone, Debug, Hash)]
pub struct QuorumRoleChanged {
    pub role: QuorumRole,
    pub epoch: LeaderEpoch,
    /// The leader of `epoch`, if known.
    pub leader: Option<NodeId>,
}

/// The node's epoch and vote became durable.
#[derive(Clone, Debug, Hash)]
pub struct VoteStored {
    pub epoch: LeaderEpoch,
    pub voted_for: Option<NodeId>,
}

/// A vote was granted: the response is being sent, or a candidate counts its own vote. Not emitted for pre-votes.
#[derive(Clone, Debug, Hash)]
pub struct VoteGranted {
    pub epoch: LeaderEpoch,
    pub candidate: NodeId,
}

/// The node applied committed metadata.
#[derive(Clone, Debug, Hash)]
pub struct MetadataApplied {
    /// The offset up to which the metadata log has been applied.
    pub end: Offset,
    /// A digest of the node's whole metadata image. Nodes with the same `end` must have the same digest.
    pub digest: u64,
}

/// A starting node read its stored epoch and vote.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct VoteRecovered {
    pub epoch: LeaderEpoch,
    /// The candidate that the node voted for in `epoch`, if any.
    pub voted_for: Option<NodeId>,
}
