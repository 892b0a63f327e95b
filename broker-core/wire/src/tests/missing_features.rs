//! Warnings about features that clients request but the cluster lacks.

use broker_core::config::KafkaVersion::{self, V3_9, V4_1, V4_4};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};

use super::*;
use crate::MissingFeatures;

fn warnings(version: KafkaVersion, frames: &[Bytes], has_coordinators: bool) -> String {
    let mut missing = MissingFeatures::new(version);
    for frame in frames {
        missing.observe(0, frame);
    }
    missing.list(has_coordinators).iter().map(ToString::to_string).collect()
}

fn topic_with(key: &str, value: &str) -> Bytes {
    let config = CreatableTopicConfig::default()
        .with_name(name(key))
        .with_value(Some(name(value)));
    let topic = CreatableTopic::default().with_configs(vec![config]);
    frame(7, &kafka::CreateTopicsRequest::default().with_topics(vec![topic]))
}

#[test]
fn what_is_absent_is_named() {
    let api = |key: u8, version: u8| Bytes::from(vec![0, key, 0, version]);
    let dead_letters = topic_with("errors.deadletterqueue.group.enable", "true");
    for (version, frame, expected) in [
        (V4_1, api(76, 1), Some("share groups, which need `version = \"4.4\"`")),
        (V4_4, api(88, 0), Some("streams groups")),
        (V4_4, api(57, 0), Some("UpdateFeatures")),
        (V4_4, api(2, 11), Some("version 11 of ListOffsets")),
        (V4_4, api(8, 1), Some("removed; it needs `version = \"3.9\"`")),
        (V3_9, api(8, 1), None),
        (V3_9, api(0, 2), Some("a record format before v2")),
        (V4_1, api(1, 3), Some("a record format before v2")),
        (V3_9, api(0, 12), Some("version 12 of Produce, which needs")),
        (V3_9, api(68, 0), Some("`group.protocol=consumer`")),
        (V4_4, api(18, 5), None),
        (V4_4, api(76, 1).slice(..3), None),
        (
            V4_4,
            topic_with("remote.storage.enable", "true"),
            Some("tiered storage"),
        ),
        (V4_4, topic_with("remote.storage.enable", "false"), None),
        (
            V4_1,
            dead_letters.clone(),
            Some("`errors.deadletterqueue.group.enable`"),
        ),
        (V4_4, dead_letters, None),
    ] {
        let text = warnings(version, &[frame], true);
        assert!(
            expected.map_or(text.is_empty(), |expected| text.contains(expected)),
            "{expected:?}: {text}"
        );
    }
}

#[test]
fn a_client_that_gives_up_after_finding_its_coordinator_is_noticed() {
    let frames = [
        frame(3, &kafka::FindCoordinatorRequest::default().with_key(name("jobs"))),
        frame(12, &kafka::FetchRequest::default()),
    ];
    for version in [V4_1, V4_4] {
        let text = warnings(version, &frames[..1], true);
        assert!(text.contains("group jobs") && text.contains("streams groups"), "{text}");
        assert_eq!(text.contains("share groups"), version == V4_1, "{text}");
        assert_eq!(warnings(version, &frames[..1], false), "");
        assert_eq!(warnings(version, &frames, true), "");
    }
}
