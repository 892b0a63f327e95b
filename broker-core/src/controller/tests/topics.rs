//! Topics and placement.

use alloc::string::String;
use alloc::vec;

use super::*;
use crate::fixtures;
use crate::protocol::{CreatePartitionsResponse, DeleteTopicsRequest, DeleteTopicsResponse, TopicReference};
use crate::sorted::SortedMap;
use crate::types::LeaderEpoch;

#[test]
fn topics_are_created_or_refused() {
    let mut bench = Bench::active();
    let plain = TopicConfig::default;
    assert_eq!(
        bench.create("early", 1, 1, plain()),
        ErrorCode::InvalidReplicationFactor,
        "no brokers"
    );
    bench.register(1, 1);
    assert_eq!(
        bench.create("early", 1, 1, plain()),
        ErrorCode::InvalidReplicationFactor,
        "all fenced"
    );
    bench.join(&[2, 3]);
    let long = String::from_utf8(alloc::vec![b'x'; 250]).expect("ASCII");
    for (name, partitions, replication_factor, error) in [
        ("orders", 3, 2, ErrorCode::None),
        ("orders", 3, 2, ErrorCode::TopicAlreadyExists),
        ("Orders.v2_x-1", 1, 1, ErrorCode::None),
        ("", 1, 1, ErrorCode::InvalidTopic),
        (".", 1, 1, ErrorCode::InvalidTopic),
        ("..", 1, 1, ErrorCode::InvalidTopic),
        ("a b", 1, 1, ErrorCode::InvalidTopic),
        (&long, 1, 1, ErrorCode::InvalidTopic),
        (&long[1..], 1, 1, ErrorCode::None),
        ("none", 0, 1, ErrorCode::InvalidPartitions),
        ("zero", 1, 0, ErrorCode::InvalidReplicationFactor),
        // Broker 1 is fenced, but can still be assigned a replica.
        ("all", 1, 3, ErrorCode::None),
        ("more", 1, 4, ErrorCode::InvalidReplicationFactor),
    ] {
        assert_eq!(
            bench.create(name, partitions, replication_factor, plain()),
            error,
            "{name}"
        );
    }
    let mut ids: Vec<_> = bench.committed.topic_ids.values().copied().collect();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids, bench.committed.topics.keys().copied().collect::<Vec<_>>());
    assert_eq!(ids.len(), 4, "each has an id of its own");
    let is_reserved = |id: &TopicId| [TopicId::ZERO, TopicId::CLUSTER_METADATA].contains(id);
    assert!(!ids.iter().any(is_reserved), "{ids:?}");
    let all = TopicPartition::new(bench.committed.topic_ids[&TopicName::from("all")], 0);
    let state = bench.partition(all);
    assert_eq!(state.replicas[2], NodeId(1), "the fenced one comes last");
    assert_eq!(state.isr, state.replicas[..2], "and is not in sync");
    assert_eq!(state.leader, Some(state.replicas[0]));
}

#[test]
fn one_request_creates_each_topic_by_itself() {
    let mut bench = Bench::with_brokers(&[1]);
    let topic = |name: &str, partitions| NewTopic::new(TopicName::from(name), partitions, 1, TopicConfig::default());
    let topics = [topic("a", 2), topic("b", 0), topic("a", 1), topic("c", 1)];
    let response = CreateTopicsResponse::try_from(bench.call(fixtures::create_topics(topics.into()))).unwrap();
    let errors: Vec<_> = response.topics.iter().map(|(_, error, id)| (*error, *id)).collect();
    let expected = [
        (ErrorCode::None, Some(bench.topic("a"))),
        (ErrorCode::InvalidPartitions, None),
        (ErrorCode::InvalidRequest, None),
        (ErrorCode::None, Some(bench.topic("c"))),
    ];
    assert_eq!(errors, expected);
    let decision = bench.decisions.last().expect("a decision");
    assert_eq!(
        decision.len(),
        5,
        "two topics and three partitions in one batch: {decision:?}"
    );
}

#[test]
fn leaders_are_spread_evenly_and_pairs_fairly() {
    let mut bench = Bench::with_brokers(&[1, 2, 3, 4]);
    assert_eq!(bench.create("wide", 200, 2, TopicConfig::default()), ErrorCode::None);
    let mut leaders: SortedMap<NodeId, u32> = SortedMap::new();
    let mut pairs: SortedMap<Vec<NodeId>, u32> = SortedMap::new();
    for (_, state) in bench.committed.partitions() {
        assert_ne!(state.replicas[0], state.replicas[1]);
        assert_eq!(state.isr, state.replicas);
        *leaders.entry(state.replicas[0]).or_default() += 1;
        *pairs.entry(state.replicas.clone()).or_default() += 1;
    }
    assert!(leaders.values().all(|count| *count == 50), "{leaders:?}");
    // Each of the 12 broker pairs occurs about 17 times. Without reshuffling, four pairs would occur 50 times each.
    assert_eq!(pairs.len(), 12);
    assert!(pairs.values().all(|count| (8..=27).contains(count)), "{pairs:?}");
}

#[test]
fn every_replica_set_has_no_broker_twice() {
    for brokers in 1..=6u32 {
        for fenced in 0..brokers {
            let mut bench = Bench::active();
            for broker in 1..=brokers {
                bench.register(broker, 1);
                if broker > fenced {
                    bench.heartbeat(broker);
                }
            }
            for replication_factor in 1..=brokers as u16 {
                let name = alloc::format!("rf-{replication_factor}");
                assert_eq!(
                    bench.create(&name, 13, replication_factor, TopicConfig::default()),
                    ErrorCode::None
                );
            }
            for (partition, state) in bench.committed.partitions() {
                let mut distinct = state.replicas.clone();
                distinct.sort_unstable();
                distinct.dedup();
                assert_eq!(distinct.len(), state.replicas.len(), "{partition}: {state:?}");
                let unfenced = state.replicas.iter().filter(|replica| replica.0 > fenced).count();
                let possible = (brokers - fenced) as usize;
                assert_eq!(
                    unfenced,
                    state.replicas.len().min(possible),
                    "{partition}: unfenced brokers first"
                );
            }
        }
    }
}

