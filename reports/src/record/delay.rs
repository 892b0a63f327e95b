//! The delays of records, by the time at which they were due.

use serde::{Deserialize, Serialize};

/// The delays of one topic's records for one group. Bucket `i` holds the records that were due from
/// `i * bucket_seconds` until the next bucket begins. There are at most 400 buckets.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct DelaySeries {
    /// The group's id, or the consumers' name. None if nobody reads the topic: a record is then done once it is
    /// committed and acknowledged.
    pub group: Option<String>,
    pub topic: String,
    /// The width of this series' buckets in seconds, at least 1. It can differ from the run record's bucket width.
    pub bucket_seconds: f64,
    /// The longest time from due to done among each bucket's finished records, in milliseconds; null if it has none.
    pub longest_ms: Vec<Option<u64>>,
    /// Each bucket's records that were not sent, failed, lost, skipped or dead-lettered; empty if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<u64>,
    /// Each bucket's records that were still waiting when the trial ended; empty if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remaining: Vec<u64>,
}
