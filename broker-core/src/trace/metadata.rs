//! Changes of the cluster metadata, emitted by every node as it applies them.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::{Properties, TopicConfig};
use crate::types::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, RackId, Reassignment, TopicId, TopicName, TopicPartition,
};

/// A topic was created.
#[derive(Clone, Debug, Hash)]
pub struct TopicCreated {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub name: TopicName,
    pub topic: TopicId,
    pub config: Box<TopicConfig>,
}

/// An administrator set configs of a topic.
#[derive(Clone, Debug)]
pub struct TopicConfigured {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub topic: TopicId,
    /// The topic's configs from now on: its overrides applied over the brokers' static config.
    pub config: Box<TopicConfig>,
    /// The `min.insync.replicas` override as text, if an administrator has set one. Any change to it clears the ELR.
    pub min_isr_override: Option<Box<str>>,
    /// Every config that an administrator has set, with its value as text.
    pub overrides: Properties,
}

// `overrides` is not hashed, since it already enters the digest through the request and the metadata log.
hash_fields!(TopicConfigured {
    offset,
    topic,
    config,
    min_isr_override
});

/// A topic was deleted, with its partitions. Its id is never reused.
#[derive(Clone, Debug, Hash)]
pub struct TopicDeleted {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub topic: TopicId,
}

/// A partition's state was set.
#[derive(Clone, Debug, Hash)]
pub struct PartitionChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub partition: TopicPartition,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// The eligible leader replicas.
    pub elr: Box<[NodeId]>,
}

/// A broker has registered with a `broker.rack`.
#[derive(Clone, Debug, Hash)]
pub struct RackRegistered {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub broker: NodeId,
    pub rack: RackId,
}

/// A broker was registered, fenced or unfenced.
#[derive(Clone, Debug, Hash)]
pub struct BrokerChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub broker: NodeId,
    pub broker_epoch: BrokerEpoch,
    /// A fenced broker may not lead partitions or join ISRs.
    pub fenced: bool,
}

/// A partition is being reassigned. Emitted before each [`PartitionChanged`] during a reassignment, with the same
/// offset.
#[derive(Clone, Debug, Hash)]
pub struct PartitionReassigning {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub partition: TopicPartition,
    /// The replicas being added and removed.
    pub reassignment: Reassignment,
}

/// An administrator deleted a broker's registration.
#[derive(Clone, Debug, Hash)]
pub struct BrokerUnregistered {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub broker: NodeId,
}
