//! Computes how long a failover may take, given the scenario's timeouts.

use core::time::Duration;

use broker_core::config::{Behaviour, BrokerConfig, ConsumerConfig, GroupProtocol, ProducerConfig};
use sim_scenario::scenario::{CommitMode, Scenario, Topic, WorkerGroup, WorkerProgram};

use crate::kind::Kind;

/// Extra time for backoffs, reconnections and rebalances.
const MARGIN: Duration = Duration::from_secs(10);
/// A fault lasts this much longer than the failover, so that each partition gets a record in the meantime.
pub(crate) const OUTLAST: Duration = Duration::from_secs(20);
/// The longest tolerated failover. Anything longer counts as an outage, even if a timeout would end it.
const MAX_FAILOVER: Duration = Duration::from_secs(600);

/// The maximum time by which a commit interval lengthens a failure.
const MAX_COMMIT_DELAY: Duration = Duration::from_secs(120);

/// The longest timeouts of any client or broker.
pub(crate) struct Timeouts {
    pub broker_session: Duration,
    /// The time until a leader drops a silent follower from the ISR.
    pub replica_lag: Duration,
    /// How long producers hold records back on purpose, in whole seconds.
    pub batching: Duration,
    election: Duration,
    request: Duration,
    member_session: Duration,
    poll: Duration,
    transaction: Duration,
    /// How much later than by default a member commits the records that it has taken over.
    late_commit: Duration,
    has_members_in_zones: bool,
}

impl Timeouts {
    pub fn of(scenario: &Scenario) -> Timeouts {
        let config = &scenario.cluster.config;
        let consumers = scenario.consumers.iter().map(|group| &group.config);
        let consumers = consumers.chain(scenario.workers.iter().map(|group| &group.consumer));
        let producers = scenario.producers.iter().map(|group| &group.config);
        let producers = producers.chain(scenario.workers.iter().map(|group| &group.producer));
        let requests = producers.clone().map(|config| config.request_timeout_ms);
        let linger = longest(producers.clone().map(|config| config.linger_ms));
        let open = scenario.producers.iter().map(|group| &group.transactions);
        let open = open.chain(scenario.workers.iter().map(|group| &group.transactions));
        let open = open
            .flatten()
            .map(|transactions| transactions.duration)
            .max()
            .unwrap_or_default();
        let transactional = producers.filter(|config| config.transactional_id.is_some());
        let workers = || scenario.workers.iter();
        let commit = workers().map(commit_interval).max().unwrap_or_default();
        let usual_commit = Duration::from_millis(ConsumerConfig::default().auto_commit_interval_ms);
        Timeouts {
            late_commit: commit.saturating_sub(usual_commit).min(MAX_COMMIT_DELAY),
            broker_session: Duration::from_millis(config.broker_session_timeout_ms),
            replica_lag: Duration::from_millis(config.replica_lag_time_max_ms).min(MAX_FAILOVER) * 3 / 2,
            batching: Duration::from_secs((linger + open).as_secs()),
            has_members_in_zones: workers().any(|group| group.zone.is_some()),
            election: election(config),
            request: longest(requests.chain(consumers.map(|config| config.request_timeout_ms))),
            member_session: longest(workers().map(|group| session_timeout_ms(scenario, group))),
            poll: longest(workers().map(|group| group.consumer.max_poll_interval_ms)),
            transaction: longest(transactional.map(|config| config.transaction_timeout_ms)),
        }
    }

    /// A copy with the default timeouts of Kafka and its Java client.
    pub fn defaults(&self) -> Timeouts {
        let broker = BrokerConfig::default();
        let consumer = ConsumerConfig::default();
        let transaction = Duration::from_millis(ProducerConfig::default().transaction_timeout_ms);
        Timeouts {
            broker_session: Duration::from_millis(broker.broker_session_timeout_ms),
            election: election(&broker),
            request: Duration::from_millis(consumer.request_timeout_ms),
            member_session: Duration::from_millis(consumer.session_timeout_ms),
            poll: Duration::from_millis(consumer.max_poll_interval_ms),
            transaction: self.transaction.min(transaction),
            ..*self
        }
    }

    /// The longest outage that these timeouts explain.
    pub fn failover(&self, kind: Kind) -> Duration {
        // Count the session twice, because a new controller restarts every broker's session.
        let fencing = self.election + self.broker_session * 2;
        let eviction = self.member_session.max(self.transaction + MARGIN);
        let explained = match kind {
            // Count two request timeouts, since the Metadata request can go to the silent broker too.
            _ if kind.is_silent() => fencing + self.request * 2,
            _ if kind.has_lagging_followers() => self.replica_lag + OUTLAST + fencing,
            Kind::RollingRestart | Kind::DegradedRestart | Kind::EphemeralStorage => self.broker_session,
            // As a follower, the slow broker holds up `acks=all` until it is dropped from the ISR.
            Kind::SlowBroker => self.replica_lag,
            Kind::ConsumerCrash | Kind::Redeploy => with_backlog(eviction + MARGIN / 2) + self.late_commit,
            Kind::ZoneCrash if self.has_members_in_zones => with_backlog(fencing + eviction) + self.late_commit,
            // A static member does not leave its group, so its session must expire too.
            Kind::ConsumerHang => with_backlog(self.poll + eviction) + self.late_commit,
            _ => fencing,
        };
        (explained + self.batching + MARGIN).min(MAX_FAILOVER)
    }
}

