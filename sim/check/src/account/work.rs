//! The work of one reader, and the fate of each record that it never processed.

use std::collections::BTreeMap;

use broker_core::config::IsolationLevel;
use broker_core::sorted::SortedSet;
use broker_core::types::Offset;
use reports::account::{self, Amount, Cause, Count};
use sim_events::history::{At, SimTime, Uid};

use super::Marks;
use super::delays::Fate;
use super::records::{Due, Timing, due};
use super::send_order::SendOrder;
use super::skips::{Omissions, Skips};
use super::topics::removed_before_loss;
use super::undone::Attempts;
use crate::model::sends::Send;
use crate::model::uid_set::{RecordsByCause, UidSet};
use crate::model::{Model, Nodes, Partition};

/// The model keeps a group's work by offset, where a loss replaces a record and a duplicate counts as another.
#[derive(Default)]
pub(super) struct Work {
    pub processed: UidSet,
    pub repeated: UidSet,
    /// The records for which a call of a service has taken effect.
    pub effects: UidSet,
    pub timing: Timing,
    pub attempts: Attempts,
    pub send_order: SendOrder,
}

/// The records that are there for a reader.
pub(super) struct Inputs<'a> {
    pub topics: SortedSet<&'a str>,
    pub isolation: IsolationLevel,
    pub omissions: &'a Omissions,
    /// The indexes of each topic's sends.
    pub sends: &'a [Vec<usize>],
}

/// A trial that has ended.
pub(super) struct Ended<'a> {
    pub model: &'a Model,
    pub nodes: &'a Nodes,
    /// The records that were not written, each with the cause of its loss or failure.
    pub unwritten: &'a BTreeMap<Uid, (Fate, Option<Cause>)>,
    pub end: SimTime,
    /// Otherwise records may still have been on their way.
    pub is_drained: bool,
}

impl Work {
    /// Returns whether the record was processed for the first time.
    #[inline]
    pub fn add(&mut self, model: &Model, at: At, uid: Uid, marks: &mut Marks) -> bool {
        // A corrupt value reads as an arbitrary uid.
        if uid >= model.sends.next_uid() {
            return false;
        }
        let is_new = self.processed.insert(uid);
        if !is_new && self.repeated.insert(uid) {
            marks.add(Count::Repeated, at);
        }
        is_new
    }

    /// An attempt at a record has ended. It `is_done` if this is the first success that needs no transaction.
    #[inline]
    pub fn time(&mut self, model: &Model, uid: Uid, now: SimTime, has_succeeded: bool, is_done: bool) {
        if let Some(due) = due(model, uid) {
            self.timing.attempted(model, due, now, !has_succeeded);
            if is_done {
                self.timing.done(model, due, now);
            }
        }
    }

    /// Counts the records that were late by the order of the log, and those that were only by the order of their sends.
    pub fn count_out_of_order(&mut self, by_key: Option<&RecordsByCause>, counts: &mut account::Group) {
        let is_counted = |uid| by_key.is_some_and(|late| late.contains(uid));
        let by_send = self.send_order.late.iter().filter(|(uid, _)| !is_counted(*uid));
        for (uid, cause) in by_key.into_iter().flat_map(RecordsByCause::iter).chain(by_send) {
            // An aborted transaction may have undone the work.
            if self.processed.contains(uid) {
                counts.out_of_order.records += 1;
                counts.causes.add(Count::OutOfOrder, cause, 1);
                if let Some(reading) = self.timing.readings.get_mut(&uid) {
                    reading.is_out_of_order = true;
                    reading.causes.push(cause);
                }
            }
        }
    }

