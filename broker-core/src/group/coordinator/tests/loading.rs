//! Tests of loading the log, with slow and failing disk reads.

use super::*;
use crate::fixtures;
use crate::protocol::{BatchBuilder, Compacted, HeartbeatResponse, LeaveGroupResponse};
use crate::types::{MemberId, Timestamp};

fn small_segments() -> TopicConfig {
    TopicConfig {
        segment_bytes: 500,
        ..TopicConfig::default()
    }
}

/// The end offset and the digest of each completed load.
fn loads(bench: &Bench) -> Vec<(i64, u64)> {
    let loads = bench.events.iter().filter_map(|event| match event {
        Event::CoordinatorLoaded(trace::CoordinatorLoaded { end, digest, .. }) => Some((end.0, *digest)),
        _ => None,
    });
    loads.collect()
}

#[test]
fn a_log_is_read_piece_by_piece() {
    let mut bench = Bench::idle(BrokerConfig::default(), Quirks::default(), small_segments());
    bench.lead(&[1], &[1]);
    let mut compacted = Compacted::default();
    for offset in 0..40 {
        assert_eq!(bench.commit(offset), ErrorCode::None);
        compacted.apply(bench.last_batch()).expect("well formed");
    }
    bench.reads = None;
    bench.lead(&[1], &[1]);
    let mut chunks = 0;
    while !bench.waiting.is_empty() {
        assert_eq!(bench.fetch(GROUP), Err(ErrorCode::CoordinatorLoadInProgress));
        // Complete one read, and leave the others pending.
        let rest = bench.waiting.split_off(1);
        bench.reads = Some(Ok(()));
        let (op, file, at, len) = bench.waiting.remove(0);
        let content = Bytes::copy_from_slice(&bench.files[&file][at as usize..(at + len) as usize]);
        bench.reads = None;
        bench.with(|replicas, _, ctx| replicas.on_disk(ctx, op, file, &Ok(DiskReply::Data(content))));
        bench.waiting.extend(rest);
        chunks += 1;
    }
    assert!(chunks >= 5, "{chunks} pieces");
    assert_eq!(bench.fetch(GROUP), Ok([(orders(0), 39)].into()));
    let empty = Compacted::default().digest();
    assert_eq!(loads(&bench), [(0, empty), (40, compacted.digest())]);
}

#[test]
fn a_failed_read_is_tried_again() {
    let mut bench = Bench::new();
    bench.commit(5);
    bench.reads = Some(Err(DiskError::Io));
    bench.lead(&[1], &[1]);
    bench.pass(10 * SECOND);
    assert_eq!(bench.fetch(GROUP), Err(ErrorCode::CoordinatorLoadInProgress));
    bench.reads = Some(Ok(()));
    bench.pass(SECOND);
    assert_eq!(bench.fetch(GROUP), Ok([(orders(0), 5)].into()));
}

#[test]
fn a_leadership_that_ends_ends_the_reading() {
    let mut bench = Bench::new();
    bench.commit(5);
    bench.reads = None;
    bench.lead(&[1], &[1]);
    bench.follow();
    assert_eq!(bench.fetch(GROUP), Err(ErrorCode::NotCoordinator));
    bench.lead(&[1], &[1]);
    assert_eq!(bench.waiting.len(), 2, "one read of each epoch");
    bench.reads = Some(Ok(()));
    bench.with(|_, _, _| ());
    assert_eq!(loads(&bench).len(), 2, "the first, and the last");
    assert_eq!(bench.fetch(GROUP), Ok([(orders(0), 5)].into()));
    let unloaded = bench.events.iter();
    let unloaded = unloaded.filter(|event| matches!(event, Event::CoordinatorUnloaded(_)));
    assert_eq!(unloaded.count(), 2);
}

#[test]
fn a_log_with_a_strange_record_halts_the_node() {
    for (row, key, value) in [
        ("no key", None, Some(&b"value"[..])),
        ("a strange key", Some(&b"key"[..]), Some(&b"value"[..])),
        ("no such record", Some(&[99, 0][..]), None),
    ] {
        let mut bench = Bench::new();
        bench.commit(5);
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), key, value, &[]);
        let batch = builder.build();
        let appended = bench.with(|replicas, _, ctx| replicas.append_for_coordinator(ctx, OFFSETS, &batch));
        assert_eq!(appended, Ok(Offset(1)));
        bench.reads = None;
        bench.lead(&[1], &[1]);
        bench.reads = Some(Ok(()));
        let Err(HaltReason::CorruptState(why)) = bench.pump() else {
            panic!("{row}: it took the record");
        };
        assert!(why.starts_with("1 of AAAAAAAAAAAAAAAAAAAAZA-0: "), "{row}: {why}");
    }
}

#[test]
fn what_is_said_while_loading() {
    let mut bench = Bench::new();
    bench.commit(5);
    bench.reads = None;
    bench.lead(&[1], &[1]);
    let (group, member) = (GroupId::from(GROUP), MemberId::from("m"));
    let heartbeat = fixtures::heartbeat(group.clone(), GroupEpoch(1), member.clone(), None);
    // As in Kafka, heartbeats succeed during loading, since the member can only carry on anyway.
    let body = HeartbeatResponse::try_from(bench.call(heartbeat)).unwrap();
    assert_eq!(body.error, ErrorCode::None);
    let leave = fixtures::leave_group(group, Some(member), None);
    let body = LeaveGroupResponse::try_from(bench.call(leave)).unwrap();
    assert_eq!(body.error, ErrorCode::CoordinatorLoadInProgress);
    assert_eq!(bench.commit(6), ErrorCode::CoordinatorLoadInProgress);
}

#[test]
fn a_corrupt_log_has_no_coordinator() {
    let mut bench = Bench::new();
    bench.commit(5);
    let segment = bench.files.values_mut().next().expect("the log's file");
    *segment.last_mut().expect("it has a batch") ^= 1;
    bench.lead(&[1], &[1]);
    assert_eq!(bench.fetch(GROUP), Err(ErrorCode::NotCoordinator));
    assert_eq!(bench.replicas.damaged(), None, "the broker keeps running");
}
