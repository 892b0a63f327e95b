//! How long a voter stays in each role when it receives no messages (KIP-595).

use core::ops::Range;
use core::time::Duration;

use super::cluster::Cluster;
use crate::protocol::EndQuorumEpochRequest;
use crate::trace::QuorumRole;
use crate::types::NodeId;

const SECOND: Duration = Duration::from_secs(1);
const ELECTION_TIMEOUT: Range<Duration> = SECOND..Duration::from_secs(2);

/// Three voters, their leader, and a follower that has just got a Fetch response and lost its next request.
fn with_isolated_follower() -> (Cluster, NodeId, NodeId) {
    let mut cluster = Cluster::new(3, 0, 1);
    cluster.run_until(10, Cluster::is_settled);
    let leader = cluster.leader().unwrap();
    let follower = NodeId(leader.0 % 3 + 1);
    cluster.run_for(SECOND / 10);
    cluster.network.cut.insert((follower, leader));
    let fetch = |cluster: &Cluster| {
        cluster.quorum(follower).peers[&leader]
            .in_flight
            .map(|request| request.id)
    };
    let waiting = fetch(&cluster);
    cluster.run_until(1, |cluster| fetch(cluster) != waiting);
    cluster.isolate(follower);
    (cluster, leader, follower)
}

#[track_caller]
fn time_in_role(cluster: &mut Cluster, voter: NodeId, role: QuorumRole) -> Duration {
    assert_eq!(cluster.quorum(voter).role.kind(), role);
    cluster.run_until(10, |cluster| cluster.quorum(voter).role.kind() != role)
}

#[test]
fn a_follower_gives_up_on_its_leader_after_the_fetch_timeout() {
    let (mut cluster, _, follower) = with_isolated_follower();
    assert_eq!(time_in_role(&mut cluster, follower, QuorumRole::Follower), 2 * SECOND);
}

#[test]
fn the_second_successor_waits_for_its_election_backoff() {
    let (mut cluster, leader, follower) = with_isolated_follower();
    let request = EndQuorumEpochRequest {
        leader,
        epoch: cluster.quorum(leader).epoch(),
        preferred_successors: [NodeId(follower.0 % 3 + 1), follower].into(),
    };
    cluster.post(follower, request);
    assert_eq!(time_in_role(&mut cluster, follower, QuorumRole::Follower), SECOND / 2);
}

#[test]
fn every_role_without_a_leader_ends_with_the_election_timeout() {
    use QuorumRole::{Candidate, Prospective, Resigned, Unattached};
    for seed in 0..10 {
        for roles in [
            [Candidate, Prospective, Unattached],
            [Resigned, Unattached, Prospective],
        ] {
            let mut cluster = Cluster::new(3, 0, seed);
            if roles[0] == Resigned {
                cluster.run_until(10, Cluster::is_settled);
                cluster.isolate(cluster.leader().unwrap());
            }
            let find = |cluster: &Cluster| {
                cluster
                    .ids()
                    .into_iter()
                    .find(|id| cluster.quorum(*id).role.kind() == roles[0])
            };
            cluster.run_until(10, |cluster| find(cluster).is_some());
            let voter = find(&cluster).unwrap();
            cluster.isolate(voter);
            for role in roles {
                let time = time_in_role(&mut cluster, voter, role);
                assert!(ELECTION_TIMEOUT.contains(&time), "seed {seed}: {role:?} for {time:?}");
            }
        }
    }
}

#[test]
fn a_lost_fetch_is_given_up_after_the_request_timeout() {
    // An observer without a leader has no other timer that would end the request.
    let mut cluster = Cluster::new(1, 1, 1);
    let observer = NodeId(2);
    cluster.kill(observer);
    cluster.isolate(observer);
    cluster.start(observer);
    let is_fetching = |cluster: &Cluster| cluster.quorum(observer).peers[&NodeId(1)].in_flight.is_some();
    cluster.run_until(1, is_fetching);
    assert_eq!(cluster.run_until(10, |cluster| !is_fetching(cluster)), 2 * SECOND);
    assert_eq!(cluster.run_until(1, is_fetching), Duration::from_millis(20));
}
