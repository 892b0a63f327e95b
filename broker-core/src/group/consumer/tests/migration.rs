//! Tests of groups with members of both protocols, and of upgrades and downgrades.

use bytes::Bytes;

use super::*;
use crate::config::MigrationPolicy;
use crate::fixtures;
use crate::protocol::consumer_protocol::{Assignment, Subscription};
use crate::protocol::{JoinGroupRequest, JoinGroupResponse};
use crate::types::PartitionIndex;

/// A member of the classic protocol, with a cooperative assignor.
struct Classic {
    id: Option<MemberId>,
    generation: GroupEpoch,
    owned: Vec<i32>,
}

impl Classic {
    fn new() -> Classic {
        Classic {
            id: None,
            generation: GroupEpoch::NONE,
            owned: Vec::new(),
        }
    }

    fn id(&self) -> MemberId {
        self.id.clone().expect("it has joined")
    }
}

fn of_t(partitions: &[i32]) -> Vec<(TopicName, Vec<PartitionIndex>)> {
    let partitions = partitions.iter().map(|&index| PartitionIndex(index)).collect();
    [(TopicName::from("t"), partitions)].into()
}

fn join_request(old: &Classic) -> JoinGroupRequest {
    let subscription = Subscription {
        topics: topics("t"),
        user_data: None,
        owned: of_t(&old.owned),
        generation: old.generation,
    };
    JoinGroupRequest {
        member: old.id.clone(),
        ..fixtures::join_group(
            group(),
            Duration::from_secs(10),
            Duration::from_secs(60),
            [(AssignorName::from("cooperative-sticky"), subscription.encode())].into(),
        )
    }
}

impl Driver {
    /// A driver whose coordinator has this migration policy.
    fn policy(policy: MigrationPolicy) -> Driver {
        let config = BrokerConfig {
            group_consumer_migration_policy: policy,
            ..BrokerConfig::default()
        };
        Driver::with(config, Quirks::default())
    }

    /// Sends a join; a member without an id gets one first.
    fn send_join(&mut self, old: &mut Classic) -> u64 {
        if old.id.is_none() {
            let request = Request::from(join_request(old));
            let Some(Response::JoinGroup(response)) = self.bench.call(request) else {
                panic!("no answer to a join")
            };
            assert_eq!(response.error, ErrorCode::MemberIdRequired);
            old.id = response.member;
        }
        self.bench.send(Request::from(join_request(old)))
    }

    fn take_join(&mut self, old: &mut Classic, sent: u64) -> JoinGroupResponse {
        let Some(Response::JoinGroup(response)) = self.bench.response(sent) else {
            panic!("no answer to a join")
        };
        if response.error == ErrorCode::None {
            old.generation = response.generation;
        }
        response
    }

    fn sync_with(&mut self, old: &mut Classic, assignments: Vec<(MemberId, Bytes)>) -> ErrorCode {
        let request = fixtures::sync_group(group(), old.generation, old.id(), assignments);
        let Some(Response::SyncGroup(response)) = self.bench.call(Request::SyncGroup(request)) else {
            panic!("no answer to a sync")
        };
        if response.error == ErrorCode::None {
            let partitions = Assignment::decode(&response.assignment)
                .expect("an assignment")
                .partitions;
            old.owned = partitions
                .into_iter()
                .flat_map(|(_, owned)| owned)
                .map(|index| index.0)
                .collect();
        }
        response.error
    }

    /// Joins a consumer group, and syncs to receive the assignment.
    fn rejoin(&mut self, old: &mut Classic) {
        let sent = self.send_join(old);
        let response = self.take_join(old, sent);
        assert_eq!(response.error, ErrorCode::None);
        assert_eq!((response.leader, response.members.len()), (None, 0), "nobody leads");
        assert_eq!(self.sync_with(old, Vec::new()), ErrorCode::None);
    }

    fn classic_beat(&mut self, old: &Classic) -> ErrorCode {
        let request = fixtures::heartbeat(group(), old.generation, old.id(), None);
        match self.bench.call(Request::Heartbeat(request)) {
            Some(Response::Heartbeat(response)) => response.error,
            other => panic!("{other:?} to a heartbeat"),
        }
    }

