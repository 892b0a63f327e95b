//! Log recovery: finds the longest prefix of intact, contiguous batches, and the repairs that the disk needs.
//!
//! A power loss may leave any part of what was not synced: whole batches missing, torn ones, or batches that were cut.
//! Nothing was written over these, so a batch that looks intact is one that was appended: base offset and leader epoch
//! lie outside the CRC. What was synced is a prefix of the log, and intact batches that continue it are the log's own,
//! so keeping the longest such prefix keeps everything that was ever promised.
//!
//! Of a segment with an [index](super::index) only what comes behind that is read.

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

/// What a disk has of a log.
#[derive(Clone, Default, Debug)]
pub struct LogFiles {
    /// The content of the file that says where it begins, if there is one.
    pub beginning: Bytes,
    /// Its segments by base offset, ascending: all of each, or what comes behind its index.
    pub segments: Vec<(Offset, Bytes)>,
    /// The indexes that were found to be right, by base offset.
    pub indexes: SortedMap<Offset, SegmentIndex>,
}

impl LogFiles {
    /// Removes all segments if the one is missing with which the log begins. A power loss may keep the name of a file and not that of
    /// an older one, and a replica that went on with the rest would count as having the records before.
    pub fn remove_behind_gap(&mut self, ctx: &mut Context<'_>, partition: TopicPartition) {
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

/// A log rebuilt from its files, and what the disk needs to agree with it.
pub struct Recovered {
    /// The log.
    pub log: Log,
    /// Files to cut and remove, in order, then syncs of those that are kept and not empty.
    pub repairs: Vec<DiskOp>,
    /// Bytes behind the last intact batch that the repairs cut.
    pub cut_bytes: u64,
    /// The batches that were read, oldest first: not those that are known by indexes.
    pub batches: Vec<RecordBatch>,
    /// Its segments as they were found, without those that had been deleted.
    pub files: Vec<FoundSegment>,
}

impl Recovered {
    /// Asks the disk for the repairs, states `LogRecovered`, and returns the log, which waits for the answers to the
    /// repairs' own syncs. (Who asks for the repairs without this must `flush` the log for `flushed_end` to move.)
    pub fn repair(self, ctx: &mut Context<'_>) -> Log {
        self.repair_and(ctx, |out, fact| out.trace(Event::LogRecovered(fact)))
    }

    /// The same, but `trace` states the fact.
    pub(super) fn repair_and(
        mut self,
        ctx: &mut Context<'_>,
        trace: impl FnOnce(&mut Outbox, trace::LogRecovered),
    ) -> Log {
        // The tail must not keep whole segments in memory for the few batches that it has of them.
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
        self.log.asked_end = self.log.log_end_offset();
        self.log.remove_next(ctx);
        self.log.trim_epoch_checkpoint(ctx);
        let fact = trace::LogRecovered {
            partition: self.log.partition,
            log_start_offset: self.log.log_start_offset(),
            log_end_offset: self.log.log_end_offset(),
            cut_bytes: self.cut_bytes,
            batches: self.batches,
            files: self.files,
        };
        trace(ctx.out, fact);
        // What indexes speak of is durable already.
        self.log.advance_flushed_end(ctx);
        self.log
    }
}

impl Log {
    /// Rebuilds a log from its files: keeps the longest prefix of intact, contiguous batches and drops everything behind
    /// it, and the segments that had been deleted. A pure function; the caller carries the repairs
    /// out before anything else and states `LogRecovered`, or lets [`Recovered::repair`] do both. All that is kept
    /// counts as flushed only after the first sync, so `flushed_end` starts at the log start and syncs are among the
    /// repairs.
    ///
    /// A batch is cut, and all behind it, when its length, magic or CRC is wrong, when its base offset does not follow
    /// the batch before it (or is not its segment's, for the first), and when its leader epoch is below the one before.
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
        // They go once it is durable where the log begins: it may not have been when the process ended.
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
                // The cleaner had put its records into the one before.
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
                recovered.take_in_segment(base_offset, known, &bytes)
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
                recovered.log.note_cut();
            }
            if cut > 0 && has_index {
                recovered.repairs.push(DiskOp::Remove { file: index_file });
            }
        }
        // What a file says of the start is a hint.
        let log = &mut recovered.log;
        log.start = start.clamp(first, log.log_end_offset());
        // A checkpoint beyond the end is that of records which are lost.
        if cleaned_end <= log.log_end_offset() {
            log.cleaned_end = cleaned_end.max(first);
        }
        if log.start < start || log.cleaned_end < cleaned_end {
            // It would count again once the log has grown, and hide records that nobody has deleted.
            recovered.repairs.push(DiskOp::Replace {
                file: FileName::LogBeginning { partition },
                bytes: log.beginning.encode(log.start, log.cleaned_end),
            });
        }
        log.epoch_before_start = log.beginning.epoch;
        log.forget_epochs_before_start();
        log.restore_epochs();
        // Any file may have been cut, here or by the process before; but then its index is gone.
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

/// Whether a file has only whole batches, which end at `end` at the latest.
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
    /// Takes in the intact batches that continue the log, and returns how many bytes they take.
    fn take_in_segment(&mut self, base_offset: Offset, known: Option<SegmentIndex>, bytes: &Bytes) -> u64 {
        let mut rest = bytes.clone();
        let mut kept = 0;
        if let Some(known) = known {
            kept = known.size();
            if !self.log.take_in_index(base_offset, known) {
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
            // A segment without a batch of the log is not part of it, except the first.
            if kept == 0 && base_offset != self.log.active().base_offset {
                self.log.segments.push(Segment::new(base_offset));
            }
            let _read = rest.split_to(batch.bytes().len());
            kept += batch.size();
            self.batches.push(batch.clone());
            self.log.take_in(batch);
        }
        kept
    }
}
