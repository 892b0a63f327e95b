//! Log recovery: finds the longest prefix of intact, contiguous batches, and the repairs that the disk needs.
//!
//! A power loss may leave any part of the unsynced data: missing batches, torn batches, or truncated batches that
//! reappear. The log never overwrites such bytes, so a batch that looks intact was really appended, even though the CRC
//! does not cover its base offset and leader epoch. The synced data is a prefix of the log, and intact batches that
//! continue it belong to the log, so the longest such prefix contains everything that was guaranteed to be durable.
//!
//! If a segment has an [index](super::index), only the part after the indexed batches is read.

use alloc::vec::Vec;

use bytes::Bytes;

use super::beginning::Beginning;
use super::segment::Segment;
use super::{Log, LogConfig, SegmentIndex, index};
use crate::disk::{DiskOp, FileName};
use crate::machine::{Context, Outbox};
use crate::protocol::RecordBatch;
use crate::sorted::SortedMap;
use crate::trace::{self, Branch, Event, FoundSegment};
use crate::types::{Offset, TopicPartition};

/// The files of one log, as read from disk.
#[derive(Clone, Default, Debug)]
pub struct LogFiles {
    /// The content of the `log-beginning` file. Empty if there is none.
    pub beginning: Bytes,
    /// The segments in ascending order of base offset, each with the bytes that its index does not cover.
    pub segments: Vec<(Offset, Bytes)>,
    /// The indexes that match their segments, by base offset.
    pub indexes: SortedMap<Offset, SegmentIndex>,
}

impl LogFiles {
    /// Removes all segments if the log's first one is missing. A power loss may keep a file's directory entry and lose
    /// that of an older file, and a replica that continued with the remaining segments would be assumed to have the
    /// earlier records too.
    pub fn remove_after_gap(&mut self, ctx: &mut Context<'_>, partition: TopicPartition) {
        let begins = Beginning::decode(&self.beginning).map_or(Offset::ZERO, |(beginning, ..)| beginning.base);
        if self.segments.iter().any(|(base_offset, _)| *base_offset == begins) {
            return;
        }
        for (base_offset, _) in self.segments.extract_if(.., |(base_offset, _)| *base_offset > begins) {
            ctx.out.reached(Branch::SegmentsBehindGap);
            ctx.out.remove_file(FileName::Segment { partition, base_offset });
            ctx.out.remove_file(index::file(partition, base_offset));
        }
    }
}

impl From<Vec<(Offset, Bytes)>> for LogFiles {
    fn from(segments: Vec<(Offset, Bytes)>) -> LogFiles {
        LogFiles {
            segments,
            ..LogFiles::default()
        }
    }
}

/// A log rebuilt from its files, with the disk operations that make the files match it.
pub struct Recovered {
    pub log: Log,
    /// The truncations and removals in order, followed by syncs of the remaining non-empty segments.
    pub repairs: Vec<DiskOp>,
    /// The number of bytes after the last intact batch, which the repairs remove.
    pub cut_bytes: u64,
    /// The batches that were read, oldest first. Excludes those covered by indexes.
    pub batches: Vec<RecordBatch>,
    /// The segments as they were found, except those that had been deleted.
    pub files: Vec<FoundSegment>,
}

impl Recovered {
    /// Issues the repairs, emits `LogRecovered`, and returns the log, which tracks the repairs' syncs. A caller that
    /// issues the repairs itself must `flush` the log for `flushed_end` to advance.
    pub fn repair(self, ctx: &mut Context<'_>) -> Log {
        self.repair_and(ctx, |out, event| out.trace(Event::LogRecovered(event)))
    }

