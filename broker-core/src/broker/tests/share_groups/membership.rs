//! Heartbeats, sessions, and the initialization of state.

use super::*;
use crate::fixtures;
use crate::protocol::{ApiKey, Compacted};

#[test]
fn heartbeats_are_judged_by_membership_and_epoch() {
    use ErrorCode as E;
    let mut bench = Bench::new(Quirks::NONE);
    let subscribed = Some(&[TOPIC][..]);
    for (member, epoch, topics, expected) in [
        ("a", 3, None, Ok((3, None))),
        ("a", 2, subscribed, Ok((3, Some(1)))),
        ("a", 0, subscribed, Ok((3, Some(1)))),
        ("a", 1, None, Err(E::FencedMemberEpoch)),
        ("a", 4, None, Err(E::FencedMemberEpoch)),
        ("a", -2, None, Err(E::InvalidRequest)),
        ("b", 0, None, Err(E::InvalidRequest)),
        (" ", 0, subscribed, Err(E::InvalidRequest)),
        ("b", 3, None, Err(E::UnknownMemberId)),
        ("b", -1, None, Err(E::UnknownMemberId)),
        // `b` gets no partitions yet: a target assignment that is less than a second old is not recomputed.
        ("b", 0, subscribed, Ok((3, Some(0)))),
        ("c", 0, subscribed, Err(E::GroupMaxSizeReached)),
    ] {
        assert_eq!(
            bench.heartbeat(member, epoch, topics),
            expected,
            "{member} in epoch {epoch}"
        );
    }
    bench.cluster.pass(SECOND);
    assert_eq!(bench.heartbeat("b", 3, None), Ok((4, Some(1))));
    assert_eq!(bench.heartbeat("a", 3, None), Ok((4, None)), "both have the partition");
    assert_eq!(
        bench.heartbeat("a", 4, Some(&["other"])),
        Ok((4, Some(0))),
        "unsubscribing needs no new target"
    );
}

#[test]
fn a_new_coordinator_loads_the_members_and_removes_the_silent_ones() {
    let mut bench = Bench::new(Quirks::NONE);
    bench.cluster.pass(SECOND);
    assert_eq!(bench.heartbeat("b", 0, Some(&[TOPIC])), Ok((4, Some(1))));
    let first = bench.group_coordinator();
    bench.fail_over(first);

    let events = &bench.cluster.events;
    let loaded = events.iter().rev().find_map(|(_, event)| match event {
        Event::CoordinatorLoaded(payload) => Some(payload),
        _ => None,
    });
    let loaded = loaded.unwrap();
    let mut log = Compacted::default();
    for (node, event) in events {
        if let Event::Appended(payload) = event
            && *node == first
            && payload.partition == loaded.partition
        {
            log.apply(&payload.batch).unwrap();
        }
    }
    assert_eq!(loaded.digest, log.digest());

    bench.cluster.pass(SESSION / 2);
    assert_eq!(bench.heartbeat("a", 3, None), Ok((4, None)));
    bench.cluster.pass(SESSION / 2);
    assert_eq!(bench.heartbeat("a", 4, None), Ok((5, None)));
    assert_eq!(bench.heartbeat("b", 4, None), Err(ErrorCode::UnknownMemberId));
    let initializations = bench
        .written()
        .filter(|payload| payload.kind == ShareRecordKind::Initialized);
    assert_eq!(initializations.count(), 1);
}

#[test]
fn an_added_partition_starts_at_zero_and_a_new_topic_by_the_reset_policy() {
    for (has_quirk, start_offset) in [(false, Some(Offset::ZERO)), (true, None)] {
        let mut bench = Bench::new(Quirks {
            added_partition_starts_at_end: has_quirk,
            ..Quirks::NONE
        });
        let request = fixtures::create_partitions(TOPIC.into(), 2);
        assert_eq!(bench.request(request).errors(), []);
        let other = bench.subscribe_to("other");
        let added = TopicPartition::new(bench.jobs.topic, 1);
        assert_eq!(bench.read(added, 0).unwrap().start_offset, start_offset);
        assert_eq!(bench.read(other, 0).unwrap().start_offset, None);
        assert_eq!(bench.heartbeat("a", 4, None), Ok((5, Some(3))));
    }
}

#[test]
fn an_initialization_has_five_attempts_and_then_needs_another_heartbeat() {
    for (failures, assigned) in [(4, 2), (5, 1)] {
        let mut bench = Bench::new(Quirks::NONE);
        let mut remaining = 0..failures;
        bench.cluster.forger = Some(Box::new(move |request| {
            let fails = request.api_key() == ApiKey::InitializeShareGroupState && remaining.next().is_some();
            fails.then(|| request.error_response(ErrorCode::NotCoordinator))
        }));
        bench.subscribe_to("other");
        bench.cluster.pass(37 * SECOND);
        assert_eq!(
            bench.heartbeat("a", 0, Some(&[TOPIC, "other"])).unwrap().1,
            Some(assigned)
        );
        bench.cluster.pass(SECOND);
        assert_eq!(bench.heartbeat("a", 0, Some(&[TOPIC, "other"])).unwrap().1, Some(2));
    }
}

#[test]
fn a_new_coordinator_repeats_an_unfinished_initialization_after_the_retry_interval() {
    let mut bench = Bench::new(Quirks::NONE);
    bench.cluster.forger = Some(Box::new(|request| {
        let fails = request.api_key() == ApiKey::InitializeShareGroupState;
        fails.then(|| request.error_response(ErrorCode::NotCoordinator))
    }));
    let other = bench.subscribe_to("other");
    let first = bench.group_coordinator();
    bench.fail_over(first);
    bench.cluster.forger = None;
    // By the time of the retry the group already knows the topic, so Kafka initializes its start offset to 0.
    for expected in [Err(ErrorCode::InvalidRequest), Ok(Some(Offset::ZERO))] {
        bench.cluster.pass(15 * SECOND);
        bench.heartbeat("a", 0, Some(&[TOPIC, "other"])).unwrap();
        bench.cluster.pass(SECOND);
        assert_eq!(bench.read(other, 0).map(|state| state.start_offset), expected);
    }
}

#[test]
fn a_member_is_removed_when_its_session_expires() {
    let mut bench = Bench::new(Quirks::NONE);
    for _ in 0..2 {
        bench.cluster.pass(SESSION - SECOND / 10);
        assert_eq!(bench.heartbeat("a", 3, None), Ok((3, None)));
    }
    bench.cluster.pass(SESSION);
    assert_eq!(bench.heartbeat("a", 3, None), Err(ErrorCode::UnknownMemberId));
}
