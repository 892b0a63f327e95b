//! Tracks the keys of a compacted partition, to decide which records compaction must keep.

use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::IndexedMap;
use broker_core::types::Offset;
use codecs::CODECS;
use xxhash_rust::xxh3::xxh3_64;

use super::replica_log::Batch;

/// The keys of the committed records of a compacted partition.
#[derive(Default)]
pub(crate) struct Keys {
    /// The index of each key, by its hash.
    indexes: IndexedMap<u64, u32>,
    /// The offset of each key's latest record, by key index.
    latest: Vec<Option<Offset>>,
    /// The key of each committed record, indexed by offset.
    by_offset: Vec<RecordKey>,
    /// The base offset and record keys of every batch that was ever committed, by its chain hash. Lost batches are kept
    /// because they may come back.
    batches: BTreeMap<u64, (Offset, Box<[RecordKey]>)>,
}

/// A record's key index and tombstone flag, packed into one word because the offsets topic has a record for each
/// partition of each commit.
#[derive(Clone, Copy, PartialEq, Eq)]
struct RecordKey(u32);

impl RecordKey {
    /// A record without a key, or a gap.
    const NONE: RecordKey = RecordKey(u32::MAX);

    fn new(index: u32, is_tombstone: bool) -> RecordKey {
        RecordKey(index << 1 | u32::from(is_tombstone))
    }

    fn index(self) -> Option<usize> {
        (self != RecordKey::NONE).then_some((self.0 >> 1) as usize)
    }

    fn is_tombstone(self) -> bool {
        self.0 & 1 == 1
    }
}

impl Keys {
    pub fn bytes(&self) -> usize {
        /// The bytes for an entry of `indexes` or `batches`.
        const ENTRY: usize = 56;
        2 * size_of_val(&self.by_offset[..]) + ENTRY * (self.latest.len() + self.batches.len())
    }

    /// Reads the keys of a batch, if its records are available.
    pub fn read(&mut self, chain: u64, batch: Option<&RecordBatch>) {
        let Some(Ok(plain)) = batch
            .filter(|batch| !batch.is_control() && !self.batches.contains_key(&chain))
            .map(|batch| batch.decompressed(CODECS))
        else {
            return;
        };
        let base = plain.base_offset();
        let mut records = Vec::with_capacity(plain.count() as usize);
        for record in plain.views().map_while(Result::ok) {
            records.resize((record.offset.0 - base.0) as usize, RecordKey::NONE);
            records.push(match record.key {
                Some(key) => RecordKey::new(self.index_of(key), record.value.is_none()),
                None => RecordKey::NONE,
            });
        }
        self.batches.insert(chain, (base, records.into()));
    }

    fn index_of(&mut self, key: &[u8]) -> u32 {
        *self.indexes.entry(xxh3_64(key)).or_insert_with(|| {
            self.latest.push(None);
            self.latest.len() as u32 - 1
        })
    }

    /// Appends the keys of the next committed batch, which must have been read before.
    pub fn commit(&mut self, chain: u64) {
        if let Some((base, records)) = self.batches.get(&chain) {
            self.by_offset.resize(base.0 as usize, RecordKey::NONE);
            self.by_offset.extend_from_slice(records);
        }
    }

    /// Makes a committed batch's records the latest for their keys. A transactional batch is published only once its
    /// transaction commits.
    pub fn publish(&mut self, batch: &Batch) {
        for offset in batch.base.0..batch.next.0 {
            if let Some(index) = self.by_offset.get(offset as usize).and_then(|record| record.index()) {
                self.latest[index] = self.latest[index].max(Some(Offset(offset)));
            }
        }
    }

    /// Drops the records from `end` on, which are no longer committed. The remaining batches must be published again.
    pub fn lose(&mut self, end: Offset) {
        self.by_offset.truncate(end.0 as usize);
        self.latest.fill(None);
    }

    /// Whether the record at `offset` is a tombstone; `None` unless it is the latest record of its key.
    pub fn is_tombstone_if_latest(&self, offset: Offset) -> Option<bool> {
        let record = self.by_offset.get(offset.0 as usize)?;
        (self.latest[record.index()?] <= Some(offset)).then_some(record.is_tombstone())
    }
}
