//! setting-not-kept: producers and consumers keep to the sizes, counts and times of their settings.

use core::time::Duration;
use std::sync::Arc;

use broker_core::client::consumer::Rebalance;
use broker_core::config::{AcksSetting, ConsumerConfig, ProducerConfig, millis, wire_millis};
use broker_core::protocol::{ApiKey, ErrorCode, ProduceRequest, Request, Response};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::BatchSent;
use broker_core::types::{GroupEpoch, NodeId, ProducerId, TopicPartition};

use super::commits::Commits;
use super::connections::Connection;
use crate::deadline::{Deadline, Excuses, Who};
use crate::history::{Effect, SendPromise, SimTime};
use crate::model::{Model, Scene};
use crate::verdict::Check;

/// A JoinGroup is waited for so much longer than `max.poll.interval.ms`.
const JOIN_LAPSE: Duration = Duration::from_secs(5);
/// A consumer that is to close waits a little longer than this for its coordinator.
const CLOSING: Duration = Duration::from_secs(29);

/// The producers and consumers that are open.
#[derive(Default)]
pub(crate) struct Libraries {
    pub producers: SortedMap<NodeId, Arc<ProducerConfig>>,
    pub consumers: SortedMap<NodeId, Consumer>,
    /// When each last got metadata.
    pub refreshed: SortedMap<NodeId, SimTime>,
    /// The producers that wait for an id, each with the broker that last refused it one, while they are connected.
    pub refused_id: SortedMap<NodeId, NodeId>,
}

/// A consumer.
pub(crate) struct Consumer {
    pub config: Arc<ConsumerConfig>,
    /// When its next heartbeat is due, if all has been well since the answer to its last.
    pub heartbeat_due: Option<SimTime>,
    /// The last that it said to its coordinator was that it leaves its generation.
    is_leaving: bool,
    /// A heartbeat was taken while it owned partitions, and it has had no reason since to think that it is no member.
    is_member: bool,
    pub commits: Commits,
    /// What its program owns, by what it has been notified of.
    owned: SortedSet<TopicPartition>,
}

/// The times that producers and consumers both have settings for.
pub(crate) struct Timing {
    request_timeout: Duration,
    max_idle: Duration,
    set_up_timeout: Duration,
    pub metadata_max_age: Duration,
    /// The shortest pause before anything is tried again.
    pub least_pause: Duration,
    /// What it may take to find a leader, to connect, and to be next in turn there.
    pub most_pauses: Duration,
}

macro_rules! timing {
    ($config:expr) => {
        Timing {
            request_timeout: millis($config.request_timeout_ms),
            max_idle: millis($config.connections_max_idle_ms),
            set_up_timeout: millis(
                $config
                    .socket_connection_setup_timeout_max_ms
                    .max($config.socket_connection_setup_timeout_ms),
            ),
            metadata_max_age: millis($config.metadata_max_age_ms),
            least_pause: millis(
                $config
                    .retry_backoff_ms
                    .min($config.retry_backoff_max_ms)
                    .min($config.reconnect_backoff_ms),
            ),
            most_pauses: millis($config.retry_backoff_max_ms.max($config.retry_backoff_ms)) * 2
                + millis($config.reconnect_backoff_max_ms.max($config.reconnect_backoff_ms)),
        }
    };
}

impl Libraries {
    pub fn consumer_opened(&mut self, node: NodeId, config: &Arc<ConsumerConfig>) {
        self.consumers.insert(
            node,
            Consumer {
                config: Arc::clone(config),
                heartbeat_due: None,
                is_leaving: false,
                is_member: false,
                commits: Commits::default(),
                owned: SortedSet::new(),
            },
        );
    }

    /// The library of this node is gone.
    pub fn forget(&mut self, node: NodeId) {
        self.producers.remove(&node);
        self.consumers.remove(&node);
        self.refreshed.remove(&node);
        self.refused_id.remove(&node);
    }

    pub fn has(&self, node: NodeId) -> bool {
        self.producers.contains_key(&node) || self.consumers.contains_key(&node)
    }

