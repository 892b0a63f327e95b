//! Tests of whole nodes without the simulator: three nodes, each with an in-memory disk, and one client.

mod acls;
mod admin;
mod any_request;
mod corrupt_metadata;
mod group_admin;
mod groups;
mod inbound;
mod inspection;
mod log_dir;
mod members;
mod producer_ids;
mod random;
mod record_deletion;
mod roles;
mod share_fetch;
mod share_groups;
mod shutdown;
mod timers;
mod topics;
mod transactions;

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Broker, Roles};
use crate::authorizer::Authorizer;
use crate::broker::Server;
use crate::config::{BrokerConfig, Quirks};
use crate::disk::{DiskError, DiskOp, DiskReply, FileName, OpId};
use crate::fixtures;
use crate::machine::{
    CloseReason, ConnectionId, HaltReason, Input, Instant, Machine, Now, Output, Peers, ReplyTo, RequestId,
};
use crate::protocol::{
    Codecs, ErrorCode, FindCoordinatorRequest, OffsetAndMetadata, OffsetCommitRequest, OffsetCommitResponse,
    OffsetFetchRequest, OffsetFetchResponse, Request, Response,
};
use crate::random::Random;
use crate::sorted::{SortedMap, SortedSet};
use crate::trace::{self, Event};
use crate::types::acl::INTERNAL_USER;
use crate::types::{
    ClientId, Directories, Endpoint, GroupEpoch, GroupId, Host, Listener, Listeners, NodeId, Offset, TopicName,
    TopicPartition,
};

const CLIENT: NodeId = NodeId(9);
const BROKERS: [u32; 3] = [1, 2, 3];
/// The latency of every message and disk operation.
const LATENCY: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Stands in for every codec: it reverses the bytes, so that a reader that does not decompress fails.
const CODECS: Codecs = Codecs {
    compress: |_, bytes| bytes.iter().rev().copied().collect(),
    decompress: |_, bytes, _| Some(bytes.iter().rev().copied().collect()),
};

/// Three nodes, by default each both broker and controller. All messages arrive in order, after [`LATENCY`].
struct Cluster {
    now: Instant,
    roles: [Roles; 3],
    config: BrokerConfig,
    quirks: Quirks,
    seed: u64,
    nodes: SortedMap<u32, Node>,
    in_transit: VecDeque<(Instant, Delivery)>,
    /// The `(from, to)` pairs whose messages are dropped.
    cut: SortedSet<(u32, u32)>,
    /// The `(node, partition)` pairs for which every disk operation fails.
    broken: SortedSet<(u32, TopicPartition)>,
    /// The nodes whose disk reads hang.
    stuck: SortedSet<u32>,
    responses: SortedMap<RequestId, Response>,
    /// The inbound connections that nodes have closed.
    hung_up: Vec<(u32, ConnectionId)>,
    requests: u64,
    /// The connections that each run of a node has accepted.
    accepted: SortedSet<(u32, u64, ConnectionId)>,
    /// The events that nodes emitted about groups and their logs.
    events: Vec<(u32, Event)>,
    forger: Option<Forger>,
    /// The authorizer for nodes that start from now on.
    authorizer: Option<Authorizer>,
    /// Whether a broker may exit because it found no controller to register with in time.
    may_fail_to_register: bool,
    /// The reasons for which nodes halted on forged responses.
    halts: Vec<HaltReason>,
}

/// Sees each request that a node sends, and may forge the peer's response.
type Forger = Box<dyn FnMut(&Request) -> Option<Response>>;

#[derive(Default)]
struct Node {
    machine: Option<Broker>,
    files: SortedMap<FileName, Vec<u8>>,
    /// The number of starts. Inputs addressed to an earlier run are dropped.
    run: u64,
    stuck: Vec<Input>,
    peers: Peers,
}

struct Delivery {
    to: NodeId,
    /// The run of the receiver that the input is for. `None` means any run.
    run: Option<u64>,
    input: Input,
}

impl Cluster {
    /// Three started nodes, whose offsets topic has two partitions.
    fn new(quirks: Quirks) -> Cluster {
        let config = BrokerConfig {
            offsets_topic_num_partitions: 2,
            ..BrokerConfig::default()
        };
        Cluster::with(config, quirks, 1)
    }

