//! The cases in which Kafka itself breaks a transaction's guarantees. Each excuse requires evidence in the logs and the
//! history.

use core::ops::RangeInclusive;

use broker_core::trace::TransactionCause;
use broker_core::types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition};
use sim_events::history::{At, Decision, SimTime};

use super::calls::{Part, Transaction};
use super::ids::{Id, Write};
use super::{OffsetWrite, Span};
use crate::kafka::Change;
use crate::model::{Extent, Harm, Model, Partition};
use crate::verdict::{Classification, Clause};

impl Partition {
    /// Classifies a disagreement with the committed log about the transaction at `offset`. `node` is the disagreeing
    /// broker, or `None` for a client of any broker.
    pub fn classify_disagreement(&self, offset: Offset, node: Option<NodeId>) -> Classification {
        let producer = self.committed_log.producer_at(offset);
        let span = producer.and_then(|producer| self.committed_log.transactions.span_at(producer, offset));
        let first = span.map_or(offset, |span| span.first);
        let missed = node.map_or(Harm::MissedMarker.at(offset), |node| {
            Harm::MissedMarker.ongoing().at(offset).node(node)
        });
        self.excuse(missed.producer(producer))
            .or_else(|| self.excuse(Harm::LostMarker.at(first).producer(producer)))
    }

    /// The lowest last stable offset that a node may have at this high watermark.
    pub fn min_stable_offset(&self, node: Option<NodeId>, high_watermark: Offset) -> Offset {
        let missed = self.damage_in(Harm::MissedMarker.ongoing().at(high_watermark).node(node));
        let starts = missed.map(|damage| damage.extent.offsets.start);
        starts.fold(
            self.committed_log.transactions.last_stable_offset(high_watermark),
            Offset::min,
        )
    }
}

impl Model {
    /// Classifies a finding that damage of `extent` to this producer id in its coordinator's log would explain.
    pub fn excuse_at_coordinator(&self, producer: ProducerId, extent: Extent) -> Classification {
        let log = self.transactions.owner(producer).map(|id| &self.partitions[id.log]);
        log.map_or(Classification::Violation, |log| log.excuse(extent.producer(producer)))
    }

    /// Classifies a finding that may result from the partition or the coordinator losing this producer's data from
    /// `since` on.
    pub fn after_producer_loss(&self, producer: ProducerId, partition: &Partition, since: At) -> Classification {
        let lost = partition.excuse(Harm::LostBatches.since(since.time).producer(producer));
        lost.or_else(|| self.excuse_at_coordinator(producer, Harm::LostTransactionState.since(since.time)))
    }

    /// Classifies a hanging transaction: a span that its coordinator does not know.
    pub fn classify_hanging(&self, partition: &Partition, span: &Span) -> Classification {
        let is_unverified = self.has_old_protocol((span.producer, span.epoch))
            && !self.config.transaction_partition_verification_enable;
        let keeps_epoch = |decision: &Write| decision.entry().is_some_and(|entry| entry.producer_epoch == span.epoch);
        match is_unverified && self.decided_before(partition, span).is_some_and(keeps_epoch) {
            true => Clause::UnverifiedProduce.into(),
            false if self.rests_on_unreplicated_state(partition, span) => Clause::UnreplicatedState.into(),
            // A leader skips verification for a transaction that it believes to be open.
            false => partition.classify_disagreement(span.first, None).or_else(|| {
                let admitted = self.admission(partition, span).map(|write| write.at);
                self.after_producer_loss(
                    span.producer,
                    partition,
                    admitted.unwrap_or_else(|| partition.appended_at(span.first)),
                )
            }),
        }
    }

    /// Whether a span was ended by a duplicate of an earlier transaction's marker.
    pub fn is_ended_by_late_marker(&self, partition: &Partition, span: &Span) -> bool {
        if Change::LateMarkersRefused.applies(&self.config) && !self.has_old_protocol((span.producer, span.epoch)) {
            return false;
        }
        self.stray_decision(partition, span).is_some_and(|stray| {
            let earlier = partition
                .committed_log
                .transactions
                .markers(span.producer, span.first)
                .iter()
                .rev();
            let mut decisions = earlier.filter_map(|marker| self.decision(partition, span.producer, marker));
            decisions.any(|decision| decision.at == stray.at)
        })
    }

