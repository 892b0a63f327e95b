//! The settings of producers and consumers.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::setting::{self, Setting, Typed};
use super::{
    AcknowledgementMode, AcksSetting, AcquireMode, AutoOffsetReset, Difference, GroupProtocol, IsolationLevel,
    KafkaVersion, Library, Limit, Partitioner, config,
};
use crate::types::Compression;

config! {
    /// Settings of a producer.
    #[derive(Eq)]
    ProducerConfig {
        /// Which replicas must have a record before its send succeeds.
        acks: AcksSetting = AcksSetting::All, "acks";
        /// A batch of this size is sent at once.
        batch_size: u32 = 16_384, "batch.size";
        /// How the records of a batch are compressed.
        compression_type: Compression = Compression::None, "compression.type";
        /// The hash that maps keys to partitions, which differs between client libraries.
        partitioner_class: Partitioner = Partitioner::Murmur2, "partitioner.class";
        /// How long a batch waits for more records.
        linger_ms: u64 = 5, "linger.ms";
        /// A send fails if it has not succeeded after this long.
        delivery_timeout_ms: u64 = 120_000, "delivery.timeout.ms";
        /// How long a request waits for its response.
        request_timeout_ms: u64 = 30_000, "request.timeout.ms";
        /// How many times a batch is retried.
        retries: u32 = i32::MAX as u32, "retries";
        /// The first pause before a retry, which doubles with each failure.
        retry_backoff_ms: u64 = 100, "retry.backoff.ms";
        /// The longest pause before a retry.
        retry_backoff_max_ms: u64 = 1_000, "retry.backoff.max.ms";
        /// Whether the broker drops duplicates of retries (KIP-98).
        enable_idempotence: bool = true, "enable.idempotence";
        /// Makes the producer transactional. A later producer with the same id fences it, and its open transaction is
        /// aborted.
        transactional_id: Option<String> = None, "transactional.id";
        /// The coordinator aborts a transaction that has been open for longer.
        transaction_timeout_ms: u64 = 60_000, "transaction.timeout.ms";
        /// Not in Kafka: the newest `transaction.version` that the client supports. It is 1 for librdkafka, and for
        /// Java before 4.0.
        trial_transaction_version: u16 = 2, "trial.transaction.version";
        /// How many requests to one broker may be in flight.
        max_in_flight_requests_per_connection: u32 = 5, "max.in.flight.requests.per.connection";
        /// Whether records without a key go less often to partitions for which more batches wait (KIP-794).
        partitioner_adaptive_partitioning_enable: bool = true, "partitioner.adaptive.partitioning.enable";
        /// Records without a key avoid a broker's partitions once batches have waited this long without it taking any
        /// (KIP-794, with adaptive partitioning). 0 disables this.
        partitioner_availability_timeout_ms: u64 = 0, "partitioner.availability.timeout.ms";
        /// Whether records with a key are spread as those without one are (KIP-794).
        partitioner_ignore_keys: bool = false, "partitioner.ignore.keys";
        /// The largest request.
        max_request_size: u32 = 1_048_576, "max.request.size";
        /// The send buffer of each socket, which bounds the bytes in flight; -1 lets the operating system tune it.
        send_buffer_bytes: Limit = Limit::at(131_072), "send.buffer.bytes";
        /// The receive buffer of each socket, which bounds the bytes in flight; -1 lets the operating system tune it.
        receive_buffer_bytes: Limit = Limit::at(32_768), "receive.buffer.bytes";
        /// The maximum bytes of records that wait to be sent.
        buffer_memory: u64 = 33_554_432, "buffer.memory";
        /// How long a send waits for metadata or for room in the buffer.
        max_block_ms: u64 = 60_000, "max.block.ms";
        /// Metadata older than this is refreshed.
        metadata_max_age_ms: u64 = 300_000, "metadata.max.age.ms";
        /// The first pause before a reconnect, which doubles with each failure.
        reconnect_backoff_ms: u64 = 50, "reconnect.backoff.ms";
        /// The longest pause before a connection is tried again.
        reconnect_backoff_max_ms: u64 = 1_000, "reconnect.backoff.max.ms";
        /// The client id in the producer's requests. The default is `producer`.
        client_id: Option<String> = None, "client.id";
        /// How long a connection may take to be established; twice as long after each failure (KIP-601).
        socket_connection_setup_timeout_ms: u64 = 10_000, "socket.connection.setup.timeout.ms";
        /// The upper limit to which the connection setup timeout grows.
        socket_connection_setup_timeout_max_ms: u64 = 30_000, "socket.connection.setup.timeout.max.ms";
        /// A connection is closed after being idle for this long.
        connections_max_idle_ms: u64 = 540_000, "connections.max.idle.ms";
        /// Not in Kafka: the client library that the producer imitates. In a scenario file this also selects the
        /// library's defaults and its names for settings.
        trial_client: Library = Library::Java, "trial.client";
        /// Not in Kafka: the buffer is full when this many sends are incomplete; -1 for no limit.
        trial_queue_records: Limit = Limit::NONE, "trial.queue.records";
        /// Not in Kafka: a batch with this many records is sent at once; -1 for no limit.
        trial_batch_records: Limit = Limit::NONE, "trial.batch.records";
        /// Not in Kafka: batches stop lingering when this many records wait for one broker; -1 for no limit.
        trial_linger_records: Limit = Limit::NONE, "trial.linger.records";
        /// Not in Kafka: how long a leader may wait for its replicas. By default it is `request.timeout.ms`.
        trial_produce_timeout_ms: Option<u64> = None, "trial.produce.timeout.ms";
        /// Not in Kafka: the pause between two Metadata requests. By default it is the backoff of retries.
        trial_metadata_backoff_ms: Option<u64> = None, "trial.metadata.backoff.ms";
    }
}

