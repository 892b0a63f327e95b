//! Connections, and the requests in flight on each.

use core::ops::{Index, IndexMut};
use core::time::Duration;

use broker_core::config::millis;
use broker_core::machine::RequestId;
use broker_core::protocol::{Acks, ApiKey, IsolationLevel, Request};
use broker_core::types::{NodeId, TopicPartition};
use sim_events::history::{Link, SimTime};
use smallvec::SmallVec;

use crate::model::nodes::Nodes;
use crate::model::{Context, Notes, sizes};
use crate::verdict::{Check, Classification};

/// Every connection, indexed by its link.
#[derive(Default)]
pub(crate) struct Connections {
    all: Vec<Connection>,
    /// The numbers of the connections that were open at the last tick, or have been opened since.
    open: Vec<usize>,
}

pub(crate) struct Connection {
    pub link: Link,
    /// The incarnation of the client's process.
    pub incarnation: usize,
    /// Whether the client considers the connection open. The server may still respond after this becomes false.
    pub is_open: bool,
    /// When the client last sent or received anything.
    pub used: SimTime,
    /// When the server last read or responded. `None` before the first request, and once the server knows that the
    /// connection is gone.
    pub served: Option<SimTime>,
    /// When the connection was opened. Cleared when the first request is sent.
    pub opening: Option<SimTime>,
    /// The in-flight requests, oldest first. Most connections have only one, which is stored inline.
    pub exchanges: SmallVec<Exchange, 1>,
    /// The session id and epoch of the last two fetches, oldest first.
    pub fetch_epochs: [(i32, i32); 2],
    /// The time until which the server does not read from the connection, to throttle the client.
    pub muted_until: SimTime,
    /// Whether the server has closed the connection or seen it closed, and so ignores anything that still arrives.
    is_hung_up: bool,
    /// The largest per-partition byte limit of any fetch so far. Incremental fetches do not repeat the limit.
    partition_bytes: u32,
}

/// A request whose response has not arrived.
pub(crate) struct Exchange {
    pub link: Link,
    id: RequestId,
    pub sent: SimTime,
    /// When the server could start on the request. It handles the requests of a connection one at a time.
    pub ready_at: SimTime,
    pub requested: RequestSummary,
    is_received: bool,
    has_responded: bool,
}

/// The parts of a request that the model keeps.
pub(crate) enum RequestSummary {
    Produce {
        size: u64,
        largest_batch: u64,
        is_transactional: bool,
    },
    Fetch(Fetch),
    Other(Box<Request>),
}

pub(crate) struct Fetch {
    pub is_from_consumer: bool,
    pub is_metadata_fetch: bool,
    pub isolation: IsolationLevel,
    pub max_wait: Duration,
    pub min_bytes: u32,
    pub max_bytes: u32,
    pub partition_bytes: u32,
}

impl Index<Link> for Connections {
    type Output = Connection;

    #[inline]
    fn index(&self, link: Link) -> &Connection {
        &self.all[link.number]
    }
}

impl IndexMut<Link> for Connections {
    #[inline]
    fn index_mut(&mut self, link: Link) -> &mut Connection {
        &mut self.all[link.number]
    }
}

impl Connections {
    pub fn add(&mut self, ctx: &Context<'_>, link: Link) {
        assert_eq!(link.number, self.all.len(), "connections are numbered in order");
        self.open.push(link.number);
        self.all.push(Connection {
            link,
            incarnation: ctx.nodes.incarnation(link.client),
            is_open: true,
            used: ctx.at.time,
            served: None,
            opening: Some(ctx.at.time),
            exchanges: SmallVec::new(),
            fetch_epochs: Default::default(),
            muted_until: SimTime(0),
            is_hung_up: false,
            partition_bytes: 0,
        });
    }

    pub fn open(&self) -> impl Iterator<Item = &Connection> {
        self.open
            .iter()
            .map(|number| &self.all[*number])
            .filter(|connection| connection.is_open)
    }

    /// Records that a server stops reading a connection until `until`. When there is no response, as with `acks=0`,
    /// only the server's traced event shows this.
    pub fn mute(&mut self, number: usize, until: SimTime) {
        let Some(connection) = self.all.get_mut(number) else {
            return;
        };
        connection.muted_until = connection.muted_until.max(until);
        let waiting = connection
            .exchanges
            .iter_mut()
            .filter(|exchange| !exchange.has_responded && exchange.request().is_some());
        waiting.for_each(|exchange| exchange.ready_at = exchange.ready_at.max(until));
    }

    /// The open connections of a client.
    pub fn of(&self, client: NodeId) -> impl Iterator<Item = &Connection> {
        self.open().filter(move |connection| connection.link.client == client)
    }

    /// Drops closed connections from `open`, including those whose client process has ended.
    pub fn forget_closed(&mut self, nodes: &Nodes) {
        let is_open = |connection: &Connection| {
            connection.is_open && connection.incarnation == nodes.incarnation(connection.link.client)
        };
        self.open.retain(|number| is_open(&self.all[*number]));
    }
}

