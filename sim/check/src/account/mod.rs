//! Counts what happened to the records of each topic and group. Unlike a rule, it asks for no excuse. The
//! same pass notes how late each record was, so counts and figures of time cannot disagree.
//!
//! Nearly everything is read from the model when the trial ends. Only what the model overwrites or forgets is noted on
//! the way, in a few bits for each record.

pub mod delays;
mod failures;
mod groups;
mod losses;
pub mod records;
mod send_order;
mod skips;
mod topics;
mod undone;
mod work;
mod writes;

use std::collections::BTreeMap;

use broker_core::types::{Offset, TopicPartition};
use reports::account::{Account, Count, Mark};
use sim_events::history::{At, SimTime};

use crate::contract::Contract;
use crate::model::{Model, Nodes};
use crate::rules::Rules;
use delays::{Fate, Setback};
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

    /// The sends must have been placed. Unless `is_drained`, records may still have been on their way at the `end`.
    pub fn finish(
        mut self,
        model: &Model,
        nodes: &Nodes,
        rules: &Rules,
        end: SimTime,
        is_drained: bool,
    ) -> (Account, Vec<LostRecord>, Records) {
        let mut account = Account::default();
        let mut records = Records::default();
        let lost = self.topics.finish(model, nodes, is_drained, &mut account, &mut records);
        let trial = work::Ended {
            model,
            nodes,
            unwritten: &self.topics.writes.unwritten,
            end,
            is_drained,
        };
        self.readers.finish(&trial, rules, &mut account, &mut records);
        for unsent in self.topics.load.unsent.iter().filter(|_| model.contract.records.delays) {
            let setback = Setback::new(unsent.at, unsent.records, Fate::NotSent);
            let of_topic = records.topics.entry(unsent.topic.clone()).or_default();
            let readers = records.readers.values_mut();
            for delays in readers
                .filter_map(|reader| reader.delays.get_mut(&unsent.topic))
                .chain([of_topic])
            {
                delays.setbacks.push(setback);
            }
        }
        (account, lost, records)
    }
}

/// One of the records that an account counts as lost.
#[derive(Clone, Copy, Debug)]
pub struct LostRecord {
    /// Where it was sent.
    pub partition: TopicPartition,
    /// The offset in its ack. There is none with `acks=0`.
    pub offset: Option<Offset>,
    /// When its send succeeded.
    pub acknowledged: SimTime,
}

/// By kind and second.
#[derive(Default)]
struct Marks(BTreeMap<(Count, u64), Mark>);

impl Marks {
    fn add(&mut self, kind: Count, at: At) {
        self.add_many(kind, at.time, 1);
    }

    #[cold]
    fn add_many(&mut self, kind: Count, time: SimTime, records: u64) {
        let millis = time.0 / 1_000_000;
        let first = Mark::new(kind, millis as f64 / 1e3, 0);
        let mark = self.0.entry((kind, millis / 1_000)).or_insert(first);
        mark.at = mark.at.min(first.at);
        mark.records += records;
    }
}
