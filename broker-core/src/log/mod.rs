//! One replica's log: segments on disk, a bounded tail cache in memory, the leader epoch cache and the producer state.
//!
//! `append`, `truncate`, `read`, `flush`, `retention` and `cleaning` hold the operations of [`Log`]. `recovery`
//! rebuilds a log from disk, and `index` makes that fast. [`EpochCache`], [`ProducerStates`] and `transactions` are
//! derived from the batches in the log. The log never reads the disk itself: a read below the tail cache returns a
//! [`FileRead`], which the caller performs.

mod append;
mod beginning;
mod checksummed;
mod cleaning;
pub mod epoch_cache;
mod epoch_checkpoint;
mod flush;
mod index;
mod memory;
mod packed;
pub mod producer_state;
mod read;
mod recovery;
mod retention;
mod segment;
mod slice;
mod tail;
#[cfg(test)]
mod tests;
mod transactions;
mod truncate;
mod verification;

use alloc::vec::Vec;
use core::ops::Range;

use crate::config::{Limit, NEVER, Quirks, Ratio, TopicConfig};
use crate::disk::{DiskError, DiskOp, FileName, OpId};
use crate::machine::{Context, Instant};
use crate::protocol::RecordBatch;
use crate::trace;
use crate::types::{EpochEndOffset, LeaderEpoch, Offset, Timestamp, TimestampType, TopicPartition};

pub use append::{AppendOrigin, Writer};
use beginning::Beginning;
use cleaning::Replacement;
pub use cleaning::{Next, Pass};
pub use epoch_cache::EpochCache;
use flush::SyncInFlight;
pub use index::SegmentIndex;
use memory::OpenIndex;
pub(crate) use packed::{PackedSegment, PackedSegments};
pub use producer_state::ProducerStates;
pub use recovery::{LogFiles, Recovered};
use retention::Deleted;
use segment::Segment;
use tail::Tail;
pub use transactions::AbortedTxn;
use transactions::Transactions;
pub use verification::VerificationGuard;
use verification::Verifications;

/// [`LogConfig::max_batches`] of a topic's log.
const MAX_BATCHES: usize = 4096;

/// The settings of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogConfig {
    /// Kafka's `segment.bytes`.
    pub segment_bytes: u64,
    /// The number of entries at which a segment's index is full, derived from Kafka's `segment.index.bytes`.
    pub max_index_entries: u64,
    /// Kafka's `index.interval.bytes`.
    pub index_interval_bytes: u64,
    /// Kafka's `segment.ms`.
    pub segment_ms: u64,
    /// Kafka's `segment.jitter.ms`.
    pub segment_jitter_ms: u64,
    /// Kafka's `retention.ms`.
    pub retention_ms: Limit,
    /// Kafka's `retention.bytes`.
    pub retention_bytes: Limit,
    /// Whether Kafka's `cleanup.policy` includes `compact`.
    pub compacts: bool,
    /// Kafka's `min.cleanable.dirty.ratio`.
    pub min_dirty_ratio: Ratio,
    /// Kafka's `delete.retention.ms`.
    pub delete_retention_ms: u64,
    /// Kafka's `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: u64,
    /// Kafka's `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: u64,
    /// Kafka's `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// Kafka's `flush.messages`: the number of records after which the log is synced. 1 syncs after every append.
    pub flush_messages: u64,
    /// Kafka's `flush.ms`.
    pub flush_ms: u64,
    /// The size of the in-memory cache of the newest batches. It holds at least one batch, and fewer bytes if the
    /// batches are very small.
    pub tail_cache_bytes: u64,
    /// Whether segments have index files. Without them a restart reads every segment, which suits an owner that needs
    /// all batches anyway.
    pub has_indexes: bool,
    /// Whether deleted segments stay on disk until the log's owner removes them: see [`Log::take_deleted_files`].
    pub defers_deletion: bool,
    /// The maximum number of batch positions kept in memory. Older ones are reloaded from the index files. Positions in
    /// the active segment, or at or above the last stable offset, are always kept.
    pub max_batches: usize,
    /// Planted defects.
    pub quirks: Quirks,
}

