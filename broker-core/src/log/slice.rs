//! The partial batch at the end of a fetch.
//!
//! Kafka slices a segment at the byte limit without looking for the end of a batch (`LogSegment.read`). The reader
//! discards the incomplete batch, but disks, networks, quotas and throttles all pay for it. A slice never continues
//! into the next segment.

use bytes::Bytes;

use super::segment::index_of;
use super::{FileRead, Log};
use crate::disk::{DiskError, DiskReply};
use crate::protocol::RecordBatch;
use crate::types::Offset;

impl Log {
    /// The start of the next batch, which fills up `max_bytes` after `batches`. [`Log::read`] must have returned
    /// `batches` from memory, with the same limits.
    pub(crate) fn partial_batch(&self, batches: &[RecordBatch], limit: Offset, max_bytes: u64) -> Option<Bytes> {
        let offset = batches
            .last()
            .map(RecordBatch::next_offset)
            .filter(|offset| *offset < limit)?;
        let next = self.tail.batch_at(offset).filter(|batch| batch.last_offset() < limit)?;
        let budget = max_bytes.checked_sub(batches.iter().map(RecordBatch::size).sum())?;
        let starts_segment = self.segments[self.segment_of(offset)].base_offset == offset;
        (!starts_segment).then(|| next.bytes().slice(..budget as usize))
    }

    /// Extends a new read of whole batches to its byte limit, if the segment has another batch for the reader.
    pub(crate) fn with_partial_batch(&self, mut read: FileRead) -> FileRead {
        let batches = self.batches_in(&self.segments[self.segment_of(read.from)]);
        let next = batches.and_then(|batches| batches.get(index_of(batches, read.end)));
        if next.is_some_and(|entry| entry.last_offset < read.limit) {
            read.partial_len = read.max_bytes.saturating_sub(read.len);
            read.len += read.partial_len;
        }
        read
    }
}

impl FileRead {
    /// The bytes of `result` that follow `batches`. There are none if damage or a truncation ended the batches early.
    pub(crate) fn partial_batch(&self, result: &Result<DiskReply, DiskError>, batches: &[RecordBatch]) -> Bytes {
        let complete_len: u64 = batches.iter().map(RecordBatch::size).sum();
        match result {
            Ok(DiskReply::Data(bytes)) if complete_len > 0 && complete_len + self.partial_len == self.len => {
                bytes.slice(complete_len as usize..)
            }
            _ => Bytes::new(),
        }
    }
}
