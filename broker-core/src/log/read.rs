//! Reading a log: from the tail cache, or by telling the caller which bytes of a file to read.

use alloc::vec::Vec;

use bytes::Bytes;

use super::segment::{Segment, index_of};
use super::{FileRead, Log, OffsetOutOfRange, Read};
use crate::disk::{DiskError, DiskReply};
use crate::protocol::{CorruptBatch, ErrorCode, RecordBatch};
use crate::types::{Offset, Timestamp};

type Parse = fn(&Bytes) -> Result<RecordBatch, CorruptBatch>;

impl Log {
    /// Reads batches, starting with the one that contains `from`, that lie entirely below `limit`: up to `max_bytes`,
    /// but at least one. Returns nothing if `from` is the log end offset or at or above `limit`, or if the log is
    /// offline.
    pub fn read(&self, from: Offset, limit: Offset, max_bytes: u64) -> Result<Read, OffsetOutOfRange> {
        if !self.has_to_read(from, limit)? {
            return Ok(Read::Batches(Vec::new()));
        }
        if let Some(batches) = self.tail.read(from, limit, max_bytes) {
            return Ok(Read::Batches(batches));
        }
        self.read_files(from, limit, max_bytes)
    }

    /// The number of bytes that [`Log::read`] could return, counting only until `enough` is reached. `limit` is a batch
    /// boundary, unless the cleaner has merged batches across it.
    #[inline]
    pub fn readable_bytes(&self, from: Offset, limit: Offset, enough: u64) -> Result<u64, OffsetOutOfRange> {
        if !self.has_to_read(from, limit)? {
            return Ok(0);
        }
        if enough <= 1 && (!self.config.compacts || limit == self.log_end_offset()) {
            // At least one batch is readable, which is enough.
            return Ok(1);
        }
        if let Some(newest) = self.tail.sizes_from(from) {
            return Ok(count(newest, limit, enough));
        }
        let mut bytes = 0;
        for segment in &self.segments[self.segment_of(from)..] {
            bytes += match self.batches_in(segment) {
                Some(batches) => {
                    let requested = batches.range(index_of(batches, from)..batches.len());
                    let sizes = requested.map(|entry| (entry.last_offset, u64::from(entry.size)));
                    count(sizes, limit, enough.saturating_sub(bytes))
                }
                // Without the index, use the segment's size as an upper bound.
                None if segment.end <= limit => segment.size,
                None => 0,
            };
            if bytes >= enough || segment.end >= limit {
                break;
            }
        }
        Ok(bytes)
    }

    /// Whether there is anything in `from..limit`.
    #[inline]
    fn has_to_read(&self, from: Offset, limit: Offset) -> Result<bool, OffsetOutOfRange> {
        if from < self.log_start_offset() || from > self.log_end_offset() {
            return Err(OffsetOutOfRange);
        }
        Ok(from < self.log_end_offset() && from < limit && !self.is_offline())
    }

    /// Like [`Log::read`], but bypasses the tail cache.
    pub fn read_files(&self, from: Offset, limit: Offset, max_bytes: u64) -> Result<Read, OffsetOutOfRange> {
        let nothing = Ok(Read::Batches(Vec::new()));
        if !self.has_to_read(from, limit)? {
            return nothing;
        }
        let segment = &self.segments[self.segment_of(from)];
        let Some(batches) = self.batches_in(segment) else {
            return Ok(Read::OnDisk(self.read_of_index(segment, from, limit, max_bytes)));
        };
        let requested = index_of(batches, from)..index_of(batches, limit);
        if requested.is_empty() {
            return nothing;
        }
        let first = batches.at(requested.start);
        let budget = first.position.saturating_add(max_bytes);
        let fitting = batches.partition_point(|entry| entry.end_position() <= budget);
        let last = batches.at(fitting.clamp(requested.start + 1, requested.end) - 1);
        Ok(Read::OnDisk(FileRead {
            file: segment.file(self.partition),
            at: first.position,
            len: last.end_position() - first.position,
            from,
            limit,
            end: last.last_offset.next(),
            max_bytes,
            partial_len: 0,
            truncations: self.truncations,
        }))
    }

