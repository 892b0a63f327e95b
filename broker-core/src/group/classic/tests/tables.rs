//! Table tests: the error that each request gets in each group state.

use super::*;
use crate::fixtures;
use crate::machine::Now;
use crate::protocol::OffsetCommitRequest;
use GroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};

/// The request fields that a row sets, as in `member=a generation=1 instance=s`.
struct Fields {
    member: Option<MemberId>,
    generation: GroupEpoch,
    instance: Option<GroupInstanceId>,
}

fn fields(driver: &Driver, text: &str) -> Fields {
    let mut fields = Fields {
        member: None,
        generation: GroupEpoch(driver.generation),
        instance: None,
    };
    for word in text.split_whitespace() {
        match word.split_once('=').expect("key=value") {
            ("member", name) => fields.member = Some(driver.id(name)),
            ("instance", name) => fields.instance = Some(GroupInstanceId::from(name)),
            ("generation", "other") => fields.generation = GroupEpoch(driver.generation + 5),
            ("generation", "last") => fields.generation = GroupEpoch(driver.generation - 1),
            ("generation", "none") => fields.generation = GroupEpoch::NONE,
            (key, value) => panic!("what is {key}={value}?"),
        }
    }
    fields
}

fn error_of(response: Option<Response>) -> Option<ErrorCode> {
    Some(match response? {
        Response::JoinGroup(response) => response.error,
        Response::SyncGroup(response) => response.error,
        Response::Heartbeat(response) => response.error,
        Response::LeaveGroup(response) => response.error,
        other => panic!("{other:?}"),
    })
}

/// The error table of Kafka's group coordinator for the classic protocol. A deleted group is gone at once, so `Dead`
/// below means that the group does not exist. Not covered here:
/// - requests to a group in Kafka's Dead state (COORDINATOR_NOT_AVAILABLE);
/// - TxnOffsetCommit, DeleteGroups and DeleteOffsets;
/// - classic members of consumer groups, and online migration;
/// - the offsets in OffsetFetch responses, and oversized metadata, which belong to `offsets`.
#[test]
fn requests() {
    use ErrorCode as E;
    for (state, request, text, expected) in [
        (Dead, "sync", "member=a", Some(E::UnknownMemberId)),
        (Empty, "sync", "member=a", Some(E::UnknownMemberId)),
        (Stable, "sync", "member=x", Some(E::UnknownMemberId)),
        (Stable, "sync", "member=a generation=other", Some(E::IllegalGeneration)),
        (Stable, "sync", "member=a instance=s", Some(E::FencedInstanceId)),
        (Stable, "sync", "member=a instance=s9", Some(E::UnknownMemberId)),
        (Stable, "sync", "member=b", Some(E::None)),
        (Stable, "sync", "member=s instance=s", Some(E::None)),
        (PreparingRebalance, "sync", "member=b", Some(E::RebalanceInProgress)),
        (CompletingRebalance, "sync", "member=b", None),
        (CompletingRebalance, "sync", "member=a", Some(E::None)),
        (Dead, "heartbeat", "member=a", Some(E::UnknownMemberId)),
        (Empty, "heartbeat", "member=a", Some(E::UnknownMemberId)),
        (Stable, "heartbeat", "member=x", Some(E::UnknownMemberId)),
        (
            Stable,
            "heartbeat",
            "member=a generation=other",
            Some(E::IllegalGeneration),
        ),
        (
            Stable,
            "heartbeat",
            "member=a generation=last",
            Some(E::IllegalGeneration),
        ),
        (Stable, "heartbeat", "member=b instance=s", Some(E::FencedInstanceId)),
        (Stable, "heartbeat", "member=b", Some(E::None)),
        (
            PreparingRebalance,
            "heartbeat",
            "member=b",
            Some(E::RebalanceInProgress),
        ),
        (CompletingRebalance, "heartbeat", "member=b", Some(E::None)),
        (Dead, "leave", "member=a", Some(E::UnknownMemberId)),
        (Stable, "leave", "member=x", Some(E::UnknownMemberId)),
        (Stable, "leave", "member=a instance=s", Some(E::FencedInstanceId)),
        (Stable, "leave", "instance=s9", Some(E::UnknownMemberId)),
        (Stable, "leave", "", Some(E::UnknownMemberId)),
        (Stable, "leave", "instance=s", Some(E::None)),
        (Stable, "leave", "member=s instance=s", Some(E::None)),
        (Stable, "leave", "member=a", Some(E::None)),
        (CompletingRebalance, "leave", "member=a", Some(E::None)),
        (PreparingRebalance, "leave", "member=b", Some(E::None)),
        (Dead, "join", "member=a", Some(E::UnknownMemberId)),
        (Dead, "join", "", Some(E::MemberIdRequired)),
        (Dead, "join", "instance=s9", None),
        (Empty, "join", "member=x", Some(E::UnknownMemberId)),
        (Empty, "join", "", Some(E::MemberIdRequired)),
        (Stable, "join", "", Some(E::MemberIdRequired)),
        (Stable, "join", "member=x", Some(E::UnknownMemberId)),
        (Stable, "join", "member=a instance=s", Some(E::FencedInstanceId)),
        (Stable, "join", "member=x instance=s", Some(E::FencedInstanceId)),
        (Stable, "join", "member=x instance=s9", Some(E::UnknownMemberId)),
        // A rejoin after a lost response gets the same response again. The leader's rejoin starts a rebalance, since it
        // may want to reassign.
        (Stable, "join", "member=b", Some(E::None)),
        (Stable, "join", "member=a", None),
        (Stable, "join", "instance=s", Some(E::None)),
        (CompletingRebalance, "join", "member=b", Some(E::None)),
        (CompletingRebalance, "join", "member=a", Some(E::None)),
        (CompletingRebalance, "join", "instance=s", None),
        (PreparingRebalance, "join", "member=b", None),
        (PreparingRebalance, "join", "instance=s", None),
        (PreparingRebalance, "join", "instance=s9", None),
    ] {
        let mut driver = Driver::new();
        driver.bring_to(state);
        let words = fields(&driver, text);
        let member = words.member.clone().unwrap_or_else(|| MemberId::from("none"));
        let (generation, instance) = (words.generation, words.instance);
        let sent = match request {
            "sync" => Request::SyncGroup(SyncGroupRequest {
                instance,
                ..fixtures::sync_group(group(), generation, member, Vec::new())
            }),
            "heartbeat" => Request::Heartbeat(fixtures::heartbeat(group(), generation, member, instance)),
            "leave" => Request::LeaveGroup(fixtures::leave_group(group(), words.member, instance)),
            _ => Request::from(JoinGroupRequest {
                member: words.member,
                instance,
                ..driver.join_request("z")
            }),
        };
        assert_eq!(
            error_of(driver.bench.call(sent)),
            expected,
            "{state:?}: {request} {text}"
        );
    }
}

