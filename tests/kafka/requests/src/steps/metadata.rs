//! ApiVersions, Metadata, DescribeCluster and DescribeTopicPartitions.

use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{self as kafka, ApiKey};
use serde_json::Value;

use super::any_broker;
use crate::cluster::{frame, text};
use crate::dice::Dice;
use crate::normalize::PLACED;
use crate::run::Run;
use crate::tree::items;

const LAST_API_KEY: i16 = 94;
/// The keys of the APIs for which Kafka 4.4 has a later version than Trial.
const NEGOTIATED_DOWN: [i16; 8] = [2, 8, 9, 18, 27, 28, 35, 42];

pub(super) fn api_versions(run: &mut Run<'_>, dice: &Dice) {
    let (to, version) = (
        any_broker(dice),
        dice.mostly(run.version(dice, ApiKey::ApiVersions), 10, &[99]),
    );
    let mut request = kafka::ApiVersionsRequest::default();
    if version >= 3 {
        request.client_software_name = text(dice.mostly("requests", 25, &["", "a b", "-a", "a.b-c"]));
        request.client_software_version = text(dice.mostly("1.0", 15, &["", "1."]));
    }
    run.connection(to).send(&[frame(version, &request)]);
    let mut response = run
        .connection(to)
        .receive::<kafka::ApiVersionsRequest>(if version == 99 { 0 } else { version });
    // Turn each API into a field. All of Kafka's APIs are recorded, so the recording stays valid when Trial adds one.
    if let Some(apis) = response.get_mut("api_keys") {
        let field = |api: &Value| {
            (
                format!("key {}", api["api_key"]),
                format!("{} to {}", api["min_version"], api["max_version"]),
            )
        };
        *apis = items(apis).iter().map(field).collect();
    }
    let has_share_groups = run.versions.contains_key(&(ApiKey::ShareFetch as i16));
    for list in ["supported_features", "finalized_features"] {
        if let Some(Value::Array(features)) = response.get_mut(list) {
            features.retain(|feature| {
                (has_share_groups || feature["name"] != "share.version") && feature["name"] != "streams.version"
            });
        }
    }
    // The epoch is an offset in the metadata log, so it differs between clusters.
    if response["finalized_features_epoch"].as_i64() >= Some(0) {
        response["finalized_features_epoch"] = "<offset>".into();
    }
    run.add_exchange(to, version, &request, response);
    for key in 0..=LAST_API_KEY {
        if !run.versions.contains_key(&key) {
            run.accept("other-apis", &format!("key {key}"));
        } else if run.is_kafka_3_9() && key == ApiKey::WriteTxnMarkers as i16 {
            run.accept("oldest-requests", &format!("key {key}"));
        } else if has_share_groups && NEGOTIATED_DOWN.contains(&key) {
            run.accept("older-api-versions", &format!("key {key}"));
        }
    }
}

pub(super) fn metadata(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::Metadata);
    let creates = version < 4 || dice.percent(30);
    let mut names = dice.few(|| dice.mostly(run.any_topic(dice), 15, &[PLACED[0]]));
    names.retain(|name| !creates || run.topics.contains_key(name) || [PLACED[0], "bad name", ".."].contains(name));
    let topics = names.iter().map(|name| {
        let topic = MetadataRequestTopic::default().with_name(Some(run.name(name)));
        match version >= 10 && !creates && dice.percent(35) {
            true => topic
                .with_topic_id(run.id(name))
                .with_name(dice.pick(&[None, Some(text(""))])),
            false => topic,
        }
    });
    let topics: Option<Vec<_>> = match dice.percent(12) {
        true => (version == 0).then(Vec::new),
        false => Some(topics.collect()),
    };
    let is_all = topics.as_ref().is_none_or(|topics| version == 0 && topics.is_empty());
    let request = kafka::MetadataRequest::default()
        .with_topics(topics)
        .with_allow_auto_topic_creation(creates)
        .with_include_cluster_authorized_operations((8..=10).contains(&version) && dice.percent(30))
        .with_include_topic_authorized_operations(version >= 8 && dice.percent(30));
    run.call(any_broker(dice), version, &request);
    if is_all {
        run.ignore_others("topics", "name");
    } else if creates && names.contains(&PLACED[0]) {
        // The broker asks the controller to create the topic in the background. If the topic never appears, later
        // responses show the difference.
        for _ in 0..10 {
            if !run.topics.contains_key(PLACED[0]) {
                run.refresh();
            }
        }
        run.cluster.await_metadata();
    }
}

pub(super) fn describe_cluster(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DescribeCluster);
    let request = kafka::DescribeClusterRequest::default()
        .with_include_cluster_authorized_operations(dice.percent(50))
        .with_endpoint_type(if version >= 1 {
            dice.mostly(1, 30, &[0, 2, 3])
        } else {
            1
        })
        .with_include_fenced_brokers(version >= 2 && dice.percent(50));
    run.call(any_broker(dice), version, &request);
}

pub(super) fn describe_topic_partitions(run: &mut Run<'_>, dice: &Dice) {
    let names = dice.few(|| run.any_topic(dice));
    let mut request = kafka::DescribeTopicPartitionsRequest::default();
    let is_all = dice.percent(10);
    if !is_all {
        request.topics = names
            .iter()
            .map(|name| TopicRequest::default().with_name(run.name(name)))
            .collect();
        request.response_partition_limit = dice.mostly(2_000, 50, &[1, 1, 2, 3, 0, -1]);
        request.cursor = dice.percent(40).then(|| {
            let cursor = Cursor::default().with_topic_name(run.name(dice.mostly(dice.pick(&names), 15, &["b"])));
            cursor.with_partition_index(dice.pick(&[0, 1, 1, 2, 9, -1]))
        });
    }
    let version = run.version(dice, ApiKey::DescribeTopicPartitions);
    run.call(any_broker(dice), version, &request);
    if is_all {
        run.ignore_others("topics", "name");
    }
}
