//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    self as kafka, ApiKey, alter_configs_request as legacy, incremental_alter_configs_request as incremental,
};
use kafka_protocol::protocol::StrBytes;

use super::any_broker;
use crate::cluster::{BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE, text};
use crate::dice::Dice;
use crate::run::{GROUPS, Run, To};

type Config = (&'static str, Option<&'static str>);

/// Valid configs that change what a partition accepts and returns, but delete nothing while a sequence runs.
const RECORD_CONFIGS: &[(&str, &[&str])] = &[
    ("cleanup.policy", &["compact", "compact,delete"]),
    ("compression.type", &["uncompressed", "gzip", "zstd"]),
    ("max.message.bytes", &["1000"]),
    ("message.timestamp.after.max.ms", &["864000000"]),
    ("message.timestamp.before.max.ms", &["86400000"]),
    ("message.timestamp.type", &["LogAppendTime"]),
    ("min.insync.replicas", &["2", "3"]),
];

/// The broker configs for transactions.
const TRANSACTION_CONFIGS: &[&str] = &[
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    "transaction.max.timeout.ms",
    "transaction.partition.verification.enable",
    "transaction.remove.expired.transaction.cleanup.interval.ms",
    "transaction.state.log.min.isr",
    "transaction.state.log.num.partitions",
    "transaction.state.log.replication.factor",
    "transaction.state.log.segment.bytes",
    "transactional.id.expiration.ms",
];

const NUMBERS: &[&str] = &[
    "0",
    "1",
    "-1",
    "-2",
    "-3",
    "3",
    " 12 ",
    "+7",
    "1.0",
    "",
    "many",
    "1048576",
    "2147483648",
];
const BOOLEANS: &[&str] = &["true", "false", " TRUE", "yes", ""];
const REPLICAS: &[&str] = &["", "*", "0:1", "0:1, 1:2", "0", "a:b", "*,0:1"];

/// Every topic config of Kafka 4.1, with valid and invalid values.
const ALL: &[(&str, &[&str])] = &[
    (
        "cleanup.policy",
        &[
            "compact",
            "delete, compact",
            "delete,delete",
            "Compact",
            "",
            "none",
            "com pact",
        ],
    ),
    ("compression.gzip.level", &["-1", "0", "1", "9", "10"]),
    ("compression.lz4.level", &["0", "1", "17", "18"]),
    (
        "compression.type",
        &["producer", "lz4", "snappy", "none", "GZIP", " gzip"],
    ),
    ("compression.zstd.level", &["-131073", "-5", "22", "23"]),
    ("delete.retention.ms", NUMBERS),
    ("file.delete.delay.ms", NUMBERS),
    ("flush.messages", NUMBERS),
    ("flush.ms", NUMBERS),
    ("follower.replication.throttled.replicas", REPLICAS),
    ("index.interval.bytes", NUMBERS),
    ("leader.replication.throttled.replicas", REPLICAS),
    ("local.retention.bytes", NUMBERS),
    ("local.retention.ms", NUMBERS),
    ("max.compaction.lag.ms", NUMBERS),
    ("max.message.bytes", NUMBERS),
    ("message.timestamp.after.max.ms", NUMBERS),
    ("message.timestamp.before.max.ms", NUMBERS),
    ("message.timestamp.type", &["CreateTime", "LogAppendTime", "createtime"]),
    (
        "min.cleanable.dirty.ratio",
        &["0", "1", "0.25", ".5", "1e-1", "1.5", "-0.1", "half"],
    ),
    ("min.compaction.lag.ms", NUMBERS),
    ("min.insync.replicas", NUMBERS),
    ("preallocate", &["false", "FALSE", "no"]),
    ("remote.log.copy.disable", BOOLEANS),
    ("remote.log.delete.on.disable", BOOLEANS),
    ("remote.storage.enable", BOOLEANS),
    ("retention.bytes", NUMBERS),
    ("retention.ms", NUMBERS),
    ("segment.bytes", NUMBERS),
    ("segment.index.bytes", &["3", "1024", "-1", "2147483648"]),
    ("segment.jitter.ms", NUMBERS),
    ("segment.ms", NUMBERS),
    ("unclean.leader.election.enable", BOOLEANS),
    ("no.such.config", &["1"]),
];

