//! The series of share groups. Their lag is in [`GroupSeries`](super::GroupSeries), like that of any group.

use serde::{Deserialize, Serialize};

/// The records of one share group as the partition leaders see them, at the end of each bucket.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShareSeries {
    /// The group's id.
    pub group: String,
    /// The offsets from each start offset to the last one delivered, which `share.partition.max.record.locks` limits.
    pub in_flight: Vec<u64>,
    /// The records that members hold.
    pub acquired: Vec<u64>,
    /// The deliveries so far of records that had been delivered before.
    pub redelivered: Vec<u64>,
    /// The dead letters so far.
    pub dead_letters: Vec<u64>,
    /// The records so far that were rejected or used up their deliveries, and got no dead letter.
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