    /// `forwarded` knows the fate of records that went to a retry or dead-letter topic, and calls the reader's own
    /// retries [`Fate::Retried`]. `is_over` says that the reader will not get a record.
    pub fn count<'a>(
        &mut self,
        trial: &Ended<'a>,
        inputs: &Inputs<'_>,
        mut skips: Skips<'a>,
        marks: &mut Marks,
        forwarded: &dyn Fn(Send) -> Option<Fate>,
        is_over: &dyn Fn(Uid, &Partition, Offset) -> bool,
    ) -> account::Group {
        let model = trial.model;
        let mut counts = account::Group::default();
        counts.processed = Amount::exact(self.processed.len());
        counts.repeated = Amount::exact(self.repeated.len());
        counts.skipped = Amount::exact(0);
        counts.dead_lettered = Amount::exact(0);
        counts.remaining = Amount::exact(0);
        counts.out_of_order = Amount::exact(0);
        // Every forgotten record has been deleted, so those that were not processed never will be.
        for due @ (send, _) in inputs.omissions.forgotten_sends.iter() {
            if model.sends.has_forgotten(send.uid)
                && !self.processed.contains(send.uid)
                && let Some(cause) = inputs.omissions.forgotten.cause(send.uid)
            {
                let causes = [Some(cause), skips.second_cause(inputs.omissions, send, cause)];
                self.unfinished(trial, due, Fate::Skipped, causes, &mut counts);
            }
        }
        let mut unprocessed = Vec::new();
        for topic in inputs.topics.iter().filter_map(|topic| model.sends.topic_index(topic)) {
            self.timing.reads(model, topic);
            let indexes = inputs.sends[topic as usize].iter().copied();
            unprocessed.extend(indexes.filter(|index| !self.processed.contains(model.sends.sends.at(*index).uid)));
        }
        unprocessed.sort_unstable();
        for send in unprocessed.into_iter().map(|index| model.sends.sends.at(index)) {
            let forwarded = forwarded(send);
            if send.is_probe || forwarded == Some(Fate::Retried) {
                continue;
            }
            let stored = send
                .location()
                .map(|(index, offset)| (&model.partitions[index], offset));
            let record = match stored {
                Some((log, offset)) => log.ledger.at(offset),
                None => removed_before_loss(model, send.uid),
            };
            let mut causes = [None; 2];
            // Compaction takes a record from a reader only if it comes first.
            let was_offered = record.is_some_and(|record| {
                record.is_for_programs(inputs.isolation)
                    || record.is_removed && (forwarded.is_some() || skips.has_dropped(inputs.omissions, send))
            });
            let fate = if !was_offered {
                let (fate, cause) = trial.unwritten.get(&send.uid).unwrap_or(&(Fate::Compacted, None));
                causes[0] = *cause;
                *fate
            } else if let Some(fate) = forwarded {
                fate
            } else if stored.is_some_and(|(log, offset)| !is_over(send.uid, log, offset)) {
                Fate::Remaining
            } else {
                let cause = skips.cause(inputs.omissions, send);
                causes = [Some(cause), skips.second_cause(inputs.omissions, send, cause)];
                marks.add(Count::Skipped, send.invoked);
                Fate::Skipped
            };
            self.unfinished(trial, (send, model.due(send)), fate, causes, &mut counts);
        }
        for (uid, reading) in &mut self.timing.readings {
            reading.is_repeated = self.repeated.contains(*uid);
        }
        counts
    }

    fn unfinished(
        &mut self,
        trial: &Ended<'_>,
        due: Due,
        fate: Fate,
        causes: [Option<Cause>; 2],
        counts: &mut account::Group,
    ) {
        let causes = causes.into_iter().flatten();
        match fate {
            Fate::DeadLettered => counts.dead_lettered.records += 1,
            Fate::Remaining => counts.remaining.records += 1,
            Fate::Skipped => {
                counts.skipped.records += 1;
                for cause in causes.clone() {
                    counts.causes.add(Count::Skipped, cause, 1);
                }
            }
            _ => {}
        }
        if trial.model.contract.records.delays {
            self.timing.unfinished(trial.model, due, fate, causes, trial.end);
        }
    }
}
