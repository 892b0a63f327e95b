//! The disk of one node: the contents that its processes see (the page cache), and those that survive a power loss.
//!
//! Implements the contract of [`broker_core::disk`], without any timing. The world applies an operation when it starts,
//! and reports when a sync or a replacement has completed.

use std::collections::{BTreeMap, VecDeque};

use broker_core::disk::{DiskOp, DiskReply, FileName, SECTOR};
use broker_core::protocol::RecordBatch;
use broker_core::random::Random;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{Offset, TopicPartition};
use bytes::Bytes;

use super::chunk::{self, Chunk};
use super::rope::Rope;

/// A disk that holds more than this many bytes compresses its segments. Smaller trials save the CPU time.
const LARGE_DISK: u64 = 128 << 20;
/// A disk also compresses after this many operations, since each small write has a memory overhead.
const MANY_OPERATIONS: u64 = 100_000;
/// The capacity that a file keeps for pending changes after a sync.
const PENDING_CAPACITY: usize = 256;

/// All files of a node.
#[derive(Default)]
pub struct Disk {
    files: IndexedMap<FileName, Box<File>>,
    /// The sequence number of the latest operation. A sync covers all operations up to the number at which it began.
    sequence: u64,
    /// The file creations and removals that are not durable yet, in order, keyed by folder.
    names: BTreeMap<Option<TopicPartition>, Vec<(u64, FileName)>>,
    /// The total size of all files as processes see them, in bytes.
    size: u64,
    /// The number of files that are log segments.
    segments: u64,
    /// Whether the disk has begun to compress its files.
    is_compressing: bool,
}

/// A file's cached and durable contents.
#[derive(Default)]
struct File {
    /// The contents that processes see. `None` if the file does not exist for them.
    cache: Option<Rope>,
    /// The contents that are certain to survive a power loss. `None` if the file's existence is not durable.
    durable: Option<Rope>,
    /// The changes that lead from the durable contents to the cached ones, in order, with their sequence numbers.
    pending: VecDeque<(u64, Pending)>,
    /// The number of bytes written since the last sync began.
    dirty: u64,
    /// The sequence number at which the latest sync began.
    last_sync: u64,
    /// The memory that writes have taken since the file was last compressed, in bytes.
    uncompressed: u64,
}

/// A change that is not durable yet.
enum Pending {
    Write { at: u64, chunk: Chunk },
    Truncate { len: u64 },
    Replace { bytes: Bytes },
    Remove,
}

impl Pending {
    /// For a write of a batch, the batch's base offset, which is in its first eight bytes.
    fn writes_batch(&self) -> Option<Offset> {
        let Pending::Write { chunk, .. } = self else {
            return None;
        };
        chunk
            .bytes()
            .first_chunk()
            .map(|base| Offset(i64::from_be_bytes(*base)))
    }

    /// Applies the change to `image`, the contents of its file.
    fn apply(&self, image: &mut Option<Rope>) {
        match self {
            Pending::Write { at, chunk } => image.get_or_insert_default().write(*at, chunk.clone()),
            Pending::Truncate { len } => image.get_or_insert_default().truncate(*len),
            Pending::Replace { bytes } => image.insert(Rope::default()).write(0, bytes.clone().into()),
            Pending::Remove => *image = None,
        }
    }

    /// The number of bytes that the change writes in place.
    fn written(&self) -> u64 {
        match self {
            Pending::Write { chunk, .. } => chunk.len() as u64,
            Pending::Truncate { .. } | Pending::Replace { .. } | Pending::Remove => 0,
        }
    }
}

/// The sequence number of the last operation that a sync covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SyncPoint(u64);

impl Disk {
    /// Carries out an operation instantly, for callers without a simulated world. `None` for an operation that has no
    /// reply.
    pub fn execute(&mut self, what: DiskOp) -> Option<DiskReply> {
        match what {
            DiskOp::List => return Some(DiskReply::Files(self.list())),
            DiskOp::Read { file, at, len } => return Some(DiskReply::Data(self.read(file, at, len))),
            DiskOp::Sync { file } => {
                let (point, _) = self.sync(file);
                self.done(file, point);
                return Some(DiskReply::Done);
            }
            DiskOp::Replace { file, bytes } => {
                let point = self.replace(file, bytes);
                self.done(file, point);
                return Some(DiskReply::Done);
            }
            DiskOp::Write { file, at, bytes } => self.write(file, at, bytes),
            DiskOp::Truncate { file, len } => self.truncate(file, len),
            DiskOp::Link { file, link } => self.link(file, link),
            DiskOp::Remove { file } => self.remove(file),
        }
        None
    }

