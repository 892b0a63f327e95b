//! The placement of replicas and voters, and the choice of brokers to fail so that every role is covered.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::config::ProducerConfig;
use broker_core::protocol::{CoordinatorType, NewTopic};
use broker_core::types::TopicName;
use broker_core::{group, transaction};
use sim_runner::trial::Outcome;
use sim_scenario::scenario::{Cluster, InternalTopic, Scenario, Topic, WorkerGroup};

pub(crate) const OFFSETS: &str = TopicName::CONSUMER_OFFSETS;
pub(crate) const TRANSACTIONS: &str = TopicName::TRANSACTION_STATE;
pub(crate) const SHARE_STATE: &str = TopicName::SHARE_GROUP_STATE;

/// Writes a trial's replica assignment into its scenario, so that all later trials use the same one, including on real
/// Kafka.
pub(crate) fn pin(scenario: &mut Scenario, outcome: &Outcome) {
    let replicas_of = |topic: &str| outcome.details.replicas.get(topic).cloned().unwrap_or_default();
    for topic in &mut scenario.topics {
        topic.replicas = replicas_of(&topic.name);
    }
    for name in [OFFSETS, TRANSACTIONS, SHARE_STATE] {
        let replicas = replicas_of(name);
        if !replicas.is_empty() {
            internal_topic(scenario, name).replicas = replicas;
        }
    }
}

pub(crate) fn internal_topic<'a>(scenario: &'a mut Scenario, name: &str) -> &'a mut InternalTopic {
    let topics = &mut scenario.internal_topics;
    let index = topics
        .iter()
        .position(|topic| topic.name == name)
        .unwrap_or(topics.len());
    if index == topics.len() {
        let coordinator = match name {
            OFFSETS => CoordinatorType::Group,
            TRANSACTIONS => CoordinatorType::Transaction,
            _ => CoordinatorType::Share,
        };
        let mut topic = InternalTopic::blank(&scenario.cluster);
        topic.name = name.to_owned();
        topic.config = NewTopic::internal(coordinator, &scenario.cluster.config).config;
        topics.push(topic);
    }
    &mut topics[index]
}

/// The replication of a topic, or of one of its partitions, that a client depends on.
#[derive(Clone, Copy)]
pub(crate) struct Replicated<'a> {
    pub topic: &'a str,
    pub factor: u32,
    pub min_isr: u32,
    /// Each partition's replicas; empty if the controller assigns them. After a cure has raised `factor`, the added
    /// replicas are not listed.
    pub partitions: &'a [Vec<u32>],
    /// The partition index, if this is a coordinator's single partition.
    pub index: Option<usize>,
}

impl<'a> Replicated<'a> {
    pub fn of(topic: &'a Topic) -> Replicated<'a> {
        Replicated {
            topic: &topic.name,
            factor: topic.replication_factor.into(),
            min_isr: topic.config.min_insync_replicas,
            partitions: &topic.replicas,
            index: None,
        }
    }

    /// All partitions of an internal topic.
    pub fn internal(scenario: &'a Scenario, topic: &'static str) -> Replicated<'a> {
        let config = &scenario.cluster.config;
        let (factor, min_isr) = match topic {
            OFFSETS => (config.offsets_topic_replication_factor, config.min_insync_replicas),
            TRANSACTIONS => (
                config.transaction_state_log_replication_factor,
                config.transaction_state_log_min_isr,
            ),
            _ => (
                config.share_coordinator_state_topic_replication_factor,
                config.share_coordinator_state_topic_min_isr.into(),
            ),
        };
        let declared = scenario.internal_topics.iter().find(|declared| declared.name == topic);
        Replicated {
            topic,
            factor: factor.into(),
            min_isr: declared.map_or(min_isr, |declared| declared.config.min_insync_replicas),
            partitions: declared.map_or(&[], |declared| &declared.replicas),
            index: None,
        }
    }

