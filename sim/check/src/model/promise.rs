//! What the settings of a topic promise.

use core::time::Duration;

use broker_core::config::{BrokerConfig, CleanupPolicy, Limit, NEVER, Ratio, TopicConfig};
use broker_core::types::{Compression, TimestampType};

/// What a topic promises.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    /// `min.insync.replicas`.
    pub min_insync_replicas: u32,
    /// `unclean.leader.election.enable`.
    pub unclean_election: bool,
    /// `flush.messages` = 1: what is acknowledged is durable.
    pub flushes_each: bool,
    /// After so long everything is durable, if anything sees to that: `flush.ms`, and the period of the broker's look at it.
    pub flushes_within: Option<Duration>,
    /// `retention.ms`.
    pub keeps_ms: Limit,
    /// `retention.bytes`.
    pub keeps_bytes: Limit,
    /// `cleanup.policy`.
    pub cleanup: CleanupPolicy,
    /// `delete.retention.ms`.
    pub delete_retention_ms: u64,
    /// `min.compaction.lag.ms`.
    pub min_compaction_lag_ms: u64,
    /// `max.compaction.lag.ms`.
    pub max_compaction_lag_ms: u64,
    /// `min.cleanable.dirty.ratio`.
    pub min_dirty_ratio: f64,
    /// `message.timestamp.before.max.ms`.
    pub oldest_ms: u64,
    /// Whatever is committed and not written to any more may be compacted at once.
    pub cleans_at_once: bool,
    /// `compression.type`, unless producers choose the codec.
    pub codec: Option<Compression>,
    /// `max.message.bytes`.
    pub max_batch_bytes: u64,
    /// `segment.bytes`.
    pub segment_bytes: u64,
    /// `segment.ms`.
    pub segment_ms: u64,
    /// `flush.messages`.
    pub flush_messages: u64,
    /// `message.timestamp.type`, if it is known.
    pub timestamps: Option<TimestampType>,
}

impl Promise {
    /// Of a topic that the scenario does not name: brokers give it their defaults.
    pub fn least(broker: &BrokerConfig) -> Promise {
        Promise {
            min_insync_replicas: broker.min_insync_replicas,
            unclean_election: false,
            flushes_each: broker.log_flush_interval_messages == 1,
            flushes_within: None,
            keeps_ms: Limit::NONE,
            keeps_bytes: Limit::NONE,
            cleanup: CleanupPolicy::Delete,
            delete_retention_ms: 0,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: NEVER,
            min_dirty_ratio: 0.0,
            oldest_ms: NEVER,
            cleans_at_once: false,
            codec: None,
            max_batch_bytes: NEVER,
            segment_bytes: NEVER,
            segment_ms: NEVER,
            flush_messages: NEVER,
            timestamps: None,
        }
    }

    pub fn of(topic: &TopicConfig, broker: &BrokerConfig) -> Promise {
        let kept_by = |limit| match topic.cleanup_policy != CleanupPolicy::Compact {
            true => limit,
            false => Limit::NONE,
        };
        Promise {
            min_insync_replicas: topic.min_insync_replicas,
            unclean_election: topic.unclean_leader_election_enable,
            flushes_each: topic.flush_messages == 1,
            flushes_within: flushes_within(topic, broker),
            keeps_ms: kept_by(topic.retention_ms),
            keeps_bytes: kept_by(topic.retention_bytes),
            cleanup: topic.cleanup_policy,
            delete_retention_ms: topic.delete_retention_ms,
            min_compaction_lag_ms: topic.min_compaction_lag_ms,
            max_compaction_lag_ms: topic.max_compaction_lag_ms,
            min_dirty_ratio: topic.min_cleanable_dirty_ratio.into(),
            oldest_ms: topic.message_timestamp_before_max_ms,
            codec: topic.compression_type.codec(),
            max_batch_bytes: topic.max_message_bytes.into(),
            segment_bytes: topic.segment_bytes,
            segment_ms: topic.segment_ms,
            flush_messages: topic.flush_messages,
            timestamps: Some(topic.message_timestamp_type),
            cleans_at_once: broker.log_cleaner_enable
                && topic.cleanup_policy != CleanupPolicy::Delete
                && topic.min_cleanable_dirty_ratio < Ratio::ONE
                && topic.min_compaction_lag_ms == 0,
        }
    }
}

/// After which time a topic's records are durable, if anything but the disk itself sees to that.
fn flushes_within(topic: &TopicConfig, broker: &BrokerConfig) -> Option<Duration> {
    /// For the disk.
    const SYNC: Duration = Duration::from_secs(2);
    let period = broker.log_flush_scheduler_interval_ms;
    let within = topic.flush_ms.checked_add(period)?;
    (within < NEVER).then(|| Duration::from_millis(within) + SYNC)
}