#[test]
fn topics_grow_or_stay() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    bench.create("orders", 2, 2, TopicConfig::default());
    let before = bench.committed.topics[&bench.topic("orders")].clone();
    for (name, count, error, partitions) in [
        ("absent", 4, ErrorCode::UnknownTopicOrPartition, 2),
        ("orders", 0, ErrorCode::InvalidPartitions, 2),
        ("orders", 1, ErrorCode::InvalidPartitions, 2),
        ("orders", 2, ErrorCode::InvalidPartitions, 2),
        ("orders", 10_003, ErrorCode::InvalidPartitions, 2),
        ("orders", 5, ErrorCode::None, 5),
        ("orders", 5, ErrorCode::InvalidPartitions, 5),
    ] {
        let request = fixtures::create_partitions(TopicName::from(name), count);
        let response = CreatePartitionsResponse::try_from(bench.call(request)).unwrap();
        assert_eq!(response.error, error, "{name} to {count}");
        let topic = &bench.committed.topics[&bench.topic("orders")];
        assert_eq!(topic.partitions.len(), partitions, "{name} to {count}");
    }
    let after = &bench.committed.topics[&bench.topic("orders")];
    assert_eq!(after.partitions[..2], before.partitions, "what was there stays");
    let mut leaders: Vec<_> = after.partitions[2..].iter().map(|state| state.leader).collect();
    leaders.sort_unstable();
    leaders.dedup();
    assert_eq!(leaders.len(), 3, "the new ones are spread: {leaders:?}");
    assert!(after.partitions.iter().all(|state| state.replicas.len() == 2));
}

#[test]
fn topics_are_deleted_or_not() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let by_name = |name: &str| TopicReference::Name(TopicName::from(name));
    let absent = TopicReference::Id(TopicId(100));
    for name in ["a", "b", "c", "d", TopicName::CONSUMER_OFFSETS] {
        assert_eq!(bench.create(name, 2, 2, TopicConfig::default()), ErrorCode::None);
    }
    let id = |bench: &Bench, name: &str| TopicReference::Id(bench.topic(name));
    let (a, b, c) = (id(&bench, "a"), id(&bench, "b"), id(&bench, "c"));
    for (requested, errors, left) in [
        (vec![], vec![], 5),
        (vec![by_name("absent")], vec![ErrorCode::UnknownTopicOrPartition], 5),
        (vec![absent.clone()], vec![ErrorCode::UnknownTopicId], 5),
        (vec![by_name("a"), by_name("a")], vec![ErrorCode::InvalidRequest; 2], 5),
        (vec![by_name("a"), a.clone()], vec![ErrorCode::InvalidRequest; 2], 5),
        (
            vec![by_name("a"), absent, b.clone(), by_name("c"), c.clone()],
            vec![
                ErrorCode::None,
                ErrorCode::UnknownTopicId,
                ErrorCode::None,
                ErrorCode::InvalidRequest,
                ErrorCode::InvalidRequest,
            ],
            3,
        ),
        (vec![by_name("a")], vec![ErrorCode::UnknownTopicOrPartition], 3),
        (vec![a.clone(), b], vec![ErrorCode::UnknownTopicId; 2], 3),
        // Kafka allows deleting internal topics.
        (vec![by_name(TopicName::CONSUMER_OFFSETS)], vec![ErrorCode::None], 2),
    ] {
        let request = DeleteTopicsRequest {
            topics: requested.clone(),
        };
        let response = DeleteTopicsResponse::try_from(bench.call(request)).unwrap();
        let expected: Vec<_> = requested.iter().cloned().zip(errors).collect();
        assert_eq!(response.topics, expected);
        assert_eq!(bench.committed.topics.len(), left, "{requested:?}");
        assert_eq!(bench.committed.topic_ids.len(), left, "{requested:?}");
    }

    assert_eq!(
        bench.create("a", 1, 1, TopicConfig::default()),
        ErrorCode::None,
        "the name is free"
    );
    assert_ne!(id(&bench, "a"), a, "an id is never given again");
    assert_eq!(
        bench.partition(TopicPartition::new(bench.topic("a"), 0)).leader_epoch,
        LeaderEpoch(0)
    );
}

#[test]
fn placement_uses_every_registered_rack_and_prefers_unfenced_brokers() {
    let mut bench = Bench::active();
    for (broker, rack) in [(1, "a"), (2, "a"), (3, "b"), (4, "b")] {
        bench.call(BrokerRegistrationRequest {
            rack: Some(rack.into()),
            ..fixtures::registration(NodeId(broker), 1)
        });
    }
    for broker in [1, 2, 3] {
        assert!(!bench.heartbeat(broker).is_fenced);
    }
    assert_eq!(bench.create("wide", 24, 2, TopicConfig::default()), ErrorCode::None);
    assert_eq!(bench.committed.partitions().count(), 24);
    for (_, state) in bench.committed.partitions() {
        let mut replicas = state.replicas.clone();
        replicas.sort();
        assert!(matches!(replicas[..], [NodeId(1 | 2), NodeId(3)]), "{replicas:?}");
    }
}
