//! A test harness that drives a partition's log on a simulated or a real disk.

use std::collections::VecDeque;

use broker_core::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use broker_core::log::{FileRead, Log, LogConfig, LogFiles, Next, Pass, Read, SegmentIndex};
use broker_core::machine::{Context, Instant, Now, Outbox, Output};
use broker_core::protocol::{ErrorCode, RecordBatch};
use broker_core::random::Random;
use broker_core::trace::TruncationCause;
use broker_core::types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use bytes::Bytes;
use codecs::CODECS;
use sim_world::world::Disk;

/// The partition that the log belongs to.
pub const PARTITION: TopicPartition = TopicPartition {
    topic: TopicId(100),
    partition: PartitionIndex(3),
};

/// A disk that executes a log's operations.
pub trait Storage {
    /// Executes an operation. Returns `None` for a successful operation that has no reply.
    fn execute(&mut self, what: DiskOp) -> Result<Option<DiskReply>, DiskError>;
}

impl Storage for Disk {
    fn execute(&mut self, what: DiskOp) -> Result<Option<DiskReply>, DiskError> {
        Ok(Disk::execute(self, what))
    }
}

/// A log and its disk.
pub struct Replica<S> {
    pub log: Log,
    pub storage: S,
    config: LogConfig,
    rng: Random,
    out: Outbox,
    now: Now,
    /// The disk replies that have not been delivered to the log yet.
    replies: VecDeque<(OpId, Result<DiskReply, DiskError>)>,
    /// The log's outputs and the disk's replies so far, formatted with `Debug`.
    pub history: Vec<String>,
}

impl<S: Storage> Replica<S> {
    /// Recovers the log from the files in `storage`.
    pub fn start(storage: S, config: LogConfig) -> Replica<S> {
        let mut replica = Replica {
            log: Log::new(PARTITION, config, Offset::ZERO),
            storage,
            config,
            rng: Random::new(0, "log"),
            out: Outbox::default(),
            now: Now {
                monotonic: Instant(0),
                wall: Timestamp(1_700_000_000_000),
            },
            replies: VecDeque::new(),
            history: Vec::new(),
        };
        replica.recover();
        replica
    }

    /// Simulates a killed process that restarts on `storage`, which must hold the same files.
    pub fn restart(&mut self, storage: S) {
        self.storage = storage;
        self.replies.clear();
        self.recover();
    }

    fn recover(&mut self) {
        let files = files_on(&mut self.storage);
        let recovered = Log::recover(PARTITION, self.config, files);
        self.log = self.call(|_, ctx| recovered.repair(ctx));
    }

