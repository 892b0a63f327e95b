//! Trial's cluster stands in for a deployment's brokers. This finds their addresses, and says what differs.

use sim_import::Message;
use sim_import::compose::split_image;
use sim_import::properties::Property;
use sim_import::source::Found;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::matches;

use super::{Deployment, is_host_name};

/// Settings that only describe the nodes and how they are wired, or that the scenario states itself.
const OF_NODES: &str = "*listeners listener.* *.listener.name *.id process.roles controller.* zookeeper.* log.dir* \
                        *replication.factor *.min.isr metric* num.partitions group.initial.rebalance.delay.ms \
                        auto.create.topics.enable";
/// A default that many files repeat.
const ON_BY_DEFAULT: &str = "delete.topic.enable";

/// `path` is the file, so that brokers which are alike share a warning.
pub(super) fn read(path: &str, image: &str, settings: &[Property], deployment: &mut Deployment, found: &mut Found) {
    let value = |name: &str| Some(settings.iter().rfind(|setting| setting.name == name)?.value.as_str());
    let listeners = value("advertised.listeners").unwrap_or_default().split(',');
    deployment.brokers.extend(listeners.filter_map(|listener| {
        let (host, port) = listener.trim().split_once("://")?.1.split_once(':')?;
        is_host_name(host).then_some((host.to_owned(), port.parse().ok()?))
    }));
    if let Some(Ok(count @ 1..)) = value("num.partitions").map(str::parse) {
        deployment.topic_settings.default_partitions = Some(count);
    }
    deployment.topic_settings.forbids_auto_creation |=
        value("auto.create.topics.enable").is_some_and(|value| value.eq_ignore_ascii_case("false"));
    found.notes.push(format!(
        "{path}: three brokers stand in for its Kafka, with three replicas of each partition"
    ));

    let with_zookeeper = value("zookeeper.connect").map(|_| "Kafka 3 or older (it uses ZooKeeper)".to_owned());
    if let Some(product) = other_than_kafka_4(image).or(with_zookeeper) {
        found.left_out.push(Message::new(
            path,
            format!("the deployment runs {product}, but Trial follows Kafka 4"),
            "Kafka 4.0 removed old versions of some requests (KIP-896); if a client sends one, a warning names it",
        ));
    }
    let is_lost = |setting: &&Property| {
        let is_default = setting.line.is_none() || setting.name == ON_BY_DEFAULT && setting.value == "true";
        !is_default
            && Kind::Broker.has(&setting.name)
            && !OF_NODES.split(' ').any(|pattern| matches(pattern, &setting.name))
    };
    let lost = Vec::from_iter(settings.iter().filter(is_lost).map(|setting| setting.name.as_str()));
    if !lost.is_empty() {
        let why = "add those that matter to `[cluster.config]`; `trial init --from` without `--exec` converts them";
        found.leave_out(path, &format!("the brokers' {}", lost.join(", ")), why);
    }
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