    pub fn timing(&self, node: NodeId) -> Option<Timing> {
        if let Some(config) = self.producers.get(&node) {
            return Some(timing!(config));
        }
        let config = &self.consumers.get(&node)?.config;
        let mut timing = timing!(config);
        timing.least_pause = timing.least_pause.min(millis(config.heartbeat_interval_ms));
        // Each question about a position may wait behind a fetch.
        timing.most_pauses += millis(config.fetch_max_wait_ms) * 4;
        Some(timing)
    }

    /// A client sends a request, which its connection has already.
    pub(super) fn asked(&mut self, scene: &mut Scene<'_>, connection: &Connection, request: &Request) {
        let broken = match request {
            Request::Fetch(fetch) if fetch.replica.is_some() => None,
            Request::Produce(body) => self
                .producers
                .get(&scene.node)
                .and_then(|config| broken_by_producer(config, connection, body)),
            _ => self
                .consumers
                .get_mut(&scene.node)
                .and_then(|consumer| consumer.asked(request)),
        };
        if let Some(setting) = broken {
            let (client, server, api) = (
                scene.name(),
                scene.nodes.named(connection.link.server),
                request.api_key(),
            );
            scene.setting_not_kept(setting, || {
                format!("{client} sent {server} a {api:?} request that violates this setting")
            });
        }
    }

    /// A client gets an answer that is not about records.
    pub(super) fn returned(&mut self, scene: &Scene<'_>, server: NodeId, sent: SimTime, response: &Response) {
        match response {
            Response::Metadata(_) => {
                self.refreshed.insert(scene.node, scene.at.time);
                return;
            }
            Response::InitProducerId(answer) if answer.error.is_ok() => _ = self.refused_id.remove(&scene.node),
            Response::InitProducerId(_) => _ = self.refused_id.insert(scene.node, server),
            _ => {}
        }
        let Some(consumer) = self.consumers.get_mut(&scene.node) else {
            return;
        };
        if let Response::OffsetCommit(answer) = response
            && answer.partitions.iter().all(|(_, error)| error.is_retriable())
        {
            consumer.commits.left_in_doubt(sent);
        }
        let interval = match response {
            Response::Heartbeat(answer) if answer.error.is_ok() => Some(millis(consumer.config.heartbeat_interval_ms)),
            Response::ConsumerGroupHeartbeat(answer) if answer.error.is_ok() => {
                (answer.member_epoch > GroupEpoch::ZERO).then_some(answer.heartbeat_interval)
            }
            Response::LeaveGroup(_) | Response::JoinGroup(_) => None,
            _ if response.errors().is_empty() => return,
            _ => None,
        };
        consumer.is_member = match interval {
            Some(_) => !consumer.is_leaving && !consumer.owned.is_empty(),
            None => consumer.is_member && response.errors().into_iter().all(ErrorCode::is_retriable),
        };
        consumer.heartbeat_due = interval
            .filter(|_| !consumer.is_leaving)
            .map(|interval| scene.at.time + interval);
    }

    /// A client has closed a connection, or lost it. It does not give up on records before their time.
    pub(super) fn disconnected(&mut self, scene: &mut Scene<'_>, connection: &Connection, by_itself: bool) {
        if self.refused_id.get(&scene.node) == Some(&connection.link.server) {
            self.refused_id.remove(&scene.node);
        }
        if let Some(consumer) = self.consumers.get_mut(&scene.node) {
            consumer.heartbeat_due = None;
            let commits = connection
                .exchanges
                .iter()
                .filter(|of| of.api() == ApiKey::OffsetCommit);
            commits.for_each(|commit| consumer.commits.left_in_doubt(commit.sent));
        }
        let (Some(oldest), Some(timing), true) = (connection.exchanges.front(), self.timing(scene.node), by_itself)
        else {
            return;
        };
        let (waited, api, client) = (scene.at.time.since(oldest.sent), oldest.api(), scene.name());
        // Unless an answer has just sent it to another coordinator, a member waits for the slowest of the others.
        let joins = api == ApiKey::JoinGroup && connection.exchanges.len() == 1 && connection.used < scene.at.time;
        if joins
            && self.consumers.get(&scene.node).is_some_and(|of| {
                scene.is_early(
                    scene.node,
                    oldest.sent,
                    millis(of.config.max_poll_interval_ms).min(timing.max_idle),
                ) && !scene.is_early(scene.node, oldest.sent, timing.request_timeout)
            })
        {
            scene.setting_not_kept("max.poll.interval.ms", || {
                format!("{client} gave a JoinGroup request up after {waited:.1?}")
            });
        }
        if matches!(api, ApiKey::Produce | ApiKey::Fetch)
            && scene.is_early(scene.node, oldest.sent, timing.request_timeout.min(timing.max_idle))
        {
            scene.setting_not_kept("request.timeout.ms", || {
                format!("{client} gave a {api:?} request up after {waited:.1?}")
            });
        }
    }

