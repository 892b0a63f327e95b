//! Counts of what programs did that need more than a running total.

use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, TopicId};

use super::steps::{Steps, end_of_millisecond};
use crate::history::{SimTime, Uid};

/// Sends that have no result yet.
#[derive(Default)]
pub(super) struct Pending {
    by_process: SortedMap<NodeId, u64>,
    pub total: Steps,
}

impl Pending {
    /// The count of one process.
    pub fn of(&self, process: NodeId) -> u64 {
        self.by_process.get(&process).copied().unwrap_or(0)
    }

    /// Changes the count of one process.
    pub fn update(&mut self, time: SimTime, process: NodeId, change: impl FnOnce(u64) -> u64) {
        let count = self.by_process.entry(process).or_default();
        let before = *count;
        *count = change(before);
        self.total.set(
            end_of_millisecond(time),
            self.total.last() + *count as i64 - before as i64,
        );
    }
}

/// Counts each record once, however often it is delivered.
#[derive(Default)]
pub(super) struct Distinct {
    /// One bit for each uid.
    seen: Vec<u64>,
    /// The running total of each topic.
    pub totals: ByTopic,
}

pub(super) type ByTopic = SortedMap<TopicId, Steps>;

impl Distinct {
    /// A record without a uid always counts. So does one above `last_uid`, whose value only looks as if it had one.
    #[inline]
    pub fn add(&mut self, time: SimTime, topic: TopicId, uid: Option<Uid>, last_uid: Uid) {
        if let Some(Uid(uid)) = uid
            && uid <= last_uid.0
        {
            let word = (uid / 64) as usize;
            let bit = 1 << (uid % 64);
            if word >= self.seen.len() {
                self.seen.resize(word + 1, 0);
            }
            if self.seen[word] & bit != 0 {
                return;
            }
            self.seen[word] |= bit;
        }
        self.totals.entry(topic).or_default().count(time, 1);
    }
}
