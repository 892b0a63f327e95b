//! Creating and deleting topics, partitions and records, and electing leaders.

use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{self as kafka, ApiKey, BrokerId};
use uuid::Uuid;

use super::{any_broker, configs};
use crate::cluster::{BROKERS, text};
use crate::dice::Dice;
use crate::normalize::PLACED;
use crate::run::{ASSIGNED, Run, To};

const TIMEOUT_MS: i32 = 100_000;

/// Picks distinct brokers. Broker 1 leads most partitions, so that a request often names several partitions with the
/// same leader.
fn replicas(dice: &Dice, count: usize) -> Vec<BrokerId> {
    let brokers = BROKERS.into_iter().cycle().skip(dice.pick(&[0, 0, 0, 1, 2]));
    brokers.take(count).map(BrokerId).collect()
}

fn wrong_replicas(dice: &Dice) -> Vec<BrokerId> {
    let brokers = dice.pick::<&[i32]>(&[&[], &[1, 1], &[9], &[-1], &[1, 2, 3, 4], &[2, 3]]);
    brokers.iter().copied().map(BrokerId).collect()
}

fn assigned(run: &Run<'_>, dice: &Dice, name: &str) -> CreatableTopic {
    let factor = dice.mostly(1, 30, &[2, 2, 3]);
    let assignments = (0..dice.pick(&[1, 2, 2, 3])).map(|index| {
        let assignment = CreatableReplicaAssignment::default().with_partition_index(index);
        assignment.with_broker_ids(replicas(dice, factor))
    });
    CreatableTopic::default()
        .with_name(run.name(name))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect())
}

fn config((key, value): (&str, Option<&str>)) -> CreatableTopicConfig {
    CreatableTopicConfig::default()
        .with_name(text(key))
        .with_value(value.map(text))
}

fn send(run: &mut Run<'_>, dice: &Dice, topics: Vec<CreatableTopic>, validate_only: bool) {
    let request = kafka::CreateTopicsRequest::default()
        .with_topics(topics)
        .with_timeout_ms(TIMEOUT_MS);
    let version = run.version(dice, ApiKey::CreateTopics);
    let mut response = run.call(any_broker(dice), version, &request.with_validate_only(validate_only));
    // Responses to `validate_only` requests contain topic ids too.
    if let Some(topics) = response["topics"].as_array_mut().filter(|_| validate_only) {
        topics.sort_by_key(|topic| topic["name"].to_string());
        topics
            .iter()
            .for_each(|topic| run.symbols.learn("unused", &topic["topic_id"]));
    }
    run.refresh();
}

/// Creates a topic with explicit replica assignments, for other steps to produce to.
pub(super) fn create_assigned(run: &mut Run<'_>, dice: &Dice) {
    let name = ASSIGNED[usize::from(run.topics.contains_key(ASSIGNED[0]))];
    let mut topic = assigned(run, dice, name);
    topic
        .configs
        .extend(dice.percent(45).then(|| config(configs::for_records(dice))));
    send(run, dice, vec![topic], false);
}

pub(super) fn recreate(run: &mut Run<'_>, dice: &Dice) {
    if !run.may_delete_topics() {
        return;
    }
    let request = kafka::DeleteTopicsRequest::default().with_topic_names(vec![run.name(ASSIGNED[0])]);
    run.call(any_broker(dice), 5, &request.with_timeout_ms(TIMEOUT_MS));
    run.has_stale_session = !run.sessions.is_empty();
    run.refresh();
    if dice.percent(70) {
        create_assigned(run, dice);
    }
}

