//! Tracks which parts of a node's files are in memory. This only affects how long a read takes: the bytes are in
//! `disk`.

use std::collections::BTreeMap;

use broker_core::disk::FileName;

/// The unit of eviction, in bytes. It is larger than a page to keep the bookkeeping cheap.
const BLOCK: u64 = 64 << 10;

/// A file, and the index of a block in it.
type BlockId = (FileName, u64);

/// A cache that evicts the least recently used block.
#[derive(Default)]
pub(super) struct PageCache {
    capacity: u64,
    /// Invariant: the sum of the blocks' lengths, and at most `capacity`.
    size: u64,
    blocks: BTreeMap<BlockId, Block>,
    /// The ids of `blocks`, keyed by `last_use`.
    by_use: BTreeMap<u64, BlockId>,
    uses: u64,
}

#[derive(Default)]
struct Block {
    /// How many bytes from the block's start are cached, so that a small file takes little space.
    len: u64,
    last_use: u64,
}

impl PageCache {
    pub(super) fn new(capacity: u64) -> PageCache {
        PageCache {
            capacity,
            ..PageCache::default()
        }
    }

    /// Caches a range that is read or written. Returns how many bytes were missing.
    #[inline]
    pub(super) fn touch(&mut self, file: FileName, at: u64, len: u64) -> u64 {
        if self.capacity == 0 || len == 0 {
            return len;
        }
        let end = at + len;
        let mut missing = 0;
        for index in at / BLOCK..end.div_ceil(BLOCK) {
            let block = self.blocks.entry((file, index)).or_default();
            let added = (end - index * BLOCK).min(BLOCK).saturating_sub(block.len);
            block.len += added;
            missing += added;
            self.by_use.remove(&block.last_use);
            self.uses += 1;
            block.last_use = self.uses;
            self.by_use.insert(self.uses, (file, index));
        }
        self.size += missing;
        while self.size > self.capacity {
            let (_, oldest) = self.by_use.first_key_value().expect("cached bytes are in a block");
            self.evict(*oldest);
        }
        missing
    }

    /// Frees the blocks of a file that is deleted.
    pub(super) fn remove(&mut self, file: FileName) {
        while let Some(id) = self.first_block(file) {
            self.evict(id);
        }
    }

    /// Moves the blocks of a file to its new name.
    pub(super) fn rename(&mut self, file: FileName, new_name: FileName) {
        self.remove(new_name);
        while let Some(id @ (_, index)) = self.first_block(file) {
            let block = self.blocks.remove(&id).expect("it was just found");
            self.by_use.insert(block.last_use, (new_name, index));
            self.blocks.insert((new_name, index), block);
        }
    }

    pub(super) fn clear(&mut self) {
        *self = PageCache::new(self.capacity);
    }

    fn first_block(&self, file: FileName) -> Option<BlockId> {
        self.blocks
            .range((file, 0)..=(file, u64::MAX))
            .next()
            .map(|(id, _)| *id)
    }

    fn evict(&mut self, id: BlockId) {
        let block = self.blocks.remove(&id).expect("only cached blocks are evicted");
        self.by_use.remove(&block.last_use);
        self.size -= block.len;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: FileName = FileName::QuorumState;
    const B: FileName = FileName::CleanShutdown;

    #[test]
    fn the_least_recently_used_block_is_evicted() {
        let mut cache = PageCache::new(2 * BLOCK);
        let misses = [0, 1, 0, 2, 0, 1].map(|index| cache.touch(A, index * BLOCK, BLOCK) / BLOCK);
        assert_eq!(misses, [1, 1, 0, 1, 0, 1]);
    }

    #[test]
    fn only_uncached_bytes_are_missing() {
        for (capacity, missing) in [(0, BLOCK), (99, BLOCK + 50), (100, BLOCK - 50)] {
            let mut cache = PageCache::new(capacity);
            assert_eq!(cache.touch(A, 0, 100), 100);
            assert_eq!(cache.touch(A, 50, BLOCK), missing, "{capacity}");
        }
    }

    #[test]
    fn blocks_follow_their_file() {
        let mut cache = PageCache::new(200);
        cache.touch(A, 0, 100);
        cache.rename(A, B);
        assert_eq!([B, A].map(|file| cache.touch(file, 0, 100)), [0, 100]);
        cache.remove(A);
        assert_eq!([A, B].map(|file| cache.touch(file, 0, 100)), [100, 0]);
        cache.clear();
        assert_eq!(cache.touch(B, 0, 100), 100);
    }
}
