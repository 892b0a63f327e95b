//! The runtime of coordinators, which keep their state in an internal topic (Kafka's `CoordinatorRuntime`).
//!
//! A broker has one [`Shard`] for each partition of that topic that it leads. [`Runtime`] creates the shard when the
//! broker becomes leader, replays the partition into it (`loading`), and drops it when leadership ends. The shard
//! appends to its [`StateLog`] and registers a waiter there, which it gets back when the records are committed, the
//! wait times out, or leadership ends.

mod format;
mod loading;
mod partial;
mod sender;
mod state_log;
mod writer;

use alloc::string::String;
use alloc::vec::Vec;

use crate::config::{BrokerConfig, GroupConfig, Quirks};
use crate::machine::{Context, HaltReason, Instant, earliest};
use crate::protocol::{EndTxnMarker, ErrorCode};
use crate::replica::{ReplicaEvent, Replicas};
use crate::sorted::SortedMap;
use crate::topic_pattern::TopicPattern;
use crate::types::{GroupId, Offset, PartitionIndex, ProducerId, TopicId, TopicName, TopicPartition};

pub(crate) use format::Format;
pub(crate) use partial::{PartialResponses, ResponseId};
pub(crate) use sender::Sender;
pub(crate) use state_log::{Election, StateLog};
pub(crate) use writer::Encoded;

/// The cluster metadata that a coordinator needs.
pub trait Topics {
    /// The id and the partition count of a topic.
    fn topic(&self, name: &TopicName) -> Option<(TopicId, u32)>;

    fn name(&self, id: TopicId) -> Option<TopicName>;

    /// The names of the topics that match a pattern, in order.
    fn matching(&self, pattern: &TopicPattern) -> Vec<TopicName>;
    /// Whether a group's patterns may match a topic.
    fn is_visible_to(&self, _group: &GroupId, _topic: &TopicName) -> bool {
        true
    }
    /// How many topics were ever created. Patterns are resolved again when it grows.
    fn created(&self) -> u64 {
        0
    }
    /// The former name of a deleted topic. `None` if the topic was not deleted.
    fn deleted_name(&self, _id: TopicId) -> Option<TopicName> {
        None
    }
    /// The dynamic configs of a group.
    fn group_config(&self, _group: &GroupId) -> GroupConfig {
        GroupConfig::default()
    }
    /// The group's dynamic configs that [`GroupConfig`] does not cover, as text.
    fn group_overrides(&self, _group: &GroupId) -> &[(String, String)] {
        &[]
    }
}

/// Resolves `partition` to the existing partition with the same topic name and index. Kafka keys offsets and
/// transactions by topic name, so the id of a deleted topic maps to the topic that was recreated under that name.
pub(crate) fn by_name(topics: &dyn Topics, partition: TopicPartition) -> Option<TopicPartition> {
    each_by_name(topics)(partition)
}

/// Like [`by_name`], for the partitions of a request. Consecutive partitions of the same topic share one lookup.
pub(crate) fn each_by_name(topics: &dyn Topics) -> impl FnMut(TopicPartition) -> Option<TopicPartition> {
    let (mut last_id, mut current) = (None, None);
    move |partition| {
        if last_id.replace(partition.topic) != Some(partition.topic) {
            let name = topics
                .name(partition.topic)
                .or_else(|| topics.deleted_name(partition.topic));
            current = name.and_then(|name| topics.topic(&name));
        }
        let (topic, count) = current?;
        let exists = u32::try_from(partition.partition.0).is_ok_and(|index| index < count);
        exists.then_some(TopicPartition { topic, ..partition })
    }
}

/// The coordinator of one partition, in one leader epoch.
pub(crate) trait Shard {
    /// An operation that waits for its records to be committed.
    type Waiter;
    /// State shared by all shards on one broker.
    type Shared;

    /// Creates a shard that has not loaded anything yet.
    fn elected(ctx: &mut Context<'_>, host: &Host<'_, Self::Shared>, election: Election) -> Self;

    fn log(&self) -> &StateLog<Self::Waiter>;

    fn log_mut(&mut self) -> &mut StateLog<Self::Waiter>;

    /// Applies a record that was loaded. `transaction` is the producer of a transactional batch.
    fn load_record(
        &mut self,
        offset: Offset,
        transaction: Option<ProducerId>,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), String>;

