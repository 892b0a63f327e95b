//! Conversions of individual values between Kafka's types and the core's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_core::protocol::{ErrorCode, OffsetAndMetadata};
use broker_core::types::{LeaderEpoch, LeaderIdAndEpoch, NodeId, Offset, TopicId, TopicPartition, TransactionVersion};
use kafka_protocol::messages::{BrokerId, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::plan::{Call, Context};

pub(super) const UNKNOWN_PARTITION: i16 = ErrorCode::UnknownTopicOrPartition as i16;

pub(super) fn text(text: impl ToString) -> StrBytes {
    StrBytes::from_string(text.to_string())
}

/// Truncates an error message, which may quote a long name or value, so that it fits into a protocol string.
pub(super) fn error_text(message: &str) -> Option<StrBytes> {
    Some(text(&message[..message.floor_char_boundary(1_000)]))
}

/// Keeps the first item for each key, and returns the keys that were repeated. Without deduplication, a small request
/// could make the response repeat a large result thousands of times.
pub(super) fn dedup<T, K: Ord + Clone>(items: &mut Vec<T>, key: impl Fn(&T) -> K) -> BTreeSet<K> {
    let (mut seen, mut repeated) = (BTreeSet::new(), BTreeSet::new());
    items.retain(|item| {
        let first = seen.replace(key(item));
        repeated.extend(first.clone());
        first.is_none()
    });
    repeated
}

/// Converts an optional id, for which Kafka uses the empty string to mean none.
pub(super) fn optional<T: for<'a> From<&'a str>>(text: &str) -> Option<T> {
    (!text.is_empty()).then(|| text.into())
}

pub(super) fn millis(millis: i32) -> Duration {
    Duration::from_millis(unsigned(millis).into())
}

pub(super) fn unsigned(number: i32) -> u32 {
    number.max(0) as u32
}

pub(super) fn epoch(epoch: i32) -> Option<LeaderEpoch> {
    (epoch != -1).then_some(LeaderEpoch(epoch))
}

/// A committed offset. Kafka stores null metadata as empty.
pub(super) fn position(offset: i64, leader_epoch: i32, metadata: Option<StrBytes>) -> OffsetAndMetadata {
    OffsetAndMetadata {
        offset: Offset(offset),
        leader_epoch: epoch(leader_epoch),
        metadata: metadata.as_deref().unwrap_or_default().to_owned(),
    }
}

pub(super) fn broker_id(node: impl Into<Option<NodeId>>) -> BrokerId {
    BrokerId(node.into().map_or(-1, |node| node.0 as i32))
}

pub(super) fn topic_id(uuid: Uuid) -> TopicId {
    TopicId(uuid.as_u128())
}

pub(super) fn uuid(id: TopicId) -> Uuid {
    Uuid::from_u128(id.0)
}

/// The error code to return when the request identified its topic by name rather than by id.
pub(super) fn by_name(error: ErrorCode) -> i16 {
    match error {
        ErrorCode::UnknownTopicId => UNKNOWN_PARTITION,
        error => error as i16,
    }
}

/// Groups values by the topics of their partitions, in order of first appearance.
pub(super) fn by_topic<T>(items: impl IntoIterator<Item = (TopicPartition, T)>) -> Vec<(TopicId, Vec<T>)> {
    let mut topics: Vec<(TopicId, Vec<T>)> = Vec::new();
    for (partition, item) in items {
        match topics.iter_mut().rfind(|(id, _)| *id == partition.topic) {
            Some((_, items)) => items.push(item),
            None => topics.push((partition.topic, vec![item])),
        }
    }
    topics
}

/// Version-dependent behaviour of the transaction APIs. Each method takes the first version that has the newer
/// behaviour.
impl Call {
    pub(super) fn v2_since(self, version: i16) -> TransactionVersion {
        match self.version >= version {
            true => TransactionVersion::V2,
            false => TransactionVersion::V1,
        }
    }

    /// Replaces PRODUCER_FENCED for clients that predate that error code (KIP-588).
    pub(super) fn fenced_since(self, version: i16, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::ProducerFenced if self.version < version => ErrorCode::InvalidProducerEpoch,
            _ => error,
        }
    }

    /// Replaces TRANSACTION_ABORTABLE for clients that predate that error code (KIP-890).
    pub(super) fn abortable_since(self, version: i16, error: ErrorCode) -> ErrorCode {
        match error {
            ErrorCode::TransactionAbortable if self.version < version => ErrorCode::InvalidTxnState,
            _ => error,
        }
    }
}

