use super::*;

const SECOND: u64 = 1_000;

#[test]
fn a_newcomer_waits_until_partitions_are_released() {
    let mut driver = Driver::new();
    let joined = driver.join("a", "t");
    assert_eq!(
        (joined.member_epoch, driver.owned("a")),
        (GroupEpoch(1), "t0 t1 t2 t3".into())
    );
    assert_eq!(
        driver.bench.take_events(),
        [
            "member at 1 has [AAAAAAAAAAAAAAAAAAAAZA-0, AAAAAAAAAAAAAAAAAAAAZA-1, AAAAAAAAAAAAAAAAAAAAZA-2, AAAAAAAAAAAAAAAAAAAAZA-3] and gives []",
            "Stable 1 of 1"
        ]
    );
    assert_eq!(driver.beat("a").assignment, None, "nothing has changed");

    let joined = driver.join("b", "t");
    assert_eq!(
        (joined.member_epoch, joined.assignment),
        (GroupEpoch(2), Some(Vec::new()))
    );
    assert_eq!(
        driver.bench.take_events(),
        ["member at 2 has [] and gives []", "Reconciling 2 of 2"]
    );
    let response = driver.beat("a");
    assert_eq!(
        (response.member_epoch, response.assignment),
        (GroupEpoch(1), Some(partitions("t0 t1")))
    );
    assert_eq!(
        driver.bench.take_events(),
        [
            "member at 1 has [AAAAAAAAAAAAAAAAAAAAZA-0, AAAAAAAAAAAAAAAAAAAAZA-1] and gives [AAAAAAAAAAAAAAAAAAAAZA-2, AAAAAAAAAAAAAAAAAAAAZA-3]"
        ]
    );
    // `a` has not acknowledged the revocation yet.
    assert_eq!(driver.beat("a").assignment, None);
    assert_eq!(driver.beat("b").assignment, None);
    let response = driver.report("a");
    assert_eq!((response.member_epoch, response.assignment), (GroupEpoch(2), None));
    let response = driver.beat("b");
    assert_eq!(
        (response.member_epoch, response.assignment),
        (GroupEpoch(2), Some(partitions("t2 t3")))
    );
    assert_eq!(
        driver.bench.take_events(),
        [
            // `b` is still waiting. It gets this event only because its previous epoch has become 2.
            "member at 2 has [] and gives []",
            "member at 2 has [AAAAAAAAAAAAAAAAAAAAZA-0, AAAAAAAAAAAAAAAAAAAAZA-1] and gives []",
            "member at 2 has [AAAAAAAAAAAAAAAAAAAAZA-2, AAAAAAAAAAAAAAAAAAAAZA-3] and gives []",
            "Stable 2 of 2"
        ]
    );
}

/// With the quirk, the new owner gets partitions that the old owner has not revoked.
#[test]
fn a_newcomer_that_is_believed() {
    let quirks = Quirks {
        two_owners_one_epoch: true,
        ..Quirks::default()
    };
    let mut driver = Driver::with(BrokerConfig::default(), quirks);
    driver.join("a", "t");
    driver.join("b", "t");
    assert_eq!(
        (driver.owned("a"), driver.owned("b")),
        ("t0 t1 t2 t3".into(), "t2 t3".into())
    );
}

#[test]
fn a_lost_answer_costs_nothing() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.beat("a");
    // The responses to two reports in a row are lost.
    let before = driver.members["a"].clone();
    for _ in 0..2 {
        assert_eq!(driver.report("a").member_epoch, GroupEpoch(2));
        driver.members.insert("a", before.clone());
    }
    let response = driver.report("a");
    assert_eq!(
        (response.error, response.member_epoch),
        (ErrorCode::None, GroupEpoch(2))
    );
    // A full heartbeat gets the assignment in its response.
    let request = ConsumerGroupHeartbeatRequest {
        member_epoch: GroupEpoch(2),
        owned: Some(partitions("t0 t1")),
        ..driver.join_request("a", "t")
    };
    assert_eq!(driver.send("a", request).assignment, Some(partitions("t0 t1")));
    // A partial heartbeat does not, even if it reports partitions that differ from the assignment.
    let request = ConsumerGroupHeartbeatRequest {
        owned: Some(partitions("t0")),
        ..driver.request("a")
    };
    assert_eq!(driver.send("a", request).assignment, None);
}

