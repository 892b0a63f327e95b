//! Describing, creating, growing and deleting topics.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use crate::config::TopicConfig;
use crate::protocol::ErrorCode;
use crate::protocol::access::{Access, Authorized, Cluster, Serve, serve_each};
use crate::protocol::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::{Endpoint, LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

/// Look up brokers, topics and partition leaders.
#[derive(Clone, Debug, Hash)]
pub struct MetadataRequest {
    /// `None` requests all topics.
    pub topics: Option<Vec<TopicName>>,
    /// Create requested topics that do not exist, if `auto.create.topics.enable` permits it.
    pub allow_auto_topic_creation: bool,
}

/// The cluster's metadata, as far as the responding broker knows it.
#[derive(Clone, Debug, Hash)]
pub struct MetadataResponse {
    /// The live brokers, each with its endpoint for the listener on which the request arrived.
    pub brokers: Vec<(NodeId, Endpoint)>,
    pub topics: Vec<MetadataTopic>,
}

impl Api for MetadataRequest {
    type Response = MetadataResponse;
    const KEY: i16 = 3;
    const VERSIONS: RangeInclusive<i16> = 0..=13;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        let Some(names) = &mut self.topics else {
            return Serve::amended(|response: &mut MetadataResponse, access| {
                response
                    .topics
                    .retain(|topic| access.has(Operation::Describe, &topic.name));
            });
        };
        let may_create = self.allow_auto_topic_creation;
        let denied = names.extract_if(.., |name| authorize_description(access, name, may_create).is_err());
        let denied = MetadataRequest {
            topics: Some(denied.collect()),
            ..*self
        };
        let refusals = denied.error_response(ErrorCode::TopicAuthorizationFailed).topics;
        Serve::amended(|response: &mut MetadataResponse, _| response.topics.extend(refusals))
    }

    fn error_response(&self, error: ErrorCode) -> MetadataResponse {
        let refused = |name: &_| MetadataTopic {
            name: Clone::clone(name),
            id: None,
            error,
            partitions: Vec::new(),
        };
        MetadataResponse {
            brokers: Vec::new(),
            topics: self.topics.iter().flatten().map(refused).collect(),
        }
    }

    fn error_codes(response: &MetadataResponse) -> Vec<ErrorCode> {
        response.topics.iter().map(|result| result.error).collect()
    }
}

/// Requires the Describe permission, and also Create if the request would auto-create the topic.
fn authorize_description(access: &mut dyn Access, name: &TopicName, may_create: bool) -> Result<(), ErrorCode> {
    access.require(Operation::Describe, name)?;
    if may_create && access.creates_topics() && !access.has_topic(name) {
        let may_create_any = access.has(Operation::Create, &Cluster);
        access.require_unless(may_create_any, Operation::Create, name)?;
    }
    Ok(())
}

#[derive(Clone, Debug, Hash)]
pub struct MetadataTopic {
    pub name: TopicName,
    /// `None` if `error` is set.
    pub id: Option<TopicId>,
    /// Success, or UNKNOWN_TOPIC_OR_PARTITION.
    pub error: ErrorCode,
    /// The partitions, in index order.
    pub partitions: Vec<MetadataPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct MetadataPartition {
    pub index: PartitionIndex,
    /// Success, or LEADER_NOT_AVAILABLE.
    pub error: ErrorCode,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    /// The replicas, with the preferred leader first.
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    /// The eligible leader replicas. Only DescribeTopicPartitions exposes them.
    pub elr: Vec<NodeId>,
    /// The last leader of a partition that now has none. Only DescribeTopicPartitions exposes it.
    pub last_known_leader: Option<NodeId>,
}

/// Create topics.
#[derive(Clone, Debug, Hash)]
pub struct CreateTopicsRequest {
    pub topics: Vec<NewTopic>,
    /// Validate the request without creating anything.
    pub validate_only: bool,
}

/// A topic to be created.
#[derive(Clone, Debug, Hash)]
pub struct NewTopic {
    pub name: TopicName,
    pub partitions: u32,
    pub replication_factor: u16,
    pub config: TopicConfig,
    /// The entries of `config` that an administrator set explicitly, as text.
    pub overrides: Vec<(String, String)>,
    /// The replicas of each partition. If empty, the controller assigns them.
    pub assignments: Vec<Vec<NodeId>>,
}

impl NewTopic {
    /// A topic whose replicas the controller assigns.
    pub fn new(name: TopicName, partitions: u32, replication_factor: u16, config: TopicConfig) -> NewTopic {
        NewTopic {
            name,
            partitions,
            replication_factor,
            config,
            overrides: Vec::new(),
            assignments: Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Hash)]
pub struct CreateTopicsResponse {
    /// Each entry is (name, error, topic id on success).
    pub topics: Vec<(TopicName, ErrorCode, Option<TopicId>)>,
}

impl Api for CreateTopicsRequest {
    type Response = CreateTopicsResponse;
    const KEY: i16 = 19;
    const VERSIONS: RangeInclusive<i16> = 2..=7;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        let may_create_any = access.has(Operation::Create, &Cluster);
        serve_each!(self.topics, |topic| {
            access.require_unless(may_create_any, Operation::Create, &topic.name)
        })
    }