impl Context<'_> {
    pub(super) fn topic_name(&self, id: TopicId) -> TopicName {
        TopicName(self.catalog.name(id).map(text).unwrap_or_default())
    }

    /// The host and port that a broker advertises to clients.
    pub(super) fn address(&self, broker: NodeId) -> (StrBytes, i32) {
        let index = self.brokers.iter().position(|id| *id == broker);
        let port = index.and_then(|index| self.ports.get(index));
        (text(self.host), port.map_or(-1, |port| (*port).into()))
    }

    /// Resolves a partition by topic id (newer versions) or, if `id` is nil, by topic name (older versions).
    pub(super) fn partition(&self, name: &str, id: Uuid, index: i32) -> Result<TopicPartition, ErrorCode> {
        let id = match id.is_nil() {
            true => self.catalog.id(name).ok_or(ErrorCode::UnknownTopicOrPartition)?,
            false => topic_id(id),
        };
        self.catalog.partition(id, index).ok_or_else(|| self.unknown(id))
    }

    /// The error for a partition that does not exist.
    pub(super) fn unknown(&self, topic: TopicId) -> ErrorCode {
        match self.catalog.current_name(topic) {
            Some(_) => ErrorCode::UnknownTopicOrPartition,
            None => ErrorCode::UnknownTopicId,
        }
    }

    /// Translates the core's partition error to Kafka's. The core's brokers know only their own replicas, whereas Kafka
    /// returns NOT_LEADER_OR_FOLLOWER for any other partition that exists.
    pub(super) fn error_at(&self, broker: NodeId, partition: TopicPartition, error: ErrorCode) -> ErrorCode {
        match (error, self.catalog.state(partition)) {
            (ErrorCode::UnknownTopicOrPartition, Some(state)) if !state.replicas.contains(&broker) => {
                ErrorCode::NotLeaderOrFollower
            }
            (ErrorCode::UnknownTopicOrPartition, None) => self.unknown(partition.topic),
            _ => error,
        }
    }

    pub(super) fn leader(&self, partition: TopicPartition) -> Option<LeaderIdAndEpoch> {
        self.catalog.state(partition).map(|state| LeaderIdAndEpoch {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
        })
    }
}

/// The partitions of a request, grouped by topic. The response lists its results in the same order.
pub(super) struct Layout(Vec<(TopicName, Vec<Entry>)>);

/// A partition index, and the core's id for the partition if it exists.
type Entry = (i32, Option<TopicPartition>);

impl Layout {
    /// Resolves the topic names in a request. Also returns the partitions that exist, each with its entry from the
    /// request.
    pub fn resolve<P>(
        cx: Context<'_>,
        topics: impl IntoIterator<Item = (TopicName, Vec<P>)>,
        index: impl Fn(&P) -> i32,
    ) -> (Layout, Vec<(TopicPartition, P)>) {
        let (mut layout, mut known) = (Vec::new(), Vec::new());
        for (name, parts) in topics {
            let mut partitions = Vec::new();
            for part in parts {
                let partition = cx.catalog.partition_by_name(&name, index(&part));
                partitions.push((index(&part), partition));
                known.extend(partition.map(|partition| (partition, part)));
            }
            layout.push((name, partitions));
        }
        (Layout(layout), known)
    }

    /// Like `resolve`, but if an existing partition is listed more than once, keeps only its last entry.
    pub fn resolve_distinct<P>(
        cx: Context<'_>,
        topics: impl IntoIterator<Item = (TopicName, Vec<P>)>,
        index: impl Fn(&P) -> i32,
    ) -> (Layout, Vec<(TopicPartition, P)>) {
        let (mut layout, mut known) = Layout::resolve(cx, topics, index);
        known.reverse();
        let repeated = dedup(&mut known, |(partition, _)| *partition);
        known.reverse();
        if !repeated.is_empty() {
            let mut seen = BTreeSet::new();
            for (_, partitions) in &mut layout.0 {
                partitions.retain(|(_, partition)| partition.is_none_or(|partition| seen.insert(partition)));
            }
        }
        (layout, known)
    }

    /// Whether the request names a partition that does not exist.
    pub fn has_unknown(&self) -> bool {
        let mut entries = self.0.iter().flat_map(|(_, entries)| entries);
        entries.any(|(_, partition)| partition.is_none())
    }

    /// Builds the response's topics. `partition` is called with each index and the core's result for it, if any.
    /// `denied` gives the result for a topic's nonexistent partitions when the user is not authorized to learn that
    /// they do not exist.
    pub fn fill<A, P, T>(
        self,
        results: impl IntoIterator<Item = (TopicPartition, A)>,
        denied: impl Fn(&str) -> Option<A>,
        mut partition: impl FnMut(i32, Option<&A>) -> P,
        topic: impl Fn(TopicName, Vec<P>) -> T,
    ) -> Vec<T> {
        let results: BTreeMap<TopicPartition, A> = results.into_iter().collect();
        let topics = self.0.into_iter().map(|(name, entries)| {
            let denial = denied(&name);
            let one = |(index, id): Entry| partition(index, id.map_or(denial.as_ref(), |id| results.get(&id)));
            topic(name, entries.into_iter().map(one).collect())
        });
        topics.collect()
    }
}