    fn classic_leave(&mut self, member: MemberId) -> ErrorCode {
        let request = fixtures::leave_group(group(), Some(member), None);
        match self.bench.call(Request::LeaveGroup(request)) {
            Some(Response::LeaveGroup(response)) => response.error,
            other => panic!("{other:?} to a leave"),
        }
    }

    /// Two classic members with two partitions each, in a stable generation.
    fn two_old(&mut self) -> [Classic; 2] {
        let mut both = [Classic::new(), Classic::new()];
        let sent = [self.send_join(&mut both[0]), self.send_join(&mut both[1])];
        self.bench.pass_ms(6_000);
        let responses = [0, 1].map(|at| self.take_join(&mut both[at], sent[at]));
        let leader = responses
            .iter()
            .position(|response| response.leader == response.member)
            .expect("one leads");
        let owned = |at: usize| {
            Assignment {
                partitions: of_t([&[0, 1], &[2, 3]][at]),
            }
            .encode()
        };
        let assignments = [0, 1].map(|at| (both[at].id(), owned(at)));
        assert_eq!(self.sync_with(&mut both[leader], assignments.into()), ErrorCode::None);
        assert_eq!(self.sync_with(&mut both[1 - leader], Vec::new()), ErrorCode::None);
        both
    }

    /// Has all members heartbeat and rejoin until the group is reconciled.
    fn settle_all(&mut self, olds: &mut [Classic]) {
        for _ in 0..4 {
            for old in &mut *olds {
                if self.classic_beat(old) == ErrorCode::RebalanceInProgress {
                    self.rejoin(old);
                }
            }
            let names: Vec<&'static str> = self.members.keys().copied().collect();
            for name in names {
                assert_eq!(self.report(name).error, ErrorCode::None, "{name}");
            }
        }
        for old in &*olds {
            assert_eq!(self.classic_beat(old), ErrorCode::None, "everybody has what it should");
        }
    }

    /// How many partitions of `t` each member believes it owns. Asserts that no partition has two owners.
    fn shares(&self, olds: &[Classic]) -> Vec<usize> {
        let mut seen = SortedSet::new();
        let new = self
            .members
            .values()
            .map(|known| known.owned.iter().map(|owned| owned.partition.0).collect());
        let shares: Vec<Vec<i32>> = olds.iter().map(|old| old.owned.clone()).chain(new).collect();
        for partition in shares.iter().flatten() {
            assert!(seen.insert(*partition), "t{partition} has two owners: {shares:?}");
        }
        assert_eq!(seen.len(), 4, "{shares:?}");
        shares.iter().map(Vec::len).collect()
    }
}

#[test]
fn a_classic_group_goes_over_with_its_first_member_of_the_consumer_protocol() {
    let mut driver = Driver::new();
    let mut olds = driver.two_old();
    let generation = olds[0].generation;
    let first = driver.join("n1", "t");
    assert_eq!((first.error, first.member_epoch), (ErrorCode::None, generation.next()));
    assert_eq!(first.assignment, Some(Vec::new()), "all is owned by others still");
    for old in &olds {
        assert_eq!(driver.classic_beat(old), ErrorCode::RebalanceInProgress);
    }
    driver.settle_all(&mut olds);
    let mut shares = driver.shares(&olds);
    shares.sort_unstable();
    assert_eq!(shares, [1, 1, 2]);
    // The other members switch protocol, one by one.
    for (name, index) in [("n2", 0), ("n3", 1)] {
        assert_eq!(driver.join(name, "t").error, ErrorCode::None);
        driver.settle_all(&mut olds[index..]);
        assert_eq!(driver.classic_leave(olds[index].id()), ErrorCode::None);
        driver.settle_all(&mut olds[index + 1..]);
        driver.shares(&olds[index + 1..]);
    }
    // The result is an ordinary consumer group.
    driver.bench.failover();
    driver.settle();
    driver.shares(&[]);
}

