//! The keys of a compacted partition, and which of its records must stay for them.

use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use codecs::CODECS;
use xxhash_rust::xxh3::xxh3_64;

use super::mirror::Batch;

/// The keys of the committed records of a compacted partition.
#[derive(Default)]
pub(crate) struct Keys {
    /// By offset: a digest of the key, if the record has one, and whether it is a tombstone.
    of: Vec<(Option<u64>, bool)>,
    /// The latest record of each key.
    latest: SortedMap<u64, Offset>,
    /// The records of every batch that was ever committed, by its chain: a lost one may come back.
    batches: BTreeMap<u64, Vec<(Offset, Option<u64>, bool)>>,
}

impl Keys {
    /// Reads the keys of a batch, if its records are at hand.
    pub fn read(&mut self, chain: u64, batch: Option<&RecordBatch>) {
        let Some(Ok(plain)) = batch
            .filter(|batch| !batch.is_control())
            .map(|batch| batch.decompressed(CODECS))
        else {
            return;
        };
        let keys = plain
            .views()
            .map_while(Result::ok)
            .map(|record| (record.offset, record.key.map(xxh3_64), record.value.is_none()));
        self.batches.entry(chain).or_insert_with(|| keys.collect());
    }

    /// A batch that was read is the next committed one.
    pub fn commit(&mut self, chain: u64) {
        for &(offset, key, is_tombstone) in self.batches.get(&chain).into_iter().flatten() {
            self.of.resize(offset.0 as usize, (None, false));
            self.of.push((key, is_tombstone));
        }
    }

    /// The records of a committed batch supersede earlier ones. Those of a transaction do so only once it is committed.
    pub fn publish(&mut self, batch: &Batch) {
        for offset in batch.base.0..batch.next.0 {
            if let Some((Some(key), _)) = self.of.get(offset as usize) {
                let latest = self.latest.entry(*key).or_default();
                *latest = Offset(offset).max(*latest);
            }
        }
    }

    /// What lies from `end` on is not committed any more. The rest has to be published again.
    pub fn lose(&mut self, end: Offset) {
        self.of.truncate(end.0 as usize);
        self.latest.clear();
    }

    /// Whether the record at `offset` is a tombstone; `None` unless it is the latest record of its key.
    pub fn is_tombstone_if_latest(&self, offset: Offset) -> Option<bool> {
        let (key, is_tombstone) = self.of.get(offset.0 as usize)?;
        (self.latest.get(&(*key)?) <= Some(&offset)).then_some(*is_tombstone)
    }
}
