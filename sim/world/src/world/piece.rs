//! The pieces in which a simulated file is held. Those of large logs are compressed, which nothing in a trial can tell.

use std::sync::Arc;

use broker_core::types::Compression;
use bytes::Bytes;
use codecs::CODECS;

/// About this many bytes are compressed together. Reading one of them decompresses all.
const BLOCK_BYTES: usize = 512 << 10;
/// Replicas share plain bytes but not compressed ones, so a lower ratio would save little or nothing.
const MIN_RATIO: usize = 6;

/// Consecutive bytes of a file. Cloning it copies none.
#[derive(Clone)]
pub(super) enum Piece {
    Plain(Bytes),
    Compressed(Arc<Block>),
}

pub(super) struct Block {
    compressed: Box<[u8]>,
    /// Where each of the original pieces ends. A power loss treats each write on its own.
    ends: Box<[u32]>,
}

impl Piece {
    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            Piece::Plain(bytes) => bytes.len(),
            Piece::Compressed(block) => block.ends.last().map_or(0, |end| *end as usize),
        }
    }

    pub(super) fn bytes(&self) -> Bytes {
        match self {
            Piece::Plain(bytes) => bytes.clone(),
            Piece::Compressed(block) => (CODECS.decompress)(Compression::Zstd, &block.compressed, self.len())
                .expect("it was compressed here")
                .into(),
        }
    }

    /// The pieces that it was made of, each with its position if this one is at `at`.
    pub(super) fn originals(&self, at: u64) -> Vec<(u64, Bytes)> {
        let bytes = self.bytes();
        let Piece::Compressed(block) = self else {
            return vec![(at, bytes)];
        };
        let starts = [0].iter().chain(&block.ends);
        let ranges = starts
            .zip(&block.ends)
            .map(|(start, end)| *start as usize..*end as usize);
        ranges
            .map(|range| (at + range.start as u64, bytes.slice(range)))
            .collect()
    }
}

impl From<Bytes> for Piece {
    #[inline]
    fn from(bytes: Bytes) -> Piece {
        Piece::Plain(bytes)
    }
}

/// The same bytes in compressed pieces, or `None` if they do not compress well. A short run of plain pieces stays.
pub(super) fn compress<'a>(pieces: impl Iterator<Item = &'a Piece>) -> Option<Vec<Piece>> {
    let mut result = Vec::new();
    let mut joined = Vec::new();
    let mut ends = Vec::new();
    for piece in pieces {
        result.push(piece.clone());
        if let Piece::Plain(bytes) = piece {
            joined.extend_from_slice(bytes);
            ends.push(u32::try_from(joined.len()).ok()?);
            if joined.len() < BLOCK_BYTES {
                continue;
            }
            let compressed = (CODECS.compress)(Compression::Zstd, &joined);
            if compressed.len() * MIN_RATIO > joined.len() {
                return None;
            }
            result.truncate(result.len() - ends.len());
            result.push(Piece::Compressed(Arc::new(Block {
                compressed: compressed[..].into(),
                ends: ends[..].into(),
            })));
        }
        joined.clear();
        ends.clear();
    }
    Some(result)
}
