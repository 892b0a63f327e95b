//! Links and connections: reachability, latency and message order.
//!
//! A **link** is one direction between two nodes, and has latency, cuts and loss. A **connection** goes from a client
//! to a server, and carries requests one way and responses the other, in order. As with TCP, a lost message breaks its
//! connection: nothing more gets through, and both ends are notified later.

use std::collections::VecDeque;
use std::time::Duration;

use broker_core::machine::{CloseReason, ConnectionId, RequestId};
use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::{ClientId, Listener, NodeId};
use sim_events::history::ResponseAnomaly;
use sim_scenario::faults::Degradation;
use sim_scenario::scenario;
use smallvec::SmallVec;

pub(super) use super::segment::Direction;
use super::segment::{Payload, Segment};
use super::sockets::{Sockets, Window};
use crate::program::shared_state::SocketBuffers;

/// The id of a connection, unique within the trial. The server also uses it as its own number for the connection.
pub(super) type Connection = u32;

/// The `server_incarnation` of a connection that no process has accepted yet.
pub(super) const NO_INCARNATION: u32 = u32::MAX;

/// The latency of a message from a node to itself, in nanoseconds.
const LOOPBACK: u64 = 10_000;

/// One direction of a connection, with the indexes of its sending and receiving nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) connection: Connection,
    pub(super) direction: Direction,
    pub(super) from: usize,
    pub(super) to: usize,
}

/// A request or response in flight.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) route: Route,
    /// The incarnation of the sender's process.
    pub(super) incarnation: u32,
    /// When the message leaves the sender. If the sender dies before that, it is never sent.
    pub(super) departs: u64,
    /// Bytes on the wire.
    pub(super) size: u64,
    pub(super) id: RequestId,
    pub(super) body: Body,
}

#[derive(Clone, Debug)]
pub(super) enum Body {
    Request(Request),
    Response(Response),
    /// A TCP segment between two real programs.
    Segment(Box<Segment>),
}

impl Body {
    #[inline]
    pub(super) fn size(&self) -> u64 {
        match self {
            Body::Request(body) => body.wire_size(),
            Body::Response(body) => body.wire_size(),
            Body::Segment(segment) => match segment.payload {
                Payload::Bytes(size) => size.into(),
                Payload::Fin | Payload::Reset => 1,
            },
        }
    }

    #[inline]
    pub(super) fn direction(&self) -> Direction {
        match self {
            Body::Request(_) => Direction::ToServer,
            Body::Response(_) => Direction::ToClient,
            Body::Segment(segment) => segment.direction,
        }
    }
}

/// How long a request may wait for replicas, if it has such a timeout.
#[inline]
fn timeout(request: &Request) -> Option<Duration> {
    match request {
        Request::Produce(body) => Some(body.timeout),
        Request::DeleteRecords(body) => Some(body.timeout),
        _ => None,
    }
}

/// Whether a response reports that its request's timeout expired.
fn has_timed_out(response: &Response) -> bool {
    let is_over = |error: &ErrorCode| *error == ErrorCode::RequestTimedOut;
    match response {
        Response::Produce(body) => body.partitions.iter().any(|of| is_over(&of.error)),
        Response::DeleteRecords(body) => {
            let mut errors = body.partitions.iter().filter_map(|(_, begins)| begins.as_ref().err());
            errors.any(is_over)
        }
        _ => false,
    }
}

/// The lifecycle state of a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    /// The client is waiting for the reply to its SYN.
    Connecting,
    Open,
    /// A message was lost, or an end died or closed the connection. Further messages are lost, and the ends will be
    /// notified.
    Broken,
    /// The ends were notified.
    Closed,
}

/// The handshake state of a connection, until its client is notified that it is established.
#[derive(Default)]
pub(super) struct PendingConnection {
    /// How many SYNs have been sent.
    pub(super) attempts: u32,
    /// When the last SYN was sent.
    pub(super) sent_at: u64,
    /// The requests to send once the connection is established.
    pub(super) waiting: Vec<(RequestId, Body)>,
}