    /// Whether any partition received, within `during`, a duplicate of an earlier marker of this producer id. Such a
    /// marker invalidates a verification in progress.
    pub fn has_late_marker(&self, producer: ProducerId, during: RangeInclusive<At>) -> bool {
        self.partitions.iter().any(|partition| {
            let decided = |marker| self.decision(partition, producer, marker).map(|decision| decision.at);
            let markers = partition.committed_log.markers_of(producer);
            let mut pairs = markers
                .windows(2)
                .filter(|pair| during.contains(&partition.appended_at(pair[1].offset)));
            pairs.any(|pair| decided(&pair[1]).is_some_and(|at| at < *during.start()) && decided(&pair[0]).is_some())
        })
    }

    /// Classifies a transaction whose records and offsets did not end as its application was told.
    pub fn classify_transaction(&self, transaction: &Transaction) -> Classification {
        let parts: Vec<Part<'_>> = transaction.parts(self).collect();
        let stored = || parts.iter().filter_map(|part| part.stored);
        let spans = || {
            stored().filter_map(|(log, offset, _)| {
                let partition = &self.partitions[log];
                let span = partition
                    .committed_log
                    .transactions
                    .span_at(transaction.producer.0, offset)?;
                Some((partition, span))
            })
        };
        if self.delayed_end(transaction).is_some() {
            Clause::DelayedEndTxn.into()
        } else if self.has_delayed_write(transaction, &parts) {
            Clause::DelayedProduce.into()
        } else if spans().any(|(partition, span)| self.is_ended_by_late_marker(partition, span)) {
            Clause::LateMarker.into()
        } else if spans().any(|(partition, span)| self.rests_on_unreplicated_state(partition, span)) {
            Clause::UnreplicatedState.into()
        } else {
            self.classify_losses(transaction, &spans().collect::<Vec<_>>())
        }
    }

    /// Classifies a transaction by data loss: of a record, an offset or a marker, or of producer state while the
    /// transaction was open.
    fn classify_losses(&self, transaction: &Transaction, spans: &[(&Partition, &Span)]) -> Classification {
        let producer = transaction.producer.0;
        // The transaction's records may have joined a span that an earlier transaction left open.
        let from = spans
            .iter()
            .map(|(log, span)| log.appended_at(span.first))
            .fold(transaction.begun, At::min)
            .time;
        let ends = spans.iter().map(|(log, span)| {
            span.end
                .map_or(SimTime(u64::MAX), |marker| log.appended_at(marker.offset).time)
        });
        let until = ends
            .chain(transaction.ended.map(|(at, _)| at.time))
            .max()
            .unwrap_or(SimTime(u64::MAX));

        let sends = transaction
            .sends
            .iter()
            .filter_map(|send| self.sends.lost.get(&self.sends.sends.at(*send).uid));
        let offsets = self
            .offset_writes_by(transaction)
            .filter(|write| !write.is_committed(self));
        let parts = sends
            .map(|&(log, _, offset)| (log, offset))
            .chain(offsets.map(|write| (write.log, write.stored_at)));
        let parts = parts.map(|(log, offset)| self.partitions[log].excuse(Harm::LostRecords.since(from).at(offset)));
        let markers = spans
            .iter()
            .map(|(log, _)| log.excuse(Harm::LostBatches.during(from, until).producer(producer)));
        Classification::any(parts.chain(markers))
            .or_else(|| self.excuse_at_coordinator(producer, Harm::LostTransactionState.during(from, until)))
    }

    /// The offset writes that a group coordinator appended for a transaction before the transaction ended.
    fn offset_writes_by<'a>(&'a self, transaction: &'a Transaction) -> impl Iterator<Item = &'a OffsetWrite> {
        let writes = self.transactions.offset_writes_since(transaction.begun).iter();
        let writes = writes.take_while(|write| transaction.ended.is_none_or(|(ended, _)| write.at <= ended));
        writes.filter(|write| transaction.offsets.iter().any(|sent| write.is_of(transaction, sent)))
    }

