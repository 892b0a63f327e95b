//! When the records of each topic were written, and which never were.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use reports::record_counts::Cause;
use sim_events::history::{SimTime, TransactionNumber, Uid};
use sim_events::steps::Steps;

use super::delays::{Delays, GRACE, Interruption, RecordOutcome};
use super::records::{Records, SendOutcome};
use crate::model::locate::LocatedBatch;
use crate::model::sends::Send;
use crate::model::{Model, get_or_grow};

/// Acknowledged records that were never committed belong to one stall unless their acks are further apart than this.
const IDLE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Writes {
    /// The write delays, indexed by [`Send::topic`].
    delays: Vec<Delays>,
    /// The running total of duplicate copies, indexed by [`Send::topic`].
    extra_copies: Vec<Steps>,
    /// The periods in which records were acknowledged but not committed, as (topic, start, end).
    stalls: Vec<(u32, SimTime, SimTime)>,
    /// By partition: the index in `stalls` of the stall that its next acknowledged but uncommitted record would extend.
    losing: BTreeMap<usize, usize>,
    /// The records that were not written, each with the cause of its loss or failure.
    pub unwritten: BTreeMap<Uid, (RecordOutcome, Option<Cause>)>,
    /// The transactions that had to abort because a send failed.
    broken: BTreeSet<TransactionNumber>,
}

impl Writes {
    /// Records that the first copy of a record has taken effect.
    #[inline]
    pub fn stored(&mut self, model: &Model, send: Send, committed: SimTime) {
        if let Some(ack) = model.sends.ack(send) {
            let due = model.sends.offered(send);
            get_or_grow(&mut self.delays, send.topic as usize).done_at_first_attempt(due, committed.max(ack.at.time));
        }
    }

    /// Records that a duplicate copy of a record has taken effect.
    #[cold]
    pub fn stored_again(&mut self, send: Send, committed: SimTime) {
        let copies = get_or_grow(&mut self.extra_copies, send.topic as usize);
        copies.set(committed, copies.last() + 1);
    }

    /// Marks the send's transaction as broken, unless the send failed only because the transaction was already being
    /// aborted.
    #[cold]
    pub fn send_failed(&mut self, model: &Model, uid: Uid) {
        let transaction = model.transaction_of(uid);
        let unended = transaction.filter(|transaction| transaction.abort_invoked.is_none());
        self.broken.extend(unended.map(|transaction| transaction.number));
    }

    /// Detects a stalled high watermark. With `acks=all`, sends wait for the high watermark, so their delays already
    /// show the stall.
    pub fn batch_located(&mut self, model: &Model, batch: &LocatedBatch) {
        let commits = &model.partitions[batch.partition].committed_log.commits;
        let committed = commits.at(batch.batch).at.time;
        let previous = batch.batch.checked_sub(1).map(|index| commits.at(index).at.time);
        if previous.is_none_or(|previous| committed.since(previous) > GRACE)
            && let Some(index) = batch.records.iter().find_map(|located| located.send)
            && let send = model.sends.sends.at(index)
            && let Some(ack) = model.sends.ack(send)
            && !send.is_probe
            && committed.since(ack.at.time) > GRACE
        {
            let since = previous.unwrap_or_default().max(ack.at.time);
            self.stalls.push((send.topic, since, committed));
        }
    }

    /// Records a send at the end of the trial, and returns its record's outcome. `is_kept` means that the log has the
    /// record, or had it for as long as required.
    pub fn ended(
        &mut self,
        model: &Model,
        send: Send,
        outcome: SendOutcome,
        is_kept: bool,
        cause: Option<Cause>,
    ) -> RecordOutcome {
        let record_outcome = match outcome {
            SendOutcome::Acknowledged if is_kept => RecordOutcome::Written,
            SendOutcome::Acknowledged | SendOutcome::Pending => RecordOutcome::Pending,
            SendOutcome::Failed | SendOutcome::Aborted if self.is_withdrawn(model, send) => RecordOutcome::Withdrawn,
            SendOutcome::Failed => RecordOutcome::Failed,
            SendOutcome::Aborted => RecordOutcome::Aborted,
            SendOutcome::Lost => RecordOutcome::Lost,
        };
        if record_outcome == RecordOutcome::Written {
            if !self.losing.is_empty()
                && let Some((partition, _)) = send.location()
            {
                self.losing.remove(&partition);
            }
            return record_outcome;
        }
        self.unwritten.insert(send.uid, (record_outcome, cause));
        if record_outcome != RecordOutcome::Withdrawn {
            get_or_grow(&mut self.delays, send.topic as usize)
                .interruptions
                .push(Interruption {
                    sender: Some(model.sends.nodes[send.program as usize]),
                    ..Interruption::new(model.sends.offered(send), 1, record_outcome)
                });
        }
        // A record that was lost after being committed does not indicate a stall.
        if matches!(record_outcome, RecordOutcome::Lost | RecordOutcome::Pending)
            && send.location().is_none()
            && !model.sends.lost.contains_key(&send.uid)
            && let Some(ack) = model.sends.ack(send)
        {
            self.never_committed(send.topic, ack.partition, ack.at.time);
        }
        record_outcome
    }

    fn never_committed(&mut self, topic: u32, partition: usize, acknowledged: SimTime) {
        match self.losing.get(&partition).map(|index| &mut self.stalls[*index]) {
            Some((_, _, until)) if acknowledged.since(*until) <= IDLE => *until = acknowledged.max(*until),
            _ => {
                self.losing.insert(partition, self.stalls.len());
                self.stalls.push((topic, acknowledged, acknowledged));
            }
        }
    }

    /// Whether the record's transaction did not commit, and nothing is missing as a result: the application chose to
    /// abort, or the record can be produced again from its input.
    fn is_withdrawn(&self, model: &Model, send: Send) -> bool {
        let Some(transaction) = model.transaction_of(send.uid) else {
            return false;
        };
        let is_chosen = transaction.commit_invoked.is_none()
            && transaction.abort_invoked.is_some()
            && !self.broken.contains(&transaction.number);
        is_chosen || model.input_of(send.uid).is_some()
    }

    pub fn finish(&mut self, model: &Model, records: &mut Records) {
        let name = |topic: u32| model.sends.topic_at(topic).to_string();
        for (topic, delays) in (0..).zip(self.delays.drain(..)) {
            if delays != Delays::default() {
                records.topics.insert(name(topic), delays);
            }
        }
        for (topic, copies) in (0..).zip(self.extra_copies.drain(..)) {
            records.extra_copies.insert(name(topic), copies);
        }
        for (topic, from, until) in self.stalls.drain(..) {
            records.stalls.entry(name(topic)).or_default().push((from, until));
        }
    }
}