#[test]
fn a_member_can_join_again_only_from_its_first_epoch() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.settle();
    assert_eq!(driver.join("a", "t").error, ErrorCode::FencedMemberEpoch);
    // A repeated join succeeds, since the first response may have been lost.
    let first = driver.join("c", "t");
    let again = driver.join("c", "t");
    assert_eq!((again.error, again.member_epoch), (ErrorCode::None, first.member_epoch));
}

#[test]
fn who_is_silent_is_out() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.settle();
    driver.bench.take_events();
    driver.bench.pass_ms(44 * SECOND);
    assert_eq!(driver.beat("a").error, ErrorCode::None);
    driver.bench.pass_ms(SECOND);
    assert_eq!(
        driver.bench.take_events(),
        ["removed: SessionTimeout", "Assigning 3 of 1"]
    );
    assert_eq!(driver.beat("b").error, ErrorCode::UnknownMemberId);
    driver.beat("a");
    assert_eq!(driver.owned("a"), "t0 t1 t2 t3");
}

#[test]
fn who_does_not_release_in_time_is_out() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.beat("a");
    for _ in 0..11 {
        driver.bench.pass_ms(5 * SECOND);
        assert_eq!(driver.beat("a").error, ErrorCode::None);
        assert_eq!(driver.beat("b").error, ErrorCode::None);
    }
    driver.bench.take_events();
    driver.bench.pass_ms(5 * SECOND);
    assert_eq!(
        driver.bench.take_events(),
        ["removed: RebalanceTimeout", "Assigning 3 of 1"]
    );
    assert_eq!(driver.beat("a").error, ErrorCode::UnknownMemberId);
    driver.beat("b");
    assert_eq!(driver.owned("b"), "t0 t1 t2 t3");
    // A member that revokes in time stays in the group.
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.beat("a");
    driver.report("a");
    for _ in 0..20 {
        driver.bench.pass_ms(5 * SECOND);
        assert_eq!(driver.beat("a").error, ErrorCode::None);
    }
}

#[test]
fn a_static_member_goes_and_comes_back() {
    let mut driver = Driver::with_members(&[("a", "t"), ("s1a", "t")]);
    driver.settle();
    let kept = driver.owned("s1a");
    assert_eq!(driver.leave("s1a", GroupEpoch::LEAVE_STATIC), ErrorCode::None);
    driver.beat("a");
    assert_eq!(driver.owned("a"), "t0 t1", "nothing moves");
    driver.bench.take_events();
    driver.bench.pass_ms(30 * SECOND);
    driver.beat("a");
    let back = driver.join("s1b", "t");
    assert_eq!((back.error, back.member_epoch), (ErrorCode::None, GroupEpoch(2)));
    assert_eq!(driver.owned("s1b"), kept);
    assert_eq!(
        driver.bench.take_events(),
        [
            "removed: Replaced",
            "member at 2 has [AAAAAAAAAAAAAAAAAAAAZA-2, AAAAAAAAAAAAAAAAAAAAZA-3] and gives []",
            "Stable 2 of 2"
        ]
    );
    let zombie = ConsumerGroupHeartbeatRequest {
        member_epoch: GroupEpoch(2),
        ..driver.request("s1a")
    };
    let response = heartbeat_response(driver.bench.call(Request::from(zombie)));
    assert_eq!(response.error, ErrorCode::FencedInstanceId);
    driver.bench.failover();
    assert_eq!(driver.beat("s1b").error, ErrorCode::None);

    // A static member that stays away for longer than its session timeout is removed.
    driver.leave("s1b", GroupEpoch::LEAVE_STATIC);
    for _ in 0..9 {
        driver.bench.pass_ms(5 * SECOND);
        driver.beat("a");
    }
    driver.beat("a");
    assert_eq!(driver.owned("a"), "t0 t1 t2 t3");
}

