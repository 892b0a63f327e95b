//! The error table: each client library's reaction to a failed request, where it differs from the Java client's.
//!
//! The rows follow the libraries' source code, at the modelled versions. `tests/interop/libraries` compares them with
//! the real libraries.

use core::fmt;

use crate::types::error::ErrorCode;

use super::library::Library;

/// A kind of request whose failures the libraries handle differently.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exchange {
    /// A producer's attempt to send a batch.
    Produce,
    /// A consumer's fetch of a partition.
    Fetch,
    /// A classic member's commit.
    OffsetCommit,
    /// The heartbeats of a classic member that is in a generation, and its connection to the coordinator.
    Heartbeat,
    /// The FindCoordinator, JoinGroup and SyncGroup requests of a classic member that is not in a generation.
    Join,
}

/// How a request has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The response has this error.
    Error(ErrorCode),
    /// The connection was lost, or could not be established.
    Disconnected,
    /// The client has closed the connection because it was idle.
    Idle,
    /// The consumer lost its connection to a broker from which it reads no partition.
    Unused,
    /// The client has stopped waiting for the response.
    TimedOut,
    /// The partition has no leader.
    NoLeader,
    /// No broker can be reached.
    NoBroker,
    /// No heartbeat has succeeded for a session timeout.
    Silence,
    /// The metadata no longer lists the broker.
    Unlisted,
}

impl Failure {
    /// The failure of the requests on a connection that was lost with this error.
    pub(crate) fn of_connection(error: ErrorCode) -> Failure {
        match error {
            ErrorCode::RequestTimedOut => Failure::TimedOut,
            _ => Failure::Disconnected,
        }
    }
}

