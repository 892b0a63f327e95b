//! The behaviour of Kafka 4.4, case by case.

use super::*;
use AcknowledgeType::{Accept, Gap, Reject, Release, Renew};
use ErrorCode::{InvalidRecordState, InvalidRequest};
use RecordState::{Acknowledged, Archived, Archiving, Available};

#[test]
fn only_a_released_record_returns_and_only_after_its_write() {
    let mut bench = Bench::new(&[4]);
    assert_eq!(bench.fetch("a"), [(0, 3, 1)]);
    let write = bench
        .begin("a", &[batch(0, 3, &[Accept, Reject, Release, Gap])])
        .unwrap();
    let states: Vec<_> = write.iter().flat_map(Write::batches).map(|batch| batch.state).collect();
    assert_eq!(states, [Acknowledged, Archived, Available, Archived]);
    assert_eq!(bench.partition.delivery_complete_count(), 3);
    assert_eq!(bench.fetch("b"), []);
    assert_eq!(bench.start(), 0);
    bench.end(write, true);
    assert_eq!(bench.start(), 2);
    assert_eq!(bench.partition.delivery_complete_count(), 1);
    assert_eq!(bench.fetch("b"), [(2, 2, 2)]);
}

#[test]
fn an_expired_lock_gives_the_record_to_another_member() {
    let mut bench = Bench::new(&[1]);
    bench.fetch("a");
    bench.pass(29);
    assert_eq!(bench.fetch("b"), []);
    bench.pass(1);
    assert_eq!(bench.fetch("b"), [(0, 0, 2)]);
    assert_eq!(bench.acknowledge("a", 0, 0, &[Accept]), Err(InvalidRecordState));
    assert_eq!(bench.acknowledge("b", 0, 0, &[Reject]), Ok(()));
    assert_eq!(
        bench.acknowledge("a", 0, 0, &[Accept]),
        Ok(()),
        "it is below the start offset"
    );
}

#[test]
fn a_renewal_restarts_the_lock_without_a_write() {
    let mut bench = Bench::new(&[2]);
    bench.fetch("a");
    bench.pass(20);
    assert!(bench.begin("a", &[batch(0, 0, &[Renew])]).unwrap().is_none());
    bench.pass(29);
    assert_eq!(bench.fetch("b"), [(1, 1, 2)]);
    bench.pass(1);
    assert_eq!(bench.fetch("b"), [(0, 0, 2)]);
    bench.policy.allows_renewal = false;
    assert_eq!(bench.acknowledge("b", 0, 0, &[Renew]), Err(InvalidRecordState));
}

#[test]
fn late_deliveries_come_in_ever_smaller_groups() {
    for (limit, expected) in [
        (2, &[8, 8][..]),
        (3, &[8, 8, 1, 1, 1, 1, 1, 1, 1, 1]),
        (5, &[8, 8, 8, 4, 1, 1, 1, 1, 4, 1, 1, 1, 1]),
        (6, &[8, 8, 8, 4, 2, 1, 1, 2, 1, 1, 4, 2, 1, 1, 2, 1, 1]),
    ] {
        let mut bench = Bench::new(&[8]);
        bench.policy.delivery_limit = limit;
        let mut sizes = Vec::new();
        while let [(first, last, _)] = bench.fetch("a")[..] {
            sizes.push(last - first + 1);
            bench.acknowledge("a", first, last, &[Release]).unwrap();
        }
        assert_eq!(sizes, expected, "limit {limit}");
        assert_eq!(bench.start(), 8);
    }
}

#[test]
fn a_throttled_batch_is_not_mixed_with_others() {
    let mut bench = Bench::new(&[2, 2, 2]);
    bench.load(0, &[stored(2, 3, Available, 3)], Quirks::NONE);
    for expected in [(0, 1, 1), (2, 2, 4), (3, 3, 4), (4, 5, 1)] {
        assert_eq!(bench.fetch("a"), [expected]);
    }
}

#[test]
fn the_acquire_mode_decides_whether_a_batch_is_split() {
    let mut bench = Bench::new(&[4; 6]);
    bench.demand.max_records = 1;
    assert_eq!(bench.fetch("a"), [(0, 3, 1)]);
    bench.limit_records(1);
    assert_eq!(bench.fetch("a"), [(4, 4, 1)]);
    bench.limit_records(4);
    assert_eq!(bench.fetch("b"), [(5, 7, 1), (8, 8, 1)]);
    bench.demand = Demand {
        max_records: 500,
        batch_size: 5,
        mode: AcquireMode::BatchOptimized,
    };
    assert_eq!(bench.fetch("c"), [(9, 11, 1), (12, 19, 1), (20, 23, 1)]);
}

