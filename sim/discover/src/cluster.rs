//! Writes the `[cluster]` table of a draft scenario.

use broker_core::config::KafkaVersion;
use sim_scenario::toml_file::writer::texts;

use crate::deployment::TopicSettings;
use crate::hosts::Hosts;

const FAST_SETTINGS: [(&str, u32); 6] = [
    ("offsets.topic.num.partitions", 3),
    ("transaction.state.log.num.partitions", 3),
    ("share.coordinator.state.topic.num.partitions", 3),
    ("broker.heartbeat.interval.ms", 1000),
    ("broker.session.timeout.ms", 4000),
    ("group.initial.rebalance.delay.ms", 0),
];

pub(super) fn table(hosts: &Hosts, settings: &TopicSettings, has_share_groups: bool) -> String {
    let version = settings.version.unwrap_or(KafkaVersion::LATEST);
    let mut lines = vec![format!("[cluster]\nversion = \"{version}\"\nbrokers = 3")];
    lines.extend(
        hosts
            .broker_aliases()
            .map(|aliases| format!("aliases = {}", texts(&aliases))),
    );
    for (key, addresses) in [
        ("registry_aliases", &hosts.replaced.registry),
        ("zookeeper_aliases", &hosts.replaced.zookeeper),
    ] {
        if !addresses.is_empty() {
            lines.push(format!("{key} = {}", texts(&Vec::from_iter(addresses.clone()))));
        }
    }
    lines.push("\n# Fewer partitions and quicker failovers than Kafka's defaults, for shorter trials.".to_owned());
    lines.push("[cluster.config]".to_owned());
    for (key, value) in FAST_SETTINGS {
        let is_relevant = has_share_groups || !key.starts_with("share.");
        if is_relevant && !settings.broker_config.contains_key(key) {
            lines.push(format!("\"{key}\" = {value}"));
        }
    }
    for (key, value) in &settings.broker_config {
        lines.push(format!("\"{key}\" = {value} # as in the Compose file"));
    }
    lines.join("\n") + "\n"
}
