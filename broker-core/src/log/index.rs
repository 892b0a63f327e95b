//! Segment index files: the position and header of each batch. A restart reads only what no index covers (Kafka:
//! offset and time indexes, producer snapshots, `recovery-point-offset-checkpoint` and `.kafka_cleanshutdown`).
//!
//! A segment gets its index when it is closed and durable, and the active one when the broker shuts down cleanly. So
//! all that an index speaks of is durable, for as long as the segment is not cut.
//!
//! An index is a hint. It may be missing, damaged, or left by an earlier segment of the same name, since files are removed and
//! made in any order. So its last batch is read from the segment: logs that have the same batch at the same offset are the same
//! before it, too. Only cleaning breaks that rule, and therefore makes the index empty before.

use alloc::vec::Vec;

use bytes::Bytes;

use super::segment::{BatchEntry, Segment};
use super::{Log, checksummed};
use crate::disk::{FileName, OpId};
use crate::machine::Context;
use crate::protocol::RecordBatch;
use crate::types::{Offset, TopicPartition};

/// The batches of a segment, or of its first part, without their records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SegmentIndex {
    /// Not empty.
    pub(super) batches: Vec<BatchEntry>,
}

impl SegmentIndex {
    /// What a file says of a segment of `length` bytes; `None` if it is of no use.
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

    /// The segment is to be read from this byte on: there the last batch of the index begins.
    pub fn read_from(&self) -> u64 {
        self.last().position
    }

    /// What follows in the segment, which has these bytes from [`SegmentIndex::read_from`] on. `None` if the index is that of
    /// another segment: all has to be read then.
    pub fn rest(&self, bytes: &Bytes) -> Option<Bytes> {
        // Like Kafka, recovery does not verify what it knows to be durable.
        let last = RecordBatch::parse_unverified(bytes).ok()?;
        self.last().is(&last).then(|| bytes.slice(last.bytes().len()..))
    }

    /// How many bytes of the segment it speaks of.
    pub(super) fn size(&self) -> u64 {
        self.last().end_position()
    }

    /// The offset after its last record.
    pub(super) fn end(&self) -> Offset {
        self.last().last_offset.next()
    }
}

/// The index of the segment that begins at `base_offset`.
pub(super) fn file(partition: TopicPartition, base_offset: Offset) -> FileName {
    FileName::SegmentIndex { partition, base_offset }
}

impl Log {
    /// Makes everything durable and writes the index of the active segment, so that the next process need not read it.
    /// Nothing is appended any more. It is done when the log [is closed](Log::is_closed).
    pub fn close(&mut self, ctx: &mut Context<'_>) {
        self.is_closing = true;
        self.flush(ctx);
        self.index_if_settled(ctx, self.segments.len() - 1);
    }

    /// Whether the disk has all that it can still take.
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

    /// Goes on with the batches of an index, if they can follow what the log has. Returns whether they can.
    pub(super) fn take_in_index(&mut self, base_offset: Offset, index: SegmentIndex) -> bool {
        if index.batches[0].base_offset != self.log_end_offset() || index.batches[0].leader_epoch < self.last_epoch() {
            return false;
        }
        if base_offset != self.active().base_offset {
            self.segments.push(Segment::new(base_offset));
        }
        for entry in index.batches {
            self.take_in_entry(entry);
        }
        // It ends at the log's end, without gaps.
        self.tail.clear();
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.flushed_end = active.end;
        active.asked_end = active.end;
        active.indexed_end = active.end;
        true
    }

    /// The active segment was cut: until that is durable, what was cut may come back. Its index speaks of another segment.
    pub(super) fn note_cut(&mut self) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        active.flushed_end = active.base_offset;
        active.indexed_end = active.base_offset;
    }

    /// An operation has succeeded; returns whether it was the writing of an index.
    pub(super) fn on_indexed(&mut self, op: OpId) -> bool {
        let written = self.indexing.iter().position(|written| *written == op);
        written.map(|index| self.indexing.swap_remove(index)).is_some()
    }

    /// Makes the index empty of a segment that is to be replaced, and names the operation to wait for; `None` if it has none.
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

    /// Removes all indexes: the disk does not keep what it was given.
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

    /// A batch of two records; `text` makes it another one.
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

    /// A right checksum does not make an index possible.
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
