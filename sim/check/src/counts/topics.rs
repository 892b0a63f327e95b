//! Counts the outcomes of the records sent to each topic.
//!
//! On the wire, each retry of a non-idempotent producer looks like a new send. Such a record is counted once, under the
//! uid of its first attempt.

use broker_core::protocol::Acks;
use broker_core::sorted::SortedMap;
use broker_core::types::ProducerId;
use reports::record_counts::{Amount, Cause, Count, RecordCounts, Topic};
use sim_events::history::{Decision, OfferedLoad, Uid};

use super::delays::RecordOutcome;
use super::failures::Failures;
use super::losses::cause_of_loss;
use super::records::{Records, SendOutcome, Sent};
use super::writes::Writes;
use super::{LostRecord, Markers};
use crate::model::locate::LocatedBatch;
use crate::model::records::Committed;
use crate::model::sends::{Ack, Outcome, Send};
use crate::model::transactions::Status;
use crate::model::uid_set::UidSet;
use crate::model::{Model, Nodes, get_or_grow};

#[derive(Default)]
pub(crate) struct Topics {
    pub load: OfferedLoad,
    pub failures: Failures,
    /// The counts, indexed by [`Send::topic`].
    counts: Vec<Topic>,
    /// By partition and producer: the latest record that is in the log so far.
    latest: Vec<SortedMap<(u32, Option<ProducerId>), Uid>>,
    /// The records that have taken effect, meaning committed and visible to `read_committed` consumers.
    stored: UidSet,
    duplicated: UidSet,
    reordered: UidSet,
    pub writes: Writes,
    markers: Markers,
    lost: Vec<LostRecord>,
}

/// The status of an acknowledged record that has not taken effect.
enum Absence {
    Lost,
    Aborted,
    Undecided,
}

impl Topics {
    pub fn batch_located(&mut self, model: &Model, batch: &LocatedBatch) {
        let committed_log = &model.partitions[batch.partition].committed_log;
        let committed = committed_log.commits.at(batch.batch).at;
        // A real process may have several producers.
        let producer = if model.contract.is_from_wire {
            committed_log.batches[batch.batch].producer()
        } else {
            None
        };
        let is_timed = model.contract.records.delays;
        if is_timed {
            self.writes.batch_located(model, batch);
        }
        for located in &batch.records {
            let Some(index) = located.send else { continue };
            if located.record.is_probe || !located.record.status.is_effective() {
                continue;
            }
            let send = model.sends.sends.at(index);
            let uid = first_attempt(model, send.uid);
            let latest = get_or_grow(&mut self.latest, batch.partition)
                .entry((send.program, producer))
                .or_insert(uid);
            let is_first_copy = self.stored.insert(uid);
            if is_first_copy && is_timed {
                self.writes.stored(model, send, committed.time);
            }
            if !is_first_copy {
                self.writes.stored_again(send, committed.time);
                if self.duplicated.insert(uid) {
                    self.topic(send.topic).duplicated.records += 1;
                    self.markers.add(Count::Duplicated, committed);
                }
            } else if uid >= *latest {
                *latest = uid;
            } else if producer.is_some() || !are_concurrent(model, uid, *latest) {
                self.topic(send.topic).reordered.records += 1;
                self.reordered.insert(uid);
                self.markers.add(Count::Reordered, committed);
            }
        }
    }

