//! The consumer lag that an import observed in the running cluster.

use core::cmp::Reverse;

use reports::numbers::counted;

use super::Described;
use crate::toml_file::section::section;

/// The maximum number of lags that the summary lists.
const NAMED: usize = 3;
/// A lag of up to one poll's records needs no advice.
const ONE_POLL: u64 = 500;

section! {
    /// A group's lag on one topic.
    #[derive(Default)]
    pub struct Lag is LAG {
        name: "described.lags",
        meaning: "a group's lag on one topic",
        rules: &[],
    }

    group: String,
        key("group", String, Required, "its id");
    topic: String,
        key("topic", String, Required, "its name");
    records: u64,
        key("records", Whole(1, u64::MAX), Required, "the lag, in records");
    partitions: u32,
        key("partitions", Whole(1, u32::MAX as u64), Required, "how many partitions the topic has");
    members: u32,
        key("members", Whole(0, u32::MAX as u64), Required, "how many members of the group read the topic");
}

impl Described {
    /// A sentence about the largest lags, if a group had any.
    pub fn backlog(&self) -> Option<String> {
        let mut lags = Vec::from_iter(&self.lags);
        lags.sort_by_key(|lag| Reverse(lag.records));
        let mut clauses = Vec::from_iter(lags.iter().take(NAMED).map(|lag| lag.clause()));
        if lags.len() > NAMED {
            clauses.push(format!("`described.lags` has {} more", lags.len() - NAMED));
        }
        (!lags.is_empty()).then(|| format!("{}. Trials start without lag", clauses.join("; ")))
    }
}

impl Lag {
    fn clause(&self) -> String {
        let advice = match self.members {
            0 => ", which no member reads",
            members if members >= self.partitions && self.records > ONE_POLL => {
                ", which already has a member for each partition, so more members cannot help"
            }
            _ => "",
        };
        let records = counted(self.records, "record");
        format!("{} was {records} behind on {}{advice}", self.group, self.topic)
    }
}
