//! One node's disk: a page cache over durable storage, with no more guarantees than `crate::disk` gives.

use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::disk::{DiskOp, DiskReply, FileName, SECTOR};
use crate::machine::Instant;
use crate::protocol::RecordBatch;
use crate::random::Random;
use crate::sorted::SortedMap;
use crate::types::{LeaderEpoch, Offset};

#[derive(Default)]
pub(super) struct Disk {
    files: SortedMap<FileName, File>,
    /// Operations in progress, by number. When the node stops, they are dropped without completing.
    pending: SortedMap<u64, (FileName, Effect)>,
    next: u64,
}

#[derive(Default)]
struct File {
    cached: Vec<u8>,
    durable: Vec<u8>,
    /// Operations on one file complete in order.
    busy_until: Instant,
}

enum Effect {
    Sync(Vec<u8>),
    Replace(Bytes),
    Read(Bytes),
}

/// The parts of a batch that matter when comparing logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub base: Offset,
    pub next: Offset,
    pub epoch: LeaderEpoch,
    pub crc: u32,
}

impl Entry {
    pub fn of(batch: &RecordBatch) -> Entry {
        Entry {
            base: batch.base_offset(),
            next: batch.next_offset(),
            epoch: batch.leader_epoch(),
            crc: batch.crc(),
        }
    }
}

impl Disk {
    /// Starts an operation. Returns its completion time and number, or `None` if it has no reply.
    pub fn submit(&mut self, now: Instant, latency: Duration, what: DiskOp) -> Option<(Instant, u64)> {
        let (file, effect) = match what {
            DiskOp::Write { file, at, bytes } => {
                let cached = &mut self.files.entry(file).or_default().cached;
                assert!(at as usize <= cached.len(), "{file}: a write past the end");
                cached.truncate(at as usize);
                cached.extend_from_slice(&bytes);
                return None;
            }
            DiskOp::Truncate { file, len } => {
                self.files.entry(file).or_default().cached.truncate(len as usize);
                return None;
            }
            DiskOp::Link { .. } => unreachable!("the metadata log does not defer deletions"),
            DiskOp::Remove { file } => {
                self.files.remove(&file);
                return None;
            }
            DiskOp::Sync { file } => (file, Effect::Sync(self.files.entry(file).or_default().cached.clone())),
            DiskOp::Replace { file, bytes } => (file, Effect::Replace(bytes)),
            DiskOp::Read { file, at, len } => {
                let cached = &self.files.entry(file).or_default().cached;
                let from = cached.len().min(at as usize);
                let to = cached.len().min((at + len) as usize);
                (file, Effect::Read(Bytes::copy_from_slice(&cached[from..to])))
            }
            DiskOp::List => unreachable!("the quorum lists no files"),
        };
        let state = self.files.entry(file).or_default();
        state.busy_until = state.busy_until.max(now + latency);
        let at = state.busy_until;
        self.next += 1;
        self.pending.insert(self.next, (file, effect));
        Some((at, self.next))
    }

    /// Completes an operation. `None` if the node stopped in the meantime.
    pub fn complete(&mut self, number: u64) -> Option<(FileName, DiskReply)> {
        let (file, effect) = self.pending.remove(&number)?;
        let state = self.files.entry(file).or_default();
        let reply = match effect {
            Effect::Sync(content) => {
                state.durable = content;
                DiskReply::Done
            }
            Effect::Replace(bytes) => {
                state.cached = bytes.to_vec();
                state.durable = bytes.to_vec();
                DiskReply::Done
            }
            Effect::Read(bytes) => DiskReply::Data(bytes),
        };
        Some((file, reply))
    }

    /// Simulates a process kill: the page cache survives, and each pending file replacement may or may not take effect.
    pub fn kill(&mut self, rng: &mut Random) {
        for (_, (file, effect)) in core::mem::take(&mut self.pending) {
            if let Effect::Replace(bytes) = effect
                && rng.chance(0.5)
            {
                let state = self.files.entry(file).or_default();
                state.cached = bytes.to_vec();
                state.durable = bytes.to_vec();
            }
        }
        for state in self.files.values_mut() {
            state.busy_until = Instant(0);
        }
    }

    /// Simulates a power loss: a random subset of the unsynced sectors survives.
    pub fn lose_power(&mut self, rng: &mut Random) {
        self.kill(rng);
        for state in self.files.values_mut() {
            let (old, new) = (state.durable.len(), state.cached.len());
            let len = rng.within(old.min(new) as u64..=old.max(new) as u64) as usize;
            let mut content = alloc::vec![0; len];
            for (sector, bytes) in content.chunks_mut(SECTOR as usize).enumerate() {
                let source = match rng.chance(0.5) {
                    true => &state.durable,
                    false => &state.cached,
                };
                let from = sector * SECTOR as usize;
                let kept = source.len().saturating_sub(from).min(bytes.len());
                bytes[..kept].copy_from_slice(&source[from.min(source.len())..][..kept]);
            }
            state.cached.clone_from(&content);
            state.durable = content;
        }
    }

    /// The file's current content, including unsynced writes.
    pub fn content(&self, file: FileName) -> Bytes {
        let state = self.files.get(&file);
        state
            .map(|state| Bytes::copy_from_slice(&state.cached))
            .unwrap_or_default()
    }

    /// The file's durable content.
    pub fn durable(&self, file: FileName) -> Bytes {
        let state = self.files.get(&file);
        state
            .map(|state| Bytes::copy_from_slice(&state.durable))
            .unwrap_or_default()
    }

    /// The segments of the metadata log, by base offset.
    pub fn segments(&self) -> Vec<(Offset, Bytes)> {
        let segments = self.files.keys().filter_map(|file| match file {
            FileName::Segment { base_offset, .. } => Some((*base_offset, self.content(*file))),
            _ => None,
        });
        segments.collect()
    }

    /// The batches that are guaranteed to survive a power loss.
    pub fn durable_entries(&self) -> Vec<Entry> {
        let mut entries: Vec<Entry> = Vec::new();
        for file in self.files.keys() {
            if !matches!(file, FileName::Segment { .. }) {
                continue;
            }
            let mut rest = self.durable(*file);
            while let Ok(batch) = RecordBatch::parse(&rest) {
                let _read = rest.split_to(batch.bytes().len());
                let entry = Entry::of(&batch);
                if entry.base != entries.last().map_or(Offset::ZERO, |last| last.next) {
                    return entries;
                }
                entries.push(entry);
            }
        }
        entries
    }
}
