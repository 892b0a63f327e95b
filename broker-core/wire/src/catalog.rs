//! Cluster metadata for translating requests: the cluster id, topic names and ids, and partition assignments.

use std::collections::BTreeMap;

use broker_core::authorizer::{Acls, Authorizer};
use broker_core::config::{BrokerConfigs, TopicCompression};
use broker_core::random::Random;
use broker_core::trace::{Event, PartitionChanged};
use broker_core::types::{NodeId, Offset, RackId, TopicId, TopicName, TopicPartition};

/// Every topic that any node has learned of. A broker with stale metadata still rejects topic ids that it does not
/// know.
#[derive(Default, Debug)]
pub struct Catalog {
    pub(crate) cluster_id: String,
    ids: BTreeMap<String, TopicId>,
    /// The name and partition count of each topic, including deleted topics.
    topics: BTreeMap<TopicId, (TopicName, i32)>,
    /// Each topic's `compression.type`, with the metadata log offset at which it was set.
    compression: BTreeMap<TopicId, (Offset, TopicCompression)>,
    /// The latest state of each partition.
    partitions: BTreeMap<TopicPartition, PartitionChanged>,
    /// The dynamic configs of brokers, as of `configured_at` in the metadata log.
    pub(crate) broker_configs: BrokerConfigs,
    configured_at: Option<Offset>,
    /// The rack of each broker that registered with a rack.
    racks: BTreeMap<NodeId, RackId>,
    /// The brokers' authorizer, if they have one.
    pub(crate) authorizer: Option<Authorizer>,
    /// The ACLs, as of `acls_changed_at` in the metadata log.
    pub(crate) acls: Acls,
    acls_changed_at: Option<Offset>,
}

impl Catalog {
    /// Creates the catalog of a new cluster, deriving the cluster id from the trial's seed.
    pub fn new(seed: u64) -> Catalog {
        // Kafka generates and formats cluster ids the same way as topic ids.
        let cluster_id = TopicId::random(&mut Random::new(seed, "cluster id")).to_string();
        Catalog {
            cluster_id,
            ..Catalog::default()
        }
    }

    pub fn with_authorizer(self, authorizer: Option<Authorizer>) -> Catalog {
        Catalog { authorizer, ..self }
    }

    /// Applies an event from any node. Duplicates are expected, since nodes repeat their events on restart.
    pub fn observe(&mut self, event: &Event) {
        match event {
            Event::TopicCreated(event) if !self.topics.contains_key(&event.topic) => {
                self.ids.insert(event.name.to_string(), event.topic);
                self.topics.insert(event.topic, (event.name.clone(), 0));
                self.compression
                    .insert(event.topic, (event.offset, event.config.compression_type));
            }
            Event::TopicConfigured(event)
                if self
                    .compression
                    .get(&event.topic)
                    .is_some_and(|(at, _)| *at < event.offset) =>
            {
                self.compression
                    .insert(event.topic, (event.offset, event.config.compression_type));
            }
            Event::BrokerConfigured(event) if self.configured_at < Some(event.offset) => {
                self.configured_at = Some(event.offset);
                self.broker_configs.set(event.broker, event.configs.clone());
            }
            Event::AclChanged(event) if self.acls_changed_at < Some(event.offset) => {
                self.acls_changed_at = Some(event.offset);
                self.acls.set(&event.acl, event.exists);
            }
            Event::RackRegistered(event) => _ = self.racks.insert(event.broker, event.rack.clone()),
            Event::TopicDeleted(event) => self.ids.retain(|_, id| *id != event.topic),
            Event::PartitionChanged(event) => {
                if let Some((_, count)) = self.topics.get_mut(&event.partition.topic) {
                    *count = (*count).max(event.partition.partition.0 + 1);
                }
                let known = self.partitions.get(&event.partition);
                if known.is_none_or(|known| known.partition_epoch < event.partition_epoch) {
                    self.partitions.insert(event.partition, event.clone());
                }
            }
            _ => {}
        }
    }

    /// The id of the topic that has this name now.
    pub fn id(&self, name: &str) -> Option<TopicId> {
        self.ids.get(name).copied()
    }

    /// The name that a topic has or had.
    pub fn name(&self, id: TopicId) -> Option<&TopicName> {
        Some(&self.topics.get(&id)?.0)
    }

    /// The name of the topic, unless it was deleted.
    pub(crate) fn current_name(&self, id: TopicId) -> Option<&TopicName> {
        self.name(id).filter(|name| self.id(&name.0) == Some(id))
    }

    /// Whether a broker has a log of this partition with `compression.type=zstd`.
    pub(crate) fn has_zstd_log(&self, broker: NodeId, partition: TopicPartition) -> bool {
        matches!(
            self.compression.get(&partition.topic),
            Some((_, TopicCompression::Zstd))
        ) && self
            .state(partition)
            .is_some_and(|state| state.replicas.contains(&broker))
    }

    /// The `broker.rack` of a broker.
    pub(crate) fn rack(&self, broker: NodeId) -> Option<&RackId> {
        self.racks.get(&broker)
    }

    /// The ids of the topics that currently exist.
    pub(crate) fn ids(&self) -> impl Iterator<Item = TopicId> {
        self.ids.values().copied()
    }

    /// The replicas and leader of a partition that exists.
    pub(crate) fn state(&self, partition: TopicPartition) -> Option<&PartitionChanged> {
        self.current_name(partition.topic)?;
        self.partitions.get(&partition)
    }

    pub fn partition_count(&self, name: &str) -> Option<i32> {
        Some(self.topics.get(&self.id(name)?)?.1)
    }

    /// Looks up a partition by topic id and index. Also finds the partitions of deleted topics.
    pub fn partition(&self, id: TopicId, index: i32) -> Option<TopicPartition> {
        let (_, count) = self.topics.get(&id)?;
        (0..*count).contains(&index).then(|| TopicPartition::new(id, index))
    }

    /// Looks up a partition by topic name and index.
    pub fn partition_by_name(&self, name: &str, index: i32) -> Option<TopicPartition> {
        self.partition(self.id(name)?, index)
    }
}
