//! Reading records, and finding the offset to read from.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use bytes::Bytes;

use crate::config::IsolationLevel;
use crate::protocol::access::{Access, Authorized, Cluster, serve_each};
use crate::protocol::declaration::{Api, Route};
use crate::protocol::{AbortedTransaction, ErrorCode, RecordBatch};
use crate::types::acl::Operation;
use crate::types::{
    BrokerEpoch, DirectoryId, EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, RackId, Timestamp,
    TopicPartition,
};

/// Identifies the replica that sends a fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct FetchingReplica {
    pub id: NodeId,
    /// The follower's broker epoch (KIP-903); `None` for voters and observers of the metadata quorum.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The id of the replica's log directory, used by the metadata quorum. With `kraft.version=1`, a voter whose
    /// directory id differs from its original one is no longer a voter (KIP-853).
    pub directory: DirectoryId,
}

/// A request's fetch session, and its sequence number within the session (KIP-227; Kafka's `FetchMetadata`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct FetchMetadata {
    /// 0 if there is no session.
    pub session_id: i32,
    /// 0 starts a session and -1 fetches without one; both list all partitions. Epochs from 1 number the incremental
    /// requests, which list only what changed since the previous request.
    pub epoch: i32,
}

impl FetchMetadata {
    /// Starts a new session.
    pub const INITIAL: FetchMetadata = FetchMetadata {
        session_id: 0,
        epoch: 0,
    };
    /// Fetches without a session.
    pub const NONE: FetchMetadata = FetchMetadata {
        session_id: 0,
        epoch: -1,
    };

    /// Whether this is a full fetch, which lists all partitions, rather than an incremental one.
    #[inline]
    pub fn is_full(self) -> bool {
        self.epoch <= 0
    }

    /// The metadata of the next request in session `session_id`.
    #[inline]
    pub fn next(self, session_id: i32) -> FetchMetadata {
        let epoch = match self.epoch {
            i32::MAX => 1,
            epoch => epoch.max(0) + 1,
        };
        FetchMetadata { session_id, epoch }
    }

    /// The metadata of a request that closes this session and starts a new one.
    pub fn replace(self) -> FetchMetadata {
        FetchMetadata { epoch: 0, ..self }
    }
}

/// Read from some partitions.
#[derive(Clone, Debug)]
pub struct FetchRequest {
    /// The replica that fetches; `None` for consumers.
    pub replica: Option<FetchingReplica>,
    pub metadata: FetchMetadata,
    /// How long to wait for `min_bytes`, in ms.
    pub max_wait_ms: u32,
    /// Respond as soon as this many bytes are available.
    pub min_bytes: u32,
    /// The size limit of the response, which still has at least one batch if any is available (KIP-74).
    pub max_bytes: u32,
    pub isolation: IsolationLevel,
    /// The partitions to read. An incremental fetch lists only new or changed ones.
    pub partitions: Vec<FetchPartition>,
    /// The partitions to remove from the session.
    pub forgotten: Box<[TopicPartition]>,
    /// The rack of a consumer that can fetch from followers (KIP-392). A consumer without a rack is served only by the
    /// leader.
    pub rack: Option<RackId>,
}

/// The fetch position and size limit for one partition.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct FetchPartition {
    pub partition: TopicPartition,
    /// The leader epoch known to the fetcher. The leader rejects the fetch if its own epoch differs (KIP-320).
    pub current_leader_epoch: Option<LeaderEpoch>,
    pub fetch_offset: Offset,
    /// The epoch of the fetcher's last record, from which the leader detects a diverging log (KIP-595).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The follower's log start offset.
    pub log_start_offset: Offset,
    /// At most this many bytes from this partition.
    pub max_bytes: u32,
}

#[derive(Clone, Debug)]
pub struct FetchResponse {
    /// How long the client should pause because it exceeded its quota. A throttled response has no partitions
    /// (KIP-219).
    pub throttle_time_ms: u32,
    /// A session error (FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH), if any.
    pub error: ErrorCode,
    /// The session that the next request may continue; 0 if there is none.
    pub session_id: i32,
    /// One entry per partition for a full fetch. An incremental fetch returns only the partitions that have something
    /// to report.
    pub partitions: Vec<FetchPartitionResponse>,
}

impl FetchResponse {
    /// The response to a full fetch, without a session.
    #[inline]
    pub fn sessionless(partitions: Vec<FetchPartitionResponse>) -> FetchResponse {
        FetchResponse {
            throttle_time_ms: 0,
            error: ErrorCode::None,
            session_id: 0,
            partitions,
        }
    }
}

impl Api for FetchRequest {
    type Response = FetchResponse;
    const KEY: i16 = 1;
    const VERSIONS: RangeInclusive<i16> = 4..=18;
    const ROUTE: Route = Route::AnyNode;

    #[inline]
    fn route(&self) -> Route {
        match &self.partitions[..] {
            [fetch] if fetch.partition == TopicPartition::CLUSTER_METADATA => Route::Quorum,
            _ => Route::Broker,
        }
    }

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        if self.route() == Route::Quorum {
            access.serve_if(Operation::ClusterAction, &Cluster)
        } else if self.replica.is_some() {
            access
                .serve_if(Operation::ClusterAction, &Cluster)
                .map_err(|_| ErrorCode::TopicAuthorizationFailed)
        } else {
            access.serve_readable(self.partitions.iter().map(|fetch| fetch.partition.topic))
        }
    }

    fn error_response(&self, error: ErrorCode) -> FetchResponse {
        let requested = self.partitions.iter().map(|fetch| fetch.partition);
        let partitions = requested.map(|partition| FetchPartitionResponse::error(partition, error));
        FetchResponse {
            throttle_time_ms: 0,
            error,
            session_id: 0,
            partitions: partitions.collect(),
        }
    }

    fn error_codes(response: &FetchResponse) -> Vec<ErrorCode> {
        let partition_errors = response.partitions.iter().map(|result| result.error);
        partition_errors.chain([response.error]).collect()
    }
}

