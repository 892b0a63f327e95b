//! The state of a log's idempotent and transactional producers (KIP-98, KIP-360; `ProducerStateManager.java`).
//!
//! A leader validates a producer's batch against this state before appending it. Leaders and followers update the state
//! afterwards. It is derived from the batches in the log, and rebuilt from them.

use serde::{Deserialize, Serialize};

use crate::protocol::{ActiveProducer, EndTxnMarker, ErrorCode, RecordBatch};
use crate::sorted::SortedMap;
use crate::trace;
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// How many batches of a producer are remembered: as many as it may have in flight (KIP-98).
pub const BATCHES_TO_RETAIN: usize = 5;

/// The header fields of an idempotent producer's batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerBatch {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The first record's sequence number; `NONE` in a control batch.
    pub base_sequence: Sequence,
    /// The last record's sequence number; `NONE` in a control batch.
    pub last_sequence: Sequence,
    /// The first record's offset. Meaningless before the append.
    pub base_offset: Offset,
    /// The last record's offset. Meaningless before the append.
    pub last_offset: Offset,
    /// The largest timestamp in the batch.
    pub timestamp: Timestamp,
    /// Whether the batch is a transaction marker rather than data.
    pub is_control: bool,
    /// Whether the batch is part of a transaction, or ends one.
    pub is_transactional: bool,
    /// The marker in a control batch, unless the cleaner has emptied the batch.
    pub marker: Option<EndTxnMarker>,
}

/// A batch already in the log, retained to detect duplicates.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BatchMetadata {
    pub base_sequence: Sequence,
    pub last_sequence: Sequence,
    pub base_offset: Offset,
    pub last_offset: Offset,
}

/// One producer: its epoch and its last batches in that epoch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProducerEntry {
    producer_epoch: ProducerEpoch,
    /// The timestamp of the producer's last batch.
    timestamp: Timestamp,
    /// Oldest first. Only the first `len` entries are valid.
    batches: [BatchMetadata; BATCHES_TO_RETAIN],
    len: usize,
    /// Serialized separately, since most producers do not use transactions.
    #[serde(skip)]
    pub(super) transaction: ProducerTransaction,
}

/// The transaction state of one producer, which is kept across producer epochs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct ProducerTransaction {
    /// The first offset of the open transaction.
    first_offset: Option<Offset>,
    /// The coordinator epoch of the last marker.
    coordinator_epoch: Option<LeaderEpoch>,
}

/// All producers of a log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ProducerStates {
    producers: SortedMap<ProducerId, ProducerEntry>,
}

impl ProducerEntry {
    pub fn producer_epoch(&self) -> ProducerEpoch {
        self.producer_epoch
    }

    /// The last batches of the current epoch, oldest first. Empty if the epoch has only a marker so far.
    pub fn batches(&self) -> &[BatchMetadata] {
        &self.batches[..self.len]
    }

    /// The sequence number of the last record in the current epoch, or `NONE`.
    pub fn last_sequence(&self) -> Sequence {
        self.batches()
            .last()
            .map_or(Sequence::NONE, |batch| batch.last_sequence)
    }

    pub fn current_txn_first_offset(&self) -> Option<Offset> {
        self.transaction.first_offset
    }

    /// Whether the producer has an open transaction in `producer_epoch`.
    pub(super) fn has_ongoing_transaction(&self, producer_epoch: ProducerEpoch) -> bool {
        self.transaction.first_offset.is_some() && self.producer_epoch == producer_epoch
    }

    /// Whether an entry that was read from a file is valid.
    pub(super) fn is_sound(&self) -> bool {
        self.len <= BATCHES_TO_RETAIN
    }

    fn new(producer_epoch: ProducerEpoch) -> ProducerEntry {
        ProducerEntry {
            producer_epoch,
            timestamp: Timestamp::NONE,
            batches: [BatchMetadata::default(); BATCHES_TO_RETAIN],
            len: 0,
            transaction: ProducerTransaction::default(),
        }
    }

    fn push(&mut self, batch: BatchMetadata) {
        if self.len == BATCHES_TO_RETAIN {
            self.batches.copy_within(1.., 0);
            self.len -= 1;
        }
        self.batches[self.len] = batch;
        self.len += 1;
    }
}

impl FromIterator<(ProducerId, ProducerEntry)> for ProducerStates {
    fn from_iter<I: IntoIterator<Item = (ProducerId, ProducerEntry)>>(entries: I) -> ProducerStates {
        ProducerStates {
            producers: entries.into_iter().collect(),
        }
    }
}

impl ProducerStates {
    pub fn get(&self, producer_id: ProducerId) -> Option<&ProducerEntry> {
        self.producers.get(&producer_id)
    }

