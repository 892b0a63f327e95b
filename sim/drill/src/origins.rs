//! Tracks the origin of each value in an imported scenario, and finds the operations that would change a value that was
//! only assumed.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::BrokerConfig;
use sim_import::patch::REPLICAS;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::described::{Origin, Provenance};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::librdkafka::are_synonyms;

use crate::clients;
use crate::layout::{OFFSETS, SHARE_STATE, TRANSACTIONS};
use crate::operation::{Operation, Setting};
use crate::results::{Imported, Procedure};

pub(crate) const MIN_ISR: &str = "min.insync.replicas";

#[derive(Clone, Copy)]
pub(crate) enum Owner<'a> {
    Brokers,
    Topic(&'a str),
    Client(&'a str),
}

/// The broker setting that provides the default for a topic's setting.
pub(crate) fn default_key(topic: &str, setting: &str) -> Option<&'static str> {
    Some(match (topic, setting) {
        (OFFSETS, REPLICAS) => "offsets.topic.replication.factor",
        (TRANSACTIONS, REPLICAS) => "transaction.state.log.replication.factor",
        (TRANSACTIONS, MIN_ISR) => "transaction.state.log.min.isr",
        (SHARE_STATE, REPLICAS) => "share.coordinator.state.topic.replication.factor",
        (SHARE_STATE, MIN_ISR) => "share.coordinator.state.topic.min.isr",
        (TRANSACTIONS | SHARE_STATE, _) => return None,
        (_, REPLICAS) => "default.replication.factor",
        (_, MIN_ISR) => MIN_ISR,
        (_, "unclean.leader.election.enable") => "unclean.leader.election.enable",
        (_, "retention.ms") => "log.retention.ms",
        (_, "retention.bytes") => "log.retention.bytes",
        (_, "segment.bytes") => "log.segment.bytes",
        _ => return None,
    })
}

/// The origin entry for a setting. With `None`, the entry that covers all the owner's other settings.
fn entry<'a>(scenario: &'a Scenario, owner: Owner<'_>, setting: Option<&str>) -> Option<&'a Origin> {
    scenario.described.origins.iter().find(|origin| {
        let client = origin.producer.as_deref().or(origin.consumer.as_deref());
        let is_theirs = match owner {
            Owner::Brokers => origin.topic.is_none() && client.is_none(),
            Owner::Topic(name) => origin.topic.as_deref() == Some(name),
            Owner::Client(name) => client == Some(name),
        };
        let is_setting = match (origin.setting.as_deref(), setting, client) {
            (Some(recorded), Some(setting), Some(_)) if origin.producer.is_some() => {
                are_synonyms(Kind::Producer, recorded, setting)
            }
            (Some(recorded), Some(setting), Some(_)) => are_synonyms(Kind::Consumer, recorded, setting),
            (recorded, ..) => recorded == setting,
        };
        is_theirs && is_setting
    })
}

/// How a setting got its value, or `None` if the scenario does not say, for example because it was written by hand.
pub(crate) fn how(scenario: &Scenario, owner: Owner<'_>, setting: &str) -> Option<Provenance> {
    if let Some(origin) = entry(scenario, owner, Some(setting)) {
        return Some(origin.how);
    }
    let how = match (entry(scenario, owner, None), owner) {
        (Some(others), _) => others.how,
        (None, Owner::Topic(topic @ (OFFSETS | TRANSACTIONS | SHARE_STATE))) => {
            return match self::how(scenario, Owner::Brokers, default_key(topic, setting)?)? {
                Provenance::Assumed => Some(Provenance::Assumed),
                _ => Some(Provenance::Inherited),
            };
        }
        (None, _) => return None,
    };
    // An import gives assumed settings their default values, so any other value must have been set by the user since.
    let config = &scenario.cluster.config;
    let is_edited = match owner {
        Owner::Brokers => {
            let value = |config: &BrokerConfig| serde_json::to_value(config).ok()?.get(setting).cloned();
            value(config) != value(&BrokerConfig::of(config.version))
        }
        Owner::Topic(_) => false,
        Owner::Client(name) => scenario.producers.iter().any(|producers| {
            producers.name == name
                && (!producers.assumed_settings || producers.config.acks != clients::defaults(&producers.config).acks)
        }),
    };
    Some(if how == Provenance::Assumed && is_edited {
        Provenance::Stated
    } else {
        how
    })
}

/// Whether the imported files included the brokers' settings, so that their defaults are known rather than assumed.
pub(crate) fn shows_brokers(scenario: &Scenario) -> bool {
    entry(scenario, Owner::Brokers, None).is_none_or(|others| others.how != Provenance::Assumed)
}

pub(crate) fn is_made_up(scenario: &Scenario, topic: &str) -> bool {
    entry(scenario, Owner::Topic(topic), Some("name")).is_some_and(|origin| origin.how == Provenance::Assumed)
}

