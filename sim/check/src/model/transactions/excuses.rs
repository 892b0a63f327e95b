//! When Kafka itself breaks a transaction. Each clause needs its witness in the logs and the history.

use broker_core::protocol::ErrorCode;
use broker_core::sorted::SortedSet;
use broker_core::trace::{TransactionCause, TransactionPhase};
use broker_core::types::{ProducerEpoch, ProducerId, TopicPartition};

use super::calls::{Part, Transaction};
use super::ids::{Id, Write};
use super::{Span, Status};
use crate::history::{At, Decision, SimTime};
use crate::model::sends::{Outcome, Send};
use crate::model::{Model, Nodes, Partition};
use crate::verdict::{Clause, Ruling};

/// The first of these rulings that is no violation.
fn first_excuse(rulings: impl IntoIterator<Item = Ruling>) -> Ruling {
    let mut rulings = rulings.into_iter();
    rulings
        .find(|ruling| *ruling != Ruling::Violation)
        .unwrap_or(Ruling::Violation)
}

impl Partition {
    /// The ruling on a consequence of anything that this log has lost since `since`.
    pub fn ruling_of_loss_since(&self, since: At) -> Ruling {
        self.ruling_of_loss_between(since.time, SimTime(u64::MAX))
    }

    /// The ruling on a replica or a consumer that disagrees with the ledger about a transaction.
    pub fn ruling_of_disagreement(&self) -> Ruling {
        match self.ledger.has_missed_marker {
            true => Clause::MissedMarker.into(),
            false => self.ruling_of_loss_since(At::default()),
        }
    }
}

impl Model {
    /// Whether producers may use the protocol of transaction version 1. Real clients may do so on any cluster.
    pub fn has_old_protocol(&self) -> bool {
        self.config.transaction_version < 2 || !self.contract.real_clients.is_empty()
    }

    /// Whether some id has reached its last epochs, in which a coordinator may fail a request with UNKNOWN_SERVER_ERROR.
    pub fn has_reached_last_epoch(&self) -> bool {
        let mut writes = self.transactions.ids.values().flat_map(|id| id.writes.iter().rev());
        writes.any(|write| {
            write
                .entry()
                .is_some_and(|entry| entry.producer_epoch.0 >= i16::MAX - 1)
        })
    }

    /// Whether the coordinator may have failed to abort the present transaction of an id. Under version 1 it raises the epoch
    /// before it appends the abort, and keeps that epoch if the append fails.
    pub fn may_have_failed_to_fence(&self, nodes: &Nodes, id: &Id) -> bool {
        let log = &self.partitions[id.log];
        let write = id.acted_on(log).filter(|_| self.config.transaction_version < 2);
        write.is_some_and(|write| match write.entry().map(|entry| entry.phase) {
            Some(TransactionPhase::Ongoing) => log.had_small_isr_since(write.at),
            // The coordinator takes the transaction for ongoing if it has given up on the decision.
            Some(TransactionPhase::PrepareAbort) if !matches!(write.cause(), Some(TransactionCause::EndTxn(_))) => {
                write.may_have_failed(log, nodes)
            }
            _ => write.decision().is_some() && write.may_have_failed(log, nodes) && log.had_small_isr_since(write.at),
        })
    }

    /// Whether an id may have an open transaction in the last epoch, which nothing can end (KAFKA-20090).
    pub fn is_exhausted(&self, nodes: &Nodes, id: &Id) -> bool {
        let entry = id.current(&self.partitions[id.log]).and_then(Write::entry);
        entry.is_some_and(|entry| {
            (entry.phase, entry.producer_epoch.0) == (TransactionPhase::Ongoing, i16::MAX)
                || entry.producer_epoch.0 >= i16::MAX - 1 && self.may_have_failed_to_fence(nodes, id)
        })
    }

    /// Java's producer gives the sequence numbers of a failed batch to later ones, even if that batch may be in the log.
    fn has_unknown_send(&self, transaction: &Transaction) -> bool {
        let mut sends = transaction.sends.iter();
        sends.any(|send| self.sends.sends[*send].outcome == Outcome::Unknown)
    }

