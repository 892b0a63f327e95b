//! One segment of a log: its file's name and length, and where each batch stands in it.
//!
//! The list of batches is exact. Everything that a log must know about its older batches comes from it:
//! positions, cuts, timestamps, and producers. On the disk it is the segment's [index](super::index), from which it is read again
//! if it is not in [memory](super::memory) any more.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::producer_state::{ProducerBatch, ProducerStates};
use crate::disk::FileName;
use crate::packed_vec::{PackedVec, Row, Values};
use crate::protocol::{EndTxnMarker, RecordBatch};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicPartition};

/// Where a batch stands, and its header as far as the log needs it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct BatchEntry {
    pub(super) base_offset: Offset,
    pub(super) last_offset: Offset,
    /// Of its first byte in the file.
    pub(super) position: u64,
    pub(super) max_timestamp: Timestamp,
    producer_id: ProducerId,
    /// In bytes.
    pub(super) size: u32,
    crc: u32,
    pub(super) leader_epoch: LeaderEpoch,
    base_sequence: Sequence,
    producer_epoch: ProducerEpoch,
    kind: BatchKind,
}

/// Indexes store the position of the variant, so new ones go last.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum BatchKind {
    Data,
    /// A leader change of the quorum.
    Control,
    TransactionalData,
    Marker(EndTxnMarker),
    /// A marker whose record the cleaner has removed.
    EmptyMarker,
}

/// The batches of a segment, in order.
pub(super) type BatchEntries = PackedVec<BatchEntry>;

// A broker may have thousands of logs, and readers that keep up need few entries of each.
crate::row!(struct BatchEntry {
    base_offset, last_offset, position, max_timestamp, producer_id, size, crc, leader_epoch, base_sequence, producer_epoch, kind,
}, plain_rows = 64);

impl Row for BatchKind {
    fn write(self, values: &mut Vec<i64>) {
        let row = match self {
            BatchKind::Data => (0u8, None),
            BatchKind::Control => (1, None),
            BatchKind::TransactionalData => (2, None),
            BatchKind::Marker(marker) => (3, Some(marker)),
            BatchKind::EmptyMarker => (3, None),
        };
        row.write(values);
    }

    fn read(values: &mut Values<'_>) -> BatchKind {
        match Row::read(values) {
            (0u8, _) => BatchKind::Data,
            (1, _) => BatchKind::Control,
            (2, _) => BatchKind::TransactionalData,
            (_, Some(marker)) => BatchKind::Marker(marker),
            (_, None) => BatchKind::EmptyMarker,
        }
    }
}

impl BatchEntry {
    #[inline]
    pub(super) fn new(batch: &RecordBatch, position: u64) -> BatchEntry {
        BatchEntry {
            base_offset: batch.base_offset(),
            last_offset: batch.last_offset(),
            position,
            max_timestamp: batch.max_timestamp(),
            producer_id: batch.producer_id(),
            size: u32::try_from(batch.size()).expect("a batch is smaller than 2 GiB"),
            crc: batch.crc(),
            leader_epoch: batch.leader_epoch(),
            base_sequence: batch.base_sequence(),
            producer_epoch: batch.producer_epoch(),
            kind: match (batch.is_transactional(), batch.is_control()) {
                (false, false) => BatchKind::Data,
                (false, true) => BatchKind::Control,
                (true, false) => BatchKind::TransactionalData,
                (true, true) => batch.end_txn_marker().map_or(BatchKind::EmptyMarker, BatchKind::Marker),
            },
        }
    }

    /// The largest timestamp of its records, if one of them has any.
    fn timestamp(&self) -> Option<Timestamp> {
        Some(self.max_timestamp).filter(|timestamp| *timestamp != Timestamp::NONE)
    }

    /// The position behind its last byte.
    pub(super) fn end_position(&self) -> u64 {
        self.position + u64::from(self.size)
    }

