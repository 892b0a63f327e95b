//! `[[topics]]` and `[[internal_topics]]`: the topics that exist before the load begins.

use broker_core::config::TopicConfig;
use broker_core::protocol::{CoordinatorType, NewTopic};
use broker_core::types::TopicName;

use super::cluster::Cluster;
use super::replicas;
use crate::faults::BROKER_ID;
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::keys::{Form, Settings};
use crate::toml_file::reader::Table;
use crate::toml_file::section::{plain, section, settings, together, value};
use crate::toml_file::writer::text;

const TOPIC_NAME: Form = Form {
    words: "name of a topic, as Kafka allows it",
    pattern: r"^(?!__)(?!\.{1,2}$)[A-Za-z0-9._-]{1,249}$",
};

const TOPIC_SETTINGS: Settings = Settings::of(Kind::Topic);

section! {
    /// A topic.
    pub struct Topic(cluster: &Cluster) is TOPIC { name: "topics", meaning: "a topic", rules: &[] }

    name: String,
        key("name", Form(&TOPIC_NAME), Required, "its name");
    replicas: Vec<Vec<u32>> => replicas::binding(cluster),
        key("replicas", List(&NonEmpty(&BROKER_ID)), Words("the controller places them"),
            "the brokers of each partition, the preferred leader first. `partitions` and `replication_factor` default \
             to the sizes of these lists. With more partitions, the assignment repeats; extra replicas go to other \
             racks if possible");
    partitions: u32 => plain().or(if replicas.is_empty() { cluster.config.num_partitions } else { replicas.len() as u32 }),
        key("partitions", Whole(1, 10_000), Words("the brokers' `num.partitions`, which is 1"), "how many partitions");
    replication_factor: u16 => together(
        |table| read_replication_factor(table, &replicas, cluster),
        |factor, written| written.put("replication_factor", factor),
    ),
        key("replication_factor", Whole(1, 1_000),
            Words("`default.replication.factor` if it is set; otherwise 3, or the number of brokers if that is \
                smaller"),
            "how many replicas each partition has");
    config: TopicConfig => settings(cluster.config.topic_defaults()),
        key("config", Settings(&TOPIC_SETTINGS), Value("{}"), "its settings");
}

impl Topic {
    /// The topic's specification for a CreateTopics request.
    pub fn to_create(&self, cluster: &Cluster) -> NewTopic {
        let name = self.name.as_str().into();
        let topic = NewTopic::new(name, self.partitions, self.replication_factor, self.config.clone());
        replicas::assign(topic, &self.replicas, cluster)
    }
}

fn read_replication_factor(table: &Table<'_>, replicas: &[Vec<u32>], cluster: &Cluster) -> Option<u16> {
    match (table.get("replication_factor"), replicas.first()) {
        (Some(factor), _) => factor.count(),
        (None, Some(ids)) => Some(ids.len() as u16),
        _ if table.has_read("cluster.config.default.replication.factor") => {
            Some(cluster.config.default_replication_factor)
        }
        _ => Some(cluster.brokers.min(3) as u16),
    }
}

const INTERNAL_NAMES: &[&str] = &[
    TopicName::CONSUMER_OFFSETS,
    TopicName::TRANSACTION_STATE,
    TopicName::SHARE_GROUP_STATE,
];

section! {
    /// One of Kafka's internal topics.
    pub struct InternalTopic(cluster: &Cluster) is INTERNAL_TOPIC {
        name: "internal_topics",
        meaning: "an internal topic. Its size comes from the brokers' settings, such as `offsets.topic.replication.factor`",
        rules: &[],
    }

    name: String => value(|value| value.word().map(str::to_owned), |name| Some(text(name))),
        key("name", Word(INTERNAL_NAMES), Required, "its name");
    replicas: Vec<Vec<u32>> => replicas::binding(cluster),
        key("replicas", List(&NonEmpty(&BROKER_ID)), Words("the controller places them"),
            "the brokers of each partition, as for other topics");
    config: TopicConfig => settings(created_by_broker(&name, cluster).config),
        key("config", Settings(&TOPIC_SETTINGS), Value("{}"),
            "its settings, which override those that a broker would give it");
}

impl InternalTopic {
    /// The topic's specification for a CreateTopics request.
    pub fn to_create(&self, cluster: &Cluster) -> NewTopic {
        let topic = NewTopic {
            config: self.config.clone(),
            ..created_by_broker(&self.name, cluster)
        };
        replicas::assign(topic, &self.replicas, cluster)
    }
}

fn created_by_broker(name: &str, cluster: &Cluster) -> NewTopic {
    let coordinator = match name {
        TopicName::TRANSACTION_STATE => CoordinatorType::Transaction,
        TopicName::SHARE_GROUP_STATE => CoordinatorType::Share,
        _ => CoordinatorType::Group,
    };
    NewTopic::internal(coordinator, &cluster.config)
}