    /// Like [`Recovered::repair`], but passes the `LogRecovered` event to `trace`.
    pub(super) fn repair_and(
        mut self,
        ctx: &mut Context<'_>,
        trace: impl FnOnce(&mut Outbox, trace::LogRecovered),
    ) -> Log {
        // Copy the tail's batches, or they would keep the buffers of whole segments alive.
        if self.batches.len() > self.log.tail.len() {
            self.log.tail.detach();
        }
        for repair in self.repairs {
            let synced = match repair {
                DiskOp::Sync { file } => Some(file),
                _ => None,
            };
            let op = ctx.out.disk(repair);
            if let Some(FileName::Segment { base_offset, .. }) = synced {
                let index = self.log.segment_of(base_offset);
                self.log.note_sync(op, index);
            }
        }
        self.log.requested_end = self.log.log_end_offset();
        self.log.remove_next(ctx);
        self.log.trim_epoch_checkpoint(ctx);
        let event = trace::LogRecovered {
            partition: self.log.partition,
            log_start_offset: self.log.log_start_offset(),
            log_end_offset: self.log.log_end_offset(),
            cut_bytes: self.cut_bytes,
            batches: self.batches,
            files: self.files,
        };
        trace(ctx.out, event);
        // Indexed batches are already durable.
        self.log.advance_flushed_end(ctx);
        self.log
    }
}

impl Log {
    /// Rebuilds a log from its files. Keeps the longest prefix of intact, contiguous batches, and drops everything
    /// after it, as well as segments that had been deleted. This is a pure function: before anything else, the caller
    /// must issue the repairs and emit `LogRecovered`, which [`Recovered::repair`] does. Recovered data counts as
    /// flushed only after a sync, so `flushed_end` starts at the log start offset and the repairs include syncs.
    ///
    /// The log is truncated at the first batch whose length, magic or CRC is wrong, whose base offset does not follow
    /// the previous batch (or match the segment's, for a first batch), or whose leader epoch is below the previous one.
    pub fn recover(partition: TopicPartition, config: LogConfig, files: impl Into<LogFiles>) -> Recovered {
        let LogFiles {
            beginning,
            segments,
            mut indexes,
        } = files.into();
        let found = Beginning::decode(&beginning);
        let begins = found.as_ref().map_or(Offset::ZERO, |(beginning, ..)| beginning.base);
        let (deleted, segments): (Vec<_>, Vec<_>) = segments.into_iter().partition(|(base, _)| *base < begins);
        let first = segments.first().map_or(begins, |(base_offset, _)| *base_offset);
        let mut log = Log::new(partition, config, first);
        let (mut start, mut cleaned_end) = (first, first);
        if let Some((beginning, stored_start, stored_cleaned_end)) = found {
            (start, cleaned_end) = (stored_start, stored_cleaned_end);
            log.set_producers(beginning.producers.clone());
            if let Some(epoch) = beginning.epoch {
                log.epochs.assign(epoch, first);
            }
            log.beginning = beginning;
            log.deleted.has_beginning = true;
        }
        // Queue the deleted segments' files rather than remove them now: the `log-beginning` file must be durable
        // first, and may still be only in the page cache.
        log.deleted.files = deleted.into_iter().map(|(base_offset, _)| base_offset).collect();
        let mut recovered = Recovered {
            log,
            repairs: Vec::new(),
            cut_bytes: 0,
            batches: Vec::new(),
            files: Vec::with_capacity(segments.len()),
        };
        let mut intact = true;
        for (index, (base_offset, bytes)) in segments.into_iter().enumerate() {
            let known = indexes.remove(&base_offset);
            let (known_end, known_bytes) = known
                .as_ref()
                .map_or((base_offset, 0), |known| (known.end(), known.size()));
            recovered.files.push(FoundSegment {
                base_offset,
                known_end,
                known_bytes,
                bytes: bytes.clone(),
            });
            let has_index = known.is_some();
            let end = recovered.log.log_end_offset();
            let file = FileName::Segment { partition, base_offset };
            let index_file = index::file(partition, base_offset);
            if intact && base_offset < end && known_end <= end && ends_by(&bytes, end) {
                // The cleaner had merged this segment into the previous one.
                recovered.repairs.push(DiskOp::Remove { file });
                recovered
                    .repairs
                    .extend(has_index.then_some(DiskOp::Remove { file: index_file }));
                continue;
            }
            if index > 0 {
                intact = intact && base_offset == end;
            }
            let kept = if intact {
                recovered.track_segment(base_offset, known, &bytes)
            } else {
                0
            };
            let cut = known_bytes + bytes.len() as u64 - kept;
            recovered.cut_bytes += cut;
            intact = intact && cut == 0;
            if kept == 0 && index > 0 {
                recovered.repairs.push(DiskOp::Remove { file });
            } else if cut > 0 {
                recovered.repairs.push(DiskOp::Truncate { file, len: kept });
                recovered.log.note_truncation();
            }
            if cut > 0 && has_index {
                recovered.repairs.push(DiskOp::Remove { file: index_file });
            }
        }
        // The stored start offset is only a hint.
        let log = &mut recovered.log;
        log.start = start.clamp(first, log.log_end_offset());
        // A cleaner checkpoint beyond the log end refers to lost records.
        if cleaned_end <= log.log_end_offset() {
            log.cleaned_end = cleaned_end.max(first);
        }
        if log.start < start || log.cleaned_end < cleaned_end {
            // Rewrite the stored offsets that lie beyond the log end. Otherwise they would apply again once the log has
            // grown, and hide records that were never deleted.
            recovered.repairs.push(DiskOp::Replace {
                file: FileName::LogBeginning { partition },
                bytes: log.beginning.encode(log.start, log.cleaned_end),
            });
        }
        log.epoch_before_start = log.beginning.epoch;
        log.forget_epochs_before_start();
        log.restore_epochs();
        // Any segment without an index may have been truncated, by this recovery or by the previous process. Truncation
        // removes the index.
        for segment in &mut recovered.log.segments {
            segment.may_have_cut_bytes = segment.indexed_end == segment.base_offset;
        }
        let segments = recovered.log.segments.iter();
        let not_durable = segments.filter(|segment| segment.flushed_end < segment.end);
        let syncs = not_durable.map(|segment| DiskOp::Sync {
            file: segment.file(partition),
        });
        recovered.repairs.extend(syncs);
        recovered
    }
}