pub(super) fn for_records(dice: &Dice) -> Config {
    let (key, values) = dice.pick(RECORD_CONFIGS);
    (key, Some(dice.pick(values)))
}

pub(super) fn any(dice: &Dice) -> Config {
    let (key, values) = dice.mostly(dice.pick(ALL), 10, &ALL[..1]);
    (key, dice.percent(96).then(|| dice.pick(values)))
}

/// Picks a resource type and name, usually a topic.
fn resource(run: &Run<'_>, dice: &Dice) -> (i8, StrBytes) {
    let name = run.name(dice.mostly(run.any_topic(dice), 3, &[""]));
    (dice.mostly(TOPIC_RESOURCE, 5, &[0, 1, BROKER_RESOURCE]), name)
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::DescribeConfigs);
    let of = |(kind, name), keys: Option<Vec<&str>>| {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(name);
        resource.with_configuration_keys(keys.map(|keys| keys.into_iter().map(text).collect()))
    };
    let (row, resources) = match dice.below(12) {
        0 => {
            let keys = vec![dice.pick(&["num.partitions", "message.max.bytes", "num.io.threads", "node.id"])];
            let broker = (BROKER_RESOURCE, text(dice.pick(&["1", "1", "2", ""])));
            (Some("broker-configs"), vec![of(broker, Some(keys))])
        }
        1 => (
            None,
            vec![of(
                (GROUP_RESOURCE, run.name(GROUPS[0])),
                Some(vec!["consumer.session.timeout.ms"]),
            )],
        ),
        2 => (
            None,
            vec![of((BROKER_RESOURCE, text("1")), Some(TRANSACTION_CONFIGS.to_vec()))],
        ),
        _ => {
            let mut resources = dice.few(|| resource(run, dice));
            resources.retain(|(kind, name)| *kind == TOPIC_RESOURCE || !name.is_empty());
            let keys = dice.mostly(Some(dice.few(|| any(dice).0)), 30, &[None, Some(Vec::new())]);
            (
                None,
                resources
                    .into_iter()
                    .map(|resource| of(resource, keys.clone()))
                    .collect(),
            )
        }
    };
    let request = kafka::DescribeConfigsRequest::default()
        .with_resources(resources)
        .with_include_synonyms(dice.percent(25))
        .with_include_documentation(version >= 3 && dice.percent(15));
    run.call(To::Broker(1), version, &request);
    run.accept("config-synonyms", "synonyms");
    run.accept_if_newer("config-flags", "consumer.session.timeout.ms/config_source");
    if request.resources.iter().any(|of| of.resource_type == BROKER_RESOURCE) {
        run.accept("broker-configs", "read_only");
        run.accept("broker-configs", "config_type");
    }
    if let Some(row) = row {
        run.accept(row, "");
    }
}

/// Reads back the configs that a request tried to change.
fn describe_changed(run: &mut Run<'_>, dice: &Dice, topic: StrBytes, keys: Vec<StrBytes>) {
    run.cluster.await_metadata();
    let resource = DescribeConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(topic);
    let request =
        kafka::DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(Some(keys))]);
    run.call(any_broker(dice), 4, &request);
}

/// Changes a config of a topic that has records.
pub(super) fn alter_for_records(run: &mut Run<'_>, dice: &Dice) {
    let (key, value) = for_records(dice);
    let resource = (TOPIC_RESOURCE, run.name(run.partition(dice).0));
    send_changes(
        run,
        dice,
        vec![(resource, vec![((key, value), dice.mostly(0, 20, &[1]))])],
    );
}