macro_rules! reactions {
    ($($(#[doc = $meaning:literal])* $name:ident,)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Reaction { $($(#[doc = $meaning])* $name,)* }

        impl Reaction {
            /// The reaction's help text.
            pub const fn meaning(self) -> &'static str {
                match self { $(Reaction::$name => concat!($($meaning),*).trim_ascii(),)* }
            }
        }
    };
}

reactions! {
    /// The producer fails the batch.
    Fail,
    /// The producer fails all records that wait for the partition.
    FailPartition,
    /// The producer fails the batch once it has looked for a leader for 750 ms, however many retries are left.
    FailAfterLookup,
    /// The producer fails the records once five Metadata responses in a row have lacked their partition.
    FailAfterFiveLookups,
    /// The producer retries the batch in two halves.
    Halve,
    /// The producer uses up an attempt, even if it has sent nothing.
    Retry,
    /// The producer uses up an attempt, even if it has sent nothing. The next attempt waits for metadata.
    RetryAfterMetadata,
    /// The producer retries without using up an attempt.
    RetryUncounted,
    /// The producer retries without refreshing its metadata, so it stays with a frozen leader until a connection to it
    /// fails.
    RetrySameLeader,
    /// The producer retries on the same connection without refreshing its metadata, so it stays with a frozen leader.
    RetrySameConnection,
    /// The consumer resumes at the log's start, whatever its reset policy. Beyond the log's end, it waits for the log
    /// to grow.
    ResumeAtLogStart,
    /// The consumer resumes at the log's start if it has read from the partition, whatever its reset policy.
    ResumeAtLogStartIfRead,
    /// The consumer looks up the new leader only after its backoff.
    BackOff,
    /// The consumer refreshes its metadata, whether or not the response names the new leader.
    RefreshMetadata,
    /// The consumer looks up the leader at the first bootstrap broker that accepts a connection, even if that broker is
    /// frozen.
    AskFirstBroker,
    /// The consumer does not refresh its metadata, so this does not make it find added partitions.
    KeepMetadata,
    /// The member looks up the coordinator again.
    FindCoordinator,
    /// The member tries the same coordinator three more times, and then rejoins.
    RetryThenRejoin,
    /// The member keeps its coordinator and its partitions.
    Ignore,
    /// The member tries the same coordinator five more times, processing one record each time, and then restarts as a
    /// new member.
    RetrySameCoordinator,
    /// The member stops committing. When its next heartbeat is due, it gives up its partitions and rejoins.
    Rejoin,
    /// The member rejoins once its fetches have returned. Unless it commits on a timer, it reads their first record
    /// twice.
    RejoinAfterFetch,
    /// The member looks up the coordinator again. If that one fails too, it stops committing and rejoins.
    RejoinIfRepeated,
    /// The member gives up its partitions without a commit, and joins as a new member. The group waits for the old
    /// session to expire.
    Restart,
    /// If all earlier batches were acknowledged, the producer stops permanently, and all its sends fail.
    StopAtGap,
    /// The producer fails the batch and keeps its epoch, so all later batches of the partition fail too.
    FailForGood,
    /// The member ends its generation if it has read from the partition, and resets the position after it has rejoined.
    RejoinIfRead,
    /// The member looks up the coordinator again, unless a heartbeat is still in flight.
    FindCoordinatorUnlessWaiting,
    /// The producer refreshes its metadata only if it retries a batch, so it stays with a frozen leader if all batches
    /// have expired.
    RefreshIfRetried,
    /// The member abandons the commit.
    GiveUp,
    /// The consumer pauses all its fetches, for a backoff that doubles with each failed attempt.
    PauseFetches,
}

/// A row of the error table: when a request fails in one of these ways, these libraries have this reaction.
#[derive(Clone, Copy, Debug)]
pub struct ErrorRow {
    pub exchange: Exchange,
    pub failures: &'static [Failure],
    pub reaction: Reaction,
    pub libraries: &'static [Library],
}

macro_rules! errors {
    ($($exchange:ident: $($failure:ident $(($code:ident))?)|+ => $reaction:ident in $($library:ident)|+;)*) => {
        impl ErrorRow {
            /// The whole table.
            pub const ALL: &'static [ErrorRow] = &[$(ErrorRow {
                exchange: Exchange::$exchange,
                failures: &[$(Failure::$failure $((ErrorCode::$code))?),+],
                reaction: Reaction::$reaction,
                libraries: &[$(Library::$library),+],
            },)*];
        }

        impl Library {
            /// The library's reaction to this failure. `None` if it behaves like the Java client.
            #[inline]
            pub const fn on(self, exchange: Exchange, failure: Failure) -> Option<Reaction> {
                match (exchange, failure, self) {
                    $((
                        Exchange::$exchange,
                        $(Failure::$failure $((ErrorCode::$code))?)|+,
                        $(Library::$library)|+,
                    ) => Some(Reaction::$reaction),)*
                    _ => None,
                }
            }
        }
    };
}

