//! Throughput, lag and the other quantities of a trial: exact for figures and measures, and downsampled for plots.
//!
//! ```text
//! the checks' model ─┬▶ finish ─┬▶ exact values ─▶ figures, measures
//! events ─▶ Gatherer ┘          │               └▶ buckets of the run record
//! each record's delay and fate ─┘
//! ```
//!
//! The model knows every send, what is committed in each partition, and each group's offsets and owners. The
//! [`Gatherer`] adds when programs did their work, to the millisecond, and the gauges that no check reads. Only the
//! buckets depend on the length of the trial.

use core::time::Duration;

use broker_core::sorted::{IndexedMap, SortedMap};
use broker_core::types::{GroupId, NodeId, TopicPartition};
use reports::record::{
    DiskSeries, FaultBand, GroupSeries, LagSeries, LatencySeries, Operations, StableSeries, Throughput,
};
use sim_events::history::SimTime;
use sim_events::{curve, steps};
use sim_scenario::scenario::measures::{Measure, Quantity};

mod bands;
mod buckets;
mod close_ups;
mod conditions;
mod deliveries;
mod events;
mod exact;
mod figures;
mod finish;
mod gaps;
mod groups;
mod health;
mod measured;
mod moves;
mod names;
mod operations;
mod pods;
mod readers;
mod records;
mod requests;
mod sampled;
mod samples;
mod send_times;
mod sends;
mod share;
mod start_up;
mod stride;
mod times;
mod wall_clock;
mod zones;

use bands::Bands;
pub use conditions::Conditions;
use deliveries::Distinct;
use groups::Groups;
use health::Health;
pub use measured::Length;
pub(crate) use measured::objective;
use moves::Moves;
use names::Names;
use operations::{Stored, Throttle};
use pods::Pods;
use requests::Requests;
pub(crate) use send_times::SendTimes;
use sends::Sends;
use share::ShareGroup;
use steps::Steps;
pub use times::Times;
pub(crate) use times::{Longest, Stopwatch, Waits};

/// The initial bucket width.
pub(crate) const BUCKET: Duration = Duration::from_millis(500);
/// The maximum number of buckets, which is as many as a plot can show.
const MAX_BUCKETS: usize = 400;

/// Gathers the series of one trial. It sees each event before the model does.
#[derive(Default)]
pub(crate) struct Gatherer {
    /// The window over which rates are computed, in nanoseconds. Also the minimum bucket width.
    interval: u64,
    names: Names,
    /// The zone of each node that has one.
    zones: SortedMap<NodeId, String>,
    /// Running totals, by quantity and program index. The index is `None` for nodes that belong to no program.
    work: IndexedMap<(Quantity, Option<usize>), Steps>,
    sends: Sends,
    health: Health,
    /// If false, only the data that [`Series::figures`] needs is gathered.
    is_detailed: bool,
    /// Whether the series will be plotted. If false, they get no buckets.
    is_drawn: bool,
    /// Whether to compute time lag and offset lag too.
    has_all_lags: bool,
    /// The consumers' state, by program index.
    consumers: IndexedMap<usize, Consumer>,
    consumer_groups: Groups,
    pods: Pods,
    share_groups: SortedMap<GroupId, ShareGroup>,
    /// The disk usage of each node.
    disks: SortedMap<NodeId, Stored>,
    /// The bytes that each broker has received and sent so far.
    network: SortedMap<NodeId, [Steps; 2]>,
    /// The current bucket width in nanoseconds, at which disk and network usage are sampled. `None` if a measure needs
    /// their exact values.
    hardware_bucket: Option<u64>,
    moves: Moves,
    throttles: SortedMap<NodeId, Throttle>,
    requests: Requests,
    bands: Bands,
    healed: Option<SimTime>,
}

/// The series of a finished trial, in the units of the run record.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Series {
    /// The width of a bucket in seconds.
    pub bucket_seconds: f64,
    /// The time at which all faults had ended, in seconds.
    pub healed_at: Option<f64>,
    /// The period of each fault, ordered by start time.
    pub faults: Vec<FaultBand>,
    /// Records per second, for each bucket. The last bucket counts as full width, so that rate times width is always a
    /// count.
    pub throughput: Throughput,
    /// Lag of each consumer group in each partition that it read or meant to read.
    pub lag: Vec<LagSeries>,
    /// The activity of each consumer group.
    pub groups: Vec<GroupSeries>,
    /// The disk usage of each broker.
    pub storage: Vec<DiskSeries>,
    /// The last stable offset of each partition that had transactions.
    pub stable: Vec<StableSeries>,
    /// The load of brokers, reassignments and throttling.
    pub operations: Operations,
    /// The latency distributions of records.
    pub latencies: Vec<LatencySeries>,
    /// The latencies over time, and the exact values from which figures and measures are computed.
    pub times: Times,
    /// The count in each bucket, keyed by quantity and program or topic name. Trailing buckets may be missing.
    pub counts: SortedMap<(Quantity, String), Vec<u64>>,
    /// Sends without a result at the end of each bucket.
    pub pending: Vec<u64>,
    /// The number of records by which each group's positions usually advance at a time. A group that commits every few
    /// seconds has this much lag without being behind.
    pub strides: SortedMap<String, u64>,
    /// The measure `offset_lag` in each bucket, by group or consumers.
    pub offset_lags: SortedMap<String, Vec<u64>>,
    /// The load and faults that the trial was subjected to.
    pub conditions: Conditions,
}

/// The read progress of one program's consumers.
#[derive(Default)]
struct Consumer {
    /// The next offset to read in each partition.
    positions: IndexedMap<TopicPartition, Steps>,
    received: Distinct,
    /// Whether any of the consumers has fetched with `read_committed`.
    reads_committed: bool,
}

impl Gatherer {
    /// `bucket` is the initial bucket width, and `clients` maps each client node to its group of clients in the
    /// scenario.
    pub fn new(bucket: Duration, clients: SortedMap<NodeId, String>) -> Gatherer {
        assert!(!bucket.is_zero(), "a bucket of no width");
        Gatherer {
            interval: bucket.as_nanos() as u64,
            names: Names::new(clients),
            is_detailed: true,
            is_drawn: true,
            has_all_lags: true,
            ..Gatherer::default()
        }
    }

    /// Sets the node names used in fault bands. A node without a name is shown as its group, or as `node <id>`.
    pub fn with_names(mut self, names: SortedMap<NodeId, String>) -> Gatherer {
        self.names.nodes = names;
        self
    }

    /// Selects how much to gather. Unless the trial is plotted, only what [`Series::figures`] and `measures` need is
    /// gathered.
    pub fn with_details(self, is_drawn: bool, measures: &[Measure]) -> Gatherer {
        let is_other_lag = |measure: &Measure| matches!(measure.quantity, Quantity::TimeLag | Quantity::OffsetLag);
        let is_of_hardware = |measure: &Measure| {
            matches!(
                measure.quantity,
                Quantity::Stored | Quantity::BytesIn | Quantity::BytesOut
            )
        };
        Gatherer {
            hardware_bucket: (!measures.iter().any(is_of_hardware)).then_some(self.interval),
            is_detailed: is_drawn || !measures.is_empty(),
            is_drawn,
            has_all_lags: is_drawn || measures.iter().any(is_other_lag),
            ..self
        }
    }
}

/// Rounds to thousandths, so that the number survives a round trip through JSON.
fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests;
