//! What became of each record: the input of every figure of time, and of the export.

use std::collections::BTreeMap;

use broker_core::types::{NodeId, Offset, TopicName, TopicPartition};
use reports::account::Cause;
use sim_events::history::{SimTime, Uid};
use sim_events::steps::Steps;

use super::delays::{Delays, Fate, Setback};
use crate::model::Model;
use crate::model::sends::Send;
use crate::model::uid_set::UidSet;

/// The records of a trial, as far as they were asked for.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Records {
    /// By topic: the delays until its records were committed and acknowledged.
    pub topics: BTreeMap<String, Delays>,
    /// By topic: the periods in which a partition acknowledged records, but committed none.
    pub stalls: BTreeMap<String, Vec<(SimTime, SimTime)>>,
    /// By topic: the running total of the copies after a record's first.
    pub extra_copies: BTreeMap<String, Steps>,
    /// The groups and plain consumers that report their work.
    pub readers: BTreeMap<String, Reader>,
    /// In the order in which they began, without probes.
    pub sends: Vec<Sent>,
}

/// What a group, or plain consumers, did with their records.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Reader {
    /// By topic. A retry counts for the topic of its original.
    pub delays: BTreeMap<String, Delays>,
    pub readings: BTreeMap<Uid, Reading>,
}

/// A record as its producer saw it.
#[derive(Clone, PartialEq, Debug)]
pub struct Sent {
    pub uid: Uid,
    /// The record that it is a copy or an output of.
    pub input: Option<Uid>,
    pub topic: TopicName,
    pub key: Option<Box<[u8]>>,
    pub sender: NodeId,
    /// Where its first copy is in the log.
    pub location: Option<(TopicPartition, Offset)>,
    pub due: SimTime,
    pub sent: SimTime,
    pub acknowledged: Option<SimTime>,
    pub committed: Option<SimTime>,
    /// How the topic's counts have it.
    pub outcome: SendOutcome,
    pub fate: Fate,
    pub cause: Option<Cause>,
    pub is_duplicated: bool,
    pub is_reordered: bool,
}

/// How a send ended. Aborted and lost records were acknowledged too.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SendOutcome {
    Acknowledged,
    Failed,
    Pending,
    Aborted,
    Lost,
}

/// A record as one reader saw it.
#[derive(Clone, PartialEq, Debug)]
pub struct Reading {
    /// When the first attempt ended.
    pub attempted: Option<SimTime>,
    pub done: Option<SimTime>,
    pub fate: Fate,
    pub causes: Vec<Cause>,
    pub is_repeated: bool,
    pub is_out_of_order: bool,
}

/// Times the work of one reader.
#[derive(Default)]
pub(super) struct Timing {
    /// By [`Send::topic`].
    delays: BTreeMap<u32, Delays>,
    attempted: UidSet,
    /// The records whose first attempt failed, each with the index of that setback.
    retried: BTreeMap<Uid, usize>,
    pub readings: BTreeMap<Uid, Reading>,
}

/// A send, with the time at which its record was due.
pub(super) type Due = (Send, SimTime);

/// The send of a record that is to be timed.
#[inline]
pub(super) fn due(model: &Model, uid: Uid) -> Option<Due> {
    if !model.contract.records.delays {
        return None;
    }
    let send = model.sends.find(uid).filter(|send| !send.is_probe)?;
    Some((send, model.due(send)))
}

impl Timing {
    /// The reader has to read this topic, even if no record was ever sent to it.
    pub fn reads(&mut self, model: &Model, topic: u32) {
        self.of(model, topic);
    }

    /// An attempt at a record has ended.
    #[inline]
    pub fn attempted(&mut self, model: &Model, (send, due): Due, now: SimTime, has_failed: bool) {
        if !self.attempted.insert(send.uid) {
            if let Some(&index) = self.retried.get(&send.uid)
                && let Some(setback) = self.of(model, send.topic).setbacks.get_mut(index)
            {
                setback.attempted = Some(now);
            }
            return;
        }
        let delays = self.of(model, send.topic);
        delays.attempted(due, now);
        if has_failed {
            let index = delays.setbacks.len();
            delays.setbacks.push(Setback {
                attempted: Some(now),
                ..Setback::new(due, 1, Fate::Retried)
            });
            self.retried.insert(send.uid, index);
        }
        if let Some(reading) = self.reading(model, send.uid) {
            reading.attempted = Some(now);
        }
    }

    /// A record is done, for the first time.
    #[inline]
    pub fn done(&mut self, model: &Model, (send, due): Due, now: SimTime) {
        self.of(model, send.topic).done(due, now);
        self.retried.remove(&send.uid);
        if let Some(reading) = self.reading(model, send.uid) {
            reading.done = Some(now);
        }
    }

    /// A record was never done.
    pub fn unfinished(
        &mut self,
        model: &Model,
        (send, due): Due,
        fate: Fate,
        causes: impl Iterator<Item = Cause> + Clone,
        end: SimTime,
    ) {
        if fate != Fate::Withdrawn {
            // If an attempt was undone, a record that was then deleted still waited to be read. A deleted retry does not
            // make its original unread.
            let is_deletion = |cause| matches!(cause, Cause::Retention | Cause::DeleteRecords | Cause::TopicDeleted);
            let was_unread = causes.clone().any(is_deletion) && !self.retried.contains_key(&send.uid);
            let setback = Setback {
                attempted: (self.attempted.contains(send.uid) && !was_unread).then_some(end),
                ..Setback::new(due, 1, fate)
            };
            self.of(model, send.topic).setbacks.push(setback);
        }
        if let Some(reading) = self.reading(model, send.uid) {
            reading.fate = fate;
            reading.causes = causes.collect();
        }
    }

    pub fn finish(self, model: &Model) -> Reader {
        let named = |(topic, delays)| (model.sends.topic_at(topic).to_string(), delays);
        Reader {
            delays: self.delays.into_iter().map(named).collect(),
            readings: self.readings,
        }
    }

    #[inline]
    fn of(&mut self, model: &Model, topic: u32) -> &mut Delays {
        let new = || Delays::new(&model.contract.records.objectives);
        self.delays.entry(topic).or_insert_with(new)
    }

    #[inline]
    fn reading(&mut self, model: &Model, uid: Uid) -> Option<&mut Reading> {
        let new = || Reading {
            attempted: None,
            done: None,
            fate: Fate::Processed,
            causes: Vec::new(),
            is_repeated: false,
            is_out_of_order: false,
        };
        let is_wanted = model.contract.records.readings;
        is_wanted.then(|| self.readings.entry(uid).or_insert_with(new))
    }
}