    /// Whether the producer of a transaction has kept its epoch after such a send. Under version 1 it does if the send fails
    /// while its transaction is being ended.
    fn may_reuse_sequences(&self, transaction: &Transaction) -> bool {
        let mut earlier = self.transactions.begun.range(..transaction.number);
        self.has_old_protocol()
            && earlier.any(|(_, of)| of.producer == transaction.producer && self.has_unknown_send(of))
    }

    /// Whether the leader took a send for a duplicate of an earlier batch, whose sequence numbers it had.
    pub fn is_taken_for_duplicate(&self, send: &Send) -> bool {
        let (Some(ack), Some(transaction)) = (self.sends.ack(send), self.transaction_of(send.uid)) else {
            return false;
        };
        let there = ack
            .offset
            .and_then(|offset| self.partitions[ack.partition].ledger.at(offset)?.uid);
        let earlier = there
            .filter(|uid| *uid < send.uid)
            .and_then(|uid| self.transaction_of(uid));
        earlier.is_some_and(|earlier| earlier.producer == transaction.producer)
            && (self.has_unknown_send(transaction) || self.may_reuse_sequences(transaction))
    }

    /// Of each id the last transaction that ended, if a leader has refused its reused sequence numbers.
    pub fn refused_transactions(&self) -> impl Iterator<Item = &Transaction> {
        let mut seen = SortedSet::new();
        let refused = Outcome::Failed(ErrorCode::OutOfOrderSequenceNumber);
        let all = self.transactions.begun.values().rev();
        all.filter(move |of| of.ended.is_some() && seen.insert(&of.id))
            .filter(move |of| of.sends.iter().any(|send| self.sends.sends[*send].outcome == refused))
            .filter(|of| self.may_reuse_sequences(of))
    }

    /// Whether a flaw of Kafka may keep a transactional producer from ever committing again.
    pub fn has_stuck_producer(&self, nodes: &Nodes) -> bool {
        self.transactions.ids.values().any(|id| self.is_exhausted(nodes, id))
            || self.refused_transactions().next().is_some()
    }

    /// The ruling on a consequence of what the coordinator of a producer id, or this partition, has lost.
    pub fn after_transaction_loss(&self, producer: ProducerId, partition: Option<&Partition>) -> Ruling {
        let log = self.transactions.owner(producer).map(|id| &self.partitions[id.log]);
        let logs = log.into_iter().chain(partition);
        first_excuse(logs.map(|log| log.ruling_of_loss_since(At::default())))
    }

    /// The ruling on a span that its coordinator does not know.
    pub fn ruling_of_hanging(&self, partition: &Partition, span: &Span) -> Ruling {
        let is_unverified = self.has_old_protocol() && !self.config.transaction_partition_verification_enable;
        let keeps_epoch = |decision: &Write| decision.entry().is_some_and(|entry| entry.producer_epoch == span.epoch);
        match is_unverified && self.decided_before(partition, span).is_some_and(keeps_epoch) {
            true => Clause::UnverifiedProduce.into(),
            false if self.rests_on_unreplicated_state(partition, span) => Clause::UnreplicatedState.into(),
            // A leader does not verify a batch of a transaction that it takes for open.
            false if partition.ledger.has_missed_marker => Clause::MissedMarker.into(),
            false => self.after_transaction_loss(span.producer, Some(partition)),
        }
    }

    /// Whether a span was ended by the second copy of an earlier transaction's marker.
    pub fn is_ended_by_late_marker(&self, partition: &Partition, span: &Span) -> bool {
        self.stray_decision(partition, span).is_some_and(|stray| {
            let earlier = partition
                .ledger
                .transactions
                .markers(span.producer, span.first)
                .iter()
                .rev();
            let mut decisions = earlier.filter_map(|marker| self.decision(partition, span.producer, marker));
            decisions.any(|decision| decision.at == stray.at)
        })
    }

