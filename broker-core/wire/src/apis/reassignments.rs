//! The partition reassignment APIs, and UnregisterBroker.

use broker_core::protocol::{self as core, ErrorCode};
use broker_core::types::NodeId;
use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{self as kafka, BrokerId};
use kafka_protocol::protocol::StrBytes;

use super::convert::{Layout, broker_id, by_topic, error_text};
use crate::plan::{Call, Context, Plan};

pub(super) fn alter(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::AlterPartitionReassignmentsRequest,
) -> Plan<kafka::AlterPartitionReassignmentsResponse> {
    // The response echoes this flag, but has the default (`true`) if the request has no topics.
    let allow_replication_factor_change = incoming.allow_replication_factor_change || incoming.topics.is_empty();
    let topics = incoming.topics.into_iter().map(|topic| (topic.name, topic.partitions));
    let (layout, known) = Layout::resolve(cx, topics, |partition| partition.partition_index);
    let targets = known.into_iter().map(|(id, partition)| {
        let target = partition
            .replicas
            .map(|brokers| brokers.into_iter().map(node).collect());
        (id, target)
    });
    let request = core::AlterPartitionReassignmentsRequest {
        partitions: targets.collect(),
        allow_replication_factor_change,
    };
    Plan::send(request, move |_, reply: core::AlterPartitionReassignmentsResponse| {
        let partition = |index, error: Option<&ErrorCode>| {
            let error = error.copied().unwrap_or(ErrorCode::UnknownTopicOrPartition);
            ReassignablePartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(error as i16)
                .with_error_message(message(error))
        };
        let topic = |name, partitions| {
            let topic = ReassignableTopicResponse::default().with_name(name);
            topic.with_partitions(partitions)
        };
        kafka::AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(allow_replication_factor_change)
            .with_error_code(reply.error as i16)
            .with_error_message(None)
            .with_responses(layout.fill(
                reply.partitions,
                |_| Some(reply.error).filter(|error| error.is_denial()),
                partition,
                topic,
            ))
    })
}

pub(super) fn list(
    cx: Context<'_>,
    _: Call,
    incoming: kafka::ListPartitionReassignmentsRequest,
) -> Plan<kafka::ListPartitionReassignmentsResponse> {
    let partitions = incoming.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| (topic.name, topic.partition_indexes));
        let (_, known) = Layout::resolve_distinct(cx, topics, |index| *index);
        known.into_iter().map(|(id, _)| id).collect()
    });
    let request = core::ListPartitionReassignmentsRequest { partitions };
    Plan::send(request, |cx, reply: core::ListPartitionReassignmentsResponse| {
        let ids = |brokers: Vec<NodeId>| brokers.into_iter().map(broker_id).collect();
        let partitions = reply.partitions.into_iter().map(|ongoing| {
            let partition = OngoingPartitionReassignment::default()
                .with_partition_index(ongoing.partition.partition.0)
                .with_replicas(ids(ongoing.replicas))
                .with_adding_replicas(ids(ongoing.reassignment.adding))
                .with_removing_replicas(ids(ongoing.reassignment.removing));
            (ongoing.partition, partition)
        });
        let topics = by_topic(partitions).into_iter().map(|(id, partitions)| {
            let topic = OngoingTopicReassignment::default().with_name(cx.topic_name(id));
            topic.with_partitions(partitions)
        });
        kafka::ListPartitionReassignmentsResponse::default()
            .with_error_code(reply.error as i16)
            .with_error_message(None)
            .with_topics(topics.collect())
    })
}

pub(super) fn unregister_broker(
    _: Context<'_>,
    _: Call,
    incoming: kafka::UnregisterBrokerRequest,
) -> Plan<kafka::UnregisterBrokerResponse> {
    let broker = node(incoming.broker_id);
    Plan::send(
        core::UnregisterBrokerRequest { broker },
        |_, reply: core::UnregisterBrokerResponse| {
            kafka::UnregisterBrokerResponse::default()
                .with_error_code(reply.error as i16)
                .with_error_message(message(reply.error))
        },
    )
}

/// A negative id wraps to an id that no broker has.
fn node(id: BrokerId) -> NodeId {
    NodeId(id.0.cast_unsigned())
}

/// The error messages, which Kafka's tools print.
fn message(error: ErrorCode) -> Option<StrBytes> {
    error_text(match error {
        ErrorCode::UnknownTopicOrPartition => "There is no such topic or partition.",
        ErrorCode::InvalidReplicaAssignment => {
            "The target is empty, repeats a broker or names one that is not registered; \
             or the cancellation would need an unclean leader election."
        }
        ErrorCode::InvalidReplicationFactor => "The target changes the replication factor.",
        ErrorCode::NoReassignmentInProgress => "The partition is not being reassigned.",
        ErrorCode::BrokerIdNotRegistered => "The broker is not registered.",
        _ => return None,
    })
}
