//! Tests of the whole log on a fake disk: individual cases, comparison with a model, and recovery from damage.

mod cases;
mod cleaning;
mod disk;
mod flushing;
mod model;
mod recovery;
mod retention;
mod transaction_model;
mod transactions;

use alloc::vec::Vec;

use disk::TestDisk;

use super::*;
use crate::machine::{Context, Instant, Now, Outbox, Output};
use crate::protocol::BatchBuilder;
use crate::random::Random;
use crate::trace::{self, Event};
use crate::types::{ProducerEpoch, ProducerId, Sequence, Timestamp, TopicId};

const PARTITION: TopicPartition = TopicPartition::new(TopicId(100), 0);

/// Lazy flush, everything in memory, one segment.
const LAZY: LogConfig = LogConfig::PLAIN;

/// A log that flushes after every append.
const EAGER: LogConfig = LogConfig {
    flush_messages: 1,
    ..LAZY
};

/// A log that also gives each batch its own segment.
const EAGER_ROLLING: LogConfig = LogConfig {
    segment_bytes: 1,
    ..EAGER
};

/// A log, its disk, and the events that it emitted.
struct Rig {
    log: Log,
    config: LogConfig,
    disk: TestDisk,
    events: Vec<Event>,
    rng: Random,
    out: Outbox,
    now: Instant,
    wall: Timestamp,
}

impl Rig {
    fn new(config: LogConfig) -> Rig {
        Rig {
            log: Log::new(PARTITION, config, Offset::ZERO),
            config,
            disk: TestDisk::default(),
            events: Vec::new(),
            rng: Random::new(0, "log"),
            out: Outbox::default(),
            now: Instant(0),
            wall: Timestamp(0),
        }
    }

    /// Calls the log, and performs the disk operations that it issues.
    fn call<R>(&mut self, call: impl FnOnce(&mut Log, &mut Context<'_>) -> R) -> R {
        let now = Now {
            monotonic: self.now,
            wall: self.wall,
        };
        let mut ctx = Context::new(now, &mut self.rng, &mut self.out);
        let result = call(&mut self.log, &mut ctx);
        while let Some(output) = self.out.poll() {
            match output {
                Output::Disk { op, what } => self.disk.execute(op, what),
                Output::Trace(event) => self.events.push(event),
                other => panic!("a log does not ask for {other:?}"),
            }
        }
        result
    }

    /// Completes the oldest sync of the file that the `which`-th pending sync refers to.
    fn complete_sync(&mut self, which: usize) -> DiskProgress {
        let op = self.disk.finish_sync(which);
        self.call(|log, ctx| log.on_disk(ctx, op, &Ok(crate::disk::DiskReply::Done)))
    }

    fn complete_all(&mut self) {
        while self.disk.open_syncs() > 0 {
            self.complete_sync(0);
        }
    }

    /// Recovers the log from the disk, and returns the batches that it found.
    fn restart(&mut self) -> Vec<RecordBatch> {
        self.disk.forget_syncs();
        let files = self.disk.log();
        self.disk.remove_indexes_except(&files);
        let deleted = Log::recover(PARTITION, self.config, files.clone()).log.deleted.files;
        let recovered = Log::recover(PARTITION, self.config, files);
        self.log = self.call(|_, ctx| recovered.repair(ctx));
        let kept = self
            .disk
            .segments()
            .into_iter()
            .filter(|(base, _)| !deleted.contains(base));
        kept.flat_map(|(_, bytes)| batches_of(bytes)).collect()
    }

    fn lead(&mut self, batch: &RecordBatch, epoch: i32) -> Result<AppendOutcome, crate::protocol::ErrorCode> {
        self.call(|log, ctx| log.append_as_leader(ctx, batch, LeaderEpoch(epoch)))
    }

    fn lead_repeatedly(&mut self, times: usize, batch: &RecordBatch, epoch: i32) {
        for _ in 0..times {
            assert!(self.lead(batch, epoch).is_ok());
        }
    }

    fn truncate(&mut self, to: i64) {
        let cause = crate::trace::TruncationCause::DivergingEpoch;
        let cut = |log: &mut Log, ctx: &mut Context<'_>| log.truncate_to(ctx, Offset(to), LeaderEpoch(9), cause);
        if let Some(read) = self.call(cut) {
            let index = self.read(&read);
            assert_eq!(self.log.open_index(&read, &index), Ok(None));
            assert_eq!(self.call(cut), None);
        }
    }

    /// Performs a read on the test disk.
    fn read(&self, read: &FileRead) -> Result<crate::disk::DiskReply, crate::disk::DiskError> {
        let DiskOp::Read { file, at, len } = read.op() else {
            unreachable!("it is a read");
        };
        let content = &self.disk.file(file).expect("it is there").content;
        let rest = &content[at as usize..];
        let bytes = rest[..rest.len().min(usize::try_from(len).unwrap_or(usize::MAX))].to_vec();
        Ok(crate::disk::DiskReply::Data(bytes.into()))
    }

    /// How many batches of the log are in memory.
    fn in_memory(&self) -> usize {
        let end = self.log.log_end_offset();
        let reads = (0..end.0).map(|from| self.log.read(Offset(from), end, u64::MAX));
        let in_memory = |read| match read {
            Ok(Read::Batches(batches)) => Some(batches.len()),
            _ => None,
        };
        reads.filter_map(in_memory).max().unwrap_or(0)
    }
}

/// The batches of a file.
fn batches_of(mut bytes: bytes::Bytes) -> Vec<RecordBatch> {
    let next = || {
        let batch = RecordBatch::parse(&bytes).ok()?;
        let _read = bytes.split_to(batch.bytes().len());
        Some(batch)
    };
    core::iter::from_fn(next).collect()
}

/// A batch of `records` records with values of `value` bytes, and timestamps counting up from 1000.
fn batch(records: usize, value: usize) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for index in 0..records {
        builder.push(Timestamp(1000 + index as i64), None, Some(&alloc::vec![7; value]), &[]);
    }
    builder.build()
}

/// A batch of `records` records from an idempotent producer.
fn produced(id: i64, epoch: i16, base_sequence: i32, records: usize) -> RecordBatch {
    batch(records, 3).with_producer(ProducerId(id), ProducerEpoch(epoch), Sequence(base_sequence))
}
