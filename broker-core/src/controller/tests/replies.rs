//! Tests of when responses are sent, and of how a node that is not the active controller responds.

use super::*;
use crate::fixtures;
use crate::protocol::{AllocateProducerIdsRequest, AlterPartitionRequest, DeleteTopicsRequest, TopicReference};

fn every_request() -> Vec<Request> {
    let (broker, broker_epoch) = (NodeId(1), BrokerEpoch(1));
    let topic = NewTopic::new(TopicName::from("orders"), 1, 1, TopicConfig::default());
    [
        fixtures::registration(broker, 1).into(),
        BrokerHeartbeatRequest {
            broker,
            broker_epoch,
            current_metadata_offset: Offset(2),
            want_fence: false,
            want_shut_down: false,
        }
        .into(),
        AlterPartitionRequest {
            broker,
            broker_epoch,
            partitions: Vec::new(),
        }
        .into(),
        fixtures::create_topics([topic].into()).into(),
        fixtures::create_partitions(TopicName::from("orders"), 2).into(),
        DeleteTopicsRequest {
            topics: [TopicReference::Name(TopicName::from("orders"))].into(),
        }
        .into(),
        AllocateProducerIdsRequest { broker, broker_epoch }.into(),
    ]
    .into()
}

fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::BrokerRegistration(body) => body.error,
        Response::BrokerHeartbeat(body) => body.error,
        Response::AlterPartition(body) => body.error,
        Response::CreateTopics(body) => body.topics[0].1,
        Response::CreatePartitions(body) => body.error,
        Response::DeleteTopics(body) => body.topics[0].1,
        Response::AllocateProducerIds(body) => body.error,
        other => panic!("{other:?}"),
    }
}

#[test]
fn only_the_active_controller_decides() {
    let mut bench = Bench::active();
    let image = bench.committed.clone();
    bench.with(|controller, quorum, ctx| controller.on_quorum(ctx, quorum, &image, &QuorumEvent::LostLeadership));
    for request in every_request() {
        let api = request.api_key();
        let response = bench.call(request);
        assert_eq!(
            (response.api_key(), error_of(&response)),
            (api, ErrorCode::NotController)
        );
    }
    assert_eq!(bench.controller.deadline(), None);
    let mut bench = Bench::active();
    for request in every_request() {
        let api = request.api_key();
        let response = bench.call(request);
        assert_eq!((response.api_key(), error_of(&response)), (api, ErrorCode::None));
    }
}

#[test]
fn a_leader_keeps_requests_until_its_first_entry_is_committed() {
    for is_elected in [true, false] {
        let mut bench = Bench::waiting();
        // The vote is on disk, but the epoch's first entry is not.
        let (op, file) = bench.waiting.remove(0);
        bench.with(|_, quorum, ctx| {
            quorum
                .on_disk(ctx, op, file, &Ok(DiskReply::Done))
                .expect("a good disk")
        });
        assert!(bench.quorum.is_leader());
        let requests: Vec<RequestId> = every_request().into_iter().map(|request| bench.send(request)).collect();
        assert!(bench.responses.is_empty());
        assert_eq!(bench.controller.deadline(), None);
        if is_elected {
            bench.complete_disk_ops();
        } else {
            let image = ClusterImage::default();
            bench.with(|controller, quorum, ctx| {
                controller.on_quorum(ctx, quorum, &image, &QuorumEvent::LostLeadership)
            });
        }
        let expected = match is_elected {
            true => ErrorCode::None,
            false => ErrorCode::NotController,
        };
        for id in requests {
            let response = bench.take_response(id).expect("an answer");
            assert_eq!(error_of(&response), expected, "{response:?}");
        }
    }
}

#[test]
fn replies_wait_for_the_commit_in_order() {
    let mut bench = Bench::active();
    bench.disk_responds = false;
    let register = bench.send(fixtures::registration(NodeId(1), 5));
    // A retry writes no record, but must wait too, because its response refers to an uncommitted record.
    let again = bench.send(fixtures::registration(NodeId(1), 5));
    assert!(bench.responses.is_empty());
    assert!(bench.committed.brokers.is_empty());
    bench.complete_disk_ops();
    let responded: Vec<RequestId> = bench.responses.iter().map(|(id, _)| *id).collect();
    assert_eq!(responded, [register, again]);
    assert_eq!(error_of(&bench.responses[1].1), ErrorCode::None);
    assert_eq!(bench.decisions.iter().flatten().count(), 1);
}

#[test]
fn decisions_see_what_is_not_committed_yet() {
    let mut bench = Bench::with_brokers(&[1]);
    bench.disk_responds = false;
    let create = |bench: &mut Bench| {
        let topic = NewTopic::new(TopicName::from("orders"), 1, 1, TopicConfig::default());
        bench.send(fixtures::create_topics([topic].into()))
    };
    let first = create(&mut bench);
    let second = create(&mut bench);
    bench.complete_disk_ops();
    let first = bench.take_response(first).expect("an answer");
    let second = bench.take_response(second).expect("an answer");
    assert_eq!(
        (error_of(&first), error_of(&second)),
        (ErrorCode::None, ErrorCode::TopicAlreadyExists)
    );
}

#[test]
fn a_lost_leadership_answers_everybody_and_forgets() {
    let mut bench = Bench::with_brokers(&[1]);
    bench.disk_responds = false;
    // In reverse order the first request writes a record, so all the others wait for its commit.
    let requests = every_request().into_iter().rev();
    let requests: Vec<RequestId> = requests.map(|request| bench.send(request)).collect();
    assert!(bench.responses.is_empty());
    let image = bench.committed.clone();
    bench.with(|controller, quorum, ctx| controller.on_quorum(ctx, quorum, &image, &QuorumEvent::LostLeadership));
    for id in requests {
        let response = bench.take_response(id).expect("an answer");
        assert_eq!(error_of(&response), ErrorCode::NotController, "{response:?}");
    }
    // The appended record is committed after all, which an inactive controller ignores.
    bench.complete_disk_ops();
    assert!(bench.responses.is_empty());
    assert_eq!(bench.controller.deadline(), None);
}

#[test]
fn an_idle_controller_writes_a_no_op_every_half_second() {
    let mut bench = Bench::active();
    bench.decisions.clear();
    bench.pass(10 * SECOND);
    assert_eq!(bench.decisions.len(), 20);
    assert!(
        bench
            .decisions
            .iter()
            .all(|records| records[..] == [MetadataRecord::NoOp])
    );
    // Other records do not postpone the next no-op.
    bench.pass(Duration::from_millis(400));
    bench.register(1, 1);
    bench.pass(Duration::from_millis(99));
    assert_eq!(bench.decisions.len(), 21);
    bench.pass(Duration::from_millis(1));
    assert_eq!(bench.decisions.len(), 22);
}

#[test]
fn equal_images_have_equal_digests_and_different_ones_differ() {
    let scenario = |brokers: &[u32]| {
        let mut bench = Bench::with_brokers(brokers);
        bench.create("orders", 3, 2, TopicConfig::default());
        bench
    };
    let (one, same, other) = (scenario(&[1, 2]), scenario(&[1, 2]), scenario(&[1, 2, 3]));
    assert_eq!(one.committed, same.committed);
    assert_eq!(one.committed.digest(), same.committed.digest());
    assert_ne!(one.committed.digest(), other.committed.digest());
    let mut changed = one.committed.clone();
    let topic = changed.topics.get_mut(&one.topic("orders")).expect("a topic");
    topic.partitions[2].isr.pop();
    assert_ne!(one.committed.digest(), changed.digest());
}
