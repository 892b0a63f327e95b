//! Warns about a deployment that has too few brokers for its own replication factors.

use sim_scenario::scenario::Scenario;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::is_broker;
use crate::file::File;
use crate::message::Message;
use crate::source::ConfiguredBy;
use crate::variables;

/// Warnings that say how to fix the deployment. The scenario's own lint notes only say how to change the scenario.
pub(crate) fn warnings(scenario: &Scenario, files: &[File]) -> Vec<Message> {
    let Some(broker) = files.iter().find(|file| file.kind == Kind::Broker && is_broker(file)) else {
        return Vec::new();
    };
    let brokers = scenario.cluster.brokers;
    let config = &scenario.cluster.config;
    let factors = [
        (
            "offsets.topic.replication.factor",
            Some(config.offsets_topic_replication_factor),
            "no consumer can join a group",
        ),
        (
            "transaction.state.log.replication.factor",
            scenario
                .has_transactions()
                .then_some(config.transaction_state_log_replication_factor),
            "no transaction can begin",
        ),
        (
            "default.replication.factor",
            Some(config.default_replication_factor),
            "no topic can be created automatically",
        ),
    ];
    let mut warnings = Vec::new();
    for (key, replicas, effect) in factors {
        let Some(replicas) = replicas.filter(|replicas| u32::from(*replicas) > brokers) else {
            continue;
        };
        let is_default = files.iter().all(|file| file.kept(key).is_none());
        let is_unknown = is_default && (broker.configured_by == ConfiguredBy::Unknown || broker.text(key).is_some());
        let text = if is_unknown {
            format!("the files do not tell this broker's `{key}`; with Kafka's default of {replicas}, {effect}")
        } else {
            let cause = if is_default { "the default of " } else { "" };
            format!("{effect} in the real deployment: {cause}`{key}` needs {replicas} brokers, and it has {brokers}")
        };
        let remedy = match broker.configured_by {
            ConfiguredBy::Variables(prefix) => {
                let name = variables::name_of(prefix, key);
                format!("set `{name}={brokers}` in each broker's `environment`")
            }
            ConfiguredBy::Command => format!("start each broker with `--override {key}={brokers}`"),
            ConfiguredBy::File | ConfiguredBy::Cluster => {
                format!("set `{key}` to {brokers} in the brokers' configuration")
            }
            ConfiguredBy::Unknown => {
                format!("make sure that the brokers' properties file has `{key}={brokers}`, add it with `--from`")
            }
        };
        warnings.push(Message::new(
            broker.location_of(key),
            text,
            format!("{remedy}, and import again"),
        ));
    }
    warnings
}

/// Drops the replication factors that exceed the broker count, with which a Compose service would fail to create its
/// topics.
pub(crate) fn limit_topics(brokers: u32, files: &mut [File]) {
    for file in files.iter_mut().filter(|file| file.is_scripted_topic()) {
        if file.size.replicas.take_if(|replicas| *replicas > brokers).is_some() {
            let hint = "the deployment has too few brokers to create this topic";
            file.left_out
                .push(Message::new(&file.path, "left out the replication factor", hint));
        }
    }
}
