//! Replays the metadata log as far as a majority of the voters has synced it. No broker acts on a record before that.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use broker_core::config::{ConfigChange, KafkaVersion, Properties, TopicConfig, TopicSettings};
use broker_core::protocol::RecordBatch;
use broker_core::trace::{self, Event, PartitionChanged, QuorumRole};
use broker_core::types::{
    BrokerEpoch, GroupId, LeaderEpoch, NodeId, Offset, PartitionEpoch, Reassignment, TopicId, TopicPartition,
};

use super::Derived;
use super::fields::Fields;
use super::segments::Log;
use crate::kafka::segment_sizes;

/// The types of metadata records.
const REGISTER_BROKER: usize = 0;
const UNREGISTER_BROKER: usize = 1;
const TOPIC: usize = 2;
const PARTITION: usize = 3;
const CONFIG: usize = 4;
const PARTITION_CHANGE: usize = 5;
const REMOVE_TOPIC: usize = 9;
const BROKER_REGISTRATION_CHANGE: usize = 17;
const CLEAR_ELR: usize = 28;
/// The key of the control record with which a leader begins its epoch.
const LEADER_CHANGE: &[u8] = &[0, 0, 0, 2];
/// The types of config resources.
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const GROUP_RESOURCE: i8 = 32;
const MIN_ISR: &str = "min.insync.replicas";

pub(super) struct Metadata {
    voters: BTreeMap<NodeId, Log>,
    applied: Offset,
    controller: Option<NodeId>,
    topic_defaults: TopicConfig,
    topics: BTreeMap<String, (TopicId, TopicSettings)>,
    /// The names of deleted topics.
    deleted: BTreeMap<TopicId, String>,
    partitions: BTreeMap<TopicPartition, (PartitionChanged, Reassignment)>,
    broker_configs: BTreeMap<Option<NodeId>, Properties>,
    group_configs: BTreeMap<GroupId, Properties>,
    out: Derived,
}

impl Metadata {
    pub fn new(voters: impl Iterator<Item = NodeId>, topic_defaults: TopicConfig) -> Metadata {
        Metadata {
            voters: voters.map(|voter| (voter, Log::default())).collect(),
            applied: Offset::ZERO,
            controller: None,
            topic_defaults,
            topics: BTreeMap::new(),
            deleted: BTreeMap::new(),
            partitions: BTreeMap::new(),
            broker_configs: BTreeMap::new(),
            group_configs: BTreeMap::new(),
            out: Vec::new(),
        }
    }

    pub fn topic(&self, name: &str) -> Option<TopicId> {
        Some(self.topics.get(name)?.0)
    }

    /// The `min.insync.replicas` of a topic.
    pub fn min_isr(&self, name: &str) -> Option<usize> {
        Some(self.topics.get(name)?.1.config.min_insync_replicas as usize)
    }

    /// The partition with the same name and index as `id`, if the topic of `id` was deleted and recreated.
    pub fn successor(&self, id: TopicPartition) -> Option<TopicPartition> {
        let topic = self.topic(self.deleted.get(&id.topic)?)?;
        Some(TopicPartition::new(topic, id.partition.0))
    }

    /// Whether the replicas of a topic sync each batch before they acknowledge it.
    pub fn flushes_each(&self, topic: TopicId) -> bool {
        let mut topics = self.topics.values();
        topics.any(|(id, settings)| *id == topic && settings.config.flush_messages == 1)
    }

    pub fn log_mut(&mut self, node: NodeId) -> Option<&mut Log> {
        self.voters.get_mut(&node)
    }

    /// Fails if a power loss has removed records that were already applied, since their events cannot be withdrawn.
    pub fn check_durable(&self) -> io::Result<()> {
        if self.voters.values().all(|log| log.end() < self.applied) {
            return Err(io::Error::other(
                "a power loss undid metadata that counted as committed; try another seed, or three controllers",
            ));
        }
        Ok(())
    }

    pub fn forget_log(&mut self, node: NodeId) {
        self.voters.entry(node).and_modify(|log| *log = Log::default());
    }

    /// Catches up with a node's copy of the log.
    pub fn read(&mut self, node: NodeId, folder: &Path, unsynced_bytes: u64) -> io::Result<Derived> {
        // Ignore unsynced bytes if there is only one voter, since it may raise its high watermark before it syncs.
        let is_alone = self.voters.len() == 1;
        let Some(log) = self.voters.get_mut(&node) else {
            return Ok(Vec::new());
        };
        log.read(folder, &Log::default())?;
        log.unsynced_bytes = if is_alone { 0 } else { unsynced_bytes };
        let end = log.end();
        for batch in self.newly_committed(node) {
            self.apply_batch(&batch).ok_or_else(|| {
                let offset = batch.base_offset();
                io::Error::other(format!(
                    "the metadata log has a record of an unknown format after offset {offset}"
                ))
            })?;
            self.applied = batch.next_offset();
        }
        let applied = trace::MetadataApplied {
            end: end.min(self.applied),
            digest: 0,
        };
        self.out.push((node, Event::MetadataApplied(applied)));
        Ok(std::mem::take(&mut self.out))
    }

