//! The registry of Kafka APIs. Each API implements `Api` next to its messages, and the enums here dispatch to those
//! implementations.

mod envelope;

use alloc::boxed::Box;
use alloc::vec::Vec;

pub use self::envelope::{EnvelopeRequest, EnvelopeResponse};
use super::access::{Access, Authorized};
use super::acls::*;
use super::admin::*;
use super::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use super::declaration::{Api, Route};
use super::groups::*;
use super::inspection::*;
use super::messages::*;
use super::quotas::*;
use super::reassignments::*;
use super::share_fetch::*;
use super::share_groups::*;
use super::share_state::*;
use super::transactions::*;
use crate::config::KafkaVersion;
use crate::protocol::ErrorCode;
use crate::sorted::sort;
use crate::types::{Listener, TransactionVersion};

/// The type that a [`Request`] variant stores: the request itself, or a pointer to it.
macro_rules! held {
    ($request:ident) => { $request };
    ($request:ident in $pointer:ident) => { $pointer<$request> };
}

macro_rules! api {
    ($($(#[$doc:meta])* $name:ident($request:ident $(in $pointer:ident)?, $response:ident);)*) => {
        #[derive(Clone, Debug, Hash)]
        pub enum Request {
            $($(#[$doc])* $name(held!($request $(in $pointer)?)),)*
            /// Version 2 of WriteTxnMarkers, which has the transaction version of each marker (KIP-1228).
            VersionedTxnMarkers(WriteTxnMarkersRequest, Vec<TransactionVersion>),
        }

        #[derive(Clone, Debug, Hash)]
        pub enum Response { $($(#[$doc])* $name($response),)* }

        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        pub enum ApiKey { $($(#[$doc])* $name,)* }

        impl ApiKey {
            pub const ALL: &'static [ApiKey] = &[$(ApiKey::$name,)*];

            /// The API's numeric key, and the range of versions that Kafka 4.1 supports.
            pub const fn version(self) -> ApiVersion {
                match self {
                    $(ApiKey::$name => ApiVersion {
                        api_key: $request::KEY,
                        min_version: *$request::VERSIONS.start(),
                        max_version: *$request::VERSIONS.end(),
                    },)*
                }
            }

            /// Whether `listener` accepts requests of this API.
            pub fn is_served_by(self, listener: Listener) -> bool {
                match self { $(ApiKey::$name => $request::ROUTE.is_served_by(listener),)* }
            }
        }

        impl Request {
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Request::$name(_) => ApiKey::$name,)*
                    Request::VersionedTxnMarkers(..) => ApiKey::WriteTxnMarkers,
                }
            }

            /// The response that rejects the whole request with `error`. A producer with `acks=0` reads no response,
            /// not even this one.
            pub fn error_response(&self, error: ErrorCode) -> Response {
                match self {
                    $(Request::$name(body) => Response::$name(body.error_response(error)),)*
                    Request::VersionedTxnMarkers(body, _) => body.error_response(error).into(),
                }
            }

            pub(crate) fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Response> {
                match self {
                    $(Request::$name(body) => Ok(body.authorize(access)?.widen(|response| match response {
                        Response::$name(body) => Some(body),
                        _ => None,
                    })),)*
                    Request::VersionedTxnMarkers(body, _) => Request::from(body.clone()).authorize(access),
                }
            }

            pub(crate) fn route(&self) -> Route {
                match self {
                    $(Request::$name(body) => body.route(),)*
                    Request::VersionedTxnMarkers(body, _) => body.route(),
                }
            }
        }

        impl Response {
            pub fn api_key(&self) -> ApiKey {
                match self { $(Response::$name(_) => ApiKey::$name,)* }
            }

            /// The distinct errors in the response, including those of its topics and partitions.
            pub fn errors(&self) -> Vec<ErrorCode> {
                let mut errors = match self { $(Response::$name(body) => $request::error_codes(body),)* };
                errors.retain(|error| !error.is_ok());
                sort(&mut errors);
                errors.dedup();
                errors
            }
        }

        $(impl From<$request> for Request {
            fn from(body: $request) -> Request { Request::$name(body.into()) }
        }
        $(impl From<$pointer<$request>> for Request {
            fn from(body: $pointer<$request>) -> Request { Request::$name(body) }
        })?
        impl From<$response> for Response {
            fn from(body: $response) -> Response { Response::$name(body) }
        }
        impl TryFrom<Response> for $response {
            /// The API that the response actually belongs to.
            type Error = ApiKey;

            fn try_from(response: Response) -> Result<$response, ApiKey> {
                match response {
                    Response::$name(body) => Ok(body),
                    other => Err(other.api_key()),
                }
            }
        })*
    };
}

// Add new APIs at the end: a message's position in this list enters the digest of a trial.
api! {
    /// Append records.
    Produce(ProduceRequest, ProduceResponse);
    /// Read records: consumers, followers, and voters and observers of the metadata quorum.
    Fetch(FetchRequest, FetchResponse);
    /// Look up the earliest offset, the latest offset, or the first offset at a timestamp.
    ListOffsets(ListOffsetsRequest, ListOffsetsResponse);
    /// Look up the end offset of a leader epoch.
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse);
    /// Look up brokers, topics and partition leaders.
    Metadata(MetadataRequest, MetadataResponse);
    /// Create topics; a broker forwards it to the controller.
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse);
    /// Get a producer id for an idempotent or transactional producer.
    InitProducerId(InitProducerIdRequest, InitProducerIdResponse);
    /// Allocate a block of producer ids to a broker (KIP-730).
    AllocateProducerIds(AllocateProducerIdsRequest, AllocateProducerIdsResponse);
    /// A broker joins the cluster (KIP-631).
    BrokerRegistration(BrokerRegistrationRequest, BrokerRegistrationResponse);
    /// A broker's heartbeat to the controller (KIP-631).
    BrokerHeartbeat(BrokerHeartbeatRequest, BrokerHeartbeatResponse);
    /// A partition leader proposes a new ISR (KIP-497).
    AlterPartition(AlterPartitionRequest, AlterPartitionResponse);
    /// A candidate asks for a vote (KIP-595; pre-vote KIP-996).
    Vote(VoteRequest, VoteResponse);
    /// A new quorum leader announces itself.
    BeginQuorumEpoch(BeginQuorumEpochRequest, BeginQuorumEpochResponse);
    /// A quorum leader resigns.
    EndQuorumEpoch(EndQuorumEpochRequest, EndQuorumEpochResponse);
    /// Give a topic more partitions; a broker forwards it to the controller (KIP-195).
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse);
    /// Delete topics; a broker forwards it to the controller.
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse);
    /// Delete records from the front of partitions (KIP-107).
    DeleteRecords(DeleteRecordsRequest, DeleteRecordsResponse);
    /// Find the coordinator of a group or a transactional id.
    FindCoordinator(FindCoordinatorRequest, FindCoordinatorResponse);
    /// A member of a classic group joins or rejoins.
    JoinGroup(JoinGroupRequest in Box, JoinGroupResponse);
    /// A member of a classic group requests its assignment. The group leader's request carries the assignments of all
    /// members.
    SyncGroup(SyncGroupRequest, SyncGroupResponse);
    /// The heartbeat of a member of a classic group.
    Heartbeat(HeartbeatRequest, HeartbeatResponse);
    /// A member of a classic group leaves.
    LeaveGroup(LeaveGroupRequest, LeaveGroupResponse);
    /// A member of a consumer-protocol group joins, heartbeats, reports the partitions it owns, or leaves (KIP-848).
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest in Box, ConsumerGroupHeartbeatResponse);
    /// Commit a group's offsets.
    OffsetCommit(OffsetCommitRequest, OffsetCommitResponse);
    /// Read a group's committed offsets.
    OffsetFetch(OffsetFetchRequest, OffsetFetchResponse);
    /// List the APIs and versions that the listener supports (KIP-35).
    ApiVersions(ApiVersionsRequest, ApiVersionsResponse);
    /// Read the configs of a topic or broker.
    DescribeConfigs(DescribeConfigsRequest, DescribeConfigsResponse);
    /// Change the configs of a topic or broker; a broker forwards it to the controller.
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse);
    /// Elect leaders; a broker forwards it to the controller.
    ElectLeaders(ElectLeadersRequest, ElectLeadersResponse);
    /// List the groups that a broker coordinates.
    ListGroups(ListGroupsRequest, ListGroupsResponse);
    /// Describe a group.
    DescribeGroups(DescribeGroupsRequest, DescribeGroupsResponse);
    /// Delete an empty group.
    DeleteGroups(DeleteGroupsRequest, DeleteGroupsResponse);
    /// Delete committed offsets.
    OffsetDelete(OffsetDeleteRequest, OffsetDeleteResponse);
    /// Add partitions to a transaction, or verify that they are in it.
    AddPartitionsToTxn(AddPartitionsToTxnRequest, AddPartitionsToTxnResponse);
    /// Add a group's offsets to a transaction.
    AddOffsetsToTxn(AddOffsetsToTxnRequest, AddOffsetsToTxnResponse);
    /// Commit or abort a transaction.
    EndTxn(EndTxnRequest, EndTxnResponse);
    /// Append commit or abort markers.
    WriteTxnMarkers(WriteTxnMarkersRequest, WriteTxnMarkersResponse);
    /// Commit a group's offsets as part of a transaction.
    TxnOffsetCommit(TxnOffsetCommitRequest in Box, TxnOffsetCommitResponse);
    /// Describe the producers of partitions.
    DescribeProducers(DescribeProducersRequest, DescribeProducersResponse);
    /// Describe a transactional id.
    DescribeTransactions(DescribeTransactionsRequest, DescribeTransactionsResponse);
    /// List the transactional ids that a broker coordinates.
    ListTransactions(ListTransactionsRequest, ListTransactionsResponse);
    /// List the sizes of a broker's logs.
    DescribeLogDirs(DescribeLogDirsRequest, DescribeLogDirsResponse);
    /// Describe the metadata quorum; a broker forwards it to the controller.
    DescribeQuorum(DescribeQuorumRequest, DescribeQuorumResponse);
    /// List the client quotas.
    DescribeClientQuotas(DescribeClientQuotasRequest, DescribeClientQuotasResponse);
    /// Set or remove client quotas; a broker forwards it to the controller.
    AlterClientQuotas(AlterClientQuotasRequest, AlterClientQuotasResponse);
    /// Start or cancel partition reassignments; a broker forwards it to the controller.
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse);
    /// List the reassignments in progress; a broker forwards it to the controller.
    ListPartitionReassignments(ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse);
    /// Delete a broker's registration; a broker forwards it to the controller.
    UnregisterBroker(UnregisterBrokerRequest, UnregisterBrokerResponse);
    /// A member of a share group joins, heartbeats or leaves (KIP-932).
    ShareGroupHeartbeat(ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse);
    /// Describe a share group.
    ShareGroupDescribe(ShareGroupDescribeRequest, ShareGroupDescribeResponse);
    /// Create or reset the stored state of share partitions.
    InitializeShareGroupState(InitializeShareGroupStateRequest, InitializeShareGroupStateResponse);
    /// A leader reads the stored state of share partitions.
    ReadShareGroupState(ReadShareGroupStateRequest, ReadShareGroupStateResponse);
    /// A leader stores changes of share partitions.
    WriteShareGroupState(WriteShareGroupStateRequest, WriteShareGroupStateResponse);
    /// Delete the stored state of share partitions.
    DeleteShareGroupState(DeleteShareGroupStateRequest, DeleteShareGroupStateResponse);
    /// Read the stored start offsets of share partitions.
    ReadShareGroupStateSummary(ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse);
    /// Read the start offsets and the lag of a share group.
    DescribeShareGroupOffsets(DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse);
    /// Set start offsets of an empty share group.
    AlterShareGroupOffsets(AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse);
    /// Delete an empty share group's state for the given topics.
    DeleteShareGroupOffsets(DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse);
    /// A member of a share group acknowledges records, and acquires more (KIP-932).
    ShareFetch(ShareFetchRequest in Box, ShareFetchResponse);
    /// A member of a share group acknowledges records.
    ShareAcknowledge(ShareAcknowledgeRequest, ShareAcknowledgeResponse);
    /// List ACLs.
    DescribeAcls(DescribeAclsRequest in Box, DescribeAclsResponse);
    /// Create ACLs; a broker forwards it to the controller.
    CreateAcls(CreateAclsRequest, CreateAclsResponse);
    /// Delete ACLs; a broker forwards it to the controller.
    DeleteAcls(DeleteAclsRequest, DeleteAclsResponse);
    /// A forwarded request, with the user who sent it (KIP-590).
    Envelope(EnvelopeRequest, EnvelopeResponse);
}

