//! The names of a trial's nodes and partitions, and their indices in its timeline.

use std::collections::BTreeSet;

use broker_core::protocol::Request;
use broker_core::sorted::SortedMap;
use broker_core::trace::Event;
use broker_core::types::{MemberId, NodeId, TopicId, TopicName, TopicPartition};
use reports::html::timeline::Node;
use sim_events::describe::Names;

/// The names that have appeared so far.
pub(super) struct Directory {
    nodes: Vec<(NodeId, String)>,
    first_client: NodeId,
    topics: SortedMap<TopicId, TopicName>,
    members: SortedMap<MemberId, NodeId>,
    /// Each partition's index, once [`Directory::index_partitions`] has assigned it. A recreated topic's partitions
    /// share the indices of the deleted topic's.
    partitions: SortedMap<TopicPartition, usize>,
}

impl Directory {
    pub fn new(nodes: SortedMap<NodeId, String>, first_client: NodeId) -> Directory {
        Directory {
            nodes: nodes.into_iter().collect(),
            first_client,
            topics: SortedMap::new(),
            members: SortedMap::new(),
            partitions: SortedMap::from([(TopicPartition::CLUSTER_METADATA, 0)]),
        }
    }

    pub fn observe(&mut self, node: NodeId, event: &Event) {
        match event {
            Event::TopicCreated(event) => drop(self.topics.insert(event.topic, event.name.clone())),
            Event::PartitionChanged(event) => drop(self.partitions.insert(event.partition, 0)),
            Event::PartitionsAssigned(event) => drop(self.members.insert(event.member.clone(), node)),
            _ => {}
        }
    }

    /// Learns a share group member's id from its heartbeat, because such members emit no events.
    pub fn observe_request(&mut self, client: NodeId, request: &Request) {
        if let Request::ShareGroupHeartbeat(body) = request {
            self.members.insert(body.member.clone(), client);
        }
    }

    /// Removes and returns the extra client nodes of programs that are not in `used`. Their names are the program's
    /// name followed by more words.
    pub fn remove_spare_clients(&mut self, used: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let is_spare = |(id, name): &mut (NodeId, String)| {
            *id >= self.first_client && name.contains(" client ") && !used.contains(id)
        };
        self.nodes.extract_if(.., is_spare).map(|(id, _)| id).collect()
    }

    /// Numbers the partitions, and returns their names in that order.
    pub fn index_partitions(&mut self) -> Vec<String> {
        let mut ids: Vec<TopicPartition> = self.partitions.keys().copied().collect();
        ids.sort_by_cached_key(|id| (self.is_internal(*id), self.topic(id.topic), id.partition));
        let mut names: Vec<String> = Vec::new();
        for id in ids {
            let name = self.partition(id);
            if names.last() != Some(&name) {
                names.push(name);
            }
            self.partitions.insert(id, names.len() - 1);
        }
        names
    }

    pub fn partition_index(&self, partition: TopicPartition) -> Option<usize> {
        self.partitions.get(&partition).copied()
    }

    /// Whether brokers write the partition themselves.
    pub fn is_internal(&self, partition: TopicPartition) -> bool {
        let name = self.topics.get(&partition.topic);
        name.is_none_or(TopicName::is_internal)
    }

    pub fn is_client(&self, node: NodeId) -> bool {
        node >= self.first_client
    }

    pub fn nodes(&self) -> Vec<Node> {
        let node = |(id, name): &(NodeId, String)| {
            let role = if *id >= self.first_client {
                "client"
            } else if name.starts_with("controller") {
                "controller"
            } else {
                "broker"
            };
            Node {
                name: name.clone(),
                role: role.to_owned(),
            }
        };
        self.nodes.iter().map(node).collect()
    }

    /// A node's index in the timeline. `None` for the simulator itself.
    pub fn node_index(&self, node: NodeId) -> Option<usize> {
        self.nodes.binary_search_by_key(&node, |(id, _)| *id).ok()
    }

    pub fn node_named(&self, name: &str) -> Option<NodeId> {
        self.nodes.iter().find(|(_, known)| known == name).map(|(id, _)| *id)
    }

    pub fn node_id(&self, index: usize) -> NodeId {
        self.nodes[index].0
    }
}

impl Names for Directory {
    fn node(&self, node: NodeId) -> String {
        let name = self.node_index(node).map(|index| self.nodes[index].1.clone());
        name.unwrap_or_else(|| "simulator".to_owned())
    }

    fn topic(&self, topic: TopicId) -> Option<TopicName> {
        self.topics.get(&topic).cloned()
    }

    fn member(&self, member: &MemberId) -> Option<NodeId> {
        self.members.get(member).copied()
    }
}
