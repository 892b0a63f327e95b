//! A node's inbound connections.
//!
//! Each connection has one request in progress at a time. Later requests are not read until it has a response (Kafka's
//! `SocketServer` mutes the channel, which keeps responses in order). So a fetch that waits for records, or a join that
//! waits for other members, delays the requests behind it.
//!
//! A connection whose client exceeds its quota is not read until the throttle time is over.
//!
//! A connection is closed when it has been idle for `connections.max.idle.ms`, or when it carries a request that its
//! listener does not serve.

use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::Running;
use crate::config::{ANONYMOUS, ClientIdentity};
use crate::idle::IdleCheck;
use crate::machine::{ConnectionId, Context, Instant, ReplyTo, RequestId, earliest};
use crate::protocol::Request;
use crate::sorted::{IndexedMap, SortedMap};
use crate::types::{ClientId, Listener};

/// A connection's unread requests, in arrival order.
type RequestQueue = VecDeque<(ReplyTo, Request)>;

pub(super) struct Inbound {
    open: IndexedMap<ConnectionId, Connection>,
    idle: IdleCheck,
    /// The throttled connections, each with the time at which reading resumes.
    throttled: SortedMap<ConnectionId, Instant>,
}

struct Connection {
    listener: Listener,
    client_id: Option<ClientId>,
    /// The authenticated user, if any.
    user: Option<String>,
    /// The time of the last request or response.
    used_at: Instant,
    in_progress: Option<RequestId>,
    /// The requests queued behind the one in progress.
    queued: RequestQueue,
}

impl Inbound {
    pub fn new(max_idle: Duration) -> Inbound {
        Inbound {
            open: IndexedMap::new(),
            idle: IdleCheck::new(max_idle),
            throttled: SortedMap::new(),
        }
    }

    #[cold]
    pub fn opened(&mut self, now: Instant, connection: ConnectionId, listener: Listener, client_id: Option<ClientId>) {
        self.idle.used(now);
        // If the host reports the same connection twice, keep its requests in progress.
        let connection = self.open.entry(connection).or_insert_with(|| Connection {
            listener,
            client_id: None,
            user: None,
            used_at: now,
            in_progress: None,
            queued: RequestQueue::new(),
        });
        (connection.listener, connection.client_id) = (listener, client_id);
    }

    pub fn is_open(&self, connection: ConnectionId) -> bool {
        self.open.contains_key(&connection)
    }

    pub fn client_of(&self, connection: ConnectionId) -> Option<&ClientId> {
        self.open.get(&connection)?.client_id.as_ref()
    }

    /// Records the user that a connection has authenticated as.
    #[cold]
    pub fn logged_in(&mut self, connection: ConnectionId, user: String) {
        if let Some(connection) = self.open.get_mut(&connection) {
            connection.user = Some(user);
        }
    }

    /// The user and client id that select a connection's quotas.
    #[cold]
    pub fn identity_of(&self, connection: ConnectionId) -> ClientIdentity {
        let user = self.open.get(&connection).and_then(|open| open.user.as_deref());
        ClientIdentity {
            user: user.unwrap_or(ANONYMOUS).into(),
            client_id: self.client_of(connection).map_or("", |id| &id.0).into(),
        }
    }

    /// Stops reading the connections that were throttled since the last call.
    #[inline]
    fn apply_throttles(&mut self, ctx: &mut Context<'_>) {
        while let Some((connection, until)) = ctx.out.next_muted() {
            self.throttle(connection, until);
        }
    }

    #[cold]
    fn throttle(&mut self, connection: ConnectionId, until: Instant) {
        self.throttled.insert(connection, until);
    }

    /// Stops reading a connection until `request` has a response.
    #[inline]
    fn mute(&mut self, connection: ConnectionId, request: RequestId) {
        if let Some(connection) = self.open.get_mut(&connection) {
            connection.in_progress = Some(request);
        }
    }

    /// Records a response. If it is for the request in progress, unmutes the connection and returns the queued
    /// requests, if any.
    fn on_response_sent(&mut self, now: Instant, connection: ConnectionId, request: RequestId) -> Option<RequestQueue> {
        let connection = self.open.get_mut(&connection)?;
        connection.used_at = now;
        connection.in_progress.take_if(|in_progress| *in_progress == request)?;
        (!connection.queued.is_empty()).then(|| core::mem::take(&mut connection.queued))
    }

