//! Transactions, as seen from the coordinators' logs ([`ids`]), the partitions' logs ([`super::transaction_index`]) and
//! the applications' calls ([`calls`]). The first two need only the events that brokers trace.

mod apply;
pub(crate) mod calls;
mod excuses;
pub(crate) mod ids;
mod producers;
mod protocols;
pub(crate) mod settled;
mod shared_epoch;
mod strays;

use broker_core::sorted::{SortedMap, SortedSet, partition_point_near_end};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use sim_events::history::{At, TransactionNumber, Transformed, Uid};

pub(crate) use super::transaction_index::{Marker, Span, Status};
use super::{Model, Nodes, Partition};
use crate::verdict::Clause;
pub(crate) use apply::refused_producers;
use calls::{SentOffset, Transaction};
use ids::{Id, Write};

#[derive(Default)]
pub(crate) struct Transactions {
    pub ids: SortedMap<TransactionalId, Id>,
    owners: SortedMap<ProducerId, TransactionalId>,
    /// The producers that have sent a request of transaction version 1.
    old_protocol: SortedSet<(ProducerId, ProducerEpoch)>,
    /// The transactional offset commits, in append order.
    offset_writes: Vec<OffsetWrite>,
    pub begun: SortedMap<TransactionNumber, Transaction>,
    /// When and on which node an application completed `initTransactions`, by the producer id and epoch that it got.
    initialized: SortedMap<(ProducerId, ProducerEpoch), (At, NodeId)>,
    /// The nodes whose transactional producers have had a fatal error, and have committed nothing since.
    pub fenced: SortedSet<NodeId>,
    pub outputs: Vec<(At, Transformed)>,
    /// For each producer id, the lowest epoch that no data loss has affected.
    pub(super) sound_epochs: SortedMap<ProducerId, i32>,
    /// The epochs that two producers have shared, each with the first node that advanced from it to the next epoch.
    shared_epochs: SortedMap<(ProducerId, ProducerEpoch), Option<NodeId>>,
}

/// A transactional offset commit that a group coordinator appended. It is pending until its transaction ends.
pub(crate) struct OffsetWrite {
    pub at: At,
    /// The group's index in the model.
    pub group: usize,
    pub partition: TopicPartition,
    pub offset: Offset,
    pub producer: (ProducerId, ProducerEpoch),
    /// Set if this write may move the group's offset wrongly: the clause that allows it, and when the sending
    /// transaction began.
    pub stray: Option<(Clause, At)>,
    /// The model's index of the offsets topic partition. The next two fields are the record's offset there and the
    /// coordinator's leader epoch.
    pub log: usize,
    pub stored_at: Offset,
    pub leader_epoch: LeaderEpoch,
}

impl OffsetWrite {
    /// Whether this write is in the committed log of the offsets topic.
    pub fn is_committed(&self, model: &Model) -> bool {
        let record = model.partitions[self.log].committed_log.at(self.stored_at);
        record.is_some_and(|record| record.epoch == self.leader_epoch)
    }

    fn is_of(&self, transaction: &Transaction, sent: &SentOffset) -> bool {
        (self.producer, self.group) == (transaction.producer, sent.group)
            && (self.partition, self.offset) == (sent.partition, sent.offset)
    }
}

impl Transactions {
    /// The transactional id that has or had this producer id.
    pub fn owner(&self, producer: ProducerId) -> Option<&Id> {
        self.ids.get(self.owners.get(&producer)?)
    }

    pub fn offset_writes_since(&self, since: At) -> &[OffsetWrite] {
        &self.offset_writes[partition_point_near_end(&self.offset_writes, |write| write.at < since)..]
    }

    /// The first completed `initTransactions` that fenced this producer: its time, node and new epoch.
    pub fn successor(&self, (id, epoch): (ProducerId, ProducerEpoch)) -> Option<(At, NodeId, ProducerEpoch)> {
        let later = self.initialized.range((id, epoch)..=(id, ProducerEpoch(i16::MAX)));
        let later = later.filter(|((_, other), _)| *other > epoch);
        later.map(|((_, epoch), (at, node))| (*at, *node, *epoch)).min()
    }
}

impl Partition {
    /// When a leader appended the committed record at `offset`.
    pub fn appended_at(&self, offset: Offset) -> At {
        let index = self.committed_log.count_below(offset);
        let (epoch, committed) = (
            self.committed_log.batches[index].epoch,
            self.committed_log.commits.at(index).at,
        );
        let append = self
            .appends_at(offset, Some(committed))
            .find(|append| append.epoch == epoch);
        append.map_or(committed, |append| append.at)
    }
}

impl Model {
    /// The transaction that sent the committed record at `offset`.
    pub fn transaction_at(&self, partition: &Partition, offset: Offset) -> Option<&Transaction> {
        self.transaction_of(partition.committed_log.at(offset)?.uid?)
    }

    /// Whether the record `uid` is in a committed log and has taken effect, so is not in an open or aborted
    /// transaction.
    pub fn has_taken_effect(&self, uid: Uid) -> bool {
        let Some((index, offset)) = self.sends.find(uid).and_then(|send| send.location()) else {
            return false;
        };
        let log = &self.partitions[index];
        match log.committed_log.at(offset).map(|record| record.status) {
            // A transaction commits without writing markers to a deleted topic.
            Some(Status::Open) if log.deleted.is_some() => {
                let transaction = self.transaction_of(uid);
                transaction.is_some_and(|transaction| transaction.is_committed(self))
            }
            status => status.is_some_and(|status| status.is_effective()),
        }
    }

