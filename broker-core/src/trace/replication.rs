//! Replication events, emitted by partition leaders and followers.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{LogState, ReplicaRole, StableRead};
use crate::protocol::{Acks, ErrorCode, IsolationLevel, OffsetSpec};
use crate::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, RackId, Timestamp, TopicPartition};

/// The replica became the partition's leader.
#[derive(Clone, Debug, Hash)]
pub struct BecameLeader {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// The log end offset at that moment, where the new epoch starts.
    pub epoch_start_offset: Offset,
    pub high_watermark: Offset,
    /// The committed ISR.
    pub isr: Vec<NodeId>,
    /// The log's epochs and producers at that moment.
    pub log: Box<LogState>,
}

/// The replica became a follower, or waits for a leader if there is none.
#[derive(Clone, Debug, Hash)]
pub struct BecameFollower {
    pub partition: TopicPartition,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    pub log_end_offset: Offset,
    pub high_watermark: Offset,
    /// The log's epochs and producers at that moment.
    pub log: Box<LogState>,
}

/// The replica's high watermark changed.
#[derive(Clone, Debug, Hash)]
pub struct HighWatermarkChanged {
    pub partition: TopicPartition,
    pub role: ReplicaRole,
    pub leader_epoch: LeaderEpoch,
    pub from: Offset,
    pub to: Offset,
}

/// A leader learnt a follower's log end from its fetch.
#[derive(Clone, Debug, Hash)]
pub struct FollowerFetched {
    pub partition: TopicPartition,
    pub follower: NodeId,
    /// The broker epoch in the follower's fetch.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The leader's current epoch.
    pub leader_epoch: LeaderEpoch,
    /// The leader epoch in the follower's fetch.
    pub fetched_in: Option<LeaderEpoch>,
    /// The follower has all records below this offset.
    pub fetch_offset: Offset,
}

/// A leader proposed a new ISR to the controller. Until the response arrives, its maximal ISR is the union of the old
/// and the new ISR.
#[derive(Clone, Debug, Hash)]
pub struct IsrProposed {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch on which the proposal is based.
    pub partition_epoch: PartitionEpoch,
    /// The proposed ISR.
    pub isr: Vec<NodeId>,
    /// The union of the committed and the proposed ISR.
    pub maximal_isr: Vec<NodeId>,
}

/// A leader adopted an ISR that the controller committed. No proposal is pending any more.
#[derive(Clone, Debug, Hash)]
pub struct IsrChanged {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<NodeId>,
}

/// A leader dropped a rejected proposal, and reverted to the committed ISR.
#[derive(Clone, Debug, Hash)]
pub struct IsrProposalRejected {
    pub partition: TopicPartition,
    /// The error that the controller returned.
    pub error: ErrorCode,
}

/// A leader responded to a Produce request for one partition.
#[derive(Clone, Debug, Hash)]
pub struct ProduceAnswered {
    pub partition: TopicPartition,
    pub acks: Acks,
    pub error: ErrorCode,
    /// The batch's first and last offset, if it is in the log.
    pub offsets: Option<(Offset, Offset)>,
    pub leader_epoch: LeaderEpoch,
    /// The leader's high watermark at the time of the response.
    pub high_watermark: Offset,
    /// The size of the committed ISR at the time of the append.
    pub isr_at_append: u32,
    pub min_insync_replicas: u32,
}

/// A leader responded to ListOffsets with an offset.
#[derive(Clone, Debug)]
pub struct OffsetListed {
    pub partition: TopicPartition,
    pub spec: OffsetSpec,
    /// The offset that was returned.
    pub offset: Offset,
    /// The timestamp of the record at `offset`, for a lookup by timestamp.
    pub timestamp: Timestamp,
    pub leader_epoch: LeaderEpoch,
    /// The request's isolation level.
    pub isolation: IsolationLevel,
}

hash_fields!(OffsetListed {
    partition,
    spec,
    offset,
    timestamp,
    leader_epoch
});

/// A leader confirmed a DeleteRecords request for a partition (KIP-107).
#[derive(Clone, Debug, Hash)]
pub struct RecordsDeleted {
    pub partition: TopicPartition,
    /// No live replica has records below this offset.
    pub low_watermark: Offset,
}

/// A replica redirected a consumer to another replica (KIP-392).
#[derive(Clone, Debug, Hash)]
pub struct FetchRedirected {
    pub partition: TopicPartition,
    /// The consumer.
    pub reader: NodeId,
    /// The rack in the consumer's request.
    pub rack: RackId,
    pub fetch_offset: Offset,
    /// The preferred read replica.
    pub to: NodeId,
}

/// A replica returned the records in `from..to` to a consumer.
#[derive(Clone, Debug)]
pub struct FetchServed {
    pub partition: TopicPartition,
    /// The consumer.
    pub reader: NodeId,
    /// The fetch offset.
    pub from: Offset,
    /// The offset after the last record returned.
    pub to: Offset,
    /// The replica's high watermark.
    pub high_watermark: Offset,
    pub leader_epoch: LeaderEpoch,
    /// The transaction data in the response, for a `read_committed` fetch.
    pub stable: Option<Box<StableRead>>,
}

hash_fields!(FetchServed {
    partition,
    reader,
    from,
    to,
    high_watermark,
    leader_epoch
});

/// A broker stopped a replica that is no longer assigned to it, and deleted its log.
#[derive(Clone, Debug, Hash)]
pub struct ReplicaRemoved {
    pub partition: TopicPartition,
}
