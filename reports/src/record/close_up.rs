//! Fine-grained throughput and lag around the faults of a long trial, whose regular buckets are too coarse to show
//! them.

use serde::{Deserialize, Serialize};

/// A short period of a trial. All non-empty series have the same length.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct CloseUp {
    /// The start of the first bucket, in seconds.
    pub from: f64,
    /// The width of a bucket in seconds.
    pub bucket_seconds: f64,
    /// Records per second that were handed to producers.
    pub produced: Vec<f64>,
    /// Records per second of [useful work](crate::figures::Figures::useful_throughput).
    pub useful_throughput: Vec<f64>,
    /// The highest lag of any group in each bucket; empty if nobody consumed.
    pub lag: Vec<u64>,
}

impl CloseUp {
    /// The end of the last bucket, in seconds.
    pub fn until(&self) -> f64 {
        self.from + self.bucket_seconds * self.produced.len() as f64
    }
}
