//! Produce and InitProducerId, without transactions.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{self as kafka, ApiKey};

use super::{Partitions, any_broker};
use crate::batch::{Batch, FLAWS, Flaw};
use crate::cluster::{frame, text, wait_for};
use crate::dice::Dice;
use crate::run::{Run, To};

pub(super) fn request(
    run: &Run<'_>,
    version: i16,
    topics: &Partitions,
    mut records: impl FnMut() -> Bytes,
) -> kafka::ProduceRequest {
    let topics = topics.iter().map(|(name, indexes)| {
        let data = |index: &i32| {
            PartitionProduceData::default()
                .with_index(*index)
                .with_records(Some(records()))
        };
        let topic = TopicProduceData::default().with_partition_data(indexes.iter().map(data).collect());
        match version {
            13.. => topic.with_topic_id(run.id(name)),
            _ => topic.with_name(run.name(name)),
        }
    });
    let request = kafka::ProduceRequest::default().with_topic_data(topics.collect());
    request.with_acks(-1).with_timeout_ms(100_000)
}

pub(super) fn batch(run: &Run<'_>, dice: &Dice) -> Batch {
    Batch {
        count: dice.pick(&[1, 1, 2, 3]),
        timestamp: run.symbols.origin + 10 * dice.below(10) as i64,
        producer: (-1, -1, -1),
        flaw: None,
    }
}

pub(super) fn plain(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Produce);
    let (broker, topics) = run.partitions(dice);
    let flaw = dice.percent(30).then(|| dice.pick(FLAWS));
    let mut flaws = flaw.into_iter();
    let request = request(run, version, &topics, || {
        let flaw = flaws.next();
        Batch {
            flaw,
            ..batch(run, dice)
        }
        .encode(dice)
    });
    let (to, request) = (
        To::Broker(broker),
        request.with_acks(dice.mostly(-1, 40, &[1, 1, 1, 0, 0, 2])),
    );
    if request.acks == 0 {
        // With `acks=0` there is no response, and a failure closes the connection. Send a second request to find out
        // which happened.
        let next = frame(0, &kafka::ApiVersionsRequest::default());
        run.connection(to).send(&[frame(version, &request), next]);
        let response = run.connection(to).receive::<kafka::ApiVersionsRequest>(0);
        let response = if response.is_string() { response } else { "none".into() };
        run.add_exchange(to, version, &request, response);
    } else {
        run.call(to, version, &request);
    }
    match flaw {
        Some(Flaw::ProducerEpoch | Flaw::RecordOffsets | Flaw::UnknownAttribute) => run.diverge("malformed-batches"),
        // In these versions, Kafka fails the whole request, and appends to no partition.
        Some(Flaw::UnknownCodec) if version < 7 => run.diverge("malformed-batches"),
        Some(Flaw::Garbage | Flaw::UnknownCodec) => {
            run.accept("malformed-batches", "error_code");
            run.accept("malformed-batches", "log_start_offset");
        }
        Some(Flaw::BaseOffset | Flaw::Control | Flaw::Count | Flaw::LastOffsetDelta | Flaw::NoRecords) => {
            run.accept("malformed-batches", "log_start_offset");
        }
        Some(Flaw::Future | Flaw::Past | Flaw::LogAppendTime) => run.accept("produce-details", "record_errors"),
        _ => {}
    }
    await_replication(run, &topics);
}

