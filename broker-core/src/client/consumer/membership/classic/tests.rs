//! The classic member's state machine, and its follow-up to each response.

use alloc::vec;
use core::time::Duration;

use super::super::next::Next;
use super::state::Classic;
use crate::client::network::Reply;
use crate::config::ConsumerConfig;
use crate::fixtures;
use crate::machine::Instant;
use crate::protocol::consumer_protocol::Assignment;
use crate::protocol::{ErrorCode, HeartbeatResponse, JoinGroupResponse, Response, SyncGroupResponse};
use crate::types::{AssignorName, GroupEpoch, MemberId, PartitionIndex, TopicName};
use ErrorCode as E;

const NOW: Instant = Instant(1_000_000_000);
const LATER: Instant = Instant(2_000_000_000);

fn join_reply(error: ErrorCode, member: Option<&str>, leader: Option<&str>) -> Reply {
    let response = JoinGroupResponse {
        generation: GroupEpoch(3),
        protocol: Some(AssignorName::from("range")),
        leader: leader.map(MemberId::from),
        ..fixtures::join_response(error, member.map(MemberId::from))
    };
    Reply::Response(Response::JoinGroup(response))
}

fn sync_reply(error: ErrorCode) -> Reply {
    let partitions = vec![(TopicName::from("orders"), vec![PartitionIndex(1)])];
    let response = SyncGroupResponse {
        error,
        assignment: Assignment { partitions }.encode(),
    };
    Reply::Response(Response::SyncGroup(response))
}

fn heartbeat_reply(error: ErrorCode) -> Reply {
    Reply::Response(Response::Heartbeat(HeartbeatResponse { error }))
}

/// A member whose JoinGroup is in flight.
fn joining() -> Classic {
    let mut classic = Classic::new(&ConsumerConfig::default());
    assert_eq!(classic.joins_at(), Some(Instant(0)));
    assert_eq!(classic.begin_join(), 1);
    classic
}

/// A follower that has its assignment.
fn stable() -> Classic {
    let mut classic = joining();
    let response = join_reply(E::None, Some("a"), Some("b"));
    assert_eq!(classic.joined(NOW, &ConsumerConfig::default(), response), Next::Sync);
    assert!(classic.begin_sync().is_some());
    assert_eq!(classic.synced(sync_reply(E::None)), Next::Assigned);
    classic
}

/// Whether the member may commit, when it joins next, and its generation.
fn status(classic: &Classic) -> (Result<(), ErrorCode>, Option<Instant>, Option<GroupEpoch>) {
    let generation = classic.member().map(|(_, generation)| generation);
    (classic.committer().map(drop), classic.joins_at(), generation)
}

#[test]
fn answers_to_a_join() {
    let third = Some(GroupEpoch(3));
    let out = (Err(E::RebalanceInProgress), None, None);
    let in_generation = (Err(E::RebalanceInProgress), None, third);
    let to_join = (Err(E::UnknownMemberId), Some(Instant(0)), None);
    for (row, response, next, after) in [
        (
            "leads",
            join_reply(E::None, Some("a"), Some("a")),
            Next::Lead,
            in_generation,
        ),
        (
            "follows",
            join_reply(E::None, Some("a"), Some("b")),
            Next::Sync,
            in_generation,
        ),
        ("nobody", join_reply(E::None, None, None), Next::JoinLater(None), out),
        (
            "gets an id",
            join_reply(E::MemberIdRequired, Some("a"), None),
            Next::Wait,
            to_join,
        ),
        (
            "at once",
            join_reply(E::RebalanceInProgress, None, None),
            Next::Wait,
            to_join,
        ),
        (
            "another coordinator",
            join_reply(E::NotCoordinator, None, None),
            Next::JoinLater(Some(E::NotCoordinator)),
            out,
        ),
        (
            "unknown",
            join_reply(E::UnknownMemberId, None, None),
            Next::Lost { keeps_id: false },
            out,
        ),
        (
            "fenced",
            join_reply(E::FencedInstanceId, None, None),
            Next::Failed(E::FencedInstanceId),
            out,
        ),
        ("lost", Reply::Lost(E::NetworkException), Next::JoinLater(None), out),
        ("of another kind", heartbeat_reply(E::None), Next::JoinLater(None), out),
    ] {
        let mut classic = joining();
        assert_eq!(classic.joined(NOW, &ConsumerConfig::default(), response), next, "{row}");
        assert_eq!(status(&classic), after, "{row}");
    }
}

