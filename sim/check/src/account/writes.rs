//! When the records of each topic were written, and which never were.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use reports::account::Cause;
use sim_events::history::{SimTime, TransactionNumber, Uid};
use sim_events::steps::Steps;

use super::delays::{Delays, Fate, GRACE, Setback};
use super::records::{Records, SendOutcome};
use crate::model::placement::PlacedBatch;
use crate::model::sends::Send;
use crate::model::{Model, grown};

/// Losses that are further apart belong to different stalls.
const IDLE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Writes {
    /// By [`Send::topic`].
    delays: Vec<Delays>,
    /// By [`Send::topic`]: the running total of the copies after a record's first.
    extra_copies: Vec<Steps>,
    /// Each with its topic.
    stalls: Vec<(u32, SimTime, SimTime)>,
    /// By partition: the index of the stall that its next loss would extend.
    losing: BTreeMap<usize, usize>,
    /// The records that were not written, each with the cause of its loss or failure.
    pub unwritten: BTreeMap<Uid, (Fate, Option<Cause>)>,
    /// The transactions that a failed send left no choice but to abort.
    broken: BTreeSet<TransactionNumber>,
}

impl Writes {
    /// The first copy of a record has taken effect.
    #[inline]
    pub fn stored(&mut self, model: &Model, send: Send, committed: SimTime) {
        if let Some(ack) = model.sends.ack(send) {
            let due = model.sends.offered(send);
            grown(&mut self.delays, send.topic as usize).done_at_once(due, committed.max(ack.at.time));
        }
    }

    /// Another copy of a record has taken effect.
    #[cold]
    pub fn stored_again(&mut self, send: Send, committed: SimTime) {
        let copies = grown(&mut self.extra_copies, send.topic as usize);
        copies.set(committed, copies.last() + 1);
    }

    /// A send has failed. An abort fails the open sends of its transaction too, but only afterwards.
    #[cold]
    pub fn send_failed(&mut self, model: &Model, uid: Uid) {
        let transaction = model.transaction_of(uid);
        let unended = transaction.filter(|transaction| transaction.abort_invoked.is_none());
        self.broken.extend(unended.map(|transaction| transaction.number));
    }

    /// Notes a stalled high watermark. Under `acks=all` the sends wait for it, and so show it themselves.
    pub fn batch_placed(&mut self, model: &Model, batch: &PlacedBatch) {
        let commits = &model.partitions[batch.partition].ledger.commits;
        let committed = commits.at(batch.batch).at.time;
        let previous = batch.batch.checked_sub(1).map(|index| commits.at(index).at.time);
        if previous.is_none_or(|previous| committed.since(previous) > GRACE)
            && let Some(index) = batch.records.iter().find_map(|placed| placed.send)
            && let send = model.sends.sends.at(index)
            && let Some(ack) = model.sends.ack(send)
            && !send.is_probe
            && committed.since(ack.at.time) > GRACE
        {
            let since = previous.unwrap_or_default().max(ack.at.time);
            self.stalls.push((send.topic, since, committed));
        }
    }

    /// Files a send at the end of the trial, and returns its fate. `is_kept` says that the log has it, or had it for as
    /// long as it should.
    pub fn ended(
        &mut self,
        model: &Model,
        send: Send,
        outcome: SendOutcome,
        is_kept: bool,
        cause: Option<Cause>,
    ) -> Fate {
        let fate = match outcome {
            SendOutcome::Acknowledged if is_kept => Fate::Written,
            SendOutcome::Acknowledged | SendOutcome::Pending => Fate::Pending,
            SendOutcome::Failed | SendOutcome::Aborted if self.is_withdrawn(model, send) => Fate::Withdrawn,
            SendOutcome::Failed => Fate::Failed,
            SendOutcome::Aborted => Fate::Aborted,
            SendOutcome::Lost => Fate::Lost,
        };
        if fate == Fate::Written {
            if !self.losing.is_empty()
                && let Some((partition, _)) = send.location()
            {
                self.losing.remove(&partition);
            }
            return fate;
        }
        self.unwritten.insert(send.uid, (fate, cause));
        if fate != Fate::Withdrawn {
            grown(&mut self.delays, send.topic as usize).setbacks.push(Setback {
                sender: Some(model.sends.nodes[send.program as usize]),
                ..Setback::new(model.sends.offered(send), 1, fate)
            });
        }
        // A record that was committed before it was lost shows no stall.
        if matches!(fate, Fate::Lost | Fate::Pending)
            && send.location().is_none()
            && !model.sends.lost.contains_key(&send.uid)
            && let Some(ack) = model.sends.ack(send)
        {
            self.never_committed(send.topic, ack.partition, ack.at.time);
        }
        fate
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

    /// Whether the record is part of a transaction that did not commit, and nobody misses it.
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