    fn with(config: BrokerConfig, quirks: Quirks, seed: u64) -> Cluster {
        Cluster::of([Roles::Combined; 3], config, quirks, seed)
    }

    fn of(roles: [Roles; 3], config: BrokerConfig, quirks: Quirks, seed: u64) -> Cluster {
        let mut cluster = Cluster {
            now: Instant(1_000_000_000),
            roles,
            config,
            quirks,
            seed,
            nodes: SortedMap::new(),
            in_transit: VecDeque::new(),
            cut: SortedSet::new(),
            broken: SortedSet::new(),
            stuck: SortedSet::new(),
            responses: SortedMap::new(),
            hung_up: Vec::new(),
            requests: 0,
            accepted: SortedSet::new(),
            events: Vec::new(),
            forger: None,
            authorizer: None,
            may_fail_to_register: false,
            halts: Vec::new(),
        };
        for id in BROKERS {
            cluster.nodes.insert(id, Node::default());
            cluster.start(id);
        }
        cluster
    }

    fn start(&mut self, id: u32) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.run += 1;
        let rng = Random::new(self.seed, &alloc::format!("node {id} run {}", node.run));
        let roles = self.roles[id as usize - 1];
        let voters = BROKERS.into_iter().zip(self.roles);
        let voters = voters.filter(|(_, roles)| *roles != Roles::Broker);
        let voter = |(id, _)| (NodeId(id), Endpoint::of(NodeId(id), Listener::Controller));
        let listeners = [Listener::Broker, Listener::Controller].map(|of| (of, Endpoint::of(NodeId(id), of)));
        let server = Server {
            id: NodeId(id),
            roles,
            directories: Directories::default(),
            listeners: Listeners(listeners.into()),
            voters: voters.map(voter).collect(),
            codecs: CODECS,
        };
        let config = self.config.clone();
        let machine = Broker::new(Now::at(self.now), server, config, self.quirks, rng);
        node.machine = Some(machine.with_authorizer(self.authorizer.clone()));
        node.peers = Peers::default();
        self.drain(id);
    }

    /// Kills a node's process, keeping its files.
    fn kill(&mut self, id: u32) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.machine = None;
        node.stuck.clear();
        for other in BROKERS {
            let node = &self.nodes[&other];
            let run = Some(node.run);
            for lost in node.peers.lost(NodeId(id)) {
                self.post(other, run, lost);
            }
        }
    }

    /// Stops a node gracefully and returns how long that took, or `None` if it still runs after a minute.
    fn stop(&mut self, id: u32) -> Option<Duration> {
        let begin = self.now;
        self.post(id, None, Input::Stop);
        while self.nodes[&id].machine.is_some() {
            if !self.step(begin + 60 * SECOND) {
                return None;
            }
        }
        Some(self.now.since(begin))
    }

    /// Drops all messages to and from a node.
    fn isolate(&mut self, id: u32) {
        for other in BROKERS.into_iter().chain([CLIENT.0]).filter(|other| *other != id) {
            self.cut.extend([(id, other), (other, id)]);
        }
    }

    fn post(&mut self, to: u32, run: Option<u64>, input: Input) {
        let to = NodeId(to);
        self.in_transit
            .push_back((self.now + LATENCY, Delivery { to, run, input }));
    }

    /// Sends `Input::Opened` for a connection, unless this run of the node has already accepted it.
    fn announce(&mut self, to: u32, connection: ConnectionId, from: u32, listener: Listener) {
        let run = self.nodes[&to].run;
        if self.accepted.insert((to, run, connection)) {
            let peer = Endpoint {
                host: Host(from),
                port: 40_000,
            };
            let opened = Input::Opened {
                connection,
                peer,
                listener,
                client_id: (from == CLIENT.0).then(|| ClientId::from("app")),
            };
            self.post(to, Some(run), opened);
            if self.authorizer.is_some() {
                let user = INTERNAL_USER.into();
                self.post(to, Some(run), Input::LoggedIn { connection, user });
            }
        }
    }

    fn drain(&mut self, id: u32) {
        while let Some(output) = self.nodes.get_mut(&id).unwrap().machine.as_mut().and_then(Broker::poll) {
            self.execute(id, output);
        }
    }

    fn execute(&mut self, from: u32, output: Output) {
        if let Output::Close {
            connection: connection @ ConnectionId::Inbound(_),
        } = output
        {
            // If the peer sends again, that counts as a new connection.
            self.accepted.remove(&(from, self.nodes[&from].run, connection));
            return self.hung_up.push((from, connection));
        }
        if let Output::Open {
            connection,
            endpoint: Some(endpoint),
            ..
        } = output
        {
            let to = endpoint.host.0;
            let run = Some(self.nodes[&from].run);
            let reason = CloseReason::Refused;
            if self.nodes[&to].machine.is_none() {
                self.post(from, run, Input::Closed { connection, reason });
            } else if !self.cut.contains(&(from, to)) && !self.cut.contains(&(to, from)) {
                self.post(from, run, Input::Connected { connection });
            }
        }
        let node = self.nodes.get_mut(&from).unwrap();
        let Some(output) = node.peers.follow(output) else {
            return;
        };
        match output {
            Output::Request { connection, id, body } => {
                if let Some(body) = self.forger.as_mut().and_then(|forge| forge(&body)) {
                    let run = Some(node.run);
                    return self.post(from, run, Input::Response { connection, id, body });
                }
                let Some(endpoint) = node.peers.endpoint(connection) else {
                    let reason = CloseReason::Refused;
                    let run = Some(node.run);
                    return self.post(from, run, Input::Closed { connection, reason });
                };
                let to = NodeId(endpoint.host.0);
                if self.cut.contains(&(from, to.0)) {
                    return;
                }
                let reply_to = ReplyTo {
                    node: NodeId(from),
                    connection: inbound(from, connection),
                    id,
                };
                let input = match self.nodes.get(&to.0).and_then(|node| node.machine.as_ref()) {
                    Some(_) => {
                        self.announce(to.0, reply_to.connection, from, endpoint.listener());
                        return self.post(to.0, None, Input::Request { reply_to, body });
                    }
                    None => Input::Closed {
                        connection,
                        reason: CloseReason::Refused,
                    },
                };
                self.post(from, Some(self.nodes[&from].run), input);
            }
            Output::Response { to, body } => {
                if self.cut.contains(&(from, to.node.0)) {
                    return;
                }
                if to.node == CLIENT {
                    self.responses.insert(to.id, body);
                    return;
                }
                let (connection, id) = (outbound(to.connection), to.id);
                self.post(to.node.0, None, Input::Response { connection, id, body });
            }
            Output::Disk { op, what } => self.disk(from, op, what),
            Output::Trace(event) => self.events.push((from, event)),
            Output::Halt {
                reason: HaltReason::Stopped | HaltReason::LogDirOffline(_),
            } => self.kill(from),
            Output::Halt {
                reason: HaltReason::DamagedLog(_),
            } if self.config.trial_verify_reads => self.kill(from),
            Output::Halt {
                reason: HaltReason::RegistrationTimeout,
            } if self.may_fail_to_register => self.kill(from),
            Output::Halt { reason } if self.forger.is_some() => {
                self.halts.push(reason);
                self.kill(from);
            }
            Output::Listen { .. } => {}
            Output::Halt { reason } => panic!("node {from}: {reason:?}"),
            Output::Open { .. } | Output::Close { .. } => {}
        }
    }

    fn disk(&mut self, id: u32, op: OpId, what: DiskOp) {
        let node = self.nodes.get_mut(&id).unwrap();
        if let Some(file @ FileName::Segment { partition, .. }) = what.file()
            && self.broken.contains(&(id, partition))
        {
            let (run, file, result) = (node.run, Some(file), Err(DiskError::Io));
            return self.post(id, Some(run), Input::Disk { op, file, result });
        }
        let (file, reply) = match what {
            DiskOp::List => {
                let files = node.files.iter().map(|(name, content)| (*name, content.len() as u64));
                (None, Some(DiskReply::Files(files.collect())))
            }
            DiskOp::Read { file, at, len } => {
                let content = node.files.get(&file).map_or(&[][..], |content| content);
                let from = (at as usize).min(content.len());
                let to = (at.saturating_add(len) as usize).min(content.len());
                (Some(file), Some(DiskReply::Data(content[from..to].to_vec().into())))
            }
            DiskOp::Write { file, at, bytes } => {
                let content = node.files.entry(file).or_default();
                content.resize(content.len().max(at as usize + bytes.len()), 0);
                content[at as usize..at as usize + bytes.len()].copy_from_slice(&bytes);
                (Some(file), None)
            }
            DiskOp::Sync { file } => (Some(file), Some(DiskReply::Done)),
            DiskOp::Truncate { file, len } => {
                node.files.entry(file).or_default().truncate(len as usize);
                (Some(file), None)
            }
            DiskOp::Replace { file, bytes } => {
                node.files.insert(file, bytes.to_vec());
                (Some(file), Some(DiskReply::Done))
            }
            DiskOp::Link { file, link } => {
                node.files
                    .extend(node.files.get(&file).cloned().map(|content| (link, content)));
                (Some(file), None)
            }
            DiskOp::Remove { file } => {
                node.files.remove(&file);
                (Some(file), None)
            }
        };
        let Some(reply) = reply else { return };
        let is_stuck = self.stuck.contains(&id) && matches!(reply, DiskReply::Data(_));
        let result = Ok(reply);
        let (run, input) = (node.run, Input::Disk { op, file, result });
        if is_stuck {
            node.stuck.push(input);
        } else {
            self.post(id, Some(run), input);
        }
    }

    /// Releases a node's hanging disk reads.
    fn release_disk(&mut self, id: u32) {
        self.stuck.remove(&id);
        let run = self.nodes[&id].run;
        for input in core::mem::take(&mut self.nodes.get_mut(&id).unwrap().stuck) {
            self.post(id, Some(run), input);
        }
    }

    /// Runs the next delivery or timer, if one is due by `end`.
    fn step(&mut self, end: Instant) -> bool {
        let arrival = self.in_transit.front().map(|(at, _)| *at);
        let deadlines = self.nodes.iter().filter_map(|(id, node)| {
            let at = node.machine.as_ref()?.deadline()?;
            Some((at.max(self.now), *id))
        });
        let due = deadlines.min();
        let first = arrival.into_iter().chain(due.map(|(at, _)| at)).min();
        let Some(at) = first.filter(|at| *at <= end) else {
            self.now = end;
            return false;
        };
        self.now = at;
        let (id, input) = if arrival == Some(at) {
            let (_, Delivery { to, run, input }) = self.in_transit.pop_front().unwrap();
            let node = &self.nodes[&to.0];
            if run.is_some_and(|run| run != node.run) {
                return true;
            }
            (to.0, input)
        } else {
            (due.unwrap().1, Input::Wake)
        };
        let Some(machine) = &mut self.nodes.get_mut(&id).unwrap().machine else {
            return true;
        };
        machine.handle(Now::at(at), input);
        self.drain(id);
        true
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
    }

    /// Sends a client's request.
    fn send(&mut self, to: u32, body: impl Into<Request>) -> RequestId {
        self.send_over(100, to, body)
    }

    /// Sends a client's request over one of its connections.
    fn send_over(&mut self, connection: u64, to: u32, body: impl Into<Request>) -> RequestId {
        self.requests += 1;
        let id = RequestId(self.requests);
        let reply_to = fixtures::reply_to(CLIENT, connection, id);
        if !self.cut.contains(&(CLIENT.0, to)) {
            let listener = match self.roles[to as usize - 1] {
                Roles::Controller => Listener::Controller,
                Roles::Broker | Roles::Combined => Listener::Broker,
            };
            self.announce(to, reply_to.connection, CLIENT.0, listener);
            let body = body.into();
            self.post(to, None, Input::Request { reply_to, body });
        }
        id
    }

    /// Closes one of the client's connections.
    fn close(&mut self, at: u32, connection: u64) {
        let (connection, reason) = (ConnectionId::Inbound(connection), CloseReason::Peer);
        self.accepted.remove(&(at, self.nodes[&at].run, connection));
        self.post(at, None, Input::Closed { connection, reason });
    }

    /// Waits up to `time` for a response.
    fn wait(&mut self, id: RequestId, time: Duration) -> Option<Response> {
        let end = self.now + time;
        while !self.responses.contains_key(&id) && self.step(end) {}
        self.responses.remove(&id)
    }

    fn request(&mut self, to: u32, body: impl Into<Request>) -> Response {
        let id = self.send(to, body);
        self.wait(id, 60 * SECOND).expect("an answer within a minute")
    }

    /// Asks the broker `through` for a group's coordinator, once.
    fn try_to_find(&mut self, through: u32, group: &str) -> Result<u32, ErrorCode> {
        let request = FindCoordinatorRequest::of_group(GroupId::from(group));
        match self.request(through, request) {
            Response::FindCoordinator(body) => match body.coordinator.map(|(node, _)| node) {
                Some(coordinator) => Ok(coordinator.0),
                None => Err(body.error),
            },
            other => panic!("{other:?}"),
        }
    }

    /// Waits until the group has a coordinator other than `except`, and returns it.
    fn find(&mut self, through: u32, group: &str, except: Option<u32>) -> u32 {
        for _ in 0..600 {
            if let Ok(found) = self.try_to_find(through, group)
                && Some(found) != except
            {
                return found;
            }
            self.pass(SECOND / 10);
        }
        panic!("no coordinator of {group} within a minute")
    }

    fn commit(&mut self, to: u32, group: &str, partition: TopicPartition, offset: i64) -> ErrorCode {
        let body = OffsetCommitResponse::try_from(self.request(to, commit_of(group, partition, offset))).unwrap();
        body.partitions[0].1
    }

    /// Fetches the group's committed offset, if it has one.
    fn fetch(&mut self, from: u32, group: &str, partition: TopicPartition) -> Result<Option<i64>, ErrorCode> {
        let body = OffsetFetchResponse::try_from(self.request(from, fetch_of(group, partition))).unwrap();
        position_in(&body.partitions, body.error)
    }

    /// A topic of one partition, with a replica on each node.
    fn create_topic(&mut self, name: &str) -> TopicPartition {
        let topic = crate::protocol::NewTopic::new(TopicName::from(name), 1, 3, crate::config::TopicConfig::default());
        for _ in 0..100 {
            let topics = [topic.clone()].into();
            if let Response::CreateTopics(body) = self.request(1, fixtures::create_topics(topics))
                && let (_, ErrorCode::None, Some(id)) = body.topics[0]
            {
                self.pass(SECOND);
                return TopicPartition::new(id, 0);
            }
            self.pass(SECOND / 10);
        }
        panic!("no topic within ten seconds")
    }
}

