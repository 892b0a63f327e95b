//! Fuzzes batch parsing and log recovery with random and corrupted bytes. They must never panic, must always terminate,
//! and must accept nothing with a wrong checksum.
//!
//! Half of the corrupted inputs get their checksums recomputed, so that the code behind the checksum test sees garbage
//! too.

use std::sync::LazyLock;

use broker_core::config::{Limit, Quirks};
use broker_core::disk::{DiskOp, DiskReply, FileName};
use broker_core::log::{Log, LogConfig, LogFiles, Recovered, SegmentIndex};
use broker_core::machine::{Context, Instant, Now, Outbox};
use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::random::Random;
use broker_core::trace::{ReplicaRole, TruncationCause};
use broker_core::types::{Compression, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use bytes::Bytes;
use codecs::CODECS;
use sim_world::world::Disk;

use crate::replica::{PARTITION, Replica, files_on};

/// The size of a batch's base offset and length fields. The length counts the bytes after them.
const LOG_OVERHEAD: usize = 12;
/// The position of the first byte that a batch's CRC covers. The CRC field comes just before it.
const CONTENT_AT: usize = 21;
/// The position and length of each field of a batch header.
const FIELDS: [(usize, usize); 12] = [
    (0, 8),
    (8, 4),
    (12, 4),
    (16, 1),
    (21, 2),
    (23, 4),
    (27, 8),
    (35, 8),
    (43, 8),
    (51, 2),
    (53, 4),
    (57, 4),
];

static LOGS: LazyLock<Vec<LogFiles>> = LazyLock::new(logs);

/// Corrupts a log, using `number` as the seed, then reads and recovers it with `quirks` enabled.
///
/// # Panics
/// If reading or recovery misbehaves. The same `number` reproduces the input.
pub fn check(number: u64, quirks: Quirks) {
    let mut random = Random::new(number, "damage");
    let original = &LOGS[random.below(LOGS.len() as u64) as usize];
    let mut files = original.clone();
    for _ in 0..random.within(1..=3) {
        let file = random.below(files.segments.len() as u64) as usize;
        damage_file(&mut files.segments[file].1, &mut random);
    }
    if random.chance(0.1) {
        damage_file(&mut files.beginning, &mut random);
    }
    if random.chance(0.5) {
        for (_, bytes) in &mut files.segments {
            *bytes = with_valid_crcs(bytes);
        }
        files.beginning = with_valid_file_crc(&files.beginning);
    }
    for (_, bytes) in &files.segments {
        read_batches(bytes);
    }
    let config = LogConfig {
        quirks,
        ..LogConfig::PLAIN
    };
    recover(config, original, &files, &mut random);
    if random.chance(0.2) {
        check_index(&mut random);
    }
}

/// A valid segment and its index file.
static INDEXED: LazyLock<(Bytes, Bytes)> = LazyLock::new(|| {
    let config = LogConfig {
        has_indexes: true,
        ..LogConfig::PLAIN
    };
    let mut replica = Replica::start(Disk::default(), config);
    for number in 0..6 {
        let mut builder = BatchBuilder::new();
        builder.push(replica.wall(), None, Some(&[number; 20]), &[]);
        let producer = ProducerId(i64::from(number % 2));
        let batch = builder
            .build()
            .with_producer(producer, ProducerEpoch(i16::from(number)), Sequence(0));
        let appended = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, LeaderEpoch(0)));
        appended.expect("the log takes it");
    }
    replica.call(|log, ctx| log.close(ctx));
    let (partition, base_offset) = (PARTITION, Offset(0));
    let mut read = |file| match replica.storage.execute(DiskOp::Read {
        file,
        at: 0,
        len: u64::MAX,
    }) {
        Some(DiskReply::Data(bytes)) => bytes,
        other => panic!("a read gives data, not {other:?}"),
    };
    let segment = read(FileName::Segment { partition, base_offset });
    (segment, read(FileName::SegmentIndex { partition, base_offset }))
});

/// Corrupts a segment index, which must then either be rejected or yield a usable log.
fn check_index(random: &mut Random) {
    let (segment, mut index) = INDEXED.clone();
    damage_file(&mut index, random);
    let index = with_valid_file_crc(&index);
    let Some(index) = SegmentIndex::decode(&index, segment.len() as u64) else {
        return;
    };
    if let Some(rest) = index.rest(&segment.slice(index.read_from() as usize..)) {
        let mut files = LogFiles::from(vec![(Offset(0), rest)]);
        files.indexes.insert(Offset(0), index);
        exercise(Log::recover(PARTITION, LogConfig::PLAIN, files), random);
    }
}

