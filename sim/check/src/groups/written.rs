//! Stores every batch that leaders wrote to a partition of the offsets topic. A group that commits after each poll
//! writes as many batches as its producers, so older batches are compressed.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::types::Offset;
use bytes::Bytes;

/// The approximate size of a block before compression. It is small enough to still be in the CPU cache.
const BLOCK_BYTES: usize = 256 << 10;
const ZSTD_LEVEL: i32 = 1;

/// Batches keyed by base offset and CRC, since each leader epoch may put a different batch at an offset.
type Batches = BTreeMap<(Offset, u32), RecordBatch>;

#[derive(Default)]
pub(super) struct WrittenBatches {
    blocks: Vec<Block>,
    /// The concatenated batches that are not yet in a block.
    recent: Vec<u8>,
    /// The lowest and highest base offset in `recent`.
    recent_offsets: Option<(Offset, Offset)>,
}

struct Block {
    base_offsets: RangeInclusive<Offset>,
    compressed: Box<[u8]>,
    len: usize,
}

/// Looks up batches, which is fast when offsets ascend.
pub(super) struct Reader<'a> {
    blocks: &'a [Block],
    recent: Batches,
    open_block: Batches,
}

impl WrittenBatches {
    pub fn insert(&mut self, batch: &RecordBatch) {
        let offset = batch.base_offset();
        let (lowest, highest) = self.recent_offsets.take().unwrap_or((offset, offset));
        let (lowest, highest) = (lowest.min(offset), highest.max(offset));
        self.recent.extend_from_slice(batch.bytes());
        if self.recent.len() < BLOCK_BYTES {
            self.recent_offsets = Some((lowest, highest));
            return;
        }
        self.blocks.push(Block {
            base_offsets: lowest..=highest,
            compressed: zstd::bulk::compress(&self.recent, ZSTD_LEVEL).expect("it is a level")[..].into(),
            len: self.recent.len(),
        });
        self.recent.clear();
    }

    pub fn reader(&self) -> Reader<'_> {
        Reader {
            blocks: &self.blocks,
            recent: parse(self.recent.clone()),
            open_block: Batches::new(),
        }
    }
}

fn parse(joined: Vec<u8>) -> Batches {
    let mut rest = Bytes::from(joined);
    let mut batches = Batches::new();
    while let Ok(batch) = RecordBatch::parse(&rest) {
        rest = rest.slice(batch.bytes().len()..);
        batches.insert((batch.base_offset(), batch.crc()), batch);
    }
    batches
}

impl Reader<'_> {
    pub fn get(&mut self, base_offset: Offset, crc: u32) -> Option<RecordBatch> {
        let key = (base_offset, crc);
        if let Some(batch) = self.open_block.get(&key).or_else(|| self.recent.get(&key)) {
            return Some(batch.clone());
        }
        for block in self.blocks {
            if block.base_offsets.contains(&base_offset) {
                let joined = zstd::bulk::decompress(&block.compressed, block.len);
                self.open_block = parse(joined.expect("it was compressed here"));
                if let Some(batch) = self.open_block.get(&key) {
                    return Some(batch.clone());
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::BatchBuilder;
    use broker_core::types::{LeaderEpoch, Timestamp};

    use super::*;

    #[test]
    fn each_version_of_an_offset_is_found_again() {
        let batch = |epoch: i32, offset: i64| {
            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(offset), None, Some(&epoch.to_be_bytes()), &[]);
            builder.build().stamped(Offset(offset), LeaderEpoch(epoch))
        };
        let first_leader = (0..6_000).map(|offset| batch(0, offset));
        let batches = Vec::from_iter(first_leader.chain((4_000..8_000).map(|offset| batch(1, offset))));
        let mut written = WrittenBatches::default();
        for batch in &batches {
            written.insert(batch);
        }
        assert_eq!(written.blocks.len(), 2);
        assert!(!written.recent.is_empty());
        let mut reader = written.reader();
        for batch in &batches {
            assert_eq!(reader.get(batch.base_offset(), batch.crc()).as_ref(), Some(batch));
        }
        assert_eq!(reader.get(Offset(7), batch(1, 7).crc()), None);
    }
}
