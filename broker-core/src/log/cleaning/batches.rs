//! Cleaning individual batches (Kafka's `Cleaner.cleanInto` and `CleanedTransactionMetadata`).
//!
//! Aborted records are removed at once. A marker stays while any batch of its transaction does, even an empty one. The
//! first pass that finds no such batch sets the marker's delete horizon. The marker stays until then, so that a
//! consumer that has read the records can still find their outcome.

use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use hashbrown::HashTable;

use crate::log::{Log, ProducerStates};
use crate::protocol::{Codecs, CorruptBatch, RecordBatch, RecordView};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{Compression, Offset, ProducerId, Timestamp};

/// The offset of the latest record of each key. Nothing iterates over it, so its order cannot affect a trial.
#[derive(Default, Debug)]
pub(super) struct Latest(HashTable<(Bytes, Offset)>);

/// Repeats the CRC in both halves, because the hash table uses both the low and the high bits.
fn hash(key: &[u8]) -> u64 {
    let checksum = u64::from(crc32c::crc32c(key));
    checksum << 32 | checksum
}

impl Latest {
    pub(super) fn track(&mut self, batch: &RecordBatch, codecs: Codecs) -> Result<(), CorruptBatch> {
        if batch.is_control() || batch.count() == 0 {
            return Ok(());
        }
        for record in batch.decompressed(codecs)?.views() {
            let record = record?;
            let Some(key) = record.key else { continue };
            let entry = self
                .0
                .entry(hash(key), |(known, _)| known == key, |(known, _)| hash(known));
            entry
                .and_modify(|(_, latest)| *latest = record.offset)
                .or_insert_with(|| (Bytes::copy_from_slice(key), record.offset));
        }
        Ok(())
    }

    /// Whether a record is to be removed: its key has a later record, or it has no key.
    fn supersedes(&self, record: &RecordView<'_>) -> bool {
        let Some(key) = record.key else { return true };
        let latest = self.0.find(hash(key), |(known, _)| known == key);
        latest.is_some_and(|(_, latest)| *latest > record.offset)
    }
}

/// The first offset of each aborted transaction that overlaps a segment, by its producer and the offset of its marker.
pub(super) struct Aborted(SortedMap<(ProducerId, Offset), Offset>);

impl Aborted {
    pub(super) fn within(log: &Log, offsets: Range<Offset>) -> Aborted {
        let aborted = log.aborted_transactions(offsets);
        let by_producer = aborted.map(|txn| ((txn.producer_id, txn.last_offset), txn.first_offset));
        Aborted(by_producer.collect())
    }

    /// Whether a data batch belongs to an aborted transaction.
    pub(super) fn has(&self, batch: &RecordBatch) -> bool {
        let (producer_id, offset) = (batch.producer_id(), batch.base_offset());
        let next = self.0.range((producer_id, offset)..).next();
        batch.is_transactional() && next.is_some_and(|((owner, _), first)| *owner == producer_id && *first <= offset)
    }
}

/// The context for cleaning the batches of one segment.
pub(super) struct Cleaning<'a> {
    pub(super) latest: &'a Latest,
    pub(super) aborted: &'a Aborted,
    pub(super) producers: &'a ProducerStates,
    /// The producers for which the pass has seen transactional batches since their last marker.
    pub(super) in_transaction: &'a mut SortedSet<ProducerId>,
    pub(super) now: Timestamp,
    pub(super) delete_retention_ms: u64,
    pub(super) codecs: Codecs,
}

impl Cleaning<'_> {
    pub(super) fn clean(&mut self, batches: &[RecordBatch]) -> Result<Vec<RecordBatch>, CorruptBatch> {
        let mut cleaned: Vec<RecordBatch> = Vec::new();
        for batch in batches {
            let batch = match batch.is_control() {
                true => self.clean_control(batch)?,
                false => self.clean_data(batch)?,
            };
            if let Some(before) = cleaned.last_mut()
                && let Some(joined) = before.joined(&batch)
            {
                *before = joined;
            } else {
                cleaned.push(batch);
            }
        }
        Ok(cleaned)
    }

    fn clean_control(&mut self, batch: &RecordBatch) -> Result<RecordBatch, CorruptBatch> {
        if batch.count() > 0 {
            if batch.end_txn_marker().is_none() || self.in_transaction.remove(&batch.producer_id()) {
                return Ok(batch.clone());
            }
            match batch.delete_horizon() {
                None => return batch.retained(Some(self.new_horizon()), |_| true),
                Some(horizon) if self.now < horizon => return Ok(batch.clone()),
                Some(_) => {}
            }
        }
        match self.producers.needs(batch) {
            true => batch.retained(None, |_| false),
            false => Ok(placeholder_for(batch)),
        }
    }

    fn clean_data(&mut self, batch: &RecordBatch) -> Result<RecordBatch, CorruptBatch> {
        if batch.is_transactional() {
            self.in_transaction.insert(batch.producer_id());
        }
        let plain = batch.decompressed(self.codecs)?;
        let horizon = batch.delete_horizon();
        let is_due = horizon.is_some_and(|horizon| horizon <= self.now);
        let is_aborted = self.aborted.has(batch);
        let stays = |record: &RecordView<'_>| {
            !is_aborted && !self.latest.supersedes(record) && (record.value.is_some() || !is_due)
        };
        let (mut kept, mut tombstones) = (0, 0);
        for record in plain.views() {
            let record = record?;
            if stays(&record) {
                kept += 1;
                tombstones += i32::from(record.value.is_none());
            }
        }
        if kept == 0 && !self.producers.needs(batch) {
            return Ok(placeholder_for(batch));
        }
        let horizon = (tombstones > 0 && horizon.is_none()).then(|| self.new_horizon());
        if kept == batch.count() && horizon.is_none() {
            return Ok(batch.clone());
        }
        let cleaned = plain.retained(horizon, stays)?;
        let codec = Compression::of_number(batch.compression()).filter(|_| kept > 0);
        Ok(cleaned.compressed(codec.unwrap_or(Compression::None), self.codecs))
    }

    fn new_horizon(&self) -> Timestamp {
        Timestamp(self.now.0.saturating_add_unsigned(self.delete_retention_ms))
    }
}

fn placeholder_for(batch: &RecordBatch) -> RecordBatch {
    let offsets = batch.base_offset()..batch.next_offset();
    RecordBatch::placeholder(offsets, batch.leader_epoch(), batch.max_timestamp())
}
