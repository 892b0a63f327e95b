//! A client's connections: in-flight requests, timeouts and reconnect backoff.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use crate::backoff::Backoff;
use crate::idle::IdleCheck;
use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::{ApiVersionsRequest, ErrorCode, Request, Response};
use crate::sorted::SortedMap;
use crate::types::{NodeId, TransactionVersion};

/// The client software name and version (KIP-511). Requests are part of a trial's digest, so this does not follow the
/// crate's version.
const SOFTWARE: (&str, &str) = ("trial", "0.1.0");

/// The other end of a connection, and what the connection is for.
pub(super) type Peer = (NodeId, Channel);

/// All connections of one client (Kafka `NetworkClient`). `K` is the data that the client keeps for each in-flight
/// request.
///
/// [`Network::ready`] opens a connection. It carries requests once it is established and the ApiVersions exchange is
/// done. It ends when the host reports it lost, when it is not established in time, when a request times out
/// (`request.timeout.ms`, unless the request has its own timeout), or after `connections.max.idle.ms` without use. All
/// its requests then fail, and nothing is sent until the backoff has passed. A request sent on the old connection may
/// still arrive, even after its retry on the next one.
pub(super) struct Network<K> {
    request_timeout: Duration,
    reconnect: Backoff,
    max_in_flight: usize,
    /// The channel for requests that any node can serve.
    pub lookup_channel: Channel,
    connections: SortedMap<Peer, Connection<K>>,
    /// Whether timeouts have ever differed between requests, so that a connection's oldest request may not be the first
    /// to expire.
    has_mixed_timeouts: bool,
    idle: IdleCheck,
    last_response_at: Instant,
    transaction_version: TransactionVersion,
}

/// The state of a connection (Kafka `ConnectionState`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Disconnected,
    Connecting,
    CheckingApiVersions,
    Ready,
}

struct Connection<K> {
    state: State,
    /// Oldest first.
    in_flight: VecDeque<InFlight<K>>,
    /// The number of connection losses since the last response.
    failures: u32,
    /// The earliest time to reconnect.
    retry_at: Instant,
    /// The time of the last connection attempt.
    opened_at: Instant,
    /// Whether the connection is marked to be closed.
    is_abandoned: bool,
    /// The time of the last request or response. `None` while the connection is closed.
    used_at: Option<Instant>,
    /// The end of the throttle time that the broker requested (KIP-219), before which nothing is sent. Persists across
    /// reconnects.
    throttled_until: Option<Instant>,
}

struct InFlight<K> {
    id: RequestId,
    expires: Instant,
    /// If false, the request is in flight only until it has been written to the connection.
    expects_response: bool,
    /// `None` for this module's own ApiVersions request.
    purpose: Option<K>,
}

/// Whether any of a set of nodes can take a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Availability {
    /// At least one node is ready now.
    Ready,
    /// A connection is being set up, and no other is opened meanwhile.
    Connecting,
    /// The earliest time at which a node may be connected to, or its throttle ends. `Instant::NEVER` if there is none.
    From(Instant),
}

/// A lost connection, with the requests that were in flight on it.
pub(super) struct Lost<K> {
    pub peer: Peer,
    /// REQUEST_TIMED_OUT or NETWORK_EXCEPTION.
    pub error: ErrorCode,
    /// Whether the client closed the connection because it was idle.
    pub is_idle: bool,
    /// The requests that were in flight, oldest first.
    pub requests: Vec<K>,
}

impl<K> Network<K> {
    pub fn new(request_timeout: Duration, max_idle: Duration, reconnect: Backoff, max_in_flight: usize) -> Network<K> {
        Network {
            request_timeout,
            reconnect,
            max_in_flight,
            lookup_channel: Channel::Client,
            connections: SortedMap::new(),
            has_mixed_timeouts: false,
            idle: IdleCheck::new(max_idle),
            last_response_at: Instant(0),
            transaction_version: TransactionVersion::V1,
        }
    }

    /// The cluster's `transaction.version`, as reported by the most recently connected broker.
    pub fn transaction_version(&self) -> TransactionVersion {
        self.transaction_version
    }

