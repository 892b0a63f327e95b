//! Strimzi's `Kafka`, `KafkaNodePool` and `KafkaTopic` resources.

use std::collections::BTreeSet;

use sim_scenario::toml_file::kafka_keys::Kind;

use super::message::Message;
use super::properties::Property;
use super::source::{Found, Settings, Size, Source, count};
use super::yaml::Node;

const NOT_MODELLED: [(&str, &str); 4] = [
    ("spec.kafka.rack", "name the `zones` in `[cluster]` instead"),
    (
        "spec.kafka.quotas",
        "a trial cannot run quota plugins; Kafka's own quotas go in `[[quotas]]`",
    ),
    ("spec.kafka.tieredStorage", "Trial has no tiered storage"),
    ("spec.zookeeper", "a trial's cluster has KRaft controllers"),
];

pub(crate) fn is_resource(node: &Node) -> bool {
    matches!(node.text_at("kind"), Some("Kafka" | "KafkaNodePool" | "KafkaTopic"))
        && node
            .text_at("apiVersion")
            .is_none_or(|version| version.contains("strimzi"))
}

/// Reads the resources of one cluster, which may come from several files.
pub(crate) fn read(resources: &[(&Source, Node)], found: &mut Found) -> Result<(), Message> {
    let has_pools = resources
        .iter()
        .any(|(_, it)| is_resource(it) && it.text_at("kind") == Some("KafkaNodePool"));
    let (mut clusters, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for (source, resource) in resources {
        let kind = resource.text_at("kind").unwrap_or("document");
        if !is_resource(resource) {
            found
                .notes
                .push(format!("{}: skipped this {kind}", resource.location()));
            continue;
        }
        let name = resource
            .text_at("spec.topicName")
            .or(resource.text_at("metadata.name"))
            .unwrap_or_default();
        clusters.extend(cluster(resource));
        if clusters.len() > 1 || !seen.insert((kind, name)) {
            let text = format!("this {kind} belongs to a second cluster, or is given twice");
            return Err(Message::new(
                resource.location(),
                text,
                "give the resources of one cluster, each once",
            ));
        }
        let title = format!("{}, {kind} {name}", source.path).trim_end().to_owned();
        let number = |path| {
            resource
                .get(path)
                .map(|it| count(&it.location(), path, it.text().unwrap_or_default()))
                .transpose()
        };
        let config = |path| resource.get(path).map(Node::flattened).unwrap_or_default();
        let mut size = Size::default();
        let (kind, properties) = match kind {
            // The topic operator used to list Kafka's own topics too.
            "KafkaTopic" if name.starts_with("__") => {
                found.notes.push(format!("{title}: skipped this internal topic"));
                continue;
            }
            "KafkaTopic" => {
                (size.partitions, size.replicas) = (number("spec.partitions")?, number("spec.replicas")?);
                (Kind::Topic, config("spec.config"))
            }
            "KafkaNodePool" => {
                let (Some(replicas), Some(roles)) = (number("spec.replicas")?, resource.get("spec.roles")) else {
                    return Err(Message::new(
                        resource.location(),
                        "the pool lacks `replicas` or `roles`",
                        "add them to its `spec`",
                    ));
                };
                size.instances = Some(replicas);
                (Kind::Broker, vec![roles.property("process.roles")])
            }
            // The pools have the nodes, and these settings are those of every role.
            _ if has_pools => {
                size.instances = Some(0);
                let roles = Property::implied(title.clone(), "process.roles", "broker,controller");
                (Kind::Broker, [config("spec.kafka.config"), vec![roles]].concat())
            }
            _ => {
                size.instances = number("spec.kafka.replicas")?;
                if size.instances.is_none() {
                    found.leave_out(
                        &resource.location(),
                        "the number of brokers",
                        "give the KafkaNodePool resources with `--from` too",
                    );
                }
                (Kind::Broker, config("spec.kafka.config"))
            }
        };
        warn(resource, found);
        found.add(
            source.kind,
            Settings {
                title,
                name: name.to_owned(),
                kinds: vec![kind],
                client: None,
                properties,
                size,
            },
        );
    }
    Ok(())
}

fn cluster(resource: &Node) -> Option<&str> {
    if resource.text_at("kind") == Some("Kafka") {
        return resource.text_at("metadata.name");
    }
    resource
        .get("metadata.labels")?
        .entries()
        .iter()
        .find(|(label, _)| label == "strimzi.io/cluster")?
        .1
        .text()
}

fn warn(resource: &Node, found: &mut Found) {
    for (path, why) in NOT_MODELLED {
        if let Some(node) = resource.get(path) {
            found.leave_out(&node.location(), &format!("`{path}`"), why);
        }
    }
    let Some(storage) = resource.get("spec.storage").or(resource.get("spec.kafka.storage")) else {
        return;
    };
    let mut volumes = storage
        .get("volumes")
        .into_iter()
        .flat_map(Node::items)
        .chain([storage]);
    if volumes.any(|volume| volume.text_at("type") == Some("ephemeral")) {
        found.leave_out(
            &storage.location(),
            "ephemeral storage",
            "a trial's disks survive a restart; a `wipe` fault empties one",
        );
    }
}
