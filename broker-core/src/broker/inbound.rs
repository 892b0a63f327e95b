//! The connections that peers have opened.
//!
//! One request of each at a time: until it is answered, what comes behind it on that connection is not read (Kafka's
//! `SocketServer` mutes the channel of a request in progress, which keeps answers in order). A fetch that waits for records
//! delays what follows it as a join does that waits for other members.
//!
//! A connection whose client is above its quota is not read either, until its throttle time is over.
//!
//! One without use for `connections.max.idle.ms` is closed, and so is one over which a request comes that its listener does
//! not serve.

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

/// What waits on a connection, in the order in which it came.
type Waiting = VecDeque<(ReplyTo, Request)>;

/// The connections that are open.
pub(super) struct Inbound {
    open: IndexedMap<ConnectionId, Connection>,
    idle: IdleCheck,
    /// Until when each throttled connection is not read.
    throttled: SortedMap<ConnectionId, Instant>,
}

struct Connection {
    /// Which listener accepted it.
    listener: Listener,
    /// What the peer calls itself.
    client_id: Option<ClientId>,
    /// Who has logged in.
    user: Option<String>,
    /// When a request or an answer last passed it.
    used_at: Instant,
    in_progress: Option<RequestId>,
    /// What came behind the request in progress.
    behind: Waiting,
}

impl Inbound {
    pub fn new(max_idle: Duration) -> Inbound {
        Inbound {
            open: IndexedMap::new(),
            idle: IdleCheck::new(max_idle),
            throttled: SortedMap::new(),
        }
    }

    /// A peer has opened a connection.
    #[cold]
    pub fn opened(&mut self, now: Instant, connection: ConnectionId, listener: Listener, client_id: Option<ClientId>) {
        self.idle.used(now);
        // A host that says it twice changes nothing of what is in progress.
        let connection = self.open.entry(connection).or_insert_with(|| Connection {
            listener,
            client_id: None,
            user: None,
            used_at: now,
            in_progress: None,
            behind: Waiting::new(),
        });
        (connection.listener, connection.client_id) = (listener, client_id);
    }

    pub fn is_open(&self, connection: ConnectionId) -> bool {
        self.open.contains_key(&connection)
    }

    /// What the peer of an open connection calls itself.
    pub fn client_of(&self, connection: ConnectionId) -> Option<&ClientId> {
        self.open.get(&connection)?.client_id.as_ref()
    }

    /// The peer of a connection has logged in.
    #[cold]
    pub fn logged_in(&mut self, connection: ConnectionId, user: String) {
        if let Some(connection) = self.open.get_mut(&connection) {
            connection.user = Some(user);
        }
    }

    /// Whose quotas apply to a connection.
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
    fn notice_throttled(&mut self, ctx: &mut Context<'_>) {
        while let Some((connection, until)) = ctx.out.next_muted() {
            self.throttle(connection, until);
        }
    }

    #[cold]
    fn throttle(&mut self, connection: ConnectionId, until: Instant) {
        self.throttled.insert(connection, until);
    }

    /// A request waits for its answer, and what comes behind it for that.
    #[inline]
    fn mute(&mut self, connection: ConnectionId, request: RequestId) {
        if let Some(connection) = self.open.get_mut(&connection) {
            connection.in_progress = Some(request);
        }
    }

    /// A request was answered: what waits behind it, if it was the one in progress.
    fn answered(&mut self, now: Instant, connection: ConnectionId, request: RequestId) -> Option<Waiting> {
        let connection = self.open.get_mut(&connection)?;
        connection.used_at = now;
        connection.in_progress.take_if(|in_progress| *in_progress == request)?;
        (!connection.behind.is_empty()).then(|| core::mem::take(&mut connection.behind))
    }

    /// The connection is gone, and what nobody has read of it.
    fn forget(&mut self, connection: ConnectionId) {
        self.open.remove(&connection);
        self.throttled.remove(&connection);
    }

    fn next_idle(&mut self, now: Instant) -> Option<ConnectionId> {
        let used = self.open.iter().map(|(name, connection)| (*name, connection.used_at));
        self.idle.next(now, used)
    }

    /// When a connection may have been idle for too long, or is read again.
    pub fn deadline(&self) -> Option<Instant> {
        earliest([self.idle.deadline(), self.throttled.values().copied().min()])
    }
}

impl Running {
    /// Takes a request that has come over a connection: now, or once the one before it is answered.
    #[inline]
    pub(super) fn read(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: Request) {
        let ReplyTo { connection, id, .. } = reply_to;
        // The connection may have been closed before its requests were read.
        let Some(open) = self.inbound.open.get_mut(&connection) else {
            return;
        };
        open.used_at = ctx.now;
        if open.in_progress.is_some() || self.inbound.throttled.contains_key(&connection) {
            return open.behind.push_back((reply_to, request));
        }
        let (listener, is_answered) = (open.listener, request.is_answered());
        if !request.api_key().is_offered(listener, self.version) {
            return ctx.out.hang_up(connection);
        }
        if self.authorization.is_some() {
            let user = open.user.as_deref().unwrap_or(ANONYMOUS).into();
            self.authorize_and_serve(ctx, listener, reply_to, user, request);
        } else {
            self.on_request(ctx, listener, reply_to, request, &[]);
        }
        self.inbound.notice_throttled(ctx);
        if is_answered && !ctx.out.has_answered(connection, id) {
            self.inbound.mute(connection, id);
        }
    }

    /// Goes on with the connections whose requests have been answered; false if nothing waits on them.
    pub(super) fn read_on(&mut self, ctx: &mut Context<'_>) -> bool {
        let mut has_read = false;
        self.inbound.notice_throttled(ctx);
        while let Some((connection, id)) = ctx.out.next_answered() {
            let Some(waiting) = self.inbound.answered(ctx.now, connection, id) else {
                continue;
            };
            // The first one may wait for its answer again, and the others behind it.
            for (reply_to, request) in waiting {
                has_read = true;
                self.read(ctx, reply_to, request);
            }
        }
        has_read
    }

    /// Goes on with the connections whose throttle time is over.
    pub(super) fn end_throttling(&mut self, ctx: &mut Context<'_>) {
        let now = ctx.now;
        let over: Vec<_> = self.inbound.throttled.extract_if(|_, until| *until <= now).collect();
        for (connection, _) in over {
            let open = self.inbound.open.get_mut(&connection);
            for (reply_to, request) in open.map(|open| core::mem::take(&mut open.behind)).unwrap_or_default() {
                self.read(ctx, reply_to, request);
            }
        }
    }

    /// Closes the connections without use.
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
        self.notice_hung_up(ctx);
    }

    /// Forgets the connections that were closed here.
    #[inline]
    pub(super) fn notice_hung_up(&mut self, ctx: &mut Context<'_>) {
        while let Some(connection) = ctx.out.next_hung_up() {
            self.on_inbound_closed(connection);
        }
    }

    /// Nobody waits any more for answers over a connection that a peer had opened.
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
