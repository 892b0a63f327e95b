//! Tests of AlterPartition: the order of the checks, and the effect of a valid proposal.

use super::*;
use crate::protocol::{AlterPartition, AlterPartitionRequest, AlterPartitionResponse};
use crate::types::{LeaderEpoch, PartitionEpoch};

/// Brokers 1 to 4, with 4 fenced, and a partition with replicas 2, 1, 3, leader 2 and leader epoch 0. Broker 3 has left
/// the ISR, so the partition epoch is 1.
fn shrunk() -> (Bench, TopicPartition) {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    bench.register(4, 1);
    let partition = bench.create_placed(&[2, 1, 3]);
    let (error, state) = propose(&mut bench, partition, 2, (0, 0), &[2, 1]);
    assert_eq!(error, ErrorCode::None);
    assert_eq!(state, (Some(2), [2, 1].into(), 0, 1));
    (bench, partition)
}

fn request(
    bench: &Bench,
    partition: TopicPartition,
    sender: u32,
    epochs: (i32, i32),
    isr: &[u32],
) -> AlterPartitionRequest {
    let epoch_of = |id: u32| {
        let registered = bench.committed.brokers.get(&NodeId(id));
        registered.map_or(BrokerEpoch(-1), |broker| broker.broker_epoch)
    };
    AlterPartitionRequest {
        broker: NodeId(sender),
        broker_epoch: epoch_of(sender),
        partitions: alloc::vec![AlterPartition {
            partition,
            leader_epoch: LeaderEpoch(epochs.0),
            new_isr: isr.iter().map(|id| (NodeId(*id), epoch_of(*id))).collect(),
            partition_epoch: PartitionEpoch(epochs.1),
        }],
    }
}

fn call(bench: &mut Bench, request: AlterPartitionRequest) -> AlterPartitionResponse {
    AlterPartitionResponse::try_from(bench.call(request)).unwrap()
}

pub(super) fn propose(
    bench: &mut Bench,
    partition: TopicPartition,
    sender: u32,
    epochs: (i32, i32),
    isr: &[u32],
) -> (ErrorCode, (Option<u32>, Vec<u32>, i32, i32)) {
    let request = request(bench, partition, sender, epochs, isr);
    let response = call(bench, request);
    assert_eq!(response.error, ErrorCode::None);
    assert_eq!(response.partitions[0].partition, partition);
    (response.partitions[0].error, bench.state(partition))
}

#[test]
fn proposals_are_checked_in_kafkas_order() {
    let unknown = TopicPartition::new(TopicId(9999), 0);
    let (_, partition) = shrunk();
    let beyond = TopicPartition::new(partition.topic, 1);
    // Partition, sender, (leader epoch, partition epoch), ISR, error. Each row also fails all later checks.
    for (name, requested, sender, epochs, isr, error) in [
        (
            "unknown topic",
            unknown,
            1,
            (9, 9),
            &[9][..],
            ErrorCode::UnknownTopicOrPartition,
        ),
        (
            "unknown partition",
            beyond,
            1,
            (9, 9),
            &[9],
            ErrorCode::UnknownTopicOrPartition,
        ),
        (
            "newer leader epoch",
            partition,
            1,
            (1, 0),
            &[9],
            ErrorCode::NotController,
        ),
        (
            "newer partition epoch",
            partition,
            1,
            (-1, 2),
            &[9],
            ErrorCode::NotController,
        ),
        (
            "older leader epoch",
            partition,
            1,
            (-1, 0),
            &[9],
            ErrorCode::FencedLeaderEpoch,
        ),
        ("not the leader", partition, 1, (0, 0), &[9], ErrorCode::InvalidRequest),
        (
            "older partition epoch",
            partition,
            2,
            (0, 0),
            &[9],
            ErrorCode::InvalidUpdateVersion,
        ),
        (
            "not a replica",
            partition,
            2,
            (0, 1),
            &[2, 4],
            ErrorCode::InvalidRequest,
        ),
        (
            "without the leader",
            partition,
            2,
            (0, 1),
            &[1, 3],
            ErrorCode::InvalidRequest,
        ),
        ("empty", partition, 2, (0, 1), &[], ErrorCode::InvalidRequest),
        (
            "twice the same",
            partition,
            2,
            (0, 1),
            &[2, 1, 1],
            ErrorCode::InvalidRequest,
        ),
        ("good", partition, 2, (0, 1), &[2, 1, 3], ErrorCode::None),
    ] {
        let (mut bench, _) = shrunk();
        let before = bench.state(partition);
        let request = request(&bench, requested, sender, epochs, isr);
        let response = call(&mut bench, request);
        assert_eq!(response.error, ErrorCode::None, "{name}");
        let result = &response.partitions[0];
        assert_eq!(result.error, error, "{name}");
        if error.is_ok() {
            assert_eq!(bench.state(partition), (Some(2), [2, 1, 3].into(), 0, 2), "{name}");
            assert_eq!(result.isr, nodes(&[2, 1, 3]), "{name}");
            assert_eq!(
                (result.leader, result.partition_epoch),
                (Some(NodeId(2)), PartitionEpoch(2)),
                "{name}"
            );
        } else {
            assert_eq!(bench.state(partition), before, "{name}");
        }
    }
}

