//! Causes related to the commit timing and timeouts of a group's members.

use broker_core::config::{Behaviour, BrokerConfig, ConsumerConfig, GroupProtocol, Library};
use sim_scenario::scenario::{CommitMode, WorkerGroup};
use sim_scenario::toml_file::libraries::title;

use super::{CauseSearch, timeout_cause};
use crate::clients::{Reconfiguration, commits_record_in_progress, never_leaves, stated};
use crate::cure::{Cure, Step};
use crate::kind::Kind;
use crate::operation::{Operation, Setting};
use crate::results::Harm;

const REPEATS: &str = "a crash repeats records";

impl CauseSearch<'_> {
    pub(super) fn commit_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let has_failed =
            matches!(self.failure.kind, Kind::ConsumerCrash | Kind::ConsumerHang) || self.failure.domain.has(workers);
        let text = match workers.commit {
            CommitMode::Before if workers.consumer.trial_client == Library::KafkaGo => {
                "ReadMessage commits before processing"
            }
            CommitMode::Before => "commits before processing",
            CommitMode::AsyncPool { .. } => "commits while tasks are still processing",
            CommitMode::None => "never commits",
            _ if has_failed && commits_record_in_progress(workers) => return Some(background_commit_cause(workers)),
            _ => return None,
        };
        Some(by_committing_after(Cure::cause("commit", text), workers))
    }

    pub(super) fn member_timeout_cause(self, workers: &WorkerGroup) -> Option<Cure> {
        let config = &workers.consumer;
        // librdkafka's interval of 0 (no auto-commit) is stored as `i32::MAX`. KafkaJS needs no interval, since it
        // commits after each batch.
        let lacks_interval =
            config.auto_commit_interval_ms >= i32::MAX as u64 && config.trial_client != Library::KafkaJs;
        if workers.commit == CommitMode::Auto && lacks_interval {
            return disabled_commits_cause(workers);
        }
        let is_classic = config.group_protocol == GroupProtocol::Classic && !workers.is_share();
        let (cause, change) = match self.failure.kind {
            Kind::ConsumerHang if never_leaves(config) => {
                return self.has_waited().then(|| permanent_hang_cause(config));
            }
            Kind::ConsumerHang => self.poll_timeout(workers),
            Kind::ConsumerCrash if is_classic => self.session_timeout(config),
            Kind::ConsumerCrash if !workers.is_share() => return self.coordinator_timeout_cause(),
            kind if kind.is_silent() => self.request_timeout(config),
            _ => None,
        }?;
        Some(cause.by_consumers(&workers.name, change))
    }

    fn poll_timeout(self, workers: &WorkerGroup) -> Option<(Cure, Reconfiguration<ConsumerConfig>)> {
        let config = &workers.consumer;
        let (cause, timeout) = self.shorter_of_client(
            config,
            "max.poll.interval.ms",
            |config| config.max_poll_interval_ms,
            10_000,
        )?;
        // With a backlog every poll is full, and must be processed well within `max.poll.interval.ms`. So size the
        // interval and `max.poll.records` for twice the processing time per record.
        let per_record = (workers.processing.as_millis() as u64).saturating_mul(2).max(1);
        let timeout = timeout.max(per_record);
        if timeout >= config.max_poll_interval_ms {
            return None;
        }
        let records = (timeout / per_record).min(config.max_poll_records.into()) as u32;
        let shorten = move |config: &mut ConsumerConfig| {
            config.max_poll_interval_ms = timeout;
            config.max_poll_records = config.max_poll_records.min(records);
        };
        let alone = Reconfiguration::of(config, shorten);
        // librdkafka refuses an interval below the session timeout.
        let with_session = || {
            Reconfiguration::of(config, move |config| {
                shorten(config);
                shorten_session(config, timeout);
            })
        };
        Some((cause, alone.or_else(with_session)?))
    }

    fn session_timeout(self, config: &ConsumerConfig) -> Option<(Cure, Reconfiguration<ConsumerConfig>)> {
        let shorter =
            |short| self.shorter_of_client(config, "session.timeout.ms", |config| config.session_timeout_ms, short);
        // Try 10 s first. If that still misses a bound, try the minimum that the brokers accept.
        let min = self.scenario.cluster.config.group_min_session_timeout_ms.max(6_000);
        let (cause, timeout) = shorter(min.max(10_000)).or_else(|| shorter(min))?;
        Some((
            cause,
            Reconfiguration::of(config, move |config| shorten_session(config, timeout))?,
        ))
    }

    /// Under the consumer protocol, the brokers set the session timeout, and refuse one below their minimum.
    fn coordinator_timeout_cause(self) -> Option<Cure> {
        const SETTING: &str = "group.consumer.session.timeout.ms";
        let config = &self.scenario.cluster.config;
        let value = config.group_consumer_session_timeout_ms;
        let default = BrokerConfig::default().group_consumer_session_timeout_ms;
        let timeout = self.shorter(value, default, config.group_consumer_heartbeat_interval_ms * 2)?;
        let min = config.group_consumer_min_session_timeout_ms;
        let mut settings = vec![Setting::new(SETTING, value, timeout)];
        if min > timeout {
            settings.push(Setting::new("group.consumer.min.session.timeout.ms", min, timeout));
        }
        let change = settings
            .iter()
            .map(|setting| format!("{}={}", setting.name, setting.to));
        let change = Vec::from_iter(change).join(", ");
        let step = Step::new(Operation::ConfigureNodes { settings }, move |scenario| {
            scenario.cluster.config.group_consumer_session_timeout_ms = timeout;
            scenario.cluster.config.group_consumer_min_session_timeout_ms = min.min(timeout);
        });
        let cause = timeout_cause(SETTING, &format!("{SETTING}={value}")).graded(value);
        let price = "a shorter pause counts as a failure, in every group with the consumer protocol";
        Some(cause.with(change, [step]).price(price))
    }

    fn request_timeout(self, config: &ConsumerConfig) -> Option<(Cure, Reconfiguration<ConsumerConfig>)> {
        let (cause, shorter) =
            self.shorter_of_client(config, "request.timeout.ms", |config| config.request_timeout_ms, 5_000)?;
        // kafka-python refuses a timeout that is not above the session timeout.
        let timeouts = [shorter, config.session_timeout_ms + 1_000].into_iter();
        let mut timeouts = timeouts.filter(|timeout| *timeout < config.request_timeout_ms);
        let change =
            timeouts.find_map(|timeout| Reconfiguration::of(config, move |config| config.request_timeout_ms = timeout));
        Some((cause, change?))
    }
}

