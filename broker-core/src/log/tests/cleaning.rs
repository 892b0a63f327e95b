//! Tests of compaction: cases from Kafka's `LogCleanerTest` and `LogCleanerManagerTest`, and crashes during a pass.
//!
//! Omitted: a full offset map and segments whose offsets overflow an index, since neither is bounded here, and the
//! checkpoint file. Transactions have their own tests.

use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::disk::DiskReply;
use crate::protocol::{Codecs, Compacted};
use crate::trace::{ReplicaRole, StartCause};

pub(super) const COMPACTED: LogConfig = LogConfig {
    compacts: true,
    delete_retention_ms: 1_000,
    // Every batch of these tests has a segment of its own.
    segment_bytes: 1,
    ..LAZY
};

/// A batch with one record per space-separated key. A key prefixed with `-` gets a tombstone.
pub(super) fn keyed(keys: &str) -> RecordBatch {
    keyed_at(keys, 5)
}

/// Like [`keyed`], with the given timestamp.
fn keyed_at(keys: &str, timestamp: i64) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for key in keys.split(' ') {
        let value = (!key.starts_with('-')).then_some(&b"value"[..]);
        let key = key.trim_start_matches('-');
        builder.push(Timestamp(timestamp), Some(key.as_bytes()), value, &[]);
    }
    builder.build()
}

impl Rig {
    /// Runs one step of a pass, and returns `false` once it is over. A segment replacement is completed only if
    /// `finish` is set.
    pub(super) fn clean_once(&mut self, pass: &mut Pass, finish: bool) -> bool {
        self.clean_once_while(pass, finish, |_| {})
    }

    /// Like [`Rig::clean_once`], but calls `reading` before the result of a read arrives.
    fn clean_once_while(&mut self, pass: &mut Pass, finish: bool, reading: impl FnOnce(&mut Rig)) -> bool {
        match self.call(|log, ctx| pass.next(ctx, log)) {
            Next::Nothing => return false,
            Next::Replace(_) if finish => self.complete_all(),
            Next::Replace(_) => {}
            Next::Read(read) => {
                let file = self.disk.file(read.file).expect("it is there");
                let data = DiskReply::Data(file.content.clone().into());
                let batches = self.log.read_done(&read, &Ok(data)).expect("it is intact");
                reading(self);
                let taken = pass.on_read(self.wall, &self.log, batches, Codecs::NONE);
                taken.expect("it is well formed");
            }
        }
        true
    }

    pub(super) fn clean(&mut self) {
        self.call(|log, ctx| log.flush(ctx));
        self.complete_all();
        let mut pass = Pass::new(&self.log, self.log.log_end_offset(), self.wall);
        while self.clean_once(&mut pass, true) {}
    }

    /// The offsets of the log's records, read from disk.
    fn offsets(&self) -> Vec<i64> {
        let files = self.disk.log();
        let batches = Log::recover(PARTITION, self.config, files).batches;
        let records = batches.iter().flat_map(|batch| batch.views().collect::<Vec<_>>());
        records.map(|record| record.expect("well formed").offset.0).collect()
    }
}

