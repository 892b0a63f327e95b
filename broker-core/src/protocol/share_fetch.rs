//! The requests of share consumers to partition leaders: acquiring records, and acknowledging them (KIP-932).

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::access::{Access, Authorized};
use super::declaration::{Api, Route};
use super::{ErrorCode, RecordBatch};
use crate::config::AcquireMode;
use crate::types::acl::Operation;
use crate::types::{GroupId, LeaderIdAndEpoch, MemberId, Offset, TopicPartition};

/// Counts the ShareFetch and ShareAcknowledge requests of one member to one broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct ShareSessionEpoch(pub i32);

impl ShareSessionEpoch {
    /// Opens a session. Only valid on a ShareFetch without acknowledgements.
    pub const INITIAL: ShareSessionEpoch = ShareSessionEpoch(0);
    /// Closes the session, and releases the records that its member still holds.
    pub const FINAL: ShareSessionEpoch = ShareSessionEpoch(-1);

    /// The epoch of the session's next request.
    pub fn next(self) -> ShareSessionEpoch {
        match self.0 {
            ..0 => ShareSessionEpoch::FINAL,
            i32::MAX => ShareSessionEpoch(1),
            epoch => ShareSessionEpoch(epoch + 1),
        }
    }
}

/// How a member acknowledges a record that it holds. The discriminants are Kafka's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum AcknowledgeType {
    /// The offset has no record for the application: it is a transaction marker, or was compacted away.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record should be delivered again.
    Release = 2,
    /// The record cannot be processed, and should not be delivered again.
    Reject = 3,
    /// The record is still being processed, and its lock should be renewed (KIP-1222).
    Renew = 4,
}

impl AcknowledgeType {
    /// Every type, in the order of Kafka's numbers.
    pub const ALL: [AcknowledgeType; 5] = [Self::Gap, Self::Accept, Self::Release, Self::Reject, Self::Renew];
}

/// The acknowledgements of consecutive offsets.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct AcknowledgementBatch {
    pub first_offset: Offset,
    /// The last offset, inclusive.
    pub last_offset: Offset,
    /// One type for all offsets, or one for each. Any other number of types is INVALID_REQUEST.
    pub types: Vec<AcknowledgeType>,
}

/// Consecutive offsets that a member has acquired. Some of them may have no record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct AcquiredRecords {
    pub first_offset: Offset,
    /// The last offset, inclusive.
    pub last_offset: Offset,
    /// How many times the records have been acquired, including this time.
    pub delivery_count: u16,
}

/// Acknowledge records, and acquire more from the partitions of the share session.
#[derive(Clone, Debug, Hash)]
pub struct ShareFetchRequest {
    pub group: GroupId,
    /// The member id, of 1 to 36 characters.
    pub member: MemberId,
    /// The number of this request in the session.
    pub session_epoch: ShareSessionEpoch,
    /// How long to wait for `min_bytes`, in ms.
    pub max_wait_ms: u32,
    /// Respond once this many bytes can be read.
    pub min_bytes: u32,
    /// Read at most this many bytes, but at least one batch. With 0, nothing is acquired.
    pub max_bytes: u32,
    /// Acquire at most this many records, as strictly as `acquire_mode` says. With 0, nothing is acquired.
    pub max_records: u32,
    /// The preferred number of records in each [`AcquiredRecords`].
    pub batch_size: u32,
    /// Whether `max_records` may be exceeded to reach the end of a batch (KIP-1206).
    pub acquire_mode: AcquireMode,
    /// Whether the request may renew locks. If so, `max_wait_ms`, `min_bytes`, `max_bytes` and `max_records` must be 0.
    pub is_renew_ack: bool,
    /// The partitions that join the session or have acknowledgements. Each partition's batches are in ascending order.
    pub partitions: Vec<(TopicPartition, Vec<AcknowledgementBatch>)>,
    /// The partitions that leave the session. Their acquired records stay locked.
    pub forgotten: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct ShareFetchResponse {
    /// How long the client should pause because it exceeded its quota. A throttled response has no records.
    pub throttle_time_ms: u32,
    /// An error for the session or the request as a whole.
    pub error: ErrorCode,
    /// How long the acquired records are locked, in ms.
    pub acquisition_lock_timeout_ms: u32,
    /// The partitions with records, errors or acknowledgements, and those that were read for the first time.
    pub partitions: Vec<ShareFetchPartitionResponse>,
}

/// The result of a [`ShareFetchRequest`] for one partition.
#[derive(Clone, Debug, Hash)]
pub struct ShareFetchPartitionResponse {
    pub partition: TopicPartition,
    /// The result of the fetch.
    pub error: ErrorCode,
    /// The result of the acknowledgements.
    pub acknowledge_error: ErrorCode,
    /// The leader, if `error` is NOT_LEADER_OR_FOLLOWER.
    pub current_leader: Option<LeaderIdAndEpoch>,
    /// Whole batches in offset order. The member must skip their records outside `acquired`.
    pub records: Vec<RecordBatch>,
    /// The offsets that the member now holds, ascending.
    pub acquired: Vec<AcquiredRecords>,
}

impl ShareFetchPartitionResponse {
    /// A result without records.
    pub fn error(partition: TopicPartition, error: ErrorCode) -> ShareFetchPartitionResponse {
        ShareFetchPartitionResponse {
            partition,
            error,
            acknowledge_error: ErrorCode::None,
            current_leader: None,
            records: Vec::new(),
            acquired: Vec::new(),
        }
    }
}

impl Api for ShareFetchRequest {
    type Response = ShareFetchResponse;
    const KEY: i16 = 78;
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        access.serve_readable(self.partitions.iter().map(|(partition, _)| partition.topic))
    }

