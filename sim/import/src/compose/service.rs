//! A service's keys, merged from its definitions as Compose merges them.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::placeholders::UNRESOLVED;
use crate::variables::{self, Variables, starts_node};
use crate::yaml::Node;

/// The last parts of the names of images that contain a broker.
pub const PRODUCTS: [&str; 7] = [
    "kafka",
    "kafka-native",
    "cp-kafka",
    "cp-server",
    "cp-enterprise-kafka",
    "confluent-local",
    "fast-data-dev",
];

/// The definitions of a service, of which each overrides those before it.
#[derive(Default)]
pub struct Service(pub(super) Vec<Node>);

impl Service {
    /// The files that define it.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(Node::path)
    }

    /// What messages call it.
    pub fn title(&self, name: &str) -> String {
        format!("{}, service {name}", self.0[0].path())
    }

    /// The keys that have a value.
    pub fn keys(&self) -> BTreeSet<&str> {
        let keys = self.0.iter().flat_map(Node::entries).map(|(key, _)| key.as_str());
        keys.filter(|key| self.get(key).is_some()).collect()
    }

    /// The last value at a path such as `deploy.replicas`.
    pub fn get(&self, path: &str) -> Option<&Node> {
        self.all(path).pop().filter(|node| !node.is_null())
    }

    /// The values of a key that is merged.
    pub fn all(&self, path: &str) -> Vec<&Node> {
        path.split('.').fold(Vec::from_iter(&self.0), |parents, key| {
            let mut nodes = Vec::from_iter(parents.into_iter().filter_map(|parent| parent.get(key)));
            nodes.split_off(nodes.iter().rposition(|node| node.replaces).unwrap_or(0))
        })
    }

    /// The items of a list that is merged.
    pub fn items(&self, key: &str) -> Vec<&Node> {
        self.all(key).into_iter().flat_map(Node::items).collect()
    }

    /// The services that `depends_on` names, each with its condition.
    pub fn dependencies(&self) -> BTreeMap<&str, Option<&str>> {
        let mut conditions = BTreeMap::new();
        for node in self.all("depends_on") {
            conditions.extend(node.items().iter().filter_map(Node::text).map(|name| (name, None)));
            for (name, entry) in node.entries() {
                let earlier = conditions.remove(name.as_str()).flatten();
                if !(entry.replaces && entry.is_null()) {
                    conditions.insert(name, entry.text_at("condition").or(earlier));
                }
            }
        }
        conditions
    }

    fn words(&self, key: &str) -> String {
        self.get(key).map(|node| node.property(key).value).unwrap_or_default()
    }

    /// Kafka's images also run its tools, and other services have variables that start with `KAFKA_` too.
    pub fn is_node(&self, image: Option<&str>, variables: &Variables) -> bool {
        let settings = Vec::from_iter(variables.values().filter_map(variables::setting));
        let command = self.words("entrypoint") + &self.words("command");
        let runs = |words: &[&str]| words.iter().any(|word| command.contains(word));
        let is_kafka = match image {
            Some(image) if image != UNRESOLVED => PRODUCTS.contains(&image.rsplit('/').next().unwrap_or_default()),
            _ => {
                self.get("build").is_none()
                    && settings
                        .iter()
                        .any(|it| Kind::Broker.has(&it.name) && !Kind::Producer.has(&it.name))
            }
        };
        if runs(&["kafka-server-start"]) {
            true
        } else if matches!(&*command, "" | "start") || runs(&["docker/run", "run.sh", "start-kafka", "--override"]) {
            is_kafka || starts_node(&settings)
        } else {
            starts_node(&settings) && !runs(&["kafka-topics", "kafka-configs", "kafka-console"])
        }
    }
}
