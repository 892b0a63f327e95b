//! Filters that messages pass before they are sent, and the messages that faults hold.

use broker_core::protocol::{ErrorCode, HeartbeatResponse, Response};
use sim_scenario::faults::{Fate, Filter, Passing, PassingBytes};

use super::network::{Body, Connection, Direction, Message, Route};
use super::segment::Segment;

/// The filters of all faults.
#[derive(Default)]
pub(super) struct Filters {
    /// Each with its fault.
    filters: Vec<(usize, Box<dyn Filter>)>,
    streams: Vec<Stream>,
}

/// One direction of a connection that a fault holds.
pub(super) struct Stream {
    fault: usize,
    pub(super) connection: Connection,
    pub(super) direction: Direction,
    pub(super) messages: Vec<Message>,
    /// Whether they never arrive.
    pub(super) is_lost: bool,
    /// Whether its sender has closed the connection behind them.
    pub(super) is_closed: bool,
}

/// What becomes of a message, and by which fault.
#[derive(Clone, Copy)]
pub(super) struct Verdict {
    pub(super) fate: Fate,
    pub(super) fault: usize,
}

impl Filters {
    /// Has a message pass all filters; `is_held` says whether it is held anyway. Of several fates the gravest comes true.
    #[inline]
    pub(super) fn pass(&mut self, message: &mut Message, is_held: bool) -> Option<Verdict> {
        match self.filters.is_empty() {
            true => None,
            false => self.pass_each(message, is_held),
        }
    }

    #[cold]
    fn pass_each(&mut self, message: &mut Message, is_held: bool) -> Option<Verdict> {
        let Message { route, size, body, .. } = message;
        let mut found: Option<Verdict> = None;
        for (fault, filter) in &mut self.filters {
            // Filters tell a response from a request by its body, and the world does not have a real node's.
            let mut opaque = Response::from(HeartbeatResponse { error: ErrorCode::None });
            let passing = |api, response| Passing {
                from: route.from,
                to: route.to,
                is_held,
                api,
                response,
            };
            let fate = match body {
                Body::Request(request) => filter.pass(&mut passing(request.api_key(), None)),
                Body::Response(response) => filter.pass(&mut passing(response.api_key(), Some(response))),
                Body::Segment(_) if is_held => Fate::Sent,
                Body::Segment(segment) => match segment.api {
                    Some(api) => filter.pass(&mut passing(
                        api,
                        (route.direction == Direction::ToClient).then_some(&mut opaque),
                    )),
                    None => match filter.rejects(&passing_bytes(route, segment)) {
                        Some(status) => {
                            segment.rejection = Some(status);
                            Fate::Changed
                        }
                        None => filter.pass_bytes(&passing_bytes(route, segment)),
                    },
                },
            };
            // It may have been changed.
            *size = body.size();
            if found.is_none_or(|found| rank(fate) > rank(found.fate)) {
                found = Some(Verdict { fate, fault: *fault });
            }
        }
        found.filter(|found| found.fate != Fate::Sent)
    }

    pub(super) fn add(&mut self, fault: usize, filter: Box<dyn Filter>) {
        self.filters.push((fault, filter));
    }

    /// A fault holds a message, or loses it; all behind it follows with [`Filters::hold_behind`].
    #[cold]
    pub(super) fn hold(&mut self, Verdict { fate, fault }: Verdict, message: Message) {
        self.streams.push(Stream {
            fault,
            connection: message.route.connection,
            direction: message.route.direction,
            messages: vec![message],
            is_lost: fate == Fate::Lost,
            is_closed: false,
        });
    }

    /// Holds a message behind one that is held. Returns the fault.
    #[cold]
    pub(super) fn hold_behind(&mut self, message: Message) -> usize {
        let stream = self.stream(message.route.connection, message.route.direction);
        stream.messages.push(message);
        stream.fault
    }

    /// The sender of a stream that is held closes its connection: the receiver learns of it behind the last message.
    pub(super) fn close_behind(&mut self, connection: Connection, direction: Direction) {
        self.stream(connection, direction).is_closed = true;
    }

    fn stream(&mut self, connection: Connection, direction: Direction) -> &mut Stream {
        let mut streams = self.streams.iter_mut();
        let stream = streams.find(|stream| stream.connection == connection && stream.direction == direction);
        stream.expect("a fault holds the stream")
    }

    /// Gives back the held requests of a connection, if their fault lets no other wait behind them.
    #[cold]
    pub(super) fn take_yielding(&mut self, connection: Connection) -> Option<Stream> {
        let has_requests = |stream: &Stream| stream.connection == connection && stream.direction == Direction::ToServer;
        let index = self.streams.iter().position(has_requests)?;
        let (_, filter) = self
            .filters
            .iter()
            .find(|(fault, _)| *fault == self.streams[index].fault)?;
        filter.yields().then(|| self.streams.remove(index))
    }

    /// Ends the filters of a fault, and gives back what it held.
    pub(super) fn end(&mut self, fault: usize) -> Vec<Stream> {
        self.filters.retain(|(of, _)| *of != fault);
        self.streams.extract_if(.., |stream| stream.fault == fault).collect()
    }
}

fn passing_bytes<'a>(route: &Route, segment: &'a Segment) -> PassingBytes<'a> {
    let mut bytes = PassingBytes::default();
    bytes.from = route.from;
    bytes.to = route.to;
    bytes.is_response = route.direction == Direction::ToClient;
    bytes.is_first = segment.is_first;
    bytes.label = segment.label.as_deref();
    bytes
}

/// Of two fates of one message the one with the higher number comes true.
fn rank(fate: Fate) -> u8 {
    match fate {
        Fate::Sent => 0,
        Fate::Changed => 1,
        Fate::Lost => 2,
        Fate::Held => 3,
    }
}