#[test]
fn answers_to_a_sync() {
    let third = Some(GroupEpoch(3));
    let waits = (Err(E::RebalanceInProgress), None, third);
    for (row, response, next, after) in [
        ("assigned", sync_reply(E::None), Next::Assigned, (Ok(()), None, third)),
        (
            "joins again, in its generation until then",
            sync_reply(E::RebalanceInProgress),
            Next::Wait,
            (Err(E::RebalanceInProgress), Some(Instant(0)), third),
        ),
        (
            "too late",
            sync_reply(E::IllegalGeneration),
            Next::Lost { keeps_id: true },
            waits,
        ),
        ("lost", Reply::Lost(E::NetworkException), Next::JoinLater(None), waits),
    ] {
        let mut classic = joining();
        let joined = classic.joined(NOW, &ConsumerConfig::default(), join_reply(E::None, Some("a"), None));
        assert_eq!(joined, Next::Sync, "{row}");
        assert!(classic.begin_sync().is_some());
        assert_eq!(classic.synced(response), next, "{row}");
        assert_eq!(status(&classic), after, "{row}");
        let has_target = classic.target() == [(TopicName::from("orders"), PartitionIndex(1))];
        assert_eq!(has_target, next == Next::Assigned, "{row}");
    }
}

#[test]
fn answers_to_a_heartbeat() {
    for (row, response, next, must_rejoin) in [
        ("well", heartbeat_reply(E::None), Next::Wait, false),
        ("rebalance", heartbeat_reply(E::RebalanceInProgress), Next::Wait, true),
        (
            "another coordinator",
            heartbeat_reply(E::NotCoordinator),
            Next::Continue(E::NotCoordinator),
            false,
        ),
        (
            "unknown",
            heartbeat_reply(E::UnknownMemberId),
            Next::Lost { keeps_id: false },
            false,
        ),
        (
            "lost",
            Reply::Lost(E::NetworkException),
            Next::Continue(E::NetworkException),
            false,
        ),
    ] {
        let mut classic = stable();
        classic.heartbeat_sent(LATER);
        let session = Duration::from_secs(45);
        let due = |classic: &mut Classic| classic.heartbeats(NOW, session).expect("a generation").next;
        assert_eq!(due(&mut classic), None, "one is out");
        let (session_ends, soon) = (Instant(9_000_000_000), Instant(1_100_000_000));
        assert_eq!(classic.on_heartbeat_reply(session_ends, soon, &response), next, "{row}");
        assert_eq!(classic.must_rejoin(), must_rejoin, "{row}");
        let expected = if matches!(next, Next::Continue(_)) { soon } else { LATER };
        assert_eq!(due(&mut classic), Some(expected), "{row}");
    }
}

#[test]
fn a_member_that_joins_again_is_in_its_generation_until_the_next_and_none_after_a_loss() {
    let mut classic = stable();
    classic.join_at(LATER);
    assert!(
        classic.heartbeats(NOW, Duration::from_secs(45)).is_some(),
        "heartbeats go on until it joins"
    );
    // A heartbeat response that was already in flight can still report the member as unknown.
    let unknown = classic.on_heartbeat_reply(NOW, NOW, &heartbeat_reply(E::UnknownMemberId));
    assert_eq!(unknown, Next::Lost { keeps_id: false });
    assert_eq!(
        status(&classic),
        (Err(E::RebalanceInProgress), Some(LATER), Some(GroupEpoch(3)))
    );
    classic.begin_join();
    assert_eq!(
        status(&classic),
        (Err(E::RebalanceInProgress), None, Some(GroupEpoch(3)))
    );
    for (keeps_id, id) in [(true, Some(MemberId::from("a"))), (false, None)] {
        let mut classic = stable();
        let token = 1;
        assert!(classic.is_current(token));
        classic.reset(keeps_id);
        assert!(!classic.is_current(token), "answers of before are void");
        assert_eq!(classic.id().cloned(), id);
        assert_eq!(status(&classic), (Err(E::UnknownMemberId), Some(Instant(0)), None));
    }
}
