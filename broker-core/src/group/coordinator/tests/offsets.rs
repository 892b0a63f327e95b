//! Tests of committing, fetching and expiring offsets.

use alloc::string::String;

use super::*;
use crate::config::KafkaVersion;
use crate::fixtures;
use crate::protocol::ConsumerGroupHeartbeatResponse;

fn with_metadata(bytes: usize) -> OffsetAndMetadata {
    OffsetAndMetadata {
        metadata: String::from_utf8(alloc::vec![b'x'; bytes]).expect("ASCII"),
        ..OffsetAndMetadata::at(Offset(3))
    }
}

/// Each partition of a commit gets its own error code, and is stored independently.
#[test]
fn commits_are_stored_position_by_position() {
    let unknown = TopicPartition::new(TopicId(999), 0);
    let (good, long) = (with_metadata(4096), with_metadata(4097));
    for (row, positions, errors) in [
        ("nothing", alloc::vec![], alloc::vec![]),
        (
            "one",
            alloc::vec![(orders(0), good.clone())],
            alloc::vec![ErrorCode::None],
        ),
        (
            "a word too long",
            alloc::vec![(orders(0), long.clone())],
            alloc::vec![ErrorCode::OffsetMetadataTooLarge],
        ),
        (
            "good ones and bad ones",
            alloc::vec![
                (orders(1), long),
                (orders(2), good.clone()),
                (unknown, good.clone()),
                (orders(3), good.clone()),
                (orders(4), good)
            ],
            alloc::vec![
                ErrorCode::OffsetMetadataTooLarge,
                ErrorCode::None,
                ErrorCode::UnknownTopicOrPartition,
                ErrorCode::None,
                ErrorCode::UnknownTopicOrPartition
            ],
        ),
    ] {
        let mut bench = Bench::new();
        let body = OffsetCommitResponse::try_from(bench.call(commit_of(GROUP, &positions))).unwrap();
        let partitions = positions.iter().map(|(partition, _)| *partition);
        let expected: Vec<_> = partitions.zip(errors.iter().copied()).collect();
        assert_eq!(body.partitions, expected, "{row}");
        let stored: Vec<_> = expected.into_iter().filter(|(_, error)| error.is_ok()).collect();
        let stored: Vec<_> = stored.into_iter().map(|(partition, _)| (partition, 3)).collect();
        assert_eq!(bench.fetch(GROUP), Ok(stored.clone()), "{row}");
        let traced = bench.events.iter().filter_map(|event| match event {
            Event::OffsetCommitted(trace::OffsetCommitted {
                partition, offset, at, ..
            }) => Some((*partition, offset.0, *at)),
            _ => None,
        });
        let at = |index: usize| (OFFSETS, Offset(index as i64));
        let expected = stored.iter().enumerate();
        let expected = expected.map(|(index, (partition, offset))| (*partition, *offset, at(index)));
        assert_eq!(traced.collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "{row}");
    }
}

#[test]
fn positions_are_returned_as_asked_for() {
    let mut bench = Bench::new();
    let at = |offset| OffsetAndMetadata::at(Offset(offset));
    bench.call(commit_of(GROUP, &[(orders(0), at(5)), (orders(1), at(7))]));
    bench.call(commit_of(GROUP, &[(orders(1), at(4))]));
    for (row, group, requested, expected) in [
        ("all", GROUP, None, alloc::vec![(0, Some(5)), (1, Some(4))]),
        ("some", GROUP, Some(alloc::vec![1]), alloc::vec![(1, Some(4))]),
        (
            "one without",
            GROUP,
            Some(alloc::vec![3, 0]),
            alloc::vec![(3, None), (0, Some(5))],
        ),
        ("none", GROUP, Some(alloc::vec![]), alloc::vec![]),
        ("all of an unknown group", "others", None, alloc::vec![]),
        (
            "some of an unknown group",
            "others",
            Some(alloc::vec![0]),
            alloc::vec![(0, None)],
        ),
    ] {
        let requested = requested.map(|indexes| indexes.into_iter().map(orders).collect());
        let body = OffsetFetchResponse::try_from(bench.call(fetch_of(group, requested))).unwrap();
        let found = body.partitions.iter();
        let found = found.map(|(partition, position)| (*partition, position.as_ref().map(|position| position.offset)));
        let found: Vec<_> = found.collect();
        let expected: Vec<_> = expected
            .into_iter()
            .map(|(index, offset): (i32, Option<i64>)| (orders(index), offset.map(Offset)))
            .collect();
        assert_eq!((body.error, &found), (ErrorCode::None, &expected), "{row}");
        let Some(Event::OffsetsFetched(trace::OffsetsFetched {
            group: of,
            client,
            partitions,
            ..
        })) = bench.events.last()
        else {
            panic!("{row}: {:?}", bench.events.last())
        };
        assert_eq!((&*of.0, *client, partitions), (group, NodeId(9), &expected), "{row}");
    }
}

