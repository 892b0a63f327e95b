//! Causes in a topic's settings and in its producers.

use broker_core::config::{AcksSetting, Difference, ProducerConfig};
use sim_scenario::scenario::Topic;

use super::Inquiry;
use crate::cure::Cure;
use crate::kind::Kind;
use crate::layout::{Replicated, TRANSACTIONS};
use crate::results::Harm;

impl Inquiry<'_> {
    pub(super) fn topic_causes(self, name: &str) -> Vec<Cure> {
        let scenario = self.scenario;
        let Some(topic) = scenario.topics.iter().find(|topic| topic.name == name) else {
            return Vec::new();
        };
        let producers = scenario
            .producers
            .iter()
            .filter(|group| group.topics.contains(&topic.name));
        let workers = scenario
            .workers
            .iter()
            .filter(|group| group.outputs().any(|output| output == name));
        let mut writers = Vec::from_iter(producers.map(|group| (&group.name, &group.config)));
        writers.extend(workers.map(|group| (&group.name, &group.producer)));

        let mut needed = vec![Replicated::of(topic)];
        if writers.iter().any(|(_, config)| config.transactional_id.is_some()) {
            needed.push(Replicated::internal(scenario, TRANSACTIONS));
        }
        let mut cures = self.failover_causes(&needed);
        if self.cell.has(Harm::Loss) {
            cures.extend(self.durability_causes(topic));
        }
        for (name, config) in &writers {
            cures.extend(self.delivery_cause(name, config));
            cures.extend(self.timeout_causes(name, config));
        }
        if cures.is_empty() && self.cell.has(Harm::FailedSends) && self.failure.kind.hits_servers() {
            cures.extend(
                writers
                    .iter()
                    .filter_map(|(name, config)| first_batch_cause(name, config)),
            );
        }
        if self.cell.has(Harm::FallsBehind) {
            cures.extend(self.quota_cause());
        }
        cures
    }

    fn durability_causes(self, topic: &Topic) -> Vec<Cure> {
        let kind = self.failure.kind;
        let name = &topic.name;
        let is_alone_in_sync = kind.has_lagging_followers() && topic.config.min_insync_replicas < 2;
        let cure = match kind {
            Kind::PowerLoss if topic.config.flush_messages > 1 => {
                Cure::cause("flush.messages", "replicas acknowledge before they sync")
                    .by_topic(name, "flush.messages=1", |topic| topic.config.flush_messages = 1)
                    .price("an fsync for each batch")
            }
            Kind::LagAndCrash if is_alone_in_sync && topic.config.unclean_leader_election_enable => Cure::cause(
                "unclean.leader.election.enable",
                "a replica that is out of sync may become the leader",
            )
            .by_topic(name, "unclean.leader.election.enable=false", |topic| {
                topic.config.unclean_leader_election_enable = false
            })
            .price("the partition is offline until its leader returns"),
            Kind::DiskLoss if topic.replication_factor == 1 => return self.too_few_replicas(&Replicated::of(topic)),
            Kind::LagAndDiskLoss
                if topic.replication_factor == 1 || is_alone_in_sync && topic.replication_factor == 2 =>
            {
                return self.too_few_replicas(&Replicated::of(topic));
            }
            Kind::LagAndDiskLoss if is_alone_in_sync => Cure::cause(
                "min.insync.replicas",
                "min.insync.replicas=1 lets the leader commit alone",
            )
            .by_topic(name, "min.insync.replicas=2", |topic| {
                topic.config.min_insync_replicas = 2
            })
            .price("no writes while all followers lag"),
            Kind::LagAndDiskLoss if self.scenario.cluster.config.eligible_leader_replicas_version == 0 => {
                self.no_eligible_replicas()
            }
            _ => return Vec::new(),
        };
        vec![cure]
    }

    fn no_eligible_replicas(self) -> Cure {
        let mut version = self.scenario.cluster.config.version;
        let mut change = "eligible.leader.replicas.version=1".to_owned();
        if !version.has(Difference::EligibleLeaderReplicas) {
            version = Difference::EligibleLeaderReplicas.since();
            change = format!("Kafka {version} with {change}");
        }
        Cure::cause(
            "eligible.leader.replicas.version",
            "the last replica in the ISR leads again although it is empty",
        )
        .by(change, move |scenario| {
            scenario.cluster.config.version = version;
            scenario.cluster.config.eligible_leader_replicas_version = 1;
        })
    }

    fn delivery_cause(self, name: &str, config: &ProducerConfig) -> Option<Cure> {
        let has_disorder = self.cell.has(Harm::Disorder);
        let has_loss = self.cell.has(Harm::Loss);
        let mut change = "acks=all, enable.idempotence=true".to_owned();
        let cause = match config.acks {
            AcksSetting::None if has_loss || has_disorder => Cure::cause("acks", "acks=0"),
            AcksSetting::Leader if has_loss || has_disorder => Cure::cause("acks", "acks=1"),
            AcksSetting::All if has_disorder && !config.enable_idempotence => {
                change = "enable.idempotence=true".to_owned();
                Cure::cause("enable.idempotence", "retries without idempotence")
            }
            _ => return None,
        };
        // Idempotence needs both of these.
        let defaults = ProducerConfig::default();
        let in_flight = config
            .max_in_flight_requests_per_connection
            .min(defaults.max_in_flight_requests_per_connection);
        if in_flight < config.max_in_flight_requests_per_connection {
            change += &format!(", max.in.flight.requests.per.connection={in_flight}");
        }
        if config.retries == 0 {
            change += ", the default retries";
        }
        Some(cause.by_producers(name, change, move |config| {
            config.acks = AcksSetting::All;
            config.enable_idempotence = true;
            config.max_in_flight_requests_per_connection = in_flight;
            if config.retries == 0 {
                config.retries = defaults.retries;
            }
        }))
    }

    fn timeout_causes(self, name: &str, config: &ProducerConfig) -> Vec<Cure> {
        let defaults = ProducerConfig::default();
        let mut cures = Vec::new();
        if self.failure.kind.is_silent()
            && let Some((cause, change, timeout)) = self.shorter(
                "request.timeout.ms",
                config.request_timeout_ms,
                defaults.request_timeout_ms,
                5_000,
            )
        {
            cures.push(cause.by_producers(name, change, move |config| config.request_timeout_ms = timeout));
        }
        if !self.cell.has(Harm::FailedSends) {
            return cures;
        }
        type Set = fn(&mut ProducerConfig, u64);
        let limits: [(&str, u64, u64, Set); 4] = [
            (
                "retries",
                config.retries.into(),
                defaults.retries.into(),
                |config, value| config.retries = value as u32,
            ),
            (
                "delivery.timeout.ms",
                config.delivery_timeout_ms,
                defaults.delivery_timeout_ms,
                |config, value| config.delivery_timeout_ms = value,
            ),
            (
                "max.block.ms",
                config.max_block_ms,
                defaults.max_block_ms,
                |config, value| config.max_block_ms = value,
            ),
            (
                "transaction.timeout.ms",
                config.transaction_timeout_ms,
                defaults.transaction_timeout_ms,
                |config, value| config.transaction_timeout_ms = value,
            ),
        ];
        // One at a time, so that a limit is named only if raising the earlier ones was not enough.
        if let Some((setting, value, default, set)) = limits.into_iter().find(|(_, value, default, _)| value < default)
        {
            let cause = Cure::cause(setting, format!("{setting}={value} gives up before the failover"));
            let cure = cause.by_producers(name, format!("{setting}={default}"), move |config| set(config, default));
            cures.push(cure.price("sends report errors later"));
        }
        cures
    }

    pub(super) fn quota_cause(self) -> Option<Cure> {
        if self.scenario.quotas.is_empty() {
            return None;
        }
        let mut quotas = self.scenario.quotas.clone();
        for quota in &mut quotas {
            for rate in quota.producer_byte_rate.iter_mut().chain(&mut quota.consumer_byte_rate) {
                *rate = rate.saturating_mul(2);
            }
        }
        let highest = quotas
            .iter()
            .filter_map(|quota| quota.producer_byte_rate.max(quota.consumer_byte_rate))
            .max()?;
        let cause = Cure::cause("quotas", "the quotas leave no headroom");
        let change = format!(
            "raise all quotas in proportion, the highest to {}/s",
            reports::numbers::size(highest)
        );
        Some(cause.by(change, move |scenario| scenario.quotas.clone_from(&quotas)))
    }
}

fn first_batch_cause(name: &str, config: &ProducerConfig) -> Option<Cure> {
    const SETTING: &str = "max.in.flight.requests.per.connection";
    if !config.enable_idempotence || config.max_in_flight_requests_per_connection == 1 {
        return None;
    }
    let cause = Cure::cause(
        SETTING,
        "a producer's first batch for a partition is overtaken (KAFKA-19880)",
    );
    let cure = cause.by_producers(name, format!("{SETTING}=1"), |config| {
        config.max_in_flight_requests_per_connection = 1
    });
    Some(cure.price("less throughput"))
}
