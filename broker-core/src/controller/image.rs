//! The cluster state that results from replaying the metadata log up to some offset.

use alloc::string::String;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use crate::authorizer::Acls;
use crate::config::{
    BrokerConfigs, ClientQuotas, ConfiguredTopic, GroupConfig, Properties, TopicConfig, TopicSettings,
};
use crate::controller::records::MetadataRecord;
use crate::digest::digest_of;
use crate::sorted::SortedMap;
use crate::types::{
    BrokerEpoch, DirectoryId, GroupId, LeaderEpoch, Listeners, NodeId, Offset, PartitionEpoch, ProducerId, RackId,
    Reassignment, TopicId, TopicName, TopicPartition,
};

/// Brokers, topics and partitions. Brokers and the controller replay the same records into it.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ClusterImage {
    pub brokers: SortedMap<NodeId, BrokerImage>,
    pub topics: SortedMap<TopicId, TopicImage>,
    pub topic_ids: SortedMap<TopicName, TopicId>,
    /// The names of deleted topics.
    pub deleted_topics: SortedMap<TopicId, TopicName>,
    /// The next producer id to allocate.
    pub next_producer_id: ProducerId,
    /// The dynamic configs of brokers.
    pub broker_configs: BrokerConfigs,
    pub client_quotas: ClientQuotas,
    /// The groups that have configs of their own.
    pub group_configs: SortedMap<GroupId, GroupConfig>,
    /// The group configs that [`GroupConfig`] does not cover, as text.
    pub group_overrides: SortedMap<GroupId, Properties>,
    pub acls: Acls,
}

/// Dynamic configs and quotas are hashed only if present, so they do not affect the digests of trials without them.
impl Hash for ClusterImage {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let ClusterImage {
            brokers,
            topics,
            topic_ids,
            deleted_topics,
            next_producer_id,
            broker_configs,
            client_quotas,
            group_configs,
            group_overrides,
            acls,
        } = self;
        (brokers, topics, topic_ids, deleted_topics, next_producer_id).hash(state);
        if *broker_configs != BrokerConfigs::default() || *client_quotas != ClientQuotas::default() {
            (broker_configs, client_quotas).hash(state);
        }
        if !acls.all().is_empty() {
            acls.hash(state);
        }
        if !group_configs.is_empty() {
            group_configs.hash(state);
        }
        if !group_overrides.is_empty() {
            group_overrides.hash(state);
        }
    }
}

/// A registered broker.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokerImage {
    /// Identifies the current registration.
    pub broker_epoch: BrokerEpoch,
    /// Identifies one run of the broker's process.
    pub incarnation: u64,
    /// The id of the broker's log directory.
    pub directory: DirectoryId,
    pub listeners: Listeners,
    /// A fenced broker may not lead or join ISRs.
    pub fenced: bool,
    /// The broker has begun to hand over its leaderships. Only a new registration clears this.
    pub in_controlled_shutdown: bool,
    /// The broker's `broker.rack`.
    pub rack: Option<RackId>,
}

/// The rack is hashed only if set, so it does not affect the digests of clusters without racks.
impl Hash for BrokerImage {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let BrokerImage {
            broker_epoch,
            incarnation,
            directory,
            listeners,
            fenced,
            in_controlled_shutdown,
            rack,
        } = self;
        (
            broker_epoch,
            incarnation,
            directory,
            listeners,
            fenced,
            in_controlled_shutdown,
        )
            .hash(state);
        if let Some(rack) = rack {
            rack.hash(state);
        }
    }
}

impl BrokerImage {
    /// Whether the broker may lead and join ISRs.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }
}

#[derive(Clone, PartialEq, Debug, Hash)]
pub struct TopicImage {
    pub name: TopicName,
    /// The topic's settings on top of the static broker defaults. [`BrokerConfigs::topic_config`] adds the dynamic
    /// defaults.
    pub config: TopicConfig,
    /// The configs that an administrator has set, as text.
    pub overrides: Vec<(String, String)>,
    /// The partitions, in index order.
    pub partitions: Vec<PartitionImage>,
}

