//! Tests that the `wire` crate can decode what this module encodes. `tests/interop/test_confirm.py` tests the same
//! against a real node.

use std::time::Duration;

use broker_core::digest::digest_of;
use broker_core::protocol::{Acks, BatchBuilder, IsolationLevel, OffsetSpec};
use broker_core::trace::{PartitionChanged, TopicCreated};
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch, Timestamp, TopicId, TopicPartition};
use kafka_protocol::messages::api_versions_response::ApiVersion;

use super::*;

const ORDERS: TopicId = TopicId(7);

fn codec() -> Codec {
    let mut codec = Codec::with(&BrokerConfig::default(), Placement::new());
    codec.observe(&Event::TopicCreated(TopicCreated {
        offset: Offset(1),
        name: "orders".into(),
        topic: ORDERS,
        config: Box::default(),
    }));
    codec.observe(&Event::PartitionChanged(PartitionChanged {
        offset: Offset(2),
        partition: TopicPartition::new(ORDERS, 0),
        replicas: vec![NodeId(1)],
        isr: vec![NodeId(1)],
        leader: Some(NodeId(1)),
        leader_epoch: LeaderEpoch(3),
        partition_epoch: PartitionEpoch(3),
        elr: Box::default(),
    }));
    codec
}

fn list_offsets() -> Request {
    Request::from(core::ListOffsetsRequest {
        isolation: IsolationLevel::ReadCommitted,
        partitions: vec![(
            TopicPartition::new(ORDERS, 0),
            Some(LeaderEpoch(3)),
            OffsetSpec::Earliest,
        )],
    })
}

fn pending(request: Request) -> Pending {
    let frame = codec().encode(&request, None).unwrap();
    Pending::new(request, &frame)
}

#[test]
fn an_encoded_request_is_read_back() {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(5), Some(b"key"), Some(b"value"), &[]);
    let produce = Request::from(core::ProduceRequest {
        acks: Acks::All,
        timeout: Duration::from_secs(3),
        partitions: vec![(TopicPartition::new(ORDERS, 0), batch.build())],
        transaction: None,
    });
    let renewal = core::AcknowledgementBatch {
        first_offset: Offset(4),
        last_offset: Offset(5),
        types: vec![core::AcknowledgeType::Renew, core::AcknowledgeType::Reject],
    };
    let share_fetch = Request::from(core::ShareFetchRequest {
        group: "billing".into(),
        member: "worker".into(),
        session_epoch: core::ShareSessionEpoch(1),
        max_wait_ms: 2,
        min_bytes: 3,
        max_bytes: 4,
        max_records: 5,
        batch_size: 6,
        acquire_mode: broker_core::config::AcquireMode::RecordLimit,
        is_renew_ack: true,
        partitions: vec![(TopicPartition::new(ORDERS, 0), vec![renewal])],
        forgotten: vec![TopicPartition::new(ORDERS, 1)],
    });
    for request in [produce, list_offsets(), share_fetch] {
        let frame = codec().encode(&request, None).unwrap();
        assert_eq!(api_of(&frame), Some(request.api_key()));
        let described = codec().describe(NodeId(1), frame.slice(SIZE..));
        assert_eq!(digest_of(&described), digest_of(&request), "{described:?}");
    }
}

#[test]
fn only_the_versions_of_known_apis_are_capped() {
    const FETCH: i16 = 1;
    let request = pending(Request::from(core::ApiVersionsRequest {
        client_software_name: "test".into(),
        client_software_version: "1".into(),
    }));
    let apis = [FETCH, 999].map(|key| ApiVersion::default().with_api_key(key).with_max_version(99));
    let offer = kafka::ApiVersionsResponse::default().with_api_keys(apis.into());
    let frame = write_frame(&ResponseHeader::default(), &offer, request.version).unwrap();
    let (_, forwarded) = codec().decode(&request, frame).unwrap();
    let (_, capped) = read_response::<kafka::ApiVersionsResponse>(&forwarded, request.version).unwrap();
    let newest = Vec::from_iter(capped.api_keys.iter().map(|api| api.max_version));
    assert_eq!(newest, [ApiKey::Fetch.version().max_version, 99]);
}

#[test]
fn a_truncated_response_is_an_error() {
    let result = codec().decode(&pending(list_offsets()), Bytes::from_static(&[0, 0, 0, 2, 0, 0]));
    assert!(result.unwrap_err().contains("response to ListOffsets"));
}