impl LogConfig {
    /// A single segment with unlimited retention, no explicit flushes, and a tail cache of 1 MiB.
    pub const PLAIN: LogConfig = LogConfig {
        segment_bytes: 1 << 30,
        max_index_entries: u64::MAX,
        index_interval_bytes: 4096,
        segment_ms: NEVER,
        segment_jitter_ms: 0,
        retention_ms: Limit::NONE,
        retention_bytes: Limit::NONE,
        compacts: false,
        min_dirty_ratio: Ratio::HALF,
        delete_retention_ms: NEVER,
        min_compaction_lag_ms: 0,
        max_compaction_lag_ms: NEVER,
        timestamp_type: TimestampType::CreateTime,
        flush_messages: NEVER,
        flush_ms: NEVER,
        tail_cache_bytes: 1 << 20,
        has_indexes: false,
        defers_deletion: false,
        max_batches: usize::MAX,
        quirks: Quirks::NONE,
    };

    /// The config for a partition of `topic`.
    pub fn of_topic(topic: &TopicConfig, tail_cache_bytes: u64, quirks: Quirks) -> LogConfig {
        let policy = topic.cleanup_policy;
        let kept_by = |limit: Limit| if policy.deletes() { limit } else { Limit::NONE };
        LogConfig {
            segment_bytes: topic.segment_bytes,
            // The time index has the same size limit and 12 bytes per entry, and Kafka keeps one entry free.
            max_index_entries: (topic.segment_index_bytes / 12).saturating_sub(1),
            index_interval_bytes: topic.index_interval_bytes,
            // The active segment is never compacted, so it must roll within `max.compaction.lag.ms`.
            segment_ms: match policy.compacts() {
                true => topic.segment_ms.min(topic.max_compaction_lag_ms),
                false => topic.segment_ms,
            },
            segment_jitter_ms: topic.segment_jitter_ms,
            retention_ms: kept_by(topic.retention_ms),
            retention_bytes: kept_by(topic.retention_bytes),
            compacts: policy.compacts(),
            min_dirty_ratio: topic.min_cleanable_dirty_ratio,
            delete_retention_ms: topic.delete_retention_ms,
            min_compaction_lag_ms: topic.min_compaction_lag_ms,
            max_compaction_lag_ms: topic.max_compaction_lag_ms,
            timestamp_type: topic.message_timestamp_type,
            flush_messages: topic.flush_messages,
            flush_ms: topic.flush_ms,
            tail_cache_bytes,
            has_indexes: true,
            defers_deletion: true,
            // A broker with a small tail cache also keeps fewer batch positions.
            max_batches: (tail_cache_bytes / 64).clamp(4, MAX_BATCHES as u64) as usize,
            quirks,
        }
    }
}

/// One replica's log. As leader it assigns offsets to appended batches. As follower it truncates what the leader does
/// not have.
///
/// Create it with [`Log::new`] or [`Log::recover`], drive it with `append_*`, `truncate_*`, `flush` and `read`, and
/// pass the result of every disk operation on its files to [`Log::on_disk`]. Each append issues one write, at the end
/// of the active segment or the start of a new one, and emits `Appended`. Nothing waits for a write: only a successful
/// sync, which advances `flushed_end`, proves durability.
///
/// Invariant: `log_start_offset <= flushed_end <= log_end_offset`, and `ackable_end` is one of the last two.
#[derive(Clone, Debug)]
pub struct Log {
    partition: TopicPartition,
    config: LogConfig,
    /// Never empty. Each segment begins where the previous one ends, and the last is the active segment.
    segments: Vec<Segment>,
    /// The log start offset, which lies in the first segment.
    start: Offset,
    /// The files of deleted segments that have not been removed yet, by base offset.
    deleted: Deleted,
    /// The numbers of the [`FileName::Deleted`] files that the log's owner has not taken yet.
    deleted_files: Range<u64>,
    /// A cache of the newest batches. Unless empty, it ends at the log end offset.
    tail: Tail,
    /// Everything below this offset is durable. Later segments may be durable too, but only after a gap.
    flushed_end: Offset,
    /// Everything below this offset is durable, or a sync has been requested for it.
    requested_end: Offset,
    /// When the log was last flushed or, before that, when `flush.ms` was first checked.
    last_flush: Option<Instant>,
    /// The syncs in flight, at most one per segment.
    syncs: Vec<SyncInFlight>,
    epochs: EpochCache,
    /// Recovery took epochs from the checkpoint that contradict the log's batches.
    has_stale_epochs: bool,
    epoch_before_start: Option<LeaderEpoch>,
    /// The offset of the last truncation, until a sync of the truncated file succeeds.
    unsynced_truncation: Option<Offset>,
    /// After the log was emptied to restart at another offset, the disk operation that makes this durable. Until that
    /// completes, a power loss would bring the old log back.
    pending_reset: Option<OpId>,
    producers: ProducerStates,
    transactions: Transactions,
    verifications: Verifications,
    /// The leader epoch and producer state as of the end of the deleted segments.
    beginning: Beginning,
    /// The cleaner's last pass covered everything below this offset.
    cleaned_end: Offset,
    is_uncleanable: bool,
    /// The cleaner's replacement for some segments, until it is on disk.
    replacement: Option<Replacement>,
    /// The index writes in flight.
    indexing: Vec<OpId>,
    /// Set by [`Log::close`]. Nothing is appended afterwards.
    is_closing: bool,
    /// A cache of indexes that were reloaded from disk.
    open_indexes: Vec<OpenIndex>,
    /// The number of truncations so far, by which a pending read detects that it may be stale.
    truncations: u64,
    offline: bool,
}

