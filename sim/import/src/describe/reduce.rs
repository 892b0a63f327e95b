//! Reduces a large cluster to representative topics, partitions and groups.
//!
//! Topics, partitions and groups are each sorted into kinds that fail alike. One of every kind is kept, even beyond the
//! limits, and the remaining budget is filled round-robin from the kinds. A broker that would lose all of its
//! partitions keeps one. Whatever is omitted gets a `[described]` entry, which names a representative of its kind.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::Library;
use sim_scenario::scenario::described::DescribedGroup;
use sim_scenario::toml_file::kafka_keys::Kind;

use super::brokers::Racks;
use super::current_state;
use super::description::{Description, Group, Topic};
use crate::library::stated;
use crate::message::{Message, some_of};
use crate::source::Found;

const MAX_TOPICS: usize = 50;
const MAX_PARTITIONS: u32 = 600;
const MAX_GROUPS: usize = 30;
const MAX_MEMBERS: u32 = 120;

pub(super) fn reduce(description: &mut Description<'_>, racks: &Racks, found: &mut Found) {
    let before = sizes(description);
    let groups = group_kinds(description, found);
    let subscriptions = Vec::from_iter(
        description
            .groups
            .iter()
            .map(|(name, group)| (*name, group.topics.clone())),
    );
    reduce_topics(description, racks, &groups, found);
    let counts = Vec::from_iter(description.topics.values().map(|topic| topic.partitions));
    reduce_partitions(description, racks);
    for ((name, topic), partitions) in description.topics.iter().zip(counts) {
        found
            .described
            .topics
            .extend(current_state::entry(name, topic, partitions, None));
    }
    found.described.topics.sort_by(|left, right| left.name.cmp(&right.name));

    let kept = representative_groups(description, &groups, MAX_GROUPS);
    description.groups.retain(|name, _| kept.contains(name));
    let models = BTreeMap::from_iter(kept.iter().rev().map(|name| (&groups[name], *name)));
    for (name, topics) in subscriptions.into_iter().filter(|(name, _)| !kept.contains(name)) {
        let entry = DescribedGroup {
            name: name.to_owned(),
            like: models[&groups[name]].to_owned(),
            topics: topics.into_iter().map(str::to_owned).collect(),
        };
        found.described.groups.push(entry);
    }
    let max = cap(
        &Vec::from_iter(description.groups.values().map(|group| group.members)),
        MAX_MEMBERS,
    );
    for group in description.groups.values_mut() {
        group.is_reduced = group.members > max;
        group.members = group.members.min(max);
    }

    let changed = before
        .into_iter()
        .zip(sizes(description))
        .filter(|(all, kept)| all != kept);
    let parts = Vec::from_iter(changed.map(|((noun, all), (_, kept))| format!("{kept} of {all} {noun}"))).join(", ");
    if !parts.is_empty() {
        let hint =
            "every kind of topic is kept, by its replicas, racks and settings, and a drill names the others with it";
        found
            .left_out
            .push(Message::new("", format!("reduced the cluster to {parts}"), hint).harmless());
        found.assumed.push(format!("a sample represents the cluster: {parts}"));
    }
}

fn sizes(description: &Description<'_>) -> [(&'static str, u64); 4] {
    [
        ("topics", user_topics(description).count() as u64),
        (
            "partitions",
            user_topics(description)
                .map(|(_, topic)| u64::from(topic.partitions))
                .sum(),
        ),
        ("groups", description.groups.len() as u64),
        (
            "members",
            description.groups.values().map(|group| u64::from(group.members)).sum(),
        ),
    ]
}

/// Internal topics are never reduced, since their partition count decides which broker coordinates a group.
fn is_internal(topic: &str) -> bool {
    topic.starts_with("__")
}

fn user_topics<'a, 'd>(description: &'d Description<'a>) -> impl Iterator<Item = (&'a str, &'d Topic<'a>)> {
    let topics = description.topics.iter().map(|(name, topic)| (*name, topic));
    topics.filter(|(name, _)| !is_internal(name))
}

