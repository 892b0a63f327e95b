use super::*;
use crate::fixtures;

const SECOND: u64 = 1_000;

fn parked(driver: &Driver) -> u64 {
    driver.bench.parked()
}

#[test]
fn two_members_share_a_topic() {
    let mut driver = Driver::new();
    let first = driver.join("a");
    let second = driver.join("b");
    assert_eq!(parked(&driver), 2, "the group waits for more members");
    // A member joined during the first three seconds, so the group waits three more.
    driver.bench.pass_ms(5_999);
    assert_eq!(parked(&driver), 2);
    driver.bench.pass_ms(1);
    let leader = driver.joined("a", first);
    let follower = driver.joined("b", second);
    assert_eq!(leader.leader, Some(driver.id("a")));
    assert_eq!(leader.members.len(), 2);
    assert_eq!((follower.leader, follower.members.len()), (leader.leader, 0));
    assert_eq!(leader.protocol, Some(AssignorName::from("range")));
    assert_eq!(
        driver.bench.take_events(),
        ["PreparingRebalance 0 of 1", "CompletingRebalance 1 of 2"]
    );

    let follower = driver.sync("b", &[]);
    assert_eq!(parked(&driver), 1);
    assert!(
        driver.bench.log.is_empty(),
        "a generation is nothing before its assignment"
    );
    let leader = driver.sync("a", &[("a", &[0, 1]), ("b", &[2, 3])]);
    assert_eq!(driver.synced(leader), Ok([0, 1].into()));
    assert_eq!(driver.synced(follower), Ok([2, 3].into()));
    let mut events = driver.bench.take_events();
    events[1..].sort();
    assert_eq!(
        events,
        [
            "Stable 1 of 2",
            "member at 1 has [AAAAAAAAAAAAAAAAAAAAZA-0, AAAAAAAAAAAAAAAAAAAAZA-1] and gives []",
            "member at 1 has [AAAAAAAAAAAAAAAAAAAAZA-2, AAAAAAAAAAAAAAAAAAAAZA-3] and gives []",
        ]
    );
    assert_eq!(driver.bench.log.len(), 1);
    assert_eq!(driver.heartbeat("a"), ErrorCode::None);
}

/// The initial delay is capped by the largest rebalance timeout, however many members arrive.
#[test]
fn the_first_rebalance_waits_for_members() {
    for (arrivals, expected) in [
        (&[][..], 3 * SECOND),
        (&[1_000], 6 * SECOND),
        (&[1_000, 4_000], 9 * SECOND),
        (&[1_000, 2_000], 6 * SECOND),
        (&[2_000, 5_000, 8_000, 9_500, 9_900], 10 * SECOND),
    ] {
        let mut driver = Driver::new();
        let patience = Duration::from_secs(10);
        let mut joins = Vec::new();
        let names = ["a", "b", "c", "d", "e", "f"];
        let mut time = 0;
        for (name, at) in names.into_iter().zip([0].iter().chain(arrivals)) {
            driver.bench.pass_ms(at - time);
            time = *at;
            let request = JoinGroupRequest {
                rebalance_timeout: patience,
                ..driver.join_request(name)
            };
            joins.push((name, driver.join_with(name, request)));
        }
        driver.bench.pass_ms(expected - 1 - time);
        assert_eq!(parked(&driver), joins.len() as u64, "{arrivals:?}");
        driver.bench.pass_ms(1);
        for (name, id) in joins {
            driver.joined(name, id);
        }
    }
}

#[test]
fn a_member_that_comes_and_one_that_goes_call_for_rebalances() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let newcomer = driver.join("c");
    for name in ["a", "b", "s"] {
        assert_eq!(driver.heartbeat(name), ErrorCode::RebalanceInProgress, "{name}");
    }
    let joins = ["a", "b", "s"].map(|name| (name, driver.join(name)));
    for (name, id) in joins.into_iter().chain([("c", newcomer)]) {
        assert_eq!(driver.joined(name, id).generation, GroupEpoch(2));
    }
    let syncs =
        ["b", "s", "c", "a"].map(|name| driver.sync(name, &[("a", &[0]), ("b", &[1]), ("s", &[2]), ("c", &[3])]));
    assert_eq!(
        syncs.map(|id| driver.synced(id).expect("it is assigned")),
        [[1], [2], [3], [0]]
    );

    // The leader leaves, and another member becomes leader.
    assert_eq!(driver.leave("a"), ErrorCode::None);
    assert_eq!(driver.heartbeat("b"), ErrorCode::RebalanceInProgress);
    let joins = ["b", "s", "c"].map(|name| (name, driver.join(name)));
    let responses = joins.map(|(name, id)| driver.joined(name, id));
    assert_eq!(
        responses.iter().filter(|response| response.members.len() == 3).count(),
        1
    );
    assert_eq!(driver.generation, 3);
}

