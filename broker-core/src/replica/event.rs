//! Events that the replica layer reports to coordinators and to the share partition leader.

use alloc::vec::Vec;

use crate::protocol::{ErrorCode, RecordBatch};
use crate::types::{LeaderEpoch, Offset, TopicPartition};

/// An event on a partition of a watched topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplicaEvent {
    /// This broker leads the partition in a new epoch. Operations started in an earlier epoch are void.
    BecameLeader {
        partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        log_start_offset: Offset,
        log_end_offset: Offset,
        high_watermark: Offset,
    },
    /// This broker no longer leads the partition, or the disk failed.
    StoppedLeading { partition: TopicPartition },
    /// Everything below `high_watermark` is committed.
    Committed {
        partition: TopicPartition,
        high_watermark: Offset,
    },
    /// The result of [`Replicas::read_for_coordinator`](super::Replicas::read_for_coordinator).
    Read {
        partition: TopicPartition,
        /// The batches from the requested offset on. Empty if the disk failed.
        batches: Vec<RecordBatch>,
    },
    /// [`Replicas::read_for_coordinator`](super::Replicas::read_for_coordinator) found corrupt data.
    Unreadable { partition: TopicPartition },
}

impl ReplicaEvent {
    pub(crate) fn partition(&self) -> TopicPartition {
        match self {
            ReplicaEvent::BecameLeader { partition, .. }
            | ReplicaEvent::StoppedLeading { partition }
            | ReplicaEvent::Committed { partition, .. }
            | ReplicaEvent::Read { partition, .. }
            | ReplicaEvent::Unreadable { partition } => *partition,
        }
    }
}

/// Identifies a read or offset lookup made for the share partition leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ReadId(pub(super) u64);

/// A notification from the replica layer to the share partition leader.
pub(crate) enum ShareNotice {
    /// More records of the partition may be visible.
    Advanced(TopicPartition),
    /// This broker does not lead the partition.
    NotLed(TopicPartition),
    Read(ReadId, Result<Vec<RecordBatch>, ErrorCode>),
    Found(ReadId, Result<Offset, ErrorCode>),
}
