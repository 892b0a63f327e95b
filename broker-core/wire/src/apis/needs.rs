//! Recognises requests for features that the cluster lacks.

use broker_core::config::{Difference, KafkaVersion};
use bytes::Bytes;
use kafka_protocol::messages::{self as kafka, ApiKey, RequestHeader};
use kafka_protocol::protocol::StrBytes;

use super::served_versions;
use crate::OldVersion;
use crate::bounded::decode;
use crate::need::{MissingFeature, Need};

const STREAMS_GROUP_APIS: [i16; 3] = [88, 89, 93];
const GROUP_KEY_TYPE: i8 = 0;
/// Names supplied by peers are truncated to this many characters.
const MAX_NAME: usize = 255;

/// The `client.id` of a request frame, and the need that the request reveals.
pub(crate) fn need(kafka_version: KafkaVersion, mut frame: Bytes) -> Option<(Vec<u8>, Need)> {
    let key = i16::from_be_bytes(*frame.first_chunk()?);
    let mut version = i16::from_be_bytes(*frame[2..].first_chunk()?);
    if let Some(missing) = missing_api(kafka_version, key, version) {
        return Some((Vec::new(), Need::MissingFeature(missing)));
    }
    let api = ApiKey::try_from(key).ok()?;
    let header: RequestHeader = decode(&mut frame, api.request_header_version(version))?;
    if let Some(old) = OldVersion::of(key, version) {
        frame = old.upgrade_request(&frame)?;
        version = old.successor;
    }
    let setting = |key: &str, value: &Option<StrBytes>| {
        missing_setting(kafka_version, key, value.as_deref()?).map(Need::MissingFeature)
    };
    let need = match api {
        ApiKey::FindCoordinator => {
            let request: kafka::FindCoordinatorRequest = decode(&mut frame, version)?;
            let group = request.coordinator_keys.first().unwrap_or(&request.key);
            (request.key_type == GROUP_KEY_TYPE).then(|| Need::Coordinator(shortened(group)))
        }
        ApiKey::CreateTopics => {
            let request: kafka::CreateTopicsRequest = decode(&mut frame, version)?;
            let mut configs = request.topics.iter().flat_map(|topic| &topic.configs);
            configs.find_map(|config| setting(&config.name, &config.value))
        }
        ApiKey::AlterConfigs => {
            let request: kafka::AlterConfigsRequest = decode(&mut frame, version)?;
            let mut configs = request.resources.iter().flat_map(|resource| &resource.configs);
            configs.find_map(|config| setting(&config.name, &config.value))
        }
        ApiKey::IncrementalAlterConfigs => {
            let request: kafka::IncrementalAlterConfigsRequest = decode(&mut frame, version)?;
            let mut configs = request.resources.iter().flat_map(|resource| &resource.configs);
            configs.find_map(|config| setting(&config.name, &config.value))
        }
        ApiKey::Fetch
        | ApiKey::ListOffsets
        | ApiKey::JoinGroup
        | ApiKey::LeaveGroup
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::OffsetCommit
        | ApiKey::OffsetFetch
        | ApiKey::OffsetDelete
        | ApiKey::TxnOffsetCommit
        | ApiKey::DescribeGroups
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::DeleteGroups => Some(Need::Met),
        _ => (Difference::of_api(key) == Some(Difference::ShareGroups)).then_some(Need::Met),
    }?;
    Some((
        header.client_id.unwrap_or_default().bytes().take(MAX_NAME).collect(),
        need,
    ))
}

fn missing_api(kafka_version: KafkaVersion, key: i16, version: i16) -> Option<MissingFeature> {
    let name = || ApiKey::try_from(key).map_or_else(|()| format!("API {key}"), |api| format!("{api:?}"));
    let is_served_by = |release| served_versions(release, key).is_some_and(|served| served.contains(&version));
    let has_records = key == ApiKey::Produce as i16 || key == ApiKey::Fetch as i16;
    match served_versions(kafka_version, key) {
        // Clients first try their newest ApiVersions version, and learn from the error which version to use.
        _ if key == ApiKey::ApiVersions as i16 => None,
        _ if !kafka_version.has_api(key) => Some(MissingFeature::ShareGroups),
        _ if STREAMS_GROUP_APIS.contains(&key) => Some(MissingFeature::StreamsGroups),
        _ if key == ApiKey::ConsumerGroupHeartbeat as i16 && !kafka_version.has(Difference::ConsumerProtocol) => {
            Some(MissingFeature::ConsumerProtocol)
        }
        Some(served) if served.contains(&version) => None,
        Some(served) if has_records && (0..*served.start()).contains(&version) => {
            Some(MissingFeature::RecordFormat(name(), version))
        }
        Some(_) if is_served_by(KafkaVersion::V3_9) => Some(MissingFeature::RemovedVersion(name(), version)),
        Some(_) if is_served_by(KafkaVersion::LATEST) => Some(MissingFeature::NewerVersion(name(), version)),
        Some(_) => Some(MissingFeature::ApiVersion(name(), version)),
        None => Some(MissingFeature::Api(name())),
    }
}

fn missing_setting(version: KafkaVersion, key: &str, value: &str) -> Option<MissingFeature> {
    if key == "remote.storage.enable" && value.trim().eq_ignore_ascii_case("true") {
        Some(MissingFeature::TieredStorage)
    } else if key.starts_with("streams.") {
        Some(MissingFeature::StreamsGroups)
    } else {
        (!version.has_setting(key)).then(|| MissingFeature::Setting(shortened(key)))
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(MAX_NAME).collect()
}
