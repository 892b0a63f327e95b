//! Timeouts that expire while a transactional request is in progress.

use super::*;

fn impatient() -> ProducerConfig {
    ProducerConfig {
        request_timeout_ms: 2_000,
        delivery_timeout_ms: 3_000,
        ..transactional()
    }
}

#[test]
fn an_overdue_batch_waits_for_the_request_and_is_then_both_sent_and_failed() {
    let mut bench = Bench::written(impatient(), V2);
    bench.send_offsets().unwrap();
    bench.send("overdue");
    for _ in 0..4 {
        let offsets = bench.until(A::TxnOffsetCommit);
        bench.pass(ms(1_500));
        bench.refuse(&offsets, E::CoordinatorLoadInProgress);
    }
    assert_eq!(bench.results(), []);
    assert_eq!(bench.until(A::Produce).values(), [b"overdue"]);
    assert_eq!(bench.results(), [Err((E::RequestTimedOut, true))]);
}

#[test]
fn an_overdue_batch_that_fails_with_its_request_gives_its_sequence_number_back() {
    let mut bench = Bench::written(impatient(), V1);
    bench.send("unknown");
    bench.until(A::Produce);
    bench.pass(ms(2_000));
    assert_eq!(bench.until(A::Produce).sequences(), [(1, 1)]);
    bench.pass(ms(500));
    let other = record_to(1, "other");
    bench.producer.send(bench.now(), &other).unwrap();
    bench.commit().unwrap();
    let add = bench.until(A::AddPartitionsToTxn);
    bench.pass(ms(1_700));
    bench.accept(&add);
    assert_eq!(
        bench.outcome(),
        Some((Call::Commit, Err(Abortable(E::RequestTimedOut))))
    );
    bench.abort().unwrap();
    assert_eq!(bench.accept_all(), [A::EndTxn]);
    assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));
    assert_eq!(bench.next_transaction(), (0, 1));
}

#[test]
fn a_coordinator_that_cannot_be_connected_to_is_looked_up_again_after_the_request_timeout() {
    let mut bench = Bench::written(impatient(), V2);
    bench.silent = vec![COORDINATOR];
    bench.lose(COORDINATOR.0);
    bench.accept_all();
    bench.commit().unwrap();
    let start = bench.now;
    bench.pass(ms(1_000));
    bench.until(A::FindCoordinator);
    assert_eq!(bench.now.since(start), ms(2_000));
}
