//! Reading: from the tail in memory, or by naming the bytes of a file that the caller has to read.

use alloc::vec::Vec;

use bytes::Bytes;

use super::segment::{Segment, index_of};
use super::{FileRead, Log, OffsetOutOfRange, Read};
use crate::disk::{DiskError, DiskReply};
use crate::protocol::{CorruptBatch, ErrorCode, RecordBatch};
use crate::types::{Offset, Timestamp};

type Parse = fn(&Bytes) -> Result<RecordBatch, CorruptBatch>;

impl Log {
    /// Batches from the one that holds `from` on, all wholly below `limit`, up to `max_bytes` but at least one.
    /// `from` equal to the end, or at or above `limit`, reads nothing; so does a log that is offline.
    pub fn read(&self, from: Offset, limit: Offset, max_bytes: u64) -> Result<Read, OffsetOutOfRange> {
        if !self.has_to_read(from, limit)? {
            return Ok(Read::Batches(Vec::new()));
        }
        if let Some(batches) = self.tail.read(from, limit, max_bytes) {
            return Ok(Read::Batches(batches));
        }
        self.read_files(from, limit, max_bytes)
    }

    /// How many bytes [`Log::read`] can give, counted until there are `enough`. Limits are where batches end, unless the cleaner
    /// has joined these.
    #[inline]
    pub fn readable_bytes(&self, from: Offset, limit: Offset, enough: u64) -> Result<u64, OffsetOutOfRange> {
        if !self.has_to_read(from, limit)? {
            return Ok(0);
        }
        if enough <= 1 && (!self.config.compacts || limit == self.log_end_offset()) {
            // Whatever there is, it is enough.
            return Ok(1);
        }
        if let Some(newest) = self.tail.sizes_from(from) {
            return Ok(count(newest, limit, enough));
        }
        let mut bytes = 0;
        for segment in &self.segments[self.segment_of(from)..] {
            bytes += match self.batches_in(segment) {
                Some(batches) => {
                    let wanted = batches.range(index_of(batches, from)..batches.len());
                    let sizes = wanted.map(|entry| (entry.last_offset, u64::from(entry.size)));
                    count(sizes, limit, enough.saturating_sub(bytes))
                }
                // It is not more than that.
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

    /// As [`Log::read`], but from the files even if the tail in memory has it.
    pub fn read_files(&self, from: Offset, limit: Offset, max_bytes: u64) -> Result<Read, OffsetOutOfRange> {
        let nothing = Ok(Read::Batches(Vec::new()));
        if !self.has_to_read(from, limit)? {
            return nothing;
        }
        let segment = &self.segments[self.segment_of(from)];
        let Some(batches) = self.batches_in(segment) else {
            return Ok(Read::OnDisk(self.read_of_index(segment, from, limit, max_bytes)));
        };
        let wanted = index_of(batches, from)..index_of(batches, limit);
        if wanted.is_empty() {
            return nothing;
        }
        let first = batches.at(wanted.start);
        let room = first.position.saturating_add(max_bytes);
        let fitting = batches.partition_point(|entry| entry.end_position() <= room);
        let last = batches.at(fitting.clamp(wanted.start + 1, wanted.end) - 1);
        Ok(Read::OnDisk(FileRead {
            file: segment.file(self.partition),
            at: first.position,
            len: last.end_position() - first.position,
            from,
            limit,
            end: last.last_offset.next(),
            max_bytes,
            partial_len: 0,
            cuts: self.cuts,
        }))
    }

    /// What the disk gave for [`Read::OnDisk`], by the rules of [`Log::read`]. Of a log that was cut meanwhile it is what
    /// is still there.
    pub fn read_done(
        &self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<Vec<RecordBatch>, ErrorCode> {
        self.parse_read(read, result, RecordBatch::parse)
    }

    /// As [`Log::read_done`], but without verifying checksums: Kafka sends the bytes of a segment to a reader as they are.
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

    /// Whether the disk gave back a damaged batch. `batches` is what [`Log::read_done`] made of it: if that is all that was
    /// asked for, there is nothing to look for.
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
            || read.cuts != self.cuts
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

    /// The wanted batches in bytes of a file.
    pub(super) fn batches_of(&self, bytes: &Bytes, read: &FileRead, limit: Offset, parse: Parse) -> Vec<RecordBatch> {
        let from = read.from;
        let mut batches: Vec<RecordBatch> = Vec::new();
        let mut rest = bytes.clone();
        let mut room = read.max_bytes;
        // The log may have been cut and written again since the read was asked for. If it was only cleaned, what was there
        // before is as good.
        let is_cut = read.cuts != self.cuts;
        while let Ok(batch) = parse(&rest) {
            let _read = rest.split_to(batch.bytes().len());
            if batch.last_offset() < from {
                continue;
            }
            let begins_right = match batches.last() {
                Some(before) => batch.base_offset() == before.next_offset(),
                None => batch.base_offset() <= from,
            };
            let fits = batch.size() <= room || batches.is_empty();
            if !begins_right || !fits || batch.last_offset() >= limit || is_cut && !self.has(&batch) {
                break;
            }
            room = room.saturating_sub(batch.size());
            batches.push(batch);
        }
        batches
    }

    /// Where the first batch begins that ends behind `from`, lies wholly below `limit`, and says that it has a record which
    /// is not older than `timestamp`. It may be an earlier one, if there is an index to be read first.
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

    /// The largest timestamp of the batches wholly below `limit`, if there are any.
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

    /// Whether this very batch is in the log.
    fn has(&self, batch: &RecordBatch) -> bool {
        let offset = batch.base_offset();
        // The first batch may begin below the log's start.
        if offset < self.segments[0].base_offset {
            return false;
        }
        let segment = &self.segments[self.segment_of(offset)];
        let batches = self.batches_in(segment);
        let entry = batches.and_then(|batches| batches.get(index_of(batches, offset)));
        entry.is_some_and(|entry| entry.is(batch))
    }
}

/// The bytes of the first batches that are wholly below `limit`, until there are `enough`.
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
