//! The disk of one node: what its processes see (the page cache), and what a power loss leaves.
//!
//! Implements the contract of [`broker_core::disk`]. Time is not its business: the world asks for an
//! operation when it is taken, and says when a sync or a replacement is done.

use std::collections::{BTreeMap, VecDeque};

use broker_core::disk::{DiskOp, DiskReply, FileName, SECTOR};
use broker_core::protocol::RecordBatch;
use broker_core::random::Random;
use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{Offset, TopicPartition};
use bytes::Bytes;

use super::piece::{self, Piece};
use super::rope::Rope;

/// A disk that holds more than this compresses its segments. Smaller trials keep the time that this takes.
const LARGE_DISK: u64 = 128 << 20;
/// So does a disk that has had more operations than this, since small writes take more memory than their bytes.
const MANY_OPERATIONS: u64 = 100_000;
/// The number of pending changes for which a file keeps room after a sync.
const PENDING_CAPACITY: usize = 256;

/// All files of a node.
#[derive(Default)]
pub struct Disk {
    files: IndexedMap<FileName, Box<File>>,
    /// Counts operations; a sync covers those with a lower number.
    sequence: u64,
    /// The names that were made or removed and that no sync has made durable yet: by folder, in order.
    names: BTreeMap<Option<TopicPartition>, Vec<(u64, FileName)>>,
    /// Bytes of all files as processes see them.
    size: u64,
    /// How many of these are segments.
    segments: u64,
    /// Whether it has begun to compress its files.
    is_compressing: bool,
}

/// One file, twice.
#[derive(Default)]
struct File {
    /// What processes see; none if there is no such file for them.
    cache: Option<Rope>,
    /// What is on the medium for certain; none if the name is not.
    durable: Option<Rope>,
    /// What leads from the durable content to the cached one, in order.
    pending: VecDeque<(u64, Pending)>,
    /// Bytes of the pending writes.
    dirty: u64,
    /// The point of the latest sync that has begun.
    last_sync: u64,
    /// The memory that its writes have taken since it was last compressed.
    uncompressed: u64,
}

/// A change that is not durable yet.
enum Pending {
    Write { at: u64, piece: Piece },
    Truncate { len: u64 },
    Replace { bytes: Bytes },
    Remove,
}

impl Pending {
    /// The base offset of the batch that it writes, with which the batch begins.
    fn writes_batch(&self) -> Option<Offset> {
        let Pending::Write { piece, .. } = self else {
            return None;
        };
        piece
            .bytes()
            .first_chunk()
            .map(|base| Offset(i64::from_be_bytes(*base)))
    }

    /// Makes the change in an image of its file.
    fn apply(&self, image: &mut Option<Rope>) {
        match self {
            Pending::Write { at, piece } => image.get_or_insert_default().write(*at, piece.clone()),
            Pending::Truncate { len } => image.get_or_insert_default().truncate(*len),
            Pending::Replace { bytes } => image.insert(Rope::default()).write(0, bytes.clone().into()),
            Pending::Remove => *image = None,
        }
    }

    /// How many bytes it writes in place.
    fn written(&self) -> u64 {
        match self {
            Pending::Write { piece, .. } => piece.len() as u64,
            Pending::Truncate { .. } | Pending::Replace { .. } | Pending::Remove => 0,
        }
    }
}

/// Everything up to here is covered by a sync, once that is done.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SyncPoint(u64);

impl Disk {
    /// Carries out an operation in no time, for who has no world around the disk. `None` if it is one that is not answered.
    pub fn carry_out(&mut self, what: DiskOp) -> Option<DiskReply> {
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

    /// Every file with its length, by name.
    pub fn list(&self) -> Vec<(FileName, u64)> {
        let seen = self.files.iter();
        seen.filter_map(|(name, file)| Some((*name, file.cache.as_ref()?.len())))
            .collect()
    }

    /// At most `len` bytes from `at`; a missing file is empty.
    pub(super) fn read(&self, name: FileName, at: u64, len: u64) -> Bytes {
        self.slice(name, at, len).join()
    }

    /// The same, in pieces that are not joined yet.
    pub(super) fn slice(&self, name: FileName, at: u64, len: u64) -> Rope {
        let cache = self.files.get(&name).and_then(|file| file.cache.as_ref());
        cache.map_or_else(Rope::default, |cache| cache.slice(at, len))
    }

    /// Puts `bytes` at `at` of the cached file.
    ///
    /// # Panics
    /// When `at` lies behind the end of the file: machines never leave holes.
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
        file.uncompressed += (bytes.len() + piece::PIECE_OVERHEAD) as u64;
        let piece = bytes.into();
        file.pending.push_back((self.sequence, Pending::Write { at, piece }));
        if file.is_due() && is_large(self.size, self.sequence) {
            file.compress();
            if !self.is_compressing {
                self.start_compressing();
            }
        }
    }

    /// Segments that were closed while the disk was small get no more writes, so they are compressed now.
    #[cold]
    fn start_compressing(&mut self) {
        self.is_compressing = true;
        for file in self.files.values_mut() {
            if file.is_due() {
                file.compress();
            }
        }
    }

