//! The model of external clients, which can only be observed through their requests and responses.
//!
//! This module derives the history that Trial's built-in clients would have written. A Produce request starts a send
//! for each record, and only a response that reached the client acknowledges them. A fetched record counts as
//! delivered, but not necessarily as processed.

mod calls;
mod claims;
mod dependencies;
mod disks;
mod exemptions;
mod handling;
mod json_lines;
mod members;
mod pipelines;
pub(crate) mod reads;
mod request_periods;
mod resets;
pub(crate) mod routine;
mod sends;
mod transactions;
pub(crate) mod wording;

use broker_core::machine::RequestId;
use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, ReplicaRole};
use broker_core::types::{NodeId, Offset, Timestamp, TopicPartition};
use sim_events::history::{At, Entry, Environment, Link, Listing, What};

use super::{Context, Model};
use crate::contract::Contract;
use crate::readers::matcher::Matcher;
pub(crate) use calls::first_error;
pub use calls::{Call, Ending, Operation, Progress};
pub use claims::{Claim, Claims};
use dependencies::Dependencies;
pub use disks::DiskDamage;
use disks::Disks;
pub use handling::{Delivery, Handling, Incident};
pub(crate) use members::Members;
pub use pipelines::{AppendedRecord, ListedRequest, PipelineState, Records, Row, Shortfall};
pub use reads::Reads;
pub use request_periods::RequestPeriod;
pub use resets::Reset;
use resets::Resets;
pub(crate) use sends::Sends;
use transactions::Transactions;

/// A history entry or event inferred from network traffic, in the form that observers get from built-in clients.
#[derive(Debug)]
pub enum Derived {
    Entry(Entry),
    /// The partition and timestamp of the record that the next `Entry` sends.
    Stamp(TopicPartition, Timestamp),
    /// An event that a built-in consumer would have traced about its assignment.
    Event(At, NodeId, Event),
}

#[derive(Default)]
pub(crate) struct External {
    pub sends: Sends,
    pub reads: Reads,
    pub members: Members,
    pub pipelines: Vec<PipelineState>,
    pub claims: Claims,
    pub handling: Handling,
    pub healed: Option<At>,
    /// Whether a loss has already decided the verdict, so that the trial stops waiting for its programs.
    pub is_decided: bool,
    pub dependencies: Dependencies,
    pub disks: Disks,
    /// The dump of each built-in database that was searched for missing outputs, or the error from reading it.
    pub stores: SortedMap<NodeId, Result<String, String>>,
    /// The last stable offset of each partition when the programs' final shutdown began.
    final_offsets: Option<SortedMap<TopicPartition, Offset>>,
    /// The batches appended by leaders that invariants or pipelines may need, each with its partition's index.
    appended: Vec<(usize, RecordBatch)>,
    pub matcher: Matcher,
    resets: Resets,
    transactions: Transactions,
    /// Keyed by `Link::number`.
    connections: SortedMap<usize, Connection>,
    derived: Output,
}

#[derive(Default)]
struct Connection {
    client: Option<NodeId>,
    /// The in-flight requests other than Produce, with their send times.
    open: SortedMap<RequestId, (At, Request)>,
    /// The last fetch offset of each partition, remembered because incremental fetches omit unchanged partitions.
    positions: SortedMap<TopicPartition, Offset>,
}

#[derive(Default)]
struct Output(Vec<Derived>);

impl Output {
    fn write(&mut self, ctx: &Context<'_>, what: What) {
        self.0.push(Derived::Entry(Entry {
            at: ctx.at,
            process: ctx.node,
            incarnation: ctx.nodes.incarnation(ctx.node) as u32,
            what,
        }));
    }
}

impl External {
    pub fn new(contract: &Contract) -> External {
        External {
            pipelines: (0..contract.pipelines.len())
                .map(|index| PipelineState::new(&contract.pipelines, index))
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
            // Cannot fail: the gateway's registry, which is in the same state, has already accepted the schema.
            Environment::SchemaRegistered(schema) => _ = self.matcher.registry.register(schema),
            _ => {}
        }
    }

    /// Records a reading of a pipeline's source or sink, given its output and the rows parsed from it.
    pub fn listed(&mut self, at: At, listing: &Listing, rows: Result<Vec<Row>, String>) {
        self.pipelines[listing.pipeline].listed(&mut self.matcher, at, listing, rows);
        for pipeline in self.pipelines.iter_mut().filter(|_| listing.is_source) {
            pipeline.source_was_read(&mut self.matcher, listing.pipeline);
        }
    }

    /// Drains the items derived since the last call.
    pub fn take_derived(&mut self) -> Vec<Derived> {
        core::mem::take(&mut self.derived.0)
    }

    /// The send times of a client's in-flight requests, other than Produce.
    pub fn open_requests(&self, client: NodeId) -> impl Iterator<Item = At> {
        let of_client = self
            .connections
            .values()
            .filter(move |connection| connection.client == Some(client));
        of_client.flat_map(|connection| connection.open.values().map(|(sent, _)| *sent))
    }

    /// Looks up an in-flight request and its send time.
    pub fn request(&self, link: Link, id: RequestId) -> Option<&(At, Request)> {
        self.connections.get(&link.number)?.open.get(&id)
    }
}

