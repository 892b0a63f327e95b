//! Bounded memory: a log drops the batch positions of older segments, and reloads them from the index files to read or
//! truncate there.

use super::producer_state::ProducerStates;
use super::segment::{BatchEntries, Segment};
use super::{FileRead, Log, SegmentIndex, index};
use crate::disk::{DiskError, DiskReply, FileName};
use crate::protocol::ErrorCode;
use crate::types::Offset;

/// How many indexes stay in memory for readers.
const OPEN_INDEXES: usize = 4;

/// An index that was reloaded from disk.
#[derive(Clone, Debug)]
pub(super) struct OpenIndex {
    /// The base offset of the indexed segment.
    segment: Offset,
    batches: BatchEntries,
}

impl FileRead {
    /// Whether this reads an index file, whose result goes to [`Log::open_index`] instead of [`Log::read_done`].
    pub fn is_of_index(&self) -> bool {
        matches!(self.file, FileName::SegmentIndex { .. })
    }
}

impl Log {
    /// Drops the batch positions of the oldest segments while more than `max_batches` are in memory. Only segments
    /// below the last stable offset qualify: no reader's limit falls within them, and only an unclean election
    /// truncates them.
    pub(super) fn forget_batches(&mut self, last_stable_offset: Offset) {
        let in_memory = self.segments.iter().map(|segment| segment.batches.len()).sum::<usize>();
        let mut excess = in_memory.saturating_sub(self.config.max_batches);
        for at in 0..self.segments.len() {
            let segment = &self.segments[at];
            if excess == 0 || segment.end > last_stable_offset {
                break;
            }
            let is_indexed = segment.end > segment.base_offset && segment.indexed_end == segment.end;
            if segment.forgotten.is_none() && is_indexed && at + 1 < self.segments.len() {
                excess = excess.saturating_sub(segment.batches.len());
                let mut wrote = ProducerStates::default();
                segment.update_producers(&mut wrote);
                let mut producers = self.producers_after(at + 1);
                producers.retain(&wrote);
                let segment = &mut self.segments[at];
                segment.batches = BatchEntries::new();
                segment.forgotten = Some(producers);
            }
        }
    }

    /// The producer state after the first `count` segments.
    pub(super) fn producers_after(&self, count: usize) -> ProducerStates {
        let mut producers = self.beginning.producers.clone();
        for segment in &self.segments[..count] {
            segment.update_producers(&mut producers);
        }
        producers
    }

    /// The batches of a segment; `None` if its index has to be read first.
    pub(super) fn batches_in<'a>(&'a self, segment: &'a Segment) -> Option<&'a BatchEntries> {
        if segment.forgotten.is_none() {
            return Some(&segment.batches);
        }
        let open = self
            .open_indexes
            .iter()
            .find(|open| open.segment == segment.base_offset);
        open.map(|open| &open.batches)
    }

    /// The read of a segment's index, which must precede a read of `from..limit`.
    pub(super) fn read_of_index(&self, segment: &Segment, from: Offset, limit: Offset, max_bytes: u64) -> FileRead {
        FileRead {
            file: index::file(self.partition, segment.base_offset),
            at: 0,
            len: max_bytes.min(segment.size),
            from,
            limit,
            // Not the segment's end: the cleaner may merge later segments into it before the index has been read.
            end: limit,
            max_bytes,
            partial_len: 0,
            truncations: self.truncations,
        }
    }

    /// Loads the index that was read for `read`, and returns the read to perform next. `None` if the log no longer has
    /// anything in the requested range.
    pub fn open_index(
        &mut self,
        read: &FileRead,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<Option<FileRead>, ErrorCode> {
        let Ok(DiskReply::Data(bytes)) = result else {
            return Err(ErrorCode::KafkaStorageError);
        };
        let FileName::SegmentIndex { base_offset, .. } = read.file else {
            return Ok(None);
        };
        let segment = self.segments.iter().find(|segment| segment.base_offset == base_offset);
        if let Some(segment) = segment.filter(|segment| segment.forgotten.is_some()) {
            if segment.indexed_end < segment.end {
                return Err(ErrorCode::KafkaStorageError);
            }
            let index = SegmentIndex::decode(bytes, segment.size).filter(|index| index.end() == segment.end);
            let batches = index.ok_or(ErrorCode::CorruptMessage)?.batches;
            if self.open_indexes.len() == OPEN_INDEXES {
                self.open_indexes.remove(0);
            }
            self.open_indexes.push(OpenIndex {
                segment: base_offset,
                batches: batches.into_iter().collect(),
            });
        }
        match self.read_files(read.from, read.limit, read.max_bytes) {
            Ok(super::Read::OnDisk(next)) => Ok(Some(next)),
            _ => Ok(None),
        }
    }

    /// The index read that is needed before the log can be truncated to `to`, if any.
    pub(super) fn index_for_truncation(&self, to: Offset) -> Option<FileRead> {
        let at = self.segment_of(to);
        let segment = &self.segments[at];
        // The first segment is truncated rather than removed even if it becomes empty, so it always needs its index.
        let is_within = to < segment.end && (segment.base_offset < to || at == 0);
        let is_missing = is_within && self.batches_in(segment).is_none();
        is_missing.then(|| self.read_of_index(segment, to, to, 0))
    }

    /// Restores the batch positions of the last segment from its open index, so that it can be truncated.
    pub(super) fn remember_batches(&mut self) {
        let active = self.segments.last_mut().expect("a log has an active segment");
        let open = self
            .open_indexes
            .iter_mut()
            .find(|open| open.segment == active.base_offset);
        if active.forgotten.is_some()
            && let Some(open) = open
        {
            active.forgotten = None;
            active.batches = core::mem::take(&mut open.batches);
        }
    }
}
