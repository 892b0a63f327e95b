//! Forwards every callback of the world to every observer of a trial.

use core::ops::Range;

use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_check::Checks;
use sim_events::checks::{Check, Ruling};
use sim_events::history::{
    At, ClockPeriod, Entry, Link, Observer, OfferedLoad, ResponseAnomaly, SimTime, Traffic, Uid,
};

use super::user_checks::UserCheckRunner;
use crate::observers::causes::Causes;
use crate::observers::journey::Journey;
use crate::observers::metrics::{Gatherer, SendTimes, Stopwatch};
use crate::observers::reached::Reached;
use crate::observers::timeline::Recorder;

/// All observers of a trial. Only the checks decide when it ends, so adding an observer never changes a trial.
pub(super) struct FanOut {
    pub checks: Checks,
    /// The checks that the scenario allows or expects to fail.
    pub tolerated: Vec<Check>,
    pub timer: Stopwatch,
    /// Only set in a trial that is judged from the wire.
    pub send_times: Option<SendTimes>,
    pub causes: Causes,
    pub own: Option<UserCheckRunner>,
    pub reached: Option<Reached>,
    pub metrics: Option<Gatherer>,
    pub journey: Option<Journey>,
    pub timeline: Option<Recorder>,
}

impl FanOut {
    #[cold]
    fn thin_timeline(&mut self) {
        let own = self.own.iter().flat_map(UserCheckRunner::findings);
        if let Some(timeline) = &mut self.timeline {
            timeline.thin(self.checks.findings().kept().iter().chain(own));
        }
    }
}

/// Defines callbacks that forward to each observer. Dispatch is static, so an observer that ignores a callback costs
/// nothing. The timer and the metrics are left out, since they also need the checks' model.
macro_rules! forward {
    ($(fn $callback:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $callback(&mut self, $($argument: $type),*) {
            forward!(@all self $callback ($($argument),*));
        }
    )*};
    (@all $self:ident $callback:ident $arguments:tt) => {
        let FanOut { checks, tolerated: _, timer: _, send_times, causes, own, reached, metrics: _, journey, timeline } = $self;
        forward!(@call $callback causes $arguments);
        forward!(@each $callback $arguments: send_times, own, reached, journey);
        forward!(@call $callback checks $arguments);
        if let Some(timeline) = timeline {
            forward!(@call $callback timeline $arguments);
            if timeline.is_full() {
                $self.thin_timeline();
            }
        }
    };
    (@each $callback:ident $arguments:tt: $($observer:expr),*) => {$(
        if let Some(observer) = $observer {
            forward!(@call $callback observer $arguments);
        }
    )*};
    (@call $callback:ident $observer:ident ($($argument:expr),*)) => {
        Observer::$callback($observer, $($argument),*)
    };
}

#[deny(
    clippy::missing_trait_methods,
    reason = "a callback that is not forwarded is lost silently"
)]
impl Observer for FanOut {
    /// Only the checks and the metrics distinguish share consumers. The other observers get their entries converted to
    /// ordinary consumer entries.
    fn entry(&mut self, entry: &Entry) {
        let FanOut {
            checks,
            tolerated: _,
            timer,
            send_times,
            causes,
            own,
            reached,
            metrics,
            journey,
            timeline,
        } = self;
        let converted = entry.as_consumer_entry();
        let common = converted.as_ref().unwrap_or(entry);
        let model = checks.view();
        timer.entry(common, &|uid| model.timing(uid));
        causes.entry(common);
        forward!(@each entry (common): send_times, own, reached, journey, timeline);
        if let Some(metrics) = metrics {
            metrics.entry(model, entry);
        }
        checks.entry(entry);
        if self.timeline.as_ref().is_some_and(Recorder::is_full) {
            self.thin_timeline();
        }
    }

    /// Only the checks and a journey read segments. A journey keeps them, so they must be collected for it.
    fn scan_segments(&mut self, node: NodeId, segments: &mut dyn Iterator<Item = (TopicPartition, Offset, Bytes)>) {
        if self.journey.is_some() {
            self.segments(node, &Vec::from_iter(segments));
        } else {
            self.checks.scan_segments(node, segments);
        }
    }

    /// The most frequent callback. In most trials only the checks need it, so it has a fast path.
    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if let Some(metrics) = &mut self.metrics {
            metrics.traffic(self.checks.view(), at, link, traffic);
        }
        if self.reached.is_none() && self.timeline.is_none() {
            self.checks.traffic(at, link, traffic);
        } else {
            forward!(@all self traffic (at, link, traffic));
        }
    }

    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.timer.event(event);
        if let Some(metrics) = &mut self.metrics {
            metrics.event(self.checks.view(), at, node, event);
        }
        forward!(@all self event (at, node, event));
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        if let Some(metrics) = &mut self.metrics {
            metrics.stored(at, node, bytes, segments);
        }
        forward!(@all self stored (at, node, bytes, segments));
    }

    fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        if let Some(metrics) = &mut self.metrics {
            metrics.carried(at, node, received, sent);
        }
        forward!(@all self carried (at, node, received, sent));
    }

    fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        forward!(@all self not_durable (at, node, partition, offsets.clone()));
    }

    forward! {
        fn tick(at: At, awaited: &[NodeId], hindered: &[NodeId]);
        fn segments(node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]);
        fn spins(at: At, node: NodeId, wakes: u32);
        fn response_anomaly(at: At, node: NodeId, client: NodeId, how: ResponseAnomaly);
        fn overdue(uid: Uid, due: SimTime);
        fn congested(at: At);
        fn offered(load: &OfferedLoad);
        fn wall_clock(node: NodeId, period: ClockPeriod);
        fn node_congested(at: At, node: NodeId, until: SimTime);
        fn link_changed(at: At, from: NodeId, to: NodeId, is_cut: bool);
    }

    fn wants_stored(&self) -> bool {
        self.metrics.as_ref().is_some_and(Gatherer::wants_stored)
    }

    fn settled(&self, now: At) -> Result<(), Vec<String>> {
        Observer::settled(&self.checks, now)
    }

    fn memory(&self) -> Option<u64> {
        self.checks.memory()
    }

    fn has_failed(&self) -> bool {
        let mut findings = self.checks.findings().kept().iter();
        findings.any(|finding| finding.ruling == Ruling::Violation && !self.tolerated.contains(&finding.check))
    }

    fn last_expiry(&self, now: At) -> Option<SimTime> {
        self.checks.last_expiry(now)
    }

    fn stores_to_search(&self) -> Vec<NodeId> {
        self.checks.stores_to_search()
    }

    fn awaits_outputs(&self, now: At) -> bool {
        self.checks.awaits_outputs(now)
    }

    fn invariant_input(&self, invariant: usize) -> Result<Vec<u8>, String> {
        self.checks.invariant_input(invariant)
    }

    fn is_settled(&self, now: At) -> bool {
        self.checks.is_settled(now)
    }
}