/// Adds to an outage the time that readers need to drain its backlog, if they are not otherwise busy.
fn with_backlog(outage: Duration) -> Duration {
    outage * 6 / 5
}

fn longest(milliseconds: impl Iterator<Item = u64>) -> Duration {
    Duration::from_millis(milliseconds.max().unwrap_or(0))
}

fn election(config: &BrokerConfig) -> Duration {
    Duration::from_millis(config.controller_quorum_fetch_timeout_ms)
        + Duration::from_millis(config.controller_quorum_election_timeout_ms) * 2
}

fn session_timeout_ms(scenario: &Scenario, workers: &WorkerGroup) -> u64 {
    let broker = &scenario.cluster.config;
    // A group's own configs can raise its timeout up to the broker's maximum.
    let has_configs = scenario.groups.iter().any(|group| group.name == workers.group);
    match workers.consumer.group_protocol {
        _ if workers.is_share() && has_configs => broker.group_share_max_session_timeout_ms,
        _ if workers.is_share() => broker.group_share_session_timeout_ms,
        GroupProtocol::Classic => workers.consumer.session_timeout_ms,
        GroupProtocol::Consumer if has_configs => broker.group_consumer_max_session_timeout_ms,
        GroupProtocol::Consumer => broker.group_consumer_session_timeout_ms,
    }
}

/// Whether retention may delete a record during a failure.
pub(crate) fn has_short_retention(topic: &Topic) -> bool {
    let time = topic.config.retention_ms.get().map(Duration::from_millis);
    time.is_some_and(|time| time <= MAX_FAILOVER) || topic.config.retention_bytes.get().is_some()
}

/// How long a record can stay uncommitted in a healthy group.
pub(crate) fn usual_delay(workers: &WorkerGroup) -> Duration {
    let backoff = match workers.program {
        WorkerProgram::RetryTopic { backoff, .. } => backoff,
        _ => Duration::ZERO,
    };
    (commit_interval(workers) + backoff + workers.processing).min(MAX_FAILOVER)
}

fn commit_interval(workers: &WorkerGroup) -> Duration {
    match workers.commit {
        CommitMode::Auto if workers.consumer.trial_client.has(Behaviour::CommitsAfterBatch) => Duration::ZERO,
        CommitMode::Auto | CommitMode::AsyncPool { .. } => {
            Duration::from_millis(workers.consumer.auto_commit_interval_ms)
        }
        _ => Duration::ZERO,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    fn timeouts(consumer: &str) -> Timeouts {
        Timeouts::of(&scenario(&format!(
            "topics = [{{ name = 'orders' }}]
             workers = [{{ name = 'billing', topics = ['orders'], commit = 'auto', consumer = {{ {consumer} }} }}]"
        )))
    }

    #[test]
    fn a_timeout_lengthens_only_the_failovers_that_wait_for_it() {
        let usual = timeouts("");
        for (setting, kind, longer) in [
            ("'session.timeout.ms' = 95000", Kind::ConsumerCrash, 60),
            ("'session.timeout.ms' = 95000", Kind::BrokerCrash, 0),
            ("'request.timeout.ms' = 40000", Kind::BrokerFreeze, 20),
            ("'request.timeout.ms' = 40000", Kind::BrokerCrash, 0),
            ("'max.poll.interval.ms' = 350000", Kind::ConsumerHang, 60),
            ("'max.poll.interval.ms' = 350000", Kind::ConsumerCrash, 0),
        ] {
            let changed = timeouts(setting);
            assert_eq!(
                (changed.failover(kind) - usual.failover(kind)).as_secs(),
                longer,
                "{setting}"
            );
            assert_eq!(changed.defaults().failover(kind), usual.failover(kind), "{setting}");
        }
    }

    #[test]
    fn a_long_commit_interval_is_no_slow_failover() {
        let (usual, late) = (timeouts(""), timeouts("'auto.commit.interval.ms' = 30000"));
        let expected = usual.failover(Kind::ConsumerCrash) + Duration::from_secs(25);
        assert_eq!(late.failover(Kind::ConsumerCrash), expected);
        assert_eq!(late.defaults().failover(Kind::ConsumerCrash), expected);
        assert_eq!(late.failover(Kind::BrokerCrash), usual.failover(Kind::BrokerCrash));
    }

    #[test]
    fn no_timeout_explains_more_than_ten_minutes() {
        let endless = timeouts("'max.poll.interval.ms' = 86400000");
        assert_eq!(endless.failover(Kind::ConsumerHang), MAX_FAILOVER);
    }
}
