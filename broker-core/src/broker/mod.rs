//! The dispatcher: routes each input to one module, and passes the resulting events on to the others.
//!
//! A node starts by reading its disk (`boot`). The quorum then replicates the metadata log. Committed records are
//! replayed into the node's [`ClusterImage`], which determines the state of its partitions. Every voter has a
//! controller, but only the quorum leader's is active.

mod authorization;
mod auto_topics;
mod boot;
mod configs;
mod coordinators;
mod forwarding;
mod inbound;
mod lifecycle;
mod metadata;
mod producer_ids;
mod role;
mod server;
mod share_fetch;
mod shutdown;
#[cfg(test)]
mod tests;
mod transactions;

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::authorizer::Authorizer;
use crate::broker::authorization::Authorization;
use crate::broker::auto_topics::AutoTopics;
use crate::broker::boot::{Boot, Disk};
use crate::broker::coordinators::VisibleTopics;
use crate::broker::forwarding::Forwarding;
use crate::broker::inbound::Inbound;
use crate::broker::lifecycle::Lifecycle;
use crate::broker::producer_ids::ProducerIds;
use crate::broker::shutdown::Shutdown;
use crate::broker::transactions::Participant;
use crate::config::{BrokerConfig, KafkaVersion, Quirks, TopicConfig, millis};
use crate::controller::Controller;
use crate::controller::image::ClusterImage;
use crate::controller::records::MetadataRecord;
use crate::disk::{DiskError, DiskReply, FileName, OpId};
use crate::group::GroupCoordinator;
use crate::log::{Log, LogConfig};
use crate::machine::{
    Channel, ConnectionId, Context, HaltReason, Input, Instant, Machine, Now, Outbox, Output, ReplyTo, RequestId,
    earliest,
};
use crate::protocol::{ApiVersionsResponse, Codecs, ErrorCode, Request, Response, Route};
use crate::quorum::{Quorum, QuorumEvent};
use crate::random::Random;
use crate::replica::Replicas;
use crate::share_leader::ShareLeader;
use crate::share_state::{Persister, ShareCoordinator};
use crate::trace::{self, Event};
use crate::transaction::TransactionCoordinator;
use crate::types::{
    Directories, DirectoryId, Listener, Listeners, NodeId, Offset, ReplicaKey, TopicId, TopicPartition,
    TransactionVersion,
};

pub use server::{Roles, Server};

/// A node's identity and configuration, fixed at startup.
struct Identity {
    id: NodeId,
    roles: Roles,
    directories: Directories,
    voters: Vec<NodeId>,
    listeners: Listeners,
    config: BrokerConfig,
    authorizer: Option<Authorizer>,
    codecs: Codecs,
    quirks: Quirks,
    /// Identifies this run of the process.
    incarnation: u64,
}

/// A node of the cluster: broker, controller or both.
pub struct Broker {
    identity: Identity,
    rng: Random,
    out: Outbox,
    state: State,
}

enum State {
    /// Reading the disk. Inputs that arrive meanwhile are queued in `early`.
    Starting {
        boot: Box<Boot>,
        early: Vec<Input>,
    },
    Running(Box<Running>),
    /// Halted: the node ignores all input until the host stops it.
    Stopped,
}

impl Broker {
    /// Creates a node that starts at `now` from the contents of its disk. Its first output lists the files.
    pub fn new(now: Now, server: Server, config: BrokerConfig, quirks: Quirks, mut rng: Random) -> Broker {
        let mut out = Outbox::with_set_up_timeout(
            millis(config.socket_connection_setup_timeout_ms),
            millis(config.socket_connection_setup_timeout_max_ms),
        );
        for (voter, endpoint) in &server.voters {
            out.learn(*voter, Listener::Controller, *endpoint);
        }
        if server.roles != Roles::Controller {
            out.listen(false);
        }
        let incarnation = rng.next_u64();
        let mut ctx = Context::new(now, &mut rng, &mut out);
        let boot = Box::new(Boot::begin(&mut ctx));
        Broker {
            identity: Identity {
                id: server.id,
                roles: server.roles,
                directories: server.directories,
                voters: server.voters.into_iter().map(|(voter, _)| voter).collect(),
                listeners: server.listeners,
                config,
                authorizer: None,
                codecs: server.codecs,
                quirks,
                incarnation,
            },
            rng,
            out,
            state: State::Starting {
                boot,
                early: Vec::new(),
            },
        }
    }