    /// Cuts the cached file, if it is there.
    pub(super) fn truncate(&mut self, name: FileName, len: u64) {
        self.sequence += 1;
        let Some(file) = self.files.get_mut(&name) else { return };
        let Some(cache) = &mut file.cache else { return };
        self.size -= cache.len().saturating_sub(len);
        cache.truncate(len);
        file.pending.push_back((self.sequence, Pending::Truncate { len }));
    }

    /// Gives the cached file a second name, durable once synced. The bytes count twice until the first name goes.
    pub(super) fn link(&mut self, name: FileName, link: FileName) {
        if let Some(cache) = self.files.get(&name).and_then(|file| file.cache.clone()) {
            self.size += cache.len();
            let replaced = self.files.entry(link).or_default().cache.replace(cache);
            self.size -= replaced.map_or(0, |replaced| replaced.len());
        }
    }

    /// Removes the cached file, if it is there.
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

    /// Begins a sync: what it covers, and how many bytes it has to write.
    pub(super) fn sync(&mut self, name: FileName) -> (SyncPoint, u64) {
        let dirty = self.files.get_mut(&name).map_or(0, |file| {
            file.last_sync = self.sequence;
            std::mem::take(&mut file.dirty)
        });
        (SyncPoint(self.sequence), dirty)
    }

    /// A sync or replacement of `name` is done: what it covers is durable, and so is what was earlier in its folder:
    /// new files are there, if only as empty ones, and removed ones are gone.
    pub(super) fn done(&mut self, name: FileName, point: SyncPoint) {
        if let Some(file) = self.files.get_mut(&name) {
            file.make_durable(point.0);
            // A link has content without any write.
            if file.pending.is_empty() && file.durable.is_none() {
                file.durable.clone_from(&file.cache);
            }
        }
        let Some(names) = self.names.get_mut(&partition_of(name)) else {
            return;
        };
        for (sequence, name) in names.extract_if(.., |(sequence, _)| *sequence <= point.0) {
            // A file that was removed twice is forgotten with the first removal.
            if let Some(file) = self.files.get_mut(&name) {
                file.make_name_durable(sequence);
                if file.is_gone() {
                    self.files.remove(&name);
                }
            }
        }
    }

    /// From where on a log is not durable that is said to be durable up to `end`; `None` if it is as said. An unsynced
    /// cut counts for the files behind it: if its bytes came back, these would not continue it.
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
            // A replaced file has all of its offsets, the old or the new.
            cut = file
                .pending
                .iter()
                .any(|(_, change)| !matches!(change, Pending::Replace { .. }));
        }
        None
    }

    /// Cuts the power: of what is not durable a random part survives. Returns how many written bytes are gone.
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

    /// Flips a bit in one batch of every partition's log. Returns which batches these are, by their base offsets.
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

    /// Every segment with its log and its base offset, as processes see it.
    pub(super) fn read_segments(&self) -> impl Iterator<Item = (TopicPartition, Offset, Bytes)> {
        self.list().into_iter().filter_map(|(name, len)| match name {
            FileName::Segment { partition, base_offset } => Some((partition, base_offset, self.read(name, 0, len))),
            _ => None,
        })
    }

    /// Whose files are there, each as often as it has some.
    pub(super) fn logs(&self) -> impl Iterator<Item = TopicPartition> {
        let seen = self.files.iter().filter(|(_, file)| file.cache.is_some());
        seen.filter_map(|(name, _)| match name {
            FileName::Segment { partition, .. }
            | FileName::SegmentIndex { partition, .. }
            | FileName::LogBeginning { partition } => Some(*partition),
            _ => None,
        })
    }

    /// Bytes of all files as processes see them.
    #[inline]
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// How many of the files are segments.
    pub(super) fn segments(&self) -> u64 {
        self.segments
    }
}

fn is_large(size: u64, operations: u64) -> bool {
    size > LARGE_DISK || operations > MANY_OPERATIONS
}

/// 1 if a file of this name is a segment.
fn is_segment(name: FileName) -> u64 {
    u64::from(matches!(name, FileName::Segment { .. }))
}

impl File {
    /// Whether its plain pieces take enough memory to compress them.
    fn is_due(&self) -> bool {
        self.uncompressed > 2 * piece::block_bytes(self.cache.as_ref().map_or(0, Rope::len))
    }

    /// Holds the same content in less memory, as far as it compresses well.
    #[cold]
    fn compress(&mut self) {
        self.uncompressed = 0;
        if let Some(compressed) = self.durable.as_ref().and_then(Rope::compressed) {
            self.durable = Some(compressed);
        }
        self.compress_appends();
        self.pending.shrink_to_fit();
        // The cached image would keep the plain pieces alive.
        self.cache.clone_from(&self.durable);
        for (_, change) in &self.pending {
            change.apply(&mut self.cache);
        }
    }

