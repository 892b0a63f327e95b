//! Tables of Kafka's behaviour. They duplicate the core's on purpose: a rule that used the core's tables would share
//! their mistakes.

use broker_core::config::{BrokerConfig, CleanupPolicy, KafkaVersion, TopicCompression};
use broker_core::protocol::ErrorCode;
use broker_core::types::ProducerEpoch;

/// A change of behaviour between Kafka releases that the rules must account for.
#[derive(Clone, Copy)]
pub(crate) enum Change {
    /// A member that is still in its group can join with epoch 0.
    KnownMemberRejoins,
    /// A minimum interval separates consecutive target assignments.
    AssignmentsSpaced,
    /// A classic member is told to rejoin only once there is a new target assignment.
    RejoinsAwaitAssignment,
    /// A member can commit in an older epoch for a partition that it has held since then.
    OlderEpochCommits,
    /// A marker of transaction version 2 cannot end a transaction of its own epoch.
    LateMarkersRefused,
    /// A transaction can be aborted in epoch 32767, and fencing that reaches this epoch allocates a new producer id.
    LastEpochFenced,
    /// A reassignment that does not lower the replication factor waits only for the replicas that it adds.
    MovesAwaitAddedReplicas,
    /// A voter that has lost touch with the leader cannot depose it on its own.
    PreVotes,
    /// A coordinator serves an offset commit that has timed out as soon as it is replicated.
    TimedOutCommitsApplied,
}

impl Change {
    pub fn applies(self, config: &BrokerConfig) -> bool {
        match self {
            Change::KnownMemberRejoins
            | Change::AssignmentsSpaced
            | Change::RejoinsAwaitAssignment
            | Change::OlderEpochCommits
            | Change::LateMarkersRefused
            | Change::LastEpochFenced
            | Change::MovesAwaitAddedReplicas => !matches!(config.version, KafkaVersion::V3_9 | KafkaVersion::V4_1),
            Change::PreVotes | Change::TimedOutCommitsApplied => config.version != KafkaVersion::V3_9,
        }
    }
}

/// Whether a coordinator that aborts a transaction of this epoch may have to allocate a producer id.
pub(crate) fn abort_may_need_producer_id(epoch: ProducerEpoch, config: &BrokerConfig) -> bool {
    Change::LastEpochFenced.applies(config) && epoch.0 >= i16::MAX - 1
}

pub(crate) fn compacts(policy: CleanupPolicy) -> bool {
    matches!(policy, CleanupPolicy::Compact | CleanupPolicy::CompactAndDelete)
}

pub(crate) fn deletes(policy: CleanupPolicy) -> bool {
    matches!(policy, CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete)
}

/// Whether an error code maps to a `RetriableException` (`Errors.java`).
#[inline]
pub(crate) fn is_retriable(error: ErrorCode) -> bool {
    matches!(
        error as i16,
        2 | 3 | 5..=7 | 9 | 13..=16 | 19 | 20 | 41 | 51 | 56 | 70..=72 | 74 | 75 | 78 | 80 | 83 | 84 | 88 | 89 | 100
    )
}

/// The codec id in the attributes of a topic's batches. `None` if the producer chooses the codec.
pub(crate) fn codec_id(compression: TopicCompression) -> Option<i16> {
    match compression {
        TopicCompression::Producer => None,
        TopicCompression::Uncompressed => Some(0),
        TopicCompression::Gzip => Some(1),
        TopicCompression::Snappy => Some(2),
        TopicCompression::Lz4 => Some(3),
        TopicCompression::Zstd => Some(4),
    }
}

/// The name of the topic config whose default is the broker config `broker_key` (`ServerTopicConfigSynonyms`). The
/// result is not necessarily an existing topic config.
pub fn topic_key(broker_key: &str) -> &str {
    match broker_key {
        "log.cleaner.min.cleanable.ratio" => "min.cleanable.dirty.ratio",
        "log.flush.interval.messages" => "flush.messages",
        "log.flush.interval.ms" => "flush.ms",
        "log.index.size.max.bytes" => "segment.index.bytes",
        "log.roll.jitter.ms" => "segment.jitter.ms",
        "log.roll.ms" => "segment.ms",
        "log.segment.delete.delay.ms" => "file.delete.delay.ms",
        "message.max.bytes" => "max.message.bytes",
        key => key.trim_start_matches("log.").trim_start_matches("cleaner."),
    }
}
