//! For every error of every transactional request: what the producer does next, and what the application sees.

use super::*;
use crate::config::Library;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Expected {
    Retries,
    FindsCoordinator,
    /// The application must abort.
    Aborts,
    /// The application must abort, and the abort ends with an InitProducerId.
    AbortsAndBumps,
    Fails(ErrorCode),
}

use Expected::{Aborts, AbortsAndBumps, Fails, FindsCoordinator, Retries};

/// A producer whose request of this API is in flight.
fn with_in_flight(api: ApiKey, version: TransactionVersion) -> (Bench, Sent) {
    let mut bench = match api {
        A::FindCoordinator | A::InitProducerId => Bench::uninitialized(transactional(), version),
        A::AddPartitionsToTxn => Bench::begun(transactional(), version),
        _ => Bench::written(transactional(), version),
    };
    match api {
        A::FindCoordinator | A::InitProducerId => bench.init().unwrap(),
        A::AddPartitionsToTxn | A::Produce => _ = bench.send("a"),
        A::AddOffsetsToTxn | A::TxnOffsetCommit => bench.send_offsets().unwrap(),
        _ => bench.commit().unwrap(),
    }
    let sent = bench.until(api);
    (bench, sent)
}

/// The producer's reaction when a request of this API fails with this error.
fn after(api: ApiKey, version: TransactionVersion, error: ErrorCode) -> Expected {
    let (mut bench, sent) = with_in_flight(api, version);
    bench.refuse(&sent, error);
    match bench.next().map(|next| next.body.api_key()) {
        Some(next) if next == api => return Retries,
        Some(A::FindCoordinator) => return FindsCoordinator,
        next => assert_eq!(next, None, "{api:?} with {error:?}"),
    }
    let told = bench.outcome().map(|(_, result)| result);
    assert_eq!(told.is_none(), matches!(api, A::AddPartitionsToTxn | A::Produce));
    assert_eq!(bench.producer.pending(), 0);
    let failure = bench.commit().unwrap_err();
    assert!(
        told.is_none_or(|told| told == Err(failure)),
        "{told:?}, then {failure:?}"
    );
    assert_eq!(
        bench.producer.send(bench.now(), &record("a")),
        Err(SendRefused::Transaction(failure))
    );
    if let Fatal(error) = failure {
        assert_eq!(
            (bench.abort(), bench.producer.fatal_error()),
            (Err(failure), Some(error))
        );
        return Fails(error);
    }
    assert_eq!(failure, Abortable(error));
    bench.abort().unwrap();
    let apis = bench.accept_all();
    assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));
    let (epoch, sequence) = bench.next_transaction();
    match apis.last() {
        Some(A::InitProducerId) => {
            assert_eq!((epoch, sequence), (1, 0));
            AbortsAndBumps
        }
        _ => Aborts,
    }
}

fn check(api: ApiKey, version: TransactionVersion, rows: &[(ErrorCode, Expected)]) {
    for (error, expected) in rows {
        assert_eq!(
            after(api, version, *error),
            *expected,
            "{api:?} with {error:?} under {version:?}"
        );
    }
}

/// The reactions that all coordinator requests have in common.
const COMMON: [(ErrorCode, Expected); 10] = [
    (E::NotCoordinator, FindsCoordinator),
    (E::CoordinatorNotAvailable, FindsCoordinator),
    (E::CoordinatorLoadInProgress, Retries),
    (E::ConcurrentTransactions, Retries),
    (E::UnknownTopicOrPartition, Retries),
    (E::ProducerFenced, Fails(E::ProducerFenced)),
    (E::InvalidProducerEpoch, Fails(E::ProducerFenced)),
    (E::InvalidTxnState, Fails(E::InvalidTxnState)),
    (E::InvalidProducerIdMapping, Fails(E::InvalidProducerIdMapping)),
    (
        E::TransactionalIdAuthorizationFailed,
        Fails(E::TransactionalIdAuthorizationFailed),
    ),
];
const UNEXPECTED: (ErrorCode, Expected) = (E::UnknownServerError, Fails(E::UnknownServerError));

#[test]
fn find_coordinator() {
    check(
        A::FindCoordinator,
        V2,
        &[(E::CoordinatorNotAvailable, Retries), UNEXPECTED],
    );
}

#[test]
fn init_producer_id() {
    let [others @ .., (denial, _)] = COMMON;
    check(A::InitProducerId, V2, &others);
    let (mut bench, sent) = with_in_flight(A::InitProducerId, V2);
    bench.refuse(&sent, denial);
    assert_eq!(bench.outcome(), Some((Call::Init, Err(Fatal(denial)))));
    assert_eq!(bench.init(), Ok(()), "the user may have got the ACL meanwhile");
    let too_long = (E::InvalidTransactionTimeout, Fails(E::InvalidTransactionTimeout));
    check(A::InitProducerId, V2, &[too_long, UNEXPECTED]);
}

