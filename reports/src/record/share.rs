//! The series of share groups. Their lag is in [`GroupSeries`](super::GroupSeries), like that of any group.

use serde::{Deserialize, Serialize};

/// The records of one share group as the partition leaders see them, at the end of each bucket.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShareSeries {
    pub group: String,
    /// The number of offsets from each partition's start offset to the last delivered one, which
    /// `share.partition.max.record.locks` limits.
    pub in_flight: Vec<u64>,
    /// The number of records that members have currently acquired.
    pub acquired: Vec<u64>,
    /// The cumulative number of redeliveries.
    pub redelivered: Vec<u64>,
    /// The cumulative number of dead letters.
    pub dead_letters: Vec<u64>,
    /// The cumulative number of records that were rejected or exhausted their delivery attempts, and were not
    /// dead-lettered.
    pub dropped: Vec<u64>,
}

impl ShareSeries {
    /// Every series, with its name.
    pub(super) fn named(&self) -> [(&'static str, &Vec<u64>); 5] {
        [
            ("in flight", &self.in_flight),
            ("acquired", &self.acquired),
            ("redelivered", &self.redelivered),
            ("dead letters", &self.dead_letters),
            ("dropped", &self.dropped),
        ]
    }
}