/// A step of the handshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Handshake {
    /// The client's host retransmits the SYN.
    Retransmit,
    /// The SYN reaches the server's host.
    Syn,
    /// The SYN-ACK reaches the client's host.
    SynAck,
}

/// The load balancer of one fault.
pub(super) struct LoadBalancer {
    pub(super) fault: usize,
    pub(super) clients: Vec<usize>,
    pub(super) idle_timeout: Duration,
    /// When the load balancer was added. Earlier idle time does not count.
    pub(super) since: u64,
    pub(super) forgotten: Vec<Connection>,
}

/// The throttling of one connection.
#[derive(Clone, Default, Debug)]
pub(super) struct Muting {
    pub(super) until: u64,
    /// The requests that expect no response, and that the broker has not read yet. They still take up space in the
    /// socket.
    pub(super) unread: VecDeque<RequestId>,
}

#[derive(Clone, Debug)]
pub(super) struct ConnectionState {
    pub(super) client: usize,
    pub(super) server: usize,
    /// The server's listener that the client connected to.
    pub(super) listener: Listener,
    /// The client's `client.id`.
    pub(super) client_id: Option<ClientId>,
    /// The user that has just logged in. The server is told with the next request.
    pub(super) login: Option<String>,
    pub(super) muting: Muting,
    /// Whether the connection carries bytes between two real programs, rather than requests to a Kafka node.
    pub(super) is_stream: bool,
    /// Whether the server's process knows of the connection. It is notified with the first message.
    pub(super) is_accepted: bool,
    /// The incarnation of the client's process that opened the connection.
    pub(super) client_incarnation: u32,
    /// The incarnation of the server's process that accepted the connection. [`NO_INCARNATION`] until the SYN has
    /// arrived.
    pub(super) server_incarnation: u32,
    pub(super) condition: Condition,
    /// Why the connection is broken or closed.
    pub(super) reason: CloseReason,
    /// The client's number for the connection.
    pub(super) number: u64,
    /// Whether the sender of each direction has closed the connection. That end is not notified, and receives nothing
    /// more.
    pub(super) closed_by: [bool; 2],
    /// When the latest message of each direction arrives.
    last_arrival: [u64; 2],
    /// When the latest message of each direction left. Only used if connections share the network cards.
    last_departure: [u64; 2],
    /// Whether a message was lost in each direction, so that later ones cannot arrive.
    pub(super) hole: [bool; 2],
    /// Whether a fault holds messages in each direction, so that later ones queue behind them.
    pub(super) held: [bool; 2],
    /// The requests that have reached the server and await a response, in order. Usually there is at most one.
    pending_requests: SmallVec<PendingRequest, 1>,
    /// The socket buffer space taken by requests that expect no response.
    pub(super) sockets: Sockets,
    windows: [Window; 2],
}

/// A request that has reached its server and awaits a response.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingRequest {
    id: RequestId,
    pub(super) api: ApiKey,
    pub(super) since: u64,
    pub(super) timeout: Option<Duration>,
}

impl ConnectionState {
    /// Records that a request that expects a response has reached the server.
    #[inline]
    pub(super) fn on_request(&mut self, id: RequestId, request: &Request, since: u64) {
        self.pending_requests.push(PendingRequest {
            id,
            api: request.api_key(),
            since,
            timeout: timeout(request),
        });
    }

    /// When the connection's latest message arrives, in either direction.
    pub(super) fn last_used(&self) -> u64 {
        self.last_arrival[0].max(self.last_arrival[1])
    }

    /// The oldest request that awaits a response.
    pub(super) fn oldest_waiting(&self) -> Option<PendingRequest> {
        self.pending_requests.first().copied()
    }