    /// The ruling on a transaction whose parts did not end as its application was told.
    pub fn ruling_of(&self, transaction: &Transaction) -> Ruling {
        let parts: Vec<Part<'_>> = transaction.parts(self).collect();
        let stored = || parts.iter().filter_map(|part| part.stored);
        let spans = || {
            stored().filter_map(|(log, offset, _)| {
                let partition = &self.partitions[log];
                let span = partition.ledger.transactions.span_at(transaction.producer.0, offset)?;
                Some((partition, span))
            })
        };
        let mut sends = transaction.sends.iter().map(|send| &self.sends.sends[*send]);
        if self.delayed_end(transaction).is_some() {
            Clause::DelayedEndTxn.into()
        } else if sends.any(|send| self.is_taken_for_duplicate(send)) {
            Clause::ReusedSequence.into()
        } else if self.has_delayed_write(transaction, &parts) {
            Clause::DelayedProduce.into()
        } else if spans().any(|(partition, span)| self.is_ended_by_late_marker(partition, span)) {
            Clause::LateMarker.into()
        } else if spans().any(|(partition, span)| self.rests_on_unreplicated_state(partition, span)) {
            Clause::UnreplicatedState.into()
        } else {
            let losses = stored().map(|(log, ..)| self.partitions[log].ruling_of_loss_since(transaction.begun));
            let groups = transaction
                .offsets
                .iter()
                .filter_map(|sent| self.groups.list()[sent.group].log(self));
            let lost = transaction
                .sends
                .iter()
                .filter_map(|send| self.sends.lost.get(&self.sends.sends[*send].uid));
            let others = groups.chain(lost.map(|(log, ..)| &self.partitions[*log]));
            let losses = losses.chain(others.map(|log| log.ruling_of_loss_since(transaction.begun)));
            first_excuse(losses.chain([self.after_transaction_loss(transaction.producer.0, None)]))
        }
    }

    /// The decision for a transaction that cannot have come from its own EndTxn request, but from that of an earlier one
    /// with the same producer id and epoch.
    pub fn delayed_end(&self, transaction: &Transaction) -> Option<&Write> {
        let id = self
            .transactions
            .ids
            .get(&transaction.id)
            .filter(|_| self.has_old_protocol())?;
        let writes = id.since(transaction.begun).iter();
        let mut writes = writes.take_while(|write| transaction.ended.is_none_or(|(ended, _)| write.at <= ended));
        writes.find(|write| {
            let Some((entry, TransactionCause::EndTxn(epoch))) = &write.change else {
                return false;
            };
            let is_of_producer = (entry.producer_id, *epoch) == transaction.producer && entry.producer_epoch == *epoch;
            write.decision().is_some_and(|decision| {
                let mut earlier = self.transactions.begun.range(..transaction.number);
                is_of_producer
                    && !self.may_have_requested(transaction, decision, write.at)
                    && earlier.any(|(_, of)| of.producer == transaction.producer && of.invoked(decision).is_some())
            })
        })
    }

    /// A producer requests a commit only after all of its sends have succeeded.
    fn may_have_requested(&self, transaction: &Transaction, decision: Decision, by: At) -> bool {
        let is_acked = |send: &usize| self.sends.ack(&self.sends.sends[*send]).is_some_and(|ack| ack.at <= by);
        transaction.invoked(decision).is_some_and(|invoked| invoked <= by)
            && (decision == Decision::Abort || transaction.sends.iter().all(is_acked))
    }

