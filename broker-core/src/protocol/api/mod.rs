//! The registry of APIs. Each declares itself beside its messages, and the tables here derive from that.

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

/// The type in which [`Request`] holds a request.
macro_rules! held {
    ($request:ident) => { $request };
    ($request:ident in $pointer:ident) => { $pointer<$request> };
}

macro_rules! api {
    ($($(#[$doc:meta])* $name:ident($request:ident $(in $pointer:ident)?, $response:ident);)*) => {
        /// Every request, by API.
        #[derive(Clone, Debug, Hash)]
        pub enum Request {
            $($(#[$doc])* $name(held!($request $(in $pointer)?)),)*
            /// Version 2 of WriteTxnMarkers, which has the transaction version of each marker (KIP-1228).
            VersionedTxnMarkers(WriteTxnMarkersRequest, Vec<TransactionVersion>),
        }

        /// Every response, by API.
        #[derive(Clone, Debug, Hash)]
        pub enum Response { $($(#[$doc])* $name($response),)* }

        /// The APIs.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
        pub enum ApiKey { $($(#[$doc])* $name,)* }

        impl ApiKey {
            /// All of them.
            pub const ALL: &'static [ApiKey] = &[$(ApiKey::$name,)*];

            /// Kafka's number of the API, and the first and last version that Kafka 4.1 serves.
            pub const fn version(self) -> ApiVersion {
                match self {
                    $(ApiKey::$name => ApiVersion {
                        api_key: $request::KEY,
                        min_version: *$request::VERSIONS.start(),
                        max_version: *$request::VERSIONS.end(),
                    },)*
                }
            }

            /// Whether such requests may arrive on this listener.
            pub fn is_served_by(self, listener: Listener) -> bool {
                match self { $(ApiKey::$name => $request::ROUTE.is_served_by(listener),)* }
            }
        }

        impl Request {
            /// Which API it is.
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Request::$name(_) => ApiKey::$name,)*
                    Request::VersionedTxnMarkers(..) => ApiKey::WriteTxnMarkers,
                }
            }

            /// The response of a node that refuses the whole request with `error`. A producer with `acks=0` reads no
            /// response, not even this one.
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
            /// Which API it is.
            pub fn api_key(&self) -> ApiKey {
                match self { $(Response::$name(_) => ApiKey::$name,)* }
            }

            /// Every error in it, of the whole and of its topics and partitions, each once.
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
            /// The API that the response belongs to instead.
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
    /// Which offset is the earliest, the latest, the first at a time?
    ListOffsets(ListOffsetsRequest, ListOffsetsResponse);
    /// Where does a leader epoch end?
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse);
    /// Who leads what?
    Metadata(MetadataRequest, MetadataResponse);
    /// Create topics; a broker forwards it to the controller.
    CreateTopics(CreateTopicsRequest, CreateTopicsResponse);
    /// A producer id for an idempotent or transactional producer.
    InitProducerId(InitProducerIdRequest, InitProducerIdResponse);
    /// A block of producer ids for a broker (KIP-730).
    AllocateProducerIds(AllocateProducerIdsRequest, AllocateProducerIdsResponse);
    /// A broker joins the cluster (KIP-631).
    BrokerRegistration(BrokerRegistrationRequest, BrokerRegistrationResponse);
    /// A broker is alive (KIP-631).
    BrokerHeartbeat(BrokerHeartbeatRequest, BrokerHeartbeatResponse);
    /// A leader proposes another ISR (KIP-497).
    AlterPartition(AlterPartitionRequest, AlterPartitionResponse);
    /// A candidate asks for a vote (KIP-595; pre-vote KIP-996).
    Vote(VoteRequest, VoteResponse);
    /// A new quorum leader makes itself known.
    BeginQuorumEpoch(BeginQuorumEpochRequest, BeginQuorumEpochResponse);
    /// A quorum leader resigns.
    EndQuorumEpoch(EndQuorumEpochRequest, EndQuorumEpochResponse);
    /// Give a topic more partitions; a broker forwards it to the controller (KIP-195).
    CreatePartitions(CreatePartitionsRequest, CreatePartitionsResponse);
    /// Delete topics; a broker forwards it to the controller.
    DeleteTopics(DeleteTopicsRequest, DeleteTopicsResponse);
    /// Delete records from the front of partitions (KIP-107).
    DeleteRecords(DeleteRecordsRequest, DeleteRecordsResponse);
    /// Which broker coordinates a group or a transactional id?
    FindCoordinator(FindCoordinatorRequest, FindCoordinatorResponse);
    /// A member of the classic protocol joins, or joins again.
    JoinGroup(JoinGroupRequest in Box, JoinGroupResponse);
    /// A member of the classic protocol asks for its assignment; the leader brings all of them.
    SyncGroup(SyncGroupRequest, SyncGroupResponse);
    /// A member of the classic protocol is alive.
    Heartbeat(HeartbeatRequest, HeartbeatResponse);
    /// A member of the classic protocol leaves.
    LeaveGroup(LeaveGroupRequest, LeaveGroupResponse);
    /// A member of the consumer protocol joins, is alive, reports what it owns, or leaves (KIP-848).
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest in Box, ConsumerGroupHeartbeatResponse);
    /// Store positions of a group.
    OffsetCommit(OffsetCommitRequest, OffsetCommitResponse);
    /// The stored positions of a group.
    OffsetFetch(OffsetFetchRequest, OffsetFetchResponse);
    /// Which APIs does the listener serve, and in which versions (KIP-35)?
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
    /// Start or cancel moves of partitions; a broker forwards it to the controller.
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse);
    /// List the moves in progress; a broker forwards it to the controller.
    ListPartitionReassignments(ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse);
    /// Delete a broker's registration; a broker forwards it to the controller.
    UnregisterBroker(UnregisterBrokerRequest, UnregisterBrokerResponse);
    /// A member of a share group joins, stays or leaves (KIP-932).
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
    /// The start offsets and the lag of a share group.
    DescribeShareGroupOffsets(DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse);
    /// Set start offsets of an empty share group.
    AlterShareGroupOffsets(AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse);
    /// Delete the state that an empty share group has in topics.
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
    /// A forwarded request with its user (KIP-590).
    Envelope(EnvelopeRequest, EnvelopeResponse);
}

impl ApiKey {
    /// The APIs that exist for transactions alone.
    pub const OF_TRANSACTIONS: [ApiKey; 8] = [
        ApiKey::AddPartitionsToTxn,
        ApiKey::AddOffsetsToTxn,
        ApiKey::EndTxn,
        ApiKey::WriteTxnMarkers,
        ApiKey::TxnOffsetCommit,
        ApiKey::DescribeProducers,
        ApiKey::DescribeTransactions,
        ApiKey::ListTransactions,
    ];

    /// Whether a node of this version takes such requests on this listener.
    #[inline]
    pub(crate) fn is_offered(self, listener: Listener, version: KafkaVersion) -> bool {
        self.is_served_by(listener) && version.has_api(self.version().api_key)
    }
}

// The large and rare ones lie in boxes, so that the others are moved in a few instructions: every message of a cluster
// is moved a dozen times on its way.
const _: () = assert!(size_of::<Request>() <= 96 && size_of::<Response>() <= 96);

impl ApiVersionsResponse {
    /// What a listener serves, with the default version and `transaction.version`.
    pub fn of(listener: Listener) -> ApiVersionsResponse {
        ApiVersionsResponse::of_version(listener, KafkaVersion::default())
    }

    /// What a listener serves in this version of Kafka.
    pub fn of_version(listener: Listener, version: KafkaVersion) -> ApiVersionsResponse {
        let served = ApiKey::ALL.iter().filter(|api| api.is_offered(listener, version));
        let mut api_keys: Vec<ApiVersion> = served.map(|api| api.version()).collect();
        // Each client of each trial asks, so the shared sort would be too slow.
        api_keys.sort_unstable_by_key(|api| api.api_key);
        ApiVersionsResponse {
            error: ErrorCode::None,
            api_keys,
            transaction_version: TransactionVersion::default(),
        }
    }
}
