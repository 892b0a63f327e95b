//! The records that coordinators wrote to `__transaction_state` for each transactional id.

use broker_core::config::millis;
use broker_core::protocol::ErrorCode;
use broker_core::sorted::partition_point_near_end;
use broker_core::trace::{TransactionCause, TransactionEntry, TransactionPhase};
use broker_core::types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use sim_events::describe;
use sim_events::history::{At, Decision};

use crate::model::witness::{Line, Note, NoteKind};
use crate::model::{Commit, Nodes, Partition, ReplicaLog, has_offset_in_epoch};

/// The log records of one transactional id.
pub(crate) struct Id {
    pub name: TransactionalId,
    /// The model's index of the `__transaction_state` partition that stores this id.
    pub log: usize,
    /// All writes in append order, including those that were never replicated.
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
    /// Whether a later coordinator loaded this write as the id's state. That coordinator acts on it even if it was
    /// never replicated.
    pub was_loaded: bool,
}

/// The decision in a PrepareCommit or PrepareAbort state.
fn prepared(phase: TransactionPhase) -> Option<Decision> {
    match phase {
        TransactionPhase::PrepareCommit => Some(Decision::Commit),
        TransactionPhase::PrepareAbort => Some(Decision::Abort),
        _ => None,
    }
}

/// Whether a transaction in this phase is ongoing or waiting for its markers.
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

    /// The decision, if this write is a PrepareCommit or PrepareAbort.
    pub fn decision(&self) -> Option<Decision> {
        prepared(self.entry()?.phase)
    }

    /// The commit of this write, if it is in the committed log.
    pub fn commit(&self, log: &Partition) -> Option<Commit> {
        let committed_log = &log.committed_log;
        let record = committed_log.at(self.offset);
        record.filter(|record| record.epoch == self.coordinator_epoch)?;
        committed_log.commits.get(committed_log.count_below(self.offset))
    }

    /// Whether this write is in the committed log, or was before data loss.
    pub fn was_committed(&self, log: &Partition) -> bool {
        let mut records = log.committed_log.ever_at(self.offset);
        records.any(|(record, _)| record.epoch == self.coordinator_epoch)
    }

    /// Whether a coordinator loaded this write, but it was never committed: another record took its offset, or the
    /// newest leader lacks it.
    pub fn was_dropped(&self, log: &Partition) -> bool {
        let is_missing = || {
            let mut replicas = log.replicas.iter();
            replicas.any(|of| of.leading.is_some() && of.epoch == log.newest_epoch() && !self.is_in(&of.replica_log))
        };
        self.was_loaded && (self.offset < log.committed_log.end() || is_missing()) && !self.was_committed(log)
    }

    pub fn is_in(&self, log: &ReplicaLog) -> bool {
        has_offset_in_epoch(log.batches(), self.offset, self.coordinator_epoch)
    }

    /// Whether the coordinator may have treated this append as failed. It then keeps its old state, although the record
    /// may be replicated and loaded by its successor.
    pub fn may_have_failed(&self, log: &Partition, nodes: &Nodes) -> bool {
        let (Some(commit), Some(entry)) = (self.commit(log), self.entry()) else {
            return true;
        };
        let took = nodes.clocks.elapsed(self.node, self.at.time, commit.at.time);
        // The ISR is checked when the append completes, just after the high watermark has moved.
        let lacks_replicas = commit.isr.len() < log.effective_min_isr() || log.fell_below_min_isr.contains(&commit.at);
        took >= millis(entry.timeout_ms) * 9 / 10 || lacks_replicas
    }

    /// Whether the append may have failed, or was committed only after a successor became leader, which the deposed
    /// coordinator never learns.
    pub fn may_be_unconfirmed(&self, log: &Partition, nodes: &Nodes) -> bool {
        let is_successor =
            |note: &Note| matches!(note.what, NoteKind::BecameLeader { epoch, .. } if epoch > self.coordinator_epoch);
        let succeeded = log.notes.since(self.at).find(|note| is_successor(note));
        self.may_have_failed(log, nodes)
            || succeeded.is_some_and(|note| self.commit(log).is_some_and(|commit| commit.at >= note.at))
    }

    pub fn line(&self, nodes: &Nodes, id: &TransactionalId) -> Line {
        let (node, id) = (nodes.named(self.node), describe::transactional_id(id));
        let text = match &self.change {
            None => format!("{node} expired {id}"),
            Some((entry, cause)) => format!(
                "{node} moved {id} to {} {} ({})",
                describe::transaction_phase(entry.phase),
                describe::transaction_cause(*cause),
                describe::producer(entry.producer_id, entry.producer_epoch)
            ),
        };
        Line { at: self.at, text }
    }
}

impl Id {
    pub fn until(&self, until: At) -> &[Write] {
        &self.writes[..partition_point_near_end(&self.writes, |write| write.at <= until)]
    }

    pub fn since(&self, since: At) -> &[Write] {
        &self.writes[partition_point_near_end(&self.writes, |write| write.at < since)..]
    }

    /// Whether a successor loaded `decided`, although its original coordinator had given up on it and written the
    /// opposite decision before either was committed.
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

    /// The newest committed write.
    pub fn current(&self, log: &Partition) -> Option<&Write> {
        self.writes.iter().rfind(|write| write.commit(log).is_some())
    }

    /// The newest write that is committed, or that a coordinator has loaded and may act on.
    pub fn acted_on(&self, log: &Partition) -> Option<&Write> {
        let mut writes = self.writes.iter();
        writes.rfind(|write| write.commit(log).is_some() || write.was_loaded && !write.was_dropped(log))
    }

    /// The newest write up to `until` that allows this producer to write to `partition`.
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

    /// The prepare writes up to `until` that call for this producer's marker in `partition`, newest first.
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

    /// Like `decisions`, for transactions that included a partition of a deleted topic. The coordinator still holds
    /// that partition by topic name, but the traced entries can no longer list it.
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

    /// The last few writes up to `until`, as witness lines.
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
