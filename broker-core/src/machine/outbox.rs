//! The context that a machine passes to its modules, with its output queue and its outbound connections.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::panic::{RefUnwindSafe, UnwindSafe};
use core::time::Duration;

use bytes::Bytes;

use super::{Channel, ConnectionId, HaltReason, Instant, Now, Output, ReplyTo, RequestId};
#[cfg(test)]
use super::{CloseReason, Input};
use crate::backoff::Backoff;
use crate::disk::{DiskOp, FileName, OpId};
#[cfg(test)]
use crate::protocol::ApiVersionsResponse;
use crate::protocol::{ErrorCode, Request, Response};
use crate::random::Random;
use crate::sorted::SortedMap;
use crate::trace::{Branch, Event};
use crate::types::{ClientId, Endpoint, Listener, NodeId, Timestamp};

/// The context that a machine passes to its modules for one input: the time, randomness and the output queue.
pub struct Context<'a> {
    /// The node's monotonic clock at this input.
    pub now: Instant,
    /// The node's wall clock at this input.
    pub wall: Timestamp,
    /// The node's own stream of randomness.
    pub rng: &'a mut Random,
    pub out: &'a mut Outbox,
}

impl<'a> Context<'a> {
    /// Creates the context for an input that arrived at `now`.
    #[inline]
    pub fn new(now: Now, rng: &'a mut Random, out: &'a mut Outbox) -> Context<'a> {
        let Now { monotonic, wall } = now;
        Context {
            now: monotonic,
            wall,
            rng,
            out,
        }
    }
}

/// Builds an event on demand. The bounds preserve the auto traits of [`Outbox`].
type LazyEvent = Box<dyn FnOnce() -> Event + Send + Sync + UnwindSafe + RefUnwindSafe>;

/// A machine's output queue, the counters that allocate request and operation ids, and its outbound connections.
#[derive(Default)]
pub struct Outbox {
    queue: VecDeque<Output>,
    /// Events that are built only when polled, each with the number of outputs in `queue` that precede it.
    lazy_events: VecDeque<(usize, LazyEvent)>,
    /// The requests that got a response, queued for [`Outbox::next_responded`].
    responded: VecDeque<(ConnectionId, RequestId)>,
    /// The inbound connections that this machine closed, queued for [`Outbox::next_hung_up`].
    hung_up: VecDeque<ConnectionId>,
    /// The inbound connections to stop reading from, and until when, queued for [`Outbox::next_muted`].
    muted: VecDeque<(ConnectionId, Instant)>,
    requests: u64,
    operations: u64,
    connections: Connections,
    client_id: Option<ClientId>,
    /// The known addresses of other nodes.
    addresses: SortedMap<(NodeId, Listener), Endpoint>,
}

/// The outbound connections, at most one per peer and channel, in the order in which they were opened.
struct Connections {
    opened: u64,
    open: Vec<Open>,
    /// The number of connections in `open` that are not established yet.
    connecting: usize,
    /// The connection setup timeout, which grows with consecutive failures.
    set_up_timeout: Backoff,
    /// The number of consecutive failed connection attempts.
    failures: SortedMap<(NodeId, Channel), u32>,
    timed_out: VecDeque<(NodeId, Channel)>,
}

struct Open {
    number: u64,
    peer: NodeId,
    channel: Channel,
    /// The setup deadline. `None` once the connection is established.
    give_up_at: Option<Instant>,
}

impl Default for Connections {
    fn default() -> Connections {
        Connections {
            opened: 0,
            open: Vec::new(),
            connecting: 0,
            set_up_timeout: Backoff::from_millis(10_000, 30_000),
            failures: SortedMap::new(),
            timed_out: VecDeque::new(),
        }
    }
}

impl Connections {
    fn to(&self, channel: Channel, peer: NodeId) -> Option<usize> {
        let mut open = self.open.iter();
        open.position(|open| open.peer == peer && open.channel == channel)
    }

    fn named(&self, connection: ConnectionId) -> Option<usize> {
        let ConnectionId::Outbound(number) = connection else {
            return None;
        };
        self.open.iter().position(|open| open.number == number)
    }

    /// Removes a connection. If it was never established, that counts as a failure and raises the next setup timeout
    /// (Kafka's `ClusterConnectionStates.disconnected`).
    fn remove(&mut self, index: usize) -> Open {
        let open = self.open.remove(index);
        if open.give_up_at.is_some() {
            self.connecting -= 1;
            let failures = self.failures.entry((open.peer, open.channel)).or_default();
            *failures = failures.saturating_add(1);
        }
        open
    }
}

