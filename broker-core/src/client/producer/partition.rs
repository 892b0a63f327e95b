//! One partition's batches and its sequence numbers.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::machine::{Instant, earliest};
use crate::sorted::sort_by_key;
use crate::types::{LeaderEpoch, NodeId, TopicPartition};

use super::batch::{Batch, OpenBatch};
use super::compressor::Compressor;
use super::sequence::{PartitionSequence, ProducerIdentity};

/// One partition's batches, in the order in which they will be sent: `in_flight`, then `queue`, then `open`.
pub(super) struct Partition {
    pub id: TopicPartition,
    /// The partition's id in a recreated topic. It replaces `id` once no request for the old topic is in flight.
    pub next_id: Option<TopicPartition>,
    pub sequence: PartitionSequence,
    pub leader: Option<(NodeId, LeaderEpoch)>,
    /// The batches in requests that have no response yet.
    pub in_flight: Vec<Batch>,
    /// The closed batches that wait to be sent. The producer's `RetryOrder` decides where retries are inserted.
    pub queue: VecDeque<Batch>,
    pub open: Option<OpenBatch>,
    pub compressor: Compressor,
    /// The number of in-flight requests with a batch of this partition, even if that batch has since expired.
    pub on_wire: u32,
    /// The total number of records in all batches closed so far.
    pub closed_records: u64,
    /// The record count and byte size of the last closed batch.
    pub last_size: (usize, u64),
    /// Whether the batches are held back because the partition is not part of the transaction.
    pub is_withheld: bool,
    /// The node in whose queue the accumulator lists this partition.
    pub listed_at: Option<NodeId>,
    pub timer: Option<Instant>,
}

impl Partition {
    pub fn new(id: TopicPartition, compressor: Compressor) -> Partition {
        Partition {
            id,
            next_id: None,
            sequence: PartitionSequence::default(),
            leader: None,
            in_flight: Vec::new(),
            queue: VecDeque::new(),
            open: None,
            compressor,
            on_wire: 0,
            closed_records: 0,
            last_size: (0, 0),
            is_withheld: false,
            listed_at: None,
            timer: None,
        }
    }

    /// Switches to the recreated topic, if there is one and no request for the old topic is in flight. Returns true if
    /// it did. Batches keep their sequence numbers: a new log accepts any first sequence, and if the id came from a
    /// stale broker, the real topic can still deduplicate them.
    pub fn take_next_id(&mut self) -> bool {
        let Some(id) = self.next_id.take_if(|_| self.on_wire == 0) else {
            return false;
        };
        self.id = id;
        self.leader = None;
        true
    }

    pub fn leader(&self) -> Option<(NodeId, LeaderEpoch)> {
        self.leader
    }

    /// The number of incomplete sends.
    pub fn queued(&self) -> u64 {
        let batches = self.in_flight.iter().chain(&self.queue);
        let open = self.open.as_ref().map_or(0, |open| open.sends.len() as u64);
        batches.map(Batch::count).sum::<u64>() + open
    }

    pub fn waiting_batches(&self) -> u64 {
        self.queue.len() as u64 + u64::from(self.open.is_some())
    }

    /// Whether the partition ever had a batch.
    pub fn was_used(&self) -> bool {
        self.open.is_some() || self.closed_records > 0
    }

    /// The batch that was put in flight last.
    pub fn last_in_flight(&self) -> Option<&Batch> {
        self.in_flight.last()
    }

    pub fn close(&mut self) {
        if let Some(open) = self.open.take() {
            self.last_size = (open.sends.len(), open.builder.size());
            let batch = open.close(self.closed_records, &mut self.compressor);
            self.closed_records += batch.count();
            self.queue.push_back(batch);
        }
    }

    /// Moves the newest batch in front of those that are still backing off.
    pub fn overtake_retries(&mut self, now: Instant) {
        if self.queue.back().is_some_and(|batch| batch.attempts == 0)
            && self.queue.front().is_some_and(|batch| batch.sequence.is_none())
            && let Some(newest) = self.queue.pop_back()
        {
            let at = self.queue.partition_point(|batch| batch.retry_at <= now);
            self.queue.insert(
                at,
                Batch {
                    retry_at: now,
                    ..newest
                },
            );
        }
    }

