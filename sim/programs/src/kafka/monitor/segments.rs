//! Tracks one log by reading its segment files.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use broker_core::protocol::RecordBatch;
use broker_core::types::{LeaderEpoch, Offset};

use crate::kafka::protocol::complete_batches;

/// A replica's log as the checks model it: from offset 0, including the batches that retention or compaction has
/// removed.
#[derive(Default)]
pub(super) struct Log {
    pub batches: Vec<RecordBatch>,
    /// The last batch in the files, with the base offset of its segment and its position there.
    tail: Option<(RecordBatch, Offset, u64)>,
    /// The number of bytes at the end of the log that the node must still sync before it acts on them.
    pub unsynced_bytes: u64,
    /// The base offsets of the batches that were in the files when the node's process ended.
    stored: BTreeSet<Offset>,
    /// The base offsets of the segments after a torn one. Kafka's recovery deletes these segments.
    discarded: BTreeSet<Offset>,
    /// Batches before this offset are missing because of a power loss, not because of retention or compaction.
    hole_end: Offset,
    /// The offset of the first batch that a power loss has removed, or has replaced by undoing a truncation.
    pub lost_from: Option<Offset>,
}

/// How a log has changed.
#[derive(Default)]
pub(super) struct Change {
    pub truncated_to: Option<Offset>,
    pub appended: Vec<RecordBatch>,
    /// The base offset of the oldest segment.
    pub start: Offset,
}

impl Log {
    pub fn end(&self) -> Offset {
        self.batches.last().map_or(Offset::ZERO, RecordBatch::next_offset)
    }

    /// The batches from the one that contains `offset` to the end.
    pub fn from(&self, offset: Offset) -> &[RecordBatch] {
        &self.batches[self.batches.partition_point(|batch| batch.next_offset() <= offset)..]
    }

    /// This log's copy of a batch. A leader epoch has only one batch at each offset.
    pub fn find(&self, batch: &RecordBatch) -> Option<&RecordBatch> {
        let identity = |batch: &RecordBatch| (batch.base_offset(), batch.leader_epoch());
        self.from(batch.base_offset())
            .first()
            .filter(|copy| identity(copy) == identity(batch))
    }

    /// The last batch that lies entirely before the unsynced bytes.
    pub fn last_synced(&self) -> Option<&RecordBatch> {
        let mut later_bytes = 0;
        self.batches.iter().rfind(|batch| {
            let is_synced = later_bytes >= self.unsynced_bytes;
            later_bytes += batch.size();
            is_synced
        })
    }

    /// Records which batches are in the files, and so could be lost in a power loss, and which segments Kafka will
    /// delete at its next start.
    pub fn scan_files(&mut self, folder: &Path) -> io::Result<()> {
        self.stored.clear();
        let mut bases = segment_bases(folder)?.into_iter();
        for base in bases.by_ref() {
            let bytes = fs::read(segment_path(folder, base))?;
            let mut unread = bytes.len();
            for batch in complete_batches(bytes.into()) {
                unread -= batch.bytes().len();
                self.stored.insert(batch.base_offset());
            }
            if unread > 0 {
                break;
            }
        }
        self.discarded = bases.collect();
        Ok(())
    }

    /// Updates this log to what Kafka will recover after a power loss. [`Log::scan_files`] must have run before the
    /// power loss.
    ///
    /// Kafka truncates a log at a torn batch, but does not notice if a closed segment has lost whole batches.
    pub fn lose_power(&mut self, folder: &Path) -> io::Result<()> {
        let before = std::mem::take(&mut self.stored);
        self.scan_files(folder)?;
        let lost = &before - &self.stored;
        self.batches.retain(|batch| !lost.contains(&batch.base_offset()));
        self.hole_end = lost.last().map_or(self.hole_end, |last| last.plus(1));
        self.tail = None;
        self.unsynced_bytes = 0;
        let change = self.read(folder, &Log::default())?;
        self.lost_from = lost.into_iter().chain(change.truncated_to).min();
        Ok(())
    }