    /// The batches in `node`'s log that are committed but not yet applied. As in Raft, a batch of an earlier epoch is
    /// committed only together with one of the latest epoch.
    fn newly_committed(&self, node: NodeId) -> Vec<RecordBatch> {
        let logs = || self.voters.values();
        let latest = logs()
            .filter_map(|log| log.batches.last())
            .map(RecordBatch::leader_epoch)
            .max();
        let is_committed = |batch: &RecordBatch| {
            let has_synced = |log: &Log| {
                log.last_synced()
                    .is_some_and(|last| last.base_offset() >= batch.base_offset())
            };
            let copies = logs()
                .filter(|log| log.find(batch).is_some() && has_synced(log))
                .count();
            Some(batch.leader_epoch()) == latest && copies > self.voters.len() / 2
        };
        let unapplied = self.voters[&node].from(self.applied);
        unapplied
            .iter()
            .rposition(is_committed)
            .map_or_else(Vec::new, |last| unapplied[..=last].to_vec())
    }

    fn apply_batch(&mut self, batch: &RecordBatch) -> Option<()> {
        for record in batch.views() {
            let record = record.ok()?;
            let mut fields = Fields(record.value?);
            if !batch.is_control() {
                self.apply_record(record.offset, fields)?;
            } else if record.key == Some(LEADER_CHANGE) {
                let _version = fields.i16()?;
                self.change_controller(fields.node()?, batch.leader_epoch());
            }
        }
        Some(())
    }

    fn change_controller(&mut self, leader: NodeId, epoch: LeaderEpoch) {
        let event = |role| {
            Event::QuorumRoleChanged(trace::QuorumRoleChanged {
                role,
                epoch,
                leader: Some(leader),
            })
        };
        if let Some(former) = self.controller.replace(leader).filter(|former| *former != leader) {
            self.out.push((former, event(QuorumRole::Follower)));
        }
        self.out.push((leader, event(QuorumRole::Leader)));
    }

    fn emit(&mut self, event: Event) -> Option<()> {
        self.out.push((self.controller?, event));
        Some(())
    }

    fn apply_record(&mut self, offset: Offset, mut fields: Fields<'_>) -> Option<()> {
        let _frame_version = fields.varint()?;
        let record_type = fields.varint()?;
        let version = fields.varint()?;
        let broker_changed = |broker, epoch, fenced| {
            Event::BrokerChanged(trace::BrokerChanged {
                offset,
                broker,
                broker_epoch: BrokerEpoch(epoch),
                fenced,
            })
        };
        match record_type {
            REGISTER_BROKER => {
                let broker = fields.node()?;
                let _flag_and_incarnation = fields.take(usize::from(version >= 2) + 16)?;
                self.emit(broker_changed(broker, fields.i64()?, true))
            }
            BROKER_REGISTRATION_CHANGE => {
                let broker = fields.node()?;
                let epoch = fields.i64()?;
                match fields.tagged()?.remove(&0) {
                    Some(mut fenced) => self.emit(broker_changed(broker, epoch, fenced.i8()? == 1)),
                    None => Some(()),
                }
            }
            UNREGISTER_BROKER => {
                let broker = fields.node()?;
                self.emit(Event::BrokerUnregistered(trace::BrokerUnregistered { offset, broker }))
            }
            TOPIC => {
                let name = fields.compact_string()?;
                let topic = fields.topic_id()?;
                let config = self.topic_defaults.clone();
                self.topics
                    .insert(name.to_owned(), (topic, TopicSettings::new(config.clone())));
                let created = trace::TopicCreated {
                    offset,
                    name: name.into(),
                    topic,
                    config: config.into(),
                };
                self.emit(Event::TopicCreated(created))
            }
            REMOVE_TOPIC => {
                let topic = fields.topic_id()?;
                let removed = self.topics.extract_if(.., |_, (id, _)| *id == topic);
                self.deleted.extend(removed.map(|(name, _)| (topic, name)));
                self.emit(Event::TopicDeleted(trace::TopicDeleted { offset, topic }))
            }
            CLEAR_ELR => {
                let topic = self.topic(fields.compact_string()?);
                for (state, _) in self.partitions.values_mut() {
                    if !state.elr.is_empty() && topic.is_none_or(|topic| topic == state.partition.topic) {
                        state.elr = Box::default();
                        state.partition_epoch.0 += 1;
                    }
                }
                Some(())
            }
            CONFIG => self.configure(offset, fields),
            PARTITION => self.add_partition(offset, fields),
            PARTITION_CHANGE => self.change_partition(offset, fields),
            _ => Some(()),
        }
    }