#[test]
fn who_does_not_join_in_time_is_out_but_for_static_members() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    driver.bench.take_events();
    let rejoin = driver.join("a");
    for _ in 0..11 {
        driver.bench.pass_ms(5 * SECOND);
        assert_eq!(driver.heartbeat("b"), ErrorCode::RebalanceInProgress);
        assert_eq!(driver.heartbeat("s"), ErrorCode::RebalanceInProgress);
    }
    assert_eq!(parked(&driver), 1);
    driver.bench.pass_ms(5 * SECOND);
    let response = driver.joined("a", rejoin);
    let members: Vec<MemberId> = response.members.into_iter().map(|member| member.member).collect();
    assert!(members.contains(&driver.id("s")) && !members.contains(&driver.id("b")));
    assert_eq!(
        driver.bench.take_events(),
        [
            "PreparingRebalance 1 of 3",
            "removed: RebalanceTimeout",
            "CompletingRebalance 2 of 2"
        ]
    );
}

#[test]
fn who_is_silent_is_out() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    driver.bench.pass_ms(8 * SECOND);
    assert_eq!(driver.heartbeat("a"), ErrorCode::None);
    let commit = fixtures::offset_commit(group(), GroupEpoch(1), Some(driver.id("s")), Vec::new());
    driver.bench.groups.committed(driver.bench.now, &commit);
    driver.bench.take_events();
    driver.bench.pass_ms(2 * SECOND);
    assert_eq!(
        driver.bench.take_events(),
        ["removed: SessionTimeout", "PreparingRebalance 1 of 2"]
    );
    assert_eq!(driver.heartbeat("b"), ErrorCode::UnknownMemberId);
    assert_eq!(
        driver.heartbeat("s"),
        ErrorCode::RebalanceInProgress,
        "its commit counts"
    );
    // No member rejoins, so the group ends up empty.
    driver.bench.pass_ms(120 * SECOND);
    let events = driver.bench.take_events();
    assert_eq!(events.last().map(String::as_str), Some("Empty 2 of 0"));
}

/// A member that joins but never syncs blocks the others for at most the rebalance timeout. The session timeout would
/// not remove it while it sends heartbeats.
#[test]
fn who_does_not_sync_in_time_is_out() {
    for waits_for_ever in [false, true] {
        let quirks = Quirks {
            rebalance_waits_for_ever: waits_for_ever,
            ..Quirks::default()
        };
        let mut driver = Driver::with(BrokerConfig::default(), quirks);
        driver.bring_to(GroupState::CompletingRebalance);
        let follower = driver.sync("b", &[]);
        let fixed = driver.sync("s", &[]);
        for _ in 0..11 {
            driver.bench.pass_ms(5 * SECOND);
            assert_eq!(driver.heartbeat("a"), ErrorCode::None);
        }
        assert_eq!(parked(&driver), 2);
        driver.bench.pass_ms(5 * SECOND);
        if waits_for_ever {
            driver.bench.pass_ms(100_000 * SECOND);
            assert_eq!(parked(&driver), 2, "nothing ever happens");
            continue;
        }
        assert_eq!(driver.synced(follower), Err(ErrorCode::RebalanceInProgress));
        assert_eq!(driver.synced(fixed), Err(ErrorCode::RebalanceInProgress));
        assert_eq!(driver.heartbeat("a"), ErrorCode::UnknownMemberId);
        let rejoins = ["b", "s"].map(|name| (name, driver.join(name)));
        let responses = rejoins.map(|(name, id)| driver.joined(name, id));
        assert_eq!(
            responses.iter().filter(|response| response.members.len() == 2).count(),
            1,
            "there is another leader"
        );
    }
}

