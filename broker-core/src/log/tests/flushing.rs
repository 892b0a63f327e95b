//! Tests of what counts as flushed, and of disk failures.

use alloc::vec;
use alloc::vec::Vec;

use super::disk::Requested;
use super::*;
use crate::disk::{DiskError, DiskReply};
use crate::protocol::ErrorCode;

/// With `flush.messages=1`, one sync is in flight, and the next covers everything appended meanwhile.
#[test]
fn group_commit() {
    let mut rig = Rig::new(EAGER);
    rig.lead_repeatedly(3, &batch(1, 1), 0);
    assert_eq!(rig.disk.open_syncs(), 1);
    assert_eq!(rig.log.ackable_end(), Offset(0));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!((rig.log.flushed_end(), rig.log.ackable_end()), (Offset(1), Offset(1)));
    assert_eq!(rig.disk.open_syncs(), 1);
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!((rig.log.flushed_end(), rig.log.ackable_end()), (Offset(3), Offset(3)));
    assert_eq!(rig.disk.open_syncs(), 0);
    let flushed = rig.events.iter().filter_map(|event| match event {
        Event::Flushed(trace::Flushed { end, .. }) => Some(end.0),
        _ => None,
    });
    assert_eq!(flushed.collect::<Vec<_>>(), [1, 3]);
    rig.call(|log, ctx| log.flush(ctx));
    assert_eq!(rig.disk.open_syncs(), 0);
}

#[test]
fn syncs_of_two_segments_may_end_in_any_order() {
    let mut rig = Rig::new(EAGER_ROLLING);
    rig.lead_repeatedly(3, &batch(1, 1), 0);
    assert_eq!(rig.disk.open_syncs(), 3);
    assert_eq!(rig.complete_sync(2), DiskProgress::Nothing);
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(1));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(3));
}

#[test]
fn a_flush_every_so_many_records_does_not_hold_acks_back() {
    let mut rig = Rig::new(LogConfig {
        flush_messages: 5,
        ..LAZY
    });
    let mut syncs = Vec::new();
    for _ in 0..6 {
        assert!(rig.lead(&batch(2, 1), 0).is_ok());
        assert_eq!(rig.log.ackable_end(), rig.log.log_end_offset());
        syncs.push(rig.disk.open_syncs());
        rig.complete_all();
    }
    assert_eq!(syncs, [0, 0, 1, 0, 0, 1]);
    assert_eq!(rig.log.flushed_end(), Offset(12));
}

#[test]
fn what_waits_for_long_is_flushed() {
    let mut rig = Rig::new(LogConfig {
        flush_ms: 1_000,
        ..LAZY
    });
    let mut syncs = Vec::new();
    for halves in 0..6 {
        rig.now = Instant(halves * 500_000_000);
        assert!(rig.lead(&batch(1, 1), 0).is_ok());
        rig.call(|log, ctx| log.flush_if_due(ctx));
        syncs.push(rig.disk.open_syncs());
        rig.complete_all();
    }
    assert_eq!(syncs, [0, 0, 1, 0, 1, 0]);
    assert_eq!(rig.log.flushed_end(), Offset(5));
}

/// A sync issued before a truncation proves nothing about what was written after it.
#[test]
fn a_sync_from_before_a_cut() {
    let mut rig = Rig::new(EAGER);
    for _ in 0..3 {
        assert!(rig.lead(&batch(1, 1), 0).is_ok());
        rig.complete_all();
    }
    assert!(rig.lead(&batch(1, 1), 0).is_ok());
    rig.truncate(2);
    assert_eq!(rig.log.flushed_end(), Offset(2));
    assert!(rig.lead(&batch(1, 2), 1).is_ok());
    assert!(rig.lead(&batch(1, 2), 1).is_ok());
    // The stale sync of the old offset 3 completes, then that of the new segment. The truncation is not synced yet.
    assert_eq!(rig.complete_sync(0), DiskProgress::Nothing);
    assert_eq!(rig.complete_sync(0), DiskProgress::Nothing);
    assert_eq!(rig.log.flushed_end(), Offset(2));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(3));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(4));
}

