//! The described topics and groups as the settings of topics and consumers.

use broker_core::types::TopicName;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::librdkafka::Client;

use super::description::{Description, Group};
use crate::message::some_of;
use crate::properties::Property;
use crate::source::{ConfiguredBy, Found, Settings};

/// Removes or changes what a scenario cannot have, and says so.
pub(super) fn adapt(description: &mut Description<'_>, found: &mut Found) {
    let is_reserved = |name: &str| name.starts_with("__") && !TopicName::from(name).is_internal();
    let has_replicas = description.topics.values().any(|topic| !topic.replicas.is_empty());
    let mut uneven = Vec::new();
    let mut missing = Vec::new();
    for (&name, topic) in &mut description.topics {
        let fewest = topic.replicas.iter().map(Vec::len).min().unwrap_or(0);
        if is_reserved(name) {
            let why = "a scenario's topics cannot start with `__`";
            found.leave_out(&topic.line.location(), &format!("`{name}`"), why);
        } else if topic.replicas.iter().any(|replicas| replicas.len() > fewest) {
            topic.replicas.iter_mut().for_each(|replicas| replicas.truncate(fewest));
            uneven.push(name);
        } else if has_replicas && topic.replicas.is_empty() {
            missing.push(name);
        }
    }
    if let Some(names) = some_of(&uneven) {
        let why = "a topic's partitions have equally many in a trial, so each gets as few as the weakest has";
        found.leave_out(
            &description.topics[uneven[0]].line.location(),
            &format!("replicas of {names}"),
            why,
        );
        found
            .assumed
            .push(format!("all partitions of {names} have as few replicas as the weakest"));
    }
    if let Some(names) = some_of(&missing) {
        let text = format!("the output of `kafka-topics` lacks {names}");
        let hint = "it may be truncated; give that of all topics, or check the assumed replicas";
        found
            .left_out
            .push(description.topics[missing[0]].line.message(text, hint));
    }
    description.retain_topics(|name| !is_reserved(name));
    description.groups.retain(|name, group| {
        let is_unknown = group.topics.is_empty() && group.members > 0;
        group.topics.retain(|topic| !topic.starts_with("__"));
        let is_kept = is_unknown || !group.topics.is_empty();
        if !is_kept {
            found.notes.push(format!(
                "{}: skipped the group {name}, which reads none of your topics",
                group.line.location()
            ));
        }
        is_kept
    });
}

pub(super) fn add(description: Description<'_>, found: &mut Found) {
    assume(&description, found);
    for (name, topic) in description.topics {
        let mut settings = take(found, Kind::Topic, |settings| settings.name == name);
        settings.title = topic.line.location();
        name.clone_into(&mut settings.name);
        settings.configured_by = ConfiguredBy::Cluster;
        topic.config.apply_to(&mut settings.properties);
        if let Some(replicas) = topic.replicas.first() {
            settings.size.partitions = Some(topic.partitions);
            settings.size.replicas = Some(replicas.len() as u32);
        } else if topic.partitions > 0 {
            settings.size.partitions = settings.size.partitions.max(Some(topic.partitions));
        }
        settings.assignment = topic.replicas;
        found.settings.push(settings);
    }
    for (name, group) in description.groups {
        let mut settings = take(found, Kind::Consumer, |settings| {
            settings.text("group.id") == Some(name)
        });
        if settings.properties.is_empty() {
            settings.client = Some(Client::Java);
            settings.title = group.line.location();
        }
        name.clone_into(&mut settings.name);
        let mut shown = consumer_config(name, &group, found);
        // The application's own file has the spelling of its client library.
        shown.retain(|property| settings.text(&property.name).is_none());
        settings.properties.extend(shown);
        settings.size.instances = Some(group.members.max(1));
        settings.topics = group.topics.into_iter().map(str::to_owned).collect();
        found.settings.push(settings);
    }
}

/// Takes the settings that another file has for the same topic or group, or else returns blank ones.
fn take(found: &mut Found, kind: Kind, is_same: impl Fn(&Settings) -> bool) -> Settings {
    match found
        .settings
        .iter()
        .position(|settings| settings.kinds.contains(&kind) && is_same(settings))
    {
        Some(index) => found.settings.remove(index),
        None => Settings {
            kinds: vec![kind],
            configured_by: ConfiguredBy::Cluster,
            ..Settings::default()
        },
    }
}

fn consumer_config(name: &str, group: &Group<'_>, found: &mut Found) -> Vec<Property> {
    let mut config = vec![("group.id", name)];
    let is_consumer_protocol = group.has_epochs || group.assignor == Some("uniform");
    if is_consumer_protocol {
        config.push(("group.protocol", "consumer"));
    }
    match (group.assignor, is_consumer_protocol) {
        (Some(assignor @ ("uniform" | "range")), true) => config.push(("group.remote.assignor", assignor)),
        (Some(assignor @ ("range" | "roundrobin" | "sticky" | "cooperative-sticky")), false) => {
            config.push(("partition.assignment.strategy", assignor));
        }
        (Some(_), _) => {
            let why = "Trial does not model it, and uses the default";
            found.leave_out(&group.line.location(), &format!("the assignor of `{name}`"), why);
        }
        (None, _) => {}
    }
    if group.has_static_members {
        config.push(("group.instance.id", "member"));
    }
    config
        .into_iter()
        .map(|(key, value)| group.line.property(key, value))
        .collect()
}

fn assume(description: &Description<'_>, found: &mut Found) {
    let degraded = description.topics.iter().filter(|(_, topic)| topic.is_degraded);
    if let Some(names) = some_of(&Vec::from_iter(degraded.map(|(name, _)| *name))) {
        found.assumed.push(format!(
            "the replicas of {names} have caught up, and their moves have ended"
        ));
    }
    let idle = description.groups.iter().filter(|(_, group)| group.members == 0);
    if let Some(names) = some_of(&Vec::from_iter(idle.map(|(name, _)| *name))) {
        found
            .assumed
            .push(format!("groups without active members have one: {names}"));
    }
}