    /// Every file with its length, sorted by name.
    pub fn list(&self) -> Vec<(FileName, u64)> {
        let seen = self.files.iter();
        seen.filter_map(|(name, file)| Some((*name, file.cache.as_ref()?.len())))
            .collect()
    }

    /// At most `len` bytes from `at`; a missing file is empty.
    pub(super) fn read(&self, name: FileName, at: u64, len: u64) -> Bytes {
        self.slice(name, at, len).join()
    }

    /// Like [`Disk::read`], but without joining the chunks.
    pub(super) fn slice(&self, name: FileName, at: u64, len: u64) -> Rope {
        let cache = self.files.get(&name).and_then(|file| file.cache.as_ref());
        cache.map_or_else(Rope::default, |cache| cache.slice(at, len))
    }

    /// Writes `bytes` at position `at` of the cached file.
    ///
    /// # Panics
    /// If `at` is past the end of the file: state machines never leave holes.
    #[inline]
    pub(super) fn write(&mut self, name: FileName, at: u64, bytes: Bytes) {
        self.sequence += 1;
        let file = self.files.entry(name).or_default();
        if file.cache.is_none() {
            self.names
                .entry(partition_of(name))
                .or_default()
                .push((self.sequence, name));
            self.segments += is_segment(name);
        }
        let cache = file.cache.get_or_insert_default();
        assert!(
            at <= cache.len(),
            "write at {at} of {name:?}, which ends at {}",
            cache.len()
        );
        let before = cache.len();
        cache.write(at, bytes.clone().into());
        self.size += cache.len() - before;
        file.dirty += bytes.len() as u64;
        file.uncompressed += (bytes.len() + chunk::CHUNK_OVERHEAD) as u64;
        let chunk = bytes.into();
        file.pending.push_back((self.sequence, Pending::Write { at, chunk }));
        if file.should_compress() && is_large(self.size, self.sequence) {
            file.compress();
            if !self.is_compressing {
                self.start_compressing();
            }
        }
    }

    /// Compresses the existing files once. Segments that were closed while the disk was small get no more writes, so
    /// nothing else would compress them.
    #[cold]
    fn start_compressing(&mut self) {
        self.is_compressing = true;
        for file in self.files.values_mut() {
            if file.should_compress() {
                file.compress();
            }
        }
    }

    /// Truncates the cached file, if it exists.
    pub(super) fn truncate(&mut self, name: FileName, len: u64) {
        self.sequence += 1;
        let Some(file) = self.files.get_mut(&name) else { return };
        let Some(cache) = &mut file.cache else { return };
        self.size -= cache.len().saturating_sub(len);
        cache.truncate(len);
        file.pending.push_back((self.sequence, Pending::Truncate { len }));
    }

    /// Gives the cached file a second name, which is durable once synced. The bytes count twice until the first name is
    /// removed.
    pub(super) fn link(&mut self, name: FileName, link: FileName) {
        if let Some(cache) = self.files.get(&name).and_then(|file| file.cache.clone()) {
            self.size += cache.len();
            let replaced = self.files.entry(link).or_default().cache.replace(cache);
            self.size -= replaced.map_or(0, |replaced| replaced.len());
        }
    }

    /// Removes the cached file, if it exists.
    pub(super) fn remove(&mut self, name: FileName) {
        self.sequence += 1;
        let Some(file) = self.files.get_mut(&name) else { return };
        if let Some(cache) = file.cache.take() {
            self.size -= cache.len();
            self.segments -= is_segment(name);
            file.pending.push_back((self.sequence, Pending::Remove));
            self.names
                .entry(partition_of(name))
                .or_default()
                .push((self.sequence, name));
        }
    }

    /// Replaces the cached file; durable once [`Disk::done`] is called with the returned point.
    pub(super) fn replace(&mut self, name: FileName, bytes: Bytes) -> SyncPoint {
        self.sequence += 1;
        let file = self.files.entry(name).or_default();
        let mut cache = Rope::default();
        cache.write(0, bytes.clone().into());
        self.size += cache.len();
        match file.cache.replace(cache) {
            Some(before) => self.size -= before.len(),
            None => self.segments += is_segment(name),
        }
        file.pending.push_back((self.sequence, Pending::Replace { bytes }));
        SyncPoint(self.sequence)
    }

