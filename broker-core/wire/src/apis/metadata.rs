//! Metadata, DescribeCluster and DescribeTopicPartitions, all built from the core's Metadata response.

use std::collections::BTreeSet;

use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::acl::{CLUSTER_NAME, ResourceType};
use broker_core::types::{NodeId, TopicName};
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{self as kafka, BrokerId};

use super::convert::{broker_id, text, topic_id, unsigned, uuid};
use crate::plan::{Call, Context, Plan};

/// Kafka's `max.request.partition.size.limit`.
const PAGE_SIZE: u32 = 2_000;
const MISMATCHED_ENDPOINT_TYPE: i16 = 114;
const UNSUPPORTED_ENDPOINT_TYPE: i16 = 115;

fn request(topics: Option<BTreeSet<TopicName>>, allow_auto_topic_creation: bool) -> core::MetadataRequest {
    core::MetadataRequest {
        topics: topics.map(Vec::from_iter),
        allow_auto_topic_creation,
    }
}

pub(super) fn metadata(cx: Context<'_>, call: Call, incoming: kafka::MetadataRequest) -> Plan<kafka::MetadataResponse> {
    let topics = incoming.topics.iter().flatten();
    let by_id = topics.clone().any(|topic| !topic.topic_id.is_nil());
    // Versions 10 and 11 have the fields for ids, but Kafka never supported them.
    if !(by_id && call.version >= 12) && (by_id || topics.clone().any(|topic| topic.name.is_none())) {
        let refused = topics.map(|topic| {
            MetadataResponseTopic::default()
                .with_error_code(ErrorCode::InvalidRequest as i16)
                .with_name(Some(topic.name.clone().unwrap_or_default()))
                .with_topic_id(topic.topic_id)
        });
        return Plan::respond(kafka::MetadataResponse::default().with_topics(refused.collect()));
    }
    // If any topic is given by id, the topics given by name are ignored.
    let (mut names, mut unknown_ids) = (BTreeSet::new(), BTreeSet::new());
    for topic in topics.filter(|topic| topic.topic_id.is_nil() != by_id) {
        match (cx.catalog.current_name(topic_id(topic.topic_id)), &topic.name) {
            (Some(name), _) => names.insert(name.clone()),
            (None, Some(name)) if !by_id => names.insert(name.as_str().into()),
            _ => unknown_ids.insert(topic.topic_id),
        };
    }
    let is_all = incoming
        .topics
        .as_ref()
        .is_none_or(|topics| call.version == 0 && topics.is_empty());
    let request = request((!is_all).then_some(names), incoming.allow_auto_topic_creation);
    Plan::send(request, move |cx, reply: core::MetadataResponse| {
        let brokers = reply.brokers.iter().map(|(broker, _)| {
            let (host, port) = cx.address(*broker);
            MetadataResponseBroker::default()
                .with_node_id(broker_id(*broker))
                .with_host(host)
                .with_port(port)
                .with_rack(cx.catalog.rack(*broker).map(text))
        });
        let topics = reply.topics.iter().map(|topic| {
            // An authorization error echoes only the requested id, and does not reveal the topic's name.
            if by_id && topic.error.is_denial() {
                let id = cx.catalog.id(&topic.name.0).map(uuid).unwrap_or_default();
                return MetadataResponseTopic::default()
                    .with_error_code(error(topic))
                    .with_topic_id(id)
                    .with_name(None);
            }
            let partitions = topic.partitions.iter().map(|partition| {
                MetadataResponsePartition::default()
                    .with_error_code(partition.error as i16)
                    .with_partition_index(partition.index.0)
                    .with_leader_id(broker_id(partition.leader))
                    .with_leader_epoch(partition.leader_epoch.0)
                    .with_replica_nodes(ids(&partition.replicas))
                    .with_isr_nodes(ids(&partition.isr))
                    .with_offline_replicas(offline(&reply, partition))
            });
            MetadataResponseTopic::default()
                .with_error_code(error(topic))
                .with_name(Some(text(&topic.name).into()))
                .with_topic_id(topic.id.map(uuid).unwrap_or_default())
                .with_is_internal(topic.name.is_internal())
                .with_partitions(partitions.collect())
                .with_topic_authorized_operations(cx.operations(
                    ResourceType::Topic,
                    &topic.name.0,
                    incoming.include_topic_authorized_operations && !topic.error.is_denial(),
                ))
        });
        let unknown = unknown_ids.into_iter().map(|id| {
            let topic = MetadataResponseTopic::default().with_error_code(ErrorCode::UnknownTopicId as i16);
            topic.with_topic_id(id).with_name(None)
        });
        kafka::MetadataResponse::default()
            .with_brokers(brokers.collect())
            .with_cluster_id(Some(text(&cx.catalog.cluster_id)))
            .with_controller_id(controller(call, &reply))
            .with_topics(topics.chain(unknown).collect())
            .with_cluster_authorized_operations(cx.operations(
                ResourceType::Cluster,
                CLUSTER_NAME,
                incoming.include_cluster_authorized_operations,
            ))
    })
}

