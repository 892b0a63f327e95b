//! The cases in which Kafka itself fails a transactional producer: epoch exhaustion and reused sequence numbers.

use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedSet;
use broker_core::trace::{TransactionCause, TransactionPhase};
use sim_events::history::SimTime;

use super::calls::Transaction;
use super::ids::{Id, Write};
use crate::kafka::Change;
use crate::model::sends::{Outcome, Send};
use crate::model::{Extent, Harm, Model, Nodes};
use crate::verdict::{Classification, Clause};

impl Model {
    /// Whether a transaction has sent records to a topic with a partition that a Kafka weakness keeps from recovering.
    pub fn sends_to_stranded(&self, transaction: &Transaction) -> bool {
        let mut sends = transaction.sends.iter().map(|send| self.sends.sends.at(*send));
        sends.any(|send| self.is_topic_stranded(&self.sends.topic(send).0))
    }

    /// Whether an id has been in one of its last two producer epochs from `since` on. Requests may then fail with
    /// UNKNOWN_SERVER_ERROR.
    pub fn has_reached_last_epoch(&self, id: &Id, since: SimTime) -> bool {
        let before = id.writes.partition_point(|write| write.at.time < since);
        let mut writes = id.writes[before.saturating_sub(1)..].iter();
        writes.any(|write| {
            write
                .entry()
                .is_some_and(|entry| entry.producer_epoch.0 >= i16::MAX - 1)
        })
    }

    /// Whether the coordinator may have failed to abort an id's current transaction. Under transaction version 1, it
    /// bumps the epoch before appending the abort, and keeps that epoch if the append fails.
    pub fn may_have_failed_to_fence(&self, nodes: &Nodes, id: &Id) -> bool {
        let log = &self.partitions[id.log];
        let write = id.acted_on(log).filter(|_| self.config.transaction_version < 2);
        write.is_some_and(|write| match write.entry().map(|entry| entry.phase) {
            Some(TransactionPhase::Ongoing) => log.had_small_isr_since(write.at.time),
            // A coordinator that gave up on appending the abort still considers the transaction ongoing.
            Some(TransactionPhase::PrepareAbort) if !matches!(write.cause(), Some(TransactionCause::EndTxn(_))) => {
                write.may_have_failed(log, nodes)
            }
            _ => {
                write.decision().is_some()
                    && write.may_have_failed(log, nodes)
                    && log.had_small_isr_since(write.at.time)
            }
        })
    }

    /// Whether an id may have an open transaction in the last epoch, which nothing can end (KAFKA-20090).
    pub fn is_exhausted(&self, nodes: &Nodes, id: &Id) -> bool {
        if Change::LastEpochFenced.applies(&self.config) {
            return false;
        }
        let entry = id.current(&self.partitions[id.log]).and_then(Write::entry);
        entry.is_some_and(|entry| {
            (entry.phase, entry.producer_epoch.0) == (TransactionPhase::Ongoing, i16::MAX)
                || entry.producer_epoch.0 >= i16::MAX - 1 && self.may_have_failed_to_fence(nodes, id)
        })
    }

    /// Whether a send of this transaction has an unknown outcome. Java's producer then reuses the batch's sequence
    /// numbers, even though the batch may be in the log.
    fn has_unknown_send(&self, transaction: &Transaction) -> bool {
        let mut sends = transaction.sends.iter();
        sends.any(|send| self.sends.sends.at(*send).outcome == Outcome::Unknown)
    }

    /// Whether the transaction's producer kept its epoch after an earlier send with an unknown outcome. Under
    /// transaction version 1, that happens if the send fails while its transaction is being ended.
    fn may_reuse_sequences(&self, transaction: &Transaction) -> bool {
        let mut earlier = self.transactions.begun.range(..transaction.number);
        self.has_old_protocol(transaction.producer)
            && earlier.any(|(_, of)| of.producer == transaction.producer && self.has_unknown_send(of))
    }

    /// Classifies a send that its leader mistook for a duplicate of an earlier batch with the same sequence numbers.
    pub fn classify_false_duplicate(&self, send: Send) -> Option<Classification> {
        if self.took_reused_sequence(send) {
            return Some(Clause::ReturnedSequence.into());
        }
        let (ack, transaction) = (self.sends.ack(send)?, self.transaction_of(send.uid)?);
        let stored = self.partitions[ack.partition].committed_log.at(ack.offset?)?.uid;
        let earlier = self.transaction_of(stored?)?;
        // If the stored record was sent later than this one, only another producer can have appended it first.
        if stored >= Some(send.uid) && earlier.node == transaction.node {
            return None;
        }
        (earlier.producer == transaction.producer).then(|| {
            let mut between = self
                .transactions
                .begun
                .range(earlier.number.min(transaction.number)..=transaction.number);
            let has_failed =
                between.any(|(_, other)| other.producer == transaction.producer && self.has_unknown_send(other));
            match self.has_unknown_send(transaction) || has_failed && self.may_reuse_sequences(transaction) {
                true => Clause::ReusedSequence.into(),
                // A coordinator that has lost records may hand out the same epoch twice.
                false => self.excuse_at_coordinator(
                    transaction.producer.0,
                    Harm::LostTransactionState.during(earlier.begun.time, ack.at.time),
                ),
            }
        })
    }

    /// The last ended transaction of each transactional id, if a leader rejected its reused sequence numbers.
    pub fn refused_transactions(&self) -> impl Iterator<Item = &Transaction> {
        let mut seen = SortedSet::new();
        let refused = Outcome::Failed(ErrorCode::OutOfOrderSequenceNumber);
        let all = self.transactions.begun.values().rev();
        all.filter(move |of| of.ended.is_some() && seen.insert(&of.id))
            .filter(move |transaction| {
                transaction
                    .sends
                    .iter()
                    .any(|send| self.sends.sends.at(*send).outcome == refused)
            })
            .filter(|of| self.may_reuse_sequences(of))
    }

    /// The damage that would keep a decided transaction of this id from completing: a partition refuses the markers of a
    /// coordinator that has lost its newest epochs.
    fn lost_epochs(&self, id: &Id) -> Option<Extent> {
        let decided = id
            .current(&self.partitions[id.log])
            .filter(|write| write.decision().is_some())?;
        Some(
            Harm::LostTransactionState
                .ongoing()
                .producer(decided.entry()?.producer_id),
        )
    }

    /// Classifies a send that was stuck waiting for this id's previous transaction to complete.
    pub fn classify_refused_markers(&self, id: &Id) -> Classification {
        Classification::any(
            self.lost_epochs(id)
                .map(|extent| self.partitions[id.log].excuse(extent)),
        )
    }

    /// Whether a flaw of Kafka or an allowed loss may keep a transactional producer from ever committing again.
    pub fn has_stuck_producer(&self, nodes: &Nodes) -> bool {
        let is_refused = |id: &Id| {
            self.lost_epochs(id)
                .is_some_and(|extent| self.partitions[id.log].is_damaged(extent))
        };
        let mut ids = self.transactions.ids.values();
        ids.any(|id| self.is_exhausted(nodes, id) || is_refused(id)) || self.refused_transactions().next().is_some()
    }
}