fn shorten_session(config: &mut ConsumerConfig, timeout: u64) {
    config.session_timeout_ms = config.session_timeout_ms.min(timeout);
    config.heartbeat_interval_ms = config.heartbeat_interval_ms.min(timeout / 3);
}

fn disabled_commits_cause(workers: &WorkerGroup) -> Option<Cure> {
    let (setting, text) = stated(&workers.consumer, "auto.commit.interval.ms")?;
    let interval = ConsumerConfig::default().auto_commit_interval_ms;
    let change = Reconfiguration::of(&workers.consumer, move |config| {
        config.auto_commit_interval_ms = interval
    })?;
    let cause = Cure::cause(setting, format!("{text} turns periodic commits off"));
    Some(cause.by_consumers(&workers.name, change))
}

fn permanent_hang_cause(config: &ConsumerConfig) -> Cure {
    let library = title(config.trial_client);
    let reason = if config.trial_client.has(Behaviour::HeartbeatsFromIdleFetchers) {
        "goes on sending heartbeats"
    } else {
        "has no poll timeout"
    };
    let text = format!("{library} {reason}, so a member that hangs keeps its partitions");
    Cure::cause("poll-timeout", text).incurable(
        Harm::Outage,
        "it takes a liveness probe that restarts a process whose handler is stuck",
    )
}

fn background_commit_cause(workers: &WorkerGroup) -> Cure {
    let library = title(workers.consumer.trial_client);
    let text = format!("{library} commits in the background, including the record in progress");
    let cause = Cure::cause("commit", text);
    match Reconfiguration::of(&workers.consumer, |config| config.trial_auto_offset_store = false) {
        Some(mut change) => {
            if workers.consumer.trial_client == Library::Librdkafka {
                change.text += ", and store each offset after processing";
                change.settings.clear();
            }
            cause.by_consumers(&workers.name, change).price(REPEATS)
        }
        None => by_committing_after(cause, workers),
    }
}

fn by_committing_after(cause: Cure, workers: &WorkerGroup) -> Cure {
    let change = match (workers.consumer.trial_client, workers.commit) {
        (Library::KafkaGo, _) => "FetchMessage, and CommitMessages after processing".to_owned(),
        (_, CommitMode::Auto) => {
            let switch = stated(&workers.consumer, "enable.auto.commit");
            let switch = switch.map_or("enable.auto.commit", |(name, _)| name);
            format!("{switch}=false, and commit after processing")
        }
        _ => "commit after processing".to_owned(),
    };
    cause
        .by_workers(&workers.name, change, |workers| workers.commit = CommitMode::After)
        .price(REPEATS)
}
