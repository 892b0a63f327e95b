//! The cluster metadata that the nodes have reported, as far as faults need it to find their targets.

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::{self, Event, QuorumRole};
use broker_core::types::acl::WILDCARD;
use broker_core::types::{LeaderEpoch, MemberId, NodeId, Offset, Reassignment, TopicId, TopicName, TopicPartition};
use sim_scenario::faults::Assignment;

/// A partition in the committed metadata.
#[derive(Clone, Debug)]
pub struct PartitionState {
    pub topic: String,
    pub partition: i32,
    pub leader: Option<NodeId>,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
}

/// The newest known state of topics, partitions and the controller.
#[derive(Default)]
pub(super) struct Cluster {
    topics: SortedMap<TopicName, TopicId>,
    /// The names of all topics, including deleted ones.
    names: IndexedMap<TopicId, TopicName>,
    deleted: SortedSet<TopicId>,
    partitions: IndexedMap<TopicPartition, Partition>,
    brokers: SortedMap<NodeId, Broker>,
    /// Each partition's latest state in which it was being reassigned.
    reassigning: SortedMap<TopicPartition, trace::PartitionReassigning>,
    controller: Option<(LeaderEpoch, NodeId)>,
    /// The node of each group member, keyed by member id.
    members: SortedMap<MemberId, NodeId>,
    /// The highest metadata offset that any node has applied.
    applied: Offset,
    /// The nodes that have lost their metadata log, each with the offset that it must catch up to.
    catching_up: SortedMap<NodeId, Offset>,
    /// How often the authorizer has refused each user.
    refusals: SortedMap<String, u64>,
}

struct Partition {
    offset: Offset,
    leader: Option<NodeId>,
    replicas: Vec<NodeId>,
    isr: Vec<NodeId>,
}

struct Broker {
    offset: Offset,
    /// Whether the controller knows the broker's current incarnation, and lets it lead.
    is_in_service: bool,
    is_registered: bool,
}

impl Cluster {
    pub(super) fn is_fenced(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_none_or(|broker| !broker.is_in_service)
    }

    /// The state of every partition, ordered by topic name.
    pub(super) fn states(&self) -> impl Iterator<Item = PartitionState> {
        self.topics.iter().flat_map(|(name, id)| {
            self.partitions_of(*id).map(|id| {
                let state = &self.partitions[&id];
                PartitionState {
                    topic: name.to_string(),
                    partition: id.partition.0,
                    leader: state.leader,
                    replicas: state.replicas.clone(),
                    isr: state.isr.clone(),
                }
            })
        })
    }

    /// Updates the state from an event that `node` reported.
    pub(super) fn observe(&mut self, node: NodeId, event: &Event) {
        match event {
            // A restarted node replays all metadata, so ignore topics that are known to be deleted.
            Event::TopicCreated(trace::TopicCreated { name, topic, .. }) if !self.deleted.contains(topic) => {
                self.topics.insert(name.clone(), *topic);
                self.names.insert(*topic, name.clone());
            }
            Event::TopicDeleted(trace::TopicDeleted { topic, .. }) if self.deleted.insert(*topic) => {
                self.topics.retain(|_, id| id != topic);
                self.partitions.retain(|partition, _| partition.topic != *topic);
            }
            Event::PartitionChanged(event) if !self.deleted.contains(&event.partition.topic) => {
                let known = self.partitions.get(&event.partition);
                if known.is_none_or(|known| known.offset < event.offset) {
                    let state = Partition {
                        offset: event.offset,
                        leader: event.leader,
                        replicas: event.replicas.clone(),
                        isr: event.isr.clone(),
                    };
                    self.partitions.insert(event.partition, state);
                }
            }
            Event::BrokerChanged(event) => {
                let known = self.brokers.get(&event.broker);
                if known.is_none_or(|known| known.offset < event.offset) {
                    let broker = Broker {
                        offset: event.offset,
                        is_in_service: !event.fenced,
                        is_registered: true,
                    };
                    self.brokers.insert(event.broker, broker);
                }
            }
            Event::BrokerUnregistered(event) => {
                if let Some(known) = self.brokers.get_mut(&event.broker)
                    && known.offset < event.offset
                {
                    (known.offset, known.is_in_service, known.is_registered) = (event.offset, false, false);
                }
            }
            Event::PartitionReassigning(event) => {
                let known = self.reassigning.get(&event.partition);
                if known.is_none_or(|known| known.offset < event.offset) {
                    self.reassigning.insert(event.partition, event.clone());
                }
            }
            Event::AccessDecided(event) if event.is_refusal() => self.count_refusal(event.user.clone()),
            Event::MetadataApplied(event) => {
                self.applied = self.applied.max(event.end);
                self.catching_up.retain(|id, end| *id != node || event.end < *end);
            }
            Event::QuorumRoleChanged(trace::QuorumRoleChanged {
                role: QuorumRole::Leader,
                epoch,
                ..
            }) if self.controller.is_none_or(|(known, _)| known < *epoch) => {
                self.controller = Some((*epoch, node));
            }
            Event::PartitionsAssigned(trace::PartitionsAssigned { member, .. })
                if self.members.get(member) != Some(&node) =>
            {
                self.members.insert(member.clone(), node);
            }
            _ => {}
        }
    }