    /// Catches up with the files. Batches that were removed before this replica copied them are taken from `leader`.
    pub fn read(&mut self, folder: &Path, leader: &Log) -> io::Result<Change> {
        let mut bases = segment_bases(folder)?;
        self.discarded.retain(|base| bases.contains(base));
        bases.retain(|base| !self.discarded.contains(base));
        let (Some(&start), Some(&active)) = (bases.first(), bases.last()) else {
            return Ok(Change::default());
        };
        let found = self.read_batches(folder, &bases)?;
        let end = found.last().map_or(active, |last| last.next_offset().max(active));
        let replaced = found.iter().find(|batch| self.find(batch).is_none());
        let intact_end = replaced.map_or(end, RecordBatch::base_offset);
        let kept = self.batches.len() - self.from(intact_end).len();
        let truncated_to = self.batches.get(kept).map(RecordBatch::base_offset);
        self.batches.truncate(kept);
        self.hole_end = self.hole_end.min(intact_end);
        for batch in found.iter().filter(|batch| batch.base_offset() >= intact_end) {
            self.fill_gap(batch.base_offset(), leader);
            self.batches.push(leader.find(batch).unwrap_or(batch).clone());
        }
        self.fill_gap(end, leader);
        Ok(Change {
            truncated_to,
            appended: self.batches[kept..].to_vec(),
            start,
        })
    }

    fn fill_gap(&mut self, end: Offset, leader: &Log) {
        let missing = leader
            .from(self.end())
            .iter()
            .skip_while(|batch| batch.base_offset() < self.hole_end)
            .take_while(|batch| batch.next_offset() <= end);
        self.batches.extend(missing.cloned());
    }

    /// Reads from the last known batch if it is still at the same position, and otherwise from the start.
    fn read_batches(&mut self, folder: &Path, bases: &[Offset]) -> io::Result<Vec<RecordBatch>> {
        if let Some((last, base, position)) = self.tail.take() {
            let found = self.read_from(folder, bases, base, position)?;
            if found.first().is_some_and(|first| first.bytes() == last.bytes()) {
                return Ok(found);
            }
        }
        self.read_from(folder, bases, Offset::ZERO, 0)
    }

    fn read_from(&mut self, folder: &Path, bases: &[Offset], first: Offset, skip: u64) -> io::Result<Vec<RecordBatch>> {
        let mut found = Vec::new();
        for &base in bases.iter().filter(|base| **base >= first) {
            let mut file = File::open(segment_path(folder, base))?;
            let mut position = file.seek(SeekFrom::Start(if base == first { skip } else { 0 }))?;
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            for batch in complete_batches(bytes.into()) {
                self.tail = Some((batch.clone(), base, position));
                position += batch.size();
                found.push(batch);
            }
        }
        Ok(found)
    }
}

fn segment_path(folder: &Path, base: Offset) -> PathBuf {
    folder.join(format!("{:020}.log", base.0))
}

pub(super) fn active_segment(folder: &Path) -> io::Result<Option<PathBuf>> {
    Ok(segment_bases(folder)?.last().map(|base| segment_path(folder, *base)))
}

fn segment_bases(folder: &Path) -> io::Result<Vec<Offset>> {
    let mut bases = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let base = name.to_str().and_then(|name| name.strip_suffix(".log")?.parse().ok());
        bases.extend(base.map(Offset));
    }
    bases.sort();
    Ok(bases)
}

/// The latest epoch in a replica's checkpoint. A leader adds its epoch there as soon as it takes over.
pub(super) fn latest_epoch(folder: &Path) -> Option<LeaderEpoch> {
    let checkpoint = fs::read_to_string(folder.join("leader-epoch-checkpoint")).ok()?;
    let (epoch, _start_offset) = checkpoint.lines().next_back()?.split_once(' ')?;
    epoch.parse().ok().map(LeaderEpoch)
}