    /// Applies a transaction marker that was loaded.
    fn load_marker(&mut self, _offset: Offset, _producer_id: ProducerId, _marker: EndTxnMarker) {}

    /// Called once everything below `end`, the log end offset at the election, is loaded.
    fn loaded(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_, Self::Shared>, end: Offset);

    /// Called when the high watermark advances, before the waiters below it are completed.
    fn replicated(&mut self, _high_watermark: Offset) {}

    /// Completes a waiter. `outcome` is `Ok` if its records are committed, and otherwise REQUEST_TIMED_OUT or
    /// NOT_LEADER_OR_FOLLOWER.
    fn complete(
        &mut self,
        ctx: &mut Context<'_>,
        host: &mut Host<'_, Self::Shared>,
        waiter: Self::Waiter,
        outcome: Result<(), ErrorCode>,
    );

    /// Acts on the shard's timers that are due.
    fn on_wake(&mut self, ctx: &mut Context<'_>, host: &mut Host<'_, Self::Shared>);

    /// When the next of the shard's timers is due.
    fn deadline(&self) -> Option<Instant>;

    /// Called when leadership has ended, after all waiters have been completed.
    fn unload(self, ctx: &mut Context<'_>, host: &mut Host<'_, Self::Shared>);
}

/// The broker state that a shard borrows for one call.
pub(crate) struct Host<'a, T> {
    pub config: &'a BrokerConfig,
    pub quirks: Quirks,
    pub replicas: &'a mut Replicas,
    pub topics: &'a dyn Topics,
    pub shared: &'a mut T,
}

/// The shards of one internal topic on one broker.
pub(crate) struct Runtime<S: Shard> {
    pub config: BrokerConfig,
    pub quirks: Quirks,
    /// The topic and its number of partitions, once it exists.
    topic: Option<(TopicId, u32)>,
    shards: SortedMap<TopicPartition, S>,
    pub shared: S::Shared,
    /// The earliest deadline of all shards. Cached, because the broker reads it after every input.
    deadline: Option<Instant>,
}

impl<S: Shard> Runtime<S> {
    pub fn new(config: &BrokerConfig, quirks: Quirks, shared: S::Shared) -> Runtime<S> {
        Runtime {
            config: config.clone(),
            quirks,
            topic: None,
            shards: SortedMap::new(),
            shared,
            deadline: None,
        }
    }

    pub fn set_topic(&mut self, topic: TopicId, partitions: u32) {
        if partitions > 0 {
            self.topic = Some((topic, partitions));
        }
    }

    /// The partition that holds the state of `key`, if the topic is known.
    pub fn partition_of(&self, key: &str) -> Option<TopicPartition> {
        let (topic, partitions) = self.topic?;
        let partition = partition_for(key, partitions);
        Some(TopicPartition { topic, partition })
    }

    /// Whether `partition` belongs to the internal topic, or to a deleted predecessor whose shard still exists.
    pub fn owns(&self, partition: TopicPartition) -> bool {
        self.topic
            .is_some_and(|(topic, _)| topic == partition.topic || self.shards.contains_key(&partition))
    }

    pub fn shards(&self) -> &SortedMap<TopicPartition, S> {
        &self.shards
    }

