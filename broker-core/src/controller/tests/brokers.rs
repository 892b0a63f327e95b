//! Registration, heartbeats, fencing, shutdown.

use super::*;
use crate::fixtures;
use crate::protocol::{AllocateProducerIdsRequest, AllocateProducerIdsResponse};
use crate::types::ProducerId;

#[test]
fn a_registration_is_named_by_its_offset_and_begins_fenced() {
    let mut bench = Bench::active();
    let first = bench.register(1, 11);
    let second = bench.register(2, 22);
    assert_eq!((first.error, second.error), (ErrorCode::None, ErrorCode::None));
    // Offset 0 holds the leader change record.
    assert_eq!(
        (first.broker_epoch, second.broker_epoch),
        (BrokerEpoch(1), BrokerEpoch(2))
    );
    assert!(bench.is_fenced(1) && bench.is_fenced(2));
    assert_eq!(bench.committed.brokers[&NodeId(2)].incarnation, 22);
}

#[test]
fn the_same_run_may_register_again_and_another_one_waits_for_the_session_to_end() {
    let mut bench = Bench::active();
    let first = bench.register(1, 11);
    // The broker retries because the response was lost.
    assert_eq!(bench.register(1, 11).broker_epoch, first.broker_epoch);
    // A session starts with the first heartbeat. Until then, a new incarnation takes over at once.
    let second = bench.register(1, 12);
    assert_eq!(second.error, ErrorCode::None);
    assert!(second.broker_epoch > first.broker_epoch);
    assert!(!bench.heartbeat(1).is_fenced);
    assert_eq!(bench.register(1, 12).broker_epoch, second.broker_epoch);
    assert!(!bench.is_fenced(1), "asking again changes nothing");
    assert_eq!(bench.register(1, 13).error, ErrorCode::DuplicateBrokerRegistration);
    bench.pass(9 * SECOND);
    assert_eq!(
        bench.register(1, 13).error,
        ErrorCode::DuplicateBrokerRegistration,
        "9 s are within the session"
    );
    bench.pass(Duration::from_nanos(1));
    let third = bench.register(1, 13);
    assert_eq!(third.error, ErrorCode::None);
    assert!(third.broker_epoch > second.broker_epoch);
    assert!(bench.is_fenced(1));
    // Heartbeats of the old incarnation are rejected.
    let stale = BrokerHeartbeatRequest {
        broker_epoch: second.broker_epoch,
        ..bench.heartbeat_of(1)
    };
    assert_eq!(bench.heartbeat_with(stale).error, ErrorCode::StaleBrokerEpoch);
}

#[test]
fn a_new_run_loses_the_leaderships_of_the_old_one() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let partition = bench.create_placed(&[2, 1, 3]);
    bench.pass(8 * SECOND);
    bench.heartbeat(1);
    bench.heartbeat(3);
    // Broker 2's session has expired, but the broker has not been fenced yet.
    bench.now = bench.now + 2 * SECOND;
    assert_eq!(bench.register(2, 99).error, ErrorCode::None);
    assert_eq!(bench.state(partition), (Some(1), [1, 3].into(), 1, 1));
    let last = bench.decisions.last().expect("a decision");
    assert!(
        matches!(last[0], MetadataRecord::RegisterBroker { .. }),
        "all in one batch: {last:?}"
    );
}

#[test]
fn heartbeats_unfence_a_broker_that_has_applied_its_registration() {
    let mut bench = Bench::active();
    let broker_epoch = bench.register(1, 1).broker_epoch;
    // Columns: applied metadata offset, want_fence, expected is_caught_up, expected is_fenced.
    for (applied, want_fence, is_caught_up, is_fenced) in [
        (0, false, false, true),
        (broker_epoch.0, false, false, true),
        (broker_epoch.0 + 1, true, true, true),
        (broker_epoch.0 + 1, false, true, false),
        // An unfenced broker stays unfenced, however far behind it reports to be.
        (0, false, false, false),
        (broker_epoch.0 + 5, true, true, true),
    ] {
        let request = BrokerHeartbeatRequest {
            current_metadata_offset: Offset(applied),
            want_fence,
            ..bench.heartbeat_of(1)
        };
        let response = bench.heartbeat_with(request);
        let name = alloc::format!("applied {applied}, want_fence {want_fence}");
        assert_eq!(response.error, ErrorCode::None, "{name}");
        assert_eq!(
            (response.is_caught_up, response.is_fenced),
            (is_caught_up, is_fenced),
            "{name}"
        );
        assert_eq!(bench.is_fenced(1), is_fenced, "{name}");
    }
    let unknown = BrokerHeartbeatRequest {
        broker: NodeId(8),
        ..bench.heartbeat_of(1)
    };
    assert_eq!(bench.heartbeat_with(unknown).error, ErrorCode::StaleBrokerEpoch);
}