    /// Whether a request may be sent to `to` now; opens the connection if there is none and the back-off has passed
    /// (Kafka `NetworkClient.ready`).
    pub fn ready(&mut self, cx: &mut Context<'_>, to: Peer) -> bool {
        let max_in_flight = self.max_in_flight;
        let connection = self.connection(to);
        match connection.state {
            State::Ready => connection.can_send_more(max_in_flight) && !connection.is_throttled(cx.now),
            State::Connecting | State::CheckingApiVersions => false,
            State::Disconnected => {
                if connection.retry_at <= cx.now {
                    connection.state = State::Connecting;
                    connection.opened_at = cx.now;
                    let (node, channel) = to;
                    cx.connect(channel, node);
                }
                false
            }
        }
    }

    /// Handles an established connection by sending ApiVersions.
    pub fn connected(&mut self, cx: &mut Context<'_>, peer: Peer) {
        self.connection(peer).state = State::CheckingApiVersions;
        let (name, version) = SOFTWARE;
        let body = ApiVersionsRequest {
            client_software_name: name.into(),
            client_software_version: version.into(),
        };
        self.send(cx, self.request_timeout, peer, body.into(), None);
    }

    /// Sends a request with the default timeout, over a connection that is [`Network::ready`].
    pub fn request(&mut self, cx: &mut Context<'_>, to: Peer, body: Request, purpose: K) {
        self.request_within(cx, self.request_timeout, to, body, purpose);
    }

    /// Sends a request with its own timeout.
    pub fn request_within(&mut self, cx: &mut Context<'_>, timeout: Duration, to: Peer, body: Request, purpose: K) {
        self.send(cx, timeout, to, body, Some(purpose));
    }

    fn send(&mut self, cx: &mut Context<'_>, timeout: Duration, to: Peer, body: Request, purpose: Option<K>) {
        let (node, channel) = to;
        self.idle.used(cx.now);
        self.has_mixed_timeouts |= timeout != self.request_timeout;
        let request = InFlight {
            expects_response: body.expects_response(),
            id: cx.request(channel, node, body),
            expires: cx.now + timeout,
            purpose,
        };
        let connection = self.connection(to);
        connection.used_at = Some(cx.now);
        connection.throttled_until.take_if(|until| *until <= cx.now);
        connection.in_flight.push_back(request);
    }

    /// Completes a request that expects no response once it has been written, and returns its purpose (Kafka
    /// `NetworkClient.handleCompletedSends`).
    pub fn sent(&mut self, to: Peer, id: RequestId) -> Option<K> {
        let in_flight = &mut self.connections.get_mut(&to)?.in_flight;
        let at = in_flight
            .iter()
            .position(|request| request.id == id && !request.expects_response)?;
        in_flight.remove(at)?.purpose
    }

    /// Matches a response to its request, and returns the request's purpose with the response. `None` if the response
    /// is late, or is for this module's own ApiVersions request.
    pub fn on_response(&mut self, now: Instant, from: Peer, id: RequestId, body: Response) -> Option<(K, Response)> {
        let connection = self.connections.get_mut(&from)?;
        connection.used_at = Some(now);
        self.last_response_at = now;
        let request = match connection.in_flight.iter().position(|request| request.id == id)? {
            0 => connection.in_flight.pop_front()?,
            index => connection.in_flight.remove(index)?,
        };
        if let Some(purpose) = request.purpose {
            connection.failures = 0;
            let pause = body.throttle_time();
            if !pause.is_zero() {
                connection.throttle(now, pause);
                self.has_mixed_timeouts = true;
            }
            return Some((purpose, body));
        }
        match body {
            Response::ApiVersions(response) if response.error.is_ok() => {
                self.transaction_version = response.transaction_version;
                connection.state = State::Ready;
                connection.failures = 0;
            }
            // Close the connection if ApiVersions fails (Kafka `NetworkClient.handleApiVersionsResponse`).
            _ => connection.is_abandoned = true,
        }
        None
    }

    /// Handles the host's report that the connection to `peer` is gone.
    pub fn lost(&mut self, cx: &mut Context<'_>, peer: Peer) -> Lost<K> {
        self.lose(cx, peer, ErrorCode::NetworkException)
    }

