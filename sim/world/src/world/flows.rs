//! Network cards that connections share.
//!
//! Each direction of a connection is a stream, as with TCP. Streams send at the same time; each gets a share of its sender's
//! and its receiver's card in the proportion of its window, and what others cannot use (weighted max-min fairness, as in
//! the flow models of network simulators such as SimGrid). The messages of one stream follow each other.

use std::collections::VecDeque;

use super::network::{Connection, Direction, Message};

/// All streams that have something to send.
pub(super) struct Flows {
    /// Bytes a nanosecond that a card passes, each way.
    bandwidth: f64,
    streams: Vec<Stream>,
    /// Up to when the streams have sent.
    sent_until: u64,
    /// What each card has left to share: sending and receiving, by nodes.
    cards: Vec<Card>,
    /// For when the end of the next message is scheduled.
    scheduled: Option<u64>,
}

struct Stream {
    connection: Connection,
    direction: Direction,
    /// The cards that it passes.
    cards: [usize; 2],
    /// Bytes a nanosecond.
    rate: f64,
    /// Bytes of the first message that have not passed.
    left: f64,
    messages: VecDeque<Flying>,
}

/// A message on its way through the cards.
pub(super) struct Flying {
    pub(super) message: Box<Message>,
    /// What a fault adds to its latency.
    pub(super) delay: u64,
    /// When the TCP window lets its last byte leave.
    pub(super) window_opens: u64,
}

#[derive(Clone, Copy, Default)]
struct Card {
    left: f64,
    /// The windows of the streams whose rate is not settled.
    windows: f64,
}

/// How much of a direction may be on its way, as a share: clients write with 128 KiB (`send.buffer.bytes`), and who fetches
/// reads with 64 KiB (`receive.buffer.bytes`, `replica.socket.receive.buffer.bytes`).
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

    /// A message leaves its sender.
    pub(super) fn send(&mut self, now: u64, flying: Flying) {
        let route = flying.message.route;
        let (connection, direction) = (route.connection, route.direction);
        let mut streams = self.streams.iter_mut();
        if let Some(stream) = streams.find(|stream| (stream.connection, stream.direction) == (connection, direction)) {
            stream.messages.push_back(flying);
            return;
        }
        self.advance(now);
        self.streams.push(Stream {
            connection,
            direction,
            cards: [2 * route.from, 2 * route.to + 1],
            rate: 0.0,
            left: flying.message.size as f64,
            messages: VecDeque::from([flying]),
        });
        self.share();
    }

    /// The messages that have passed the cards by now.
    pub(super) fn passed(&mut self, now: u64) -> Vec<Flying> {
        self.scheduled = None;
        self.advance(now);
        let mut passed = Vec::new();
        for stream in &mut self.streams {
            // The end was rounded up to a whole nanosecond, so that a little of the next message has passed, too.
            while stream.left <= 0.0
                && let Some(flying) = stream.messages.pop_front()
            {
                passed.push(flying);
                stream.left += stream.messages.front().map_or(0.0, |next| next.message.size as f64);
            }
        }
        let before = self.streams.len();
        self.streams.retain(|stream| !stream.messages.is_empty());
        if self.streams.len() < before {
            self.share();
        }
        passed
    }

    /// When the next message has passed, if that is not scheduled yet.
    pub(super) fn schedule(&mut self) -> Option<u64> {
        let ends = self
            .streams
            .iter()
            .map(|stream| libm::ceil(stream.left / stream.rate).max(1.0) as u64);
        let next = self.sent_until + ends.min()?;
        if self.scheduled.is_some_and(|scheduled| scheduled <= next) {
            return None;
        }
        self.scheduled = Some(next);
        Some(next)
    }

    /// Whether something was scheduled for now, and not for an earlier time since.
    pub(super) fn is_due(&self, now: u64) -> bool {
        self.scheduled == Some(now)
    }

    fn advance(&mut self, now: u64) {
        let time = (now - self.sent_until) as f64;
        self.sent_until = now;
        for stream in &mut self.streams {
            stream.left -= stream.rate * time;
        }
    }

    /// Gives every stream its rate: the most contested card settles those of its streams, then the next one does.
    fn share(&mut self) {
        self.cards.fill(Card {
            left: self.bandwidth,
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
            let shares = self.cards.iter().filter(contested).map(|card| card.left / card.windows);
            let share = shares.fold(f64::INFINITY, f64::min);
            let settles = |card: &Card| card.windows > 0.5 && card.left / card.windows <= share;
            let settling: Vec<bool> = self.cards.iter().map(settles).collect();
            for stream in &mut self.streams {
                if stream.rate > 0.0 || !stream.cards.iter().any(|card| settling[*card]) {
                    continue;
                }
                stream.rate = share * window(stream.direction);
                unsettled -= 1;
                for card in stream.cards {
                    self.cards[card].left -= stream.rate;
                    self.cards[card].windows -= window(stream.direction);
                }
            }
        }
    }
}