    /// Nor does it wait for longer.
    pub(super) fn check_timeout(&self, scene: &mut Scene<'_>, connection: &Connection) {
        let client = connection.link.client;
        let Some(timing) = self.timing(client) else { return };
        let since = connection.waits().map_or(connection.used, |(since, _)| since);
        let (setting, timeout) = match (connection.exchanges.front(), self.consumers.get(&client)) {
            _ if connection.waits().is_none() => ("connections.max.idle.ms", timing.max_idle),
            // With a fifth more by chance.
            (None, _) => ("socket.connection.setup.timeout.max.ms", timing.set_up_timeout * 6 / 5),
            (Some(oldest), Some(consumer)) if oldest.api() == ApiKey::JoinGroup => (
                "max.poll.interval.ms",
                timing
                    .request_timeout
                    .max(millis(consumer.config.max_poll_interval_ms) + JOIN_LAPSE),
            ),
            _ => ("request.timeout.ms", timing.request_timeout),
        };
        // A closed consumer has no timers, and its sockets stay open for as long as its program is stuck in `close`.
        let may_be_closed = || {
            let mut faults = scene.nodes.disturbances.faults(scene.at.time, scene.at.time);
            self.consumers.contains_key(&client) && faults.any(|(.., effect)| *effect == Effect::IdleProgram)
        };
        if scene.is_overdue(Deadline::timer(client, since, timeout)) && !may_be_closed() {
            let (client, server) = (scene.nodes.named(client), scene.nodes.named(connection.link.server));
            scene.setting_not_kept(setting, || {
                format!("{client} keeps a connection to {server} that has been stalled since {since}")
            });
        }
    }

    pub fn batch_sent(&self, scene: &mut Scene<'_>, fact: &BatchSent) {
        if fact.attempt > 1
            && self
                .producers
                .get(&scene.node)
                .is_some_and(|config| fact.attempt - 1 > config.retries)
        {
            let client = scene.name();
            scene.setting_not_kept("retries", || {
                format!("{client} sent a batch in attempt {}", fact.attempt)
            });
        }
    }

    /// A batch ended with an error, whose oldest record was sent at that time. One that may pass is tried again while there are
    /// attempts and time.
    pub fn batch_failed(&self, scene: &mut Scene<'_>, error: ErrorCode, attempts: u32, oldest: SimTime) {
        let Some(config) = self.producers.get(&scene.node) else {
            return;
        };
        if error.is_retriable()
            && attempts <= config.retries
            && scene.is_early(scene.node, oldest, millis(config.delivery_timeout_ms))
        {
            let client = scene.name();
            scene.setting_not_kept("delivery.timeout.ms", || format!("{client} gave up on a batch after {attempts} attempts ({error:?}), though its oldest record was only sent at {oldest}"));
        }
    }

    /// A send has ended for want of metadata, which was handed over at that time.
    pub fn blocked_in_vain(&self, scene: &mut Scene<'_>, since: SimTime) {
        let Some(time) = self
            .producers
            .get(&scene.node)
            .map(|config| millis(config.max_block_ms))
        else {
            return;
        };
        // One that found no room in the buffer was never handed over.
        if since < scene.at.time
            && (scene.is_early(scene.node, since, time) || scene.is_overdue(Deadline::timer(scene.node, since, time)))
        {
            let (client, waited) = (scene.name(), scene.at.time.since(since));
            scene.setting_not_kept("max.block.ms", || {
                format!("a record of {client} waited {waited:.1?} for metadata")
            });
        }
    }