#[test]
fn one_held_record_stops_the_partition_at_the_limit_of_locks() {
    let mut bench = Bench::new(&[1, 40, 40, 40, 40, 40]);
    bench.policy.max_locks = 100;
    assert_eq!(bench.fetch("a"), [(0, 120, 1)]);
    bench.acknowledge("a", 1, 120, &[Accept]).unwrap();
    assert_eq!(bench.fetch("b"), []);
    bench.pass(30);
    assert_eq!(bench.fetch("b"), [(0, 0, 2)]);
    bench.acknowledge("b", 0, 0, &[Accept]).unwrap();
    assert_eq!(bench.fetch("b"), [(121, 200, 1)]);
}

#[test]
fn one_wrong_acknowledgement_fails_them_all() {
    let mut bench = Bench::new(&[4, 4]);
    assert_eq!(bench.acknowledge("a", 0, 0, &[Accept]), Err(InvalidRecordState));
    bench.limit_records(2);
    bench.fetch("a");
    bench.fetch("b");
    bench.partition.take_changes();
    for (first, last, error) in [
        (0, 1, InvalidRecordState),
        (1, 2, InvalidRecordState),
        (1, 4, InvalidRequest),
        (i64::MAX, i64::MAX, InvalidRequest),
    ] {
        let batches = [batch(0, 0, &[Accept]), batch(first, last, &[Accept])];
        assert_eq!(bench.begin("a", &batches).err(), Some(error), "{first} to {last}");
    }
    assert_eq!(bench.partition.take_changes(), []);
}

#[test]
fn malformed_acknowledgements_are_recognised() {
    assert!(is_well_formed(
        &[batch(0, 5, &[Renew]), batch(5, 6, &[Gap, Accept])],
        true
    ));
    for batches in [
        &[batch(0, 0, &[Renew])][..],
        &[batch(1, 0, &[Accept])],
        &[batch(-2, 0, &[Accept])],
        &[batch(0, 0, &[])],
        &[batch(0, 2, &[Accept, Accept])],
        &[batch(i64::MAX, i64::MAX, &[Accept, Accept])],
        &[batch(0, 5, &[Accept]), batch(4, 6, &[Accept])],
    ] {
        assert!(!is_well_formed(batches, false), "{batches:?}");
    }
}

#[test]
fn a_failed_write_restores_the_lock_unless_that_has_run_out() {
    let mut bench = Bench::new(&[1]);
    bench.policy.delivery_limit = 2;
    bench.policy.has_dead_letters = true;
    bench.fetch("a");
    let deadline = bench.partition.deadline();
    let fail_after = |bench: &mut Bench, seconds| {
        let write = bench.begin("a", &[batch(0, 0, &[Accept])]).unwrap();
        bench.pass(seconds);
        assert_eq!(bench.fetch("b"), []);
        bench.end(write, false);
    };
    fail_after(&mut bench, 29);
    assert_eq!(bench.partition.deadline(), deadline);
    fail_after(&mut bench, 1);
    assert_eq!(bench.fetch("a"), [(0, 0, 2)]);
    fail_after(&mut bench, 30);
    assert_eq!(bench.start(), 1);
    assert_eq!(bench.partition.take_undeliverable(), []);
}

#[test]
fn the_start_offset_waits_for_dead_letters() {
    let undeliverable = |offset, delivery_count, is_rejected| Undeliverable {
        offsets: Offset(offset)..Offset(offset + 1),
        delivery_count,
        is_rejected,
    };
    let mut bench = Bench::new(&[3]);
    bench.policy.has_dead_letters = true;
    bench.load(
        0,
        &[stored(0, 0, Archiving, 2), stored(1, 1, Available, 4)],
        Quirks::NONE,
    );
    assert_eq!(bench.fetch("a"), [(1, 1, 5)]);
    bench.pass(30);
    assert_eq!(bench.fetch("a"), [(2, 2, 1)]);
    bench.acknowledge("a", 2, 2, &[Reject]).unwrap();
    let expected = [
        undeliverable(0, 2, true),
        undeliverable(1, 5, false),
        undeliverable(2, 1, true),
    ];
    assert_eq!(bench.partition.take_undeliverable(), expected);
    assert_eq!(bench.start(), 0);
    let write = bench
        .partition
        .archive(Offset(0)..Offset(2), Err(ErrorCode::InvalidConfig));
    bench.end(write, false);
    assert_eq!(bench.start(), 2, "even if the letters and the write have failed");
}

#[test]
fn aborted_compacted_and_deleted_records_are_not_delivered() {
    let mut bench = Bench::new(&[2; 5]);
    bench.aborted.push(Offset(2)..Offset(4));
    bench.demand.max_records = 6;
    assert_eq!(bench.fetch("a"), [(0, 1, 1), (4, 5, 1)]);
    bench.pass(30);
    bench.log[0] = RecordBatch::placeholder(Offset(0)..Offset(2), LeaderEpoch(0), Timestamp(0));
    bench.demand.max_records = 1;
    assert_eq!(bench.fetch("a"), [(4, 5, 2)]);
    assert_eq!(bench.start(), 4);
    bench.partition.skip_to(Offset(9));
    assert_eq!(bench.fetch("a"), [(9, 9, 1)]);
}

