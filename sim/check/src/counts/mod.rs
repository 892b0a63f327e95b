//! Counts what happened to the records of each topic and group. Unlike the rules, it counts regardless of excuses. The
//! same pass collects each record's delay, so that counts and timings cannot disagree.
//!
//! Nearly everything is read from the model when the trial ends. Only what the model overwrites or forgets is recorded
//! along the way, in a few bits per record.

pub mod delays;
mod failures;
mod groups;
mod losses;
pub mod records;
mod rollbacks;
mod send_order;
mod skips;
mod topics;
mod work;
mod writes;

use std::collections::BTreeMap;

use broker_core::types::{Offset, TopicPartition};
use reports::record_counts::{AnomalyMark, Count, RecordCounts};
use sim_events::history::{At, SimTime};

use crate::contract::Contract;
use crate::model::{Model, Nodes};
use crate::rules::Rules;
use delays::{Interruption, RecordOutcome};
use records::Records;

pub(crate) struct Counter {
    pub topics: topics::Topics,
    pub readers: groups::Readers,
}

impl Counter {
    pub fn new(contract: &Contract) -> Counter {
        Counter {
            topics: topics::Topics::default(),
            readers: groups::Readers::new(contract),
        }
    }

    /// Computes the final counts. The sends must already have been located in the logs. Unless `is_drained`, records
    /// may still have been in flight at `end`.
    pub fn finish(
        mut self,
        model: &Model,
        nodes: &Nodes,
        rules: &Rules,
        end: SimTime,
        is_drained: bool,
    ) -> (RecordCounts, Vec<LostRecord>, Records) {
        let mut account = RecordCounts::default();
        let mut records = Records::default();
        let lost = self.topics.finish(model, nodes, is_drained, &mut account, &mut records);
        let trial = work::EndState {
            model,
            nodes,
            unwritten: &self.topics.writes.unwritten,
            end,
            is_drained,
        };
        self.readers.finish(&trial, rules, &mut account, &mut records);
        for unsent in self.topics.load.unsent.iter().filter(|_| model.contract.records.delays) {
            let interruption = Interruption::new(unsent.at, unsent.records, RecordOutcome::NotSent);
            let of_topic = records.topics.entry(unsent.topic.clone()).or_default();
            let readers = records.readers.values_mut();
            for delays in readers
                .filter_map(|reader| reader.delays.get_mut(&unsent.topic))
                .chain([of_topic])
            {
                delays.interruptions.push(interruption);
            }
        }
        (account, lost, records)
    }
}

/// A record that is counted as lost.
#[derive(Clone, Copy, Debug)]
pub struct LostRecord {
    pub partition: TopicPartition,
    /// The acknowledged offset. `None` with `acks=0`.
    pub offset: Option<Offset>,
    /// When the send succeeded.
    pub acknowledged: SimTime,
}

/// Timeline markers that count records, keyed by the kind of count and the second.
#[derive(Default)]
struct Markers(BTreeMap<(Count, u64), AnomalyMark>);

impl Markers {
    fn add(&mut self, kind: Count, at: At) {
        self.add_many(kind, at.time, 1);
    }

    #[cold]
    fn add_many(&mut self, kind: Count, time: SimTime, records: u64) {
        let millis = time.0 / 1_000_000;
        let first = AnomalyMark::new(kind, millis as f64 / 1e3, 0);
        let marker = self.0.entry((kind, millis / 1_000)).or_insert(first);
        marker.at = marker.at.min(first.at);
        marker.records += records;
    }
}
