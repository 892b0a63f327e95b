//! Table-driven tests of the voters' responses.

use core::time::Duration;

use super::cluster::Cluster;
use crate::fixtures;
use crate::protocol::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest, EndQuorumEpochResponse, ErrorCode,
    FetchMetadata, FetchPartition, FetchPartitionResponse, FetchRequest, FetchResponse, FetchingReplica, Response,
    VoteRequest,
};
use crate::trace::QuorumRole;
use crate::types::{DirectoryId, EpochEndOffset, LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, TopicPartition};

/// Voters 1 to 3 whose leader has entries of epoch 1 in 0..4 and of epoch 2 in 4..6, all committed.
fn two_epochs() -> (Cluster, NodeId, NodeId) {
    // An election may take more than one epoch, so look for a seed where it does not.
    (0..20).find_map(try_two_epochs).expect("a seed without a split vote")
}

fn try_two_epochs(seed: u64) -> Option<(Cluster, NodeId, NodeId)> {
    let mut cluster = Cluster::new(3, 0, seed);
    cluster.run_until(10, Cluster::is_settled);
    let old = cluster.leader()?;
    for _ in 0..3 {
        cluster.append(old).expect("it leads");
    }
    cluster.run_until(10, Cluster::is_settled);
    cluster.kill(old);
    cluster.run_until(20, Cluster::is_settled);
    let leader = cluster.leader()?;
    cluster.append(leader).expect("it leads");
    cluster.start(old);
    cluster.run_until(20, Cluster::is_settled);
    let follower = cluster.ids().into_iter().find(|id| *id != leader)?;
    let is_as_expected = cluster.quorum(leader).epoch() == LeaderEpoch(2) && cluster.rules.committed_end() == Offset(6);
    is_as_expected.then_some((cluster, leader, follower))
}

/// A fetch by `replica` at `offset`, whose last entry is of `last_epoch`.
fn fetch_request(replica: NodeId, epoch: i32, offset: i64, last_epoch: i32) -> FetchRequest {
    FetchRequest {
        replica: Some(FetchingReplica {
            id: replica,
            broker_epoch: None,
            directory: DirectoryId::FIRST,
        }),
        max_bytes: 1_000_000,
        ..fixtures::consumer_fetch(
            FetchMetadata::NONE,
            500,
            alloc::vec![FetchPartition {
                current_leader_epoch: Some(LeaderEpoch(epoch)),
                last_fetched_epoch: (last_epoch >= 0).then_some(LeaderEpoch(last_epoch)),
                ..fixtures::fetch_partition(TopicPartition::CLUSTER_METADATA, Offset(offset), 1_000_000)
            }],
        )
    }
}

fn fetch(cluster: &mut Cluster, to: NodeId, epoch: i32, offset: i64, last_epoch: i32) -> FetchPartitionResponse {
    let mut body =
        FetchResponse::try_from(cluster.call(to, fetch_request(NodeId(77), epoch, offset, last_epoch))).unwrap();
    body.partitions.remove(0)
}

#[test]
fn a_fetch_waits_for_news_and_gives_way_to_the_next() {
    let (mut cluster, leader, _) = two_epochs();
    let at_end = || fetch_request(NodeId(77), 2, 6, 2);
    // The first fetch returns immediately, because the replica has not been sent the high watermark yet. The second has
    // nothing to return.
    cluster.post(leader, at_end());
    assert_eq!(cluster.responses.len(), 1);
    cluster.post(leader, at_end());
    cluster.run_for(Duration::from_millis(499));
    assert_eq!(cluster.responses.len(), 1);
    cluster.run_for(Duration::from_millis(1));
    assert_eq!(cluster.responses.len(), 2, "half a second is over");
    // When one of two fetches is a delayed older one, both still get a response.
    cluster.post(leader, at_end());
    cluster.post(leader, fetch_request(NodeId(77), 2, 4, 1));
    assert_eq!(cluster.responses.len(), 4);
    // A new entry is sent once it is durable, followed by the high watermark that commits it.
    cluster.responses.clear();
    cluster.post(leader, at_end());
    cluster.append(leader).expect("it leads");
    assert!(cluster.responses.is_empty());
    cluster.run_until(1, |cluster| !cluster.responses.is_empty());
    cluster.post(leader, fetch_request(NodeId(77), 2, 7, 2));
    cluster.run_until(1, |cluster| cluster.responses.len() == 2);
    let high_watermarks: alloc::vec::Vec<Offset> = cluster.responses.iter().map(high_watermark).collect();
    assert_eq!(high_watermarks, [Offset(6), Offset(7)]);
}

