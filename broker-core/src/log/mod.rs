//! One replica's log: segments on the disk, a bounded tail in memory, epochs and producers beside it.
//!
//! `append`, `truncate`, `read`, `flush`, `retention` and `cleaning` hold the operations of [`Log`], `recovery` its way back from the
//! disk, `index` what makes that way short.
//! [`EpochCache`], [`ProducerStates`] and `transactions` are functions of the batches in the log. The log never asks the disk for
//! data: a read below the tail in memory says what to read, and the caller does.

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
    /// With so many entries the index of a segment is full, by Kafka's `segment.index.bytes`.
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
    /// Whether the log is compacted, by Kafka's `cleanup.policy`.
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
    /// Kafka's `flush.messages`: 1 syncs after every append, a larger number after so many records.
    pub flush_messages: u64,
    /// Kafka's `flush.ms`.
    pub flush_ms: u64,
    /// How many bytes of the newest batches stay in memory. At least one batch does, and fewer bytes of very small ones.
    pub tail_cache_bytes: u64,
    /// Whether segments have indexes on the disk. Without them a restart reads everything, as who needs all batches anyway.
    pub has_indexes: bool,
    /// Whether deleted segments stay on the disk until their owner removes them: see [`Log::take_deleted_files`].
    pub defers_deletion: bool,
    /// Of so many batches it is known in memory where they stand; of older ones, only their indexes say it. Those of the active
    /// segment stay in any case, and those that are not below the last stable offset.
    pub max_batches: usize,
    /// Planted defects.
    pub quirks: Quirks,
}

impl LogConfig {
    /// One segment that is kept for ever and flushed when the disk wants to, its newest MiB in memory.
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

    /// A topic's log.
    pub fn of_topic(topic: &TopicConfig, tail_cache_bytes: u64, quirks: Quirks) -> LogConfig {
        let policy = topic.cleanup_policy;
        let kept_by = |limit: Limit| if policy.deletes() { limit } else { Limit::NONE };
        LogConfig {
            segment_bytes: topic.segment_bytes,
            // The time index has the same size, and 12 bytes an entry, one of which is kept free.
            max_index_entries: (topic.segment_index_bytes / 12).saturating_sub(1),
            index_interval_bytes: topic.index_interval_bytes,
            // What is to be compacted after a time must not lie in the active segment then.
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
            // A broker with little memory for records has little for their places.
            max_batches: (tail_cache_bytes / 64).clamp(4, MAX_BATCHES as u64) as usize,
            quirks,
        }
    }
}

/// One replica's log. It assigns offsets to what it appends as leader, and cuts what a leader does not have.
///
/// Begin with [`Log::new`] or [`Log::recover`]; drive it with `append_*`, `truncate_*`, `flush` and `read`, and hand
/// every disk answer about its files to [`Log::on_disk`]. Each append asks the disk for one write at the end of the
/// active segment, or at the front of a new one, and states `Appended`. Nothing waits for a write: only the success of
/// a sync, which moves `flushed_end`, says anything about durability.
///
/// Invariant: `log_start_offset <= flushed_end <= log_end_offset`, and `ackable_end` is one of the last two.
#[derive(Clone, Debug)]
pub struct Log {
    partition: TopicPartition,
    config: LogConfig,
    /// Never empty; each begins where the one before ends. The last one is active.
    segments: Vec<Segment>,
    /// The first offset that readers get. It lies in the first segment.
    start: Offset,
    /// The files of deleted segments, by their base offsets, until they are removed.
    deleted: Deleted,
    /// The numbers of the [`FileName::Deleted`] files that its owner has not taken yet.
    deleted_files: Range<u64>,
    /// The newest batches. Either empty or it ends at the log's end.
    tail: Tail,
    /// Everything below is durable. Later segments may have a flushed end of their own, behind a gap.
    flushed_end: Offset,
    /// Everything below is durable or was asked to become it.
    asked_end: Offset,
    /// When it was last flushed, or first looked at since it was opened.
    last_flush: Option<Instant>,
    /// Syncs that have no answer yet, at most one a segment.
    syncs: Vec<SyncInFlight>,
    epochs: EpochCache,
    /// Recovery took epochs from the checkpoint that its batches contradict.
    has_stale_epochs: bool,
    epoch_before_start: Option<LeaderEpoch>,
    /// Where it was last cut, unless a sync of the file that was cut has succeeded since.
    unsynced_cut: Option<Offset>,
    /// It was reset, and a power loss would bring the old log back until this is done.
    starting_over: Option<OpId>,
    producers: ProducerStates,
    transactions: Transactions,
    verifications: Verifications,
    /// What the deleted segments left behind.
    beginning: Beginning,
    /// Everything below was there when the cleaner last went over the log.
    cleaned_end: Offset,
    is_uncleanable: bool,
    /// What the cleaner makes of some segments, until the disk has it.
    replacement: Option<Replacement>,
    /// The indexes that the disk is writing.
    indexing: Vec<OpId>,
    /// Nothing is appended any more.
    is_closing: bool,
    /// Indexes that were read again.
    open_indexes: Vec<OpenIndex>,
    /// How often it was cut.
    cuts: u64,
    offline: bool,
}

