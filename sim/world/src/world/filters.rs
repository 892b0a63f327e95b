//! The fault filters that messages pass through before they are sent, and the messages that faults hold back.

use broker_core::protocol::{ErrorCode, HeartbeatResponse, Response};
use sim_scenario::faults::{Disposition, Filter, PassingBytes, PassingMessage};

use super::network::{Body, Connection, Direction, Message, Route};
use super::segment::Segment;

/// The filters of all faults.
#[derive(Default)]
pub(super) struct Filters {
    /// Each filter, with the index of its fault.
    filters: Vec<(usize, Box<dyn Filter>)>,
    streams: Vec<HeldStream>,
}

/// One direction of a connection whose messages a fault holds back.
pub(super) struct HeldStream {
    fault: usize,
    pub(super) connection: Connection,
    pub(super) direction: Direction,
    pub(super) messages: Vec<Message>,
    /// Whether the messages are lost rather than delayed.
    pub(super) is_lost: bool,
    /// Whether the sender closed the connection after these messages.
    pub(super) is_closed: bool,
}

/// What happens to a message, and the fault that causes it.
#[derive(Clone, Copy)]
pub(super) struct Verdict {
    pub(super) outcome: Disposition,
    pub(super) fault: usize,
}

impl Filters {
    /// Passes a message through all filters. `is_held` means that it is already held back. The most severe outcome
    /// wins.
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
            // Filters recognize a response by its body. The world does not have the body of a real Kafka node's
            // response, so it passes this dummy instead.
            let mut opaque = Response::from(HeartbeatResponse { error: ErrorCode::None });
            let passing = |api, response| PassingMessage {
                from: route.from,
                to: route.to,
                is_held,
                api,
                response,
            };
            let outcome = match body {
                Body::Request(request) => filter.pass(&mut passing(request.api_key(), None)),
                Body::Response(response) => filter.pass(&mut passing(response.api_key(), Some(response))),
                Body::Segment(_) if is_held => Disposition::Sent,
                Body::Segment(segment) => match segment.api {
                    Some(api) => filter.pass(&mut passing(
                        api,
                        (route.direction == Direction::ToClient).then_some(&mut opaque),
                    )),
                    None => match filter.rejects(&passing_bytes(route, segment)) {
                        Some(status) => {
                            segment.rejection = Some(status);
                            Disposition::Changed
                        }
                        None => filter.pass_bytes(&passing_bytes(route, segment)),
                    },
                },
            };
            // The filter may have changed the body.
            *size = body.size();
            if found.is_none_or(|found| severity(outcome) > severity(found.outcome)) {
                found = Some(Verdict { outcome, fault: *fault });
            }
        }
        found.filter(|found| found.outcome != Disposition::Sent)
    }

    pub(super) fn add(&mut self, fault: usize, filter: Box<dyn Filter>) {
        self.filters.push((fault, filter));
    }

    /// Holds back or loses a message. Later messages in the same direction must go to [`Filters::hold_behind`].
    #[cold]
    pub(super) fn hold(&mut self, Verdict { outcome, fault }: Verdict, message: Message) {
        self.streams.push(HeldStream {
            fault,
            connection: message.route.connection,
            direction: message.route.direction,
            messages: vec![message],
            is_lost: outcome == Disposition::Lost,
            is_closed: false,
        });
    }

    /// Queues a message behind those already held on its stream. Returns the index of the fault.
    #[cold]
    pub(super) fn hold_behind(&mut self, message: Message) -> usize {
        let stream = self.stream(message.route.connection, message.route.direction);
        stream.messages.push(message);
        stream.fault
    }

    /// Records that the sender of a held stream closed the connection. The receiver learns of it after the last
    /// message.
    pub(super) fn close_behind(&mut self, connection: Connection, direction: Direction) {
        self.stream(connection, direction).is_closed = true;
    }

    fn stream(&mut self, connection: Connection, direction: Direction) -> &mut HeldStream {
        let mut streams = self.streams.iter_mut();
        let stream = streams.find(|stream| stream.connection == connection && stream.direction == direction);
        stream.expect("a fault holds the stream")
    }

    /// Takes a connection's held requests, if their fault releases them as soon as another request follows.
    #[cold]
    pub(super) fn take_yielding(&mut self, connection: Connection) -> Option<HeldStream> {
        let has_requests =
            |stream: &HeldStream| stream.connection == connection && stream.direction == Direction::ToServer;
        let index = self.streams.iter().position(has_requests)?;
        let (_, filter) = self
            .filters
            .iter()
            .find(|(fault, _)| *fault == self.streams[index].fault)?;
        filter.yields().then(|| self.streams.remove(index))
    }

    /// Removes a fault's filters, and returns the streams that it held.
    pub(super) fn end(&mut self, fault: usize) -> Vec<HeldStream> {
        self.filters.retain(|(of, _)| *of != fault);
        self.streams.extract_if(.., |stream| stream.fault == fault).collect()
    }
}

fn passing_bytes<'a>(route: &Route, segment: &'a Segment) -> PassingBytes<'a> {
    PassingBytes {
        from: route.from,
        to: route.to,
        is_response: route.direction == Direction::ToClient,
        is_first: segment.is_first,
        label: segment.label.as_deref(),
    }
}

/// The severity of an outcome. If filters disagree about a message, the highest wins.
fn severity(outcome: Disposition) -> u8 {
    match outcome {
        Disposition::Sent => 0,
        Disposition::Changed => 1,
        Disposition::Lost => 2,
        Disposition::Held => 3,
    }
}