type Change<'a> = &'a dyn Fn(&mut JoinGroupRequest);

#[test]
fn joins_that_are_refused() {
    use ErrorCode as E;
    let second = || [(AssignorName::from("sticky"), subscription_to(&["t"], ""))].into();
    let changes: [(&str, Change<'_>, ErrorCode); 8] = [
        (
            "session of 5.9 s",
            &|join| join.session_timeout = Duration::from_millis(5_999),
            E::InvalidSessionTimeout,
        ),
        (
            "session of 6 s",
            &|join| join.session_timeout = Duration::from_secs(6),
            E::MemberIdRequired,
        ),
        (
            "session of 30 min",
            &|join| join.session_timeout = Duration::from_secs(1_800),
            E::MemberIdRequired,
        ),
        (
            "session above 30 min",
            &|join| join.session_timeout = Duration::from_millis(1_800_001),
            E::InvalidSessionTimeout,
        ),
        (
            "no protocol type",
            &|join| join.protocol_type = String::new(),
            E::InconsistentGroupProtocol,
        ),
        (
            "no protocols",
            &|join| join.protocols = Vec::new(),
            E::InconsistentGroupProtocol,
        ),
        (
            "other protocol type",
            &|join| join.protocol_type = "connect".into(),
            E::InconsistentGroupProtocol,
        ),
        (
            "no common protocol",
            &|join| join.protocols = second(),
            E::InconsistentGroupProtocol,
        ),
    ];
    for (row, change, expected) in changes {
        let mut driver = Driver::new();
        driver.bring_to(Stable);
        let mut request = driver.join_request("z");
        change(&mut request);
        assert_eq!(
            error_of(driver.bench.call(Request::from(request))),
            Some(expected),
            "{row}"
        );
    }
    let nameless = JoinGroupRequest {
        group: GroupId::from(""),
        ..Driver::new().join_request("z")
    };
    assert_eq!(
        error_of(Driver::new().bench.call(Request::from(nameless))),
        Some(E::InvalidGroupId)
    );
}

/// A rejected join leaves no group behind. A full group rejects a new member, but not a known one.
#[test]
fn a_group_of_its_largest_size() {
    let config = BrokerConfig {
        group_max_size: 3,
        ..BrokerConfig::default()
    };
    for (state, expected) in [
        (Stable, Some(ErrorCode::GroupMaxSizeReached)),
        (CompletingRebalance, Some(ErrorCode::GroupMaxSizeReached)),
        // Only one of the three members has rejoined so far.
        (PreparingRebalance, Some(ErrorCode::MemberIdRequired)),
        (Empty, Some(ErrorCode::MemberIdRequired)),
    ] {
        let mut driver = Driver::with(config.clone(), Quirks::default());
        driver.bring_to(state);
        let request = Request::from(driver.join_request("z"));
        assert_eq!(error_of(driver.bench.call(request)), expected, "{state:?}");
        if state == Stable {
            let again = driver.join("b");
            driver.joined("b", again);
        }
    }
}

#[test]
fn commits() {
    use ErrorCode as E;
    for (state, text, expected) in [
        (Dead, "generation=none", Ok(())),
        (Dead, "member=a generation=other", Err(E::GroupIdNotFound)),
        (Empty, "generation=none", Ok(())),
        (Empty, "member=a", Err(E::UnknownMemberId)),
        (Stable, "generation=none", Err(E::UnknownMemberId)),
        (Stable, "member=x", Err(E::UnknownMemberId)),
        (Stable, "member=a", Ok(())),
        (Stable, "member=s instance=s", Ok(())),
        (Stable, "member=a generation=other", Err(E::IllegalGeneration)),
        (Stable, "member=a generation=last", Err(E::IllegalGeneration)),
        (Stable, "member=a instance=s", Err(E::FencedInstanceId)),
        (Stable, "member=a instance=s9", Err(E::UnknownMemberId)),
        (PreparingRebalance, "member=b", Ok(())),
        (CompletingRebalance, "member=b", Err(E::RebalanceInProgress)),
        (
            CompletingRebalance,
            "member=b generation=last",
            Err(E::IllegalGeneration),
        ),
    ] {
        let mut driver = Driver::new();
        driver.bring_to(state);
        let words = fields(&driver, text);
        let request = OffsetCommitRequest {
            instance: words.instance,
            ..fixtures::offset_commit(group(), words.generation, words.member, Vec::new())
        };
        assert_eq!(
            driver.bench.groups.validate_commit(&request),
            expected,
            "{state:?}: {text}"
        );
        let fetch = fixtures::offset_fetch(group(), None);
        assert_eq!(driver.bench.groups.validate_fetch(&fetch), Ok(()), "{state:?}");
        if text == "member=a generation=last" {
            let quirks = Quirks {
                relaxed_commit_check: true,
                ..Quirks::default()
            };
            let mut driver = Driver::with(BrokerConfig::default(), quirks);
            driver.bring_to(state);
            let request = OffsetCommitRequest {
                member: Some(driver.id("a")),
                ..request
            };
            assert_eq!(driver.bench.groups.validate_commit(&request), Ok(()), "with the quirk");
        }
    }
}

#[test]
fn positions_that_may_grow_old() {
    let topics = |driver: &Driver, topic: &str| driver.bench.topics.0[&TopicName::from(topic)].0;
    for (state, topic, expected) in [
        (Dead, "t", Some(5)),
        (Stable, "t", None),
        (Stable, "u", Some(5)),
        (PreparingRebalance, "u", None),
        (CompletingRebalance, "u", None),
    ] {
        let mut driver = Driver::new();
        driver.bring_to(state);
        let partition = TopicPartition::new(topics(&driver, topic), 0);
        let since = driver
            .bench
            .groups
            .unused_since(&driver.bench.topics, &group(), partition, Timestamp(5));
        assert_eq!(since, expected.map(Timestamp), "{state:?}: {topic}");
    }
    let mut driver = Driver::new();
    driver.bring_to(Empty);
    let empty_since = Now::at(driver.bench.now).wall;
    driver.bench.pass_ms(10_000);
    // Even a later commit does not restart the retention period.
    for committed in [Timestamp(5), Now::at(driver.bench.now).wall] {
        let partition = TopicPartition::new(topics(&driver, "t"), 0);
        let since = driver
            .bench
            .groups
            .unused_since(&driver.bench.topics, &group(), partition, committed);
        assert_eq!(since, Some(empty_since));
    }
}
