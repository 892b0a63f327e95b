//! The log's part in verifying that a partition belongs to a transaction (KIP-890; Kafka `VerificationStateEntry`).
//!
//! A leader obtains a guard before it asks the transaction coordinator, and presents it with the append. A marker
//! appended in between invalidates the guard, so the batch cannot open a transaction that the coordinator has already
//! ended.

use super::Log;
use super::producer_state::{ProducerBatch, ProducerEntry};
use crate::protocol::ErrorCode;
use crate::sorted::SortedMap;
use crate::types::{ProducerEpoch, ProducerId, Sequence, Timestamp, TransactionVersion};

/// Proves at the append that the producer's transaction has not ended since its verification began.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VerificationGuard(u64);

/// The verifications in progress, by producer. Kept only in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct Verifications {
    entries: SortedMap<ProducerId, Entry>,
    guards: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    guard: VerificationGuard,
    began: Timestamp,
    version: TransactionVersion,
    producer_epoch: ProducerEpoch,
    /// The lowest base sequence of the batches that requested verification in `producer_epoch`. Batches with a higher
    /// one are rejected, so that none overtakes a batch whose verification failed.
    lowest_sequence: Sequence,
}

impl Verifications {
    pub(super) fn guard(&self, producer_id: ProducerId) -> Option<VerificationGuard> {
        self.entries.get(&producer_id).map(|entry| entry.guard)
    }

    /// Whether a client's batch may be the first one after a verification.
    pub(super) fn allows_sequence(&self, batch: &ProducerBatch, producer: Option<&ProducerEntry>) -> bool {
        self.entries.get(&batch.producer_id).is_none_or(|entry| {
            let has_no_batches = producer.is_none_or(|producer| producer.batches().is_empty());
            let starts_at_zero = entry.version == TransactionVersion::V2 && has_no_batches;
            batch.base_sequence.0 <= entry.lowest_sequence.0 && (!starts_at_zero || batch.base_sequence == Sequence(0))
        })
    }

    /// Ends the producer's verification when one of its transactional batches or markers is appended.
    pub(super) fn track(&mut self, batch: &ProducerBatch) {
        // In version 2 a marker has the epoch of the next transaction, whose verification may have begun already.
        let is_of_next = |entry: &Entry| {
            entry.version == TransactionVersion::V2 && batch.is_control && batch.producer_epoch == entry.producer_epoch
        };
        if !self.entries.get(&batch.producer_id).is_some_and(is_of_next) {
            self.entries.remove(&batch.producer_id);
        }
    }

    pub(super) fn expire(&mut self, now: Timestamp, expiration: u64) {
        self.entries
            .retain(|_, entry| now.0.saturating_sub(entry.began.0) < expiration.cast_signed());
    }
}

impl Log {
    /// Begins the verification of a batch. Returns `None` if none is needed: the producer's transaction is open here.
    pub fn begin_verification(
        &mut self,
        now: Timestamp,
        (producer_id, producer_epoch): (ProducerId, ProducerEpoch),
        sequence: Sequence,
        version: TransactionVersion,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        match self.producers.get(producer_id) {
            Some(known) if producer_epoch < known.producer_epoch() => return Err(ErrorCode::InvalidProducerEpoch),
            Some(known) if known.has_ongoing_transaction(producer_epoch) => return Ok(None),
            _ => {}
        }
        let Verifications { entries, guards } = &mut self.verifications;
        *guards += 1;
        let entry = entries.entry(producer_id).or_insert(Entry {
            guard: VerificationGuard(*guards),
            began: now,
            version,
            producer_epoch,
            lowest_sequence: sequence,
        });
        if producer_epoch > entry.producer_epoch
            || producer_epoch == entry.producer_epoch && sequence.0 < entry.lowest_sequence.0
        {
            (entry.producer_epoch, entry.lowest_sequence) = (producer_epoch, sequence);
        }
        Ok(Some(entry.guard))
    }
}