fn reduce_topics<'a>(description: &mut Description<'a>, racks: &Racks, groups: &GroupKinds<'a>, found: &mut Found) {
    let read = BTreeSet::from_iter(description.groups.values().flat_map(|group| &group.topics));
    let mut topics = Vec::from_iter(user_topics(description));
    topics.sort_by_key(|(name, topic)| Reverse((read.contains(name), topic.partitions)));
    let files = found.settings.iter().filter(|settings| settings.kinds == [Kind::Topic]);
    let files = BTreeSet::from_iter(files.map(|settings| settings.name.as_str()));
    let mut kinds = BTreeMap::new();
    for &(name, topic) in &topics {
        // A topic whose settings come from its own file forms a kind by itself.
        let unique_name = (!topic.config.is_complete && files.contains(name)).then_some(name);
        kinds.insert(name, (topic_kind(topic, racks), unique_name));
    }
    let mut kept = representatives(topics.iter().map(|(name, _)| (*name, &kinds[name])), MAX_TOPICS);
    for name in representative_groups(description, groups, 0) {
        let topics = &description.groups[name].topics;
        if topics.is_disjoint(&kept) {
            kept.extend(topics.first());
        }
    }
    let brokers = user_topics(description).map(|(name, topic)| (name, topic.replicas.concat()));
    cover_brokers(&mut kept, &brokers.collect());
    describe_others(description, &kinds, &kept, found);
    let is_kept = |name: &str| !kinds.contains_key(name) || kept.contains(name);
    found
        .settings
        .retain(|settings| settings.kinds != [Kind::Topic] || is_kept(&settings.name));
    description.retain_topics(is_kept);
}

/// Adds a `[described]` entry for each topic that is not `kept`. The entry names a kept topic of the same kind,
/// preferably with equal settings.
fn describe_others<K: Ord>(
    description: &Description<'_>,
    kinds: &BTreeMap<&str, K>,
    kept: &BTreeSet<&str>,
    found: &mut Found,
) {
    let mut models: BTreeMap<&K, Vec<(&str, &Topic<'_>)>> = BTreeMap::new();
    for (name, topic) in user_topics(description).filter(|(name, _)| kept.contains(name)) {
        models.entry(&kinds[name]).or_default().push((name, topic));
    }
    let mut inexact = Vec::new();
    for (name, topic) in user_topics(description).filter(|(name, _)| !kept.contains(name)) {
        let candidates = &models[&kinds[name]];
        let equal = candidates
            .iter()
            .find(|(_, model)| exact_settings(model).eq(exact_settings(topic)));
        if equal.is_none() {
            inexact.push(name);
        }
        let (like, _) = equal.unwrap_or(&candidates[0]);
        found
            .described
            .topics
            .extend(current_state::entry(name, topic, topic.partitions, Some(like)));
    }
    if let Some(names) = some_of(&inexact) {
        found.assumed.push(format!(
            "{names} fail like their representatives, whose sizes and times are only of the same order of magnitude"
        ));
    }
}

fn exact_settings<'t>(topic: &'t Topic<'_>) -> impl Iterator<Item = (&'t String, &'t String)> {
    topic
        .config
        .properties()
        .map(|property| (&property.name, &property.value))
}

fn reduce_partitions(description: &mut Description<'_>, racks: &Racks) {
    let max = cap(
        &Vec::from_iter(user_topics(description).map(|(_, topic)| topic.partitions)),
        MAX_PARTITIONS,
    );
    let mut kept = BTreeSet::new();
    let mut brokers = BTreeMap::new();
    for (name, topic) in user_topics(description) {
        let kinds = topic
            .replicas
            .iter()
            .map(|replicas| spread(replicas, racks))
            .enumerate();
        for index in representatives(kinds, max as usize) {
            kept.insert((name, index));
        }
        for (index, replicas) in topic.replicas.iter().enumerate() {
            brokers.insert((name, index), replicas.clone());
        }
    }
    cover_brokers(&mut kept, &brokers);
    for (&name, topic) in description.topics.iter_mut().filter(|(name, _)| !is_internal(name)) {
        let partitions = kept.range((name, 0)..(name, usize::MAX));
        topic.replicas = partitions.map(|partition| brokers[partition].clone()).collect();
        topic.partitions = topic.partitions.min(max).max(topic.replicas.len() as u32);
    }
}