    /// Whether the producer's state is derived from this batch, so that the cleaner must keep its header.
    ///
    /// For transactional producers, as in Kafka, that is only the last batch, or the marker that began an epoch without
    /// batches. Earlier headers are not kept: each would stop the cleaner from removing its transaction's marker, and
    /// the batches of a completed transaction are never retried.
    pub(super) fn needs(&self, batch: &RecordBatch) -> bool {
        let entry = self.get(batch.producer_id());
        let Some(entry) = entry.filter(|entry| entry.producer_epoch == batch.producer_epoch()) else {
            return false;
        };
        if batch.is_control() {
            return entry.batches().is_empty();
        }
        let count = if batch.is_transactional() { 1 } else { BATCHES_TO_RETAIN };
        let mut last = entry.batches().iter().rev().take(count);
        last.any(|known| known.base_offset == batch.base_offset())
    }

    /// The producer and the first offset of each open transaction.
    pub fn open_transactions(&self) -> impl Iterator<Item = (ProducerId, Offset)> {
        let producers = self.producers.iter();
        producers.filter_map(|(id, entry)| Some((*id, entry.transaction.first_offset?)))
    }

    /// All producers, for DescribeProducers.
    pub fn describe(&self) -> impl Iterator<Item = ActiveProducer> {
        self.producers.iter().map(|(id, entry)| ActiveProducer {
            producer_id: *id,
            producer_epoch: entry.producer_epoch,
            last_sequence: entry.last_sequence(),
            last_timestamp: entry.timestamp,
            coordinator_epoch: entry.transaction.coordinator_epoch.unwrap_or(LeaderEpoch::NONE),
            current_txn_start_offset: entry.transaction.first_offset,
        })
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (ProducerId, ProducerEntry)> {
        self.producers.iter().map(|(id, entry)| (*id, entry.clone()))
    }

    /// All producers, for the trace.
    pub(super) fn to_trace(&self) -> impl Iterator<Item = trace::ProducerState> {
        self.producers.iter().map(|(id, entry)| trace::ProducerState {
            producer_id: *id,
            producer_epoch: entry.producer_epoch,
            last_sequence: entry.last_sequence(),
            batches: entry.len as u32,
            transaction_start: entry.transaction.first_offset,
        })
    }

    /// Checks whether a leader may append this batch. If it duplicates one of the producer's last `remembered` batches
    /// (see [`BATCHES_TO_RETAIN`]), returns `Ok(Some)` with the offsets of the original.
    ///
    /// An unknown producer may start at any sequence number, since its state may have been deleted with its records
    /// (KIP-360).
    pub fn check(&self, batch: &ProducerBatch, remembered: usize) -> Result<Option<BatchMetadata>, ErrorCode> {
        let Some(entry) = self.get(batch.producer_id) else {
            return Ok(None);
        };
        if batch.producer_epoch < entry.producer_epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if batch.is_control {
            let is_stale = |marker: EndTxnMarker| Some(marker.coordinator_epoch) < entry.transaction.coordinator_epoch;
            return match batch.marker.is_some_and(is_stale) {
                true => Err(ErrorCode::TransactionCoordinatorFenced),
                false => Ok(None),
            };
        }
        let next = if batch.producer_epoch > entry.producer_epoch {
            Sequence(0)
        } else {
            let same = |known: &&BatchMetadata| {
                known.base_sequence == batch.base_sequence && known.last_sequence == batch.last_sequence
            };
            let forgotten = entry.batches().len().saturating_sub(remembered);
            if let Some(known) = entry.batches().iter().skip(forgotten).find(same) {
                return Ok(Some(*known));
            }
            // `NONE` is -1, so the first sequence number is 0.
            entry.last_sequence().plus(1)
        };
        if batch.base_sequence != next {
            Err(ErrorCode::OutOfOrderSequenceNumber)
        } else if entry.transaction.first_offset.is_some() && !batch.is_transactional {
            Err(ErrorCode::InvalidTxnState)
        } else {
            Ok(None)
        }
    }

    /// Applies a batch that is now in the log, without validation: whatever a leader appended is authoritative.
    #[inline]
    pub fn update(&mut self, batch: &ProducerBatch) {
        let entry = self
            .producers
            .entry(batch.producer_id)
            .or_insert_with(|| ProducerEntry::new(batch.producer_epoch));
        if entry.producer_epoch != batch.producer_epoch {
            *entry = ProducerEntry {
                transaction: entry.transaction,
                ..ProducerEntry::new(batch.producer_epoch)
            };
        }
        entry.timestamp = batch.timestamp;
        if let Some(marker) = batch.marker {
            entry.transaction = ProducerTransaction {
                first_offset: None,
                coordinator_epoch: Some(marker.coordinator_epoch),
            };
        } else if batch.is_transactional && !batch.is_control {
            entry.transaction.first_offset.get_or_insert(batch.base_offset);
        }
        if !batch.is_control {
            entry.push(BatchMetadata {
                base_sequence: batch.base_sequence,
                last_sequence: batch.last_sequence,
                base_offset: batch.base_offset,
                last_offset: batch.last_offset,
            });
        }
    }

    /// Removes the producers that have written nothing for at least `expiration` milliseconds, by the broker's clock
    /// (`producer.id.expiration.ms`). A producer with an open transaction stays.
    pub fn expire(&mut self, now: Timestamp, expiration: u64) {
        let is_idle = |entry: &ProducerEntry| now.0.saturating_sub(entry.timestamp.0) >= expiration.cast_signed();
        self.producers
            .retain(|_, entry| !is_idle(entry) || entry.transaction.first_offset.is_some());
    }

    /// Copies the entries of `newer`, replacing those of the same producers.
    pub(super) fn overwrite(&mut self, newer: &ProducerStates) {
        for (id, entry) in newer.producers.iter() {
            self.producers.insert(*id, entry.clone());
        }
    }

    /// Keeps only the producers that are also in `others`.
    pub(super) fn retain(&mut self, others: &ProducerStates) {
        self.producers.retain(|id, _| others.get(*id).is_some());
    }

    pub fn clear(&mut self) {
        self.producers.clear();
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::{String, ToString};
    use alloc::vec::Vec;

    use super::*;

    /// The cases of Kafka's `ProducerStateManagerTest`, one script per row, for a single producer. Steps:
    /// - `C epoch:first[..last]`: a leader validates a batch, and appends it if valid
    /// - `R ...`: a follower appends a batch without validation
    /// - `C marker epoch`, `R marker epoch`: the same with a control batch
    /// - `last`, `kept`: check the last sequence number, or the retained batches
    ///
    /// The transaction cases are in the log's tests. Snapshot files are omitted, because producer state is rebuilt from
    /// the batches.
    const CASES: &[(&str, &str)] = &[
        (
            "a sequence again is a duplicate",
            "C 0:0 = ok; C 0:1 = ok; C 0:1 = duplicate of 1; last 1",
        ),
        ("a gap", "C 0:0 = ok; C 0:1 = ok; C 0:5 = out of order; last 1"),
        (
            "a new epoch fences the old one",
            "C 0:0 = ok; C 1:0 = ok; C 0:1 = fenced; kept 0..0",
        ),
        (
            "only a marker is known",
            "R marker 2; last -1; C 0:0 = fenced; C 2:17 = out of order; C 2:0 = ok; last 0",
        ),
        (
            "wrap",
            "R 0:2147483647; C 0:0 = ok; last 0; kept 2147483647..2147483647 0..0",
        ),
        ("a gap at the wrap", "R 0:2147483647; C 0:1 = out of order"),
        (
            "a batch over the wrap",
            "R 0:2147483637..9; last 9; kept 2147483637..9; C 0:10 = ok; C 0:2147483637..9 = duplicate of 0",
        ),
        (
            "the first that a replica sees may have any sequence",
            "R 5:16; last 16; C 5:17 = ok",
        ),
        ("the first that a leader sees may, too", "C 0:7 = ok; C 0:8 = ok"),
        (
            "a marker begins an epoch",
            "C 0:0 = ok; R marker 1; last -1; kept; C 1:0 = ok; last 0",
        ),
        (
            "after a marker's epoch sequences begin anew",
            "R 0:0; R 0:1; R marker 1; C 1:2 = out of order; C 2:2 = out of order; C 1:0 = ok",
        ),
        (
            "a marker of an old epoch",
            "C 5:0 = ok; C marker 3 = fenced; C marker 5 = ok; last 0",
        ),
        (
            "a marker of the same epoch keeps sequences",
            "C 0:0..4 = ok; C marker 0 = ok; last 4; C 0:5 = ok",
        ),
        (
            "a replica takes gaps",
            "C 0:0 = ok; C 0:3 = out of order; R 0:3; last 3",
        ),
        (
            "a new epoch begins at 0",
            "C 0:0..2 = ok; C 1:5 = out of order; C 1:0 = ok",
        ),
        (
            "five batches are remembered",
            "C 0:0..1 = ok; C 0:2..3 = ok; C 0:4..5 = ok; C 0:6..7 = ok; C 0:8..9 = ok; C 0:10..11 = ok; \
             kept 2..3 4..5 6..7 8..9 10..11; C 0:2..3 = duplicate of 2; C 0:10..11 = duplicate of 10; \
             C 0:0..1 = out of order",
        ),
        (
            "a part of a batch is no duplicate",
            "C 0:0..4 = ok; C 0:0..3 = out of order; C 0:3..7 = out of order",
        ),
        (
            "a duplicate is of the same epoch",
            "C 0:0 = ok; C 1:0 = ok; C 1:0 = duplicate of 1",
        ),
        ("a replica takes an older epoch", "R 3:0; R 2:7; last 7; C 2:8 = ok"),
    ];

    #[test]
    fn behaves_as_in_kafka() {
        for (name, script) in CASES {
            let mut states = ProducerStates::default();
            let mut end = 0;
            for step in script.split(';').map(str::trim) {
                run(&mut states, &mut end, step).unwrap_or_else(|found| panic!("{name}: `{step}`, but it is {found}"));
            }
        }
    }

    #[test]
    fn who_is_idle_for_long_enough_is_forgotten() {
        let mut states = ProducerStates::default();
        states.update(&batch(7, 0, Some((0, 4)), 0));
        states.expire(Timestamp(1999), 1000);
        assert!(states.get(ProducerId(7)).is_some(), "a millisecond is missing");
        states.expire(Timestamp(2000), 1000);
        let next = batch(7, 0, Some((5, 9)), 5);
        assert_eq!(states.get(ProducerId(7)), None);
        assert_eq!(
            states.check(&next, BATCHES_TO_RETAIN),
            Ok(None),
            "any number is taken of an unknown producer"
        );
    }

    #[test]
    fn producers_do_not_mix() {
        let mut states = ProducerStates::default();
        states.update(&batch(7, 0, Some((0, 4)), 0));
        let mut other = batch(7, 0, Some((9, 9)), 5);
        other.producer_id = ProducerId(8);
        assert_eq!(states.check(&other, BATCHES_TO_RETAIN), Ok(None));
        states.update(&other);
        assert_eq!(
            states.get(ProducerId(7)).map(ProducerEntry::last_sequence),
            Some(Sequence(4))
        );
        assert_eq!(
            states.get(ProducerId(8)).map(ProducerEntry::last_sequence),
            Some(Sequence(9))
        );
    }

    fn run(states: &mut ProducerStates, end: &mut i64, step: &str) -> Result<(), String> {
        let (action, expected) = step.split_once(" = ").unwrap_or((step, ""));
        let words: Vec<&str> = action.split(' ').collect();
        let entry = states.get(ProducerId(7));
        let (found, expected) = match words[..] {
            ["last", expected] => (
                entry.expect("it is known").last_sequence().to_string(),
                expected.to_string(),
            ),
            ["kept", ..] => {
                let batches = entry.expect("it is known").batches().iter();
                let shown = |batch: &BatchMetadata| alloc::format!("{}..{}", batch.base_sequence, batch.last_sequence);
                (batches.map(shown).collect::<Vec<_>>().join(" "), words[1..].join(" "))
            }
            [who, .., what] => {
                let batch = match what.split_once(':') {
                    Some((epoch, sequences)) => {
                        let (first, last) = sequences.split_once("..").unwrap_or((sequences, sequences));
                        let sequences = (first.parse().unwrap(), last.parse().unwrap());
                        batch(7, epoch.parse().unwrap(), Some(sequences), *end)
                    }
                    None => batch(7, what.parse().unwrap(), None, *end),
                };
                let checked = if who == "C" {
                    states.check(&batch, BATCHES_TO_RETAIN)
                } else {
                    Ok(None)
                };
                if checked == Ok(None) {
                    states.update(&batch);
                    *end = batch.last_offset.0 + 1;
                }
                let found = match checked {
                    _ if who == "R" => String::new(),
                    Ok(None) => "ok".to_string(),
                    Ok(Some(known)) => alloc::format!("duplicate of {}", known.base_offset),
                    Err(ErrorCode::OutOfOrderSequenceNumber) => "out of order".to_string(),
                    Err(ErrorCode::InvalidProducerEpoch) => "fenced".to_string(),
                    Err(other) => alloc::format!("{other:?}"),
                };
                (found, expected.to_string())
            }
            _ => panic!("unknown step `{step}`"),
        };
        if found == expected { Ok(()) } else { Err(found) }
    }

    fn batch(id: i64, epoch: i16, sequences: Option<(i32, i32)>, base_offset: i64) -> ProducerBatch {
        let (base_sequence, last_sequence) = sequences.unwrap_or((-1, -1));
        let count = i64::from(last_sequence.wrapping_sub(base_sequence) & i32::MAX);
        ProducerBatch {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            base_sequence: Sequence(base_sequence),
            last_sequence: Sequence(last_sequence),
            base_offset: Offset(base_offset),
            last_offset: Offset(base_offset + count),
            timestamp: Timestamp(1000 + base_offset),
            is_control: sequences.is_none(),
            is_transactional: false,
            marker: None,
        }
    }
}
