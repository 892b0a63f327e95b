//! Tracks where and when a trial had load. A requirement counts as met only if the load actually tested it.

use core::ops::RangeInclusive;
use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::client::consumer::Rebalance;
use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::types::{NodeId, TopicName, TopicPartition};
use sim_events::history::SimTime;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// How long even a brief fault can keep harming records. Shorter pauses in the load are therefore not tracked.
pub(crate) const AFTER_EFFECT: Duration = Duration::from_secs(10);
/// How long the last records of a load remain in flight after it ends.
pub(crate) const TAIL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct Activity {
    /// The periods in which records were sent to each topic, or waited there for a reader.
    periods: IndexedMap<TopicName, Vec<RangeInclusive<SimTime>>>,
    /// The indexes of the partitions that received a record, by topic.
    written: IndexedMap<TopicName, SortedSet<i32>>,
    /// Whether a quota has slowed any client down.
    pub has_throttled: bool,
    /// The brokers that stored a record, and the consumers that received one.
    pub busy: SortedSet<NodeId>,
    members: SortedMap<NodeId, Member>,
    /// A hash of each (topic, key) sent. Collected only until the first repeat.
    keys: BTreeSet<u64>,
    pub has_repeated_key: bool,
    /// Whether a send succeeded under `acks=0` or `acks=1`.
    pub has_early_acks: bool,
    pub has_batches_without_producer_id: bool,
    /// The topics that had a partition with a single replica.
    pub unreplicated_topics: SortedSet<TopicName>,
    pub has_transaction_errors: bool,
    /// Whether retention has deleted records.
    pub has_deleted_records: bool,
    /// How often each broker has truncated each log.
    truncations: SortedMap<(NodeId, TopicPartition), u32>,
    /// Whether a power loss hit a case in which Trial recovers a log more cautiously than Kafka.
    pub has_safer_recovery: bool,
}

/// A member of a consumer group.
#[derive(Default)]
struct Member {
    partitions: usize,
    /// When each rebalance ended, and whether it left the member without partitions.
    rebalances: Vec<(SimTime, bool)>,
}

impl Activity {
    pub fn sent(&mut self, topic: &TopicName, now: SimTime) {
        let Some(periods) = self.periods.get_mut(topic) else {
            return drop(self.periods.insert(topic.clone(), vec![now..=now]));
        };
        match periods.last_mut() {
            Some(last) if now < *last.end() + AFTER_EFFECT => *last = *last.start()..=now.max(*last.end()),
            _ => periods.push(now..=now),
        }
    }

    pub fn keyed(&mut self, topic: &TopicName, key: &[u8]) {
        if !self.has_repeated_key {
            self.has_repeated_key = !self.keys.insert(xxh3_64_with_seed(key, xxh3_64(topic.0.as_bytes())));
        }
    }

    /// Resets a node's member: a new consumer starts without partitions, whatever its predecessor had.
    pub fn opened(&mut self, node: NodeId) {
        self.members.entry(node).or_default().partitions = 0;
    }

    pub fn rebalanced(&mut self, node: NodeId, rebalance: &Rebalance, now: SimTime) {
        let member = self.members.entry(node).or_default();
        match rebalance {
            Rebalance::Revoked(gone) | Rebalance::Lost(gone) => {
                member.partitions = member.partitions.saturating_sub(gone.len());
            }
            Rebalance::Assigned(new) => {
                member.partitions += new.len();
                member.rebalances.push((now, member.partitions == 0));
            }
        }
    }

    /// Whether a node never handled a record, or its last rebalance before `time` left it without partitions.
    pub fn is_idle(&self, node: NodeId, time: SimTime) -> bool {
        let rebalances = self.members.get(&node).map_or(&[][..], |member| &member.rebalances);
        let latest = rebalances.iter().rfind(|(ended, _)| *ended <= time);
        !self.busy.contains(&node) || latest.is_some_and(|(_, is_empty)| *is_empty)
    }

    pub fn truncated(&mut self, node: NodeId, partition: TopicPartition) {
        *self.truncations.entry((node, partition)).or_default() += 1;
    }

    /// Notes if a broker lost power after truncating a log twice. In Trial the second truncation makes the first
    /// durable, but in Kafka it does not, so Kafka might have recovered a different log.
    pub fn lost_power(&mut self, node: NodeId) {
        let mut truncations = self.truncations.iter();
        self.has_safer_recovery |= truncations.any(|((broker, _), times)| *broker == node && *times > 1);
    }

    /// Extends the topic's last load period to `now`, because a record read now has waited at least since the last
    /// send.
    pub fn read(&mut self, topic: &TopicName, now: SimTime) {
        if let Some(last) = self.periods.get_mut(topic).and_then(|periods| periods.last_mut()) {
            *last = *last.start()..=now.max(*last.end());
        }
    }

    pub fn appended(&mut self, topic: &TopicName, partition: i32) {
        match self.written.get_mut(topic) {
            Some(partitions) => drop(partitions.insert(partition)),
            None => drop(self.written.insert(topic.clone(), SortedSet::from_iter([partition]))),
        }
    }

    /// Whether the topic received records, but none in `partition`. That can happen with a few keyless records.
    pub fn is_left_empty(&self, topic: &str, partition: i32) -> bool {
        let mut written = self
            .written
            .iter()
            .filter(|(name, _)| *name.0 == *topic && !topic.starts_with("__"));
        written.any(|(_, partitions)| !partitions.contains(&partition))
    }

    /// The topics that had load at any time in `period`.
    pub fn topics_during(&self, period: RangeInclusive<SimTime>) -> impl Iterator<Item = &str> {
        let overlaps =
            move |other: &RangeInclusive<SimTime>| other.start() <= period.end() && period.start() <= other.end();
        let loaded = self
            .periods
            .iter()
            .filter(move |(_, periods)| periods.iter().any(&overlaps));
        loaded.map(|(topic, _)| &*topic.0)
    }
}
