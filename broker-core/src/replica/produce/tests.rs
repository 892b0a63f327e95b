//! The leader's validation of produced records, with cases from Kafka's `LogValidatorTest`.
//!
//! Omitted, because Trial does not model them: older message formats, several batches per partition in one request, and
//! per-record errors in the response. Batches that are rejected for their header are covered by the tests of `replica`
//! and `log`.

use core::time::Duration;

use super::*;
use crate::config::{CleanupPolicy, Quirks, TopicCompression, TopicConfig};
use crate::fixtures;
use crate::log::{Log, LogConfig, Read};
use crate::machine::{Instant, Now, Outbox};
use crate::protocol::record_batch::HEADER_SIZE;
use crate::protocol::{BatchBuilder, Codecs};
use crate::random::Random;
use crate::types::{BrokerEpoch, Compression, NodeId, TopicId};

const LEADER: NodeId = NodeId(1);

/// A timestamp relative to the arrival of the batches.
fn at(milliseconds: i64) -> Timestamp {
    Timestamp(Now::at(Instant(0)).wall.0 + milliseconds)
}

/// A batch with the given keys and timestamps. An empty key stands for no key.
fn batch(records: &[(&str, Timestamp)]) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for (key, timestamp) in records {
        let key = Some(key.as_bytes()).filter(|key| !key.is_empty());
        builder.push(*timestamp, key, Some(b"value"), &[]);
    }
    builder.build()
}

/// Sends a batch to the leader of a new partition, and returns the batch as stored in the log.
fn send(config: &TopicConfig, batch: &RecordBatch) -> Result<RecordBatch, ErrorCode> {
    let (mut rng, mut out) = (Random::new(1, "produce"), Outbox::default());
    let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
    let id = TopicPartition::new(TopicId(100), 0);
    let log_config = LogConfig::of_topic(config, 1 << 20, Quirks::NONE);
    let log = Log::new(id, log_config, Offset::ZERO);
    let mut partition = Partition::new(id, config.clone(), Quirks::NONE, log, Offset::ZERO);
    let unfenced = [(LEADER, BrokerEpoch(1))].into();
    let view = View {
        id: LEADER,
        lag_time_max: Duration::ZERO,
        unfenced: &unfenced,
        codecs: codecs::<BROKER>(),
    };
    let state = fixtures::partition_state(Some(LEADER), [LEADER].into(), [LEADER].into());
    partition.apply(&mut ctx, view, state);
    append(
        &mut ctx,
        view,
        &mut partition,
        Acks::All,
        batch,
        AppendOrigin::unverified(Writer::Client),
    )?;
    let log = partition.log();
    match log.read(Offset::ZERO, log.log_end_offset(), u64::MAX) {
        Ok(Read::Batches(batches)) => Ok(batches[0].clone()),
        other => panic!("{other:?}"),
    }
}

/// The compression levels of the producer and of the broker, which show who compressed a batch.
const PRODUCER: u8 = 9;
const BROKER: u8 = 1;

/// Fake codecs that prefix the records with the codec's id and the level.
fn codecs<const LEVEL: u8>() -> Codecs {
    Codecs {
        compress: |codec, records| [&[codec as u8, LEVEL], records].concat(),
        decompress: |codec, bytes, _| Some(bytes.strip_prefix(&[codec as u8])?.get(1..)?.to_vec()),
    }
}

