//! Links and connections: who can reach whom, how long it takes, and which messages belong together.
//!
//! A **link** is one direction between two nodes: latency, cuts, loss. A **connection** goes from a client to a server
//! and carries requests one way and responses the other; in each direction messages keep their order. A message that
//! is lost breaks its connection: nothing passes it any more, and both ends learn of it later, as with TCP.

use std::collections::VecDeque;
use std::time::Duration;

use broker_core::machine::{CloseReason, ConnectionId, RequestId};
use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::random::Random;
use broker_core::sorted::SortedMap;
use broker_core::types::{ClientId, Listener, NodeId};
use sim_events::history::Neglect;
use sim_scenario::faults::Trouble;
use sim_scenario::scenario;
use smallvec::SmallVec;

pub(super) use super::segment::Direction;
use super::segment::{Payload, Segment};
use super::sockets::{Sockets, Window};
use crate::program::station::SocketBuffers;

/// Names a connection among all of a trial; also its number at the server.
pub(super) type Connection = u32;

/// No process yet.
pub(super) const NOBODY: u32 = u32::MAX;

/// The latency of a message from a node to itself, in nanoseconds.
const LOOPBACK: u64 = 10_000;

/// One direction of a connection, and the places of the nodes at its ends.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) connection: Connection,
    pub(super) direction: Direction,
    pub(super) from: usize,
    pub(super) to: usize,
}

/// One request or response on its way.
#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) route: Route,
    /// Which run of the sender's process sent it.
    pub(super) incarnation: u32,
    /// When it left the sender; a sender that died earlier never sent it.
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
    /// Between two real programs.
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

/// How long a request may wait for replicas, if it says so.
#[inline]
fn timeout(request: &Request) -> Option<Duration> {
    match request {
        Request::Produce(body) => Some(body.timeout),
        Request::DeleteRecords(body) => Some(body.timeout),
        _ => None,
    }
}

/// Whether a response says that the time is over for which its request could wait.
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

/// How a connection is doing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Condition {
    /// The client waits for the answer to its SYN.
    Connecting,
    /// Messages pass.
    Open,
    /// Something was lost, an end died or closed it: what is sent now is lost, and the ends will be notified.
    Broken,
    /// The ends were notified.
    Closed,
}

/// A connection that its client has not been notified of yet.
#[derive(Default)]
pub(super) struct SetUp {
    /// How often the SYN has gone out.
    pub(super) attempts: u32,
    /// When it last did.
    pub(super) sent_at: u64,
    /// The requests that leave once the connection is established.
    pub(super) waiting: Vec<(RequestId, Body)>,
}

/// A step of the handshake.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Handshake {
    /// The client's machine sends a SYN again.
    Again,
    /// The SYN reaches the server's machine.
    Syn,
    /// Its answer reaches the client's machine.
    SynAck,
}

/// The load balancer of one fault.
pub(super) struct LoadBalancer {
    pub(super) fault: usize,
    pub(super) clients: Vec<usize>,
    pub(super) idle_timeout: Duration,
    /// Idle time counts from here at the earliest.
    pub(super) since: u64,
    pub(super) forgotten: Vec<Connection>,
}

/// The throttling of one connection.
#[derive(Clone, Default, Debug)]
pub(super) struct Muting {
    pub(super) until: u64,
    /// Requests without a response that the broker's machine keeps for later. They still take up room in the socket.
    pub(super) unread: VecDeque<RequestId>,
}

