//! The cluster's state when the outputs were taken: warnings if it was degraded, and the entries of `[described]`.

use std::collections::BTreeSet;

use sim_scenario::scenario::described::{DescribedTopic, Lag};

use super::description::{Description, Partition, Topic};
use crate::message::{Message, first_of};

/// The maximum number of partitions that a warning lists.
const MAX_LISTED: usize = 10;

/// One warning for each way in which the cluster is failing, the worst first.
pub(super) fn warnings(description: &Description<'_>) -> Vec<Message> {
    let (mut offline, mut under_min_isr, mut under_replicated) = (Vec::new(), Vec::new(), Vec::new());
    for (name, topic) in &description.topics {
        let min_isr = topic
            .config
            .text("min.insync.replicas")
            .and_then(|text| text.parse().ok());
        for (index, partition) in topic.state.iter().enumerate() {
            let list = match partition {
                Partition { is_offline: true, .. } => &mut offline,
                _ if !partition.is_under_replicated() => continue,
                _ if partition.isr.len() < min_isr.unwrap_or(1) => &mut under_min_isr,
                _ => &mut under_replicated,
            };
            list.push((format!("{name}/{index}"), partition.line));
        }
    }
    let failed = description
        .brokers
        .iter()
        .filter(|(_, broker)| broker.storage.is_offline);
    let failed = Vec::from_iter(failed.map(|(id, broker)| (format!("broker {id}"), broker.line)));

    let mut warnings = Vec::new();
    for (list, state) in [
        (offline, "without a leader"),
        (under_min_isr, "below min.insync.replicas"),
        (under_replicated, "under-replicated"),
        (failed, "with a failed log directory"),
    ] {
        let names = Vec::from_iter(list.iter().map(|(name, _)| name.as_str()));
        if let Some(names) = first_of(&names, MAX_LISTED) {
            let text = format!("the cluster is already degraded; {state}: {names}");
            let hint = "`trial drill` judges this state; once the cluster has recovered, describe it again";
            warnings.push(list[0].1.message(text, hint));
        }
    }
    warnings
}

/// The lag of each group on each of its topics, omitting those without lag.
pub(super) fn lags(description: &Description<'_>) -> Vec<Lag> {
    let mut lags = Vec::new();
    for (name, group) in &description.groups {
        for (topic, positions) in group
            .positions
            .iter()
            .filter(|(topic, _)| group.topics.contains(*topic))
        {
            let mut lag = Lag::default();
            (lag.group, lag.topic) = ((*name).to_owned(), (*topic).to_owned());
            let records = positions.values().map(|(lag, _)| *lag).fold(0, u64::saturating_add);
            lag.records = records.min(i64::MAX.unsigned_abs());
            lag.partitions = description.topics[topic].partitions;
            lag.members =
                BTreeSet::from_iter(positions.values().filter_map(|(_, member)| member.as_ref())).len() as u32;
            lags.extend((lag.records > 0).then_some(lag));
        }
    }
    lags
}

/// A topic's `[described]` entry, or `None` if it would add nothing to the `[[topics]]` table. `partitions` is the
/// count before reduction, and `like` is the kept topic that represents an omitted one.
pub(super) fn entry(name: &str, topic: &Topic<'_>, partitions: u32, like: Option<&str>) -> Option<DescribedTopic> {
    let state = &topic.state;
    let column = |list: fn(&Partition<'_>) -> Vec<u32>| Vec::from_iter(state.iter().map(list));
    let mut entry = DescribedTopic {
        like: like.map(str::to_owned),
        ..DescribedTopic::default()
    };
    let replicas = column(|partition| partition.replicas.clone());
    if like.is_some() || replicas != topic.replicas {
        entry.replicas = replicas;
    }
    if state.is_empty() && partitions > 0 && (like.is_some() || partitions != topic.partitions) {
        entry.partitions = Some(partitions);
    }
    if state.iter().any(Partition::is_under_replicated) {
        entry.isr = column(|partition| partition.isr.clone());
    }
    if state.iter().any(|partition| !partition.observers.is_empty()) {
        entry.observers = column(|partition| partition.observers.clone());
    }
    let size = topic.sizes.values().copied().reduce(u64::saturating_add);
    entry.size = size.map(|size| size.min(i64::MAX.unsigned_abs()));
    for (index, partition) in (0..).zip(state) {
        if partition.is_offline {
            entry.offline.push(index);
        }
        entry.reassigning |= partition.is_moving;
    }
    if entry == DescribedTopic::default() {
        return None;
    }
    name.clone_into(&mut entry.name);
    Some(entry)
}