    /// Parses the result of a [`Read::OnDisk`], by the rules of [`Log::read`]. If the log was truncated meanwhile,
    /// returns only the batches that are still in it.
    pub fn read_done(
        &self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<Vec<RecordBatch>, ErrorCode> {
        self.parse_read(read, result, RecordBatch::parse)
    }

    /// Like [`Log::read_done`], but without verifying checksums: Kafka sends segment bytes to a reader as they are.
    pub(crate) fn read_done_unverified(
        &self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<Vec<RecordBatch>, ErrorCode> {
        self.parse_read(read, result, RecordBatch::parse_unverified)
    }

    fn parse_read(
        &self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
        parse: Parse,
    ) -> Result<Vec<RecordBatch>, ErrorCode> {
        let Ok(DiskReply::Data(bytes)) = result else {
            return Err(ErrorCode::KafkaStorageError);
        };
        let limit = read.limit.min(self.log_end_offset());
        let batches = self.batches_of(bytes, read, limit, parse);
        if batches.is_empty() && self.has_to_read(read.from, limit) == Ok(true) {
            return Err(ErrorCode::CorruptMessage);
        }
        Ok(batches)
    }

    /// Whether the disk returned a corrupt batch. `batches` is the result of [`Log::read_done`]: if it accounts for all
    /// requested bytes, there is nothing to check.
    pub fn is_damaged(
        &self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
        batches: &Result<Vec<RecordBatch>, ErrorCode>,
    ) -> bool {
        let Ok(DiskReply::Data(bytes)) = result else {
            return false;
        };
        let intact = batches.iter().flatten().map(RecordBatch::size).sum::<u64>();
        if intact + read.partial_len == read.len
            || read.truncations != self.truncations
            || self.has_to_read(read.from, read.limit) != Ok(true)
        {
            return false;
        }
        let mut rest = bytes.clone();
        while let Ok(batch) = RecordBatch::parse(&rest) {
            let _read = rest.split_to(batch.bytes().len());
        }
        rest.len() as u64 > read.partial_len
    }

    /// Parses the requested batches from the bytes of a segment.
    pub(super) fn batches_of(&self, bytes: &Bytes, read: &FileRead, limit: Offset, parse: Parse) -> Vec<RecordBatch> {
        let from = read.from;
        let mut batches: Vec<RecordBatch> = Vec::new();
        let mut rest = bytes.clone();
        let mut budget = read.max_bytes;
        // The log may have been truncated and rewritten since the read was issued. If it was only compacted, the old
        // batches are still valid.
        let is_truncated = read.truncations != self.truncations;
        while let Ok(batch) = parse(&rest) {
            let _read = rest.split_to(batch.bytes().len());
            if batch.last_offset() < from {
                continue;
            }
            let begins_right = match batches.last() {
                Some(before) => batch.base_offset() == before.next_offset(),
                None => batch.base_offset() <= from,
            };
            let fits = batch.size() <= budget || batches.is_empty();
            if !begins_right || !fits || batch.last_offset() >= limit || is_truncated && !self.has(&batch) {
                break;
            }
            budget = budget.saturating_sub(batch.size());
            batches.push(batch);
        }
        batches
    }

    /// The base offset of the first batch that ends at or after `from`, lies entirely below `limit`, and has a maximum
    /// timestamp of at least `timestamp`. May return an earlier offset if the segment's index is not in memory.
    pub fn batch_since(&self, timestamp: Timestamp, from: Offset, limit: Offset) -> Option<Offset> {
        let segments = self
            .segments
            .iter()
            .filter(|segment| segment.max_timestamp >= timestamp && segment.end > from);
        for segment in segments {
            let Some(batches) = self.batches_in(segment) else {
                return (segment.end <= limit).then_some(segment.base_offset);
            };
            let mut batches = batches.iter();
            if let Some(found) = batches.find(|entry| entry.max_timestamp >= timestamp && entry.last_offset >= from) {
                return (found.last_offset < limit).then_some(found.base_offset);
            }
        }
        None
    }

    /// The largest timestamp of the batches entirely below `limit`, if there are any.
    pub fn max_timestamp(&self, limit: Offset) -> Option<Timestamp> {
        let begun = self.segments.iter().take_while(|segment| segment.base_offset < limit);
        let of_segment = |segment: &Segment| match segment.end <= limit {
            true => Some(segment.max_timestamp),
            false => {
                let below = segment.batches.iter().take_while(|entry| entry.last_offset < limit);
                below.map(|entry| entry.max_timestamp).max()
            }
        };
        begun
            .filter_map(of_segment)
            .max()
            .filter(|newest| *newest > Timestamp::NONE)
    }

    /// Whether exactly this batch is in the log.
    fn has(&self, batch: &RecordBatch) -> bool {
        let offset = batch.base_offset();
        // Compare with the first segment's base offset, since the first batch may begin below the log start offset.
        if offset < self.segments[0].base_offset {
            return false;
        }
        let segment = &self.segments[self.segment_of(offset)];
        let batches = self.batches_in(segment);
        let entry = batches.and_then(|batches| batches.get(index_of(batches, offset)));
        entry.is_some_and(|entry| entry.is(batch))
    }
}

/// Sums the sizes of the leading batches that are entirely below `limit`, until the sum reaches `enough`.
fn count(batches: impl Iterator<Item = (Offset, u64)>, limit: Offset, enough: u64) -> u64 {
    let mut bytes = 0;
    for (last_offset, size) in batches {
        if last_offset >= limit || bytes >= enough {
            break;
        }
        bytes += size;
    }
    bytes
}
