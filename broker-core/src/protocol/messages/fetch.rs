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

/// Who fetches, if it is a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct FetchingReplica {
    /// The follower.
    pub id: NodeId,
    /// Its registration (KIP-903); `None` for voters and observers of the metadata quorum.
    pub broker_epoch: Option<BrokerEpoch>,
    /// Its data folder, as the metadata quorum knows it: with `kraft.version=1`, a voter with another one than the first is none any more (KIP-853).
    pub directory: DirectoryId,
}

/// To which fetch session a request belongs, and its number in it (KIP-227; Kafka `FetchMetadata`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct FetchMetadata {
    /// The session; 0 where there is none.
    pub session_id: i32,
    /// 0 begins a session, -1 wants none; both name all partitions. From 1 on the requests of a session are counted, and
    /// each names what changed since the one before.
    pub epoch: i32,
}

impl FetchMetadata {
    /// A request that begins a session.
    pub const INITIAL: FetchMetadata = FetchMetadata {
        session_id: 0,
        epoch: 0,
    };
    /// A request of a reader that wants no session.
    pub const NONE: FetchMetadata = FetchMetadata {
        session_id: 0,
        epoch: -1,
    };

    /// Whether the request names all partitions that are read.
    #[inline]
    pub fn is_full(self) -> bool {
        self.epoch <= 0
    }

    /// What comes after this request in the session `session_id`.
    #[inline]
    pub fn next(self, session_id: i32) -> FetchMetadata {
        let epoch = match self.epoch {
            i32::MAX => 1,
            epoch => epoch.max(0) + 1,
        };
        FetchMetadata { session_id, epoch }
    }

    /// A request that ends this session, and begins another.
    pub fn replace(self) -> FetchMetadata {
        FetchMetadata { epoch: 0, ..self }
    }
}

/// Read from some partitions.
#[derive(Clone, Debug)]
pub struct FetchRequest {
    /// The replica that fetches; `None` for consumers.
    pub replica: Option<FetchingReplica>,
    /// The fetch session.
    pub metadata: FetchMetadata,
    /// How long to wait for `min_bytes`, in ms.
    pub max_wait_ms: u32,
    /// Answer once this many bytes are there.
    pub min_bytes: u32,
    /// Answer with at most this many bytes, but always with at least one batch if there is one (KIP-74).
    pub max_bytes: u32,
    /// What the reader may see.
    pub isolation: IsolationLevel,
    /// From where; within a session, what is new or has changed.
    pub partitions: Vec<FetchPartition>,
    /// What a session does not read any more.
    pub forgotten: Box<[TopicPartition]>,
    /// The rack of a consumer that can fetch from followers (KIP-392). Without one, only the leader serves it.
    pub rack: Option<RackId>,
}

/// From where to read in one partition.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct FetchPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// The leader epoch that the reader believes in; the leader refuses another (KIP-320).
    pub current_leader_epoch: Option<LeaderEpoch>,
    /// The first offset wanted.
    pub fetch_offset: Offset,
    /// The epoch of the last record that the reader has; the leader checks that its own log agrees (KIP-595).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// Where a follower's log begins.
    pub log_start_offset: Offset,
    /// At most this many bytes from this partition.
    pub max_bytes: u32,
}

/// The answer to a [`FetchRequest`].
#[derive(Clone, Debug)]
pub struct FetchResponse {
    /// How long the client should pause, because it is above its quota. Then there are no partitions (KIP-219).
    pub throttle_time_ms: u32,
    /// Success, or what is wrong with the session (FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH).
    pub error: ErrorCode,
    /// The session that the next request may continue; 0 if there is none.
    pub session_id: i32,
    /// One answer per partition of a request that names all; within a session, those about which there is something to
    /// say.
    pub partitions: Vec<FetchPartitionResponse>,
}

