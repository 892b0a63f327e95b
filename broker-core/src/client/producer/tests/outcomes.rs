//! For every error code in a Produce response: the batch's outcome, and whether it may be in the log.

use super::*;
use crate::client::producer::outcome::{Outcome, excludes_append, outcome};
use crate::config::{KafkaVersion, Library};

/// The expected outcome without idempotence and with it, and whether the error rules out an append. The match is
/// exhaustive, so that a new error code needs a row.
fn row(error: ErrorCode) -> (Outcome, Outcome, bool) {
    use ErrorCode as E;
    use Outcome as O;
    match error {
        E::None => (O::Appended, O::Appended, false),
        E::DuplicateSequenceNumber => (O::Appended, O::Appended, false),

        E::CorruptMessage => (O::Retry, O::Retry, true),
        E::UnknownTopicOrPartition => (O::Retry, O::Retry, true),
        E::UnknownTopicId => (O::Retry, O::Retry, true),
        E::NotEnoughReplicas => (O::Retry, O::Retry, true),
        E::LeaderNotAvailable => (O::Retry, O::Retry, false),
        E::NotLeaderOrFollower => (O::Retry, O::Retry, false),
        E::RequestTimedOut => (O::Retry, O::Retry, false),
        E::ReplicaNotAvailable => (O::Retry, O::Retry, false),
        E::NetworkException => (O::Retry, O::Retry, false),
        E::CoordinatorLoadInProgress => (O::Retry, O::Retry, false),
        E::CoordinatorNotAvailable => (O::Retry, O::Retry, false),
        E::NotCoordinator => (O::Retry, O::Retry, false),
        E::NotEnoughReplicasAfterAppend => (O::Retry, O::Retry, false),
        E::NotController => (O::Retry, O::Retry, false),
        E::KafkaStorageError => (O::Retry, O::Retry, false),
        E::FencedLeaderEpoch => (O::Retry, O::Retry, false),
        E::UnknownLeaderEpoch => (O::Retry, O::Retry, false),
        E::OffsetNotAvailable => (O::Retry, O::Retry, false),
        E::EligibleLeadersNotAvailable => (O::Retry, O::Retry, false),
        E::PreferredLeaderNotAvailable | E::ElectionNotNeeded => (O::Retry, O::Retry, false),

        E::MessageTooLarge => (O::Split, O::Split, true),
        E::OutOfOrderSequenceNumber => (O::Fail, O::Reorder, true),
        E::UnknownProducerId => (O::Fail, O::Renumber, true),
        E::InvalidProducerEpoch => (O::Fail, O::Fail, true),
        E::ProducerFenced => (O::Fail, O::FailProducer, true),
        E::UnsupportedVersion => (O::Fail, O::FailProducer, false),

        E::InvalidTopic => (O::Fail, O::Fail, true),
        E::InvalidRequiredAcks => (O::Fail, O::Fail, true),
        E::InvalidRequest => (O::Fail, O::Fail, true),
        E::InvalidRecord => (O::Fail, O::Fail, true),
        E::InvalidTimestamp => (O::Fail, O::Fail, true),
        E::InvalidTxnState => (O::Fail, O::Fail, true),
        E::ConcurrentTransactions => (O::Retry, O::Retry, true),
        E::InvalidProducerIdMapping | E::TransactionAbortable => (O::Fail, O::Fail, true),
        E::RecordListTooLarge => (O::Fail, O::Fail, true),
        // Only coordinators and their peers get these errors.
        E::InvalidTransactionTimeout
        | E::TransactionCoordinatorFenced
        | E::OperationNotAttempted
        | E::TransactionalIdNotFound => (O::Fail, O::Fail, false),
        // Only real clients get these errors.
        E::TopicAuthorizationFailed | E::TransactionalIdAuthorizationFailed => (O::Fail, O::Fail, true),
        E::UnsupportedCompressionType => (O::Fail, O::Fail, false),
        E::UnstableOffsetCommit => (O::Retry, O::Retry, false),
        E::FetchSessionIdNotFound | E::InvalidFetchSessionEpoch => (O::Retry, O::Retry, false),
        E::ShareSessionNotFound | E::InvalidShareSessionEpoch | E::ShareSessionLimitReached => {
            (O::Retry, O::Retry, false)
        }
        E::InvalidRecordState | E::FencedStateEpoch => (O::Fail, O::Fail, false),
        // Group errors, which no Produce request gets.
        E::OffsetMetadataTooLarge
        | E::IllegalGeneration
        | E::InconsistentGroupProtocol
        | E::InvalidGroupId
        | E::UnknownMemberId
        | E::InvalidSessionTimeout
        | E::RebalanceInProgress
        | E::InvalidCommitOffsetSize
        | E::GroupAuthorizationFailed
        | E::ClusterAuthorizationFailed
        | E::SecurityDisabled
        | E::NonEmptyGroup
        | E::GroupIdNotFound
        | E::GroupSubscribedToTopic
        | E::NoReassignmentInProgress
        | E::MemberIdRequired
        | E::GroupMaxSizeReached
        | E::FencedInstanceId
        | E::FencedMemberEpoch
        | E::UnreleasedInstanceId
        | E::UnsupportedAssignor
        | E::StaleMemberEpoch
        | E::InvalidRegularExpression => (O::Fail, O::Fail, false),
        E::UnknownServerError
        | E::OffsetOutOfRange
        | E::BrokerNotAvailable
        | E::TopicAlreadyExists
        | E::InvalidPartitions
        | E::InvalidReplicationFactor
        | E::InvalidReplicaAssignment
        | E::InvalidConfig
        | E::PolicyViolation
        | E::StaleBrokerEpoch
        | E::InvalidUpdateVersion
        | E::DuplicateBrokerRegistration
        | E::BrokerIdNotRegistered
        | E::IneligibleReplica
        | E::NewLeaderElected => (O::Fail, O::Fail, false),
    }
}