    fn configure(&mut self, offset: Offset, mut fields: Fields<'_>) -> Option<()> {
        let resource = fields.i8()?;
        let name = fields.compact_string()?;
        let key = fields.compact_string()?.to_owned();
        let value = fields.compact_string().map(str::to_owned);
        if resource == BROKER_RESOURCE {
            let broker = name.parse().ok().map(NodeId);
            let clears_elr = key == MIN_ISR;
            let configs = self.broker_configs.entry(broker).or_default();
            configs.retain(|(known, _)| *known != key);
            configs.extend(value.map(|value| (key, value)));
            let event = trace::BrokerConfigured {
                offset,
                broker,
                configs: configs.clone(),
                clears_elr,
            };
            return self.emit(Event::BrokerConfigured(event));
        }
        if resource == GROUP_RESOURCE {
            let configs = self.group_configs.entry(name.into()).or_default();
            configs.retain(|(known, _)| *known != key);
            configs.extend(value.map(|value| (key, value)));
            let event = trace::GroupOverridesChanged {
                offset,
                group: name.into(),
                overrides: configs.clone(),
            };
            return self.emit(Event::GroupOverridesChanged(event));
        }
        let Some((topic, settings)) = self.topics.get_mut(name).filter(|_| resource == TOPIC_RESOURCE) else {
            return Some(());
        };
        if key == segment_sizes::INTERNAL_KEY
            && let Some(bytes) = &value
        {
            settings.config.segment_bytes = bytes.parse().ok()?;
        }
        let change = (key, value.map_or(ConfigChange::Delete, ConfigChange::Set));
        // The real node has accepted this config, so parse it as any Kafka version that accepts it. A config that no
        // version knows is ignored, since no check depends on it.
        let changes = [change];
        let apply = |version: &KafkaVersion| settings.clone().changed(*version, &changes, &self.topic_defaults).ok();
        if let Some(changed) = KafkaVersion::ALL.iter().find_map(apply) {
            *settings = changed;
        }
        if let Some((_, Event::TopicCreated(created))) = self.out.last_mut()
            && created.topic == *topic
        {
            *created.config = settings.config.clone();
            return Some(());
        }
        let min_isr = settings.overrides.iter().find(|(key, _)| key == MIN_ISR);
        let event = trace::TopicConfigured {
            offset,
            topic: *topic,
            config: settings.config.clone().into(),
            min_isr_override: min_isr.map(|(_, value)| value.as_str().into()),
            overrides: settings.overrides.clone(),
        };
        self.emit(Event::TopicConfigured(event))
    }

    fn add_partition(&mut self, offset: Offset, mut fields: Fields<'_>) -> Option<()> {
        let index = fields.i32()?;
        let partition = TopicPartition::new(fields.topic_id()?, index);
        let replicas = fields.nodes()?;
        let isr = fields.nodes()?;
        let reassignment = Reassignment {
            removing: fields.nodes()?,
            adding: fields.nodes()?,
        };
        let state = PartitionChanged {
            offset,
            partition,
            replicas,
            isr,
            leader: fields.node(),
            leader_epoch: LeaderEpoch(fields.i32()?),
            partition_epoch: PartitionEpoch(fields.i32()?),
            elr: Box::default(),
        };
        self.set_partition(state, reassignment)
    }

    fn change_partition(&mut self, offset: Offset, mut fields: Fields<'_>) -> Option<()> {
        let index = fields.i32()?;
        let (mut state, mut reassignment) = self
            .partitions
            .remove(&TopicPartition::new(fields.topic_id()?, index))?;
        state.offset = offset;
        state.partition_epoch.0 += 1;
        for (tag, mut value) in fields.tagged()? {
            match tag {
                0 => state.isr = value.nodes()?,
                1 => {
                    state.leader = value.node();
                    state.leader_epoch.0 += 1;
                }
                2 => state.replicas = value.nodes()?,
                3 => reassignment.removing = value.nodes()?,
                4 => reassignment.adding = value.nodes()?,
                6 => state.elr = value.nodes()?.into(),
                _ => {}
            }
        }
        self.set_partition(state, reassignment)
    }

    fn set_partition(&mut self, state: PartitionChanged, reassignment: Reassignment) -> Option<()> {
        let PartitionChanged { offset, partition, .. } = state;
        self.partitions.insert(partition, (state.clone(), reassignment.clone()));
        if !reassignment.adding.is_empty() || !reassignment.removing.is_empty() {
            self.emit(Event::PartitionReassigning(trace::PartitionReassigning {
                offset,
                partition,
                reassignment,
            }))?;
        }
        self.emit(Event::PartitionChanged(state))
    }
}
