//! The controller's state, stated by every node as it applies it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::config::{Properties, TopicConfig};
use crate::types::{
    BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionEpoch, RackId, Reassignment, TopicId, TopicName, TopicPartition,
};

/// A topic was created.
#[derive(Clone, Debug, Hash)]
pub struct TopicCreated {
    /// Of the metadata record.
    pub offset: Offset,
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub topic: TopicId,
    /// Its configs.
    pub config: Box<TopicConfig>,
}

/// An administrator set configs of a topic.
#[derive(Clone, Debug)]
pub struct TopicConfigured {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    /// The topic.
    pub topic: TopicId,
    /// Its own configs from now on, over those of the brokers' file.
    pub config: Box<TopicConfig>,
    /// The text of its `min.insync.replicas`, if an administrator has set that. Any change of it clears the ELR.
    pub min_isr_override: Option<Box<str>>,
    /// Every key that an administrator has set, with its text.
    pub overrides: Properties,
}

// Digests see the overrides in the request and in the metadata log.
hash_fields!(TopicConfigured {
    offset,
    topic,
    config,
    min_isr_override
});

/// A topic was deleted, with its partitions. Its id never names another one.
#[derive(Clone, Debug, Hash)]
pub struct TopicDeleted {
    /// Of the metadata record.
    pub offset: Offset,
    /// Its id.
    pub topic: TopicId,
}

/// A partition's state was set.
#[derive(Clone, Debug, Hash)]
pub struct PartitionChanged {
    /// Of the metadata record.
    pub offset: Offset,
    /// The partition.
    pub partition: TopicPartition,
    /// Its replicas.
    pub replicas: Vec<NodeId>,
    /// Those in sync.
    pub isr: Vec<NodeId>,
    /// Its leader.
    pub leader: Option<NodeId>,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The state's epoch.
    pub partition_epoch: PartitionEpoch,
    /// Its eligible leader replicas.
    pub elr: Box<[NodeId]>,
}

/// A broker has registered with a `broker.rack`.
#[derive(Clone, Debug, Hash)]
pub struct RackRegistered {
    /// Of the metadata record.
    pub offset: Offset,
    /// The broker.
    pub broker: NodeId,
    /// Its rack.
    pub rack: RackId,
}

/// A broker was registered, fenced or unfenced.
#[derive(Clone, Debug, Hash)]
pub struct BrokerChanged {
    /// Of the metadata record.
    pub offset: Offset,
    /// The broker.
    pub broker: NodeId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// Whether it may lead and join ISRs.
    pub fenced: bool,
}

/// A partition is being reassigned. Precedes each [`PartitionChanged`] for which that holds, with the same offset.
#[derive(Clone, Debug, Hash)]
pub struct PartitionReassigning {
    /// Of the metadata record.
    pub offset: Offset,
    /// The partition.
    pub partition: TopicPartition,
    /// The replicas that it is gaining and losing.
    pub reassignment: Reassignment,
}

/// An administrator deleted a broker's registration.
#[derive(Clone, Debug, Hash)]
pub struct BrokerUnregistered {
    /// Of the metadata record.
    pub offset: Offset,
    /// The broker.
    pub broker: NodeId,
}
