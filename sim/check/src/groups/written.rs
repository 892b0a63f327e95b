//! Every batch that leaders wrote to a partition of the offsets topic. A group that commits after each poll writes as many
//! batches as its producers, so older ones are held compressed.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::types::Offset;
use bytes::Bytes;

/// The number of batches that are compressed together.
const BLOCK_BATCHES: usize = 2_048;
const ZSTD_LEVEL: i32 = 1;

/// By base offset and CRC, since each leader epoch may put another batch at an offset.
type Batches = BTreeMap<(Offset, u32), RecordBatch>;

#[derive(Default)]
pub(super) struct Written {
    blocks: Vec<Block>,
    recent: Batches,
}

struct Block {
    base_offsets: RangeInclusive<Offset>,
    compressed: Box<[u8]>,
    len: usize,
}

/// Looks batches up. That is fast if their offsets ascend.
pub(super) struct Reader<'a> {
    written: &'a Written,
    open_block: Batches,
}

impl Written {
    pub fn insert(&mut self, batch: &RecordBatch) {
        self.recent.insert((batch.base_offset(), batch.crc()), batch.clone());
        if self.recent.len() == BLOCK_BATCHES {
            let batches = Vec::from_iter(core::mem::take(&mut self.recent).into_values());
            let joined = Vec::from_iter(batches.iter().map(|batch| &batch.bytes()[..])).concat();
            self.blocks.push(Block {
                base_offsets: batches[0].base_offset()..=batches[BLOCK_BATCHES - 1].base_offset(),
                compressed: zstd::bulk::compress(&joined, ZSTD_LEVEL).expect("it is a level")[..].into(),
                len: joined.len(),
            });
        }
    }

    pub fn reader(&self) -> Reader<'_> {
        Reader {
            written: self,
            open_block: Batches::new(),
        }
    }
}

impl Block {
    fn batches(&self) -> Batches {
        let joined = zstd::bulk::decompress(&self.compressed, self.len);
        let mut rest = Bytes::from(joined.expect("it was compressed here"));
        let mut batches = Batches::new();
        while let Ok(batch) = RecordBatch::parse(&rest) {
            rest = rest.slice(batch.bytes().len()..);
            batches.insert((batch.base_offset(), batch.crc()), batch);
        }
        batches
    }
}

impl Reader<'_> {
    pub fn get(&mut self, base_offset: Offset, crc: u32) -> Option<RecordBatch> {
        let key = (base_offset, crc);
        if let Some(batch) = self.open_block.get(&key).or_else(|| self.written.recent.get(&key)) {
            return Some(batch.clone());
        }
        for block in &self.written.blocks {
            if block.base_offsets.contains(&base_offset) {
                self.open_block = block.batches();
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
        let first_leader = (0..3_000).map(|offset| batch(0, offset));
        let batches = Vec::from_iter(first_leader.chain((2_000..4_000).map(|offset| batch(1, offset))));
        let mut written = Written::default();
        for batch in &batches {
            written.insert(batch);
        }
        assert_eq!(written.blocks.len(), 2);
        let mut reader = written.reader();
        for batch in &batches {
            assert_eq!(reader.get(batch.base_offset(), batch.crc()).as_ref(), Some(batch));
        }
        assert_eq!(reader.get(Offset(7), batch(1, 7).crc()), None);
    }
}