    /// Abandons the requests in flight to `peer`. If there are any, [`Network::expire`] then closes the connection.
    pub fn abandon(&mut self, peer: Peer) {
        if let Some(connection) = self.connections.get_mut(&peer) {
            connection.is_abandoned = !connection.in_flight.is_empty();
        }
    }

    /// Whether any abandoned connection is still to be closed.
    pub fn has_abandoned(&self) -> bool {
        self.connections.values().any(|connection| connection.is_abandoned)
    }

    /// Closes and returns the next connection that was abandoned, was not established in time, has a timed-out request,
    /// or is idle.
    pub fn expire(&mut self, cx: &mut Context<'_>) -> Option<Lost<K>> {
        let now = cx.now;
        if let Some(peer) = cx.out.next_timed_out(now) {
            return Some(self.lose(cx, peer, ErrorCode::NetworkException));
        }
        let is_over = |c: &Connection<K>| c.is_abandoned || self.expiry(c).is_some_and(|at| at <= now);
        let Some((peer, connection)) = self.connections.iter().find(|(_, c)| is_over(c)) else {
            let used = self
                .connections
                .iter()
                .filter_map(|(peer, c)| Some((*peer, c.used_at?)));
            let peer = self.idle.next(now, used)?;
            cx.out.disconnect(peer.1, peer.0);
            // Back off as after a failure, but do not count it as one.
            let failures = self.connection(peer).failures;
            let lost = self.lose(cx, peer, ErrorCode::NetworkException);
            self.connection(peer).failures = failures;
            return Some(Lost { is_idle: true, ..lost });
        };
        let (peer, error) = match connection.is_abandoned {
            true => (*peer, ErrorCode::NetworkException),
            false => (*peer, ErrorCode::RequestTimedOut),
        };
        cx.out.disconnect(peer.1, peer.0);
        Some(self.lose(cx, peer, error))
    }

    /// When the next request times out or the next idle check is due. Connection setup timeouts are tracked by
    /// [`crate::machine::Outbox`].
    pub fn deadline(&self) -> Option<Instant> {
        let mut first = self.idle.deadline();
        for connection in self.connections.values() {
            if let Some(expiry) = self.expiry(connection) {
                first = Some(first.map_or(expiry, |first| first.min(expiry)));
            }
        }
        first
    }

    /// When the first request of a connection times out.
    #[inline]
    fn expiry(&self, connection: &Connection<K>) -> Option<Instant> {
        let oldest = connection.in_flight.front()?;
        if self.has_mixed_timeouts && connection.in_flight.len() > 1 {
            return connection.earliest_expiry();
        }
        Some(oldest.expires)
    }

    /// Whether a request may be sent to `peer` now, or a connection be opened to it.
    pub fn is_ready(&self, now: Instant, peer: Peer) -> bool {
        self.ready_at(peer).is_some_and(|at| at <= now)
    }

    /// The earliest time at which a request may be sent to `peer`, or a connection opened to it. `None` while the
    /// connection is being set up or cannot take another request.
    pub fn ready_at(&self, peer: Peer) -> Option<Instant> {
        let Some(connection) = self.connections.get(&peer) else {
            return Some(Instant(0));
        };
        match connection.state {
            State::Disconnected => Some(connection.retry_at),
            State::Connecting | State::CheckingApiVersions => None,
            State::Ready => connection
                .can_send_more(self.max_in_flight)
                .then_some(connection.throttled_until.unwrap_or(Instant(0))),
        }
    }

    /// Whether `peer` has throttled the client since the last request.
    pub fn was_throttled(&self, peer: Peer) -> bool {
        self.connections.get(&peer).is_some_and(|c| c.throttled_until.is_some())
    }