/// A static member that leaves has implicitly completed its pending revocation.
#[test]
fn a_static_member_goes_in_the_middle_of_a_rebalance() {
    let mut driver = Driver::with_members(&[("s1a", "t"), ("b", "t")]);
    driver.beat("s1a");
    driver.leave("s1a", GroupEpoch::LEAVE_STATIC);
    driver.beat("b");
    assert_eq!(driver.owned("b"), "t2 t3");
    driver.join("s1b", "t");
    assert_eq!((driver.epoch("s1b"), driver.owned("s1b")), (2, "t0 t1".into()));
}

#[test]
fn subscriptions_change() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t u")]);
    driver.settle();
    assert_eq!(driver.owned("b"), "t3 u0 u1");
    let request = ConsumerGroupHeartbeatRequest {
        subscribed_topics: Some(topics("u")),
        ..driver.request("a")
    };
    let response = driver.send("a", request);
    assert_eq!(
        (response.member_epoch, response.assignment),
        (GroupEpoch(2), Some(Vec::new())),
        "it has to release t"
    );
    driver.settle();
    assert_eq!((driver.epoch("a"), driver.epoch("b")), (3, 3));
    assert_eq!(
        (driver.owned("a"), driver.owned("b")),
        ("u0 u1".into(), "t0 t1 t2 t3".into())
    );
    // Repeating the subscription changes nothing.
    let request = ConsumerGroupHeartbeatRequest {
        subscribed_topics: Some(topics("u")),
        ..driver.request("a")
    };
    assert_eq!(driver.send("a", request).member_epoch, GroupEpoch(3));
}

#[test]
fn a_member_subscribes_to_what_matches_its_pattern() {
    let mut driver = Driver::new();
    let pattern = |driver: &Driver, name, regex: &str| ConsumerGroupHeartbeatRequest {
        subscribed_topics: None,
        subscribed_topic_regex: Some(regex.into()),
        ..driver.join_request(name, "")
    };
    let request = pattern(&driver, "a", "u|later-.*");
    assert_eq!(
        driver.send("a", request).assignment,
        Some(Vec::new()),
        "the pattern is not resolved yet"
    );
    driver.bench.pass_ms(0);
    driver.join("b", "t");
    driver.settle();
    assert_eq!(
        (driver.owned("a"), driver.owned("b")),
        ("u0 u1".into(), "t0 t1 t2 t3".into())
    );

    // The next coordinator loads the pattern from the log, and a matching topic is created.
    driver.bench.failover();
    let topic = (TopicName::from("later-1"), (TopicId(102), 1));
    driver.bench.topics.0.insert(topic.0, topic.1);
    let settle_after = |driver: &mut Driver, millis| {
        driver.bench.pass_ms(millis);
        driver.beat("a");
        driver.bench.pass_ms(0);
        driver.settle();
    };
    settle_after(&mut driver, 10_000);
    assert_eq!(driver.owned("a"), "u0 u1", "patterns are resolved once in ten seconds");
    settle_after(&mut driver, 1);
    assert_eq!(driver.members["a"].owned.len(), 3);
    assert!(
        driver.members["a"]
            .owned
            .contains(&TopicPartition::new(TopicId(102), 0))
    );

    // A new pattern changes the subscription, and an empty one ends it.
    for (regex, owned) in [("t", "t2 t3"), ("", "")] {
        let request = ConsumerGroupHeartbeatRequest {
            subscribed_topic_regex: Some(regex.into()),
            ..driver.request("a")
        };
        driver.send("a", request);
        settle_after(&mut driver, 0);
        assert_eq!(driver.owned("a"), owned, "{regex}");
    }
}

