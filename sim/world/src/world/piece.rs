//! The pieces in which a simulated file is held. Those of large logs are compressed, which nothing in a trial can tell.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;
use zstd::bulk::{Compressor, Decompressor};

/// About how many bytes three replicas need to keep track of one plain piece.
pub(super) const PIECE_OVERHEAD: usize = 300;
/// Reading a byte of a block decompresses all of it.
const BLOCK_BYTES: u64 = 256 << 10;
/// A file begins with smaller blocks. Thousands of short logs would otherwise never complete one.
const FIRST_BLOCK_BYTES: u64 = 8 << 10;
/// A lower ratio is not worth the time.
const MIN_RATIO: usize = 4;
const ZSTD_LEVEL: i32 = 1;

thread_local! {
    // They are reused, because each new one allocates and clears its tables.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(ZSTD_LEVEL).expect("it is a level"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
    /// The blocks of this thread's trial by a hash of their content, so that replicas share them.
    static BLOCKS: RefCell<BTreeMap<u128, Weak<Block>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Consecutive bytes of a file. Cloning it copies none.
#[derive(Clone)]
pub(super) enum Piece {
    Plain(Bytes),
    Compressed(Arc<Block>),
}

pub(super) struct Block {
    compressed: Box<[u8]>,
    len: usize,
    piece_count: usize,
    /// The length of each original piece in four bytes, compressed. A power loss treats each write on its own.
    lengths: Box<[u8]>,
}

impl Block {
    /// `None` unless it takes much less memory than the pieces.
    fn of(pieces: &[&Bytes]) -> Option<Arc<Block>> {
        let mut hasher = Xxh3Default::new();
        let mut lengths = Vec::with_capacity(4 * pieces.len());
        for piece in pieces {
            hasher.update(piece);
            lengths.extend_from_slice(&u32::try_from(piece.len()).ok()?.to_le_bytes());
        }
        hasher.update(&lengths);
        let hash = hasher.digest128();
        if let Some(block) = BLOCKS.with_borrow(|blocks| blocks.get(&hash)?.upgrade()) {
            return Some(block);
        }
        let len = pieces.iter().map(|piece| piece.len()).sum();
        let mut joined = Vec::with_capacity(len);
        for piece in pieces {
            joined.extend_from_slice(piece);
        }
        let compressed = compress_bytes(&joined);
        if compressed.len() * MIN_RATIO > len + pieces.len() * PIECE_OVERHEAD {
            return None;
        }
        let block = Arc::new(Block {
            compressed,
            len,
            piece_count: pieces.len(),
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
    // The vector has room for the worst case, and the allocator may not take that back.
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

impl Piece {
    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            Piece::Plain(bytes) => bytes.len(),
            Piece::Compressed(block) => block.len,
        }
    }

    pub(super) fn bytes(&self) -> Bytes {
        match self {
            Piece::Plain(bytes) => bytes.clone(),
            Piece::Compressed(block) => {
                let mut bytes = Vec::with_capacity(block.len);
                decompress_into(&block.compressed, &mut bytes);
                bytes.into()
            }
        }
    }

    pub(super) fn append_to(&self, joined: &mut Vec<u8>) {
        match self {
            Piece::Plain(bytes) => joined.extend_from_slice(bytes),
            Piece::Compressed(block) => {
                joined.reserve(block.len);
                decompress_into(&block.compressed, joined);
            }
        }
    }

    /// The pieces that it was made of, each with its position if this one is at `at`.
    pub(super) fn originals(&self, at: u64) -> Vec<(u64, Bytes)> {
        let bytes = self.bytes();
        let Piece::Compressed(block) = self else {
            return vec![(at, bytes)];
        };
        let mut lengths = Vec::with_capacity(4 * block.piece_count);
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

impl From<Bytes> for Piece {
    #[inline]
    fn from(bytes: Bytes) -> Piece {
        Piece::Plain(bytes)
    }
}

/// The size of the blocks at this position of a file. A block ends with the piece that passes a multiple of it, so that
/// replicas make the same blocks.
pub(super) fn block_bytes(position: u64) -> u64 {
    if position < BLOCK_BYTES {
        FIRST_BLOCK_BYTES
    } else {
        BLOCK_BYTES
    }
}

/// The same bytes in compressed pieces, or `None` if they do not compress well. The first piece is at `position` of its file.
/// The newest pieces stay plain until their block is complete.
pub(super) fn compress<'a>(mut position: u64, pieces: impl Iterator<Item = &'a Piece>) -> Option<Vec<Piece>> {
    let mut result = Vec::new();
    let mut plain = Vec::new();
    for piece in pieces {
        let start = position;
        position += piece.len() as u64;
        if let Piece::Plain(bytes) = piece {
            plain.push(bytes);
            if start / block_bytes(start) == position / block_bytes(start) {
                continue;
            }
            result.push(Piece::Compressed(Block::of(&plain)?));
        } else {
            // No more pieces can join these.
            match (plain.len() > 1).then(|| Block::of(&plain)).flatten() {
                Some(block) => result.push(Piece::Compressed(block)),
                None => result.extend(plain.iter().map(|&bytes| Piece::Plain(bytes.clone()))),
            }
            result.push(piece.clone());
        }
        plain.clear();
    }
    result.extend(plain.into_iter().cloned().map(Piece::Plain));
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_share_blocks_wherever_they_begin_to_compress() {
        let pieces = Vec::from_iter((0..1_000).map(|index| Piece::Plain(vec![index as u8; 1_000].into())));
        let whole = compress(BLOCK_BYTES, pieces.iter()).unwrap();
        let later = compress(BLOCK_BYTES + 100_000, pieces[100..].iter()).unwrap();
        let is_shared = |index: usize| match (&whole[index], &later[index]) {
            (Piece::Compressed(one), Piece::Compressed(other)) => Arc::ptr_eq(one, other),
            _ => panic!("piece {index} is not compressed"),
        };
        assert_eq!([0, 1, 2].map(is_shared), [false, true, true]);
    }
}
