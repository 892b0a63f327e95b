//! How facts and history entries change the transactions.

use broker_core::trace::{Event, ResetCause, TransactionCause, TransactionEntry, TxnOffsetCommitted};
use broker_core::types::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition, TransactionalId};

use super::OffsetWrite;
use super::calls::{SentOffset, Transaction};
use super::ids::{Id, Write};
use crate::history::{Decision, SentRecord, TransactionNumber, TransactionStep, Transactional};
use crate::model::{Model, Scene};
use crate::verdict::Clause;

impl Model {
    /// Applies a fact that is not about a single batch.
    #[inline]
    pub(crate) fn apply_transaction_fact(&mut self, scene: &Scene<'_>, event: &Event) {
        let (partition, clause) = match event {
            Event::TransactionChanged(fact) => {
                let (id, change) = (&fact.entry.transactional_id, (self.resolved(&fact.entry), fact.cause));
                self.transactions
                    .owners
                    .entry(fact.entry.producer_id)
                    .or_insert_with(|| id.clone());
                return self.add_write(scene, id, (fact.coordinator_epoch, fact.at), Some(change));
            }
            Event::TransactionalIdExpired(fact) => {
                return self.add_write(scene, &fact.transactional_id, (fact.coordinator_epoch, fact.at), None);
            }
            Event::TopicCreated(fact) if &*fact.name.0 == TopicName::CONSUMER_OFFSETS => {
                let writes = self.transactions.ids.values_mut().flat_map(|id| &mut id.writes);
                let changes = writes.filter_map(|write| write.change.as_mut());
                return changes.for_each(|(entry, _)| resolve(entry, fact.topic));
            }
            Event::TransactionsLoaded(fact) => return self.load_transactions(scene, fact.partition),
            Event::TxnOffsetCommitted(fact) => return self.add_offset_write(scene, fact),
            Event::OffsetExpired(fact) => (fact.partition, Clause::OffsetExpired),
            Event::OffsetDeleted(fact) => (fact.partition, Clause::OffsetExpired),
            Event::PositionReset(fact) if matches!(fact.cause, ResetCause::OutOfRange | ResetCause::Truncated) => {
                (fact.partition, Clause::PositionReset)
            }
            _ => return,
        };
        if !self.transactions.ids.is_empty() {
            self.transactions.rewinds.push((scene.at, partition, clause));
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
            has_member: commit.member.is_some(),
            log: log.index,
            stored_at: commit.at.1,
            leader_epoch: replica.map_or(LeaderEpoch::NONE, |replica| replica.epoch),
        };
        self.transactions.offset_writes.push(write);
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
                self.commit_invoked(at, id, offsets);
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
