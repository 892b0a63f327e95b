//! The results of a program's calls: where a record was written, or why it was not.

use broker_core::client::producer::{SendFailed, SendRefused};
use broker_core::protocol::ErrorCode;
use broker_core::types::Offset;

use super::partition::TopicPartition;

/// Where a record went.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct RecordMetadata {
    /// Its partition.
    pub partition: TopicPartition,
    /// Its offset, if the ack has one.
    pub offset: Option<Offset>,
}

/// Why a record was not sent, or not for certain.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum SendError {
    /// The producer did not take it.
    #[error("the record was not taken: {0}")]
    Refused(#[from] SendRefused),
    /// The producer took it, and gave it up.
    #[error("the send failed with {:?}", .0.error)]
    Failed(SendFailed),
}

/// Why a commit failed, by Kafka's error. The position may have been stored if the error can be tried again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
#[error("the commit failed with {0:?}")]
pub struct CommitError(pub ErrorCode);

/// Acknowledgements of a share consumer that failed, so that their records may be delivered again.
#[derive(Clone, PartialEq, Eq, Debug, Hash, thiserror::Error)]
#[error("acknowledgements for {partition} failed with {}", crate::words::error_name(*error))]
#[non_exhaustive]
pub struct AcknowledgeError {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets of the records.
    pub offsets: Vec<Offset>,
    /// Kafka's error: INVALID_RECORD_STATE says that a lock had expired.
    pub error: ErrorCode,
}

/// Why a poll ended without records, by Kafka's exceptions. Unless its group has failed the consumer goes on: the
/// partition is stalled until a seek, and the next poll reads the others.
#[derive(Clone, PartialEq, Eq, Debug, Hash, thiserror::Error)]
pub enum PollError {
    /// No position, and `auto.offset.reset=none` (NoOffsetForPartitionException).
    #[error("{partition} has no committed offset and auto.offset.reset=none: seek to a position")]
    NoOffset {
        /// The partition.
        partition: TopicPartition,
    },
    /// The position is out of range, and `auto.offset.reset=none` (OffsetOutOfRangeException).
    #[error("position {position} of {partition} is out of range and auto.offset.reset=none: seek to a position")]
    OffsetOutOfRange {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        position: Offset,
    },
    /// A broker returned an error that the consumer does not hide, such as CORRUPT_MESSAGE. The next poll tries again.
    #[error("a broker returned {}", crate::words::error_name(*.0))]
    Broker(ErrorCode),
    /// The log was cut below the position, and `auto.offset.reset=none` (LogTruncationException).
    #[error("{partition} was truncated below position {position} and auto.offset.reset=none: seek to a position")]
    LogTruncated {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        position: Offset,
        /// Where the logs part, if known.
        diverging: Option<Offset>,
    },
    /// It cannot stay in its group, and will not come back by itself: FENCED_INSTANCE_ID, GROUP_MAX_SIZE_REACHED and
    /// the like. Every further poll ends so.
    #[error("the consumer cannot join its group: {}", crate::words::error_name(*.0))]
    Group(ErrorCode),
}
