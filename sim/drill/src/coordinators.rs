//! Adds clients that exercise the weak partitions of internal topics, if no client of the scenario uses those.
//!
//! The partition of a group or a transactional id depends on its name. A cluster must not pass just because the names
//! that an import saw or made up all map to well-replicated partitions.

use broker_core::config::{ProducerConfig, TopicConfig};
use sim_scenario::scenario::{Scenario, Topic, WorkerGroup};

use crate::layout::{Domain, OFFSETS, Replicated, SHARE_STATE, TRANSACTIONS};
use crate::load::add_producer;
use crate::results::{Results, Subject};
use crate::{origins, placement, present};

/// How many names to try. That is enough to hit every partition of an internal topic, unless it has thousands.
const MAX_NAMES: u32 = 10_000;
/// The topic of the added transactional producers. It is well replicated and theirs alone, so that no other topic is
/// blamed for their failures.
const TRANSACTIONAL_TOPIC: &str = "drill-transactions";

/// Adds the clients to `base`, whose replicas must be pinned. Only the internal topics whose replicas `file` lists are
/// considered.
pub(crate) fn add_missing_clients(base: &mut Scenario, file: &Scenario) {
    let is_described = |name: &str| {
        let mut topics = file.internal_topics.iter();
        topics.any(|topic| topic.name == name && !topic.replicas.is_empty())
    };
    // Added groups read the most fault-tolerant topic, whose own outages are least likely to hide the coordinator's.
    let sturdiness = |topic: &Replicated<'_>| topic.factor.saturating_sub(topic.min_isr);
    let topic = base.topics.iter().rev().map(Replicated::of).max_by_key(sturdiness);
    let Some(topic) = topic.map(|topic| topic.topic.to_owned()) else {
        return;
    };
    if is_described(OFFSETS) {
        for weak in weak_partitions(base, OFFSETS) {
            let is_weak = |group: &str| is_among(Replicated::offsets(base, group), &weak);
            if !base.workers.iter().any(|workers| is_weak(&workers.group))
                && let Some(name) = names("group").find(|name| is_weak(name))
            {
                add_group(base, name, &topic);
            }
        }
    }
    if is_described(TRANSACTIONS) {
        for weak in weak_partitions(base, TRANSACTIONS) {
            let is_weak = |config: &ProducerConfig| {
                Replicated::transactions(base, config).is_some_and(|partition| is_among(partition, &weak))
            };
            let transactional = |id: String| ProducerConfig {
                transactional_id: Some(id),
                ..ProducerConfig::of(base.cluster.config.version)
            };
            let mut configs = base.producers.iter().map(|producers| producers.config_of(1));
            if !configs.any(|config| is_weak(&config))
                && !base.workers.iter().any(|workers| is_weak(&workers.producer_of(1)))
                // The first producer of a group gets `-1` appended to its transactional id.
                && let Some(name) = names("transactions").find(|name| is_weak(&transactional(format!("{name}-1"))))
            {
                let config = transactional(name.clone());
                base.assumed.push(format!(
                    "{name} writes in transactions, to try a weak partition of {TRANSACTIONS}"
                ));
                add_sound_topic(base);
                add_producer(base, name, TRANSACTIONAL_TOPIC, config).transactions = Some(Default::default());
            }
        }
    }
}

fn add_sound_topic(base: &mut Scenario) {
    if base.topics.iter().any(|topic| topic.name == TRANSACTIONAL_TOPIC) {
        return;
    }
    // Reuse another topic's leader, so that covering this topic needs no extra failures.
    let leader = base
        .topics
        .iter()
        .find_map(|topic| topic.replicas.first()?.first().copied());
    let leader = leader.unwrap_or(base.cluster.initial_ids()[0]);
    let factor = base.cluster.brokers.min(3);
    let mut topic = Topic::blank(&base.cluster);
    TRANSACTIONAL_TOPIC.clone_into(&mut topic.name);
    topic.partitions = 1;
    topic.replication_factor = factor as u16;
    topic.replicas = placement::fit(base, TRANSACTIONAL_TOPIC, &[vec![leader]], factor);
    topic.config = TopicConfig {
        min_insync_replicas: (factor - 1).max(1),
        ..TopicConfig::default()
    };
    base.topics.push(topic);
    origins::set_made_up(base, TRANSACTIONAL_TOPIC);
}

/// Attributes the results of the added transactional producers to `__transaction_state`, which is what they test.
pub(crate) fn name_tried_topic(results: &mut Results) {
    let (added, tried) = (
        Subject::Topic(TRANSACTIONAL_TOPIC.to_owned()),
        Subject::Topic(TRANSACTIONS.to_owned()),
    );
    let sets = results.procedures.iter_mut().map(|procedure| &mut procedure.subjects);
    for subjects in sets.chain([&mut results.subjects]) {
        if subjects.remove(&added) {
            subjects.insert(tried.clone());
        }
    }
    for cell in results.rows.iter_mut().flat_map(|row| &mut row.cells) {
        let others = cell.causes.iter_mut().filter_map(|cause| cause.of.as_mut());
        for subject in others.chain([&mut cell.subject]).filter(|subject| **subject == added) {
            subject.clone_from(&tried);
        }
    }
}