impl FetchResponse {
    /// The answer to a request that names all partitions, without a session to continue.
    #[inline]
    pub fn of_all(partitions: Vec<FetchPartitionResponse>) -> FetchResponse {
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
        let asked = self.partitions.iter().map(|fetch| fetch.partition);
        let partitions = asked.map(|partition| FetchPartitionResponse::error(partition, error));
        FetchResponse {
            throttle_time_ms: 0,
            error,
            session_id: 0,
            partitions: partitions.collect(),
        }
    }

    fn error_codes(response: &FetchResponse) -> Vec<ErrorCode> {
        let of_partitions = response.partitions.iter().map(|result| result.error);
        of_partitions.chain([response.error]).collect()
    }
}

/// What was read from one partition.
#[derive(Clone, Debug)]
pub struct FetchPartitionResponse {
    /// The partition.
    pub partition: TopicPartition,
    /// Success, or why not.
    pub error: ErrorCode,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The first offset that an open transaction may still change.
    pub last_stable_offset: Offset,
    /// The first offset of the leader's log.
    pub log_start_offset: Offset,
    /// Where the reader's log stops agreeing with the leader's; then there are no records.
    pub diverging_epoch: Option<EpochEndOffset>,
    /// Who leads, if the receiver does not or the reader's epoch is old.
    pub current_leader: Option<LeaderIdAndEpoch>,
    /// Whole batches in offset order; the first may begin below the fetch offset.
    pub records: Vec<RecordBatch>,
    /// The start of the next batch, if the byte limit fell within it. The reader discards it and fetches it again.
    pub partial_batch: Bytes,
    /// For a `read_committed` reader: the transactions whose records it must skip.
    pub aborted_transactions: Box<[AbortedTransaction]>,
    /// The follower that a consumer should fetch from instead (KIP-392); then there are no records.
    pub preferred_read_replica: Option<NodeId>,
}

impl FetchPartitionResponse {
    /// An answer without records.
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

    /// The bytes of the log that were sent, including the partial batch.
    #[inline]
    pub(crate) fn records_size(&self) -> u64 {
        self.records.iter().map(RecordBatch::size).sum::<u64>() + self.partial_batch.len() as u64
    }
}

/// Which offset is looked for.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum OffsetSpec {
    /// The first offset of the log.
    Earliest,
    /// The high watermark (or the last stable offset).
    Latest,
    /// The first offset whose record is not older than this.
    AtTimestamp(Timestamp),
    /// The first of the records that have the largest timestamp (KIP-734).
    MaxTimestamp,
}

/// Look up offsets.
#[derive(Clone, Debug, Hash)]
pub struct ListOffsetsRequest {
    /// What the reader may see.
    pub isolation: IsolationLevel,
    /// Partition, believed leader epoch, and what is looked for.
    pub partitions: Vec<(TopicPartition, Option<LeaderEpoch>, OffsetSpec)>,
}

/// The answer to a [`ListOffsetsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct ListOffsetsResponse {
    /// One answer per partition of the request.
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
    /// The partition.
    pub partition: TopicPartition,
    /// Success, or why not.
    pub error: ErrorCode,
    /// The offset; `None` where there is no such record.
    pub offset: Option<Offset>,
    /// The timestamp of the record found, for [`OffsetSpec::AtTimestamp`] and [`OffsetSpec::MaxTimestamp`].
    pub timestamp: Timestamp,
    /// The leader epoch of that offset.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// Where do epochs end?
#[derive(Clone, Debug, Hash)]
pub struct OffsetForLeaderEpochRequest {
    /// Partition, believed leader epoch, and the epoch asked about.
    pub partitions: Vec<(TopicPartition, Option<LeaderEpoch>, LeaderEpoch)>,
}

/// The answer to an [`OffsetForLeaderEpochRequest`].
#[derive(Clone, Debug, Hash)]
pub struct OffsetForLeaderEpochResponse {
    /// Partition, error, and the end; `None` if the leader knows no epoch up to the asked one.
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
        let asked = self.partitions.iter();
        let partitions = asked.map(|(partition, ..)| (*partition, error, None)).collect();
        OffsetForLeaderEpochResponse { partitions }
    }

    fn error_codes(response: &OffsetForLeaderEpochResponse) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}
