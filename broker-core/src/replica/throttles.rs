//! Replication throttles (Kafka's `ReplicationQuotaManager`).
//!
//! All traffic of the replicas listed as throttled counts against the broker's rate limit, but only out-of-sync
//! replicas are held back.

use crate::config::{BrokerConfig, ThrottleSide, ThrottledReplicas};
use crate::machine::{Context, Instant};
use crate::protocol::{FetchPartitionResponse, FetchResponse, FetchingReplica};
use crate::rate::{Rate, Windows};
use crate::replica::Replicas;
use crate::replica::partition::Partition;
use crate::sorted::SortedMap;
use crate::trace::{Event, ReplicaThrottled};
use crate::types::{NodeId, TopicId, TopicPartition};

// The fixed fields of a Fetch response of version 18, in bytes.
const RESPONSE_HEADER: u64 = 16;
const TOPIC_HEADER: u64 = 18;
const PARTITION_HEADER: u64 = 36;

/// The throttles of one broker.
pub(super) struct Throttles {
    broker: NodeId,
    /// Contains only the topics that list at least one throttled replica.
    topics: SortedMap<TopicId, ThrottledReplicas>,
    /// The rate limits in bytes per second, indexed by `ThrottleSide`.
    limits: [Option<u64>; 2],
    /// The rate of bytes sent to followers. Responses are recorded even without a throttle, so that a newly set
    /// throttle averages over sampling windows that began before it.
    sent: Rate,
    fetched: Rate,
}

/// A follower that fetches while this leader is above its rate limit.
#[derive(Clone, Copy)]
pub(super) struct OverRate<'a> {
    throttles: &'a Throttles,
    follower: NodeId,
}

impl OverRate<'_> {
    /// Whether the partition's records are withheld from the follower (`ReplicaManager.shouldLeaderThrottle`).
    #[cold]
    pub fn withholds(self, id: TopicPartition, partition: &Partition) -> bool {
        self.throttles.lists(ThrottleSide::Leader, id) && !partition.isr().contains(&self.follower)
    }
}

impl Throttles {
    pub fn new(broker: NodeId, config: &BrokerConfig) -> Throttles {
        let windows = Windows::new(
            config.replication_quota_window_num,
            config.replication_quota_window_size_seconds,
        );
        Throttles {
            broker,
            topics: SortedMap::new(),
            limits: [None; 2],
            sent: Rate::new(windows),
            fetched: Rate::new(windows),
        }
    }

    /// Whether this broker's replica of the partition is listed as throttled on `side`.
    #[inline]
    pub fn lists(&self, side: ThrottleSide, id: TopicPartition) -> bool {
        let listed = self.topics.get(&id.topic);
        listed.is_some_and(|listed| listed.contains(side, id.partition, self.broker))
    }

    /// Whether this broker is above its rate limit on `side`.
    #[inline]
    pub fn is_exceeded(&mut self, side: ThrottleSide, now: Instant) -> bool {
        let Some(limit) = self.limits[side as usize].filter(|_| !self.topics.is_empty()) else {
            return false;
        };
        match side {
            ThrottleSide::Leader => self.sent.exceeds(now, limit),
            ThrottleSide::Follower => self.fetched.exceeds(now, limit),
        }
    }

    /// `Some` if the reader is a follower and the leader's rate limit `is_exceeded`, so that records may have to be
    /// withheld.
    #[inline]
    pub fn over_rate(&self, is_exceeded: bool, reader: Option<FetchingReplica>) -> Option<OverRate<'_>> {
        let follower = reader.filter(|_| is_exceeded)?.id;
        Some(OverRate {
            throttles: self,
            follower,
        })
    }

    /// Records the size of a response to a follower, counting only its throttled partitions
    /// (`KafkaApis.sizeOfThrottledPartitions`).
    #[inline]
    pub fn count_sent(&mut self, now: Instant, response: &FetchResponse) {
        let mut bytes = RESPONSE_HEADER;
        let mut topic = None;
        for data in &response.partitions {
            if !self.lists(ThrottleSide::Leader, data.partition) {
                continue;
            }
            if topic.replace(data.partition.topic) != Some(data.partition.topic) {
                bytes += TOPIC_HEADER;
            }
            let records = data.records_size();
            let length_varint = u64::from((records + 1).ilog2() / 7 + 1);
            bytes += PARTITION_HEADER + length_varint + records;
        }
        self.sent.record(now, bytes.cast_signed());
    }

    /// Records the bytes fetched from a leader, if the partition is throttled.
    #[inline]
    pub fn count_fetched(&mut self, now: Instant, data: &FetchPartitionResponse) {
        if self.lists(ThrottleSide::Follower, data.partition) {
            self.fetched.record(now, data.records_size().cast_signed());
        }
    }
}

#[cold]
pub(super) fn trace_throttled(ctx: &mut Context<'_>, partition: TopicPartition, follower: NodeId, side: ThrottleSide) {
    ctx.out.trace(Event::ReplicaThrottled(ReplicaThrottled {
        partition,
        follower,
        side,
    }));
}

impl Replicas {
    /// Sets the bytes per second of one side's throttle, or removes the limit.
    pub fn set_throttled_rate(&mut self, side: ThrottleSide, limit: Option<u64>) {
        self.throttles.limits[side as usize] = limit;
    }

    /// Sets which replicas of a topic are throttled.
    pub fn set_throttled_replicas(&mut self, topic: TopicId, replicas: ThrottledReplicas) {
        let throttles = &mut self.throttles;
        if replicas.is_empty() {
            throttles.topics.remove(&topic);
            return;
        }
        throttles.topics.insert(topic, replicas);
    }
}