fn high_watermark(response: &Response) -> Offset {
    match response {
        Response::Fetch(body) => body.partitions[0].high_watermark,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_leader_says_where_a_log_parts_from_its_own() {
    let (mut cluster, leader, _) = two_epochs();
    // Inputs: epoch, fetch offset, last fetched epoch. Expected: error, diverging epoch, first offset returned.
    for (epoch, offset, last_epoch, error, diverging, first) in [
        (2, 0, -1, ErrorCode::None, None, Some(0)),
        (2, 3, 1, ErrorCode::None, None, Some(3)),
        (2, 4, 1, ErrorCode::None, None, Some(4)),
        (2, 6, 2, ErrorCode::None, None, None),
        // The replica has more entries of that epoch than the leader.
        (2, 5, 1, ErrorCode::None, Some((1, 4)), None),
        (2, 9, 1, ErrorCode::None, Some((1, 4)), None),
        (2, 9, 2, ErrorCode::None, Some((2, 6)), None),
        // An epoch that the leader's log never had.
        (2, 3, 0, ErrorCode::None, Some((0, 0)), None),
        (2, 3, -1, ErrorCode::None, Some((-1, 0)), None),
        (1, 4, 1, ErrorCode::FencedLeaderEpoch, None, None),
        (3, 6, 2, ErrorCode::UnknownLeaderEpoch, None, None),
        (2, -1, -1, ErrorCode::OffsetOutOfRange, None, None),
    ] {
        let response = fetch(&mut cluster, leader, epoch, offset, last_epoch);
        let name = alloc::format!("epoch {epoch}, {offset} after {last_epoch}");
        assert_eq!(response.error, error, "{name}");
        let diverging = diverging.map(|(leader_epoch, end_offset)| EpochEndOffset {
            leader_epoch: LeaderEpoch(leader_epoch),
            end_offset: Offset(end_offset),
        });
        assert_eq!(response.diverging_epoch, diverging, "{name}");
        let given = response.records.first().map(|batch| batch.base_offset());
        assert_eq!(given, first.map(Offset), "{name}");
        let current = LeaderIdAndEpoch {
            leader: Some(leader),
            leader_epoch: LeaderEpoch(2),
        };
        assert_eq!(
            response.current_leader,
            Some(current),
            "{name}: every answer says who leads"
        );
        assert_eq!(response.high_watermark, Offset(6), "{name}");
    }
}

#[test]
fn a_follower_says_who_leads() {
    let (mut cluster, leader, follower) = two_epochs();
    let response = fetch(&mut cluster, follower, 1, 0, -1);
    assert_eq!(response.error, ErrorCode::NotLeaderOrFollower);
    let current = LeaderIdAndEpoch {
        leader: Some(leader),
        leader_epoch: LeaderEpoch(2),
    };
    assert_eq!(response.current_leader, Some(current));
    assert!(response.records.is_empty());
}

#[test]
fn a_fetch_of_an_old_epoch_acknowledges_nothing() {
    let (mut cluster, leader, follower) = two_epochs();
    for id in cluster.ids() {
        if id != leader {
            cluster.kill(id);
        }
    }
    let offset = cluster.append(leader).expect("it leads");
    cluster.run_for(Duration::from_millis(50));
    // The network delayed this fetch since epoch 1, and the voter has truncated its log since. It must be fenced
    // (KIP-320, KIP-595).
    let mut request = FetchRequest {
        max_wait_ms: 0,
        ..fetch_request(follower, 1, offset.0 + 1, 2)
    };
    cluster.call(leader, request.clone());
    assert_eq!(cluster.quorum(leader).high_watermark(), offset);
    request.partitions[0].current_leader_epoch = Some(LeaderEpoch(3));
    cluster.call(leader, request);
    assert_eq!(cluster.quorum(leader).high_watermark(), offset);
}

/// Sends a Vote request from `candidate` to `to`. Returns the error and whether the vote was granted.
fn vote(
    cluster: &mut Cluster,
    to: NodeId,
    candidate: u32,
    request: (i32, i32, i64),
    pre_vote: bool,
) -> (ErrorCode, bool) {
    let (epoch, last_epoch, end) = request;
    let request = VoteRequest {
        epoch: LeaderEpoch(epoch),
        candidate: NodeId(candidate),
        last_epoch: LeaderEpoch(last_epoch),
        last_epoch_end_offset: Offset(end),
        pre_vote,
    };
    match cluster.call(to, request) {
        Response::Vote(body) => {
            assert_eq!(body.pre_vote, pre_vote);
            (body.error, body.granted)
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn votes_go_to_one_candidate_with_a_log_long_enough() {
    let (_, _, follower) = two_epochs();
    let other = if follower == NodeId(1) { 2 } else { 1 };
    const GIVEN: (ErrorCode, bool) = (ErrorCode::None, true);
    const DENIED: (ErrorCode, bool) = (ErrorCode::None, false);
    const FENCED: (ErrorCode, bool) = (ErrorCode::FencedLeaderEpoch, false);
    const INVALID: (ErrorCode, bool) = (ErrorCode::InvalidRequest, false);
    // Each case sends requests to a follower that has a live leader, and whose log ends at offset 6 in epoch 2. A step
    // is (candidate, (epoch, last epoch, end offset), pre-vote, expected response).
    type Step = (u32, (i32, i32, i64), bool, (ErrorCode, bool));
    let cases: &[(&str, &[Step])] = &[
        (
            "a pre-vote while it hears the leader",
            &[(other, (2, 2, 6), true, DENIED)],
        ),
        ("a vote in the leader's epoch", &[(other, (2, 2, 9), false, DENIED)]),
        (
            "an old epoch",
            &[(other, (1, 2, 9), false, FENCED), (other, (1, 2, 9), true, FENCED)],
        ),
        ("a stranger", &[(55, (3, 2, 9), false, INVALID)]),
        (
            "a higher epoch, then the same again",
            &[(other, (3, 2, 6), false, GIVEN), (other, (3, 2, 6), false, GIVEN)],
        ),
        (
            "one vote an epoch",
            &[
                (other, (3, 2, 6), false, GIVEN),
                (3, (3, 2, 9), false, DENIED),
                (3, (4, 2, 9), false, GIVEN),
            ],
        ),
        (
            "a shorter log gets none, and uses none up",
            &[
                (other, (3, 2, 5), false, DENIED),
                (other, (3, 1, 99), false, DENIED),
                (3, (3, 2, 6), false, GIVEN),
            ],
        ),
        (
            "pre-votes are free once no leader is heard, and change nothing",
            &[
                (other, (3, 2, 5), true, DENIED),
                (other, (3, 2, 6), true, GIVEN),
                (3, (3, 2, 6), true, GIVEN),
                (3, (3, 2, 6), false, GIVEN),
                (other, (3, 2, 6), true, GIVEN),
            ],
        ),
    ];
    for (name, steps) in cases {
        let (mut cluster, _, _) = two_epochs();
        for (step, (candidate, request, pre_vote, expected)) in steps.iter().enumerate() {
            // Isolate the follower, so that only the test talks to it.
            cluster.isolate(follower);
            let actual = vote(&mut cluster, follower, *candidate, *request, *pre_vote);
            assert_eq!(actual, *expected, "{name}: step {step}");
        }
    }
}

#[test]
fn epochs_begin_and_end_by_their_leaders_word() {
    let (mut cluster, leader, follower) = two_epochs();
    cluster.isolate(follower);
    let begin = |leader: NodeId, epoch| BeginQuorumEpochRequest {
        leader,
        epoch: LeaderEpoch(epoch),
    };
    let other = cluster
        .ids()
        .into_iter()
        .find(|id| *id != leader && *id != follower)
        .expect("three voters");
    for (request, error, epoch, known) in [
        (begin(other, 1), ErrorCode::FencedLeaderEpoch, 2, Some(leader)),
        (begin(leader, 2), ErrorCode::None, 2, Some(leader)),
        (begin(NodeId(55), 9), ErrorCode::InvalidRequest, 2, Some(leader)),
        (begin(other, 5), ErrorCode::None, 5, Some(other)),
    ] {
        let name = alloc::format!("{request:?}");
        let response = BeginQuorumEpochResponse::try_from(cluster.call(follower, request)).unwrap();
        let actual = (response.error, response.epoch, response.leader);
        assert_eq!(actual, (error, LeaderEpoch(epoch), known), "{name}");
    }
    let end = |epoch, first| EndQuorumEpochRequest {
        leader: other,
        epoch: LeaderEpoch(epoch),
        preferred_successors: alloc::vec![first, leader],
    };
    for (request, error, role) in [
        (end(4, follower), ErrorCode::FencedLeaderEpoch, QuorumRole::Follower),
        // The first successor runs for election immediately.
        (end(5, follower), ErrorCode::None, QuorumRole::Prospective),
    ] {
        let name = alloc::format!("{request:?}");
        let response = EndQuorumEpochResponse::try_from(cluster.call(follower, request)).unwrap();
        assert_eq!((response.error, response.epoch), (error, LeaderEpoch(5)), "{name}");
        cluster.run_for(Duration::from_millis(1));
        assert_eq!(cluster.quorum(follower).role.kind(), role, "{name}");
    }
}

#[test]
fn a_prospective_voter_follows_its_leader_again_after_begin_quorum_epoch() {
    let (mut cluster, leader, follower) = two_epochs();
    cluster.isolate(follower);
    let role = |cluster: &Cluster| cluster.quorum(follower).role.kind();
    cluster.run_until(10, |cluster| role(cluster) == QuorumRole::Prospective);
    let epoch = LeaderEpoch(2);
    cluster.post(follower, BeginQuorumEpochRequest { leader, epoch });
    assert_eq!(role(&cluster), QuorumRole::Follower);
}

#[test]
fn a_follower_appends_no_batch_of_a_later_epoch_than_its_own() {
    let (mut cluster, leader, follower) = two_epochs();
    cluster.isolate(follower);
    let offset = cluster.append(leader).expect("it leads");
    cluster.run_for(Duration::from_millis(50));
    let fetched = fetch(&mut cluster, leader, 2, offset.0, 2);
    for (epoch, end) in [(3, offset), (2, offset.next())] {
        let mut body = fetched.clone();
        body.records[0] = body.records[0].stamped(offset, LeaderEpoch(epoch));
        let response = FetchResponse::sessionless([body].into());
        cluster.with(follower, |quorum, ctx| {
            quorum.on_fetch_response(ctx, leader, offset, &response)
        });
        assert_eq!(cluster.quorum(follower).log.log_end_offset(), end);
    }
}

#[test]
fn a_leader_that_resigns_answers_a_waiting_fetch() {
    let (mut cluster, leader, _) = two_epochs();
    fetch(&mut cluster, leader, 2, 6, 2);
    cluster.post(leader, fetch_request(NodeId(77), 2, 6, 2));
    assert!(cluster.responses.is_empty());
    cluster.with(leader, |quorum, ctx| quorum.shut_down(ctx));
    assert_eq!(cluster.responses[0].errors(), [ErrorCode::NotLeaderOrFollower]);
}