    /// Joins and compresses the latest pending appends. No sync covers any of them, so the next will cover them all.
    fn compress_appends(&mut self) {
        let mut start = self.cache.as_ref().map_or(0, Rope::len);
        let mut appends = Vec::new();
        for (sequence, change) in self.pending.iter().rev() {
            match change {
                Pending::Write { at, piece } if *sequence > self.last_sync && at + change.written() == start => {
                    start = *at;
                    appends.push(piece);
                }
                _ => break,
            }
        }
        // The first ones may complete a block of earlier pieces. Replicas sync at different times, and share only whole blocks.
        let block_start = start.next_multiple_of(piece::block_bytes(start));
        while start < block_start
            && let Some(piece) = appends.pop_if(|piece| matches!(piece, Piece::Plain(_)))
        {
            start += piece.len() as u64;
        }
        let first = self.pending.len() - appends.len();
        if let Some(&(sequence, _)) = self.pending.get(first)
            && let Some(pieces) = piece::compress(start, appends.into_iter().rev())
        {
            self.pending.truncate(first);
            for piece in pieces {
                let at = start;
                start += piece.len() as u64;
                self.pending.push_back((sequence, Pending::Write { at, piece }));
            }
        }
    }

    /// Carries everything up to `point` over to the durable image.
    fn make_durable(&mut self, point: u64) {
        while self.pending.front().is_some_and(|(sequence, _)| *sequence <= point) {
            let (_, change) = self.pending.pop_front().expect("just seen");
            change.apply(&mut self.durable);
        }
        if self.pending.is_empty() {
            // A closed segment never needs that room again.
            self.pending.shrink_to(PENDING_CAPACITY);
        }
    }

    /// Carries the change at `point`, which made the file's name or took it away, over to the durable image.
    fn make_name_durable(&mut self, point: u64) {
        match self.pending.iter().find(|(sequence, _)| *sequence == point) {
            Some((_, Pending::Remove)) => self.make_durable(point),
            Some(_) => _ = self.durable.get_or_insert_default(),
            None => {}
        }
    }

    /// See [`Disk::lose_power`]. How eager the device was to write is drawn once for the file: nothing, some sectors,
    /// or everything.
    fn lose_power(&mut self, random: &mut Random) -> u64 {
        let pending = std::mem::take(&mut self.pending);
        self.dirty = 0;
        let mut lost = 0;
        if pending.is_empty() {
            self.cache.clone_from(&self.durable);
            return lost;
        }
        let eagerness = match random.below(4) {
            0 => 0.0,
            1 => 1.0,
            _ => random.unit(),
        };
        let name_survives = self.durable.is_some() || random.chance(0.5);
        let mut pending = pending.into_iter().map(|(_, change)| change).peekable();
        while let Some(change) = pending.next() {
            match change {
                Pending::Write { at, piece } if name_survives => {
                    for (at, bytes) in piece.originals(at) {
                        lost += self.write_some_sectors(at, &bytes, eagerness, random);
                    }
                }
                Pending::Write { .. } => lost += change.written(),
                Pending::Truncate { len } => {
                    if let Some(durable) = &mut self.durable
                        && random.chance(eagerness)
                    {
                        durable.truncate(len);
                    }
                }
                Pending::Replace { .. } => {
                    if random.chance(eagerness) {
                        change.apply(&mut self.durable);
                    } else {
                        // What was done to the new file has not touched the old one.
                        while let Some(change) =
                            pending.next_if(|change| matches!(change, Pending::Write { .. } | Pending::Truncate { .. }))
                        {
                            lost += change.written();
                        }
                    }
                }
                Pending::Remove => {
                    if random.chance(eagerness) {
                        self.durable = None;
                    } else if self.durable.is_some() {
                        // It has its name still, and whatever came later was done to other files.
                        lost += pending.by_ref().map(|change| change.written()).sum::<u64>();
                    }
                }
            }
        }
        self.cache.clone_from(&self.durable);
        lost
    }

    /// Writes a random part of the sectors that `bytes` at `at` touches. Returns the bytes left out.
    fn write_some_sectors(&mut self, at: u64, bytes: &Bytes, eagerness: f64, random: &mut Random) -> u64 {
        let mut lost = 0;
        let mut from = 0;
        while from < bytes.len() {
            let rest_of_sector = (SECTOR - (at + from as u64) % SECTOR) as usize;
            let to = bytes.len().min(from + rest_of_sector);
            if random.chance(eagerness) {
                let durable = self.durable.get_or_insert_default();
                durable.write(at + from as u64, bytes.slice(from..to).into());
            } else {
                lost += (to - from) as u64;
            }
            from = to;
        }
        lost
    }

    /// Changes the bits of `mask` in the byte at `at`, wherever it is or will be.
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
                Pending::Write { at: start, piece } if (start..start + piece.len() as u64).contains(&at) => {
                    for (at, bytes) in piece.originals(start) {
                        let piece = flipped(at, bytes).into();
                        self.pending.push_back((sequence, Pending::Write { at, piece }));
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

/// The folder that a file lies in, below the node's own.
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