/// Usually sends the producer's next batch, and sometimes a retry, a sequence gap or a different epoch.
pub(super) fn idempotent(run: &mut Run<'_>, dice: &Dice) {
    if run.producer.id.is_none() {
        init_producer_id(run, dice);
    }
    let Some(id) = run.producer.id else { return };
    let version = run.version(dice, ApiKey::Produce).max(3);
    let partition = run.partition(dice);
    let sent = run.producer.batches.get(&partition).cloned().unwrap_or_default();
    let fresh = batch(run, dice);
    let next = sent
        .last()
        .map_or(0, |(first, count)| first.wrapping_add(*count) & i32::MAX);
    let current = run.producer.epoch;
    let (epoch, (sequence, count)) = match dice.below(100) {
        0..20 if !sent.is_empty() => (current, dice.pick(&sent)),
        20..32 => (
            current,
            (dice.pick(&[next.wrapping_add(1), next - 1, 0, i32::MAX]), fresh.count),
        ),
        32..42 => (current + 1, (dice.pick(&[0, 0, next]), fresh.count)),
        42..50 if current > 0 => (current - 1, (next, fresh.count)),
        _ => (current, (next, fresh.count)),
    };
    let producer = (id, epoch, sequence);
    let topics = vec![(partition.0, vec![partition.1])];
    let request = request(run, version, &topics, || {
        Batch {
            count,
            producer,
            ..fresh
        }
        .encode(dice)
    });
    let to = To::Broker(run.leader_mostly(dice, partition));
    let response = run.call(to, version, &request);
    if sequence < 0 {
        run.accept("malformed-batches", "log_start_offset");
    } else if sent.contains(&(sequence, count)) {
        run.accept("produce-details", "log_append_time_ms");
    }
    if response["responses"][0]["partition_responses"][0]["error_code"] == 0 {
        if epoch != current {
            run.producer.epoch = epoch;
            run.producer.batches.clear();
        }
        let batches = run.producer.batches.entry(partition).or_default();
        if !batches.contains(&(sequence, count)) {
            batches.push((sequence, count));
        }
    }
    await_replication(run, &topics);
}

pub(super) fn init_producer_id(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::InitProducerId);
    let mut request = kafka::InitProducerIdRequest::default()
        .with_transactional_id(dice.percent(5).then(|| text("")))
        .with_transaction_timeout_ms(dice.pick(&[60_000, 0, -1]));
    if version >= 3 {
        let id = run.producer.id.unwrap_or(1 << 40);
        let (id, epoch) = dice.mostly((-1, -1), 30, &[(id, 0), (id, 7), (id, -1), (-1, 0)]);
        request = request.with_producer_id(id.into()).with_producer_epoch(epoch);
    }
    let response = run.call(any_broker(dice), version, &request);
    if response["error_code"] == 0 {
        run.symbols.learn("producer_id", &response["producer_id"]);
        run.producer = Default::default();
        run.producer.id = response["producer_id"].as_i64();
    }
}

/// Waits until the high watermarks have reached the ends of the logs.
pub(super) fn await_replication(run: &mut Run<'_>, topics: &Partitions) {
    // Let the clock advance, so that with `LogAppendTime` each batch gets a later time than the previous one.
    std::thread::sleep(Duration::from_millis(2));
    for (topic, index) in topics
        .iter()
        .flat_map(|(topic, all)| all.iter().map(move |index| (topic, *index)))
    {
        let [leader, _, ..] = *run.replicas(topic, index) else {
            continue;
        };
        let end = OffsetForLeaderTopic::default()
            .with_topic(run.name(topic))
            .with_partitions(vec![OffsetForLeaderPartition::default().with_partition(index)]);
        let end = kafka::OffsetForLeaderEpochRequest::default().with_topics(vec![end]);
        let latest = ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_timestamp(-1);
        let latest = ListOffsetsTopic::default()
            .with_name(run.name(topic))
            .with_partitions(vec![latest]);
        let latest = kafka::ListOffsetsRequest::default()
            .with_topics(vec![latest])
            .with_replica_id((-1).into());
        let connection = run.connection(To::Broker(leader));
        let end = connection.call(4, &end)["topics"][0]["partitions"][0]["end_offset"].as_i64();
        wait_for("replication", || {
            (connection.call(5, &latest)["topics"][0]["partitions"][0]["offset"].as_i64() >= end).then_some(())
        });
    }
}
