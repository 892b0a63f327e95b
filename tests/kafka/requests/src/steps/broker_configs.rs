//! Steps for broker configs. All sequences share these configs, so most changes are sent with `validate_only`.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{
    self as kafka, ApiKey, alter_configs_request as legacy, incremental_alter_configs_request as incremental,
};

use crate::cluster::{BROKER_RESOURCE, BROKERS, text};
use crate::dice::Dice;
use crate::run::{Run, To};

const SET: i8 = 0;
const DELETE: i8 = 1;

const NUMBERS: &[&str] = &[
    "2",
    "2000000",
    " 2000000 ",
    "0",
    "-1",
    "-2",
    "1.5",
    "many",
    "",
    "3000000000",
];

/// Configs with valid and invalid values. The last few are read-only.
const ALL: &[(&str, &[&str])] = &[
    ("compression.type", &["gzip", "producer", "none"]),
    ("follower.replication.throttled.rate", NUMBERS),
    ("leader.replication.throttled.rate", NUMBERS),
    ("log.cleanup.policy", &["compact", "compact,delete", "none"]),
    ("log.message.timestamp.type", &["LogAppendTime", "never"]),
    ("log.retention.bytes", NUMBERS),
    ("log.retention.ms", NUMBERS),
    ("log.segment.bytes", NUMBERS),
    ("message.max.bytes", NUMBERS),
    ("min.insync.replicas", NUMBERS),
    ("unclean.leader.election.enable", &["true", "FALSE", "yes"]),
    ("no.such.config", &["1"]),
    ("auto.create.topics.enable", &["false"]),
    ("log.retention.hours", &["1"]),
    ("num.partitions", &["2"]),
];

/// Changes that do not affect other sequences.
const HARMLESS: &[(&str, &[&str])] = &[
    ("follower.replication.throttled.rate", &["4000000000", "5000000000"]),
    ("leader.replication.throttled.rate", &["4000000000", "5000000000"]),
    ("log.cleaner.backoff.ms", &["16000", "17000"]),
];

/// Picks a broker and a resource name, usually one that this broker serves. The empty name means the cluster-wide
/// default.
fn resource(dice: &Dice) -> (To, String) {
    let broker = dice.pick(&BROKERS);
    let name = dice.mostly(broker.to_string(), 45, &[String::new()]);
    (
        To::Broker(broker),
        dice.mostly(name, 8, &["1", "9", "one"].map(String::from)),
    )
}

fn config(dice: &Dice) -> (&'static str, Option<&'static str>) {
    let (key, values) = dice.pick(ALL);
    (key, dice.percent(96).then(|| dice.pick(values)))
}

fn change(key: &str, value: Option<&str>, operation: i8) -> incremental::AlterableConfig {
    incremental::AlterableConfig::default()
        .with_name(text(key))
        .with_value(value.map(text))
        .with_config_operation(operation)
}

fn request(name: &str, changes: Vec<incremental::AlterableConfig>) -> kafka::IncrementalAlterConfigsRequest {
    let resource = incremental::AlterConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(text(name))
        .with_configs(changes);
    kafka::IncrementalAlterConfigsRequest::default().with_resources(vec![resource])
}

pub(super) fn validate(run: &mut Run<'_>, dice: &Dice) {
    let (to, name) = resource(dice);
    let changes = dice.few(|| {
        let (key, value) = config(dice);
        change(key, value, dice.mostly(SET, 25, &[DELETE, DELETE, 2, 3]))
    });
    let edits_rate_as_list = changes
        .iter()
        .any(|change| change.config_operation > DELETE && change.name.ends_with(".throttled.rate"));
    let version = run.version(dice, ApiKey::IncrementalAlterConfigs);
    run.call(to, version, &request(&name, changes).with_validate_only(true));
    accept_unknown_config(run);
    if edits_rate_as_list {
        run.accept("rate-as-list", "error_code");
    }
}

pub(super) fn validate_replacement(run: &mut Run<'_>, dice: &Dice) {
    let (to, name) = resource(dice);
    let configs = dice.few(|| {
        let (key, value) = config(dice);
        legacy::AlterableConfig::default()
            .with_name(text(key))
            .with_value(value.map(text))
    });
    let resource = legacy::AlterConfigsResource::default()
        .with_resource_type(BROKER_RESOURCE)
        .with_resource_name(text(name))
        .with_configs(configs);
    let request = kafka::AlterConfigsRequest::default().with_resources(vec![resource]);
    let version = run.version(dice, ApiKey::AlterConfigs);
    run.call(to, version, &request.with_validate_only(true));
    accept_unknown_config(run);
}

/// Accepts a different error code for an unknown config. Kafka stores such a config, since a plug-in may read it.
fn accept_unknown_config(run: &mut Run<'_>) {
    if run.last().request.to_string().contains("no.such.config") {
        run.accept("broker-configs", "error_code");
    }
}

/// Sets a config for a broker, the cluster or both, describes it at both levels, and deletes it.
pub(super) fn alter(run: &mut Run<'_>, dice: &Dice) {
    let _guard = run.cluster.broker_configs.lock().expect("no other sequence has failed");
    let (broker, (key, values)) = (dice.pick(&BROKERS), dice.pick(HARMLESS));
    let (to, both) = (To::Broker(broker), [broker.to_string(), String::new()]);
    let changed = dice.pick(&[&both[..], &both[..1], &both[1..]]);
    for (name, value) in changed.iter().zip(values) {
        let version = run.version(dice, ApiKey::IncrementalAlterConfigs);
        run.call(to, version, &request(name, vec![change(key, Some(value), SET)]));
    }
    run.cluster.await_metadata();
    let resources = both.iter().map(|name| {
        DescribeConfigsResource::default()
            .with_resource_type(BROKER_RESOURCE)
            .with_resource_name(text(name))
            .with_configuration_keys(Some(vec![text(key)]))
    });
    let describe = kafka::DescribeConfigsRequest::default().with_resources(resources.collect());
    run.call(to, run.version(dice, ApiKey::DescribeConfigs), &describe);
    run.accept_if_newer("config-flags", "throttled.rate/read_only");
    for name in changed {
        run.call(to, 1, &request(name, vec![change(key, None, DELETE)]));
    }
}