/// Whether `bytes` holds only complete batches, all of which end at or before `end`.
fn ends_by(bytes: &Bytes, end: Offset) -> bool {
    let mut rest = bytes.clone();
    while let Ok(batch) = RecordBatch::parse(&rest) {
        if batch.next_offset() > end {
            return false;
        }
        let _read = rest.split_to(batch.bytes().len());
    }
    rest.is_empty()
}

impl Recovered {
    /// Adds the intact batches of a segment that continue the log, and returns their size in bytes.
    fn track_segment(&mut self, base_offset: Offset, known: Option<SegmentIndex>, bytes: &Bytes) -> u64 {
        let mut rest = bytes.clone();
        let mut kept = 0;
        if let Some(known) = known {
            kept = known.size();
            if !self.log.track_index(base_offset, known) {
                return 0;
            }
        }
        let parse = match self.log.config.quirks.torn_tail_no_crc {
            false => RecordBatch::parse,
            true => RecordBatch::parse_unverified,
        };
        while let Ok(batch) = parse(&rest) {
            if batch.base_offset() != self.log.log_end_offset() || batch.leader_epoch() < self.log.last_epoch() {
                break;
            }
            // A segment joins the log only with its first valid batch. The log's first segment is always kept.
            if kept == 0 && base_offset != self.log.active().base_offset {
                self.log.segments.push(Segment::new(base_offset));
            }
            let _read = rest.split_to(batch.bytes().len());
            kept += batch.size();
            self.batches.push(batch.clone());
            self.log.track(batch);
        }
        kept
    }
}
