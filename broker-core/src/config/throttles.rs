//! Replication throttles (KIP-73): a broker has a rate for each side, and a topic lists the replicas that count.

use alloc::string::String;

use crate::sorted::SortedSet;
use crate::types::{NodeId, PartitionIndex};

/// Which end of replication a throttle holds back.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum ThrottleSide {
    /// What a broker sends to followers.
    Leader,
    /// What a broker fetches from leaders.
    Follower,
}

impl ThrottleSide {
    /// Both.
    pub const ALL: [ThrottleSide; 2] = [ThrottleSide::Leader, ThrottleSide::Follower];

    /// The broker config with the bytes per second.
    pub const fn rate_key(self) -> &'static str {
        match self {
            ThrottleSide::Leader => "leader.replication.throttled.rate",
            ThrottleSide::Follower => "follower.replication.throttled.rate",
        }
    }

    /// The topic config with the replicas: `partition:broker,...`, or `*`.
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
    /// Reads the lists among the overrides of a topic.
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