#[test]
fn positions_of_an_empty_group_grow_old() {
    let config = BrokerConfig {
        offsets_retention_minutes: 2,
        offsets_retention_check_interval_ms: 60_000,
        ..BrokerConfig::default()
    };
    let mut bench = Bench::idle(config, Quirks::default(), TopicConfig::default());
    bench.lead(&[1], &[1]);
    let at = |offset| OffsetAndMetadata::at(Offset(offset));
    // Checks are at second 60, 120, and so on.
    bench.call(commit_of(GROUP, &[(orders(0), at(1)), (orders(1), at(1))]));
    bench.pass(30 * SECOND);
    bench.call(commit_of(GROUP, &[(orders(1), at(2))]));
    bench.pass(89 * SECOND);
    let both = [(orders(0), 1), (orders(1), 2)];
    assert_eq!(bench.fetch(GROUP), Ok(both.into()), "second 119");
    bench.pass(2 * SECOND);
    assert_eq!(bench.fetch(GROUP), Ok([(orders(1), 2)].into()), "second 121");
    bench.pass(58 * SECOND);
    assert_eq!(bench.fetch(GROUP), Ok([(orders(1), 2)].into()), "second 179");
    bench.pass(2 * SECOND);
    assert_eq!(bench.fetch(GROUP), Ok([].into()), "second 181");
    assert_eq!(bench.log_end(), 5, "three commits and two tombstones");
    let expired = bench.events.iter().filter_map(|event| match event {
        Event::OffsetExpired(trace::OffsetExpired { partition, .. }) => Some(*partition),
        _ => None,
    });
    assert_eq!(expired.collect::<Vec<_>>(), [orders(0), orders(1)]);
    // The offsets are still gone after a failover.
    bench.lead(&[1], &[1]);
    assert_eq!(bench.fetch(GROUP), Ok([].into()));
}

/// A group without members and offsets is deleted by the next expiry check, and stays deleted after a failover.
#[test]
fn groups_without_members_and_positions_end() {
    let config = BrokerConfig {
        offsets_retention_minutes: 1,
        offsets_retention_check_interval_ms: 60_000,
        ..BrokerConfig::default()
    };
    let mut bench = Bench::idle(config, Quirks::default(), TopicConfig::default());
    bench.lead(&[1], &[1]);
    let heartbeat = |epoch| ConsumerGroupHeartbeatRequest {
        rebalance_timeout: Some(SECOND),
        subscribed_topics: Some([TopicName::from("orders")].into()),
        owned: Some([].into()),
        ..fixtures::consumer_heartbeat(GROUP.into(), "m".into(), GroupEpoch(epoch))
    };
    let ended = |bench: &Bench| {
        let ended = bench.events.iter().filter(|event| {
            matches!(event, Event::GroupChanged(trace::GroupChanged { state, .. }) if *state == trace::GroupState::Dead)
        });
        ended.count()
    };
    bench.call(heartbeat(0));
    bench.pass(30 * SECOND);
    bench.call(heartbeat(-1));
    assert_eq!(ended(&bench), 0, "it is empty since second 30");
    bench.pass(31 * SECOND);
    assert_eq!(ended(&bench), 1);
    let end = bench.log_end();
    bench.lead(&[1], &[1]);
    bench.pass(60 * SECOND);
    assert_eq!((ended(&bench), bench.log_end()), (1, end), "there is none to end");
}