/// A sync of a segment that a truncation removed proves nothing about a new segment of the same name.
#[test]
fn a_sync_of_a_removed_segment() {
    let mut rig = Rig::new(EAGER_ROLLING);
    assert!(rig.lead(&batch(1, 1), 0).is_ok());
    rig.complete_all();
    assert!(rig.lead(&batch(1, 1), 0).is_ok());
    rig.truncate(1);
    assert!(rig.lead(&batch(1, 2), 1).is_ok());
    assert_eq!(rig.disk.open_syncs(), 2);
    assert_eq!(rig.complete_sync(0), DiskProgress::Nothing);
    assert_eq!(rig.log.flushed_end(), Offset(1));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(2));
}

/// If a truncated end came back after a power loss, the next segment would no longer continue the log. So nothing in
/// that segment counts as flushed until the truncation is durable.
#[test]
fn a_cut_is_durable_before_what_follows_it() {
    let size = batch(1, 1).size();
    let mut rig = Rig::new(LogConfig {
        flush_messages: 1,
        segment_bytes: 2 * size,
        ..LAZY
    });
    rig.lead_repeatedly(2, &batch(1, 1), 0);
    rig.complete_all();
    rig.disk.requested.clear();
    rig.truncate(1);
    assert_eq!(rig.disk.requested, [Requested::Truncate(0, size)]);
    assert_eq!(rig.log.flushed_end(), Offset(1));
    assert!(rig.lead(&batch(1, 2), 1).is_ok());
    assert_eq!(
        rig.disk.requested[1..],
        [Requested::Sync(0), Requested::Write(1, 0, size + 1), Requested::Sync(1)]
    );
    assert_eq!(rig.complete_sync(1), DiskProgress::Nothing);
    assert_eq!(rig.log.flushed_end(), Offset(1));
    assert_eq!(rig.complete_sync(0), DiskProgress::Flushed);
    assert_eq!(rig.log.flushed_end(), Offset(2));
}

#[test]
fn a_failed_operation_takes_the_log_offline() {
    let mut rig = Rig::new(EAGER);
    assert!(rig.lead(&batch(1, 1), 0).is_ok());
    let op = rig.disk.finish_sync(0);
    let mut complete_sync = |result| rig.call(|log, ctx| log.on_disk(ctx, op, &result));
    assert_eq!(
        complete_sync(Err(DiskError::NoSpace)),
        DiskProgress::Failed(DiskError::NoSpace)
    );
    assert_eq!(complete_sync(Err(DiskError::Io)), DiskProgress::Nothing);
    assert_eq!(complete_sync(Ok(DiskReply::Done)), DiskProgress::Nothing);
    assert!(rig.log.is_offline());
    assert_eq!(rig.log.flushed_end(), Offset(0));
    let offline = |event: &&Event| {
        matches!(
            event,
            Event::LogWentOffline(trace::LogWentOffline {
                error: DiskError::NoSpace,
                ..
            })
        )
    };
    assert_eq!(rig.events.iter().filter(offline).count(), 1);

    rig.disk.requested.clear();
    rig.events.clear();
    assert_eq!(rig.lead(&batch(1, 1), 0), Err(ErrorCode::KafkaStorageError));
    let batch = batch(1, 1).stamped(Offset(1), LeaderEpoch(0));
    let followed = rig.call(|log, ctx| log.append_as_follower(ctx, &batch));
    assert_eq!(followed, Err(ErrorCode::KafkaStorageError));
    rig.truncate(0);
    rig.call(|log, ctx| log.truncate_fully_and_start_at(ctx, Offset(5), LeaderEpoch(0)));
    rig.call(|log, ctx| log.flush(ctx));
    assert_eq!(rig.log.read(Offset(0), Offset(1), 100), Ok(Read::Batches(vec![])));
    assert!(rig.disk.requested.is_empty() && rig.events.is_empty());
}

#[test]
fn a_cut_is_synced_only_by_the_next_flush() {
    for appends in [0, 1] {
        let mut rig = Rig::new(LAZY);
        rig.lead_repeatedly(2, &batch(1, 1), 0);
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
        rig.disk.requested.clear();
        rig.truncate(1);
        for _ in 0..appends {
            assert!(rig.lead(&batch(1, 1), 1).is_ok());
        }
        assert_eq!(rig.disk.open_syncs(), 0);
        rig.call(|log, ctx| log.flush(ctx));
        assert!(rig.disk.requested.contains(&Requested::Sync(0)));
        rig.complete_all();
        assert_eq!(rig.log.flushed_end(), Offset(1 + appends));
    }
}