/// The fetch result for one partition.
#[derive(Clone, Debug)]
pub struct FetchPartitionResponse {
    pub partition: TopicPartition,
    pub error: ErrorCode,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The first offset that an open transaction may still change.
    pub last_stable_offset: Offset,
    /// The first offset of the leader's log.
    pub log_start_offset: Offset,
    /// The point where the fetcher's log diverges from the leader's. If set, there are no records.
    pub diverging_epoch: Option<EpochEndOffset>,
    /// The current leader. Set if the receiver is not the leader, or the fetcher's epoch is stale.
    pub current_leader: Option<LeaderIdAndEpoch>,
    /// Whole batches in offset order; the first may begin below the fetch offset.
    pub records: Vec<RecordBatch>,
    /// The start of the next batch, if the byte limit cut it off. The fetcher discards these bytes and fetches the
    /// batch again.
    pub partial_batch: Bytes,
    /// The transactions whose records a `read_committed` consumer must skip.
    pub aborted_transactions: Box<[AbortedTransaction]>,
    /// The follower that a consumer should fetch from instead (KIP-392). If set, there are no records.
    pub preferred_read_replica: Option<NodeId>,
}

impl FetchPartitionResponse {
    /// An error response without records.
    #[inline]
    pub fn error(partition: TopicPartition, error: ErrorCode) -> FetchPartitionResponse {
        FetchPartitionResponse {
            partition,
            error,
            high_watermark: Offset(-1),
            last_stable_offset: Offset(-1),
            log_start_offset: Offset(-1),
            diverging_epoch: None,
            current_leader: None,
            records: Vec::new(),
            partial_batch: Bytes::new(),
            aborted_transactions: Box::default(),
            preferred_read_replica: None,
        }
    }

    /// The number of log bytes in the response, including the partial batch.
    #[inline]
    pub(crate) fn records_size(&self) -> u64 {
        self.records.iter().map(RecordBatch::size).sum::<u64>() + self.partial_batch.len() as u64
    }
}

/// The offset that a ListOffsets request looks up.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum OffsetSpec {
    /// The first offset of the log.
    Earliest,
    /// The high watermark (or the last stable offset).
    Latest,
    /// The offset of the first record whose timestamp is at least the given one.
    AtTimestamp(Timestamp),
    /// The first of the records that have the largest timestamp (KIP-734).
    MaxTimestamp,
}

/// Look up offsets.
#[derive(Clone, Debug, Hash)]
pub struct ListOffsetsRequest {
    pub isolation: IsolationLevel,
    /// Each entry is (partition, leader epoch known to the client, offset to look up).
    pub partitions: Vec<(TopicPartition, Option<LeaderEpoch>, OffsetSpec)>,
}

#[derive(Clone, Debug, Hash)]
pub struct ListOffsetsResponse {
    /// One result per requested partition.
    pub partitions: Vec<ListOffsetsPartitionResponse>,
}

impl Api for ListOffsetsRequest {
    type Response = ListOffsetsResponse;
    const KEY: i16 = 2;
    const VERSIONS: RangeInclusive<i16> = 1..=10;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        serve_each!(self.partitions, |(partition, ..)| {
            access.require(Operation::Describe, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> ListOffsetsResponse {
        let refused = |(partition, ..): &(_, _, _)| ListOffsetsPartitionResponse {
            partition: *partition,
            error,
            offset: None,
            timestamp: Timestamp::NONE,
            leader_epoch: None,
        };
        let partitions = self.partitions.iter().map(refused).collect();
        ListOffsetsResponse { partitions }
    }

    fn error_codes(response: &ListOffsetsResponse) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.error).collect()
    }
}

/// The offset of one partition.
#[derive(Clone, Debug, Hash)]
pub struct ListOffsetsPartitionResponse {
    pub partition: TopicPartition,
    pub error: ErrorCode,
    /// `None` if no record matches.
    pub offset: Option<Offset>,
    /// The timestamp of the record found, for [`OffsetSpec::AtTimestamp`] and [`OffsetSpec::MaxTimestamp`].
    pub timestamp: Timestamp,
    /// The leader epoch at `offset`.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// Look up the end offsets of leader epochs.
#[derive(Clone, Debug, Hash)]
pub struct OffsetForLeaderEpochRequest {
    /// Each entry is (partition, leader epoch known to the sender, epoch to look up).
    pub partitions: Vec<(TopicPartition, Option<LeaderEpoch>, LeaderEpoch)>,
}

#[derive(Clone, Debug, Hash)]
pub struct OffsetForLeaderEpochResponse {
    /// Each entry is (partition, error, epoch end). The end is `None` if the leader knows no epoch at or below the
    /// requested one.
    pub partitions: Vec<(TopicPartition, ErrorCode, Option<EpochEndOffset>)>,
}

impl Api for OffsetForLeaderEpochRequest {
    type Response = OffsetForLeaderEpochResponse;
    const KEY: i16 = 23;
    const VERSIONS: RangeInclusive<i16> = 2..=4;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        let is_broker = access.has(Operation::ClusterAction, &Cluster);
        serve_each!(self.partitions, |(partition, ..)| {
            access.require_unless(is_broker, Operation::Describe, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> OffsetForLeaderEpochResponse {
        let requested = self.partitions.iter();
        let partitions = requested.map(|(partition, ..)| (*partition, error, None)).collect();
        OffsetForLeaderEpochResponse { partitions }
    }

    fn error_codes(response: &OffsetForLeaderEpochResponse) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}