    /// Whether one of `nodes` is available for a request that any node can serve.
    pub fn availability(&self, nodes: &[NodeId]) -> Availability {
        let mut found = Availability::From(Instant::NEVER);
        for node in nodes {
            let connection = self.connections.get(&(*node, self.lookup_channel));
            let state = connection.map_or(State::Disconnected, |connection| connection.state);
            match (state, connection) {
                (State::Ready, Some(c)) if !c.can_send_more(self.max_in_flight) => {}
                (
                    State::Ready,
                    Some(Connection {
                        throttled_until: Some(until),
                        ..
                    }),
                ) => {
                    if let Availability::From(at) = &mut found {
                        *at = (*until).min(*at);
                    }
                }
                (State::Ready, _) => return Availability::Ready,
                (State::Connecting | State::CheckingApiVersions, _) => found = Availability::Connecting,
                (State::Disconnected, connection) => {
                    if let Availability::From(at) = &mut found {
                        *at = connection.map_or(Instant(0), |c| c.retry_at).min(*at);
                    }
                }
            }
        }
        found
    }

    /// Whether any connection is established, even if it cannot take another request.
    pub fn has_connection(&self) -> bool {
        let mut connections = self.connections.values();
        connections.any(|connection| matches!(connection.state, State::Ready))
    }

    /// Whether some request has waited at least `time` for its response.
    pub fn has_waited(&self, now: Instant, time: Duration) -> bool {
        let mut oldest = self
            .connections
            .values()
            .filter_map(|connection| connection.in_flight.front());
        oldest.any(|request| request.purpose.is_some() && request.expires + time <= now + self.request_timeout)
    }

    /// Whether an attempt to connect to each of `nodes` has failed since the last response. False without nodes.
    pub fn has_failed_all(&self, nodes: &[NodeId]) -> bool {
        let has_failed = |node: &NodeId| {
            let connection = self.connections.get(&(*node, self.lookup_channel));
            connection
                .is_some_and(|connection| connection.failures > 0 && connection.opened_at >= self.last_response_at)
        };
        !nodes.is_empty() && nodes.iter().all(has_failed)
    }

    /// Picks the node for a request that any node can serve (Kafka's `leastLoadedNode`). Prefers the connected node
    /// with the fewest requests in flight, then one that is connecting, then the connectable node tried least recently.
    /// Ties are broken at random.
    pub fn min_loaded(&self, cx: &mut Context<'_>, nodes: &[NodeId]) -> Option<NodeId> {
        // The lowest rank wins.
        let now = cx.now;
        let rank = |node: &NodeId| {
            let peer = (*node, self.lookup_channel);
            let Some(connection) = self.connections.get(&peer) else {
                return Some((2, 0));
            };
            match connection.state {
                State::Ready if connection.is_throttled(now) => None,
                State::Ready if connection.can_send_more(self.max_in_flight) => {
                    Some((0, connection.in_flight.len() as u64))
                }
                State::Ready => None,
                State::Connecting | State::CheckingApiVersions => Some((1, 0)),
                State::Disconnected => (connection.retry_at <= now).then_some((2, connection.opened_at.0)),
            }
        };
        let best = nodes.iter().filter_map(rank).min()?;
        let equals = || nodes.iter().filter(|node| rank(node) == Some(best));
        let count = equals().count();
        let lot = if count > 1 { cx.rng.below(count as u64) } else { 0 };
        equals().nth(lot as usize).copied()
    }

    #[cold]
    fn lose(&mut self, cx: &mut Context<'_>, peer: Peer, error: ErrorCode) -> Lost<K> {
        let reconnect = self.reconnect;
        let connection = self.connection(peer);
        let requests: Vec<K> = connection
            .in_flight
            .drain(..)
            .filter_map(|request| request.purpose)
            .collect();
        connection.state = State::Disconnected;
        connection.is_abandoned = false;
        connection.used_at = None;
        // A loss during the backoff does not extend it.
        if connection.retry_at <= cx.now {
            connection.retry_at = cx.now + reconnect.after(connection.failures, cx.rng);
            connection.failures = connection.failures.saturating_add(1);
        }
        Lost {
            peer,
            is_idle: false,
            error,
            requests,
        }
    }

    fn connection(&mut self, peer: Peer) -> &mut Connection<K> {
        self.connections.entry(peer).or_insert_with(|| Connection {
            state: State::Disconnected,
            in_flight: VecDeque::new(),
            failures: 0,
            retry_at: Instant(0),
            opened_at: Instant(0),
            is_abandoned: false,
            used_at: None,
            throttled_until: None,
        })
    }
}

