//! Tests of retention and segment rolling, after Kafka's `UnifiedLogTest`.
//!
//! Omitted: how many producer snapshots are kept, since there are none. The producer state after retention is tested.

use alloc::vec::Vec;

use super::*;
use crate::config::{CleanupPolicy, Limit};
use crate::trace::{ReplicaRole, StartCause};

/// A batch of one record with this timestamp.
fn at(timestamp: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(timestamp), None, Some(b"value"), &[]);
    builder.build()
}

/// A log of fifteen single-record batches, five per segment.
fn fifteen(config: LogConfig, timestamp: i64, now: i64) -> Rig {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: 5 * at(0).size(),
        ..config
    });
    rig.wall = Timestamp(now);
    for _ in 0..15 {
        assert!(rig.lead(&at(timestamp), 0).is_ok());
    }
    assert_eq!(rig.log.segments.len(), 3);
    rig
}

/// Runs retention, and repeats it whenever it had to flush first. Returns whether the log start offset moved.
fn delete(rig: &mut Rig, high_watermark: i64) -> bool {
    let mut has_moved = false;
    loop {
        has_moved |= rig.call(|log, ctx| log.delete_old_segments(ctx, Offset(high_watermark), ReplicaRole::Leader));
        if rig.log.flushed_end() == rig.log.log_end_offset() || rig.disk.open_syncs() == 0 {
            return has_moved;
        }
        rig.complete_all();
    }
}

/// The number of segments, and the log start offset.
fn left(rig: &Rig) -> (usize, i64) {
    (rig.log.segments.len(), rig.log.log_start_offset().0)
}

#[test]
fn whole_segments_go_by_size_and_age() {
    let size = at(0).size();
    let of_bytes = |batches: u64| LogConfig {
        retention_bytes: Limit::at(batches * size),
        ..LAZY
    };
    let of_age = |milliseconds: u64| LogConfig {
        retention_ms: Limit::at(milliseconds),
        ..LAZY
    };
    let now = 1_000_000_000;
    for (name, config, timestamp, high_watermark, expected) in [
        ("room for two segments", of_bytes(10), now, 15, (2, 5)),
        ("room for three", of_bytes(15), now, 15, (3, 0)),
        ("room for a little more than one", of_bytes(6), now, 15, (2, 5)),
        ("no room, and a new segment", of_bytes(0), now, 15, (1, 15)),
        ("all too old, and a new segment", of_age(10_000), 10, 15, (1, 15)),
        ("old to the millisecond", of_age(10_000), now - 10_000, 15, (3, 0)),
        ("too old by a millisecond", of_age(10_000), now - 10_001, 15, (1, 15)),
        ("not old", of_age(10_000_000), now, 15, (3, 0)),
        ("for ever", LAZY, 10, 15, (3, 0)),
        ("nothing is committed", of_age(10_000), 10, 0, (3, 0)),
        ("part of a segment is not committed", of_age(10_000), 10, 9, (2, 5)),
    ] {
        let mut rig = fifteen(config, timestamp, now);
        assert_eq!(delete(&mut rig, high_watermark), expected.1 > 0, "{name}");
        assert_eq!(left(&rig), expected, "{name}");
        assert_eq!(rig.log.log_end_offset(), Offset(15), "{name}");
        assert!(!delete(&mut rig, high_watermark), "{name}: nothing is left to do");
    }
}

/// Kafka's `deletableSegments` includes the active segment, which is rolled first.
#[test]
fn an_expired_active_segment_is_deleted_while_it_is_written_to() {
    let mut rig = Rig::new(LogConfig {
        retention_ms: Limit::at(10_000),
        ..LAZY
    });
    rig.wall = Timestamp(1_000_000_000);
    let finish = |rig: &mut Rig| {
        let end = rig.log.log_end_offset();
        rig.call(|log, ctx| log.delete_deferred(ctx, end, ReplicaRole::Leader))
    };
    for end in [1, 3, 5] {
        assert!(rig.lead(&at(10), 0).is_ok());
        rig.call(|log, ctx| log.delete_old_segments(ctx, Offset(end), ReplicaRole::Leader));
        assert!(rig.lead(&at(10), 0).is_ok());
        assert!(!finish(&mut rig), "it is not durable yet");
        rig.complete_all();
        assert!(finish(&mut rig));
        assert_eq!(left(&rig), (1, end), "what came after the check stays until the next");
        rig.complete_all();
        assert!(!finish(&mut rig));
    }
    assert_eq!(rig.restart()[0].base_offset(), Offset(5));
}