    fn error_response(&self, error: ErrorCode) -> ShareFetchResponse {
        ShareFetchResponse {
            throttle_time_ms: 0,
            error,
            acquisition_lock_timeout_ms: 0,
            partitions: Vec::new(),
        }
    }

    fn error_codes(response: &ShareFetchResponse) -> Vec<ErrorCode> {
        let results = response.partitions.iter();
        let errors = results.flat_map(|result| [result.error, result.acknowledge_error]);
        errors.chain([response.error]).collect()
    }
}

/// Acknowledge records within an open share session.
#[derive(Clone, Debug, Hash)]
pub struct ShareAcknowledgeRequest {
    pub group: GroupId,
    pub member: MemberId,
    /// The number of this request in the session.
    pub session_epoch: ShareSessionEpoch,
    /// Whether the request may renew locks.
    pub is_renew_ack: bool,
    /// The acknowledgements. Each partition's batches are in ascending order, and succeed or fail together.
    pub partitions: Vec<(TopicPartition, Vec<AcknowledgementBatch>)>,
}

#[derive(Clone, Debug, Hash)]
pub struct ShareAcknowledgeResponse {
    /// An error for the session or the request as a whole.
    pub error: ErrorCode,
    /// How long renewed records are locked, in ms.
    pub acquisition_lock_timeout_ms: u32,
    /// One result for each partition that had acknowledgements.
    pub partitions: Vec<ShareAcknowledgePartitionResponse>,
}

/// The result of the acknowledgements for one partition.
#[derive(Clone, Debug, Hash)]
pub struct ShareAcknowledgePartitionResponse {
    pub partition: TopicPartition,
    pub error: ErrorCode,
    /// The leader, if `error` is NOT_LEADER_OR_FOLLOWER.
    pub current_leader: Option<LeaderIdAndEpoch>,
}

impl Api for ShareAcknowledgeRequest {
    type Response = ShareAcknowledgeResponse;
    const KEY: i16 = 79;
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        access.serve_readable(self.partitions.iter().map(|(partition, _)| partition.topic))
    }

    fn error_response(&self, error: ErrorCode) -> ShareAcknowledgeResponse {
        ShareAcknowledgeResponse {
            error,
            acquisition_lock_timeout_ms: 0,
            partitions: Vec::new(),
        }
    }

    fn error_codes(response: &ShareAcknowledgeResponse) -> Vec<ErrorCode> {
        let errors = response.partitions.iter().map(|result| result.error);
        errors.chain([response.error]).collect()
    }
}
