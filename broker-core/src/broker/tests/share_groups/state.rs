//! The share coordinator: fencing, snapshots, failover and pruning.

use super::*;
use crate::protocol::InitializeShareGroupStateRequest;

impl Bench {
    /// The latest reported start offset of the state log.
    fn log_start(&self) -> Option<Offset> {
        self.cluster.events.iter().rev().find_map(|(_, event)| match event {
            Event::LogStartRaised(event) => Some(event.to),
            _ => None,
        })
    }
}

#[test]
fn reads_fence_earlier_leaders_and_initializations_earlier_state() {
    let mut bench = Bench::new(Quirks::NONE);
    assert_eq!(bench.read(bench.jobs, 1).unwrap().state_epoch, STATE_EPOCH);
    assert_eq!(bench.write(accepted(0, 0, 0)), [ErrorCode::FencedLeaderEpoch]);
    let change = ShareState {
        leader_epoch: LeaderEpoch(1),
        ..accepted(0, 0, 0)
    };
    assert_eq!(bench.write(change.clone()), []);
    let first = bench.share_coordinator();
    for (epoch, errors) in [(3, &[][..]), (2, &[ErrorCode::FencedStateEpoch])] {
        let request = InitializeShareGroupStateRequest {
            group: GROUP.into(),
            partitions: [(bench.jobs, StateEpoch(epoch), None)].into(),
        };
        assert_eq!(
            bench.cluster.request(first % 3 + 1, request.clone()).errors(),
            [ErrorCode::NotCoordinator]
        );
        assert_eq!(bench.cluster.request(first, request).errors(), errors);
    }
    assert_eq!(bench.write(change), [ErrorCode::FencedStateEpoch]);
    assert_eq!(bench.read(bench.jobs, 0), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(bench.read(bench.jobs, -1), Err(ErrorCode::InvalidRequest));
    assert_eq!(bench.read(bench.jobs, 1).unwrap().batches, []);
}

#[test]
fn a_new_coordinator_loads_the_last_snapshot_and_its_updates_from_a_pruned_log() {
    use ShareRecordKind::{Initialized, Snapshot, Update};
    let mut bench = Bench::new(Quirks::NONE);
    for offset in 0..5 {
        assert_eq!(bench.write(accepted(offset, 10 + offset, 10 + offset)), []);
    }
    bench.read(bench.jobs, 7).unwrap();
    let kinds: Vec<_> = bench.written().map(|event| event.kind).collect();
    assert_eq!(kinds, [Initialized, Update, Update, Update, Snapshot, Update, Update]);
    bench.cluster.pass(2 * SECOND);
    assert_eq!(bench.log_start(), Some(Offset(4)));
    let first = bench.share_coordinator();
    bench.fail_over(first);
    assert_eq!(bench.read(bench.jobs, 6), Err(ErrorCode::FencedLeaderEpoch));
    let expected = ShareState {
        leader_epoch: LeaderEpoch(7),
        delivery_complete_count: Some(1),
        ..accepted(4, 10, 14)
    };
    assert_eq!(bench.read(bench.jobs, 7), Ok(expected));
}

#[test]
fn a_write_that_no_follower_gets_is_not_confirmed() {
    let mut bench = Bench::new(Quirks::NONE);
    let coordinator = bench.share_coordinator();
    bench
        .cluster
        .cut
        .extend(BROKERS.map(|follower| (coordinator, follower)));
    assert_eq!(bench.write(accepted(0, 0, 0)), [ErrorCode::CoordinatorNotAvailable]);
}

#[test]
fn a_late_write_leaves_the_start_offset_where_it_is() {
    for (has_quirk, start_offset, complete) in [(false, 8, 1), (true, 2, 3)] {
        let mut bench = Bench::new(Quirks {
            late_write_lowers_start: has_quirk,
            ..Quirks::NONE
        });
        assert_eq!(bench.write(accepted(8, 9, 9)), []);
        assert_eq!(bench.write(accepted(2, 3, 5)), []);
        let state = bench.read(bench.jobs, 0).unwrap();
        assert_eq!(state.start_offset, Some(Offset(start_offset)));
        assert_eq!(state.delivery_complete_count, Some(complete));
    }
}

#[test]
fn neither_an_idle_partition_nor_a_deleted_topic_keeps_the_log_from_being_pruned() {
    use ShareRecordKind::{Deleted, Initialized, Snapshot};
    for (has_quirk, log_start) in [(false, 3), (true, 2)] {
        let mut bench = Bench::new(Quirks {
            deleted_topic_blocks_pruning: has_quirk,
            ..Quirks::NONE
        });
        bench.subscribe_to("other");
        bench.delete_topic("other");
        assert_eq!(bench.log_start(), None);
        bench.cluster.pass(30 * SECOND);
        let kinds: Vec<_> = bench.written().map(|event| event.kind).collect();
        assert_eq!(
            kinds,
            [Initialized, Initialized, Deleted, Snapshot],
            "an idle log gets one cold snapshot"
        );
        assert_eq!(bench.log_start(), Some(Offset(log_start)));
    }
}

#[test]
fn a_waiting_write_ends_with_its_timeout_or_the_leadership() {
    let mut bench = Bench::new(Quirks::NONE);
    let coordinator = bench.share_coordinator();
    let request = WriteShareGroupStateRequest {
        group: GROUP.into(),
        partitions: [(bench.jobs, accepted(0, 0, 0))].into(),
    };
    let cluster = &mut bench.cluster;
    cluster.stall_replication();
    let id = cluster.send(coordinator, request.clone());
    assert_eq!(
        cluster.errors_after(id, LATENCY + 5 * SECOND),
        [ErrorCode::CoordinatorNotAvailable]
    );
    assert_eq!(
        cluster.errors_on_handover(coordinator, request),
        [ErrorCode::NotCoordinator]
    );
}