#[test]
fn a_broker_is_fenced_by_the_first_check_after_its_session() {
    // The checks are an eighth of a session apart, and the one at 9 s finds the session valid.
    for (silence, is_fenced) in [
        (Duration::from_millis(9000), false),
        (Duration::from_millis(10_124), false),
        (Duration::from_millis(10_125), true),
    ] {
        let mut bench = Bench::with_brokers(&[1]);
        bench.pass(silence);
        assert_eq!(bench.is_fenced(1), is_fenced, "{silence:?}");
    }
    let mut bench = Bench::with_brokers(&[1]);
    for _ in 0..20 {
        bench.pass(8 * SECOND);
        assert!(!bench.heartbeat(1).is_fenced);
    }
}

#[test]
fn leaders_move_off_a_silent_broker_and_the_last_of_the_isr_waits() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let partition = bench.create_placed(&[2, 1, 3]);
    assert_eq!(bench.state(partition), (Some(2), [2, 1, 3].into(), 0, 0));
    let step = |bench: &mut Bench, alive: &[u32]| {
        bench.only_alive(alive);
        bench.state(partition)
    };
    // A follower is fenced: the leader epoch stays the same.
    assert_eq!(step(&mut bench, &[1, 2]), (Some(2), [2, 1].into(), 0, 1));
    // The leader is fenced: the next replica that is in the ISR takes over.
    assert_eq!(step(&mut bench, &[1]), (Some(1), [1].into(), 1, 2));
    // The last ISR member is fenced: there is no leader, and that member is the only eligible replica.
    assert_eq!(step(&mut bench, &[]), (None, [].into(), 2, 3));
    // Other brokers come back, but they are not in the ISR and unclean elections are off.
    assert_eq!(step(&mut bench, &[2, 3]), (None, [].into(), 2, 3));
    // The last member comes back and leads.
    assert_eq!(step(&mut bench, &[1, 2, 3]), (Some(1), [1].into(), 3, 4));
}

#[test]
fn an_unclean_election_happens_only_where_the_topic_allows_it() {
    let mut bench = Bench::with_brokers(&[1, 2]);
    let unclean = TopicConfig {
        unclean_leader_election_enable: true,
        ..TopicConfig::default()
    };
    assert_eq!(bench.create("clean", 2, 2, TopicConfig::default()), ErrorCode::None);
    assert_eq!(bench.create("unclean", 2, 2, unclean), ErrorCode::None);
    bench.only_alive(&[1]);
    bench.only_alive(&[]);
    bench.only_alive(&[2]);
    for index in 0..2 {
        let clean = bench.state(TopicPartition::new(bench.topic("clean"), index));
        let unclean = bench.state(TopicPartition::new(bench.topic("unclean"), index));
        assert_eq!((clean.0, clean.1), (None, [].into()));
        assert_eq!(
            (unclean.0, unclean.1),
            (Some(2), [2].into()),
            "all that broker 1 had is given up"
        );
    }
}

#[test]
fn a_new_active_controller_gives_fresh_sessions() {
    let mut bench = Bench::with_brokers(&[1]);
    bench.pass(8 * SECOND);
    bench.fail_over();
    bench.pass(9 * SECOND);
    assert!(!bench.is_fenced(1), "17 s after its last heartbeat");
    bench.pass(9 * SECOND / 8);
    assert!(bench.is_fenced(1));
}