    /// Makes the node authorize every request. Call this before the first input. The host must authenticate connections
    /// between nodes as [`INTERNAL_USER`](crate::types::acl::INTERNAL_USER) or another super user.
    pub fn with_authorizer(mut self, authorizer: Option<Authorizer>) -> Broker {
        if authorizer.is_some() && self.identity.quirks.serves_before_acls {
            self.out.listen(true);
        }
        self.identity.authorizer = authorizer;
        self
    }
}

impl Machine for Broker {
    fn handle(&mut self, now: Now, input: Input) {
        let mut ctx = Context::new(now, &mut self.rng, &mut self.out);
        let result = match (&mut self.state, input) {
            (State::Stopped, _) => return,
            // A node that is still starting has nothing to shut down cleanly.
            (State::Starting { .. }, Input::Stop) => Err(HaltReason::Stopped),
            (State::Running(running), input) => running.handle(&mut ctx, &self.identity, input),
            (State::Starting { boot, early }, Input::Disk { op, file, result }) => {
                match boot.on_disk(&mut ctx, op, file, result) {
                    Ok(None) => return,
                    Err(error) => Err(HaltReason::LogDirOffline(error)),
                    Ok(Some(disk)) => Running::start(&mut ctx, &self.identity, disk, core::mem::take(early))
                        .map(|running| self.state = State::Running(running)),
                }
            }
            (State::Starting { early, .. }, input) => {
                early.push(input);
                return;
            }
        };
        if self.identity.authorizer.is_some()
            && let State::Running(running) = &mut self.state
        {
            running.amend_responses(&mut self.out);
        }
        if let Err(reason) = result {
            self.out.halt(reason);
            self.state = State::Stopped;
        }
    }

    fn poll(&mut self) -> Option<Output> {
        self.out.poll()
    }

    fn deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Running(running) => earliest([running.deadline(), self.out.deadline()]),
            State::Starting { .. } | State::Stopped => None,
        }
    }
}

/// A node that has read its disk.
struct Running {
    quorum: Quorum,
    controller: Option<Controller>,
    /// The committed cluster metadata, up to the offset `applied`.
    image: ClusterImage,
    applied: Offset,
    broker: Option<BrokerRole>,
    inbound: Inbound,
    authorization: Option<Box<Authorization>>,
    version: KafkaVersion,
    transaction_version: TransactionVersion,
    /// `Some` once the node has been asked to stop.
    shutdown: Option<Shutdown>,
}

/// The state that only nodes with the broker role have.
struct BrokerRole {
    replicas: Replicas,
    groups: GroupCoordinator,
    transactions: TransactionCoordinator,
    participant: Participant,
    /// Whether the cluster has a transaction log, or this broker has received a transactional write. Until then,
    /// `transactions` and `participant` are idle.
    has_transactions: bool,
    share_state: ShareCoordinator,
    persister: Persister,
    /// Whether the cluster has a share state log, or this broker has needed one. Until then, `share_state` and
    /// `persister` are idle.
    has_share_groups: bool,
    /// Absent until the first ShareFetch or ShareAcknowledge.
    share_leader: Option<Box<ShareLeader>>,
    auto_topics: AutoTopics,
    /// Whether topics were created, expanded or deleted since the coordinators were last notified.
    topics_changed: bool,
    lifecycle: Lifecycle,
    producer_ids: ProducerIds,
    /// Whether the replicas have loaded the full metadata image. After that, they apply only its changes.
    follows_metadata: bool,
    /// A broker accepts connections once it has been unfenced in this run (`BrokerServer.startup`).
    is_listening: bool,
    forwarding: Forwarding,
    /// The topic defaults from this broker's static configuration.
    topic_defaults: TopicConfig,
    /// Whether the quirk `retention-synonym-forgotten` is on and the static configuration does not set
    /// `log.retention.ms`, so that retention comes from a synonym.
    forgets_retention_synonyms: bool,
}

