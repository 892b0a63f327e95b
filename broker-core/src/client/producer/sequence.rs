//! Idempotence (KIP-98, KIP-360): the producer's id and epoch, and the sequence numbers of one partition.

use crate::types::{ProducerEpoch, ProducerId, Sequence};

/// How many unanswered batches of one producer and partition a broker can detect duplicates of
/// (`ProducerStateEntry.NUM_BATCHES_TO_RETAIN`).
pub(super) const DUPLICATE_WINDOW: usize = 5;

/// A record's place in the order in which an idempotent producer has sent records to a partition in one epoch, from
/// 0. It is the sequence number before wrapping, so it has an order.
pub(super) type Ordinal = u64;

/// The sequence number that stands for an ordinal: it wraps past 2147483647 to 0.
pub(super) fn wrapped(ordinal: Ordinal) -> Sequence {
    Sequence((ordinal & 0x7fff_ffff) as i32)
}

/// Id and epoch, as a broker gave them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ProducerIdentity {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

/// The sequence numbers of one partition (Kafka's `TxnPartitionEntry`).
///
/// Batches get their numbers when they are first sent, and keep them in every retry, unless the partition needs a new epoch.
/// The first batch does not go alone, although a broker accepts any first sequence number (KAFKA-19880).
#[derive(Clone, Default, Debug)]
pub(super) struct PartitionSequence {
    /// Whose numbers these are.
    pub identity: Option<ProducerIdentity>,
    /// The ordinal of the next record that gets one.
    pub next: Ordinal,
    /// The ordinal after the last record that a broker has acknowledged.
    pub acked: Ordinal,
    /// The ordinal after a retried batch that expired. No new numbers are given until all numbered batches have ended.
    pub unresolved: Option<Ordinal>,
}

impl PartitionSequence {
    /// Begins at 0 under `identity`.
    pub fn begin(&mut self, identity: ProducerIdentity) {
        *self = PartitionSequence {
            identity: Some(identity),
            ..PartitionSequence::default()
        };
    }

    /// Begins at 0 again in the same epoch (`TransactionManager.resetSequenceForPartition`).
    pub fn restart(&mut self) {
        if let Some(identity) = self.identity {
            self.begin(identity);
        }
    }

    /// Numbers for the next `count` records.
    ///
    /// # Panics
    /// Before [`PartitionSequence::begin`].
    pub fn take(&mut self, count: u64) -> (ProducerIdentity, Ordinal) {
        let identity = self
            .identity
            .expect("a partition has an identity before its numbers are given");
        let first = self.next;
        self.next += count;
        (identity, first)
    }

    /// Whether OUT_OF_ORDER_SEQUENCE_NUMBER for the batch at `ordinal` shows a gap in the log. Otherwise the producer takes it that
    /// an earlier batch is still to come, and retries until the batch expires (`TransactionManager.canRetry`).
    pub fn is_after_gap(&self, ordinal: Ordinal, is_renumbered: bool) -> bool {
        match self.unresolved {
            Some(unresolved) => ordinal == unresolved,
            None => ordinal == self.acked && !is_renumbered,
        }
    }
}