    /// Records the response to a request. Returns an anomaly if it is out of order, or reports a timeout too early.
    #[inline]
    pub(super) fn on_response(&mut self, id: RequestId, response: &Response, now: u64) -> Option<ResponseAnomaly> {
        let index = self.pending_requests.iter().position(|waiting| waiting.id == id)?;
        let PendingRequest {
            api, since, timeout, ..
        } = self.pending_requests.remove(index);
        if index > 0 {
            return Some(ResponseAnomaly::Overtaken);
        }
        let timeout = timeout.filter(|_| has_timed_out(response))?;
        let waited = Duration::from_nanos(now - since);
        // A fast clock can shorten a timeout, so only a wait of less than half of it counts as too early.
        (waited < timeout / 2).then_some(ResponseAnomaly::TimedOutEarly(api, waited, timeout))
    }
}

/// The effect of a link's degradations on one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct LinkEffect {
    pub(super) lost: bool,
    pub(super) delay: u64,
}

/// The number of latencies that a link draws at a time.
const DRAWN: usize = 16;

/// One direction between two nodes.
struct Link {
    latency: Box<Random>,
    /// Latencies drawn in advance, because computing several logarithms together is hardly slower than computing one.
    drawn: [u64; DRAWN],
    /// How many entries of `drawn` have been used.
    used: usize,
    /// A separate random stream for packet loss, so that a degradation does not change the latencies.
    degradation: Box<Random>,
    /// The number of active cuts of this link.
    cuts: u32,
    /// The link's active degradations, each with the number of its fault.
    degradations: Vec<(usize, Degradation)>,
    /// The number of messages that a cut or a degradation of this link has affected.
    affected: u64,
}

impl Link {
    fn new(seed: u64, from: NodeId, to: NodeId) -> Link {
        Link {
            drawn: [0; DRAWN],
            used: DRAWN,
            latency: Box::new(Random::new(seed, &format!("link {from}-{to}"))),
            degradation: Box::new(Random::new(seed, &format!("trouble {from}-{to}"))),
            cuts: 0,
            affected: 0,
            degradations: Vec::new(),
        }
    }

    /// Draws the next latencies, exponentially distributed above `min`.
    #[inline(never)]
    fn draw_latencies(&mut self, min: u64, excess: f64) {
        let latency = |unit: f64| min + (-libm::log(1.0 - unit) * excess) as i64 as u64;
        self.drawn = self.latency.units().map(latency);
        self.used = 0;
    }
}

/// All links and connections. Nodes are identified by their index in the world.
pub(super) struct Network {
    ids: Vec<NodeId>,
    seed: u64,
    pub(super) latency_min: u64,
    latency_excess: f64,
    /// The mean round-trip time without faults, in nanoseconds.
    round_trip: u64,
    /// Each node's zone, as an index into the scenario's zones. Empty if there are no zones.
    zones: Vec<Option<usize>>,
    zone_latency: u64,
    /// For each ordered pair of nodes, the index of its link plus one, or 0 if it has no link yet.
    link_indexes: Vec<u32>,
    links: Vec<Link>,
    /// The total number of cuts and degradations on all links. While it is 0, messages skip the per-link check.
    faults: usize,
    pub(super) connections: Vec<ConnectionState>,
    /// The connections whose clients have not yet been notified that they are established.
    pub(super) connecting: SortedMap<Connection, PendingConnection>,
    /// Broken connections whose ends are only notified once they can reach each other again.
    pub(super) silent: Vec<Connection>,
}

impl Network {
    pub(super) fn new(ids: Vec<NodeId>, spec: &scenario::Network, seed: u64) -> Network {
        let excess = spec.latency_mean.saturating_sub(spec.latency_min);
        Network {
            link_indexes: vec![0; ids.len() * ids.len()],
            ids,
            seed,
            latency_min: spec.latency_min.as_nanos() as u64,
            latency_excess: excess.as_nanos() as f64,
            round_trip: 2 * (spec.latency_min + excess).as_nanos() as u64,
            zones: Vec::new(),
            zone_latency: 0,
            links: Vec::new(),
            faults: 0,
            connections: Vec::new(),
            connecting: SortedMap::new(),
            silent: Vec::new(),
        }
    }

