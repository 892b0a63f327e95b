//! What coordinators wrote to `__transaction_state` for each transactional id.

use broker_core::config::millis;
use broker_core::protocol::ErrorCode;
use broker_core::sorted::partition_point_near_end;
use broker_core::trace::{TransactionCause, TransactionEntry, TransactionPhase};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use sim_events::history::{At, Decision};
use sim_events::words;

use crate::model::witness::{Line, Note, Noted};
use crate::model::{Commit, Mirror, Nodes, Partition, count_below};

/// One transactional id.
pub(crate) struct Id {
    pub name: TransactionalId,
    /// The index of its partition of `__transaction_state` in the model.
    pub log: usize,
    /// In the order of their appends, also those that were never replicated.
    pub writes: Vec<Write>,
}

/// A record that a coordinator appended.
pub(crate) struct Write {
    pub at: At,
    pub node: NodeId,
    pub coordinator_epoch: LeaderEpoch,
    pub offset: Offset,
    /// `None` for a tombstone.
    pub change: Option<(TransactionEntry, TransactionCause)>,
    /// A later coordinator has loaded it as the state of its id. That one acts on it, replicated or not.
    pub was_loaded: bool,
}

/// What a state has decided, if it waits for markers.
fn prepared(phase: TransactionPhase) -> Option<Decision> {
    match phase {
        TransactionPhase::PrepareCommit => Some(Decision::Commit),
        TransactionPhase::PrepareAbort => Some(Decision::Abort),
        _ => None,
    }
}

/// Whether a state has a transaction that is not complete.
pub(crate) fn is_unfinished(phase: TransactionPhase) -> bool {
    phase == TransactionPhase::Ongoing || prepared(phase).is_some()
}

impl Write {
    pub fn entry(&self) -> Option<&TransactionEntry> {
        self.change.as_ref().map(|(entry, _)| entry)
    }

    pub fn cause(&self) -> Option<TransactionCause> {
        self.change.as_ref().map(|(_, cause)| *cause)
    }

    /// What it decides, if it is a prepare state.
    pub fn decision(&self) -> Option<Decision> {
        prepared(self.entry()?.phase)
    }

    /// How it was committed, if it is in the ledger.
    pub fn commit(&self, log: &Partition) -> Option<Commit> {
        let ledger = &log.ledger;
        let record = ledger.at(self.offset);
        record.filter(|record| record.epoch == self.coordinator_epoch)?;
        ledger.commits.get(ledger.count_below(self.offset))
    }

    /// Whether it is in the ledger, or was before a loss.
    pub fn was_committed(&self, log: &Partition) -> bool {
        let mut records = log.ledger.ever_at(self.offset);
        records.any(|(record, _)| record.epoch == self.coordinator_epoch)
    }

    /// Whether a coordinator has loaded it, and another record has taken its offset or the newest leader lacks it.
    pub fn was_dropped(&self, log: &Partition) -> bool {
        let is_missing = || {
            let mut replicas = log.replicas.iter();
            replicas.any(|of| of.leading.is_some() && of.epoch == log.newest_epoch() && !self.is_in(&of.mirror))
        };
        self.was_loaded && (self.offset < log.ledger.end() || is_missing()) && !self.was_committed(log)
    }

    pub fn is_in(&self, log: &Mirror) -> bool {
        let batch = log.batches().get(count_below(log.batches(), self.offset));
        batch.is_some_and(|batch| batch.base <= self.offset && batch.epoch == self.coordinator_epoch)
    }

    /// Whether its coordinator may have given up on the append. It then keeps its old state, although the record may be
    /// replicated and loaded by its successor.
    pub fn may_have_failed(&self, log: &Partition, nodes: &Nodes) -> bool {
        let (Some(commit), Some(entry)) = (self.commit(log), self.entry()) else {
            return true;
        };
        let took = nodes.clocks.elapsed(self.node, self.at.time, commit.at.time);
        // The ISR is checked when the append completes, just after the high watermark has moved.
        let lacks_replicas = commit.isr.len() < log.effective_min_isr() || log.fell_below_min_isr.contains(&commit.at);
        took >= millis(entry.timeout_ms) * 9 / 10 || lacks_replicas
    }

    /// The same, or it was committed only once a successor led: a deposed coordinator never learns of that.
    pub fn may_be_unconfirmed(&self, log: &Partition, nodes: &Nodes) -> bool {
        let is_successor =
            |note: &Note| matches!(note.what, Noted::BecameLeader { epoch, .. } if epoch > self.coordinator_epoch);
        let succeeded = log.notes.since(self.at).find(|note| is_successor(note));
        self.may_have_failed(log, nodes)
            || succeeded.is_some_and(|note| self.commit(log).is_some_and(|commit| commit.at >= note.at))
    }

