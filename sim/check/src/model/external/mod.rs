//! Clients as the wire shows them: the model of a trial whose clients cannot be looked into.
//!
//! It derives the history that Trial's own clients would write. A Produce request invokes sends, and only a response that
//! reached the client acknowledges them. A fetched record is delivered, which is not to say processed.

mod calls;
mod claims;
mod dependencies;
mod disks;
mod handling;
mod json_lines;
mod members;
mod owed;
mod pipelines;
pub(crate) mod reads;
mod resets;
pub(crate) mod routine;
mod sends;
mod spells;
mod transactions;
pub(crate) mod wording;

use broker_core::machine::RequestId;
use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{NodeId, Offset, Timestamp, TopicPartition};
use sim_events::history::{At, Entry, Environment, Link, Listing, What};

use super::{Model, Scene};
use crate::contract::Contract;
use crate::readers::matcher::Matcher;
pub(crate) use calls::first_error;
pub use calls::{Call, Calls, Ending, Operation, Progress};
pub use claims::{Claim, Claims};
use dependencies::Dependencies;
pub use disks::DiskDamage;
use disks::Disks;
pub use handling::{Assignment, Delivery, Handling, Incident};
pub(crate) use members::Members;
pub use pipelines::{ListedRequest, Pipelined, Records, Row, Shortfall, Traced};
pub use reads::{Cursor, Reads};
pub use resets::Reset;
use resets::Resets;
pub(crate) use sends::Sends;
pub use spells::Spell;
use transactions::Transactions;

/// What the wire implies, in the terms that every observer knows.
#[derive(Debug)]
pub enum Derived {
    /// A line of the history.
    Entry(Entry),
    /// The partition and the timestamp of the record whose send is the next entry.
    Stamp(TopicPartition, Timestamp),
    /// What a consumer would trace about its assignment.
    Fact(At, NodeId, Event),
}

#[derive(Default)]
pub(crate) struct External {
    pub sends: Sends,
    pub reads: Reads,
    pub members: Members,
    pub pipelines: Vec<Pipelined>,
    pub claims: Claims,
    pub handling: Handling,
    pub healed: Option<At>,
    /// Whether a loss has decided the trial, which then waits for its programs no longer.
    pub is_decided: bool,
    pub dependencies: Dependencies,
    pub disks: Disks,
    /// The listings of the built-in databases that were searched for missing outputs.
    pub stores: SortedMap<NodeId, Result<String, String>>,
    /// The last stable offset of each partition when the programs were asked to stop for good.
    final_offsets: Option<SortedMap<TopicPartition, Offset>>,
    /// What leaders have appended that invariants or pipelines may need, with the index of each partition.
    appended: Vec<(usize, RecordBatch)>,
    pub matcher: Matcher,
    resets: Resets,
    transactions: Transactions,
    /// By their numbers.
    connections: SortedMap<usize, Connection>,
    derived: Output,
}

#[derive(Default)]
struct Connection {
    client: Option<NodeId>,
    /// The requests without a response, other than Produce.
    open: SortedMap<RequestId, (At, Request)>,
    /// The fetch offsets, which an incremental fetch leaves out.
    positions: SortedMap<TopicPartition, Offset>,
}

#[derive(Default)]
struct Output(Vec<Derived>);

impl Output {
    fn write(&mut self, scene: &Scene<'_>, what: What) {
        self.0.push(Derived::Entry(Entry {
            at: scene.at,
            process: scene.node,
            incarnation: scene.nodes.life(scene.node) as u32,
            what,
        }));
    }
}

impl External {
    pub fn new(contract: &Contract) -> External {
        External {
            pipelines: (0..contract.pipelines.len())
                .map(|index| Pipelined::new(&contract.pipelines, index))
                .collect(),
            matcher: Matcher::new(&contract.pipelines, contract.registry.clone()),
            ..External::default()
        }
    }

    pub fn environment_changed(&mut self, at: At, node: NodeId, event: &Environment) {
        self.handling.environment_changed(at, node, event);
        self.disks.environment_changed(at, node, event);
        match event {
            Environment::StoreListed { server, output } => _ = self.stores.insert(*server, output.clone()),
            Environment::Stopping => {
                for pipeline in &mut self.pipelines {
                    pipeline.last_before_stop = pipeline.last_output.max(pipeline.last_change);
                }
            }
            // The gateway's registry has accepted it in the same state.
            Environment::SchemaRegistered(schema) => _ = self.matcher.registry.register(schema),
            _ => {}
        }
    }

    /// Takes what a pipeline's source or sink has printed, and the rows that were read from it.
    pub fn listed(&mut self, at: At, listing: &Listing, rows: Result<Vec<Row>, String>) {
        self.pipelines[listing.pipeline].listed(&mut self.matcher, at, listing, rows);
        for pipeline in self.pipelines.iter_mut().filter(|_| listing.is_source) {
            pipeline.source_was_read(&mut self.matcher, listing.pipeline);
        }
    }

    /// What has been derived since the last call.
    pub fn take_derived(&mut self) -> Vec<Derived> {
        core::mem::take(&mut self.derived.0)
    }

    /// When a client sent the requests that wait for their responses, other than Produce.
    pub fn open_requests(&self, client: NodeId) -> impl Iterator<Item = At> {
        let own = self
            .connections
            .values()
            .filter(move |connection| connection.client == Some(client));
        own.flat_map(|connection| connection.open.values().map(|(sent, _)| *sent))
    }