/// One connection.
#[derive(Clone, Debug)]
pub(super) struct ConnectionState {
    pub(super) client: usize,
    pub(super) server: usize,
    /// The server's listener that it goes to.
    pub(super) listener: Listener,
    /// What the client calls itself.
    pub(super) client_id: Option<ClientId>,
    /// The user that has logged in, until the server learns of it with the next request.
    pub(super) login: Option<String>,
    pub(super) muting: Muting,
    /// Whether it carries bytes between two real programs, instead of requests to a node of the cluster.
    pub(super) is_stream: bool,
    /// Whether the server's process has it: it is notified of it with the first message.
    pub(super) is_accepted: bool,
    /// Which run of the client's process made it.
    pub(super) client_incarnation: u32,
    /// Which run of the server's process accepted it; [`NOBODY`] before its machine has got the SYN.
    pub(super) server_incarnation: u32,
    pub(super) condition: Condition,
    /// Why it is not open.
    pub(super) reason: CloseReason,
    /// Its number at the client.
    pub(super) number: u64,
    /// Whether an end has closed it, by the direction towards the other end: it is not notified, and gets nothing more.
    pub(super) closed_by: [bool; 2],
    /// When the latest message of each direction arrives.
    last: [u64; 2],
    /// When the latest message of each direction left, where connections share the network cards.
    left: [u64; 2],
    /// Whether a message of this direction was lost on the way, so that later ones cannot arrive.
    pub(super) hole: [bool; 2],
    /// Whether a fault holds messages of this direction: later ones queue behind them.
    pub(super) held: [bool; 2],
    /// The requests that have reached the server and wait for their answers, in their order. Mostly there is only one.
    unanswered: SmallVec<Waiting, 1>,
    /// The requests that have none.
    pub(super) sockets: Sockets,
    windows: [Window; 2],
}

/// A request that has reached its server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiting {
    id: RequestId,
    pub(super) api: ApiKey,
    pub(super) since: u64,
    pub(super) timeout: Option<Duration>,
}

impl ConnectionState {
    /// A request has reached the server, which will answer it.
    #[inline]
    pub(super) fn asked(&mut self, id: RequestId, request: &Request, since: u64) {
        self.unanswered.push(Waiting {
            id,
            api: request.api_key(),
            since,
            timeout: timeout(request),
        });
    }

    /// When its latest message arrives, in either direction.
    pub(super) fn last_used(&self) -> u64 {
        self.last[0].max(self.last[1])
    }

    /// The oldest request that waits for its answer.
    pub(super) fn oldest_waiting(&self) -> Option<Waiting> {
        self.unanswered.first().copied()
    }

    /// The server answers a request. What is wrong with that.
    #[inline]
    pub(super) fn answered(&mut self, id: RequestId, response: &Response, now: u64) -> Option<Neglect> {
        let index = self.unanswered.iter().position(|waiting| waiting.id == id)?;
        let Waiting {
            api, since, timeout, ..
        } = self.unanswered.remove(index);
        if index > 0 {
            return Some(Neglect::Overtaken);
        }
        let timeout = timeout.filter(|_| has_timed_out(response))?;
        let waited = Duration::from_nanos(now - since);
        // Clocks may be fast, but not by that much.
        (waited < timeout / 2).then_some(Neglect::GivenUpEarly(api, waited, timeout))
    }
}

/// What troubles do to one message.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Harm {
    pub(super) lost: bool,
    pub(super) delay: u64,
}

/// A link draws this many latencies at a time.
const DRAWN: usize = 16;

/// One direction between two nodes.
struct Link {
    latency: Box<Random>,
    /// The latencies that were drawn last. A logarithm takes long, and several together hardly longer.
    drawn: [u64; DRAWN],
    /// How many of them are used.
    used: usize,
    /// Draws of troubles come from a stream of their own, so that a trouble changes no latency.
    trouble: Box<Random>,
    /// How many cuts lie on it.
    cuts: u32,
    /// What it suffers, with the number of the fault.
    troubles: Vec<(usize, Trouble)>,
    /// How many messages have met a cut or a trouble on it.
    affected: u64,
}