    /// The size of the next batch, unless it is held back by its back-off.
    pub fn next_size(&self, now: Instant) -> Option<u64> {
        match (self.queue.front(), &self.open) {
            (Some(batch), _) => (batch.retry_at <= now).then(|| batch.records.size()),
            (None, Some(open)) => Some(self.compressor.expected(open.builder.size())),
            (None, None) => None,
        }
    }

    pub fn put_in_flight(&mut self, identity: Option<ProducerIdentity>) {
        if self.queue.is_empty() {
            if identity.is_some()
                && let Some(open) = &mut self.open
            {
                open.sequence = Some(self.sequence.take(open.sends.len() as u64));
            }
            self.close();
        }
        let Some(mut batch) = self.queue.pop_front() else {
            return;
        };
        if identity.is_some() && batch.sequence.is_none() {
            let (identity, ordinal) = self.sequence.take(batch.count());
            batch.set_sequence(identity, ordinal);
        }
        batch.attempts += 1;
        batch.is_renumbered = false;
        if let Some((_, epoch)) = self.leader {
            batch.sent_epoch = batch.sent_epoch.max(epoch);
        }
        self.on_wire += 1;
        self.in_flight.push(batch);
    }

    /// Renumbers the incomplete batches from 0 under `identity`, including those that are in flight or may be in the
    /// log (`TxnPartitionEntry.startSequencesAtBeginning`).
    pub fn renumber(&mut self, identity: ProducerIdentity) {
        self.sequence.begin(identity);
        let batches = self.in_flight.iter_mut().chain(&mut self.queue);
        let mut numbered: Vec<&mut Batch> = batches.filter(|batch| batch.sequence.is_some()).collect();
        sort_by_key(&mut numbered, |batch| batch.position);
        for batch in numbered {
            let (identity, ordinal) = self.sequence.take(batch.count());
            batch.set_sequence(identity, ordinal);
            batch.is_renumbered = true;
        }
    }

    /// Shifts the sequence numbers of later batches down to fill the gap that a failed batch left
    /// (`adjustSequencesDueToFailedBatch`).
    pub fn close_gap(&mut self, failed: &Batch) {
        self.sequence.next = self.sequence.next.saturating_sub(failed.count());
        for batch in self.in_flight.iter_mut().chain(&mut self.queue) {
            if let Some((identity, ordinal)) = batch.sequence.filter(|_| batch.position > failed.position) {
                batch.set_sequence(identity, ordinal.saturating_sub(failed.count()));
                batch.is_renumbered = true;
            }
        }
    }

    /// Whether any incomplete batch has sequence numbers.
    pub fn has_numbered(&self) -> bool {
        let mut batches = self.in_flight.iter().chain(self.queue.front());
        batches.any(|batch| batch.sequence.is_some())
    }

    /// The creation time of the oldest batch. Batches that were never sent are in age order, so the scan stops at the
    /// first of them.
    pub fn oldest(&self) -> Option<Instant> {
        let mut oldest = self.open.as_ref().map(|open| open.created);
        for batch in &self.in_flight {
            oldest = earliest([oldest, Some(batch.created)]);
        }
        for batch in &self.queue {
            oldest = earliest([oldest, Some(batch.created)]);
            if batch.attempts == 0 {
                break;
            }
        }
        oldest
    }

    /// Removes the matching batches, ordered by position. Those that were in flight are marked as possibly appended.
    pub fn take_where(&mut self, is_selected: impl Fn(&Batch) -> bool) -> Vec<Batch> {
        let (mut taken, kept): (Vec<Batch>, Vec<Batch>) = self.in_flight.drain(..).partition(&is_selected);
        self.in_flight = kept;
        for batch in &mut taken {
            batch.maybe_appended = true;
            batch.has_lost_attempt = true;
        }
        let (waiting, kept): (VecDeque<Batch>, VecDeque<Batch>) = self.queue.drain(..).partition(&is_selected);
        self.queue = kept;
        taken.extend(waiting);
        sort_by_key(&mut taken, |batch| batch.position);
        taken
    }
}