/// Whether the share groups' state topic has a weak partition that is not tested. A client's partition depends on the
/// ids of its topics, so no choice of name can target it.
pub(crate) fn has_weak_share_state(file: &Scenario) -> bool {
    let topic = Replicated::internal(file, SHARE_STATE);
    let is_tried = !topic.tolerates(1) && file.workers.iter().any(WorkerGroup::is_share);
    !topic.partitions.is_empty() && !is_tried && !weak_partitions(file, SHARE_STATE).is_empty()
}

fn names(kind: &str) -> impl Iterator<Item = String> {
    (1..=MAX_NAMES).map(move |number| format!("drill-{kind}-{number}"))
}

fn is_among(coordinator: Replicated<'_>, weak: &[usize]) -> bool {
    coordinator.index.is_some_and(|index| weak.contains(&index))
}

/// For each kind of weakness, the indexes of the topic's partitions that have it.
fn weak_partitions(base: &Scenario, name: &'static str) -> Vec<Vec<usize>> {
    let topic = Replicated::internal(base, name);
    if !topic.tolerates(1) {
        return vec![(0..topic.partitions.len()).collect()];
    }
    let zones = base.cluster.distinct_zones().into_iter();
    let zones = Vec::from_iter(zones.map(|zone| Domain::zone(&base.cluster, zone)));
    let mut in_one_zone = Vec::new();
    for index in 0..topic.partitions.len() {
        let stops = |zone: &Domain| !topic.tolerates(topic.only(index).max_on(&zone.brokers));
        if zones.len() > 1 && zones.iter().any(stops) {
            in_one_zone.push(index);
        }
    }
    let mut shrunken = present::shrunken(base).remove(name).unwrap_or_default();
    shrunken.retain(|partition| partition.isr.iter().any(|broker| partition.needs(&[*broker])));
    vec![
        in_one_zone,
        shrunken.iter().map(|partition| partition.index as usize).collect(),
    ]
    .into_iter()
    .filter(|weak| !weak.is_empty())
    .collect()
}

fn add_group(base: &mut Scenario, name: String, topic: &str) {
    base.assumed
        .push(format!("{name} reads {topic}, to try a weak partition of {OFFSETS}"));
    if let Some(authorizer) = &mut base.authorizer {
        authorizer.super_users.push(name.clone());
    }
    base.workers.push(WorkerGroup {
        group: name.clone(),
        name,
        count: 2,
        topics: vec![topic.to_owned()],
        ..WorkerGroup::blank(&[], base.cluster.config.version)
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    /// How many (groups, producers) are added to a scenario with one group. The group `a` maps to partition 1, and `f`
    /// to partition 0.
    fn added(group: &str, internal: &str) -> (usize, usize) {
        let file = scenario(&format!(
            "topics = [{{ name = 'orders' }}]
            workers = [{{ name = '{group}', topics = ['orders'] }}]
            internal_topics = [{internal}]
            [cluster]
            brokers = 4
            zones = ['a', 'b', 'c']
            config = {{ 'min.insync.replicas' = 2, 'offsets.topic.num.partitions' = 2, 'transaction.state.log.num.partitions' = 2 }}"
        ));
        let mut base = file.clone();
        add_missing_clients(&mut base, &file);
        (base.workers.len() - 1, base.producers.len())
    }

    #[test]
    fn a_weak_partition_gets_a_client_unless_it_has_one() {
        let of = |name: &str, first: &str| format!("{{ name = '{name}', replicas = [{first}, [1, 2, 3]] }}");
        assert_eq!(added("a", &of(OFFSETS, "[1, 4, 2]")), (1, 0));
        assert_eq!(added("f", &of(OFFSETS, "[1, 4, 2]")), (0, 0));
        assert_eq!(added("a", &of(OFFSETS, "[4, 2, 3]")), (0, 0));
        assert_eq!(added("a", &of(TRANSACTIONS, "[1, 4, 2]")), (0, 1));
    }

    #[test]
    fn a_weak_topic_of_share_state_is_noticed() {
        for (replicas, factor, is_weak) in [("[1]", 1, true), ("[1, 2, 3]", 3, false)] {
            let file = scenario(&format!(
                "topics = [{{ name = 'orders' }}]
                internal_topics = [{{ name = '{SHARE_STATE}', replicas = [{replicas}] }}]
                cluster.config = {{ 'share.coordinator.state.topic.replication.factor' = {factor} }}"
            ));
            assert_eq!(has_weak_share_state(&file), is_weak);
        }
    }
}
