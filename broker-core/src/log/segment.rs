//! One segment of a log: its file's name and length, and the position of each batch in it.
//!
//! Unlike Kafka's sparse index, the list has an entry for every batch. It provides all that a log needs to know about
//! older batches: positions, truncation points, timestamps and producers. On disk it is the segment's
//! [index](super::index), from which it is reloaded once dropped from [memory](super::memory).

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::producer_state::{ProducerBatch, ProducerStates};
use crate::disk::FileName;
use crate::packed_vec::{PackedVec, Row, Values};
use crate::protocol::{EndTxnMarker, RecordBatch};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicPartition};

/// A batch's position in its segment, and the header fields that the log needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct BatchEntry {
    pub(super) base_offset: Offset,
    pub(super) last_offset: Offset,
    /// The position of the batch's first byte in the file.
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

/// Index files store the variant's index, so add new variants at the end.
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

// Keep only the newest 64 entries unpacked: a broker may have thousands of logs, and readers that keep up need no
// others.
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

    /// The batch's largest timestamp, unless no record has one.
    fn timestamp(&self) -> Option<Timestamp> {
        Some(self.max_timestamp).filter(|timestamp| *timestamp != Timestamp::NONE)
    }

    /// The position just after the batch's last byte.
    pub(super) fn end_position(&self) -> u64 {
        self.position + u64::from(self.size)
    }

    /// Whether an entry that was read from a file is valid.
    pub(super) fn is_sound(&self) -> bool {
        let records = self.last_offset.0.checked_sub(self.base_offset.0);
        let has_records = records.is_some_and(|others| i32::try_from(others).is_ok_and(|others| others >= 0));
        has_records && self.base_offset >= Offset::ZERO && self.position.checked_add(u64::from(self.size)).is_some()
    }

    /// Whether this batch can directly follow `before` in a segment.
    pub(super) fn continues(&self, before: &BatchEntry) -> bool {
        self.base_offset.0.checked_sub(1) == Some(before.last_offset.0)
            && self.position == before.end_position()
            && self.leader_epoch >= before.leader_epoch
    }

    /// Whether this entry describes `batch`.
    pub(super) fn is(&self, batch: &RecordBatch) -> bool {
        self.base_offset == batch.base_offset()
            && self.leader_epoch == batch.leader_epoch()
            && self.crc == batch.crc()
            && u64::from(self.size) == batch.size()
    }

    /// Whether an idempotent producer wrote the batch.
    pub(super) fn has_producer(&self) -> bool {
        self.producer_id >= ProducerId(0)
    }

    /// The producer fields of the batch, if an idempotent producer wrote it.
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
/// Invariant: `base_offset <= flushed_end <= requested_end <= end`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Segment {
    pub(super) base_offset: Offset,
    /// The offset after the last record.
    pub(super) end: Offset,
    /// The length of the file in bytes.
    pub(super) size: u64,
    /// Empty if the entries were dropped from memory: see `forgotten`.
    pub(super) batches: BatchEntries,
    /// Set once `batches` has been dropped from memory: the state, as of the segment's end, of the producers that wrote
    /// to it.
    pub(super) forgotten: Option<ProducerStates>,
    /// The timestamp of the first batch or, if that has none, the time at which it was written.
    pub(super) first_timestamp: Option<Timestamp>,
    /// The leader epoch of the last batch, or `NONE` if the segment is empty.
    pub(super) last_epoch: LeaderEpoch,
    /// The largest timestamp of any batch.
    pub(super) max_timestamp: Timestamp,
    /// The time of the last write. For a recovered segment, the time of the first retention check.
    pub(super) written: Option<Timestamp>,
    /// The batches below this offset are durable, and no truncated data can reappear after them.
    pub(super) flushed_end: Offset,
    /// The batches below this offset are durable, or a sync has been requested for them.
    pub(super) requested_end: Offset,
    /// Subtracted from `segment.ms` for this segment.
    pub(super) jitter_ms: u64,
    /// The index file covers the batches below this offset. Equal to `base_offset` if there is no index.
    pub(super) indexed_end: Offset,
    /// Whether the disk may still hold bytes beyond the file's end, because this process or an earlier one truncated it
    /// and no sync has followed. Nothing is written to the file while this is set.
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
            requested_end: base_offset,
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

    /// Whether a batch with timestamp `time` is so much newer than the first batch that the segment must roll (Kafka's
    /// `LogSegment.shouldRoll`).
    pub(super) fn is_aged_at(&self, time: Timestamp, segment_ms: u64) -> bool {
        let first = self.first_timestamp;
        let age = first.map_or(0, |first| time.0.saturating_sub(first.0));
        u64::try_from(age).is_ok_and(|age| age > segment_ms - self.jitter_ms)
    }

    /// Records that a batch with timestamp `time` is being written at `now`.
    pub(super) fn written_at(&mut self, now: Timestamp, time: Timestamp) {
        self.written = Some(now);
        self.first_timestamp.get_or_insert(time);
    }

    /// The largest record timestamp or, if no record has one, the time of the last write (Kafka's
    /// `LogSegment.largestTimestamp`).
    pub(super) fn newest(&self) -> Timestamp {
        match self.max_timestamp {
            Timestamp::NONE => self.written.unwrap_or(Timestamp(i64::MAX)),
            newest => newest,
        }
    }

    /// The number of entries that Kafka's sparse indexes would have: one per `interval` bytes, but at most one per
    /// batch.
    pub(super) fn index_entries(&self, interval: u64) -> u64 {
        (self.batches.len() as u64).min(self.size / interval.max(1))
    }

    /// Adds an entry for a batch at the end of the file.
    pub(super) fn push(&mut self, batch: &RecordBatch) {
        self.push_entry(BatchEntry::new(batch, self.size));
    }

    pub(super) fn push_entry(&mut self, entry: BatchEntry) {
        self.size = entry.end_position();
        self.end = entry.last_offset.next();
        self.max_timestamp = self.max_timestamp.max(entry.max_timestamp);
        self.first_timestamp = self.first_timestamp.or(entry.timestamp());
        self.last_epoch = entry.leader_epoch;
        self.batches.push(entry);
    }

    /// Removes and returns the entries from the batch that contains `to` onwards.
    pub(super) fn cut(&mut self, to: Offset) -> BatchEntries {
        let cut = self.batches.split_off(index_of(&self.batches, to));
        if let Some(first) = cut.first() {
            self.size = first.position;
            self.end = first.base_offset;
            self.flushed_end = self.flushed_end.min(self.end);
            self.requested_end = self.requested_end.min(self.end);
            self.may_have_cut_bytes = true;
            self.first_timestamp = self.batches.first().and_then(|first| first.timestamp());
            self.last_epoch = self.batches.last().map_or(LeaderEpoch::NONE, |last| last.leader_epoch);
            let timestamps = self.batches.iter().map(|entry| entry.max_timestamp);
            self.max_timestamp = timestamps.max().unwrap_or(Timestamp::NONE);
        }
        cut
    }

    /// Applies this segment's batches to `producers`.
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
