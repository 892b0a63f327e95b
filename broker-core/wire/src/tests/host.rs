//! A cluster of one node with an instant disk and network, and one client connection.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use broker_core::broker::{Broker, Roles, Server};
use broker_core::config::{BrokerConfig, KafkaVersion, Quirks};
use broker_core::disk::{DiskOp, DiskReply, FileName};
use broker_core::machine::{CloseReason, ConnectionId, Input, Instant, Machine, Now, Output, ReplyTo};
use broker_core::protocol as core;
use broker_core::random::Random;
use broker_core::types::{Directories, Endpoint, Listener, Listeners, NodeId, Timestamp};

use super::*;
use crate::{Action, Catalog, Context, Session};

const BROKER: NodeId = NodeId(1);
const CLIENT: NodeId = NodeId(9);
/// The first id of the client's connections. Lower ids are the node's connections to itself.
const FIRST_CONNECTION: u64 = 1 << 32;

/// The result of sending a request frame.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    Response(Bytes),
    /// The request finished without a response.
    NoResponse,
    Refused(Refusal),
    /// The broker closed the connection.
    HungUp,
    /// The broker has not responded yet.
    Waiting,
}

pub struct Host {
    broker: Broker,
    now: Instant,
    inputs: VecDeque<Input>,
    files: BTreeMap<FileName, Vec<u8>>,
    config: BrokerConfig,
    catalog: Catalog,
    connection: u64,
    session: Session,
    outcomes: Vec<Outcome>,
}

fn now(monotonic: Instant) -> Now {
    let wall = Timestamp((monotonic.0 / 1_000_000) as i64);
    Now { monotonic, wall }
}

fn endpoint(node: NodeId, port: u16) -> Endpoint {
    let host = broker_core::types::Host(node.0);
    Endpoint { host, port }
}

fn context<'a>(catalog: &'a Catalog, config: &'a BrokerConfig) -> Context<'a> {
    Context {
        catalog,
        config,
        user: broker_core::config::ANONYMOUS,
        host: "localhost",
        brokers: &[BROKER],
        ports: &[9092],
    }
}

impl Host {
    /// A broker that is ready, and has no topics.
    pub fn new() -> Host {
        Host::of(KafkaVersion::LATEST)
    }

    pub fn of(version: KafkaVersion) -> Host {
        let config = BrokerConfig {
            offsets_topic_num_partitions: 1,
            offsets_topic_replication_factor: 1,
            transaction_state_log_num_partitions: 1,
            transaction_state_log_replication_factor: 1,
            transaction_state_log_min_isr: 1,
            group_initial_rebalance_delay_ms: 0,
            controller_quorum_append_linger_ms: 0,
            group_coordinator_append_linger_ms: 0,
            share_coordinator_state_topic_num_partitions: 1,
            share_coordinator_state_topic_replication_factor: 1,
            share_coordinator_state_topic_min_isr: 1,
            ..BrokerConfig::of(version)
        };
        let listeners = [Listener::Broker, Listener::Controller].map(|of| (of, endpoint(BROKER, 9092 + of as u16)));
        let server = Server {
            id: BROKER,
            roles: Roles::Combined,
            directories: Directories::default(),
            voters: vec![(BROKER, listeners[1].1)],
            listeners: Listeners(listeners.into()),
            codecs: codecs::CODECS,
        };
        let (start, random) = (Instant(1_000_000_000), Random::new(1, "broker"));
        let mut host = Host {
            broker: Broker::new(now(start), server, config.clone(), Quirks::default(), random),
            now: start,
            inputs: VecDeque::new(),
            files: BTreeMap::new(),
            config,
            catalog: Catalog::new(0),
            connection: FIRST_CONNECTION,
            session: Session::new(BROKER, 0),
            outcomes: Vec::new(),
        };
        host.run(Duration::from_secs(5), usize::MAX);
        host.reconnect();
        host
    }

