//! The configuration and state of the open producers and consumers.

use core::time::Duration;
use std::sync::Arc;

use broker_core::config::{ConsumerConfig, ProducerConfig, millis};
use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::sorted::IndexedMap;
use broker_core::types::{GroupEpoch, GroupId, NodeId};
use sim_events::history::{At, SimTime, What};

use super::committed_epochs::CommittedEpochs;
use super::is_routine;
use crate::model::Context;
use crate::model::nodes::Nodes;

#[derive(Default)]
pub(crate) struct Libraries(IndexedMap<NodeId, Library>);

/// A producer or a consumer.
pub(crate) struct Library {
    kind: Kind,
    pub timing: Timing,
    /// The broker that last refused the client a producer id. Cleared when they disconnect or the client gets an id.
    pub denied_id_by: Option<NodeId>,
    /// When the client last did anything other than produce or fetch without an error.
    pub interrupted: SimTime,
    /// When the client last sent a transactional request, or began a connection that may be for one.
    transacted: SimTime,
    /// When a leader last found no offset for the client's timestamp lookup. The client asks again after
    /// `request.timeout.ms`.
    pub found_no_offset: Option<SimTime>,
    /// The last error that the client received, with the time, the server and the API.
    pub last_error: Option<(At, NodeId, ApiKey, ErrorCode)>,
}

enum Kind {
    Producer(Arc<ProducerConfig>),
    Consumer(Consumer),
}

#[derive(Default)]
pub(crate) struct Consumer {
    pub config: Arc<ConsumerConfig>,
    /// When the next heartbeat is due. `None` if anything has failed since the last heartbeat response.
    pub heartbeat_due: Option<SimTime>,
    /// The number of commits in progress.
    pub open_commits: u32,
    /// When `open_commits` last rose above 0.
    pub committing_since: SimTime,
    pub committed_epochs: CommittedEpochs,
    /// When the consumer rejoined as its group's leader without a rebalance (KIP-814), if that was its last join.
    pub skipped_assignment: Option<SimTime>,
    /// Whether the consumer's last request to the coordinator was to leave its generation.
    is_leaving: bool,
}

/// The timeouts and backoffs that producers and consumers have in common.
pub(crate) struct Timing {
    pub request_timeout: Duration,
    pub setup_timeout: Duration,
    /// The shortest backoff before any retry.
    pub min_backoff: Duration,
    /// The longest total delay that finding a leader, connecting to it and waiting for the connection may add.
    pub backoffs: Duration,
}

macro_rules! timing {
    ($config:expr) => {{
        let (config, setup) = ($config, $config.socket_connection_setup_timeout_ms);
        let (retry, reconnect) = (config.retry_backoff_ms, config.reconnect_backoff_ms);
        Timing {
            request_timeout: millis(config.request_timeout_ms),
            setup_timeout: millis(setup.max(config.socket_connection_setup_timeout_max_ms)),
            min_backoff: millis(retry.min(config.retry_backoff_max_ms).min(reconnect)),
            backoffs: millis(retry.max(config.retry_backoff_max_ms)) * 2
                + millis(reconnect.max(config.reconnect_backoff_max_ms)),
        }
    }};
}

