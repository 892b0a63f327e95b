//! What a cluster of three brokers takes from the Kafka of a deployment that it stands in for.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::matches;

use super::project::split_image;
use super::{Found, Member, Project, Role, addresses, topics};
use crate::cluster::{Cluster, is_broker};
use crate::file::{File, Kept};
use crate::message::Message;

/// Settings that describe the nodes and how they are wired, or that follow from their number.
const OF_NODES: &str = "*listeners listener.* *.listener.name *.id process.roles controller.quorum.voters \
    controller.quorum.bootstrap.servers controller.listener.names zookeeper.* log.dir* *replication.factor *.min.isr \
    metric*";
/// A default that many files repeat.
const ON_BY_DEFAULT: &str = "delete.topic.enable";

/// The brokers and topics of Compose files.
#[derive(Clone, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct Kafka {
    /// The hosts and ports at which clients find the brokers.
    pub addresses: BTreeSet<(String, u16)>,
    /// The brokers' settings.
    pub config: toml::Table,
    /// The topics that the files create or name, except for the `internal_topics`.
    pub topics: BTreeMap<String, StatedTopic>,
    /// The topics in which servers such as Kafka Connect keep their state.
    pub internal_topics: BTreeSet<String>,
}

/// What the files say about a topic.
#[derive(Clone, PartialEq, Debug, Default)]
#[non_exhaustive]
pub struct StatedTopic {
    pub is_created: bool,
    pub partitions: Option<u32>,
    pub config: toml::Table,
}

impl Kafka {
    /// Sorts the settings in `found` as an import does. Warnings name `path`, so that brokers which are alike share one.
    pub(crate) fn of(path: &str, members: &[Member], project: &Project<'_>, found: &mut Found) -> Kafka {
        let mut files = Vec::from_iter(
            found
                .settings
                .iter()
                .map(|settings| File::new(settings, settings.kinds[0], None)),
        );
        let mut kafka = Kafka {
            config: table(&Cluster::of(&mut files).config),
            internal_topics: topics::internal(members),
            ..Kafka::default()
        };
        let (nodes, topics): (Vec<_>, Vec<_>) = files.into_iter().partition(|file| file.kind == Kind::Broker);
        for (member, node) in members.iter().filter(|member| member.role == Role::Broker).zip(&nodes) {
            if is_broker(node) {
                kafka.addresses.extend(addresses::of_broker(member, node, members));
            }
            let image = project.texts(&member.service, "image").pop().unwrap_or_default();
            kafka.warn_of_differences(path, &image, node, found);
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

    fn warn_of_differences(&self, path: &str, image: &str, node: &File, found: &mut Found) {
        let with_zookeeper = node
            .text("zookeeper.connect")
            .map(|_| "Kafka 3 or older (it uses ZooKeeper)".to_owned());
        if let Some(product) = other_than_kafka_4(image).or(with_zookeeper) {
            found.left_out.push(Message::new(
                path,
                format!("the deployment runs {product}, but Trial follows Kafka 4"),
                "Kafka 4.0 removed old versions of some requests (KIP-896); if a client sends one, a warning names it",
            ));
        }
        let mut lost = Vec::new();
        for setting in &node.properties {
            let name = setting.name.as_str();
            let is_default = setting.line.is_none() || name == ON_BY_DEFAULT && setting.value == "true";
            let is_kept = node
                .kept
                .iter()
                .any(|kept| kept.name == name && self.config.contains_key(kept.key));
            let is_setting = Kind::Broker.has(name) || name.starts_with("redpanda.");
            if is_setting && !is_default && !is_kept && !is_of_nodes(name) {
                lost.push(name);
            }
        }
        if !lost.is_empty() {
            let why = "`trial init --from` without `--exec` says why, and converts racks and security settings";
            found.leave_out(path, &format!("the brokers' {}", lost.join(", ")), why);
        }
    }
}

fn is_of_nodes(name: &str) -> bool {
    OF_NODES.split(' ').any(|pattern| matches(pattern, name))
}

fn table(settings: &[Kept]) -> toml::Table {
    let taken = settings.iter().filter(|kept| !is_of_nodes(kept.key));
    taken.map(|kept| (kept.key.to_owned(), kept.value.clone())).collect()
}

/// What an image contains, if its name shows that this is not Kafka 4.
fn other_than_kafka_4(image: &str) -> Option<String> {
    let (repository, tag) = split_image(image);
    let mut parts = repository.rsplit('/');
    let product = parts.next()?;
    let (major, minor) = match (parts.next().unwrap_or_default(), product) {
        (_, "redpanda") => return Some("Redpanda".to_owned()),
        ("spotify", _) => (0, 10),
        // The versions of Scala and Strimzi come first.
        ("wurstmeister", _) => tag
            .split_once('-')
            .and_then(|(_, kafka)| version(kafka))
            .unwrap_or((2, 8)),
        ("strimzi", _) => version(tag.split_once("kafka-")?.1)?,
        ("confluentinc", _) | (_, "cp-kafka" | "cp-server") => match version(tag)? {
            (4, minor) => (1, minor),
            (5, minor) => (2, minor),
            (6, minor @ ..=2) => (2, minor + 6),
            (7, minor) => (3, minor),
            _ => return None,
        },
        ("apache" | "bitnami" | "bitnamilegacy" | "ubuntu" | "lensesio", _) => match tag {
            "2" | "3" => return Some(format!("Kafka {tag}")),
            _ => version(tag)?,
        },
        _ => return None,
    };
    (major < 4).then(|| format!("Kafka {major}.{minor}"))
}

fn version(tag: &str) -> Option<(u32, u32)> {
    let mut numbers = tag.split(['.', '-']).map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_tells_the_version_of_kafka() {
        for (image, expected) in [
            ("confluentinc/cp-kafka:5.5.1", Some("Kafka 2.5")),
            ("mirror:5000/confluentinc/cp-server:7.6.0.arm64", Some("Kafka 3.6")),
            ("wurstmeister/kafka:2.12-2.3.0", Some("Kafka 2.3")),
            ("strimzi/kafka:0.39.0-kafka-3.6.1", Some("Kafka 3.6")),
            ("bitnami/kafka:3.9@sha256:00", Some("Kafka 3.9")),
            ("strimzi/kafka:0.46.0-kafka-4.0.0", None),
            ("confluentinc/cp-kafka:8.0.0", None),
            ("apache/kafka:latest", None),
            ("debezium/kafka:3.3", None),
        ] {
            assert_eq!(other_than_kafka_4(image).as_deref(), expected, "{image}");
        }
    }
}
