//! Adds the topics and groups that an import left out of its sample, so that a drill reports them like any other.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::described::{DescribedGroup, DescribedTopic};
use sim_scenario::scenario::{Cluster, Scenario, Topic, WorkerGroup};

/// A topic with more partitions than this keeps only one for each combination of leader and zones.
const MAX_PARTITIONS: usize = 24;

/// Expands the sample to the whole cluster. Each added topic gets the settings and producers of the topic that its
/// `like` names. The result is too large to run.
pub(crate) fn expanded(sample: &Scenario) -> Scenario {
    let mut full = sample.clone();
    let topics = BTreeMap::from_iter(sample.topics.iter().map(|topic| (&topic.name, topic)));
    let mut alike: BTreeMap<&String, Vec<String>> = BTreeMap::new();
    for described in sample
        .described
        .topics
        .iter()
        .filter(|topic| !topics.contains_key(&topic.name))
    {
        if let Some(like) = described.like.as_ref().and_then(|name| topics.get(name)) {
            full.topics.push(topic_like(like, described, &sample.cluster));
            alike.entry(&like.name).or_default().push(described.name.clone());
        }
    }
    for producers in &mut full.producers {
        let similar = producers.topics.iter().filter_map(|topic| alike.get(topic)).flatten();
        let added = Vec::from_iter(similar.cloned());
        let mut topics = producers.topics.clone();
        topics.extend(added);
        crate::classes::retarget(producers, topics);
    }
    let existing = BTreeSet::from_iter(full.topics.iter().map(|topic| topic.name.clone()));
    let mut names = BTreeSet::from_iter(sample.producers.iter().map(|producers| producers.name.clone()));
    names.extend(sample.consumers.iter().map(|consumers| consumers.name.clone()));
    names.extend(sample.workers.iter().map(|workers| workers.name.clone()));
    for described in &sample.described.groups {
        if sample.workers.iter().any(|workers| workers.group == described.name) {
            continue;
        }
        for like in sample.workers.iter().filter(|workers| workers.group == described.like) {
            let mut workers = group_like(like, described, &mut names);
            workers.topics.retain(|topic| existing.contains(topic));
            if workers.topics.is_empty() {
                workers.topics.clone_from(&like.topics);
            }
            full.workers.push(workers);
        }
    }
    full
}

fn topic_like(like: &Topic, described: &DescribedTopic, cluster: &Cluster) -> Topic {
    let mut topic = Topic {
        name: described.name.clone(),
        ..like.clone()
    };
    // Keep only the partitions with the fewest replicas: a simulated topic has one replication factor, and the weakest
    // partitions decide what it survives.
    let Some(factor) = described.replicas.iter().map(Vec::len).min() else {
        return topic;
    };
    topic.replicas.clone_from(&described.replicas);
    topic.replicas.retain(|replicas| replicas.len() == factor);
    if topic.replicas.len() > MAX_PARTITIONS {
        let mut kinds = BTreeSet::new();
        topic.replicas.retain(|replicas| {
            let mut zones = Vec::from_iter(replicas.iter().map(|broker| cluster.zone_of(*broker)));
            zones.sort_unstable();
            kinds.insert((replicas.first().copied(), zones))
        });
    }
    topic.partitions = topic.replicas.len() as u32;
    topic.replication_factor = factor as u16;
    topic
}

/// Workers for a described group, copied from `like`. `names` holds all client names, and gets the new, unique one.
fn group_like(like: &WorkerGroup, described: &DescribedGroup, names: &mut BTreeSet<String>) -> WorkerGroup {
    let mut name = described
        .name
        .replace(|c: char| c.is_whitespace() || c.is_control() || c == '/', "-");
    while name.is_empty() || !names.insert(name.clone()) {
        name.push('+');
    }
    let mut workers = like.clone();
    if let Some(id) = &mut workers.producer.transactional_id {
        id.clone_from(&name);
    }
    WorkerGroup {
        name,
        group: described.name.clone(),
        pattern: None,
        topics: described.topics.clone(),
        ..workers
    }
}
