//! `[[topics]]`: a topic.

use broker_core::config::TopicConfig;

use super::cluster::Cluster;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Form, Settings};
use crate::toml_file::section::{plain, section, settings};

const TOPIC_NAME: Form = Form {
    words: "name of a topic, as Kafka allows it",
    pattern: r"^(?!__)(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$",
};

/// The settings of topics.
const TOPIC_SETTINGS: Settings = Settings {
    kind: Kind::Topic,
    derived: &[],
};

section! {
    /// A topic.
    pub struct Topic(cluster: &Cluster) is TOPIC { name: "topics", meaning: "a topic", rules: &[] }

    name: String,
        key("name", Form(&TOPIC_NAME), Required, "its name");
    partitions: u32,
        key("partitions", Whole(1, 10_000), Value("1"), "how many partitions");
    replication_factor: u16 => plain().or(cluster.brokers.min(3) as u16),
        key("replication_factor", Whole(1, 1_000), Words("3, or the number of brokers if smaller"),
            "how many replicas each partition has");
    config: TopicConfig => settings(cluster.config.topic_defaults()),
        key("config", Settings(&TOPIC_SETTINGS), Value("{}"), "its settings");
}
