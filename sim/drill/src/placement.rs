//! Plans where a topic's replicas go. A plan depends only on the cluster and on that topic, so cures are independent.

use std::collections::BTreeMap;

use sim_scenario::scenario::{Cluster, Scenario};

use crate::disks::{Disk, NEARLY_FULL};
use crate::layout::{OFFSETS, SHARE_STATE, TRANSACTIONS, internal_topic};

/// The brokers of each partition.
type Replicas = Vec<Vec<u32>>;

/// Gives each partition `factor` replicas in as many zones as possible. Leaders stay, and few followers move.
pub(crate) fn fit(scenario: &Scenario, topic: &str, partitions: &[Vec<u32>], factor: u32) -> Replicas {
    let cluster = &scenario.cluster;
    let crowded = crowded(scenario);
    let brokers = rotated(cluster, topic);
    let mut load: BTreeMap<u32, usize> = BTreeMap::new();
    for broker in partitions.iter().flatten() {
        *load.entry(*broker).or_default() += 1;
    }
    let mut plan = Vec::new();
    for before in partitions {
        let mut replicas = Vec::from_iter(before.first().copied());
        while replicas.len() < factor as usize {
            let free = brokers.iter().copied().filter(|broker| !replicas.contains(broker));
            let best = free.min_by_key(|broker| {
                let position = before.iter().position(|replica| replica == broker);
                (
                    neighbours(cluster, *broker, &replicas),
                    position.unwrap_or(usize::MAX),
                    crowded.contains(broker),
                    load.get(broker).copied(),
                )
            });
            let Some(best) = best else { break };
            if !before.contains(&best) {
                *load.entry(best).or_default() += 1;
            }
            replicas.push(best);
        }
        let is_unchanged = replicas.len() == before.len() && replicas.iter().all(|broker| before.contains(broker));
        plan.push(if is_unchanged { before.clone() } else { replicas });
    }
    plan
}

/// Spreads the leaders round-robin over all brokers, and then places their followers.
pub(crate) fn rebalance(scenario: &Scenario, topic: &str, partitions: &[Vec<u32>], factor: u32) -> Replicas {
    let leaders = rotated(&scenario.cluster, topic)
        .into_iter()
        .cycle()
        .take(partitions.len());
    fit(
        scenario,
        topic,
        &Vec::from_iter(leaders.map(|leader| vec![leader])),
        factor,
    )
}

/// The brokers that get new replicas only as a last resort, because their disks are nearly full or partly offline.
fn crowded(scenario: &Scenario) -> Vec<u32> {
    let full = Disk::all(scenario)
        .into_iter()
        .filter(|disk| disk.usage() >= NEARLY_FULL);
    let offline = scenario.described.disks.iter().filter(|disk| disk.offline);
    Vec::from_iter(full.map(|disk| disk.broker).chain(offline.map(|disk| disk.broker)))
}

/// The broker ids, rotated by a hash of the topic's name, so that small topics do not all prefer the same broker.
fn rotated(cluster: &Cluster, topic: &str) -> Vec<u32> {
    let mut brokers = cluster.initial_ids();
    let first = topic.bytes().map(usize::from).sum::<usize>() % brokers.len();
    brokers.rotate_left(first);
    brokers
}

/// How many of `replicas` are in the zone of `broker`.
fn neighbours(cluster: &Cluster, broker: u32, replicas: &[u32]) -> usize {
    let zone = cluster.zone_of(broker);
    let in_zone = replicas.iter().filter(|replica| cluster.zone_of(**replica) == zone);
    zone.map_or(0, |_| in_zone.count())
}

