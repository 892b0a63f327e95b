//! The requests of monitoring and admin tools: log directories, the quorum, the offsets topic, and disabled features.

use bytes::Buf;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{self as kafka, ApiKey};
use serde_json::{Value, json};

use super::any_broker;
use crate::cluster::{GROUP_RESOURCE, frame, text};
use crate::dice::Dice;
use crate::normalize::{PLACED, walk};
use crate::run::{NEIGHBOUR, Run, To};
use crate::tree::{int, items, string};

const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The partition count of the offsets topic. Must match `cluster.toml`.
const OFFSETS_PARTITIONS: i32 = 3;
const TOPIC_RESOURCE: i8 = 2;

pub(super) fn describe_log_dirs(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DescribeLogDirs);
    let topics = run.partitions(dice).1.into_iter().map(|(name, indexes)| {
        DescribableLogDirTopic::default()
            .with_topic(run.name(name))
            .with_partitions(indexes)
    });
    let topics = dice.mostly(Some(topics.collect()), 40, &[None, None, Some(Vec::new())]);
    run.call(
        any_broker(dice),
        version,
        &kafka::DescribeLogDirsRequest::default().with_topics(topics),
    );
    let prefix = run.symbols.prefix.clone();
    let is_assigned = |name: String| name.strip_prefix(&prefix).is_some_and(|name| !PLACED.contains(&name));
    walk("", &mut run.last().response, &|field, value| match (field, value) {
        ("topics", Value::Array(topics)) => topics.retain(|topic| is_assigned(string(&topic["name"]))),
        ("log_dir", Value::String(path)) if path.starts_with('/') => *path = "<its log directory>".into(),
        _ => {}
    });
    for field in ["total_bytes", "usable_bytes"] {
        run.accept("log-dirs", field);
    }
    let may_recompress = run
        .exchanges
        .iter()
        .any(|exchange| exchange.request.to_string().contains("compression.type"));
    if may_recompress || run.has_deleted_records {
        run.accept("log-dirs", "partition_size");
    }
}

pub(super) fn alter_replica_log_dirs(run: &mut Run<'_>, dice: &Dice) {
    let (to, version) = (any_broker(dice), run.version(dice, ApiKey::AlterReplicaLogDirs));
    let described = run.connection(to).call(4, &kafka::DescribeLogDirsRequest::default());
    let path = &described["results"][0]["log_dir"];
    let dirs = dice.few(|| {
        let topics = run.partitions(dice).1.into_iter().map(|(name, indexes)| {
            AlterReplicaLogDirTopic::default()
                .with_name(run.name(name))
                .with_partitions(indexes)
        });
        let path = dice.mostly(string(path), 25, &["/missing".into(), String::new()]);
        AlterReplicaLogDir::default()
            .with_path(text(path))
            .with_topics(topics.collect())
    });
    run.call(
        to,
        version,
        &kafka::AlterReplicaLogDirsRequest::default().with_dirs(dirs),
    );
    walk("", &mut run.last().request, &|_, value| {
        if value == path {
            *value = "<its log directory>".into();
        }
    });
}

pub(super) fn describe_quorum(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DescribeQuorum);
    let partition = PartitionData::default().with_partition_index(dice.mostly(0, 10, &[1]));
    let topic = TopicData::default()
        .with_topic_name(text(dice.mostly("__cluster_metadata", 10, &["missing"])))
        .with_partitions(vec![partition; dice.mostly(1, 10, &[0, 2])]);
    let request = kafka::DescribeQuorumRequest::default().with_topics(vec![topic; dice.mostly(1, 10, &[0, 2])]);
    run.call(any_broker(dice), version, &request);
    walk("", &mut run.last().response, &|field, value| {
        if ["leader_id", "leader_epoch", "high_watermark", "log_end_offset"].contains(&field) && int(value) > 0 {
            *value = "<positive>".into();
        } else if field == "nodes" && value.is_object() {
            // Add a sort key, so that nodes are sorted by id rather than by address.
            value["name"] = value["node_id"].clone();
        }
    });
    run.accept("quorum-description", "host");
    run.accept("quorum-description", "port");
}

pub(super) fn list_config_resources(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ListConfigResources);
    let mut request = kafka::ListConfigResourcesRequest::default();
    if version >= 1 && dice.percent(75) {
        request.resource_types = dice.few(|| dice.pick(&[TOPIC_RESOURCE, TOPIC_RESOURCE, 4, 8, 16, 32, 0, 3]));
    }
    run.call(any_broker(dice), version, &request);
    let prefix = run.symbols.prefix.clone();
    if let Some(Value::Array(all)) = run.last().response.get_mut("config_resources") {
        all.retain(|resource| {
            let is_shared = resource["resource_type"] != TOPIC_RESOURCE && resource["resource_type"] != GROUP_RESOURCE;
            is_shared || string(&resource["resource_name"]).starts_with(&prefix)
        });
    }
}

