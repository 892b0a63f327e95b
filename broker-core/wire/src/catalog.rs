//! The cluster's id, the names and ids of topics, and where their partitions are.

use std::collections::BTreeMap;

use broker_core::authorizer::{Acls, Authorizer};
use broker_core::config::{BrokerConfigs, TopicCompression};
use broker_core::random::Random;
use broker_core::trace::{Event, PartitionChanged};
use broker_core::types::{NodeId, Offset, RackId, TopicId, TopicName, TopicPartition};

/// Every topic that any node has learned of. A broker that lags still refuses an id that it does not know.
#[derive(Default, Debug)]
pub struct Catalog {
    pub(crate) cluster_id: String,
    ids: BTreeMap<String, TopicId>,
    /// The name and partition count of each, also after it was deleted.
    topics: BTreeMap<TopicId, (TopicName, i32)>,
    /// The `compression.type` of each, as of an offset in the metadata log.
    compression: BTreeMap<TopicId, (Offset, TopicCompression)>,
    /// The latest state of each partition.
    partitions: BTreeMap<TopicPartition, PartitionChanged>,
    /// The dynamic configs of brokers, as of `configured_at` in the metadata log.
    pub(crate) broker_configs: BrokerConfigs,
    configured_at: Option<Offset>,
    /// The racks of the brokers that have registered with one.
    racks: BTreeMap<NodeId, RackId>,
    /// The brokers' authorizer, if they have one.
    pub(crate) authorizer: Option<Authorizer>,
    /// The ACLs, as of `acls_changed_at` in the metadata log.
    pub(crate) acls: Acls,
    acls_changed_at: Option<Offset>,
}

impl Catalog {
    /// The catalog of a new cluster, whose id follows from the trial's seed.
    pub fn new(seed: u64) -> Catalog {
        // Kafka draws and prints the id of a cluster as it does that of a topic.
        let cluster_id = TopicId::random(&mut Random::new(seed, "cluster id")).to_string();
        Catalog {
            cluster_id,
            ..Catalog::default()
        }
    }

    /// Sets the authorizer that the brokers have.
    pub fn with_authorizer(self, authorizer: Option<Authorizer>) -> Catalog {
        Catalog { authorizer, ..self }
    }

    /// Takes a fact of any node. Nodes repeat them when they restart.
    pub fn observe(&mut self, event: &Event) {
        match event {
            Event::TopicCreated(fact) if !self.topics.contains_key(&fact.topic) => {
                self.ids.insert(fact.name.to_string(), fact.topic);
                self.topics.insert(fact.topic, (fact.name.clone(), 0));
                self.compression
                    .insert(fact.topic, (fact.offset, fact.config.compression_type));
            }
            Event::TopicConfigured(fact)
                if self
                    .compression
                    .get(&fact.topic)
                    .is_some_and(|(at, _)| *at < fact.offset) =>
            {
                self.compression
                    .insert(fact.topic, (fact.offset, fact.config.compression_type));
            }
            Event::BrokerConfigured(fact) if self.configured_at < Some(fact.offset) => {
                self.configured_at = Some(fact.offset);
                self.broker_configs.set(fact.broker, fact.configs.clone());
            }
            Event::AclChanged(fact) if self.acls_changed_at < Some(fact.offset) => {
                self.acls_changed_at = Some(fact.offset);
                self.acls.set(&fact.acl, fact.exists);
            }
            Event::RackRegistered(fact) => _ = self.racks.insert(fact.broker, fact.rack.clone()),
            Event::TopicDeleted(fact) => self.ids.retain(|_, id| *id != fact.topic),
            Event::PartitionChanged(fact) => {
                if let Some((_, count)) = self.topics.get_mut(&fact.partition.topic) {
                    *count = (*count).max(fact.partition.partition.0 + 1);
                }
                let known = self.partitions.get(&fact.partition);
                if known.is_none_or(|known| known.partition_epoch < fact.partition_epoch) {
                    self.partitions.insert(fact.partition, fact.clone());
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

    /// The topics that exist.
    pub(crate) fn ids(&self) -> impl Iterator<Item = TopicId> {
        self.ids.values().copied()
    }

    /// The replicas and leader of a partition that exists.
    pub(crate) fn state(&self, partition: TopicPartition) -> Option<&PartitionChanged> {
        self.current_name(partition.topic)?;
        self.partitions.get(&partition)
    }

    /// How many partitions the topic of this name has.
    pub fn partition_count(&self, name: &str) -> Option<i32> {
        Some(self.topics.get(&self.id(name)?)?.1)
    }

    /// A partition, if the topic has or had it.
    pub fn partition(&self, id: TopicId, index: i32) -> Option<TopicPartition> {
        let (_, count) = self.topics.get(&id)?;
        (0..*count).contains(&index).then(|| TopicPartition::new(id, index))
    }

    /// The same by the name of its topic.
    pub fn named(&self, name: &str, index: i32) -> Option<TopicPartition> {
        self.partition(self.id(name)?, index)
    }
}