    pub(super) fn finish(
        &mut self,
        model: &Model,
        nodes: &Nodes,
        is_drained: bool,
        account: &mut RecordCounts,
        records: &mut Records,
    ) -> Vec<LostRecord> {
        for send in model.sends.sends.values().filter(|send| !send.is_probe) {
            let (outcome, cause) = self.count(model, nodes, send, is_drained);
            if model.contract.records.delays {
                self.time(model, send, outcome, cause, records);
            }
        }
        self.writes.finish(model, records);
        if model.contract.is_from_wire {
            self.note_hidden_retries(model);
        }
        for index in 0..model.sends.topic_count() as u32 {
            let mut topic = self.topic(index).clone();
            topic.acknowledged.records += model.sends.forgotten_in(index);
            if topic != without_records() {
                account.topics.insert(model.sends.topic_at(index).to_string(), topic);
            }
        }
        for unsent in &self.load.unsent {
            let topic = account
                .topics
                .entry(unsent.topic.clone())
                .or_insert_with(without_records);
            topic.not_sent.records += unsent.records;
            topic.causes.add(Count::NotSent, unsent.cause, unsent.records);
            self.markers.add_many(Count::NotSent, unsent.at, unsent.records);
        }
        for (name, topic) in &mut account.topics {
            // The records that a real program failed to send cannot be observed.
            topic.not_sent.is_exact = model.contract.real_clients.is_empty();
            if model.contract.is_from_wire {
                // A send can expire without reaching the wire, and a failed request need not fail its sends.
                topic.failed = Amount::UNKNOWN;
            }
            // What the replicas of a leaderless partition have kept is unknown until a leader is elected.
            let mut partitions = model
                .partitions_of(name)
                .filter(|partition| partition.deleted.is_none());
            if partitions.any(|partition| partition.state.as_ref().is_some_and(|state| state.leader.is_none())) {
                topic.lost.is_exact = false;
            }
        }
        account.marks.extend(self.markers.0.values());
        core::mem::take(&mut self.lost)
    }

    fn count(&mut self, model: &Model, nodes: &Nodes, send: Send, is_drained: bool) -> (SendOutcome, Option<Cause>) {
        let Some(ack) = model.sends.ack(send) else {
            if send.outcome == Outcome::Pending {
                self.topic(send.topic).failed.is_exact = false;
                return (SendOutcome::Pending, None);
            }
            let cause = self.failures.cause(send.uid);
            let topic = self.topic(send.topic);
            topic.failed.records += 1;
            if let Some(cause) = cause {
                topic.causes.add(Count::Failed, cause, 1);
            }
            return (SendOutcome::Failed, cause);
        };
        let is_stored = self.stored.contains(first_attempt(model, send.uid));
        let topic = self.topic(send.topic);
        topic.acknowledged.records += 1;
        if is_stored {
            return (SendOutcome::Acknowledged, None);
        }
        match absence(model, send, ack, is_drained) {
            Some(Absence::Lost) => {
                let cause = cause_of_loss(model, nodes, send, ack);
                topic.lost.records += 1;
                topic.causes.add(Count::Lost, cause, 1);
                self.markers.add(Count::Lost, ack.at);
                self.lost.push(LostRecord {
                    partition: model.partitions[ack.partition].id,
                    offset: ack.offset,
                    acknowledged: ack.at.time,
                });
                return (SendOutcome::Lost, Some(cause));
            }
            Some(Absence::Aborted) => {
                topic.aborted.records += 1;
                return (SendOutcome::Aborted, None);
            }
            Some(Absence::Undecided) => topic.lost.is_exact = false,
            None => {}
        }
        (SendOutcome::Acknowledged, None)
    }

    fn time(&mut self, model: &Model, send: Send, outcome: SendOutcome, cause: Option<Cause>, records: &mut Records) {
        let is_stored = self.stored.contains(first_attempt(model, send.uid));
        // A transaction writes no marker to a deleted topic, so its records there never take effect.
        let is_deleted = || {
            send.location()
                .is_some_and(|(index, _)| model.partitions[index].deleted.is_some())
        };
        let is_kept = is_stored || is_deleted() || removed_before_loss(model, send.uid).is_some();
        // For a trial judged from the wire, a record that is in the log counts as written even if its request failed.
        let record_outcome = if is_stored && model.contract.is_from_wire && outcome != SendOutcome::Acknowledged {
            RecordOutcome::Written
        } else {
            self.writes.ended(model, send, outcome, is_kept, cause)
        };
        let options = &model.contract.records;
        if !options.sends {
            return;
        }
        let stored = send
            .location()
            .map(|(index, offset)| (&model.partitions[index], offset));
        let index = model
            .sends
            .index_of(send.uid)
            .filter(|_| send.has_key && options.readings);
        records.sends.push(Sent {
            uid: send.uid,
            input: model.input_of(send.uid),
            topic: model.sends.topic(send).clone(),
            key: index.map(|index| model.sends.keys.get(index).into()),
            sender: model.sends.nodes[send.program as usize],
            location: stored.map(|(log, offset)| (log.id, offset)),
            due: model.due(send),
            sent: send.invoked.time,
            acknowledged: model.sends.ack(send).map(|ack| ack.at.time),
            committed: stored
                .and_then(|(log, offset)| log.committed_log.commits.get(log.committed_log.count_below(offset)))
                .map(|commit| commit.at.time),
            outcome,
            record_outcome,
            cause,
            is_duplicated: self.duplicated.contains(send.uid),
            is_reordered: self.reordered.contains(send.uid),
        });
    }

