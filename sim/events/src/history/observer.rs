//! The callbacks through which checks and reports follow a running trial.

use core::ops;

use broker_core::machine::RequestId;
use broker_core::protocol::{Request, Response};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;

use super::{At, ClockPeriod, Entry, OfferedLoad, ResponseAnomaly, SimTime, Uid};

/// A connection and its two ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Link {
    /// The connection's number within the trial, from 0.
    pub number: usize,
    /// The node that opened the connection and sends requests.
    pub client: NodeId,
    /// The node that responds to the requests.
    pub server: NodeId,
}

/// An event on a connection.
#[derive(Clone, Copy, Debug)]
pub enum Traffic<'a> {
    /// The client starts to open the connection.
    Opened,
    /// The client sends a request.
    Requested(RequestId, &'a Request),
    /// The server reads the request.
    Received(RequestId),
    /// The server sends a response.
    Responded(RequestId, &'a Response),
    /// The client receives the response.
    Returned(RequestId, &'a Response),
    /// The client closes the connection.
    Closed,
    /// The client learns that the connection is broken.
    Lost,
    /// The server closes the connection.
    ClosedByServer,
    /// The server learns that the connection is gone.
    Abandoned,
}

impl Traffic<'_> {
    /// Whether the event carries no message, or is error-free Produce or Fetch traffic. Most traffic is routine.
    #[inline]
    pub fn is_routine(self) -> bool {
        match self {
            Traffic::Received(_) | Traffic::Abandoned => true,
            Traffic::Requested(_, request) => matches!(request, Request::Produce(_) | Request::Fetch(_)),
            Traffic::Returned(_, response) => matches!(response, Response::Produce(_) | Response::Fetch(_)),
            Traffic::Responded(_, Response::Produce(body)) => {
                body.partitions.iter().all(|partition| partition.error.is_ok())
            }
            Traffic::Responded(_, Response::Fetch(body)) => {
                body.error.is_ok() && body.partitions.iter().all(|partition| partition.error.is_ok())
            }
            Traffic::Responded(..) | Traffic::Opened | Traffic::Closed | Traffic::Lost | Traffic::ClosedByServer => {
                false
            }
        }
    }
}

/// Receives the events of a trial as they happen.
pub trait Observer {
    /// A node's state machine reported an event.
    fn event(&mut self, at: At, node: NodeId, event: &Event);
    /// An entry was added to the history.
    fn entry(&mut self, entry: &Entry);

    /// A node has just reported these offsets of a log as durable, although its disk has not synced them.
    fn not_durable(&mut self, _at: At, _node: NodeId, _partition: TopicPartition, _offsets: ops::Range<Offset>) {}

    /// The segments on the disk of a node that is starting or has just lost power, in order, each with its partition
    /// and base offset.
    fn segments(&mut self, _node: NodeId, _segments: &[(TopicPartition, Offset, Bytes)]) {}

    /// Like [`Observer::segments`], but streamed, so that the observer need not hold a whole disk in memory.
    fn scan_segments(&mut self, node: NodeId, segments: &mut dyn Iterator<Item = (TopicPartition, Offset, Bytes)>) {
        self.segments(node, &Vec::from_iter(segments));
    }

    /// Reports the reading and rate of a node's wall clock. Called at the start, and whenever a fault changes the
    /// node's clocks.
    fn wall_clock(&mut self, _node: NodeId, _period: ClockPeriod) {}

    /// A record was scheduled for `due`, but the program could not hand it to its producer until later.
    fn overdue(&mut self, _uid: Uid, _due: SimTime) {}

    /// A node's state machine is busy-looping: it was woken `wakes` times within a second, and did nothing.
    fn spins(&mut self, _at: At, _node: NodeId, _wakes: u32) {}

    /// Reports the load that was offered, at the end of the trial.
    fn offered(&mut self, _load: &OfferedLoad) {}

    /// A node mishandled a client's request: it responded out of order, timed it out early, or never responded.
    fn response_anomaly(&mut self, _at: At, _node: NodeId, _client: NodeId, _anomaly: ResponseAnomaly) {}

    /// Reports an event on a connection. [Routine](Traffic::is_routine) traffic may be delivered ahead of earlier node
    /// events, and of offset commits on other connections.
    fn traffic(&mut self, _at: At, _link: Link, _traffic: Traffic<'_>) {}

    /// Called about once a second, between the state machines' steps. `awaited` lists the consumers whose programs are
    /// waiting in a poll and get no records. `hindered` lists the nodes with an active link, disk or clock fault.
    fn tick(&mut self, _at: At, _awaited: &[NodeId], _hindered: &[NodeId]) {}

    /// A node's files now take up `bytes` bytes of its disk, of which `segments` bytes are log segments.
    fn stored(&mut self, _at: At, _node: NodeId, _bytes: u64, _segments: u64) {}

    /// The total bytes that a broker's or controller's network card has received and sent so far. Called every half
    /// second, and at the end.
    fn carried(&mut self, _at: At, _node: NodeId, _received: u64, _sent: u64) {}

    /// Whether to call [`Observer::stored`], which happens on every write, and [`Observer::carried`]. Queried once, at
    /// the start.
    fn wants_stored(&self) -> bool {
        true
    }

    /// A network card, CPU or disk is overloaded, so new work queues until at least the time in `at`.
    fn congested(&mut self, _at: At) {}

    /// Reports that `node` must wait for an overloaded resource from `at` until `until`. By default this calls
    /// [`Observer::congested`].
    fn node_congested(&mut self, at: At, _node: NodeId, until: SimTime) {
        self.congested(At { time: until, ..at });
    }

    /// A fault has cut the link from one node to another, or the last such fault has ended.
    fn link_changed(&mut self, _at: At, _from: NodeId, _to: NodeId, _is_cut: bool) {}

    /// Returns `Ok` once the cluster has settled, and otherwise one line for each thing still outstanding. Polled after
    /// all faults and sends have ended, and the trial ends at the first `Ok`. By default, an observer is settled at
    /// once.
    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        Ok(())
    }

    /// The expiry of the last timer that keeps the trial from settling. The default `settle` period is counted from
    /// then.
    fn last_expiry(&self, _now: At) -> Option<SimTime> {
        None
    }

    /// The servers to search for inputs that have no output, since they may have ended up there.
    fn stores_to_search(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Whether real programs that have caught up should keep running, because outputs may still follow.
    fn awaits_outputs(&self, _now: At) -> bool {
        false
    }

    /// Whether the trial has a violation that fails it, whatever happens next.
    fn has_failed(&self) -> bool {
        false
    }

    /// The approximate number of bytes of history that the observer retains. With `None`, the world assumes that it
    /// retains everything.
    fn memory(&self) -> Option<u64> {
        None
    }

    /// The standard input for the invariant with this index in the scenario.
    fn invariant_input(&self, _invariant: usize) -> Result<Vec<u8>, String> {
        Err("has no records to read".to_owned())
    }

    /// Like [`Observer::settled`], without building the reasons. This is polled ten times per simulated second, whereas
    /// the reasons are needed only when time is up.
    fn is_settled(&self, now: At) -> bool {
        self.settled(now).is_ok()
    }
}
