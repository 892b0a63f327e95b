//! What a topic's settings guarantee.

use core::ops::Deref;
use core::time::Duration;

use broker_core::config::{BrokerConfig, CleanupPolicy, Limit, NEVER, Ratio, TopicCompression, TopicConfig};
use sim_events::history::SimTime;

use crate::kafka;

/// A topic's settings, and the guarantees that follow from them.
#[derive(Clone, Debug)]
pub(crate) struct TopicGuarantee {
    config: TopicConfig,
    /// Whether the contract declares the topic. Otherwise most of its settings are unknown, and assumed to be as loose
    /// as possible.
    pub is_declared: bool,
    /// Whether `flush.messages=1`, so that acknowledged records are durable.
    pub flushes_each: bool,
    /// The time after which every record is durable, if `flush.ms` guarantees that.
    pub flushes_within: Option<Duration>,
    /// Whether a replica outside the ISR may be elected, because the config allows it or an administrator requested it.
    pub may_elect_unclean: bool,
    /// The highest `min.insync.replicas` that any broker may have. `config` has the lowest.
    pub highest_min_isr: u32,
    /// Whether any broker may have `flush.messages=1`.
    pub may_flush_each: bool,
    /// The time from which every running broker has had these settings. It is in the future during a change.
    pub since: SimTime,
}

impl Deref for TopicGuarantee {
    type Target = TopicConfig;

    #[inline]
    fn deref(&self) -> &TopicConfig {
        &self.config
    }
}

impl TopicGuarantee {
    /// The weakest guarantees, for an undeclared topic.
    pub fn weakest(broker: &BrokerConfig) -> TopicGuarantee {
        let config = TopicConfig {
            min_insync_replicas: broker.min_insync_replicas,
            unclean_leader_election_enable: broker.unclean_leader_election_enable,
            retention_ms: Limit::NONE,
            delete_retention_ms: 0,
            min_cleanable_dirty_ratio: Ratio::of(0, 1),
            max_message_bytes: u32::MAX,
            segment_bytes: NEVER,
            segment_ms: NEVER,
            ..TopicConfig::default()
        };
        TopicGuarantee {
            is_declared: false,
            flushes_each: broker.log_flush_interval_messages == 1,
            may_flush_each: broker.log_flush_interval_messages == 1,
            ..TopicGuarantee::of(&config, broker)
        }
    }

    /// Like [`Self::weakest`], when dynamic broker defaults give the topic `config`.
    pub fn weakest_under(config: &TopicConfig, broker: &BrokerConfig) -> TopicGuarantee {
        let broker = BrokerConfig {
            min_insync_replicas: config.min_insync_replicas,
            unclean_leader_election_enable: config.unclean_leader_election_enable,
            log_flush_interval_messages: config.flush_messages,
            ..broker.clone()
        };
        TopicGuarantee::weakest(&broker)
    }

    pub fn of(topic: &TopicConfig, broker: &BrokerConfig) -> TopicGuarantee {
        let mut config = topic.clone();
        if !kafka::deletes(config.cleanup_policy) {
            (config.retention_ms, config.retention_bytes) = (Limit::NONE, Limit::NONE);
        }
        TopicGuarantee {
            config,
            is_declared: true,
            may_elect_unclean: topic.unclean_leader_election_enable,
            since: SimTime(0),
            highest_min_isr: topic.min_insync_replicas,
            may_flush_each: topic.flush_messages == 1,
            flushes_each: topic.flush_messages == 1,
            flushes_within: flushes_within(topic, broker),
        }
    }

    /// The guarantees that hold during a config change, whether a broker has the old config or `new`.
    pub fn during_change_to(&self, new: &TopicGuarantee) -> TopicGuarantee {
        let lower = |one: Limit, other: Limit| {
            if one.get().unwrap_or(u64::MAX) <= other.get().unwrap_or(u64::MAX) {
                one
            } else {
                other
            }
        };
        let policy = self.cleanup_policy == new.cleanup_policy;
        let config = TopicConfig {
            min_insync_replicas: self.min_insync_replicas.min(new.min_insync_replicas),
            segment_bytes: self.segment_bytes.max(new.segment_bytes),
            segment_ms: self.segment_ms.max(new.segment_ms),
            retention_ms: lower(self.retention_ms, new.retention_ms),
            retention_bytes: lower(self.retention_bytes, new.retention_bytes),
            cleanup_policy: if policy {
                self.cleanup_policy
            } else {
                CleanupPolicy::CompactAndDelete
            },
            min_cleanable_dirty_ratio: self.min_cleanable_dirty_ratio.min(new.min_cleanable_dirty_ratio),
            delete_retention_ms: self.delete_retention_ms.min(new.delete_retention_ms),
            min_compaction_lag_ms: self.min_compaction_lag_ms.min(new.min_compaction_lag_ms),
            max_compaction_lag_ms: self.max_compaction_lag_ms.min(new.max_compaction_lag_ms),
            message_timestamp_before_max_ms: self
                .message_timestamp_before_max_ms
                .max(new.message_timestamp_before_max_ms),
            flush_messages: self.flush_messages.max(new.flush_messages),
            compression_type: TopicCompression::Producer,
            max_message_bytes: self.max_message_bytes.max(new.max_message_bytes),
            unclean_leader_election_enable: self.unclean_leader_election_enable && new.unclean_leader_election_enable,
            ..new.config.clone()
        };
        TopicGuarantee {
            config,
            is_declared: false,
            flushes_each: self.flushes_each && new.flushes_each,
            flushes_within: self
                .flushes_within
                .zip(new.flushes_within)
                .map(|(old, new)| old.max(new)),
            may_elect_unclean: self.may_elect_unclean || new.may_elect_unclean,
            highest_min_isr: self.highest_min_isr.max(new.highest_min_isr),
            may_flush_each: self.may_flush_each || new.may_flush_each,
            since: SimTime(u64::MAX),
        }
    }

    /// The guarantees once every broker has `new`. Segments, flushes and compaction still reflect the old config, so
    /// they keep the weaker guarantee.
    pub fn after_change_to(&self, new: &TopicGuarantee, now: SimTime) -> TopicGuarantee {
        let mut guarantee = TopicGuarantee {
            is_declared: new.is_declared,
            // Brokers with different defaults never converge on one config, so `new.since` may be in the future.
            since: now.max(new.since),
            highest_min_isr: new.highest_min_isr,
            may_flush_each: new.may_flush_each,
            ..self.clone()
        };
        for key in [
            "min.insync.replicas",
            "cleanup.policy",
            "retention.ms",
            "retention.bytes",
            "message.timestamp.before.max.ms",
            "compression.type",
            "max.message.bytes",
            "unclean.leader.election.enable",
        ] {
            guarantee.config.copy_setting(key, new);
        }
        guarantee
    }
}

/// The time after which a topic's records are durable, if `flush.ms` and the flush scheduler bound it.
fn flushes_within(topic: &TopicConfig, broker: &BrokerConfig) -> Option<Duration> {
    /// The time allowed for the disk sync.
    const SYNC: Duration = Duration::from_secs(2);
    let period = broker.log_flush_scheduler_interval_ms;
    let within = topic.flush_ms.checked_add(period)?;
    (within < NEVER).then(|| Duration::from_millis(within) + SYNC)
}
