//! Events emitted by producers and consumers.

use alloc::vec::Vec;

use crate::protocol::ErrorCode;
use crate::types::{
    GroupEpoch, GroupId, LeaderEpoch, MemberId, NodeId, Offset, ProducerEpoch, ProducerId, Sequence, TopicPartition,
};

/// Why a consumer's position moved.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ResetCause {
    /// The consumer had no position.
    NoPosition,
    /// The position was outside the leader's log.
    OutOfRange,
    /// The log was truncated below the position (KIP-320).
    Truncated,
    /// The application called `seek`.
    Seek,
    /// The consumer loaded the group's committed offset.
    Committed,
    /// The topic was deleted and recreated, and the consumer keeps its position from the old topic.
    Recreated,
}

/// A consumer was assigned partitions, in addition to those it already had.
#[derive(Clone, Debug, Hash)]
pub struct PartitionsAssigned {
    pub group: GroupId,
    pub member: MemberId,
    /// The generation or member epoch.
    pub epoch: GroupEpoch,
    /// Only the newly assigned partitions.
    pub partitions: Vec<TopicPartition>,
}

/// A consumer gave up partitions gracefully.
#[derive(Clone, Debug, Hash)]
pub struct PartitionsRevoked {
    pub group: GroupId,
    pub member: MemberId,
    /// The generation or member epoch.
    pub epoch: GroupEpoch,
    pub partitions: Vec<TopicPartition>,
}

/// A consumer learned that it has lost partitions, because it was fenced or left the group by not polling.
#[derive(Clone, Debug, Hash)]
pub struct PartitionsLost {
    pub group: GroupId,
    pub member: MemberId,
    pub partitions: Vec<TopicPartition>,
}

/// A consumer's position moved without a record being read.
#[derive(Clone, Debug, Hash)]
pub struct PositionReset {
    pub partition: TopicPartition,
    /// The previous position, if any.
    pub from: Option<Offset>,
    pub to: Offset,
    pub cause: ResetCause,
    /// For a committed offset: the leader epoch of the preceding record, if that was committed too.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// A producer got an id.
#[derive(Clone, Debug, Hash)]
pub struct ProducerIdAssigned {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
}

/// A producer put a batch into a request.
#[derive(Clone, Debug, Hash)]
pub struct BatchSent {
    pub partition: TopicPartition,
    /// The destination broker.
    pub to: NodeId,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    /// The batch's first sequence number, or `NONE`.
    pub base_sequence: Sequence,
    /// The number of records.
    pub records: u32,
}

/// A producer's batch was acknowledged, or failed permanently.
#[derive(Clone, Debug, Hash)]
pub struct BatchCompleted {
    pub partition: TopicPartition,
    pub error: ErrorCode,
    /// The offset of the batch's first record, if known.
    pub base_offset: Option<Offset>,
    /// The total number of attempts.
    pub attempts: u32,
}
