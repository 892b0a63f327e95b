//! DescribeQuorum under failures.

use super::*;
use crate::protocol::{DescribeQuorumRequest, DescribeQuorumResponse, QuorumDescription};

fn quorum(cluster: &mut Cluster, through: u32) -> QuorumDescription {
    let response = DescribeQuorumResponse::try_from(cluster.request(through, DescribeQuorumRequest));
    *response.unwrap().quorum.unwrap()
}

#[test]
fn every_broker_names_the_new_leader_and_the_voter_that_is_gone() {
    let mut cluster = Cluster::new(Quirks::default());
    cluster.pass(5 * SECOND);
    let before = quorum(&mut cluster, 1);
    assert!(before.observers.is_empty());
    cluster.kill(before.leader.0);
    cluster.pass(10 * SECOND);
    for through in BROKERS.into_iter().filter(|id| *id != before.leader.0) {
        let after = quorum(&mut cluster, through);
        assert!(after.leader != before.leader && after.epoch > before.epoch);
        let silent = after.voters.iter().filter(|(_, progress)| progress.is_none());
        assert_eq!(Vec::from_iter(silent.map(|(id, _)| *id)), [before.leader]);
    }
}

#[test]
fn a_dead_observer_lags_and_is_forgotten_after_five_minutes() {
    let roles = [Roles::Controller, Roles::Broker, Roles::Broker];
    let mut cluster = Cluster::of(roles, BrokerConfig::default(), Quirks::default(), 1);
    cluster.pass(5 * SECOND);
    cluster.kill(3);
    cluster.pass(290 * SECOND);
    let [(NodeId(2), live), (NodeId(3), dead)] = quorum(&mut cluster, 2).observers[..] else {
        panic!("both brokers observe")
    };
    assert!(dead.log_end_offset < live.log_end_offset);
    let lag = live.last_caught_up.unwrap().0 - dead.last_caught_up.unwrap().0;
    assert!((289_000..291_000).contains(&lag), "{lag}");
    cluster.pass(20 * SECOND);
    assert!(matches!(quorum(&mut cluster, 2).observers[..], [(NodeId(2), _)]));
}
