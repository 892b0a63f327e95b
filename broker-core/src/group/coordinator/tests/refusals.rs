//! Tests of the errors that a coordinator returns.

use super::*;
use crate::fixtures;
use crate::protocol::{Acks, BatchBuilder, ConsumerGroupHeartbeatRequest, JoinGroupRequest, SyncGroupRequest};
use crate::types::{MemberId, Timestamp};

/// The errors follow Kafka's `CoordinatorOperationExceptionHelper`.
#[test]
fn a_commit_that_cannot_be_appended_says_why() {
    let tiny = TopicConfig {
        max_message_bytes: 80,
        ..TopicConfig::default()
    };
    type Action = fn(&mut Bench);
    let rows: [(&str, TopicConfig, Action, ErrorCode); 4] = [
        (
            "all is well",
            TopicConfig::default(),
            |bench| bench.lead(&[1], &[1]),
            ErrorCode::None,
        ),
        (
            "another broker leads",
            TopicConfig::default(),
            Bench::follow,
            ErrorCode::NotCoordinator,
        ),
        (
            "the batch is too large",
            tiny,
            |bench| bench.lead(&[1], &[1]),
            ErrorCode::UnknownServerError,
        ),
        (
            "the disk failed",
            TopicConfig::default(),
            |bench| {
                bench.lead(&[1], &[1]);
                bench.commit(1);
                let file = *bench.files.keys().next().expect("the log's file");
                bench.with(|replicas, _, ctx| replicas.on_disk(ctx, OpId(999), file, &Err(DiskError::Io)));
            },
            ErrorCode::NotCoordinator,
        ),
    ];
    for (row, config, action, error) in rows {
        let mut bench = Bench::idle(BrokerConfig::default(), Quirks::default(), config);
        action(&mut bench);
        assert_eq!(bench.commit(7), error, "{row}");
    }
}

#[test]
fn a_reply_waits_for_the_isr_but_not_for_ever() {
    let mut bench = Bench::idle(BrokerConfig::default(), Quirks::default(), TopicConfig::default());
    bench.lead(&[1, 2], &[1, 2]);
    let position = OffsetAndMetadata::at(Offset(1));
    let commit = bench.send(commit_of(GROUP, &[(orders(0), position)]));
    bench.pass(SECOND);
    let fetch = bench.send(fetch_of(GROUP, None));
    bench.pass(SECOND * 39 / 10);
    assert!(bench.responses.is_empty(), "what it read may not be committed");
    bench.pass(SECOND);
    let Some(Response::OffsetCommit(body)) = bench.responses.remove(&commit) else {
        panic!("no answer after five seconds")
    };
    assert_eq!(body.partitions, [(orders(0), ErrorCode::CoordinatorNotAvailable)]);
    bench.pass(SECOND);
    let Some(Response::OffsetFetch(body)) = bench.responses.remove(&fetch) else {
        panic!("no answer after five seconds")
    };
    assert_eq!(
        (body.error, body.partitions.len()),
        (ErrorCode::CoordinatorNotAvailable, 0)
    );
    let responded = bench
        .events
        .iter()
        .any(|event| matches!(event, Event::OffsetsFetched(_)));
    assert!(!responded);
}

#[test]
fn nobody_is_answered_over_a_closed_connection() {
    let mut bench = Bench::idle(BrokerConfig::default(), Quirks::default(), TopicConfig::default());
    bench.lead(&[1, 2], &[1, 2]);
    let position = OffsetAndMetadata::at(Offset(1));
    bench.send(commit_of(GROUP, &[(orders(0), position)]));
    bench.with(|_, groups, _| groups.on_closed(ConnectionId::Inbound(100)));
    bench.pass(10 * SECOND);
    bench.follow();
    assert!(bench.responses.is_empty());
}

fn every_request(group: &str) -> [Request; 7] {
    let (group, member) = (GroupId::from(group), MemberId::from("m"));
    let generation = GroupEpoch(1);
    let instance = None;
    [
        JoinGroupRequest {
            member: Some(member.clone()),
            instance: instance.clone(),
            ..fixtures::join_group(group.clone(), 10 * SECOND, 10 * SECOND, Vec::new())
        }
        .into(),
        SyncGroupRequest {
            instance: instance.clone(),
            ..fixtures::sync_group(group.clone(), generation, member.clone(), Vec::new())
        }
        .into(),
        fixtures::heartbeat(group.clone(), generation, member.clone(), instance.clone()).into(),
        fixtures::leave_group(group.clone(), Some(member.clone()), instance.clone()).into(),
        ConsumerGroupHeartbeatRequest {
            instance,
            ..fixtures::consumer_heartbeat(group.clone(), member, generation)
        }
        .into(),
        commit_of(&group.0, &[(orders(0), OffsetAndMetadata::at(Offset(0)))]).into(),
        fetch_of(&group.0, None).into(),
    ]
}

fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::JoinGroup(body) => body.error,
        Response::SyncGroup(body) => body.error,
        Response::Heartbeat(body) => body.error,
        Response::LeaveGroup(body) => body.error,
        Response::ConsumerGroupHeartbeat(body) => body.error,
        Response::OffsetCommit(body) => body.partitions[0].1,
        Response::OffsetFetch(body) => body.error,
        other => panic!("{other:?}"),
    }
}

#[test]
fn every_request_is_refused_in_its_own_form() {
    let mut bench = Bench::new();
    bench.follow();
    for request in every_request(GROUP) {
        let api = request.api_key();
        let response = bench.call(request);
        assert_eq!(
            (response.api_key(), error_of(&response)),
            (api, ErrorCode::NotCoordinator)
        );
        // A response that fails while it waits for its commit is converted to an error of the same API.
        let failed = super::super::responses::failed(response, ErrorCode::CoordinatorNotAvailable);
        assert_eq!(
            (failed.api_key(), error_of(&failed)),
            (api, ErrorCode::CoordinatorNotAvailable)
        );
    }
}

/// A group with an empty id cannot have members, but old clients stored offsets under that id.
#[test]
fn a_group_needs_a_name() {
    let mut bench = Bench::new();
    for request in every_request("") {
        let expected = match request {
            Request::OffsetCommit(_) | Request::OffsetFetch(_) => ErrorCode::None,
            Request::ConsumerGroupHeartbeat(_) => ErrorCode::InvalidRequest,
            _ => ErrorCode::InvalidGroupId,
        };
        let api = request.api_key();
        assert_eq!(error_of(&bench.call(request)), expected, "{api:?}");
    }
}

#[test]
fn producers_may_not_write_where_coordinators_do() {
    let mut bench = Bench::new();
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(0), Some(b"key"), Some(b"value"), &[]);
    let request = fixtures::produce(Acks::All, SECOND, [(OFFSETS, builder.build())].into());
    let reply_to = fixtures::reply_to(NodeId(9), 100, RequestId(1));
    bench.with(|replicas, _, ctx| replicas.on_produce(ctx, reply_to, request));
    let Some(Response::Produce(body)) = bench.responses.remove(&1) else {
        panic!("no answer")
    };
    assert_eq!(body.partitions[0].error, ErrorCode::InvalidTopic);
    assert_eq!(bench.commit(1), ErrorCode::None);
}
