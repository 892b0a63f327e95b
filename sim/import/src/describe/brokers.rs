//! Builds the settings of the brokers named in the tools' output, layered over their settings from other files.

use std::collections::BTreeMap;

use broker_core::types::TopicName;
use reports::numbers::counted;
use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::description::Description;
use crate::cluster::{RACK, ROLES};
use crate::message::Message;
use crate::properties::{Property, overlay};
use crate::source::{ConfiguredBy, Found, Settings, Size};
use crate::storage::Storage;
use crate::version;

const MAX_BROKERS: usize = 100;
const ELR_VERSION: &str = "eligible.leader.replicas.version";
const OFFSETS_REPLICAS: &str = "offsets.topic.replication.factor";

/// Each internal topic, with the prefix of the brokers' settings for it.
const INTERNAL_TOPICS: [(&str, &str); 3] = [
    (TopicName::CONSUMER_OFFSETS, "offsets.topic"),
    (TopicName::TRANSACTION_STATE, "transaction.state.log"),
    (TopicName::SHARE_GROUP_STATE, "share.coordinator.state.topic"),
];

/// Racks by broker id.
pub(super) type Racks = BTreeMap<u32, String>;

/// Each broker's settings and storage according to the other files, by broker id.
type Deployed = BTreeMap<u32, (Vec<Property>, Storage)>;

/// Adds the brokers' settings to `found`. `path` is cited as the origin of values that come from no particular line.
pub(super) fn add(description: &Description<'_>, path: &str, found: &mut Found) -> Result<Racks, Message> {
    if let Some(excess) = description.brokers.values().nth(MAX_BROKERS) {
        let text = format!("the outputs name more than {MAX_BROKERS} brokers, which is the limit of a trial");
        return Err(excess.line.message(text, "describe only some topics, with `--topic`"));
    }
    found.shows_brokers |= description.brokers.values().any(|broker| broker.listing.is_some());
    let mut configs = take_deployed(description, found)?;
    for (id, (config, storage)) in &mut configs {
        overlay(config, description.defaults.properties());
        if let Some(broker) = description.brokers.get(id) {
            broker.config.apply_to(config);
            storage.used = broker.storage.used;
            storage.is_offline = broker.storage.is_offline;
        }
        overlay(config, &internal_sizes(description));
    }
    // A file without a broker id applies to all brokers, so drop its settings that any broker shows as unset.
    for node in found.settings.iter_mut().filter(|node| is_broker(node)) {
        for broker in description.brokers.values() {
            node.properties
                .retain(|property| !broker.config.unset.contains(&property.name));
        }
    }
    let mut brokers = Vec::from_iter(configs.into_iter().map(|(id, (config, storage))| Settings {
        storage,
        ..broker(path, Some(id), config)
    }));
    if description.has_replicas() {
        if description.brokers.values().any(|broker| broker.listing.is_none()) {
            let count = counted(brokers.len() as u64, "broker");
            found
                .assumed
                .push(format!("the cluster has only the {count} that the outputs name"));
        }
        fill_gaps(description, path, &mut brokers, found);
    } else if let [only] = &mut brokers[..] {
        // The config of a single broker, like a single properties file, does not reveal the size of the cluster.
        only.size.instances = None;
    }
    if brokers.is_empty() && description.defaults.properties().next().is_some() {
        brokers.push(broker(path, None, description.defaults.properties().cloned().collect()));
    }
    let racks = brokers
        .iter()
        .filter_map(|broker| Some((*broker.node_ids.first()?, broker.text(RACK)?.to_owned())));
    let racks = racks.collect();
    // Insert these first, because the first node wins when nodes disagree.
    found.settings.splice(..0, brokers);
    Ok(racks)
}

fn broker(path: &str, id: Option<u32>, properties: Vec<Property>) -> Settings {
    Settings {
        title: id.map_or_else(|| path.to_owned(), |id| format!("{path}, broker {id}")),
        kinds: vec![Kind::Broker],
        properties,
        size: Size {
            instances: id.is_some().then_some(1),
            ..Size::default()
        },
        node_ids: Vec::from_iter(id),
        configured_by: ConfiguredBy::Cluster,
        ..Settings::default()
    }
}

fn is_broker(node: &Settings) -> bool {
    node.kinds == [Kind::Broker] && node.text(ROLES).is_none_or(|roles| roles.contains("broker"))
}

