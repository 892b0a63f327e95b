//! Throughput, lag and the other quantities of a trial: exact for figures and measures, and thinned for plots.
//!
//! ```text
//! the checks' model ─┬▶ finish ─┬▶ exact values ─▶ figures, measures
//! events ─▶ Gatherer ┘          │               └▶ buckets of the run record
//! each record's delay and fate ─┘
//! ```
//!
//! The model knows every send, what is committed in each partition, and each group's offsets and owners. The
//! [`Gatherer`] adds when programs did their work, by the millisecond, and the levels that no check reads. Only the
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
mod standalone;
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
pub use standalone::{Metrics, Timer};
use steps::Steps;
pub use times::Times;
pub(crate) use times::{Longest, Stopwatch, Waits};

/// Gathers the series of one trial. It sees each event before the model does.
#[derive(Default)]
pub(crate) struct Gatherer {
    /// The nanoseconds over which a rate is taken, and the least width of a bucket.
    interval: u64,
    names: Names,
    /// The zone of each node that is in one.
    zones: SortedMap<NodeId, String>,
    /// Running totals, by the index of the program; none for the nodes of no program.
    work: IndexedMap<(Quantity, Option<usize>), Steps>,
    sends: Sends,
    health: Health,
    /// If false, it gathers only what [`Series::figures`] needs.
    is_detailed: bool,
    /// If false, the series get no buckets.
    is_drawn: bool,
    /// Whether time lag and offset lag are wanted.
    has_all_lags: bool,
    /// By the index of the program.
    consumers: IndexedMap<usize, Consumer>,
    consumer_groups: Groups,
    pods: Pods,
    share_groups: SortedMap<GroupId, ShareGroup>,
    /// What each node has on its disk.
    disks: SortedMap<NodeId, Stored>,
    /// The bytes that each broker has received and sent so far.
    network: SortedMap<NodeId, [Steps; 2]>,
    /// The width of a bucket so far, if disks and network cards are only drawn.
    hardware_bucket: Option<u64>,
    moves: Moves,
    throttles: SortedMap<NodeId, Throttle>,
    requests: Requests,
    bands: Bands,
    healed: Option<SimTime>,
}

/// What [`Metrics`] gathered, in the units of the run record.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Series {
    /// The width of a bucket in seconds.
    pub bucket_seconds: f64,
    /// When every fault was over, in seconds.
    pub healed_at: Option<f64>,
    /// When which fault held, in order of their beginnings.
    pub faults: Vec<FaultBand>,
    /// Records a second, per bucket. The last bucket counts as whole, so that rate times width is always a count.
    pub throughput: Throughput,
    /// Lag of each consumer group in each partition that it read or meant to read.
    pub lag: Vec<LagSeries>,
    /// What each consumer group did.
    pub groups: Vec<GroupSeries>,
    /// What each broker has on its disk.
    pub storage: Vec<DiskSeries>,
    /// The last stable offset of each partition that had transactions.
    pub stable: Vec<StableSeries>,
    /// The load of brokers, reassignments and throttling.
    pub operations: Operations,
    /// How long records took.
    pub latencies: Vec<LatencySeries>,
    /// The same time by time, and the exact values from which figures and measures are computed.
    pub times: Times,
    /// How many per bucket, by the name of the programs or of the topic; buckets at the end may be absent.
    pub counts: SortedMap<(Quantity, String), Vec<u64>>,
    /// Sends without a result at the end of each bucket.
    pub pending: Vec<u64>,
    /// By how many records the positions of each group usually advance at a time. A group that commits every few
    /// seconds has this much lag without being behind.
    pub strides: SortedMap<String, u64>,
    /// The measure `offset_lag` in each bucket, by group or consumers.
    pub offset_lags: SortedMap<String, Vec<u64>>,
    /// What the trial was put through. [`Metrics::finish`] leaves it empty.
    pub conditions: Conditions,
}

/// What the consumers of one program have read.
#[derive(Default)]
struct Consumer {
    /// The offset that they want next in each partition.
    positions: IndexedMap<TopicPartition, Steps>,
    received: Distinct,
    /// Whether any has fetched with `read_committed`.
    reads_committed: bool,
}

impl Gatherer {
    /// Begins with buckets of this width; `clients` maps the client nodes to the groups of the scenario.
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

    /// Calls nodes by these names in fault bands. A node without one goes by its group, or as `node <id>`.
    pub fn with_names(mut self, names: SortedMap<NodeId, String>) -> Gatherer {
        self.names.nodes = names;
        self
    }

    /// Unless the trial is drawn, it gathers only what [`Series::figures`] and these measures need.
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

/// Rounded to thousandths, so that the number is the same when it is read back from JSON.
fn rounded(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

#[cfg(test)]
mod tests;