/// Builds sample logs of a few short segments, covering every codec and kind of batch.
fn logs() -> Vec<LogFiles> {
    let codecs = (0..5).map(|codec| Compression::of_number(codec).expect("there are five"));
    let kinds = codecs.flat_map(|codec| [(codec, false), (codec, true)]);
    let log = |(codec, is_old): (Compression, bool)| {
        let config = LogConfig {
            segment_bytes: 400,
            retention_bytes: Limit::at(700),
            compacts: is_old,
            ..LogConfig::PLAIN
        };
        let mut replica = Replica::start(Disk::default(), config);
        for number in 0..if is_old { 12 } else { 5 } {
            let mut builder = BatchBuilder::new();
            for record in 0..3 {
                let key = [b'k', number % 4 + record];
                builder.push(replica.wall(), Some(&key), Some(&[number; 30]), &[]);
            }
            let sequence = Sequence(i32::from(number) * 3);
            let batch = builder.build().compressed(codec, CODECS);
            let batch = match number % 3 {
                0 => batch,
                _ => batch.with_producer(ProducerId(i64::from(number % 3)), ProducerEpoch(0), sequence),
            };
            let epoch = LeaderEpoch(i32::from(number / 4));
            // The log rejects gaps in a producer's sequence numbers, which is fine here.
            let _ = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, epoch));
            replica.wait(10);
        }
        replica.flush();
        if is_old {
            replica.clean();
            let end = replica.log.log_end_offset();
            replica.call(|log, ctx| log.delete_old_segments(ctx, end, ReplicaRole::Leader));
            replica.flush();
        }
        files_on(&mut replica.storage)
    };
    kinds.map(log).collect()
}

// ---- corrupting

fn damage_file(file: &mut Bytes, random: &mut Random) {
    let mut bytes = file.to_vec();
    let length = bytes.len() as u64;
    if length == 0 {
        bytes = (0..random.below(100)).map(|_| random.next_u64() as u8).collect();
    } else {
        let at = random.below(length) as usize;
        let end = bytes.len().min(at + random.within(1..=80) as usize);
        match random.below(9) {
            0 => bytes[at] ^= 1 << random.below(8),
            1..=3 => set_field(&mut bytes, random),
            4 => bytes.truncate(at),
            5 => bytes[at..end].fill(0),
            6 => bytes[at..end].fill_with(|| random.next_u64() as u8),
            7 => {
                let other = random.below(length) as usize;
                let part = bytes[at..end].to_vec();
                let _replaced = bytes.splice(other..other, part);
            }
            _ => {
                let _removed = bytes.drain(at..end);
            }
        }
    }
    *file = bytes.into();
}

/// Sets a field of a batch header to a boundary value.
fn set_field(bytes: &mut [u8], random: &mut Random) {
    let starts = starts(bytes);
    let start = starts[random.below(starts.len() as u64) as usize];
    let (at, length) = FIELDS[random.below(FIELDS.len() as u64) as usize];
    let edges = [
        0,
        1,
        2,
        -1,
        -2,
        i64::MAX,
        i64::MIN,
        1 << 31,
        (1 << 31) - 1,
        1 << 15,
        100,
    ];
    let value = match random.below(edges.len() as u64 + 1) as usize {
        index if index < edges.len() => edges[index],
        _ => random.next_u64().cast_signed(),
    };
    if let Some(field) = bytes.get_mut(start + at..start + at + length) {
        // Shifting turns `i64::MAX` and `i64::MIN` into the extremes of a narrower field.
        let value = if random.chance(0.5) {
            value >> (64 - 8 * length)
        } else {
            value
        };
        field.copy_from_slice(&value.to_be_bytes()[8 - length..]);
    }
}

/// The position of each batch, found by following the length fields.
fn starts(bytes: &[u8]) -> Vec<usize> {
    let mut starts = vec![0];
    let mut start = 0;
    while let Some(length) = bytes.get(start + 8..start + LOG_OVERHEAD) {
        let length = i32::from_be_bytes(length.try_into().expect("four bytes"));
        let Ok(length) = usize::try_from(length) else { break };
        start += LOG_OVERHEAD + length;
        if start >= bytes.len() {
            break;
        }
        starts.push(start);
    }
    starts
}

/// Recomputes the checksum of every complete batch.
fn with_valid_crcs(bytes: &Bytes) -> Bytes {
    let mut with_valid_crcs = bytes.to_vec();
    let starts = starts(bytes);
    let ends = starts[1..].iter().copied().chain([bytes.len()]);
    for (start, end) in starts.iter().zip(ends) {
        if end - start > CONTENT_AT {
            let crc = crc32c::crc32c(&with_valid_crcs[start + CONTENT_AT..end]);
            with_valid_crcs[start + CONTENT_AT - 4..start + CONTENT_AT].copy_from_slice(&crc.to_be_bytes());
        }
    }
    with_valid_crcs.into()
}

/// Recomputes the checksum of one of a log's small files, which is in its first four bytes.
fn with_valid_file_crc(bytes: &Bytes) -> Bytes {
    match bytes.split_at_checked(4) {
        Some((_, content)) => [&crc32c::crc32c(content).to_be_bytes()[..], content].concat().into(),
        None => bytes.clone(),
    }
}

// ---- reading and recovering