impl Running {
    // If this were inlined, its 40 KB stack frame would be probed for every input.
    #[cold]
    fn start(
        ctx: &mut Context<'_>,
        identity: &Identity,
        disk: Disk,
        early: Vec<Input>,
    ) -> Result<Box<Running>, HaltReason> {
        let log = recover_metadata_log(ctx, identity, disk.metadata_segments);
        let voters = identity.voters.clone();
        let quorum = Quorum::new(
            ctx,
            ReplicaKey {
                id: identity.id,
                directory: match identity.config.kraft_version > 0 && !identity.quirks.blank_disk_same_voter_id {
                    true => identity.directories.metadata,
                    // A static quorum knows its voters by their node ids alone.
                    false => DirectoryId::FIRST,
                },
            },
            voters,
            &identity.config,
            identity.quirks,
            &disk.quorum_state,
            log,
        );
        let is_broker = identity.roles != Roles::Controller;
        let mut running = Running {
            quorum: quorum.map_err(HaltReason::CorruptState)?,
            controller: (identity.roles != Roles::Broker).then(|| Controller::new(&identity.config, identity.quirks)),
            image: ClusterImage::default(),
            applied: Offset::ZERO,
            broker: is_broker.then(|| BrokerRole {
                replicas: Replicas::new(
                    ctx.now,
                    ctx.rng,
                    identity.id,
                    &identity.config,
                    identity.quirks,
                    disk.logs,
                    &disk.checkpoint,
                )
                .with_packed(disk.packed)
                .with_codecs(identity.codecs),
                groups: GroupCoordinator::new(&identity.config, identity.quirks),
                transactions: TransactionCoordinator::new(&identity.config, identity.quirks),
                participant: Participant::new(&identity.config),
                has_transactions: false,
                share_state: ShareCoordinator::new(&identity.config, identity.quirks),
                persister: Persister::new(identity.id),
                has_share_groups: false,
                share_leader: None,
                auto_topics: AutoTopics::new(&identity.config),
                topics_changed: false,
                lifecycle: Lifecycle::new(ctx.now, identity, shutdown::previous_broker_epoch(&disk.clean_shutdown)),
                producer_ids: ProducerIds::new(identity.id),
                follows_metadata: false,
                is_listening: false,
                forwarding: Forwarding::new(&identity.config),
                topic_defaults: identity.config.topic_defaults(),
                forgets_retention_synonyms: identity.quirks.retention_synonym_forgotten
                    && identity.config.log_retention_ms.is_none(),
            }),
            authorization: identity
                .authorizer
                .clone()
                .map(|authorizer| Authorization::new(authorizer, &identity.config)),
            inbound: Inbound::new(millis(identity.config.connections_max_idle_ms)),
            version: identity.config.version,
            transaction_version: identity.config.transaction_protocol(),
            shutdown: None,
        };
        running.propagate(ctx)?;
        for input in early {
            running.handle(ctx, identity, input)?;
        }
        Ok(Box::new(running))
    }