    /// Whether it can be one, if a file says so.
    pub(super) fn is_sound(&self) -> bool {
        let records = self.last_offset.0.checked_sub(self.base_offset.0);
        let has_records = records.is_some_and(|others| i32::try_from(others).is_ok_and(|others| others >= 0));
        has_records && self.base_offset >= Offset::ZERO && self.position.checked_add(u64::from(self.size)).is_some()
    }

    /// Whether it can follow `before` in a segment.
    pub(super) fn continues(&self, before: &BatchEntry) -> bool {
        self.base_offset.0.checked_sub(1) == Some(before.last_offset.0)
            && self.position == before.end_position()
            && self.leader_epoch >= before.leader_epoch
    }

    /// Whether `batch` is the one that stands here.
    pub(super) fn is(&self, batch: &RecordBatch) -> bool {
        self.base_offset == batch.base_offset()
            && self.leader_epoch == batch.leader_epoch()
            && self.crc == batch.crc()
            && u64::from(self.size) == batch.size()
    }

    /// Whether it has an idempotent producer.
    pub(super) fn has_producer(&self) -> bool {
        self.producer_id >= ProducerId(0)
    }

    /// The batch as its producer's, if it has an idempotent one.
    #[inline]
    pub(super) fn producer_batch(&self) -> Option<ProducerBatch> {
        let delta = self.last_offset.0 - self.base_offset.0;
        self.has_producer().then(|| ProducerBatch {
            producer_id: self.producer_id,
            producer_epoch: self.producer_epoch,
            base_sequence: self.base_sequence,
            last_sequence: match self.base_sequence {
                Sequence::NONE => Sequence::NONE,
                base => base.plus(i32::try_from(delta).expect("a batch counts its offsets in 32 bits")),
            },
            base_offset: self.base_offset,
            last_offset: self.last_offset,
            timestamp: self.max_timestamp,
            is_control: !matches!(self.kind, BatchKind::Data | BatchKind::TransactionalData),
            is_transactional: !matches!(self.kind, BatchKind::Data | BatchKind::Control),
            marker: match self.kind {
                BatchKind::Marker(marker) => Some(marker),
                _ => None,
            },
        })
    }
}

/// A segment: consecutive batches in one file.
///
/// Invariant: `base_offset <= flushed_end <= asked_end <= end`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Segment {
    pub(super) base_offset: Offset,
    /// The offset after its last record.
    pub(super) end: Offset,
    /// The length of the file in bytes.
    pub(super) size: u64,
    /// Empty if they are forgotten.
    pub(super) batches: BatchEntries,
    /// If only the index says where its batches stand: the producers that wrote them, as the segment leaves these.
    pub(super) forgotten: Option<ProducerStates>,
    /// That of its first batch, if it has one, or when that was written.
    pub(super) first_timestamp: Option<Timestamp>,
    /// That of its last batch, if it has one.
    pub(super) last_epoch: LeaderEpoch,
    /// The largest timestamp of its batches.
    pub(super) max_timestamp: Timestamp,
    /// When it was last written to. A process that only found it takes the time at which it first asks.
    pub(super) written: Option<Timestamp>,
    /// Its batches below are durable, and nothing that was cut behind them comes back.
    pub(super) flushed_end: Offset,
    /// Its batches below are durable or shall become it.
    pub(super) asked_end: Offset,
    /// What is taken off `segment.ms` for it.
    pub(super) jitter_ms: u64,
    /// Its batches below stand in its index on the disk; the base offset if there is none.
    pub(super) indexed_end: Offset,
    /// Whether more may stand behind the end of the file on the disk: a cut that no sync has made durable yet, by this
    /// process or one before it. Nothing is written there meanwhile.
    pub(super) may_have_cut_bytes: bool,
}

