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
use crate::model::{Notes, Scene, sizes};
use crate::verdict::{Check, Ruling};

/// Every connection, indexed by its link.
#[derive(Default)]
pub(crate) struct Connections {
    all: Vec<Connection>,
    /// Those that were open at the last tick, or have been opened since.
    open: Vec<usize>,
}

pub(crate) struct Connection {
    pub link: Link,
    /// The run of the client's process.
    pub life: usize,
    /// As far as the client knows. The server may still respond when it is not.
    pub is_open: bool,
    /// When the client last sent or received anything.
    pub used: SimTime,
    /// The same for the server; `None` before the first request, and once it knows that the connection is gone.
    pub served: Option<SimTime>,
    /// When it was opened, until a request is sent over it.
    pub opening: Option<SimTime>,
    /// Oldest first. Most connections have one at a time, which is kept inline.
    pub exchanges: SmallVec<Exchange, 1>,
    /// The session id and epoch of the last two fetches, oldest first.
    pub fetch_epochs: [(i32, i32); 2],
    /// Until when the server does not read it, because it throttles the client.
    pub muted_until: SimTime,
    /// The server has closed it or seen it closed, and responds to nothing that still arrives.
    is_hung_up: bool,
    /// The largest partition limit of any fetch so far. Incremental fetches do not repeat it.
    partition_bytes: u32,
}

/// A request whose response has not arrived.
pub(crate) struct Exchange {
    pub link: Link,
    id: RequestId,
    pub sent: SimTime,
    /// When the server could start on it: it handles the requests of a connection one at a time.
    pub turn: SimTime,
    pub asked: Asked,
    is_received: bool,
    is_answered: bool,
}

/// What is kept of a request.
pub(crate) enum Asked {
    Produce {
        size: u64,
        largest_batch: u64,
        is_transactional: bool,
    },
    Fetch(Fetch),
    Other(Box<Request>),
}

