//! The names of a trial's programs, nodes, topics and partitions.

use core::fmt;

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::types::{NodeId, PartitionIndex, TopicId, TopicName, TopicPartition};

#[derive(Default)]
pub(super) struct Names {
    /// The names of the scenario's programs, in order.
    pub programs: Vec<String>,
    /// The program of each client, as an index into `programs`.
    pub clients: IndexedMap<NodeId, usize>,
    pub nodes: SortedMap<NodeId, String>,
    pub topics: IndexedMap<TopicId, TopicName>,
}

impl Names {
    /// `clients` maps each client to its program's name.
    pub fn new(clients: SortedMap<NodeId, String>) -> Names {
        let programs: SortedSet<&String> = clients.values().collect();
        let programs: Vec<String> = programs.into_iter().cloned().collect();
        let index = |name: String| programs.binary_search(&name).expect("every name is among its own set");
        Names {
            clients: clients.into_iter().map(|(node, name)| (node, index(name))).collect(),
            programs,
            nodes: SortedMap::new(),
            topics: IndexedMap::new(),
        }
    }

    /// The program of a client: `billing`.
    pub fn program(&self, node: NodeId) -> Option<&String> {
        self.clients.get(&node).map(|index| &self.programs[*index])
    }

    /// The instance that a node is a part of: `billing/2`.
    pub fn instance(&self, node: NodeId) -> String {
        match self.nodes.get(&node) {
            Some(name) => name.split(' ').next().unwrap_or(name).to_owned(),
            None => self.node(node),
        }
    }

    pub fn node(&self, node: NodeId) -> String {
        let known = self.nodes.get(&node).or_else(|| self.program(node));
        known.cloned().unwrap_or_else(|| format!("node {node}"))
    }

    pub fn topic(&self, topic: TopicId) -> String {
        self.topics
            .get(&topic)
            .map_or_else(|| topic.to_string(), ToString::to_string)
    }

    pub fn partition(&self, partition: TopicPartition) -> PartitionName {
        PartitionName {
            topic: self.topic(partition.topic),
            index: partition.partition,
        }
    }
}

/// A partition's display name. Sorts by topic name and then numerically by index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct PartitionName {
    topic: String,
    index: PartitionIndex,
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}
