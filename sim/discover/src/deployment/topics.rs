//! The partitions and configs of a draft's topics.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::KafkaVersion;
use sim_import::compose::{Kafka, StatedTopic};
use sim_scenario::scenario::{Cluster, Topic};

const MIN_ISR: &str = "min.insync.replicas";

/// The topic settings found in the Compose files.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct TopicSettings {
    stated: BTreeMap<String, StatedTopic>,
    /// The brokers' Kafka version. `None` without Compose files.
    pub version: Option<KafkaVersion>,
    /// The brokers' settings, which include the defaults of topics.
    pub broker_config: toml::Table,
    /// Whether the brokers have `auto.create.topics.enable=false`.
    pub forbids_auto_creation: bool,
    /// The topics that get Kafka's default of one partition, unless the files state a count.
    pub unpartitioned: BTreeSet<String>,
    /// The topics in which Kafka Connect or a schema registry keeps its state, and which they create themselves.
    pub internal: BTreeSet<String>,
}

impl TopicSettings {
    /// The partition count of a topic that the files say nothing about.
    pub const ASSUMED_PARTITIONS: u32 = 3;

    pub(super) fn of(kafka: Kafka) -> TopicSettings {
        TopicSettings {
            stated: kafka.topics,
            forbids_auto_creation: kafka.config.get("auto.create.topics.enable") == Some(&false.into()),
            version: kafka.version,
            broker_config: kafka.config,
            unpartitioned: BTreeSet::new(),
            internal: kafka.internal_topics,
        }
    }

    /// Whether the files create the topic.
    pub fn is_created(&self, topic: &str) -> bool {
        self.stated.get(topic).is_some_and(|topic| topic.is_created)
    }

    /// The topic's partition count, or `None` if the files do not determine it.
    pub fn partitions(&self, topic: &str) -> Option<u32> {
        let of_brokers = || self.broker_config.get("num.partitions")?.as_integer()?.try_into().ok();
        let stated = self.stated.get(topic).and_then(|topic| topic.partitions);
        stated.or_else(of_brokers).or(self.is_created(topic).then_some(1))
    }

    /// The partition count to use if the files do not determine it.
    pub fn assumed_partitions(&self, topic: &str) -> u32 {
        if self.unpartitioned.contains(topic) {
            1
        } else {
            Self::ASSUMED_PARTITIONS
        }
    }

    /// The topic's `[[topics]]` table, for a cluster of three brokers.
    pub fn table(&self, name: &str) -> String {
        let cluster = Cluster::blank();
        let partitions = self.partitions(name);
        let topic = Topic {
            name: name.to_owned(),
            partitions: partitions.unwrap_or_else(|| self.assumed_partitions(name)),
            ..Topic::blank(&cluster)
        };
        let mut config = self
            .stated
            .get(name)
            .map(|topic| topic.config.clone())
            .unwrap_or_default();
        if !self.broker_config.contains_key(MIN_ISR) {
            config.entry(MIN_ISR).or_insert(2.into());
        }
        let mut written = topic.write(&cluster);
        written.annotate("partitions", if partitions.is_some() { "" } else { "assumed" });
        written.omit("replication_factor");
        // A stated config is written even if it is Kafka's default, since the brokers may have another.
        written.omit("config");
        written.put("config", toml::Value::Table(config));
        written.concise_item()
    }
}