    /// The partition of a group's coordinator.
    pub fn offsets(scenario: &'a Scenario, group: &str) -> Replicated<'a> {
        let index = group::partition_for(&group.into(), scenario.cluster.config.offsets_topic_num_partitions);
        Replicated::internal(scenario, OFFSETS).only(index.0 as usize)
    }

    /// The partition of a producer's transaction coordinator.
    pub fn transactions(scenario: &'a Scenario, producer: &ProducerConfig) -> Option<Replicated<'a>> {
        let id = producer.transactional_id.as_deref()?;
        let index =
            transaction::partition_for(&id.into(), scenario.cluster.config.transaction_state_log_num_partitions);
        Some(Replicated::internal(scenario, TRANSACTIONS).only(index.0 as usize))
    }

    pub fn only(self, index: usize) -> Replicated<'a> {
        let partitions = self.partitions.get(index..=index).unwrap_or_default();
        Replicated {
            partitions,
            index: Some(index),
            ..self
        }
    }

    /// The maximum number of replicas that any partition has on these brokers.
    pub fn max_on(&self, brokers: &[u32]) -> u32 {
        let counts = self.partitions.iter().map(|replicas| count_on(replicas, brokers));
        counts.max().unwrap_or(1)
    }

    /// Whether a partition still accepts writes with `down` of its replicas unavailable.
    pub fn tolerates(&self, down: u32) -> bool {
        self.factor.saturating_sub(down) >= self.min_isr.clamp(1, self.factor)
    }
}

pub(crate) fn replicated<'a>(scenario: &'a Scenario, name: &str) -> Option<Replicated<'a>> {
    match [OFFSETS, TRANSACTIONS, SHARE_STATE]
        .into_iter()
        .find(|internal| *internal == name)
    {
        Some(internal) => Some(Replicated::internal(scenario, internal)),
        None => scenario
            .topics
            .iter()
            .find(|topic| topic.name == name)
            .map(Replicated::of),
    }
}

fn count_on(replicas: &[u32], brokers: &[u32]) -> u32 {
    replicas.iter().filter(|replica| brokers.contains(replica)).count() as u32
}

pub(crate) fn is_ephemeral(scenario: &Scenario, broker: u32) -> bool {
    let mut disks = scenario.described.disks.iter();
    disks.any(|disk| disk.broker == broker && disk.ephemeral)
}

/// Whether a partition of the topic has no replica on persistent storage.
pub(crate) fn is_only_on_ephemeral(scenario: &Scenario, name: &str) -> bool {
    let topics = scenario.topics.iter().filter(|topic| topic.name == name);
    let mut partitions = topics.flat_map(|topic| &topic.replicas);
    partitions.any(|replicas| replicas.iter().all(|broker| is_ephemeral(scenario, *broker)))
}

/// A failure domain: nodes that fail together.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Domain {
    pub brokers: Vec<u32>,
    pub zone: Option<String>,
}

impl Domain {
    pub fn of(brokers: &[u32]) -> Domain {
        Domain {
            brokers: brokers.to_vec(),
            zone: None,
        }
    }

    pub fn zone(cluster: &Cluster, zone: &str) -> Domain {
        let mut brokers = cluster.initial_ids();
        brokers.retain(|id| cluster.zone_of(*id) == Some(zone));
        Domain {
            brokers,
            zone: Some(zone.to_owned()),
        }
    }

    pub fn has(&self, workers: &WorkerGroup) -> bool {
        self.zone.is_some() && self.zone == workers.zone
    }

    /// The number of metadata quorum voters in this domain.
    pub fn voters(&self, scenario: &Scenario) -> u32 {
        let dedicated = scenario.cluster.dedicated_controllers;
        if dedicated == 0 {
            return count_on(&scenario.cluster.voter_ids(), &self.brokers);
        }
        let zones = (1..=dedicated).filter_map(|number| scenario.zone_of(&format!("controller {number}")));
        zones.filter(|zone| Some(*zone) == self.zone.as_deref()).count() as u32
    }
}

/// Whether the metadata quorum has a majority without this many voters.
pub(crate) fn has_quorum(cluster: &Cluster, down: u32) -> bool {
    down * 2 < cluster.dedicated_controllers + cluster.combined_controllers
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role<'a> {
    Voters(u32),
    /// The domain hosts the members of the `[[workers]]` entry with this index.
    Members(usize),
    /// The domain has a replica of the share state partition with this index.
    ShareState(usize),
    Replicas {
        topic: &'a str,
        /// The group that is left without a working coordinator if these replicas fail.
        group: Option<&'a str>,
        count: u32,
        factor: usize,
        has_leader: bool,
        keeps_quorum: bool,
    },
}