    /// The coordinator's decision on a transaction, if it must have come from the delayed EndTxn request of an earlier
    /// transaction with the same producer id and epoch.
    pub fn delayed_end(&self, transaction: &Transaction) -> Option<&Write> {
        let id = self
            .transactions
            .ids
            .get(&transaction.id)
            .filter(|_| self.has_old_protocol(transaction.producer))?;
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

    /// Whether the transaction's producer can have requested `decision` by the time `by`. A commit is requested only
    /// after all sends have succeeded.
    fn may_have_requested(&self, transaction: &Transaction, decision: Decision, by: At) -> bool {
        let is_acked = |send: &usize| {
            self.sends
                .ack(self.sends.sends.at(*send))
                .is_some_and(|ack| ack.at <= by)
        };
        transaction.invoked(decision).is_some_and(|invoked| invoked <= by)
            && (decision == Decision::Abort || transaction.sends.iter().all(is_acked))
    }

    /// Whether a record or offset of an aborted transaction was appended after its abort marker, with the same epoch.
    fn has_delayed_write(&self, transaction: &Transaction, parts: &[Part<'_>]) -> bool {
        let (producer, epoch) = transaction.producer;
        let Some(aborted) = transaction
            .abort_invoked
            .filter(|_| self.has_old_protocol(transaction.producer))
        else {
            return false;
        };
        parts.iter().filter_map(|part| part.stored).any(|(log, offset, _)| {
            let partition = &self.partitions[log];
            // Look at every marker of this epoch, since the newest may be a late duplicate from an earlier transaction.
            let markers = partition
                .committed_log
                .transactions
                .markers(producer, offset)
                .iter()
                .rev();
            markers
                .take_while(|marker| marker.epoch == epoch)
                .filter_map(|marker| self.decision(partition, producer, marker))
                .any(|decision| decision.at >= aborted)
        })
    }

    /// Whether a new coordinator admitted or ended a span based on unreplicated state that was later discarded.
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

    /// Classifies an input that did not take effect exactly once. `attempts` are the transactions that processed the
    /// input at `offset`.
    pub fn classify_input(
        &self,
        group: usize,
        partition: TopicPartition,
        offset: Offset,
        attempts: &[&Transaction],
    ) -> Classification {
        let (Some(first), Some(log)) = (attempts.first(), self.find(partition)) else {
            return Classification::Violation;
        };
        let effective: Vec<_> = attempts.iter().filter(|attempt| attempt.has_effect(self)).collect();
        let mut writes = effective.iter().flat_map(|attempt| self.offset_writes_by(attempt));
        if effective.iter().any(|attempt| attempt.id != effective[0].id)
            && writes
                .any(|write| write.partition == partition && matches!(write.stray, Some((Clause::UnfencedZombie, _))))
        {
            return Clause::UnfencedZombie.into();
        }
        if effective.is_empty() && self.is_below_old_position(group, log, offset) {
            return Clause::RecreatedTopic.into();
        }
        // Damage after the duplicate took effect cannot have caused it.
        let ended = effective
            .iter()
            .map(|attempt| attempt.ended.map_or(SimTime(u64::MAX), |(at, _)| at.time))
            .max();
        let from = first.begun.time;
        let until = ended.filter(|_| effective.len() > 1).unwrap_or(SimTime(u64::MAX));
        let damage = |harm: Harm| log.excuse(harm.during(from, until).at(offset).group(group));
        // A coordinator that has forgotten a group gives its partitions to a second member.
        let has_two_owners = effective.iter().any(|attempt| attempt.node != effective[0].node);
        let offsets_log = self.groups.list()[group].log(self).filter(|_| has_two_owners);
        // An offset committed before data loss also covers the new records that reuse the lost offsets.
        let mut commits = self.groups.list()[group].offsets.of(partition);
        let stale = commits
            .rfind(|commit| commit.at < first.begun)
            .filter(|commit| effective.is_empty() && commit.offset > Some(offset));
        damage(Harm::Displaced)
            .or_else(|| Classification::any(effective.is_empty().then(|| damage(Harm::PassedOver))))
            .or_else(|| {
                Classification::any(
                    stale.map(|commit| log.excuse(Harm::LostRecords.during(commit.at.time, from).at(offset))),
                )
            })
            .or_else(|| Classification::any(attempts.iter().map(|attempt| self.classify_transaction(attempt))))
            .or_else(|| Classification::any([Harm::LostCommits, Harm::LostRecords, Harm::LostMarker].map(damage)))
            .or_else(|| {
                Classification::any(
                    offsets_log.map(|log| log.excuse(Harm::LostGroupState.during(from, until).group(group))),
                )
            })
    }

    /// Whether this producer epoch may have been ended by something other than the producer's own requests: a
    /// successor, a timeout, the expiry of its transactional id, or epoch exhaustion.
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