    /// Marks counts as inexact if a record's last known attempt failed: the producer may have retried it with a new
    /// timestamp, and the retry then looks like a different record.
    fn note_hidden_retries(&mut self, model: &Model) {
        let mut acknowledged = UidSet::default();
        for send in model.sends.sends.values() {
            if matches!(send.outcome, Outcome::Ok(..)) {
                acknowledged.insert(first_attempt(model, send.uid));
            }
        }
        for send in model.sends.sends.values() {
            let uid = first_attempt(model, send.uid);
            if acknowledged.contains(uid) || model.transaction_of(uid).is_some() {
                continue;
            }
            if self.stored.contains(uid) {
                self.topic(send.topic).duplicated.is_exact = false;
            } else {
                self.topic(send.topic).reordered.is_exact = false;
            }
        }
    }

    fn topic(&mut self, index: u32) -> &mut Topic {
        let index = index as usize;
        if self.counts.len() <= index {
            self.counts.resize(index + 1, without_records());
        }
        &mut self.counts[index]
    }
}

fn without_records() -> Topic {
    Topic {
        acknowledged: Amount::exact(0),
        failed: Amount::exact(0),
        not_sent: Amount::exact(0),
        aborted: Amount::exact(0),
        lost: Amount::exact(0),
        duplicated: Amount::exact(0),
        reordered: Amount::exact(0),
        ..Topic::default()
    }
}

#[inline]
fn first_attempt(model: &Model, uid: Uid) -> Uid {
    model.external.sends.repeats.get(&uid).copied().unwrap_or(uid)
}

/// Whether two different producers in one real process sent these records. That is assumed if the connections differ
/// although the earlier send succeeded, since a single producer reconnects only after a failure.
fn are_concurrent(model: &Model, earlier: Uid, later: Uid) -> bool {
    let connection = |uid| model.external.sends.batch_of(uid).link.number;
    model.contract.is_from_wire
        && connection(earlier) != connection(later)
        && model
            .sends
            .find(earlier)
            .is_some_and(|send| matches!(send.outcome, Outcome::Ok(..)))
}

/// The record, if retention or compaction had already removed it when its part of the log was lost.
pub(super) fn removed_before_loss(model: &Model, uid: Uid) -> Option<Committed> {
    let &(index, version, offset) = model.sends.lost.get(&uid)?;
    let version = &model.partitions[index].committed_log.lost_versions[version];
    version
        .at(offset)
        .filter(|record| offset < version.start || record.is_removed)
}

/// Classifies an acknowledged record that has not taken effect. `None` if its transaction is still open, or if
/// retention or compaction had removed it.
fn absence(model: &Model, send: Send, ack: Ack, is_drained: bool) -> Option<Absence> {
    let record = send
        .location()
        .and_then(|(index, offset)| model.partitions[index].committed_log.at(offset));
    if record.is_some_and(|record| record.status == Status::Open) {
        return None;
    }
    // The records of a transaction are guaranteed to be kept only once it commits.
    if let Some(transaction) = model.transaction_of(send.uid)
        && !matches!(transaction.ended, Some((_, Decision::Commit)))
        && (record.is_some()
            || transaction
                .parts(model)
                .all(|part| part.status() != Some(Status::COMMITTED)))
    {
        return Some(Absence::Aborted);
    }
    if removed_before_loss(model, send.uid).is_some() {
        return None;
    }
    let committed_log = &model.partitions[ack.partition].committed_log;
    let is_replaced = ack.offset.is_some_and(|offset| offset < committed_log.end());
    let is_final = is_drained || is_replaced || ack.acks == Acks::All || model.sends.lost.contains_key(&send.uid);
    Some(if is_final { Absence::Lost } else { Absence::Undecided })
}