#[test]
fn the_latest_record_of_each_key_stays() {
    for (name, batches, after_one, after_horizon) in [
        (
            "nothing is there twice",
            &["a", "b", "c"][..],
            &[0, 1, 2][..],
            &[0, 1, 2][..],
        ),
        ("a key again and again", &["a", "a", "a", "b"], &[2, 3], &[2, 3]),
        ("within batches", &["a b", "a c", "b"], &[1, 2, 3, 4], &[1, 2, 3, 4]),
        (
            "every other key again",
            &["a", "b", "c", "d", "e", "a", "c", "e", "f"],
            &[1, 3, 5, 6, 7, 8],
            &[1, 3, 5, 6, 7, 8],
        ),
        (
            "a key like that of a transaction's marker",
            &["\0\0\0\x01", "\0\0\0\x01", "b"],
            &[1, 2],
            &[1, 2],
        ),
        (
            "the active segment counts for nothing",
            &["a", "b", "a"],
            &[0, 1, 2],
            &[0, 1, 2],
        ),
        ("a tombstone stays for its time", &["a", "-a", "b"], &[1, 2], &[2]),
        (
            "a tombstone for every other key",
            &["a", "b", "c", "d", "-a", "-c", "e"],
            &[1, 3, 4, 5, 6],
            &[1, 3, 6],
        ),
        ("a value after a tombstone", &["a", "-a", "a", "b"], &[2, 3], &[2, 3]),
        (
            "a tombstone beside others",
            &["a b", "-a c", "b d", "e"],
            &[2, 3, 4, 5, 6],
            &[3, 4, 5, 6],
        ),
    ] {
        let mut rig = Rig::new(COMPACTED);
        rig.wall = Timestamp(1_000_000);
        for keys in batches {
            rig.lead(&keyed(keys), 0).expect("it is taken");
        }
        rig.clean();
        assert_eq!(rig.offsets(), after_one, "{name}");
        // A tombstone's retention counts from its first cleaning, not from its timestamp.
        for (milliseconds, expected) in [(999, after_one), (1, after_horizon)] {
            rig.wall.0 += milliseconds;
            rig.log.cleaned_end = Offset::ZERO;
            rig.clean();
            assert_eq!(rig.offsets(), expected, "{name}, later");
        }
        rig.restart();
        assert_eq!(
            rig.log.log_end_offset().0,
            batches.iter().map(|keys| keys.split(' ').count() as i64).sum::<i64>()
        );
    }
}

#[test]
fn removed_batches_take_one_place() {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: 10 * keyed("a").size(),
        ..COMPACTED
    });
    for epoch in [0, 0, 0, 0, 1, 1, 1, 1, 1, 1] {
        rig.lead(&keyed("a"), epoch).expect("it is taken");
    }
    rig.lead(&keyed("a"), 1).expect("it is taken");
    rig.log.cleaned_end = Offset::ZERO;
    rig.clean();
    let batches = rig.restart();
    let layout: Vec<_> = batches
        .iter()
        .map(|batch| (batch.base_offset().0, batch.count()))
        .collect();
    assert_eq!(layout, [(0, 0), (4, 0), (9, 1), (10, 1)], "one for each leader epoch");
}

#[test]
fn small_segments_become_one() {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: 4 * keyed("a").size(),
        ..COMPACTED
    });
    for key in ["a", "b", "c", "d"].repeat(6) {
        rig.lead(&keyed(key), 0).expect("it is taken");
    }
    assert_eq!(rig.log.segments.len(), 6);
    rig.clean();
    let files: Vec<i64> = rig.disk.segments().iter().map(|(base, _)| base.0).collect();
    assert_eq!(
        files,
        [0, 16, 20],
        "one placeholder, the latest of each key, and what is written to"
    );
    assert_eq!(rig.offsets(), [16, 17, 18, 19, 20, 21, 22, 23]);
    rig.restart();
    assert_eq!(rig.log.segments.len(), 3);
}

#[test]
fn what_may_be_cleaned_ends_early() {
    let hour = 3_600_000;
    let lag = LogConfig {
        min_compaction_lag_ms: 3_600_000,
        ..COMPACTED
    };
    // Seven batches, one per segment. The first `old` have timestamp 5, and the rest are an hour and a millisecond
    // newer.
    for (name, config, old, high_watermark, now, expected) in [
        ("all but the active segment", COMPACTED, 7, 7, 5, 6),
        ("what is not committed stays", COMPACTED, 7, 4, 5, 4),
        ("too young", lag, 7, 7, 5, 0),
        ("old enough", lag, 7, 7, hour + 5, 6),
        ("the others are too young", lag, 4, 7, hour + 5, 4),
        ("the others are too young by a millisecond", lag, 4, 7, 2 * hour + 5, 4),
        ("all are old enough", lag, 4, 7, 2 * hour + 6, 6),
    ] {
        let mut rig = Rig::new(config);
        for number in 0..7 {
            let timestamp = if number < old { 5 } else { hour + 6 };
            rig.lead(&keyed_at("a", timestamp), 0).expect("it is taken");
        }
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
        let (high_watermark, now) = (Offset(high_watermark), Timestamp(now));
        let mut pass = Pass::new(&rig.log, high_watermark, now);
        while rig.clean_once(&mut pass, true) {}
        assert_eq!(rig.log.cleaned_end, Offset(expected), "{name}");
        assert_eq!(
            rig.log.dirty_ratio(high_watermark, now),
            None,
            "{name}: it is clean now"
        );
    }
}

