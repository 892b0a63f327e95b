//! Events for dynamic configs and client quotas as nodes apply them, and for throttled clients and replicas.

use alloc::boxed::Box;
use core::time::Duration;

use crate::config::{ByteRates, ClientIdentity, GroupConfig, Properties, QuotaEntity, QuotaKind, ThrottleSide};
use crate::types::{ConnectionId, GroupId, NodeId, Offset, TopicPartition};

/// An administrator set dynamic configs of a broker, or the cluster default.
#[derive(Clone, Debug, Hash)]
pub struct BrokerConfigured {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    /// The broker; `None` for the cluster default.
    pub broker: Option<NodeId>,
    /// The complete set of dynamic configs after the change.
    pub configs: Properties,
    /// Whether the change included `min.insync.replicas`, which clears the eligible leader replicas of every partition.
    pub clears_elr: bool,
}

/// An administrator changed the configs of a group.
#[derive(Clone, Debug, Hash)]
pub struct GroupConfigured {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub group: GroupId,
    /// The group's complete config after the change.
    pub config: Box<GroupConfig>,
}

/// An administrator changed group configs that are stored as text, such as those of share groups.
#[derive(Clone, Debug, Hash)]
pub struct GroupOverridesChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub group: GroupId,
    /// All of the group's text configs after the change.
    pub overrides: Properties,
}

/// An administrator set or removed client quotas.
#[derive(Clone, Debug, Hash)]
pub struct QuotaChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    pub entity: Box<QuotaEntity>,
    /// All of the entity's quotas after the change.
    pub rates: ByteRates,
}

/// A broker found a client above its quota, and stopped reading its connection.
#[derive(Clone, Debug, Hash)]
pub struct ClientThrottled {
    pub client: NodeId,
    /// The broker's id for the connection.
    pub connection: ConnectionId,
    /// The client's user and client id.
    pub identity: Box<ClientIdentity>,
    pub kind: QuotaKind,
    /// The `throttle_time_ms` of the response.
    pub delay: Duration,
}

/// A replication throttle held a follower back: either the leader left records out of a response, or the follower left
/// the partition out of a fetch.
#[derive(Clone, Debug, Hash)]
pub struct ReplicaThrottled {
    pub partition: TopicPartition,
    pub follower: NodeId,
    /// Whether the leader's or the follower's throttle applied.
    pub side: ThrottleSide,
}
