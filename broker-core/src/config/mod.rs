//! Settings under Kafka's own keys, with the defaults of Kafka 4.1. [`BrokerConfig::of`] has those of each version.
//!
//! Times are in milliseconds and sizes in bytes, as in Kafka. A file with an unknown key is rejected.

use alloc::string::String;
use core::time::Duration;

use serde::{Deserialize, Serialize};

mod auto_offset_reset;
mod behaviours;
mod cleanup_policy;
mod clients;
mod dynamic;
mod errors;
mod group;
mod library;
mod limit;
mod optional;
mod quirks;
mod quotas;
mod ratio;
mod setting;
mod throttles;
mod topic_settings;
mod version;

use crate::types::{Compression, TimestampType};
pub use auto_offset_reset::{AutoOffsetReset, UnknownReset};
pub use behaviours::Behaviour;
pub use cleanup_policy::CleanupPolicy;
pub use clients::{ConsumerConfig, ProducerConfig};
pub use dynamic::{BrokerConfigs, ConfiguredTopic, DynamicKey, Properties, TOPIC_SYNONYMS, change_broker_configs};
pub use errors::{ErrorRow, Exchange, Failure, Reaction};
pub use group::{GroupConfig, change_group_configs};
pub use library::Library;
pub use limit::Limit;
pub(crate) use optional::OptionalConfigs;
pub use quirks::{Quirks, UnknownQuirk};
pub use quotas::{ANONYMOUS, ByteRates, ClientIdentity, ClientQuotas, EntityName, Quota, QuotaEntity, QuotaKind};
pub use ratio::Ratio;
use setting::Typed;
pub use setting::{Setting, SettingType};
pub use throttles::{ThrottleSide, ThrottledReplicas};
pub use topic_settings::{ConfigChange, DEPRECATED_TOPIC_KEYS, INERT_TOPIC_KEYS, TopicSettings};
pub use version::{Difference, KafkaVersion, UnknownVersion};

/// Kafka's value for "forever" and "never": `Long.MAX_VALUE`.
pub const NEVER: u64 = i64::MAX as u64;

/// A timer with a period above this might never fire during a trial, so it starts partway through its period.
pub const SLOW_TIMER: Duration = Duration::from_mins(1);

/// The time until a timer next fires, if it has been running for `uptime`. Timers up to [`SLOW_TIMER`] always get a
/// full period.
pub(crate) fn rest_of_period(period: Duration, uptime: Duration) -> Duration {
    if period <= SLOW_TIMER {
        return period;
    }
    period - Duration::from_nanos((uptime.as_nanos() % period.as_nanos()) as u64)
}

/// The maximum array size on a JVM, which Kafka uses as "no limit" for the size of a record.
const MAX_ARRAY_BYTES: u32 = i32::MAX as u32 - 8;