/// Parses batches and their records until the first invalid batch.
fn read_batches(bytes: &Bytes) {
    let mut rest = bytes.clone();
    while let Ok(batch) = RecordBatch::parse(&rest) {
        let taken = rest.split_to(batch.bytes().len());
        assert_eq!(batch.bytes(), &taken);
        assert_eq!(crc32c::crc32c(&taken[CONTENT_AT..]), batch.crc(), "{batch:?}");
        read_records(&batch);
        if let Ok(plain) = batch.decompressed(CODECS) {
            read_records(&plain);
        }
    }
}

fn read_records(batch: &RecordBatch) {
    let (mut next, mut count) = (batch.base_offset(), 0);
    for record in batch.views() {
        let Ok(record) = record else { break };
        assert!(
            record.offset >= next && record.offset <= batch.last_offset(),
            "{batch:?}"
        );
        next = record.offset.next();
        count += 1;
    }
    assert!(count <= batch.count(), "{batch:?} has {count} records");
    if let Ok(decoded) = batch.decoded(batch.base_offset()) {
        assert_eq!(decoded.len() as i32, batch.count());
    }
}

/// Recovers a log from corrupted files, checks the result, and then uses the log.
fn recover(config: LogConfig, original: &LogFiles, files: &LogFiles, random: &mut Random) {
    let recovered = Log::recover(PARTITION, config, files.clone());
    for batch in &recovered.batches {
        assert_eq!(crc32c::crc32c(&batch.bytes()[CONTENT_AT..]), batch.crc(), "{batch:?}");
    }
    if original.beginning == files.beginning {
        let kept = intact(original, files);
        let found: Vec<&Bytes> = recovered.batches.iter().map(RecordBatch::bytes).collect();
        assert!(found.len() >= kept.len() && found.iter().zip(&kept).all(|(found, kept)| *found == kept));
    }
    let repaired = repaired(files, &recovered);
    let again = Log::recover(PARTITION, config, repaired);
    assert_eq!(again.cut_bytes, 0, "the repairs leave something to cut");
    assert_eq!(again.batches, recovered.batches);
    assert_eq!(again.log.log_end_offset(), recovered.log.log_end_offset());
    exercise(recovered, random);
}

/// The batches before the first damage.
fn intact(original: &LogFiles, damaged: &LogFiles) -> Vec<Bytes> {
    let mut intact = Vec::new();
    for ((_, original), (_, damaged)) in original.segments.iter().zip(&damaged.segments) {
        let mut rest = original.clone();
        while let Ok(batch) = RecordBatch::parse(&rest) {
            let at = original.len() - rest.len();
            let bytes = rest.split_to(batch.bytes().len());
            if damaged.get(at..at + bytes.len()) != Some(&bytes) {
                return intact;
            }
            intact.push(bytes);
        }
        if original != damaged {
            return intact;
        }
    }
    intact
}

/// The files after the repairs that recovery requested.
fn repaired(files: &LogFiles, recovered: &Recovered) -> LogFiles {
    let mut disk = Disk::default();
    let partition = PARTITION;
    let segments = files.segments.iter().map(|(base_offset, bytes)| {
        let base_offset = *base_offset;
        (FileName::Segment { partition, base_offset }, bytes)
    });
    for (file, bytes) in segments.chain([(FileName::LogBeginning { partition }, &files.beginning)]) {
        let bytes = bytes.clone();
        disk.execute(DiskOp::Write { file, at: 0, bytes });
    }
    for repair in &recovered.repairs {
        disk.execute(repair.clone());
    }
    files_on(&mut disk)
}

/// Uses a recovered log as a broker would: reads it, deletes segments and appends to it.
fn exercise(recovered: Recovered, random: &mut Random) {
    let mut out = Outbox::default();
    let now = Now {
        monotonic: Instant(0),
        wall: Timestamp(1_700_000_000_000),
    };
    let mut rng = Random::new(0, "log");
    let ctx = &mut Context::new(now, &mut rng, &mut out);
    let mut log = recovered.repair(ctx);
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    assert!(start <= end && log.flushed_end() <= end);
    log.read(start, end, 500).expect("it is in range");
    log.read_files(start, end, 500).expect("it is in range");
    let somewhere = Offset(start.0 + random.below((end.0 - start.0 + 1).cast_unsigned()).cast_signed());
    log.delete_old_segments(ctx, somewhere, ReplicaRole::Leader);
    let cause = TruncationCause::DivergingEpoch;
    log.truncate_to(ctx, somewhere, LeaderEpoch(0), cause);
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(0), None, Some(b"value"), &[]);
    let batch = builder
        .build()
        .with_producer(ProducerId(1), ProducerEpoch(0), Sequence(0));
    let epoch = log.latest_epoch().unwrap_or(LeaderEpoch(0));
    // Skip the append near `i64::MAX`, where the new batch's offsets would overflow. No real log gets that far.
    if log.log_end_offset() < Offset(i64::MAX - 1) {
        let _ = log.append_as_leader(ctx, &batch, epoch);
    }
}
