//! Applies traced events and history entries to the transactions.

use broker_core::protocol::{Request, Response};
use broker_core::trace::{
    Event, OffsetDeleted, OffsetExpired, TransactionCause, TransactionChanged, TransactionEntry, TxnOffsetCommitted,
};
use broker_core::types::{
    LeaderEpoch, NodeId, Offset, ProducerId, TopicId, TopicName, TopicPartition, TransactionalId,
};
use sim_events::history::{Decision, SentRecord, SimTime, TransactionNumber, TransactionStep, Transactional};

use super::OffsetWrite;
use super::calls::{SentOffset, Transaction};
use super::ids::{Id, Write, is_fencing};
use crate::model::{Context, Harm, Model};
use crate::verdict::Clause;

impl Model {
    /// Applies a transaction event that is not about a single batch.
    #[inline]
    pub(crate) fn apply_transaction_event(&mut self, ctx: &Context<'_>, event: &Event) {
        match event {
            Event::TransactionChanged(event) => {
                let (id, change) = (
                    &event.entry.transactional_id,
                    (self.resolved(&event.entry), event.cause),
                );
                self.transactions
                    .owners
                    .entry(event.entry.producer_id)
                    .or_insert_with(|| id.clone());
                self.end_lost_state(ctx, event);
                self.add_write(ctx, id, (event.coordinator_epoch, event.at), Some(change));
            }
            Event::TransactionalIdExpired(event) => {
                self.add_write(ctx, &event.transactional_id, (event.coordinator_epoch, event.at), None);
            }
            Event::TopicCreated(event) if &*event.name.0 == TopicName::CONSUMER_OFFSETS => {
                let writes = self.transactions.ids.values_mut().flat_map(|id| &mut id.writes);
                let changes = writes.filter_map(|write| write.change.as_mut());
                changes.for_each(|(entry, _)| resolve(entry, event.topic));
            }
            Event::TransactionsLoaded(event) => self.load_transactions(ctx, event.partition),
            Event::TxnOffsetCommitted(event) => self.add_offset_write(ctx, event),
            Event::TxnOffsetApplied(event) => self.apply_offset(ctx, event),
            Event::OffsetExpired(OffsetExpired { group, partition })
            | Event::OffsetDeleted(OffsetDeleted { group, partition, .. }) => {
                self.offset_removed(ctx, group, *partition)
            }
            _ => {}
        }
    }

    /// Ends the `LostTransactionState` damage once a transaction completes in an epoch that was not lost. Coordinator,
    /// producer and partitions then agree again.
    fn end_lost_state(&mut self, ctx: &Context<'_>, event: &TransactionChanged) {
        let (producer, epoch) = (event.entry.producer_id, event.entry.producer_epoch);
        if event.cause == TransactionCause::MarkersWritten
            && self
                .transactions
                .sound_epochs
                .get(&producer)
                .is_some_and(|sound| i32::from(epoch.0) >= *sound)
            && let log = self.partition(event.at.0)
            && event.coordinator_epoch >= log.newest_epoch()
        {
            log.end_damage(Harm::LostTransactionState.ongoing().producer(producer), ctx.at.time);
        }
    }

    /// If `server` is a deposed coordinator, records that it may have fenced the `refused` producers from stale state.
    pub(crate) fn note_refusals(&mut self, now: SimTime, server: NodeId, refused: Vec<ProducerId>) {
        for producer in refused {
            if let Some(id) = self.transactions.owner(producer)
                && let log = &mut self.partitions[id.log]
                && let Some(replica) = log.slot_of(server).map(|slot| &log.replicas[slot])
                && replica.leading.is_some()
                && replica.epoch < log.newest_epoch()
            {
                log.record_damage(
                    Clause::DeposedCoordinator,
                    Harm::StaleRefusal.during(now, now).producer(producer),
                );
            }
        }
    }

    /// A copy of `entry` that lists all its existing partitions, including offsets topic partitions that its
    /// coordinator did not know yet.
    pub(crate) fn resolved(&self, entry: &TransactionEntry) -> TransactionEntry {
        let mut entry = entry.clone();
        if let Some(topic) = self.offsets_topic {
            resolve(&mut entry, topic);
        }
        entry
    }

    fn add_write(
        &mut self,
        ctx: &Context<'_>,
        name: &TransactionalId,
        (coordinator_epoch, (log, offset)): (LeaderEpoch, (TopicPartition, Offset)),
        change: Option<(TransactionEntry, TransactionCause)>,
    ) {
        let log = self.partition_index(log);
        let id = self.transactions.ids.entry(name.clone()).or_insert_with(|| Id {
            name: name.clone(),
            log,
            writes: Vec::new(),
        });
        id.writes.push(Write {
            at: ctx.at,
            node: ctx.node,
            coordinator_epoch,
            offset,
            change,
            was_loaded: false,
        });
    }

