//! When Kafka itself breaks a transaction. Each clause needs its witness in the logs and the history.

use core::ops::RangeInclusive;

use broker_core::trace::TransactionCause;
use broker_core::types::{ProducerEpoch, ProducerId, TopicPartition};

use super::calls::{Part, SentOffset, Transaction};
use super::ids::{Id, Write};
use super::{Span, Status};
use crate::history::{At, Decision, SimTime};
use crate::model::{Model, Partition};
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

    /// Whether a partition got the second copy of an earlier marker of this producer id in this interval. That invalidates a
    /// verification which is under way.
    pub fn has_late_marker(&self, producer: ProducerId, during: RangeInclusive<At>) -> bool {
        self.partitions.iter().any(|partition| {
            let decided = |marker| self.decision(partition, producer, marker).map(|decision| decision.at);
            let markers = partition.ledger.transactions.markers(producer, partition.ledger.end());
            let mut pairs = markers
                .windows(2)
                .filter(|pair| during.contains(&partition.appended_at(pair[1].offset)));
            pairs.any(|pair| decided(&pair[1]).is_some_and(|at| at < *during.start()) && decided(&pair[0]).is_some())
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
        } else if let Some(ruling) = sends.find_map(|send| self.ruling_of_false_duplicate(send)) {
            ruling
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

    /// Whether a new coordinator has admitted or ended a span by a state that was not replicated, and did not last.
    fn rests_on_unreplicated_state(&self, partition: &Partition, span: &Span) -> bool {
        let Some(id) = self.transactions.owner(span.producer) else {
            return false;
        };
        let decision = span
            .end
            .and_then(|marker| self.decision(partition, span.producer, &marker));
        let log = &self.partitions[id.log];
        let mut writes = decision.into_iter().chain(self.admission(partition, span));
        writes.any(|write| write.was_dropped(log)) || decision.is_some_and(|decision| id.was_overruled(log, decision))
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

    /// Whether an offset of an aborted transaction was committed with a later one of its producer, which had none of its own
    /// for that partition.
    fn has_carried_offset(&self, transaction: &Transaction) -> bool {
        let Some((ended, Decision::Abort)) = transaction.ended else {
            return false;
        };
        self.transactions.offset_writes_since(ended).iter().any(|write| {
            let is_about = |sent: &&SentOffset| (sent.group, sent.partition) == (write.group, write.partition);
            let later = self.transactions.begun.range(transaction.number..).map(|(_, of)| of);
            let carrier = later
                .rev()
                .find(|of| of.node == transaction.node && of.begun <= write.at);
            let record = || self.partitions[write.log].ledger.at(write.stored_at);
            transaction
                .offsets
                .iter()
                .filter(is_about)
                .any(|sent| sent.offset == write.offset)
                && carrier
                    .is_some_and(|of| of.producer == write.producer && !of.offsets.iter().any(|sent| is_about(&sent)))
                && record().is_some_and(|record| record.status == Status::COMMITTED)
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
        if all.clone().filter(moves).any(|of| self.has_carried_offset(of)) {
            return Clause::CarriedOffset.into();
        } else if all.clone().filter(moves).any(|of| self.has_delayed_offset(of)) {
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
