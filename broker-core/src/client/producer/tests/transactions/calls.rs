//! The requests that each transactional call sends, and their order.

use super::*;

#[test]
fn each_protocol_has_its_requests_and_only_the_newer_bumps_the_epoch() {
    let older = [
        A::AddPartitionsToTxn,
        A::Produce,
        A::AddOffsetsToTxn,
        A::FindCoordinator,
        A::TxnOffsetCommit,
        A::EndTxn,
    ];
    let newer = [A::Produce, A::FindCoordinator, A::TxnOffsetCommit, A::EndTxn];
    for (version, expected, next) in [(V1, &older[..], (0, 1)), (V2, &newer[..], (1, 0))] {
        let mut bench = Bench::begun(transactional(), version);
        bench.send("a");
        let mut apis = bench.accept_all();
        bench.send_offsets().unwrap();
        apis.extend(bench.accept_all());
        assert_eq!(bench.outcome(), Some((Call::SendOffsets, Ok(()))));
        bench.commit().unwrap();
        apis.extend(bench.accept_all());
        assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
        assert_eq!(apis, expected);
        assert_eq!(bench.next_transaction(), next, "{version:?}");
    }
}

#[test]
fn an_older_client_keeps_its_protocol_on_a_newer_cluster() {
    let config = ProducerConfig {
        trial_transaction_version: 1,
        ..transactional()
    };
    let mut bench = Bench::begun(config, V2);
    bench.send("a");
    bench.commit().unwrap();
    assert_eq!(bench.accept_all(), [A::AddPartitionsToTxn, A::Produce, A::EndTxn]);
    assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
    assert_eq!(bench.next_transaction(), (0, 1));
}

#[test]
fn requests_name_the_transaction_and_the_member() {
    for version in [V1, V2] {
        let mut bench = Bench::begun(transactional(), version);
        bench.send("a");
        let sent = bench.until(A::Produce);
        let transaction = sent.produce().transaction.clone().unwrap();
        assert_eq!(
            (transaction.transactional_id, transaction.transaction_version),
            ("job".into(), version)
        );
        assert!(sent.produce().partitions[0].1.is_transactional());
        bench.send_offsets().unwrap();
        let sent = bench.until(A::TxnOffsetCommit);
        let Request::TxnOffsetCommit(body) = &sent.body else {
            unreachable!()
        };
        assert_eq!(
            (sent.to, body.producer_id, body.transaction_version),
            (COORDINATOR, ID, version)
        );
        assert_eq!((&body.member, body.generation), (&member().member, GroupEpoch(4)));
    }
}

#[test]
fn a_transaction_without_records_or_offsets_ends_without_a_request() {
    for version in [V1, V2] {
        let mut bench = Bench::begun(transactional(), version);
        bench.commit().unwrap();
        assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
        assert_eq!(bench.accept_all(), []);
        assert_eq!(bench.next_transaction(), (0, 0));
    }
}

#[test]
fn a_commit_sends_what_lingers_or_lacks_metadata_and_waits_for_it() {
    for version in [V1, V2] {
        let config = ProducerConfig {
            linger_ms: 20_000,
            ..transactional()
        };
        let mut bench = Bench::begun(config, version);
        bench.send("a");
        bench.commit().unwrap();
        let produce = bench.until(A::Produce);
        assert!(bench.next().is_none(), "EndTxn waits for the batch");
        bench.accept(&produce);
        assert_eq!(bench.accept_all(), [A::EndTxn]);
    }
}

#[test]
fn an_abort_fails_what_was_never_sent_and_waits_for_the_rest() {
    let config = ProducerConfig {
        max_in_flight_requests_per_connection: 1,
        ..transactional()
    };
    let mut bench = Bench::written(config, V2);
    bench.send("in flight");
    let produce = bench.until(A::Produce);
    bench.send("queued");
    bench.abort().unwrap();
    assert_eq!(bench.results(), [Err((E::TransactionAbortable, false))]);
    assert!(bench.next().is_none());
    bench.accept(&produce);
    let end = bench.until(A::EndTxn);
    assert!(matches!(&end.body, Request::EndTxn(body) if body.result == TransactionResult::Abort));
}

#[test]
fn no_batch_is_sent_while_a_transactional_request_is_under_way() {
    let mut bench = Bench::written(transactional(), V2);
    bench.send_offsets().unwrap();
    let offsets = bench.until(A::TxnOffsetCommit);
    bench.send("a");
    assert!(bench.next().is_none());
    bench.accept(&offsets);
    assert_eq!(bench.accept_all(), [A::Produce]);
}