#[test]
fn a_log_is_cleaned_when_enough_of_it_is_dirty() {
    let ratio = |part| Some(Ratio::of(part, 10));
    let of = |ratio, max_lag| LogConfig {
        min_dirty_ratio: Ratio::of(ratio, 10),
        max_compaction_lag_ms: max_lag,
        ..COMPACTED
    };
    for (name, config, cleaned, high_watermark, expected) in [
        ("all of it", of(5, NEVER), 0, 11, ratio(10)),
        ("more than half", of(5, NEVER), 4, 11, ratio(6)),
        ("half", of(5, NEVER), 5, 11, None),
        ("a small part is enough", of(1, NEVER), 8, 11, ratio(2)),
        ("what may not be cleaned does not count", of(1, NEVER), 2, 4, ratio(5)),
        ("nothing", of(0, NEVER), 10, 11, None),
        ("too little, but for too long", of(5, 50), 9, 11, ratio(1)),
        ("too little, and not for long", of(5, 60), 9, 11, None),
    ] {
        let mut rig = Rig::new(config);
        for _ in 0..11 {
            rig.lead(&keyed("a"), 0).expect("it is taken");
        }
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
        rig.log.cleaned_end = Offset(cleaned);
        let dirt = rig.log.dirty_ratio(Offset(high_watermark), Timestamp(60));
        assert_eq!(dirt, expected, "{name}");
    }
}

/// Kafka resets the cleaner's checkpoint if it lies outside the log.
#[test]
fn what_is_clean_lies_within_the_log() {
    let mut rig = Rig::new(COMPACTED);
    for _ in 0..7 {
        rig.lead(&keyed("a"), 0).expect("it is taken");
    }
    rig.clean();
    rig.truncate(3);
    assert_eq!(rig.log.cleaned_end, Offset(3), "its end was cut");
    for _ in 3..7 {
        rig.lead(&keyed("b"), 0).expect("it is taken");
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
    }
    rig.call(|log, ctx| log.flush(ctx));
    rig.complete_all();
    rig.call(|log, ctx| {
        log.raise_start(ctx, Offset(4), Offset(7), StartCause::Request);
        log.delete_old_segments(ctx, Offset(7), ReplicaRole::Leader);
    });
    rig.clean();
    assert_eq!(rig.log.cleaned_end, Offset(6));
    assert_eq!(rig.offsets(), [5, 6], "it begins behind what was clean");
}

#[test]
fn a_crash_leaves_every_value_epoch_and_producer() {
    for seed in 0..400 {
        let mut random = Random::new(seed, "cleaning");
        let mut rig = Rig::new(LogConfig {
            segment_bytes: 400,
            delete_retention_ms: NEVER,
            ..COMPACTED
        });
        let mut sequences = [0; 3];
        for number in 0..40 {
            let keys: Vec<String> = (0..=random.below(3))
                .map(|_| alloc::format!("{}{}", ["", "", "-"][random.below(3) as usize], random.below(6)))
                .collect();
            let batch = keyed(&keys.join(" "));
            let id = random.below(4) as usize;
            let batch = match sequences.get_mut(id) {
                None => batch,
                Some(next) => {
                    let first = core::mem::replace(next, *next + keys.len() as i32);
                    batch.with_producer(ProducerId(id as i64), ProducerEpoch(0), Sequence(first))
                }
            };
            rig.lead(&batch, number / 10).expect("it is taken");
        }
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
        let values = |rig: &Rig| {
            let mut compacted = Compacted::default();
            for batch in Log::recover(PARTITION, rig.config, rig.disk.log()).batches {
                compacted.apply(&batch).expect("well formed");
            }
            compacted.digest()
        };
        let (before, state, end) = (values(&rig), rig.log.state(), rig.log.log_end_offset());
        for _ in 0..3 {
            let mut pass = Pass::new(&rig.log, end, rig.wall);
            let steps = random.below(30);
            for _ in 0..steps {
                let is_last = random.below(5) == 0;
                if !rig.clean_once(&mut pass, !is_last) || is_last {
                    break;
                }
            }
            rig.disk.lose_power(|chance| random.chance(chance));
            rig.restart();
            assert_eq!(rig.log.log_end_offset(), end, "seed {seed}");
            assert_eq!(values(&rig), before, "seed {seed}");
            assert_eq!(rig.log.state(), state, "seed {seed}");
            rig.complete_all();
        }
    }
}

