//! Replication throttles (KIP-73): a broker has a rate for each side, and a topic lists the replicas that are
//! throttled.

use alloc::string::String;

use crate::sorted::SortedSet;
use crate::types::{NodeId, PartitionIndex};

/// The side of replication that a throttle limits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum ThrottleSide {
    /// The bytes that a broker sends to followers.
    Leader,
    /// The bytes that a broker fetches from leaders.
    Follower,
}

impl ThrottleSide {
    pub const ALL: [ThrottleSide; 2] = [ThrottleSide::Leader, ThrottleSide::Follower];

    /// The key of the broker config that sets the rate, in bytes per second.
    pub const fn rate_key(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.rate",
            ThrottleSide::Follower => "follower.replication.throttled.rate",
        }
    }

    /// The key of the topic config that lists the throttled replicas, as `partition:broker,...` or `*`.
    pub const fn replicas_key(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.replicas",
            ThrottleSide::Follower => "follower.replication.throttled.replicas",
        }
    }
}

/// The throttled replicas of a topic.
#[derive(Clone, PartialEq, Eq, Debug, Hash, Default)]
pub struct ThrottledReplicas([List; 2]);

#[derive(Clone, PartialEq, Eq, Debug, Hash, Default)]
struct List {
    has_all: bool,
    replicas: SortedSet<(PartitionIndex, NodeId)>,
}

impl ThrottledReplicas {
    /// Parses both lists from a topic's overrides.
    pub fn of(overrides: &[(String, String)]) -> ThrottledReplicas {
        let replica = |item: &str| {
            let (partition, broker) = item.trim().split_once(':')?;
            Some((PartitionIndex(partition.parse().ok()?), NodeId(broker.parse().ok()?)))
        };
        ThrottledReplicas(ThrottleSide::ALL.map(|side| {
            let found = overrides.iter().find(|(key, _)| key == side.replicas_key());
            found.map_or_else(List::default, |(_, text)| List {
                has_all: text.trim() == "*",
                replicas: text.split(',').filter_map(replica).collect(),
            })
        }))
    }

    /// Whether the replica of `partition` on `broker` counts against that broker's rate.
    #[cold]
    pub fn contains(&self, side: ThrottleSide, partition: PartitionIndex, broker: NodeId) -> bool {
        let list = &self.0[side as usize];
        list.has_all || list.replicas.contains(&(partition, broker))
    }

    /// Whether no replica is listed.
    pub fn is_empty(&self) -> bool {
        *self == ThrottledReplicas::default()
    }
}