    /// The transaction in which the record `uid` was sent.
    pub fn transaction_of(&self, uid: Uid) -> Option<&Transaction> {
        self.transactions.begun.get(self.sends.transactions.get(&uid)?)
    }

    /// Records an output of a program. The output inherits the scheduled send time of its input.
    pub fn transformed(&mut self, at: At, step: &Transformed) {
        if let Some(input) = step.input.and_then(|uid| self.sends.find(uid)) {
            self.sends.overdue.insert(step.output, self.due(input));
        }
        self.transactions.outputs.push((at, step.clone()));
    }

    /// The record from which a program derived `uid`, if `uid` is an output, a retry or a dead letter.
    pub fn input_of(&self, uid: Uid) -> Option<Uid> {
        let outputs = &self.transactions.outputs;
        match outputs.binary_search_by_key(&uid, |(_, step)| step.output) {
            Ok(index) => outputs[index].1.input,
            Err(_) => Some(self.groups.copies.get(uid)?.input),
        }
    }

    /// The coordinator's write that added the partition to the transaction, and so admitted the first batch of `span`.
    pub fn admission(&self, partition: &Partition, span: &Span) -> Option<&Write> {
        let id = self.transactions.owner(span.producer)?;
        let (log, appended) = (&self.partitions[id.log], partition.appended_at(span.first));
        let admission = |partition| id.admission(log, (span.producer, span.epoch), partition, appended);
        admission(partition.id).or_else(|| self.namesakes(partition.id).skip(1).find_map(admission))
    }

    /// The coordinator's PrepareCommit or PrepareAbort write that a committed marker carries out.
    pub fn decision(&self, partition: &Partition, producer: ProducerId, marker: &Marker) -> Option<&Write> {
        let (id, appended) = (self.transactions.owner(producer)?, partition.appended_at(marker.offset));
        let log = &self.partitions[id.log];
        // No coordinator sends the markers of a decision that was truncated before it was committed or loaded.
        let is_void =
            |write: &Write| !write.was_loaded && write.offset < log.committed_log.end() && !write.was_committed(log);
        let decisions = || id.decisions(((producer, marker.epoch), marker.decision), partition.id, appended);
        decisions().find(|write| !is_void(write)).or_else(|| decisions().next())
    }

    /// The decision behind the marker just before `span`, if it ended the same transaction that admitted the span,
    /// which means that the span's batches arrived late.
    pub fn decided_before(&self, partition: &Partition, span: &Span) -> Option<&Write> {
        let marker = partition
            .committed_log
            .transactions
            .markers(span.producer, span.first)
            .last()?;
        let admitted = self.admission(partition, span)?.at;
        self.decision(partition, span.producer, marker)
            .filter(|decision| decision.at > admitted)
    }

    /// The decision behind the marker that ended `span`, if that decision belonged to an earlier transaction.
    pub fn stray_decision(&self, partition: &Partition, span: &Span) -> Option<&Write> {
        let admitted = self.admission(partition, span)?.at;
        self.decision(partition, span.producer, span.end.as_ref()?)
            .filter(|decision| decision.at < admitted)
    }

    /// Whether an open span is a hanging transaction, which no coordinator will ever end.
    pub fn is_hanging(&self, nodes: &Nodes, partition: &Partition, span: &Span) -> bool {
        let Some(id) = self.transactions.owner(span.producer) else {
            return true;
        };
        let log = &self.partitions[id.log];
        id.current(log).is_none_or(|write| {
            let is_known = write.entry().is_some_and(|entry| {
                ids::is_unfinished(entry.phase)
                    && entry.producer_id == span.producer
                    && entry.partitions.contains(&partition.id)
            });
            !is_known && !write.may_have_failed(log, nodes)
        })
    }

    /// The committed offset writes of a span in the offsets topic, oldest first.
    pub fn offset_writes_of<'a>(&'a self, log: &'a Partition, span: &'a Span) -> impl Iterator<Item = &'a OffsetWrite> {
        let ended = span.end.map(|marker| (log.appended_at(marker.offset), marker.offset));
        let writes = self
            .transactions
            .offset_writes_since(log.appended_at(span.first))
            .iter();
        let writes = writes.take_while(move |write| ended.is_none_or(|(at, _)| write.at <= at));
        writes.filter(move |write| {
            (write.log, write.producer.0) == (log.index, span.producer)
                && ended.is_none_or(|(_, marker)| write.stored_at < marker)
                && write.stored_at >= span.first
                && write.is_committed(self)
        })
    }

    /// The offsets that committed transactions have written for a group, including those that a late request overwrote.
    pub fn offsets_of_committed_transactions(
        &self,
        group: usize,
        partition: TopicPartition,
    ) -> impl Iterator<Item = Offset> {
        let is_committed = |write: &&OffsetWrite| {
            let record = self.partitions[write.log].committed_log.at(write.stored_at);
            write.is_committed(self) && record.is_some_and(|record| record.status == Status::COMMITTED)
        };
        let writes = self.transactions.offset_writes.iter();
        let writes = writes.filter(move |write| (write.group, write.partition) == (group, partition));
        writes.filter(is_committed).map(|write| write.offset)
    }

    /// The offset writes of `group` whose transactions are still open in the offsets topic.
    pub fn pending_offsets(&self, group: usize) -> impl Iterator<Item = &OffsetWrite> {
        let log = self.groups.list()[group].log(self).into_iter();
        let spans = log.flat_map(|log| log.committed_log.transactions.open().map(move |span| (log, span)));
        let writes = spans.flat_map(|(log, span)| self.offset_writes_of(log, span));
        writes.filter(move |write| write.group == group)
    }
}