    fn handle(&mut self, ctx: &mut Context<'_>, identity: &Identity, input: Input) -> Result<(), HaltReason> {
        match input {
            // The host accepted this connection just before the listener closed.
            Input::Opened {
                connection,
                listener: Listener::Broker,
                ..
            } if self.has_stopped_serving() => ctx.out.hang_up(connection),
            Input::Opened {
                connection,
                listener,
                client_id,
                ..
            } => self.inbound.opened(ctx.now, connection, listener, client_id),
            Input::LoggedIn { connection, user } => self.inbound.logged_in(connection, user),
            // Requests are sent without waiting for the connection, so there is no backlog to send now.
            Input::Connected { connection } => {
                ctx.out.connected(connection);
            }
            Input::Request { reply_to, body } => self.read(ctx, reply_to, body),
            Input::Response { connection, id, body } => {
                // Ignore responses on a connection that has been closed.
                if let Some((from, channel)) = ctx.out.peer(connection) {
                    self.on_response(ctx, channel, from, id, body);
                }
            }
            Input::Closed {
                connection: connection @ ConnectionId::Outbound(_),
                ..
            } => {
                if let Some((peer, channel)) = ctx.out.closed(connection) {
                    self.on_disconnected(ctx, channel, peer);
                }
            }
            Input::Closed { connection, .. } => self.on_inbound_closed(connection),
            // A node sends only requests that get a response, so it has no use for this notification.
            Input::Sent { .. } => {}
            Input::Disk { result: Err(_), .. } if identity.quirks.append_after_io_error => {}
            Input::Disk {
                op,
                file,
                result: Err(_),
            } if identity.quirks.fsync_error_ignored => self.on_disk(ctx, op, file, &Ok(DiskReply::Done))?,
            Input::Disk { op, file, result } => self.on_disk(ctx, op, file, &result)?,
            Input::Wake => self.on_wake(ctx)?,
            Input::Stop => self.begin_shutdown(ctx, identity),
        }
        self.handle_closed_connections(ctx);
        self.propagate(ctx)?;
        while self.resume_reading(ctx) {
            self.propagate(ctx)?;
        }
        self.handle_closed_connections(ctx);
        match self.shutdown {
            Some(_) => self.continue_shutdown(ctx),
            None => Ok(()),
        }
    }

    /// Passes a request to its handler. `denied` lists the topics in the request's fetch session that its user may not
    /// read.
    fn on_request(
        &mut self,
        ctx: &mut Context<'_>,
        listener: Listener,
        reply_to: ReplyTo,
        request: Request,
        denied: &[TopicId],
    ) {
        match (request.route(), request) {
            (Route::Quorum, request) => self.quorum.on_request(ctx, reply_to, request),
            (_, Request::ApiVersions(body)) => {
                let response = match body.is_valid() {
                    true => ApiVersionsResponse {
                        transaction_version: self.transaction_version,
                        ..ApiVersionsResponse::of_version(listener, self.version)
                    }
                    .into(),
                    false => Request::ApiVersions(body).error_response(ErrorCode::InvalidRequest),
                };
                ctx.out.respond(reply_to, response);
            }
            (_, request @ (Request::DescribeAcls(_) | Request::CreateAcls(_) | Request::DeleteAcls(_)))
                if self.authorization.is_none() =>
            {
                ctx.out.refuse(reply_to, &request, ErrorCode::SecurityDisabled);
            }
            (Route::Forwarded, request) if self.should_forward(listener) => {
                let broker = self.broker.as_mut().expect("only a broker forwards");
                broker.forwarding.forward(ctx, self.quorum.leader(), reply_to, request);
            }
            (Route::Controller | Route::Forwarded, request) => match &mut self.controller {
                Some(controller) => controller.on_request(ctx, &mut self.quorum, reply_to, request),
                None => ctx.out.refuse(reply_to, &request, ErrorCode::NotController),
            },
            (_, request) => match &mut self.broker {
                Some(broker) => {
                    let identity = || self.inbound.identity_of(reply_to.connection);
                    broker.replicas.meter(reply_to.connection, &request, identity);
                    match request {
                        Request::Produce(body) => {
                            broker.has_transactions |= body.transaction.is_some();
                            broker.replicas.on_produce(ctx, reply_to, body);
                        }
                        Request::Fetch(body) => broker.replicas.on_fetch_except(ctx, reply_to, body, denied),
                        request => {
                            let cluster = (&self.image, self.quorum.leader());
                            let client = self.inbound.client_of(reply_to.connection);
                            broker.on_client_request(ctx, cluster, (listener, client), reply_to, request, denied);
                        }
                    }
                }
                // The process is about to end, and its connections with it.
                None if self.shutdown.is_some() => {}
                None => refuse(ctx, reply_to, &request),
            },
        }
    }