#[test]
fn add_partitions_to_txn() {
    check(A::AddPartitionsToTxn, V1, &COMMON);
    let rows = [
        (E::TransactionAbortable, Aborts),
        (E::OperationNotAttempted, Aborts),
        (E::UnknownServerError, Aborts),
        (E::UnknownProducerId, AbortsAndBumps),
    ];
    check(A::AddPartitionsToTxn, V1, &rows);
}

#[test]
fn add_offsets_to_txn() {
    check(A::AddOffsetsToTxn, V1, &COMMON);
    let rows = [
        (E::TransactionAbortable, Aborts),
        (E::UnknownProducerId, AbortsAndBumps),
        UNEXPECTED,
    ];
    check(A::AddOffsetsToTxn, V1, &rows);
}

#[test]
fn txn_offset_commit() {
    let rows = [
        (E::RequestTimedOut, FindsCoordinator),
        (E::IllegalGeneration, Aborts),
        (E::UnknownMemberId, Aborts),
        (E::FencedInstanceId, Aborts),
        (E::TransactionAbortable, Aborts),
        (E::StaleMemberEpoch, Fails(E::StaleMemberEpoch)),
        UNEXPECTED,
    ];
    for version in [V1, V2] {
        check(A::TxnOffsetCommit, version, &COMMON);
        check(A::TxnOffsetCommit, version, &rows);
    }
}

#[test]
fn end_txn() {
    for (version, unknown) in [(V1, AbortsAndBumps), (V2, Aborts)] {
        check(A::EndTxn, version, &COMMON);
        let rows = [
            (E::RequestTimedOut, Retries),
            (E::TransactionAbortable, Aborts),
            (E::UnknownProducerId, unknown),
            UNEXPECTED,
        ];
        check(A::EndTxn, version, &rows);
    }
}

#[test]
fn an_abort_that_is_told_to_abort_is_fatal() {
    let mut bench = Bench::written(transactional(), V2);
    bench.abort().unwrap();
    let end = bench.until(A::EndTxn);
    bench.refuse(&end, E::TransactionAbortable);
    assert_eq!(
        bench.outcome(),
        Some((Call::Abort, Err(Fatal(E::TransactionAbortable))))
    );
}

#[test]
fn produce() {
    for (version, aborts) in [(V1, AbortsAndBumps), (V2, Aborts)] {
        let rows = [
            (E::NotLeaderOrFollower, Retries),
            (E::NotEnoughReplicas, Retries),
            (E::ConcurrentTransactions, Retries),
            (E::OutOfOrderSequenceNumber, aborts),
            (E::UnknownProducerId, aborts),
            (E::InvalidProducerEpoch, aborts),
            (E::InvalidTxnState, aborts),
            (E::TransactionAbortable, aborts),
            (E::MessageTooLarge, aborts),
            (E::ProducerFenced, Fails(E::ProducerFenced)),
            (E::InvalidProducerIdMapping, Fails(E::InvalidProducerIdMapping)),
        ];
        check(A::Produce, version, &rows);
    }
}

#[test]
fn a_batch_that_fails_during_the_commit_fails_it_and_hands_its_sequence_numbers_on() {
    let (mut bench, failing) = with_in_flight(A::Produce, V1);
    bench.send("b");
    let following = bench.until(A::Produce);
    assert_eq!(following.sequences(), [(2, 1)]);
    bench.commit().unwrap();
    bench.refuse(&failing, E::InvalidRecord);
    bench.refuse(&following, E::OutOfOrderSequenceNumber);
    let again = bench.until(A::Produce);
    assert_eq!(again.sequences(), [(1, 1)]);
    bench.accept(&again);
    assert_eq!(bench.outcome(), Some((Call::Commit, Err(Abortable(E::InvalidRecord)))));
    bench.abort().unwrap();
    assert_eq!(bench.accept_all(), [A::EndTxn]);
    assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));
    assert_eq!(bench.next_transaction(), (0, 2));
}