    /// Removes a closed connection and its unread requests.
    fn forget(&mut self, connection: ConnectionId) {
        self.open.remove(&connection);
        self.throttled.remove(&connection);
    }

    fn next_idle(&mut self, now: Instant) -> Option<ConnectionId> {
        let used = self.open.iter().map(|(name, connection)| (*name, connection.used_at));
        self.idle.next(now, used)
    }

    /// When the next idle check is due or a throttle ends.
    pub fn deadline(&self) -> Option<Instant> {
        earliest([self.idle.deadline(), self.throttled.values().copied().min()])
    }
}

impl Running {
    /// Handles an incoming request, or queues it if its connection is muted or throttled.
    #[inline]
    pub(super) fn read(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: Request) {
        let ReplyTo { connection, id, .. } = reply_to;
        // The connection may have been closed before its requests were read.
        let Some(open) = self.inbound.open.get_mut(&connection) else {
            return;
        };
        open.used_at = ctx.now;
        if open.in_progress.is_some() || self.inbound.throttled.contains_key(&connection) {
            return open.queued.push_back((reply_to, request));
        }
        let (listener, expects_response) = (open.listener, request.expects_response());
        if !request.api_key().is_offered(listener, self.version) {
            return ctx.out.hang_up(connection);
        }
        if self.authorization.is_some() {
            let user = open.user.as_deref().unwrap_or(ANONYMOUS).into();
            self.authorize_and_serve(ctx, listener, reply_to, user, request);
        } else {
            self.on_request(ctx, listener, reply_to, request, &[]);
        }
        self.inbound.apply_throttles(ctx);
        if expects_response && !ctx.out.has_responded(connection, id) {
            self.inbound.mute(connection, id);
        }
    }

    /// Resumes reading the connections whose request now has a response. Returns false if none had queued requests.
    pub(super) fn resume_reading(&mut self, ctx: &mut Context<'_>) -> bool {
        let mut has_read = false;
        self.inbound.apply_throttles(ctx);
        while let Some((connection, id)) = ctx.out.next_responded() {
            let Some(waiting) = self.inbound.on_response_sent(ctx.now, connection, id) else {
                continue;
            };
            // If the first request mutes the connection again, `read` requeues the others.
            for (reply_to, request) in waiting {
                has_read = true;
                self.read(ctx, reply_to, request);
            }
        }
        has_read
    }

    /// Resumes reading the connections whose throttle time is over.
    pub(super) fn end_throttling(&mut self, ctx: &mut Context<'_>) {
        let now = ctx.now;
        let over: Vec<_> = self.inbound.throttled.extract_if(|_, until| *until <= now).collect();
        for (connection, _) in over {
            let open = self.inbound.open.get_mut(&connection);
            for (reply_to, request) in open.map(|open| core::mem::take(&mut open.queued)).unwrap_or_default() {
                self.read(ctx, reply_to, request);
            }
        }
    }

    pub(super) fn close_idle(&mut self, ctx: &mut Context<'_>) {
        while let Some(connection) = self.inbound.next_idle(ctx.now) {
            ctx.out.hang_up(connection);
            self.on_inbound_closed(connection);
        }
    }

    /// Closes the broker's listener and its connections (Kafka `SocketServer.stopProcessingRequests`).
    #[cold]
    pub(super) fn close_broker_listener(&mut self, ctx: &mut Context<'_>) {
        ctx.out.listen(false);
        let accepted = self
            .inbound
            .open
            .extract_if(|_, open| open.listener == Listener::Broker);
        for (connection, _) in accepted {
            ctx.out.hang_up(connection);
        }
        self.remove_hung_up(ctx);
    }

    /// Cleans up the inbound connections that this node has closed.
    #[inline]
    pub(super) fn remove_hung_up(&mut self, ctx: &mut Context<'_>) {
        while let Some(connection) = ctx.out.next_hung_up() {
            self.on_inbound_closed(connection);
        }
    }

    /// Drops an inbound connection's state and its pending requests in every module.
    #[cold]
    pub(super) fn on_inbound_closed(&mut self, connection: ConnectionId) {
        self.inbound.forget(connection);
        if let Some(broker) = &mut self.broker {
            broker.replicas.on_closed(connection);
            broker.groups.on_closed(connection);
            broker.forwarding.on_closed(connection);
            if let Some(leader) = &mut broker.share_leader {
                leader.on_closed(connection);
            }
        }
    }
}
