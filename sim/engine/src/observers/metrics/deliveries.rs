//! The distinct records that a program has received. They stand in for the work of programs that report none.

use broker_core::sorted::SortedMap;
use broker_core::types::TopicId;
use sim_check::view::View;

use super::steps::Steps;
use crate::history::{PolledRecord, SimTime, Uid};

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
    /// A record without a uid always counts. So does one whose value only looks as if it had one.
    #[inline]
    pub fn add(&mut self, model: View<'_>, time: SimTime, record: &PolledRecord) {
        if let Some(Uid(uid)) = record.uid.filter(|uid| model.is_sent(*uid)) {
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
        self.totals.entry(record.partition.topic).or_default().count(time, 1);
    }
}
