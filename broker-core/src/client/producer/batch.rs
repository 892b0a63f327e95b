//! Open batches, which are still being filled, and closed batches, which are being sent.

use alloc::vec::Vec;

use crate::machine::Instant;
use crate::protocol::{BatchBuilder, RecordBatch};
use crate::types::LeaderEpoch;

use super::SendId;
use super::compressor::Compressor;
use super::sequence::{Ordinal, ProducerIdentity, wrapped};

/// A batch that still takes records.
pub(super) struct OpenBatch {
    pub created: Instant,
    /// When the batch stops lingering.
    pub due: Instant,
    /// The bytes of `buffer.memory` that the batch takes.
    pub charged: u64,
    pub builder: BatchBuilder,
    /// The producer id and first sequence number, if known before the batch is closed. This saves computing the CRC
    /// twice.
    pub sequence: Option<(ProducerIdentity, Ordinal)>,
    pub sends: Vec<SendId>,
}

/// A closed batch. Its `position` fixes its order within the partition, even across retries.
pub(super) struct Batch {
    /// The number of records sent to the partition before this batch's first.
    pub position: u64,
    /// When its first record was sent: `delivery.timeout.ms` counts from here.
    pub created: Instant,
    /// The sends, in record order.
    pub sends: Vec<SendId>,
    /// The records, stamped with `sequence` if that is set.
    pub records: RecordBatch,
    /// The bytes of `buffer.memory` that the batch takes.
    pub charged: u64,
    /// The producer id and first sequence number, once an idempotent producer has sent the batch.
    pub sequence: Option<(ProducerIdentity, Ordinal)>,
    /// The number of times that the batch was put into a request.
    pub attempts: u32,
    /// The number of `attempts` that do not count against `retries`.
    pub uncounted: u32,
    /// The earliest time for the next attempt.
    pub retry_at: Instant,
    /// The highest leader epoch of any attempt. Only a higher one cancels a backoff, even in a recreated topic.
    pub sent_epoch: LeaderEpoch,
    /// Whether some attempt may have been appended: it got no response, or its response does not rule that out. Never
    /// cleared.
    pub maybe_appended: bool,
    /// Whether some attempt got no response, so that a copy may still reach a broker.
    pub has_lost_attempt: bool,
    /// Whether some attempt got no response, or a response saying that it may yet be replicated.
    pub is_indeterminate: bool,
    /// Whether the batch was ever queued for a retry.
    pub is_retried: bool,
    /// Whether the batch got new sequence numbers since it was last sent.
    pub is_renumbered: bool,
    /// Whether the sends were already reported as complete, by the quirk `flush-misses-split-batch`.
    pub is_reported: bool,
    /// Whether the batch resulted from splitting one that was too large.
    pub is_split: bool,
}

impl OpenBatch {
    /// An empty batch with capacity for `records` records and `bytes` bytes, taken from the size of the previous batch.
    pub fn new(now: Instant, (records, bytes): (usize, u64), charged: u64) -> OpenBatch {
        OpenBatch {
            created: now,
            due: now,
            charged,
            builder: BatchBuilder::with_capacity(bytes as usize),
            sequence: None,
            sends: Vec::with_capacity(records),
        }
    }

    pub fn close(self, position: u64, compressor: &mut Compressor) -> Batch {
        let records = match self.sequence {
            Some((identity, ordinal)) => self.builder.build_for(identity.id, identity.epoch, wrapped(ordinal)),
            None => self.builder.build(),
        };
        Batch {
            position,
            created: self.created,
            sends: self.sends,
            records: compressor.compress(records),
            charged: self.charged,
            sequence: self.sequence,
            attempts: 0,
            uncounted: 0,
            retry_at: Instant(0),
            sent_epoch: LeaderEpoch::NONE,
            maybe_appended: false,
            has_lost_attempt: false,
            is_indeterminate: false,
            is_retried: false,
            is_renumbered: false,
            is_reported: false,
            is_split: false,
        }
    }
}

impl Batch {
    #[inline]
    pub fn count(&self) -> u64 {
        self.sends.len() as u64
    }

    /// The ordinal after the batch's last record, if the batch has sequence numbers.
    pub fn next_ordinal(&self) -> Option<Ordinal> {
        self.sequence.map(|(_, ordinal)| ordinal + self.count())
    }

    /// Sets the producer id and sequence numbers, and stamps them on the records.
    pub fn set_sequence(&mut self, identity: ProducerIdentity, ordinal: Ordinal) {
        self.sequence = Some((identity, ordinal));
        self.records.set_producer(identity.id, identity.epoch, wrapped(ordinal));
    }

    /// Splits a batch that the broker found too large into batches of at most `batch_size` bytes. The parts count as
    /// never sent, but keep their sequence numbers.
    pub fn split(self, compressor: &mut Compressor, batch_size: u64) -> Vec<Batch> {
        compressor.was_too_large();
        let mut parts: Vec<OpenBatch> = Vec::new();
        for (record, send) in compressor.decompress(&self.records).records().zip(self.sends) {
            let record = record.expect("the producer can read the batches that it has built");
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            let size = |part: &OpenBatch| compressor.expected(part.builder.size_with(key, value, &record.headers));
            if parts.last().is_none_or(|part| size(part) > batch_size) {
                let charged = if parts.is_empty() { self.charged } else { 0 };
                parts.push(OpenBatch::new(self.created, (0, 0), charged));
            }
            let part = parts.last_mut().expect("a part was added");
            part.builder.push(record.timestamp, key, value, &record.headers);
            part.sends.push(send);
        }
        let mut before = 0;
        let close = |part: OpenBatch| {
            let mut batch = Batch {
                maybe_appended: self.maybe_appended,
                is_reported: self.is_reported,
                is_split: true,
                ..part.close(self.position + before, compressor)
            };
            if let Some((identity, ordinal)) = self.sequence {
                batch.set_sequence(identity, ordinal + before);
            }
            before += batch.count();
            batch
        };
        parts.into_iter().map(close).collect()
    }
}
