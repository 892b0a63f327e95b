//! Chooses the version of Kafka that a scenario follows.

use broker_core::config::KafkaVersion;

use crate::message::Message;
use crate::properties::Property;
use crate::release::Release;
use crate::source::Found;

/// Kafka 3.9 for any older cluster, and else the latest. It tells the user about an older one.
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

/// Settings count only where nothing states a release, because an upgrade can leave them behind.
fn older_product(found: &Found) -> Option<(String, String)> {
    let mut releases = found.releases.clone();
    if releases.is_empty() {
        for property in properties(found).filter(|property| !property.value.is_empty()) {
            releases.extend(Release::of_setting(&property.name).map(|release| (property.location(), release)));
        }
    }
    releases.into_iter().find_map(|(location, release)| match release {
        Release::Older(product) => Some((location, product)),
        Release::Current => None,
    })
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