/// The result of an append as leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AppendOutcome {
    /// The batch is in the log, at these offsets.
    Appended {
        /// Of its first record.
        base_offset: Offset,
        /// Of its last record.
        last_offset: Offset,
    },
    /// One of the producer's last five batches was this one; it stands at these offsets.
    Duplicate {
        /// Of its first record.
        base_offset: Offset,
        /// Of its last record.
        last_offset: Offset,
    },
}

/// What a read finds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Read {
    /// The batches, from memory.
    Batches(Vec<RecordBatch>),
    /// They lie below the tail in memory: read this from the disk, and give the result to [`Log::read_done`].
    OnDisk(FileRead),
}

impl Read {
    /// How many bytes it has or asks for.
    #[inline]
    pub fn bytes(&self) -> u64 {
        match self {
            Read::Batches(batches) => batches.iter().map(RecordBatch::size).sum(),
            Read::OnDisk(read) => read.len,
        }
    }
}

/// What to read from the disk, and which batches are wanted of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileRead {
    /// The segment.
    pub file: FileName,
    /// Where its first wanted batch begins, or an earlier one.
    pub at: u64,
    /// How many bytes of the segment to read.
    pub len: u64,
    from: Offset,
    limit: Offset,
    /// No record of the result has this offset or a later one.
    end: Offset,
    max_bytes: u64,
    /// How many of the `len` bytes are the start of a batch that does not fit.
    partial_len: u64,
    /// How often the log had been cut then.
    cuts: u64,
}

impl FileRead {
    /// The offsets that the result may have.
    pub(crate) fn offsets(&self) -> Range<Offset> {
        self.from..self.end
    }

    /// The read as the disk takes it.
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

/// What a disk answer meant for the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskProgress {
    /// Nothing that its owner would want to know.
    Nothing,
    /// The flushed end moved, or the start of a log that was reset is durable.
    Flushed,
    /// The log is offline from now on.
    Failed(DiskError),
}

impl Log {
    /// Takes new settings, for what happens from now on.
    pub fn configure(&mut self, ctx: &mut Context<'_>, config: LogConfig) {
        self.config = config;
        // Only flushed records count from now on. A follower with others would never fetch again, and so never flush.
        if config.flush_messages == 1 {
            self.flush(ctx);
        }
    }

    /// An empty log whose first record will have `start`.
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
            asked_end: start,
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
            cuts: 0,
            has_stale_epochs: false,
            epoch_before_start: None,
            unsynced_cut: None,
            starting_over: None,
            offline: false,
        }
    }

    /// Whose log it is.
    pub fn partition(&self) -> TopicPartition {
        self.partition
    }

    /// The first offset.
    #[inline]
    pub fn log_start_offset(&self) -> Offset {
        self.start
    }

    /// The offset that the next record will get.
    #[inline]
    pub fn log_end_offset(&self) -> Offset {
        self.active().end
    }

    /// Everything below is durable.
    pub fn flushed_end(&self) -> Offset {
        self.flushed_end
    }

    /// Everything below may be acknowledged, fetched further and counted into high watermarks: the log end under
    /// lazy flush, the flushed end with `flush.messages=1`.
    #[inline]
    pub fn ackable_end(&self) -> Offset {
        if self.config.flush_messages == 1 {
            self.flushed_end
        } else {
            self.log_end_offset()
        }
    }

    /// The disk failed; nothing is appended, cut or read any more.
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

    /// A new leader's first act: `epoch` starts at the log's end.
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

    /// Its epochs and producers, for the trace.
    pub fn state(&self) -> trace::LogState {
        let epochs = self.epochs.entries().iter();
        trace::LogState {
            epochs: epochs.map(|entry| (entry.leader_epoch, entry.start_offset)).collect(),
            producers: self.producers.stated().collect(),
        }
    }

    /// Replaces the producer state with that of the log as it ends now.
    fn set_producers(&mut self, producers: ProducerStates) {
        self.transactions.reset(self.log_end_offset(), &producers);
        self.producers = producers;
    }

    #[inline]
    fn active(&self) -> &Segment {
        self.segments.last().expect("a log has an active segment")
    }

    /// How many bytes its segments have.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    /// The leader epoch of its last batch.
    fn last_epoch(&self) -> LeaderEpoch {
        let last = self.segments.iter().rev().find(|segment| segment.size > 0);
        last.map_or(LeaderEpoch::NONE, |segment| segment.last_epoch)
    }

    /// The index of the segment that holds `offset`, which is not below the log's start.
    fn segment_of(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base_offset <= offset) - 1
    }
}