#[test]
fn a_recreated_topic_inherits_offsets_only_if_no_coordinator_saw_the_deletion() {
    let recreated = TopicPartition::new(TopicId(102), 0);
    for (is_loaded, expected) in [(true, alloc::vec![]), (false, alloc::vec![(recreated, 5)])] {
        let mut bench = Bench::new();
        bench.commit(5);
        if !is_loaded {
            bench.follow();
        }
        bench.set_orders(None);
        bench.lead(&[1], &[1]);
        bench.set_orders(Some(recreated.topic));
        assert_eq!(bench.fetch(GROUP), Ok(expected));
    }
}

#[test]
fn a_commit_goes_by_the_name_of_its_topic() {
    let mut bench = Bench::new();
    bench.set_orders(None);
    assert_eq!(bench.commit(7), ErrorCode::UnknownTopicOrPartition);
    bench.set_orders(Some(TopicId(102)));
    assert_eq!(bench.commit(7), ErrorCode::None);
    assert_eq!(
        bench.fetch(GROUP),
        Ok([(TopicPartition::new(TopicId(102), 0), 7)].into())
    );
}

#[test]
fn an_older_member_epoch_cannot_commit_for_a_recreated_topic() {
    let config = BrokerConfig {
        group_consumer_assignment_interval_ms: 0,
        ..BrokerConfig::of(KafkaVersion::V4_4)
    };
    let mut bench = Bench::idle(config, Quirks::NONE, TopicConfig::default());
    bench.lead(&[1], &[1]);
    let mut subscribe = |member_epoch, topics: &[&str]| {
        let response = bench.call(ConsumerGroupHeartbeatRequest {
            rebalance_timeout: Some(Duration::from_secs(60)),
            subscribed_topics: Some(topics.iter().map(|topic| TopicName::from(*topic)).collect()),
            owned: Some(Vec::new()),
            ..fixtures::consumer_heartbeat(GROUP.into(), "a".into(), member_epoch)
        });
        ConsumerGroupHeartbeatResponse::try_from(response).unwrap().member_epoch
    };
    let older = subscribe(GroupEpoch::ZERO, &["orders"]);
    assert!(subscribe(older, &["orders", "offers"]) > older);
    let commit = OffsetCommitRequest {
        member: Some("a".into()),
        generation_id_or_member_epoch: older,
        ..commit_of(GROUP, &[(orders(0), OffsetAndMetadata::at(Offset(7)))])
    };
    assert_eq!(bench.call(commit.clone()).errors(), []);

    bench.set_orders(None);
    bench.set_orders(Some(TopicId(102)));
    assert_eq!(bench.call(commit).errors(), [ErrorCode::StaleMemberEpoch]);
}

#[test]
fn in_kafka_3_9_a_commit_that_timed_out_counts_only_after_the_next_load() {
    let mut bench = Bench::idle(
        BrokerConfig::of(KafkaVersion::V3_9),
        Quirks::NONE,
        TopicConfig::default(),
    );
    bench.lead(&[1, 2], &[1, 2]);
    let commit = bench.send(commit_of(GROUP, &[(orders(0), OffsetAndMetadata::at(Offset(1)))]));
    assert_eq!(bench.log_end(), 1, "it does not linger");
    bench.pass(Duration::from_secs(6));
    assert_eq!(bench.responses[&commit].errors(), [ErrorCode::RequestTimedOut]);

    bench.state.isr.truncate(1);
    bench.state.partition_epoch.0 += 1;
    let state = bench.state.clone();
    bench.with(|replicas, _, ctx| replicas.apply(ctx, OFFSETS, &TopicConfig::default(), state));
    assert_eq!(bench.fetch(GROUP), Ok(Vec::new()));

    bench.follow();
    bench.lead(&[1], &[1]);
    assert_eq!(bench.fetch(GROUP), Ok(alloc::vec![(orders(0), 1)]));
}
