//! The context that a consumer keeps for each request in flight.

use alloc::vec::Vec;

use super::CommitId;
use crate::types::{GroupEpoch, NodeId, TopicPartition};

pub(super) enum PendingRequest {
    Metadata,
    /// A Fetch for all partitions that are read from this broker.
    Fetch {
        to: NodeId,
    },
    /// ListOffsets or OffsetForLeaderEpoch, with each partition's request token.
    Partitions {
        kind: LookupKind,
        tokens: Vec<(TopicPartition, u64)>,
    },
    /// FindCoordinator.
    Coordinator,
    /// OffsetFetch, with each partition's request token.
    Committed {
        to: NodeId,
        tokens: Vec<(TopicPartition, u64)>,
    },
    /// A request from the group session to the coordinator.
    Group {
        to: NodeId,
        pending: PendingGroupRequest,
    },
}

/// The kind of offset lookup at a partition leader: ListOffsets or OffsetForLeaderEpoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum LookupKind {
    Offsets,
    EpochEnds,
}

/// The context of a group request in flight. A `token` that no longer matches the member's marks the response as stale.
pub(super) enum PendingGroupRequest {
    Join {
        token: u64,
    },
    Sync {
        token: u64,
    },
    Heartbeat {
        token: u64,
    },
    ConsumerHeartbeat {
        token: u64,
    },
    Leave,
    /// An OffsetCommit, with the generation or member epoch in which it was sent.
    Commit(CommitId, GroupEpoch),
}