    /// Whether it is known that no other consumer has the instance id of this one.
    pub fn has_own_instance(&self, node: NodeId) -> bool {
        let mut others = self.consumers.iter().filter(|(other, _)| **other != node);
        self.consumers
            .get(&node)
            .is_some_and(|own| others.all(|(_, other)| other.config.group_instance_id != own.config.group_instance_id))
    }

    /// overlapping-owners: a program hears that a partition has come and that it has gone, in turns.
    pub fn notified(&mut self, scene: &mut Scene<'_>, model: &Model, rebalance: &Rebalance) {
        let Some(Consumer { owned, is_member, .. }) = self.consumers.get_mut(&scene.node) else {
            return;
        };
        *is_member &= !matches!(rebalance, Rebalance::Lost(_));
        let wrong = match rebalance {
            Rebalance::Assigned(partitions) => partitions.iter().filter(|of| !owned.insert(**of)).min(),
            Rebalance::Revoked(partitions) | Rebalance::Lost(partitions) => {
                partitions.iter().filter(|of| !owned.remove(of)).min()
            }
        };
        if let Some(partition) = wrong {
            let (name, label) = (scene.name(), model.label(*partition));
            scene.finds(Check::OverlappingOwners, "a program does not know what it owns", || {
                format!("{name} was notified twice in a row that {label} was assigned, or that it was taken away")
            });
        }
    }

    pub fn polled(&self, scene: &mut Scene<'_>, count: usize) {
        if self
            .consumers
            .get(&scene.node)
            .is_some_and(|of| count > of.config.max_poll_records as usize)
        {
            let client = scene.name();
            scene.setting_not_kept("max.poll.records", || {
                format!("a poll of {client} returned {count} records")
            });
        }
    }

    /// L5: a consumer that is closed in time has seen its commits end, and has left its group unless it is a static member.
    /// `commit` is when one was sent that has no answer yet.
    pub(super) fn closed(&mut self, scene: &mut Scene<'_>, took: Duration, commit: Option<SimTime>) {
        let consumer = self.consumers.get(&scene.node);
        let stays = consumer
            .is_some_and(|of| (of.heartbeat_due.is_some() || of.is_member) && of.config.group_instance_id.is_none());
        let has_time = consumer.is_some_and(|of| {
            commit.is_some_and(|sent| sent >= of.commits.since)
                && scene.is_early(scene.node, of.commits.since, millis(of.config.default_api_timeout_ms))
        });
        let has_idled = consumer
            .is_some_and(|of| of.heartbeat_due.is_some() && scene.at.time.since(of.commits.ended) > CLOSING / 2)
            && scene.undisturbed_for(Who::ServersAnd(scene.node), Excuses::Impairment) > Some(CLOSING / 2);
        // A process that was paused until now finds all its timers expired at once.
        let was_awake = scene.undisturbed_for(Who::Node(scene.node), Excuses::Downtime) > Some(Duration::ZERO);
        let began = SimTime(scene.at.time.0.saturating_sub(took.as_nanos() as u64));
        self.forget(scene.node);
        let shape = match (has_time, stays && was_awake) {
            _ if took >= CLOSING && has_idled => "a consumer used its whole close timeout with nothing to wait for",
            _ if took >= CLOSING || !scene.is_early(scene.node, began, CLOSING + CLOSING / 50) => return,
            (true, _) => "a consumer was closed while a commit waited for its answer",
            (_, true) => "a consumer was closed without leaving its group",
            _ => return,
        };
        let client = scene.name();
        scene.finds(Check::L5, shape, || {
            format!("{client} finished closing after {took:.1?}")
        });
    }
}