impl<K> Connection<K> {
    #[cold]
    fn throttle(&mut self, now: Instant, pause: Duration) {
        self.throttled_until = self.throttled_until.max(Some(now + pause));
        // The broker does not read the requests in flight meanwhile, so that time does not count against them.
        for request in &mut self.in_flight {
            request.expires = request.expires + pause;
        }
    }

    #[inline(never)]
    fn earliest_expiry(&self) -> Option<Instant> {
        self.in_flight.iter().map(|request| request.expires).min()
    }

    fn is_throttled(&self, now: Instant) -> bool {
        self.throttled_until.is_some_and(|until| until > now)
    }

    /// Whether one more request may be sent. False while the previous request has not been written to the connection
    /// (Kafka `InFlightRequests.canSendMore`).
    fn can_send_more(&self, max_in_flight: usize) -> bool {
        self.in_flight.len() < max_in_flight && self.in_flight.back().is_none_or(|last| last.expects_response)
    }
}

/// The outcome of a request: a response, or the loss of its connection.
pub(super) enum Reply {
    Response(Response),
    /// The connection was lost before a response arrived.
    Lost(ErrorCode),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::machine::{ConnectionId, Input, Now, Outbox, Output, Peers};
    use crate::protocol::{Acks, ApiVersionsResponse};
    use crate::random::Random;
    use crate::types::{Endpoint, Listener};

    const PEER: Peer = (NodeId(1), Channel::Client);
    const START: Instant = Instant(1_000_000_000);

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// A network, with the context that a machine would provide.
    struct Bench {
        network: Network<u32>,
        rng: Random,
        out: Outbox,
        now: Instant,
    }

    impl Bench {
        fn new() -> Bench {
            let reconnect = Backoff {
                initial: Duration::from_millis(50),
                max: seconds(1),
            };
            let mut out = Outbox::default();
            for node in [1, 2, 3].map(NodeId) {
                out.learn(node, Listener::Broker, Endpoint::of(node, Listener::Broker));
            }
            Bench {
                network: Network::new(seconds(30), seconds(540), reconnect, 2),
                rng: Random::new(1, "network"),
                out,
                now: START,
            }
        }

        fn with<R>(&mut self, act: impl FnOnce(&mut Network<u32>, &mut Context<'_>) -> R) -> R {
            let mut cx = Context::new(Now::at(self.now), &mut self.rng, &mut self.out);
            act(&mut self.network, &mut cx)
        }

        fn ready(&mut self, node: u32) -> bool {
            self.with(|network, cx| network.ready(cx, (NodeId(node), Channel::Client)))
        }

        fn outputs(&mut self) -> Vec<Output> {
            core::iter::from_fn(|| self.out.poll()).collect()
        }

        /// Acts as the host and the peers until every connection is ready.
        fn set_up(&mut self) {
            while let Some(output) = self.out.poll() {
                match Peers::set_up(&output) {
                    Some(Input::Connected { connection }) => {
                        if let Some(peer) = self.out.connected(connection) {
                            self.with(|network, cx| network.connected(cx, peer));
                        }
                    }
                    Some(Input::Response { connection, id, body }) => {
                        let peer = self.out.peer(connection).expect("it is open");
                        assert!(self.network.on_response(self.now, peer, id, body).is_none());
                    }
                    _ => {}
                }
            }
        }

        /// Sends a request; returns its id.
        fn send(&mut self, node: u32, purpose: u32) -> RequestId {
            let body = fixtures::metadata(None).into();
            self.with(|network, cx| network.request(cx, (NodeId(node), Channel::Client), body, purpose));
            match &self.outputs()[..] {
                [Output::Request { id, .. }] => *id,
                other => panic!("{other:?}"),
            }
        }

        fn expire(&mut self) -> Option<(Peer, ErrorCode, Vec<u32>)> {
            let lost = self.with(|network, cx| network.expire(cx));
            lost.map(|lost| (lost.peer, lost.error, lost.requests))
        }
    }