/// A member that waits for its assignment sends no heartbeats, so its session expiry is ignored. When the wait is
/// interrupted, its session restarts and can expire.
#[test]
fn who_dies_while_it_waits_for_its_assignment_is_out() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::CompletingRebalance);
    let ghost = driver.sync("b", &[]);
    let fixed = driver.sync("s", &[]);
    driver.bench.pass_ms(5 * SECOND);
    assert_eq!(driver.heartbeat("a"), ErrorCode::None);
    driver.bench.pass_ms(10 * SECOND);
    assert_eq!(
        driver.synced(ghost),
        Err(ErrorCode::RebalanceInProgress),
        "its leader is out"
    );
    assert_eq!(driver.synced(fixed), Err(ErrorCode::RebalanceInProgress));
    let fixed = driver.join("s");
    driver.bench.pass_ms(10 * SECOND);
    assert_eq!(driver.joined("s", fixed).members.len(), 1);
}

#[test]
fn an_id_that_is_never_used_expires() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let required = Request::from(driver.join_request("z"));
    assert_eq!(
        join_response(driver.bench.call(required)).error,
        ErrorCode::MemberIdRequired
    );
    let joins = ["a", "b", "s"].map(|name| (name, driver.join(name)));
    assert_eq!(parked(&driver), 3, "the group waits for who has got an id");
    driver.bench.pass_ms(9_999);
    assert_eq!(parked(&driver), 3);
    driver.bench.pass_ms(1);
    for (name, id) in joins {
        assert_eq!(driver.joined(name, id).generation, GroupEpoch(2));
    }
}

#[test]
fn a_new_member_is_dropped_after_five_minutes() {
    let mut driver = Driver::new();
    let request = JoinGroupRequest {
        rebalance_timeout: Duration::from_secs(3_600),
        ..driver.join_request("a")
    };
    let first = driver.join_with("a", request);
    driver.bench.pass_ms(3 * SECOND);
    driver.joined("a", first);
    let sync = driver.sync("a", &[("a", &[0])]);
    assert_eq!(driver.synced(sync), Ok([0].into()));
    let newcomer = driver.join("b");
    for _ in 0..59 {
        driver.bench.pass_ms(5 * SECOND);
        assert_eq!(driver.heartbeat("a"), ErrorCode::RebalanceInProgress);
    }
    assert_eq!(parked(&driver), 1);
    driver.bench.pass_ms(5 * SECOND);
    assert_eq!(
        join_response(driver.bench.response(newcomer)).error,
        ErrorCode::UnknownMemberId
    );
}

#[test]
fn a_static_member_comes_back_without_a_rebalance() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    driver.bench.take_events();
    let old = driver.ids.remove("s").expect("it is a member");
    let response = driver.join("s");
    let response = driver.joined("s", response);
    assert_eq!((response.generation, response.members.len()), (GroupEpoch(1), 0));
    assert_ne!(response.member, Some(old.clone()));
    assert_eq!(
        driver.bench.take_events(),
        [
            "removed: Replaced",
            "member at 1 has [AAAAAAAAAAAAAAAAAAAAZA-3] and gives []"
        ]
    );
    assert_eq!(driver.heartbeat("b"), ErrorCode::None);
    assert_eq!(driver.heartbeat("s"), ErrorCode::None);
    let fenced = fixtures::heartbeat(group(), GroupEpoch(1), old, Some(GroupInstanceId::from("s")));
    let Some(Response::Heartbeat(response)) = driver.bench.call(Request::Heartbeat(fenced)) else {
        panic!("no answer")
    };
    assert_eq!(response.error, ErrorCode::FencedInstanceId);
    let sync = driver.sync("s", &[]);
    assert_eq!(driver.synced(sync), Ok([3].into()));
    // The new incarnation's session is the one that counts.
    driver.bench.pass_ms(9 * SECOND);
    driver.heartbeat("a");
    driver.heartbeat("b");
    driver.bench.pass_ms(2 * SECOND);
    assert_eq!(driver.heartbeat("s"), ErrorCode::UnknownMemberId);
}