    /// Calls the log, and executes the disk operations that it requests. Their replies are queued until they are
    /// [delivered](Replica::deliver).
    pub fn call<R>(&mut self, call: impl FnOnce(&mut Log, &mut Context<'_>) -> R) -> R {
        let mut ctx = Context::new(self.now, &mut self.rng, &mut self.out);
        let result = call(&mut self.log, &mut ctx);
        while let Some(output) = self.out.poll() {
            match output {
                Output::Disk { op, what } => {
                    self.history.push(format!("{op:?} {what:?}"));
                    if let Some(reply) = self.storage.execute(what).transpose() {
                        self.replies.push_back((op, reply));
                    }
                }
                other => self.history.push(format!("{other:?}")),
            }
        }
        result
    }

    /// Delivers the oldest queued disk reply to the log. Returns `false` if there was none.
    pub fn deliver(&mut self) -> bool {
        let Some((op, reply)) = self.replies.pop_front() else {
            return false;
        };
        let progress = self.call(|log, ctx| log.on_disk(ctx, op, &reply));
        self.history.push(format!("{op:?} {reply:?} {progress:?}"));
        true
    }

    /// Truncates the log to offset `to`, as a follower does for a leader with this epoch.
    ///
    /// # Panics
    /// When an index is damaged.
    pub fn truncate(&mut self, to: Offset, epoch: LeaderEpoch) {
        let cut =
            |log: &mut Log, ctx: &mut Context<'_>| log.truncate_to(ctx, to, epoch, TruncationCause::DivergingEpoch);
        if let Some(read) = self.call(cut) {
            self.read_on_disk(&read).expect("nothing is damaged");
            self.call(cut);
        }
    }

    /// Makes everything durable.
    pub fn flush(&mut self) {
        self.call(|log, ctx| log.flush(ctx));
        while self.deliver() {}
    }

    /// Advances the monotonic clock and the wall clock.
    pub fn wait(&mut self, milliseconds: u64) {
        self.now.monotonic.0 += milliseconds * 1_000_000;
        self.now.wall.0 += milliseconds.cast_signed();
    }

    pub fn wall(&self) -> Timestamp {
        self.now.wall
    }

    /// Reads batches starting at offset `from`, as a consumer's fetch would.
    pub fn fetch(&mut self, from: Offset, max_bytes: u64) -> Result<Vec<RecordBatch>, ErrorCode> {
        match self.log.read(from, self.log.log_end_offset(), max_bytes) {
            Ok(Read::Batches(batches)) => Ok(batches),
            Ok(Read::OnDisk(read)) => self.read_on_disk(&read),
            Err(_) => Err(ErrorCode::OffsetOutOfRange),
        }
    }

    /// Runs one pass of the log cleaner over everything that is durable.
    ///
    /// # Panics
    /// When a batch is damaged.
    pub fn clean(&mut self) {
        let (end, now) = (self.log.log_end_offset(), self.wall());
        let mut pass = Pass::new(&self.log, end, now);
        loop {
            match self.call(|log, ctx| pass.next(ctx, log)) {
                Next::Read(read) => {
                    let batches = self.read_on_disk(&read).expect("nothing is damaged");
                    pass.on_read(now, &self.log, batches, CODECS)
                        .expect("nothing is damaged");
                }
                Next::Replace(_) => while self.deliver() {},
                Next::Nothing => return,
            }
        }
    }

    fn read_on_disk(&mut self, read: &FileRead) -> Result<Vec<RecordBatch>, ErrorCode> {
        let data = self::read(&mut self.storage, read.op()).map(DiskReply::Data);
        if !read.is_of_index() {
            return self.log.read_done(read, &data);
        }
        match self.log.open_index(read, &data)? {
            Some(next) => self.read_on_disk(&next),
            None => Ok(Vec::new()),
        }
    }
}

/// Reads the files of the only log in `storage`.
///
/// # Panics
/// When the disk fails.
pub fn files_on(storage: &mut impl Storage) -> LogFiles {
    let mut found = LogFiles::default();
    let Ok(Some(DiskReply::Files(files))) = storage.execute(DiskOp::List) else {
        panic!("a disk that works lists its files");
    };
    let mut read_from = |file, at| {
        read(
            storage,
            DiskOp::Read {
                file,
                at,
                len: u64::MAX,
            },
        )
        .expect("it is there")
    };
    for (file, length) in files {
        match file {
            FileName::Segment { partition, base_offset } => {
                let index = read_from(FileName::SegmentIndex { partition, base_offset }, 0);
                let index = SegmentIndex::decode(&index, length);
                let rest = index.and_then(|index| Some((index.rest(&read_from(file, index.read_from()))?, index)));
                match rest {
                    Some((rest, index)) => {
                        found.segments.push((base_offset, rest));
                        found.indexes.insert(base_offset, index);
                    }
                    None => found.segments.push((base_offset, read_from(file, 0))),
                }
            }
            FileName::LogBeginning { .. } => found.beginning = read_from(file, 0),
            FileName::SegmentIndex { .. } => {}
            other => panic!("a log has no {other:?}"),
        }
    }
    found
}

fn read(storage: &mut impl Storage, read: DiskOp) -> Result<Bytes, DiskError> {
    match storage.execute(read)? {
        Some(DiskReply::Data(bytes)) => Ok(bytes),
        other => panic!("a read gives data, not {other:?}"),
    }
}