    #[test]
    fn a_request_waits_until_the_connection_is_established_and_the_peer_has_said_what_it_serves() {
        let mut bench = Bench::new();
        assert_eq!(bench.network.ready_at(PEER), Some(Instant(0)), "it may be connected to");
        assert!(!bench.ready(1));
        let connection = match &bench.outputs()[..] {
            [Output::Open { connection, .. }] => *connection,
            other => panic!("{other:?}"),
        };
        assert!(
            !bench.ready(1) && bench.outputs().is_empty(),
            "it is being connected to"
        );
        assert_eq!(bench.network.ready_at(PEER), None);
        assert_eq!(bench.out.connected(connection), Some(PEER));
        bench.with(|network, cx| network.connected(cx, PEER));
        let id = match &bench.outputs()[..] {
            [
                Output::Request {
                    id,
                    body: Request::ApiVersions(body),
                    ..
                },
            ] if body.is_valid() => *id,
            other => panic!("{other:?}"),
        };
        assert!(!bench.ready(1));
        let body = ApiVersionsResponse::of(Listener::Broker).into();
        assert!(bench.network.on_response(START, PEER, id, body).is_none());
        assert!(bench.ready(1));
        let first = bench.send(1, 7);
        bench.send(1, 8);
        assert!(!bench.ready(1), "two may be unanswered");
        let body = fixtures::metadata(None);
        let response = Request::from(body).error_response(ErrorCode::None);
        let on_response = bench.network.on_response(START, PEER, first, response);
        assert_eq!(on_response.map(|(purpose, _)| purpose), Some(7));
        assert!(bench.ready(1));
    }

    #[test]
    fn a_peer_that_does_not_say_what_it_serves_is_left_and_tried_again() {
        for error in [ErrorCode::InvalidRequest, ErrorCode::UnsupportedVersion] {
            let mut bench = Bench::new();
            bench.ready(1);
            let connection = ConnectionId::Outbound(1);
            bench.out.connected(connection);
            bench.with(|network, cx| network.connected(cx, PEER));
            let id = RequestId(1);
            let mut body = ApiVersionsResponse::of(Listener::Broker);
            body.error = error;
            assert!(bench.network.on_response(START, PEER, id, body.into()).is_none());
            assert!(bench.network.has_abandoned());
            assert_eq!(bench.expire(), Some((PEER, ErrorCode::NetworkException, Vec::new())));
            assert!(matches!(bench.outputs()[..], [.., Output::Close { .. }]));
            assert!(bench.network.ready_at(PEER) > Some(START), "after the back-off");
        }
    }

    #[test]
    fn a_connection_that_is_not_established_in_time_is_lost() {
        let mut bench = Bench::new();
        bench.ready(1);
        bench.now = bench.out.deadline().expect("it is not established");
        let waited = bench.now.since(START);
        assert!(waited >= seconds(8) && waited <= seconds(12), "{waited:?}");
        assert_eq!(bench.expire(), Some((PEER, ErrorCode::NetworkException, Vec::new())));
        let retry_at = bench.network.ready_at(PEER).expect("it may be tried again");
        assert!(retry_at > bench.now && !bench.ready(1));
        bench.now = retry_at;
        bench.ready(1);
        bench.set_up();
        assert!(bench.ready(1));
    }

