//! The behaviour that the rules expect of each client library. This duplicates a table in the core on purpose: a rule
//! that used the core's table would share its mistakes.

use core::time::Duration;

use broker_core::config::{AutoOffsetReset, ConsumerConfig, Library, ProducerConfig, millis};
use broker_core::protocol::ErrorCode;
use broker_core::trace::ResetCause;
use sim_scenario::scenario::{CommitMode, WorkerGroup};
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::name_of;

/// The maximum of an INT setting, which as a time in milliseconds means "never".
pub(crate) const NEVER_MS: u64 = i32::MAX as u64;

/// Intentional behaviour in which some client libraries differ from the Java client.
#[derive(Clone, Copy)]
pub(crate) enum Behaviour {
    /// An unknown or unreachable leader uses up retries.
    RetriesWithoutLeader,
    /// A send is limited only by its number of attempts, not by a timeout.
    HasNoDeliveryTimeout,
    /// A batch expires only when one of its attempts fails.
    ExpiresAfterAttempt,
    /// A request timeout does not trigger a metadata refresh.
    KeepsMetadataAfterTimeout,
    /// Each send is retried independently, regardless of the limit on in-flight requests.
    RetriesIndependently,
    /// An idempotent producer reuses the sequence numbers of a failed attempt for its next batch.
    ReusesSequences,
    /// The default partitioner ignores keys.
    IgnoresKeys,
    /// A `read_committed` consumer does not filter out aborted records.
    KeepsAbortedRecords,
    /// A member revokes its partitions and rejoins while the application is still processing.
    RejoinsInBackground,
    /// A member may keep sending heartbeats after its poll timeout.
    HeartbeatsWhileHung,
    /// An idempotent producer does not recover from a gap in its sequence numbers.
    StopsAtGap,
    /// A client does not use a topic that was recreated while it ran.
    KeepsTopicIds,
    /// A consumer does not validate its position against the leader epoch, and so cannot detect log truncation.
    SkipsValidation,
}

impl Behaviour {
    pub fn applies_to(self, library: Library) -> bool {
        use Library::{Aiokafka, FranzGo, KafkaGo, KafkaJs, KafkaPython2, Librdkafka, Sarama};
        match self {
            Behaviour::RetriesWithoutLeader => matches!(library, Sarama | KafkaGo | KafkaJs | Aiokafka),
            Behaviour::HasNoDeliveryTimeout => matches!(library, Sarama | KafkaGo | KafkaJs),
            Behaviour::ExpiresAfterAttempt => library == Aiokafka,
            Behaviour::RetriesIndependently | Behaviour::ReusesSequences | Behaviour::HeartbeatsWhileHung => {
                library == KafkaJs
            }
            Behaviour::KeepsMetadataAfterTimeout => matches!(library, KafkaJs | Aiokafka),
            Behaviour::IgnoresKeys | Behaviour::KeepsAbortedRecords => library == KafkaGo,
            Behaviour::RejoinsInBackground => matches!(library, FranzGo | KafkaGo | Aiokafka),
            Behaviour::StopsAtGap => matches!(library, Librdkafka | KafkaJs | Aiokafka),
            Behaviour::KeepsTopicIds => library == FranzGo,
            Behaviour::SkipsValidation => matches!(library, Sarama | KafkaGo | KafkaJs | KafkaPython2 | Aiokafka),
        }
    }
}

/// Whether a library is Apache Kafka's Java client or a wrapper around it.
pub(crate) fn is_java(library: Library) -> bool {
    matches!(library, Library::Java | Library::Java2 | Library::Spring)
}

/// Whether the auto-commits of these workers include records that they have received and not finished.
pub(crate) fn commits_on_delivery(workers: &WorkerGroup) -> bool {
    workers.commit == CommitMode::Auto && workers.consumer.trial_auto_offset_store
}

/// The reset policy that a consumer applies when its position is out of range.
fn out_of_range_policy(config: &ConsumerConfig) -> AutoOffsetReset {
    match config.trial_client {
        Library::KafkaGo => AutoOffsetReset::Earliest,
        _ => config.auto_offset_reset,
    }
}

