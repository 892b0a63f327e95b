//! The results of a capacity search, which finds the highest rate that a design can sustain.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::latency::{Percentiles, Span};

/// The measurements of a design at one rate.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Point {
    /// The target rate of all producers together, in records per second.
    pub rate: f64,
    /// Why the design cannot sustain the rate. `None` if it can.
    pub trouble: Option<String>,
    /// The bottleneck, if the design cannot sustain the rate.
    pub limit: Option<String>,
    /// The limiting setting, as confirmed by further trials. Set only for the lowest rate that is not sustained.
    #[serde(default)]
    pub setting: Option<String>,
    /// Whether the rate is sustained and all backlogs are stable, so that the latencies would hold in a longer run.
    #[serde(default)]
    pub is_steady: bool,
    /// The lag, in records, of the consumers that were furthest behind when the load ended.
    pub behind: u64,
    /// The busiest hardware resource, such as `CPU of broker 2`.
    pub busiest: String,
    /// The utilization of the `busiest` resource, from 0 to 1.
    pub busy: f64,
    /// Disk bytes per record, summed over all disks.
    pub stored: f64,
    /// Latency percentiles for each span.
    pub latencies: BTreeMap<Span, Percentiles>,
}