#[test]
fn fenced_and_stale_members_are_ineligible() {
    // KIP-841: a fenced broker.
    let (mut bench, partition) = shrunk();
    let silent = 3;
    for _ in 0..3 {
        bench.pass(4 * SECOND);
        bench.heartbeat(1);
        bench.heartbeat(2);
    }
    assert!(bench.is_fenced(silent));
    assert_eq!(
        propose(&mut bench, partition, 2, (0, 1), &[2, 1, 3]).0,
        ErrorCode::IneligibleReplica
    );

    // KIP-903: a broker that caught up before it restarted.
    let (mut bench, partition) = shrunk();
    let mut stale = request(&bench, partition, 2, (0, 1), &[2, 1, 3]);
    for _ in 0..3 {
        bench.pass(4 * SECOND);
        bench.heartbeat(1);
        bench.heartbeat(2);
    }
    bench.register(silent, 77);
    assert!(!bench.heartbeat(silent).is_fenced);
    assert_eq!(
        call(&mut bench, stale.clone()).partitions[0].error,
        ErrorCode::IneligibleReplica
    );
    stale.partitions[0].new_isr[2].1 = bench.broker_epoch(silent);
    assert_eq!(call(&mut bench, stale).partitions[0].error, ErrorCode::None);

    // A broker in controlled shutdown.
    let (mut bench, partition) = shrunk();
    let leads = bench.create_placed(&[3, 2, 1]);
    assert_eq!(bench.state(leads).0, Some(3));
    let request = BrokerHeartbeatRequest {
        want_shut_down: true,
        ..bench.heartbeat_of(silent)
    };
    assert!(!bench.heartbeat_with(request).is_fenced);
    assert_eq!(
        propose(&mut bench, partition, 2, (0, 1), &[2, 1, 3]).0,
        ErrorCode::IneligibleReplica
    );
}

#[test]
fn a_sender_of_an_earlier_run_is_refused_as_a_whole() {
    let (mut bench, partition) = shrunk();
    let stale = AlterPartitionRequest {
        broker_epoch: BrokerEpoch(0),
        ..request(&bench, partition, 2, (0, 1), &[2])
    };
    let response = call(&mut bench, stale);
    assert_eq!(response.error, ErrorCode::StaleBrokerEpoch);
    assert!(response.partitions.is_empty());
}

#[test]
fn one_request_changes_each_partition_once() {
    let (mut bench, partition) = shrunk();
    let mut both = request(&bench, partition, 2, (0, 1), &[2]);
    both.partitions.push(both.partitions[0].clone());
    both.partitions[1].new_isr.push((NodeId(3), bench.broker_epoch(3)));
    let response = call(&mut bench, both);
    let errors: Vec<ErrorCode> = response.partitions.iter().map(|result| result.error).collect();
    assert_eq!(errors, [ErrorCode::None, ErrorCode::InvalidRequest]);
    assert_eq!(bench.state(partition), (Some(2), [2].into(), 0, 2));
}

#[test]
fn the_present_isr_is_no_change() {
    let (mut bench, partition) = shrunk();
    let decisions = bench.decisions.len();
    assert_eq!(propose(&mut bench, partition, 2, (0, 1), &[2, 1]).0, ErrorCode::None);
    assert_eq!(bench.state(partition).3, 1);
    assert_eq!(bench.decisions.len(), decisions, "nothing was written");
}

/// With `auto.leader.rebalance.enable`, the controller checks every 300 s for partitions that their preferred replica
/// does not lead.
#[test]
fn a_partition_goes_back_to_its_first_replica() {
    let mut bench = Bench::with_brokers(&[1, 2, 3]);
    let partition = bench.create_placed(&[2, 1, 3]);
    let pass = |bench: &mut Bench, seconds: u64, alive: &[u32]| {
        for _ in 0..seconds / 4 {
            bench.pass(Duration::from_secs(4));
            for broker in alive {
                bench.heartbeat(*broker);
            }
        }
        bench.state(partition)
    };
    assert_eq!(pass(&mut bench, 12, &[1, 3]), (Some(1), [1, 3].into(), 1, 1));
    // Broker 2 is running again, but is not in sync.
    assert_eq!(pass(&mut bench, 300, &[1, 2, 3]), (Some(1), [1, 3].into(), 1, 1));
    let (error, state) = propose(&mut bench, partition, 1, (1, 1), &[1, 3, 2]);
    assert_eq!((error, state), (ErrorCode::None, (Some(1), [1, 3, 2].into(), 1, 2)));
    assert_eq!(pass(&mut bench, 284, &[1, 2, 3]), (Some(1), [1, 3, 2].into(), 1, 2));
    assert_eq!(pass(&mut bench, 8, &[1, 2, 3]), (Some(2), [1, 3, 2].into(), 2, 3));
}