#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct PartitionImage {
    /// The preferred leader comes first.
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    /// Former ISR members that still have the disk on which they were in sync, in the order in which they left.
    pub left_isr: Vec<NodeId>,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    /// Incremented on every change of this state.
    pub partition_epoch: PartitionEpoch,
    /// The eligible leader replicas (KIP-966): those that left the ISR as it fell below `min.insync.replicas`, or later.
    /// Nothing has been committed since, so they have every committed record.
    pub elr: Vec<NodeId>,
    /// The last leader, kept while the partition has none. It is elected once the ISR and the ELR are both empty.
    pub last_known_leader: Option<NodeId>,
    /// The replicas being added and removed.
    pub reassignment: Reassignment,
}

impl TopicImage {
    /// The parts of the topic that determine which dynamic defaults apply to it.
    pub fn configured(&self) -> ConfiguredTopic<'_> {
        ConfiguredTopic {
            name: &self.name,
            config: &self.config,
            overrides: &self.overrides,
        }
    }

    pub fn settings(&self) -> TopicSettings {
        TopicSettings {
            config: self.config.clone(),
            overrides: self.overrides.clone(),
        }
    }
}

impl PartitionImage {
    /// The record that sets this state.
    pub fn to_record(&self, partition: TopicPartition) -> MetadataRecord {
        MetadataRecord::Partition {
            partition,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            elr: self.elr.clone(),
            last_known_leader: self.last_known_leader,
            reassignment: self.reassignment.clone(),
        }
    }

    /// The value of `left_isr` after the ISR changes to `isr`.
    fn left_isr_after(&self, isr: &[NodeId]) -> Vec<NodeId> {
        let ever_in_sync = self.left_isr.iter().chain(&self.isr).copied();
        ever_in_sync.filter(|replica| !isr.contains(replica)).collect()
    }
}