    /// Whether to forward a controller request: only if it arrived on the broker listener and this node is not the
    /// active controller. Requests on the controller listener are never forwarded, so two nodes that each believe the
    /// other is active cannot bounce them back and forth.
    fn should_forward(&self, listener: Listener) -> bool {
        listener == Listener::Broker && self.broker.is_some() && !self.quorum.is_leader()
    }

    fn on_response(
        &mut self,
        ctx: &mut Context<'_>,
        channel: Channel,
        from: NodeId,
        id: RequestId,
        response: Response,
    ) {
        if channel == Channel::Raft {
            self.quorum.on_response(ctx, from, id, &response);
            return;
        }
        let Some(broker) = &mut self.broker else {
            return;
        };
        match channel {
            Channel::Heartbeat => {
                broker.lifecycle.on_response(ctx, id, &response);
                if let Some(broker_epoch) = broker.lifecycle.broker_epoch() {
                    broker.replicas.set_registration(broker_epoch);
                }
            }
            Channel::Fetcher(_) | Channel::AlterPartition => {
                broker.replicas.on_response(ctx, from, id, response);
            }
            Channel::Forwarding => {
                let Some(response) = broker.forwarding.on_response(ctx, id, response) else {
                    return;
                };
                if let Response::AllocateProducerIds(body) = &response {
                    broker.producer_ids.on_response(ctx, id, body);
                } else {
                    broker.auto_topics.on_response(id);
                }
            }
            Channel::DeadLetters => {
                if let Some(leader) = &mut broker.share_leader {
                    leader.dead_letters.on_response(ctx, from, id, &response);
                }
            }
            Channel::ShareState => broker.persister.on_response(ctx, from, id, &response),
            Channel::TxnMarkers => broker.transactions.on_response(ctx.now, from, id, &response),
            Channel::AddPartitionsToTxn => {
                let verifier = &mut broker.participant.verifier;
                verifier.on_response(ctx, &mut broker.replicas, from, id, &response);
            }
            Channel::Raft | Channel::Client | Channel::Coordinator => {}
        }
    }

    /// Handles the connections that this node has closed itself: inbound ones that it hung up on, and outbound ones
    /// whose setup or request timed out, which also fails their other pending requests.
    #[inline]
    fn handle_closed_connections(&mut self, ctx: &mut Context<'_>) {
        self.remove_hung_up(ctx);
        while let Some((peer, channel)) = ctx.out.next_timed_out(ctx.now) {
            self.on_disconnected(ctx, channel, peer);
        }
    }

    /// A connection to `peer` is gone.
    #[cold]
    fn on_disconnected(&mut self, ctx: &mut Context<'_>, channel: Channel, peer: NodeId) {
        if channel == Channel::Raft {
            self.quorum.on_disconnected(ctx, peer);
            return;
        }
        let Some(broker) = &mut self.broker else {
            return;
        };
        match channel {
            Channel::Heartbeat => broker.lifecycle.on_disconnected(ctx, peer),
            Channel::Fetcher(number) => broker.replicas.on_fetcher_disconnected(ctx, (peer, number)),
            Channel::AlterPartition => broker.replicas.on_alter_disconnected(ctx, peer),
            Channel::Forwarding => {
                broker.producer_ids.on_disconnected(ctx, peer);
                broker.auto_topics.on_disconnected(peer);
                broker.forwarding.on_disconnected(ctx, peer);
            }
            Channel::DeadLetters => {
                if let Some(leader) = &mut broker.share_leader {
                    leader.dead_letters.on_disconnected(ctx, peer);
                }
            }
            Channel::ShareState => broker.persister.on_disconnected(ctx, peer),
            Channel::TxnMarkers => broker.transactions.on_disconnected(ctx.now, peer),
            Channel::AddPartitionsToTxn => {
                let verifier = &mut broker.participant.verifier;
                verifier.on_disconnected(ctx, &mut broker.replicas, peer);
            }
            Channel::Raft | Channel::Client | Channel::Coordinator => {}
        }
    }

