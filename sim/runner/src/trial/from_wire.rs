//! Restricts a trial's observers to what the wire and the servers reveal.

use core::ops::Range;

use broker_core::protocol::{Request, Response};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_check::Derived;
use sim_events::history::{
    At, ClockPeriod, Entry, Link, Observer, OfferedLoad, ResponseAnomaly, SimTime, Traffic, Uid,
};

use super::fan_out::FanOut;
use crate::observers::observation::Observation;

/// Replaces clients' own reports with the history that the checks derive from their traffic.
pub(super) struct FromWire {
    observers: FanOut,
    /// The link numbers of the connections between servers. Observers see only these links, renumbered without gaps.
    server_links: Vec<usize>,
    /// Only set in a trial with real clients.
    pub observation: Option<Observation>,
    first_client: NodeId,
}

impl FromWire {
    pub fn new(observers: FanOut, first_client: NodeId) -> FromWire {
        FromWire {
            observers,
            server_links: Vec::new(),
            observation: None,
            first_client,
        }
    }

    pub fn finish(mut self) -> FanOut {
        self.observers.checks.close_wire();
        self.pass_on_derived();
        self.observers
    }

    fn is_server(&self, node: NodeId) -> bool {
        node < self.first_client
    }

    fn pass_on_derived(&mut self) {
        for derived in self.observers.checks.take_derived() {
            match derived {
                Derived::Entry(entry) => self.observers.entry(&entry),
                Derived::Stamp(partition, timestamp) => {
                    if let Some(send_times) = &mut self.observers.send_times {
                        send_times.stamp(partition, timestamp);
                    }
                }
                Derived::Event(at, node, event) => self.observers.event(at, node, &event),
            }
        }
    }
}

#[deny(
    clippy::missing_trait_methods,
    reason = "a callback that is not forwarded is lost silently"
)]
impl Observer for FromWire {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        if self.is_server(node) {
            self.observation
                .iter_mut()
                .for_each(|observation| observation.event(event));
            self.observers.checks.server_event(at, node, event);
            self.observers.event(at, node, event);
            self.pass_on_derived();
        }
    }

    /// In a trial that is judged from the wire, the world writes only environment entries.
    fn entry(&mut self, entry: &Entry) {
        self.observation
            .iter_mut()
            .for_each(|observation| observation.entry(entry));
        self.observers.entry(entry);
        self.pass_on_derived();
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if self.is_server(link.client) {
            if matches!(traffic, Traffic::Opened) {
                self.server_links.push(link.number);
            }
            let number = self.server_links.partition_point(|number| *number < link.number);
            return self.observers.traffic(at, Link { number, ..link }, traffic);
        }
        if let Some(metrics) = &mut self.observers.metrics {
            metrics.traffic(self.observers.checks.view(), at, link, traffic);
        }
        if let Some(timeline) = &mut self.observers.timeline {
            timeline.traffic(at, link, traffic);
        }
        if let (Some(observation), Traffic::Requested(_, request)) = (&mut self.observation, traffic) {
            observation.on_request(at, link.client, request);
        }
        if let Traffic::Requested(_, Request::ApiVersions(body)) = traffic
            && let Some(send_times) = &mut self.observers.send_times
        {
            send_times.library(link, &body.client_software_name);
        }
        if let Traffic::Returned(_, Response::ShareFetch(body)) = traffic
            && body.partitions.iter().any(|result| !result.acquired.is_empty())
        {
            self.observers.causes.acquired(link.client);
        }
        self.observers.checks.client_traffic(at, link, traffic);
        self.pass_on_derived();
    }

    fn wall_clock(&mut self, node: NodeId, period: ClockPeriod) {
        self.observers.wall_clock(node, period);
    }

    /// The wire does not show when a record was due.
    fn overdue(&mut self, _uid: Uid, _due: SimTime) {}

    fn offered(&mut self, load: &OfferedLoad) {
        self.observers.offered(load);
    }

    fn spins(&mut self, at: At, node: NodeId, wakes: u32) {
        if self.is_server(node) {
            self.observers.spins(at, node, wakes);
        }
    }

    /// Forwarded only for connections from servers, because a real client may abandon a connection at any time.
    fn response_anomaly(&mut self, at: At, node: NodeId, client: NodeId, how: ResponseAnomaly) {
        if self.is_server(client) {
            self.observers.response_anomaly(at, node, client, how);
        }
    }

    fn not_durable(&mut self, at: At, node: NodeId, partition: TopicPartition, offsets: Range<Offset>) {
        self.observers.not_durable(at, node, partition, offsets);
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.observers.segments(node, segments);
    }

    fn scan_segments(&mut self, node: NodeId, segments: &mut dyn Iterator<Item = (TopicPartition, Offset, Bytes)>) {
        self.observers.scan_segments(node, segments);
    }

    fn tick(&mut self, at: At, _awaited: &[NodeId], hindered: &[NodeId]) {
        self.observers.tick(at, &[], hindered);
    }

    fn stored(&mut self, at: At, node: NodeId, bytes: u64, segments: u64) {
        self.observers.stored(at, node, bytes, segments);
    }

    fn carried(&mut self, at: At, node: NodeId, received: u64, sent: u64) {
        self.observers.carried(at, node, received, sent);
    }

    fn wants_stored(&self) -> bool {
        self.observers.wants_stored()
    }

    fn congested(&mut self, at: At) {
        self.observers.congested(at);
    }

    fn node_congested(&mut self, at: At, node: NodeId, until: SimTime) {
        self.observers.node_congested(at, node, until);
    }

    fn link_changed(&mut self, at: At, from: NodeId, to: NodeId, is_cut: bool) {
        self.observers.link_changed(at, from, to, is_cut);
    }

    fn settled(&self, now: At) -> Result<(), Vec<String>> {
        self.observers.settled(now)
    }

    fn memory(&self) -> Option<u64> {
        self.observers.memory()
    }

    fn has_failed(&self) -> bool {
        self.observers.has_failed()
    }

    fn last_expiry(&self, now: At) -> Option<SimTime> {
        self.observers.last_expiry(now)
    }

    fn stores_to_search(&self) -> Vec<NodeId> {
        self.observers.stores_to_search()
    }

    fn awaits_outputs(&self, now: At) -> bool {
        self.observers.awaits_outputs(now)
    }

    fn invariant_input(&self, invariant: usize) -> Result<Vec<u8>, String> {
        self.observers.invariant_input(invariant)
    }

    fn is_settled(&self, now: At) -> bool {
        self.observers.is_settled(now)
    }
}
