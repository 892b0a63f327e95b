//! What the settings of a topic promise.

use core::ops::Deref;
use core::time::Duration;

use broker_core::config::{BrokerConfig, CleanupPolicy, Limit, NEVER, Ratio, TopicConfig};

/// A topic's settings, and what follows from them.
#[derive(Clone, Debug)]
pub(crate) struct Promise {
    config: TopicConfig,
    /// The contract declares the topic. Otherwise most of its settings are unknown, and are as loose as they can be.
    pub is_declared: bool,
    /// `flush.messages=1`: what is acknowledged is durable.
    pub flushes_each: bool,
    /// After this long everything is durable, if `flush.ms` sees to that.
    pub flushes_within: Option<Duration>,
    /// Whatever is committed and in a closed segment may be compacted at once.
    pub cleans_at_once: bool,
}

impl Deref for Promise {
    type Target = TopicConfig;

    fn deref(&self) -> &TopicConfig {
        &self.config
    }
}

impl Promise {
    /// That of an undeclared topic.
    pub fn least(broker: &BrokerConfig) -> Promise {
        let config = TopicConfig {
            min_insync_replicas: broker.min_insync_replicas,
            retention_ms: Limit::NONE,
            delete_retention_ms: 0,
            min_cleanable_dirty_ratio: Ratio::of(0, 1),
            max_message_bytes: u32::MAX,
            segment_bytes: NEVER,
            segment_ms: NEVER,
            ..TopicConfig::default()
        };
        Promise {
            is_declared: false,
            flushes_each: broker.log_flush_interval_messages == 1,
            ..Promise::of(&config, broker)
        }
    }

    pub fn of(topic: &TopicConfig, broker: &BrokerConfig) -> Promise {
        let mut config = topic.clone();
        if !config.cleanup_policy.deletes() {
            (config.retention_ms, config.retention_bytes) = (Limit::NONE, Limit::NONE);
        }
        Promise {
            config,
            is_declared: true,
            flushes_each: topic.flush_messages == 1,
            flushes_within: flushes_within(topic, broker),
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