    #[inline(never)]
    fn on_disk(
        &mut self,
        ctx: &mut Context<'_>,
        op: OpId,
        file: Option<FileName>,
        result: &Result<DiskReply, DiskError>,
    ) -> Result<(), HaltReason> {
        let Some(file) = file else {
            return Ok(());
        };
        match file {
            // If the write failed, the next start counts as unclean.
            FileName::CleanShutdown => self.shutdown = Some(Shutdown::Done),
            FileName::QuorumState
            | FileName::Segment {
                partition: TopicPartition::CLUSTER_METADATA,
                ..
            } => {
                let outcome = self.quorum.on_disk(ctx, op, file, result);
                outcome.map_err(HaltReason::LogDirOffline)?;
            }
            FileName::Segment { .. }
            | FileName::SegmentIndex { .. }
            | FileName::LogBeginning { .. }
            | FileName::Deleted { .. }
            | FileName::Stray { .. }
            | FileName::HighWatermarkCheckpoint => {
                let replicas = self.broker.as_mut().map(|broker| &mut broker.replicas);
                if let Some(replicas) = replicas.or_else(|| self.shutdown.as_mut()?.flushing()) {
                    replicas.on_disk(ctx, op, file, result);
                    // Halt on a damaged log: other replicas have the data and can lead meanwhile.
                    if let Some(partition) = replicas.damaged() {
                        return Err(HaltReason::DamagedLog(partition));
                    }
                }
                // Halt on a disk error, as there is no other log directory. A broker that kept running would keep its
                // leaderships, and the followers it no longer serves would leave the ISR. The controller notices the
                // halt when the broker's session ends.
                result.as_ref().map_err(|error| HaltReason::LogDirOffline(*error))?;
            }
        }
        Ok(())
    }

    #[inline(never)]
    fn on_wake(&mut self, ctx: &mut Context<'_>) -> Result<(), HaltReason> {
        let now = ctx.now;
        let is_due = |deadline: Option<Instant>| deadline.is_some_and(|at| at <= now);
        if is_due(self.quorum.deadline()) {
            self.quorum.on_wake(ctx);
        }
        if let Some(controller) = &mut self.controller
            && is_due(controller.deadline())
        {
            controller.on_wake(ctx, &mut self.quorum);
        }
        if let Some(broker) = &mut self.broker {
            if is_due(broker.replicas.deadline()) {
                broker.replicas.on_wake(ctx);
                broker.notify_coordinators(ctx, &self.image)?;
            }
            if is_due(broker.groups.deadline()) {
                let topics = VisibleTopics {
                    image: &self.image,
                    authorization: self.authorization.as_deref(),
                };
                broker.groups.on_wake(ctx, &mut broker.replicas, &topics);
            }
            if broker.has_transactions {
                if is_due(broker.transactions.deadline()) {
                    let new_id = &mut || broker.producer_ids.take();
                    broker
                        .transactions
                        .on_wake(ctx, &mut broker.replicas, &self.image, new_id);
                }
                broker.participant.verifier.on_wake(ctx);
            }
            if broker.has_share_groups {
                if is_due(broker.share_state.deadline()) {
                    broker.share_state.on_wake(ctx, &mut broker.replicas, &self.image);
                }
                broker.persister.on_wake(ctx);
            }
            broker.forwarding.on_wake(ctx, self.quorum.leader());
        }
        self.end_throttling(ctx);
        self.close_idle(ctx);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let broker = self.broker.as_ref();
        earliest([
            self.quorum.deadline(),
            self.controller.as_ref().and_then(Controller::deadline),
            broker.and_then(|broker| broker.replicas.deadline()),
            broker.and_then(|broker| broker.groups.deadline()),
            broker
                .filter(|broker| broker.has_transactions)
                .and_then(BrokerRole::transactions_deadline),
            broker
                .filter(|broker| broker.has_share_groups)
                .and_then(BrokerRole::share_groups_deadline),
            broker.and_then(|broker| broker.lifecycle.deadline()),
            broker.and_then(|broker| broker.producer_ids.deadline()),
            broker.and_then(|broker| broker.forwarding.deadline()),
            self.shutdown.as_ref().and_then(Shutdown::deadline),
            self.inbound.deadline(),
        ])
    }

