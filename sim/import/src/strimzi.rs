//! Strimzi's `Kafka`, `KafkaNodePool`, `KafkaTopic` and `KafkaUser` resources.

use std::collections::BTreeSet;

use broker_core::config::KafkaVersion;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::message::Message;
use super::properties::Property;
use super::release::Release;
use super::security::NO_AUTHORIZER;
use super::source::{Found, Settings, Size, Source, count};
use super::yaml::Node;

const NOT_MODELLED: [(&str, &str); 7] = [
    ("spec.kafka.authorization", NO_AUTHORIZER),
    (
        "spec.authorization",
        "list this user's ACLs as `acls` in `[authorizer]`",
    ),
    ("spec.quotas", "add this user's quotas to `[[quotas]]`"),
    (
        "spec.kafka.rack",
        "the racks are labels of Kubernetes nodes; list them as `zones` in `[cluster]`",
    ),
    (
        "spec.kafka.quotas",
        "a trial cannot run quota plugins; Kafka's own quotas go in `[[quotas]]`",
    ),
    ("spec.kafka.tieredStorage", "Trial has no tiered storage"),
    ("spec.zookeeper", "a trial's cluster has KRaft controllers"),
];

pub(crate) fn is_resource(node: &Node) -> bool {
    matches!(
        node.text_at("kind"),
        Some("Kafka" | "KafkaNodePool" | "KafkaTopic" | "KafkaUser")
    ) && node
        .text_at("apiVersion")
        .is_none_or(|version| version.contains("strimzi"))
}

/// Reads the resources of one cluster, which may come from several files.
pub(crate) fn read(resources: &[(&Source, Node)], found: &mut Found) -> Result<(), Message> {
    let pools = resources
        .iter()
        .filter(|(_, it)| is_resource(it) && it.text_at("kind") == Some("KafkaNodePool"))
        .count();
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
        let (kind, mut properties) = match kind {
            "KafkaUser" => {
                found.users.push(name.to_owned());
                warn(resource, found);
                continue;
            }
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
            _ if pools > 0 => {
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
        found.count_nodes(&title, size.instances.unwrap_or(0))?;
        properties.extend(listeners(resource, &title));
        let node_ids = match resource.get("status.nodeIds") {
            Some(ids) => ids.items().iter().filter_map(|id| id.text()?.parse().ok()).collect(),
            // Strimzi counts from 0, but several pools share the ids in the order of their creation.
            None if pools <= 1 && !chooses_ids(resource) => (0..size.instances.unwrap_or(0)).collect(),
            None => Vec::new(),
        };
        if node_ids.is_empty() && size.instances > Some(0) {
            found
                .notes
                .push(format!("{title}: its node ids are unknown without `status.nodeIds`"));
        }
        warn(resource, found);
        found.add(
            source.kind,
            Settings {
                title,
                name: name.to_owned(),
                kinds: vec![kind],
                properties,
                size,
                node_ids,
                ..Settings::default()
            },
        );
    }
    Ok(())
}

fn chooses_ids(pool: &Node) -> bool {
    let mut annotations = pool.get("metadata.annotations").into_iter().flat_map(Node::entries);
    annotations.any(|(name, _)| name == "strimzi.io/next-node-ids")
}

/// The broker settings that the operator makes of `spec.kafka.listeners`.
fn listeners(resource: &Node, title: &str) -> Vec<Property> {
    let mut settings = Vec::new();
    let mut set = |name: &str, value: &str| settings.push(Property::implied(title.to_owned(), name, value));
    let mut addresses = Vec::new();
    let mut protocols = Vec::new();
    for (index, listener) in resource
        .get("spec.kafka.listeners")
        .into_iter()
        .flat_map(Node::items)
        .enumerate()
    {
        let is_on = |path| matches!(listener.text_at(path), Some("true" | "True" | "yes"));
        let mechanism = match listener.text_at("authentication.type") {
            Some("scram-sha-512") => Some("SCRAM-SHA-512"),
            Some("oauth") => Some("OAUTHBEARER"),
            Some("tls") => {
                set(&format!("listener.name.{index}.ssl.client.auth"), "required");
                None
            }
            _ => None,
        };
        if let Some(mechanism) = mechanism {
            set(&format!("listener.name.{index}.sasl.enabled.mechanisms"), mechanism);
        }
        for custom in listener
            .get("authentication.listenerConfig")
            .into_iter()
            .flat_map(Node::flattened)
        {
            set(&format!("listener.name.{index}.{}", custom.name), &custom.value);
        }
        let protocol = match (mechanism.is_some() || is_on("authentication.sasl"), is_on("tls")) {
            (true, true) => "SASL_SSL",
            (true, false) => "SASL_PLAINTEXT",
            (false, true) => "SSL",
            (false, false) => "PLAINTEXT",
        };
        addresses.push(format!("{index}://"));
        protocols.push(format!("{index}:{protocol}"));
    }
    if !addresses.is_empty() {
        set("listeners", &addresses.join(","));
        set("listener.security.protocol.map", &protocols.join(","));
    }
    settings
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
    let paths = [
        "spec.kafka.version",
        "status.kafkaVersion",
        "spec.kafka.metadataVersion",
    ];
    let release = paths
        .iter()
        .find_map(|path| Release::of_version(resource.text_at(path)?));
    let release = release.or_else(|| {
        resource
            .get("spec.zookeeper")
            .map(|_| Release::before_4("`spec.zookeeper` shows"))
    });
    let is_older = matches!(release, Some(Release::Older(_)));
    found.note_release(&resource.location(), release);
    if let Some(version) = resource.get("spec.kafka.version")
        && !is_older
        && !version
            .text()
            .unwrap_or_default()
            .starts_with(&KafkaVersion::LATEST.to_string())
    {
        let why = format!(
            "the scenario follows Kafka {}; `trial explain cluster.version` has the choices",
            KafkaVersion::LATEST
        );
        found.leave_out(&version.location(), "`spec.kafka.version`", &why);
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