const ALL: &[ErrorCode] = &[
    ErrorCode::UnknownServerError,
    ErrorCode::None,
    ErrorCode::OffsetOutOfRange,
    ErrorCode::CorruptMessage,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::RequestTimedOut,
    ErrorCode::BrokerNotAvailable,
    ErrorCode::ReplicaNotAvailable,
    ErrorCode::MessageTooLarge,
    ErrorCode::OffsetMetadataTooLarge,
    ErrorCode::NetworkException,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::InvalidTopic,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::NotEnoughReplicasAfterAppend,
    ErrorCode::InvalidRequiredAcks,
    ErrorCode::IllegalGeneration,
    ErrorCode::InconsistentGroupProtocol,
    ErrorCode::InvalidGroupId,
    ErrorCode::UnknownMemberId,
    ErrorCode::InvalidSessionTimeout,
    ErrorCode::RebalanceInProgress,
    ErrorCode::InvalidCommitOffsetSize,
    ErrorCode::UnsupportedVersion,
    ErrorCode::TopicAlreadyExists,
    ErrorCode::InvalidPartitions,
    ErrorCode::InvalidReplicationFactor,
    ErrorCode::PolicyViolation,
    ErrorCode::NotController,
    ErrorCode::InvalidRequest,
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::DuplicateSequenceNumber,
    ErrorCode::InvalidProducerEpoch,
    ErrorCode::InvalidTxnState,
    ErrorCode::KafkaStorageError,
    ErrorCode::UnknownProducerId,
    ErrorCode::NonEmptyGroup,
    ErrorCode::GroupIdNotFound,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::UnknownLeaderEpoch,
    ErrorCode::StaleBrokerEpoch,
    ErrorCode::OffsetNotAvailable,
    ErrorCode::MemberIdRequired,
    ErrorCode::GroupMaxSizeReached,
    ErrorCode::FencedInstanceId,
    ErrorCode::EligibleLeadersNotAvailable,
    ErrorCode::InvalidRecord,
    ErrorCode::UnstableOffsetCommit,
    ErrorCode::ProducerFenced,
    ErrorCode::InvalidUpdateVersion,
    ErrorCode::UnknownTopicId,
    ErrorCode::DuplicateBrokerRegistration,
    ErrorCode::BrokerIdNotRegistered,
    ErrorCode::IneligibleReplica,
    ErrorCode::NewLeaderElected,
    ErrorCode::FencedMemberEpoch,
    ErrorCode::UnreleasedInstanceId,
    ErrorCode::UnsupportedAssignor,
    ErrorCode::StaleMemberEpoch,
];

#[test]
fn every_error_code_has_its_outcome() {
    for error in ALL.iter().copied() {
        let (plain, idempotent, excludes) = row(error);
        assert_eq!(
            outcome(Library::Java, error, false),
            plain,
            "{error:?} without idempotence"
        );
        assert_eq!(
            outcome(Library::Java, error, true),
            idempotent,
            "{error:?} with idempotence"
        );
        assert_eq!(excludes_append(error), excludes, "{error:?} excludes an append");
    }
}

