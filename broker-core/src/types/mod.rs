//! Newtypes for offsets, epochs, ids and names, so that they cannot be mixed up.

use alloc::sync::Arc;
use core::fmt;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// The position of a record in a partition's log; the first record ever has offset 0.
    Offset(i64)
}
number! {
    /// Incremented for each new leader of a partition or of the quorum. Every batch carries the epoch in which it was
    /// appended.
    LeaderEpoch(i32)
}
number! {
    /// Incremented on every change of a partition's controller state, such as its leader or ISR. Fences stale
    /// AlterPartition requests (KIP-497).
    PartitionEpoch(i32)
}
number! {
    /// Identifies one registration of a broker: the metadata offset of its registration record (KIP-631, KIP-903).
    BrokerEpoch(i64)
}
number! {
    /// Identifies an idempotent producer. The controller allocates these ids in blocks (KIP-98).
    ProducerId(i64)
}
number! {
    /// Incremented for each new incarnation of a producer id. Brokers reject lower epochs.
    ProducerEpoch(i16)
}
number! {
    /// Identifies a node: a broker, a controller or a client.
    NodeId(u32)
}
number! {
    /// Identifies a host on the network. Unrelated to the ids of the nodes that run on it.
    Host(u32)
}
number! {
    /// The generation in the classic protocol, or the group, target assignment or member epoch in the consumer protocol
    /// (KIP-848).
    GroupEpoch(i32)
}
number! {
    /// The group epoch in which the state of a share partition was initialized. It fences writers of earlier state.
    StateEpoch(i32)
}
number! {
    /// The index of a partition within its topic, from 0.
    PartitionIndex(i32)
}
number! {
    /// Milliseconds since the Unix epoch by the clock of the node that stamped the record; -1 means none.
    Timestamp(i64)
}

/// Identifies a node's data directory, and changes when the disk is replaced (`directory.id` in `meta.properties`,
/// KIP-858).
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub struct DirectoryId(pub u32);

impl DirectoryId {
    /// The id that a node's directory has when the cluster is formed.
    pub const FIRST: DirectoryId = DirectoryId(0);
}

/// The ids of a node's data directories.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Directories {
    /// The directory of the metadata log, the quorum epoch and the vote (`metadata.log.dir`).
    pub metadata: DirectoryId,
    /// The directory of the partitions' logs (`log.dirs`).
    pub logs: DirectoryId,
}

/// A node together with its directory id (Kafka's `ReplicaKey`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaKey {
    pub id: NodeId,
    pub directory: DirectoryId,
}

/// `FIRST` adds nothing to the hash, so directory ids affect only the digests of trials that replace a disk.
impl Hash for DirectoryId {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        if *self != DirectoryId::FIRST {
            self.0.hash(state);
        }
    }
}

impl Offset {
    /// The first offset of every new log.
    pub const ZERO: Offset = Offset(0);

    /// The offset `count` records later. Saturates instead of overflowing: no log gets that far, but a peer may send
    /// any value.
    #[must_use]
    #[inline]
    pub fn plus(self, count: i64) -> Offset {
        Offset(self.0.saturating_add(count))
    }

    #[must_use]
    #[inline]
    pub fn next(self) -> Offset {
        self.plus(1)
    }
}

impl LeaderEpoch {
    /// The epoch of batches that no leader has appended yet. Also means "no epoch known".
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);
}

impl GroupEpoch {
    /// In an offset commit: the committer is not a group member. In a heartbeat: the member leaves.
    pub const NONE: GroupEpoch = GroupEpoch(-1);
    /// In a heartbeat: a static member leaves temporarily (KIP-848).
    pub const LEAVE_STATIC: GroupEpoch = GroupEpoch(-2);
    /// In a heartbeat: the member joins. Also the epoch of a group that no member has joined yet.
    pub const ZERO: GroupEpoch = GroupEpoch(0);

    pub fn next(self) -> GroupEpoch {
        GroupEpoch(self.0 + 1)
    }
}

impl ProducerId {
    /// The producer id in batches of non-idempotent producers.
    pub const NONE: ProducerId = ProducerId(-1);
}

impl ProducerEpoch {
    /// The producer epoch in batches of non-idempotent producers.
    pub const NONE: ProducerEpoch = ProducerEpoch(-1);
}

/// Whether the producer or the broker set a record's timestamp (Kafka's `message.timestamp.type`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum TimestampType {
    /// The producer set the timestamp when it created the record.
    CreateTime,
    /// The leader set the timestamp when it appended the record.
    LogAppendTime,
}

/// A batch's compression codec. The discriminant is the codec's id in the batch attributes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl Compression {
    /// The codec with this id, if there is one.
    #[inline]
    pub fn of_number(number: i16) -> Option<Compression> {
        use Compression::{Gzip, Lz4, None, Snappy, Zstd};
        let all = [None, Gzip, Snappy, Lz4, Zstd];
        all.into_iter().find(|codec| *codec as i16 == number)
    }
}

impl Timestamp {
    /// The timestamp of a record that has none.
    pub const NONE: Timestamp = Timestamp(-1);
}

/// The sequence number of an idempotent producer's record within one partition. It wraps from 2147483647 to 0 (Kafka's
/// `DefaultRecordBatch.incrementSequence`), so it does not implement `Ord`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Sequence(pub i32);

impl Sequence {
    /// The sequence number in batches of non-idempotent producers.
    pub const NONE: Sequence = Sequence(-1);