impl Context<'_> {
    /// Queues a request to `to` and returns its id. Opens a connection for the channel if there is none.
    #[inline]
    pub fn request(&mut self, channel: Channel, to: NodeId, body: Request) -> RequestId {
        let number = self.connect(channel, to);
        self.out.requests += 1;
        let (connection, id) = (ConnectionId::Outbound(number), RequestId(self.out.requests));
        self.out.queue.push_back(Output::Request { connection, id, body });
        id
    }

    /// Opens a connection to `to` on this channel unless there is one, and returns its number.
    #[inline]
    pub(crate) fn connect(&mut self, channel: Channel, to: NodeId) -> u64 {
        let connections = &self.out.connections;
        match connections.to(channel, to) {
            Some(index) => connections.open[index].number,
            None => self.open(channel, to),
        }
    }

    #[cold]
    fn open(&mut self, channel: Channel, to: NodeId) -> u64 {
        let connections = &mut self.out.connections;
        connections.opened += 1;
        connections.connecting += 1;
        let number = connections.opened;
        let failures = connections.failures.get(&(to, channel)).copied();
        let timeout = connections.set_up_timeout.after(failures.unwrap_or(0), self.rng);
        connections.open.push(Open {
            number,
            peer: to,
            channel,
            give_up_at: Some(self.now + timeout),
        });
        let endpoint = self.out.addresses.get(&(to, channel.listener())).copied();
        self.out.queue.push_back(Output::Open {
            connection: ConnectionId::Outbound(number),
            to,
            endpoint,
            client_id: self.out.client_id.clone(),
        });
        number
    }
}

impl Outbox {
    /// An outbox whose connection setup timeout starts at `initial`, and doubles with each consecutive failure up to
    /// `max` (`socket.connection.setup.timeout.ms` and `.max.ms`; KIP-601). The default is Kafka's 10 s and 30 s.
    pub fn with_set_up_timeout(initial: Duration, max: Duration) -> Outbox {
        let mut out = Outbox::default();
        out.connections.set_up_timeout = Backoff { initial, max };
        out
    }

    pub fn with_client_id(mut self, client_id: ClientId) -> Outbox {
        self.client_id = Some(client_id);
        self
    }

    /// Records a node's address, for the connections opened from now on.
    pub fn learn(&mut self, node: NodeId, listener: Listener, endpoint: Endpoint) {
        self.addresses.insert((node, listener), endpoint);
    }

    /// Marks a connection as established, and returns its peer and channel. `None` if it already was, or the machine
    /// has closed it.
    pub fn connected(&mut self, connection: ConnectionId) -> Option<(NodeId, Channel)> {
        let index = self.connections.named(connection)?;
        let open = &mut self.connections.open[index];
        open.give_up_at.take()?;
        self.connections.connecting -= 1;
        self.connections.failures.remove(&(open.peer, open.channel));
        Some((open.peer, open.channel))
    }