    fn error_response(&self, error: ErrorCode) -> CreateTopicsResponse {
        let topics = self.topics.iter().map(|topic| (topic.name.clone(), error, None));
        let topics = topics.collect();
        CreateTopicsResponse { topics }
    }

    fn error_codes(response: &CreateTopicsResponse) -> Vec<ErrorCode> {
        response.topics.iter().map(|result| result.1).collect()
    }
}

/// Delete topics and all their data.
#[derive(Clone, Debug, Hash)]
pub struct DeleteTopicsRequest {
    /// Must not contain duplicates.
    pub topics: Vec<TopicReference>,
}

/// Refers to a topic by name, which a later topic may reuse, or by id, which is never reused.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum TopicReference {
    /// The topic that has this name when the controller handles the request.
    Name(TopicName),
    Id(TopicId),
}

impl TopicReference {
    /// A user who may describe a topic but not delete it gets UNKNOWN_TOPIC_OR_PARTITION if the topic does not exist.
    fn authorize_deletion(&self, access: &mut dyn Access, may_delete_any: bool) -> Result<(), ErrorCode> {
        let name = match self {
            TopicReference::Name(name) => name.clone(),
            TopicReference::Id(id) => access.topic_name(*id).ok_or(ErrorCode::UnknownTopicId)?,
        };
        access.require_unless(may_delete_any, Operation::Describe, &name)?;
        match access.require_unless(may_delete_any, Operation::Delete, &name) {
            Err(_) if !access.has_topic(&name) => Err(ErrorCode::UnknownTopicOrPartition),
            result => result,
        }
    }
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteTopicsResponse {
    /// One result per requested topic, in request order. Errors: UNKNOWN_TOPIC_OR_PARTITION for a name,
    /// UNKNOWN_TOPIC_ID for an id, INVALID_REQUEST for a topic listed twice, and NOT_CONTROLLER.
    pub topics: Vec<(TopicReference, ErrorCode)>,
}

impl Api for DeleteTopicsRequest {
    type Response = DeleteTopicsResponse;
    const KEY: i16 = 20;
    const VERSIONS: RangeInclusive<i16> = 1..=6;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        let may_delete_any = access.has(Operation::Delete, &Cluster);
        serve_each!(self.topics, |topic| topic.authorize_deletion(access, may_delete_any))
    }

    fn error_response(&self, error: ErrorCode) -> DeleteTopicsResponse {
        let topics = self.topics.iter().map(|topic| (topic.clone(), error));
        let topics = topics.collect();
        DeleteTopicsResponse { topics }
    }

    fn error_codes(response: &DeleteTopicsResponse) -> Vec<ErrorCode> {
        response.topics.iter().map(|result| result.1).collect()
    }
}

/// Delete records from the front of partitions (KIP-107).
#[derive(Clone, Debug, Hash)]
pub struct DeleteRecordsRequest {
    /// Each partition with the first offset to keep; `None` deletes all committed records.
    pub partitions: Vec<(TopicPartition, Option<Offset>)>,
    /// How long the leader waits for the other replicas.
    pub timeout: Duration,
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteRecordsResponse {
    /// One result per requested partition, in request order: the log start offset that all live replicas have reached,
    /// or an error. Errors: NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE above the high watermark, POLICY_VIOLATION if
    /// `cleanup.policy` lacks `delete`, INVALID_TOPIC_EXCEPTION for an internal topic, and REQUEST_TIMED_OUT.
    pub partitions: Vec<(TopicPartition, Result<Offset, ErrorCode>)>,
}

impl Api for DeleteRecordsRequest {
    type Response = DeleteRecordsResponse;
    const KEY: i16 = 21;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        serve_each!(self.partitions, |(partition, _)| {
            access.require(Operation::Delete, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> DeleteRecordsResponse {
        let requested = self.partitions.iter();
        let partitions = requested.map(|(partition, _)| (*partition, Err(error))).collect();
        DeleteRecordsResponse { partitions }
    }

    fn error_codes(response: &DeleteRecordsResponse) -> Vec<ErrorCode> {
        response.partitions.iter().filter_map(|result| result.1.err()).collect()
    }
}

/// Give a topic more partitions.
#[derive(Clone, Debug, Hash)]
pub struct CreatePartitionsRequest {
    pub topic: TopicName,
    /// The new total number of partitions, which must exceed the current one.
    pub count: u32,
    /// The replicas of each new partition. If empty, the controller assigns them.
    pub assignments: Vec<Vec<NodeId>>,
    /// Validate the request without creating anything.
    pub validate_only: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct CreatePartitionsResponse {
    /// Success, INVALID_PARTITIONS, UNKNOWN_TOPIC_OR_PARTITION or NOT_CONTROLLER.
    pub error: ErrorCode,
}

impl Api for CreatePartitionsRequest {
    type Response = CreatePartitionsResponse;
    const KEY: i16 = 37;
    const VERSIONS: RangeInclusive<i16> = 0..=3;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &self.topic)
    }

    fn error_response(&self, error: ErrorCode) -> CreatePartitionsResponse {
        CreatePartitionsResponse { error }
    }

    fn error_codes(response: &CreatePartitionsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}
