//! A consumer's output to the application: records, notices and rebalance notifications.

use alloc::vec::Vec;

use crate::protocol::{Decoded, ErrorCode, Record};
use crate::types::{
    GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, Offset, TimestampType, TopicPartition,
};

/// The records of one batch, as delivered to the application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerRecords {
    pub partition: TopicPartition,
    /// The epoch of the leader that appended the batch.
    pub leader_epoch: LeaderEpoch,
    pub timestamp_type: TimestampType,
    /// Never empty.
    pub records: Decoded,
}

impl ConsumerRecords {
    pub fn into_records(self) -> impl Iterator<Item = ConsumerRecord> {
        let ConsumerRecords {
            partition,
            leader_epoch,
            timestamp_type,
            records,
        } = self;
        records.into_records().map(move |record| ConsumerRecord {
            partition,
            leader_epoch,
            timestamp_type,
            record,
        })
    }
}

/// A record as the application gets it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerRecord {
    pub partition: TopicPartition,
    /// The epoch of the leader that appended the record.
    pub leader_epoch: LeaderEpoch,
    pub timestamp_type: TimestampType,
    pub record: Record,
}

/// The group member on whose behalf a transactional producer commits offsets. The coordinator rejects the offsets of a
/// member that it has replaced (KIP-447).
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct ConsumerGroupMetadata {
    pub group: GroupId,
    /// The member id; `None` if the consumer has never been a member.
    pub member: Option<MemberId>,
    /// The generation or member epoch; [`GroupEpoch::NONE`] without a member id.
    pub generation: GroupEpoch,
    /// The member's `group.instance.id`.
    pub instance: Option<GroupInstanceId>,
}

impl ConsumerGroupMetadata {
    /// Metadata that names no member, so that the group fences nobody.
    pub fn of_group(group: GroupId) -> ConsumerGroupMetadata {
        ConsumerGroupMetadata {
            group,
            member: None,
            generation: GroupEpoch::NONE,
            instance: None,
        }
    }
}

/// Identifies a commit within one consumer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct CommitId(pub u64);

/// A notification for the rebalance listener (Kafka `ConsumerRebalanceListener`). The rebalance does not proceed until
/// the application calls [`Consumer::rebalance_done`](super::Consumer::rebalance_done).
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Rebalance {
    /// Partitions that are being revoked gracefully. Their positions can still be committed.
    Revoked(Vec<TopicPartition>),
    /// Partitions that are already lost, and may have another owner.
    Lost(Vec<TopicPartition>),
    /// Newly assigned partitions. Every rebalance ends with this notification, even if the list is empty.
    Assigned(Vec<TopicPartition>),
}

/// An event or error that the consumer reports to the application.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ConsumerNotice {
    /// An explicit or automatic commit was sent.
    CommitSent {
        id: CommitId,
        offsets: Vec<(TopicPartition, Offset)>,
    },
    /// A commit succeeded or failed.
    CommitCompleted {
        id: CommitId,
        offsets: Vec<(TopicPartition, Offset)>,
        /// `ErrorCode::None` on success.
        error: ErrorCode,
    },
    /// The consumer cannot stay in its group, and will not come back by itself (FENCED_INSTANCE_ID,
    /// GROUP_MAX_SIZE_REACHED, UNSUPPORTED_ASSIGNOR, INCONSISTENT_GROUP_PROTOCOL, …).
    GroupFailed(ErrorCode),
    /// No position and `auto.offset.reset=none`: the partition is stalled until a seek.
    NoOffset(TopicPartition),
    /// The position is out of range and `auto.offset.reset=none`: the partition is stalled until a seek.
    OffsetOutOfRange {
        partition: TopicPartition,
        position: Offset,
    },
    /// A broker returned an error that Kafka's `poll` throws, such as CORRUPT_MESSAGE. The consumer tries again.
    Error(ErrorCode),
    /// The log was truncated below the position and `auto.offset.reset=none`: the partition is stalled until a seek.
    LogTruncated {
        partition: TopicPartition,
        position: Offset,
        /// The offset at which the leader's log diverges from what was read, if known.
        diverging: Option<Offset>,
    },
}
