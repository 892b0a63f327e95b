//! The timers in Kafka or in a worker that must expire before a wait can end.

use core::fmt;
use core::time::Duration;

use broker_core::config::{GroupProtocol, Library, millis};
use broker_core::protocol::Request;
use broker_core::trace::RemovalCause;
use broker_core::types::{GroupId, NodeId, TopicPartition};
use reports::units::show_duration;
use sim_events::history::SimTime;
use sim_scenario::scenario::{CommitMode, WorkerGroup, WorkerProgram};

use super::scaling;
use super::settling::Settling;
use super::wait::{Wait, WaitTarget};
use crate::client_libraries::{
    NEVER_MS, consumer_setting, poll_limit, producer_setting, rebalance_timeout, rebalance_timeout_name, retry_window,
};
use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::{Harm, Partition};
use crate::verdict::Check;

/// A timer that the faults or the load have started. No timer restarts by itself, so none excuses a wait forever.
#[derive(Clone, Copy)]
pub(super) struct Timer {
    setting: &'static str,
    length: Duration,
    /// The latest time at which the timer expires.
    pub expiry: SimTime,
}

impl Timer {
    fn new(setting: &'static str, length: Duration, start: SimTime) -> Timer {
        let nanos = u64::try_from(length.as_nanos()).unwrap_or(u64::MAX);
        let expiry = SimTime(start.0.saturating_add(nanos));
        Timer {
            setting,
            length,
            expiry,
        }
    }

    /// Whether the timer has yet to expire, or expired too recently for clients to have recovered.
    pub fn is_pending(&self, now: SimTime) -> bool {
        now < self.expiry || now.since(self.expiry) < slack::RECOVERY.min(self.length)
    }
}

impl fmt::Display for Timer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.setting, show_duration(self.length))
    }
}