#[test]
fn every_record_needs_its_time_and_in_a_compacted_topic_a_key() {
    let plain = TopicConfig {
        message_timestamp_before_max_ms: 10_000,
        message_timestamp_after_max_ms: 1_000,
        ..TopicConfig::default()
    };
    let stamped = TopicConfig {
        message_timestamp_type: TimestampType::LogAppendTime,
        ..plain.clone()
    };
    let compacted = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        ..plain.clone()
    };
    let (no_time, no_key) = (Err(ErrorCode::InvalidTimestamp), Err(ErrorCode::InvalidRecord));
    for (name, config, records, expected) in [
        ("as old as it may be", &plain, &[("", at(-10_000))][..], Ok(())),
        ("too old", &plain, &[("", at(-10_001))], no_time),
        ("as far ahead as it may be", &plain, &[("", at(1_000))], Ok(())),
        ("too far ahead", &plain, &[("", at(1_001))], no_time),
        ("no time", &plain, &[("", Timestamp::NONE)], Ok(())),
        (
            "one of three",
            &plain,
            &[("", at(0)), ("", at(1_001)), ("", at(0))],
            no_time,
        ),
        (
            "the leader stamps them",
            &stamped,
            &[("", at(1_001)), ("", at(-10_001))],
            Ok(()),
        ),
        ("a key", &compacted, &[("a", at(0))], Ok(())),
        ("no key", &compacted, &[("", at(0))], no_key),
        (
            "one of them has no key",
            &compacted,
            &[("a", at(0)), ("", at(0))],
            no_key,
        ),
        ("neither key nor time", &compacted, &[("", at(1_001))], no_key),
        // An invalid timestamp takes precedence over a missing key, in either order.
        (
            "no key, then no time",
            &compacted,
            &[("", at(0)), ("a", at(1_001))],
            no_time,
        ),
        (
            "no time, then no key",
            &compacted,
            &[("a", at(1_001)), ("", at(0))],
            no_time,
        ),
    ] {
        assert_eq!(send(config, &batch(records)).map(drop), expected, "{name}");
    }
}

#[test]
fn a_batch_has_as_many_records_as_it_says() {
    for (count, expected) in [
        (1, Err(ErrorCode::InvalidRecord)),
        (2, Ok(())),
        (3, Err(ErrorCode::InvalidRecord)),
    ] {
        let mut bytes = batch(&[("a", at(0)), ("b", at(0))]).bytes().to_vec();
        bytes[23..27].copy_from_slice(&(count - 1_i32).to_be_bytes());
        bytes[57..61].copy_from_slice(&count.to_be_bytes());
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
        let batch = RecordBatch::parse(&bytes.into()).expect("its header is sound");
        assert_eq!(send(&TopicConfig::default(), &batch).map(drop), expected, "{count}");
    }
}

#[test]
fn a_leader_that_stamps_records_changes_only_their_header() {
    let config = TopicConfig {
        message_timestamp_type: TimestampType::LogAppendTime,
        ..TopicConfig::default()
    };
    let sent = batch(&[("a", at(-5)), ("b", at(7))]);
    let stored = send(&config, &sent).expect("it is taken");
    assert_eq!(stored.timestamp_type(), TimestampType::LogAppendTime);
    assert_eq!((stored.base_timestamp(), stored.max_timestamp()), (at(-5), at(0)));
    assert_eq!(stored.bytes()[HEADER_SIZE..], sent.bytes()[HEADER_SIZE..]);
    assert!(
        stored
            .views()
            .all(|record| record.expect("a record").timestamp == at(0))
    );
}

/// Retention and timestamp lookups use the max timestamp, so it must come from the records, whatever the producer's
/// header says.
#[test]
fn only_the_leader_says_what_the_header_says_of_time() {
    let created = TopicConfig::default();
    let stamped = TopicConfig {
        message_timestamp_type: TimestampType::LogAppendTime,
        ..TopicConfig::default()
    };
    let sent = batch(&[("a", at(-5)), ("b", at(7)), ("c", at(3))]);
    let far = sent
        .clone()
        .with_timestamps(TimestampType::CreateTime, Timestamp(i64::MAX));
    assert_eq!(send(&created, &far).expect("it is taken").max_timestamp(), at(7));
    let by_producer = sent.with_timestamps(TimestampType::LogAppendTime, at(9));
    let stored = send(&created, &by_producer).expect("it is taken");
    assert_eq!(
        (stored.timestamp_type(), stored.max_timestamp()),
        (TimestampType::CreateTime, at(9))
    );
    assert_eq!(send(&stamped, &by_producer), Err(ErrorCode::InvalidTimestamp));
}

