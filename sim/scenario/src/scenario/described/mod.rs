//! `[described]`: what an import saw of the running cluster, beyond what a trial simulates. Only a drill reads it.
//!
//! A cluster may have thousands of topics, so each entry is written on one line, and the brokers of all its partitions
//! are one string.

mod fit;
mod lags;
mod origins;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::lags::LAG;
use self::origins::{IMPORTED, ORIGIN};
use super::cluster::write_broker_ids;
use super::programs::read_variables;
use crate::faults::BROKER_ID;
use crate::toml_file::keys::Form;
use crate::toml_file::reader::{Table, Value};
use crate::toml_file::section::{Binding, flag, optional, section, strings, value};
use crate::toml_file::writer::{Written, named, quoted};

pub use self::lags::Lag;
pub use self::origins::{Imported, Origin, Provenance};

const BROKERS_BY_PARTITION: Form = Form {
    words: "brokers of each partition, such as `1,2 2,3`, with `-` for none",
    pattern: r"^\s*((-|\d+(,\d+)*)(\s+|$))*$",
};

section! {
    /// What an import saw of the running cluster.
    #[derive(Default)]
    pub struct Described is DESCRIBED {
        name: "described",
        meaning: "what `trial init --from` saw of the running cluster. Only `trial drill` reads it",
        rules: &[],
    }

    not_checked: Vec<String> => sentences(),
        key("not_checked", List(&String), Value("[]"),
            "what the import left out that could change a result, in short sentences");
    risks: Vec<String> => sentences(),
        key("risks", List(&String), Value("[]"), "the deployment's weaknesses that no trial can show, in short sentences");
    disks: Vec<DescribedDisk> => entries(DescribedDisk::read, DescribedDisk::write),
        key("disks", Tables(&DESCRIBED_DISK), Value("[]"), "the storage of each broker, as far as it is known");
    topics: Vec<DescribedTopic> => entries(DescribedTopic::read, DescribedTopic::write),
        key("topics", Tables(&DESCRIBED_TOPIC), Value("[]"),
            "details of the running cluster's topics. A topic is listed if it has offline or under-replicated \
             partitions, Confluent observers (replicas outside the ISR) or a known size, or if not all of its \
             partitions are simulated");
    groups: Vec<DescribedGroup> => entries(DescribedGroup::read, DescribedGroup::write),
        key("groups", Tables(&DESCRIBED_GROUP), Value("[]"), "the consumer groups that are not simulated");
    lags: Vec<Lag> => entries(Lag::read, Lag::write),
        key("lags", Tables(&LAG), Value("[]"), "each group's lag on each topic");
    throttles: Vec<Throttle> => entries(Throttle::read, Throttle::write),
        key("throttles", Tables(&THROTTLE), Value("[]"), "the replication throttles that are set");
    origins: Vec<Origin> => entries(Origin::read, Origin::write),
        key("origins", Tables(&ORIGIN), Value("[]"),
            "where the scenario's values came from. A value without an entry counts as set explicitly in an imported \
             file");
    zookeeper: bool => flag(),
        key("zookeeper", Boolean, Value("false"),
            "whether ZooKeeper holds the metadata, so that the changes that a drill proposes use the ZooKeeper \
             settings");
    strimzi: Option<Strimzi> => optional(Strimzi::read, Strimzi::write),
        key("strimzi", Table(&STRIMZI), Words("none"), "the names of the cluster's Strimzi resources");
    imported: Option<Imported> => optional(Imported::read, Imported::write),
        key("imported", Table(&IMPORTED), Words("none"), "the files that were imported");
}

section! {
    /// A setting that throttles replication. Without a broker or a topic, it is the cluster's default.
    #[derive(Default)]
    pub struct Throttle is THROTTLE {
        name: "described.throttles",
        meaning: "a setting of the running cluster that throttles replication",
        rules: &[],
    }

    broker: Option<u32>,
        key("broker", BROKER_ID, Words("none"), "the broker on which the throttle is set");
    topic: Option<String>,
        key("topic", String, Words("none"), "the topic on which the throttle is set");
    setting: String,
        key("setting", String, Required, "its name");
    value: String,
        key("value", String, Required, "its value");
}

