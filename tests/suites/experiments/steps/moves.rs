//! Steps that reassign the first partition of a topic, or report its replicas.

use std::collections::BTreeSet;

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, DescribeLogDirsRequest, ListPartitionReassignmentsRequest,
    MetadataRequest, UnregisterBrokerRequest,
};

use crate::experiments::context::{Call, Outcome, check, listed, yes_or_no};

pub fn ids(brokers: &[BrokerId]) -> String {
    listed(brokers.iter().map(|broker| broker.0))
}

/// Starts a reassignment to the given brokers, or cancels the reassignment if none are given.
pub async fn reassign(call: &Call) -> Outcome {
    let parse = |word: &String| word.split(',').map(|id| BrokerId(id.parse().unwrap())).collect();
    let partition = ReassignablePartition::default().with_replicas(call.words.first().map(parse));
    let topic = ReassignableTopic::default()
        .with_name(call.topic())
        .with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default()
        .with_allow_replication_factor_change(call.option("keep_factor").is_none())
        .with_topics(vec![topic]);
    let response = call.request(1, &request).await?;
    check(response.error_code)?;
    check(response.responses[0].partitions[0].error_code)
}

pub async fn moving(call: &Call) -> Outcome {
    let topic = ListPartitionReassignmentsTopics::default()
        .with_name(call.topic())
        .with_partition_indexes(vec![0]);
    let request = ListPartitionReassignmentsRequest::default().with_topics(Some(vec![topic]));
    let response = call.request(0, &request).await?;
    check(response.error_code)?;
    let moves = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(listed(moves.map(|ongoing| {
        let [all, adding, removing] =
            [&ongoing.replicas, &ongoing.adding_replicas, &ongoing.removing_replicas].map(|list| ids(list));
        format!("{all}+{adding}-{removing}")
    })))
}

pub async fn hosted(call: &Call) -> Outcome {
    let topic = DescribableLogDirTopic::default()
        .with_topic(call.topic())
        .with_partitions(vec![0]);
    let request = DescribeLogDirsRequest::default().with_topics(Some(vec![topic]));
    let directories = call.request(4, &request).await?.results;
    let mut topics = directories.iter().flat_map(|directory| &directory.topics);
    Ok(yes_or_no(topics.any(|topic| !topic.partitions.is_empty())))
}

pub async fn unregister(call: &Call) -> Outcome {
    let request = UnregisterBrokerRequest::default().with_broker_id(BrokerId(call.words[0].parse().unwrap()));
    check(call.request(0, &request).await?.error_code)
}

pub async fn racks(call: &Call) -> Outcome {
    let request = MetadataRequest::default().with_topics(Some(Vec::new()));
    let brokers = call.request(9, &request).await?.brokers;
    let sets = call.metadata().await?.partitions.into_iter().map(|partition| {
        let replicas = brokers
            .iter()
            .filter(|broker| partition.replica_nodes.contains(&broker.node_id));
        let racks: BTreeSet<&str> = replicas.filter_map(|broker| broker.rack.as_deref()).collect();
        Vec::from_iter(racks).join("+")
    });
    Ok(listed(sets.collect::<BTreeSet<_>>()))
}
