//! The pieces in which a simulated file is held. Those of large logs are compressed, which nothing in a trial can tell.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use broker_core::types::Compression;
use bytes::Bytes;
use codecs::CODECS;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128_with_seed};

/// About how many bytes three replicas need to keep track of one plain piece.
pub(super) const PIECE_OVERHEAD: usize = 300;
/// A block ends with the piece that passes a multiple of this position in its file, so that replicas make the same blocks.
/// Reading a byte of a block decompresses all of it.
const BLOCK_BYTES: u64 = 256 << 10;
/// A lower ratio is not worth the time.
const MIN_RATIO: usize = 4;

thread_local! {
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
    /// The length of each original piece in four bytes, compressed. A power loss treats each write on its own.
    lengths: Box<[u8]>,
}

impl Block {
    /// `None` unless it takes much less memory than the pieces.
    fn of(pieces: &[Piece]) -> Option<Arc<Block>> {
        let len = pieces.iter().map(Piece::len).sum();
        let mut joined = Vec::with_capacity(len);
        let mut lengths = Vec::with_capacity(4 * pieces.len());
        for piece in pieces {
            joined.extend_from_slice(&piece.bytes());
            lengths.extend_from_slice(&u32::try_from(piece.len()).ok()?.to_le_bytes());
        }
        let hash = xxh3_128_with_seed(&joined, xxh3_64(&lengths));
        if let Some(block) = BLOCKS.with_borrow(|blocks| blocks.get(&hash)?.upgrade()) {
            return Some(block);
        }
        let compressed = (CODECS.compress)(Compression::Zstd, &joined);
        if compressed.len() * MIN_RATIO > len + pieces.len() * PIECE_OVERHEAD {
            return None;
        }
        let block = Arc::new(Block {
            compressed: compressed[..].into(),
            len,
            lengths: (CODECS.compress)(Compression::Zstd, &lengths)[..].into(),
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

fn decompress(compressed: &[u8], max_len: usize) -> Bytes {
    let plain = (CODECS.decompress)(Compression::Zstd, compressed, max_len);
    plain.expect("it was compressed here").into()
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
            Piece::Compressed(block) => decompress(&block.compressed, block.len),
        }
    }

    /// The pieces that it was made of, each with its position if this one is at `at`.
    pub(super) fn originals(&self, at: u64) -> Vec<(u64, Bytes)> {
        let bytes = self.bytes();
        let Piece::Compressed(block) = self else {
            return vec![(at, bytes)];
        };
        let mut originals = Vec::new();
        let mut start = 0;
        for length in decompress(&block.lengths, 4 * block.len).as_chunks().0 {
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

/// The same bytes in compressed pieces, or `None` if they do not compress well. The first piece is at `position` of its file.
/// The newest pieces stay plain until their block is complete.
pub(super) fn compress<'a>(mut position: u64, pieces: impl Iterator<Item = &'a Piece>) -> Option<Vec<Piece>> {
    let mut result = Vec::new();
    let mut plain = Vec::new();
    for piece in pieces {
        let start = position;
        position += piece.len() as u64;
        if let Piece::Compressed(_) = piece {
            // No more pieces can join these.
            match (plain.len() > 1).then(|| Block::of(&plain)).flatten() {
                Some(block) => result.push(Piece::Compressed(block)),
                None => result.append(&mut plain),
            }
            result.push(piece.clone());
        } else {
            plain.push(piece.clone());
            if start / BLOCK_BYTES == position / BLOCK_BYTES {
                continue;
            }
            result.push(Piece::Compressed(Block::of(&plain)?));
        }
        plain.clear();
    }
    result.append(&mut plain);
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_share_blocks_wherever_they_begin_to_compress() {
        let pieces = Vec::from_iter((0..1_000).map(|index| Piece::Plain(vec![index as u8; 1_000].into())));
        let whole = compress(0, pieces.iter()).unwrap();
        let later = compress(100_000, pieces[100..].iter()).unwrap();
        let is_shared = |index: usize| match (&whole[index], &later[index]) {
            (Piece::Compressed(one), Piece::Compressed(other)) => Arc::ptr_eq(one, other),
            _ => panic!("piece {index} is not compressed"),
        };
        assert_eq!([0, 1, 2].map(is_shared), [false, true, true]);
    }
}
