use broker_core::disk::{DiskReply, FileName, OpId};
use broker_core::machine::{Input, RequestId};
use broker_core::protocol::{FetchMetadata, FetchPartition, FetchRequest, IsolationLevel, Request};
use broker_core::trace::{self, Event, LogState};
use broker_core::types::{GroupEpoch, LeaderEpoch};

use super::*;

struct OneTopic;

impl Names for OneTopic {
    fn node(&self, node: NodeId) -> String {
        format!("broker {node}")
    }

    fn topic(&self, topic: TopicId) -> Option<TopicName> {
        (topic == TopicId(100)).then(|| "orders".into())
    }

    fn member(&self, _: &MemberId) -> Option<NodeId> {
        None
    }

    fn peer(&self, _: NodeId, _: ConnectionId) -> Option<NodeId> {
        Some(NodeId(2))
    }
}

const DESCRIBER: Describer<'static> = Describer(&OneTopic);

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new(TopicId(100), partition)
}

#[test]
fn errors_have_kafkas_names() {
    for (error, name) in [
        (ErrorCode::None, "NONE"),
        (ErrorCode::NotLeaderOrFollower, "NOT_LEADER_OR_FOLLOWER"),
        (ErrorCode::KafkaStorageError, "KAFKA_STORAGE_ERROR"),
        (ErrorCode::InvalidTopic, "INVALID_TOPIC_EXCEPTION"),
    ] {
        assert_eq!(error_name(error), name);
    }
}

#[test]
fn files_are_named_by_topic() {
    let (partition, base_offset) = (orders(2), Offset(7));
    for (file, name) in [
        (
            FileName::Segment { partition, base_offset },
            "orders/2/00000000000000000007.log",
        ),
        (
            FileName::SegmentIndex { partition, base_offset },
            "orders/2/00000000000000000007.index",
        ),
        (
            FileName::LogBeginning {
                partition: TopicPartition::CLUSTER_METADATA,
            },
            "__cluster_metadata/0/log-beginning",
        ),
        (FileName::QuorumState, "quorum-state"),
    ] {
        let done = Input::Disk {
            op: OpId(5),
            file: Some(file),
            result: Ok(DiskReply::Done),
        };
        assert_eq!(
            DESCRIBER.input(NodeId(1), &done),
            format!("disk operation 5 on {name} completed")
        );
    }
}

#[test]
fn requests_and_responses_name_their_api_and_error() {
    let request = Request::from(FetchRequest {
        replica: None,
        metadata: FetchMetadata::INITIAL.next(3),
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1 << 20,
        isolation: IsolationLevel::ReadUncommitted,
        partitions: vec![FetchPartition {
            partition: orders(0),
            current_leader_epoch: None,
            fetch_offset: Offset(608),
            last_fetched_epoch: None,
            log_start_offset: Offset(-1),
            max_bytes: 1 << 20,
        }],
        forgotten: [orders(1)].into(),
        rack: None,
    });
    let (connection, id) = (ConnectionId::Outbound(1), RequestId(9));
    assert_eq!(
        DESCRIBER.sent_request(NodeId(1), connection, id, &request),
        "sent Fetch request 9 to broker 2: orders/0 from offset 608, forget orders/1 (incremental)"
    );
    let body = request.error_response(ErrorCode::FetchSessionIdNotFound);
    assert_eq!(
        DESCRIBER.input(NodeId(1), &Input::Response { connection, id, body }),
        "received Fetch response 9 from broker 2: FETCH_SESSION_ID_NOT_FOUND"
    );
}

#[test]
fn counts_agree_with_their_nouns() {
    let rebuilt = Event::LogStateRebuilt(trace::LogStateRebuilt {
        partition: orders(0),
        log: LogState {
            epochs: vec![(LeaderEpoch(0), Offset::ZERO)],
            producers: Vec::new(),
        },
    });
    assert_eq!(
        DESCRIBER.event(&rebuilt),
        "rebuilt the state of orders/0: it has 1 leader epoch and 0 producers"
    );
    let changed = Event::GroupChanged(trace::GroupChanged {
        group: "billing".into(),
        state: GroupState::Reconciling,
        epoch: GroupEpoch(9),
        members: 1,
    });
    assert_eq!(
        DESCRIBER.event(&changed),
        "group billing is reconciling (epoch 9, 1 member)"
    );
}

#[test]
fn unprintable_keys_are_shown_in_hex() {
    assert_eq!(key(b"customer-17"), "customer-17");
    assert_eq!(key(b"a\n"), "0x610a");
    assert_eq!(key(&[0xff, 0]), "0xff00");
}