section! {
    /// A topic of the running cluster. Its lists are indexed by the real partitions.
    #[derive(Default)]
    pub struct DescribedTopic is DESCRIBED_TOPIC {
        name: "described.topics",
        meaning: "a topic of the running cluster, which may be an internal one",
        rules: &[],
    }

    name: String,
        key("name", String, Required, "its name");
    like: Option<String>,
        key("like", String, Words("none: it is simulated itself"),
            "the entry of `[[topics]]` that represents this topic, with the same settings and replication factor");
    replicas: Vec<Vec<u32>> => brokers_by_partition(),
        key("replicas", Form(&BROKERS_BY_PARTITION), Words("as in its entry of `[[topics]]`, or unknown"),
            "the replicas of every partition, except those in `observers`");
    partitions: Option<u32>,
        key("partitions", Whole(1, 2_147_483_647), Words("as many as `replicas` has"),
            "how many partitions it has, if their replicas are unknown");
    isr: Vec<Vec<u32>> => brokers_by_partition(),
        key("isr", Form(&BROKERS_BY_PARTITION), Words("all replicas"), "the in-sync replicas of every partition");
    offline: Vec<u32> => value(
        |value| value.list()?.iter().map(|item| item.count()).collect(),
        |partitions: &Vec<u32>| (!partitions.is_empty()).then(|| write_broker_ids(partitions)),
    ),
        key("offline", List(&Whole(0, 2_147_483_647)), Value("[]"), "the partitions that have no leader");
    observers: Vec<Vec<u32>> => brokers_by_partition(),
        key("observers", Form(&BROKERS_BY_PARTITION), Words("none"),
            "the observers of every partition: Confluent's replicas that stay out of the ISR");
    size: Option<u64>,
        key("size", Bytes(0, u64::MAX), Words("unknown"),
            "the topic's total size, counting one replica of each partition");
    reassigning: bool => flag(),
        key("reassigning", Boolean, Value("false"), "whether one of its partitions is being reassigned");
}

section! {
    /// A consumer group that is not simulated.
    #[derive(Default)]
    pub struct DescribedGroup is DESCRIBED_GROUP {
        name: "described.groups",
        meaning: "a consumer group that is not simulated",
        rules: &[],
    }

    name: String,
        key("name", String, Required, "its id");
    like: String,
        key("like", String, Required,
            "the simulated group that represents it, because its members are of the same kind");
    topics: Vec<String> => strings(),
        key("topics", List(&String), Value("[]"), "the topics that it reads");
}

section! {
    /// The storage of one broker.
    #[derive(Default)]
    pub struct DescribedDisk is DESCRIBED_DISK {
        name: "described.disks",
        meaning: "the storage of one broker",
        rules: &[],
    }

    broker: u32,
        key("broker", BROKER_ID, Required, "the broker's id");
    size: Option<u64>,
        key("size", Bytes(1, u64::MAX), Words("unknown"), "the capacity of its volumes together");
    volumes: Option<u32>,
        key("volumes", Whole(1, 1_000), Words("one"), "how many volumes it has. A replica must fit on one of them");
    smallest: Option<u64>,
        key("smallest", Bytes(1, u64::MAX), Words("an equal share of `size`"), "the capacity of the smallest volume");
    used: Option<u64>,
        key("used", Bytes(0, u64::MAX), Words("unknown"), "how much of `size` is in use");
    ephemeral: bool => flag(),
        key("ephemeral", Boolean, Value("false"), "whether its logs are lost when its pod or container is replaced");
    offline: bool => flag(),
        key("offline", Boolean, Value("false"), "whether one of its log directories has failed");
}