macro_rules! config {
    (
        $(#[$doc:meta])* $name:ident $(with $version:ident)? {
            $($(#[doc = $meaning:literal])* $field:ident: $type:ty = $default:expr, $key:literal $(, with $serde:literal)?;)*
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $name {
            $($(#[doc = $meaning])* #[doc = concat!("\n\nKafka's `", $key, "`.")]
            #[serde(rename = $key $(, with = $serde)?)] pub $field: $type,)*
            $(#[doc = "The release of Kafka that it follows. This is not one of Kafka's keys."]
            #[serde(skip)] pub $version: KafkaVersion,)?
        }

        impl Default for $name {
            fn default() -> $name {
                $name { $($field: $default,)* $($version: KafkaVersion::default(),)? }
            }
        }

        impl $name {
            /// Every key that a file may set.
            pub const KEYS: &'static [&'static str] = &[$($key,)*];

            /// Every key, with its type and help text.
            pub const SETTINGS: &'static [Setting] = &[$(Setting {
                key: $key,
                takes: <$type as Typed>::TYPE,
                meaning: concat!($($meaning),*).trim_ascii(),
            },)*];

            /// Sets `key` from its text in a properties file. Returns `None` if the key is unknown or the text is
            /// invalid.
            pub fn parse_setting(&mut self, key: &str, text: &str) -> Option<()> {
                match key {
                    $($key => self.$field = setting::parse(text)?,)*
                    _ => return None,
                }
                Some(())
            }

            /// Copies the value of `key` from `other`, if the key is known.
            pub fn copy_setting(&mut self, key: &str, other: &$name) {
                match key {
                    $($key => self.$field.clone_from(&other.$field),)*
                    _ => {}
                }
            }
        }
    };
}
use config;

config! {
    /// Settings of a node: broker, controller or both.
    BrokerConfig with version {
        /// The rack or availability zone of the broker. The replicas of a new partition are spread over racks.
        broker_rack: Option<String> = None, "broker.rack";
        /// How a leader chooses the replica that a consumer fetches from (KIP-392). If unset, consumers fetch from the
        /// leader.
        replica_selector_class: Option<ReplicaSelector> = None, "replica.selector.class";
        /// A follower that has not caught up for this long leaves the ISR.
        replica_lag_time_max_ms: u64 = 30_000, "replica.lag.time.max.ms";
        /// How long a leader holds a follower's fetch that finds no records.
        replica_fetch_wait_max_ms: u64 = 500, "replica.fetch.wait.max.ms";
        /// The number of bytes at which a leader responds to a follower's fetch without waiting longer.
        replica_fetch_min_bytes: u32 = 1, "replica.fetch.min.bytes";
        /// The maximum bytes per partition in a follower's fetch.
        replica_fetch_max_bytes: u32 = 1_048_576, "replica.fetch.max.bytes";
        /// The maximum bytes in the response to a follower's fetch.
        replica_fetch_response_max_bytes: u32 = 10_485_760, "replica.fetch.response.max.bytes";
        /// How many fetchers a broker has for each leader, each with a connection of its own and one fetch at a time.
        num_replica_fetchers: u32 = 1, "num.replica.fetchers";
        /// How many threads of a broker read and write its connections.
        num_network_threads: u32 = 3, "num.network.threads";
        /// How many threads of a broker carry out requests.
        num_io_threads: u32 = 8, "num.io.threads";
        /// The send buffer of each accepted socket, which bounds the bytes in flight; -1 lets the operating system tune it.
        socket_send_buffer_bytes: Limit = Limit::at(102_400), "socket.send.buffer.bytes";
        /// The receive buffer of each accepted socket; -1 lets the operating system tune it.
        socket_receive_buffer_bytes: Limit = Limit::at(102_400), "socket.receive.buffer.bytes";
        /// The receive buffer of a fetcher's socket; -1 lets the operating system tune it.
        replica_socket_receive_buffer_bytes: Limit = Limit::at(65_536), "replica.socket.receive.buffer.bytes";
        /// How long a follower waits after a failed fetch.
        replica_fetch_backoff_ms: u64 = 1_000, "replica.fetch.backoff.ms";
        /// The upper limit of `replica.fetch.wait.max.ms`. Despite its name, it does not end a follower's fetch.
        replica_socket_timeout_ms: u64 = 30_000, "replica.socket.timeout.ms";
        /// How long a follower waits for the response to a fetch.
        request_timeout_ms: u64 = 30_000, "request.timeout.ms";
        /// How long a broker waits for a response from the controller.
        controller_socket_timeout_ms: u64 = 30_000, "controller.socket.timeout.ms";
        /// How often high watermarks are written to the checkpoint file.
        replica_high_watermark_checkpoint_interval_ms: u64 = 5_000, "replica.high.watermark.checkpoint.interval.ms";
        /// How often a broker reports to the controller that it is alive.
        broker_heartbeat_interval_ms: u64 = 2_000, "broker.heartbeat.interval.ms";
        /// A broker silent for longer is fenced by the controller.
        broker_session_timeout_ms: u64 = 9_000, "broker.session.timeout.ms";
        /// A broker exits if it has not registered with the controller this long after its start.
        initial_broker_registration_timeout_ms: u64 = 60_000, "initial.broker.registration.timeout.ms";
        /// The feature level of eligible leader replicas (KIP-966). With 1, as in new clusters, replicas that left an
        /// ISR below `min.insync.replicas` can be elected, and brokers that did not shut down cleanly are distrusted.
        /// Upgraded clusters have 0 until it is raised.
        eligible_leader_replicas_version: u16 = 1, "eligible.leader.replicas.version";
        /// The feature level of KRaft. With 0 (`controller.quorum.voters`), a voter is known by its node id, and votes
        /// again after it has lost its disk. With 1 (KIP-853), such a voter returns as an observer.
        kraft_version: u16 = 0, "kraft.version";
        /// How often the controller holds unclean elections for leaderless partitions whose topics now allow them.
        unclean_leader_election_interval_ms: u64 = 300_000, "unclean.leader.election.interval.ms";
        /// Whether a broker that is asked to stop first lets the controller move its leaderships away.
        controlled_shutdown_enable: bool = true, "controlled.shutdown.enable";
        /// Whether the controller moves leadership back to each partition's preferred replica, once that is in sync
        /// again.
        auto_leader_rebalance_enable: bool = true, "auto.leader.rebalance.enable";
        /// How often the controller looks for partitions that their preferred replica does not lead, in seconds.
        leader_imbalance_check_interval_seconds: u64 = 300, "leader.imbalance.check.interval.seconds";
        /// A candidate starts a new election if its election has not ended after 1 to 2 times this long.
        controller_quorum_election_timeout_ms: u64 = 1_000, "controller.quorum.election.timeout.ms";
        /// A voter that hears nothing from the leader for this long starts an election. A leader that hears nothing
        /// from a majority for 1.5 times this long resigns.
        controller_quorum_fetch_timeout_ms: u64 = 2_000, "controller.quorum.fetch.timeout.ms";
        /// The longest that a voter waits before it starts an election, once the leader has resigned.
        controller_quorum_election_backoff_max_ms: u64 = 1_000, "controller.quorum.election.backoff.max.ms";
        /// How long a quorum request waits for its response.
        controller_quorum_request_timeout_ms: u64 = 2_000, "controller.quorum.request.timeout.ms";
        /// The pause after a failed quorum request.
        controller_quorum_retry_backoff_ms: u64 = 20, "controller.quorum.retry.backoff.ms";
        /// How long the quorum's leader collects records before it writes them.
        controller_quorum_append_linger_ms: u64 = 25, "controller.quorum.append.linger.ms";
        /// How often the active controller writes a no-op record, so that followers see progress.
        metadata_max_idle_interval_ms: u64 = 500, "metadata.max.idle.interval.ms";
        /// How long a connection may take to be established; twice as long after each failure (KIP-601).
        socket_connection_setup_timeout_ms: u64 = 10_000, "socket.connection.setup.timeout.ms";
        /// The upper limit to which the connection setup timeout grows.
        socket_connection_setup_timeout_max_ms: u64 = 30_000, "socket.connection.setup.timeout.max.ms";
        /// An inbound connection is closed after being idle for this long.
        connections_max_idle_ms: u64 = 600_000, "connections.max.idle.ms";
        /// The largest record batch that is accepted. This is the default for topics.
        message_max_bytes: u32 = 1_048_588, "message.max.bytes";
        /// The largest record of a compressed batch, after decompression (Kafka 4.4). This is the default for topics.
        max_decompressed_message_bytes: u32 = MAX_ARRAY_BYTES, "max.decompressed.message.bytes";
        /// `acks=all` is refused while the ISR is smaller than this. This is the default for topics.
        min_insync_replicas: u32 = 1, "min.insync.replicas";
        /// A segment is rolled at this size. This is the default for topics.
        log_segment_bytes: u64 = 1_073_741_824, "log.segment.bytes";
        /// A segment is rolled when its offset index would reach this size. This is the default for topics.
        log_index_size_max_bytes: u64 = 10_485_760, "log.index.size.max.bytes";
        /// The bytes of records between two index entries. This is the default for topics.
        log_index_interval_bytes: u64 = 4096, "log.index.interval.bytes";
        /// A segment is rolled when a record is this much newer than the segment's first. This is the default for
        /// topics, unless `log.roll.ms` is set.
        log_roll_hours: u64 = 168, "log.roll.hours";
        /// A segment is rolled when a record is this much newer than the segment's first. This is the default for
        /// topics.
        log_roll_ms: Option<u64> = None, "log.roll.ms";
        /// How long records are kept. This is the default for topics, unless `log.retention.minutes` or
        /// `log.retention.ms` is set.
        log_retention_hours: Limit = Limit::at(168), "log.retention.hours";
        /// How long records are kept. This is the default for topics, unless `log.retention.ms` is set.
        log_retention_minutes: Option<Limit> = None, "log.retention.minutes";
        /// How long records are kept. This is the default for topics.
        log_retention_ms: Option<Limit> = None, "log.retention.ms";
        /// How many bytes of each partition are kept. This is the default for topics.
        log_retention_bytes: Limit = Limit::NONE, "log.retention.bytes";
        /// How often a broker looks for segments that retention allows it to delete.
        log_retention_check_interval_ms: u64 = 300_000, "log.retention.check.interval.ms";
        /// How long after its start a broker first looks for segments that retention allows it to delete.
        log_initial_task_delay_ms: u64 = 30_000, "log.initial.task.delay.ms";
        /// How long the files of deleted segments stay on the disk. This is the default for topics, and the delay for
        /// deleted topics.
        log_segment_delete_delay_ms: u64 = 60_000, "log.segment.delete.delay.ms";
        /// Whether old records are deleted, compacted, or both. This is the default for topics.
        log_cleanup_policy: CleanupPolicy = CleanupPolicy::Delete, "log.cleanup.policy";
        /// Whether logs are compacted at all.
        log_cleaner_enable: bool = true, "log.cleaner.enable";
        /// How long the cleaner sleeps when there is nothing to compact.
        log_cleaner_backoff_ms: u64 = 15_000, "log.cleaner.backoff.ms";
        /// A log is compacted once more than this fraction of its bytes is new since the last compaction. This is the
        /// default for topics.
        log_cleaner_min_cleanable_ratio: Ratio = Ratio::HALF, "log.cleaner.min.cleanable.ratio";
        /// How long tombstones stay after they have been compacted. This is the default for topics.
        log_cleaner_delete_retention_ms: u64 = 86_400_000, "log.cleaner.delete.retention.ms";
        /// The minimum time before a record can be compacted. This is the default for topics.
        log_cleaner_min_compaction_lag_ms: u64 = 0, "log.cleaner.min.compaction.lag.ms";
        /// The maximum time that a record may stay uncompacted. This is the default for topics.
        log_cleaner_max_compaction_lag_ms: u64 = NEVER, "log.cleaner.max.compaction.lag.ms";
        /// Whether the producer or the leader sets a record's timestamp. This is the default for topics.
        log_message_timestamp_type: TimestampType = TimestampType::CreateTime, "log.message.timestamp.type";
        /// How far a record's timestamp may be behind the broker's clock. This is the default for topics.
        log_message_timestamp_before_max_ms: u64 = NEVER, "log.message.timestamp.before.max.ms";
        /// How far a record's timestamp may be ahead of the broker's clock. This is the default for topics.
        log_message_timestamp_after_max_ms: u64 = 3_600_000, "log.message.timestamp.after.max.ms";
        /// How long a log remembers an idempotent producer that writes nothing.
        producer_id_expiration_ms: u64 = 86_400_000, "producer.id.expiration.ms";
        /// How often a broker removes the state of expired idempotent producers.
        producer_id_expiration_check_interval_ms: u64 = 600_000, "producer.id.expiration.check.interval.ms";
        /// A flush is forced after this many records. This is the default for topics.
        log_flush_interval_messages: u64 = NEVER, "log.flush.interval.messages";
        /// A flush is forced after this time. This is the default for topics. If unset,
        /// `log.flush.scheduler.interval.ms` is used.
        log_flush_interval_ms: Option<u64> = None, "log.flush.interval.ms";
        /// How often a broker looks for logs whose flush interval has passed.
        log_flush_scheduler_interval_ms: u64 = NEVER, "log.flush.scheduler.interval.ms";
        /// How records are compressed in the log. This is the default for topics.
        compression_type: TopicCompression = TopicCompression::Producer, "compression.type";
        /// Whether a replica outside the ISR may be elected as a last resort. This is the default for topics.
        unclean_leader_election_enable: bool = false, "unclean.leader.election.enable";
        /// Whether a Metadata request that allows it creates the topics that it names.
        auto_create_topics_enable: bool = true, "auto.create.topics.enable";
        /// The partition count of a topic that a real client creates without specifying one.
        num_partitions: u32 = 1, "num.partitions";
        /// The replication factor of a topic that a real client creates without specifying one.
        default_replication_factor: u16 = 1, "default.replication.factor";
        /// The maximum bytes in a fetch response.
        fetch_max_bytes: u32 = 57_671_680, "fetch.max.bytes";
        /// Over how many windows a client's rate is measured for its quota.
        quota_window_num: u32 = 11, "quota.window.num";
        /// The length of each window of a client's rate, in seconds.
        quota_window_size_seconds: u32 = 1, "quota.window.size.seconds";
        /// Over how many windows the rate of throttled replication is measured.
        replication_quota_window_num: u32 = 11, "replication.quota.window.num";
        /// The length of each window of the throttled replication rate, in seconds.
        replication_quota_window_size_seconds: u32 = 1, "replication.quota.window.size.seconds";
        /// How many fetch sessions a broker keeps. Fetchers without a session list all their partitions in each fetch.
        max_incremental_fetch_session_cache_slots: u32 = 1_000, "max.incremental.fetch.session.cache.slots";
        /// How many bytes of each partition's newest batches stay in memory; older ones are read from the disk. The
        /// metadata log has twice as many. At most 4,096 batches stay, or one for each KiB if that is more. Below 256
        /// KiB, a log also keeps the file positions of fewer batches.
        log_tail_cache_bytes: u64 = 4_194_304, "log.tail.cache.bytes";
        /// Not in Kafka: a broker verifies the checksums of the batches that it reads from its disk. If one is corrupt, the
        /// broker restarts without it and copies it from another replica.
        trial_verify_reads: bool = false, "trial.verify.reads";
        /// Not in Kafka: how long a node has been running when the trial begins, which decides when its timers of over
        /// a minute first fire. By default each node draws it from the seed.
        trial_uptime_ms: Option<u64> = None, "trial.uptime.ms";
        /// How many partitions `__consumer_offsets` gets.
        offsets_topic_num_partitions: u32 = 50, "offsets.topic.num.partitions";
        /// How many replicas each partition of `__consumer_offsets` gets.
        offsets_topic_replication_factor: u16 = 3, "offsets.topic.replication.factor";
        /// The `segment.bytes` of `__consumer_offsets`.
        offsets_topic_segment_bytes: u64 = 104_857_600, "offsets.topic.segment.bytes";
        /// How long a group coordinator waits for its writes to be replicated.
        offsets_commit_timeout_ms: u64 = 5_000, "offsets.commit.timeout.ms";
        /// How long a coordinator collects records before it appends them as one batch. The default of Kafka 4.4 is -1,
        /// which waits only for the requests that are already queued; Trial reads it as 0.
        group_coordinator_append_linger_ms: u64 = 5, "group.coordinator.append.linger.ms";
        /// How long the offsets of an empty group are kept.
        offsets_retention_minutes: u64 = 10_080, "offsets.retention.minutes";
        /// How often a coordinator looks for expired offsets.
        offsets_retention_check_interval_ms: u64 = 600_000, "offsets.retention.check.interval.ms";
        /// The maximum size of the metadata that is stored with an offset.
        offset_metadata_max_bytes: u32 = 4_096, "offset.metadata.max.bytes";
        /// The shortest session timeout of a classic member.
        group_min_session_timeout_ms: u64 = 6_000, "group.min.session.timeout.ms";
        /// The longest session timeout of a classic member.
        group_max_session_timeout_ms: u64 = 1_800_000, "group.max.session.timeout.ms";
        /// How long an empty classic group waits for more members after the first.
        group_initial_rebalance_delay_ms: u64 = 3_000, "group.initial.rebalance.delay.ms";
        /// The maximum number of members in a classic group.
        group_max_size: u32 = i32::MAX as u32, "group.max.size";
        /// A member of the consumer protocol that is silent for longer is fenced.
        group_consumer_session_timeout_ms: u64 = 45_000, "group.consumer.session.timeout.ms";
        /// How often members of the consumer protocol send heartbeats.
        group_consumer_heartbeat_interval_ms: u64 = 5_000, "group.consumer.heartbeat.interval.ms";
        /// The lowest `group.consumer.session.timeout.ms` that Kafka accepts at startup.
        group_consumer_min_session_timeout_ms: u64 = 45_000, "group.consumer.min.session.timeout.ms";
        /// The highest `group.consumer.session.timeout.ms` that Kafka accepts at startup.
        group_consumer_max_session_timeout_ms: u64 = 60_000, "group.consumer.max.session.timeout.ms";
        /// The lowest `group.consumer.heartbeat.interval.ms` that Kafka accepts at startup.
        group_consumer_min_heartbeat_interval_ms: u64 = 5_000, "group.consumer.min.heartbeat.interval.ms";
        /// The highest `group.consumer.heartbeat.interval.ms` that Kafka accepts at startup.
        group_consumer_max_heartbeat_interval_ms: u64 = 15_000, "group.consumer.max.heartbeat.interval.ms";
        /// The minimum time between two target assignments of a consumer protocol group (Kafka 4.4).
        group_consumer_assignment_interval_ms: u64 = 1_000, "group.consumer.assignment.interval.ms";
        /// The lowest assignment interval that a consumer protocol group may have (Kafka 4.4).
        group_consumer_min_assignment_interval_ms: u64 = 0, "group.consumer.min.assignment.interval.ms";
        /// The highest assignment interval that a consumer protocol group may have (Kafka 4.4).
        group_consumer_max_assignment_interval_ms: u64 = 15_000, "group.consumer.max.assignment.interval.ms";
        /// The maximum number of members in a consumer protocol group.
        group_consumer_max_size: u32 = i32::MAX as u32, "group.consumer.max.size";
        /// How often a coordinator resolves the patterns of a group again although no topic was created.
        group_consumer_regex_refresh_interval_ms: u64 = 600_000, "group.consumer.regex.refresh.interval.ms";
        /// The directions in which a non-empty group may change its protocol.
        group_consumer_migration_policy: MigrationPolicy = MigrationPolicy::Bidirectional, "group.consumer.migration.policy";
        /// The feature level of transactions. With 2, as in new clusters, each transaction has a new epoch and brokers
        /// add partitions to it (KIP-890). With 0 or 1, producers send AddPartitionsToTxn and keep their epoch.
        transaction_version: u16 = 2, "transaction.version";
        /// The longest `transaction.timeout.ms` that a producer may ask for.
        transaction_max_timeout_ms: u64 = 900_000, "transaction.max.timeout.ms";
        /// How long a coordinator remembers a transactional id that is not used.
        transactional_id_expiration_ms: u64 = 604_800_000, "transactional.id.expiration.ms";
        /// How often a coordinator aborts the transactions that have timed out.
        transaction_abort_timed_out_transaction_cleanup_interval_ms: u64 =
            10_000, "transaction.abort.timed.out.transaction.cleanup.interval.ms";
        /// How often a coordinator removes the transactional ids that have expired.
        transaction_remove_expired_transaction_cleanup_interval_ms: u64 =
            3_600_000, "transaction.remove.expired.transaction.cleanup.interval.ms";
        /// How many partitions `__transaction_state` gets.
        transaction_state_log_num_partitions: u32 = 50, "transaction.state.log.num.partitions";
        /// How many replicas each partition of `__transaction_state` gets.
        transaction_state_log_replication_factor: u16 = 3, "transaction.state.log.replication.factor";
        /// The `min.insync.replicas` of `__transaction_state`.
        transaction_state_log_min_isr: u32 = 2, "transaction.state.log.min.isr";
        /// The `segment.bytes` of `__transaction_state`.
        transaction_state_log_segment_bytes: u64 = 104_857_600, "transaction.state.log.segment.bytes";
        /// Whether a leader asks the coordinator before it accepts a transaction's first batch from a producer that adds
        /// partitions itself (KIP-890). Without that, a late batch can open a transaction that never ends.
        transaction_partition_verification_enable: bool = true, "transaction.partition.verification.enable";
        /// How long a leader waits before it tries again to add a partition while the previous transaction completes.
        add_partitions_to_txn_retry_backoff_ms: u64 = 20, "add.partitions.to.txn.retry.backoff.ms";
        /// How long a leader keeps trying to add a partition while the previous transaction completes.
        add_partitions_to_txn_retry_backoff_max_ms: u64 = 100, "add.partitions.to.txn.retry.backoff.max.ms";
        /// Not in Kafka: the epoch at which a new transactional id starts. Close to 32,766, a short trial exhausts the epochs.
        trial_transaction_initial_epoch: u16 = 0, "trial.transaction.initial.epoch";
        /// A member of a share group that is silent for longer is removed. This is the default for groups.
        group_share_session_timeout_ms: u64 = 45_000, "group.share.session.timeout.ms";
        /// The lowest `share.session.timeout.ms` that a group may have.
        group_share_min_session_timeout_ms: u64 = 45_000, "group.share.min.session.timeout.ms";
        /// The highest `share.session.timeout.ms` that a group may have.
        group_share_max_session_timeout_ms: u64 = 60_000, "group.share.max.session.timeout.ms";
        /// How often members of share groups send heartbeats. This is the default for groups.
        group_share_heartbeat_interval_ms: u64 = 5_000, "group.share.heartbeat.interval.ms";
        /// The lowest `share.heartbeat.interval.ms` that a group may have.
        group_share_min_heartbeat_interval_ms: u64 = 5_000, "group.share.min.heartbeat.interval.ms";
        /// The highest `share.heartbeat.interval.ms` that a group may have.
        group_share_max_heartbeat_interval_ms: u64 = 15_000, "group.share.max.heartbeat.interval.ms";
        /// The minimum time between two target assignments of a share group. This is the default for groups.
        group_share_assignment_interval_ms: u64 = 1_000, "group.share.assignment.interval.ms";
        /// The lowest `share.assignment.interval.ms` that a group may have.
        group_share_min_assignment_interval_ms: u64 = 0, "group.share.min.assignment.interval.ms";
        /// The highest `share.assignment.interval.ms` that a group may have.
        group_share_max_assignment_interval_ms: u64 = 15_000, "group.share.max.assignment.interval.ms";
        /// How long a member of a share group holds a record that it has acquired. This is the default for groups.
        group_share_record_lock_duration_ms: u64 = 30_000, "group.share.record.lock.duration.ms";
        /// The lowest `share.record.lock.duration.ms` that a group may have.
        group_share_min_record_lock_duration_ms: u64 = 15_000, "group.share.min.record.lock.duration.ms";
        /// The highest `share.record.lock.duration.ms` that a group may have.
        group_share_max_record_lock_duration_ms: u64 = 60_000, "group.share.max.record.lock.duration.ms";
        /// How many times a record is delivered to a share group before it is archived. This is the default for groups.
        group_share_delivery_count_limit: u16 = 5, "group.share.delivery.count.limit";
        /// The lowest `share.delivery.count.limit` that a group may have.
        group_share_min_delivery_count_limit: u16 = 2, "group.share.min.delivery.count.limit";
        /// The highest `share.delivery.count.limit` that a group may have.
        group_share_max_delivery_count_limit: u16 = 10, "group.share.max.delivery.count.limit";
        /// How many records of a partition a share group may have in flight. This is the default for groups.
        group_share_partition_max_record_locks: u32 = 2_000, "group.share.partition.max.record.locks";
        /// The lowest `share.partition.max.record.locks` that a group may have.
        group_share_min_partition_max_record_locks: u32 = 100, "group.share.min.partition.max.record.locks";
        /// The highest `share.partition.max.record.locks` that a group may have.
        group_share_max_partition_max_record_locks: u32 = 4_000, "group.share.max.partition.max.record.locks";
        /// The maximum number of members in a share group.
        group_share_max_size: u32 = 200, "group.share.max.size";
        /// The maximum number of share sessions on a broker.
        group_share_max_share_sessions: u32 = 2_000, "group.share.max.share.sessions";
        /// How long a group coordinator waits for the state of a share partition before it initializes it again.
        group_share_initialize_retry_interval_ms: u64 = 30_000, "group.share.initialize.retry.interval.ms";
        /// Whether a broker creates a share group's dead-letter topic when it is missing.
        errors_deadletterqueue_auto_create_topics_enable: bool =
            false, "errors.deadletterqueue.auto.create.topics.enable";
        /// Dead letters are only written to topics whose names begin with this.
        errors_deadletterqueue_topic_name_prefix: String = "dlq.".into(), "errors.deadletterqueue.topic.name.prefix";
        /// How many partitions `__share_group_state` gets.
        share_coordinator_state_topic_num_partitions: u32 = 50, "share.coordinator.state.topic.num.partitions";
        /// How many replicas each partition of `__share_group_state` gets.
        share_coordinator_state_topic_replication_factor: u16 = 3, "share.coordinator.state.topic.replication.factor";
        /// The `min.insync.replicas` of `__share_group_state`.
        share_coordinator_state_topic_min_isr: u16 = 2, "share.coordinator.state.topic.min.isr";
        /// The `segment.bytes` of `__share_group_state`.
        share_coordinator_state_topic_segment_bytes: u64 = 104_857_600, "share.coordinator.state.topic.segment.bytes";
        /// How often a share coordinator deletes the records that snapshots have made redundant.
        share_coordinator_state_topic_prune_interval_ms: u64 =
            300_000, "share.coordinator.state.topic.prune.interval.ms";
        /// How often a share coordinator writes snapshots of idle share partitions, so that its log can be pruned.
        share_coordinator_cold_partition_snapshot_interval_ms: u64 =
            300_000, "share.coordinator.cold.partition.snapshot.interval.ms";
        /// How many updates of a share partition are written between two snapshots.
        share_coordinator_snapshot_update_records_per_snapshot: u32 =
            500, "share.coordinator.snapshot.update.records.per.snapshot";
        /// How long a share coordinator collects records before it appends them as one batch. In Kafka 4.4 the default
        /// is -1, which Trial takes as 0.
        share_coordinator_append_linger_ms: u64 = 5, "share.coordinator.append.linger.ms";
        /// How long a share coordinator waits for its writes to be replicated.
        share_coordinator_write_timeout_ms: u64 = 5_000, "share.coordinator.write.timeout.ms";
    }
}

config! {
    /// Settings of a topic.
    #[derive(Eq)]
    TopicConfig {
        /// `acks=all` is refused while the ISR is smaller than this.
        min_insync_replicas: u32 = 1, "min.insync.replicas";
        /// A segment is rolled at this size.
        segment_bytes: u64 = 1_073_741_824, "segment.bytes";
        /// A segment is rolled when its offset index would reach this size.
        segment_index_bytes: u64 = 10_485_760, "segment.index.bytes";
        /// The bytes of records between two index entries.
        index_interval_bytes: u64 = 4096, "index.interval.bytes";
        /// A segment is rolled when a record is this much newer than the segment's first.
        segment_ms: u64 = 604_800_000, "segment.ms";
        /// A random time up to this is subtracted from `segment.ms` for each segment, so that segments do not all roll
        /// at once.
        segment_jitter_ms: u64 = 0, "segment.jitter.ms";
        /// How long records are kept. A segment is deleted once its newest record is older than this.
        retention_ms: Limit = Limit::at(604_800_000), "retention.ms";
        /// How many bytes of each partition are kept. The oldest segment is deleted if the others hold at least this
        /// many.
        retention_bytes: Limit = Limit::NONE, "retention.bytes";
        /// How long the files of deleted, truncated and compacted segments stay on the disk.
        file_delete_delay_ms: u64 = 60_000, "file.delete.delay.ms";
        /// Whether old records are deleted by age and size, compacted to the latest of each key, or both.
        cleanup_policy: CleanupPolicy = CleanupPolicy::Delete, "cleanup.policy";
        /// A log is compacted once more than this fraction of its bytes is new since the last compaction.
        min_cleanable_dirty_ratio: Ratio = Ratio::HALF, "min.cleanable.dirty.ratio";
        /// How long tombstones stay after they have been compacted, so that every reader sees them.
        delete_retention_ms: u64 = 86_400_000, "delete.retention.ms";
        /// The minimum time before a record can be compacted.
        min_compaction_lag_ms: u64 = 0, "min.compaction.lag.ms";
        /// The maximum time that a record may stay uncompacted.
        max_compaction_lag_ms: u64 = NEVER, "max.compaction.lag.ms";
        /// Whether the producer or the leader sets a record's timestamp.
        message_timestamp_type: TimestampType = TimestampType::CreateTime, "message.timestamp.type";
        /// How far a record's timestamp may be behind the broker's clock.
        message_timestamp_before_max_ms: u64 = NEVER, "message.timestamp.before.max.ms";
        /// How far a record's timestamp may be ahead of the broker's clock.
        message_timestamp_after_max_ms: u64 = 3_600_000, "message.timestamp.after.max.ms";
        /// A flush is forced after this many records; 1 flushes each batch before it counts as written.
        flush_messages: u64 = NEVER, "flush.messages";
        /// A flush is forced after this time, as precisely as `log.flush.scheduler.interval.ms` allows.
        flush_ms: u64 = NEVER, "flush.ms";
        /// How records are compressed in the log: as the producer sent them, or with a codec that the leader applies.
        compression_type: TopicCompression = TopicCompression::Producer, "compression.type";
        /// The largest record batch that is accepted.
        max_message_bytes: u32 = 1_048_588, "max.message.bytes";
        /// Whether a replica outside the ISR may be elected as a last resort.
        unclean_leader_election_enable: bool = false, "unclean.leader.election.enable";
        /// The largest record of a compressed batch, after decompression (Kafka 4.4).
        max_decompressed_message_bytes: u32 = MAX_ARRAY_BYTES, "max.decompressed.message.bytes", with "optional";
        /// Whether share groups may write their dead letters to this topic (Kafka 4.4).
        errors_deadletterqueue_group_enable: bool = false, "errors.deadletterqueue.group.enable", with "optional";
    }
}

config! {
    /// The settings that are in effect for a share group ([`ShareGroupConfig::of`]).
    #[derive(Eq)]
    ShareGroupConfig {
        /// A member that is silent for longer is removed.
        session_timeout_ms: u64 = 45_000, "share.session.timeout.ms";
        /// How often members send heartbeats.
        heartbeat_interval_ms: u64 = 5_000, "share.heartbeat.interval.ms";
        /// The minimum time between two target assignments.
        assignment_interval_ms: u64 = 1_000, "share.assignment.interval.ms";
        /// How long a member holds a record that it has acquired.
        record_lock_duration_ms: u64 = 30_000, "share.record.lock.duration.ms";
        /// How many times a record is delivered before it is archived.
        delivery_count_limit: u16 = 5, "share.delivery.count.limit";
        /// How many records of a partition may be in flight, counted from its start offset.
        partition_max_record_locks: u32 = 2_000, "share.partition.max.record.locks";
        /// Where the group begins in a topic that is new to it. It cannot be `none`.
        auto_offset_reset: AutoOffsetReset = AutoOffsetReset::Latest, "share.auto.offset.reset";
        /// Whether the records of open and aborted transactions are delivered.
        isolation_level: IsolationLevel = IsolationLevel::ReadUncommitted, "share.isolation.level";
        /// Whether members may renew their locks (KIP-1222).
        renew_acknowledge_enable: bool = true, "share.renew.acknowledge.enable";
        /// The topic for records that are rejected or have used up their deliveries (KIP-1191); empty for none.
        dead_letter_topic: String = String::new(), "errors.deadletterqueue.topic.name";
        /// Whether a dead letter has the key and the value of its record.
        dead_letter_copy_record: bool = false, "errors.deadletterqueue.copy.record.enable";
    }
}

impl BrokerConfig {
    /// The default settings of a node of this Kafka version.
    pub fn of(version: KafkaVersion) -> BrokerConfig {
        let mut config = BrokerConfig {
            version,
            ..BrokerConfig::default()
        };
        if version.has(Difference::AdaptiveLinger) {
            config.group_coordinator_append_linger_ms = 0;
            config.share_coordinator_append_linger_ms = 0;
        }
        if !version.has(Difference::EligibleLeaderReplicas) {
            config.eligible_leader_replicas_version = 0;
        }
        if !version.has(Difference::TransactionVersion2) {
            config.transaction_version = 0;
        }
        if !version.has(Difference::NewGroupCoordinator) {
            config.group_coordinator_append_linger_ms = 0;
            config.group_consumer_migration_policy = MigrationPolicy::Disabled;
        }
        if !version.has(Difference::RevisedDefaults) {
            config.log_message_timestamp_after_max_ms = NEVER;
        }
        config
    }

    /// The time until a timer with this period first fires, given `trial.uptime.ms`.
    pub(crate) fn rest_of(&self, period: Duration) -> Duration {
        rest_of_period(period, millis(self.trial_uptime_ms.unwrap_or(0)))
    }

    /// The protocol that `transaction.version` selects.
    pub fn transaction_protocol(&self) -> crate::types::TransactionVersion {
        match self.transaction_version {
            0 | 1 => crate::types::TransactionVersion::V1,
            _ => crate::types::TransactionVersion::V2,
        }
    }

    /// The configuration of a topic without overrides.
    pub fn topic_defaults(&self) -> TopicConfig {
        TopicConfig {
            min_insync_replicas: self.min_insync_replicas,
            segment_bytes: self.log_segment_bytes,
            segment_index_bytes: self.log_index_size_max_bytes,
            index_interval_bytes: self.log_index_interval_bytes,
            segment_ms: self.log_roll_ms.unwrap_or(self.log_roll_hours.saturating_mul(HOUR)),
            segment_jitter_ms: 0,
            retention_ms: self.log_retention_ms.unwrap_or(match self.log_retention_minutes {
                Some(minutes) => minutes.times(MINUTE),
                None => self.log_retention_hours.times(HOUR),
            }),
            retention_bytes: self.log_retention_bytes,
            file_delete_delay_ms: self.log_segment_delete_delay_ms,
            cleanup_policy: self.log_cleanup_policy,
            min_cleanable_dirty_ratio: self.log_cleaner_min_cleanable_ratio,
            delete_retention_ms: self.log_cleaner_delete_retention_ms,
            min_compaction_lag_ms: self.log_cleaner_min_compaction_lag_ms,
            max_compaction_lag_ms: self.log_cleaner_max_compaction_lag_ms,
            message_timestamp_type: self.log_message_timestamp_type,
            message_timestamp_before_max_ms: self.log_message_timestamp_before_max_ms,
            message_timestamp_after_max_ms: self.log_message_timestamp_after_max_ms,
            flush_messages: self.log_flush_interval_messages,
            flush_ms: self
                .log_flush_interval_ms
                .unwrap_or(self.log_flush_scheduler_interval_ms),
            compression_type: self.compression_type,
            max_message_bytes: self.message_max_bytes,
            unclean_leader_election_enable: self.unclean_leader_election_enable,
            max_decompressed_message_bytes: self.max_decompressed_message_bytes,
            errors_deadletterqueue_group_enable: false,
        }
    }
}

/// In milliseconds.
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

/// How a topic's records are compressed in the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TopicCompression {
    /// As the producer sends them.
    Producer,
    Uncompressed,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl TopicCompression {
    /// The codec. `None` if the producer chooses it.
    pub fn codec(self) -> Option<Compression> {
        match self {
            TopicCompression::Producer => None,
            TopicCompression::Uncompressed => Some(Compression::None),
            TopicCompression::Gzip => Some(Compression::Gzip),
            TopicCompression::Snappy => Some(Compression::Snappy),
            TopicCompression::Lz4 => Some(Compression::Lz4),
            TopicCompression::Zstd => Some(Compression::Zstd),
        }
    }
}

/// How a leader chooses the replica that a consumer fetches from (KIP-392).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum ReplicaSelector {
    /// An in-sync replica in the consumer's rack. The leader is chosen if it is in that rack, or if no in-sync replica
    /// is.
    #[serde(rename = "org.apache.kafka.common.replica.RackAwareReplicaSelector")]
    RackAware,
}

/// The values of the producer's `acks` setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub enum AcksSetting {
    /// Fire and forget.
    #[serde(rename = "0")]
    None,
    /// The leader only.
    #[serde(rename = "1")]
    Leader,
    /// All in-sync replicas.
    #[serde(rename = "all", alias = "-1")]
    All,
}