    /// Marks a starting broker as out of service, because the controller only knows its previous process.
    pub(super) fn node_starts(&mut self, node: NodeId) {
        if let Some(broker) = self.brokers.get_mut(&node) {
            broker.is_in_service = false;
        }
    }

    pub(super) fn count_refusal(&mut self, user: String) {
        *self.refusals.entry(user).or_default() += 1;
    }

    pub(super) fn refused_requests(&self, user: &str) -> u64 {
        let of_user = self
            .refusals
            .iter()
            .filter(|(name, _)| user == WILDCARD || *name == user);
        of_user.map(|(_, count)| count).sum()
    }

    pub(super) fn disk_replaced(&mut self, node: NodeId) {
        self.catching_up.insert(node, self.applied);
    }

    /// Whether a node has yet to copy the metadata that it lost with its disk.
    pub(super) fn is_catching_up(&self, node: NodeId) -> bool {
        self.catching_up.contains_key(&node)
    }

    /// The node of a group member, once the member has reported an assignment.
    pub(super) fn member(&self, member: &MemberId) -> Option<NodeId> {
        self.members.get(member).copied()
    }

    /// The id of the topic that currently has this name.
    pub(super) fn topic(&self, name: &str) -> Option<TopicId> {
        self.topics.get(&TopicName::from(name)).copied()
    }

