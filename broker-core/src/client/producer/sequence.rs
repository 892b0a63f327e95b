//! Idempotence (KIP-98, KIP-360): the producer's id and epoch, and the sequence numbers of one partition.

use crate::types::{ProducerEpoch, ProducerId, Sequence};

/// The number of recent batches per producer and partition for which a broker can detect duplicates
/// (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub(super) const DUPLICATE_WINDOW: usize = 5;

/// A record's sequence number before wrapping, so that it can be compared. Ordinals count from 0 per partition and
/// epoch.
pub(super) type Ordinal = u64;

/// The sequence number for an ordinal. It wraps from 2147483647 to 0.
pub(super) fn wrapped(ordinal: Ordinal) -> Sequence {
    Sequence((ordinal & 0x7fff_ffff) as i32)
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ProducerIdentity {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

/// The sequence numbers of one partition (Kafka's `TxnPartitionEntry`).
///
/// A batch gets its sequence numbers when it is first sent, and keeps them across retries unless the partition needs a
/// new epoch. Later batches do not wait for the first to be acknowledged, although a broker accepts any first sequence
/// number (KAFKA-19880).
#[derive(Clone, Default, Debug)]
pub(super) struct PartitionSequence {
    /// The producer id and epoch that the sequence numbers belong to.
    pub identity: Option<ProducerIdentity>,
    /// The next ordinal to assign.
    pub next: Ordinal,
    /// The ordinal after the last record that a broker has acknowledged.
    pub acked: Ordinal,
    /// The ordinal after a retried batch that expired. While this is set, no new sequence numbers are assigned until
    /// all numbered batches have completed.
    pub unresolved: Option<Ordinal>,
}

impl PartitionSequence {
    /// Restarts the sequence at 0 under `identity`.
    pub fn begin(&mut self, identity: ProducerIdentity) {
        *self = PartitionSequence {
            identity: Some(identity),
            ..PartitionSequence::default()
        };
    }

    /// Restarts the sequence at 0 in the same epoch (`TransactionManager.resetSequenceForPartition`).
    pub fn restart(&mut self) {
        if let Some(identity) = self.identity {
            self.begin(identity);
        }
    }

    /// Assigns ordinals to the next `count` records, and returns the first.
    ///
    /// # Panics
    /// If called before [`PartitionSequence::begin`].
    pub fn take(&mut self, count: u64) -> (ProducerIdentity, Ordinal) {
        let identity = self
            .identity
            .expect("a partition has an identity before its numbers are given");
        let first = self.next;
        self.next += count;
        (identity, first)
    }

    /// Whether OUT_OF_ORDER_SEQUENCE_NUMBER for the batch at `ordinal` proves a gap in the log. Otherwise the producer
    /// assumes that an earlier batch is still to come, and retries until the batch expires
    /// (`TransactionManager.canRetry`).
    pub fn is_after_gap(&self, ordinal: Ordinal, is_renumbered: bool) -> bool {
        match self.unresolved {
            Some(unresolved) => ordinal == unresolved,
            None => ordinal == self.acked && !is_renumbered,
        }
    }
}