/// Greedily picks a few domains that together have every role that any of the domains has.
pub(crate) fn cover(scenario: &Scenario, domains: &[Domain]) -> Vec<Domain> {
    let used = used_partitions(scenario);
    let mut untried = Vec::from_iter(domains.iter().map(|domain| roles(scenario, &used, domain)));
    let mut chosen = BTreeSet::new();
    while let Some(best) = (0..domains.len()).rev().max_by_key(|index| untried[*index].len())
        && !untried[best].is_empty()
    {
        let tried = std::mem::take(&mut untried[best]);
        for roles in &mut untried {
            roles.retain(|role| !tried.contains(role));
        }
        chosen.insert(best);
    }
    chosen.into_iter().map(|index| domains[index].clone()).collect()
}

/// The topics and coordinator partitions in use, each with the group that it serves, if any.
fn used_partitions(scenario: &Scenario) -> Vec<(Replicated<'_>, Option<&str>)> {
    let mut used = Vec::from_iter(scenario.topics.iter().map(|topic| (Replicated::of(topic), None)));
    used.push((Replicated::internal(scenario, SHARE_STATE), None));
    for workers in &scenario.workers {
        let group = Some(workers.group.as_str());
        used.push((Replicated::offsets(scenario, &workers.group), group));
        used.extend(Replicated::transactions(scenario, &workers.producer_of(1)).map(|partition| (partition, group)));
    }
    for producers in &scenario.producers {
        let group = Some(producers.name.as_str());
        used.extend(Replicated::transactions(scenario, &producers.config_of(1)).map(|partition| (partition, group)));
    }
    used
}

fn roles<'a>(scenario: &Scenario, used: &[(Replicated<'a>, Option<&'a str>)], domain: &Domain) -> BTreeSet<Role<'a>> {
    let voters = domain.voters(scenario);
    let mut roles = BTreeSet::new();
    if voters > 0 {
        roles.insert(Role::Voters(voters));
    }
    for (index, workers) in scenario.workers.iter().enumerate() {
        if domain.has(workers) {
            roles.insert(Role::Members(index));
        }
    }
    for (replicated, group) in used {
        // Cover every partition of a share state topic that cannot lose a replica. Which partitions are used is
        // unpredictable, since the keys contain random topic ids.
        let is_unpredictable = replicated.topic == SHARE_STATE && !replicated.tolerates(1);
        for (index, replicas) in replicated.partitions.iter().enumerate() {
            let count = count_on(replicas, &domain.brokers);
            if count == 0 {
                continue;
            }
            if is_unpredictable {
                roles.insert(Role::ShareState(index));
            }
            roles.insert(Role::Replicas {
                topic: replicated.topic,
                group: if replicated.tolerates(count) { None } else { *group },
                count,
                factor: replicas.len(),
                has_leader: domain.brokers.contains(&replicas[0]),
                keeps_quorum: has_quorum(&scenario.cluster, voters),
            });
        }
    }
    roles
}

/// The domain that leads the most bytes, and whose loss therefore adds the most load to the others.
pub(crate) fn busiest<'a>(scenario: &Scenario, domains: &'a [Domain]) -> Option<&'a Domain> {
    let led = |domain: &Domain| {
        let mut bytes = 0.0;
        for producers in &scenario.producers {
            let rate = producers.rate * f64::from(producers.count) * f64::from(producers.record_size);
            for topic in scenario
                .topics
                .iter()
                .filter(|topic| producers.topics.contains(&topic.name))
            {
                let leaders = Vec::from_iter(topic.replicas.iter().map(|replicas| replicas[0]));
                let share = f64::from(count_on(&leaders, &domain.brokers)) / f64::from(topic.partitions);
                bytes += rate * share / producers.topics.len() as f64;
            }
        }
        bytes
    };
    domains.iter().rev().max_by(|a, b| led(a).total_cmp(&led(b)))
}

