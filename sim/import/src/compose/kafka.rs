//! The Kafka settings and topics that carry over from a Compose deployment to the simulated three-broker cluster that
//! replaces its Kafka.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::KafkaVersion;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::{Found, Member, Role, addresses, topics};
use crate::cluster::{Cluster, is_broker};
use crate::file::{File, KeptSetting, is_among};
use crate::version;

/// Patterns of the settings that do not carry over, because they describe the nodes and their wiring, or depend on the
/// node count.
const NODE_SETTINGS: &str = "*listeners listener.* *.listener.name *.id process.roles controller.quorum.voters \
    controller.quorum.bootstrap.servers controller.listener.names zookeeper.* log.dir* *replication.factor *.min.isr \
    metric*";
/// A setting that many files set to its default of `true`, which deserves no warning.
const ON_BY_DEFAULT: &str = "delete.topic.enable";

/// The brokers and topics of Compose files.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Kafka {
    /// The supported Kafka version closest to that of the brokers. `None` without Compose files.
    pub version: Option<KafkaVersion>,
    /// The hosts and ports at which clients find the brokers.
    pub addresses: BTreeSet<(String, u16)>,
    /// The brokers' settings.
    pub config: toml::Table,
    /// The topics that the files create or name, except for the `internal_topics`.
    pub topics: BTreeMap<String, StatedTopic>,
    /// The topics in which servers such as Kafka Connect keep their state.
    pub internal_topics: BTreeSet<String>,
}

/// A topic as the Compose files declare it.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct StatedTopic {
    pub is_created: bool,
    pub partitions: Option<u32>,
    pub config: toml::Table,
}

impl Kafka {
    /// Filters the settings in `found` as an import does. Warnings cite `path` instead of the service, so that
    /// identical brokers share one warning.
    pub(crate) fn of(path: &str, members: &[Member], found: &mut Found) -> Kafka {
        let mut files = Vec::from_iter(
            found
                .settings
                .iter()
                .map(|settings| File::new(settings, settings.kinds[0], None)),
        );
        let mut kafka = Kafka {
            version: Some(version::choose(found)),
            config: table(&Cluster::of(&mut files, found.has_zookeeper).config),
            internal_topics: topics::internal(members),
            ..Kafka::default()
        };
        let (nodes, topics): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.kind == Kind::Broker);
        for (member, node) in members.iter().filter(|member| member.role == Role::Broker).zip(&nodes) {
            if is_broker(node) {
                kafka.addresses.extend(addresses::of_broker(member, node, members));
            }
            kafka.warn_of_differences(path, node, found);
        }
        for file in topics {
            let topic = StatedTopic {
                is_created: file.is_scripted_topic(),
                partitions: file.size.partitions,
                config: table(&file.kept),
            };
            for property in file
                .properties
                .iter()
                .filter(|property| !topic.config.contains_key(&property.name))
            {
                let what = format!("`{}` of `{}`", property.name, file.stem);
                found.leave_out(path, &what, "a scenario does not take this config, or its value");
            }
            kafka.topics.insert(file.stem, topic);
        }
        kafka
    }

    fn warn_of_differences(&self, path: &str, node: &File, found: &mut Found) {
        let mut lost = Vec::new();
        for setting in &node.properties {
            let name = setting.name.as_str();
            let is_default = setting.line.is_none() || name == ON_BY_DEFAULT && setting.value == "true";
            let is_kept = node
                .kept
                .iter()
                .any(|kept| kept.name == name && self.config.contains_key(kept.key));
            let is_setting = Kind::Broker.has(name) || name.starts_with("redpanda.");
            if is_setting && !is_default && !is_kept && !is_among(NODE_SETTINGS, name) {
                lost.push(name);
            }
        }
        if !lost.is_empty() {
            let why = "`trial init --from` without `--exec` says why, and converts racks and security settings";
            found.leave_out(path, &format!("the brokers' {}", lost.join(", ")), why);
        }
    }
}

fn table(settings: &[KeptSetting]) -> toml::Table {
    let taken = settings.iter().filter(|kept| !is_among(NODE_SETTINGS, kept.key));
    taken.map(|kept| (kept.key.to_owned(), kept.value.clone())).collect()
}
