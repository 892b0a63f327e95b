//! Refuses what the cluster's version of Kafka does not have.

use broker_core::config::{DEPRECATED_TOPIC_KEYS, Difference, GroupProtocol, KafkaVersion};

use super::Judge;
use crate::toml_file::error::Problem;
use crate::toml_file::remark::Remark;

impl Judge<'_> {
    pub(super) fn version(&mut self) {
        let scenario = self.scenario;
        let config = &scenario.cluster.config;
        if config.version.has(Difference::DeprecatedConfigsRemoved) {
            self.removed_topic_configs();
        }
        if config.version == KafkaVersion::LATEST {
            return;
        }
        for setting in Remark::Newer.all(self.marks) {
            let message = format!("`{}` cannot be set to this in Kafka {}", setting.name, config.version);
            self.found
                .push(Problem::new(setting.span, message).hint(way_out(KafkaVersion::LATEST)));
        }
        if config.eligible_leader_replicas_version > 0 {
            let path = "cluster.config.eligible.leader.replicas.version";
            self.require(path, Difference::EligibleLeaderReplicas, "eligible leader replicas");
        }
        if config.transaction_version > 1 {
            let path = "cluster.config.transaction.version";
            self.require(path, Difference::TransactionVersion2, "transaction version 2");
        }
        for (index, group) in scenario.workers.iter().enumerate() {
            if group.consumer.group_protocol == GroupProtocol::Consumer {
                let path = format!("workers.{index}.consumer.group.protocol");
                self.require(&path, Difference::ConsumerProtocol, "groups of the consumer protocol");
            }
        }
        for (index, group) in scenario.groups.iter().enumerate() {
            if !group.config.is_empty() {
                self.require(
                    &format!("groups.{index}.config"),
                    Difference::ConsumerProtocol,
                    "configs of groups",
                );
            }
        }
    }

    fn removed_topic_configs(&mut self) {
        for setting in Remark::NoEffect.all(self.marks) {
            if DEPRECATED_TOPIC_KEYS.iter().any(|(key, _)| *key == setting.name) {
                let message = format!("Kafka 4 has removed `{}`", setting.name);
                self.found
                    .push(Problem::new(setting.span, message).hint(way_out(KafkaVersion::V3_9)));
            }
        }
    }

    fn require(&mut self, path: &str, difference: Difference, feature: &str) {
        let version = self.scenario.cluster.config.version;
        if !version.has(difference) {
            self.add(
                path,
                format!("Kafka {version} has no {feature}"),
                way_out(difference.since()),
            );
        }
    }
}

fn way_out(version: KafkaVersion) -> String {
    format!("set `version = \"{version}\"` in `[cluster]`, or remove it")
}
