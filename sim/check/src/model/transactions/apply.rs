//! How facts and history entries change the transactions.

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
use crate::model::{Harm, Model, Scene};
use crate::verdict::Clause;

impl Model {
    /// Applies a fact that is not about a single batch.
    #[inline]
    pub(crate) fn apply_transaction_fact(&mut self, scene: &Scene<'_>, event: &Event) {
        match event {
            Event::TransactionChanged(fact) => {
                let (id, change) = (&fact.entry.transactional_id, (self.resolved(&fact.entry), fact.cause));
                self.transactions
                    .owners
                    .entry(fact.entry.producer_id)
                    .or_insert_with(|| id.clone());
                self.end_lost_state(scene, fact);
                self.add_write(scene, id, (fact.coordinator_epoch, fact.at), Some(change));
            }
            Event::TransactionalIdExpired(fact) => {
                self.add_write(scene, &fact.transactional_id, (fact.coordinator_epoch, fact.at), None);
            }
            Event::TopicCreated(fact) if &*fact.name.0 == TopicName::CONSUMER_OFFSETS => {
                let writes = self.transactions.ids.values_mut().flat_map(|id| &mut id.writes);
                let changes = writes.filter_map(|write| write.change.as_mut());
                changes.for_each(|(entry, _)| resolve(entry, fact.topic));
            }
            Event::TransactionsLoaded(fact) => self.load_transactions(scene, fact.partition),
            Event::TxnOffsetCommitted(fact) => self.add_offset_write(scene, fact),
            Event::TxnOffsetApplied(fact) => self.apply_offset(scene, fact),
            Event::OffsetExpired(OffsetExpired { group, partition })
            | Event::OffsetDeleted(OffsetDeleted { group, partition, .. }) => {
                self.offset_removed(scene, group, *partition)
            }
            _ => {}
        }
    }

    /// Coordinator, producer and partitions agree again once a transaction is complete in an epoch that was not lost.
    fn end_lost_state(&mut self, scene: &Scene<'_>, fact: &TransactionChanged) {
        let (producer, epoch) = (fact.entry.producer_id, fact.entry.producer_epoch);
        if fact.cause == TransactionCause::MarkersWritten
            && self
                .transactions
                .sound_epochs
                .get(&producer)
                .is_some_and(|sound| i32::from(epoch.0) >= *sound)
            && let log = self.partition(fact.at.0)
            && fact.coordinator_epoch >= log.newest_epoch()
        {
            log.end_damage(Harm::LostTransactionState.ongoing().producer(producer), scene.at.time);
        }
    }

    /// A server refused these producers, which is damage if it is their deposed coordinator.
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

    /// An entry with all of its partitions that exist, whether or not its coordinator knew them.
    pub(crate) fn resolved(&self, entry: &TransactionEntry) -> TransactionEntry {
        let mut entry = entry.clone();
        if let Some(topic) = self.offsets_topic {
            resolve(&mut entry, topic);
        }
        entry
    }

    fn add_write(
        &mut self,
        scene: &Scene<'_>,
        name: &TransactionalId,
        (coordinator_epoch, (log, offset)): (LeaderEpoch, (TopicPartition, Offset)),
        change: Option<(TransactionEntry, TransactionCause)>,
    ) {
        let log = self.place(log);
        let id = self.transactions.ids.entry(name.clone()).or_insert_with(|| Id {
            name: name.clone(),
            log,
            writes: Vec::new(),
        });
        id.writes.push(Write {
            at: scene.at,
            node: scene.node,
            coordinator_epoch,
            offset,
            change,
            was_loaded: false,
        });
    }

    fn load_transactions(&mut self, scene: &Scene<'_>, log: TopicPartition) {
        let log = self.place(log);
        let log = &self.partitions[log];
        let Some(slot) = log.slot_of(scene.node) else { return };
        for id in self.transactions.ids.values_mut().filter(|id| id.log == log.index) {
            if let Some(write) = id
                .writes
                .iter_mut()
                .rfind(|write| write.is_in(&log.replicas[slot].mirror))
            {
                write.was_loaded = true;
            }
        }
    }

    fn add_offset_write(&mut self, scene: &Scene<'_>, fact: &TxnOffsetCommitted) {
        let commit = &fact.commit;
        let (group, log) = (self.groups.index(&commit.group), self.partition(commit.at.0));
        let replica = log.slot_of(scene.node).map(|slot| &log.replicas[slot]);
        let write = OffsetWrite {
            at: scene.at,
            group,
            partition: commit.partition,
            offset: commit.offset,
            producer: (fact.producer_id, fact.producer_epoch),
            stray: None,
            log: log.index,
            stored_at: commit.at.1,
            leader_epoch: replica.map_or(LeaderEpoch::NONE, |replica| replica.epoch),
        };
        let stray = self.stray(scene, &write, commit.member.is_some());
        self.transactions.offset_writes.push(OffsetWrite { stray, ..write });
    }

    /// A record was sent in a transaction.
    pub(crate) fn sent_in(&mut self, number: TransactionNumber, record: &SentRecord) {
        if let Some(transaction) = self.transactions.begun.get_mut(&number) {
            transaction.sends.extend(self.sends.place_of(record.uid));
        }
    }

    pub(crate) fn transaction_step(&mut self, scene: &Scene<'_>, call: &Transactional) {
        let (at, node, all) = (scene.at, scene.node, &mut self.transactions);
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
                    self.member_aborted(scene);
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
                self.member_aborted(scene);
            }
        }
    }
}

/// A producer may add a group's offsets to its transaction before the offsets topic is created.
fn resolve(entry: &mut TransactionEntry, offsets_topic: TopicId) {
    let indexes = entry.offsets_partitions.drain(..);
    entry
        .partitions
        .extend(indexes.map(|index| TopicPartition::new(offsets_topic, index.0)));
}

/// The producers that a response tells that they are fenced, also through a leader that verifies for them.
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
            let asked = fenced.flat_map(|(id, _)| {
                request
                    .transactions
                    .iter()
                    .filter(move |asked| asked.transactional_id == *id)
            });
            asked.map(|asked| asked.producer_id).collect()
        }
        _ => Vec::new(),
    }
}
