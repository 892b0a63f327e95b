//! Figures for a caller who runs a world without the checks. Each of these types brings its own model.

use core::time::Duration;

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_check::{Checks, Finish};
use sim_events::history::{At, Entry, Link, Observer, SimTime, Traffic, What};

use super::{Conditions, Gatherer, Series, Stopwatch, Times};

/// Gathers the series of one trial. Feed it every fact and every entry in order, then take [`Metrics::finish`].
pub struct Metrics {
    gatherer: Gatherer,
    pub(super) model: Checks,
}

/// Takes the times of a trial. Feed it every fact and every entry in order, then take [`Timer::finish`].
pub struct Timer {
    stopwatch: Stopwatch,
    model: Checks,
}

impl Metrics {
    /// The usual width of a bucket.
    pub const BUCKET: Duration = Duration::from_millis(500);
    /// More buckets than a plot has room for are never kept.
    pub const MAX_BUCKETS: usize = 400;

    /// Begins with buckets of this width; `clients` maps the client nodes to the groups of the scenario.
    ///
    /// # Panics
    /// If `bucket` is zero.
    pub fn new(bucket: Duration, clients: SortedMap<NodeId, String>) -> Metrics {
        Metrics {
            gatherer: Gatherer::new(bucket, clients),
            model: Checks::without_rules().with_records(|wanted| (wanted.delays, wanted.sends) = (true, true)),
        }
    }

    /// Calls nodes by these names in fault bands. A node without one goes by its group, or as `node <id>`.
    pub fn with_names(mut self, names: SortedMap<NodeId, String>) -> Metrics {
        self.gatherer = self.gatherer.with_names(names);
        self
    }

    /// Counts the bytes between nodes that are in different ones of these zones.
    pub fn with_zones(mut self, zones: SortedMap<NodeId, String>) -> Metrics {
        self.gatherer = self.gatherer.with_zones(zones);
        self
    }

    /// The series of a trial that ended at `end`, which is not before its last event, and had these times.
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
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.gatherer.fact(self.model.view(), at, node, event);
        self.model.fact(at, node, event);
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
    /// Times what is sent from `warm_up` on. `programs` maps the client nodes to the names of their groups. Unless it
    /// `keeps_each` time, it has only [`Times::latencies`].
    pub fn new(warm_up: SimTime, programs: SortedMap<NodeId, String>, keeps_each: bool) -> Timer {
        Timer {
            stopwatch: Stopwatch::new(warm_up, programs, keeps_each),
            model: Checks::without_rules(),
        }
    }

    /// A machine stated a fact.
    pub fn fact(&mut self, event: &Event) {
        self.stopwatch.fact(event);
    }

    /// A line was added to the history.
    pub fn entry(&mut self, entry: &Entry) {
        if matches!(entry.what, What::SendInvoked(_)) {
            self.model.entry(entry);
        }
        let model = self.model.view();
        self.stopwatch.entry(entry, &|uid| model.life(uid));
    }

    /// All that it has taken.
    pub fn finish(self) -> Times {
        self.stopwatch.finish()
    }
}

impl Observer for Timer {
    fn fact(&mut self, _at: At, _node: NodeId, event: &Event) {
        Timer::fact(self, event);
    }

    fn entry(&mut self, entry: &Entry) {
        Timer::entry(self, entry);
    }
}