errors! {
    Produce: Error(MessageTooLarge) => Fail in Librdkafka | Sarama | KafkaGo | KafkaJs | KafkaPython2 | Aiokafka;
    Produce: Error(MessageTooLarge) | Error(RecordListTooLarge) => Halve in KafkaPython;
    Produce: Error(MessageTooLarge) | Error(RecordListTooLarge) | Error(CorruptMessage) | Error(InvalidRecord)
        | Error(InvalidTimestamp) | Error(TopicAuthorizationFailed) => FailPartition in FranzGo;
    Produce: Error(OutOfOrderSequenceNumber) => StopAtGap in Librdkafka;
    Produce: Error(OutOfOrderSequenceNumber) | Error(UnknownProducerId) => Fail in Sarama | KafkaPython | KafkaPython2;
    Produce: Error(OutOfOrderSequenceNumber) | Error(UnknownProducerId) => FailForGood in KafkaJs | Aiokafka;
    Produce: Error(NotLeaderOrFollower) | Error(UnknownTopicOrPartition) => RetryUncounted in Librdkafka;
    Produce: Error(UnknownTopicOrPartition) => FailAfterFiveLookups in FranzGo;
    Produce: Disconnected => Retry in KafkaGo | Aiokafka;
    Produce: Disconnected => RetryAfterMetadata in Sarama | KafkaJs;
    Produce: TimedOut => RetrySameLeader in Aiokafka;
    Produce: TimedOut => RetrySameConnection in KafkaJs;
    Produce: TimedOut => RefreshIfRetried in FranzGo;
    Produce: NoLeader | NoBroker => FailAfterLookup in Sarama;
    Produce: NoLeader => Fail in KafkaGo;
    Produce: NoLeader => Retry in KafkaJs | Aiokafka;

    Fetch: Error(OffsetOutOfRange) => ResumeAtLogStart in KafkaGo;
    Fetch: Error(OffsetOutOfRange) => ResumeAtLogStartIfRead in FranzGo;
    Fetch: Error(OffsetOutOfRange) => RejoinIfRead in Sarama;
    Fetch: Error(NotLeaderOrFollower) | Error(FencedLeaderEpoch) => BackOff in Sarama;
    Fetch: Error(NotLeaderOrFollower) | Error(FencedLeaderEpoch)
        => RefreshMetadata in Java2 | KafkaJs | KafkaPython2 | Aiokafka;
    Fetch: Disconnected | TimedOut => AskFirstBroker in KafkaGo;
    Fetch: Disconnected => PauseFetches in KafkaJs;
    Fetch: Idle => KeepMetadata in FranzGo;
    Fetch: Unused => KeepMetadata in KafkaJs;

    OffsetCommit: Error(NotCoordinator) | Error(CoordinatorNotAvailable) => Ignore in KafkaGo;
    OffsetCommit: Error(UnknownTopicOrPartition) | Error(UnknownTopicId) => GiveUp in Librdkafka | Sarama;
    OffsetCommit: Error(NotCoordinator) => Rejoin in KafkaJs;
    OffsetCommit: Error(CoordinatorNotAvailable) => RetrySameCoordinator in KafkaJs;
    OffsetCommit: Error(RequestTimedOut) => Ignore in KafkaGo | KafkaJs;

    Heartbeat: Disconnected => RejoinIfRepeated in Sarama;
    Heartbeat: TimedOut => RetryThenRejoin in Sarama;
    Heartbeat: Disconnected | TimedOut | Error(NotCoordinator) | Error(CoordinatorNotAvailable) => Rejoin in KafkaGo;
    Heartbeat: Disconnected | TimedOut | Error(CoordinatorNotAvailable) => RetrySameCoordinator in KafkaJs;
    Heartbeat: Error(NotCoordinator) => Rejoin in KafkaJs;
    Heartbeat: Error(RequestTimedOut) => Rejoin in Sarama;
    Heartbeat: Error(RequestTimedOut) => Ignore in KafkaJs;
    Heartbeat: Error(RebalanceInProgress) => RejoinAfterFetch in KafkaGo;
    Heartbeat: Error(UnknownMemberId) => Restart in KafkaGo;
    Heartbeat: NoBroker => Rejoin in Sarama | FranzGo;
    Heartbeat: NoBroker => Restart in KafkaJs;
    Heartbeat: Silence => Restart in Librdkafka;
    Heartbeat: Silence => Rejoin in FranzGo;
    Heartbeat: Silence => Ignore in Sarama | KafkaGo | KafkaJs;
    Heartbeat: Silence => FindCoordinatorUnlessWaiting in Aiokafka;
    Heartbeat: Unlisted => FindCoordinator in Librdkafka | Sarama | FranzGo;

    Join: Disconnected | TimedOut | NoBroker => Restart in KafkaGo | KafkaJs;
    Join: Error(NotCoordinator) | Error(CoordinatorNotAvailable) | Error(CoordinatorLoadInProgress)
        | Error(UnknownMemberId) => Restart in KafkaGo;
}

impl fmt::Display for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Exchange::Produce => "Produce",
            Exchange::Fetch => "Fetch",
            Exchange::OffsetCommit => "OffsetCommit",
            Exchange::Heartbeat => "Heartbeat",
            Exchange::Join => "joining a group",
        })
    }
}