    /// Begins a sync. Returns the point that it covers, and the number of bytes that it has to write.
    pub(super) fn sync(&mut self, name: FileName) -> (SyncPoint, u64) {
        let dirty = self.files.get_mut(&name).map_or(0, |file| {
            file.last_sync = self.sequence;
            std::mem::take(&mut file.dirty)
        });
        (SyncPoint(self.sequence), dirty)
    }

    /// Completes a sync or replacement of `name`. The changes up to `point` become durable, and so do earlier creations
    /// and removals in the same folder, although a new file may still be empty.
    pub(super) fn done(&mut self, name: FileName, point: SyncPoint) {
        if let Some(file) = self.files.get_mut(&name) {
            file.make_durable(point.0);
            // A linked file has contents, but no pending writes that would make them durable.
            if file.pending.is_empty() && file.durable.is_none() {
                file.durable.clone_from(&file.cache);
            }
        }
        let Some(names) = self.names.get_mut(&partition_of(name)) else {
            return;
        };
        for (sequence, name) in names.extract_if(.., |(sequence, _)| *sequence <= point.0) {
            // The file may be gone already: one that was removed twice is forgotten with the first removal.
            if let Some(file) = self.files.get_mut(&name) {
                file.make_name_durable(sequence);
                if file.is_gone() {
                    self.files.remove(&name);
                }
            }
        }
    }

    /// Checks a claim that a log is durable up to `end`. Returns the first offset that is not, or `None` if the claim
    /// holds. Segments after an unsynced truncation are not durable either: if a power loss brought the truncated bytes
    /// back, those segments would no longer continue the log.
    pub(super) fn not_durable(&self, partition: TopicPartition, end: Offset) -> Option<Offset> {
        let base_offset = Offset::ZERO;
        let files = self.files.range(FileName::Segment { partition, base_offset }..);
        let mut cut = false;
        for (name, file) in files {
            let FileName::Segment {
                partition: of,
                base_offset,
            } = *name
            else {
                break;
            };
            if of != partition || base_offset >= end {
                break;
            }
            if file.cache.is_none() {
                continue;
            }
            if cut {
                return Some(base_offset);
            }
            let first = file.pending.iter().find_map(|(_, change)| change.writes_batch());
            if let Some(first) = first.filter(|first| *first < end) {
                return Some(first);
            }
            // A pending replacement is safe: both the old and the new file have all of the segment's offsets.
            cut = file
                .pending
                .iter()
                .any(|(_, change)| !matches!(change, Pending::Replace { .. }));
        }
        None
    }

    /// Cuts the power. A random part of the unsynced changes survives. Returns the number of written bytes that are
    /// lost.
    pub fn lose_power(&mut self, random: &mut Random) -> u64 {
        self.names.clear();
        let mut lost = 0;
        for file in self.files.values_mut() {
            lost += file.lose_power(random);
            if is_large(self.size, self.sequence) {
                file.compress();
            }
        }
        self.files.retain(|_, file| !file.is_gone());
        let left = self.list();
        self.size = left.iter().map(|(_, len)| len).sum();
        self.segments = left.iter().map(|(name, _)| is_segment(*name)).sum();
        lost
    }

    /// Flips a bit in one batch of every partition's log. Returns the partition and the base offset of each damaged
    /// batch.
    pub(super) fn damage(&mut self, random: &mut Random) -> Vec<(TopicPartition, Offset)> {
        let mut batches: SortedMap<TopicPartition, Vec<(FileName, u64, Offset)>> = SortedMap::new();
        for (name, file) in &self.files {
            let (FileName::Segment { partition, .. }, Some(cache)) = (*name, &file.cache) else {
                continue;
            };
            if partition == TopicPartition::CLUSTER_METADATA {
                continue;
            }
            let mut rest = cache.join();
            while let Ok(batch) = RecordBatch::parse(&rest) {
                let _read = rest.split_to(batch.bytes().len());
                let last_byte = cache.len() - rest.len() as u64 - 1;
                let of_log = batches.entry(partition).or_default();
                of_log.push((*name, last_byte, batch.base_offset()));
            }
        }
        let mut damage = |(partition, batches): (TopicPartition, Vec<(FileName, u64, Offset)>)| {
            let (name, at, offset) = batches[random.below(batches.len() as u64) as usize];
            let file = self.files.get_mut(&name).expect("it was just read");
            file.flip(at, 1 << random.below(8));
            (partition, offset)
        };
        batches.into_iter().map(&mut damage).collect()
    }