    /// A request that waits for its response, and when it was sent.
    pub fn request(&self, link: Link, id: RequestId) -> Option<&(At, Request)> {
        self.connections.get(&link.number)?.open.get(&id)
    }
}

/// In all of these but `wire_fact`, the scene's node is the client.
impl Model {
    pub fn wire_asked(&mut self, scene: &Scene<'_>, link: Link, id: RequestId, request: &Request) {
        self.command_sent(link, id, request);
        // The operator looks offsets up and commits them, but is no consumer.
        if self.is_operator(scene.node) {
            return;
        }
        if self.contract.is_under_test(scene.node) {
            self.external.handling.asked(scene.at, link, id, request);
        }
        self.external.claims.asked(scene, &self.external.reads, request);
        if let Request::Produce(body) = request {
            return self.produce_sent(scene, link, id, body);
        }
        let external = &mut self.external;
        let connection = external.connections.entry(link.number).or_default();
        connection.client = Some(link.client);
        connection.open.insert(id, (scene.at, request.clone()));
        external.transactions.asked(scene, request, &mut external.derived);
        match request {
            Request::Fetch(body) => {
                for wanted in &body.partitions {
                    connection.positions.insert(wanted.partition, wanted.fetch_offset);
                    external
                        .reads
                        .fetches(scene.node, wanted.partition, wanted.fetch_offset, body.isolation);
                }
                for wanted in &body.partitions {
                    self.note_position(scene, wanted.partition, wanted.fetch_offset);
                    self.begin_groups(scene, wanted.partition, wanted.fetch_offset);
                }
            }
            _ => external.members.asked(scene, request, &mut external.derived),
        }
    }

    pub fn wire_received(&mut self, link: Link, id: RequestId) {
        let external = &mut self.external;
        external.handling.calls.advanced(link, id, Progress::Received);
        external.sends.received(link, id);
    }

    pub fn wire_answered(&mut self, link: Link, id: RequestId) {
        let external = &mut self.external;
        external.handling.calls.advanced(link, id, Progress::Responded);
        external.sends.answered(link, id);
    }

    pub fn wire_returned(&mut self, scene: &Scene<'_>, link: Link, id: RequestId, response: &Response) {
        self.command_returned(link, id, response);
        let external = &mut self.external;
        external.handling.returned(scene.at, link, id, response);
        if let Response::Produce(body) = response {
            return external.sends.returned(scene, link, id, body, &mut external.derived);
        }
        let connection = external.connections.get_mut(&link.number);
        let Some((sent, request)) = connection.and_then(|connection| connection.open.remove(&id)) else {
            return;
        };
        let out = &mut external.derived;
        external.transactions.returned(scene, (sent, &request), response, out);
        external.resets.returned(scene, &external.reads, &request, response);
        self.note_shared_epoch(scene, &request, response);
        self.consumer_got(scene, link, &request, response);
        let (ids, topics, external) = (&self.ids, &self.topics, &mut self.external);
        let current = |name: &str| {
            let named = ids.iter().filter(|(_, index)| topics[**index].name == name);
            named.map(|(id, _)| *id).find(|id| !external.reads.deleted.contains(id))
        };
        external
            .members
            .returned(scene, (sent, &request), response, current, &mut external.derived);
    }

    /// The client has closed a connection, or lost it. The broker may still read what was sent.
    pub fn wire_closed(&mut self, scene: &Scene<'_>, link: Link) {
        let connection = self.external.connections.remove(&link.number);
        for (_, request) in connection.iter().flat_map(|connection| connection.open.values()) {
            self.external
                .handling
                .spells
                .lost(scene.at.time, link.client, request.api_key());
        }
        self.external.sends.closed(scene, link, &mut self.external.derived);
    }

    /// The broker reads nothing more of a connection.
    pub fn wire_abandoned(&mut self, link: Link) {
        self.external.sends.abandoned(link);
    }

    /// A server traced a fact, which the rest of the model does not reflect yet.
    pub fn wire_fact(&mut self, scene: &Scene<'_>, event: &Event) {
        if let Event::OffsetCommitted(fact) = event
            && self.groups.is_reset(fact)
        {
            let key = (fact.group.clone(), fact.partition);
            let previous = self.external.reads.committed.get(&key).map(|(offset, _)| *offset);
            self.external.reads.highest.remove(&key);
            self.offset_reset(scene, fact, previous);
        }
        let external = &mut self.external;
        match event {
            Event::Appended(fact) if fact.role == ReplicaRole::Leader => self.identify(scene, fact),
            Event::OffsetCommitted(fact) => external
                .reads
                .commits(scene.at, &fact.group, fact.partition, fact.offset),
            Event::TxnOffsetApplied(fact) => external
                .reads
                .commits(scene.at, &fact.group, fact.partition, fact.offset),
            Event::TopicDeleted(fact) => _ = external.reads.deleted.insert(fact.topic),
            Event::MemberRemoved(fact) => {
                external
                    .members
                    .expel(scene.at, &fact.group, &fact.member, &mut external.derived)
            }
            _ => {}
        }
    }

    /// The process of the scene's node has ended.
    pub fn wire_process_ended(&mut self, scene: &Scene<'_>) {
        let external = &mut self.external;
        external.members.process_ended(scene, &mut external.derived);
        external.resets.process_ended(scene.node);
        external.reads.process_ended(scene.node);
        external.sends.process_ended(scene, &mut external.derived);
    }

    /// The trial has ended: what has no acknowledgement by now is unknown.
    pub fn wire_finish(&mut self, scene: &Scene<'_>) {
        self.external.sends.finish(scene.at, &mut self.external.derived);
    }
}