/// Handlers for network traffic. `context.node` is the client, except in `wire_event`.
impl Model {
    pub fn wire_requested(&mut self, ctx: &Context<'_>, link: Link, id: RequestId, request: &Request) {
        self.command_sent(link, id, request);
        // The operator looks up and commits offsets, but is not a consumer.
        if self.is_operator(ctx.node) {
            return;
        }
        if self.contract.is_under_test(ctx.node) {
            self.external.handling.on_request(ctx.at, link, id, request);
        }
        self.external.claims.on_request(ctx, &self.external.reads, request);
        if let Request::Produce(body) = request {
            return self.produce_sent(ctx, link, id, body);
        }
        let external = &mut self.external;
        let connection = external.connections.entry(link.number).or_default();
        connection.client = Some(link.client);
        connection.open.insert(id, (ctx.at, request.clone()));
        external.transactions.requested(ctx, request, &mut external.derived);
        match request {
            Request::Fetch(body) => {
                for fetch in &body.partitions {
                    connection.positions.insert(fetch.partition, fetch.fetch_offset);
                    external
                        .reads
                        .fetches(ctx.node, fetch.partition, fetch.fetch_offset, body.isolation);
                }
                for fetch in &body.partitions {
                    self.note_position(ctx, fetch.partition, fetch.fetch_offset);
                    self.begin_groups(ctx, fetch.partition, fetch.fetch_offset);
                }
            }
            _ => external.members.on_request(ctx, request, &mut external.derived),
        }
    }

    pub fn wire_received(&mut self, link: Link, id: RequestId) {
        let external = &mut self.external;
        external.handling.calls.advanced(link, id, Progress::Received);
        external.sends.received(link, id);
    }

    pub fn wire_responded(&mut self, link: Link, id: RequestId) {
        let external = &mut self.external;
        external.handling.calls.advanced(link, id, Progress::Responded);
        external.sends.responded(link, id);
    }

    pub fn wire_returned(&mut self, ctx: &Context<'_>, link: Link, id: RequestId, response: &Response) {
        self.command_returned(link, id, response);
        let external = &mut self.external;
        external.handling.returned(ctx.at, link, id, response);
        if let Response::Produce(body) = response {
            return external.sends.returned(ctx, link, id, body, &mut external.derived);
        }
        let connection = external.connections.get_mut(&link.number);
        let Some((sent, request)) = connection.and_then(|connection| connection.open.remove(&id)) else {
            return;
        };
        let out = &mut external.derived;
        external.transactions.returned(ctx, (sent, &request), response, out);
        external.resets.returned(ctx, &external.reads, &request, response);
        self.note_shared_epoch(ctx, &request, response);
        self.consumer_received(ctx, link, &request, response);
        let (ids, topics, external) = (&self.ids, &self.topics, &mut self.external);
        let current = |name: &str| {
            let named = ids.iter().filter(|(_, index)| topics[**index].name == name);
            named.map(|(id, _)| *id).find(|id| !external.reads.deleted.contains(id))
        };
        external
            .members
            .returned(ctx, (sent, &request), response, current, &mut external.derived);
    }

    /// Handles a connection that the client closed or lost. The broker may still read requests that were already sent.
    pub fn wire_closed(&mut self, ctx: &Context<'_>, link: Link) {
        let connection = self.external.connections.remove(&link.number);
        for (_, request) in connection.iter().flat_map(|connection| connection.open.values()) {
            self.external
                .handling
                .request_periods
                .lost(ctx.at.time, link.client, request.api_key());
        }
        self.external.sends.closed(ctx, link, &mut self.external.derived);
    }

    /// Notes that the broker will read no more requests from a connection.
    pub fn wire_abandoned(&mut self, link: Link) {
        self.external.sends.abandoned(link);
    }

    /// Handles an event traced by a server, before the rest of the model applies it.
    pub fn wire_event(&mut self, ctx: &Context<'_>, event: &Event) {
        if let Event::OffsetCommitted(payload) = event
            && self.groups.is_reset(payload)
        {
            let key = (payload.group.clone(), payload.partition);
            let previous = self.external.reads.committed.get(&key).map(|(offset, _)| *offset);
            self.external.reads.highest.remove(&key);
            self.offset_reset(ctx, payload, previous);
        }
        let external = &mut self.external;
        match event {
            Event::Appended(payload) if payload.role == ReplicaRole::Leader => self.identify(ctx, payload),
            Event::OffsetCommitted(payload) => {
                external
                    .reads
                    .commits(ctx.at, &payload.group, payload.partition, payload.offset)
            }
            Event::TxnOffsetApplied(payload) => {
                external
                    .reads
                    .commits(ctx.at, &payload.group, payload.partition, payload.offset)
            }
            Event::TopicDeleted(payload) => _ = external.reads.deleted.insert(payload.topic),
            Event::MemberRemoved(payload) => {
                external
                    .members
                    .expel(ctx.at, &payload.group, &payload.member, &mut external.derived)
            }
            _ => {}
        }
    }

    /// Handles the exit of the process on `context.node`.
    pub fn wire_process_ended(&mut self, ctx: &Context<'_>) {
        let external = &mut self.external;
        external.members.process_ended(ctx, &mut external.derived);
        external.resets.process_ended(ctx.node);
        external.reads.process_ended(ctx.node);
        external.sends.process_ended(ctx, &mut external.derived);
    }

    /// Ends the trial: sends that are still unacknowledged get an unknown outcome.
    pub fn wire_finish(&mut self, ctx: &Context<'_>) {
        self.external.sends.finish(ctx.at, &mut self.external.derived);
    }
}