    pub fn line(&self, nodes: &Nodes, id: &TransactionalId) -> Line {
        let (node, id) = (nodes.named(self.node), words::transactional_id(id));
        let text = match &self.change {
            None => format!("{node} expired {id}"),
            Some((entry, cause)) => format!(
                "{node} moved {id} to {} {} ({})",
                words::transaction_phase(entry.phase),
                words::transaction_cause(*cause),
                words::producer(entry.producer_id, entry.producer_epoch)
            ),
        };
        Line { at: self.at, text }
    }
}

impl Id {
    /// Its writes up to `until`.
    pub fn until(&self, until: At) -> &[Write] {
        &self.writes[..partition_point_near_end(&self.writes, |write| write.at <= until)]
    }

    /// Its writes from `since` on.
    pub fn since(&self, since: At) -> &[Write] {
        &self.writes[partition_point_near_end(&self.writes, |write| write.at < since)..]
    }

    /// Whether a successor loaded a decision whose author gave up on it and then wrote the opposite one, before either was
    /// committed.
    pub fn was_overruled(&self, log: &Partition, decided: &Write) -> bool {
        let producer = |write: &Write| write.entry().map(|entry| (entry.producer_id, entry.producer_epoch));
        let is_opposite = |write: &Write| {
            (write.coordinator_epoch, producer(write)) == (decided.coordinator_epoch, producer(decided))
                && write
                    .decision()
                    .is_some_and(|decision| Some(decision) != decided.decision())
                && decided.commit(log).is_none_or(|commit| commit.at > write.at)
        };
        decided.was_loaded && self.since(decided.at).iter().any(is_opposite)
    }

    /// Its newest write that is committed.
    pub fn current(&self, log: &Partition) -> Option<&Write> {
        self.writes.iter().rfind(|write| write.commit(log).is_some())
    }

    /// Its newest write that is committed, or that a coordinator has loaded and may act on.
    pub fn acted_on(&self, log: &Partition) -> Option<&Write> {
        let mut writes = self.writes.iter();
        writes.rfind(|write| write.commit(log).is_some() || write.was_loaded && !write.was_dropped(log))
    }

    /// The newest write up to `until` by which this producer may write to a partition.
    pub fn admission(
        &self,
        log: &Partition,
        producer: (ProducerId, ProducerEpoch),
        partition: TopicPartition,
        until: At,
    ) -> Option<&Write> {
        self.until(until).iter().rfind(|write| {
            let entry = write.entry().filter(|entry| entry.phase == TransactionPhase::Ongoing);
            entry.is_some_and(|entry| concerns(entry, producer, partition))
                && (write.was_loaded || write.was_committed(log))
        })
    }

    /// The writes up to `until` that call for this marker in a partition, newest first.
    pub fn decisions(
        &self,
        (producer, decision): ((ProducerId, ProducerEpoch), Decision),
        partition: TopicPartition,
        until: At,
    ) -> impl Iterator<Item = &Write> {
        self.until(until).iter().rev().filter(move |write| {
            let entry = write.entry().filter(|entry| prepared(entry.phase) == Some(decision));
            entry.is_some_and(|entry| concerns(entry, producer, partition))
        })
    }

    /// Such decisions of the transactions that had a partition of a deleted topic. They still have its name, but their
    /// facts cannot list it.
    pub fn decisions_after_deletion(
        &self,
        (producer, decision): ((ProducerId, ProducerEpoch), Decision),
        deleted: TopicPartition,
    ) -> impl Iterator<Item = &Write> {
        let mut is_included = false;
        self.writes.iter().filter(move |write| {
            let entry = write.entry().filter(|entry| is_unfinished(entry.phase));
            is_included = entry.is_some_and(|entry| is_included || entry.partitions.contains(&deleted));
            is_included
                && entry.is_some_and(|entry| {
                    (entry.producer_id, entry.producer_epoch) == producer && prepared(entry.phase) == Some(decision)
                })
        })
    }

    /// Its last few writes up to `until`, as witness lines.
    pub fn lines(&self, nodes: &Nodes, until: At) -> impl Iterator<Item = Line> {
        let writes = self.until(until).iter().rev().take(4);
        writes.map(|write| write.line(nodes, &self.name))
    }
}

fn concerns(entry: &TransactionEntry, producer: (ProducerId, ProducerEpoch), partition: TopicPartition) -> bool {
    (entry.producer_id, entry.producer_epoch) == producer && entry.partitions.contains(&partition)
}

/// Whether an error tells a producer that it can no longer use its transactional id.
pub(crate) fn is_fencing(error: ErrorCode) -> bool {
    use ErrorCode::{InvalidProducerEpoch, InvalidProducerIdMapping, InvalidTxnState, ProducerFenced};
    matches!(
        error,
        ProducerFenced | InvalidProducerEpoch | InvalidProducerIdMapping | InvalidTxnState
    )
}
