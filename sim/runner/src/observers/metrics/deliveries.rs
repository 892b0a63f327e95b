//! Counts useful work. For programs that do not report their work, the distinct records that they received are counted
//! instead.

use broker_core::packed_vec::PackedVec;
use broker_core::sorted::SortedMap;
use broker_core::types::{Offset, TopicId, TopicPartition};
use sim_check::view::View;
use sim_events::history::{PolledRecord, SimTime, Uid};

use super::steps::Steps;

/// Counts each record once, however often it is delivered.
#[derive(Default)]
pub(super) struct Distinct {
    pub seen: Seen,
    pub useful: Useful,
}

/// The records that a reader has handled for the first time.
#[derive(Default)]
pub(super) struct Useful {
    /// The running total of each topic.
    pub totals: ByTopic,
    /// The transactional records among them, which may only later turn out to be aborted.
    transactional: SortedMap<TopicPartition, PackedVec<Read>>,
}

/// The time at which a reader handled a record, with the record's offset and uid.
type Read = (SimTime, (Offset, Option<Uid>));

pub(super) type ByTopic = SortedMap<TopicId, Steps>;

impl Distinct {
    /// Counts a record unless it was seen before. A record without a uid always counts. So does one whose uid was never
    /// sent, since its value then only looks like a uid.
    #[inline]
    pub fn add(&mut self, model: View<'_>, time: SimTime, record: &PolledRecord) {
        if record
            .uid
            .is_some_and(|uid| model.is_sent(uid) && !self.seen.insert(uid))
        {
            return;
        }
        self.useful
            .add(model, time, record.uid, (record.partition, record.offset));
    }
}

/// A bit set of uids.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Seen(Vec<u64>);

impl Seen {
    /// Returns whether the record is new.
    #[inline]
    fn insert(&mut self, uid: Uid) -> bool {
        let is_new = !self.contains(uid);
        let word = (uid.0 / 64) as usize;
        if word >= self.0.len() {
            self.0.resize(word + 1, 0);
        }
        self.0[word] |= 1 << (uid.0 % 64);
        is_new
    }

    #[inline]
    pub fn contains(&self, uid: Uid) -> bool {
        let word = self.0.get((uid.0 / 64) as usize);
        word.is_some_and(|word| word >> (uid.0 % 64) & 1 == 1)
    }
}

impl Useful {
    /// Counts a record. For a retry, `uid` and the location must be those of the original.
    #[inline]
    pub fn add(
        &mut self,
        model: View<'_>,
        time: SimTime,
        uid: Option<Uid>,
        (partition, offset): (TopicPartition, Offset),
    ) {
        self.totals.entry(partition.topic).or_default().count(time, 1);
        if model.is_transactional(partition, offset) {
            self.transactional
                .entry(partition)
                .or_default()
                .push((time, (offset, uid)));
        }
    }

    /// The totals minus aborted records, which only a `read_uncommitted` reader receives.
    pub fn kept(&self, model: View<'_>) -> ByTopic {
        let mut totals = self.totals.clone();
        for (partition, records) in &self.transactional {
            let aborted = records
                .iter()
                .filter(|(_, (offset, uid))| model.is_aborted(*partition, *offset, *uid));
            subtract(&mut totals, aborted.map(|(time, _)| (time, partition.topic)));
        }
        totals
    }
}

/// Subtracts records from running totals, each from the time at which it was counted.
pub(super) fn subtract(totals: &mut ByTopic, records: impl Iterator<Item = (SimTime, TopicId)>) {
    let mut removed = ByTopic::new();
    for (time, topic) in records {
        removed.entry(topic).or_default().count(time, 1);
    }
    for (topic, removed) in removed {
        let total = totals.entry(topic).or_default();
        *total = total.combine(&removed, |all, removed| (all - removed).max(0));
    }
}