#[test]
fn a_retried_batch_that_expires_during_the_commit_needs_a_new_epoch() {
    let config = ProducerConfig {
        request_timeout_ms: 3_000,
        delivery_timeout_ms: 3_000,
        ..transactional()
    };
    let mut bench = Bench::written(config, V1);
    bench.send("a");
    bench.commit().unwrap();
    let produce = bench.until(A::Produce);
    bench.refuse(&produce, E::RequestTimedOut);
    bench.until(A::Produce);
    bench.pass(ms(4_000));
    assert_eq!(
        bench.outcome(),
        Some((Call::Commit, Err(Abortable(E::RequestTimedOut))))
    );
    bench.abort().unwrap();
    let bump = bench.until(A::InitProducerId);
    assert!(matches!(&bump.body, Request::InitProducerId(body) if body.current == Some((ID, ProducerEpoch(0)))));
    assert_eq!(bench.outcome(), None, "the abort ends with the bump");
    bench.accept(&bump);
    assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));
    assert_eq!(bench.next_transaction(), (1, 0));
}

#[test]
fn unsent_records_do_not_inherit_a_retriable_error() {
    let config = ProducerConfig {
        linger_ms: 20_000,
        ..transactional()
    };
    let mut bench = Bench::begun(config, V2);
    bench.send("lingers");
    bench.accept_all();
    bench.producer.give_up_send(bench.now());
    assert_eq!(bench.results(), [Err((E::TransactionAbortable, false))]);
}

#[test]
fn a_record_that_the_producer_cannot_take_fails_the_transaction() {
    let mut bench = Bench::written(transactional(), V2);
    let large = record(&"x".repeat(2_000_000));
    assert_eq!(
        bench.producer.send(bench.now(), &large),
        Err(SendRefused::RecordTooLarge)
    );
    assert_eq!(bench.commit(), Err(Abortable(E::MessageTooLarge)));

    let mut bench = Bench::written(transactional(), V2);
    bench.producer.give_up_send(bench.now());
    assert_eq!(bench.commit(), Err(Abortable(E::RequestTimedOut)));
}

#[test]
fn offsets_that_were_given_up_are_sent_with_those_of_the_next_transaction() {
    for (is_refused, expected) in [(false, vec![(0, 3), (1, 9)]), (true, vec![(0, 3)])] {
        let mut bench = Bench::begun(transactional(), V2);
        bench.send("fails");
        let produce = bench.until(A::Produce);
        bench.send_offsets().unwrap();
        let commit = bench.until(A::TxnOffsetCommit);
        bench.refuse(&produce, E::InvalidRecord);
        bench.refuse(
            &commit,
            if is_refused {
                E::IllegalGeneration
            } else {
                E::CoordinatorLoadInProgress
            },
        );
        assert!(matches!(bench.outcome(), Some((Call::SendOffsets, Err(Abortable(_))))));
        bench.abort().unwrap();
        bench.accept_all();
        assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));

        bench.producer.begin_transaction().unwrap();
        let offsets = vec![(TopicPartition::new(TOPIC, 0), OffsetAndMetadata::at(Offset(3)))];
        let now = bench.now();
        bench
            .producer
            .send_offsets_to_transaction(now, offsets, member())
            .unwrap();
        let Request::TxnOffsetCommit(request) = bench.until(A::TxnOffsetCommit).body else {
            unreachable!()
        };
        let sent = request.partitions.iter().map(|(id, at)| (id.partition.0, at.offset.0));
        assert_eq!(sent.collect::<Vec<_>>(), expected);
    }
}

fn of_library(library: Library) -> ProducerConfig {
    ProducerConfig {
        trial_client: library,
        ..transactional()
    }
}

#[test]
fn only_some_libraries_give_up_adding_an_unknown_partition() {
    for (library, expected) in [(Library::Java, 100), (Library::Librdkafka, 51)] {
        let mut bench = Bench::begun(of_library(library), V1);
        bench.send("a");
        let mut attempts = 0;
        while attempts < 100
            && let Some(sent) = bench.next()
        {
            if sent.body.api_key() == A::AddPartitionsToTxn {
                attempts += 1;
                bench.refuse(&sent, E::UnknownTopicOrPartition);
            } else {
                bench.accept(&sent);
            }
        }
        assert_eq!(attempts, expected, "{library}");
        let is_failed = bench.commit() == Err(Abortable(E::UnknownTopicOrPartition));
        assert_eq!(is_failed, library != Library::Java);
    }
}

#[test]
fn only_some_libraries_bump_the_epoch_after_a_send_fails_in_a_commit() {
    for (library, bumps) in [(Library::Java, false), (Library::Librdkafka, true)] {
        let mut bench = Bench::begun(of_library(library), V1);
        bench.send("a");
        let produce = bench.until(A::Produce);
        bench.commit().unwrap();
        bench.refuse(&produce, E::InvalidRecord);
        assert!(matches!(bench.outcome(), Some((Call::Commit, Err(Abortable(_))))));
        bench.abort().unwrap();
        assert_eq!(bench.accept_all().contains(&A::InitProducerId), bumps, "{library}");
    }
}