    /// The names of all topics, including the internal ones.
    pub(super) fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topics.keys().map(|name| &*name.0)
    }

    /// The known partitions of a topic.
    pub(super) fn partitions_of(&self, topic: TopicId) -> impl Iterator<Item = TopicPartition> {
        let all = self.partitions.keys().copied();
        all.filter(move |partition| partition.topic == topic)
    }

    /// The name and the partition count of a topic, if it exists and replaces a deleted topic of the same name.
    pub(super) fn recreated(&self, topic: TopicId) -> Option<(TopicName, usize)> {
        let name = self.name(topic).filter(|_| !self.deleted.contains(&topic))?;
        let was_deleted = self.deleted.iter().any(|old| self.name(*old) == Some(name));
        was_deleted.then(|| (name.clone(), self.partitions_of(topic).count()))
    }

    /// The name that a topic has, or had until it was deleted.
    pub(super) fn name(&self, topic: TopicId) -> Option<&TopicName> {
        self.names.get(&topic)
    }

    /// The leader of a partition, if it has one.
    pub(super) fn leader(&self, topic: &str, partition: i32) -> Option<NodeId> {
        self.partition(topic, partition)?.leader
    }

    /// The replicas of a partition other than its leader, sorted by id.
    pub(super) fn followers(&self, topic: &str, partition: i32) -> Vec<NodeId> {
        let Some(partition) = self.partition(topic, partition) else {
            return Vec::new();
        };
        let mut followers = partition.replicas.clone();
        followers.retain(|replica| Some(*replica) != partition.leader);
        followers.sort();
        followers
    }

    /// Whether all brokers are in service, and every partition has a leader, and all of its replicas in its ISR.
    pub(super) fn is_in_sync(&self) -> bool {
        let mut partitions = self.partitions.values();
        let mut brokers = self.brokers.values();
        brokers.all(|broker| broker.is_in_service || !broker.is_registered)
            && partitions.all(|partition| partition.leader.is_some() && partition.isr.len() == partition.replicas.len())
    }

    pub(super) fn is_registered(&self, broker: NodeId) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.is_registered)
    }

    pub(super) fn has_replica_on(&self, broker: NodeId) -> bool {
        self.partitions
            .values()
            .any(|partition| partition.replicas.contains(&broker))
    }

    fn reassignment(&self, id: TopicPartition) -> Option<&Reassignment> {
        let event = self.reassigning.get(&id)?;
        (event.offset == self.partitions.get(&id)?.offset).then_some(&event.reassignment)
    }

    /// The partitions that are being reassigned.
    pub(super) fn moving(&self) -> Vec<TopicPartition> {
        let moved = self.reassigning.keys().copied();
        moved.filter(|id| self.reassignment(*id).is_some()).collect()
    }

    /// The replicas of a partition, without those that a reassignment is adding.
    pub(super) fn replicas(&self, id: TopicPartition) -> Option<Vec<NodeId>> {
        let mut replicas = self.partitions.get(&id)?.replicas.clone();
        replicas.retain(|replica| {
            self.reassignment(id)
                .is_none_or(|moving| !moving.adding.contains(replica))
        });
        Some(replicas)
    }

    /// The replicas of every partition, without those that a reassignment is removing.
    pub(super) fn assignments(&self) -> Vec<Assignment> {
        let assignment = |(id, state): (&TopicPartition, &Partition)| {
            let removing = self.reassignment(*id).map_or(&[][..], |moving| &moving.removing);
            let staying = state.replicas.iter().filter(|replica| !removing.contains(replica));
            Some(Assignment {
                topic: self.name(id.topic)?.to_string(),
                partition: id.partition.0.unsigned_abs(),
                replicas: staying.map(|replica| replica.0).collect(),
            })
        };
        self.partitions.iter().filter_map(assignment).collect()
    }

    /// The most recent active controller, if any.
    pub(super) fn controller(&self) -> Option<NodeId> {
        self.controller.map(|(_, node)| node)
    }

    /// The id of a partition of the topic that currently has this name.
    pub(super) fn partition_id(&self, topic: &str, partition: i32) -> Option<TopicPartition> {
        let topic = self.topic(topic)?;
        Some(TopicPartition::new(topic, partition))
    }

    fn partition(&self, topic: &str, partition: i32) -> Option<&Partition> {
        self.partitions.get(&self.partition_id(topic, partition)?)
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::PartitionEpoch;

    use super::*;

    #[test]
    fn the_newest_state_counts_whoever_states_it() {
        let mut cluster = Cluster::default();
        let partition = TopicPartition::new(TopicId(100), 0);
        let in_sync = |count: usize| [NodeId(3), NodeId(1), NodeId(2)][..count].to_vec();
        let with_isr = |offset: i64, leader: Option<u32>, isr: usize| {
            Event::PartitionChanged(trace::PartitionChanged {
                offset: Offset(offset),
                partition,
                replicas: in_sync(3),
                isr: in_sync(isr),
                leader: leader.map(NodeId),
                leader_epoch: LeaderEpoch(0),
                partition_epoch: PartitionEpoch(0),
                elr: Box::default(),
            })
        };
        let changed = |offset, leader| with_isr(offset, leader, 1);
        let created = Event::TopicCreated(trace::TopicCreated {
            offset: Offset(4),
            name: "orders".into(),
            topic: TopicId(100),
            config: Box::default(),
        });
        for (node, event) in [
            (2, created),
            (2, changed(5, Some(3))),
            (1, changed(9, Some(2))),
            (3, changed(5, Some(3))),
        ] {
            cluster.observe(NodeId(node), &event);
        }
        assert_eq!(cluster.leader("orders", 0), Some(NodeId(2)));
        assert_eq!(cluster.followers("orders", 0), [NodeId(1), NodeId(3)]);
        assert_eq!(cluster.leader("orders", 1), None);
        assert_eq!(cluster.leader("others", 0), None);
        let leads = |epoch| {
            Event::QuorumRoleChanged(trace::QuorumRoleChanged {
                role: QuorumRole::Leader,
                epoch: LeaderEpoch(epoch),
                leader: None,
            })
        };
        assert_eq!(cluster.controller(), None);
        cluster.observe(NodeId(1), &leads(4));
        cluster.observe(NodeId(2), &leads(3));
        assert_eq!(cluster.controller(), Some(NodeId(1)));
        for (offset, leader, isr, is_in_sync) in [(10, Some(1), 2, false), (11, Some(1), 3, true), (12, None, 3, false)]
        {
            cluster.observe(NodeId(1), &with_isr(offset, leader, isr));
            assert_eq!(cluster.is_in_sync(), is_in_sync, "at {offset}");
        }
    }
}
