//! The features that ApiVersions lists (KIP-584). A producer selects its transaction protocol from them.

use broker_core::config::{BrokerConfig, Difference};
use kafka_protocol::messages::ApiVersionsResponse;
use kafka_protocol::messages::api_versions_response::{FinalizedFeatureKey, SupportedFeatureKey};

use super::convert::text;

/// Adds the supported range and the finalized level of each feature that Trial has.
pub(super) fn add_features(response: ApiVersionsResponse, config: &BrokerConfig, version: i16) -> ApiVersionsResponse {
    let metadata_version = config.version.metadata_version();
    // Level 7 is Kafka's 3.3-IV3, and level 1 is 3.0-IV1.
    let oldest = if config.version.has(Difference::OldApiVersionsRemoved) {
        7
    } else {
        1
    };
    let mut features = vec![
        ("metadata.version", (oldest, metadata_version), metadata_version),
        ("kraft.version", (0, 1), config.kraft_version as i16),
    ];
    if config.version.has(Difference::TransactionVersion2) {
        features.push(("transaction.version", (0, 2), config.transaction_version as i16));
    }
    if config.version.has(Difference::ConsumerProtocol) {
        features.push(("group.version", (0, 1), 1));
    }
    if config.version.has(Difference::EligibleLeaderReplicas) {
        let level = config.eligible_leader_replicas_version as i16;
        features.push(("eligible.leader.replicas.version", (0, 1), level));
    }
    if config.version.has(Difference::ShareGroups) {
        features.push(("share.version", (0, 2), 2));
    }
    // Older clients fail on a range that starts at 0 (KAFKA-17011).
    let supported = features.iter().filter(|(_, (min, _), _)| version >= 4 || *min > 0);
    let supported = supported.map(|(name, (min, max), _)| {
        let feature = SupportedFeatureKey::default().with_name(text(name));
        feature.with_min_version(*min).with_max_version(*max)
    });
    let finalized = features.iter().filter(|(.., level)| *level > 0);
    let finalized = finalized.map(|(name, _, level)| {
        let feature = FinalizedFeatureKey::default().with_name(text(name));
        feature.with_min_version_level(*level).with_max_version_level(*level)
    });
    // The levels never change, so neither does their epoch.
    response
        .with_supported_features(supported.collect())
        .with_finalized_features_epoch(1)
        .with_finalized_features(finalized.collect())
}
