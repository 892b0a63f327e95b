//! Facts about transactions, stated by their coordinators, by group coordinators and by partition leaders.
//!
//! Transactional batches and markers need no facts of their own: they are [`Appended`](super::Appended).

use alloc::vec::Vec;

use super::OffsetCommitted;
use crate::types::{
    GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, TopicPartition, TransactionalId,
};

/// The states of a transactional id that are written to `__transaction_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum TransactionPhase {
    /// The producer has an epoch, and has not started a transaction in it.
    Empty,
    /// The transaction has partitions, and no decision.
    Ongoing,
    /// It is decided to commit. Markers follow once this is replicated.
    PrepareCommit,
    /// It is decided to abort. Markers follow once this is replicated.
    PrepareAbort,
    /// Every partition has replicated its COMMIT marker.
    CompleteCommit,
    /// Every partition has replicated its ABORT marker.
    CompleteAbort,
}

/// Why a coordinator changed the state of a transactional id.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum TransactionCause {
    /// InitProducerId: a new epoch, or the abort of the transaction that the previous producer left open.
    InitProducerId,
    /// AddPartitionsToTxn, from the producer or from a broker, or AddOffsetsToTxn.
    AddPartitions,
    /// An EndTxn request with this epoch.
    EndTxn(ProducerEpoch),
    /// The transaction was open for longer than its timeout.
    Timeout,
    /// All markers were acknowledged.
    MarkersWritten,
}

/// What `__transaction_state` stores for a transactional id.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct TransactionEntry {
    /// The id.
    pub transactional_id: TransactionalId,
    /// Its producer id.
    pub producer_id: ProducerId,
    /// Its epoch. In a prepare state, that of the markers.
    pub producer_epoch: ProducerEpoch,
    /// Its state.
    pub phase: TransactionPhase,
    /// The partitions of its transaction, in any order.
    pub partitions: Vec<TopicPartition>,
    /// Its partitions of `__consumer_offsets`, if the coordinator does not know that topic yet.
    pub offsets_partitions: Vec<PartitionIndex>,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: u64,
}

/// A coordinator appended a new state of a transactional id to its log. Stated right after that
/// [`Appended`](super::Appended); the state counts once the high watermark passes it.
#[derive(Clone, Debug, Hash)]
pub struct TransactionChanged {
    /// The new state.
    pub entry: TransactionEntry,
    /// Why.
    pub cause: TransactionCause,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
    /// Where the record is in `__transaction_state`.
    pub at: (TopicPartition, Offset),
}

/// A coordinator appended the tombstone of a transactional id that was unused for `transactional.id.expiration.ms`.
#[derive(Clone, Debug, Hash)]
pub struct TransactionalIdExpired {
    /// The id.
    pub transactional_id: TransactionalId,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
    /// Where the tombstone is in `__transaction_state`.
    pub at: (TopicPartition, Offset),
}

/// A transaction coordinator has read a partition of `__transaction_state`, and serves its ids from now on.
#[derive(Clone, Debug, Hash)]
pub struct TransactionsLoaded {
    /// The partition.
    pub partition: TopicPartition,
    /// The epoch in which it leads.
    pub coordinator_epoch: LeaderEpoch,
    /// The end of what it has read.
    pub end: Offset,
    /// Every id that it found, before it resumes any transaction.
    pub entries: Vec<TransactionEntry>,
}

/// A group coordinator appended an offset of a TxnOffsetCommit request. It is pending until its producer's next marker.
#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetCommitted {
    /// As for an OffsetCommit request.
    pub commit: OffsetCommitted,
    /// The producer.
    pub producer_id: ProducerId,
    /// Its epoch.
    pub producer_epoch: ProducerEpoch,
}

/// A group coordinator appended a COMMIT marker, and a pending offset became the group's committed offset. Stated right
/// after that [`Appended`](super::Appended), and neither for an offset that a later commit has replaced nor while loading.
#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetApplied {
    /// The group.
    pub group: GroupId,
    /// The partition.
    pub partition: TopicPartition,
    /// The offset.
    pub offset: Offset,
    /// The producer.
    pub producer_id: ProducerId,
    /// Where the marker is in the offsets topic.
    pub at: (TopicPartition, Offset),
}

/// A leader's last stable offset fell behind its high watermark, moved while it is behind, or reached it again. Stated after
/// the fact that caused it, and after [`BecameLeader`](super::BecameLeader) if it is behind then. While the two are equal,
/// [`HighWatermarkChanged`](super::HighWatermarkChanged) stands for both.
#[derive(Clone, Debug, Hash)]
pub struct LastStableOffsetChanged {
    /// The partition.
    pub partition: TopicPartition,
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// The high watermark.
    pub high_watermark: Offset,
}

/// What a response to a `read_committed` fetch says besides its records.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct StableRead {
    /// The last stable offset.
    pub last_stable_offset: Offset,
    /// The aborted transactions, each with its first offset.
    pub aborted: Vec<(ProducerId, Offset)>,
}