#[test]
fn aborted_records_that_fill_the_window_stop_the_partition() {
    for (aborted, expected) in [(99, &[(99, 99, 1)][..]), (100, &[])] {
        let mut bench = Bench::new(&[aborted, 1]);
        bench.policy.max_locks = 100;
        bench.aborted.push(Offset(0)..Offset(aborted));
        assert_eq!([bench.fetch("a"), bench.fetch("a")].concat(), expected);
    }
}

#[test]
fn the_lock_of_a_deleted_record_holds_back_the_start_offset() {
    for is_session_closed in [false, true] {
        let mut bench = Bench::new(&[2; 3]);
        bench.demand.max_records = 1;
        bench.fetch("a");
        let deadline = bench.partition.deadline();
        bench.partition.skip_to(Offset(4));
        assert_eq!(bench.fetch("b"), [(4, 5, 1)]);
        bench.acknowledge("b", 4, 5, &[Accept]).unwrap();
        bench.acknowledge("a", 0, 1, &[Accept]).unwrap();
        bench.pass(29);
        assert_eq!(bench.start(), 4);
        assert_eq!(bench.partition.deadline(), deadline);
        if is_session_closed {
            assert!(bench.partition.release_all(&"a".into(), POLICY).is_none());
        } else {
            bench.pass(1);
        }
        assert_eq!(bench.start(), 6);
    }
}

#[test]
fn a_fetch_reads_only_the_batches_that_it_acquires() {
    let mut bench = Bench::new(&[1; 200]);
    bench.fetch("a");
    bench.pass(30);
    bench.limit_records(1);
    for offset in 0..200 {
        assert_eq!(bench.fetch("a"), [(offset, offset, 2)]);
    }
    assert_eq!(bench.batches_read, 400);
}

#[test]
fn a_load_inside_a_batch_does_not_deliver_held_records() {
    for (quirks, expected) in [
        (Quirks::NONE, (15, 19, 1)),
        (quirk("share-batches-overlap"), (10, 14, 1)),
    ] {
        let mut bench = Bench::new(&[100]);
        bench.load(5, &[], quirks);
        bench.limit_records(5);
        assert_eq!(bench.fetch("a"), [(5, 9, 1)]);
        assert_eq!(bench.fetch("b"), [(10, 14, 1)]);
        bench.acknowledge("a", 5, 9, &[Accept]).unwrap();
        assert_eq!(bench.fetch("a"), [expected]);
    }
}

#[test]
fn a_closed_session_releases_records_after_those_of_another_member() {
    for (quirks, expected) in [(Quirks::NONE, 2), (quirk("share-release-stops-early"), 1)] {
        let mut bench = Bench::new(&[3]);
        bench.load(0, &[], quirks);
        bench.limit_records(1);
        for member in ["a", "b", "a"] {
            bench.fetch(member);
        }
        let write = bench.partition.release_all(&"a".into(), POLICY);
        bench.end(write, true);
        bench.limit_records(3);
        assert_eq!(bench.fetch("c"), [(0, 0, 2), (2, 2, 2)][..expected]);
    }
}

#[test]
fn a_load_delivers_the_offsets_between_stored_ranges() {
    for (quirks, expected) in [
        (Quirks::NONE, &[(1, 1, 1), (4, 5, 1), (6, 6, 2), (7, 9, 1)][..]),
        (quirk("share-gaps-skipped"), &[(6, 6, 2), (7, 9, 1)]),
    ] {
        let mut bench = Bench::new(&[10]);
        let batches = [
            stored(0, 0, Archived, 1),
            stored(2, 3, Acknowledged, 1),
            stored(6, 6, Available, 1),
        ];
        bench.load(0, &batches, quirks);
        assert_eq!(bench.fetch("a"), expected);
    }
}

#[test]
fn a_full_window_does_not_grow_to_the_end_of_its_last_batch() {
    let mut bench = Bench::new(&[200]);
    bench.policy.max_locks = 100;
    bench.load(0, &[stored(0, 99, RecordState::Available, 1)], Quirks::NONE);
    assert_eq!(bench.fetch("a"), [(0, 99, 2)]);
}

#[test]
fn an_acquisition_does_not_run_to_the_end_of_a_compacted_range() {
    let mut bench = Bench::new(&[1]);
    let compacted = RecordBatch::placeholder(Offset(1)..Offset(10_000), LeaderEpoch(0), Timestamp(0));
    bench.log.push(compacted);
    assert_eq!(bench.fetch("a"), [(0, 499, 1)]);
}