impl Segment {
    /// An empty segment, whose file need not exist yet.
    pub(super) fn new(base_offset: Offset) -> Segment {
        Segment {
            base_offset,
            end: base_offset,
            size: 0,
            batches: BatchEntries::new(),
            forgotten: None,
            first_timestamp: None,
            last_epoch: LeaderEpoch::NONE,
            max_timestamp: Timestamp::NONE,
            written: None,
            flushed_end: base_offset,
            asked_end: base_offset,
            jitter_ms: 0,
            indexed_end: base_offset,
            may_have_cut_bytes: false,
        }
    }

    pub(super) fn file(&self, partition: TopicPartition) -> FileName {
        FileName::Segment {
            partition,
            base_offset: self.base_offset,
        }
    }

    /// Whether a batch of this time is so much newer than the first one that the segment is to be closed (Kafka
    /// `LogSegment.shouldRoll`).
    pub(super) fn is_aged_at(&self, time: Timestamp, segment_ms: u64) -> bool {
        let first = self.first_timestamp;
        let age = first.map_or(0, |first| time.0.saturating_sub(first.0));
        u64::try_from(age).is_ok_and(|age| age > segment_ms - self.jitter_ms)
    }

    /// A batch of this time is written to it now.
    pub(super) fn written_at(&mut self, now: Timestamp, time: Timestamp) {
        self.written = Some(now);
        self.first_timestamp.get_or_insert(time);
    }

    /// How new its newest record is. If none has a timestamp, it is as new as the last write (Kafka
    /// `LogSegment.largestTimestamp`).
    pub(super) fn newest(&self) -> Timestamp {
        match self.max_timestamp {
            Timestamp::NONE => self.written.unwrap_or(Timestamp(i64::MAX)),
            newest => newest,
        }
    }

    /// How many entries Kafka's indexes would have, one for so many bytes or for each batch that is larger.
    pub(super) fn index_entries(&self, interval: u64) -> u64 {
        (self.batches.len() as u64).min(self.size / interval.max(1))
    }

    /// Takes in a batch that stands at the end of the file.
    pub(super) fn push(&mut self, batch: &RecordBatch) {
        self.push_entry(BatchEntry::new(batch, self.size));
    }

    /// The same, if its header is known.
    pub(super) fn push_entry(&mut self, entry: BatchEntry) {
        self.size = entry.end_position();
        self.end = entry.last_offset.next();
        self.max_timestamp = self.max_timestamp.max(entry.max_timestamp);
        self.first_timestamp = self.first_timestamp.or(entry.timestamp());
        self.last_epoch = entry.leader_epoch;
        self.batches.push(entry);
    }

    /// Drops the batches from the one that holds `to` on, and returns them.
    pub(super) fn cut(&mut self, to: Offset) -> BatchEntries {
        let cut = self.batches.split_off(index_of(&self.batches, to));
        if let Some(first) = cut.first() {
            self.size = first.position;
            self.end = first.base_offset;
            self.flushed_end = self.flushed_end.min(self.end);
            self.asked_end = self.asked_end.min(self.end);
            self.may_have_cut_bytes = true;
            self.first_timestamp = self.batches.first().and_then(|first| first.timestamp());
            self.last_epoch = self.batches.last().map_or(LeaderEpoch::NONE, |last| last.leader_epoch);
            let timestamps = self.batches.iter().map(|entry| entry.max_timestamp);
            self.max_timestamp = timestamps.max().unwrap_or(Timestamp::NONE);
        }
        cut
    }

    /// Takes its batches in into what is known of their producers.
    pub(super) fn update_producers(&self, producers: &mut ProducerStates) {
        if let Some(forgotten) = &self.forgotten {
            producers.overwrite(forgotten);
        }
        for batch in self.batches.iter().filter_map(|entry| entry.producer_batch()) {
            producers.update(&batch);
        }
    }
}

/// The index of the first of these batches that ends at `offset` or later.
pub(super) fn index_of(batches: &BatchEntries, offset: Offset) -> usize {
    batches.partition_point(|entry| entry.last_offset < offset)
}