/// The result of an append as leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AppendOutcome {
    /// The batch was appended at these offsets.
    Appended { base_offset: Offset, last_offset: Offset },
    /// The batch duplicates one of the producer's last five, which is in the log at these offsets.
    Duplicate { base_offset: Offset, last_offset: Offset },
}

/// The result of a read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Read {
    /// The batches were in memory.
    Batches(Vec<RecordBatch>),
    /// The batches are below the tail cache. Perform this read, and pass the result to [`Log::read_done`].
    OnDisk(FileRead),
}

impl Read {
    /// The number of bytes found, or to be read from disk.
    #[inline]
    pub fn bytes(&self) -> u64 {
        match self {
            Read::Batches(batches) => batches.iter().map(RecordBatch::size).sum(),
            Read::OnDisk(read) => read.len,
        }
    }
}

/// A read from disk, with the range of batches to take from the result.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileRead {
    /// The segment or index file.
    pub file: FileName,
    /// The byte position of the first requested batch, or of an earlier one.
    pub at: u64,
    /// How many bytes of the segment to read.
    pub len: u64,
    from: Offset,
    limit: Offset,
    /// An exclusive upper bound on the offsets in the result.
    end: Offset,
    max_bytes: u64,
    /// How many of the `len` bytes are the start of a batch that does not fit.
    partial_len: u64,
    /// The log's count of truncations when the read was created.
    truncations: u64,
}

impl FileRead {
    /// The offsets that the result may have.
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.from..self.end
    }

    /// The disk operation that performs this read.
    pub fn op(&self) -> DiskOp {
        DiskOp::Read {
            file: self.file,
            at: self.at,
            // An index is read whole.
            len: if self.is_of_index() { u64::MAX } else { self.len },
        }
    }
}

/// The offset is not in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("offset is outside the log")]
pub struct OffsetOutOfRange;

/// The effect of a completed disk operation on the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskProgress {
    /// Nothing that the log's owner needs to know.
    Nothing,
    /// The flushed end advanced, or a reset of the log became durable.
    Flushed,
    /// The log is offline from now on.
    Failed(DiskError),
}

impl Log {
    /// Applies a new config, from now on.
    pub fn configure(&mut self, ctx: &mut Context<'_>, config: LogConfig) {
        self.config = config;
        // With `flush.messages=1`, a follower fetches only once its log is flushed, and flushes only when it appends.
        // Flush now, or a follower that already has unflushed records would wait forever.
        if config.flush_messages == 1 {
            self.flush(ctx);
        }
    }

