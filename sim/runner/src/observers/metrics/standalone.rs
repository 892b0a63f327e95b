//! Metrics for a caller that runs a world without the checks. [`Metrics`] and [`Timer`] each contain their own model.

use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_check::{Checks, Finish};
use sim_events::history::{At, Entry, Link, Observer, SimTime, Traffic, What};

use super::{Conditions, Gatherer, Series, Stopwatch, Times};

/// Gathers the series of one trial. Feed it every event and history entry in order, then call [`Metrics::finish`].
pub struct Metrics {
    gatherer: Gatherer,
    pub(super) model: Checks,
}

/// Measures the latencies of one trial. Feed it every event and history entry in order, then call [`Timer::finish`].
pub struct Timer {
    stopwatch: Stopwatch,
    model: Checks,
}

impl Metrics {
    /// The default bucket width.
    pub const BUCKET: Duration = Duration::from_millis(500);
    /// The maximum number of buckets, which is as many as a plot can show.
    pub const MAX_BUCKETS: usize = 400;

    /// `bucket` is the initial bucket width, and `clients` maps each client node to its group of clients in the
    /// scenario.
    ///
    /// # Panics
    /// If `bucket` is zero.
    pub fn new(bucket: Duration, clients: SortedMap<NodeId, String>) -> Metrics {
        Metrics {
            gatherer: Gatherer::new(bucket, clients),
            model: Checks::without_rules().with_records(|options| (options.delays, options.sends) = (true, true)),
        }
    }

    /// Sets the node names used in fault bands. A node without a name is shown as its group, or as `node <id>`.
    pub fn with_names(mut self, names: SortedMap<NodeId, String>) -> Metrics {
        self.gatherer = self.gatherer.with_names(names);
        self
    }

    /// Sets each node's zone, to count the bytes that cross zones.
    pub fn with_zones(mut self, zones: SortedMap<NodeId, String>) -> Metrics {
        self.gatherer = self.gatherer.with_zones(zones);
        self
    }

    /// Returns the series of a trial that ended at `end`, which must not be before its last event. `times` has the
    /// trial's latencies.
    pub fn finish(self, end: SimTime, times: Times) -> Series {
        let mut series = self
            .gatherer
            .finish(self.model.view(), Conditions::default(), end, times);
        let mut judged = self.model.finish(Finish {
            settled: true,
            cut_off: None,
            logs: &SortedSet::new(),
        });
        series.add_records(&mut judged.records);
        series
    }
}

impl Observer for Metrics {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.gatherer.event(self.model.view(), at, node, event);
        self.model.event(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        self.gatherer.entry(self.model.view(), entry);
        self.model.entry(entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.gatherer.traffic(self.model.view(), at, link, traffic);
    }

    fn wants_stored(&self) -> bool {
        self.gatherer.wants_stored()
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        self.gatherer.stored(at, node, bytes, segments);
    }

    fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        self.gatherer.carried(at, node, received, sent);
    }
}

impl Timer {
    /// Times the records sent from `warm_up` on. `programs` maps each client node to its group's name. Without
    /// `keeps_each`, individual samples are dropped and only [`Times::latencies`] is available.
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>, keeps_each: bool) -> Timer {
        Timer {
            stopwatch: Stopwatch::new(warm_up, programs, keeps_each),
            model: Checks::without_rules(),
        }
    }

    /// Observes an event that a node emitted.
    pub fn event(&mut self, event: &Event) {
        self.stopwatch.event(event);
    }

    /// Observes a history entry.
    pub fn entry(&mut self, entry: &Entry) {
        if matches!(entry.what, What::SendInvoked(_)) {
            self.model.entry(entry);
        }
        let model = self.model.view();
        self.stopwatch.entry(entry, &|uid| model.timing(uid));
    }

    /// Returns the measured latencies.
    pub fn finish(self) -> Times {
        self.stopwatch.finish()
    }
}

impl Observer for Timer {
    fn event(&mut self, _at: At, _node: NodeId, event: &Event) {
        Timer::event(self, event);
    }

    fn entry(&mut self, entry: &Entry) {
        Timer::entry(self, entry);
    }
}