impl ProducerConfig {
    /// The default settings of a Java producer of this Kafka version.
    #[must_use]
    pub fn of(version: KafkaVersion) -> ProducerConfig {
        let mut config = ProducerConfig::default();
        if !version.has(Difference::RevisedDefaults) {
            config.linger_ms = 0;
        }
        config
    }
}

config! {
    /// Settings of a consumer.
    #[derive(Eq)]
    ConsumerConfig {
        /// Where a consumer without a valid position begins.
        auto_offset_reset: AutoOffsetReset = AutoOffsetReset::Latest, "auto.offset.reset";
        /// Whether the consumer reads the records of open and aborted transactions.
        isolation_level: IsolationLevel = IsolationLevel::ReadUncommitted, "isolation.level";
        /// Whether the consumer's Metadata requests create missing topics, if `auto.create.topics.enable` permits it.
        allow_auto_create_topics: bool = true, "allow.auto.create.topics";
        /// The consumer's rack. Brokers with a `replica.selector.class` redirect it to a replica in the same rack
        /// (KIP-392).
        client_rack: Option<String> = None, "client.rack";
        /// The consumer's group.
        group_id: Option<String> = None, "group.id";
        /// Makes the consumer a static member: a restart within the session timeout moves no partitions (KIP-345).
        group_instance_id: Option<String> = None, "group.instance.id";
        /// The protocol that the consumer uses with its coordinator.
        group_protocol: GroupProtocol = GroupProtocol::Classic, "group.protocol";
        /// The server-side assignor that the consumer requests (consumer protocol): `uniform` or `range`.
        group_remote_assignor: Option<String> = None, "group.remote.assignor";
        /// The assignors that the consumer supports, in order of preference (classic protocol).
        partition_assignment_strategy: Vec<String> =
            alloc::vec!["range".into(), "cooperative-sticky".into()], "partition.assignment.strategy";
        /// A member that is silent for longer is dropped (classic protocol).
        session_timeout_ms: u64 = 45_000, "session.timeout.ms";
        /// How often the consumer sends heartbeats to its coordinator (classic protocol).
        heartbeat_interval_ms: u64 = 3_000, "heartbeat.interval.ms";
        /// A member whose application does not poll for this long leaves the group.
        max_poll_interval_ms: u64 = 300_000, "max.poll.interval.ms";
        /// Whether polls periodically commit the positions that earlier polls reached.
        enable_auto_commit: bool = true, "enable.auto.commit";
        /// How often positions are committed with `enable.auto.commit`.
        auto_commit_interval_ms: u64 = 5_000, "auto.commit.interval.ms";
        /// How long a call that waits for brokers, such as a commit, tries before it fails.
        default_api_timeout_ms: u64 = 60_000, "default.api.timeout.ms";
        /// The maximum number of records that one poll returns.
        max_poll_records: u32 = 500, "max.poll.records";
        /// In a share group: whether the next poll or commit accepts all records, or the application acknowledges each.
        share_acknowledgement_mode: AcknowledgementMode = AcknowledgementMode::Implicit, "share.acknowledgement.mode";
        /// In a share group: whether a fetch acquires whole batches, or at most `max.poll.records`.
        share_acquire_mode: AcquireMode = AcquireMode::BatchOptimized, "share.acquire.mode";
        /// The number of bytes at which a broker responds to a fetch without waiting longer.
        fetch_min_bytes: u32 = 1, "fetch.min.bytes";
        /// The maximum bytes of one fetch.
        fetch_max_bytes: u32 = 52_428_800, "fetch.max.bytes";
        /// How long a broker waits for `fetch.min.bytes`.
        fetch_max_wait_ms: u64 = 500, "fetch.max.wait.ms";
        /// The send buffer of each socket, which bounds the bytes in flight; -1 lets the operating system tune it.
        send_buffer_bytes: Limit = Limit::at(131_072), "send.buffer.bytes";
        /// The receive buffer of each socket, which bounds the bytes in flight; -1 lets the operating system tune it.
        receive_buffer_bytes: Limit = Limit::at(65_536), "receive.buffer.bytes";
        /// The maximum bytes per partition in one fetch.
        max_partition_fetch_bytes: u32 = 1_048_576, "max.partition.fetch.bytes";
        /// How long a request waits for its response.
        request_timeout_ms: u64 = 30_000, "request.timeout.ms";
        /// The first pause before a retry, which doubles with each failure.
        retry_backoff_ms: u64 = 100, "retry.backoff.ms";
        /// The longest pause before a retry.
        retry_backoff_max_ms: u64 = 1_000, "retry.backoff.max.ms";
        /// Metadata older than this is refreshed.
        metadata_max_age_ms: u64 = 300_000, "metadata.max.age.ms";
        /// The first pause before a reconnect, which doubles with each failure.
        reconnect_backoff_ms: u64 = 50, "reconnect.backoff.ms";
        /// The longest pause before a connection is tried again.
        reconnect_backoff_max_ms: u64 = 1_000, "reconnect.backoff.max.ms";
        /// The client id in the consumer's requests, which also starts its member id in a classic group. The default is
        /// `consumer`.
        client_id: Option<String> = None, "client.id";
        /// How long a connection may take to be established; twice as long after each failure (KIP-601).
        socket_connection_setup_timeout_ms: u64 = 10_000, "socket.connection.setup.timeout.ms";
        /// The upper limit to which the connection setup timeout grows.
        socket_connection_setup_timeout_max_ms: u64 = 30_000, "socket.connection.setup.timeout.max.ms";
        /// A connection is closed after being idle for this long.
        connections_max_idle_ms: u64 = 540_000, "connections.max.idle.ms";
        /// Not in Kafka: the client library that the consumer imitates. In a scenario file this also selects the
        /// library's defaults and its names for settings.
        trial_client: Library = Library::Java, "trial.client";
        /// Not in Kafka: how long a rebalance waits for this member. By default it is `max.poll.interval.ms`.
        trial_rebalance_timeout_ms: Option<u64> = None, "trial.rebalance.timeout.ms";
        /// Not in Kafka: whether the leader of a classic group starts a rebalance when a topic gets more partitions.
        trial_watch_partitions: bool = true, "trial.watch.partitions";
        /// Not in Kafka: whether auto-commits run on a timer and include the records that the application is still
        /// processing.
        trial_auto_offset_store: bool = false, "trial.auto.offset.store";
    }
}

impl ConsumerConfig {
    /// How long a rebalance waits for this member.
    #[must_use]
    pub fn rebalance_timeout_ms(&self) -> u64 {
        self.trial_rebalance_timeout_ms.unwrap_or(self.max_poll_interval_ms)
    }

    /// Whether a member leaves its group when the application stops polling. A `max.poll.interval.ms` of `i32::MAX`
    /// means never.
    #[must_use]
    pub fn has_poll_timeout(&self) -> bool {
        self.max_poll_interval_ms < i32::MAX as u64
    }

    /// Whether an auto-commit can include a record that the application is still processing.
    #[must_use]
    pub fn commits_record_in_progress(&self) -> bool {
        self.enable_auto_commit && self.trial_auto_offset_store
    }
}