pub(crate) struct Fetch {
    pub is_of_consumer: bool,
    pub is_of_metadata: bool,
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
    pub fn add(&mut self, scene: &Scene<'_>, link: Link) {
        assert_eq!(link.number, self.all.len(), "connections are numbered in order");
        self.open.push(link.number);
        self.all.push(Connection {
            link,
            life: scene.nodes.life(link.client),
            is_open: true,
            used: scene.at.time,
            served: None,
            opening: Some(scene.at.time),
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

    /// A server stops reading a connection. Without a response, as at acks=0, only its fact shows that.
    pub fn mute(&mut self, number: usize, until: SimTime) {
        let Some(connection) = self.all.get_mut(number) else {
            return;
        };
        connection.muted_until = connection.muted_until.max(until);
        let waiting = connection
            .exchanges
            .iter_mut()
            .filter(|exchange| !exchange.is_answered && exchange.request().is_some());
        waiting.for_each(|exchange| exchange.turn = exchange.turn.max(until));
    }

    /// The open connections of a client.
    pub fn of(&self, client: NodeId) -> impl Iterator<Item = &Connection> {
        self.open().filter(move |connection| connection.link.client == client)
    }

    /// A connection also ends with the process of its client.
    pub fn forget_closed(&mut self, nodes: &Nodes) {
        let is_open =
            |connection: &Connection| connection.is_open && connection.life == nodes.life(connection.link.client);
        self.open.retain(|number| is_open(&self.all[*number]));
    }
}

impl Connection {
    #[inline]
    pub fn asked(&mut self, now: SimTime, id: RequestId, request: &Request) {
        (self.opening, self.used) = (None, now);
        let asked = match request {
            Request::Fetch(fetch) => {
                let limits = fetch.partitions.iter().map(|partition| partition.max_bytes);
                self.partition_bytes = limits.fold(self.partition_bytes, u32::max);
                self.fetch_epochs = [self.fetch_epochs[1], (fetch.metadata.session_id, fetch.metadata.epoch)];
                let first = fetch.partitions.first().map(|first| first.partition);
                Asked::Fetch(Fetch {
                    is_of_consumer: fetch.replica.is_none(),
                    is_of_metadata: first == Some(TopicPartition::CLUSTER_METADATA),
                    isolation: fetch.isolation,
                    max_wait: millis(fetch.max_wait_ms.into()),
                    min_bytes: fetch.min_bytes,
                    max_bytes: fetch.max_bytes,
                    partition_bytes: self.partition_bytes,
                })
            }
            Request::Produce(produce) if produce.acks == Acks::None => return,
            Request::Produce(produce) => Asked::Produce {
                size: sizes::produce_request(produce),
                largest_batch: produce
                    .partitions
                    .iter()
                    .map(|(_, batch)| batch.size())
                    .max()
                    .unwrap_or(0),
                is_transactional: produce.transaction.is_some(),
            },
            _ => Asked::Other(Box::new(request.clone())),
        };
        self.exchanges.push(Exchange {
            link: self.link,
            id,
            sent: now,
            turn: now,
            asked,
            is_received: false,
            is_answered: false,
        });
    }

    #[inline]
    fn index_of(&self, id: RequestId) -> Option<usize> {
        self.exchanges.iter().position(|exchange| exchange.id == id)
    }

    /// The server reads a request. Returns the index of its exchange.
    #[inline]
    pub fn received(&mut self, now: SimTime, id: RequestId) -> Option<usize> {
        self.served = (!self.is_hung_up).then_some(now);
        let index = self.index_of(id)?;
        let exchange = &mut self.exchanges[index];
        (exchange.turn, exchange.is_received) = (now.max(self.muted_until), true);
        Some(index)
    }

    /// The server sends a response. Returns the index of its exchange.
    #[inline]
    pub fn answered(&mut self, now: SimTime, id: RequestId, throttle: Duration) -> Option<usize> {
        self.served = self.served.and(Some(now));
        let index = self.index_of(id)?;
        let exchange = &mut self.exchanges[index];
        // The server measures a throttle time on its own clock.
        (exchange.turn, exchange.is_answered) = (exchange.turn.min(now), true);
        self.muted_until = if throttle.is_zero() { SimTime(0) } else { now + throttle };
        if let Some(next) = self.exchanges.get_mut(index + 1) {
            next.turn = now.max(self.muted_until);
        }
        Some(index)
    }

    /// The client receives a response. Returns its exchange, if the client still waits for it.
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
            .find(|exchange| exchange.is_received && !exchange.is_answered)
    }

    /// Since when the client has waited for something, and how long its request allows the server to hold the response.
    pub fn waits(&self) -> Option<(SimTime, Duration)> {
        let Some(oldest) = self.exchanges.first() else {
            return self.opening.map(|since| (since, Duration::ZERO));
        };
        let allowed = match (&oldest.asked, oldest.request()) {
            (Asked::Fetch(fetch), _) => fetch.max_wait,
            (_, Some(Request::JoinGroup(join))) if !oldest.is_answered => join.rebalance_timeout,
            _ => Duration::ZERO,
        };
        Some((oldest.sent, allowed))
    }
}

impl Exchange {
    /// Reports a violation in the response, or in its absence.
    #[cold]
    pub fn violation(&self, scene: &mut Scene<'_>, check: Check, shape: &str, text: impl FnOnce() -> String) {
        self.rule(scene, check, Ruling::Violation, shape, text);
    }

    /// The same for any ruling.
    #[cold]
    pub fn rule(
        &self,
        scene: &mut Scene<'_>,
        check: Check,
        ruling: Ruling,
        shape: &str,
        text: impl FnOnce() -> String,
    ) {
        let [client, server] = [self.link.client, self.link.server].map(|node| scene.nodes.named(node));
        let (api, sent) = (self.api(), self.sent);
        scene.rule(check, ruling, shape, &Notes::default(), || {
            format!("{api:?} request from {client} to {server} at {sent}: {}", text())
        });
    }

    pub fn api(&self) -> ApiKey {
        match &self.asked {
            Asked::Produce { .. } => ApiKey::Produce,
            Asked::Fetch(_) => ApiKey::Fetch,
            Asked::Other(request) => request.api_key(),
        }
    }

    /// The whole request, unless it is a Produce or Fetch request.
    #[inline]
    pub fn request(&self) -> Option<&Request> {
        match &self.asked {
            Asked::Other(request) => Some(request),
            Asked::Produce { .. } | Asked::Fetch(_) => None,
        }
    }
}