    /// The earliest setup deadline of the connections that are not established yet.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        // Fast path: this is called constantly, and connections are rarely being set up.
        if self.connections.connecting == 0 {
            return None;
        }
        self.connections.open.iter().filter_map(|open| open.give_up_at).min()
    }

    /// Closes the connection to `to` on this channel, if there is one. Its requests may still arrive, but their
    /// responses never do. The next request opens a new connection.
    pub fn disconnect(&mut self, channel: Channel, to: NodeId) {
        if let Some(index) = self.connections.to(channel, to) {
            let Open { number, .. } = self.connections.remove(index);
            let connection = ConnectionId::Outbound(number);
            self.queue.push_back(Output::Close { connection });
        }
    }

    /// Closes the connection to `to` on this channel because a request timed out. All modules that use the channel
    /// learn of the closure through [`Outbox::next_timed_out`], and must not send on a new connection until they have.
    pub fn time_out(&mut self, channel: Channel, to: NodeId) {
        if self.connections.to(channel, to).is_some() {
            self.disconnect(channel, to);
            self.connections.timed_out.push_back((to, channel));
        }
    }

    /// The next connection that was closed because a request or its setup timed out.
    #[inline]
    pub fn next_timed_out(&mut self, now: Instant) -> Option<(NodeId, Channel)> {
        if self.connections.connecting > 0 {
            self.time_out_set_up(now);
        }
        self.connections.timed_out.pop_front()
    }

    #[cold]
    fn time_out_set_up(&mut self, now: Instant) {
        let mut open = self.connections.open.iter();
        let late = open.find(|open| open.give_up_at.is_some_and(|at| at <= now));
        if let Some((channel, peer)) = late.map(|open| (open.channel, open.peer)) {
            self.reached(Branch::SetUpTimedOut);
            self.time_out(channel, peer);
        }
    }

    /// The peer and channel of an outbound connection. `None` if it is closed.
    pub fn peer(&self, connection: ConnectionId) -> Option<(NodeId, Channel)> {
        let Open { peer, channel, .. } = self.connections.open[self.connections.named(connection)?];
        Some((peer, channel))
    }

    /// Removes a connection that the host reports as closed, and returns its peer and channel. `None` if the machine
    /// had already closed it.
    pub fn closed(&mut self, connection: ConnectionId) -> Option<(NodeId, Channel)> {
        let index = self.connections.named(connection)?;
        let Open { peer, channel, .. } = self.connections.remove(index);
        Some((peer, channel))
    }

    /// Closes an inbound connection. The machine learns of it through [`Outbox::next_hung_up`].
    pub fn hang_up(&mut self, connection: ConnectionId) {
        self.hung_up.push_back(connection);
        self.queue.push_back(Output::Close { connection });
    }

    /// The next connection that a module has closed.
    #[inline]
    pub fn next_hung_up(&mut self) -> Option<ConnectionId> {
        self.hung_up.pop_front()
    }

    /// Stops reading from an inbound connection until `until`. The machine learns of it through [`Outbox::next_muted`].
    pub(crate) fn mute(&mut self, connection: ConnectionId, until: Instant) {
        self.muted.push_back((connection, until));
    }

    #[inline]
    pub(crate) fn next_muted(&mut self) -> Option<(ConnectionId, Instant)> {
        self.muted.pop_front()
    }

    /// Queues a response.
    #[inline]
    pub fn respond(&mut self, to: ReplyTo, body: Response) {
        self.responded.push_back((to.connection, to.id));
        self.queue.push_back(Output::Response { to, body });
    }

    /// Responds to all of `request` with `error`.
    pub(crate) fn refuse(&mut self, to: ReplyTo, request: &Request, error: ErrorCode) {
        self.respond(to, request.error_response(error));
    }

    /// The responses that the host has not taken yet.
    pub(crate) fn responses_mut(&mut self) -> impl Iterator<Item = (ReplyTo, &mut Response)> {
        self.queue.iter_mut().filter_map(|output| match output {
            Output::Response { to, body } => Some((*to, body)),
            _ => None,
        })
    }

    /// Whether this request got a response that [`Outbox::next_responded`] has not reported yet.
    #[inline]
    pub fn has_responded(&self, connection: ConnectionId, id: RequestId) -> bool {
        self.responded.contains(&(connection, id))
    }

    /// Takes the next request that got a response.
    #[inline]
    pub fn next_responded(&mut self) -> Option<(ConnectionId, RequestId)> {
        self.responded.pop_front()
    }

    /// Queues a disk operation and returns its id.
    #[inline]
    pub fn disk(&mut self, what: DiskOp) -> OpId {
        self.operations += 1;
        let op = OpId(self.operations);
        self.queue.push_back(Output::Disk { op, what });
        op
    }

    /// Queues a [`DiskOp::Replace`] and returns its id.
    pub(crate) fn replace_file(&mut self, file: FileName, bytes: Bytes) -> OpId {
        self.disk(DiskOp::Replace { file, bytes })
    }

    /// Queues a [`DiskOp::Remove`].
    pub(crate) fn remove_file(&mut self, file: FileName) {
        self.disk(DiskOp::Remove { file });
    }

    /// Emits an event.
    #[inline]
    pub fn trace(&mut self, event: Event) {
        self.queue.push_back(Output::Trace(event));
    }

    /// Emits an event that is too large to keep in the queue, and so is built only when polled.
    pub(crate) fn trace_lazily(&mut self, event: LazyEvent) {
        self.lazy_events.push_back((self.queue.len(), event));
    }

    /// Reports that a rare branch was taken, for coverage.
    pub fn reached(&mut self, branch: Branch) {
        self.trace(Event::Branch(branch));
    }

    /// Asks the host to open or close the broker's listener.
    pub fn listen(&mut self, is_open: bool) {
        self.queue.push_back(Output::Listen { is_open });
    }

    /// Asks the host to stop the node.
    pub fn halt(&mut self, reason: HaltReason) {
        self.queue.push_back(Output::Halt { reason });
    }

    /// The next output, in the order in which they were queued.
    #[inline]
    pub fn poll(&mut self) -> Option<Output> {
        if !self.lazy_events.is_empty() {
            return self.poll_with_lazy_events();
        }
        self.queue.pop_front()
    }

    #[cold]
    fn poll_with_lazy_events(&mut self) -> Option<Output> {
        if let Some((0, _)) = self.lazy_events.front() {
            return self.lazy_events.pop_front().map(|(_, event)| Output::Trace(event()));
        }
        for (ahead, _) in &mut self.lazy_events {
            *ahead -= 1;
        }
        self.queue.pop_front()
    }
}