    /// Dispatches the quorum's events, passes the replicas' events to the coordinators, then sends any requests that
    /// are due to the controller.
    fn propagate(&mut self, ctx: &mut Context<'_>) -> Result<(), HaltReason> {
        while let Some(event) = self.quorum.next_event() {
            self.on_quorum_event(ctx, &event)?;
        }
        if let Some(broker) = &mut self.broker {
            broker.notify_coordinators(ctx, &self.image)?;
            let controller = self.quorum.leader();
            broker.replicas.set_controller(ctx, controller);
            broker.lifecycle.drive(ctx, controller, self.applied)?;
            let broker_epoch = broker.lifecycle.broker_epoch();
            broker.producer_ids.drive(ctx, controller, broker_epoch);
            broker.auto_topics.drive(ctx, controller);
        }
        Ok(())
    }

    #[inline(never)]
    fn on_quorum_event(&mut self, ctx: &mut Context<'_>, event: &QuorumEvent) -> Result<(), HaltReason> {
        match event {
            QuorumEvent::Committed { entries, end } => self.apply(ctx, entries, *end)?,
            QuorumEvent::Unreadable { offset } => return Err(corrupt_metadata(*offset, "unreadable records")),
            QuorumEvent::BecameLeader { .. } | QuorumEvent::LostLeadership => {}
        }
        if let Some(controller) = &mut self.controller {
            controller.on_quorum(ctx, &mut self.quorum, &self.image, event);
        }
        Ok(())
    }

    /// Replays committed records into the image and hands their effects to the partitions.
    fn apply(&mut self, ctx: &mut Context<'_>, entries: &[(Offset, Bytes)], end: Offset) -> Result<(), HaltReason> {
        let mut changed = Vec::new();
        for (offset, value) in entries {
            let record = MetadataRecord::decode(value).map_err(|why| corrupt_metadata(*offset, &why))?;
            if record == MetadataRecord::NoOp {
                continue;
            }
            self.image
                .replay(*offset, &record)
                .map_err(|why| corrupt_metadata(*offset, why))?;
            metadata::learn_endpoints(ctx, &record);
            metadata::trace(ctx, &self.image, *offset, &record);
            changed.push(record);
        }
        self.applied = end;
        if changed.is_empty() {
            return Ok(());
        }
        ctx.out.trace(Event::MetadataApplied(trace::MetadataApplied {
            end,
            digest: self.image.digest(),
        }));
        if let Some(broker) = &mut self.broker {
            broker.apply_metadata(ctx, &self.image, &changed);
        }
        Ok(())
    }
}

/// Halts the node on a bad committed record. Skipping it would leave this node with a different image from the others.
fn corrupt_metadata(offset: Offset, why: &str) -> HaltReason {
    HaltReason::CorruptState(alloc::format!("the metadata log at offset {offset} ({why})"))
}

/// Rejects a request on a node without the broker role, which serves only the metadata partition
/// (`KafkaRaftClient.handleFetch`).
fn refuse(ctx: &mut Context<'_>, reply_to: ReplyTo, request: &Request) {
    if request.expects_response() {
        ctx.out.refuse(reply_to, request, ErrorCode::InvalidRequest);
    }
}

fn recover_metadata_log(ctx: &mut Context<'_>, identity: &Identity, segments: Vec<(Offset, Bytes)>) -> Log {
    let config = LogConfig {
        // A voter must not lose what it has acknowledged, so each append is flushed before it counts.
        flush_messages: if identity.quirks.quorum_ack_before_fsync { 2 } else { 1 },
        tail_cache_bytes: identity.config.log_tail_cache_bytes.saturating_mul(2),
        ..LogConfig::PLAIN
    };
    if segments.is_empty() {
        return Log::new(TopicPartition::CLUSTER_METADATA, config, Offset::ZERO);
    }
    Log::recover(TopicPartition::CLUSTER_METADATA, config, segments).repair(ctx)
}