impl Connection {
    #[inline]
    pub fn requested(&mut self, now: SimTime, id: RequestId, request: &Request) {
        (self.opening, self.used) = (None, now);
        let requested = match request {
            Request::Fetch(fetch) => {
                let limits = fetch.partitions.iter().map(|partition| partition.max_bytes);
                self.partition_bytes = limits.fold(self.partition_bytes, u32::max);
                self.fetch_epochs = [self.fetch_epochs[1], (fetch.metadata.session_id, fetch.metadata.epoch)];
                let first = fetch.partitions.first().map(|first| first.partition);
                RequestSummary::Fetch(Fetch {
                    is_from_consumer: fetch.replica.is_none(),
                    is_metadata_fetch: first == Some(TopicPartition::CLUSTER_METADATA),
                    isolation: fetch.isolation,
                    max_wait: millis(fetch.max_wait_ms.into()),
                    min_bytes: fetch.min_bytes,
                    max_bytes: fetch.max_bytes,
                    partition_bytes: self.partition_bytes,
                })
            }
            Request::Produce(produce) if produce.acks == Acks::None => return,
            Request::Produce(produce) => RequestSummary::Produce {
                size: sizes::produce_request(produce),
                largest_batch: produce
                    .partitions
                    .iter()
                    .map(|(_, batch)| batch.size())
                    .max()
                    .unwrap_or(0),
                is_transactional: produce.transaction.is_some(),
            },
            _ => RequestSummary::Other(Box::new(request.clone())),
        };
        self.exchanges.push(Exchange {
            link: self.link,
            id,
            sent: now,
            ready_at: now,
            requested,
            is_received: false,
            has_responded: false,
        });
    }

    #[inline]
    fn index_of(&self, id: RequestId) -> Option<usize> {
        self.exchanges.iter().position(|exchange| exchange.id == id)
    }

    /// Records that the server read a request. Returns its index in `exchanges`.
    #[inline]
    pub fn received(&mut self, now: SimTime, id: RequestId) -> Option<usize> {
        self.served = (!self.is_hung_up).then_some(now);
        let index = self.index_of(id)?;
        let exchange = &mut self.exchanges[index];
        (exchange.ready_at, exchange.is_received) = (now.max(self.muted_until), true);
        Some(index)
    }

    /// Records that the server sent a response. Returns the request's index in `exchanges`.
    #[inline]
    pub fn responded(&mut self, now: SimTime, id: RequestId, throttle: Duration) -> Option<usize> {
        self.served = self.served.and(Some(now));
        let index = self.index_of(id)?;
        let exchange = &mut self.exchanges[index];
        // The server times a throttle on its own clock, so it may have begun this request before `ready_at`.
        (exchange.ready_at, exchange.has_responded) = (exchange.ready_at.min(now), true);
        self.muted_until = if throttle.is_zero() { SimTime(0) } else { now + throttle };
        if let Some(next) = self.exchanges.get_mut(index + 1) {
            next.ready_at = now.max(self.muted_until);
        }
        Some(index)
    }

    /// Records that a response reached the client. Returns its exchange, if the client was still waiting for it.
    #[inline]
    pub fn returned(&mut self, now: SimTime, id: RequestId) -> Option<Exchange> {
        self.used = now;
        let index = self.index_of(id)?;
        let exchange = if index + 1 == self.exchanges.len() {
            self.exchanges.pop()
        } else {
            Some(self.exchanges.remove(index))
        };
        exchange.filter(|_| self.is_open)
    }

    pub fn hung_up(&mut self) {
        (self.served, self.is_hung_up) = (None, true);
    }

    /// The request that the server is working on.
    pub fn pending(&self) -> Option<&Exchange> {
        self.exchanges
            .iter()
            .find(|exchange| exchange.is_received && !exchange.has_responded)
    }

    /// When the client began to wait for its oldest response or for the connection, and how long that request allows
    /// the server to delay.
    pub fn waits(&self) -> Option<(SimTime, Duration)> {
        let Some(oldest) = self.exchanges.first() else {
            return self.opening.map(|since| (since, Duration::ZERO));
        };
        let allowed = match (&oldest.requested, oldest.request()) {
            (RequestSummary::Fetch(fetch), _) => fetch.max_wait,
            (_, Some(Request::JoinGroup(join))) if !oldest.has_responded => join.rebalance_timeout,
            _ => Duration::ZERO,
        };
        Some((oldest.sent, allowed))
    }
}

impl Exchange {
    /// Reports a violation in the response, or in its absence.
    #[cold]
    pub fn violation(&self, ctx: &mut Context<'_>, check: Check, category: &str, text: impl FnOnce() -> String) {
        self.rule(ctx, check, Classification::Violation, category, text);
    }

    /// Like `violation`, but with any classification.
    #[cold]
    pub fn rule(
        &self,
        ctx: &mut Context<'_>,
        check: Check,
        class: Classification,
        category: &str,
        text: impl FnOnce() -> String,
    ) {
        let [client, server] = [self.link.client, self.link.server].map(|node| ctx.nodes.named(node));
        let (api, sent) = (self.api(), self.sent);
        ctx.finding(check, class, category, &Notes::default(), || {
            format!("{api:?} request from {client} to {server} at {sent}: {}", text())
        });
    }

    pub fn api(&self) -> ApiKey {
        match &self.requested {
            RequestSummary::Produce { .. } => ApiKey::Produce,
            RequestSummary::Fetch(_) => ApiKey::Fetch,
            RequestSummary::Other(request) => request.api_key(),
        }
    }

    /// The whole request, unless it is a Produce or Fetch request.
    #[inline]
    pub fn request(&self) -> Option<&Request> {
        match &self.requested {
            RequestSummary::Other(request) => Some(request),
            RequestSummary::Produce { .. } | RequestSummary::Fetch(_) => None,
        }
    }
}