/// Removes the deployed brokers from `found`, and returns their settings. Those without ids get the described ids, in
/// order.
fn take_deployed(description: &Description<'_>, found: &mut Found) -> Result<Deployed, Message> {
    let mut configs = BTreeMap::new();
    if description.brokers.is_empty() {
        return Ok(configs);
    }
    let stated_ids = |node: &Settings| {
        let id = node
            .text("node.id")
            .or(node.text("broker.id"))
            .and_then(|id| id.parse().ok());
        id.map_or_else(|| node.node_ids.clone(), |id| vec![id])
    };
    let mut deployed = Vec::from_iter(found.settings.extract_if(.., |node| {
        is_broker(node) && (node.size.instances > Some(0) || !stated_ids(node).is_empty())
    }));
    deployed.sort_by_key(|node| stated_ids(node).is_empty());
    for node in deployed {
        let mut ids = stated_ids(&node);
        let count = node.size.instances.unwrap_or(1) as usize;
        if ids.is_empty() {
            ids.extend(
                description
                    .brokers
                    .keys()
                    .filter(|id| !configs.contains_key(*id))
                    .take(count),
            );
        }
        if ids.len() < count {
            let hint = "add the output of `kafka-configs --describe --entity-type brokers --all`";
            return Err(Message::new(
                node.title,
                "this has more brokers than the outputs name",
                hint,
            ));
        }
        configs.extend(ids.into_iter().map(|id| (id, (node.properties.clone(), node.storage))));
    }
    for id in description.brokers.keys() {
        configs.entry(*id).or_default();
    }
    Ok(configs)
}

/// Broker settings derived from the internal topics' actual partition counts and replication factors, which a topic
/// keeps even if the brokers' settings have changed since.
fn internal_sizes(description: &Description<'_>) -> Vec<Property> {
    let mut sizes = Vec::new();
    for (name, prefix) in INTERNAL_TOPICS {
        if let Some(topic) = description.topics.get(name)
            && let Some(replicas) = topic.replicas.first()
        {
            for (key, count) in [
                ("num.partitions", topic.replicas.len()),
                ("replication.factor", replicas.len()),
            ] {
                sizes.push(Property {
                    written: name.to_owned(),
                    how: Provenance::Translated,
                    ..topic.line.property(&format!("{prefix}.{key}"), &count.to_string())
                });
            }
        }
    }
    sizes
}

/// Adds the settings that no file shows, and whose defaults would not fit the cluster.
fn fill_gaps(description: &Description<'_>, path: &str, brokers: &mut [Settings], found: &mut Found) {
    let stated = |key| brokers.iter().chain(&found.settings).find_map(|node| node.text(key));
    let voters = stated("controller.quorum.voters").unwrap_or_default().split(',');
    let voters = Vec::from_iter(voters.filter_map(|voter| voter.split_once('@')?.0.trim().parse::<u32>().ok()));
    let mut common = Vec::new();
    if stated(OFFSETS_REPLICAS).is_none() {
        let replicas = brokers.len().min(3);
        common.push((OFFSETS_REPLICAS, replicas.to_string()));
        found.assumed.push(format!(
            "__consumer_offsets has {}",
            counted(replicas as u64, "replica")
        ));
    }
    let is_ruled_out = description.lacks_min_isr && !description.shows_elr && stated(ELR_VERSION).is_none();
    if description.has_elr_column && (is_ruled_out || version::older_product(found).is_some()) {
        common.push((ELR_VERSION, "0".to_owned()));
    } else if !description.has_elr_column {
        common.push((ELR_VERSION, "0".to_owned()));
        found
            .assumed
            .push("eligible leader replicas are off, as the outputs show none".to_owned());
    } else if !description.shows_elr && stated(ELR_VERSION).is_none() {
        found.assumed.push("eligible leader replicas are on".to_owned());
    }
    let assumed = |key, value: &str| Property {
        how: Provenance::Assumed,
        ..Property::implied(format!("assumed for {path}"), key, value)
    };
    for broker in brokers {
        broker
            .properties
            .extend(common.iter().map(|(key, value)| assumed(key, value)));
        if broker.text(ROLES).is_none() {
            let is_voter = voters.contains(&broker.node_ids[0]);
            broker
                .properties
                .push(assumed(ROLES, if is_voter { "broker,controller" } else { "broker" }));
        }
    }
}
