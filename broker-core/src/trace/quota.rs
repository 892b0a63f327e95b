//! Dynamic broker configs and client quotas as nodes apply them, and whom brokers hold back.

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
    /// All of its dynamic configs from now on.
    pub configs: Properties,
    /// The change named `min.insync.replicas`, so every partition lost its eligible leader replicas.
    pub clears_elr: bool,
}

/// An administrator changed the configs of a group.
#[derive(Clone, Debug, Hash)]
pub struct GroupConfigured {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    /// The group.
    pub group: GroupId,
    /// All of its configs from now on.
    pub config: Box<GroupConfig>,
}

/// An administrator changed group configs that are stored as text, such as those of share groups.
#[derive(Clone, Debug, Hash)]
pub struct GroupOverridesChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    /// The group.
    pub group: GroupId,
    /// All such configs of the group from now on.
    pub overrides: Properties,
}

/// An administrator set or removed client quotas.
#[derive(Clone, Debug, Hash)]
pub struct QuotaChanged {
    /// The offset of the record in the metadata log.
    pub offset: Offset,
    /// Whose quotas.
    pub entity: Box<QuotaEntity>,
    /// All of them from now on.
    pub rates: ByteRates,
}

/// A broker found a client above its quota, and stopped reading its connection.
#[derive(Clone, Debug, Hash)]
pub struct ClientThrottled {
    /// The client.
    pub client: NodeId,
    /// The broker's name of the connection.
    pub connection: ConnectionId,
    /// Its user and client id.
    pub identity: Box<ClientIdentity>,
    /// Which quota.
    pub kind: QuotaKind,
    /// For how long: the `throttle_time_ms` of the response.
    pub delay: Duration,
}

/// A replication throttle held a follower back: the leader left its records out of a response, or the follower left the
/// partition out of a fetch.
#[derive(Clone, Debug, Hash)]
pub struct ReplicaThrottled {
    /// The partition.
    pub partition: TopicPartition,
    /// The follower.
    pub follower: NodeId,
    /// Whose throttle it was.
    pub side: ThrottleSide,
}
