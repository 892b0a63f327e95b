use broker_core::machine::{CloseReason, ConnectionId};
use broker_core::protocol::{CreateTopicsResponse, Request};
use broker_core::types::{Timestamp, TopicId};

use super::*;

const START: Instant = Instant(1_000_000_000);

fn at(monotonic: Instant) -> Now {
    let wall = Timestamp::NONE;
    Now { monotonic, wall }
}

fn topic(name: &str) -> NewTopic {
    NewTopic {
        name: name.into(),
        partitions: 1,
        replication_factor: 1,
        config: Default::default(),
        assignments: Vec::new(),
        overrides: Vec::new(),
    }
}

fn admin(topics: &[&str], brokers: u32) -> Admin {
    let topics = topics.iter().copied().map(topic).collect();
    let brokers = address::bootstrap((1..=brokers).map(NodeId));
    Admin::new(topics, brokers, Random::new(1, "admin"))
}

/// The next request's destination, connection and id, and the topics that it creates.
fn requested(admin: &mut Admin) -> (NodeId, ConnectionId, RequestId, Vec<String>) {
    let mut output = admin.poll();
    if let Some(Output::Open { connection, .. }) = output {
        admin.out.connected(connection);
        output = admin.poll();
    }
    match output {
        Some(Output::Request {
            connection,
            id,
            body: Request::CreateTopics(body),
        }) => {
            let (to, _) = admin.out.peer(connection).expect("it is open");
            let topics = body.topics.iter().map(|topic| topic.name.to_string());
            (to, connection, id, topics.collect())
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn topics_wait_for_all_brokers_but_not_for_ever() {
    // The number of unfenced brokers, out of two, at each half second. Only the last count should trigger the creation.
    for counts in [&[2][..], &[0, 0, 0, 1, 2], &[0, 1, 1, 1]] {
        let mut admin = admin(&["a"], 2);
        for (step, count) in (0..).zip(counts) {
            assert!(admin.poll().is_none(), "{counts:?}");
            admin.on_brokers(at(START + STRAGGLER_WAIT / 2 * step), *count);
        }
        assert_eq!(requested(&mut admin).3, ["a"]);
    }
}

#[test]
fn it_asks_until_all_topics_are_there() {
    let mut admin = admin(&["a", "b"], 2);
    admin.cluster = ClusterState::Ready;
    assert!(admin.deadline() <= Some(START));
    admin.handle(at(START), Input::Wake);
    let (to, connection, id, topics) = requested(&mut admin);
    assert_eq!((to, topics), (NodeId(1), vec!["a".to_owned(), "b".to_owned()]));
    let topics = vec![
        ("a".into(), ErrorCode::None, Some(TopicId(100))),
        ("b".into(), ErrorCode::InvalidReplicationFactor, None),
    ];
    let body = CreateTopicsResponse { topics }.into();
    admin.handle(at(START), Input::Response { connection, id, body });
    assert_eq!(admin.deadline(), Some(START + BACKOFF));

    admin.handle(at(START + BACKOFF), Input::Wake);
    let (to, connection, _, topics) = requested(&mut admin);
    assert_eq!((to, topics), (NodeId(2), vec!["b".to_owned()]));
    let reason = CloseReason::Refused;
    admin.handle(at(START + BACKOFF), Input::Closed { connection, reason });
    admin.handle(at(START + BACKOFF * 2), Input::Wake);
    let (_, connection, id, _) = requested(&mut admin);
    let topics = vec![("b".into(), ErrorCode::TopicAlreadyExists, None)];
    let body = CreateTopicsResponse { topics }.into();
    admin.handle(at(START + BACKOFF * 2), Input::Response { connection, id, body });
    assert!(admin.is_done());
    assert_eq!(admin.deadline(), None);
}

#[test]
fn orders_are_done_one_after_the_other() {
    let mut admin = admin(&["a"], 1);
    admin.missing.clear();
    admin.create_partitions(at(START), "a".into(), 3);
    admin.delete_records(at(START), vec![(TopicPartition::new(TopicId(100), 0), None)]);
    admin.delete_topic(at(START), TopicId(100));
    admin.recreate_topic(at(START), "a".into());
    let mut now = START;
    let mut requested = Vec::new();
    while let Some(output) = admin.poll().or_else(|| {
        now = admin.deadline()?;
        admin.handle(at(now), Input::Wake);
        admin.poll()
    }) {
        match output {
            Output::Open { connection, .. } => {
                admin.out.connected(connection);
            }
            Output::Request { connection, id, body } => {
                // The first attempt at each operation is refused.
                let is_first = requested.iter().filter(|api| **api == body.api_key()).count() == 0;
                requested.push(body.api_key());
                let done = match &body {
                    Request::CreateTopics(new) => {
                        assert_eq!(new.topics[0].partitions, 3, "as it was");
                        ErrorCode::TopicAlreadyExists
                    }
                    Request::DeleteTopics(_) => ErrorCode::UnknownTopicId,
                    Request::DeleteRecords(_) => ErrorCode::OffsetOutOfRange,
                    _ => ErrorCode::None,
                };
                let error = if is_first { ErrorCode::NotLeaderOrFollower } else { done };
                let body = body.error_response(error);
                admin.handle(at(now), Input::Response { connection, id, body });
            }
            other => panic!("{other:?}"),
        }
    }
    use broker_core::protocol::ApiKey as A;
    let each_twice = [A::CreatePartitions, A::DeleteRecords, A::DeleteTopics, A::CreateTopics].map(|api| [api; 2]);
    assert_eq!(requested, each_twice.concat());
}

/// Runs the administrator until it sends a request. Returns it as text, and a response that reports success.
fn next_request(admin: &mut Admin, now: &mut Instant) -> Option<(String, Input)> {
    loop {
        match admin.poll() {
            None => {
                *now = admin.deadline()?;
                admin.handle(at(*now), Input::Wake);
            }
            Some(Output::Open { connection, .. }) => {
                admin.out.connected(connection);
            }
            Some(Output::Request {
                connection,
                id,
                body: request,
            }) => {
                let body = request.error_response(ErrorCode::None);
                return Some((format!("{request:?}"), Input::Response { connection, id, body }));
            }
            other => panic!("{other:?}"),
        }
    }
}

/// `queue` sets something and then removes it. Checks that it is removed again if the first attempt to set it succeeds
/// late.
fn assert_removed_again(queue: fn(&mut Admin)) {
    let mut admin = admin(&["a"], 3);
    admin.missing.clear();
    let mut now = START;
    queue(&mut admin);
    let (setting, late_response) = next_request(&mut admin, &mut now).unwrap();
    let [retry, removal] = [(); 2].map(|()| {
        let (request, response) = next_request(&mut admin, &mut now).unwrap();
        admin.handle(at(now), response);
        request
    });
    assert!(retry == setting && removal != setting && !admin.has_work());

    admin.handle(at(now), late_response);
    let (request, response) = next_request(&mut admin, &mut now).unwrap();
    assert_eq!(request, removal);
    admin.handle(at(now), response);
    assert!(!admin.has_work());
}

#[test]
fn a_quota_that_is_set_after_its_removal_is_removed_again() {
    assert_removed_again(|admin| {
        for rate in [Some(100), None] {
            admin.alter_quota(at(START), QuotaEntity::default(), vec![(QuotaKind::Fetch, rate)]);
        }
    });
}

#[test]
fn a_config_that_is_set_after_its_removal_is_removed_again() {
    assert_removed_again(|admin| {
        for change in [ConfigChange::Set("100".into()), ConfigChange::Delete] {
            admin.alter_config(at(START), "a".into(), vec![("max.message.bytes".into(), change)]);
        }
    });
}
