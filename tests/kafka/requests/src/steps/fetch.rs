//! Fetch, ListOffsets and OffsetForLeaderEpoch.

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{self as kafka, ApiKey};
use serde_json::Value;

use super::Partitions;
use crate::dice::Dice;
use crate::run::{ASSIGNED, Run, To};
use crate::tree::{int, items};

/// The first version of Fetch with topic ids.
const TOPIC_ID_VERSION: i16 = 13;
const MAX_TIMESTAMP: i64 = -3;

/// Picks the current leader epoch to send. The real epoch is 0, since there are no faults.
fn current_epoch(dice: &Dice) -> i32 {
    dice.mostly(0, 40, &[-1, -1, -1, -1, -1, -1, 1, -2])
}

fn request(run: &Run<'_>, dice: &Dice, version: i16, topics: &Partitions) -> kafka::FetchRequest {
    let partition = |index: &i32| {
        FetchPartition::default()
            .with_partition(*index)
            .with_current_leader_epoch(if version >= 9 { current_epoch(dice) } else { -1 })
            .with_fetch_offset(dice.mostly(0, 45, &[1, 1, 2, 2, 3, 5, 99, -1]))
            .with_last_fetched_epoch(if version >= 12 {
                dice.mostly(-1, 15, &[0, 0, 1])
            } else {
                -1
            })
            .with_partition_max_bytes(dice.mostly(1 << 20, 20, &[0, 1, 200]))
    };
    let topics = topics.iter().map(|(name, indexes)| {
        let topic = FetchTopic::default().with_partitions(indexes.iter().map(partition).collect());
        match version {
            TOPIC_ID_VERSION.. => topic.with_topic_id(run.id(name)),
            _ => topic.with_topic(run.name(name)),
        }
    });
    kafka::FetchRequest::default()
        .with_topics(topics.collect())
        .with_max_wait_ms(dice.pick(&[0, 0, 10, -1]))
        .with_min_bytes(dice.pick(&[0, 1, 1, 1 << 20]))
        .with_max_bytes(dice.mostly(1 << 24, 15, &[0, 1]))
        .with_isolation_level(dice.pick(&[0, 1]))
}

fn call(run: &mut Run<'_>, to: To, version: i16, request: &kafka::FetchRequest) -> Value {
    let response = run.call(to, version, request);
    let starts_within_transaction = |partition: &Value| {
        let [start, stable, end] =
            ["log_start_offset", "last_stable_offset", "high_watermark"].map(|of| partition[of].as_i64());
        start > Some(0) && start == stable && stable < end
    };
    let mut partitions = items(&response["responses"])
        .iter()
        .flat_map(|topic| items(&topic["partitions"]));
    if partitions.any(starts_within_transaction) {
        run.accept("stable-offset-at-log-start", "last_stable_offset");
    }
    response
}

fn follows(run: &Run<'_>, broker: i32, topic: &str, index: i32) -> bool {
    run.replicas(topic, index)
        .iter()
        .skip(1)
        .any(|replica| *replica == broker)
}

pub(super) fn full(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Fetch);
    let (broker, topics) = run.partitions(dice);
    let mut request = request(run, dice, version, &topics);
    if (7..TOPIC_ID_VERSION).contains(&version) {
        (request.session_id, request.session_epoch) = dice.mostly((0, -1), 20, &[(0, 0), (0, 0), (77, 1), (0, 1)]);
    }
    let response = call(run, To::Broker(broker), version, &request);
    if request.session_epoch == 0 {
        run.accept("fetch-sessions", "session_id");
        let close = kafka::FetchRequest::default().with_session_id(int(&response["session_id"]));
        run.connection(To::Broker(broker)).call(version, &close);
    }
    let is_follower = |(topic, all): &(&str, Vec<i32>)| all.iter().any(|index| follows(run, broker, topic, *index));
    if version >= 11 && topics.iter().any(is_follower) {
        run.accept("follower-fetch", "");
    }
}

/// A valid `read_committed` fetch of one partition.
pub(super) fn committed(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Fetch);
    let (topic, index) = run.partition(dice);
    let mut request = request(run, dice, version, &vec![(topic, vec![index])]).with_isolation_level(1);
    let partition = &mut request.topics[0].partitions[0];
    (partition.current_leader_epoch, partition.last_fetched_epoch) = (-1, -1);
    partition.fetch_offset = dice.mostly(0, 40, &[1, 2, 3, 4, 6]);
    let leader = run.replicas(topic, index).first().copied();
    call(run, To::Broker(leader.unwrap_or(1)), version, &request);
}

