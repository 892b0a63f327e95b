//! Transaction markers: the control batches that end a transaction in a partition (KIP-98; `EndTransactionMarker.java`).
//!
//! A marker has a single record. The key holds a version and the control type, and the value holds a version and the
//! coordinator epoch.

use serde::{Deserialize, Serialize};

use super::{BatchBuilder, CONTROL, RecordBatch, TRANSACTIONAL};
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The control types of Kafka's `ControlRecordType` that end a transaction.
const ABORT: i16 = 0;
const COMMIT: i16 = 1;

/// The content of a transaction marker. The producer id and epoch are in the batch header.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct EndTxnMarker {
    /// True for a commit, false for an abort.
    pub committed: bool,
    /// The leader epoch of the `__transaction_state` partition whose coordinator sent the marker.
    pub coordinator_epoch: LeaderEpoch,
}

impl EndTxnMarker {
    /// The control batch that ends this producer's transaction.
    pub fn batch(self, producer_id: ProducerId, producer_epoch: ProducerEpoch, timestamp: Timestamp) -> RecordBatch {
        let control_type = if self.committed { COMMIT } else { ABORT };
        let key = [[0, 0], control_type.to_be_bytes()].concat();
        let value = [&[0, 0][..], &self.coordinator_epoch.0.to_be_bytes()].concat();
        let mut builder = BatchBuilder::with_attributes(TRANSACTIONAL | CONTROL);
        builder.push(timestamp, Some(&key), Some(&value), &[]);
        builder
            .build()
            .with_producer(producer_id, producer_epoch, Sequence::NONE)
    }
}

impl RecordBatch {
    /// The marker in this batch. `None` for data, for other control batches, and for a control batch that the cleaner has emptied.
    #[inline]
    pub fn end_txn_marker(&self) -> Option<EndTxnMarker> {
        if !self.is_control() {
            return None;
        }
        let record = self.views().next()?.ok()?;
        let committed = match i16::from_be_bytes(after_version(record.key?)?) {
            ABORT => false,
            COMMIT => true,
            _ => return None,
        };
        Some(EndTxnMarker {
            committed,
            coordinator_epoch: LeaderEpoch(i32::from_be_bytes(after_version(record.value?)?)),
        })
    }

    /// Sets the batch's transactional attribute.
    pub fn into_transactional(mut self) -> RecordBatch {
        let attributes = self.attributes() | TRANSACTIONAL;
        self.change(|bytes| bytes[super::ATTRIBUTES_AT..23].copy_from_slice(&attributes.to_be_bytes()));
        self
    }
}

/// The first field after the version. Later versions may only add fields.
fn after_version<const N: usize>(bytes: &[u8]) -> Option<[u8; N]> {
    let (version, rest) = bytes.split_first_chunk()?;
    rest.first_chunk()
        .copied()
        .filter(|_| i16::from_be_bytes(*version) >= 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn control(key: &[u8], value: &[u8]) -> RecordBatch {
        let mut builder = BatchBuilder::with_attributes(TRANSACTIONAL | CONTROL);
        builder.push(Timestamp(5), Some(key), Some(value), &[]);
        builder.build()
    }

    #[test]
    fn markers_have_the_layout_of_kafka() {
        for (committed, key) in [(false, [0, 0, 0, 0]), (true, [0, 0, 0, 1])] {
            let marker = EndTxnMarker {
                committed,
                coordinator_epoch: LeaderEpoch(258),
            };
            let batch = marker.batch(ProducerId(7), ProducerEpoch(3), Timestamp(5));
            let expected = control(&key, &[0, 0, 0, 0, 1, 2]);
            let expected = expected.with_producer(ProducerId(7), ProducerEpoch(3), Sequence::NONE);
            assert_eq!(batch.bytes(), expected.bytes());
            assert_eq!((batch.size(), batch.end_txn_marker()), (78, Some(marker)));
        }
    }

    #[test]
    fn only_a_well_formed_control_record_is_a_marker() {
        let (commit, epoch) = (&[0, 0, 0, 1][..], &[0, 0, 0, 0, 0, 2][..]);
        for (row, key, value, is_marker) in [
            (
                "a later version",
                &[0, 5, 0, 1, 9][..],
                &[0, 5, 0, 0, 0, 2, 9][..],
                true,
            ),
            ("a negative version", &[255, 255, 0, 1], epoch, false),
            ("a leader change", &[0, 0, 0, 2], epoch, false),
            ("a short key", &[0, 0, 0], epoch, false),
            ("a short value", commit, &[0, 0, 0], false),
        ] {
            assert_eq!(control(key, value).end_txn_marker().is_some(), is_marker, "{row}");
        }
        let mut data = BatchBuilder::new();
        data.push(Timestamp(5), Some(commit), Some(epoch), &[]);
        let data = data.build().into_transactional();
        assert!(data.is_transactional() && data.is_intact());
        assert_eq!(data.end_txn_marker(), None);
    }
}
