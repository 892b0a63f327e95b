//! DescribeLogDirs, AlterReplicaLogDirs and DescribeQuorum.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{self as core, ErrorCode, ReplicaProgress};
use broker_core::types::NodeId;
use broker_core::types::acl::Operation;
use kafka_protocol::ResponseError;
use kafka_protocol::messages as kafka;
use kafka_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};

use super::convert::{UNKNOWN_PARTITION, broker_id, by_topic, text};
use crate::plan::{Call, Context, Plan};

/// The name of every broker's simulated log directory: Kafka's default `log.dir`.
const LOG_DIR: &str = "/tmp/kafka-logs";
const METADATA_TOPIC: &str = "__cluster_metadata";
const CONTROLLER_PORT: u16 = 9093;

pub(super) fn describe_log_dirs(
    _: Context<'_>,
    _: Call,
    incoming: kafka::DescribeLogDirsRequest,
) -> Plan<kafka::DescribeLogDirsResponse> {
    Plan::send(
        core::DescribeLogDirsRequest,
        move |cx, mut reply: core::DescribeLogDirsResponse| {
            if reply.error.is_denial() {
                return kafka::DescribeLogDirsResponse::default().with_error_code(reply.error as i16);
            }
            if let Some(topics) = &incoming.topics {
                let selected = topics.iter().flat_map(|requested| {
                    requested
                        .partitions
                        .iter()
                        .filter_map(|index| cx.catalog.partition_by_name(&requested.topic, *index))
                });
                let selected: BTreeSet<_> = selected.collect();
                reply.sizes.retain(|(partition, _)| selected.contains(partition));
            }
            let logs = reply.sizes.into_iter().map(|(partition, size)| {
                let log = DescribeLogDirsPartition::default().with_partition_index(partition.partition.0);
                (partition, log.with_partition_size(size as i64))
            });
            let topics = by_topic(logs).into_iter().map(|(id, partitions)| {
                let topic = DescribeLogDirsTopic::default().with_name(cx.topic_name(id));
                topic.with_partitions(partitions)
            });
            let directory = DescribeLogDirsResult::default()
                .with_error_code(reply.error as i16)
                .with_log_dir(text(LOG_DIR))
                .with_topics(topics.collect());
            kafka::DescribeLogDirsResponse::default().with_results(vec![directory])
        },
    )
}

/// A broker has one log directory, so the only move that succeeds is to where the replica already is.
pub(super) fn alter_replica_log_dirs(
    _: Context<'_>,
    _: Call,
    incoming: kafka::AlterReplicaLogDirsRequest,
) -> Plan<kafka::AlterReplicaLogDirsResponse> {
    // If a partition is listed under several directories, the last one wins.
    let mut moves: BTreeMap<kafka::TopicName, BTreeMap<i32, bool>> = BTreeMap::new();
    for directory in incoming.dirs {
        let is_found = directory.path.as_str() == LOG_DIR;
        for topic in directory
            .topics
            .into_iter()
            .filter(|topic| !topic.partitions.is_empty())
        {
            let partitions = topic.partitions.into_iter().map(|index| (index, is_found));
            moves.entry(topic.name).or_default().extend(partitions);
        }
    }
    Plan::send(
        core::DescribeLogDirsRequest,
        move |cx, reply: core::DescribeLogDirsResponse| {
            let refusal = cx.cluster_denial(Operation::Alter).unwrap_or(reply.error);
            let replicas = BTreeMap::from_iter(reply.sizes);
            let topics = moves.into_iter().map(|(name, partitions)| {
                let results = partitions.into_iter().map(|(index, is_found)| {
                    let error = match cx.catalog.partition_by_name(&name, index) {
                        _ if !refusal.is_ok() => refusal as i16,
                        _ if !is_found => ResponseError::LogDirNotFound.code(),
                        Some(partition) if replicas.contains_key(&partition) => ErrorCode::None as i16,
                        Some(_) => ErrorCode::ReplicaNotAvailable as i16,
                        None => UNKNOWN_PARTITION,
                    };
                    AlterReplicaLogDirPartitionResult::default()
                        .with_partition_index(index)
                        .with_error_code(error)
                });
                let topic = AlterReplicaLogDirTopicResult::default().with_partitions(results.collect());
                topic.with_topic_name(name)
            });
            kafka::AlterReplicaLogDirsResponse::default().with_results(topics.collect())
        },
    )
}

pub(super) fn describe_quorum(
    _: Context<'_>,
    call: Call,
    incoming: kafka::DescribeQuorumRequest,
) -> Plan<kafka::DescribeQuorumResponse> {
    let is_metadata_log = matches!(&incoming.topics[..], [topic] if topic.topic_name.as_str() == METADATA_TOPIC
        && topic.partitions.iter().map(|partition| partition.partition_index).eq([0]));
    Plan::send(
        core::DescribeQuorumRequest,
        move |_, reply: core::DescribeQuorumResponse| {
            let response = kafka::DescribeQuorumResponse::default();
            let quorum = match reply.quorum {
                Err(error) => return response.with_error_code(error as i16),
                Ok(_) if !is_metadata_log => {
                    return response.with_topics(incoming.topics.into_iter().map(unknown).collect());
                }
                Ok(quorum) => quorum,
            };
            let partition = PartitionData::default()
                .with_leader_id(broker_id(quorum.leader))
                .with_leader_epoch(quorum.epoch.0)
                .with_high_watermark(quorum.high_watermark.0)
                .with_current_voters(quorum.voters.iter().map(|&(id, of)| replica(id, of)).collect())
                .with_observers(quorum.observers.iter().map(|&(id, of)| replica(id, Some(of))).collect());
            let topic = TopicData::default().with_topic_name(text(METADATA_TOPIC).into());
            let nodes = quorum.voters.iter().filter(|_| call.version >= 2);
            response
                .with_topics(vec![topic.with_partitions(vec![partition])])
                .with_nodes(nodes.map(|(id, _)| controller(*id)).collect())
        },
    )
}

fn unknown(incoming: kafka::describe_quorum_request::TopicData) -> TopicData {
    let partitions = incoming.partitions.iter().map(|requested| {
        let partition = PartitionData::default().with_partition_index(requested.partition_index);
        partition.with_error_code(UNKNOWN_PARTITION)
    });
    TopicData::default()
        .with_partitions(partitions.collect())
        .with_topic_name(incoming.topic_name)
}

fn replica(id: NodeId, progress: Option<ReplicaProgress>) -> ReplicaState {
    ReplicaState::default()
        .with_replica_id(broker_id(id))
        .with_log_end_offset(progress.map_or(-1, |replica| replica.log_end_offset.0))
        .with_last_fetch_timestamp(progress.map_or(-1, |replica| replica.last_fetch.0))
        .with_last_caught_up_timestamp(
            progress
                .and_then(|replica| replica.last_caught_up)
                .map_or(-1, |at| at.0),
        )
}

/// Controllers listen only inside the simulation, so their hosts have names that never resolve (RFC 2606).
fn controller(id: NodeId) -> Node {
    let listener = Listener::default()
        .with_name(text("CONTROLLER"))
        .with_host(text(format!("controller-{id}.invalid")))
        .with_port(CONTROLLER_PORT);
    Node::default()
        .with_node_id(broker_id(id))
        .with_listeners(vec![listener])
}