    /// Creates an empty log that starts at offset `start`.
    pub fn new(partition: TopicPartition, config: LogConfig, start: Offset) -> Log {
        Log {
            partition,
            config,
            segments: alloc::vec![Segment::new(start)],
            start,
            deleted: Deleted::default(),
            deleted_files: 0..0,
            tail: Tail::new(config.tail_cache_bytes),
            flushed_end: start,
            requested_end: start,
            last_flush: None,
            syncs: Vec::new(),
            epochs: EpochCache::default(),
            producers: ProducerStates::default(),
            transactions: Transactions::default(),
            verifications: Verifications::default(),
            beginning: Beginning::default(),
            cleaned_end: start,
            is_uncleanable: false,
            replacement: None,
            indexing: Vec::new(),
            is_closing: false,
            open_indexes: Vec::new(),
            truncations: 0,
            has_stale_epochs: false,
            epoch_before_start: None,
            unsynced_truncation: None,
            pending_reset: None,
            offline: false,
        }
    }

    #[inline]
    pub fn log_start_offset(&self) -> Offset {
        self.start
    }

    /// The offset that the next record will get.
    #[inline]
    pub fn log_end_offset(&self) -> Offset {
        self.active().end
    }

    /// Everything below this offset is durable.
    pub fn flushed_end(&self) -> Offset {
        self.flushed_end
    }

    /// The end of what may be acknowledged, used as the next fetch offset, and counted towards the high watermark: the
    /// flushed end with `flush.messages=1`, and otherwise the log end offset.
    #[inline]
    pub fn ackable_end(&self) -> Offset {
        if self.config.flush_messages == 1 {
            self.flushed_end
        } else {
            self.log_end_offset()
        }
    }

    /// Whether the disk has failed, after which the log accepts no appends, truncations or reads.
    #[inline]
    pub fn is_offline(&self) -> bool {
        self.offline
    }

    /// The epoch of the newest entry of the epoch cache.
    #[inline]
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Where `epoch`, or the largest epoch below it that the log has, ends (KIP-101, KIP-279). `None` if `epoch` is
    /// above all that the log has; see [`EpochCache::end_offset_for`].
    #[inline]
    pub fn end_offset_for(&self, epoch: LeaderEpoch) -> Option<EpochEndOffset> {
        self.epochs.end_offset_for(epoch, self.log_end_offset())
    }

    /// The epoch of the record at `offset`; `None` outside the log.
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        if offset < self.log_start_offset() || offset >= self.log_end_offset() {
            return None;
        }
        self.epochs.epoch_for_offset(offset)
    }

    /// Starts `epoch` at the log end offset. A new leader calls this first.
    pub fn begin_epoch(&mut self, epoch: LeaderEpoch) {
        let end = self.log_end_offset();
        self.epochs.assign(epoch, end);
        if self.config.quirks.producer_state_not_rebuilt {
            self.set_producers(ProducerStates::default());
        }
    }

    /// The leader epochs that the log has, and where they begin.
    pub fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// The idempotent producers that the log knows.
    pub fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// Forgets idempotent producers that have written nothing for `expiration` milliseconds and have no open transaction.
    pub fn expire_producers(&mut self, now: Timestamp, expiration: u64) {
        self.verifications.expire(now, expiration);
        self.producers.expire(now, expiration);
        self.beginning.producers.expire(now, expiration);
    }

    /// The log's epochs and producers, for the trace.
    pub fn state(&self) -> trace::LogState {
        let epochs = self.epochs.entries().iter();
        trace::LogState {
            epochs: epochs.map(|entry| (entry.leader_epoch, entry.start_offset)).collect(),
            producers: self.producers.to_trace().collect(),
        }
    }

    /// Replaces the producer state. `producers` must be the state at the current log end.
    fn set_producers(&mut self, producers: ProducerStates) {
        self.transactions.reset(self.log_end_offset(), &producers);
        self.producers = producers;
    }

    #[inline]
    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has an active segment")
    }

    /// The total size of the segments, in bytes.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    /// The leader epoch of the last batch.
    fn last_epoch(&self) -> LeaderEpoch {
        let last = self.segments.iter().rev().find(|segment| segment.size > 0);
        last.map_or(LeaderEpoch::NONE, |segment| segment.last_epoch)
    }

    /// The index of the segment that holds `offset`, which must not be below the log start offset.
    fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base_offset <= offset) - 1
    }
}
