//! The permissions that Kafka requires for each API, independently of the core's declarations.

use broker_core::protocol::{ConfigResource, CoordinatorType, Request, Response, TopicReference};
use broker_core::types::TopicId;
use broker_core::types::acl::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, Read, Write,
};
use broker_core::types::acl::ResourceType::{self, Cluster, Group, Topic, TransactionalId};

use crate::model::Model;

/// A required permission: an operation on a resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Requirement {
    pub operation: Operation,
    pub resource_type: ResourceType,
    pub name: String,
    /// An operation on the cluster that suffices instead.
    pub or_on_cluster: Option<Operation>,
}

pub(super) fn requirement(operation: Operation, resource_type: ResourceType, name: &str) -> Requirement {
    Requirement {
        operation,
        resource_type,
        name: name.to_owned(),
        or_on_cluster: None,
    }
}

pub(super) fn on_cluster(operation: Operation) -> Requirement {
    requirement(operation, Cluster, "kafka-cluster")
}

fn on_topics(model: &Model, operation: Operation, ids: impl Iterator<Item = TopicId>) -> Vec<Requirement> {
    ids.filter_map(|id| Some(requirement(operation, Topic, &model.topics[*model.ids.get(&id)?].name)))
        .collect()
}

fn unless_on_cluster(operation: Operation, requirements: impl IntoIterator<Item = Requirement>) -> Vec<Requirement> {
    let or_on_cluster = Some(operation);
    requirements
        .into_iter()
        .map(|requirement| Requirement {
            or_on_cluster,
            ..requirement
        })
        .collect()
}

/// The permissions that a request requires in order to succeed without any error.
pub(super) fn of_request(model: &Model, request: &Request) -> Vec<Requirement> {
    use Request as R;
    macro_rules! partitions {
        ($operation:ident, $body:ident) => {
            on_topics(
                model,
                $operation,
                $body.partitions.iter().map(|item| item.0.topic),
            )
        };
    }
    let group = |operation, id: &str| vec![requirement(operation, Group, id)];
    let transaction = |id: &str| vec![requirement(Write, TransactionalId, id)];
    let configs = |operation, resource, name: &str| match resource {
        ConfigResource::Topic => vec![requirement(operation, Topic, name)],
        ConfigResource::Group => group(operation, name),
        _ => vec![on_cluster(operation)],
    };
    match request {
        R::Produce(body) if body.partitions.iter().any(|(_, batch)| batch.is_transactional()) => body
            .transaction
            .iter()
            .flat_map(|open| transaction(&open.transactional_id.0))
            .collect(),
        R::ListOffsets(body) => partitions!(Describe, body),
        R::OffsetForLeaderEpoch(body) => unless_on_cluster(ClusterAction, partitions!(Describe, body)),
        R::FindCoordinator(body) if body.key_type == CoordinatorType::Group => group(Describe, &body.group.0),
        R::FindCoordinator(body) if body.key_type == CoordinatorType::Transaction => {
            vec![requirement(Describe, TransactionalId, &body.group.0)]
        }
        R::JoinGroup(body) => group(Read, &body.group.0),
        R::SyncGroup(body) => group(Read, &body.group.0),
        R::Heartbeat(body) => group(Read, &body.group.0),
        R::LeaveGroup(body) => group(Read, &body.group.0),
        R::ConsumerGroupHeartbeat(body) => group(Read, &body.group.0),
        R::ShareGroupHeartbeat(body) => group(Read, &body.group.0),
        R::ShareFetch(body) => group(Read, &body.group.0),
        R::ShareAcknowledge(body) => [group(Read, &body.group.0), partitions!(Read, body)].concat(),
        R::OffsetCommit(body) => [group(Read, &body.group.0), partitions!(Read, body)].concat(),
        R::OffsetFetch(body) => group(Describe, &body.group.0),
        R::InitProducerId(body) => body.transactional_id.iter().flat_map(|id| transaction(&id.0)).collect(),
        R::AddPartitionsToTxn(body) => {
            let partitions = body.transactions.iter().flat_map(|open| &open.partitions);
            let ids = body
                .transactions
                .iter()
                .flat_map(|open| transaction(&open.transactional_id.0));
            let topics = on_topics(model, Write, partitions.map(|partition| partition.topic));
            unless_on_cluster(ClusterAction, ids.chain(topics))
        }
        R::AddOffsetsToTxn(body) => [transaction(&body.transactional_id.0), group(Read, &body.group.0)].concat(),
        R::TxnOffsetCommit(body) => [
            transaction(&body.transactional_id.0),
            group(Read, &body.group.0),
            partitions!(Read, body),
        ]
        .concat(),
        R::EndTxn(body) => transaction(&body.transactional_id.0),
        R::CreateTopics(body) => unless_on_cluster(
            Create,
            body.topics
                .iter()
                .map(|topic| requirement(Create, Topic, &topic.name.0)),
        ),
        R::DeleteTopics(body) => {
            let topics = body.topics.iter().flat_map(|topic| match topic {
                TopicReference::Name(name) => vec![requirement(Delete, Topic, &name.0)],
                TopicReference::Id(id) => on_topics(model, Delete, [*id].into_iter()),
            });
            unless_on_cluster(Delete, topics)
        }
        R::CreatePartitions(body) => vec![requirement(Alter, Topic, &body.topic.0)],
        R::DeleteRecords(body) => partitions!(Delete, body),
        R::DescribeGroups(body) => group(Describe, &body.group.0),
        R::DeleteGroups(body) => group(Delete, &body.group.0),
        R::OffsetDelete(body) => group(Delete, &body.group.0),
        R::DescribeConfigs(body) => configs(DescribeConfigs, body.resource, &body.topic.0),
        R::IncrementalAlterConfigs(body) => configs(AlterConfigs, body.resource, &body.topic.0),
        R::AlterClientQuotas(_) => vec![on_cluster(AlterConfigs)],
        R::DescribeAcls(_) | R::ListPartitionReassignments(_) => vec![on_cluster(Describe)],
        R::CreateAcls(_)
        | R::DeleteAcls(_)
        | R::ElectLeaders(_)
        | R::AlterPartitionReassignments(_)
        | R::UnregisterBroker(_) => {
            vec![on_cluster(Alter)]
        }
        _ => Vec::new(),
    }
}

/// The permissions required for those parts of a response that succeeded.
pub(super) fn of_response(model: &Model, response: &Response) -> Vec<Requirement> {
    match response {
        Response::Produce(body) => {
            let stored = body.partitions.iter().filter(|result| result.error.is_ok());
            on_topics(model, Write, stored.map(|result| result.partition.topic))
        }
        Response::Fetch(body) => {
            let read = body.partitions.iter().filter(|result| !result.records.is_empty());
            on_topics(model, Read, read.map(|result| result.partition.topic))
        }
        Response::ShareFetch(body) => {
            let read = body.partitions.iter().filter(|result| !result.records.is_empty());
            on_topics(model, Read, read.map(|result| result.partition.topic))
        }
        Response::OffsetFetch(body) => {
            let found = body.partitions.iter().filter(|(_, offset)| offset.is_some());
            on_topics(model, Describe, found.map(|(partition, _)| partition.topic))
        }
        Response::Metadata(body) => {
            let described = body.topics.iter().filter(|topic| topic.error.is_ok());
            described
                .map(|topic| requirement(Describe, Topic, &topic.name.0))
                .collect()
        }
        _ => Vec::new(),
    }
}
