//! Forwards clients' controller requests from a broker to the active controller (KIP-590; Kafka `ForwardingManager`).
//!
//! The broker retries for a minute, following controller changes, so the client may see REQUEST_TIMED_OUT but never
//! NOT_CONTROLLER.

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{BrokerConfig, millis};
use crate::machine::{Channel, ConnectionId, Context, Instant, ReplyTo, RequestId};
use crate::protocol::{ErrorCode, Request, Response};
use crate::sorted::SortedMap;
use crate::types::NodeId;

/// How long a request is retried (`BrokerServer.clientToControllerChannelManager`).
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The delay between attempts.
const BACKOFF: Duration = Duration::from_millis(100);

/// The forwarded requests that have no response from the controller yet.
pub(super) struct Forwarding {
    attempt_timeout: Duration,
    /// Requests to send, each with its earliest send time.
    waiting: Vec<(Instant, Forwarded)>,
    in_flight: SortedMap<RequestId, Attempt>,
}

struct Forwarded {
    reply_to: ReplyTo,
    request: Request,
    retry_until: Instant,
}

struct Attempt {
    forwarded: Forwarded,
    controller: NodeId,
    give_up_at: Instant,
}

impl Forwarded {
    fn refuse(self, ctx: &mut Context<'_>, error: ErrorCode) {
        ctx.out.refuse(self.reply_to, &self.request, error);
    }
}

impl Forwarding {
    pub fn new(config: &BrokerConfig) -> Forwarding {
        Forwarding {
            attempt_timeout: millis(config.controller_socket_timeout_ms).min(RETRY_TIMEOUT),
            waiting: Vec::new(),
            in_flight: SortedMap::new(),
        }
    }

    /// Forwards a request to the controller, once one is known.
    pub fn forward(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, reply_to: ReplyTo, request: Request) {
        let forwarded = Forwarded {
            reply_to,
            request,
            retry_until: ctx.now + RETRY_TIMEOUT,
        };
        self.send(ctx, controller, forwarded);
    }

    fn send(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>, forwarded: Forwarded) {
        match controller {
            _ if forwarded.retry_until <= ctx.now => forwarded.refuse(ctx, ErrorCode::RequestTimedOut),
            None => self.waiting.push((ctx.now + BACKOFF, forwarded)),
            Some(controller) => {
                let id = ctx.request(Channel::Forwarding, controller, forwarded.request.clone());
                let attempt = Attempt {
                    forwarded,
                    controller,
                    give_up_at: ctx.now + self.attempt_timeout,
                };
                self.in_flight.insert(id, attempt);
            }
        }
    }

    /// Handles a response from the controller. Returns it unchanged if it does not belong to a forwarded request.
    pub fn on_response(&mut self, ctx: &mut Context<'_>, id: RequestId, response: Response) -> Option<Response> {
        let Some(Attempt { forwarded, .. }) = self.in_flight.remove(&id) else {
            return Some(response);
        };
        if forwarded.request.api_key() != response.api_key() {
            forwarded.refuse(ctx, ErrorCode::UnknownServerError);
        } else if response.errors().contains(&ErrorCode::NotController) {
            self.waiting.push((ctx.now + BACKOFF, forwarded));
        } else {
            ctx.out.respond(forwarded.reply_to, response);
        }
        None
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, peer: NodeId) {
        for (_, attempt) in self.in_flight.extract_if(|_, attempt| attempt.controller == peer) {
            self.waiting.push((ctx.now + BACKOFF, attempt.forwarded));
        }
    }

    /// Drops the requests that arrived over a closed connection.
    pub fn on_closed(&mut self, connection: ConnectionId) {
        let is_awaited = |forwarded: &Forwarded| forwarded.reply_to.connection != connection;
        self.waiting.retain(|(_, forwarded)| is_awaited(forwarded));
        self.in_flight.retain(|_, attempt| is_awaited(&attempt.forwarded));
    }

    /// Abandons the attempts that have timed out, and sends the requests that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, controller: Option<NodeId>) {
        let now = ctx.now;
        for (_, attempt) in self.in_flight.extract_if(|_, attempt| attempt.give_up_at <= now) {
            ctx.out.time_out(Channel::Forwarding, attempt.controller);
            self.waiting.push((now + BACKOFF, attempt.forwarded));
        }
        let due: Vec<_> = self.waiting.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, forwarded) in due {
            self.send(ctx, controller, forwarded);
        }
    }

    /// When the next attempt is due or times out.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        let timeouts = self.in_flight.values().map(|attempt| attempt.give_up_at);
        timeouts.chain(self.waiting.iter().map(|(at, _)| *at)).min()
    }
}
