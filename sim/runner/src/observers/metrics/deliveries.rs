//! Useful work, and the distinct records that a program has received. Those stand in for work that is not reported.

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

/// The records that a reader has dealt with for the first time.
#[derive(Default)]
pub(super) struct Useful {
    /// The running total of each topic.
    pub totals: ByTopic,
    /// Those of transactions. Whether they were aborted may show only later.
    transactional: SortedMap<TopicPartition, PackedVec<Read>>,
}

/// When a reader dealt with the record at an offset.
type Read = (SimTime, (Offset, Option<Uid>));

pub(super) type ByTopic = SortedMap<TopicId, Steps>;

impl Distinct {
    /// A record without a uid always counts. So does one whose value only looks as if it had one.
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

/// One bit for each uid.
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
    /// For a retry, `uid` and the location are those of its original.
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

    /// The totals without aborted records, which only a `read_uncommitted` reader has.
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

/// Takes records out of running totals, each from the time at which it was counted.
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