/// Commits an offset, reads the resulting record from the offsets topic, and adds its value to the response so that it
/// is compared too.
pub(super) fn stored_offset(run: &mut Run<'_>, dice: &Dice) {
    let fetch = fetch_from_end(run);
    let (name, index) = run.partition(dice);
    let partition = OffsetCommitRequestPartition::default()
        .with_partition_index(index)
        .with_committed_offset(dice.below(1_000) as i64)
        .with_committed_leader_epoch(dice.pick(&[-1, 3]))
        .with_committed_metadata(dice.pick(&[None, Some("note")]).map(text));
    let topic = OffsetCommitRequestTopic::default().with_name(run.name(name));
    let request = kafka::OffsetCommitRequest::default()
        .with_group_id(run.name(NEIGHBOUR))
        .with_topics(vec![topic.with_partitions(vec![partition])]);
    if run.call(To::Coordinator, 9, &request)["topics"][0]["partitions"][0]["error_code"] != 0 {
        return;
    }
    let sized = |text: &str| [&(text.len() as i16).to_be_bytes(), text.as_bytes()].concat();
    let key = [
        vec![0, 1],
        sized(&request.group_id),
        sized(&request.topics[0].name),
        index.to_be_bytes().into(),
    ]
    .concat();
    let connection = run.connection(To::Coordinator);
    connection.send(&[frame(12, &fetch)]);
    let fetched = connection.receive_frame().expect("a fetch is answered");
    let found = fetched.windows(key.len()).rposition(|bytes| bytes == key);
    run.last().response["stored"] = found.map(|at| offset_value(&fetched[at + key.len()..])).into();
    // Kafka 4.4 stores the topic id in a tagged field.
    run.accept_if_newer("offsets-topic-format", "stored/tagged_fields");
}

/// Builds a Fetch for the records that the coordinator appends to the offsets topic from now on.
fn fetch_from_end(run: &mut Run<'_>) -> kafka::FetchRequest {
    let latest = |index| {
        ListOffsetsPartition::default()
            .with_partition_index(index)
            .with_timestamp(-1)
    };
    let topic = ListOffsetsTopic::default()
        .with_name(text(OFFSETS_TOPIC))
        .with_partitions((0..OFFSETS_PARTITIONS).map(latest).collect());
    let request = kafka::ListOffsetsRequest::default().with_replica_id((-1).into());
    let ends = run
        .connection(To::Coordinator)
        .call(7, &request.with_topics(vec![topic]));
    let led = items(&ends["topics"][0]["partitions"])
        .iter()
        .filter(|end| end["error_code"] == 0);
    let partitions = led.map(|end| {
        FetchPartition::default()
            .with_partition(int(&end["partition_index"]))
            .with_fetch_offset(int(&end["offset"]).into())
            .with_partition_max_bytes(1 << 20)
    });
    let topic = FetchTopic::default().with_topic(text(OFFSETS_TOPIC));
    kafka::FetchRequest::default().with_topics(vec![topic.with_partitions(partitions.collect())])
}

/// Decodes an `OffsetCommitValue`, which must be short enough that each length fits in one byte.
fn offset_value(mut record: &[u8]) -> Value {
    let size = usize::from(record.get_u8() / 2);
    let mut value = &record[..size];
    let (version, offset, leader_epoch) = (value.get_i16(), value.get_i64(), value.get_i32());
    let length = if version < 4 {
        value.get_u16()
    } else {
        value.get_u8().saturating_sub(1).into()
    };
    let (metadata, timestamp) = (value.copy_to_bytes(length.into()), value.get_i64());
    json!({
        "version": version,
        "offset": offset,
        "leader_epoch": leader_epoch,
        "metadata": String::from_utf8_lossy(&metadata),
        "timestamp": timestamp,
        "tagged_fields": format!("{value:?}"),
    })
}

pub(super) fn acls(run: &mut Run<'_>, dice: &Dice) {
    // The default codes mean: topic, literal pattern, read, allow.
    let [resource, pattern, operation, permission] = [2, 3, 3, 3].map(|code| dice.mostly(code, 8, &[0, 1, 99]));
    let (to, count) = (any_broker(dice), dice.pick(&[0, 1, 1, 2]));
    let describe = kafka::DescribeAclsRequest::default()
        .with_resource_type_filter(resource)
        .with_pattern_type_filter(pattern)
        .with_operation(operation)
        .with_permission_type(permission);
    run.call(to, run.version(dice, ApiKey::DescribeAcls), &describe);
    let creation = AclCreation::default()
        .with_resource_type(resource)
        .with_resource_name(run.name("a"))
        .with_resource_pattern_type(pattern)
        .with_principal(text("User:app"))
        .with_host(text("*"))
        .with_operation(operation)
        .with_permission_type(permission);
    let create = kafka::CreateAclsRequest::default().with_creations(vec![creation; count]);
    run.call(to, run.version(dice, ApiKey::CreateAcls), &create);
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(resource)
        .with_pattern_type_filter(pattern)
        .with_operation(operation)
        .with_permission_type(permission);
    let delete = kafka::DeleteAclsRequest::default().with_filters(vec![filter; count]);
    run.call(to, run.version(dice, ApiKey::DeleteAcls), &delete);
}

pub(super) fn delegation_tokens(run: &mut Run<'_>, dice: &Dice) {
    let (to, version) = (any_broker(dice), run.version(dice, ApiKey::CreateDelegationToken));
    let mut create = kafka::CreateDelegationTokenRequest::default();
    if version >= 3 {
        create.owner_principal_type = Some(text(dice.pick(&["User", "Group"])));
        create.owner_principal_name = dice.pick(&[None, Some(""), Some("app")]).map(text);
    }
    run.call(to, version, &create);
    let version = run.version(dice, ApiKey::RenewDelegationToken);
    run.call(to, version, &kafka::RenewDelegationTokenRequest::default());
    let version = run.version(dice, ApiKey::ExpireDelegationToken);
    run.call(to, version, &kafka::ExpireDelegationTokenRequest::default());
    let version = run.version(dice, ApiKey::DescribeDelegationToken);
    run.call(to, version, &kafka::DescribeDelegationTokenRequest::default());
}

/// Every version of the SASL requests, on a listener without SASL.
pub(super) fn sasl(run: &mut Run<'_>, dice: &Dice) {
    let to = any_broker(dice);
    for version in 0..=1 {
        run.call(
            to,
            version,
            &kafka::SaslHandshakeRequest::default().with_mechanism(text("PLAIN")),
        );
    }
    for version in 0..=2 {
        run.call(to, version, &kafka::SaslAuthenticateRequest::default());
    }
}
