//! What the replicas report to coordinators, and to the leader of share partitions.

use alloc::vec::Vec;

use crate::protocol::{ErrorCode, RecordBatch};
use crate::types::{LeaderEpoch, Offset, TopicPartition};

/// A fact about a partition of a watched topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaFact {
    /// This broker leads it, in a new epoch; whatever was under way in an earlier one is void.
    BecameLeader {
        /// The partition.
        partition: TopicPartition,
        /// The epoch.
        leader_epoch: LeaderEpoch,
        /// Where its log begins.
        log_start_offset: Offset,
        /// Where its log ends.
        log_end_offset: Offset,
        /// Everything below is known to be committed.
        high_watermark: Offset,
    },
    /// This broker does not lead it any more, or its disk failed.
    StoppedLeading {
        /// The partition.
        partition: TopicPartition,
    },
    /// Everything below `high_watermark` is committed.
    Committed {
        /// The partition.
        partition: TopicPartition,
        /// The new high watermark.
        high_watermark: Offset,
    },
    /// What [`Replicas::read_for_coordinator`](super::Replicas::read_for_coordinator) asked for.
    Read {
        /// The partition.
        partition: TopicPartition,
        /// Batches from the asked offset on; none when the disk failed.
        batches: Vec<RecordBatch>,
    },
    /// What [`Replicas::read_for_coordinator`](super::Replicas::read_for_coordinator) asked for is corrupt.
    Unreadable {
        /// The partition.
        partition: TopicPartition,
    },
}

impl ReplicaFact {
    pub(crate) fn partition(&self) -> TopicPartition {
        match self {
            ReplicaFact::BecameLeader { partition, .. }
            | ReplicaFact::StoppedLeading { partition }
            | ReplicaFact::Committed { partition, .. }
            | ReplicaFact::Read { partition, .. }
            | ReplicaFact::Unreadable { partition } => *partition,
        }
    }
}

/// Names one read or lookup for the leader of share partitions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ReadId(pub(super) u64);

/// What the replicas report to the leader of share partitions.
pub(crate) enum ShareNotice {
    /// More records of the partition may be visible.
    Advanced(TopicPartition),
    /// This broker does not lead the partition.
    NotLed(TopicPartition),
    Read(ReadId, Result<Vec<RecordBatch>, ErrorCode>),
    Found(ReadId, Result<Offset, ErrorCode>),
}