/// The two brokers that are most often a partition's leader and first follower.
pub(crate) fn closest_pair(scenario: &Scenario) -> Option<Domain> {
    let mut shared: BTreeMap<[u32; 2], u32> = BTreeMap::new();
    for replicas in scenario.topics.iter().flat_map(|topic| &topic.replicas) {
        if let [leader, follower, ..] = replicas[..] {
            *shared.entry([leader.min(follower), leader.max(follower)]).or_default() += 1;
        }
    }
    let (pair, _) = shared.into_iter().max_by_key(|(_, partitions)| *partitions)?;
    Some(Domain::of(&pair))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::scenario;

    fn brokers(count: u32) -> Vec<Domain> {
        Vec::from_iter((1..=count).map(|broker| Domain::of(&[broker])))
    }

    fn six_brokers(topics: &str) -> Scenario {
        scenario(&format!(
            "cluster = {{ brokers = 6, dedicated_controllers = 3, zones = ['a', 'b', 'c'] }}\n{topics}"
        ))
    }

    #[test]
    fn a_cover_fails_a_leader_and_a_follower_of_every_topic() {
        for (topics, expected) in [
            ("{ name = 'a', replicas = [[1, 2, 3], [2, 3, 1], [3, 1, 2]] }", &[1][..]),
            ("{ name = 'a', replicas = [[2, 3, 4]] }", &[2, 3]),
            (
                "{ name = 'a', replicas = [[1, 2], [2, 1]] }, { name = 'b', replicas = [[6]] }",
                &[1, 6],
            ),
        ] {
            let chosen = cover(&six_brokers(&format!("topics = [{topics}]")), &brokers(6));
            let chosen = Vec::from_iter(chosen.iter().map(|domain| domain.brokers[0]));
            assert_eq!(chosen, expected, "{topics}");
        }
    }

    #[test]
    fn a_cover_has_the_zone_with_two_replicas_of_a_partition() {
        let scenario = six_brokers("topics = [{ name = 'a', replicas = [[1, 2, 3], [2, 1, 3], [1, 3, 6]] }]");
        let zones = ["a", "b", "c"].map(|zone| Domain::zone(&scenario.cluster, zone));
        assert_eq!(zones[2].brokers, [3, 6]);
        assert_eq!(zones[2].voters(&scenario), 1);
        assert!(cover(&scenario, &zones).contains(&zones[2]));
        assert_eq!(Replicated::of(&scenario.topics[0]).max_on(&zones[2].brokers), 2);
    }

    #[test]
    fn a_partition_tolerates_what_its_minimum_spares() {
        for (factor, min_isr, spare) in [(1, 1, 0), (1, 2, 0), (2, 1, 1), (3, 2, 1), (3, 3, 0), (5, 3, 2)] {
            let replicated = Replicated {
                index: None,
                topic: "orders",
                factor,
                min_isr,
                partitions: &[],
            };
            assert!(replicated.tolerates(spare), "{factor}, {min_isr}");
            assert!(!replicated.tolerates(spare + 1), "{factor}, {min_isr}");
        }
    }

    #[test]
    fn a_quorum_needs_more_than_half_of_its_voters() {
        for (voters, spare) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
            let cluster = scenario(&format!("cluster.dedicated_controllers = {voters}")).cluster;
            assert!(
                has_quorum(&cluster, spare) && !has_quorum(&cluster, spare + 1),
                "{voters}"
            );
        }
    }

    #[test]
    fn the_worst_brokers_follow_from_the_replicas_and_the_load() {
        let scenario = six_brokers(
            "topics = [{ name = 'many', replicas = [[1, 2], [2, 1], [1, 3]] }, { name = 'large', replicas = [[5, 6]] }]
             producers = [
               { name = 'a', topic = 'many', rate = 100, record_size = 100 },
               { name = 'b', topic = 'large', rate = 10, record_size = 10000 },
             ]
             described.disks = [{ broker = 1, ephemeral = true }, { broker = 3, ephemeral = true }, { broker = 5, ephemeral = true }]",
        );
        assert_eq!(closest_pair(&scenario), Some(Domain::of(&[1, 2])));
        assert_eq!(busiest(&scenario, &brokers(6)), Some(&Domain::of(&[5])));
        assert!(is_only_on_ephemeral(&scenario, "many"));
        assert!(!is_only_on_ephemeral(&scenario, "large"));
    }
}
