//! A share consumer's output to the application: records, notices and errors.

use alloc::vec::Vec;

use crate::client::consumer::ConsumerRecord;
use crate::protocol::{AcknowledgeType, ErrorCode};
use crate::types::{Offset, TopicPartition};

/// A record that the consumer has acquired.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ShareRecord {
    pub record: ConsumerRecord,
    /// The number of times that the leader has delivered the record, counting from 1.
    pub delivery_count: u16,
    /// Whether an earlier poll has returned this delivery, and its lock was renewed since.
    pub is_renewed: bool,
}

/// An event that the consumer reports to the application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ShareNotice {
    /// These acknowledgements are final, and are waiting to be sent.
    Acknowledged(TopicPartition, Vec<(Offset, AcknowledgeType)>),
    /// These acknowledgements have succeeded or failed (Kafka's `AcknowledgementCommitCallback`).
    Completed(TopicPartition, Vec<(Offset, AcknowledgeType)>, ErrorCode),
    /// The group has permanently rejected the member.
    GroupFailed(ErrorCode),
}

/// Why a call of a share consumer failed. Java throws `IllegalStateException` for all but the last two.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, thiserror::Error)]
#[non_exhaustive]
pub enum ShareError {
    /// A poll came before a subscription.
    #[error("the consumer has no subscription: call subscribe before poll")]
    NotSubscribed,
    /// In explicit mode, a poll came before all records of the last one were acknowledged.
    #[error("some records of the last poll are not acknowledged: accept, release, reject or renew each of them")]
    Unacknowledged,
    /// A record was acknowledged in implicit mode.
    #[error("acknowledgement is implicit: set share.acknowledgement.mode to explicit")]
    Implicit,
    /// The record is not from the last poll, or its acknowledgement has been committed.
    #[error("the record is not from the last poll, or its acknowledgement has been committed")]
    NotHeld,
    /// A broker returned an error that the consumer does not handle itself. The next poll tries again.
    #[error("a broker returned {0:?}")]
    Broker(ErrorCode),
    /// The group has permanently rejected the member, so every further poll fails too.
    #[error("the consumer cannot join its share group: {0:?}")]
    Group(ErrorCode),
}