impl Consumer {
    /// It knows that it is no member any more: there is no group to leave, and no heartbeat is due.
    pub(super) fn lost_membership(&mut self) {
        (self.is_member, self.heartbeat_due) = (false, None);
    }

    /// It sends a request: the setting that this does not keep to.
    fn asked(&mut self, request: &Request) -> Option<&'static str> {
        let config = &self.config;
        if matches!(
            request,
            Request::Heartbeat(_) | Request::ConsumerGroupHeartbeat(_) | Request::JoinGroup(_) | Request::LeaveGroup(_)
        ) {
            self.heartbeat_due = None;
            self.is_leaving = match request {
                Request::ConsumerGroupHeartbeat(body) => body.member_epoch < GroupEpoch::ZERO,
                _ => matches!(request, Request::LeaveGroup(_) | Request::JoinGroup(_)),
            };
            self.is_member &= !self.is_leaving;
        }
        let poll_interval = || millis(config.max_poll_interval_ms);
        let instance = match request {
            Request::Fetch(fetch) if fetch.max_wait_ms != wire_millis(config.fetch_max_wait_ms) => {
                return Some("fetch.max.wait.ms");
            }
            Request::Fetch(fetch) if fetch.min_bytes != config.fetch_min_bytes => return Some("fetch.min.bytes"),
            Request::Fetch(fetch) if fetch.max_bytes > config.fetch_max_bytes => return Some("fetch.max.bytes"),
            Request::Fetch(fetch)
                if fetch
                    .partitions
                    .iter()
                    .any(|of| of.max_bytes > config.max_partition_fetch_bytes) =>
            {
                return Some("max.partition.fetch.bytes");
            }
            Request::JoinGroup(join) if join.session_timeout != millis(config.session_timeout_ms) => {
                return Some("session.timeout.ms");
            }
            Request::JoinGroup(join) if join.rebalance_timeout != poll_interval() => {
                return Some("max.poll.interval.ms");
            }
            Request::ConsumerGroupHeartbeat(body) if body.rebalance_timeout.is_some_and(|of| of != poll_interval()) => {
                return Some("max.poll.interval.ms");
            }
            Request::JoinGroup(body) => &body.instance,
            Request::SyncGroup(body) => &body.instance,
            Request::Heartbeat(body) => &body.instance,
            Request::LeaveGroup(body) => &body.instance,
            Request::ConsumerGroupHeartbeat(body) if body.member_epoch == GroupEpoch::NONE => &None,
            Request::ConsumerGroupHeartbeat(body) => &body.instance,
            _ => return None,
        };
        (instance.as_ref().map(|id| &*id.0) != config.group_instance_id.as_deref()).then_some("group.instance.id")
    }
}

/// The setting that a request does not keep to. The first record of a batch may be larger than `batch.size`.
fn broken_by_producer(
    config: &ProducerConfig,
    connection: &Connection,
    request: &ProduceRequest,
) -> Option<&'static str> {
    let batches = || request.partitions.iter().map(|(_, batch)| batch);
    // What compression will make of records, a producer can only guess.
    let is_plain = config.compression_type as i16 == 0;
    let is_idempotent = config.enable_idempotence
        && config.acks == AcksSetting::All
        && config.retries > 0
        && config.max_in_flight_requests_per_connection <= 5;
    if request.acks != SendPromise::of(config).acks {
        Some("acks")
    } else if batches().any(|batch| (batch.producer_id() != ProducerId::NONE) != is_idempotent) {
        Some("enable.idempotence")
    } else if connection.exchanges.len() > config.max_in_flight_requests_per_connection as usize {
        Some("max.in.flight.requests.per.connection")
    } else if batches().any(|batch| batch.compression() != config.compression_type as i16) {
        Some("compression.type")
    } else if is_plain && batches().any(|batch| batch.count() > 2 && batch.size() > u64::from(config.batch_size)) {
        Some("batch.size")
    } else if is_plain
        && (batches().len() > 1 || batches().all(|batch| batch.count() == 1))
        && batches().map(|batch| batch.size()).sum::<u64>() > u64::from(config.max_request_size)
    {
        Some("max.request.size")
    } else {
        None
    }
}