impl Settling<'_> {
    /// The last to expire of the timers that a wait depends on.
    pub(super) fn last_timer(self, wait: &Wait) -> Option<Timer> {
        let model = self.model;
        let healed = model.external.healed?.time;
        let (partitions, clients) = self.involved(wait);
        let mut timers = Vec::new();
        for client in &clients {
            timers.extend(self.unanswered_requests(*client, healed));
        }
        for partition in &partitions {
            timers.extend(self.broker_sessions(partition));
        }
        match &wait.target {
            WaitTarget::Quorum | WaitTarget::Node(_) | WaitTarget::Partition(_) | WaitTarget::Reader(_) => {}
            WaitTarget::Send(index) => timers.extend(self.undeliverable_send(*index, healed)),
            WaitTarget::Transaction(id) => {
                let id = &model.transactions.ids[id];
                let entry = id.current(&model.partitions[id.log])?.entry()?;
                timers.push(Timer::new("transaction.timeout.ms", millis(entry.timeout_ms), healed));
            }
            WaitTarget::Group(id, partition) if model.shares.groups.contains_key(id) => {
                let settings = model.share_settings(id);
                if let Some(acquired) = partition.and_then(|partition| self.locked_since(id, partition)) {
                    timers.push(Timer::new("share.record.lock.duration.ms", settings.lock, acquired));
                }
                if let Some(ended) = self.last_worker_exit(id) {
                    timers.push(Timer::new("share.session.timeout.ms", settings.session_timeout, ended));
                }
            }
            WaitTarget::Group(id, _) => {
                let group = model.groups.named(&id.0)?;
                timers.extend(self.abandoned_sessions(group, healed));
                timers.extend(self.autoscaler(id, healed));
                for (node, interval) in group.futile_auto_commits(model, self.nodes) {
                    let start = group
                        .members
                        .status
                        .map_or(healed, |status| status.state_since.max(healed));
                    timers.push(Timer::new(rebalance_timeout_name(self.library(node)), interval, start));
                }
                for workers in model.groups.workers.of_group(id) {
                    timers.extend(self.metadata_refresh(workers, healed));
                }
                for (node, workers) in model.groups.workers.members_of(id) {
                    if self.is_hung(group, node) {
                        let (limit, setting) = poll_limit(&workers.consumer);
                        timers.push(Timer::new(setting, limit, healed));
                    }
                }
                // The workers' own delays begin once they have their partitions, and restart with each new record.
                if !timers.iter().any(|timer| timer.is_pending(self.now.time)) {
                    let assigned = timers.iter().map(|timer| timer.expiry).fold(healed, SimTime::max);
                    for workers in model.groups.workers.of_group(id) {
                        timers.extend(program_timers(workers, wait, assigned.max(group.utilization.advanced)));
                    }
                }
            }
        }
        timers.into_iter().max_by_key(|timer| timer.expiry)
    }

    /// The autoscaler's timer. A group that is scaled to zero waits for the autoscaler's first poll after its last
    /// input. Any other group waits for pods to start or stop.
    fn autoscaler(self, id: &GroupId, healed: SimTime) -> Option<Timer> {
        let (workers, scaled) = self.model.groups.workers.scaled(id)?;
        let spec = workers.autoscale.as_ref()?;
        if scaled.replicas == 0 {
            let inputs = scaling::partitions(self.model, workers).filter_map(|of| of.committed_log.commits.last());
            let start = inputs
                .map(|commit| commit.at.time)
                .fold(healed.max(scaled.changed), SimTime::max);
            return Some(Timer::new("pollingInterval", spec.polling_interval, start));
        }
        let timers = [
            Timer::new("startupDelay", spec.startup_delay, scaled.changed),
            Timer::new("terminationGracePeriodSeconds", spec.grace_period(), scaled.changed),
        ];
        timers.into_iter().max_by_key(|timer| timer.expiry)
    }

    fn library(self, client: NodeId) -> Library {
        let client = self.model.wire.clients.get(client);
        client.map_or(Library::Java, |client| client.library())
    }

    /// The timeouts of a client's requests from before the heal. A fault may have dropped a request or its response
    /// without closing the connection.
    fn unanswered_requests(self, client: NodeId, healed: SimTime) -> impl Iterator<Item = Timer> {
        let wire = &self.model.wire;
        let exchanges = wire.connections.of(client).flat_map(|connection| &connection.exchanges);
        exchanges
            .filter(move |exchange| exchange.sent <= healed)
            .filter_map(move |exchange| {
                let library = self.library(client);
                let setting_name = match wire.clients.producer(client) {
                    Some(_) => producer_setting,
                    None => consumer_setting,
                };
                let (setting, length) = match exchange.request() {
                    Some(Request::JoinGroup(join)) => (rebalance_timeout_name(library), join.rebalance_timeout),
                    _ => (
                        setting_name(library, "request.timeout.ms", "the library's request timeout"),
                        wire.clients.get(client)?.timing.request_timeout,
                    ),
                };
                Some(Timer::new(setting, length, exchange.sent))
            })
    }

    /// The session timeouts of restarted brokers. A crashed broker cannot register again until its previous session has
    /// expired.
    fn broker_sessions(self, partition: &Partition) -> impl Iterator<Item = Timer> {
        let Settling { model, nodes, .. } = self;
        let session = millis(model.config.broker_session_timeout_ms);
        // If the session outlasts the registration timeout, the broker gives up and halts.
        let can_wait = session < millis(model.config.initial_broker_registration_timeout_ms);
        let brokers = partition.replicas.iter().map(|replica| replica.node);
        brokers
            .filter(move |broker| can_wait && nodes.incarnation(*broker) > 0)
            .map(move |broker| Timer::new("broker.session.timeout.ms", session, nodes.started_at(broker).time))
    }

    /// The delivery timeout of a send that cannot succeed. A producer retries a batch until it expires if its partition
    /// is gone, or if the leader rejects its sequence number.
    fn undeliverable_send(self, index: usize, healed: SimTime) -> Option<Timer> {
        let model = self.model;
        let send = model.sends.sends.at(index);
        let producer = model.sends.nodes[send.program as usize];
        let topic = &model.sends.topic(send).0;
        let sent = send.invoked.time.min(healed);
        let is_refused = |partition: &Partition| partition.is_damaged(Harm::RefusedSequence.since(sent).node(producer));
        if !model.has_lost_partition(topic, producer, sent) && !model.partitions_of(topic).any(is_refused) {
            return None;
        }
        let config = model.wire.clients.producer(producer)?;
        let setting = producer_setting(config.trial_client, "delivery.timeout.ms", "the producer's retries");
        Some(Timer::new(setting, retry_window(config), sent))
    }

    /// When a share group's first unfinished record of a partition was last acquired.
    fn locked_since(self, id: &GroupId, partition: TopicPartition) -> Option<SimTime> {
        let model = self.model;
        let share = model.shares.find(id, partition)?;
        let record = share.record(model.first_unfinished(id, share.log(model))?)?;
        let members = model.groups.workers.members_of(id);
        members
            .filter_map(|(node, _)| Some(record.last_acquired(node, self.now.time)?.time))
            .max()
    }

    fn last_worker_exit(self, id: &GroupId) -> Option<SimTime> {
        let workers = self.model.groups.workers.members_of(id);
        let restarted = workers.filter(|(node, _)| self.nodes.incarnation(*node) > 0);
        restarted.map(|(node, _)| self.nodes.ended_at(node).time).max()
    }

    /// The session timeouts of members that died without leaving. Such a member keeps its partitions, and holds up
    /// rebalances, until its session expires.
    fn abandoned_sessions(self, group: &Group, healed: SimTime) -> Vec<Timer> {
        // A static member that returns takes over its old session.
        if group.members.has_static_returned && group.members.may_be_stable() {
            return Vec::new();
        }
        // A new coordinator restarts every session timeout.
        let replicas = group.log(self.model).into_iter().flat_map(|log| &log.replicas);
        let elected = replicas
            .filter_map(|replica| Some(replica.leading.as_ref()?.since))
            .max();
        let workers = || self.model.groups.workers.members_of(&group.id);
        let has_extra_members = group.member_count() > Some(workers().count());
        let rebalance_timeouts = workers().map(|(_, workers)| rebalance_timeout(&workers.consumer));
        let longest_rebalance = rebalance_timeouts.max().unwrap_or_default();
        // An autoscaler may remove members even after the faults have ended.
        let scaled = self.model.groups.workers.scaled(&group.id);
        let last_exit = scaled.map_or(healed, |(_, scaled)| scaled.removed.max(healed));
        let mut timers = Vec::new();
        for (member, session) in &group.sessions {
            let removal = group.members.traced(member).and_then(|member| member.removed);
            let is_gone = removal.is_some_and(|cause| cause != RemovalCause::SessionTimeout);
            if is_gone
                || group.owners.is_running(self.nodes, member)
                || session.last_request > last_exit + slack::RECOVERY
            {
                continue;
            }
            let setting = match session.has_left {
                Some(_) => "group.consumer.session.timeout.ms",
                None => {
                    let workers = group
                        .owners
                        .node_of(member)
                        .and_then(|node| self.model.groups.workers.of(node));
                    let library = workers.map_or(Library::Java, |workers| workers.consumer.trial_client);
                    consumer_setting(library, "session.timeout.ms", "the session timeout")
                }
            };
            let mut start = session.last_request.max(elected.unwrap_or_default());
            // If a member died while it was joining, its session timeout starts only when that rebalance ends.
            if has_extra_members && session.has_left.is_none() && !session.is_synced {
                start = start + longest_rebalance;
            }
            timers.push(Timer::new(setting, session.timeout, start));
        }
        timers
    }

    /// The metadata refresh timer. A classic group is not notified of added partitions: its leader finds them at its
    /// next metadata refresh.
    fn metadata_refresh(self, workers: &WorkerGroup, healed: SimTime) -> Option<Timer> {
        let has_grown = |topic| {
            let creations = || {
                self.model
                    .partitions_of(topic)
                    .filter_map(|partition| partition.created)
            };
            creations().min() < creations().max()
        };
        if workers.consumer.group_protocol != GroupProtocol::Classic || !workers.subscription().any(has_grown) {
            return None;
        }
        // Count from the heal, since a broker with stale metadata may have responded until then.
        let library = workers.consumer.trial_client;
        Some(Timer::new(
            consumer_setting(library, "metadata.max.age.ms", "the library's metadata refresh"),
            millis(workers.consumer.metadata_max_age_ms),
            healed,
        ))
    }
}

