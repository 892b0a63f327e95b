//! The requests of each connection whose answers have not returned.

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::config::millis;
use broker_core::machine::RequestId;
use broker_core::protocol::{ApiKey, Request};
use broker_core::types::{NodeId, TopicPartition};

use super::turns::Turns;
use crate::history::{Link, SimTime};
use crate::model::Scene;
use crate::model::nodes::Nodes;

/// Every connection, by its number.
#[derive(Default)]
pub(super) struct Connections {
    all: Vec<Connection>,
    /// Those that were open at the last look, or have been opened since.
    open: Vec<usize>,
}

/// One connection.
pub(super) struct Connection {
    pub link: Link,
    /// The run of the client's process.
    pub life: usize,
    /// As far as its client knows. The server may still answer when it is not.
    pub is_open: bool,

    /// Who is passed over by the answers to its fetches.
    pub turns: Turns,
    /// The session of its last fetch, and the number of that in it.
    pub session: (i32, i32),
    /// When its client last sent or got anything.
    pub used: SimTime,
    /// The same of its server, unless that has not yet, or knows that the connection is gone.
    pub served: Option<SimTime>,
    /// Its server has closed it, and drops what still comes.
    pub is_hung_up: bool,
    /// When it was opened, until a request is sent over it.
    pub opening: Option<SimTime>,
    /// The oldest first.
    pub exchanges: VecDeque<Exchange>,
    /// The largest limit of a partition in any of its fetches: those of a session do not repeat it.
    partition_bytes: u32,
}

/// A request whose answer has not returned.
pub(super) struct Exchange {
    pub id: RequestId,
    pub sent: SimTime,
    /// The server can have begun with it then: it takes the requests of a connection one after the other.
    pub turn: SimTime,
    pub asked: Asked,
    pub is_received: bool,
    pub is_answered: bool,
}

/// What is kept of a request.
pub(super) enum Asked {
    /// With the size of its largest batch.
    Produce(u64),
    Fetch(Fetch),
    Other(Box<Request>),
}

/// What is kept of a fetch.
pub(super) struct Fetch {
    pub is_of_consumer: bool,
    pub is_of_metadata: bool,
    pub max_wait: Duration,
    pub min_bytes: u32,
    pub max_bytes: u32,
    pub partition_bytes: u32,
}

impl Connections {
    pub fn open(&mut self, scene: &Scene<'_>, link: Link) {
        assert_eq!(link.number, self.all.len(), "connections are counted");
        self.open.push(link.number);
        self.all.push(Connection {
            link,
            life: scene.nodes.life(link.client),
            is_open: true,

            turns: Turns::default(),
            session: (0, 0),
            used: scene.at.time,
            served: None,
            is_hung_up: false,
            opening: Some(scene.at.time),
            exchanges: VecDeque::new(),
            partition_bytes: 0,
        });
    }

    pub fn get(&mut self, link: Link) -> &mut Connection {
        &mut self.all[link.number]
    }

    pub fn open_ones(&self) -> impl Iterator<Item = &Connection> {
        self.open
            .iter()
            .map(|number| &self.all[*number])
            .filter(|connection| connection.is_open)
    }

    /// Whether a node waits for the answer to a request of this API.
    pub fn awaits(&self, node: NodeId, api: ApiKey) -> bool {
        self.open_ones()
            .filter(|of| of.link.client == node)
            .flat_map(|of| &of.exchanges)
            .any(|exchange| exchange.api() == api)
    }

    /// Connections end with the processes of their clients, too.
    pub fn forget_closed(&mut self, nodes: &Nodes) {
        let is_open =
            |connection: &Connection| connection.is_open && connection.life == nodes.life(connection.link.client);
        self.open.retain(|number| is_open(&self.all[*number]));
    }
}

impl Connection {
    pub fn asked(&mut self, now: SimTime, id: RequestId, request: &Request) {
        self.opening = None;
        self.used = now;
        let asked = match request {
            Request::Fetch(body) => {
                self.turns.asked(body);
                self.partition_bytes = body
                    .partitions
                    .iter()
                    .map(|of| of.max_bytes)
                    .fold(self.partition_bytes, u32::max);
                Asked::Fetch(Fetch {
                    is_of_consumer: body.replica.is_none(),
                    is_of_metadata: body
                        .partitions
                        .first()
                        .is_some_and(|of| of.partition == TopicPartition::CLUSTER_METADATA),
                    max_wait: millis(body.max_wait_ms.into()),
                    min_bytes: body.min_bytes,
                    max_bytes: body.max_bytes,
                    partition_bytes: self.partition_bytes,
                })
            }
            _ if !request.is_answered() => return,
            Request::Produce(body) => {
                Asked::Produce(body.partitions.iter().map(|(_, batch)| batch.size()).max().unwrap_or(0))
            }
            _ => Asked::Other(Box::new(request.clone())),
        };
        self.exchanges.push_back(Exchange {
            id,
            sent: now,
            turn: now,
            asked,
            is_received: false,
            is_answered: false,
        });
    }

    /// The server reads a request.
    pub fn received(&mut self, now: SimTime, id: RequestId) -> Option<&Asked> {
        self.served = (!self.is_hung_up).then_some(now);
        let exchange = self.exchanges.iter_mut().find(|exchange| exchange.id == id)?;
        (exchange.turn, exchange.is_received) = (now, true);
        Some(&exchange.asked)
    }

    /// The server sends the answer to this one.
    pub fn answered(&mut self, now: SimTime, id: RequestId) -> Option<&Exchange> {
        self.served = self.served.and(Some(now));
        let mut from_it = self.exchanges.iter_mut().skip_while(|exchange| exchange.id != id);
        let exchange = from_it.next()?;
        exchange.is_answered = true;
        if let Some(next) = from_it.next() {
            next.turn = now;
        }
        Some(exchange)
    }

    /// The client gets an answer: what it had asked, if it still waits for that.
    pub fn returned(&mut self, now: SimTime, id: RequestId) -> Option<Exchange> {
        self.used = now;
        let place = self.exchanges.iter().position(|exchange| exchange.id == id)?;
        let exchange = match place {
            0 => self.exchanges.pop_front(),
            _ => self.exchanges.remove(place),
        };
        exchange.filter(|_| self.is_open)
    }

    /// Since when its client waits for something, and how long the server may keep that back.
    pub fn waits(&self) -> Option<(SimTime, Duration)> {
        let oldest = self.exchanges.front().map(|oldest| (oldest.sent, oldest.may_wait()));
        oldest.or(self.opening.map(|since| (since, Duration::ZERO)))
    }
}

impl Exchange {
    pub fn api(&self) -> ApiKey {
        match &self.asked {
            Asked::Produce(_) => ApiKey::Produce,
            Asked::Fetch(_) => ApiKey::Fetch,
            Asked::Other(request) => request.api_key(),
        }
    }

    /// How long the request allows its server to keep the answer back, unless that is on its way.
    fn may_wait(&self) -> Duration {
        match &self.asked {
            Asked::Fetch(fetch) => fetch.max_wait,
            Asked::Other(request) => match &**request {
                Request::JoinGroup(join) if !self.is_answered => join.rebalance_timeout,
                _ => Duration::ZERO,
            },
            Asked::Produce(_) => Duration::ZERO,
        }
    }
}