pub(super) fn alter(run: &mut Run<'_>, dice: &Dice) {
    let change = || (any(dice), dice.mostly(0, 35, &[1, 2, 3]));
    let mut resources = dice.few(|| (resource(run, dice), dice.few(change)));
    // Never change the broker resource with an empty name: it stands for all brokers, which other sequences share.
    resources.retain(|((kind, name), _)| *kind != BROKER_RESOURCE || !name.is_empty());
    send_changes(run, dice, resources);
}

/// Changes the configs of a group, and reads them back.
pub(super) fn alter_group(run: &mut Run<'_>, dice: &Dice) {
    const KEYS: [&str; 2] = ["consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"];
    const VALUES: [&str; 8] = ["50000", " 50000", "44999", "1200001", "6000", "15000", "4999", "soon"];
    let name: StrBytes = run.name(dice.mostly(GROUPS[0], 8, &[""]));
    let changes = dice.few(|| {
        let key = dice.mostly(dice.pick(&KEYS), 8, &["no.such.config"]);
        let config = incremental::AlterableConfig::default().with_name(text(key));
        config
            .with_value(Some(text(dice.pick(&VALUES))))
            .with_config_operation(dice.mostly(0, 25, &[1, 1, 2]))
    });
    let resource = incremental::AlterConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(name.clone())
        .with_configs(changes);
    let request = kafka::IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let version = run.version(dice, ApiKey::IncrementalAlterConfigs);
    run.call(any_broker(dice), version, &request.with_validate_only(dice.percent(15)));
    run.cluster.await_metadata();
    let resource = DescribeConfigsResource::default()
        .with_resource_type(GROUP_RESOURCE)
        .with_resource_name(name)
        .with_configuration_keys(Some(KEYS.map(text).into()));
    let request = kafka::DescribeConfigsRequest::default().with_resources(vec![resource]);
    run.call(any_broker(dice), 4, &request);
    run.accept_if_newer("config-flags", "consumer.session.timeout.ms/config_source");
}

/// A resource's type and name, and its configs with their operations.
type Changes = ((i8, StrBytes), Vec<(Config, i8)>);

fn send_changes(run: &mut Run<'_>, dice: &Dice, resources: Vec<Changes>) {
    let resources = resources.into_iter().map(|((kind, name), changes)| {
        let configs = changes.into_iter().map(|((key, value), operation)| {
            let config = incremental::AlterableConfig::default().with_name(text(key));
            config.with_value(value.map(text)).with_config_operation(operation)
        });
        let resource = incremental::AlterConfigsResource::default().with_resource_type(kind);
        resource.with_resource_name(name).with_configs(configs.collect())
    });
    let request = kafka::IncrementalAlterConfigsRequest::default()
        .with_resources(resources.collect())
        .with_validate_only(dice.percent(15));
    let version = run.version(dice, ApiKey::IncrementalAlterConfigs);
    run.call(any_broker(dice), version, &request);
    if let Some(first) = request.resources.into_iter().next() {
        let keys = first.configs.into_iter().map(|config| config.name).collect();
        describe_changed(run, dice, first.resource_name, keys);
    }
}

pub(super) fn replace(run: &mut Run<'_>, dice: &Dice) {
    let configs = dice.few(|| {
        let (key, value) = any(dice);
        legacy::AlterableConfig::default()
            .with_name(text(key))
            .with_value(value.map(text))
    });
    let keys = configs.iter().map(|config| config.name.clone());
    let keys = keys.chain(RECORD_CONFIGS.iter().map(|(key, _)| text(key))).collect();
    let name: StrBytes = run.name(run.any_topic(dice));
    let resource = legacy::AlterConfigsResource::default()
        .with_resource_type(dice.mostly(TOPIC_RESOURCE, 5, &[0, BROKER_RESOURCE]))
        .with_resource_name(name.clone())
        .with_configs(configs);
    let request = kafka::AlterConfigsRequest::default()
        .with_resources(vec![resource])
        .with_validate_only(dice.percent(15));
    let version = run.version(dice, ApiKey::AlterConfigs);
    run.call(any_broker(dice), version, &request);
    describe_changed(run, dice, name, keys);
}