#[test]
fn records_are_compressed_again_only_for_another_codec() {
    use TopicCompression as Topic;
    let plain = batch(&[("a", at(0)), ("b", at(0))]);
    for (configured, sent, expected) in [
        (Topic::Producer, Compression::None, None),
        (Topic::Producer, Compression::Gzip, Some((Compression::Gzip, PRODUCER))),
        (Topic::Gzip, Compression::Gzip, Some((Compression::Gzip, PRODUCER))),
        (Topic::Gzip, Compression::None, Some((Compression::Gzip, BROKER))),
        (Topic::Gzip, Compression::Zstd, Some((Compression::Gzip, BROKER))),
        (Topic::Uncompressed, Compression::Gzip, None),
    ] {
        let config = TopicConfig {
            compression_type: configured,
            ..TopicConfig::default()
        };
        let batch = plain.clone().compressed(sent, codecs::<PRODUCER>());
        let stored = send(&config, &batch).expect("it is taken");
        let records = &stored.bytes()[HEADER_SIZE..];
        let (codec, level) = expected.unwrap_or((Compression::None, 0));
        assert_eq!(stored.compression(), codec as i16, "{configured:?} {sent:?}");
        assert!(level == 0 || records[1] == level, "{configured:?} {sent:?}");
        let read = stored.decompressed(codecs::<BROKER>()).expect("it is whole");
        assert_eq!(read.bytes()[HEADER_SIZE..], plain.bytes()[HEADER_SIZE..]);
    }
}

#[test]
fn a_batch_may_be_as_large_as_the_topic_says() {
    let batch = batch(&[("a", at(0))]);
    let size = batch.size() as u32;
    let too_large = Err(ErrorCode::MessageTooLarge);
    for (name, compression_type, max_message_bytes, expected) in [
        ("as large", TopicCompression::Producer, size, Ok(())),
        ("larger", TopicCompression::Producer, size - 1, too_large),
        // The fake codecs add two bytes.
        ("as large then", TopicCompression::Gzip, size + 2, Ok(())),
        ("larger then", TopicCompression::Gzip, size + 1, too_large),
    ] {
        let config = TopicConfig {
            compression_type,
            max_message_bytes,
            ..TopicConfig::default()
        };
        assert_eq!(send(&config, &batch).map(drop), expected, "{name}");
    }
}

#[test]
fn the_limit_after_decompression_applies_to_each_compressed_record() {
    let plain = batch(&[("a", at(0)), ("b", at(0))]);
    let compressed = plain.clone().compressed(Compression::Gzip, codecs::<PRODUCER>());
    // A record's length takes one byte.
    let record = (plain.size() as u32 - HEADER_SIZE as u32) / 2 - 1;
    for (batch, max_decompressed_message_bytes, expected) in [
        (&compressed, record, Ok(())),
        (&compressed, record - 1, Err(ErrorCode::InvalidRecord)),
        (&plain, 1, Ok(())),
    ] {
        let config = TopicConfig {
            max_decompressed_message_bytes,
            ..TopicConfig::default()
        };
        assert_eq!(send(&config, batch).map(drop), expected);
    }
}

#[test]
fn a_batch_must_fit_into_a_segment_as_it_is_stored() {
    let batch = batch(&[("a", at(0))]);
    let too_large = Err(ErrorCode::RecordListTooLarge);
    for (compression_type, segment_bytes, expected) in [
        (TopicCompression::Producer, batch.size(), Ok(())),
        (TopicCompression::Producer, batch.size() - 1, too_large),
        // The fake codecs add two bytes.
        (TopicCompression::Gzip, batch.size() + 1, too_large),
    ] {
        let config = TopicConfig {
            compression_type,
            segment_bytes,
            ..TopicConfig::default()
        };
        assert_eq!(send(&config, &batch).map(drop), expected, "{segment_bytes}");
    }
}