impl Link {
    fn new(seed: u64, from: NodeId, to: NodeId) -> Link {
        Link {
            drawn: [0; DRAWN],
            used: DRAWN,
            latency: Box::new(Random::new(seed, &format!("link {from}-{to}"))),
            trouble: Box::new(Random::new(seed, &format!("trouble {from}-{to}"))),
            cuts: 0,
            affected: 0,
            troubles: Vec::new(),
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

/// All links and connections. Nodes are named by their place in the world.
pub(super) struct Network {
    ids: Vec<NodeId>,
    seed: u64,
    pub(super) latency_min: u64,
    latency_excess: f64,
    /// The mean round trip without faults.
    round_trip: u64,
    /// The zone of each node, by its index in the scenario; empty if there are no zones.
    zones: Vec<Option<usize>>,
    zone_latency: u64,
    /// For each ordered pair of nodes the place of its link plus one; 0 before the first message.
    places: Vec<u32>,
    links: Vec<Link>,
    /// How many cuts and troubles all links have. Without any, a message need not look at its link for them.
    faults: usize,
    pub(super) connections: Vec<ConnectionState>,
    /// The connections that are not established, or of which the client does not know it yet.
    pub(super) set_ups: SortedMap<Connection, SetUp>,
    /// Broken connections whose ends cannot learn of it before they reach each other again.
    pub(super) silent: Vec<Connection>,
}

impl Network {
    pub(super) fn new(ids: Vec<NodeId>, spec: &scenario::Network, seed: u64) -> Network {
        let excess = spec.latency_mean.saturating_sub(spec.latency_min);
        Network {
            places: vec![0; ids.len() * ids.len()],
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
            set_ups: SortedMap::new(),
            silent: Vec::new(),
        }
    }

    /// The same with the zone of each node, and what a message takes longer from one zone to another.
    pub(super) fn with_zones(mut self, zones: Vec<Option<usize>>, latency: Duration) -> Network {
        if zones.iter().any(Option::is_some) {
            (self.zones, self.zone_latency) = (zones, latency.as_nanos() as u64);
        }
        self
    }

    // ---- links

    /// What the zones of two nodes add to the latency between them.
    #[inline(always)]
    fn zone_delay(&self, from: usize, to: usize) -> u64 {
        match (self.zones.get(from), self.zones.get(to)) {
            (Some(Some(one)), Some(Some(other))) if one != other => self.zone_latency,
            _ => 0,
        }
    }

    /// Draws how long a message takes from one node to the other.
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

    /// Whether messages from one to the other are lost.
    #[inline]
    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.faults > 0 && self.cuts(from, to) > 0
    }

    /// Whether a message that arrives now is lost to a cut, which has then met traffic.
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

    /// How many cuts lie on the link.
    pub(super) fn cuts(&self, from: usize, to: usize) -> u32 {
        self.known_link(from, to).map_or(0, |link| link.cuts)
    }

    /// Lays one more cut on the link.
    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.link(from, to).cuts += 1;
        self.faults += 1;
    }

    /// Takes one cut away.
    pub(super) fn mend(&mut self, from: usize, to: usize) {
        self.link(from, to).cuts -= 1;
        self.faults -= 1;
    }

    /// Adds the trouble of a fault.
    pub(super) fn trouble(&mut self, from: usize, to: usize, fault: usize, trouble: Trouble) {
        self.link(from, to).troubles.push((fault, trouble));
        self.faults += 1;
    }

    /// Ends the trouble of a fault.
    pub(super) fn relieve(&mut self, from: usize, to: usize, fault: usize) {
        let ended = self.link(from, to).troubles.extract_if(.., |(of, _)| *of == fault);
        let count = ended.count();
        self.faults -= count;
    }

    /// Draws what happens to a message.
    #[inline(always)]
    pub(super) fn harm(&mut self, from: usize, to: usize) -> Harm {
        let mut harm = Harm::default();
        if self.faults == 0 || self.known_link(from, to).is_none_or(|link| link.troubles.is_empty()) {
            return harm;
        }
        let link = self.link(from, to);
        link.affected += 1;
        for (_, trouble) in &link.troubles {
            harm.lost |= link.trouble.chance(trouble.drop);
            harm.delay += trouble.delay;
        }
        harm
    }

    /// What faults add to the latency of a link.
    fn delay(&self, from: usize, to: usize) -> u64 {
        let troubles = self.known_link(from, to).into_iter().flat_map(|link| &link.troubles);
        troubles.map(|(_, trouble)| trouble.delay).sum()
    }

    fn known_link(&self, from: usize, to: usize) -> Option<&Link> {
        match self.places[from * self.ids.len() + to] {
            0 => None,
            place => Some(&self.links[place as usize - 1]),
        }
    }

    #[inline(always)]
    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        let pair = from * self.ids.len() + to;
        if self.places[pair] == 0 {
            self.places[pair] = self.add_link(self.ids[from], self.ids[to]);
        }
        &mut self.links[self.places[pair] as usize - 1]
    }