impl ClusterImage {
    /// Applies the record at `offset`.
    pub fn replay(&mut self, offset: Offset, record: &MetadataRecord) -> Result<(), &'static str> {
        match record {
            MetadataRecord::RegisterBroker {
                broker,
                incarnation,
                broker_epoch,
                listeners,
            } => {
                if broker_epoch.0 != offset.0 {
                    return Err("a registration whose epoch is not its offset");
                }
                let former = self.brokers.get(broker);
                let registered = BrokerImage {
                    broker_epoch: *broker_epoch,
                    incarnation: *incarnation,
                    directory: former.map_or(DirectoryId::FIRST, |former| former.directory),
                    listeners: listeners.clone(),
                    fenced: true,
                    in_controlled_shutdown: false,
                    rack: None,
                };
                self.brokers.insert(*broker, registered);
            }
            MetadataRecord::BrokerRegistrationChange {
                broker,
                broker_epoch,
                fenced,
            } => {
                let registered = self.brokers.get_mut(broker).ok_or("an unknown broker")?;
                if registered.broker_epoch != *broker_epoch {
                    return Err("a change of another registration");
                }
                registered.fenced = *fenced;
            }
            MetadataRecord::Topic { name, id, config } => {
                let topic = TopicImage {
                    name: name.clone(),
                    config: config.clone(),
                    overrides: Vec::new(),
                    partitions: Vec::new(),
                };
                self.topics.insert(*id, topic);
                self.topic_ids.insert(name.clone(), *id);
            }
            MetadataRecord::Partition {
                partition,
                replicas,
                isr,
                leader,
                leader_epoch,
                partition_epoch,
                elr,
                last_known_leader,
                reassignment,
            } => {
                let topic = self.topics.get_mut(&partition.topic);
                let topic = topic.ok_or("an unknown topic")?;
                let index = usize::try_from(partition.partition.0).ok();
                let index = index.filter(|index| *index <= topic.partitions.len());
                let index = index.ok_or("a partition out of sequence")?;
                // The ELR may still name a replica that a reassignment has dropped.
                if !isr.iter().chain(leader).all(|member| replicas.contains(member)) {
                    return Err("a leader or ISR member that is no replica");
                }
                let before = topic.partitions.get(index);
                let mut left_isr = before.map_or_else(Vec::new, |before| before.left_isr_after(isr));
                left_isr.retain(|replica| replicas.contains(replica));
                let state = PartitionImage {
                    replicas: replicas.clone(),
                    isr: isr.clone(),
                    left_isr,
                    leader: *leader,
                    leader_epoch: *leader_epoch,
                    partition_epoch: *partition_epoch,
                    elr: elr.clone(),
                    last_known_leader: *last_known_leader,
                    reassignment: reassignment.clone(),
                };
                if index == topic.partitions.len() {
                    topic.partitions.push(state);
                } else {
                    topic.partitions[index] = state;
                }
            }
            MetadataRecord::ProducerIds { next_producer_id } => self.next_producer_id = *next_producer_id,
            MetadataRecord::ControlledShutdown { broker } => {
                self.brokers
                    .get_mut(broker)
                    .ok_or("an unknown broker")?
                    .in_controlled_shutdown = true;
            }
            MetadataRecord::UnregisterBroker { broker } => {
                self.brokers.remove(broker).ok_or("an unknown broker")?;
            }
            MetadataRecord::BrokerRack { broker, rack } => {
                self.brokers.get_mut(broker).ok_or("an unknown broker")?.rack = Some(rack.clone());
            }
            MetadataRecord::NoOp => {}
            MetadataRecord::TopicSettings { id, settings } => {
                let topic = self.topics.get_mut(id).ok_or("an unknown topic")?;
                // With a different `min.insync.replicas`, records may be committed without the ELR members, so clear
                // the ELR (`ClearElrRecord`). Kafka does so whenever the override changes, even if the effective value
                // stays the same.
                if topic.config.min_insync_replicas != settings.config.min_insync_replicas
                    || topic.settings().min_isr_override() != settings.min_isr_override()
                {
                    for partition in &mut topic.partitions {
                        (partition.elr, partition.last_known_leader) = (Vec::new(), None);
                    }
                }
                topic.config.clone_from(&settings.config);
                topic.overrides.clone_from(&settings.overrides);
            }
            MetadataRecord::BrokerConfigs {
                broker,
                configs,
                clears_elr,
            } => {
                self.broker_configs.set(*broker, configs.clone());
                if *clears_elr {
                    for partition in self.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
                        (partition.elr, partition.last_known_leader) = (Vec::new(), None);
                    }
                }
            }
            MetadataRecord::Acl { acl, exists } => self.acls.set(acl, *exists),
            MetadataRecord::ClientQuota { entity, rates } => self.client_quotas.set((**entity).clone(), *rates),
            MetadataRecord::GroupOverrides { group, overrides } => {
                if overrides.is_empty() {
                    self.group_overrides.remove(group);
                } else {
                    self.group_overrides.insert(group.clone(), overrides.clone());
                }
            }
            MetadataRecord::GroupConfig { group, config } => {
                match *config == GroupConfig::default() {
                    true => self.group_configs.remove(group),
                    false => self.group_configs.insert(group.clone(), *config),
                };
            }
            MetadataRecord::RemoveTopic { id } => {
                let topic = self.topics.remove(id).ok_or("an unknown topic")?;
                self.topic_ids.remove(&topic.name);
                self.deleted_topics.insert(*id, topic.name);
            }
            MetadataRecord::DirectoryReplaced { broker, directory } => {
                let registered = self.brokers.get_mut(broker).ok_or("an unknown broker")?;
                registered.directory = *directory;
                for topic in self.topics.values_mut() {
                    for partition in &mut topic.partitions {
                        partition.left_isr.retain(|replica| replica != broker);
                    }
                }
            }
        }
        Ok(())
    }

    pub fn partition(&self, partition: TopicPartition) -> Option<&PartitionImage> {
        let topic = self.topics.get(&partition.topic)?;
        topic.partitions.get(usize::try_from(partition.partition.0).ok()?)
    }

    /// Every partition with its state, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &PartitionImage)> {
        self.topics.iter().flat_map(|(id, topic)| {
            let of_topic = topic.partitions.iter().enumerate();
            of_topic.map(|(index, state)| (TopicPartition::new(*id, index as i32), state))
        })
    }

    /// A digest of the whole image, the same on every machine.
    pub fn digest(&self) -> u64 {
        digest_of(self)
    }
}
