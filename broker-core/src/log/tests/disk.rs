//! A fake disk that tracks which content of each file has been synced.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::disk::{DiskOp, FileName, OpId};
use crate::log::{LogFiles, SegmentIndex};
use crate::sorted::SortedMap;
use crate::types::Offset;

/// A small sector size, so that the tests' small batches can be torn.
pub(super) const SECTOR: usize = 32;

#[derive(Default)]
pub(super) struct TestDisk {
    files: SortedMap<FileName, File>,
    syncs: Vec<OpenSync>,
    /// Durable content of files that were removed, until a later sync of any file succeeds.
    ghosts: Vec<Ghost>,
    /// The number of operations issued so far.
    operations: u64,
    /// Every operation issued so far, without its data.
    pub(super) requested: Vec<Requested>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct File {
    /// Distinguishes this file from a removed one of the same name.
    generation: u64,
    pub(super) content: Vec<u8>,
    pub(super) durable: Vec<u8>,
    /// The content was replaced atomically, and the replacement is not durable yet.
    is_replaced: bool,
}

struct Ghost {
    removed_at: u64,
    file: FileName,
    durable: Vec<u8>,
}

struct OpenSync {
    op: OpId,
    file: FileName,
    requested_at: u64,
    generation: Option<u64>,
    content: Vec<u8>,
}

/// An operation on a segment. The first field is the segment's base offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Requested {
    /// Base offset, position and length.
    Write(i64, u64, u64),
    Sync(i64),
    Truncate(i64, u64),
    Remove(i64),
}

impl TestDisk {
    /// Performs writes, truncations and removals at once. A sync stays pending until [`TestDisk::finish_sync`].
    pub(super) fn execute(&mut self, op: OpId, what: DiskOp) {
        self.operations += 1;
        match what {
            DiskOp::Write { file, at, bytes } => {
                self.requested
                    .push(Requested::Write(base_offset(file), at, bytes.len() as u64));
                let created = File {
                    generation: self.operations,
                    content: Vec::new(),
                    durable: Vec::new(),
                    is_replaced: false,
                };
                let content = &mut self.files.entry(file).or_insert(created).content;
                assert_eq!(content.len() as u64, at, "a log appends only");
                content.extend_from_slice(&bytes);
            }
            DiskOp::Sync { file } => {
                self.requested.push(Requested::Sync(base_offset(file)));
                let synced = self.files.get(&file);
                self.syncs.push(OpenSync {
                    op,
                    file,
                    requested_at: self.operations,
                    generation: synced.map(|file| file.generation),
                    content: synced.map(|file| file.content.clone()).unwrap_or_default(),
                });
                let generations: Vec<_> = self.syncs.iter().map(|sync| sync.generation).collect();
                let newest = generations.last().expect("one was pushed");
                let alike = generations.iter().filter(|generation| *generation == newest);
                // One sync makes the file's records durable, and the other its directory's entries.
                assert!(alike.count() <= 2, "two syncs a file are in flight at the most");
            }
            DiskOp::Truncate { file, len } => {
                self.requested.push(Requested::Truncate(base_offset(file), len));
                let content = &mut self.files.get_mut(&file).expect("it is there").content;
                assert!(len < content.len() as u64, "a truncation cuts");
                content.truncate(len as usize);
            }
            // Nothing reads a link.
            DiskOp::Link { .. } => {}
            DiskOp::Remove { file } => {
                if let FileName::Segment { .. } = file {
                    self.requested.push(Requested::Remove(base_offset(file)));
                }
                if let Some(removed) = self.files.remove(&file)
                    && !removed.durable.is_empty()
                {
                    self.ghosts.push(Ghost {
                        removed_at: self.operations,
                        file,
                        durable: removed.durable,
                    });
                }
            }
            DiskOp::Replace { file, bytes } => {
                let replaced = self.files.entry(file).or_insert(File {
                    generation: self.operations,
                    content: Vec::new(),
                    durable: Vec::new(),
                    is_replaced: true,
                });
                replaced.is_replaced = true;
                replaced.content = bytes.to_vec();
                self.syncs.push(OpenSync {
                    op,
                    file,
                    requested_at: self.operations,
                    generation: Some(replaced.generation),
                    content: bytes.to_vec(),
                });
            }
            other => panic!("a log does not ask for {other:?}"),
        }
    }

    pub(super) fn open_syncs(&self) -> usize {
        self.syncs.len()
    }

