//! What the rules expect of each client library. The core has such a table too, and a rule that used that one would share
//! its mistakes.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, ConsumerConfig, Library, ProducerConfig, millis};
use broker_core::protocol::ErrorCode;
use broker_core::trace::ResetCause;
use sim_scenario::scenario::{CommitMode, WorkerGroup};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::name_of;

/// The largest INT. As a time in milliseconds, it stands for "never".
pub(crate) const NEVER_MS: u64 = i32::MAX as u64;

/// What some libraries do by design, and Java's client does not.
#[derive(Clone, Copy)]
pub(crate) enum Habit {
    /// A leader that is unknown or unreachable uses up attempts.
    RetriesWithoutLeader,
    /// Only the number of attempts limits the time of a send.
    HasNoDeliveryTimeout,
    /// A batch expires only when one of its attempts fails.
    ExpiresAfterAttempt,
    /// A request that times out is no reason to refresh metadata.
    KeepsMetadataAfterTimeout,
    /// Each send is retried by itself, however few requests may be in flight.
    RetriesIndependently,
    /// An idempotent producer gives the sequence numbers of a failed attempt to its next batch.
    ReturnsSequences,
    /// The default partitioner ignores keys.
    IgnoresKeys,
    /// A consumer that reads committed records does not drop the aborted ones.
    KeepsAbortedRecords,
    /// A member gives up its partitions and rejoins while its program works.
    RejoinsInBackground,
    /// A member may keep sending heartbeats after its poll timeout.
    HeartbeatsWhileHung,
    /// An idempotent producer does not recover from a gap in its sequence numbers.
    StopsAtGap,
    /// A client does not use a topic that was recreated while it ran.
    KeepsTopicIds,
    /// A consumer ignores the leader epochs of its positions.
    SkipsValidation,
}

impl Habit {
    pub fn is_of(self, library: Library) -> bool {
        use Library::{Aiokafka, FranzGo, KafkaGo, KafkaJs, KafkaPython2, Librdkafka, Sarama};
        match self {
            Habit::RetriesWithoutLeader => matches!(library, Sarama | KafkaGo | KafkaJs | Aiokafka),
            Habit::HasNoDeliveryTimeout => matches!(library, Sarama | KafkaGo | KafkaJs),
            Habit::ExpiresAfterAttempt => library == Aiokafka,
            Habit::RetriesIndependently | Habit::ReturnsSequences | Habit::HeartbeatsWhileHung => library == KafkaJs,
            Habit::KeepsMetadataAfterTimeout => matches!(library, KafkaJs | Aiokafka),
            Habit::IgnoresKeys | Habit::KeepsAbortedRecords => library == KafkaGo,
            Habit::RejoinsInBackground => matches!(library, FranzGo | KafkaGo | Aiokafka),
            Habit::StopsAtGap => matches!(library, Librdkafka | KafkaJs | Aiokafka),
            Habit::KeepsTopicIds => library == FranzGo,
            Habit::SkipsValidation => matches!(library, Sarama | KafkaGo | KafkaJs | KafkaPython2 | Aiokafka),
        }
    }
}

/// Whether a library is Apache Kafka's own client, or wraps it.
pub(crate) fn is_java(library: Library) -> bool {
    matches!(library, Library::Java | Library::Java2 | Library::Spring)
}

/// Whether the auto-commits of these workers include records that they have received and not finished.
pub(crate) fn commits_on_delivery(workers: &WorkerGroup) -> bool {
    workers.commit == CommitMode::Auto && workers.consumer.trial_auto_offset_store
}

/// Where a consumer goes when its position is out of range.
fn out_of_range_policy(config: &ConsumerConfig) -> AutoOffsetReset {
    match config.trial_client {
        Library::KafkaGo => AutoOffsetReset::Earliest,
        _ => config.auto_offset_reset,
    }
}

/// Where it may go instead. franz-go resumes at the log's start once it has read from the partition.
pub(crate) fn other_out_of_range_policy(config: &ConsumerConfig) -> AutoOffsetReset {
    match config.trial_client {
        Library::FranzGo => AutoOffsetReset::Earliest,
        _ => out_of_range_policy(config),
    }
}

/// The reset policy that applies to a reset with this cause.
pub(crate) fn reset_policy(config: &ConsumerConfig, cause: ResetCause) -> AutoOffsetReset {
    match cause {
        ResetCause::OutOfRange => out_of_range_policy(config),
        _ => config.auto_offset_reset,
    }
}

/// How long a coordinator waits for this member in a rebalance.
pub(crate) fn rebalance_timeout(config: &ConsumerConfig) -> Duration {
    millis(config.trial_rebalance_timeout_ms.unwrap_or(config.max_poll_interval_ms))
}

/// How long a member may work on a poll before that can cost it its membership, and the setting that says so.
pub(crate) fn poll_limit(config: &ConsumerConfig) -> (Duration, &'static str) {
    let (library, interval) = (config.trial_client, millis(config.max_poll_interval_ms));
    // No rebalance waits for the program of such a member.
    let has_only_interval = Habit::RejoinsInBackground.is_of(library) && config.max_poll_interval_ms < NEVER_MS;
    if rebalance_timeout(config) < interval && !has_only_interval {
        return (rebalance_timeout(config), rebalance_timeout_name(library));
    }
    let name = name_of(Kind::Consumer, library, "max.poll.interval.ms");
    (interval, name.unwrap_or("the library's poll timeout"))
}