    /// Every segment's partition, base offset and cached contents.
    pub(super) fn read_segments(&self) -> impl Iterator<Item = (TopicPartition, Offset, Bytes)> {
        self.list().into_iter().filter_map(|(name, len)| match name {
            FileName::Segment { partition, base_offset } => Some((partition, base_offset, self.read(name, 0, len))),
            _ => None,
        })
    }

    /// The partition of each log file, so a partition may occur several times.
    pub(super) fn logs(&self) -> impl Iterator<Item = TopicPartition> {
        let seen = self.files.iter().filter(|(_, file)| file.cache.is_some());
        seen.filter_map(|(name, _)| match name {
            FileName::Segment { partition, .. }
            | FileName::SegmentIndex { partition, .. }
            | FileName::LogBeginning { partition } => Some(*partition),
            _ => None,
        })
    }

    /// The total size of all files as processes see them, in bytes.
    #[inline]
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// The number of files that are log segments.
    pub(super) fn segments(&self) -> u64 {
        self.segments
    }
}

fn is_large(size: u64, operations: u64) -> bool {
    size > LARGE_DISK || operations > MANY_OPERATIONS
}

/// 1 if `name` is a log segment, and otherwise 0.
fn is_segment(name: FileName) -> u64 {
    u64::from(matches!(name, FileName::Segment { .. }))
}

impl File {
    /// Whether the uncompressed chunks take enough memory to be worth compressing.
    fn should_compress(&self) -> bool {
        self.uncompressed > 2 * chunk::block_bytes(self.cache.as_ref().map_or(0, Rope::len))
    }

    /// Compresses the parts of the file that compress well.
    #[cold]
    fn compress(&mut self) {
        self.uncompressed = 0;
        if let Some(compressed) = self.durable.as_ref().and_then(Rope::compressed) {
            self.durable = Some(compressed);
        }
        self.compress_appends();
        self.pending.shrink_to_fit();
        // Rebuild the cached contents, which would otherwise keep the uncompressed chunks alive.
        self.cache.clone_from(&self.durable);
        for (_, change) in &self.pending {
            change.apply(&mut self.cache);
        }
    }

    /// Joins and compresses the appends since the latest sync began. Joining is safe, because the next sync will cover
    /// all of them together.
    fn compress_appends(&mut self) {
        let mut start = self.cache.as_ref().map_or(0, Rope::len);
        let mut appends = Vec::new();
        for (sequence, change) in self.pending.iter().rev() {
            match change {
                Pending::Write { at, chunk } if *sequence > self.last_sync && at + change.written() == start => {
                    start = *at;
                    appends.push(chunk);
                }
                _ => break,
            }
        }
        // Skip the appends before the next block boundary. Replicas sync at different times, and can only share aligned
        // blocks.
        let block_start = start.next_multiple_of(chunk::block_bytes(start));
        while start < block_start
            && let Some(chunk) = appends.pop_if(|chunk| matches!(chunk, Chunk::Plain(_)))
        {
            start += chunk.len() as u64;
        }
        let first = self.pending.len() - appends.len();
        if let Some(&(sequence, _)) = self.pending.get(first)
            && let Some(chunks) = chunk::compress(start, appends.into_iter().rev())
        {
            self.pending.truncate(first);
            for chunk in chunks {
                let at = start;
                start += chunk.len() as u64;
                self.pending.push_back((sequence, Pending::Write { at, chunk }));
            }
        }
    }

    /// Applies the pending changes up to `point` to the durable contents.
    fn make_durable(&mut self, point: u64) {
        while self.pending.front().is_some_and(|(sequence, _)| *sequence <= point) {
            let (_, change) = self.pending.pop_front().expect("just seen");
            change.apply(&mut self.durable);
        }
        if self.pending.is_empty() {
            // Release excess capacity, which a closed segment never needs again.
            self.pending.shrink_to(PENDING_CAPACITY);
        }
    }

    /// Makes the file's creation or removal at `point` durable.
    fn make_name_durable(&mut self, point: u64) {
        match self.pending.iter().find(|(sequence, _)| *sequence == point) {
            Some((_, Pending::Remove)) => self.make_durable(point),
            Some(_) => _ = self.durable.get_or_insert_default(),
            None => {}
        }
    }

