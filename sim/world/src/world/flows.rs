//! Models network cards whose bandwidth is shared between connections.
//!
//! Each direction of a connection is a stream, as in TCP. Streams send concurrently. Each gets a share of its sender's
//! and its receiver's card in proportion to its window, plus what other streams cannot use (weighted max-min fairness,
//! as in the flow models of network simulators such as SimGrid). The messages of one stream are sent in order.

use std::collections::VecDeque;

use super::network::{Connection, Direction, Message};

/// All streams that have something to send.
pub(super) struct Flows {
    /// A card's bandwidth in each direction, in bytes per nanosecond.
    bandwidth: f64,
    streams: Vec<Stream>,
    /// The time up to which the streams' progress has been computed.
    sent_until: u64,
    /// The bandwidth left to allocate on each card: two entries per node, for sending and for receiving.
    cards: Vec<Card>,
    /// The time for which the next message completion is scheduled.
    scheduled: Option<u64>,
}

struct Stream {
    connection: Connection,
    direction: Direction,
    /// The sender's and the receiver's card, as indexes into `Flows::cards`.
    cards: [usize; 2],
    /// The current rate, in bytes per nanosecond.
    rate: f64,
    /// The bytes of the first message that are still to be sent.
    remaining: f64,
    messages: VecDeque<InFlight>,
}

/// A message on its way through the cards.
pub(super) struct InFlight {
    pub(super) message: Box<Message>,
    /// The extra latency that a fault adds, in nanoseconds.
    pub(super) delay: u64,
    /// When the TCP window allows the message's last byte to leave.
    pub(super) window_opens: u64,
}

#[derive(Clone, Copy, Default)]
struct Card {
    remaining: f64,
    /// The sum of the windows of this card's streams that have no rate yet.
    windows: f64,
}

/// The relative window of a direction: clients write with 128 KiB (`send.buffer.bytes`), and fetchers read with 64 KiB
/// (`receive.buffer.bytes`, `replica.socket.receive.buffer.bytes`).
fn window(direction: Direction) -> f64 {
    match direction {
        Direction::ToServer => 2.0,
        Direction::ToClient => 1.0,
    }
}

impl Flows {
    pub(super) fn new(nodes: usize, bytes_per_second: u64) -> Flows {
        Flows {
            bandwidth: bytes_per_second as f64 / 1e9,
            streams: Vec::new(),
            sent_until: 0,
            cards: vec![Card::default(); 2 * nodes],
            scheduled: None,
        }
    }

    /// Whether a connection has something on its way through the cards.
    pub(super) fn carries(&self, connection: Connection) -> bool {
        self.streams.iter().any(|stream| stream.connection == connection)
    }

    /// Queues a message on its stream.
    pub(super) fn send(&mut self, now: u64, in_flight: InFlight) {
        let route = in_flight.message.route;
        let (connection, direction) = (route.connection, route.direction);
        let mut streams = self.streams.iter_mut();
        if let Some(stream) = streams.find(|stream| (stream.connection, stream.direction) == (connection, direction)) {
            stream.messages.push_back(in_flight);
            return;
        }
        self.advance(now);
        self.streams.push(Stream {
            connection,
            direction,
            cards: [2 * route.from, 2 * route.to + 1],
            rate: 0.0,
            remaining: in_flight.message.size as f64,
            messages: VecDeque::from([in_flight]),
        });
        self.share();
    }

    /// Removes and returns the messages that have passed through the cards by `now`.
    pub(super) fn passed(&mut self, now: u64) -> Vec<InFlight> {
        self.scheduled = None;
        self.advance(now);
        let mut passed = Vec::new();
        for stream in &mut self.streams {
            // The completion time was rounded up to a nanosecond, so credit the excess to the next message.
            while stream.remaining <= 0.0
                && let Some(in_flight) = stream.messages.pop_front()
            {
                passed.push(in_flight);
                stream.remaining += stream.messages.front().map_or(0.0, |next| next.message.size as f64);
            }
        }
        let before = self.streams.len();
        self.streams.retain(|stream| !stream.messages.is_empty());
        if self.streams.len() < before {
            self.share();
        }
        passed
    }

    /// The time of the next message completion, unless an event is already scheduled by then.
    pub(super) fn schedule(&mut self) -> Option<u64> {
        let ends = self
            .streams
            .iter()
            .map(|stream| libm::ceil(stream.remaining / stream.rate).max(1.0) as u64);
        let next = self.sent_until + ends.min()?;
        if self.scheduled.is_some_and(|scheduled| scheduled <= next) {
            return None;
        }
        self.scheduled = Some(next);
        Some(next)
    }

    /// Whether `now` is the scheduled completion time. False for an event that an earlier one has superseded.
    pub(super) fn is_due(&self, now: u64) -> bool {
        self.scheduled == Some(now)
    }

    fn advance(&mut self, now: u64) {
        let time = (now - self.sent_until) as f64;
        self.sent_until = now;
        for stream in &mut self.streams {
            stream.remaining -= stream.rate * time;
        }
    }

    /// Allocates a rate to every stream. The most contended card fixes the rates of its streams, then the next, and so
    /// on.
    fn share(&mut self) {
        self.cards.fill(Card {
            remaining: self.bandwidth,
            windows: 0.0,
        });
        for stream in &mut self.streams {
            stream.rate = 0.0;
            for card in stream.cards {
                self.cards[card].windows += window(stream.direction);
            }
        }
        let mut unsettled = self.streams.len();
        while unsettled > 0 {
            let contested = |card: &&Card| card.windows > 0.5;
            let shares = self
                .cards
                .iter()
                .filter(contested)
                .map(|card| card.remaining / card.windows);
            let share = shares.fold(f64::INFINITY, f64::min);
            let settles = |card: &Card| card.windows > 0.5 && card.remaining / card.windows <= share;
            let settling: Vec<bool> = self.cards.iter().map(settles).collect();
            for stream in &mut self.streams {
                if stream.rate > 0.0 || !stream.cards.iter().any(|card| settling[*card]) {
                    continue;
                }
                stream.rate = share * window(stream.direction);
                unsettled -= 1;
                for card in stream.cards {
                    self.cards[card].remaining -= stream.rate;
                    self.cards[card].windows -= window(stream.direction);
                }
            }
        }
    }
}
