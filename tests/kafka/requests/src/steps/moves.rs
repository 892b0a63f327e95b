//! AlterPartitionReassignments, ListPartitionReassignments and UnregisterBroker.

use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::{self as kafka, ApiKey, BrokerId};

use super::any_broker;
use crate::cluster::{BROKERS, wait_for};
use crate::dice::Dice;
use crate::run::{Run, To};
use crate::tree::items;

const TIMEOUT_MS: i32 = 100_000;

/// Picks target replicas whose first replica is, or at once becomes, the leader. Otherwise the result would depend on
/// when other sequences elect preferred leaders.
fn target(dice: &Dice, current: &[i32]) -> Vec<i32> {
    let first = dice.pick(&BROKERS);
    let mut others = match current {
        [leader, followers @ ..] if *leader != first => followers.to_vec(),
        _ => BROKERS.to_vec(),
    };
    others.retain(|other| *other != first && dice.percent(60));
    if dice.percent(50) {
        others.reverse();
    }
    [vec![first], others].concat()
}

/// Starts or cancels reassignments, waits until they have ended, and reads the partitions' new replicas.
pub(super) fn reassign(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::AlterPartitionReassignments);
    let topics = run.distinct_partitions(dice).1.into_iter().map(|(name, indexes)| {
        let partitions = indexes.into_iter().map(|index| {
            let wrong = [vec![], vec![1, 1], vec![9], vec![-1], vec![1, 2, 3, 4]];
            let replicas = dice.mostly(target(dice, run.replicas(name, index)), 20, &wrong);
            let replicas = dice.percent(88).then(|| replicas.into_iter().map(BrokerId).collect());
            ReassignablePartition::default()
                .with_partition_index(index)
                .with_replicas(replicas)
        });
        ReassignableTopic::default()
            .with_name(run.name(name))
            .with_partitions(partitions.collect())
    });
    let request = kafka::AlterPartitionReassignmentsRequest::default()
        .with_timeout_ms(TIMEOUT_MS)
        .with_allow_replication_factor_change(version == 0 || dice.percent(60))
        .with_topics(dice.mostly(topics.collect(), 3, &[Vec::new()]));
    run.call(any_broker(dice), version, &request);

    let moved = request.topics.iter().map(|topic| {
        ListPartitionReassignmentsTopics::default()
            .with_name(topic.name.clone())
            .with_partition_indexes(
                topic
                    .partitions
                    .iter()
                    .map(|partition| partition.partition_index)
                    .collect(),
            )
    });
    let list = kafka::ListPartitionReassignmentsRequest::default().with_topics(Some(moved.collect()));
    wait_for("moves to end", || {
        let moving = run.connection(To::Broker(1)).call(0, &list);
        items(&moving["topics"]).is_empty().then_some(())
    });
    run.refresh();
    let topics = request.topics.into_iter();
    let topics =
        topics.map(|topic| kafka::metadata_request::MetadataRequestTopic::default().with_name(Some(topic.name)));
    let metadata = kafka::MetadataRequest::default().with_topics(Some(topics.collect()));
    run.call(any_broker(dice), 12, &metadata.with_allow_auto_topic_creation(false));
}

pub(super) fn list(run: &mut Run<'_>, dice: &Dice) {
    let topics = run.partitions(dice).1.into_iter().map(|(name, indexes)| {
        ListPartitionReassignmentsTopics::default()
            .with_name(run.name(name))
            .with_partition_indexes(indexes)
    });
    let topics = dice.mostly(Some(topics.collect()), 40, &[None, Some(Vec::new())]);
    let request = kafka::ListPartitionReassignmentsRequest::default().with_topics(topics);
    let version = run.version(dice, ApiKey::ListPartitionReassignments);
    run.call(any_broker(dice), version, &request);
    run.ignore_others("topics", "name");
}

/// Unregisters only brokers that do not exist, since all sequences share the real ones.
pub(super) fn unregister(run: &mut Run<'_>, dice: &Dice) {
    let request = kafka::UnregisterBrokerRequest::default().with_broker_id(BrokerId(dice.pick(&[9, 0, -1, i32::MAX])));
    run.call(any_broker(dice), run.version(dice, ApiKey::UnregisterBroker), &request);
}
