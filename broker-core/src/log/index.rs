//! Segment index files: the position and header of each batch. A restart reads only what no index covers (Kafka:
//! offset and time indexes, producer snapshots, `recovery-point-offset-checkpoint` and `.kafka_cleanshutdown`).
//!
//! A segment's index is written once the segment is closed and durable, and the active segment's at a clean shutdown.
//! So everything that an index covers is durable, unless the segment is truncated later.
//!
//! An index is only a hint. It may be missing, damaged, or left over from an earlier segment of the same name, since
//! files are removed and created in any order. Its last batch is therefore checked against the segment: two logs with
//! the same batch at the same offset also agree on everything before it. Only compaction breaks that rule, so the
//! cleaner empties the index first.

use alloc::vec::Vec;

use bytes::Bytes;

use super::segment::{BatchEntry, Segment};
use super::{Log, checksummed};
use crate::disk::{FileName, OpId};
use crate::machine::Context;
use crate::protocol::RecordBatch;
use crate::types::{Offset, TopicPartition};

/// The batch headers of a segment, or of a prefix of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentIndex {
    /// Never empty.
    pub(super) batches: Vec<BatchEntry>,
}

impl SegmentIndex {
    /// Decodes the index of a segment of `length` bytes. `None` if it is damaged or does not fit the segment.
    pub fn decode(bytes: &[u8], length: u64) -> Option<SegmentIndex> {
        let batches: Vec<BatchEntry> = checksummed::decode(bytes)?;
        let is_sound = batches.first()?.position == 0
            && batches.iter().all(BatchEntry::is_sound)
            && batches.windows(2).all(|pair| pair[1].continues(&pair[0]));
        let index = SegmentIndex { batches };
        (is_sound && index.size() <= length).then_some(index)
    }

    fn last(&self) -> &BatchEntry {
        self.batches.last().expect("it has a batch")
    }

    /// The position from which recovery reads the segment: the start of the last indexed batch.
    pub fn read_from(&self) -> u64 {
        self.last().position
    }

    /// Takes the segment's bytes from [`SegmentIndex::read_from`] on, and returns those after the last indexed batch.
    /// `None` if the index belongs to a different segment, which must then be read in full.
    pub fn rest(&self, bytes: &Bytes) -> Option<Bytes> {
        // Like Kafka, recovery does not verify what it knows to be durable.
        let last = RecordBatch::parse_unverified(bytes).ok()?;
        self.last().is(&last).then(|| bytes.slice(last.bytes().len()..))
    }

    /// The number of segment bytes that the index covers.
    pub(super) fn size(&self) -> u64 {
        self.last().end_position()
    }

    /// The offset after the last indexed record.
    pub(super) fn end(&self) -> Offset {
        self.last().last_offset.next()
    }
}

/// The index file of the segment that begins at `base_offset`.
pub(super) fn file(partition: TopicPartition, base_offset: Offset) -> FileName {
    FileName::SegmentIndex { partition, base_offset }
}

impl Log {
    /// Flushes the log and writes the active segment's index, so that the next start need not read that segment.
    /// Nothing may be appended afterwards. [`Log::is_closed`] tells when this has finished.
    pub fn close(&mut self, ctx: &mut Context<'_>) {
        self.is_closing = true;
        self.flush(ctx);
        self.index_if_settled(ctx, self.segments.len() - 1);
    }

    /// Whether everything is flushed and indexed, or the disk has failed.
    pub fn is_closed(&self) -> bool {
        self.is_offline() || self.flushed_end == self.log_end_offset() && self.indexing.is_empty()
    }

    /// Writes the index of the segment at `at`, if nothing more is appended to it and all of it is durable.
    pub(super) fn index_if_settled(&mut self, ctx: &mut Context<'_>, at: usize) {
        let is_final = at + 1 < self.segments.len() || self.is_closing;
        let segment = &mut self.segments[at];
        let is_replaced = self
            .replacement
            .as_ref()
            .is_some_and(|new| new.segment == segment.base_offset);
        let is_durable = segment.flushed_end == segment.end && !is_replaced;
        if self.config.has_indexes && is_final && is_durable && segment.indexed_end < segment.end {
            segment.indexed_end = segment.end;
            let bytes = checksummed::encode(&Vec::from_iter(segment.batches.iter()));
            let written = ctx.out.replace_file(file(self.partition, segment.base_offset), bytes);
            self.indexing.push(written);
        }
    }

    /// Adds the batches of an index during recovery, if they continue the log. Returns whether they do.
    pub(super) fn track_index(&mut self, base_offset: Offset, index: SegmentIndex) -> bool {
        if index.batches[0].base_offset != self.log_end_offset() || index.batches[0].leader_epoch < self.last_epoch() {
            return false;
        }
        if base_offset != self.active().base_offset {
            self.segments.push(Segment::new(base_offset));
        }
        for entry in index.batches {
            self.track_entry(entry);
        }
        // The tail cache must end at the log end without gaps, and lacks these batches.
        self.tail.clear();
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.flushed_end = active.end;
        active.requested_end = active.end;
        active.indexed_end = active.end;
        true
    }