/// Marks a topic as added by the drill, so that no operation refers to it.
pub(crate) fn set_made_up(scenario: &mut Scenario, topic: &str) {
    let origin = Origin {
        topic: Some(topic.to_owned()),
        setting: Some("name".to_owned()),
        how: Provenance::Assumed,
        ..Origin::default()
    };
    scenario.described.origins.push(origin);
}

/// The imported files, for which a runbook has a patch.
pub(crate) fn files(scenario: &Scenario) -> Option<Imported> {
    let imported = scenario.described.imported.clone()?;
    let clients = |name: fn(&Origin) -> &Option<String>| {
        let owners = scenario
            .described
            .origins
            .iter()
            .filter(|origin| origin.setting.is_none());
        BTreeMap::from_iter(owners.filter_map(|origin| name(origin).clone().zip(origin.at.clone())))
    };
    Some(Imported {
        folder: imported.folder,
        files: imported.files,
        profiles: imported.profiles,
        producers: clients(|origin| &origin.producer),
        consumers: clients(|origin| &origin.consumer),
    })
}

/// The source location of the value that an operation changes, such as `KAFKA_MIN_INSYNC_REPLICAS in compose.yml:12`.
///
/// Settings that the `cause` text names are preferred, since the others only accompany them.
pub(crate) fn trace(scenario: &Scenario, operation: &Operation, cause: &str) -> Option<String> {
    let (owner, mut names) = changed_values(operation)?;
    names.sort_by_key(|name| !cause.contains(name));
    let location = |owner, setting: &str| {
        let origin = entry(scenario, owner, Some(setting)).filter(|origin| origin.how != Provenance::Assumed)?;
        Some(match (&origin.name, origin.at.as_ref()?) {
            (Some(name), at) => format!("{name} in {at}"),
            (None, at) => at.clone(),
        })
    };
    if let Some(location) = names.iter().find_map(|name| location(owner, name)) {
        return Some(location);
    }
    let first = names.first()?;
    match (owner, how(scenario, owner, first)?) {
        (Owner::Topic(topic), how) if how != Provenance::Stated => {
            let key = default_key(topic, first)?;
            let source = match location(Owner::Brokers, key) {
                Some(location) => format!("from the brokers: {location}"),
                None if how == Provenance::Assumed && !shows_brokers(scenario) => return Some("assumed".to_owned()),
                None => format!("from Kafka's default of {key}"),
            };
            Some(match how {
                _ if is_made_up(scenario, topic) => format!("an example of a new topic, {source}"),
                Provenance::Assumed => format!("assumed {source}"),
                _ => format!("inherited {source}"),
            })
        }
        (_, Provenance::Assumed) => Some("assumed".to_owned()),
        _ => None,
    }
}

/// The owner and the names of the values that an operation changes. A change of code has an empty name.
fn changed_values(operation: &Operation) -> Option<(Owner<'_>, Vec<&str>)> {
    fn names(settings: &[Setting]) -> Vec<&str> {
        settings.iter().map(|setting| setting.name.as_str()).collect()
    }
    Some(match operation {
        Operation::Reassign { topic, .. } => (Owner::Topic(topic), vec![REPLICAS]),
        Operation::AlterTopic { topic, settings } => (Owner::Topic(topic), names(settings)),
        Operation::ConfigureNodes { settings } => (Owner::Brokers, names(settings)),
        Operation::Deploy { service, members, .. } if members.is_some() => (Owner::Client(service), vec!["count"]),
        Operation::Deploy { service, settings, .. } if settings.is_empty() => (Owner::Client(service), vec![""]),
        Operation::Deploy { service, settings, .. } => (Owner::Client(service), names(settings)),
        _ => return None,
    })
}

/// Removes the operations on topics that do not exist, and sets apart those that would change only assumed values.
pub(crate) fn withhold(scenario: &Scenario, procedure: &mut Procedure) {
    let operations = &mut procedure.operations;
    operations.retain(|operation| operation.topic().is_none_or(|topic| !is_made_up(scenario, topic)));
    let is_assumed = |operation: &Operation| {
        changed_values(operation).is_some_and(|(owner, names)| {
            names
                .iter()
                .all(|name| how(scenario, owner, name) == Some(Provenance::Assumed))
        })
    };
    // If a topic's reassignment is withheld, so are its other changes, which rely on the new replicas.
    let moves = operations
        .iter()
        .filter(|operation| matches!(operation, Operation::Reassign { .. }) && is_assumed(operation));
    let unknown = BTreeSet::from_iter(moves.filter_map(Operation::topic).map(str::to_owned));
    let withheld = operations.extract_if(.., |operation| {
        is_assumed(operation) || operation.topic().is_some_and(|topic| unknown.contains(topic))
    });
    procedure.withheld.extend(withheld);
}
