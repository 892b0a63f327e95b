//! Which process owned, received and committed which records, and what disturbed it.

use core::cmp::Reverse;
use core::ops::Range;

use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::sorted::{SortedMap, sort_by_key};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, Environment, Link, SimTime, ThreadStall};

use super::calls::{Call, Calls};
use super::request_periods::RequestPeriods;

/// The record of what the programs under test did. All lists are in chronological order.
#[derive(Default)]
pub struct Handling {
    pub calls: Calls,
    pub request_periods: RequestPeriods,
    pub deliveries: SortedMap<TopicPartition, Vec<Delivery>>,
    /// The offsets that programs asked to commit, each with the index of its call.
    commits: SortedMap<TopicPartition, Vec<(Offset, usize)>>,
    pub assignments: Vec<Assignment>,
    pub incidents: Vec<Incident>,
    thread_stalls: Vec<(At, NodeId, ThreadStall)>,
    /// When each client was first told by a Metadata response that a topic is unknown.
    pub unknown_topics: SortedMap<(NodeId, String), At>,
    /// When Trial began the final shutdown of the programs.
    pub stopping: Option<At>,
}

/// The records of one partition in a Fetch response.
pub struct Delivery {
    pub at: At,
    pub node: NodeId,
    pub broker: NodeId,
    pub offsets: Range<Offset>,
    pub high_watermark: Offset,
}

/// A member of a group gained or lost partitions.
pub struct Assignment {
    pub at: At,
    pub node: NodeId,
    pub partitions: Vec<TopicPartition>,
    pub is_gain: bool,
}

/// A fault, or a period in which a process was not running.
pub struct Incident {
    pub node: NodeId,
    pub began: (At, Environment),
    pub ended: Option<(At, Environment)>,
}

impl Delivery {
    /// The consumer's lag at this delivery, if it is larger than normal for a consumer that keeps up.
    pub fn backlog(&self) -> Option<u64> {
        const USUAL: i64 = 200;
        let waiting = self.high_watermark.0 - self.offsets.start.0;
        (waiting > USUAL).then_some(waiting as u64)
    }
}

impl Handling {
    pub fn deliveries_of(&self, partition: TopicPartition, offset: Offset) -> impl Iterator<Item = &Delivery> {
        let all = self.deliveries.get(&partition).into_iter().flatten();
        all.filter(move |delivery| delivery.offsets.contains(&offset))
    }

    /// The requests to commit an offset of a partition, whether or not they succeeded.
    pub fn commits(&self, partition: TopicPartition) -> impl DoubleEndedIterator<Item = (Offset, &Call)> + Clone {
        let all = self.commits.get(&partition).into_iter().flatten();
        all.map(|(offset, index)| (*offset, &self.calls.all()[*index]))
    }

    /// The period in which the receiver of `delivery` may have processed the record at `offset`. Clients fetch ahead,
    /// so the period starts at the last commit before the record. It ends at the first commit past the record, the
    /// process's exit or `limit`.
    pub fn processing_period(
        &self,
        partition: TopicPartition,
        offset: Offset,
        delivery: &Delivery,
        limit: At,
    ) -> Range<At> {
        let mut incidents = self.incidents_of(delivery.node, delivery.at);
        let exit = incidents.find(|incident| incident.began.1 != Environment::Paused);
        let mut work = delivery.at..exit.map_or(limit, |exit| limit.min(exit.began.0));
        let mut reached = delivery.offsets.start;
        for (committed, call) in self.commits(partition) {
            if call.client != delivery.node || !work.contains(&call.sent) {
                continue;
            }
            if committed > offset {
                work.end = call.sent;
            } else if committed > reached {
                reached = committed;
                work.start = call.sent;
            }
        }
        work
    }