    /// The sequence number `count` records later, wrapping from `i32::MAX` to 0. `count` must not be negative.
    #[inline]
    pub fn plus(self, count: i32) -> Sequence {
        match self.0.checked_add(count) {
            Some(sum) => Sequence(sum),
            None => Sequence(count - (i32::MAX - self.0) - 1),
        }
    }
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

pub mod acl;
mod endpoint;
pub mod error;
mod reassignment;
mod topic_id;
mod transaction;

pub use endpoint::{Endpoint, Listener, Listeners};
pub use reassignment::Reassignment;
pub use topic_id::{InvalidTopicId, TopicId};
pub use transaction::{TransactionResult, TransactionState, TransactionVersion};

/// A partition, identified by topic id. Small and `Copy`, because topic names are resolved once, at the API boundary.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPartition {
    pub topic: TopicId,
    pub partition: PartitionIndex,
}

impl TopicPartition {
    /// The one partition of the metadata log, `__cluster_metadata-0`; its topic id is reserved (KIP-595).
    pub const CLUSTER_METADATA: TopicPartition = TopicPartition {
        topic: TopicId::CLUSTER_METADATA,
        partition: PartitionIndex(0),
    };
    pub const fn new(topic: TopicId, partition: i32) -> TopicPartition {
        TopicPartition {
            topic,
            partition: PartitionIndex(partition),
        }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == TopicPartition::CLUSTER_METADATA {
            return f.write_str("__cluster_metadata-0");
        }
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

impl fmt::Debug for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Eq, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        #[allow(clippy::derived_hash_with_manual_eq, reason = "names are still equal if their texts are")]
        pub struct $name(pub Arc<str>);

        impl PartialEq for $name {
            /// Compares pointers first, which `Arc<str>` does not, because equal names are nearly always clones.
            #[inline]
            fn eq(&self, other: &Self) -> bool {
                Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
            }
        }

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> core::cmp::Ordering {
                if Arc::ptr_eq(&self.0, &other.0) {
                    return core::cmp::Ordering::Equal;
                }
                self.0.cmp(&other.0)
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl From<&str> for $name {
            fn from(name: &str) -> Self {
                $name(name.into())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }
    };
}

/// Identifies a connection within one run of a node's process. Requests flow one way and responses the other. As with
/// TCP, messages in each direction arrive in order and at most once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum ConnectionId {
    /// A connection that a peer opened, numbered by the host.
    Inbound(u64),
    /// A connection that this node opened, numbered from 1 by its outbox.
    Outbound(u64),
}

/// The rack or availability zone of a broker (`broker.rack`) or a consumer (`client.rack`); cheap to clone.
///
/// Unlike the other name types, this is a thin pointer, which keeps a Fetch request small.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RackId(Arc<alloc::string::String>);

impl RackId {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for RackId {
    fn from(name: &str) -> RackId {
        RackId(Arc::new(name.into()))
    }
}

impl fmt::Display for RackId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

name! {
    /// A client's `client.id`, which need not be unique.
    ClientId
}
name! {
    /// The name of a topic; cheap to clone.
    TopicName
}
name! {
    /// The name of a consumer group; cheap to clone.
    GroupId
}
name! {
    /// Identifies a member of a group. Assigned by the coordinator (classic protocol) or generated by the member
    /// (KIP-848).
    MemberId
}
name! {
    /// Identifies a static member across restarts (KIP-345).
    GroupInstanceId
}
name! {
    /// Identifies a transactional producer across restarts (`transactional.id`).
    TransactionalId
}
name! {
    /// The name of an assignor: `range`, `roundrobin`, `sticky`, `cooperative-sticky`, `uniform`.
    AssignorName
}

impl TopicName {
    /// Whether Kafka accepts this as a topic name (`Topic.validate`).
    #[must_use]
    pub fn is_legal(&self) -> bool {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        (1..=249).contains(&self.0.len()) && !matches!(&*self.0, "." | "..") && self.0.chars().all(is_legal)
    }

    /// The topic that holds groups and their offsets.
    pub const CONSUMER_OFFSETS: &'static str = "__consumer_offsets";
    /// The topic that holds the state of transactional ids.
    pub const TRANSACTION_STATE: &'static str = "__transaction_state";
    /// The topic that holds the state of share partitions.
    pub const SHARE_GROUP_STATE: &'static str = "__share_group_state";

    /// Whether this is an internal topic, which only coordinators write to.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        matches!(
            &*self.0,
            TopicName::CONSUMER_OFFSETS | TopicName::TRANSACTION_STATE | TopicName::SHARE_GROUP_STATE
        )
    }
}

/// A leader epoch and the offset at which it ends, exclusive (KIP-101, KIP-320).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct EpochEndOffset {
    /// The largest epoch in the responder's log that is at most the requested epoch.
    pub leader_epoch: LeaderEpoch,
    /// The offset one past that epoch's last record.
    pub end_offset: Offset,
}

/// A partition's leader and leader epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct LeaderIdAndEpoch {
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_end_at_the_ends_of_their_range() {
        assert_eq!(Offset(i64::MAX).next(), Offset(i64::MAX));
        assert_eq!(Offset(i64::MIN).plus(-1), Offset(i64::MIN));
    }

    #[test]
    fn sequence_wraps_past_the_largest_to_zero() {
        for (from, count, to) in [
            (0, 1, 1),
            (i32::MAX, 1, 0),
            (i32::MAX - 10, 20, 9),
            (i32::MAX, 0, i32::MAX),
        ] {
            assert_eq!(Sequence(from).plus(count), Sequence(to), "{from} + {count}");
        }
    }
}