section! {
    /// The names of a cluster's Strimzi resources.
    #[derive(Default)]
    pub struct Strimzi is STRIMZI {
        name: "described.strimzi",
        meaning: "the names of the cluster's Strimzi resources, for a drill's runbook",
        rules: &[],
    }

    cluster: String,
        key("cluster", String, Required, "the name of the `Kafka` resource");
    namespace: Option<String>,
        key("namespace", String, Words("none"), "its namespace");
    api_version: String,
        key("api_version", String, Required, "its `apiVersion`");
    pools: Vec<String> => strings(),
        key("pools", List(&String), Value("[]"), "the `KafkaNodePool` resources that have the broker role");
    cruise_control: bool => flag(),
        key("cruise_control", Boolean, Value("false"), "whether Cruise Control is deployed");
    rack_aware: bool => flag(),
        key("rack_aware", Boolean, Value("false"), "whether brokers take their racks from their Kubernetes nodes");
    topics: BTreeMap<String, String> => value(
        |value| read_variables(value).map(BTreeMap::from_iter),
        |topics: &BTreeMap<String, String>| named(&Vec::from_iter(topics.clone())),
    ),
        key("topics", Strings, Value("{}"), "the name of each topic's `KafkaTopic` resource, by topic name");
}

impl Described {
    /// Whether a partition was offline or under-replicated, or a log directory had failed.
    pub fn is_degraded(&self) -> bool {
        self.topics.iter().any(DescribedTopic::is_degraded) || self.disks.iter().any(|disk| disk.offline)
    }
}

impl DescribedTopic {
    /// Whether a partition was offline or under-replicated.
    pub fn is_degraded(&self) -> bool {
        !self.isr.is_empty() || !self.offline.is_empty()
    }
}

/// A list of tables, each of which is written on one line.
fn entries<T: 'static>(read: fn(&Table<'_>) -> T, write: fn(&T) -> Written) -> Binding<'static, Vec<T>> {
    value(
        move |value| Some(value.tables().iter().map(read).collect()),
        move |entries: &Vec<T>| one_per_line(entries.iter().map(|entry| write(entry).inline())),
    )
}

fn one_per_line(items: impl Iterator<Item = String>) -> Option<String> {
    let lines: String = items
        .flat_map(|item| ["  ".to_owned(), item, ",\n".to_owned()])
        .collect();
    (!lines.is_empty()).then(|| format!("[\n{lines}]"))
}

fn sentences() -> Binding<'static, Vec<String>> {
    value(
        |value| value.texts(),
        |sentences: &Vec<String>| one_per_line(sentences.iter().map(|sentence| quoted(sentence))),
    )
}

fn brokers_by_partition() -> Binding<'static, Vec<Vec<u32>>> {
    value(read_partitions, |partitions: &Vec<Vec<u32>>| {
        let words = Vec::from_iter(partitions.iter().map(|brokers| write_partition(brokers)));
        (!words.is_empty()).then(|| quoted(&words.join(" ")))
    })
}

fn read_partitions(value: &Value<'_>) -> Option<Vec<Vec<u32>>> {
    const HINT: &str = "write `\"1,2 2,3\"`: commas between brokers, spaces between partitions, and `-` for none";
    let mut partitions = Vec::new();
    for (index, word) in value.text_such_as(HINT)?.split_whitespace().enumerate() {
        let ids = word.split(',').filter(|_| word != "-");
        let Ok(brokers) = ids.map(str::parse).collect::<Result<Vec<u32>, _>>() else {
            return value.reject(
                format!("partition {index} of `{}` is not a list of brokers", value.name()),
                HINT,
            );
        };
        partitions.push(brokers);
    }
    Some(partitions)
}

fn write_partition(brokers: &[u32]) -> String {
    if brokers.is_empty() {
        return "-".to_owned();
    }
    Vec::from_iter(brokers.iter().map(u32::to_string)).join(",")
}
