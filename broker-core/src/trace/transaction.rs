//! Transaction events, emitted by transaction coordinators, group coordinators and partition leaders.
//!
//! Transactional batches and markers have no events of their own: they appear as [`Appended`](super::Appended).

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
    /// The transaction has partitions, and is not being committed or aborted yet.
    Ongoing,
    /// The coordinator has decided to commit. It sends the markers once this state is replicated.
    PrepareCommit,
    /// The coordinator has decided to abort. It sends the markers once this state is replicated.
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

/// The state of a transactional id as stored in `__transaction_state`.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct TransactionEntry {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    /// In a prepare state, this is the epoch of the markers.
    pub producer_epoch: ProducerEpoch,
    pub phase: TransactionPhase,
    /// The transaction's partitions, in any order.
    pub partitions: Vec<TopicPartition>,
    /// The transaction's `__consumer_offsets` partitions, listed here if the coordinator does not know that topic yet.
    pub offsets_partitions: Vec<PartitionIndex>,
    /// The producer's `transaction.timeout.ms`.
    pub timeout_ms: u64,
}

/// A coordinator appended a new state of a transactional id to its log. Emitted right after the record's
/// [`Appended`](super::Appended). The state takes effect once the high watermark passes the record.
#[derive(Clone, Debug, Hash)]
pub struct TransactionChanged {
    /// The new state.
    pub entry: TransactionEntry,
    pub cause: TransactionCause,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
    /// The partition and offset of the record in `__transaction_state`.
    pub at: (TopicPartition, Offset),
}

/// A coordinator appended the tombstone of a transactional id that was unused for `transactional.id.expiration.ms`.
#[derive(Clone, Debug, Hash)]
pub struct TransactionalIdExpired {
    pub transactional_id: TransactionalId,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
    /// The partition and offset of the tombstone in `__transaction_state`.
    pub at: (TopicPartition, Offset),
}

/// A transaction coordinator finished loading a partition of `__transaction_state`, and now serves its ids.
#[derive(Clone, Debug, Hash)]
pub struct TransactionsLoaded {
    pub partition: TopicPartition,
    /// The partition's leader epoch.
    pub coordinator_epoch: LeaderEpoch,
    /// The offset up to which the log was loaded.
    pub end: Offset,
    /// The state of every loaded id, before any transaction is resumed.
    pub entries: Vec<TransactionEntry>,
}

/// A group coordinator appended an offset from a TxnOffsetCommit request. The offset is pending until the producer's
/// next marker.
#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetCommitted {
    /// The details that a plain OffsetCommit has too.
    pub commit: OffsetCommitted,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
}

/// A group coordinator appended a COMMIT marker, and a pending offset became the group's committed offset. Emitted
/// right after the marker's [`Appended`](super::Appended). Not emitted while the coordinator is loading, or if a later
/// commit has replaced the offset.
#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetApplied {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub offset: Offset,
    pub producer_id: ProducerId,
    /// The partition and offset of the marker in the offsets topic.
    pub at: (TopicPartition, Offset),
}

/// A leader's last stable offset fell behind its high watermark, moved while behind, or caught up. Emitted after the
/// event that caused it, and after [`BecameLeader`](super::BecameLeader) if it is behind at that point. While the two
/// offsets are equal, [`HighWatermarkChanged`](super::HighWatermarkChanged) covers both.
#[derive(Clone, Debug, Hash)]
pub struct LastStableOffsetChanged {
    pub partition: TopicPartition,
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
}

/// The transaction data in the response to a `read_committed` fetch.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct StableRead {
    pub last_stable_offset: Offset,
    /// The aborted transactions, each with its first offset.
    pub aborted: Vec<(ProducerId, Offset)>,
}
