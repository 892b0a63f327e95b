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

/// Who leads what?
#[derive(Clone, Debug, Hash)]
pub struct MetadataRequest {
    /// The topics; `None` asks for all.
    pub topics: Option<Vec<TopicName>>,
    /// Create those that do not exist, if `auto.create.topics.enable` permits it.
    pub allow_auto_topic_creation: bool,
}

/// The answer to a [`MetadataRequest`], as far as the answering broker knows.
#[derive(Clone, Debug, Hash)]
pub struct MetadataResponse {
    /// Live brokers, each with its endpoint of the listener that the request came over.
    pub brokers: Vec<(NodeId, Endpoint)>,
    /// Topics by name.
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

/// A missing topic that the request would create needs the permission for that too.
fn authorize_description(access: &mut dyn Access, name: &TopicName, may_create: bool) -> Result<(), ErrorCode> {
    access.require(Operation::Describe, name)?;
    if may_create && access.creates_topics() && !access.has_topic(name) {
        let may_create_any = access.has(Operation::Create, &Cluster);
        access.require_unless(may_create_any, Operation::Create, name)?;
    }
    Ok(())
}

/// One topic of a [`MetadataResponse`].
#[derive(Clone, Debug, Hash)]
pub struct MetadataTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id; `None` with an error.
    pub id: Option<TopicId>,
    /// Success, or UNKNOWN_TOPIC_OR_PARTITION.
    pub error: ErrorCode,
    /// Its partitions by index.
    pub partitions: Vec<MetadataPartition>,
}

/// One partition of a [`MetadataTopic`].
#[derive(Clone, Debug, Hash)]
pub struct MetadataPartition {
    /// Its index.
    pub index: PartitionIndex,
    /// Success, or LEADER_NOT_AVAILABLE.
    pub error: ErrorCode,
    /// Its leader, if it has one.
    pub leader: Option<NodeId>,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// Its replicas, the preferred leader first.
    pub replicas: Vec<NodeId>,
    /// Those in sync.
    pub isr: Vec<NodeId>,
    /// Its eligible leader replicas, which only DescribeTopicPartitions shows.
    pub elr: Vec<NodeId>,
    /// Its last leader while it has none, likewise.
    pub last_known_leader: Option<NodeId>,
}

/// Create topics.
#[derive(Clone, Debug, Hash)]
pub struct CreateTopicsRequest {
    /// The topics.
    pub topics: Vec<NewTopic>,
    /// Only check the request.
    pub validate_only: bool,
}

/// A topic to be created.
#[derive(Clone, Debug, Hash)]
pub struct NewTopic {
    /// Its name.
    pub name: TopicName,
    /// How many partitions.
    pub partitions: u32,
    /// How many replicas of each.
    pub replication_factor: u16,
    /// Its settings.
    pub config: TopicConfig,
    /// Those of them that an administrator has set, as text.
    pub overrides: Vec<(String, String)>,
    /// The replicas of each partition. If it is empty, the controller places them.
    pub assignments: Vec<Vec<NodeId>>,
}

impl NewTopic {
    /// A topic whose replicas the controller places.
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

/// The answer to a [`CreateTopicsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct CreateTopicsResponse {
    /// Name, error, and the id on success.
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

/// Delete topics, with all that they have.
#[derive(Clone, Debug, Hash)]
pub struct DeleteTopicsRequest {
    /// The topics, each once.
    pub topics: Vec<TopicReference>,
}

/// A topic by its name, whichever has it, or by its id, which no other topic ever has.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum TopicReference {
    /// The topic that has this name when the controller looks.
    Name(TopicName),
    /// The topic with this id.
    Id(TopicId),
}

impl TopicReference {
    /// A user who may describe a topic, but not delete it, still learns that it does not exist.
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

/// The answer to a [`DeleteTopicsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct DeleteTopicsResponse {
    /// One for each topic of the request, in its order: success, or why not (UNKNOWN_TOPIC_OR_PARTITION for a name,
    /// UNKNOWN_TOPIC_ID for an id, INVALID_REQUEST for a topic that is named twice, NOT_CONTROLLER).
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
    /// Each partition with the first offset that stays; `None` deletes everything that is committed.
    pub partitions: Vec<(TopicPartition, Option<Offset>)>,
    /// How long the leader waits for the other replicas.
    pub timeout: Duration,
}

/// The answer to a [`DeleteRecordsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct DeleteRecordsResponse {
    /// One for each partition of the request, in its order: where the log begins on every replica that is alive, or why not
    /// (NOT_LEADER_OR_FOLLOWER, OFFSET_OUT_OF_RANGE above the high watermark, POLICY_VIOLATION for a topic that is not
    /// deleted from, INVALID_TOPIC_EXCEPTION for an internal one, REQUEST_TIMED_OUT).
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
        let asked = self.partitions.iter();
        let partitions = asked.map(|(partition, _)| (*partition, Err(error))).collect();
        DeleteRecordsResponse { partitions }
    }

    fn error_codes(response: &DeleteRecordsResponse) -> Vec<ErrorCode> {
        response.partitions.iter().filter_map(|result| result.1.err()).collect()
    }
}

/// Give a topic more partitions.
#[derive(Clone, Debug, Hash)]
pub struct CreatePartitionsRequest {
    /// The topic.
    pub topic: TopicName,
    /// How many partitions it has afterwards; more than before.
    pub count: u32,
    /// The replicas of each new partition. If it is empty, the controller places them.
    pub assignments: Vec<Vec<NodeId>>,
    /// Only check the request.
    pub validate_only: bool,
}

/// The answer to a [`CreatePartitionsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct CreatePartitionsResponse {
    /// Success, or why not (INVALID_PARTITIONS, UNKNOWN_TOPIC_OR_PARTITION, NOT_CONTROLLER).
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