impl ApiKey {
    /// Whether a node of this Kafka version accepts requests of this API on `listener`.
    #[inline]
    pub(crate) fn is_offered(self, listener: Listener, version: KafkaVersion) -> bool {
        self.is_served_by(listener) && version.has_api(self.version().api_key)
    }
}

// Large, rare requests are boxed to keep the enums cheap to move: every message is moved about a dozen times on its way
// through a cluster.
const _: () = assert!(size_of::<Request>() <= 96 && size_of::<Response>() <= 96);

impl ApiVersionsResponse {
    /// The APIs that `listener` serves, with the default Kafka version and `transaction.version`.
    pub fn of(listener: Listener) -> ApiVersionsResponse {
        ApiVersionsResponse::of_version(listener, KafkaVersion::default())
    }

    /// The APIs that `listener` serves in the given Kafka version.
    pub fn of_version(listener: Listener, version: KafkaVersion) -> ApiVersionsResponse {
        let served = ApiKey::ALL.iter().filter(|api| api.is_offered(listener, version));
        let mut api_keys: Vec<ApiVersion> = served.map(|api| api.version()).collect();
        // Every client in every trial sends this request, so the crate's shared `sort` would be too slow.
        api_keys.sort_unstable_by_key(|api| api.api_key);
        ApiVersionsResponse {
            error: ErrorCode::None,
            api_keys,
            transaction_version: TransactionVersion::default(),
        }
    }
}
