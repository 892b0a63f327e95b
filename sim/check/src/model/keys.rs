//! The keys of a compacted partition, and which of its records must stay for them.

use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use codecs::CODECS;
use twox_hash::XxHash3_64;

use crate::verdict::Check;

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
        let Some(Ok(plain)) = batch.map(|batch| batch.decompressed(CODECS)) else {
            return;
        };
        let keys = plain.views().map_while(Result::ok).map(|record| {
            (
                record.offset,
                record.key.map(XxHash3_64::oneshot),
                record.value.is_none(),
            )
        });
        self.batches.entry(chain).or_insert_with(|| keys.collect());
    }

    /// A batch that was read is the next committed one.
    pub fn commit(&mut self, chain: u64) {
        for &(offset, key, is_tombstone) in self.batches.get(&chain).into_iter().flatten() {
            self.of.resize(offset.0 as usize, (None, false));
            self.of.push((key, is_tombstone));
            if let Some(key) = key {
                self.latest.insert(key, offset);
            }
        }
    }

    /// What lies from `end` on is not committed any more.
    pub fn lose(&mut self, end: Offset) {
        self.of.truncate(end.0 as usize);
        let keys = (0..).map(Offset).zip(&self.of);
        let keys = keys.filter_map(|(offset, (key, _))| Some(((*key)?, offset)));
        self.latest.clear();
        for (key, offset) in keys {
            self.latest.insert(key, offset);
        }
    }

    /// Why the record at `offset` may not go; `is_old` says whether its time as a tombstone is over.
    pub fn needs(&self, offset: Offset, is_old: bool) -> Option<(Check, &'static str)> {
        let (key, is_tombstone) = self.of.get(offset.0 as usize)?;
        if self.latest.get(&(*key)?).is_some_and(|latest| *latest > offset) {
            return None;
        }
        match is_tombstone {
            false => Some((Check::C3, "compaction removed the latest record of a key")),
            true if !is_old => Some((Check::C4, "compaction removed a tombstone too early")),
            true => None,
        }
    }
}
