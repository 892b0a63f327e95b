//! The chunks in which a simulated file is stored. Chunks of large logs are compressed, which is invisible to the
//! trial.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;
use zstd::bulk::{Compressor, Decompressor};

/// The approximate bookkeeping overhead of one uncompressed chunk across three replicas, in bytes.
pub(super) const CHUNK_OVERHEAD: usize = 300;
/// The uncompressed size of a block. Reading any byte of a block decompresses all of it.
const BLOCK_BYTES: u64 = 256 << 10;
/// The block size at the start of a file. It is smaller, because thousands of short logs would otherwise never complete
/// a block.
const FIRST_BLOCK_BYTES: u64 = 8 << 10;
/// The minimum compression ratio that is worth the CPU time.
const MIN_RATIO: usize = 4;
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    // The contexts are reused, because each new one allocates and clears its tables.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(ZSTD_LEVEL).expect("it is a level"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
    /// The blocks of this thread's trial, keyed by a hash of their content, so that replicas share them.
    static BLOCKS: RefCell<BTreeMap<u128, Weak<Block>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Consecutive bytes of a file. Cloning does not copy them.
#[derive(Clone)]
pub(super) enum Chunk {
    Plain(Bytes),
    Compressed(Arc<Block>),
}

pub(super) struct Block {
    compressed: Box<[u8]>,
    len: usize,
    chunk_count: usize,
    /// The length of each original chunk as a `u32`, compressed. They are kept because a power loss treats each write
    /// separately.
    lengths: Box<[u8]>,
}

impl Block {
    /// Compresses `chunks` into a block. `None` unless that saves a lot of memory.
    fn of(chunks: &[&Bytes]) -> Option<Arc<Block>> {
        let mut hasher = Xxh3Default::new();
        let mut lengths = Vec::with_capacity(4 * chunks.len());
        for chunk in chunks {
            hasher.update(chunk);
            lengths.extend_from_slice(&u32::try_from(chunk.len()).ok()?.to_le_bytes());
        }
        hasher.update(&lengths);
        let hash = hasher.digest128();
        if let Some(block) = BLOCKS.with_borrow(|blocks| blocks.get(&hash)?.upgrade()) {
            return Some(block);
        }
        let len = chunks.iter().map(|chunk| chunk.len()).sum();
        let mut joined = Vec::with_capacity(len);
        for chunk in chunks {
            joined.extend_from_slice(chunk);
        }
        let compressed = compress_bytes(&joined);
        if compressed.len() * MIN_RATIO > len + chunks.len() * CHUNK_OVERHEAD {
            return None;
        }
        let block = Arc::new(Block {
            compressed,
            len,
            chunk_count: chunks.len(),
            lengths: compress_bytes(&lengths),
        });
        BLOCKS.with_borrow_mut(|blocks| {
            if blocks.len() % 1_024 == 0 {
                blocks.retain(|_, block| block.strong_count() > 0);
            }
            blocks.insert(hash, Arc::downgrade(&block));
        });
        Some(block)
    }
}

fn compress_bytes(bytes: &[u8]) -> Box<[u8]> {
    let compressed = COMPRESSOR.with_borrow_mut(|compressor| compressor.compress(bytes));
    // Copy to an exact allocation: the vector is sized for the worst case, and shrinking it may not free the excess.
    compressed.expect("the output has enough room")[..].into()
}

/// Appends the content to `plain`, which must have the capacity for it.
fn decompress_into(compressed: &[u8], plain: &mut Vec<u8>) {
    let start = plain.len() as u64;
    let mut cursor = Cursor::new(plain);
    cursor.set_position(start);
    let result =
        DECOMPRESSOR.with_borrow_mut(|decompressor| decompressor.decompress_to_buffer(compressed, &mut cursor));
    result.expect("it was compressed here");
}

impl Chunk {
    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            Chunk::Plain(bytes) => bytes.len(),
            Chunk::Compressed(block) => block.len,
        }
    }

    pub(super) fn bytes(&self) -> Bytes {
        match self {
            Chunk::Plain(bytes) => bytes.clone(),
            Chunk::Compressed(block) => {
                let mut bytes = Vec::with_capacity(block.len);
                decompress_into(&block.compressed, &mut bytes);
                bytes.into()
            }
        }
    }

    pub(super) fn append_to(&self, joined: &mut Vec<u8>) {
        match self {
            Chunk::Plain(bytes) => joined.extend_from_slice(bytes),
            Chunk::Compressed(block) => {
                joined.reserve(block.len);
                decompress_into(&block.compressed, joined);
            }
        }
    }

    /// The original chunks that this one was made of, each with its file position, given that this one starts at `at`.
    pub(super) fn originals(&self, at: u64) -> Vec<(u64, Bytes)> {
        let bytes = self.bytes();
        let Chunk::Compressed(block) = self else {
            return vec![(at, bytes)];
        };
        let mut lengths = Vec::with_capacity(4 * block.chunk_count);
        decompress_into(&block.lengths, &mut lengths);
        let mut originals = Vec::new();
        let mut start = 0;
        for length in lengths.as_chunks().0 {
            let end = start + u32::from_le_bytes(*length) as usize;
            originals.push((at + start as u64, bytes.slice(start..end)));
            start = end;
        }
        originals
    }
}

impl From<Bytes> for Chunk {
    #[inline]
    fn from(bytes: Bytes) -> Chunk {
        Chunk::Plain(bytes)
    }
}

/// The block size at this position of a file. A block ends with the chunk that crosses a multiple of that size, so that
/// replicas form identical blocks.
pub(super) fn block_bytes(position: u64) -> u64 {
    if position < BLOCK_BYTES {
        FIRST_BLOCK_BYTES
    } else {
        BLOCK_BYTES
    }
}

/// Compresses chunks, the first of which is at `position` in its file. `None` if they do not compress well. The newest
/// chunks stay uncompressed until their block is complete.
pub(super) fn compress<'a>(mut position: u64, chunks: impl Iterator<Item = &'a Chunk>) -> Option<Vec<Chunk>> {
    let mut result = Vec::new();
    let mut plain = Vec::new();
    for chunk in chunks {
        let start = position;
        position += chunk.len() as u64;
        if let Chunk::Plain(bytes) = chunk {
            plain.push(bytes);
            if start / block_bytes(start) == position / block_bytes(start) {
                continue;
            }
            result.push(Chunk::Compressed(Block::of(&plain)?));
        } else {
            // A compressed block follows, so the run in `plain` cannot grow any more.
            match (plain.len() > 1).then(|| Block::of(&plain)).flatten() {
                Some(block) => result.push(Chunk::Compressed(block)),
                None => result.extend(plain.iter().map(|&bytes| Chunk::Plain(bytes.clone()))),
            }
            result.push(chunk.clone());
        }
        plain.clear();
    }
    result.extend(plain.into_iter().cloned().map(Chunk::Plain));
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_share_blocks_wherever_they_begin_to_compress() {
        let chunks = Vec::from_iter((0..1_000).map(|index| Chunk::Plain(vec![index as u8; 1_000].into())));
        let full = compress(BLOCK_BYTES, chunks.iter()).unwrap();
        let later = compress(BLOCK_BYTES + 100_000, chunks[100..].iter()).unwrap();
        let is_shared = |index: usize| match (&full[index], &later[index]) {
            (Chunk::Compressed(one), Chunk::Compressed(other)) => Arc::ptr_eq(one, other),
            _ => panic!("piece {index} is not compressed"),
        };
        assert_eq!([0, 1, 2].map(is_shared), [false, true, true]);
    }
}
