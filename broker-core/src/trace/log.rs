//! Events about logs, including the metadata log.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::disk::DiskError;
use crate::protocol::RecordBatch;
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TopicPartition};

/// Whether a replica acted as leader or as follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ReplicaRole {
    Leader,
    Follower,
}

/// Why a log was truncated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum TruncationCause {
    /// The leader reported a diverging epoch (KIP-595).
    DivergingEpoch,
    /// This log was outside the range of the leader's, which starts later or ends earlier. The log was emptied, or
    /// truncated to the leader's high watermark.
    OutOfRange,
    /// The quirk `truncate-to-high-watermark`.
    HighWatermark,
}

/// A log was rebuilt from its files when the node started.
#[derive(Clone, Debug, Hash)]
pub struct LogRecovered {
    pub partition: TopicPartition,
    pub log_start_offset: Offset,
    /// The offset after the last intact batch.
    pub log_end_offset: Offset,
    /// The number of bytes that were discarded after the last intact batch.
    pub cut_bytes: u64,
    /// The batches that were read, oldest first. The rest are known only from their segments' indexes.
    pub batches: Vec<RecordBatch>,
    /// The segment files as they were found.
    pub files: Vec<FoundSegment>,
}

/// A segment as a restart found it.
#[derive(Clone, Debug, Hash)]
pub struct FoundSegment {
    pub base_offset: Offset,
    /// The offset up to which the segment's index covers it; the base offset if there is no index.
    pub known_end: Offset,
    /// The number of bytes that the index covers.
    pub known_bytes: u64,
    /// The segment's content after the indexed part.
    pub bytes: Bytes,
}

/// A batch was appended.
#[derive(Clone, Debug, Hash)]
pub struct Appended {
    pub partition: TopicPartition,
    pub role: ReplicaRole,
    /// The batch, with offset and leader epoch as stored.
    pub batch: RecordBatch,
}

/// A log rolled a new segment.
#[derive(Clone, Debug, Hash)]
pub struct SegmentBegun {
    pub partition: TopicPartition,
    pub role: ReplicaRole,
    pub base_offset: Offset,
}

/// A log was truncated.
#[derive(Clone, Debug, Hash)]
pub struct Truncated {
    pub partition: TopicPartition,
    /// The new log end offset.
    pub to: Offset,
    /// The replica's current leader epoch.
    pub leader_epoch: LeaderEpoch,
    pub cause: TruncationCause,
}

/// Why a log's start offset advanced.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum StartCause {
    /// The records were older than `retention.ms`.
    Age,
    /// The log exceeded `retention.bytes`.
    Size,
    /// The records were deleted on request, as by DeleteRecords.
    Request,
    /// A follower adopted the leader's log start offset.
    Leader,
}

/// A log's start offset advanced, which deleted its oldest records.
#[derive(Clone, Debug, Hash)]
pub struct LogStartRaised {
    pub partition: TopicPartition,
    pub from: Offset,
    pub to: Offset,
    pub cause: StartCause,
}

/// The cleaner replaced a segment.
#[derive(Clone, Debug, Hash)]
pub struct SegmentCleaned {
    pub partition: TopicPartition,
    /// The segment's new batches, which cover the same offsets with fewer records.
    pub batches: Vec<RecordBatch>,
}

/// The cleaner finished compacting a log up to `end`.
#[derive(Clone, Debug, Hash)]
pub struct LogCleaned {
    pub partition: TopicPartition,
    pub end: Offset,
}

/// A log is now durable up to `end`.
#[derive(Clone, Debug, Hash)]
pub struct Flushed {
    pub partition: TopicPartition,
    pub end: Offset,
}

/// A disk operation failed, and the log went offline.
#[derive(Clone, Debug, Hash)]
pub struct LogWentOffline {
    pub partition: TopicPartition,
    pub error: DiskError,
}

/// A log's in-memory state, all of which must be derivable from its batches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LogState {
    /// Each leader epoch with its start offset, oldest first.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The idempotent producers, sorted by id.
    pub producers: Vec<ProducerState>,
}

/// A log's state for one idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerState {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of the producer's last record; `NONE` if the log has only a marker in this epoch.
    pub last_sequence: Sequence,
    /// How many of the producer's latest batches would be recognised as duplicates.
    pub batches: u32,
    /// The first offset of the producer's open transaction, if any.
    pub transaction_start: Option<Offset>,
}

hash_fields!(ProducerState {
    producer_id,
    producer_epoch,
    last_sequence,
    batches
});

/// A log rebuilt its leader epochs and producer state after a truncation.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct LogStateRebuilt {
    pub partition: TopicPartition,
    pub log: LogState,
}