/// An empty batch is kept while its producer may retry it. Kafka keeps each producer's last batch for that, and this
/// log keeps the last five.
#[test]
fn batches_without_records_stay_for_their_producers() {
    let mut rig = Rig::new(COMPACTED);
    let lead = |rig: &mut Rig, key: &str, id: i64, sequence: i32| {
        let batch = keyed(key).with_producer(ProducerId(id), ProducerEpoch(0), Sequence(sequence));
        rig.lead(&batch, 0).expect("it is taken");
    };
    // Each batch's base offset, producer and number of remaining records.
    let batches = |rig: &mut Rig| {
        let batches = rig.restart();
        let of_each = |batch: &RecordBatch| (batch.base_offset().0, batch.producer_id().0, batch.count());
        batches.iter().map(of_each).collect::<Vec<_>>()
    };
    let none = ProducerId::NONE.0;
    for (key, id, sequence) in [("a", none, -1), ("a", 1, 0), ("a", 2, 0), ("a", 3, 0), ("b", 2, 1)] {
        lead(&mut rig, key, id, sequence);
    }
    lead(&mut rig, "c", none, -1);
    rig.clean();
    assert_eq!(
        batches(&mut rig),
        [(0, none, 0), (1, 1, 0), (2, 2, 0), (3, 3, 1), (4, 2, 1), (5, none, 1)]
    );
    let producers = rig.log.producers();
    let last = [1, 2, 3].map(|id| producers.get(ProducerId(id)).expect("it is known").last_sequence().0);
    assert_eq!(last, [0, 1, 0]);

    for sequence in 1..=5 {
        lead(&mut rig, "a", 1, sequence);
    }
    lead(&mut rig, "c", none, -1);
    rig.clean();
    assert_eq!(
        batches(&mut rig)[..4],
        [(0, none, 0), (1, none, 0), (2, 2, 0), (3, 3, 0)],
        "five newer ones are enough"
    );
}

#[test]
fn producers_are_known_when_newer_batches_are_cut() {
    let mut rig = Rig::new(COMPACTED);
    let of = |sequence| keyed("a").with_producer(ProducerId(7), ProducerEpoch(0), Sequence(sequence));
    for sequence in 0..8 {
        rig.lead(&of(sequence), 0).expect("it is taken");
    }
    rig.call(|log, ctx| log.flush(ctx));
    rig.complete_all();
    // Only the first three are committed.
    let mut pass = Pass::new(&rig.log, Offset(3), rig.wall);
    while rig.clean_once(&mut pass, true) {}
    rig.truncate(3);
    let known = rig.log.producers().get(ProducerId(7)).expect("it is known");
    assert_eq!(known.last_sequence(), Sequence(2));
    assert_eq!(known.batches().len(), 3);
}

#[test]
fn a_segment_that_is_deleted_during_a_pass_leaves_no_other_unclean() {
    for (steps, is_reading) in (0..11).flat_map(|steps| [(steps, false), (steps, true)]) {
        let mut rig = Rig::new(LogConfig {
            segment_bytes: 4 * keyed("a").size(),
            ..COMPACTED
        });
        for key in ["a", "b", "c", "d"].repeat(6) {
            rig.lead(&keyed(key), 0).expect("it is taken");
        }
        rig.call(|log, ctx| log.flush(ctx));
        rig.complete_all();
        let end = rig.log.log_end_offset();
        let mut pass = Pass::new(&rig.log, end, rig.wall);
        for _ in 0..steps {
            rig.clean_once(&mut pass, true);
        }
        let delete = |rig: &mut Rig| {
            rig.call(|log, ctx| {
                log.raise_start(ctx, Offset(4), end, StartCause::Age);
                log.delete_old_segments(ctx, end, ReplicaRole::Leader)
            });
            rig.complete_all();
        };
        match is_reading {
            true => assert!(rig.clean_once_while(&mut pass, true, delete)),
            false => delete(&mut rig),
        }
        while rig.clean_once(&mut pass, true) {}
        assert_eq!(rig.offsets(), Vec::from_iter(16..24), "after {steps} steps");
    }
}