/// For tests: tracks the peer of each connection that a machine has opened.
#[cfg(test)]
#[derive(Default)]
pub(crate) struct Peers(SortedMap<ConnectionId, (NodeId, Option<Endpoint>)>);

#[cfg(test)]
impl Peers {
    /// Consumes the outputs that only manage connections, including ApiVersions requests, and returns any other.
    pub(crate) fn follow(&mut self, output: Output) -> Option<Output> {
        match output {
            Output::Open {
                connection,
                to,
                endpoint,
                ..
            } => {
                self.0.insert(connection, (to, endpoint));
                None
            }
            Output::Close { .. } => None,
            Output::Request {
                body: Request::ApiVersions(_),
                ..
            } => None,
            other => Some(other),
        }
    }

    /// The immediate reply to an output of a client that is connecting: `Connected`, or the ApiVersions response.
    pub(crate) fn set_up(output: &Output) -> Option<Input> {
        Peers::set_up_except(output, &[])
    }

    /// Like [`Peers::set_up`], but the peers in `refusing` refuse connections.
    pub(crate) fn set_up_except(output: &Output, refusing: &[NodeId]) -> Option<Input> {
        match output {
            Output::Open { connection, to, .. } if refusing.contains(to) => Some(Input::Closed {
                connection: *connection,
                reason: CloseReason::Refused,
            }),
            Output::Open {
                connection,
                endpoint: Some(_),
                ..
            } => Some(Input::Connected {
                connection: *connection,
            }),
            Output::Request {
                connection,
                id,
                body: Request::ApiVersions(_),
            } => Some(Input::Response {
                connection: *connection,
                id: *id,
                body: ApiVersionsResponse::of(Listener::Broker).into(),
            }),
            _ => None,
        }
    }

    /// The peer at the other end.
    pub(crate) fn of(&self, connection: ConnectionId) -> NodeId {
        self.0[&connection].0
    }

    /// The address that the connection was opened to. `None` if the machine did not know it.
    pub(crate) fn endpoint(&self, connection: ConnectionId) -> Option<Endpoint> {
        self.0[&connection].1
    }