#[test]
fn topics_grow_come_and_go() {
    let mut driver = Driver::with_members(&[("a", "t later")]);
    driver.settle();
    assert_eq!((driver.epoch("a"), driver.owned("a")), (1, "t0 t1 t2 t3".into()));
    let topic = |name: &str, id, count| (TopicName::from(name), (TopicId(id), count));
    for (now, epoch, owned) in [
        ([topic("t", 100, 6), topic("u", 101, 2)], 2, "t0 t1 t2 t3 t4 t5"),
        ([topic("t", 100, 6), topic("later", 101, 1)], 3, "t0 t1 t2 t3 t4 t5 u0"),
        ([topic("u", 102, 1), topic("later", 101, 1)], 4, "u0"),
    ] {
        driver.bench.topics.0 = now.into();
        driver.settle();
        assert_eq!((driver.epoch("a"), driver.owned("a")), (epoch, owned.into()));
    }
}

#[test]
fn the_assignor_is_the_one_that_most_ask_for() {
    for (preferences, expected) in [
        ([None, None], ["t0 t1 t2", "t3 u0 u1"]),
        ([Some("range"), Some("range")], ["t0 t1 u0", "t2 t3 u1"]),
        ([Some("range"), None], ["t0 t1 u0", "t2 t3 u1"]),
        // A tie goes to `uniform`, which keeps what the first member has.
        ([Some("uniform"), Some("range")], ["t0 t1 t2", "t3 u0 u1"]),
    ] {
        let mut driver = Driver::new();
        for (name, preference) in ["a", "b"].into_iter().zip(preferences) {
            let server_assignor = preference.map(AssignorName::from);
            let request = ConsumerGroupHeartbeatRequest {
                server_assignor,
                ..driver.join_request(name, "t u")
            };
            assert_eq!(driver.send(name, request).error, ErrorCode::None);
        }
        driver.settle();
        assert_eq!([driver.owned("a"), driver.owned("b")], expected, "{preferences:?}");
    }
}

#[test]
fn a_failover_in_the_middle_of_a_rebalance() {
    let mut driver = Driver::with_members(&[("a", "t"), ("b", "t")]);
    driver.beat("a");
    driver.bench.failover();
    assert_eq!(driver.beat("b").assignment, None, "a has still to release");
    driver.settle();
    assert_eq!((driver.owned("a"), driver.owned("b")), ("t0 t1".into(), "t2 t3".into()));

    // The next coordinator restarts the revocation and session timers.
    driver.join("c", "t");
    driver.beat("a");
    driver.beat("b");
    driver.bench.failover();
    driver.bench.take_events();
    for _ in 0..12 {
        driver.bench.pass_ms(5 * SECOND);
        for name in ["a", "b", "c"] {
            driver.beat(name);
        }
    }
    assert!(driver.bench.take_events().contains(&"removed: RebalanceTimeout".into()));
    driver.bench.failover();
    driver.bench.pass_ms(45 * SECOND);
    assert!(driver.bench.take_events().contains(&"removed: SessionTimeout".into()));
}

#[test]
fn a_log_that_fails_changes_nothing() {
    let mut driver = Driver::with_members(&[("a", "t")]);
    driver.bench.take_events();
    driver.bench.log_fails = true;
    let request = Request::from(driver.join_request("b", "t"));
    assert!(driver.bench.call(request).is_none());
    assert!(
        driver.bench.take_events().is_empty(),
        "what is not written is not stated"
    );
    assert_eq!(driver.beat("a").assignment, None, "nobody has joined");
    assert_eq!(driver.join("b", "t").member_epoch, GroupEpoch(2));
    driver.beat("a");
    driver.bench.log_fails = true;
    let request = ConsumerGroupHeartbeatRequest {
        owned: Some(partitions("t0 t1")),
        ..driver.request("a")
    };
    assert!(driver.bench.call(Request::from(request)).is_none());
    assert_eq!(driver.beat("b").assignment, None);
    // The revocation timer of `a` keeps running.
    for _ in 0..12 {
        driver.bench.pass_ms(5 * SECOND);
        driver.beat("b");
    }
    assert_eq!(driver.beat("a").error, ErrorCode::UnknownMemberId);
}
