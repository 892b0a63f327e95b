//! The key-value state that a compacted log represents.

use alloc::vec::Vec;

use bytes::Bytes;

use super::{CorruptBatch, RecordBatch};
use crate::digest::digest_of;
use crate::sorted::SortedMap;
use crate::types::{Offset, ProducerId};

/// The latest value of each key in a log. A tombstone removes its key, and transactional records count once a marker
/// commits them. The digest does not depend on how the log is split into batches, or on how far it has been compacted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Compacted {
    latest: SortedMap<Bytes, Bytes>,
    /// The records of open transactions that no committed record has superseded, by key and producer.
    pending: SortedMap<(Bytes, ProducerId), (Offset, Option<Bytes>)>,
}

impl Compacted {
    pub(crate) fn of(
        latest: SortedMap<Bytes, Bytes>,
        pending: SortedMap<(Bytes, ProducerId), (Offset, Option<Bytes>)>,
    ) -> Compacted {
        Compacted { latest, pending }
    }

    /// Applies the records of the next batch. Records without a key are ignored.
    pub fn apply(&mut self, batch: &RecordBatch) -> Result<(), CorruptBatch> {
        if batch.is_control() {
            if let Some(marker) = batch.end_txn_marker() {
                let ended = self.pending.extract_if(|(_, of), _| *of == batch.producer_id());
                let committed: Vec<_> = ended.filter(|_| marker.committed).collect();
                for ((key, _), (offset, value)) in committed {
                    self.commit(key, offset, value);
                }
            }
            return Ok(());
        }
        for record in batch.records() {
            let record = record?;
            let Some(key) = record.key else { continue };
            if batch.is_transactional() {
                self.pending
                    .insert((key, batch.producer_id()), (record.offset, record.value));
            } else {
                self.commit(key, record.offset, record.value);
            }
        }
        Ok(())
    }

    /// Applies a committed record, and drops the pending records of its key at lower offsets: offsets decide which
    /// record is the latest, not the order of the markers.
    fn commit(&mut self, key: Bytes, offset: Offset, value: Option<Bytes>) {
        self.pending.retain(|(of, _), (at, _)| *of != key || *at > offset);
        match value {
            Some(value) => self.latest.insert(key, value),
            None => self.latest.remove(&key),
        };
    }

    /// A platform-independent digest of the keys and values.
    pub fn digest(&self) -> u64 {
        match self.pending.is_empty() {
            true => digest_of(&self.latest),
            false => digest_of(&(&self.latest, &self.pending)),
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::protocol::{BatchBuilder, EndTxnMarker};
    use crate::types::{LeaderEpoch, ProducerEpoch, Sequence, Timestamp};

    fn batch(records: &[(&str, Option<&str>)]) -> RecordBatch {
        let mut builder = BatchBuilder::new();
        for (key, value) in records {
            builder.push(Timestamp(0), Some(key.as_bytes()), value.map(str::as_bytes), &[]);
        }
        builder.build()
    }

    fn digest(batches: &[RecordBatch]) -> u64 {
        let mut compacted = Compacted::default();
        for batch in batches {
            compacted.apply(batch).expect("well formed");
        }
        compacted.digest()
    }

    #[test]
    fn only_the_latest_value_of_a_key_counts() {
        let single_batch = digest(&[batch(&[("a", Some("1")), ("b", Some("2")), ("a", Some("3"))])]);
        for (row, batches, is_same) in [
            (
                "in pieces",
                vec![batch(&[("a", Some("1")), ("b", Some("2"))]), batch(&[("a", Some("3"))])],
                true,
            ),
            (
                "in another order",
                vec![batch(&[("a", Some("3")), ("b", Some("2"))])],
                true,
            ),
            (
                "a tombstone",
                vec![batch(&[
                    ("c", Some("1")),
                    ("a", Some("3")),
                    ("b", Some("2")),
                    ("c", None),
                ])],
                true,
            ),
            (
                "an old value",
                vec![batch(&[("a", Some("1")), ("b", Some("2"))])],
                false,
            ),
            ("a key too few", vec![batch(&[("a", Some("3"))])], false),
            ("moved bytes", vec![batch(&[("a", Some("3")), ("b2", Some(""))])], false),
        ] {
            assert_eq!(digest(&batches) == single_batch, is_same, "{row}");
        }
    }

    #[test]
    fn a_transaction_counts_once_committed_and_by_its_offsets() {
        let plain = |value| batch(&[("a", Some(value))]);
        let write = |id, value| {
            let data = plain(value).into_transactional();
            data.with_producer(ProducerId(id), ProducerEpoch(0), Sequence(0))
        };
        let end = |id, committed| {
            let coordinator_epoch = LeaderEpoch(0);
            let marker = EndTxnMarker {
                committed,
                coordinator_epoch,
            };
            marker.batch(ProducerId(id), ProducerEpoch(0), Timestamp(0))
        };
        for (row, log, is_one) in [
            ("committed", vec![plain("0"), write(7, "1"), end(7, true)], true),
            ("aborted", vec![plain("1"), write(7, "2"), end(7, false)], true),
            ("open", vec![write(7, "1")], false),
            ("one more is open", vec![plain("1"), write(7, "2")], false),
            ("superseded", vec![write(7, "0"), plain("1"), end(7, true)], true),
            (
                "committed out of order",
                vec![write(7, "0"), write(8, "1"), end(8, true), end(7, true)],
                true,
            ),
        ] {
            let stamped = (0..)
                .zip(log)
                .map(|(offset, batch)| batch.stamped(Offset(offset), LeaderEpoch(0)));
            assert_eq!(
                digest(&stamped.collect::<Vec<_>>()) == digest(&[plain("1")]),
                is_one,
                "{row}"
            );
        }
    }
}
