//! What a client reads from the offsets topic. `tests/interop` checks each schema with Kafka's decoder.

use broker_core::group::GroupRecord;
use broker_core::protocol::record_batch::TRANSACTIONAL;
use broker_core::protocol::{self as core, BatchBuilder, OffsetAndMetadata, RecordBatch};
use broker_core::random::Random;
use broker_core::types::{
    LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId, TopicName, TopicPartition,
};

use super::batches::with_valid_crc;
use super::*;

fn commit(topic: uuid::Uuid, offset: Option<i64>) -> GroupRecord {
    GroupRecord::OffsetCommit {
        group: "app".into(),
        partition: TopicPartition::new(TopicId(topic.as_u128()), 1),
        value: offset.map(|offset| (OffsetAndMetadata::at(Offset(offset)), Timestamp(9))),
    }
}

fn stored(records: &[GroupRecord]) -> RecordBatch {
    let mut builder = BatchBuilder::with_attributes(TRANSACTIONAL);
    for (key, value) in records.iter().map(GroupRecord::encode) {
        builder.push(Timestamp(9), Some(&key), value.as_deref(), &[]);
    }
    let batch = builder
        .build()
        .with_producer(ProducerId(7), ProducerEpoch(1), Sequence(0));
    batch.stamped(Offset(40), LeaderEpoch(2))
}

/// The batch that a client receives when the broker returns `batch` from `topic`.
fn fetched(host: &Host, names: &Names, topic: &str, batch: &RecordBatch) -> RecordBatch {
    let partition = host.context().catalog.partition_by_name(topic, 0).unwrap();
    let read = core::FetchPartitionResponse {
        records: vec![batch.clone()],
        ..core::FetchPartitionResponse::error(partition, ErrorCode::None)
    };
    let reply = core::FetchResponse::sessionless(vec![read]);
    let Outcome::Response(response) = host.canned(frame(12, &names.fetch(12)), |_| reply.clone().into()) else {
        panic!("no response")
    };
    let response: kafka::FetchResponse = decode(12, response);
    RecordBatch::parse(response.responses[0].partitions[0].records.as_ref().unwrap()).unwrap()
}

#[test]
fn only_keys_and_values_of_the_offsets_topic_change() {
    let (host, names) = Host::populated();
    let batch = stored(&[commit(names.topic_id, Some(5)), commit(names.topic_id, None)]);
    assert_eq!(fetched(&host, &names, "orders", &batch), batch);
    let read = fetched(&host, &names, TopicName::CONSUMER_OFFSETS, &batch);
    assert_eq!(read.bytes()[21..61], batch.bytes()[21..61], "the header after the CRC");
    let records = read.views().map(Result::unwrap);
    let records = Vec::from_iter(records.map(|stored| {
        (
            stored.offset.0,
            stored.key.unwrap(),
            stored.value.map(|value| (&value[2..]).get_i64()),
        )
    }));
    let key = &b"\0\x01\0\x03app\0\x06orders\0\0\0\x01"[..];
    assert_eq!(records, [(40, key, Some(5)), (41, key, None)]);
}

#[test]
fn an_inherited_offset_is_not_shown_as_deleted() {
    let (mut host, mut names) = Host::populated();
    host.exchange(names.sample(ApiKey::DeleteTopics, 5).frame);
    names.new_topic = names.topic.clone();
    let recreated = host.call(7, &names.create_topics()).topics[0].topic_id;
    let batch = stored(&[commit(recreated, Some(5)), commit(names.topic_id, None)]);
    let read = fetched(&host, &names, TopicName::CONSUMER_OFFSETS, &batch);
    assert_eq!(
        Vec::from_iter(read.views().map(|record| record.unwrap().value.is_some())),
        [true]
    );
    assert_eq!(read.next_offset(), batch.next_offset());
}

#[test]
fn a_mutated_batch_is_translated_or_passed_on() {
    let (host, names) = Host::populated();
    let valid = stored(&[commit(names.topic_id, Some(5)), commit(names.topic_id, None)]);
    let (mut random, mut translated) = (Random::new(1, "offsets"), 0);
    for _ in 0..fuzz::inputs() / 5 {
        let Ok(batch) = RecordBatch::parse(&with_valid_crc(fuzz::mutate(&mut random, valid.bytes()))) else {
            continue;
        };
        let read = fetched(&host, &names, TopicName::CONSUMER_OFFSETS, &batch);
        assert!(
            read == batch || read.views().all(|record| record.is_ok()),
            "{:x}",
            batch.bytes()
        );
        translated += u64::from(read != batch);
    }
    assert!(translated > fuzz::inputs() / 50, "the mutations are too harsh");
}
