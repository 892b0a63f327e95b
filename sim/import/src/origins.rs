//! Records where the values of the brokers, topics and clients came from, as entries of `described.origins`.
//!
//! The first entry of each owner (the brokers, a topic or a client) gives the origin of all its values that have no
//! entry of their own.

use sim_scenario::scenario::described::{Origin, Provenance};
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::Cluster;
use crate::file::{File, KeptSetting};
use crate::source::ConfiguredBy;

pub(crate) fn of_brokers(cluster: &Cluster, are_shown: bool) -> Vec<Origin> {
    with_settings(&owner(are_shown), &cluster.config)
}

/// The origins of a topic's values. `has_default_factor` is true if the brokers' default replication factor is known
/// and the topic uses it.
pub(crate) fn of_topic(name: &str, file: Option<&File>, shows_brokers: bool, has_default_factor: bool) -> Vec<Origin> {
    let mut owner = owner(shows_brokers || file.is_some_and(|file| !file.assignment.is_empty()));
    owner.topic = Some(name.to_owned());
    let Some(file) = file else {
        let made_up = ["name", "replication_factor"].map(|key| entry(&owner, key, Provenance::Assumed, None));
        return [&[owner][..], &made_up].concat();
    };
    let (how, at) = match file.size.replicas {
        Some(_) => (Provenance::Stated, Some(file.path.clone())),
        None if file.is_declared && has_default_factor => (Provenance::Inherited, None),
        None => (Provenance::Assumed, None),
    };
    let mut origins = with_settings(&owner, &file.kept);
    origins.push(entry(&owner, "replication_factor", how, at));
    origins
}

pub(crate) fn of_client(kind: Kind, name: &str, file: Option<&File>) -> Vec<Origin> {
    // The brokers or an autoscaler reveal that a group exists, but hardly any of its members' settings.
    let client_file = file.filter(|file| !matches!(file.configured_by, ConfiguredBy::Cluster | ConfiguredBy::Unknown));
    let mut owner = owner(client_file.is_some());
    owner.at = client_file.map(|file| file.path.clone());
    match kind {
        Kind::Producer => owner.producer = Some(name.to_owned()),
        _ => owner.consumer = Some(name.to_owned()),
    }
    let mut origins = with_settings(&owner, file.map_or(&[], |file| &file.kept));
    if kind == Kind::Consumer {
        let at = file.and_then(|file| file.count_at.clone());
        let how = if at.is_some() {
            Provenance::Stated
        } else {
            Provenance::Assumed
        };
        origins.push(entry(&owner, "count", how, at));
    }
    origins
}

fn owner(is_shown: bool) -> Origin {
    Origin {
        how: if is_shown {
            Provenance::Inherited
        } else {
            Provenance::Assumed
        },
        ..Origin::default()
    }
}

fn with_settings(owner: &Origin, settings: &[KeptSetting]) -> Vec<Origin> {
    let mut origins = vec![owner.clone()];
    for kept in settings {
        // In a scenario, client settings use their library's names, and other settings use the canonical name.
        let is_client = owner.producer.is_some() || owner.consumer.is_some();
        let setting = if is_client { &kept.name } else { kept.key };
        let at = (kept.how != Provenance::Assumed).then(|| kept.location.clone());
        let mut origin = entry(owner, setting, kept.how, at);
        origin.name = (kept.written != setting).then(|| kept.written.clone());
        origins.push(origin);
    }
    origins
}

fn entry(owner: &Origin, setting: &str, how: Provenance, at: Option<String>) -> Origin {
    let mut origin = owner.clone();
    origin.setting = Some(setting.to_owned());
    origin.how = how;
    origin.at = at;
    origin
}
