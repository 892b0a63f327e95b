//! Chooses the version of Kafka that a scenario follows.

use broker_core::config::KafkaVersion;
use broker_core::types::TopicName;
use sim_scenario::scenario::Scenario;

use crate::message::{Message, some_of};
use crate::properties::Property;
use crate::release::{CAPS_MIN_ISR, Release};
use crate::source::Found;

/// Chooses Kafka 3.9 for any cluster older than 4.0, with a note for the user, and otherwise the latest version.
pub(crate) fn choose(found: &mut Found) -> KafkaVersion {
    let latest = KafkaVersion::LATEST;
    let Some((location, product)) = older_product(found) else {
        return latest;
    };
    if properties(found).any(uses_consumer_protocol) {
        found.left_out.push(Message::new(
            location,
            format!("the deployment runs {product}, but the scenario follows Kafka {latest}"),
            "it uses the consumer protocol (KIP-848), which Trial has only for Kafka 4",
        ));
        return latest;
    }
    let version = KafkaVersion::V3_9;
    found.notes.push(format!(
        "{location}: the deployment runs {product}, so the scenario follows Kafka {version} in KRaft mode"
    ));
    version
}

/// Warns about topics whose `acks=all` writes a broker before 3.7 would reject, although a trial accepts them.
pub(crate) fn uncapped_min_isr(scenario: &Scenario, found: &Found) -> Option<Message> {
    let (location, product) = older_product(found)?;
    let known = releases(found).into_iter().filter_map(|(_, release)| match release {
        Release::Older(_, version) => version,
        Release::Current => None,
    });
    let oldest = known.min();
    if oldest >= Some(CAPS_MIN_ISR) {
        return None;
    }
    let config = &scenario.cluster.config;
    let mut names = Vec::new();
    for topic in &scenario.topics {
        if u64::from(topic.config.min_insync_replicas) > u64::from(topic.replication_factor) {
            names.push(topic.name.as_str());
        }
    }
    let offsets = scenario
        .internal_topics
        .iter()
        .find(|topic| topic.name == TopicName::CONSUMER_OFFSETS);
    let min_isr = offsets.map_or(config.min_insync_replicas, |topic| topic.config.min_insync_replicas);
    if u64::from(min_isr) > u64::from(config.offsets_topic_replication_factor) {
        names.push(TopicName::CONSUMER_OFFSETS);
    }
    let names = some_of(&names)?;
    let brokers = match oldest {
        Some(_) => product,
        None => "a broker before Kafka 3.7".to_owned(),
    };
    Some(Message::new(
        location,
        format!("{brokers} refuses every acks=all write to {names}, whose min.insync.replicas exceeds the replicas"),
        "a trial takes these writes, as Kafka 3.7 and later do; add replicas, or lower min.insync.replicas",
    ))
}

pub(crate) fn older_product(found: &Found) -> Option<(String, String)> {
    releases(found)
        .into_iter()
        .find_map(|(location, release)| match release {
            Release::Older(product, _) => Some((location, product)),
            Release::Current => None,
        })
}

/// The releases that the brokers run. They are inferred from settings only if nothing states one, because an upgrade
/// can leave old settings behind.
fn releases(found: &Found) -> Vec<(String, Release)> {
    let mut releases = found.releases.clone();
    if releases.is_empty() {
        for property in properties(found).filter(|property| !property.value.is_empty()) {
            releases.extend(
                Release::of_setting(&property.name, &property.value).map(|release| (property.location(), release)),
            );
        }
    }
    releases
}

fn properties(found: &Found) -> impl Iterator<Item = &Property> {
    found.settings.iter().flat_map(|settings| &settings.properties)
}

fn uses_consumer_protocol(property: &Property) -> bool {
    matches!(
        property.name.as_str(),
        "group.protocol" | "group.coordinator.rebalance.protocols"
    ) && property.value.to_ascii_lowercase().contains("consumer")
}