    /// Marks the active segment as unflushed and unindexed after a truncation: the removed batches may come back until
    /// it is synced, and its index is stale.
    pub(super) fn note_truncation(&mut self) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.flushed_end = active.base_offset;
        active.indexed_end = active.base_offset;
    }

    /// Handles a successful disk operation, and returns whether it was an index write.
    pub(super) fn on_indexed(&mut self, op: OpId) -> bool {
        let written = self.indexing.iter().position(|written| *written == op);
        written.map(|index| self.indexing.swap_remove(index)).is_some()
    }

    /// Empties the index of a segment that is about to be replaced. Returns the operation to wait for, or `None` if the
    /// segment has no index.
    pub(super) fn empty_index(&mut self, ctx: &mut Context<'_>, base_offset: Offset) -> Option<OpId> {
        let at = self.segment_of(base_offset);
        let segment = &mut self.segments[at];
        let had_one = core::mem::replace(&mut segment.indexed_end, base_offset) > base_offset;
        had_one.then(|| ctx.out.replace_file(file(self.partition, base_offset), Bytes::new()))
    }

    /// Removes the files of a segment.
    pub(super) fn remove_segment(&mut self, ctx: &mut Context<'_>, base_offset: Offset) {
        self.keep_as_deleted(ctx, base_offset);
        let partition = self.partition;
        ctx.out.remove_file(FileName::Segment { partition, base_offset });
        self.remove_index(ctx, base_offset);
    }

    /// Removes all indexes, after the disk was found to have corrupted data.
    pub fn remove_indexes(&mut self, ctx: &mut Context<'_>) {
        for at in 0..self.segments.len() {
            let segment = &mut self.segments[at];
            let base_offset = segment.base_offset;
            if core::mem::replace(&mut segment.indexed_end, base_offset) > base_offset {
                self.remove_index(ctx, base_offset);
            }
        }
    }

    /// Removes the index of a segment, if there is one.
    pub(super) fn remove_index(&self, ctx: &mut Context<'_>, base_offset: Offset) {
        if self.config.has_indexes {
            ctx.out.remove_file(file(self.partition, base_offset));
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::protocol::BatchBuilder;
    use crate::types::{LeaderEpoch, Timestamp};

    /// A batch of two records with the value `text`.
    fn batch(base_offset: i64, epoch: i32, text: &[u8]) -> RecordBatch {
        let mut builder = BatchBuilder::new();
        for _ in 0..2 {
            builder.push(Timestamp(7), None, Some(text), &[]);
        }
        builder.build().stamped(Offset(base_offset), LeaderEpoch(epoch))
    }

    /// The entries of these batches, one after the other.
    fn entries(batches: &[RecordBatch]) -> Vec<BatchEntry> {
        let mut segment = Segment::new(batches[0].base_offset());
        for batch in batches {
            segment.push(batch);
        }
        segment.batches.iter().collect()
    }

    #[test]
    fn an_index_is_of_its_segment_or_of_no_use() {
        let batches = [batch(4, 0, b"one"), batch(6, 0, b"two"), batch(8, 2, b"three")];
        let segment: Vec<u8> = batches.iter().flat_map(|batch| batch.bytes().to_vec()).collect();
        let length = segment.len() as u64;
        let bytes = checksummed::encode(&entries(&batches));
        let index = SegmentIndex::decode(&bytes, length).expect("it is whole");
        assert_eq!((index.size(), index.end()), (length, Offset(10)));

        let last = &segment[index.read_from() as usize..];
        let with_more = [last, b"more"].concat();
        assert_eq!(index.rest(&last.to_vec().into()), Some(Bytes::new()));
        assert_eq!(index.rest(&with_more.into()), Some(Bytes::from_static(b"more")));
        for (name, other) in [
            ("other records", batch(8, 2, b"THREE")),
            ("another epoch", batch(8, 1, b"three")),
            ("another offset", batch(9, 2, b"three")),
        ] {
            assert_eq!(index.rest(other.bytes()), None, "{name}");
        }
        assert_eq!(index.rest(&last[..last.len() - 1].to_vec().into()), None, "a torn end");

        assert_eq!(SegmentIndex::decode(&bytes, length - 1), None, "the segment is shorter");
        for at in 0..bytes.len() {
            let mut damaged = bytes.to_vec();
            damaged[at] ^= 1;
            assert_eq!(SegmentIndex::decode(&damaged, length), None, "a bit of byte {at}");
        }
    }

    /// A valid checksum does not imply a valid index.
    #[test]
    fn what_cannot_be_is_not_taken() {
        let sound = [batch(4, 1, b"one"), batch(6, 1, b"two")];
        let gap = [batch(4, 1, b"one"), batch(7, 1, b"two")];
        let epoch_falls = [batch(4, 1, b"one"), batch(6, 0, b"two")];
        let without_first = entries(&sound)[1..].to_vec();
        for (name, entries, is_taken) in [
            ("sound", entries(&sound), true),
            ("nothing", Vec::new(), false),
            ("a gap", entries(&gap), false),
            ("an epoch that falls", entries(&epoch_falls), false),
            ("a place that is not the first", without_first, false),
        ] {
            let index = SegmentIndex::decode(&checksummed::encode(&entries), u64::MAX);
            assert_eq!(index.is_some(), is_taken, "{name}");
        }
    }
}