/// A static leader that restarts stays the leader, and skips the assignment in the middle of a generation (KIP-814).
#[test]
fn a_static_leader_comes_back_as_the_leader() {
    let mut driver = Driver::new();
    let join = driver.join("s1");
    driver.bench.pass_ms(3 * SECOND);
    let response = driver.joined("s1", join);
    assert!(!response.skip_assignment);
    let old = response.leader;
    let sync = driver.sync("s1", &[("s1", &[0, 1, 2, 3])]);
    assert!(driver.synced(sync).is_ok());
    driver.ids.remove("s1");
    let join = driver.join("s1");
    let response = driver.joined("s1", join);
    assert_ne!(response.leader, old);
    assert_eq!(response.leader, response.member);
    assert_eq!(response.members.len(), 1);
    assert_eq!(response.members[0].member, response.member.unwrap());
    assert!(response.skip_assignment);
    let sync = driver.sync("s1", &[]);
    assert_eq!(driver.synced(sync), Ok([0, 1, 2, 3].into()));
    let rejoin = driver.join("s1");
    let response = driver.joined("s1", rejoin);
    assert_eq!((response.leader, response.members.len()), (response.member, 1));
}

#[test]
fn a_static_member_causes_a_rebalance_only_with_another_assignor() {
    for (topics, assignors, generations) in [
        (&["t", "u"][..], &["range"][..], [1, 1]),
        (&["t"], &["sticky", "range"], [1, 2]),
    ] {
        let mut driver = Driver::new();
        let protocols = |topics: &[&str], names: &[&str]| -> Vec<(AssignorName, Bytes)> {
            names
                .iter()
                .map(|name| (AssignorName::from(*name), subscription_to(topics, "")))
                .collect()
        };
        for (round, generation) in generations.into_iter().enumerate() {
            let (topics, names) = if round == 0 {
                (&["t"][..], &["range", "sticky"][..])
            } else {
                (topics, assignors)
            };
            driver.ids.remove("s");
            let request = JoinGroupRequest {
                protocols: protocols(topics, names),
                ..driver.join_request("s")
            };
            let join = driver.join_with("s", request);
            driver.bench.pass_ms(3 * SECOND);
            assert_eq!(
                driver.joined("s", join).generation,
                GroupEpoch(generation),
                "{topics:?} {names:?}"
            );
            let sync = driver.sync("s", &[("s", &[0])]);
            assert!(driver.synced(sync).is_ok());
        }
    }
}

/// A restarted static member's new id is written to the log. With the quirk it is not, so the next coordinator knows
/// only the old id (KAFKA-10284).
#[test]
fn a_static_member_after_a_failover() {
    for (in_memory, expected) in [(false, ErrorCode::None), (true, ErrorCode::UnknownMemberId)] {
        let quirks = Quirks {
            static_member_id_in_memory: in_memory,
            ..Quirks::default()
        };
        let mut driver = Driver::with(BrokerConfig::default(), quirks);
        driver.bring_to(GroupState::Stable);
        driver.ids.remove("s");
        let response = driver.join("s");
        driver.joined("s", response);
        assert_eq!(driver.heartbeat("s"), ErrorCode::None);
        driver.bench.failover();
        assert_eq!(driver.heartbeat("a"), ErrorCode::None);
        assert_eq!(driver.heartbeat("s"), expected);
    }
}

#[test]
fn a_failover_brings_back_the_last_complete_generation() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let rejoin = driver.join("a");
    driver.bench.failover();
    assert_eq!(
        join_response(driver.bench.response(rejoin)).error,
        ErrorCode::NotCoordinator
    );
    for name in ["a", "b", "s"] {
        assert_eq!(driver.heartbeat(name), ErrorCode::None, "{name}");
        let sync = driver.sync(name, &[]);
        assert!(driver.synced(sync).is_ok(), "{name}");
    }
    driver.bench.pass_ms(11 * SECOND);
    assert_eq!(
        driver.heartbeat("a"),
        ErrorCode::UnknownMemberId,
        "sessions began anew, and ended"
    );
    driver.bench.pass_ms(60 * SECOND);
    driver.bench.failover();
    let partition = TopicPartition::new(crate::types::TopicId(100), 0);
    let unused = driver
        .bench
        .groups
        .unused_since(&driver.bench.topics, &group(), partition, Timestamp(0));
    assert!(
        unused.is_some_and(|since| since > Timestamp(0)),
        "an empty group knows since when it is"
    );
}