/// Records without a timestamp are as old as the last write to their segment. After a restart they count as new.
#[test]
fn records_without_a_timestamp_have_an_age() {
    let (now, none) = (1_000_000_000, Timestamp::NONE.0);
    let config = LogConfig {
        retention_ms: Limit::at(10_000),
        segment_ms: 5_000,
        ..LAZY
    };
    let mut rig = fifteen(config, none, now);
    let check_at = |rig: &mut Rig, time: i64| {
        rig.wall = Timestamp(now + time);
        delete(rig, 15);
        left(rig)
    };
    assert_eq!(check_at(&mut rig, 10_000), (3, 0));
    rig.restart();
    assert_eq!(check_at(&mut rig, 15_000), (3, 0));
    assert_eq!(check_at(&mut rig, -1_000_000), (3, 0), "the clock is wrong for a while");
    assert_eq!(check_at(&mut rig, 25_000), (3, 0));
    assert_eq!(check_at(&mut rig, 25_001), (1, 15));

    for (time, timestamp, segments) in [
        (0, none, 1),
        (5_000, none, 1),
        (5_001, none, 2),
        (5_002, now + 5_002, 2),
    ] {
        rig.wall = Timestamp(now + time);
        assert!(rig.lead(&at(timestamp), 0).is_ok());
        assert_eq!(rig.log.segments.len(), segments, "{time}");
    }
}

#[test]
fn the_start_never_passes_what_is_committed() {
    let mut rig = fifteen(
        LogConfig {
            retention_ms: Limit::at(1),
            ..LAZY
        },
        0,
        1_000_000,
    );
    for high_watermark in 0..=15 {
        delete(&mut rig, high_watermark);
        assert!(rig.log.log_start_offset() <= Offset(high_watermark));
        let mut others = rig.log.segments[1..].iter();
        assert!(others.all(|segment| segment.base_offset > Offset(high_watermark)));
    }
    assert_eq!(left(&rig), (1, 15));
    // The next record continues at the same offset, even after a restart.
    rig.complete_all();
    assert!(rig.restart().is_empty());
    assert_eq!(rig.log.log_end_offset(), Offset(15));
    assert!(rig.lead(&at(1), 1).is_ok());
    assert_eq!(rig.restart()[0].base_offset(), Offset(15));
}

#[test]
fn a_follower_starts_where_its_leader_does() {
    for (to, high_watermark, expected) in [(1, 15, (3, 1)), (6, 15, (2, 6)), (15, 15, (1, 15)), (6, 5, (3, 0))] {
        let mut rig = fifteen(LAZY, 0, 0);
        rig.call(|log, ctx| log.raise_start(ctx, Offset(to), Offset(high_watermark), StartCause::Leader));
        delete(&mut rig, high_watermark);
        assert_eq!(left(&rig), expected, "to {to}");
        if expected.1 < 15 {
            let read = rig.log.read(Offset(expected.1), Offset(15), 1 << 20);
            assert!(matches!(read, Ok(Read::Batches(batches)) if !batches.is_empty()));
        }
        assert_eq!(
            rig.log.read(Offset(expected.1 - 1), Offset(15), 1),
            Err(OffsetOutOfRange)
        );
    }
}

#[test]
fn what_a_client_has_deleted_stays_deleted() {
    for cause in [StartCause::Request, StartCause::Leader] {
        let mut rig = fifteen(LAZY, 0, 0);
        for (to, high_watermark, expected) in [(7, 15, 7), (3, 15, 7), (12, 10, 7), (15, 15, 15)] {
            rig.call(|log, ctx| log.raise_start(ctx, Offset(to), Offset(high_watermark), cause));
            rig.complete_all();
            rig.restart();
            assert_eq!(rig.log.log_start_offset(), Offset(expected), "{cause:?}: to {to}");
        }
    }
}

