//! The outcome and timing of each record. All delay metrics and the CSV export are derived from this.

use std::collections::BTreeMap;

use broker_core::types::{NodeId, Offset, TopicName, TopicPartition};
use reports::record_counts::Cause;
use sim_events::history::{SimTime, Uid};
use sim_events::steps::Steps;

use super::delays::{Delays, Interruption, RecordOutcome};
use crate::model::Model;
use crate::model::sends::Send;
use crate::model::uid_set::UidSet;

/// The per-record data of a trial, to the extent that it was requested.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Records {
    /// By topic: the delays until its records were committed and acknowledged.
    pub topics: BTreeMap<String, Delays>,
    /// By topic: the periods in which a partition acknowledged records, but committed none.
    pub stalls: BTreeMap<String, Vec<(SimTime, SimTime)>>,
    /// By topic: the running total of duplicate copies.
    pub extra_copies: BTreeMap<String, Steps>,
    /// By name: the groups and group-less consumers that report their work.
    pub readers: BTreeMap<String, Reader>,
    /// The sends in the order in which they began, excluding probes.
    pub sends: Vec<Sent>,
}

/// What a group, or a set of group-less consumers, did with its records.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Reader {
    /// The delays by topic. A retry counts towards the topic of its original record.
    pub delays: BTreeMap<String, Delays>,
    pub readings: BTreeMap<Uid, Reading>,
}

/// A record as its producer saw it.
#[derive(Clone, PartialEq, Debug)]
pub struct Sent {
    pub uid: Uid,
    /// The input record that this record was copied or derived from.
    pub input: Option<Uid>,
    pub topic: TopicName,
    pub key: Option<Box<[u8]>>,
    pub sender: NodeId,
    /// The location of the record's first copy in the log.
    pub location: Option<(TopicPartition, Offset)>,
    pub due: SimTime,
    pub sent: SimTime,
    pub acknowledged: Option<SimTime>,
    pub committed: Option<SimTime>,
    /// The outcome under which the topic's counts include this send.
    pub outcome: SendOutcome,
    pub record_outcome: RecordOutcome,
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
    pub record_outcome: RecordOutcome,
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
    /// The records whose first attempt failed, each with the index of its row in the topic's [`Delays`].
    retried: BTreeMap<Uid, usize>,
    pub readings: BTreeMap<Uid, Reading>,
}

/// A send, with the time at which its record was due.
pub(super) type Due = (Send, SimTime);

/// Looks up a record's send and due time. `None` if delays are not collected, or the record is a probe or unknown.
#[inline]
pub(super) fn due(model: &Model, uid: Uid) -> Option<Due> {
    if !model.contract.records.delays {
        return None;
    }
    let send = model.sends.find(uid).filter(|send| !send.is_probe)?;
    Some((send, model.due(send)))
}

impl Timing {
    /// Registers a topic that the reader must read, so that it is listed even if it never gets a record.
    pub fn reads(&mut self, model: &Model, topic: u32) {
        self.of(model, topic);
    }

    /// Records the end of an attempt at a record.
    #[inline]
    pub fn attempted(&mut self, model: &Model, (send, due): Due, now: SimTime, has_failed: bool) {
        if !self.attempted.insert(send.uid) {
            if let Some(&index) = self.retried.get(&send.uid)
                && let Some(interruption) = self.of(model, send.topic).interruptions.get_mut(index)
            {
                interruption.attempted = Some(now);
            }
            return;
        }
        let delays = self.of(model, send.topic);
        delays.attempted(due, now);
        if has_failed {
            let index = delays.interruptions.len();
            delays.interruptions.push(Interruption {
                attempted: Some(now),
                ..Interruption::new(due, 1, RecordOutcome::Retried)
            });
            self.retried.insert(send.uid, index);
        }
        if let Some(reading) = self.reading(model, send.uid) {
            reading.attempted = Some(now);
        }
    }

    /// Records that a record was done for the first time.
    #[inline]
    pub fn done(&mut self, model: &Model, (send, due): Due, now: SimTime) {
        self.of(model, send.topic).done(due, now);
        self.retried.remove(&send.uid);
        if let Some(reading) = self.reading(model, send.uid) {
            reading.done = Some(now);
        }
    }

    /// Records that a record was never done.
    pub fn unfinished(
        &mut self,
        model: &Model,
        (send, due): Due,
        record_outcome: RecordOutcome,
        causes: impl Iterator<Item = Cause> + Clone,
        end: SimTime,
    ) {
        if record_outcome != RecordOutcome::Withdrawn {
            // A record whose attempt was rolled back, and which was then deleted, counts as never attempted. A retried
            // record counts as attempted even if its retry copy was deleted.
            let is_deletion = |cause| matches!(cause, Cause::Retention | Cause::DeleteRecords | Cause::TopicDeleted);
            let was_unread = causes.clone().any(is_deletion) && !self.retried.contains_key(&send.uid);
            let interruption = Interruption {
                attempted: (self.attempted.contains(send.uid) && !was_unread).then_some(end),
                ..Interruption::new(due, 1, record_outcome)
            };
            self.of(model, send.topic).interruptions.push(interruption);
        }
        if let Some(reading) = self.reading(model, send.uid) {
            reading.record_outcome = record_outcome;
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
            record_outcome: RecordOutcome::Processed,
            causes: Vec::new(),
            is_repeated: false,
            is_out_of_order: false,
        };
        let is_requested = model.contract.records.readings;
        is_requested.then(|| self.readings.entry(uid).or_insert_with(new))
    }
}
