//! Gives real nodes segments below Kafka's minimum size. Only the topic config `internal.segment.bytes`, which Kafka
//! has for its own tests, allows them. It overrides `segment.bytes`, and has no broker-level default.

use broker_core::config::{BrokerConfig, ConfigChange, Difference, KafkaVersion};
use broker_core::types::TopicName;
use sim_scenario::scenario::Scenario;

pub(crate) const KEY: &str = "segment.bytes";
pub(crate) const INTERNAL_KEY: &str = "internal.segment.bytes";

fn minimum(version: KafkaVersion) -> u64 {
    if version.has(Difference::RevisedDefaults) {
        1 << 20
    } else {
        14
    }
}

/// Raises each segment size to the minimum that Kafka accepts. The nodes get smaller sizes through
/// `internal.segment.bytes` instead.
pub fn raise_segment_sizes(scenario: &mut Scenario) {
    scenario.cluster.config = raised(&scenario.cluster.config);
    for topic in &mut scenario.topics {
        topic.config.segment_bytes = topic.config.segment_bytes.max(minimum(scenario.cluster.config.version));
    }
}

pub(crate) fn raised(config: &BrokerConfig) -> BrokerConfig {
    let mut config = config.clone();
    for bytes in [
        &mut config.log_segment_bytes,
        &mut config.offsets_topic_segment_bytes,
        &mut config.transaction_state_log_segment_bytes,
        &mut config.share_coordinator_state_topic_segment_bytes,
    ] {
        *bytes = minimum(config.version).max(*bytes);
    }
    config
}

pub(crate) fn of_internal_topic(config: &BrokerConfig, topic: &TopicName) -> Option<u64> {
    match &*topic.0 {
        TopicName::CONSUMER_OFFSETS => Some(config.offsets_topic_segment_bytes),
        TopicName::TRANSACTION_STATE => Some(config.transaction_state_log_segment_bytes),
        TopicName::SHARE_GROUP_STATE => Some(config.share_coordinator_state_topic_segment_bytes),
        _ => None,
    }
}

/// The value of `internal.segment.bytes` for segments of this size, if they need one.
pub(crate) fn internal_value(version: KafkaVersion, bytes: u64) -> Option<String> {
    (bytes < minimum(version)).then(|| bytes.to_string())
}

/// The change to `internal.segment.bytes` that must accompany a change to `segment.bytes`. Without it, the old internal
/// value would override the new size.
pub(crate) fn internal_change(
    version: KafkaVersion,
    changes: &[(String, ConfigChange)],
    default: u64,
) -> Option<(String, ConfigChange)> {
    if !version.has(Difference::RevisedDefaults) {
        return None;
    }
    let (_, change) = changes.iter().find(|(key, _)| key == KEY)?;
    let value = internal_value(version, default).filter(|_| *change == ConfigChange::Delete);
    Some((
        INTERNAL_KEY.to_owned(),
        value.map_or(ConfigChange::Delete, ConfigChange::Set),
    ))
}