/// An alternative out-of-range policy that the consumer may apply. franz-go resets to the log start once it has read
/// from the partition.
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

/// The longest time between polls before a member risks being removed from its group, and the name of the setting that
/// limits it.
pub(crate) fn poll_limit(config: &ConsumerConfig) -> (Duration, &'static str) {
    let (library, interval) = (config.trial_client, millis(config.max_poll_interval_ms));
    // A member that rejoins in the background never keeps a rebalance waiting, so the rebalance timeout does not apply.
    let has_only_interval =
        Behaviour::RejoinsInBackground.applies_to(library) && config.max_poll_interval_ms < NEVER_MS;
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
pub(crate) fn retry_window(config: &ProducerConfig) -> Duration {
    let delivery_timeout = millis(config.delivery_timeout_ms);
    if !Behaviour::HasNoDeliveryTimeout.applies_to(config.trial_client) {
        return delivery_timeout;
    }
    delivery_timeout.min(longest_attempt(config).saturating_mul(config.retries.saturating_add(1)))
}

/// The minimum age at which a batch that still has retries left may fail with `error`.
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

/// Whether the library gives up early on this error. franz-go has a separate, small retry limit for unknown topics and
/// partitions.
pub(crate) fn gives_up_on_unknown_topic(library: Library, error: ErrorCode) -> bool {
    library == Library::FranzGo && error == ErrorCode::UnknownTopicOrPartition
}

/// The maximum number of retries of a batch. librdkafka does not count attempts that went to a former leader, and an
/// idempotent franz-go producer retries until it knows the batch's outcome.
pub(crate) fn max_retries(config: &ProducerConfig) -> u32 {
    match config.trial_client {
        Library::Librdkafka => u32::MAX,
        Library::FranzGo if config.enable_idempotence => u32::MAX,
        _ => config.retries,
    }
}

/// The age by which a batch must have succeeded or failed.
pub(crate) fn longest_delivery(config: &ProducerConfig) -> Duration {
    let delivery_timeout = millis(config.delivery_timeout_ms);
    if config.trial_client == Library::FranzGo {
        // franz-go never expires a batch that has been sent, nor the batches queued behind it.
        return millis(NEVER_MS);
    }
    if Behaviour::ExpiresAfterAttempt.applies_to(config.trial_client) {
        // The batch may have to wait for the previous batch's last attempt before making its own.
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

/// How long a producer may keep using stale metadata after `error`.
pub(crate) fn stale_metadata(config: &ProducerConfig, error: ErrorCode) -> Duration {
    if error == ErrorCode::RequestTimedOut && Behaviour::KeepsMetadataAfterTimeout.applies_to(config.trial_client) {
        return millis(config.metadata_max_age_ms);
    }
    let backoff = millis(config.trial_metadata_backoff_ms.unwrap_or(0));
    match (config.trial_client, error) {
        // If all batches of a request have expired, franz-go refreshes metadata only once the next connection has timed
        // out too.
        (Library::FranzGo, ErrorCode::RequestTimedOut) => backoff + longest_attempt(config),
        _ => backoff,
    }
}

/// The longest that one attempt can take: backoff, connection setup and request timeout.
fn longest_attempt(config: &ProducerConfig) -> Duration {
    let backoff = config.retry_backoff_ms.max(config.retry_backoff_max_ms);
    let setup = (config.socket_connection_setup_timeout_ms).max(config.socket_connection_setup_timeout_max_ms);
    millis(backoff) + millis(setup) + millis(config.request_timeout_ms)
}

/// The library's name for a Java consumer setting, or `otherwise` if it has no equivalent.
pub(crate) fn consumer_setting(library: Library, java_key: &'static str, otherwise: &'static str) -> &'static str {
    name_of(Kind::Consumer, library, java_key).unwrap_or(otherwise)
}

/// The library's name for a Java producer setting, or `otherwise` if it has no equivalent.
pub(crate) fn producer_setting(library: Library, java_key: &'static str, otherwise: &'static str) -> &'static str {
    name_of(Kind::Producer, library, java_key).unwrap_or(otherwise)
}
