//! Strimzi's `Kafka`, `KafkaNodePool`, `KafkaTopic` and `KafkaUser` resources.

mod names;
mod risks;
mod volumes;

use std::collections::BTreeSet;

use broker_core::config::KafkaVersion;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::message::Message;
use crate::properties::Property;
use crate::release::Release;
use crate::security::NO_AUTHORIZER;
use crate::source::{Found, Home, Settings, Size, Source, count};
use crate::storage::Storage;
use crate::yaml::Node;
use crate::{unread, zookeeper};

/// The warning that racks were left out. It is withdrawn if another input, such as a tool's output, gives the racks.
pub(crate) const RACKS_LEFT_OUT: &str = "left out `spec.kafka.rack`";

/// Fields that are left out harmlessly, because a drill does not need them or gets them elsewhere, each with its hint.
const HARMLESS: [(&str, &str); 3] = [
    ("spec.kafka.authorization", NO_AUTHORIZER),
    (
        "spec.authorization",
        "list this user's ACLs as `acls` in `[authorizer]`",
    ),
    ("spec.zookeeper", "a trial's cluster has KRaft controllers"),
];

const NOT_MODELLED: [(&str, &str); 4] = [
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
            if unread::is_in_resource(resource) {
                let what = format!("this {kind}, which seems to configure Kafka");
                let why = "save its settings as a properties file, and add that with `--from`";
                found.leave_out(&resource.location(), &what, why);
            } else {
                found
                    .notes
                    .push(format!("{}: skipped this {kind}", resource.location()));
            }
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
        let home = match kind {
            "KafkaTopic" => Some(Home::Resource(resource.clone(), "spec.config")),
            "Kafka" => Some(Home::Resource(resource.clone(), "spec.kafka.config")),
            _ => None,
        };
        let (kind, mut properties) = match kind {
            "KafkaUser" => {
                found.users.push(name.to_owned());
                warn(resource, found);
                continue;
            }
            // Older topic operators create resources for Kafka's internal topics too.
            "KafkaTopic" if name.starts_with("__") => {
                found.notes.push(format!("{title}: skipped this internal topic"));
                continue;
            }
            "KafkaTopic" => {
                if let Some(why) = doubt(resource, resources) {
                    let what = format!("the real settings of {name}, {why}");
                    found.leave_out(
                        &resource.location(),
                        &what,
                        "add the output of `kafka-topics --describe`",
                    );
                }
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
            // With node pools, the `Kafka` resource has no nodes itself, and its config applies to every role.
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
            // Strimzi numbers nodes from 0. With several pools, the ids depend on the order in which the pools were
            // created.
            None if pools <= 1 && !chooses_ids(resource) => (0..size.instances.unwrap_or(0)).collect(),
            None => Vec::new(),
        };
        if node_ids.is_empty() && size.instances > Some(0) {
            found
                .notes
                .push(format!("{title}: its node ids are unknown without `status.nodeIds`"));
        }
        warn(resource, found);
        if resource.get("spec.zookeeper").is_some() {
            let servers = vec!["zookeeper"; number("spec.zookeeper.replicas")?.unwrap_or(3).max(1) as usize];
            properties.push(Property::implied(title.clone(), zookeeper::CONNECT, &servers.join(",")));
        }
        let storage = match size.instances {
            // The storage of a `Kafka` that has pools is ignored.
            Some(0) => Storage::default(),
            _ => volumes::read(resource, has_brokers(resource), found),
        };
        found.add(
            source.kind,
            Settings {
                title,
                name: name.to_owned(),
                kinds: vec![kind],
                properties,
                size,
                node_ids,
                home,
                storage,
                ..Settings::default()
            },
        );
    }
    found.described.strimzi = names::read(resources);
    found.described.risks.extend(risks::of(resources));
    Ok(())
}

fn has_brokers(resource: &Node) -> bool {
    let roles = resource.get("spec.roles");
    roles.is_none_or(|roles| roles.items().iter().any(|role| role.text() == Some("broker")))
}

fn chooses_ids(pool: &Node) -> bool {
    let mut annotations = pool.get("metadata.annotations").into_iter().flat_map(Node::entries);
    annotations.any(|(name, _)| name == "strimzi.io/next-node-ids")
}

/// The broker settings that the operator derives from `spec.kafka.listeners`.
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

fn has_annotation(resource: &Node, name: &str, value: &str) -> bool {
    let mut annotations = resource.get("metadata.annotations").into_iter().flat_map(Node::entries);
    annotations.any(|(key, stated)| key == name && stated.text() == Some(value))
}

fn is_paused(resource: &Node) -> bool {
    has_annotation(resource, "strimzi.io/pause-reconciliation", "true")
}

/// Why no operator applies a topic's `spec`, or `None` if one does. A standalone operator, which is not in the `Kafka`
/// resource, is only detectable by the topic's `status`.
fn why_unmanaged(topic: &Node, resources: &[(&Source, Node)]) -> Option<&'static str> {
    let lacks_operator = |(_, resource): &(&Source, Node)| {
        resource.text_at("kind") == Some("Kafka") && resource.get("spec.entityOperator.topicOperator").is_none()
    };
    if has_annotation(topic, "strimzi.io/managed", "false") {
        Some("which the topic operator does not manage")
    } else if is_paused(topic) {
        Some("whose reconciliation is paused")
    } else if topic.get("status").is_none() && resources.iter().any(lacks_operator) {
        Some("since the `Kafka` resource deploys no topic operator")
    } else {
        None
    }
}

/// Why the real topic may differ from its `spec`, if there is any reason.
fn doubt(topic: &Node, resources: &[(&Source, Node)]) -> Option<&'static str> {
    let conditions = topic.get("status.conditions").map(Node::items).unwrap_or_default();
    let is_pending = |condition: &Node| {
        matches!(
            (condition.text_at("type"), condition.text_at("status")),
            (Some("Ready"), Some("False")) | (Some("NotReady" | "ReconciliationPaused"), Some("True"))
        )
    };
    if let Some(why) = why_unmanaged(topic, resources) {
        Some(why)
    } else if conditions.iter().any(is_pending) || topic.get("status.replicasChange").is_some() {
        Some("whose `status` says that its `spec` has not been applied")
    } else {
        None
    }
}

fn warn(resource: &Node, found: &mut Found) {
    if resource.text_at("kind") == Some("Kafka") && is_paused(resource) {
        let what = "the real settings of the brokers, whose reconciliation is paused";
        found.leave_out(&resource.location(), what, "resume it before you follow a runbook");
    }
    for (path, why) in HARMLESS {
        if let Some(node) = resource.get(path) {
            found.leave_out_harmless(&node.location(), &format!("`{path}`"), why);
        }
    }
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
    let is_older = matches!(release, Some(Release::Older(..)));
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
        // Ignoring 4.0 is not harmless: later releases enable eligible leader replicas, and so survive failures that
        // 4.0 does not.
        if version.text().is_some_and(|text| text.starts_with("4.0")) {
            found.leave_out(&version.location(), "`spec.kafka.version`", &why);
        } else {
            found.leave_out_harmless(&version.location(), "`spec.kafka.version`", &why);
        }
    }
}