    /// Calls `act` with the shard of `partition`, or with `None` if this broker does not lead it.
    pub fn with_shard<T>(
        &mut self,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        partition: Option<TopicPartition>,
        act: impl FnOnce(Option<&mut S>, &mut Host<'_, S::Shared>) -> T,
    ) -> T {
        self.with_shards(replicas, topics, |shards, host| {
            act(partition.and_then(|partition| shards.get_mut(&partition)), host)
        })
    }

    /// Calls `act` with each shard.
    pub fn for_each(
        &mut self,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        mut act: impl FnMut(&mut S, &mut Host<'_, S::Shared>),
    ) {
        self.with_shards(replicas, topics, |shards, host| {
            shards.values_mut().for_each(|shard| act(shard, host));
        });
    }

    fn with_shards<T>(
        &mut self,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        act: impl FnOnce(&mut SortedMap<TopicPartition, S>, &mut Host<'_, S::Shared>) -> T,
    ) -> T {
        let mut host = Host {
            config: &self.config,
            quirks: self.quirks,
            replicas,
            topics,
            shared: &mut self.shared,
        };
        let result = act(&mut self.shards, &mut host);
        self.update_deadline();
        result
    }

    /// Drops the waiters for which `is_gone` returns true, without completing them.
    pub fn discard(&mut self, is_gone: impl Fn(&S::Waiter) -> bool) {
        for shard in self.shards.values_mut() {
            shard.log_mut().replies.discard(&is_gone);
        }
        self.update_deadline();
    }

    /// Handles a replica event for a partition of the internal topic.
    pub fn on_replica(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        topics: &dyn Topics,
        event: ReplicaEvent,
    ) -> Result<(), HaltReason> {
        self.with_shards(replicas, topics, |shards, host| {
            match event {
                ReplicaEvent::BecameLeader {
                    partition,
                    leader_epoch,
                    log_start_offset,
                    log_end_offset,
                    high_watermark,
                } => {
                    unload(ctx, host, shards.remove(&partition));
                    let election = Election {
                        partition,
                        leader_epoch,
                        log_start_offset,
                        log_end_offset,
                        high_watermark,
                    };
                    let shard = shards.entry(partition).or_insert(S::elected(ctx, host, election));
                    loading::proceed(ctx, host, shard);
                }
                // After a failed load Kafka responds with NOT_COORDINATOR until the next election.
                ReplicaEvent::StoppedLeading { partition } | ReplicaEvent::Unreadable { partition } => {
                    unload(ctx, host, shards.remove(&partition));
                }
                ReplicaEvent::Committed {
                    partition,
                    high_watermark,
                } => {
                    if let Some(shard) = shards.get_mut(&partition) {
                        shard.replicated(high_watermark);
                        shard.log_mut().replies.commit(high_watermark);
                        while let Some(waiter) = shard.log_mut().replies.next_committed() {
                            shard.complete(ctx, host, waiter, Ok(()));
                        }
                    }
                }
                ReplicaEvent::Read { partition, batches } => {
                    if let Some(shard) = shards.get_mut(&partition) {
                        loading::on_read(ctx, host, shard, &batches).map_err(HaltReason::CorruptState)?;
                    }
                }
            }
            Ok(())
        })
    }

    /// Expires waiters, flushes batches and runs shard timers that are due.
    pub fn on_wake(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, topics: &dyn Topics) {
        self.for_each(replicas, topics, |shard, host| {
            if deadline_of(shard).is_none_or(|at| at > ctx.now) {
                return;
            }
            while let Some(waiter) = shard.log_mut().replies.next_expired(ctx.now) {
                shard.complete(ctx, host, waiter, Err(ErrorCode::RequestTimedOut));
            }
            if shard.log_mut().writer.flush_if_due(ctx, host.replicas).is_ok() {
                loading::retry(ctx, host, shard);
                shard.on_wake(ctx, host);
            }
        });
    }

    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    fn update_deadline(&mut self) {
        self.deadline = self.shards.values().filter_map(deadline_of).min();
    }
}

fn deadline_of(shard: &impl Shard) -> Option<Instant> {
    earliest([shard.log().deadline(), shard.deadline()])
}

fn unload<S: Shard>(ctx: &mut Context<'_>, host: &mut Host<'_, S::Shared>, shard: Option<S>) {
    let Some(mut shard) = shard else { return };
    let waiters: Vec<_> = shard.log_mut().replies.drain().collect();
    for waiter in waiters {
        shard.complete(ctx, host, waiter, Err(ErrorCode::NotLeaderOrFollower));
    }
    shard.unload(ctx, host);
}

/// The error for a client whose coordinator could not write (Kafka's `CoordinatorOperationExceptionHelper`).
pub(crate) fn client_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}

/// The partition that holds a key: `abs(hash) mod partitions`. As in Kafka's `Utils.abs`, `i32::MIN` counts as 0.
pub(crate) fn partition_for(key: &str, partitions: u32) -> PartitionIndex {
    PartitionIndex((java_hash(key).checked_abs().unwrap_or(0) as u32 % partitions) as i32)
}

/// Java's `String.hashCode`, over UTF-16.
pub(crate) fn java_hash(text: &str) -> i32 {
    let step = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(i32::from(unit));
    text.encode_utf16().fold(0, step)
}
