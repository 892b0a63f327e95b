//! The work of one reader, and the outcome of each record that it never processed.

use std::collections::BTreeMap;

use broker_core::config::IsolationLevel;
use broker_core::sorted::SortedSet;
use broker_core::types::Offset;
use reports::record_counts::{self, Amount, Cause, Count};
use sim_events::history::{At, SimTime, Uid};

use super::Markers;
use super::delays::RecordOutcome;
use super::records::{Due, Timing, due};
use super::rollbacks::Attempts;
use super::send_order::SendOrder;
use super::skips::{Omissions, Skips};
use super::topics::removed_before_loss;
use crate::model::sends::Send;
use crate::model::uid_set::{RecordsByCause, UidSet};
use crate::model::{Model, Nodes, Partition};

/// One reader's work, tracked by record uid. The model tracks work by offset, which does not suit counting: data loss
/// can put another record at an offset, and a duplicate has a different offset.
#[derive(Default)]
pub(super) struct Work {
    pub processed: UidSet,
    pub repeated: UidSet,
    /// The records for which a service call has taken effect.
    pub effects: UidSet,
    pub timing: Timing,
    pub attempts: Attempts,
    pub send_order: SendOrder,
}

/// The records that a reader is expected to read.
pub(super) struct Inputs<'a> {
    pub topics: SortedSet<&'a str>,
    pub isolation: IsolationLevel,
    pub omissions: &'a Omissions,
    /// The indexes of each topic's sends.
    pub sends: &'a [Vec<usize>],
}

/// The state of a trial at its end.
pub(super) struct EndState<'a> {
    pub model: &'a Model,
    pub nodes: &'a Nodes,
    /// The records that were not written, each with the cause of its loss or failure.
    pub unwritten: &'a BTreeMap<Uid, (RecordOutcome, Option<Cause>)>,
    pub end: SimTime,
    /// If false, records may still have been in flight.
    pub is_drained: bool,
}

impl Work {
    /// Returns whether the record was processed for the first time.
    #[inline]
    pub fn add(&mut self, model: &Model, at: At, uid: Uid, markers: &mut Markers) -> bool {
        // A corrupt record may decode to any uid, so ignore one that was never sent.
        if uid >= model.sends.next_uid() {
            return false;
        }
        let is_new = self.processed.insert(uid);
        if !is_new && self.repeated.insert(uid) {
            markers.add(Count::Repeated, at);
        }
        is_new
    }

    /// Records the end of an attempt at a record. `is_done` means that this is the first success that needs no
    /// transaction.
    #[inline]
    pub fn time(&mut self, model: &Model, uid: Uid, now: SimTime, has_succeeded: bool, is_done: bool) {
        if let Some(due) = due(model, uid) {
            self.timing.attempted(model, due, now, !has_succeeded);
            if is_done {
                self.timing.done(model, due, now);
            }
        }
    }

    /// Counts the records that were processed out of log order, and those that were only out of send order.
    pub fn count_out_of_order(&mut self, by_key: Option<&RecordsByCause>, counts: &mut record_counts::Group) {
        let is_counted = |uid| by_key.is_some_and(|late| late.contains(uid));
        let by_send = self.send_order.late.iter().filter(|(uid, _)| !is_counted(*uid));
        for (uid, cause) in by_key.into_iter().flat_map(RecordsByCause::iter).chain(by_send) {
            // Skip records whose processing was undone by an aborted transaction.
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

    /// Computes the reader's counts. `forwarded` returns the outcome of a record that went to a retry or dead-letter
    /// topic, and the `Retried` outcome for the reader's own retry copies. `is_over` returns whether the reader will
    /// never get a record.
    pub fn count<'a>(
        &mut self,
        trial: &EndState<'a>,
        inputs: &Inputs<'_>,
        mut skips: Skips<'a>,
        markers: &mut Markers,
        forwarded: &dyn Fn(Send) -> Option<RecordOutcome>,
        is_over: &dyn Fn(Uid, &Partition, Offset) -> bool,
    ) -> record_counts::Group {
        let model = trial.model;
        let mut counts = record_counts::Group {
            processed: Amount::exact(self.processed.len()),
            repeated: Amount::exact(self.repeated.len()),
            skipped: Amount::exact(0),
            dead_lettered: Amount::exact(0),
            remaining: Amount::exact(0),
            out_of_order: Amount::exact(0),
            ..record_counts::Group::default()
        };
        // The model drops a record only after its deletion from the log, so an unprocessed one never will be processed.
        for due @ (send, _) in inputs.omissions.forgotten_sends.iter() {
            if model.sends.has_forgotten(send.uid)
                && !self.processed.contains(send.uid)
                && let Some(cause) = inputs.omissions.forgotten.cause(send.uid)
            {
                let causes = [Some(cause), skips.second_cause(inputs.omissions, send, cause)];
                self.unfinished(trial, due, RecordOutcome::Skipped, causes, &mut counts);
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
            if send.is_probe || forwarded == Some(RecordOutcome::Retried) {
                continue;
            }
            let stored = send
                .location()
                .map(|(index, offset)| (&model.partitions[index], offset));
            let record = match stored {
                Some((log, offset)) => log.committed_log.at(offset),
                None => removed_before_loss(model, send.uid),
            };
            let mut causes = [None; 2];
            // A compacted record still counts as the reader's input if it was forwarded or dropped before its removal.
            let was_offered = record.is_some_and(|record| {
                record.is_for_programs(inputs.isolation)
                    || record.is_removed && (forwarded.is_some() || skips.has_dropped(inputs.omissions, send))
            });
            let outcome = if !was_offered {
                let (outcome, cause) = trial
                    .unwritten
                    .get(&send.uid)
                    .unwrap_or(&(RecordOutcome::Compacted, None));
                causes[0] = *cause;
                *outcome
            } else if let Some(outcome) = forwarded {
                outcome
            } else if stored.is_some_and(|(log, offset)| !is_over(send.uid, log, offset)) {
                RecordOutcome::Remaining
            } else {
                let cause = skips.cause(inputs.omissions, send);
                causes = [Some(cause), skips.second_cause(inputs.omissions, send, cause)];
                markers.add(Count::Skipped, send.invoked);
                RecordOutcome::Skipped
            };
            self.unfinished(trial, (send, model.due(send)), outcome, causes, &mut counts);
        }
        for (uid, reading) in &mut self.timing.readings {
            reading.is_repeated = self.repeated.contains(*uid);
        }
        counts
    }

    fn unfinished(
        &mut self,
        trial: &EndState<'_>,
        due: Due,
        outcome: RecordOutcome,
        causes: [Option<Cause>; 2],
        counts: &mut record_counts::Group,
    ) {
        let causes = causes.into_iter().flatten();
        match outcome {
            RecordOutcome::DeadLettered => counts.dead_lettered.records += 1,
            RecordOutcome::Remaining => counts.remaining.records += 1,
            RecordOutcome::Skipped => {
                counts.skipped.records += 1;
                for cause in causes.clone() {
                    counts.causes.add(Count::Skipped, cause, 1);
                }
            }
            _ => {}
        }
        if trial.model.contract.records.delays {
            self.timing.unfinished(trial.model, due, outcome, causes, trial.end);
        }
    }
}