    /// The stalls of a node's threads while it handled records received at `time`. Stalls in the middle of work sort
    /// before waits, then longest first.
    pub fn stalls_at(&self, node: NodeId, time: SimTime) -> Vec<(At, &ThreadStall)> {
        /// The time allowed for a fetched record to reach the application. A stall that starts within it delays the
        /// record.
        const HANDOVER: core::time::Duration = core::time::Duration::from_millis(100);
        let mut stalls = Vec::new();
        for (at, stalled, stall) in &self.thread_stalls {
            if *stalled == node && at.time <= time + HANDOVER && time <= at.time + stall.length {
                stalls.push((*at, stall));
            }
        }
        sort_by_key(&mut stalls, |(_, stall)| (stall.is_wait, Reverse(stall.length)));
        stalls
    }

    /// The exits and pauses of a node's process later than `after`.
    pub fn incidents_of(&self, node: NodeId, after: At) -> impl Iterator<Item = &Incident> {
        let all = self.incidents.iter();
        all.filter(move |incident| incident.node == node && incident.began.0 > after)
    }

    pub(super) fn on_request(&mut self, at: At, link: Link, id: RequestId, request: &Request) {
        self.request_periods.on_request(at.time, link.client, request.api_key());
        let Some(call) = self.calls.on_request(at, link, id, request) else {
            return;
        };
        let offsets = match request {
            Request::OffsetCommit(body) => &body.partitions,
            Request::TxnOffsetCommit(body) => &body.partitions,
            _ => return,
        };
        for (partition, committed) in offsets {
            self.commits
                .entry(*partition)
                .or_default()
                .push((committed.offset, call));
        }
    }

    pub(super) fn returned(&mut self, at: At, link: Link, id: RequestId, response: &Response) {
        self.calls.returned(at, link, id, response);
        if let Response::Heartbeat(body) = response {
            let error = Some(body.error).filter(|error| !error.is_ok());
            self.request_periods
                .on_response(at.time, link.client, ApiKey::Heartbeat, error);
        }
        let Response::Metadata(body) = response else { return };
        for topic in &body.topics {
            if topic.error == ErrorCode::UnknownTopicOrPartition {
                self.unknown_topics
                    .entry((link.client, topic.name.to_string()))
                    .or_insert(at);
            }
        }
    }

    /// Applies an event derived from network traffic.
    pub(crate) fn apply(&mut self, at: At, node: NodeId, event: &Event) {
        let (partitions, is_gain) = match event {
            Event::PartitionsAssigned(event) => (event.partitions.clone(), true),
            Event::PartitionsRevoked(event) => (event.partitions.clone(), false),
            _ => return,
        };
        if self.stopping.is_none() {
            self.assignments.push(Assignment {
                at,
                node,
                partitions,
                is_gain,
            });
        }
    }

    pub(super) fn environment_changed(&mut self, at: At, node: NodeId, event: &Environment) {
        use Environment as E;
        match event {
            E::Stopping => self.stopping = Some(at),
            _ if self.stopping.is_some() => {}
            E::ThreadStalled(stall) => self.thread_stalls.push((at, node, (**stall).clone())),
            E::Started | E::Resumed | E::FaultEnded(_) => {
                let is_ended = |incident: &&mut Incident| match (&incident.began.1, event) {
                    (E::FaultBegan(began, _), E::FaultEnded(ended)) => began == ended,
                    _ => incident.node == node,
                };
                let mut open = self
                    .incidents
                    .iter_mut()
                    .rev()
                    .filter(|incident| incident.ended.is_none());
                if let Some(incident) = open.find(is_ended) {
                    incident.ended = Some((at, event.clone()));
                }
            }
            E::FaultBegan(..)
            | E::Killed
            | E::PowerLost { .. }
            | E::DiskReplaced { .. }
            | E::DiskFailed { .. }
            | E::DiskFull { .. }
            | E::Ended
            | E::Failed(_)
            | E::Paused => self.incidents.push(Incident {
                node,
                began: (at, event.clone()),
                ended: None,
            }),
            _ => {}
        }
    }
}
