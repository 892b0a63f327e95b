//! The requests with which an operator moves partitions, as `kafka-reassign-partitions.sh` sends them.

use std::mem::take;

use broker_core::config::{ConfigChange, ThrottleSide};
use broker_core::protocol::{
    AlterPartitionReassignmentsRequest, ConfigResource, ElectLeadersRequest, IncrementalAlterConfigsRequest, Request,
};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicName, TopicPartition};
use sim_scenario::faults::Procedure;

/// Kafka refuses a request that changes more than 10,000 partitions.
const PARTITIONS_PER_REQUEST: usize = 10_000;

/// The reassignment of one partition.
pub(crate) struct Move {
    pub topic: TopicName,
    pub partition: TopicPartition,
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
}

/// The work that remains once all reassignments have completed (the tool's `--verify`).
#[derive(Default)]
pub(super) struct Cleanup {
    /// Each topic's throttled leader replicas and follower replicas, as `PARTITION:BROKER`.
    replicas: SortedMap<TopicName, [SortedSet<String>; 2]>,
    /// The brokers that have a throttled rate.
    brokers: SortedSet<NodeId>,
    elections: SortedSet<TopicPartition>,
}

impl Cleanup {
    /// Returns the requests that start the moves (`--execute`), and records the cleanup that they need.
    pub fn execute(&mut self, moves: &[Move], procedure: Procedure) -> Vec<Request> {
        if procedure.elect_leaders {
            self.elections.extend(moves.iter().map(|one| one.partition));
        }
        let mut requests = procedure
            .throttle
            .map_or_else(Vec::new, |rate| self.throttle(moves, rate));
        requests.extend(alter(
            moves.iter().map(|one| (one.partition, Some(one.to.clone()))).collect(),
        ));
        requests
    }

    /// Throttles every old replica as a leader, since any of them may lead during the copy. Only the new replicas are
    /// throttled as followers.
    fn throttle(&mut self, moves: &[Move], rate: u64) -> Vec<Request> {
        for one in moves {
            let [leaders, followers] = self.replicas.entry(one.topic.clone()).or_default();
            let entry = |broker: &NodeId| format!("{}:{broker}", one.partition.partition);
            leaders.extend(one.from.iter().map(entry));
            followers.extend(one.to.iter().filter(|broker| !one.from.contains(broker)).map(entry));
            self.brokers.extend(one.from.iter().chain(&one.to).copied());
        }
        let lists = self.replicas.iter().map(|(topic, sides)| {
            let lists = sides
                .each_ref()
                .map(|side| Vec::from_iter(side.iter().map(String::as_str)).join(","));
            configure_topic(topic, lists.map(ConfigChange::Set))
        });
        let rate = ConfigChange::Set(rate.to_string());
        let rates = self.brokers.iter().map(|broker| configure_broker(*broker, &rate));
        lists.chain(rates).collect()
    }

    pub fn lift_throttles(&mut self) -> Vec<Request> {
        let (brokers, topics) = (take(&mut self.brokers), take(&mut self.replicas));
        let rates = brokers
            .into_iter()
            .map(|broker| configure_broker(broker, &ConfigChange::Delete));
        let lists = topics
            .keys()
            .map(|topic| configure_topic(topic, [ConfigChange::Delete, ConfigChange::Delete]));
        rates.chain(lists).collect()
    }

    /// Returns the requests that remove the throttles and elect the preferred leaders.
    pub fn finish(&mut self) -> Vec<Request> {
        let partitions = Vec::from_iter(take(&mut self.elections));
        let election = (!partitions.is_empty()).then_some(ElectLeadersRequest {
            is_unclean: false,
            partitions: Some(partitions),
        });
        let mut requests = self.lift_throttles();
        requests.extend(election.map(Request::from));
        requests
    }

    pub fn is_empty(&self) -> bool {
        self.elections.is_empty() && self.brokers.is_empty()
    }
}

fn configure_topic(topic: &TopicName, lists: [ConfigChange; 2]) -> Request {
    let keys = ThrottleSide::ALL.map(|side| side.replicas_key().to_owned());
    configure(
        ConfigResource::Topic,
        topic.clone(),
        keys.into_iter().zip(lists).collect(),
    )
}

fn configure_broker(broker: NodeId, rate: &ConfigChange) -> Request {
    let changes = ThrottleSide::ALL.map(|side| (side.rate_key().to_owned(), rate.clone()));
    configure(ConfigResource::Broker(Some(broker)), "".into(), changes.into())
}

pub(super) fn configure(resource: ConfigResource, topic: TopicName, changes: Vec<(String, ConfigChange)>) -> Request {
    Request::from(IncrementalAlterConfigsRequest {
        resource,
        topic,
        replaces_all: false,
        changes,
        validate_only: false,
    })
}

/// The requests that reassign partitions to these target replicas. `None` cancels a reassignment.
pub(super) fn alter(targets: Vec<(TopicPartition, Option<Vec<NodeId>>)>) -> Vec<Request> {
    let request = |partitions: &[_]| AlterPartitionReassignmentsRequest {
        partitions: partitions.to_vec(),
        allow_replication_factor_change: true,
    };
    targets
        .chunks(PARTITIONS_PER_REQUEST)
        .map(request)
        .map(Request::from)
        .collect()
}