/// Epoch 0 starts at offset 0, epoch 1 at 7 and epoch 2 at 10. Retention deletes the first five records.
#[test]
fn epochs_begin_with_the_log() {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: 5 * at(0).size(),
        retention_bytes: Limit::at(6 * at(0).size()),
        ..LAZY
    });
    for epoch in [0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 2] {
        assert!(rig.lead(&at(0), epoch).is_ok());
    }
    assert!(delete(&mut rig, 11));
    let entries = rig.log.epochs().entries().iter();
    let entries: Vec<_> = entries
        .map(|entry| (entry.leader_epoch.0, entry.start_offset.0))
        .collect();
    assert_eq!(entries, [(0, 5), (1, 7), (2, 10)]);
    let raised = rig.events.iter().filter_map(|event| match event {
        Event::LogStartRaised(event) => Some((event.from.0, event.to.0, event.cause)),
        _ => None,
    });
    assert_eq!(raised.collect::<Vec<_>>(), [(0, 5, StartCause::Size)]);
}

/// Files are removed only once the `log-beginning` file is durable, and recovery ignores any that a crash brings back.
#[test]
fn what_is_deleted_does_not_come_back() {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: produced(7, 0, 0, 1).size(),
        retention_ms: Limit::at(1),
        ..LAZY
    });
    rig.wall = Timestamp(1_000_000);
    for sequence in 0..4 {
        assert!(rig.lead(&produced(7, 0, sequence, 1), 3).is_ok());
    }
    rig.call(|log, ctx| log.flush(ctx));
    rig.complete_all();
    let before = rig.disk.segments().len();
    assert!(rig.call(|log, ctx| log.delete_old_segments(ctx, Offset(4), ReplicaRole::Leader)));
    assert_eq!(
        rig.disk.segments().len(),
        before + 1,
        "nothing is removed before that is durable"
    );
    let remembered = |rig: &Rig| {
        let latest = rig.log.latest_epoch();
        (rig.log.log_start_offset(), latest, rig.log.producers().clone())
    };
    let known = remembered(&rig);
    assert_eq!(known.1, Some(LeaderEpoch(3)));
    assert!(rig.restart().is_empty(), "a process that ends now has deleted them");
    assert_eq!(remembered(&rig), known);
    rig.complete_all();
    assert_eq!(rig.disk.segments().len(), 1);
    assert_eq!(
        rig.lead(&produced(7, 0, 3, 1), 3),
        Ok(AppendOutcome::Duplicate {
            base_offset: Offset(3),
            last_offset: Offset(3)
        })
    );
}

#[test]
fn a_segment_is_closed_when_it_has_aged() {
    const HOUR: i64 = 3_600_000;
    let config = LogConfig {
        segment_ms: HOUR as u64,
        ..LAZY
    };
    let segments = |config: LogConfig, timestamps: &[i64]| {
        let mut rig = Rig::new(config);
        for timestamp in timestamps {
            assert!(rig.lead(&at(*timestamp), 0).is_ok());
        }
        rig.log.segments.len()
    };
    assert_eq!(segments(config, &[0, HOUR]), 1);
    assert_eq!(segments(config, &[0, HOUR + 1]), 2);
    assert_eq!(segments(config, &[0, HOUR + 1, 2 * HOUR + 1, 2 * HOUR + 2]), 3);
    assert_eq!(segments(config, &[2 * HOUR, 0]), 1, "an old record closes nothing");
    // Jitter closes a segment early, by at most `segment.jitter.ms`.
    let jitter = HOUR / 3;
    let config = LogConfig {
        segment_jitter_ms: jitter as u64,
        ..config
    };
    let first = HOUR + 1;
    assert_eq!(segments(config, &[0, first, first + HOUR - jitter]), 2);
    assert_eq!(segments(config, &[0, first, first + HOUR]), 3);
}

/// Each row sets `segment.index.bytes` and `index.interval.bytes`, and gives the expected number of segments for 15
/// batches.
#[test]
fn a_segment_is_closed_when_its_index_is_full() {
    let size = at(0).size();
    for (segment_index_bytes, index_interval_bytes, segments) in [
        (10_485_760, 4 * size, 1),
        (36, 4 * size, 2),
        (36, size, 8),
        // There is at most one entry per batch, however short the interval.
        (36, 0, 8),
        (60, size, 4),
    ] {
        let topic = TopicConfig {
            segment_index_bytes,
            index_interval_bytes,
            ..TopicConfig::default()
        };
        let mut rig = Rig::new(LogConfig::of_topic(&topic, 1 << 20, Quirks::NONE));
        for _ in 0..15 {
            assert!(rig.lead(&at(0), 0).is_ok());
        }
        let indexes = (segment_index_bytes, index_interval_bytes / size);
        assert_eq!(rig.log.segments.len(), segments, "{indexes:?}");
    }
}