#[test]
fn a_controlled_shutdown_moves_the_leaders_and_waits_for_everybody_to_know() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let partition = bench.create_placed(&[2, 1, 3]);
    for broker in [1, 2, 3] {
        bench.heartbeat(broker);
    }
    let shut_down = |bench: &mut Bench| {
        let request = BrokerHeartbeatRequest {
            want_shut_down: true,
            ..bench.heartbeat_of(2)
        };
        let response = bench.heartbeat_with(request);
        (response.is_fenced, response.should_shut_down)
    };
    assert_eq!(shut_down(&mut bench), (false, false));
    assert_eq!(bench.state(partition), (Some(1), [1, 3].into(), 1, 1));
    // Neither of the other brokers has applied the leader change yet.
    assert_eq!(shut_down(&mut bench), (false, false));
    bench.heartbeat(1);
    assert_eq!(shut_down(&mut bench), (false, false));
    bench.heartbeat(3);
    assert_eq!(shut_down(&mut bench), (true, true));
    assert!(bench.is_fenced(2));
    assert_eq!(shut_down(&mut bench), (true, true), "said again if the answer was lost");
    bench.pass(9 * SECOND);
    assert_eq!(bench.register(2, 2).error, ErrorCode::DuplicateBrokerRegistration);
    bench.pass(Duration::from_nanos(1));
    assert_eq!(bench.register(2, 2).error, ErrorCode::None, "its old session is over");
}

#[test]
fn a_controlled_shutdown_survives_a_failover() {
    let mut bench = Bench::with_brokers(&[1, 2]);
    bench.create_placed(&[2, 1]);
    let request = BrokerHeartbeatRequest {
        want_shut_down: true,
        ..bench.heartbeat_of(2)
    };
    assert!(!bench.heartbeat_with(request.clone()).should_shut_down);
    bench.fail_over();
    let topic = NewTopic {
        assignments: [nodes(&[1, 2])].into(),
        ..NewTopic::new(TopicName::from("assigned"), 1, 2, TopicConfig::default())
    };
    bench.call(fixtures::create_topics([topic].into()));
    let partition = TopicPartition::new(bench.topic("assigned"), 0);
    assert_eq!(bench.state(partition).1, [1], "the new controller keeps it out of ISRs");
    assert!(bench.heartbeat_with(request).should_shut_down);
}

#[test]
fn producer_ids_are_given_once() {
    let mut bench = Bench::with_brokers(&[1, 2]);
    let request = |bench: &Bench, broker: u32| AllocateProducerIdsRequest {
        broker: NodeId(broker),
        broker_epoch: bench.broker_epoch(broker),
    };
    let call = |bench: &mut Bench, request: AllocateProducerIdsRequest| match bench.call(request) {
        Response::AllocateProducerIds(AllocateProducerIdsResponse { error, start, len }) => (error, start.0, len),
        other => panic!("{other:?}"),
    };
    for (broker, start) in [(1, 0), (2, 1000), (1, 2000)] {
        let request = request(&bench, broker);
        assert_eq!(call(&mut bench, request), (ErrorCode::None, start, 1000));
    }
    let stale = AllocateProducerIdsRequest {
        broker_epoch: BrokerEpoch(0),
        ..request(&bench, 1)
    };
    assert_eq!(call(&mut bench, stale).0, ErrorCode::StaleBrokerEpoch);
    assert_eq!(bench.committed.next_producer_id, ProducerId(3000));
}

#[test]
fn a_broker_in_controlled_shutdown_gets_no_replica_until_it_is_fenced() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    bench.create_placed(&[2, 1, 3]);
    let request = BrokerHeartbeatRequest {
        want_shut_down: true,
        ..bench.heartbeat_of(2)
    };
    assert!(!bench.heartbeat_with(request.clone()).is_fenced);
    assert_eq!(
        bench.create("wide", 1, 3, TopicConfig::default()),
        ErrorCode::InvalidReplicationFactor
    );
    assert_eq!(bench.create("narrow", 1, 2, TopicConfig::default()), ErrorCode::None);

    bench.heartbeat(1);
    bench.heartbeat(3);
    assert!(bench.heartbeat_with(request).is_fenced);
    assert_eq!(bench.create("wide", 1, 3, TopicConfig::default()), ErrorCode::None);
}
