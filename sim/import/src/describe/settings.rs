//! Adapts a description to what a scenario supports, and converts its topics to settings.

use broker_core::types::TopicName;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::consumers;
use super::description::{Description, Partition};
use super::merge::take;
use crate::message::some_of;
use crate::source::{ConfiguredBy, Found};

/// A topic with this many replicas survives any single failure.
const SAFE_REPLICAS: usize = 3;

/// Removes or changes what a scenario does not support, and reports each change.
pub(super) fn adapt(description: &mut Description<'_>, found: &mut Found) {
    let is_reserved = |name: &str| name.starts_with("__") && !TopicName::from(name).is_internal();
    let has_replicas = description.has_replicas();
    let mut uneven = Vec::new();
    let mut missing = Vec::new();
    for (&name, topic) in &mut description.topics {
        let fewest = topic.replicas.iter().map(Vec::len).min().unwrap_or(0);
        if is_reserved(name) {
            let why = "a scenario's topics cannot start with `__`";
            let (location, what) = (topic.line.location(), format!("`{name}`"));
            if fewest < SAFE_REPLICAS || topic.state.iter().any(Partition::is_degraded) {
                found.leave_out(&location, &what, why);
            } else {
                found.leave_out_harmless(&location, &what, why);
            }
        } else if topic.replicas.iter().any(|replicas| replicas.len() > fewest) {
            topic.replicas.iter_mut().for_each(|replicas| replicas.truncate(fewest));
            uneven.push(name);
        } else if has_replicas && topic.replicas.is_empty() {
            missing.push(name);
        }
    }
    if let Some(names) = some_of(&uneven) {
        let why = "a topic's partitions have equally many in a trial, so each gets as few as the weakest has";
        found.leave_out_harmless(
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
        let running = topic.replicas.first().map_or(0, Vec::len);
        if let Some(stated) = settings.size.replicas.filter(|stated| (*stated as usize) < running) {
            let what = format!("its replication factor of {stated}, as the running topic has {running}");
            let why = format!("a new deployment would be weaker, so write {running} there");
            found.leave_out(&settings.title, &what, &why);
        }
        // Keep another file as the origin if only a group's table names the topic, since that table does not state the
        // topic's size.
        if !topic.replicas.is_empty() || settings.title.is_empty() {
            settings.title = topic.line.location();
        }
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
        consumers::add(name, group, found);
    }
}

fn assume(description: &Description<'_>, found: &mut Found) {
    let moving = description
        .topics
        .iter()
        .filter(|(_, topic)| topic.state.iter().any(|partition| partition.is_moving));
    if let Some(names) = some_of(&Vec::from_iter(moving.map(|(name, _)| *name))) {
        found
            .assumed
            .push(format!("the reassignments of {names} have ended when a trial begins"));
    }
    // The `Configs:` field of `kafka-topics` omits broker settings that are given in hours or minutes, such as
    // `log.retention.hours`.
    let is_listed = description.brokers.values().any(|broker| broker.listing.is_some());
    let has_file = found.settings.iter().any(|node| {
        node.kinds == [Kind::Broker]
            && node
                .properties
                .iter()
                .any(|property| property.name.starts_with("log.retention.") || property.name.starts_with("log.roll."))
    });
    let hidden = description.topics.iter().filter(|(name, topic)| {
        let is_shown = topic.config.text("retention.ms").is_some() || topic.config.unset.contains("retention.ms");
        !name.starts_with("__") && topic.config.is_complete && !is_shown
    });
    if !is_listed
        && !has_file
        && let Some(names) = some_of(&Vec::from_iter(hidden.map(|(name, _)| *name)))
    {
        found.assumed.push(format!(
            "retention.ms is 7 days for {names}: `kafka-topics` hides the brokers' retention and segment times \
             in hours or minutes"
        ));
    }
    let idle = description.groups.iter().filter(|(_, group)| group.members == 0);
    if let Some(names) = some_of(&Vec::from_iter(idle.map(|(name, _)| *name))) {
        found
            .assumed
            .push(format!("groups without active members have one: {names}"));
    }
}
