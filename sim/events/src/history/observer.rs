//! How checks and reports learn what happens in a trial while it runs.

use core::ops;

use broker_core::machine::RequestId;
use broker_core::protocol::{Request, Response};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;

use super::{At, ClockPeriod, Entry, Neglect, OfferedLoad, SimTime, Uid};

/// A connection and its ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Link {
    /// Counts the connections of a trial from 0.
    pub number: usize,
    /// Who has opened it, and sends requests.
    pub client: NodeId,
    /// Who answers them.
    pub server: NodeId,
}

/// What happens on a connection.
#[derive(Clone, Copy, Debug)]
pub enum Traffic<'a> {
    /// Its client begins to open it.
    Opened,
    /// Its client sends a request.
    Asked(RequestId, &'a Request),
    /// Its server reads the request.
    Received(RequestId),
    /// Its server sends an answer.
    Answered(RequestId, &'a Response),
    /// Its client gets the answer.
    Returned(RequestId, &'a Response),
    /// Its client closes it.
    Closed,
    /// Its client learns that it is broken.
    Lost,
    /// Its server closes it.
    HungUp,
    /// Its server learns that it is gone.
    Abandoned,
}

impl Traffic<'_> {
    /// Whether it has no content, or is about records that are written or read without an error: most of all traffic.
    #[inline]
    pub fn is_routine(self) -> bool {
        match self {
            Traffic::Received(_) | Traffic::Abandoned => true,
            Traffic::Asked(_, request) => matches!(request, Request::Produce(_) | Request::Fetch(_)),
            Traffic::Returned(_, response) => matches!(response, Response::Produce(_) | Response::Fetch(_)),
            Traffic::Answered(_, Response::Produce(body)) => {
                body.partitions.iter().all(|partition| partition.error.is_ok())
            }
            Traffic::Answered(_, Response::Fetch(body)) => {
                body.error.is_ok() && body.partitions.iter().all(|partition| partition.error.is_ok())
            }
            Traffic::Answered(..) | Traffic::Opened | Traffic::Closed | Traffic::Lost | Traffic::HungUp => false,
        }
    }
}

/// Who wants to know what happens, as it happens.
pub trait Observer {
    /// A machine stated a fact.
    fn fact(&mut self, at: At, node: NodeId, event: &Event);
    /// A line was added to the history.
    fn entry(&mut self, entry: &Entry);

    /// A machine has just stated that these offsets of a log are durable, and its disk has not synced them.
    fn not_durable(&mut self, _at: At, _node: NodeId, _partition: TopicPartition, _offsets: ops::Range<Offset>) {}

    /// These segments are on the disk of a node that starts, or has just lost power: each with its log and its base offset, in order.
    fn segments(&mut self, _node: NodeId, _segments: &[(TopicPartition, Offset, Bytes)]) {}

    /// The same one by one, for an observer that need not have a whole disk in memory.
    fn scan_segments(&mut self, node: NodeId, segments: &mut dyn Iterator<Item = (TopicPartition, Offset, Bytes)>) {
        self.segments(node, &Vec::from_iter(segments));
    }

    /// How the wall clock of a node runs. Called at the start, and whenever a fault changes its clocks.
    fn wall_clock(&mut self, _node: NodeId, _period: ClockPeriod) {}

    /// A record was due at this time, but its producer's program could not hand it over until later.
    fn overdue(&mut self, _uid: Uid, _due: SimTime) {}

    /// A machine was woken so often within a second, and did nothing.
    fn spins(&mut self, _at: At, _node: NodeId, _wakes: u32) {}

    /// The trial has ended, and this was its load.
    fn offered(&mut self, _load: &OfferedLoad) {}

    /// A node treated a request of a client in a way that clients do not expect.
    fn neglected(&mut self, _at: At, _node: NodeId, _client: NodeId, _how: Neglect) {}

    /// Something happened on a connection. What [is routine](Traffic::is_routine) may be seen ahead of earlier facts, and
    /// of offset commits on other connections.
    fn traffic(&mut self, _at: At, _link: Link, _traffic: Traffic<'_>) {}

    /// About a second has passed, and no machine is in the middle of a step. These consumers are waited for by their programs, and
    /// have nothing for them; and something is wrong with the links, disks or clocks of those nodes.
    fn look(&mut self, _at: At, _awaited: &[NodeId], _hindered: &[NodeId]) {}

    /// The files of a node take up this many bytes of its disk from now on; so many of them are segments.
    fn stored(&mut self, _at: At, _node: NodeId, _bytes: u64, _segments: u64) {}

    /// The network card of a broker or controller has carried so many bytes since the trial began. Called every half
    /// second, and at the end.
    fn carried(&mut self, _at: At, _node: NodeId, _received: u64, _sent: u64) {}

    /// Whether to call [`Observer::stored`], which is due at every write, and [`Observer::carried`]. Asked once, at the start.
    fn wants_stored(&self) -> bool {
        true
    }

    /// A network card, a processor or a disk has more to do than it can: what reaches it waits, until this time at least.
    fn congested(&mut self, _at: At) {}

    /// The same with the node that has to wait, from `at` on. By default it calls [`Observer::congested`].
    fn node_congested(&mut self, at: At, _node: NodeId, until: SimTime) {
        self.congested(At { time: until, ..at });
    }

    /// A fault has cut the link from one node to another, or the last such fault has ended.
    fn link_changed(&mut self, _at: At, _from: NodeId, _to: NodeId, _is_cut: bool) {}

    /// Whether the healed cluster has settled; if not, what is still missing, line by line. Asked now and then
    /// after the heal, once all sends have ended; the run ends with the first `Ok`. An observer that waits for
    /// nothing is settled at once.
    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        Ok(())
    }

    /// When the last of the timers expires that keep the trial from settling. The default `settle` counts from then.
    fn last_expiry(&self, _now: At) -> Option<SimTime> {
        None
    }

    /// The servers in which inputs without an output may have ended.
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

    /// About how many bytes it keeps of the history. With `None`, the world assumes that it keeps everything.
    fn memory(&self) -> Option<u64> {
        None
    }

    /// The standard input for the invariant with this index in the scenario.
    fn invariant_input(&self, _invariant: usize) -> Result<Vec<u8>, String> {
        Err("has no records to read".to_owned())
    }

    /// [`Observer::settled`] without the reasons. This is asked ten times a simulated second, and for the reasons
    /// only when time is up.
    fn is_settled(&self, now: At) -> bool {
        self.settled(now).is_ok()
    }
}