    /// A `Closed` input for every connection that was ever opened to `peer`.
    pub(crate) fn lost(&self, peer: NodeId) -> Vec<Input> {
        let to_peer = self.0.iter().filter(|(_, (to, _))| *to == peer);
        let closed = |(connection, _): (&ConnectionId, &(NodeId, Option<Endpoint>))| Input::Closed {
            connection: *connection,
            reason: CloseReason::Lost,
        };
        to_peer.map(closed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    const PEER: NodeId = NodeId(2);
    const NOW: Instant = Instant(1_000_000_000);

    fn send(out: &mut Outbox, channel: Channel, now: Instant) {
        let mut rng = Random::new(1, "outbox");
        let mut cx = Context::new(Now::at(now), &mut rng, out);
        cx.request(channel, PEER, fixtures::metadata(None).into());
    }

    /// Sends a request to [`PEER`], and returns the connections that this opened and the one that was used.
    fn request(out: &mut Outbox, channel: Channel) -> (Vec<ConnectionId>, ConnectionId) {
        send(out, channel, NOW);
        let mut opened = Vec::new();
        loop {
            match out.poll() {
                Some(Output::Open { connection, to, .. }) if to == PEER => opened.push(connection),
                Some(Output::Request { connection, .. }) => return (opened, connection),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn a_connection_goes_to_where_its_purpose_is_listened_for() {
        let mut out = Outbox::default();
        let brokers = Endpoint::of(PEER, Listener::Broker);
        let endpoint_of = |out: &mut Outbox, channel| {
            send(out, channel, NOW);
            match out.poll() {
                Some(Output::Open { endpoint, .. }) => out.poll().and(endpoint),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(endpoint_of(&mut out, Channel::Client), None, "nobody has said where");
        out.learn(PEER, Listener::Broker, brokers);
        assert_eq!(endpoint_of(&mut out, Channel::Fetcher(0)), Some(brokers));
        assert_eq!(
            endpoint_of(&mut out, Channel::Raft),
            None,
            "its controller listens elsewhere"
        );
        let moved = Endpoint {
            port: 19_093,
            ..brokers
        };
        out.learn(PEER, Listener::Controller, moved);
        assert_eq!(endpoint_of(&mut out, Channel::Forwarding), Some(moved));
    }

    #[test]
    fn each_purpose_has_a_connection_and_a_closed_one_is_nobodys() {
        let mut out = Outbox::default();
        let [first, second, third] = [1, 2, 3].map(ConnectionId::Outbound);
        assert_eq!(request(&mut out, Channel::Raft), ([first].into(), first));
        assert_eq!(request(&mut out, Channel::Raft), (Vec::new(), first));
        assert_eq!(request(&mut out, Channel::Fetcher(0)), ([second].into(), second));
        assert_eq!(out.peer(first), Some((PEER, Channel::Raft)));

        out.disconnect(Channel::Raft, PEER);
        assert!(matches!(out.poll(), Some(Output::Close { connection }) if connection == first));
        assert_eq!((out.peer(first), out.closed(first)), (None, None));
        assert_eq!(request(&mut out, Channel::Raft), ([third].into(), third));
        assert_eq!(
            out.closed(first),
            None,
            "the end of the old one is not that of the new one"
        );
        assert_eq!(out.peer(third), Some((PEER, Channel::Raft)));

        assert_eq!(out.closed(second), Some((PEER, Channel::Fetcher(0))));
        assert_eq!((out.peer(second), out.closed(second)), (None, None));
        assert_eq!(out.next_timed_out(NOW), None);
        out.time_out(Channel::Raft, PEER);
        assert!(matches!(out.poll(), Some(Output::Close { connection }) if connection == third));
        assert_eq!(out.next_timed_out(NOW), Some((PEER, Channel::Raft)));
        out.time_out(Channel::Raft, PEER);
        assert!(
            out.poll().is_none() && out.next_timed_out(NOW).is_none(),
            "it is closed already"
        );
    }

    /// KIP-601, `ClusterConnectionStatesTest.testExponentialConnectionSetupTimeout`: 10 s, doubled by each failure, at most 30 s,
    /// each times 0.8 to 1.2; an established connection resets it.
    #[test]
    fn a_connection_that_is_not_established_in_time_is_closed_and_the_next_one_may_take_longer() {
        let seconds = Duration::from_secs;
        let mut out = Outbox::default();
        let mut now = NOW;
        let mut fail = |out: &mut Outbox, is_closed_by_host: bool| {
            send(out, Channel::Client, now);
            let outputs: Vec<Output> = core::iter::from_fn(|| out.poll()).collect();
            let open = outputs.iter().find_map(|output| match output {
                Output::Open { connection, .. } => Some(*connection),
                _ => None,
            });
            let deadline = out.deadline().expect("it is not established");
            let timeout = deadline.since(now);
            now = deadline;
            if is_closed_by_host {
                assert_eq!(out.closed(open.expect("a new one")), Some((PEER, Channel::Client)));
            } else {
                let before = Instant(now.0 - 1);
                assert_eq!(out.next_timed_out(before), None);
                assert_eq!(out.next_timed_out(now), Some((PEER, Channel::Client)));
                assert!(matches!(
                    out.poll(),
                    Some(Output::Trace(Event::Branch(Branch::SetUpTimedOut)))
                ));
                assert!(matches!(out.poll(), Some(Output::Close { connection }) if Some(connection) == open));
            }
            assert_eq!((out.deadline(), out.next_timed_out(now)), (None, None));
            timeout
        };
        for (is_closed_by_host, expected) in [(false, 10), (true, 20), (false, 30), (false, 30)] {
            let timeout = fail(&mut out, is_closed_by_host);
            let range = seconds(expected) * 4 / 5..=(seconds(expected) * 6 / 5).min(seconds(30));
            assert!(range.contains(&timeout), "{timeout:?}, not {expected} s");
        }
        let (_, connection) = request(&mut out, Channel::Client);
        assert_eq!(out.connected(connection), Some((PEER, Channel::Client)));
        assert_eq!((out.deadline(), out.next_timed_out(Instant::NEVER)), (None, None));
        assert_eq!(out.closed(connection), Some((PEER, Channel::Client)));
        assert!(fail(&mut out, false) <= seconds(12), "it was established before");
    }
}