    fn load_transactions(&mut self, ctx: &Context<'_>, log: TopicPartition) {
        let log = self.partition_index(log);
        let log = &self.partitions[log];
        let Some(slot) = log.slot_of(ctx.node) else { return };
        for id in self.transactions.ids.values_mut().filter(|id| id.log == log.index) {
            if let Some(write) = id
                .writes
                .iter_mut()
                .rfind(|write| write.is_in(&log.replicas[slot].replica_log))
            {
                write.was_loaded = true;
            }
        }
    }

    fn add_offset_write(&mut self, ctx: &Context<'_>, event: &TxnOffsetCommitted) {
        let commit = &event.commit;
        let (group, log) = (self.groups.index(&commit.group), self.partition(commit.at.0));
        let replica = log.slot_of(ctx.node).map(|slot| &log.replicas[slot]);
        let write = OffsetWrite {
            at: ctx.at,
            group,
            partition: commit.partition,
            offset: commit.offset,
            producer: (event.producer_id, event.producer_epoch),
            stray: None,
            log: log.index,
            stored_at: commit.at.1,
            leader_epoch: replica.map_or(LeaderEpoch::NONE, |replica| replica.epoch),
        };
        let stray = self.stray(ctx, &write, commit.member.is_some());
        self.transactions.offset_writes.push(OffsetWrite { stray, ..write });
    }

    /// Adds a sent record to its transaction.
    pub(crate) fn sent_in(&mut self, number: TransactionNumber, record: &SentRecord) {
        if let Some(transaction) = self.transactions.begun.get_mut(&number) {
            transaction.sends.extend(self.sends.index_of(record.uid));
        }
    }

    pub(crate) fn transaction_step(&mut self, ctx: &Context<'_>, call: &Transactional) {
        let (at, node, all) = (ctx.at, ctx.node, &mut self.transactions);
        match call.step {
            TransactionStep::Initialized(id, epoch) => _ = all.initialized.entry((id, epoch)).or_insert((at, node)),
            TransactionStep::Begun(number, id, epoch) => {
                all.begun.entry(number).or_insert_with(|| Transaction {
                    number,
                    id: call.transactional_id.clone(),
                    node,
                    producer: (id, epoch),
                    begun: at,
                    sends: Vec::new(),
                    offsets: Vec::new(),
                    commit_invoked: None,
                    abort_invoked: None,
                    ended: None,
                });
            }
            TransactionStep::OffsetsSent(number, ref id, ref offsets) => {
                let group = self.groups.index(id);
                if let Some(transaction) = all.begun.get_mut(&number) {
                    let sent = |&(partition, offset): &(_, _)| SentOffset {
                        at,
                        group,
                        partition,
                        offset,
                    };
                    transaction.offsets.extend(offsets.iter().map(sent));
                }
                self.commit_invoked(at, node, id, offsets);
            }
            TransactionStep::EndInvoked(number, decision) => {
                if let Some(transaction) = all.begun.get_mut(&number) {
                    let invoked = match decision {
                        Decision::Commit => &mut transaction.commit_invoked,
                        Decision::Abort => &mut transaction.abort_invoked,
                    };
                    invoked.get_or_insert(at);
                }
                if decision == Decision::Abort {
                    self.member_aborted(ctx);
                }
            }
            TransactionStep::Ended(number, decision, error) => {
                if let Some(transaction) = all.begun.get_mut(&number).filter(|_| error.is_ok()) {
                    transaction.ended.get_or_insert((at, decision));
                    if decision == Decision::Commit {
                        all.fenced.remove(&node);
                    }
                }
            }
            TransactionStep::Failed(_) => {
                all.fenced.insert(node);
                self.member_aborted(ctx);
            }
        }
    }
}

/// Moves the offsets topic partitions into `entry.partitions`. They are kept apart at first, because a producer may add
/// a group's offsets before that topic exists.
fn resolve(entry: &mut TransactionEntry, offsets_topic: TopicId) {
    let indexes = entry.offsets_partitions.drain(..);
    entry
        .partitions
        .extend(indexes.map(|index| TopicPartition::new(offsets_topic, index.0)));
}

/// The producers that a response reports as fenced, including through a leader that verifies transactions on their
/// behalf.
pub(crate) fn refused_producers(request: &Request, response: &Response) -> Vec<ProducerId> {
    match (request, response) {
        (Request::EndTxn(request), Response::EndTxn(body)) if is_fencing(body.error) => vec![request.producer_id],
        (Request::AddOffsetsToTxn(request), Response::AddOffsetsToTxn(body)) if is_fencing(body.error) => {
            vec![request.producer_id]
        }
        (Request::InitProducerId(request), Response::InitProducerId(body)) if is_fencing(body.error) => {
            request.current.iter().map(|(producer, _)| *producer).collect()
        }
        (Request::AddPartitionsToTxn(request), Response::AddPartitionsToTxn(body)) => {
            let fenced = body
                .transactions
                .iter()
                .filter(|(_, errors)| errors.iter().any(|(_, error)| is_fencing(*error)));
            let requested = fenced.flat_map(|(id, _)| {
                request
                    .transactions
                    .iter()
                    .filter(move |requested| requested.transactional_id == *id)
            });
            requested.map(|requested| requested.producer_id).collect()
        }
        _ => Vec::new(),
    }
}
