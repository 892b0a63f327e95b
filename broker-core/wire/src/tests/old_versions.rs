//! The API versions that Kafka 4.0 removed. Frames are spelled out byte by byte, so that the tests do not depend on the
//! field table under test.

use broker_core::config::KafkaVersion::{V3_9, V4_1, V4_4};

use super::*;

/// Version 0: the topic `t`, with one partition and one replica.
const CREATE_TOPICS: &[u8] = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\x01\0\0\0\0\0\0\0\0\0\0\x13\x88";
/// The start of a topic array that contains partition 0 of topic `t`.
const PARTITION: &[u8] = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0";

fn old_frame(api: ApiKey, version: u8, body: &[&[u8]]) -> Bytes {
    [&[0, api as u8, 0, version, 0, 0, 0, 77, 0, 0][..], &body.concat()]
        .concat()
        .into()
}

fn response(body: &[&[u8]]) -> Outcome {
    let body = body.concat();
    Outcome::Response(
        [&[0, 0, 0, 4 + body.len() as u8, 0, 0, 0, 77][..], &body]
            .concat()
            .into(),
    )
}

#[test]
fn only_kafka_3_9_serves_them() {
    let create = old_frame(ApiKey::CreateTopics, 0, &[CREATE_TOPICS]);
    for version in [V4_1, V4_4] {
        let refusal = Refusal::Unsupported { key: 19, version: 0 };
        assert_eq!(Host::of(version).exchange(create.clone()), Outcome::Refused(refusal));
    }
    let mut host = Host::of(V3_9);
    assert_eq!(host.exchange(create), response(&[b"\0\0\0\x01\0\x01t\0\0"]));

    let latest = old_frame(
        ApiKey::ListOffsets,
        0,
        &[&[0xff; 4], PARTITION, &[0xff; 8], b"\0\0\0\x01"],
    );
    assert_eq!(
        host.exchange(latest),
        response(&[PARTITION, b"\0\0\0\0\0\x01", &[0; 8]])
    );

    let in_zookeeper = old_frame(ApiKey::OffsetCommit, 0, &[b"\0\x01g", PARTITION, &[0; 10]]);
    assert_eq!(
        host.exchange(in_zookeeper),
        response(&[PARTITION, &[0, ErrorCode::UnsupportedVersion as u8]])
    );
}

#[test]
fn a_truncated_request_or_a_false_length_is_malformed() {
    let mut host = Host::of(V3_9);
    let truncated = (0..CREATE_TOPICS.len()).map(|length| &CREATE_TOPICS[..length]);
    for body in truncated.chain([&b"\x7f\xff\xff\xff\0\x01t"[..]]) {
        assert_eq!(
            host.exchange(old_frame(ApiKey::CreateTopics, 0, &[body])),
            Outcome::Refused(Refusal::Malformed)
        );
    }
}

#[test]
fn old_record_formats_are_refused_by_name() {
    for (api, version) in [(ApiKey::Produce, 2), (ApiKey::Fetch, 3)] {
        let Outcome::Refused(refusal) = Host::of(V3_9).exchange(old_frame(api, version, &[])) else {
            panic!("{api:?} was served")
        };
        assert!(refusal.to_string().contains("record formats from before Kafka 0.11"));
    }
}