    /// Completes the oldest sync of the file that the `which`-th pending sync refers to, since operations on one file
    /// complete in order.
    pub(super) fn finish_sync(&mut self, which: usize) -> OpId {
        let file = self.syncs[which].file;
        let oldest = self.syncs.iter().position(|sync| sync.file == file);
        let sync = self.syncs.remove(oldest.expect("it is one of them"));
        self.ghosts.retain(|ghost| ghost.removed_at > sync.requested_at);
        if let Some(file) = self.files.get_mut(&sync.file)
            && Some(file.generation) == sync.generation
        {
            file.durable = sync.content;
            file.is_replaced &= file.durable != file.content;
        }
        sync.op
    }

    pub(super) fn forget_syncs(&mut self) {
        self.syncs.clear();
    }

    pub(super) fn file(&self, file: FileName) -> Option<&File> {
        self.files.get(&file)
    }

    /// The segment files, in the form that recovery takes.
    pub(super) fn segments(&self) -> Vec<(Offset, Bytes)> {
        let segments = self.files.iter().filter_map(|(name, file)| match name {
            FileName::Segment { base_offset, .. } => Some((*base_offset, file.content.clone().into())),
            _ => None,
        });
        segments.collect()
    }

    /// All files of the log.
    pub(super) fn log(&self) -> LogFiles {
        let mut found = LogFiles::default();
        for (name, file) in self.files.iter() {
            let mut bytes = Bytes::from(file.content.clone());
            match *name {
                FileName::LogBeginning { .. } => found.beginning = bytes,
                FileName::Segment { partition, base_offset } => {
                    let index = self.files.get(&FileName::SegmentIndex { partition, base_offset });
                    let index = index.and_then(|index| SegmentIndex::decode(&index.content, bytes.len() as u64));
                    if let Some(index) = index
                        && let Some(rest) = index.rest(&bytes.slice(index.read_from() as usize..))
                    {
                        bytes = rest;
                        found.indexes.insert(base_offset, index);
                    }
                    found.segments.push((base_offset, bytes));
                }
                _ => {}
            }
        }
        found
    }

    /// Removes the indexes that recovery did not accept, as a broker does when it reads its disk.
    pub(super) fn remove_indexes_except(&mut self, taken: &LogFiles) {
        let unused = |name: &FileName| match name {
            FileName::SegmentIndex { base_offset, .. } => !taken.indexes.contains_key(base_offset),
            _ => false,
        };
        let unused: Vec<FileName> = self.files.keys().copied().filter(unused).collect();
        for file in unused {
            self.execute(OpId(0), DiskOp::Remove { file });
        }
    }

    /// The concatenated content of all segments.
    pub(super) fn content(&self) -> Vec<u8> {
        self.segments().iter().flat_map(|(_, bytes)| bytes.to_vec()).collect()
    }

    /// Simulates a power loss. Each file's length, and each of its sectors, is either the durable or the current
    /// version. Removed files may come back, even in place of new ones. `chance` makes each choice, given its
    /// probability.
    pub(super) fn lose_power(&mut self, mut chance: impl FnMut(f64) -> bool) {
        for file in self.files.values_mut() {
            if core::mem::take(&mut file.is_replaced) {
                // A replacement is atomic.
                let versions = [&file.durable, &file.content];
                file.content = versions[usize::from(chance(0.5))].clone();
                file.durable.clone_from(&file.content);
                continue;
            }
            let lengths = [file.durable.len(), file.content.len()];
            let length = lengths[usize::from(chance(0.5))];
            let mut survived = alloc::vec![0; length];
            for at in (0..length).step_by(SECTOR) {
                let versions = [&file.durable, &file.content];
                let version = versions[usize::from(chance(0.7))];
                let end = (at + SECTOR).min(length).min(version.len());
                if at < end {
                    survived[at..end].copy_from_slice(&version[at..end]);
                }
            }
            // Data that was synced and not overwritten since always survives, whichever length was chosen.
            let kept = file
                .durable
                .iter()
                .zip(&file.content)
                .take_while(|(old, new)| old == new);
            let kept = kept.count();
            if survived.len() < kept {
                survived.resize(kept, 0);
            }
            survived[..kept].copy_from_slice(&file.durable[..kept]);
            file.content = survived.clone();
            file.durable = survived;
        }
        for ghost in core::mem::take(&mut self.ghosts) {
            self.operations += 1;
            if chance(0.5) {
                let back = File {
                    generation: self.operations,
                    content: ghost.durable.clone(),
                    durable: ghost.durable,
                    is_replaced: false,
                };
                self.files.insert(ghost.file, back);
            }
        }
    }
}

fn base_offset(file: FileName) -> i64 {
    match file {
        FileName::Segment { base_offset, .. } => base_offset.0,
        other => panic!("a log has nothing to do with {other:?}"),
    }
}