/// The hash that a producer uses to map keys to partitions ([`Partitioner::partition`]).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Partitioner {
    /// The hash of Kafka's Java client.
    Murmur2,
    /// librdkafka's default hash.
    Crc32,
    /// Sarama's hash.
    Fnv1a,
}

/// The directions in which a non-empty group may change its protocol (KIP-848).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationPolicy {
    /// Neither direction.
    Disabled,
    /// From the consumer protocol to the classic one, when the last member of the consumer protocol leaves.
    Downgrade,
    /// From the classic protocol to the consumer one, when the first member of the consumer protocol joins.
    Upgrade,
    /// Both directions.
    Bidirectional,
}

impl MigrationPolicy {
    /// Whether a classic group may become one of the consumer protocol.
    pub fn allows_upgrade(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    /// Whether a group of the consumer protocol may become a classic one.
    pub fn allows_downgrade(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }
}

/// Which protocol a consumer in a group speaks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GroupProtocol {
    /// Members join, and the group's leader computes the assignment.
    Classic,
    /// Members send heartbeats, and the coordinator assigns (KIP-848).
    Consumer,
}

/// How strictly a share consumer's `max.poll.records` limits what it acquires (`share.acquire.mode`, KIP-1206).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AcquireMode {
    /// The limit may be exceeded to reach the end of a batch.
    #[default]
    BatchOptimized,
    /// The limit is exact.
    RecordLimit,
}

/// Which records a reader may see.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IsolationLevel {
    /// All records below the high watermark.
    #[default]
    ReadUncommitted,
    /// The records below the last stable offset. The client drops the records of aborted transactions.
    ReadCommitted,
}

/// How the application of a share consumer acknowledges records.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AcknowledgementMode {
    /// The next poll or commit accepts all records of the last poll.
    Implicit,
    /// The application acknowledges each record before it polls again.
    Explicit,
}

/// A setting in milliseconds as a duration.
#[inline]
pub fn millis(setting: u64) -> Duration {
    Duration::from_millis(setting)
}

/// Converts a setting in milliseconds to the `u32` that requests carry, saturating.
#[inline]
pub fn wire_millis(setting: u64) -> u32 {
    u32::try_from(setting).unwrap_or(u32::MAX)
}