/// Adds an item to `kept` for each broker that no kept item uses, since that broker's failure would otherwise look
/// harmless.
fn cover_brokers<T: Ord + Copy>(kept: &mut BTreeSet<T>, brokers: &BTreeMap<T, Vec<u32>>) {
    let mut covered = BTreeSet::from_iter(kept.iter().filter_map(|item| brokers.get(item)).flatten());
    for (item, ids) in brokers {
        if ids.iter().any(|id| !covered.contains(id)) {
            kept.insert(*item);
            covered.extend(ids);
        }
    }
}

fn representative_groups<'a>(
    description: &Description<'a>,
    kinds: &GroupKinds<'a>,
    budget: usize,
) -> BTreeSet<&'a str> {
    representatives(description.groups.keys().map(|name| (*name, &kinds[name])), budget)
}

type GroupKinds<'a> = BTreeMap<&'a str, GroupKind<'a>>;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct GroupKind<'a> {
    /// The member count, capped at 2.
    members: u32,
    assignor: Option<&'a str>,
    has_epochs: bool,
    has_static_members: bool,
    libraries: Vec<Library>,
    /// The group's name, if a file gives it its own settings. Such a group forms a kind by itself.
    unique_name: Option<&'a str>,
}

fn group_kinds<'a>(description: &Description<'a>, found: &Found) -> GroupKinds<'a> {
    let files = found
        .settings
        .iter()
        .filter(|settings| settings.kinds.contains(&Kind::Consumer));
    let ids = files.filter_map(|settings| stated(settings, Kind::Consumer, "group.id"));
    let ids = BTreeSet::from_iter(ids.map(|id| id.value.as_str()));
    let kind = |name: &'a str, group: &Group<'a>| GroupKind {
        members: group.members.min(2),
        assignor: group.assignor,
        has_epochs: group.has_epochs,
        has_static_members: group.has_static_members,
        libraries: group.libraries.keys().copied().collect(),
        unique_name: ids.contains(name).then_some(name),
    };
    description
        .groups
        .iter()
        .map(|(name, group)| (*name, kind(name, group)))
        .collect()
}

/// The key that sorts topics into kinds: the rack spreads of the partitions, and the settings. Sizes and times are
/// rounded to their order of magnitude.
fn topic_kind(topic: &Topic<'_>, racks: &Racks) -> (BTreeSet<Vec<usize>>, Vec<String>) {
    let mut settings = Vec::new();
    for property in topic
        .config
        .properties()
        .filter(|property| Kind::Topic.has(&property.name))
    {
        let name = &property.name;
        settings.push(match property.value.parse::<u64>() {
            Ok(number @ 100..) => format!("{name}=1e{}", number.ilog10()),
            _ => format!("{name}={}", property.value),
        });
    }
    (
        topic.replicas.iter().map(|replicas| spread(replicas, racks)).collect(),
        settings,
    )
}

/// How many replicas each rack has, in ascending order.
fn spread(replicas: &[u32], racks: &Racks) -> Vec<usize> {
    let mut by_rack = BTreeMap::new();
    for id in replicas {
        *by_rack.entry(racks.get(id)).or_default() += 1;
    }
    let mut counts = Vec::from_iter(by_rack.into_values());
    counts.sort_unstable();
    counts
}

/// Picks the first item of each kind, then the second of each, and so on up to `budget` items. Every kind gets at least
/// one.
fn representatives<T: Ord, K: Ord>(items: impl Iterator<Item = (T, K)>, budget: usize) -> BTreeSet<T> {
    let mut counts: BTreeMap<K, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for (item, kind) in items {
        let count = counts.entry(kind).or_default();
        *count += 1;
        ranked.push((*count, item));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked
        .into_iter()
        .take(budget.max(counts.len()))
        .map(|(_, item)| item)
        .collect()
}

/// The highest per-item cap that keeps the sum of `sizes` within `total`, but at least 2.
fn cap(sizes: &[u32], total: u32) -> u32 {
    let fits = |cap: &u32| sizes.iter().map(|size| size.min(cap)).sum::<u32>() <= total;
    (2..=total).take_while(fits).last().unwrap_or(2)
}
