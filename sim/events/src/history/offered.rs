//! The load that a scenario's producers were offered, and the part of it that they never sent.

use core::ops::Range;
use core::time::Duration;

use reports::record_counts::Cause;

use super::SimTime;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OfferedLoad {
    /// The time from which the producers' schedules are counted.
    pub origin: Duration,
    /// The period from when the topics existed and any warm start was over, until the load or the trial ended.
    pub period: Range<SimTime>,
    /// The records that were never sent.
    pub unsent: Vec<Unsent>,
}

/// Records that were due within one second, and were never sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unsent {
    pub topic: String,
    pub cause: Cause,
    /// When the first of the records was due.
    pub at: SimTime,
    /// The number of records, at least 1.
    pub records: u64,
}

impl OfferedLoad {
    pub fn add_unsent(&mut self, topic: &str, cause: Cause, at: SimTime, records: u64) {
        if records > 0 {
            self.unsent.push(Unsent {
                topic: topic.to_owned(),
                cause,
                at,
                records,
            });
        }
    }
}
