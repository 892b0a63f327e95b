//! Rejects features and settings that the cluster's Kafka version does not have.

use broker_core::config::{DEPRECATED_TOPIC_KEYS, Difference, GroupProtocol, KafkaVersion};

use super::Validator;
use crate::toml_file::error::Problem;
use crate::toml_file::setting_note::SettingNote;

impl Validator<'_> {
    pub(super) fn version(&mut self) {
        let scenario = self.scenario;
        let config = &scenario.cluster.config;
        if config.version.has(Difference::DeprecatedConfigsRemoved) {
            self.removed_topic_configs();
        }
        if config.version == KafkaVersion::LATEST {
            return;
        }
        for setting in SettingNote::Newer.all(self.spans) {
            let message = format!("`{}` cannot be set to this in Kafka {}", setting.name, config.version);
            self.found
                .push(Problem::new(setting.span, message).hint(version_hint(KafkaVersion::LATEST)));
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
        for setting in SettingNote::NoEffect.all(self.spans) {
            if DEPRECATED_TOPIC_KEYS.iter().any(|(key, _)| *key == setting.name) {
                let message = format!("Kafka 4 has removed `{}`", setting.name);
                self.found
                    .push(Problem::new(setting.span, message).hint(version_hint(KafkaVersion::V3_9)));
            }
        }
    }

    fn require(&mut self, path: &str, difference: Difference, feature: &str) {
        let version = self.scenario.cluster.config.version;
        if !version.has(difference) {
            self.add(
                path,
                format!("Kafka {version} has no {feature}"),
                version_hint(difference.since()),
            );
        }
    }
}

fn version_hint(version: KafkaVersion) -> String {
    format!("set `version = \"{version}\"` in `[cluster]`, or remove it")
}
