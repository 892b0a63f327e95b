//! Collects the names of a cluster's Strimzi resources, for the commands in a drill's runbook.

use sim_scenario::scenario::described::Strimzi;

use super::{cluster, has_brokers, is_resource, why_unmanaged};
use crate::source::Source;
use crate::yaml::Node;

/// The default for resources without an `apiVersion`.
const API_VERSION: &str = "kafka.strimzi.io/v1beta2";

/// Returns `None` if no resource names its cluster.
pub(super) fn read(documents: &[(&Source, Node)]) -> Option<Strimzi> {
    let mut resources = Vec::from_iter(documents.iter().map(|(_, node)| node).filter(|node| is_resource(node)));
    resources.sort_by_key(|resource| resource.text_at("kind") != Some("Kafka"));
    let first = |path| resources.iter().find_map(|resource| resource.text_at(path));

    let mut names = Strimzi {
        cluster: resources.iter().find_map(|resource| cluster(resource))?.to_owned(),
        namespace: first("metadata.namespace").map(str::to_owned),
        api_version: first("apiVersion").unwrap_or(API_VERSION).to_owned(),
        ..Strimzi::default()
    };
    for resource in &resources {
        let name = resource.text_at("metadata.name").unwrap_or_default();
        match resource.text_at("kind") {
            Some("Kafka") => {
                names.cruise_control = resource.get("spec.cruiseControl").is_some();
                names.rack_aware = resource.get("spec.kafka.rack").is_some();
            }
            Some("KafkaNodePool") if has_brokers(resource) => names.pools.push(name.to_owned()),
            Some("KafkaTopic") if why_unmanaged(resource, documents).is_none() => {
                let topic = resource.text_at("spec.topicName").unwrap_or(name);
                if !topic.is_empty() && !topic.contains(['=', '\0']) && !name.contains('\0') {
                    names.topics.insert(topic.to_owned(), name.to_owned());
                }
            }
            _ => {}
        }
    }
    Some(names)
}
