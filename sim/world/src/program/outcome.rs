//! The results of a program's calls: where a record was written, or why it was not.

use broker_core::client::producer::{SendFailed, SendRefused};
use broker_core::protocol::ErrorCode;
use broker_core::types::Offset;

use super::partition::TopicPartition;

/// The partition and offset of an acknowledged record.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct RecordMetadata {
    /// The partition that the record was sent to.
    pub partition: TopicPartition,
    /// The record's offset, if the acknowledgement has one. With `acks=0` it does not.
    pub offset: Option<Offset>,
}

/// The error of a failed send. After some errors, the record may still have been written.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum SendError {
    /// The producer rejected the record before queueing it.
    #[error("the record was not taken: {0}")]
    Refused(#[from] SendRefused),
    /// The producer queued the record, but gave up on delivering it.
    #[error("the send failed with {:?}", .0.error)]
    Failed(SendFailed),
}

/// The error of a failed commit, as Kafka's error code. After a retriable error, the offset may still have been stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
#[error("the commit failed with {0:?}")]
pub struct CommitError(pub ErrorCode);

/// Acknowledgements of a share consumer that failed, so that their records may be delivered again.
#[derive(Clone, PartialEq, Eq, Debug, Hash, thiserror::Error)]
#[error("acknowledgements for {partition} failed with {}", sim_events::describe::error_name(*error))]
#[non_exhaustive]
pub struct AcknowledgeError {
    /// The partition of the records.
    pub partition: TopicPartition,
    /// The offsets of the records.
    pub offsets: Vec<Offset>,
    /// Kafka's error code. INVALID_RECORD_STATE means that the record's lock had expired.
    pub error: ErrorCode,
}

/// The error of a failed poll, matching Kafka's exceptions. Except after [`PollError::Group`], the consumer remains
/// usable: a partition without a valid position stalls until a seek, and the next poll reads the other partitions.
#[derive(Clone, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum PollError {
    /// No position, and `auto.offset.reset=none` (NoOffsetForPartitionException).
    #[error("{partition} has no committed offset and auto.offset.reset=none: seek to a position")]
    NoOffset {
        /// The partition without a position.
        partition: TopicPartition,
    },
    /// The position is out of range, and `auto.offset.reset=none` (OffsetOutOfRangeException).
    #[error("position {position} of {partition} is out of range and auto.offset.reset=none: seek to a position")]
    OffsetOutOfRange {
        /// The partition whose position is out of range.
        partition: TopicPartition,
        /// The offset that the consumer tried to fetch.
        position: Offset,
    },
    /// A broker returned an error that the consumer does not hide, such as CORRUPT_MESSAGE. The next poll tries again.
    #[error("a broker returned {}", sim_events::describe::error_name(*.0))]
    Broker(ErrorCode),
    /// The log was truncated below the position, and `auto.offset.reset=none` (LogTruncationException).
    #[error("{partition} was truncated below position {position} and auto.offset.reset=none: seek to a position")]
    LogTruncated {
        /// The partition whose log was truncated.
        partition: TopicPartition,
        /// The consumer's position when it detected the truncation.
        position: Offset,
        /// The first offset at which the log differs from what the consumer read, if known.
        diverging: Option<Offset>,
    },
    /// The group rejected the consumer with a fatal error, such as FENCED_INSTANCE_ID or GROUP_MAX_SIZE_REACHED. Every
    /// later poll fails in the same way.
    #[error("the consumer cannot join its group: {}", sim_events::describe::error_name(*.0))]
    Group(ErrorCode),
}