pub(super) fn describe_cluster(
    _: Context<'_>,
    call: Call,
    incoming: kafka::DescribeClusterRequest,
) -> Plan<kafka::DescribeClusterResponse> {
    if incoming.endpoint_type != 1 {
        let error = match incoming.endpoint_type {
            2 => MISMATCHED_ENDPOINT_TYPE,
            _ => UNSUPPORTED_ENDPOINT_TYPE,
        };
        let response = kafka::DescribeClusterResponse::default().with_error_code(error);
        return Plan::respond(response.with_error_message(Some(text("This is the endpoint of a broker."))));
    }
    Plan::send(
        request(Some(BTreeSet::new()), false),
        move |cx, reply: core::MetadataResponse| {
            let all = cx.brokers.iter().map(|id| (*id, !is_live(&reply, *id)));
            let brokers = all.filter(|(_, is_fenced)| !is_fenced || incoming.include_fenced_brokers);
            let brokers = brokers.map(|(broker, is_fenced)| {
                let (host, port) = cx.address(broker);
                let rack = cx.catalog.rack(broker).map(text);
                let broker = DescribeClusterBroker::default()
                    .with_rack(rack)
                    .with_broker_id(broker_id(broker));
                broker.with_host(host).with_port(port).with_is_fenced(is_fenced)
            });
            kafka::DescribeClusterResponse::default()
                .with_cluster_id(text(&cx.catalog.cluster_id))
                .with_controller_id(controller(call, &reply))
                .with_brokers(brokers.collect())
                .with_cluster_authorized_operations(cx.operations(
                    ResourceType::Cluster,
                    CLUSTER_NAME,
                    incoming.include_cluster_authorized_operations,
                ))
        },
    )
}

pub(super) fn describe_topic_partitions(
    _: Context<'_>,
    _: Call,
    incoming: kafka::DescribeTopicPartitionsRequest,
) -> Plan<kafka::DescribeTopicPartitionsResponse> {
    let names: BTreeSet<TopicName> = incoming.topics.iter().map(|topic| topic.name.as_str().into()).collect();
    if let Some(cursor) = &incoming.cursor
        && (cursor.partition_index < 0
            || !names.is_empty() && !names.contains(&TopicName::from(cursor.topic_name.as_str())))
    {
        let refused = incoming.topics.into_iter().map(|topic| {
            let refused = DescribeTopicPartitionsResponseTopic::default().with_name(Some(topic.name));
            refused.with_error_code(ErrorCode::InvalidRequest as i16)
        });
        return Plan::respond(kafka::DescribeTopicPartitionsResponse::default().with_topics(refused.collect()));
    }
    let request = request((!names.is_empty()).then_some(names), false);
    Plan::send(request, move |cx, mut reply: core::MetadataResponse| {
        reply.topics.sort_by(|one, other| one.name.cmp(&other.name));
        let cursor = incoming.cursor.as_ref();
        let (from, first) = cursor.map_or(("", 0), |at| (at.topic_name.as_str(), unsigned(at.partition_index)));
        let mut remaining = unsigned(incoming.response_partition_limit).clamp(1, PAGE_SIZE) as usize;
        let mut response = kafka::DescribeTopicPartitionsResponse::default();
        for topic in reply.topics.iter().filter(|topic| &*topic.name.0 >= from) {
            let cursor = Cursor::default().with_topic_name(text(&topic.name).into());
            if remaining == 0 {
                return response.with_next_cursor(Some(cursor));
            }
            let skipped = if &*topic.name.0 == from { first as usize } else { 0 };
            let left = topic.partitions.get(skipped..).unwrap_or_default();
            let (page, rest) = left.split_at(left.len().min(remaining));
            remaining -= page.len();
            let partitions = page.iter().map(|partition| {
                DescribeTopicPartitionsResponsePartition::default()
                    .with_partition_index(partition.index.0)
                    .with_leader_id(broker_id(partition.leader))
                    .with_leader_epoch(partition.leader_epoch.0)
                    .with_replica_nodes(ids(&partition.replicas))
                    .with_isr_nodes(ids(&partition.isr))
                    .with_eligible_leader_replicas(Some(ids(&partition.elr)))
                    .with_last_known_elr(Some(ids(partition.last_known_leader.as_slice())))
                    .with_offline_replicas(offline(&reply, partition))
            });
            let described = DescribeTopicPartitionsResponseTopic::default()
                .with_error_code(error(topic))
                .with_name(Some(text(&topic.name).into()))
                .with_topic_id(topic.id.map(uuid).unwrap_or_default())
                .with_is_internal(topic.name.is_internal())
                .with_partitions(partitions.collect())
                .with_topic_authorized_operations(cx.operations(
                    ResourceType::Topic,
                    &topic.name.0,
                    !topic.error.is_denial(),
                ));
            response.topics.push(described);
            if let Some(next) = rest.first() {
                return response.with_next_cursor(Some(cursor.with_partition_index(next.index.0)));
            }
        }
        response
    })
}

/// The controller id to report. Under KRaft this can be any live broker, since brokers forward to the real controller.
fn controller(call: Call, reply: &core::MetadataResponse) -> BrokerId {
    let first = reply.brokers.first().map(|(broker, _)| *broker);
    broker_id(Some(call.broker).filter(|broker| is_live(reply, *broker)).or(first))
}

fn error(topic: &core::MetadataTopic) -> i16 {
    (if topic.name.is_legal() || topic.error.is_denial() {
        topic.error
    } else {
        ErrorCode::InvalidTopic
    }) as i16
}

fn is_live(reply: &core::MetadataResponse, broker: NodeId) -> bool {
    reply.brokers.iter().any(|(live, _)| *live == broker)
}

fn ids(brokers: &[NodeId]) -> Vec<BrokerId> {
    brokers.iter().copied().map(broker_id).collect()
}

fn offline(reply: &core::MetadataResponse, partition: &core::MetadataPartition) -> Vec<BrokerId> {
    let replicas = partition.replicas.iter().copied();
    replicas
        .filter(|replica| !is_live(reply, *replica))
        .map(broker_id)
        .collect()
}