#[test]
fn a_log_that_fails_costs_a_rebalance() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::CompletingRebalance);
    driver.bench.take_events();
    driver.bench.log_fails = true;
    driver.sync("a", &[("a", &[0, 1, 2, 3])]);
    assert!(driver.bench.log.is_empty());
    assert_eq!(
        driver.bench.take_events(),
        ["PreparingRebalance 1 of 3"],
        "what is not written is not stated"
    );
    assert_eq!(driver.heartbeat("a"), ErrorCode::RebalanceInProgress);
    let joins = ["a", "b", "s"].map(|name| (name, driver.join(name)));
    for (name, id) in joins {
        assert_eq!(driver.joined(name, id).generation, GroupEpoch(2));
    }

    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let old = driver.id("s");
    driver.ids.remove("s");
    driver.bench.log_fails = true;
    driver.join("s");
    driver.ids.insert("s", old);
    assert_eq!(
        driver.heartbeat("s"),
        ErrorCode::None,
        "its former self still is the member"
    );
    driver.bench.pass_ms(11 * SECOND);
    assert_eq!(driver.heartbeat("s"), ErrorCode::UnknownMemberId, "and has a session");
}

#[test]
fn members_vote_for_an_assignor_that_all_support() {
    for (preferences, expected) in [
        (
            &[&["range", "sticky"][..], &["sticky", "range"], &["sticky"]][..],
            "sticky",
        ),
        (&[&["range", "sticky"], &["sticky", "range"]], "sticky"),
        (
            &[
                &["roundrobin", "sticky", "range"],
                &["sticky", "range"],
                &["range", "sticky", "roundrobin"],
            ],
            "sticky",
        ),
    ] {
        let mut driver = Driver::new();
        let mut joins = Vec::new();
        for (name, names) in ["a", "b", "c"].into_iter().zip(preferences) {
            let of = |name: &&str| (AssignorName::from(*name), subscription_to(&["t"], name));
            let request = JoinGroupRequest {
                protocols: names.iter().map(of).collect(),
                ..driver.join_request(name)
            };
            joins.push((name, driver.join_with(name, request)));
        }
        driver.bench.pass_ms(6 * SECOND);
        for (name, id) in joins {
            let response = driver.joined(name, id);
            assert_eq!(response.protocol, Some(AssignorName::from(expected)), "{preferences:?}");
            let metadata = subscription_to(&["t"], expected);
            assert!(
                response.members.iter().all(|member| member.metadata == metadata),
                "for the chosen assignor"
            );
        }
    }
}

#[test]
fn a_new_static_id_is_lost_in_a_failover_before_the_assignment() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let leader = driver.join("a");
    driver.ids.remove("s");
    let joins = [("a", leader), ("s", driver.join("s")), ("b", driver.join("b"))];
    for (name, id) in joins {
        assert_eq!(driver.joined(name, id).generation, GroupEpoch(2));
    }
    driver.bench.failover();
    let join = driver.join("s");
    assert_eq!(
        join_response(driver.bench.response(join)).error,
        ErrorCode::FencedInstanceId
    );
}

#[test]
fn a_deposed_coordinator_answers_a_waiting_sync() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::CompletingRebalance);
    let sync = driver.sync("b", &[]);
    assert!(driver.bench.response(sync).is_none());
    driver.bench.failover();
    assert_eq!(driver.synced(sync), Err(ErrorCode::NotCoordinator));
}

#[test]
fn the_join_phase_ends_when_the_last_missing_member_leaves() {
    let mut driver = Driver::new();
    driver.bring_to(GroupState::Stable);
    let joins = ["c", "a", "s"].map(|name| (name, driver.join(name)));
    assert_eq!(parked(&driver), 3);
    assert_eq!(driver.leave("b"), ErrorCode::None);
    for (name, id) in joins {
        assert_eq!(driver.joined(name, id).generation, GroupEpoch(2));
    }
}