fn commit_of(group: &str, partition: TopicPartition, offset: i64) -> OffsetCommitRequest {
    fixtures::offset_commit(
        GroupId::from(group),
        GroupEpoch::NONE,
        None,
        [(partition, OffsetAndMetadata::at(Offset(offset)))].into(),
    )
}

fn fetch_of(group: &str, partition: TopicPartition) -> OffsetFetchRequest {
    OffsetFetchRequest {
        require_stable: true,
        ..fixtures::offset_fetch(GroupId::from(group), Some([partition].into()))
    }
}

fn position_in(
    partitions: &[(TopicPartition, Option<OffsetAndMetadata>)],
    error: ErrorCode,
) -> Result<Option<i64>, ErrorCode> {
    match error {
        ErrorCode::None => Ok(partitions[0].1.as_ref().map(|position| position.offset.0)),
        error => Err(error),
    }
}

/// Maps an outbound connection's id to the id that the accepting peer uses.
fn inbound(from: u32, connection: ConnectionId) -> ConnectionId {
    match connection {
        ConnectionId::Outbound(number) => ConnectionId::Inbound(u64::from(from) << 32 | number),
        ConnectionId::Inbound(_) => panic!("a request goes over a connection that was opened"),
    }
}

/// Maps an inbound connection's id to the id that the opening node uses.
fn outbound(connection: ConnectionId) -> ConnectionId {
    match connection {
        ConnectionId::Inbound(number) => ConnectionId::Outbound(number & u64::from(u32::MAX)),
        ConnectionId::Outbound(_) => panic!("a response goes over a connection that a peer opened"),
    }
}