#[test]
fn the_way_back_begins_when_the_last_member_of_the_consumer_protocol_goes() {
    for how in ["leaves", "is silent", "leaves, and the coordinator fails"] {
        let mut driver = Driver::new();
        let mut olds = driver.two_old();
        driver.join("n1", "t");
        driver.settle_all(&mut olds);
        let epoch = olds[0].generation;
        if how == "is silent" {
            for _ in 0..10 {
                driver.bench.pass_ms(5_000);
                for old in &olds {
                    driver.classic_beat(old);
                }
            }
            driver.members.clear();
        } else {
            assert_eq!(driver.leave("n1", GroupEpoch::NONE), ErrorCode::None);
        }
        if how == "leaves, and the coordinator fails" {
            driver.bench.failover();
        }
        driver.bench.pass_ms(1);
        for old in &olds {
            assert_eq!(driver.classic_beat(old), ErrorCode::RebalanceInProgress, "{how}");
        }
        let sent = [0, 1].map(|at| driver.send_join(&mut olds[at]));
        let responses = [0, 1].map(|at| driver.take_join(&mut olds[at], sent[at]));
        assert!(
            responses.iter().all(|response| response.generation == epoch.next()),
            "{how}: {responses:?}"
        );
        let leaders = responses.iter().filter(|response| response.leader == response.member);
        assert_eq!(
            leaders.map(|response| response.members.len()).collect::<Vec<_>>(),
            [2],
            "{how}"
        );
        assert_eq!(driver.join("n2", "t").error, ErrorCode::None, "and forth again");
    }
}

#[test]
fn the_policy_says_which_way_is_open() {
    use ErrorCode::{GroupIdNotFound, None as Fine, RebalanceInProgress};
    for (policy, up, back) in [
        (MigrationPolicy::Disabled, GroupIdNotFound, None),
        (MigrationPolicy::Downgrade, GroupIdNotFound, None),
        (MigrationPolicy::Upgrade, Fine, Some(false)),
        (MigrationPolicy::Bidirectional, Fine, Some(true)),
    ] {
        let mut driver = Driver::policy(policy);
        let mut olds = driver.two_old();
        assert_eq!(driver.join("n1", "t").error, up, "{policy:?}");
        let Some(back) = back else {
            assert!(olds.iter().all(|old| driver.classic_beat(old) == Fine), "{policy:?}");
            continue;
        };
        driver.settle_all(&mut olds);
        driver.leave("n1", GroupEpoch::NONE);
        driver.bench.pass_ms(1);
        assert_eq!(driver.classic_beat(&olds[0]), RebalanceInProgress);
        // A classic group waits for the other member to join. A consumer group does not.
        let sent = driver.send_join(&mut olds[0]);
        assert_eq!(driver.bench.parked() == 1, back, "{policy:?}");
        assert_eq!(driver.bench.response(sent).is_none(), back, "{policy:?}");
    }
}

#[test]
fn who_waits_in_a_classic_rebalance_is_asked_to_join_again() {
    let mut driver = Driver::new();
    let olds = driver.two_old();
    let mut third = Classic::new();
    let sent = driver.send_join(&mut third);
    assert_eq!(driver.bench.parked(), 1);
    assert_eq!(driver.join("n1", "t").error, ErrorCode::None);
    assert_eq!(driver.bench.parked(), 0);
    assert_eq!(driver.take_join(&mut third, sent).error, ErrorCode::RebalanceInProgress);
    driver.rejoin(&mut third);
    let mut all: Vec<Classic> = olds.into_iter().chain([third]).collect();
    driver.settle_all(&mut all);
    assert_eq!(driver.shares(&all), [1, 1, 1, 1]);
}