impl Libraries {
    pub fn get(&self, node: NodeId) -> Option<&Library> {
        self.0.get(&node)
    }

    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &Library)> {
        self.0.iter().map(|(node, library)| (*node, library))
    }

    pub fn producer(&self, node: NodeId) -> Option<&ProducerConfig> {
        match &self.get(node)?.kind {
            Kind::Producer(config) => Some(config),
            Kind::Consumer(_) => None,
        }
    }

    pub fn is_transactional(&self, node: NodeId) -> bool {
        self.producer(node)
            .is_some_and(|config| config.transactional_id.is_some())
    }

    /// Whether a pending coordinator request may be keeping a transactional producer from expiring its batches. In that
    /// state the producer keeps resending the request or reconnecting.
    pub fn may_be_held(&self, node: NodeId, now: SimTime) -> bool {
        self.get(node)
            .filter(|_| self.is_transactional(node))
            .is_some_and(|Library { timing, transacted, .. }| {
                // Doubled because the connection setup timeout has jitter.
                now.since(*transacted) <= timing.request_timeout + timing.setup_timeout * 2 + timing.backoffs
            })
    }

    pub fn consumer(&self, node: NodeId) -> Option<&Consumer> {
        self.get(node)?.consumer()
    }

    pub fn consumers(&self) -> impl Iterator<Item = (NodeId, &Consumer)> {
        self.iter()
            .filter_map(|(node, library)| Some((node, library.consumer()?)))
    }

    /// The consumers of a group that are neither down nor paused.
    pub fn members<'a>(&'a self, nodes: &'a Nodes, group: &'a GroupId) -> impl Iterator<Item = (NodeId, &'a Library)> {
        let is_of_group = |consumer: &Consumer| consumer.config.group_id.as_deref() == Some(&group.0);
        self.iter()
            .filter(move |(node, library)| library.consumer().is_some_and(is_of_group) && nodes.is_awake(*node))
    }

    /// Whether this consumer is known to be the only one with its `group.instance.id`.
    pub fn has_unique_instance_id(&self, node: NodeId) -> bool {
        let Some(consumer) = self.consumer(node) else {
            return false;
        };
        self.consumers()
            .all(|(other, of)| other == node || of.config.group_instance_id != consumer.config.group_instance_id)
    }

    fn consumer_mut(&mut self, node: NodeId) -> Option<&mut Consumer> {
        self.0.get_mut(&node)?.consumer_mut()
    }

    /// Removes a client that was closed, or whose process has ended.
    pub fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    #[inline]
    pub fn apply_entry(&mut self, ctx: &Context<'_>, what: &What) {
        let (node, now) = (ctx.node, ctx.at.time);
        match what {
            What::ProducerOpened(config) => {
                let mut timing = timing!(config);
                // Some libraries rate-limit their metadata requests, regardless of failures.
                timing.backoffs += millis(config.trial_metadata_backoff_ms.unwrap_or(0));
                self.open(ctx, Kind::Producer(Arc::clone(config)), timing);
            }
            What::ConsumerOpened(config) => {
                let mut timing = timing!(config);
                timing.min_backoff = timing.min_backoff.min(millis(config.heartbeat_interval_ms));
                // Each request that looks up or validates a position may queue behind a fetch on the same connection.
                timing.backoffs += millis(config.fetch_max_wait_ms) * 4;
                let consumer = Consumer {
                    config: Arc::clone(config),
                    ..Consumer::default()
                };
                self.open(ctx, Kind::Consumer(consumer), timing);
            }
            What::ConsumerClosed(_) => self.forget(node),
            What::Notified(_) | What::CommitInvoked(_) | What::CommitEnded(_) => {
                if let Some(consumer) = self.consumer_mut(node) {
                    consumer.apply_entry(now, what);
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, ctx: &Context<'_>, kind: Kind, timing: Timing) {
        let library = Library {
            kind,
            timing,
            denied_id_by: None,
            interrupted: ctx.at.time,
            transacted: ctx.at.time,
            found_no_offset: None,
            last_error: None,
        };
        self.0.insert(ctx.node, library);
    }

    pub fn lost_membership(&mut self, node: NodeId) {
        if let Some(consumer) = self.consumer_mut(node) {
            consumer.heartbeat_due = None;
        }
    }

    pub fn interrupted(&mut self, ctx: &Context<'_>) -> Option<&mut Library> {
        let library = self.0.get_mut(&ctx.node)?;
        library.interrupted = ctx.at.time;
        Some(library)
    }

    pub fn connecting(&mut self, ctx: &Context<'_>) {
        if let Some(library) = self.interrupted(ctx) {
            library.transacted = ctx.at.time;
        }
    }

    #[inline]
    pub fn on_request(&mut self, ctx: &Context<'_>, request: &Request) {
        let node = ctx.node;
        let is_leaving = match request {
            Request::FindCoordinator(_)
            | Request::AddPartitionsToTxn(_)
            | Request::AddOffsetsToTxn(_)
            | Request::TxnOffsetCommit(_) => {
                if let Some(library) = self.0.get_mut(&node) {
                    library.transacted = ctx.at.time;
                }
                return;
            }
            Request::OffsetForLeaderEpoch(request) => {
                if let Some(consumer) = self.consumer_mut(node) {
                    consumer.committed_epochs.validating(request);
                }
                return;
            }
            Request::Heartbeat(_) => false,
            Request::ConsumerGroupHeartbeat(heartbeat) => heartbeat.member_epoch < GroupEpoch::ZERO,
            Request::JoinGroup(_) | Request::LeaveGroup(_) => true,
            _ => return,
        };
        if let Some(consumer) = self.consumer_mut(node) {
            (consumer.heartbeat_due, consumer.is_leaving) = (None, is_leaving);
        }
    }

    #[inline]
    pub fn returned(&mut self, ctx: &Context<'_>, server: NodeId, response: &Response) {
        if is_routine(response) {
            return;
        }
        let Some(library) = self.interrupted(ctx) else {
            return;
        };
        let errors = response.errors();
        if let Some(error) = errors.first() {
            library.last_error = Some((ctx.at, server, response.api_key(), *error));
        }
        if let Some(consumer) = library.consumer_mut() {
            consumer.committed_epochs.returned(response);
        }
        match response {
            Response::ListOffsets(body) if body.partitions.iter().any(|of| of.error.is_ok() && of.offset.is_none()) => {
                library.found_no_offset = Some(ctx.at.time);
            }
            Response::Produce(_) | Response::Fetch(_) | Response::Metadata(_) => {}
            Response::InitProducerId(body) => library.denied_id_by = (!body.error.is_ok()).then_some(server),
            _ => {
                if let Some(consumer) = library.consumer_mut() {
                    consumer.returned(ctx.at.time, response, &errors);
                }
            }
        }
    }

    pub fn disconnected(&mut self, ctx: &Context<'_>, server: NodeId) {
        let Some(library) = self.interrupted(ctx) else {
            return;
        };
        library.denied_id_by.take_if(|broker| *broker == server);
        if let Some(consumer) = library.consumer_mut() {
            consumer.heartbeat_due = None;
        }
    }
}

impl Library {
    /// The client library that this client models.
    pub fn library(&self) -> broker_core::config::Library {
        match &self.kind {
            Kind::Producer(config) => config.trial_client,
            Kind::Consumer(consumer) => consumer.config.trial_client,
        }
    }

    pub fn consumer(&self) -> Option<&Consumer> {
        match &self.kind {
            Kind::Consumer(consumer) => Some(consumer),
            Kind::Producer(_) => None,
        }
    }

    fn consumer_mut(&mut self) -> Option<&mut Consumer> {
        match &mut self.kind {
            Kind::Consumer(consumer) => Some(consumer),
            Kind::Producer(_) => None,
        }
    }
}

impl Consumer {
    fn apply_entry(&mut self, now: SimTime, what: &What) {
        match what {
            What::CommitInvoked(_) => {
                if self.open_commits == 0 {
                    self.committing_since = now;
                }
                self.open_commits += 1;
            }
            What::CommitEnded(_) => self.open_commits = self.open_commits.saturating_sub(1),
            _ => {}
        }
    }

    fn returned(&mut self, now: SimTime, response: &Response, errors: &[ErrorCode]) {
        let interval = match response {
            Response::Heartbeat(body) if body.error.is_ok() => Some(millis(self.config.heartbeat_interval_ms)),
            Response::ConsumerGroupHeartbeat(body) if body.error.is_ok() => {
                (body.member_epoch > GroupEpoch::ZERO).then_some(body.heartbeat_interval)
            }
            Response::JoinGroup(body) => {
                self.skipped_assignment = body.skip_assignment.then_some(now);
                None
            }
            Response::LeaveGroup(_) => None,
            _ if errors.is_empty() => return,
            _ => None,
        };
        self.heartbeat_due = interval.filter(|_| !self.is_leaving).map(|interval| now + interval);
    }
}