    pub fn context(&self) -> Context<'_> {
        context(&self.catalog, &self.config)
    }

    fn reconnect(&mut self) {
        let (connection, reason) = (ConnectionId::Inbound(self.connection), CloseReason::Peer);
        self.inputs.push_back(Input::Closed { connection, reason });
        self.connection += 1;
        self.session = Session::new(BROKER, self.connection);
        self.inputs.push_back(Input::Opened {
            connection: ConnectionId::Inbound(self.connection),
            peer: endpoint(CLIENT, 40_000),
            listener: Listener::Broker,
            client_id: Some("app".into()),
        });
    }

    /// Sends frames without waiting in between, and returns their outcomes after at most one simulated second.
    pub fn pipeline(&mut self, frames: &[Bytes]) -> Vec<Outcome> {
        for frame in frames {
            self.session
                .on_frame(context(&self.catalog, &self.config), frame.clone());
        }
        self.run(Duration::from_secs(1), frames.len());
        let outcomes = std::mem::take(&mut self.outcomes);
        let is_open = matches!(outcomes.last(), Some(Outcome::Response(_) | Outcome::NoResponse));
        if !is_open || outcomes.len() < frames.len() {
            self.reconnect();
        }
        outcomes
    }

    pub fn exchange(&mut self, frame: Bytes) -> Outcome {
        self.pipeline(&[frame]).pop().unwrap_or(Outcome::Waiting)
    }

    #[track_caller]
    pub fn call<Q: Request>(&mut self, version: i16, request: &Q) -> Q::Response {
        match self.exchange(frame(version, request)) {
            Outcome::Response(frame) => decode(version, frame),
            other => panic!("{other:?} for API {} version {version}", Q::KEY),
        }
    }

    /// The outcome of a frame, with `respond` mocking the broker.
    pub fn canned(&self, frame: Bytes, mut respond: impl FnMut(&core::Request) -> core::Response) -> Outcome {
        let mut session = Session::new(BROKER, 0);
        session.on_frame(self.context(), frame);
        loop {
            match session.poll().expect("every request has its response") {
                Action::Request(_, request) => session.on_response(self.context(), respond(&request)),
                Action::Finished(frame) => return frame.map_or(Outcome::NoResponse, Outcome::Response),
                Action::Close(why) => return Outcome::Refused(why),
            }
        }
    }

    /// Runs until nothing is pending and `outcomes` outcomes have been collected, or until `timeout` has passed.
    fn run(&mut self, timeout: Duration, outcomes: usize) {
        let end = self.now + timeout;
        loop {
            if let Some(action) = self.session.poll() {
                self.act(action);
            } else if let Some(output) = self.broker.poll() {
                self.carry_out(output);
            } else if let Some(input) = self.inputs.pop_front() {
                self.broker.handle(now(self.now), input);
            } else if let Some(due) = self.broker.deadline().filter(|due| *due <= end)
                && (self.outcomes.len() < outcomes || due <= self.now)
            {
                self.now = self.now.max(due);
                self.inputs.push_back(Input::Wake);
            } else {
                return;
            }
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Request(id, body) => {
                if !body.expects_response() {
                    self.session.on_sent(context(&self.catalog, &self.config));
                }
                let reply_to = ReplyTo {
                    node: CLIENT,
                    connection: ConnectionId::Inbound(self.connection),
                    id,
                };
                self.inputs.push_back(Input::Request { reply_to, body });
            }
            Action::Finished(frame) => self.outcomes.push(frame.map_or(Outcome::NoResponse, Outcome::Response)),
            Action::Close(why) => self.outcomes.push(Outcome::Refused(why)),
        }
    }

    fn carry_out(&mut self, output: Output) {
        use ConnectionId::{Inbound, Outbound};
        match output {
            Output::Open {
                connection: connection @ Outbound(number),
                endpoint: Some(peer),
                client_id,
                ..
            } => self.inputs.extend([
                Input::Connected { connection },
                Input::Opened {
                    connection: Inbound(number),
                    peer,
                    listener: if peer.port == 9092 {
                        Listener::Broker
                    } else {
                        Listener::Controller
                    },
                    client_id,
                },
            ]),
            Output::Request {
                connection: Outbound(number),
                id,
                body,
            } => {
                let (node, connection) = (BROKER, Inbound(number));
                let reply_to = ReplyTo { node, connection, id };
                self.inputs.push_back(Input::Request { reply_to, body });
            }
            Output::Response { to, body } => match to.connection {
                Inbound(number) if number < FIRST_CONNECTION => {
                    let (connection, id) = (Outbound(number), to.id);
                    self.inputs.push_back(Input::Response { connection, id, body });
                }
                Inbound(number) if number == self.connection => {
                    self.session.on_response(context(&self.catalog, &self.config), body);
                }
                _ => {}
            },
            Output::Close { connection } if connection == Inbound(self.connection) => {
                self.outcomes.push(Outcome::HungUp)
            }
            Output::Close { .. } => {}
            Output::Disk { op, what } => {
                let file = what.file();
                let result = self.disk(what).map(Ok);
                self.inputs
                    .extend(result.map(|result| Input::Disk { op, file, result }));
            }
            Output::Trace(event) => self.catalog.observe(&event),
            Output::Listen { .. } => {}
            other => panic!("{other:?}"),
        }
    }

    fn disk(&mut self, what: DiskOp) -> Option<DiskReply> {
        match what {
            DiskOp::List => return Some(DiskReply::Files(Vec::new())),
            DiskOp::Sync { .. } => return Some(DiskReply::Done),
            DiskOp::Read { file, at, len } => {
                let content = self.files.entry(file).or_default();
                let [from, to] = [at, at.saturating_add(len)].map(|end| content.len().min(end as usize));
                return Some(DiskReply::Data(Bytes::copy_from_slice(&content[from..to])));
            }
            DiskOp::Replace { file, bytes } => {
                self.files.insert(file, bytes.into());
                return Some(DiskReply::Done);
            }
            DiskOp::Write { file, at, bytes } => {
                let (content, end) = (self.files.entry(file).or_default(), at as usize + bytes.len());
                content.resize(content.len().max(end), 0);
                content[at as usize..end].copy_from_slice(&bytes);
            }
            DiskOp::Truncate { file, len } => self.files.entry(file).or_default().truncate(len as usize),
            // Links can be ignored, because nothing reads them.
            DiskOp::Link { .. } => {}
            DiskOp::Remove { file } => drop(self.files.remove(&file)),
        }
        None
    }
}