/// Segments below the log start offset are deleted even in a compacted log, where age alone deletes nothing.
#[test]
fn whole_segments_go_below_the_start() {
    let of_policy = |cleanup_policy: CleanupPolicy| {
        let topic = TopicConfig {
            cleanup_policy,
            retention_ms: Limit::at(10_000),
            ..TopicConfig::default()
        };
        LogConfig::of_topic(&topic, 1 << 20, Quirks::NONE)
    };
    let compacted = of_policy(CleanupPolicy::Compact);
    for (name, config, timestamp, start, expected) in [
        ("a part of a segment", LAZY, 0, 1, (3, 1)),
        ("a segment and a part", LAZY, 0, 6, (2, 6)),
        ("everything", LAZY, 0, 15, (1, 15)),
        ("compacted", compacted, 0, 5, (2, 5)),
        ("compacted, and old", compacted, 10, 0, (3, 0)),
        (
            "both policies, and old",
            of_policy(CleanupPolicy::CompactAndDelete),
            10,
            0,
            (1, 15),
        ),
    ] {
        let mut rig = fifteen(config, timestamp, 1_000_000);
        rig.call(|log, ctx| log.raise_start(ctx, Offset(start), Offset(15), StartCause::Request));
        delete(&mut rig, 15);
        assert_eq!(left(&rig), expected, "{name}");
    }
}

/// A power loss may undo a truncation that is not durable. The flushed segments after the truncated one would then no
/// longer start where it ends.
#[test]
fn a_segment_whose_cut_is_not_durable_stays() {
    let mut rig = Rig::new(LogConfig {
        retention_bytes: Limit::at(0),
        ..LAZY
    });
    for _ in 0..2 {
        assert!(rig.lead(&at(0), 0).is_ok());
    }
    rig.call(|log, ctx| log.flush(ctx));
    rig.complete_all();
    rig.truncate(1);
    assert!(rig.lead(&at(1), 1).is_ok());
    let delete = |rig: &mut Rig| rig.call(|log, ctx| log.delete_old_segments(ctx, Offset(1), ReplicaRole::Follower));
    assert!(!delete(&mut rig), "its cut may be undone");
    rig.complete_all();
    assert!(delete(&mut rig));
    assert_eq!(left(&rig), (1, 1));
}

#[test]
fn a_start_behind_what_a_power_loss_left_does_not_come_back() {
    let mut rig = Rig::new(LogConfig::PLAIN);
    rig.lead(&batch(3, 1), 0).expect("it is taken");
    rig.call(|log, ctx| log.raise_start(ctx, Offset(2), Offset(3), StartCause::Request));
    rig.complete_all();
    rig.disk.lose_power(|_| false);
    rig.restart();
    assert_eq!(rig.log.log_end_offset(), Offset(0));
    rig.lead(&batch(3, 1), 1).expect("it is taken");
    rig.complete_all();
    rig.restart();
    assert_eq!(rig.log.log_start_offset(), Offset(0));
}

#[test]
fn a_log_that_begins_anew_goes_on_once_that_is_durable() {
    let mut rig = Rig::new(LogConfig::PLAIN);
    rig.call(|log, ctx| log.truncate_fully_and_start_at(ctx, Offset(12), LeaderEpoch(1)));
    assert!(!rig.log.is_ackable());
    rig.complete_all();
    assert!(rig.log.is_ackable());
}

#[test]
fn a_cut_of_the_batch_in_which_a_log_starts_takes_the_start_back() {
    let mut rig = Rig::new(LogConfig::PLAIN);
    rig.lead(&batch(3, 1), 0).expect("it is taken");
    rig.call(|log, ctx| log.raise_start(ctx, Offset(1), Offset(3), StartCause::Request));
    rig.truncate(2);
    rig.lead(&batch(3, 1), 1).expect("it is taken");
    rig.complete_all();
    rig.restart();
    assert_eq!(rig.log.log_start_offset(), Offset(0));
}

#[test]
fn nothing_is_readable_of_a_cleaned_batch_that_is_committed_in_part() {
    let mut rig = Rig::new(LogConfig {
        compacts: true,
        ..LogConfig::PLAIN
    });
    rig.lead(&batch(3, 1), 0).expect("it is taken");
    assert_eq!(rig.log.readable_bytes(Offset(0), Offset(2), 1), Ok(0));
}