/// The setting from which a library takes the rebalance timeout of its requests.
pub(crate) fn rebalance_timeout_name(library: Library) -> &'static str {
    let mut keys = ["trial.rebalance.timeout.ms", "max.poll.interval.ms"].into_iter();
    let name = keys.find_map(|key| name_of(Kind::Consumer, library, key).filter(|name| !name.starts_with("trial.")));
    name.unwrap_or("the library's rebalance timeout")
}

/// For how long a producer keeps trying to deliver a batch.
pub(crate) fn patience(config: &ProducerConfig) -> Duration {
    let delivery_timeout = millis(config.delivery_timeout_ms);
    if !Habit::HasNoDeliveryTimeout.is_of(config.trial_client) {
        return delivery_timeout;
    }
    delivery_timeout.min(longest_attempt(config).saturating_mul(config.retries.saturating_add(1)))
}

/// The age before which a batch with retries left does not fail with this error.
pub(crate) fn shortest_delivery(config: &ProducerConfig, error: ErrorCode) -> Duration {
    match (config.trial_client, error) {
        (library, _) if gives_up_on_unknown_topic(library, error) => Duration::ZERO,
        // kafka-go does not wait for a leader.
        (Library::KafkaGo, ErrorCode::LeaderNotAvailable) => Duration::ZERO,
        // sarama has its own, short retries for finding a leader.
        (Library::Sarama, ErrorCode::LeaderNotAvailable) => Duration::from_millis(750),
        (Library::Aiokafka, ErrorCode::LeaderNotAvailable) => millis(config.request_timeout_ms),
        _ => millis(config.delivery_timeout_ms),
    }
}

/// franz-go has a separate, small number of retries for a topic or a partition that does not exist.
pub(crate) fn gives_up_on_unknown_topic(library: Library, error: ErrorCode) -> bool {
    library == Library::FranzGo && error == ErrorCode::UnknownTopicOrPartition
}

/// How often a producer may send a batch again. librdkafka does not count the attempts that went to a former leader,
/// and an idempotent franz-go producer goes on until it knows a batch's outcome.
pub(crate) fn most_retries(config: &ProducerConfig) -> u32 {
    match config.trial_client {
        Library::Librdkafka => u32::MAX,
        Library::FranzGo if config.enable_idempotence => u32::MAX,
        _ => config.retries,
    }
}

/// The age by which a batch has ended, one way or the other.
pub(crate) fn longest_delivery(config: &ProducerConfig) -> Duration {
    let delivery_timeout = millis(config.delivery_timeout_ms);
    if config.trial_client == Library::FranzGo {
        // A batch that has been sent waits for its outcome, and so do those after it.
        return millis(NEVER_MS);
    }
    if Habit::ExpiresAfterAttempt.is_of(config.trial_client) {
        // The last attempt of the batch before it comes first.
        return delivery_timeout + longest_attempt(config) * 2;
    }
    delivery_timeout
}

/// How long a record may wait for its topic's metadata.
pub(crate) fn metadata_timeout(config: &ProducerConfig) -> Duration {
    match config.trial_client {
        Library::Librdkafka => millis(config.delivery_timeout_ms),
        _ => millis(config.max_block_ms),
    }
}

/// For how long after an error a producer may keep the metadata that led to it.
pub(crate) fn stale_metadata(config: &ProducerConfig, error: ErrorCode) -> Duration {
    if error == ErrorCode::RequestTimedOut && Habit::KeepsMetadataAfterTimeout.is_of(config.trial_client) {
        return millis(config.metadata_max_age_ms);
    }
    let backoff = millis(config.trial_metadata_backoff_ms.unwrap_or(0));
    match (config.trial_client, error) {
        // If the batches of a request have all expired, it asks only when the next connection has timed out too.
        (Library::FranzGo, ErrorCode::RequestTimedOut) => backoff + longest_attempt(config),
        _ => backoff,
    }
}

/// An attempt waits for its backoff, for a connection, and for a response.
fn longest_attempt(config: &ProducerConfig) -> Duration {
    let backoff = config.retry_backoff_ms.max(config.retry_backoff_max_ms);
    let setup = (config.socket_connection_setup_timeout_ms).max(config.socket_connection_setup_timeout_max_ms);
    millis(backoff) + millis(setup) + millis(config.request_timeout_ms)
}

/// A library's name for one of Java's settings of a consumer, or `otherwise` if it has no such setting.
pub(crate) fn consumer_setting(library: Library, java_key: &'static str, otherwise: &'static str) -> &'static str {
    name_of(Kind::Consumer, library, java_key).unwrap_or(otherwise)
}

/// The same for a producer.
pub(crate) fn producer_setting(library: Library, java_key: &'static str, otherwise: &'static str) -> &'static str {
    name_of(Kind::Producer, library, java_key).unwrap_or(otherwise)
}