/// Sends one record through the whole producer for each error code, and checks whether it is retried and what the
/// application sees.
#[test]
fn every_error_code_as_an_answer() {
    for idempotent in [false, true] {
        for error in ALL.iter().copied() {
            let (plain, with_ids, excludes) = row(error);
            let outcome = if idempotent { with_ids } else { plain };
            let settings = ProducerConfig {
                enable_idempotence: idempotent,
                ..config()
            };
            let mut bench = Bench::warm(settings, 1);
            bench.send("a");
            let sent = bench.request();
            bench.reply(&sent, error, (error == ErrorCode::None).then_some(5));
            let results = bench.results();
            bench.settle();
            bench.pass_and_settle(ms(200));
            let again = bench.requests();
            let case = format!("{error:?}, idempotence {idempotent}");
            match outcome {
                Outcome::Appended => {
                    assert_eq!(results, [Ok((error == ErrorCode::None).then_some(5))], "{case}");
                    assert!(again.is_empty(), "{case}");
                }
                Outcome::Retry | Outcome::Reorder | Outcome::Renumber => {
                    assert_eq!(results, [], "{case}");
                    assert_eq!(again.len(), 1, "{case}: sent again");
                    assert_eq!(again[0].values(), [b"a"], "{case}");
                    assert_eq!(again[0].sequences()[0].0, retry_sequence(idempotent, outcome), "{case}");
                    // The retry's error rules out an append, but the first attempt may still have been appended.
                    bench.reply(&again[0], ErrorCode::InvalidRecord, None);
                    assert_eq!(bench.results(), [Err((ErrorCode::InvalidRecord, !excludes))], "{case}");
                }
                Outcome::RetryUncounted | Outcome::Halve | Outcome::FailInEpoch | Outcome::FailPartition => {
                    panic!("{case}: not in Java")
                }
                Outcome::Split | Outcome::Fail | Outcome::FailProducer => {
                    assert_eq!(results, [Err((error, !excludes))], "{case}");
                    assert!(again.is_empty(), "{case}");
                }
            }
            assert_eq!(bench.producer.pending(), 0, "{case}");
            let refused = bench.producer.send(bench.now(), &record("later")).is_err();
            assert_eq!(refused, outcome == Outcome::FailProducer, "{case}");
        }
    }
}

/// The expected sequence number of the retry. The warm-up record had 0, and a retry keeps its number unless the log has
/// a gap.
fn retry_sequence(idempotent: bool, outcome: Outcome) -> i32 {
    match (idempotent, outcome) {
        (false, _) => -1,
        (true, Outcome::Retry) => 1,
        (true, _) => 0,
    }
}

#[test]
fn backoff_doubles_within_its_jitter_up_to_its_end() {
    let mut bench = Bench::warm(config(), 1);
    bench.send("a");
    let rows = [100, 200, 400, 800, 1000, 1000];
    for (attempt, pause) in rows.into_iter().enumerate() {
        let sent = bench.request();
        bench.reply(&sent, ErrorCode::NotEnoughReplicas, None);
        let min = ms(pause * 4 / 5);
        let max = ms((pause * 6 / 5).min(1000));
        bench.pass(min - Duration::from_nanos(1));
        assert!(bench.requests().is_empty(), "retry {attempt} came before {min:?}");
        bench.pass(max - min + Duration::from_nanos(1));
    }
    assert_eq!(bench.request().values(), [b"a"]);
}

#[test]
fn retries_are_counted() {
    for (retries, attempts) in [(0, 1), (1, 2), (3, 4)] {
        let settings = ProducerConfig {
            retries,
            enable_idempotence: false,
            ..config()
        };
        let mut bench = Bench::warm(settings, 1);
        bench.send("a");
        for _ in 0..attempts {
            assert_eq!(bench.results(), []);
            let sent = bench.request();
            bench.reply(&sent, ErrorCode::NotEnoughReplicas, None);
            bench.pass(ms(1000));
        }
        assert_eq!(bench.results(), [Err((ErrorCode::NotEnoughReplicas, false))]);
        assert!(bench.requests().is_empty(), "retries={retries}");
    }
}

#[test]
fn a_new_leader_in_the_answer_is_tried_at_once() {
    // KIP-951: (leader and epoch in the response, whether the retry is immediate)
    for (leader, at_once) in [(Some((2, 1)), true), (Some((2, 0)), false), (None, false)] {
        let mut bench = Bench::warm(config(), 1);
        bench.send("a");
        let sent = bench.request();
        bench.reply_with(&sent, ErrorCode::NotLeaderOrFollower, None, leader);
        let again: Vec<Sent> = bench.requests();
        let produce: Vec<&Sent> = again.iter().filter(|s| matches!(s.body, Request::Produce(_))).collect();
        assert_eq!(produce.len(), usize::from(at_once), "{leader:?}");
        assert!(produce.iter().all(|sent| sent.to == NodeId(2)));
        assert!(again.iter().any(|s| matches!(s.body, Request::Metadata(_))) || bench.producer.deadline().is_some());
    }
}

