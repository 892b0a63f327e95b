//! The full-resolution values of a finished trial, from which all figures and measures are computed.

use std::borrow::Cow;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicPartition};
use sim_check::delays::Delays;
use sim_check::records::Records;
use sim_events::history::SimTime;
use sim_scenario::scenario::measures::Quantity;

use super::curve::{CurveKind, oldest};
use super::deliveries::Seen;
use super::sends::TopicSends;
use super::steps::Steps;

#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Exact {
    pub end: SimTime,
    /// The window over which rates are computed, in nanoseconds. Unlike a bucket, it does not grow with the trial.
    pub interval: u64,
    /// Gauges and running totals, keyed by quantity and by the name of the group, program, topic or broker.
    pub quantities: SortedMap<(Quantity, String), Steps>,
    /// Groups and plain consumers, by name.
    pub readers: SortedMap<String, Consumption>,
    /// Each reader's lag per partition, with partition names such as `orders/0`.
    pub partition_lags: SortedMap<String, Vec<(String, Steps)>>,
    /// The sends to each topic.
    pub sends: SortedMap<String, TopicSends>,
    /// The running total of each topic's committed records, without aborted ones.
    pub written: SortedMap<String, Steps>,
    /// Running totals of useful work, each with its weight.
    pub useful: Vec<(Steps, f64)>,
    /// The topics whose committed records count as useful work, each with the index of its total in `useful`.
    pub unread: Vec<(String, usize)>,
    /// The delays of records, and the records that were retried or never completed.
    pub records: Records,
    /// The readers that do not report their work. For these, a record's delay lasts until the reader's offset passes
    /// it.
    pub unreported: SortedSet<String>,
    /// The gaps between commits. Only set if the wire does not show when some records were due.
    pub commit_gaps: Option<Delays>,
    /// The program of each client.
    pub programs: SortedMap<NodeId, String>,
}

/// The consumption of one reader: a group, or plain consumers.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Consumption {
    pub topics: SortedSet<String>,
    /// The running total of records that the reader finished. `None` if it does not report its work.
    pub finished: Option<Steps>,
    pub reads_committed: bool,
    /// For each topic, the running total of distinct records processed.
    pub useful: Vec<Steps>,
    /// The reader's next offset to process in each partition. Empty if it reports its work.
    pub positions: Vec<(TopicPartition, Steps)>,
    /// The records that each of the reader's programs received. Empty if it reports its work or is a share group.
    pub received: Vec<Seen>,
}

impl Exact {
    /// Adds `steps` to a quantity, combining it with any earlier part. A recreated topic has several parts, for
    /// example.
    pub fn add(&mut self, quantity: Quantity, name: &str, steps: Steps) {
        let key = (quantity, name.to_owned());
        match self.quantities.get_mut(&key) {
            Some(known) => *known = known.combine(&steps, combiner(quantity)),
            None => _ = self.quantities.insert(key, steps),
        }
    }

    /// The values of `quantity` for each name that has it.
    pub fn each(&self, quantity: Quantity) -> impl Iterator<Item = (&String, &Steps)> {
        let parts = self.quantities.iter().filter(move |((known, _), _)| *known == quantity);
        parts.map(|((_, name), steps)| (name, steps))
    }

    pub fn get(&self, quantity: Quantity, name: &str) -> Option<&Steps> {
        self.quantities.get(&(quantity, name.to_owned()))
    }

    /// The values of `quantity`, combined over all names.
    pub fn total(&self, quantity: Quantity) -> Cow<'_, Steps> {
        let parts = Vec::from_iter(self.each(quantity).map(|(_, steps)| steps));
        match parts[..] {
            [only] => Cow::Borrowed(only),
            _ => Cow::Owned(Steps::reduce(&parts, combiner(quantity))),
        }
    }

    /// The topics whose records are a reader's inputs.
    pub fn topics_of(&self, reader: &str) -> Vec<&str> {
        let (timed, read) = (self.records.readers.get(reader), self.readers.get(reader));
        let timed = timed.into_iter().flat_map(|reader| reader.delays.keys());
        let read = read.into_iter().flat_map(|reader| reader.topics.iter());
        timed.chain(read).map(String::as_str).collect()
    }

    /// The delays of a reader in each of its topics.
    pub fn delays_of(&self, reader: &str) -> impl Iterator<Item = &Delays> {
        let reader = self.records.readers.get(reader);
        reader.into_iter().flat_map(|reader| reader.delays.values())
    }

    /// When a quantity was first above 0 for any name.
    pub fn first_rise(&self, quantity: Quantity) -> Option<SimTime> {
        self.each(quantity).filter_map(|(_, steps)| steps.first_rise()).min()
    }
}

pub(super) fn curve_kind_of(quantity: Quantity) -> CurveKind {
    if quantity == Quantity::TimeLag {
        CurveKind::Age
    } else {
        CurveKind::Level
    }
}

fn combiner(quantity: Quantity) -> fn(i64, i64) -> i64 {
    match quantity {
        Quantity::TimeLag => oldest,
        Quantity::ThrottleTime => i64::max,
        _ => i64::saturating_add,
    }
}