    /// Whether a part of an aborted transaction was appended after the marker of that abort, which had the same epoch.
    fn has_delayed_write(&self, transaction: &Transaction, parts: &[Part<'_>]) -> bool {
        let (producer, epoch) = transaction.producer;
        let Some(aborted) = transaction.abort_invoked.filter(|_| self.has_old_protocol()) else {
            return false;
        };
        parts.iter().filter_map(|part| part.stored).any(|(log, offset, _)| {
            let partition = &self.partitions[log];
            let marker = partition.ledger.transactions.markers(producer, offset).last();
            let decision = marker
                .filter(|marker| marker.epoch == epoch)
                .and_then(|marker| self.decision(partition, producer, marker));
            decision.is_some_and(|decision| decision.at >= aborted)
        })
    }

    /// Whether a new coordinator has admitted or ended a span by a state that was never replicated.
    fn rests_on_unreplicated_state(&self, partition: &Partition, span: &Span) -> bool {
        let Some(id) = self.transactions.owner(span.producer) else {
            return false;
        };
        let decision = span
            .end
            .and_then(|marker| self.decision(partition, span.producer, &marker));
        let mut writes = decision.into_iter().chain(self.admission(partition, span));
        writes.any(|write| write.was_dropped(&self.partitions[id.log]))
    }

    /// Whether a TxnOffsetCommit request of a transaction arrived after its end, and was committed with a later one.
    fn has_delayed_offset(&self, transaction: &Transaction) -> bool {
        let Some((ended, _)) = transaction.ended.filter(|_| self.has_old_protocol()) else {
            return false;
        };
        self.transactions.offset_writes_since(ended).iter().any(|write| {
            let is_own = |of: &Transaction| of.offsets.iter().any(|sent| write.is_of(of, sent));
            let record = || self.partitions[write.log].ledger.at(write.stored_at);
            let mut later = self.transactions.begun.range(transaction.number..).skip(1);
            is_own(transaction)
                && record().is_some_and(|record| record.status == Status::COMMITTED)
                && !later.any(|(_, of)| is_own(of) && of.has_effect(self))
        })
    }

    /// The ruling on an input of a partition that does not have exactly one effect, which these transactions tried to make.
    pub fn ruling_of_input(&self, group: usize, partition: TopicPartition, attempts: &[&Transaction]) -> Ruling {
        let (Some(first), Some(last)) = (attempts.first(), attempts.last()) else {
            return Ruling::Violation;
        };
        let is_anonymous = |transaction: &&Transaction| {
            let mut writes = self.transactions.offset_writes_since(transaction.begun).iter();
            let write = writes.find(|write| write.producer == transaction.producer && write.partition == partition);
            write.is_some_and(|write| !write.has_member)
        };
        let mut rewinds = self.transactions.rewinds.iter();
        if attempts.iter().any(|other| other.id != first.id) && attempts.iter().any(is_anonymous) {
            return Clause::UnfencedZombie.into();
        } else if let Some((.., clause)) = rewinds.find(|(at, of, _)| *of == partition && *at >= first.begun) {
            return (*clause).into();
        }
        // Any transaction in between may have moved the group's offset.
        let moves = |of: &&Transaction| {
            of.offsets
                .iter()
                .any(|sent| (sent.group, sent.partition) == (group, partition))
        };
        let all = self.transactions.begun.range(..=last.number).map(|(_, of)| of);
        if all.clone().filter(moves).any(|of| self.has_delayed_offset(of)) {
            return Clause::DelayedProduce.into();
        }
        let between = all.filter(|of| of.number >= first.number).filter(moves);
        let rulings = attempts.iter().copied().chain(between).map(|of| self.ruling_of(of));
        let logs = self
            .find(partition)
            .into_iter()
            .chain(self.groups.list()[group].log(self));
        first_excuse(rulings.chain(logs.map(|log| log.ruling_of_loss_since(first.begun))))
    }

    /// Whether this epoch of a producer id may have ended for a reason other than its own producer's requests: a successor,
    /// a timeout, the expiry of its id, or the last epoch.
    pub fn may_be_fenced(&self, id: &Id, (producer, epoch): (ProducerId, ProducerEpoch), since: At) -> bool {
        let is_later = |write: &Write| {
            let entry = write.entry();
            entry.is_none_or(|entry| entry.producer_id != producer || entry.producer_epoch > epoch)
        };
        let is_imposed = |write: &Write| {
            let cause = write.cause();
            matches!(
                cause,
                None | Some(TransactionCause::InitProducerId | TransactionCause::Timeout)
            ) || write.entry().is_some_and(|entry| entry.producer_epoch.0 == i16::MAX)
        };
        id.since(since).iter().any(|write| is_later(write) && is_imposed(write))
    }
}
