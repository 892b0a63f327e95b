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
use super::spells::Spells;

/// Every list is in the order of time.
#[derive(Default)]
pub struct Handling {
    pub calls: Calls,
    pub spells: Spells,
    pub deliveries: SortedMap<TopicPartition, Vec<Delivery>>,
    /// The offsets that programs asked to commit, each with the index of its call.
    commits: SortedMap<TopicPartition, Vec<(Offset, usize)>>,
    pub assignments: Vec<Assignment>,
    pub incidents: Vec<Incident>,
    thread_stalls: Vec<(At, NodeId, ThreadStall)>,
    /// The topics that Metadata responses have called unknown, with the first time for each client.
    pub unknown_topics: SortedMap<(NodeId, String), At>,
    /// When Trial began to stop the programs for good.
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

/// A fault, or a time in which a process did not run.
pub struct Incident {
    pub node: NodeId,
    pub began: (At, Environment),
    pub ended: Option<(At, Environment)>,
}

impl Delivery {
    /// How many records were waiting for the consumer, if that is more than one that keeps up would find.
    pub fn backlog(&self) -> Option<u64> {
        const USUAL: i64 = 200;
        let waiting = self.high_watermark.0 - self.offsets.start.0;
        (waiting > USUAL).then_some(waiting as u64)
    }
}

impl Handling {
    /// The deliveries of a record.
    pub fn deliveries_of(&self, partition: TopicPartition, offset: Offset) -> impl Iterator<Item = &Delivery> {
        let all = self.deliveries.get(&partition).into_iter().flatten();
        all.filter(move |delivery| delivery.offsets.contains(&offset))
    }

    /// The requests to commit an offset of a partition, whether or not they succeeded.
    pub fn commits(&self, partition: TopicPartition) -> impl DoubleEndedIterator<Item = (Offset, &Call)> + Clone {
        let all = self.commits.get(&partition).into_iter().flatten();
        all.map(|(offset, index)| (*offset, &self.calls.all()[*index]))
    }

    /// When the receiver of a delivery can have worked on the record at `offset`, up to `limit`. Clients fetch
    /// ahead, so that begins with its last commit short of the record. It ends with its first commit past it, or with
    /// its process.
    pub fn work_on(&self, partition: TopicPartition, offset: Offset, delivery: &Delivery, limit: At) -> Range<At> {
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

    /// The stalls of a node's threads while it handled what it received at `time`. Those in the middle of some work
    /// come first, and among them the longest.
    pub fn stalls_at(&self, node: NodeId, time: SimTime) -> Vec<(At, &ThreadStall)> {
        /// Other stalls delay a record on its way to the application.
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

    /// The exits and pauses of a node's process after a moment.
    pub fn incidents_of(&self, node: NodeId, after: At) -> impl Iterator<Item = &Incident> {
        let all = self.incidents.iter();
        all.filter(move |incident| incident.node == node && incident.began.0 > after)
    }

    pub(super) fn asked(&mut self, at: At, link: Link, id: RequestId, request: &Request) {
        self.spells.asked(at.time, link.client, request.api_key());
        let Some(call) = self.calls.asked(at, link, id, request) else {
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
            self.spells.answered(at.time, link.client, ApiKey::Heartbeat, error);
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

    /// Applies a fact that was derived from the wire.
    pub(crate) fn apply(&mut self, at: At, node: NodeId, event: &Event) {
        let (partitions, is_gain) = match event {
            Event::PartitionsAssigned(fact) => (fact.partitions.clone(), true),
            Event::PartitionsRevoked(fact) => (fact.partitions.clone(), false),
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