    /// Draws all later delays and losses from this seed.
    #[cold]
    pub(super) fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        let count = self.ids.len();
        for (pair, place) in self.places.iter().enumerate().filter(|(_, place)| **place > 0) {
            let link = &mut self.links[*place as usize - 1];
            *link = Link {
                cuts: link.cuts,
                affected: link.affected,
                troubles: std::mem::take(&mut link.troubles),
                ..Link::new(seed, self.ids[pair / count], self.ids[pair % count])
            };
        }
    }

    /// Returns its place plus one.
    #[cold]
    fn add_link(&mut self, from: NodeId, to: NodeId) -> u32 {
        self.links.push(Link::new(self.seed, from, to));
        self.links.len() as u32
    }

    // ---- connections

    /// A new connection of this run of `client`, which calls it `number`.
    pub(super) fn open(
        &mut self,
        client: (usize, u32),
        number: u64,
        (server, listener): (usize, Listener),
        client_id: Option<ClientId>,
        [of_client, of_server]: [SocketBuffers; 2],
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
            server_incarnation: NOBODY,
            condition: Condition::Connecting,
            reason: CloseReason::Lost,
            number,
            closed_by: [false; 2],
            last: [0; 2],
            left: [0; 2],
            hole: [false; 2],
            held: [false; 2],
            unanswered: SmallVec::new(),
            sockets: Sockets::new(of_client.send, of_server.receive),
            windows: [
                Window::new(of_client.send, of_server.receive),
                Window::new(of_server.send, of_client.receive),
            ],
        });
        connection
    }

    /// What the receiver of a direction calls a connection.
    #[inline]
    pub(super) fn name(&self, connection: Connection, receiver: Direction) -> ConnectionId {
        match receiver {
            Direction::ToServer => ConnectionId::Inbound(u64::from(connection)),
            Direction::ToClient => ConnectionId::Outbound(self.connections[connection as usize].number),
        }
    }

    /// Sender and receiver of a direction.
    #[inline]
    pub(super) fn ends(&self, connection: Connection, direction: Direction) -> (usize, usize) {
        let ConnectionState { client, server, .. } = self.connections[connection as usize];
        match direction {
            Direction::ToServer => (client, server),
            Direction::ToClient => (server, client),
        }
    }

    /// The same with what leads to them.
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

    /// When the TCP window lets the last byte of a message leave that is ready at `departs`.
    #[inline(always)]
    pub(super) fn pass_window(&mut self, route: Route, departs: u64, size: u64) -> u64 {
        let mut round_trip = self.round_trip + 2 * self.zone_delay(route.from, route.to);
        if self.faults > 0 {
            round_trip += self.delay(route.from, route.to) + self.delay(route.to, route.from);
        }
        self.connections[route.connection as usize].windows[route.direction as usize].send(departs, size, round_trip)
    }

    /// When something that would arrive at `arrival` does so without overtaking.
    #[inline]
    pub(super) fn in_order(&mut self, connection: Connection, direction: Direction, arrival: u64) -> u64 {
        let last = &mut self.connections[connection as usize].last[direction as usize];
        *last = arrival.max(*last);
        *last
    }

    /// When something that would leave at `departs` does so behind what left before.
    pub(super) fn leave_in_order(&mut self, connection: Connection, direction: Direction, departs: u64) -> u64 {
        let left = &mut self.connections[connection as usize].left[direction as usize];
        *left = departs.max(*left);
        *left
    }

    /// The connections that a node was about to establish; it does not go on with them.
    pub(super) fn give_up_set_ups(&mut self, client: usize) {
        let connections = &mut self.connections;
        self.set_ups.retain(|connection, _| {
            let state = &mut connections[*connection as usize];
            let goes_on = state.client != client;
            if !goes_on && state.condition == Condition::Connecting {
                state.condition = Condition::Closed;
            }
            goes_on
        });
    }

    /// All open connections that a node has an end of.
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
        let trouble = Trouble { drop: 0.2, delay: 7 };
        rough.trouble(0, 1, 0, trouble);
        let mut lost = 0;
        for _ in 0..10_000 {
            let harm = rough.harm(0, 1);
            assert_eq!(harm.delay, 7);
            lost += u32::from(harm.lost);
            assert_eq!(calm.latency(0, 1), rough.latency(0, 1));
        }
        assert!(lost.abs_diff(2_000) < 200, "{lost}");
        rough.relieve(0, 1, 0);
        assert_eq!(rough.harm(0, 1), Harm::default());
        assert_eq!(rough.harm(1, 0), Harm::default());
    }
}