    /// Sets each node's zone, and the extra latency between different zones.
    pub(super) fn with_zones(mut self, zones: Vec<Option<usize>>, latency: Duration) -> Network {
        if zones.iter().any(Option::is_some) {
            (self.zones, self.zone_latency) = (zones, latency.as_nanos() as u64);
        }
        self
    }

    // ---- links

    /// The extra latency between two nodes in different zones.
    #[inline(always)]
    fn zone_delay(&self, from: usize, to: usize) -> u64 {
        match (self.zones.get(from), self.zones.get(to)) {
            (Some(Some(one)), Some(Some(other))) if one != other => self.zone_latency,
            _ => 0,
        }
    }

    /// Draws the latency of a message between two nodes.
    #[inline(always)]
    pub(super) fn latency(&mut self, from: usize, to: usize) -> u64 {
        if from == to {
            return LOOPBACK;
        }
        let (min, excess) = (self.latency_min + self.zone_delay(from, to), self.latency_excess);
        if excess == 0.0 {
            return min;
        }
        let link = self.link(from, to);
        if link.used == DRAWN {
            link.draw_latencies(min, excess);
        }
        link.used += 1;
        link.drawn[link.used - 1]
    }

    /// Whether the link is cut, so that its messages are lost.
    #[inline]
    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.faults > 0 && self.cuts(from, to) > 0
    }

    /// Like `is_cut`, but also counts the message as affected by the cut.
    #[inline]
    pub(super) fn meets_cut(&mut self, from: usize, to: usize) -> bool {
        let is_cut = self.is_cut(from, to);
        if is_cut {
            self.link(from, to).affected += 1;
        }
        is_cut
    }

    pub(super) fn affected_messages(&self, from: usize, to: usize) -> u64 {
        self.known_link(from, to).map_or(0, |link| link.affected)
    }

    /// The number of active cuts of the link.
    pub(super) fn cuts(&self, from: usize, to: usize) -> u32 {
        self.known_link(from, to).map_or(0, |link| link.cuts)
    }

    /// Adds a cut to the link.
    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.link(from, to).cuts += 1;
        self.faults += 1;
    }

    /// Removes one cut from the link.
    pub(super) fn uncut(&mut self, from: usize, to: usize) {
        self.link(from, to).cuts -= 1;
        self.faults -= 1;
    }

    /// Adds a fault's degradation to the link.
    pub(super) fn degradation(&mut self, from: usize, to: usize, fault: usize, degradation: Degradation) {
        self.link(from, to).degradations.push((fault, degradation));
        self.faults += 1;
    }

    /// Removes a fault's degradation from the link.
    pub(super) fn restore(&mut self, from: usize, to: usize, fault: usize) {
        let ended = self.link(from, to).degradations.extract_if(.., |(of, _)| *of == fault);
        let count = ended.count();
        self.faults -= count;
    }

    /// Draws the loss and the delay that the link's degradations cause for one message.
    #[inline(always)]
    pub(super) fn effect(&mut self, from: usize, to: usize) -> LinkEffect {
        let mut effect = LinkEffect::default();
        if self.faults == 0
            || self
                .known_link(from, to)
                .is_none_or(|link| link.degradations.is_empty())
        {
            return effect;
        }
        let link = self.link(from, to);
        link.affected += 1;
        for (_, degradation) in &link.degradations {
            effect.lost |= link.degradation.chance(degradation.drop);
            effect.delay += degradation.delay;
        }
        effect
    }

    /// The total latency that faults add to a link.
    fn delay(&self, from: usize, to: usize) -> u64 {
        let degradations = self
            .known_link(from, to)
            .into_iter()
            .flat_map(|link| &link.degradations);
        degradations.map(|(_, degradation)| degradation.delay).sum()
    }

    fn known_link(&self, from: usize, to: usize) -> Option<&Link> {
        match self.link_indexes[from * self.ids.len() + to] {
            0 => None,
            index => Some(&self.links[index as usize - 1]),
        }
    }

    #[inline(always)]
    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        let pair = from * self.ids.len() + to;
        if self.link_indexes[pair] == 0 {
            self.link_indexes[pair] = self.add_link(self.ids[from], self.ids[to]);
        }
        &mut self.links[self.link_indexes[pair] as usize - 1]
    }

    /// Draws all later delays and losses from this seed.
    #[cold]
    pub(super) fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        let count = self.ids.len();
        for (pair, index) in self.link_indexes.iter().enumerate().filter(|(_, index)| **index > 0) {
            let link = &mut self.links[*index as usize - 1];
            *link = Link {
                cuts: link.cuts,
                affected: link.affected,
                degradations: std::mem::take(&mut link.degradations),
                ..Link::new(seed, self.ids[pair / count], self.ids[pair % count])
            };
        }
    }

    /// Creates a link, and returns its index plus one.
    #[cold]
    fn add_link(&mut self, from: NodeId, to: NodeId) -> u32 {
        self.links.push(Link::new(self.seed, from, to));
        self.links.len() as u32
    }

    // ---- connections

    /// Creates a connection. `client` is a node index and an incarnation, and `number` is the client's number for the
    /// connection.
    pub(super) fn open(
        &mut self,
        client: (usize, u32),
        number: u64,
        (server, listener): (usize, Listener),
        client_id: Option<ClientId>,
        [client_buffers, server_buffers]: [SocketBuffers; 2],
    ) -> Connection {
        let connection = self.connections.len() as Connection;
        self.connections.push(ConnectionState {
            client: client.0,
            server,
            listener,
            client_id,
            login: None,
            muting: Muting::default(),
            is_stream: false,
            is_accepted: false,
            client_incarnation: client.1,
            server_incarnation: NO_INCARNATION,
            condition: Condition::Connecting,
            reason: CloseReason::Lost,
            number,
            closed_by: [false; 2],
            last_arrival: [0; 2],
            last_departure: [0; 2],
            hole: [false; 2],
            held: [false; 2],
            pending_requests: SmallVec::new(),
            sockets: Sockets::new(client_buffers.send, server_buffers.receive),
            windows: [
                Window::new(client_buffers.send, server_buffers.receive),
                Window::new(server_buffers.send, client_buffers.receive),
            ],
        });
        connection
    }

    /// The id by which the receiver of a direction knows the connection.
    #[inline]
    pub(super) fn name(&self, connection: Connection, receiver: Direction) -> ConnectionId {
        match receiver {
            Direction::ToServer => ConnectionId::Inbound(u64::from(connection)),
            Direction::ToClient => ConnectionId::Outbound(self.connections[connection as usize].number),
        }
    }

    /// The node indexes of a direction's sender and receiver.
    #[inline]
    pub(super) fn ends(&self, connection: Connection, direction: Direction) -> (usize, usize) {
        let ConnectionState { client, server, .. } = self.connections[connection as usize];
        match direction {
            Direction::ToServer => (client, server),
            Direction::ToClient => (server, client),
        }
    }

    #[inline]
    pub(super) fn route(&self, connection: Connection, direction: Direction) -> Route {
        let (from, to) = self.ends(connection, direction);
        Route {
            connection,
            direction,
            from,
            to,
        }
    }

    /// When the TCP window allows the last byte to leave, for a message that is ready at `departs`.
    #[inline(always)]
    pub(super) fn pass_window(&mut self, route: Route, departs: u64, size: u64) -> u64 {
        let mut round_trip = self.round_trip + 2 * self.zone_delay(route.from, route.to);
        if self.faults > 0 {
            round_trip += self.delay(route.from, route.to) + self.delay(route.to, route.from);
        }
        self.connections[route.connection as usize].windows[route.direction as usize].send(departs, size, round_trip)
    }

    /// Delays `arrival` as needed so that the message does not overtake earlier ones.
    #[inline]
    pub(super) fn in_order(&mut self, connection: Connection, direction: Direction, arrival: u64) -> u64 {
        let last_arrival = &mut self.connections[connection as usize].last_arrival[direction as usize];
        *last_arrival = arrival.max(*last_arrival);
        *last_arrival
    }

    /// Delays `departs` as needed so that the message leaves after earlier ones.
    pub(super) fn leave_in_order(&mut self, connection: Connection, direction: Direction, departs: u64) -> u64 {
        let last_departure = &mut self.connections[connection as usize].last_departure[direction as usize];
        *last_departure = departs.max(*last_departure);
        *last_departure
    }

    /// Abandons the handshakes that `client` has in progress.
    pub(super) fn abandon_handshakes(&mut self, client: usize) {
        let connections = &mut self.connections;
        self.connecting.retain(|connection, _| {
            let state = &mut connections[*connection as usize];
            let goes_on = state.client != client;
            if !goes_on && state.condition == Condition::Connecting {
                state.condition = Condition::Closed;
            }
            goes_on
        });
    }

    /// All open connections to or from `node`.
    pub(super) fn open_connections(&self, node: usize) -> Vec<Connection> {
        let numbered = self.connections.iter().zip(0..);
        let open = numbered.filter(|(connection, _)| {
            connection.condition == Condition::Open && (connection.client == node || connection.server == node)
        });
        open.map(|(_, number)| number).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn network(min: u64, mean: u64) -> Network {
        let spec = scenario::Network {
            latency_min: Duration::from_micros(min),
            latency_mean: Duration::from_micros(mean),
        };
        Network::new(vec![NodeId(1), NodeId(2), NodeId(3)], &spec, 1)
    }

    #[test]
    fn latency_has_its_minimum_and_its_mean() {
        for (min, mean) in [(100, 100), (100, 250), (0, 1000)] {
            let mut network = network(min, mean);
            let drawn: Vec<u64> = (0..20_000).map(|_| network.latency(0, 1)).collect();
            let average = drawn.iter().sum::<u64>() / 20_000;
            assert!(drawn.iter().all(|latency| *latency >= min * 1000));
            assert!(average.abs_diff(mean * 1000) <= mean * 20, "{min} {mean}: {average}");
        }
    }

    #[test]
    fn only_links_between_two_zones_are_slower() {
        let latency = Duration::from_micros(700);
        for (zones, expected) in [
            ([Some(0), Some(1)], 800),
            ([Some(1), Some(1)], 100),
            ([Some(0), None], 100),
        ] {
            let mut network = network(100, 100).with_zones([&zones[..], &[None]].concat(), latency);
            assert_eq!(
                [network.latency(0, 1), network.latency(1, 0)],
                [expected * 1000; 2],
                "{zones:?}"
            );
        }
    }

    #[test]
    fn links_draw_from_streams_of_their_own() {
        let mut alone = network(0, 1000);
        let mut both = network(0, 1000);
        for _ in 0..100 {
            both.latency(1, 0);
            both.latency(0, 2);
            assert_eq!(alone.latency(0, 1), both.latency(0, 1));
        }
    }

    #[test]
    fn trouble_comes_with_its_probability_and_changes_no_latency() {
        let mut calm = network(0, 1000);
        let mut rough = network(0, 1000);
        let degradation = Degradation { drop: 0.2, delay: 7 };
        rough.degradation(0, 1, 0, degradation);
        let mut lost = 0;
        for _ in 0..10_000 {
            let effect = rough.effect(0, 1);
            assert_eq!(effect.delay, 7);
            lost += u32::from(effect.lost);
            assert_eq!(calm.latency(0, 1), rough.latency(0, 1));
        }
        assert!(lost.abs_diff(2_000) < 200, "{lost}");
        rough.restore(0, 1, 0);
        assert_eq!(rough.effect(0, 1), LinkEffect::default());
        assert_eq!(rough.effect(1, 0), LinkEffect::default());
    }
}