    /// As in `NetworkClientTest.testLeastLoadedNode...`: connected nodes first, then one that is connecting, then the
    /// one tried least recently.
    #[test]
    fn the_least_loaded_node() {
        let mut bench = Bench::new();
        let nodes = [1, 2, 3].map(NodeId);
        let min = |bench: &mut Bench| {
            let found = bench.with(|network, cx| network.min_loaded(cx, &nodes));
            (found.map(|node| node.0), bench.network.availability(&nodes))
        };
        let start = Availability::From(Instant(0));
        assert!(matches!(min(&mut bench), (Some(1..=3), found) if found == start));
        bench.ready(2);
        assert_eq!(min(&mut bench), (Some(2), Availability::Connecting));
        bench.set_up();
        bench.ready(3);
        bench.set_up();
        bench.send(2, 0);
        assert_eq!(
            min(&mut bench),
            (Some(3), Availability::Ready),
            "it has nothing to answer"
        );
        bench.send(3, 0);
        bench.send(3, 0);
        assert_eq!(min(&mut bench), (Some(2), Availability::Ready), "it has less to answer");
        bench.send(2, 0);
        assert_eq!(min(&mut bench), (Some(1), start), "it may be connected to");
        for node in [1, 3, 2] {
            bench.now = bench.now + seconds(2);
            bench.with(|network, cx| network.lost(cx, (NodeId(node), Channel::Client)));
        }
        assert_eq!(min(&mut bench).0, Some(1), "it was never tried");
        for node in [1, 3, 2] {
            bench.now = bench.now + seconds(2);
            bench.ready(node);
            bench.with(|network, cx| network.lost(cx, (NodeId(node), Channel::Client)));
        }
        bench.now = bench.now + seconds(2);
        assert_eq!(min(&mut bench).0, Some(1), "it was tried the longest ago");
        for node in [1, 2, 3] {
            bench.ready(node);
            bench.with(|network, cx| network.lost(cx, (NodeId(node), Channel::Client)));
        }
        let (none, Availability::From(at)) = min(&mut bench) else {
            panic!("all are in their back-off")
        };
        assert!(none.is_none() && at > bench.now && at < Instant::NEVER);
    }

    #[test]
    fn a_request_without_an_answer_is_in_flight_until_the_connection_has_taken_it() {
        let mut bench = Bench::new();
        bench.ready(1);
        bench.set_up();
        let unanswered = |bench: &mut Bench, purpose| {
            let body = fixtures::produce(Acks::None, seconds(30), Vec::new());
            bench.with(|network, cx| network.request(cx, PEER, body.into(), purpose));
            match &bench.outputs()[..] {
                [Output::Request { id, .. }] => *id,
                other => panic!("{other:?}"),
            }
        };
        let first = unanswered(&mut bench, 7);
        assert!(!bench.ready(1), "the connection has not taken it");
        assert_eq!(bench.network.ready_at(PEER), None);
        assert_eq!(bench.network.sent(PEER, first), Some(7));
        assert!(bench.ready(1) && bench.network.sent(PEER, first).is_none());
        let on_response = bench.send(1, 8);
        assert!(bench.ready(1), "its answer is waited for beside the next one");
        assert_eq!(bench.network.sent(PEER, on_response), None, "it has an answer");
        unanswered(&mut bench, 9);
        bench.now = START + seconds(30);
        let lost = (PEER, ErrorCode::RequestTimedOut, Vec::from([8, 9]));
        assert_eq!(bench.expire(), Some(lost), "a peer that reads nothing");
    }

    #[test]
    fn an_idle_connection_is_closed_and_the_next_request_opens_another() {
        let mut bench = Bench::new();
        bench.ready(1);
        bench.set_up();
        let id = bench.send(1, 7);
        let response = Request::from(fixtures::metadata(None)).error_response(ErrorCode::None);
        let on_response = bench.network.on_response(START + seconds(1), PEER, id, response);
        assert_eq!(on_response.map(|(purpose, _)| purpose), Some(7));
        assert_eq!(bench.network.deadline(), Some(START + seconds(540)));
        bench.now = START + seconds(540);
        assert_eq!(bench.expire(), None);
        let deadline = bench.network.deadline();
        assert_eq!(deadline, Some(START + seconds(541)), "it was used a second later");
        bench.now = START + seconds(541);
        assert_eq!(bench.expire(), Some((PEER, ErrorCode::NetworkException, Vec::new())));
        assert!(matches!(bench.outputs()[..], [Output::Close { .. }]));
        assert_eq!((bench.expire(), bench.network.deadline()), (None, None));
        bench.now = START + seconds(600);
        bench.ready(1);
        let opened = bench.outputs();
        assert!(
            matches!(
                opened[..],
                [Output::Open {
                    connection: ConnectionId::Outbound(2),
                    ..
                }]
            ),
            "{opened:?}"
        );
    }
}
