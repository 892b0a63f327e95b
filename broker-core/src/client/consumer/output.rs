//! What the application gets from a consumer: records, notices, and rebalances.

use alloc::vec::Vec;

use crate::protocol::{Decoded, ErrorCode, Record};
use crate::types::{
    GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, Offset, TimestampType, TopicPartition,
};

/// Records of one batch as the application gets them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConsumerRecords {
    /// Where from.
    pub partition: TopicPartition,
    /// The epoch of the leader that appended them.
    pub leader_epoch: LeaderEpoch,
    /// Who stamped them.
    pub timestamp_type: TimestampType,
    /// The records; never none.
    pub records: Decoded,
}

impl ConsumerRecords {
    /// Each of them by itself.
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
    /// Where from.
    pub partition: TopicPartition,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// Who stamped it.
    pub timestamp_type: TimestampType,
    /// Offset, timestamp, key, value, headers.
    pub record: Record,
}

/// The group member in whose name a transactional producer commits offsets. The coordinator refuses those of a member that it
/// has replaced (KIP-447).
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct ConsumerGroupMetadata {
    /// The group.
    pub group: GroupId,
    /// The member id; `None` if the consumer has never been a member.
    pub member: Option<MemberId>,
    /// Its generation or member epoch; [`GroupEpoch::NONE`] without a member id.
    pub generation: GroupEpoch,
    /// Its `group.instance.id`.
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

/// Names one commit among all that a consumer was asked for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct CommitId(pub u64);

/// What a rebalance listener is notified of (Kafka `ConsumerRebalanceListener`). Until the application says
/// [`Consumer::rebalance_done`](super::Consumer::rebalance_done) the consumer does not go on with the rebalance.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum Rebalance {
    /// These are being revoked gracefully; their positions can still be committed.
    Revoked(Vec<TopicPartition>),
    /// These are gone already: somebody else may own them.
    Lost(Vec<TopicPartition>),
    /// These have come. Every rebalance ends with this, also if there are none.
    Assigned(Vec<TopicPartition>),
}

/// Something that the application may want to know.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ConsumerNotice {
    /// A commit was sent: asked for by the application, or by the consumer itself (`enable.auto.commit`).
    CommitSent {
        /// Which.
        id: CommitId,
        /// The positions.
        offsets: Vec<(TopicPartition, Offset)>,
    },
    /// A commit ended.
    CommitCompleted {
        /// Which.
        id: CommitId,
        /// The positions.
        offsets: Vec<(TopicPartition, Offset)>,
        /// Success, or why not.
        error: ErrorCode,
    },
    /// The consumer cannot stay in its group, and will not come back by itself (FENCED_INSTANCE_ID,
    /// GROUP_MAX_SIZE_REACHED, UNSUPPORTED_ASSIGNOR, INCONSISTENT_GROUP_PROTOCOL, …).
    GroupFailed(ErrorCode),
    /// No position and `auto.offset.reset=none`: the partition is stalled until a seek.
    NoOffset(TopicPartition),
    /// The position is out of range and `auto.offset.reset=none`: the partition is stalled until a seek.
    OffsetOutOfRange {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        position: Offset,
    },
    /// A broker returned an error that Kafka's `poll` throws, such as CORRUPT_MESSAGE. The consumer tries again.
    Error(ErrorCode),
    /// The log was cut below the position and `auto.offset.reset=none`: it is stalled until a seek.
    LogTruncated {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        position: Offset,
        /// Where the logs part, if known.
        diverging: Option<Offset>,
    },
}