#[test]
fn what_is_written_behind_a_cut_through_cleaned_batches_is_cleaned() {
    let mut rig = Rig::new(LogConfig {
        segment_bytes: 4 * keyed("a").size(),
        ..COMPACTED
    });
    for key in ["a"; 9] {
        rig.lead(&keyed(key), 0).expect("it is taken");
    }
    rig.clean();
    rig.clean();
    rig.truncate(6);
    let end = rig.log.log_end_offset();
    assert!(end < Offset(6), "one batch stands for several");
    assert_eq!(rig.log.cleaned_end, end);
}

#[test]
fn removed_records_are_not_served_from_memory() {
    let mut rig = Rig::new(LogConfig {
        tail_cache_bytes: 1 << 20,
        ..COMPACTED
    });
    for keys in ["a", "a", "b"] {
        rig.lead(&keyed(keys), 0).expect("it is taken");
    }
    let is_cached = |rig: &Rig, from| matches!(rig.log.read(Offset(from), Offset(3), 1), Ok(Read::Batches(_)));
    assert!(is_cached(&rig, 0));
    rig.clean();
    assert_eq!(rig.offsets(), [1, 2]);
    assert!(!is_cached(&rig, 0), "offset 0 is read from the cleaned segment");
    assert!(is_cached(&rig, 2), "the active segment stays in memory");
}

#[test]
fn a_restart_does_not_make_a_clean_log_dirty() {
    let mut rig = Rig::new(COMPACTED);
    for _ in 0..5 {
        rig.lead(&keyed("a"), 0).expect("it is taken");
    }
    rig.clean();
    rig.complete_all();
    let restarted = |rig: &mut Rig| {
        rig.restart();
        rig.complete_all();
        rig.log.cleaned_end
    };
    assert_eq!(restarted(&mut rig), Offset(4));
    assert_eq!(rig.log.dirty_ratio(Offset(5), rig.wall), None);

    // The records that replace truncated ones are not compacted.
    rig.truncate(0);
    for _ in 0..5 {
        rig.lead(&keyed("a"), 9).expect("it is taken");
    }
    rig.complete_all();
    assert_eq!(restarted(&mut rig), Offset(0));
}

#[test]
fn a_segment_stays_usable_when_a_truncation_ends_the_pass_that_emptied_its_index() {
    let mut rig = Rig::new(LogConfig {
        has_indexes: true,
        max_batches: 0,
        ..COMPACTED
    });
    for keys in ["a b", "a", "c", "d"] {
        assert!(rig.lead(&keyed(keys), 0).is_ok());
        rig.complete_all();
    }
    rig.log.forget_batches(Offset(5));
    assert!(rig.log.segments[0].forgotten.is_some());
    let mut pass = Pass::new(&rig.log, Offset(5), rig.wall);
    while rig.disk.log().indexes.contains_key(&Offset::ZERO) {
        assert!(rig.clean_once(&mut pass, true));
    }
    rig.truncate(4);
    assert!(!rig.clean_once(&mut pass, true));

    rig.truncate(1);
    assert_eq!(rig.log.log_end_offset(), Offset::ZERO);
}

#[test]
fn a_replaced_segment_keeps_its_disk_space_until_its_file_is_deleted() {
    let mut rig = Rig::new(LogConfig {
        defers_deletion: true,
        ..COMPACTED
    });
    rig.lead(&keyed("a a"), 0).unwrap();
    rig.lead(&keyed("b"), 0).unwrap();
    rig.clean();
    assert_eq!(rig.offsets(), [1, 2]);
    assert_eq!(rig.log.take_deleted_files().count(), 1);
}
