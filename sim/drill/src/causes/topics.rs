//! Causes related to a topic's settings and its clients' quotas.

use broker_core::config::{Difference, TopicConfig};

use super::CauseSearch;
use super::producers::Writer;
use crate::cure::{Cure, Step};
use crate::kind::Kind;
use crate::layout::{Replicated, TRANSACTIONS};
use crate::operation::{Operation, Setting};
use crate::results::Harm;

const COMPACTED_KEYS_MOVE: &str =
    "keys move to other partitions, and compaction and tombstones no longer reach their old values";

impl CauseSearch<'_> {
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
        let configs = producers.map(|group| (&group.name, &group.config));
        let configs = configs.chain(workers.map(|group| (&group.name, &group.producer)));
        let writers = Vec::from_iter(configs.map(|(name, config)| Writer { name, config }));

        let mut needed = vec![Replicated::of(topic)];
        if writers.iter().any(|writer| writer.config.transactional_id.is_some()) {
            needed.push(Replicated::internal(scenario, TRANSACTIONS));
        }
        let mut cures = self.failover_causes(&needed);
        if self.cell.has(Harm::Loss) {
            cures.extend(self.durability_causes(&Replicated::of(topic), &topic.config));
        }
        for writer in &writers {
            let writer_cures = self
                .delivery_cause(*writer)
                .into_iter()
                .chain(self.timeout_causes(*writer));
            cures.extend(writer_cures.map(|cure| cure.owned_by(writer.name)));
        }
        for mut cure in self.key_causes(name) {
            if topic.config.cleanup_policy.compacts() {
                cure = cure.price(COMPACTED_KEYS_MOVE);
            }
            cures.push(cure);
        }
        if cures.is_empty() && self.cell.has(Harm::FailedSends) && self.failure.kind.hits_servers() {
            cures.extend(writers.iter().filter_map(|writer| writer.first_batch_cause()));
        }
        if self.cell.has(Harm::FallsBehind) {
            cures.extend(self.quota_cause());
        }
        cures
    }

    pub(super) fn durability_causes(self, partitions: &Replicated<'_>, config: &TopicConfig) -> Vec<Cure> {
        let Replicated {
            topic, factor, min_isr, ..
        } = *partitions;
        let kind = self.failure.kind;
        let is_alone_in_sync = kind.has_lagging_followers() && min_isr < 2;
        // In these failures, the last in-sync replicas fail after committing records that the out-of-sync ones lack.
        let has_had_few = matches!(kind, Kind::LagAndCrash | Kind::DegradedRestart | Kind::TwoBrokers);
        let can_elect_stale = has_had_few && min_isr < factor;
        let owner = if topic.starts_with("__") {
            format!("in {topic}, ")
        } else {
            String::new()
        };
        let cure = match kind {
            Kind::PowerLoss if config.flush_messages > 1 => {
                Cure::cause("flush.messages", "replicas acknowledge before they sync").advise(
                    "Kafka relies on replicas with separate power, so put them in separate zones. An fsync for each \
                     batch is seldom worth its latency.",
                )
            }
            _ if can_elect_stale && config.unclean_leader_election_enable => Cure::cause(
                "unclean.leader.election.enable",
                format!("{owner}with unclean.leader.election.enable=true, a replica that is out of sync may become the leader"),
            )
            .on_topic(topic, &[("unclean.leader.election.enable", false)])
            .price("the partition is offline until its leader returns"),
            Kind::DiskLoss if factor == 1 => return self.too_few_replicas(partitions),
            Kind::LagAndDiskLoss if factor == 1 || is_alone_in_sync && factor == 2 => {
                return self.too_few_replicas(partitions);
            }
            Kind::LagAndDiskLoss if is_alone_in_sync => Cure::cause(
                "min.insync.replicas",
                format!("{owner}min.insync.replicas=1 lets the leader commit alone"),
            )
            .on_topic(topic, &[("min.insync.replicas", 2)])
            .price("no writes while all followers lag"),
            Kind::LagAndDiskLoss if self.scenario.cluster.config.eligible_leader_replicas_version == 0 => {
                self.no_eligible_replicas()
            }
            _ => return Vec::new(),
        };
        vec![cure]
    }

    fn no_eligible_replicas(self) -> Cure {
        const FEATURE: &str = "eligible.leader.replicas.version";
        let name = FEATURE.to_owned();
        let mut steps = vec![Step::new(Operation::EnableFeature { name, level: 1 }, |scenario| {
            scenario.cluster.config.eligible_leader_replicas_version = 1;
        })];
        let mut change = format!("upgrade the feature {FEATURE} to 1 with kafka-features");
        if !self
            .scenario
            .cluster
            .config
            .version
            .has(Difference::EligibleLeaderReplicas)
        {
            let version = Difference::EligibleLeaderReplicas.since();
            steps.push(Step::provision(&format!("Kafka {version}"), move |scenario| {
                scenario.cluster.config.version = version;
            }));
            change = format!("Kafka {version}, and {change}");
        }
        Cure::cause(FEATURE, "the last replica in the ISR leads again although it is empty").with(change, steps)
    }

    pub(super) fn quota_cause(self) -> Option<Cure> {
        let mut steps = Vec::new();
        let mut highest = None;
        for (index, quota) in self.scenario.quotas.iter().enumerate() {
            let mut raised = quota.clone();
            let mut settings = Vec::new();
            for (name, rate) in [
                ("producer_byte_rate", &mut raised.producer_byte_rate),
                ("consumer_byte_rate", &mut raised.consumer_byte_rate),
            ] {
                if let Some(rate) = rate {
                    settings.push(Setting::new(name, *rate, rate.saturating_mul(2)));
                    *rate = rate.saturating_mul(2);
                    highest = highest.max(Some(*rate));
                }
            }
            let operation = Operation::AlterQuota {
                user: quota.user.clone(),
                client_id: quota.client_id.clone(),
                settings,
            };
            steps.push(Step::new(operation, move |scenario| {
                scenario.quotas[index] = raised.clone()
            }));
        }
        let cause = Cure::cause("quotas", "the quotas leave no headroom").graded_inversely(highest?);
        let highest = reports::numbers::size(highest?);
        Some(cause.with(
            format!("raise all quotas in proportion, the highest to {highest}/s"),
            steps,
        ))
    }
}
