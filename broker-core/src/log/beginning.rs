//! The state at the beginning of a log, which can no longer be derived from batches once their segments are deleted:
//! the log start offset, the preceding leader epoch, and the producer state. It is stored in a file of its own, which
//! is replaced before the segment files are removed, and which also records how far the log is compacted. Kafka keeps
//! all this in `log-start-offset-checkpoint`, `leader-epoch-checkpoint`, producer snapshots and
//! `cleaner-offset-checkpoint`.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::checksummed;
use super::producer_state::{ProducerEntry, ProducerStates, ProducerTransaction};
use crate::types::{LeaderEpoch, Offset, ProducerId};

/// The leader epochs and producer state as of the end of the deleted segments.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Beginning {
    /// The base offset of the first remaining segment.
    pub(super) base: Offset,
    /// The leader epoch of the last deleted batch. `None` if there never was one.
    pub(super) epoch: Option<LeaderEpoch>,
    /// The producer state after the deleted batches.
    pub(super) producers: ProducerStates,
    /// The [checkpoint](super::epoch_checkpoint) of the epoch cache; empty if the batches imply it.
    pub(super) epochs: Vec<(LeaderEpoch, Offset)>,
}

#[derive(Serialize, Deserialize)]
struct Content {
    base: Offset,
    start: Offset,
    cleaned_end: Offset,
    epoch: Option<LeaderEpoch>,
    producers: Vec<(ProducerId, ProducerEntry)>,
}

/// Stored after `Content` if any producer has used transactions: one entry per producer, in the same order.
type Transactions = Vec<ProducerTransaction>;

impl Beginning {
    /// Encodes the file, with the log start offset and the first offset that is not compacted.
    pub(super) fn encode(&self, start: Offset, cleaned_end: Offset) -> Bytes {
        let content = Content {
            base: self.base,
            start,
            cleaned_end,
            epoch: self.epoch,
            producers: self.producers.entries().collect(),
        };
        let transactions: Transactions = content.producers.iter().map(|(_, entry)| entry.transaction).collect();
        if !self.epochs.is_empty() {
            return checksummed::encode(&(content, transactions, &self.epochs));
        }
        match transactions
            .iter()
            .all(|transaction| *transaction == ProducerTransaction::default())
        {
            true => checksummed::encode(&content),
            false => checksummed::encode(&(content, transactions)),
        }
    }

    /// The inverse of [`Beginning::encode`]. `None` if the file is missing or damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Beginning, Offset, Offset)> {
        let (mut content, transactions, epochs): (Content, Transactions, Vec<_>) = checksummed::decode(bytes)
            .or_else(|| checksummed::decode(bytes).map(|(content, transactions)| (content, transactions, Vec::new())))
            .or_else(|| Some((checksummed::decode(bytes)?, Vec::new(), Vec::new())))?;
        for ((_, entry), transaction) in content.producers.iter_mut().zip(transactions) {
            entry.transaction = transaction;
        }
        let is_sound = content.base >= Offset::ZERO && content.producers.iter().all(|(_, entry)| entry.is_sound());
        if !is_sound {
            return None;
        }
        let beginning = Beginning {
            base: content.base,
            epoch: content.epoch,
            producers: content.producers.into_iter().collect(),
            epochs,
        };
        Some((beginning, content.start, content.cleaned_end))
    }
}

#[cfg(test)]
mod tests {
    use super::super::producer_state::ProducerBatch;
    use super::*;
    use crate::types::{ProducerEpoch, Sequence, Timestamp};

    /// A valid checksum does not imply valid content: the file may come from another version.
    #[test]
    fn what_cannot_be_is_not_taken() {
        let mut beginning = Beginning {
            base: Offset(40),
            epoch: Some(LeaderEpoch(2)),
            ..Beginning::default()
        };
        beginning.producers.update(&ProducerBatch {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            base_sequence: Sequence(0),
            last_sequence: Sequence(4),
            base_offset: Offset(30),
            last_offset: Offset(34),
            timestamp: Timestamp(1000),
            is_control: false,
            is_transactional: false,
            marker: None,
        });
        let bytes = beginning.encode(Offset(41), Offset(50));
        assert_eq!(
            Beginning::decode(&bytes),
            Some((beginning.clone(), Offset(41), Offset(50)))
        );

        // The last byte is the number of batches retained for the producer.
        let mut more = bytes[4..].to_vec();
        *more.last_mut().expect("it has content") = 6;
        let more = [&crc32c::crc32c(&more).to_be_bytes()[..], &more].concat();
        assert_eq!(Beginning::decode(&more), None);

        beginning.base = Offset(-1);
        assert_eq!(Beginning::decode(&beginning.encode(Offset(41), Offset(50))), None);
    }
}