    /// See [`Disk::lose_power`]. The probability that a change survives is drawn once per file: 0, 1, or something
    /// between.
    fn lose_power(&mut self, random: &mut Random) -> u64 {
        let pending = std::mem::take(&mut self.pending);
        self.dirty = 0;
        let mut lost = 0;
        if pending.is_empty() {
            self.cache.clone_from(&self.durable);
            return lost;
        }
        let survival = match random.below(4) {
            0 => 0.0,
            1 => 1.0,
            _ => random.unit(),
        };
        let name_survives = self.durable.is_some() || random.chance(0.5);
        let mut pending = pending.into_iter().map(|(_, change)| change).peekable();
        while let Some(change) = pending.next() {
            match change {
                Pending::Write { at, chunk } if name_survives => {
                    for (at, bytes) in chunk.originals(at) {
                        lost += self.write_some_sectors(at, &bytes, survival, random);
                    }
                }
                Pending::Write { .. } => lost += change.written(),
                Pending::Truncate { len } => {
                    if let Some(durable) = &mut self.durable
                        && random.chance(survival)
                    {
                        durable.truncate(len);
                    }
                }
                Pending::Replace { .. } => {
                    if random.chance(survival) {
                        change.apply(&mut self.durable);
                    } else {
                        // The replacement was lost, and with it the later changes to the new file.
                        while let Some(change) =
                            pending.next_if(|change| matches!(change, Pending::Write { .. } | Pending::Truncate { .. }))
                        {
                            lost += change.written();
                        }
                    }
                }
                Pending::Remove => {
                    if random.chance(survival) {
                        self.durable = None;
                    } else if self.durable.is_some() {
                        // The removal was lost, so the old file remains. Later changes went to new files of that name,
                        // and are lost too.
                        lost += pending.by_ref().map(|change| change.written()).sum::<u64>();
                    }
                }
            }
        }
        self.cache.clone_from(&self.durable);
        lost
    }

    /// Makes a random subset of a write's sectors durable. Returns the number of bytes that are lost.
    fn write_some_sectors(&mut self, at: u64, bytes: &Bytes, survival: f64, random: &mut Random) -> u64 {
        let mut lost = 0;
        let mut from = 0;
        while from < bytes.len() {
            let rest_of_sector = (SECTOR - (at + from as u64) % SECTOR) as usize;
            let to = bytes.len().min(from + rest_of_sector);
            if random.chance(survival) {
                let durable = self.durable.get_or_insert_default();
                durable.write(at + from as u64, bytes.slice(from..to).into());
            } else {
                lost += (to - from) as u64;
            }
            from = to;
        }
        lost
    }

    /// Flips the bits of `mask` in the byte at `at`, in the cached contents, the durable contents and the pending
    /// changes.
    fn flip(&mut self, at: u64, mask: u8) {
        for content in [&mut self.cache, &mut self.durable].into_iter().flatten() {
            if let [byte] = content.slice(at, 1).join()[..] {
                content.write(at, Bytes::copy_from_slice(&[byte ^ mask]).into());
            }
        }
        let flipped = |start: u64, bytes: Bytes| {
            if !(start..start + bytes.len() as u64).contains(&at) {
                return bytes;
            }
            let mut changed = bytes.to_vec();
            changed[(at - start) as usize] ^= mask;
            changed.into()
        };
        for (sequence, change) in std::mem::take(&mut self.pending) {
            match change {
                Pending::Write { at: start, chunk } if (start..start + chunk.len() as u64).contains(&at) => {
                    for (at, bytes) in chunk.originals(start) {
                        let chunk = flipped(at, bytes).into();
                        self.pending.push_back((sequence, Pending::Write { at, chunk }));
                    }
                }
                Pending::Replace { bytes } => {
                    let bytes = flipped(0, bytes);
                    self.pending.push_back((sequence, Pending::Replace { bytes }));
                }
                other => self.pending.push_back((sequence, other)),
            }
        }
    }

    fn is_gone(&self) -> bool {
        self.cache.is_none() && self.durable.is_none() && self.pending.is_empty()
    }
}

/// The partition whose folder a file is in. `None` for a file directly in the node's data folder.
#[inline]
pub(super) fn partition_of(name: FileName) -> Option<TopicPartition> {
    match name {
        FileName::Segment { partition, .. }
        | FileName::SegmentIndex { partition, .. }
        | FileName::Deleted { partition, .. }
        | FileName::Stray { partition, .. }
        | FileName::LogBeginning { partition } => Some(partition),
        FileName::QuorumState | FileName::CleanShutdown | FileName::HighWatermarkCheckpoint => None,
    }
}

#[cfg(test)]
mod tests;