/// Sets a topic's replication factor, and recomputes with `plan` each replica list that the scenario has for it.
pub(crate) fn assign_replicas(
    scenario: &mut Scenario,
    name: &str,
    factor: u32,
    plan: fn(&Scenario, &str, &[Vec<u32>], u32) -> Replicas,
) {
    let config = &mut scenario.cluster.config;
    let internal_factor = match name {
        OFFSETS => Some(&mut config.offsets_topic_replication_factor),
        TRANSACTIONS => Some(&mut config.transaction_state_log_replication_factor),
        SHARE_STATE => Some(&mut config.share_coordinator_state_topic_replication_factor),
        _ => None,
    };
    if let Some(internal_factor) = internal_factor {
        *internal_factor = factor as u16;
        let before = std::mem::take(&mut internal_topic(scenario, name).replicas);
        internal_topic(scenario, name).replicas = plan(scenario, name, &before, factor);
    } else if let Some(index) = scenario.topics.iter().position(|topic| topic.name == name) {
        scenario.topics[index].replicas = plan(scenario, name, &scenario.topics[index].replicas, factor);
        scenario.topics[index].replication_factor = factor as u16;
    }
    if let Some(index) = scenario.described.topics.iter().position(|topic| topic.name == name) {
        let replicas = plan(scenario, name, &scenario.described.topics[index].replicas, factor);
        let topic = &mut scenario.described.topics[index];
        topic.replicas = replicas;
        // A reassignment ends only when all its replicas are in sync.
        topic.isr.clear();
        topic.observers.clear();
    }
}

/// The replicas of each of a topic's partitions in the real cluster. Empty if they are unknown.
pub(crate) fn real_replicas<'a>(scenario: &'a Scenario, name: &str) -> &'a [Vec<u32>] {
    let described = scenario.described.topics.iter().find(|topic| topic.name == name);
    if let Some(topic) = described.filter(|topic| !topic.replicas.is_empty() || topic.partitions.is_some()) {
        return &topic.replicas;
    }
    if let Some(topic) = scenario.topics.iter().find(|topic| topic.name == name) {
        let factor = usize::from(topic.replication_factor);
        let is_complete = topic.replicas.len() == topic.partitions as usize
            && topic.replicas.iter().all(|replicas| replicas.len() == factor);
        return if is_complete { &topic.replicas } else { &[] };
    }
    let internal = scenario.internal_topics.iter().find(|topic| topic.name == name);
    internal.map_or(&[], |topic| &topic.replicas)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing::scenario;

    fn cluster(keys: &str) -> Scenario {
        scenario(&format!("cluster = {{ {keys} }}\ntopics = [{{ name = 't' }}]"))
    }

    #[test]
    fn added_replicas_go_to_other_zones_and_leaders_stay() {
        let cluster = cluster("brokers = 6, zones = ['a', 'b', 'c']");
        let before = Vec::from_iter((0..12).map(|partition| vec![partition % 6 + 1]));
        let after = fit(&cluster, "orders", &before, 3);
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(before[0], after[0]);
            let zones = BTreeSet::from_iter(after.iter().map(|broker| cluster.cluster.zone_of(*broker)));
            assert_eq!(zones.len(), 3, "{after:?}");
        }
        for broker in 1..=6 {
            let count = after.iter().filter(|replicas| replicas.contains(&broker)).count();
            assert!((5..=7).contains(&count), "broker {broker} has {count} of {after:?}");
        }
    }

    #[test]
    fn only_a_follower_that_shares_a_zone_moves() {
        let cluster = cluster("brokers = 6, zones = ['a', 'b', 'c']");
        let after = fit(&cluster, "orders", &[vec![1, 4, 2], vec![3, 5, 4]], 3);
        assert!(after[0] == [1, 2, 3] || after[0] == [1, 2, 6], "{after:?}");
        assert_eq!(after[1], [3, 5, 4]);
    }

    #[test]
    fn small_topics_use_all_brokers() {
        let cluster = cluster("brokers = 9");
        let plans = (0..30).flat_map(|number| fit(&cluster, &format!("t{number}"), &[vec![1]], 3));
        assert_eq!(BTreeSet::from_iter(plans.flatten()).len(), 9);
    }

    #[test]
    fn a_rebalance_gives_a_new_broker_leaders() {
        let after = rebalance(&cluster("brokers = 3"), "orders", &vec![vec![1, 2]; 6], 2);
        assert_eq!(after.iter().filter(|replicas| replicas[0] == 3).count(), 2);
    }

    #[test]
    fn new_replicas_avoid_full_and_failed_disks() {
        let scenario = scenario(
            "cluster.brokers = 5
            topics = [{ name = 't' }]
            described.disks = [{ broker = 2, size = 100, used = 95 }, { broker = 4, offline = true }]",
        );
        let after = fit(&scenario, "orders", &vec![vec![1]; 8], 3);
        assert_eq!(BTreeSet::from_iter(after.concat()), BTreeSet::from([1, 3, 5]));
    }
}
