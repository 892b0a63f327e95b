//! The unsynced writes and resizes of one file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rand_chacha::ChaCha8Rng;

use super::events::{ChangeKind, Undone};
use super::log::{Durable, Entry, Log, Sequence, draw};
use crate::clock::{Nanos, SECOND};
use crate::network::HostId;

/// A disk writes this many bytes atomically.
const SECTOR: u64 = 512;
/// Once a file's log holds more overwritten bytes than this, the file is written back early, as under memory pressure.
const MAX_SAVED: u64 = 64 << 20;
/// `close` is not trapped, so a truncated file is assumed to be rewritten and closed within this time.
const REWRITE: Nanos = SECOND / 10;

#[derive(Default)]
pub(super) struct Contents {
    log: Log<UndoData>,
    /// How many overwritten bytes the log holds.
    saved: u64,
    /// The host that made all the changes in the log.
    pub owner: Option<HostId>,
    /// The hosts that have ever written or mapped the file.
    pub writers: BTreeSet<HostId>,
    /// Whether the file has had a shared writable mapping, so that it may have changes that the log lacks.
    pub is_mapped: bool,
}

/// The data needed to undo a change: the file's previous size and the bytes that were overwritten.
pub(super) struct UndoData {
    pub size: u64,
    /// The previous bytes from the start of the change's [`extent`]. Empty for an append.
    pub bytes: Vec<u8>,
}

/// Which of a file's unsynced changes survive a power loss.
#[derive(Clone, Copy)]
pub(super) enum Kept {
    Nothing,
    Prefix,
    PrefixPerSector,
}

/// The byte range that a change writes, adds or truncates.
pub(super) fn extent(kind: &ChangeKind) -> Range<u64> {
    match *kind {
        ChangeKind::Write { offset, length } => offset..offset.saturating_add(length),
        ChangeKind::Resize { from, to } => from.min(to)..from.max(to),
        ChangeKind::Create | ChangeKind::Remove | ChangeKind::Rename { .. } => 0..0,
    }
}

impl UndoData {
    /// Saves the bytes that a change is about to destroy. `None` if they cannot be read or exceed [`MAX_SAVED`].
    pub fn read(path: &Path, size: u64, kind: &ChangeKind) -> Option<UndoData> {
        let extent = extent(kind);
        let length = extent.end.min(size).saturating_sub(extent.start);
        let mut bytes = (length <= MAX_SAVED).then(|| vec![0; length as usize])?;
        if length > 0 {
            // Open the file again, since the program's descriptor may be write-only.
            File::open(path).ok()?.read_exact_at(&mut bytes, extent.start).ok()?;
        }
        Some(UndoData { size, bytes })
    }
}

impl Contents {
    pub fn push(&mut self, host: HostId, entry: Entry<UndoData>) {
        // Commit another host's earlier changes first, because undoing them would destroy this one.
        if self.owner.replace(host) != Some(host) || self.saved > MAX_SAVED {
            self.commit(Durable::All);
        }
        self.commit(Durable::WrittenBackBy(entry.time));
        self.saved += entry.undo.bytes.len() as u64;
        self.log.push_back(entry);
    }

    pub fn commit(&mut self, durable: Durable) {
        for entry in durable.drain(&mut self.log) {
            self.saved -= entry.undo.bytes.len() as u64;
        }
    }

    pub fn oldest(&self) -> Option<Sequence> {
        self.log.front().map(|entry| entry.sequence)
    }

    /// If the log starts with a truncation to zero, the last change that is part of rewriting the file.
    pub fn end_of_rewrite(&self) -> Option<&Entry<UndoData>> {
        let truncation = self
            .log
            .front()
            .filter(|entry| matches!(entry.change.kind, ChangeKind::Resize { to: 0, .. }))?;
        self.log.iter().rfind(|entry| entry.time <= truncation.time + REWRITE)
    }

    pub fn is_dirty(&self) -> bool {
        self.is_mapped || !self.log.is_empty()
    }

    pub fn lowest_offset(&self) -> Option<u64> {
        self.log.iter().map(|entry| extent(&entry.change.kind).start).min()
    }

    /// Undoes the changes that `kept` does not preserve, newest first.
    pub fn undo(&self, file: &File, kept: Kept, random: &mut ChaCha8Rng) -> io::Result<Option<(Sequence, Undone)>> {
        let is_resize = |entry: &Entry<UndoData>| matches!(entry.change.kind, ChangeKind::Resize { .. });
        let prefix = match kept {
            Kept::Nothing => 0,
            Kept::Prefix => draw(random, self.log.len()),
            // A resize is atomic, so only the writes after the last one can be torn.
            Kept::PrefixPerSector => self.log.iter().rposition(is_resize).map_or(0, |last| last + 1),
        };
        let mut sector_prefixes = BTreeMap::new();
        let mut earliest = None;
        let mut calls = 0;
        let mut bytes = 0;
        for (index, entry) in self.log.iter().enumerate().skip(prefix).rev() {
            let extent = extent(&entry.change.kind);
            let is_lost = |part: &Range<u64>| {
                let sector = sector_prefixes.entry(part.start / SECTOR);
                index >= *sector.or_insert_with(|| prefix + draw(random, self.log.len() - prefix))
            };
            let lost = match kept {
                Kept::Nothing | Kept::Prefix => vec![extent],
                Kept::PrefixPerSector => sectors(extent).filter(is_lost).collect(),
            };
            for part in lost.iter().rev() {
                let count = restore(file, entry, part)?;
                bytes += if is_resize(entry) { 0 } else { count };
            }
            if !lost.is_empty() {
                calls += 1;
                earliest = Some(entry);
            }
        }
        Ok(earliest.map(|entry| entry.undone(calls, bytes)))
    }
}

fn sectors(extent: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let numbers = extent.start / SECTOR..extent.end.div_ceil(SECTOR);
    numbers.map(move |number| extent.start.max(number * SECTOR)..extent.end.min((number + 1) * SECTOR))
}

/// Undoes a `part` of a change's extent, and returns how many bytes that replaces or removes.
fn restore(file: &File, entry: &Entry<UndoData>, part: &Range<u64>) -> io::Result<u64> {
    let before = &entry.undo;
    let start = extent(&entry.change.kind).start;
    let position = |offset: u64| ((offset - start) as usize).min(before.bytes.len());
    let old = &before.bytes[position(part.start)..position(part.end)];
    file.write_all_at(old, part.start)?;
    if part.end <= before.size {
        return Ok(old.len() as u64);
    }
    // Cut the file at the first appended sector that is lost, as ext4 would: it updates the size after the data.
    let end = if part.start == start {
        before.size
    } else {
        part.start.max(before.size)
    };
    let size = file.metadata()?.len();
    file.set_len(end.min(size))?;
    Ok(old.len() as u64 + size.saturating_sub(end))
}
