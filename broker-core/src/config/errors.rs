//! What each client library does when a request fails, where that differs from Java's client.
//!
//! The rows follow the libraries' sources, at the versions of their models. `tests/interop/libraries` compares them with the
//! real libraries.

use core::fmt;

use crate::types::error::ErrorCode;

use super::library::Library;

/// A request whose failures the libraries handle differently.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Exchange {
    /// A batch of a producer.
    Produce,
    /// A partition of a consumer.
    Fetch,
    /// A commit of a classic member.
    OffsetCommit,
    /// The heartbeats of a classic member that is in a generation, and its connection to the coordinator.
    Heartbeat,
    /// The FindCoordinator, JoinGroup and SyncGroup requests of a classic member that is in none.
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
    /// A connection was lost to a broker from which the consumer reads no partition.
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
        /// What a library does about a failure.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum Reaction { $($(#[doc = $meaning])* $name,)* }

        impl Reaction {
            /// What it means, in sentences.
            pub const fn meaning(self) -> &'static str {
                match self { $(Reaction::$name => concat!($($meaning),*).trim_ascii(),)* }
            }
        }
    };
}

reactions! {
    /// It fails the batch.
    Fail,
    /// It fails all records that wait for the partition.
    FailPartition,
    /// It fails the batch once it has looked for a leader for 750 ms, however many retries are left.
    FailAfterLookup,
    /// It fails the records once five Metadata responses in a row have lacked their partition.
    FailAfterFiveLookups,
    /// It sends the batch again in two halves.
    Halve,
    /// It uses up an attempt, even if it has sent nothing.
    Retry,
    /// It uses up an attempt, even if it has sent nothing. The next attempt waits for metadata.
    RetryAfterMetadata,
    /// It retries without using up an attempt.
    RetryUncounted,
    /// It retries without refreshing its metadata, so it stays with a frozen leader until a connection to it fails.
    RetrySameLeader,
    /// It retries on the same connection without refreshing its metadata, so it stays with a frozen leader.
    RetrySameConnection,
    /// It resumes at the log's start, whatever its reset policy. Beyond the log's end, it waits for the log to grow.
    ResumeAtLogStart,
    /// It resumes at the log's start if it has read from the partition, whatever its reset policy.
    ResumeAtLogStartIfRead,
    /// It asks for the new leader only after its backoff.
    BackOff,
    /// It refreshes its metadata, whether or not the response names the new leader.
    RefreshMetadata,
    /// It asks the first bootstrap broker that accepts a connection for the leader, and keeps asking it if it is frozen.
    AskFirstBroker,
    /// It keeps its metadata, so it does not find added partitions in this way.
    KeepMetadata,
    /// It looks for the coordinator again.
    FindCoordinator,
    /// It tries the same coordinator three more times, and then joins again.
    RetryThenRejoin,
    /// It keeps its coordinator and its partitions.
    Ignore,
    /// It tries the same coordinator five more times, with one record each, and then restarts as a new member.
    RetrySameCoordinator,
    /// It commits nothing more. When its next heartbeat is due, it gives up its partitions and joins again.
    Rejoin,
    /// It joins again once its fetches have returned. Unless it commits on a timer, it reads their first record twice.
    RejoinAfterFetch,
    /// It looks for the coordinator again. If that one fails too, it commits nothing more and joins again.
    RejoinIfRepeated,
    /// It gives up its partitions without a commit, and joins as a new member. The group waits for the old one's session.
    Restart,
    /// If all earlier batches were acknowledged, the producer stops for good, and all its sends fail.
    StopAtGap,
    /// It fails the batch and keeps its epoch, so all later batches of the partition fail too.
    FailForGood,
    /// It ends its generation if it has read from the partition, and resets the position after it has joined again.
    RejoinIfRead,
    /// It looks for the coordinator again, unless a heartbeat still awaits its response.
    FindCoordinatorUnlessWaiting,
    /// It refreshes its metadata only if it retries a batch, so it stays with a frozen leader if they have all expired.
    RefreshIfRetried,
    /// It gives the commit up.
    GiveUp,
    /// It pauses all its fetches, for a backoff that doubles with each failed attempt.
    PauseFetches,
}

/// A row of the table of errors.
#[derive(Clone, Copy, Debug)]
pub struct ErrorRow {
    /// The request.
    pub exchange: Exchange,
    /// How it has failed.
    pub failures: &'static [Failure],
    /// What these libraries then do.
    pub reaction: Reaction,
    /// The libraries.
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
            /// What the library does about this failure. `None` if it does what Java's client does.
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