#[test]
fn a_new_leader_in_the_metadata_ends_the_backoff() {
    let settings = ProducerConfig {
        retry_backoff_ms: 1000,
        ..config()
    };
    let mut bench = Bench::warm(settings, 1);
    bench.pass(ms(1500));
    bench.send("a");
    let sent = bench.request();
    (bench.leaders[0], bench.epoch) = (Some(2), 1);
    bench.reply(&sent, ErrorCode::NotLeaderOrFollower, None);
    bench.settle();
    let again = bench.request();
    assert_eq!((again.to, again.values()), (NodeId(2), vec![b"a".to_vec()]));
}

#[test]
fn the_delivery_timeout_bounds_a_send_wherever_it_is() {
    let config = || ProducerConfig {
        delivery_timeout_ms: 50_000,
        linger_ms: 100,
        ..config()
    };
    // In flight: the record may have been appended.
    let mut bench = Bench::warm(config(), 1);
    bench.send("a");
    bench.pass(ms(100));
    let first = bench.request();
    bench.pass_and_settle(ms(30_000));
    bench.pass(ms(19_899));
    assert_eq!(bench.results(), []);
    bench.pass(ms(1));
    assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, true))]);
    bench.reply(&first, ErrorCode::None, Some(1));
    assert_eq!(bench.results(), [], "a late answer changes nothing");

    // Waiting for a retry after a definite error: the record is in no log.
    let mut bench = Bench::warm(config(), 1);
    bench.send("a");
    for _ in 0..49_999 {
        bench.pass(ms(1));
        for sent in bench.requests() {
            bench.reply(&sent, ErrorCode::NotEnoughReplicas, None);
        }
    }
    assert_eq!(bench.results(), []);
    bench.pass(ms(1));
    assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, false))]);

    // Never sent: no leader.
    let mut bench = Bench::fresh(config(), 1);
    bench.leaders[0] = None;
    bench.send("a");
    bench.settle();
    let since = bench.now;
    while bench.producer.pending() > 0 {
        let at = bench.producer.deadline().unwrap();
        bench.pass_and_settle(at.since(bench.now));
    }
    assert_eq!(bench.now.since(since), ms(50_000));
    assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, false))]);
}

/// Kafka's `RecordAccumulator.splitAndReenqueue`: the halves count as never sent.
#[test]
fn the_halves_of_a_batch_have_all_of_its_retries() {
    let settings = ProducerConfig {
        enable_idempotence: false,
        retries: 1,
        linger_ms: 10,
        ..config()
    };
    let mut bench = Bench::warm(settings, 1);
    bench.send("a");
    bench.send("b");
    bench.pass(ms(10));
    let whole = bench.requests();
    bench.reply(&whole[0], ErrorCode::MessageTooLarge, None);
    let halves = bench.requests();
    bench.reply(&halves[0], ErrorCode::NotEnoughReplicas, None);
    assert_eq!(bench.results(), [], "it is sent once more");
}

#[test]
fn an_uncompressed_batch_that_is_too_large_is_split_into_itself() {
    for idempotent in [false, true] {
        let settings = ProducerConfig {
            enable_idempotence: idempotent,
            linger_ms: 10,
            ..config()
        };
        let mut bench = Bench::warm(settings, 1);
        for value in ["a", "b", "c", "d", "e"] {
            bench.send(value);
        }
        bench.pass(ms(10));
        // KAFKA-8350: the parts are filled up to `batch.size` again.
        for _ in 0..3 {
            let sent = bench.request();
            assert_eq!(sent.values().len(), 5);
            bench.reply(&sent, ErrorCode::MessageTooLarge, None);
        }
        assert_eq!(bench.results(), []);
    }
}

#[test]
fn kafka_4_4_splits_a_batch_until_it_fits() {
    let mut bench = Bench::warm(lingering(10), 1);
    bench.producer.version = KafkaVersion::V4_4;
    for value in ["a", "b", "c"] {
        bench.send(value);
    }
    bench.pass(ms(10));
    // The first split is at `batch.size`.
    for _ in 0..2 {
        let sent = bench.request();
        assert_eq!(sent.values().len(), 3);
        bench.reply(&sent, ErrorCode::MessageTooLarge, None);
    }
    assert_eq!(bench.requests()[0].values().len(), 1);
}