/// The delays that workers add after the last record of the load.
fn program_timers(workers: &WorkerGroup, wait: &Wait, start: SimTime) -> Vec<Timer> {
    let mut timers = Vec::new();
    if let (WorkerProgram::RetryTopic { attempts, backoff, .. }, Check::L9)
    | (WorkerProgram::BlockingRetry { attempts, backoff, .. }, _) = (&workers.program, wait.check)
    {
        timers.push(Timer::new(
            "the `backoff` of all `attempts`",
            backoff.saturating_mul(*attempts),
            start,
        ));
    }
    if let Some(transactions) = &workers.transactions {
        timers.push(Timer::new(
            "the `duration` of a transaction",
            transactions.duration,
            start,
        ));
    }
    // Without an interval, KafkaJS commits after each batch.
    let has_interval =
        workers.consumer.auto_commit_interval_ms < NEVER_MS || workers.consumer.trial_client != Library::KafkaJs;
    if matches!(workers.commit, CommitMode::Auto | CommitMode::AsyncPool { .. }) && has_interval {
        let interval = millis(workers.consumer.auto_commit_interval_ms);
        let library = workers.consumer.trial_client;
        let setting = consumer_setting(library, "auto.commit.interval.ms", "the library's commit interval");
        timers.push(Timer::new(setting, interval, start));
    }
    timers
}