#[test]
fn classic_members_of_a_consumer_group_are_refused_as_in_kafka() {
    let mut driver = Driver::new();
    let mut olds = driver.two_old();
    driver.join("n1", "t");
    driver.settle_all(&mut olds);
    let stranger = || Classic {
        id: Some(MemberId::from("x")),
        ..Classic::new()
    };
    assert_eq!(driver.classic_beat(&stranger()), ErrorCode::UnknownMemberId);
    assert_eq!(
        driver.sync_with(&mut stranger(), Vec::new()),
        ErrorCode::UnknownMemberId
    );
    assert_eq!(driver.classic_leave(MemberId::from("x")), ErrorCode::UnknownMemberId);
    // A classic heartbeat for a member of the consumer protocol.
    let new = || Classic {
        id: Some(MemberId::from("n1")),
        generation: olds[0].generation,
        owned: Vec::new(),
    };
    assert_eq!(driver.classic_beat(&new()), ErrorCode::UnknownMemberId);
    // The wrong generation.
    let (id, generation) = (olds[0].id(), olds[0].generation);
    olds[0].generation = generation.next();
    assert_eq!(driver.classic_beat(&olds[0]), ErrorCode::IllegalGeneration);
    assert_eq!(driver.sync_with(&mut olds[0], Vec::new()), ErrorCode::IllegalGeneration);
    olds[0].generation = generation;
    // No common assignor, then the wrong protocol type.
    let request = |kind: &str, name: &str| JoinGroupRequest {
        protocol_type: kind.into(),
        protocols: [(AssignorName::from(name), Bytes::new())].into(),
        ..join_request(&Classic::new())
    };
    for request in [request("consumer", "range"), request("connect", "cooperative-sticky")] {
        let Some(Response::JoinGroup(response)) = driver.bench.call(Request::from(request)) else {
            panic!("no answer to a join")
        };
        assert_eq!(response.error, ErrorCode::InconsistentGroupProtocol);
    }
    // The group has moved to a newer epoch.
    driver.join("n2", "t");
    assert_eq!(driver.classic_beat(&olds[0]), ErrorCode::RebalanceInProgress);
    assert_eq!(
        driver.sync_with(&mut olds[0], Vec::new()),
        ErrorCode::RebalanceInProgress
    );
    // A member that does not rejoin in time is removed.
    for _ in 0..13 {
        driver.bench.pass_ms(5_000);
        driver.classic_beat(&olds[0]);
        driver.report("n1");
        driver.report("n2");
    }
    assert_eq!(olds[0].id(), id);
    assert_eq!(driver.classic_beat(&olds[0]), ErrorCode::UnknownMemberId);
}

#[test]
fn the_next_coordinator_finds_both_kinds() {
    let mut driver = Driver::new();
    let mut olds = driver.two_old();
    driver.join("n1", "t");
    driver.bench.failover();
    driver.settle_all(&mut olds);
    driver.bench.failover();
    driver.settle_all(&mut olds);
    driver.shares(&olds);
    // Classic members have their own session timeout, ten seconds here.
    driver.bench.pass_ms(10_001);
    assert_eq!(driver.classic_beat(&olds[0]), ErrorCode::UnknownMemberId);
    assert_eq!(driver.report("n1").error, ErrorCode::None);
}

#[test]
fn an_upgrade_that_does_not_get_into_the_log_changes_nothing() {
    let mut driver = Driver::new();
    let olds = driver.two_old();
    driver.bench.log_fails = true;
    driver.bench.send(Request::from(driver.join_request("n1", "t")));
    for old in &olds {
        assert_eq!(driver.classic_beat(old), ErrorCode::None);
    }
    assert_eq!(driver.join("n1", "t").error, ErrorCode::None);
}

#[test]
fn an_upgrade_frees_what_a_cooperative_member_has_yet_to_revoke() {
    let mut driver = Driver::new();
    let mut old = Classic {
        owned: [0, 1, 2, 3].into(),
        ..Classic::new()
    };
    let sent = driver.send_join(&mut old);
    driver.bench.pass_ms(6_000);
    driver.take_join(&mut old, sent);
    let kept = [(
        old.id(),
        Assignment {
            partitions: of_t(&[0, 1]),
        }
        .encode(),
    )];
    assert_eq!(driver.sync_with(&mut old, kept.into()), ErrorCode::None);
    assert_eq!(driver.join("n1", "t").assignment, Some(partitions("t2 t3")));
}

#[test]
fn a_classic_member_with_an_id_cannot_join_as_an_unknown_instance() {
    let mut driver = Driver::with_members(&[("a", "t")]);
    for (member, errors) in [(Some("old"), &[ErrorCode::UnknownMemberId][..]), (None, &[])] {
        let request = JoinGroupRequest {
            member: member.map(MemberId::from),
            instance: Some("unknown".into()),
            ..join_request(&Classic::new())
        };
        assert_eq!(driver.bench.call(Request::from(request)).unwrap().errors(), errors);
    }
}