#[test]
fn calls_out_of_order_are_refused() {
    const ILLEGAL: Result<(), TransactionError> = Err(TransactionError::IllegalState);
    let refused = Err(SendRefused::Transaction(TransactionError::IllegalState));
    let mut bench = Bench::uninitialized(transactional(), V2);
    assert_eq!(bench.producer.begin_transaction(), ILLEGAL);
    assert_eq!(bench.producer.send(bench.now(), &record("a")), refused);
    bench.init().unwrap();
    bench.accept_all();
    assert_eq!(bench.outcome(), Some((Call::Init, Ok(()))));
    assert_eq!(
        [bench.init(), bench.commit(), bench.abort(), bench.send_offsets()],
        [ILLEGAL; 4]
    );
    assert_eq!(bench.producer.send(bench.now(), &record("a")), refused);
    assert_eq!(bench.next_transaction(), (0, 0));
    assert_eq!(bench.producer.begin_transaction(), ILLEGAL);

    let without_idempotence = ProducerConfig {
        enable_idempotence: false,
        ..transactional()
    };
    for config in [config(), without_idempotence] {
        assert_eq!(Bench::fresh(config, 1).init(), Err(TransactionError::NotTransactional));
    }
}

#[test]
fn a_commit_that_times_out_goes_on_and_must_be_called_again() {
    let config = ProducerConfig {
        max_block_ms: 5_000,
        ..transactional()
    };
    let mut bench = Bench::written(config, V2);
    bench.commit().unwrap();
    let end = bench.until(A::EndTxn);
    bench.pass(ms(4_999));
    assert_eq!(bench.outcome(), None);
    bench.pass(ms(1));
    assert_eq!(bench.outcome(), Some((Call::Commit, Err(TransactionError::TimedOut))));
    bench.accept(&end);
    assert_eq!(bench.outcome(), None, "nobody waits");
    let must_retry = Err(TransactionError::MustRetry(Call::Commit));
    assert_eq!([bench.abort(), bench.producer.begin_transaction()], [must_retry; 2]);
    bench.commit().unwrap();
    assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
    assert_eq!(bench.accept_all(), []);
}

#[test]
fn a_coordinator_is_looked_up_again_when_its_connection_breaks_or_is_refused() {
    let mut bench = Bench::written(transactional(), V2);
    bench.commit().unwrap();
    bench.until(A::EndTxn);
    bench.refusing = vec![COORDINATOR];
    bench.lose(COORDINATOR.0);
    for _ in 0..2 {
        let lookup = bench.next().unwrap();
        assert_eq!(lookup.body.api_key(), A::FindCoordinator);
        bench.accept(&lookup);
    }
    bench.refusing.clear();
    assert_eq!(bench.accept_all().last(), Some(&A::EndTxn));
    assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
}

#[test]
fn only_the_first_partition_is_retried_early_while_the_last_transaction_completes() {
    let mut bench = Bench::begun(transactional(), V1);
    for (partition, pause) in [(0, 20), (1, 100)] {
        let record = record_to(partition, "a");
        bench.producer.send(bench.now(), &record).unwrap();
        let add = bench.until(A::AddPartitionsToTxn);
        let refused_at = bench.now;
        bench.refuse(&add, E::ConcurrentTransactions);
        let again = bench.until(A::AddPartitionsToTxn);
        assert_eq!(bench.now.since(refused_at), ms(pause));
        bench.accept(&again);
        assert_eq!(bench.accept_all(), [A::Produce]);
    }
}

#[test]
fn the_quirk_bumps_the_epoch_after_a_change_of_leader_and_commits_the_rest() {
    for (has_quirk, expected) in [
        (false, &[A::Produce, A::EndTxn][..]),
        (true, &[A::InitProducerId, A::Produce, A::EndTxn]),
    ] {
        let mut bench = Bench::written(transactional(), V2);
        bench.producer.quirks.epoch_bump_mid_txn = has_quirk;
        bench.send("second");
        let produce = bench.until(A::Produce);
        bench.refuse(&produce, E::NotLeaderOrFollower);
        bench.commit().unwrap();
        assert_eq!(bench.accept_all(), expected);
        assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
    }
}
