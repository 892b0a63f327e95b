//! How other client libraries differ from the Java client while their requests succeed. `errors` has the differences on
//! failure.
//!
//! A library's defaults are ordinary settings. This table has only what no setting of Java's client can express.

use crate::types::error::ErrorCode;

use super::errors::{Exchange, Failure, Reaction};
use super::library::Library;

macro_rules! behaviours {
    (
        $($(#[doc = $meaning:literal])* $name:ident in $($library:ident)|+;)*
        @errors {
            $($(#[doc = $summary:literal])* $restated:ident on $exchange:ident, $failure:expr => $($reaction:ident)|+;)*
        }
    ) => {
        /// A way in which some libraries differ from the Java client.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Behaviour { $($(#[doc = $meaning])* $name,)* $($(#[doc = $summary])* $restated,)* }

        impl Behaviour {
            pub const ALL: &'static [Behaviour] = &[$(Behaviour::$name,)* $(Behaviour::$restated,)*];

            /// The behaviour's help text.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $(Behaviour::$name => concat!($($meaning),*).trim_ascii(),)*
                    $(Behaviour::$restated => concat!($($summary),*).trim_ascii(),)*
                }
            }

            /// Whether the behaviour is only a name for rows of the error table.
            pub const fn is_of_errors(self) -> bool {
                matches!(self, $(Behaviour::$restated)|*)
            }
        }

        impl Library {
            /// Whether the library behaves in this way.
            #[inline]
            pub const fn has(self, behaviour: Behaviour) -> bool {
                match behaviour {
                    $(Behaviour::$name => matches!(self, $(Library::$library)|+),)*
                    $(Behaviour::$restated => {
                        matches!(self.on(Exchange::$exchange, $failure), Some($(Reaction::$reaction)|+))
                    })*
                }
            }
        }
    };
}

behaviours! {
    /// A producer gives up on a batch only after an attempt has failed, however long the batch has waited. An
    /// idempotent one gives up only if the partition has no leader.
    ExpiresAfterAttempt in Aiokafka;
    /// A producer learns of a new leader only from metadata, and ignores the hint in a Produce response (KIP-951).
    IgnoresLeaderHints in Java2 | Sarama | KafkaGo | KafkaJs | KafkaPython2 | Aiokafka;
    /// A producer refreshes its metadata at random intervals, regardless of errors, and over a dedicated connection.
    PollsMetadata in KafkaGo;
    /// A producer keeps asking for metadata while it cannot connect to a leader, however long it backs off from that leader.
    AsksWhileLeaderIsDown in Librdkafka;
    /// A producer has one batch of a partition in flight, however many requests it allows.
    OneBatchInFlight in Sarama;
    /// An idempotent producer has one batch of a partition in flight, however many requests it allows.
    OneIdempotentBatchInFlight in KafkaPython;
    /// A producer finishes a partition's batch, with all its retries, before it sends the next.
    SerialBatches in KafkaGo | Aiokafka;
    /// A producer retries batches in their original order, also without idempotence.
    OrderedRetries in Librdkafka | Sarama | FranzGo;
    /// A producer retries each batch on its own timer, so later records overtake it.
    IndependentRetries in KafkaJs;
    /// An idempotent producer gives the sequence numbers of a failed attempt to its next batch. If the attempt was appended,
    /// the leader acknowledges that batch as a duplicate and drops it.
    ReusesSequences in KafkaJs;
    /// A producer's backoff grows with the square of the number of attempts.
    QuadraticBackoff in KafkaGo;
    /// A producer closes a batch when its linger time ends, even if it cannot send the batch yet.
    ClosesBatchesOnTime in KafkaGo;
    /// A send blocks while a full batch waits for its partition.
    OneWaitingBatch in Aiokafka;
    /// A producer's `max.block.ms` applies only to a full queue. Records wait for metadata until their delivery times out,
    /// and transactional calls for as long as a transaction may take.
    BlocksOnlyForRoom in Librdkafka;
    /// A producer's buffer counts the bytes of records, not a whole batch size for each batch.
    CountsRecordBytes in Librdkafka | Sarama | FranzGo | KafkaGo | KafkaJs | KafkaPython | KafkaPython2 | Aiokafka;
    /// A producer spreads records without a key evenly, instead of filling a batch for one partition.
    SpreadsRecords in Librdkafka | Sarama | KafkaGo | KafkaJs | KafkaPython | KafkaPython2 | Aiokafka;
    /// A producer keeps records without a key on one partition for 10 ms.
    SticksBriefly in Librdkafka;
    /// A producer spreads records over partitions without a leader, too.
    ChoosesLeaderless in KafkaGo;
    /// A producer bumps its epoch after a send has failed, even if the transaction was already being ended.
    BumpsAfterFailedCommit in Librdkafka | Sarama | FranzGo;
    /// A producer fails its transaction if the coordinator keeps saying that one of its partitions does not exist.
    GivesUpAddingPartitions in Librdkafka | Sarama | FranzGo | KafkaJs;
    /// A consumer auto-commits on a timer, whether or not the application polls.
    BackgroundCommits in Librdkafka | Sarama | FranzGo | KafkaGo | Aiokafka;
    /// A consumer auto-commits after each fetched batch.
    CommitsAfterBatch in KafkaJs;
    /// A consumer commits nothing for a partition until it has read a record from it.
    CommitsOnlyAfterReading in Librdkafka | Sarama | FranzGo | KafkaGo | KafkaJs;
    /// A consumer commits the offset after its last record, so the transaction markers that follow it show as lag.
    CommitsOnlyRecords in Sarama | FranzGo | KafkaGo | KafkaJs;
    /// A consumer that starts at the latest offset commits that position as soon as it is assigned a partition.
    CommitsOnAssignment in Spring;
    /// A consumer that reads committed records stops at the last stable offset, but does not drop aborted records.
    KeepsAbortedRecords in KafkaGo;
    /// A member whose application hangs keeps sending heartbeats until it has unprocessed records from every broker.
    HeartbeatsFromIdleFetchers in KafkaJs;
    /// A member takes part in rebalances even while the application is busy or hangs.
    BackgroundRebalances in FranzGo | KafkaGo | Aiokafka;
    /// A producer lets only a partition's first batch expire, and fails the others with it. That batch does not expire
    /// while it awaits a response, or, with idempotence, if it may have been appended.
    ExpiresOnlyUnsent in FranzGo;
    /// A consumer's auto-commit timer starts with the consumer, and a rebalance does not restart it.
    CommitsOnFixedTimer in Librdkafka | FranzGo;
    /// A consumer that commits before processing drops a record whose commit has failed, and reads it again after it has
    /// rejoined.
    DropsUncommittedRecords in KafkaGo;
    /// A consumer skips a timed auto-commit while the previous one is unfinished.
    OneAutoCommitAtATime in Sarama | KafkaGo | Aiokafka;
    /// A consumer processes no record while it waits for an auto-commit.
    AwaitsAutoCommits in KafkaJs;
    /// A group's leader refreshes its metadata before it assigns partitions, so any rebalance finds added partitions.
    RefreshesBeforeAssigning in Librdkafka | Sarama | KafkaJs;
    /// Between rebalances, a group's leader looks for added partitions only once per metadata age, whatever
    /// other refreshes have shown.
    WatchesPartitionsOnTimer in Librdkafka | Sarama;
    /// A cooperative member sends its first heartbeat of a generation after 500 ms, so a second rebalance begins sooner.
    HeartbeatsSoonAfterJoin in FranzGo;
    /// An idempotent producer retries a batch only when no other batch of its partition is in flight.
    DrainsBeforeRetry in Librdkafka;
    /// A producer does not ask the brokers to create a topic that is missing.
    CreatesNoTopics in FranzGo | KafkaGo;
    /// A client never adopts the new id of a recreated topic. Until it restarts, its sends to the topic fail and it
    /// reads nothing from it. A consumer still commits its old positions, under the topic's name.
    KeepsTopicIds in FranzGo;
    /// If a group has rebalanced while a topic was deleted, a consumer finds the recreated topic only at its next
    /// periodic refresh.
    ForgetsDeletedTopics in Aiokafka;
    /// A consumer does not ask a new leader whether the log was truncated (KIP-320). It keeps its position unless that is
    /// out of range, and so skips the records that took the offsets of lost ones.
    MissesTruncation in Sarama | KafkaGo | KafkaJs | KafkaPython2 | Aiokafka;
    /// A consumer does not check a committed offset for truncation, so after a rebalance it can skip the records that took
    /// the offsets of lost ones.
    TrustsCommittedOffsets in Librdkafka;
    /// A member that closes without a known coordinator neither commits nor leaves, so the group waits for its session
    /// to expire.
    ClosesWithoutCoordinator in Aiokafka;

    @errors {
        /// A producer uses up an attempt when it cannot connect to a leader, or knows none.
        CountsFailedConnections on Produce, Failure::Disconnected => Retry | RetryAfterMetadata;
        /// A producer does not refresh its metadata when a request times out, so it stays with a frozen leader.
        KeepsMetadataAfterTimeout on Produce, Failure::TimedOut => RetrySameLeader | RetrySameConnection;
        /// A producer fails a send within a second if its partition has no leader or no broker can be reached, however many
        /// retries it has left.
        GivesUpWithoutLeader on Produce, Failure::NoLeader => FailAfterLookup;
        /// A producer fails the records of a topic or a partition that five Metadata responses in a row do not have.
        GivesUpOnUnknownTopics on Produce, Failure::Error(ErrorCode::UnknownTopicOrPartition) => FailAfterFiveLookups;
        /// A consumer whose offset is out of range resumes at the log's start, whatever its reset policy.
        ResumesAtLogStart on Fetch, Failure::Error(ErrorCode::OffsetOutOfRange) => ResumeAtLogStart;
    }
}
