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
/// A file with more overwritten bytes is written back early, as under memory pressure.
const MAX_SAVED: u64 = 64 << 20;
/// `close` is not trapped, so a truncated file is taken to be written and closed within this time.
const REWRITE: Nanos = SECOND / 10;

#[derive(Default)]
pub(super) struct Contents {
    log: Log<Before>,
    /// How many overwritten bytes the log holds.
    saved: u64,
    /// The host that made all the changes in the log.
    pub owner: Option<HostId>,
    /// The hosts that have ever written or mapped it.
    pub writers: BTreeSet<HostId>,
    /// It has been mapped writable and shared, so it may have changes that the log lacks.
    pub is_mapped: bool,
}

/// A file as it was before a change.
pub(super) struct Before {
    pub size: u64,
    /// From the start of the change's [`extent`]. An append has none.
    pub bytes: Vec<u8>,
}

/// What a file keeps of its log at a power loss.
#[derive(Clone, Copy)]
pub(super) enum Kept {
    Nothing,
    Prefix,
    PrefixPerSector,
}

/// The bytes that a change writes, adds or cuts off.
pub(super) fn extent(kind: &ChangeKind) -> Range<u64> {
    match *kind {
        ChangeKind::Write { offset, length } => offset..offset.saturating_add(length),
        ChangeKind::Resize { from, to } => from.min(to)..from.max(to),
        ChangeKind::Create | ChangeKind::Remove | ChangeKind::Rename { .. } => 0..0,
    }
}

impl Before {
    /// Saves what a change is about to destroy, unless that is unreadable or too much.
    pub fn read(path: &Path, size: u64, kind: &ChangeKind) -> Option<Before> {
        let extent = extent(kind);
        let length = extent.end.min(size).saturating_sub(extent.start);
        let mut bytes = (length <= MAX_SAVED).then(|| vec![0; length as usize])?;
        if length > 0 {
            // The program's own descriptor may be write-only.
            File::open(path).ok()?.read_exact_at(&mut bytes, extent.start).ok()?;
        }
        Some(Before { size, bytes })
    }
}

impl Contents {
    pub fn push(&mut self, host: HostId, entry: Entry<Before>) {
        // Undoing another host's earlier changes would destroy this one.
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

    /// If the log begins with a truncation to nothing, the last change that belongs to the new version.
    pub fn end_of_rewrite(&self) -> Option<&Entry<Before>> {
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

    /// Undoes what is not `kept`, the latest change first.
    pub fn undo(&self, file: &File, kept: Kept, random: &mut ChaCha8Rng) -> io::Result<Option<(Sequence, Undone)>> {
        let is_resize = |entry: &Entry<Before>| matches!(entry.change.kind, ChangeKind::Resize { .. });
        let prefix = match kept {
            Kept::Nothing => 0,
            Kept::Prefix => draw(random, self.log.len()),
            // A resize is not torn.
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
fn restore(file: &File, entry: &Entry<Before>, part: &Range<u64>) -> io::Result<u64> {
    let before = &entry.undo;
    let start = extent(&entry.change.kind).start;
    let position = |offset: u64| ((offset - start) as usize).min(before.bytes.len());
    let old = &before.bytes[position(part.start)..position(part.end)];
    file.write_all_at(old, part.start)?;
    if part.end <= before.size {
        return Ok(old.len() as u64);
    }
    // A file ends at the first appended sector that is lost, as on ext4, which stores the size after the data.
    let end = if part.start == start {
        before.size
    } else {
        part.start.max(before.size)
    };
    let size = file.metadata()?.len();
    file.set_len(end.min(size))?;
    Ok(old.len() as u64 + size.saturating_sub(end))
}