/// Usually continues the last fetch session, and otherwise opens a new one.
pub(super) fn in_session(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Fetch).max(TOPIC_ID_VERSION);
    let (leader, mut topics) = run.partitions(dice);
    let last = run.sessions.last().copied().filter(|_| dice.percent(92));
    let (broker, id, next) = last.unwrap_or((leader, 0, 0));
    let epoch = dice.mostly(next, 12, &[0, -1, next + 1]);
    for (topic, indexes) in &mut topics {
        // Leave out partitions that this broker follows, or might follow once they are created.
        indexes.retain(|index| match run.replicas(topic, *index) {
            [] => *index != 0 || !ASSIGNED.contains(topic),
            _ => !follows(run, broker, topic, *index),
        });
    }
    topics.retain(|(_, indexes)| !indexes.is_empty() && (epoch <= 0 || dice.percent(50)));
    if epoch == 0 && topics.is_empty() && dice.percent(80) {
        return;
    }
    let mut request = request(run, dice, version, &topics)
        .with_session_id(id)
        .with_session_epoch(epoch);
    let (topic, index) = run.partition(dice);
    if epoch > 0 && dice.percent(25) && !topics.iter().any(|(name, all)| *name == topic && all.contains(&index)) {
        let forgotten = ForgottenTopic::default().with_topic_id(run.id(topic));
        request
            .forgotten_topics_data
            .push(forgotten.with_partitions(vec![index]));
    }
    let response = call(run, To::Session(broker), version, &request);
    if epoch == 0 && topics.is_empty() {
        run.diverge("fetch-sessions");
    } else if run.has_stale_session {
        run.accept("fetch-sessions", "responses");
        run.accept("fetch-sessions", "node_endpoints");
    } else if epoch == 1 && request.max_bytes <= 1 {
        // With so small a limit, only the first partition with records returns any, and Kafka and Trial may read a
        // session's partitions in a different order.
        run.accept("fetch-sessions", "partitions");
    }
    let returned_id = int(&response["session_id"]);
    if returned_id > 0 {
        run.symbols.learn("session_id", &response["session_id"]);
        run.sessions.retain(|(_, known, _)| *known != returned_id);
        run.sessions.push((broker, returned_id, epoch + 1));
    }
}

pub(super) fn list_offsets(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ListOffsets);
    let (broker, topics) = if version == 0 {
        run.distinct_partitions(dice)
    } else {
        run.partitions(dice)
    };
    let partition = |index: &i32| {
        let time = run.symbols.origin + dice.below(110) as i64;
        ListOffsetsPartition::default()
            .with_partition_index(*index)
            .with_current_leader_epoch(if version >= 4 { current_epoch(dice) } else { -1 })
            .with_timestamp(dice.mostly(time, 65, &[-1, -1, -2, -2, -3, -3, -4, -5, -6, 0]))
    };
    let topics = topics.iter().map(|(name, indexes)| {
        let topic = ListOffsetsTopic::default().with_name(run.name(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let request = kafka::ListOffsetsRequest::default()
        .with_replica_id((-1).into())
        .with_isolation_level(if version >= 2 { dice.pick(&[0, 1]) } else { 0 })
        .with_timeout_ms(60_000)
        .with_topics(topics.collect());
    run.call(To::Broker(broker), version, &request);
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    if version == 0 && partitions.clone().any(|partition| partition.timestamp >= 0) {
        run.accept("oldest-requests", "offset");
    }
    if run.has_deleted_records && partitions.any(|partition| partition.timestamp == MAX_TIMESTAMP) {
        for field in ["offset", "timestamp", "leader_epoch"] {
            run.accept("max-timestamp", field);
        }
    }
}

pub(super) fn offset_for_leader_epoch(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::OffsetForLeaderEpoch);
    let (broker, topics) = run.partitions(dice);
    let partition = |index: &i32| {
        OffsetForLeaderPartition::default()
            .with_partition(*index)
            .with_current_leader_epoch(current_epoch(dice))
            .with_leader_epoch(dice.pick(&[0, 0, 1, -1]))
    };
    let topics = topics.iter().map(|(name, indexes)| {
        let topic = OffsetForLeaderTopic::default().with_topic(run.name(name));
        topic.with_partitions(indexes.iter().map(partition).collect())
    });
    let request = kafka::OffsetForLeaderEpochRequest::default().with_replica_id((-1).into());
    run.call(To::Broker(broker), version, &request.with_topics(topics.collect()));
}