pub(super) fn create(run: &mut Run<'_>, dice: &Dice) {
    let topics = dice.few(|| {
        let mut topic = if dice.percent(35) {
            let mut topic = assigned(run, dice, dice.pick(&ASSIGNED));
            match dice.below(8) {
                0 => topic.num_partitions = 1,
                1 => topic.replication_factor = 1,
                2 => topic.assignments[0].partition_index = dice.pick(&[1, -1, 5]),
                3 | 4 => topic.assignments[0].broker_ids = wrong_replicas(dice),
                _ => {}
            }
            topic
        } else {
            let long = "x".repeat(240);
            let name = run.name(dice.mostly(dice.pick(&PLACED), 15, &["", "..", "bad name", &long]));
            CreatableTopic::default()
                .with_name(dice.mostly(name, 2, &[text("__cluster_metadata")]))
                .with_num_partitions(dice.mostly(1, 40, &[2, 2, -1, -1, 0, -2, 10_001]))
                .with_replication_factor(dice.mostly(1, 35, &[2, -1, -1, 0, -2, 4]))
        };
        if dice.percent(45) {
            topic.configs = dice.few(|| config(configs::any(dice)));
        }
        topic
    });
    send(run, dice, topics, dice.percent(25));
}

pub(super) fn delete(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DeleteTopics);
    let names = dice.few(|| run.any_topic(dice));
    let mut request = kafka::DeleteTopicsRequest::default().with_timeout_ms(TIMEOUT_MS);
    for name in names {
        if version < 6 {
            request.topic_names.push(run.name(name));
            continue;
        }
        let (by_name, by_id) = dice.mostly(
            dice.pick(&[(true, false), (false, true)]),
            15,
            &[(true, true), (false, false)],
        );
        let topic = DeleteTopicState::default().with_name(by_name.then(|| run.name(name)));
        request
            .topics
            .push(topic.with_topic_id(if by_id { run.id(name) } else { Uuid::nil() }));
    }
    run.call(any_broker(dice), version, &request);
    run.refresh();
}

pub(super) fn create_partitions(run: &mut Run<'_>, dice: &Dice) {
    let topics = dice.few(|| {
        let name = run.any_topic(dice);
        let before = run.topics.get(name).map_or(0, |topic| topic.replicas.len() as i32);
        let added = dice.mostly(1, 30, &[2, 0, -1]);
        let assignments = (0..dice.mostly(added, 12, &[0, 3])).map(|_| {
            let brokers = dice.mostly(replicas(dice, run.replicas(name, 0).len()), 15, &[wrong_replicas(dice)]);
            CreatePartitionsAssignment::default().with_broker_ids(brokers)
        });
        CreatePartitionsTopic::default()
            .with_name(run.name(name))
            .with_count(before + added)
            .with_assignments((ASSIGNED.contains(&name) || dice.percent(20)).then(|| assignments.collect()))
    });
    let request = kafka::CreatePartitionsRequest::default()
        .with_topics(topics)
        .with_timeout_ms(TIMEOUT_MS);
    let version = run.version(dice, ApiKey::CreatePartitions);
    run.call(any_broker(dice), version, &request.with_validate_only(dice.percent(20)));
    run.refresh();
}

pub(super) fn delete_records(run: &mut Run<'_>, dice: &Dice) {
    let (broker, topics) = run.partitions(dice);
    let partition = |index: &i32| {
        let partition = DeleteRecordsPartition::default().with_partition_index(*index);
        partition.with_offset(dice.pick(&[0, 1, 1, 2, 3, -1, -2, 99]))
    };
    let topics = topics.iter().map(|(name, indexes)| {
        let topic = DeleteRecordsTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let request = kafka::DeleteRecordsRequest::default().with_topics(topics.collect());
    let version = run.version(dice, ApiKey::DeleteRecords);
    run.has_deleted_records = true;
    run.call(To::Broker(broker), version, &request.with_timeout_ms(TIMEOUT_MS));
}

pub(super) fn elect_leaders(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ElectLeaders);
    let topics = run.partitions(dice).1.into_iter();
    let topics = topics.map(|(name, all)| {
        TopicPartitions::default()
            .with_topic(run.name(name))
            .with_partitions(all)
    });
    let request = kafka::ElectLeadersRequest::default()
        .with_election_type(if version > 0 { dice.pick(&[0, 0, 1, 1, 2]) } else { 0 })
        .with_topic_partitions(dice.percent(85).then(|| topics.collect()))
        .with_timeout_ms(TIMEOUT_MS);
    run.call(any_broker(dice), version, &request);
    if request.topic_partitions.is_none() {
        run.ignore_others("replica_election_results", "topic");
    }
}
