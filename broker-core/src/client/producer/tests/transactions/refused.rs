//! Records that are sent while no transaction is open.

use super::*;

/// A producer between two transactions that has refused the record `stray` while its commit was in flight.
fn with_stray(config: ProducerConfig, version: TransactionVersion) -> Bench {
    let mut bench = Bench::written(config, version);
    bench.commit().unwrap();
    let end = bench.until(A::EndTxn);
    let refused = SendRefused::Transaction(TransactionError::MustRetry(Call::Commit));
    assert_eq!(bench.producer.send(bench.now(), &record("stray")), Err(refused));
    bench.accept(&end);
    assert_eq!(bench.outcome(), Some((Call::Commit, Ok(()))));
    assert_eq!(bench.accept_all(), []);
    bench
}

#[test]
fn it_is_sent_with_the_next_record_of_its_partition() {
    for version in [V1, V2] {
        let mut bench = with_stray(transactional(), version);
        bench.producer.begin_transaction().unwrap();
        assert_eq!(bench.send("next"), SendId(1));
        let produce = bench.until(A::Produce);
        assert_eq!(produce.values(), [&b"stray"[..], b"next"]);
        bench.reply(&produce, E::None, Some(10));
        assert_eq!(bench.results(), [Ok(Some(11))]);
        assert_eq!((bench.producer.pending(), bench.producer.buffered_bytes()), (0, 0));
    }
}

#[test]
fn it_fails_the_commit_of_a_transaction_without_its_partition() {
    let config = ProducerConfig {
        delivery_timeout_ms: 40_000,
        ..transactional()
    };
    let mut bench = with_stray(config, V2);
    bench.producer.begin_transaction().unwrap();
    bench.commit().unwrap();
    assert_eq!((bench.accept_all(), bench.outcome()), (vec![], None));
    bench.pass(ms(40_000));
    assert_eq!(
        bench.outcome(),
        Some((Call::Commit, Err(Abortable(E::RequestTimedOut))))
    );
    assert_eq!(bench.results(), []);
}

#[test]
fn an_abort_drops_it() {
    let mut bench = with_stray(transactional(), V2);
    bench.producer.begin_transaction().unwrap();
    bench.abort().unwrap();
    assert_eq!(bench.outcome(), Some((Call::Abort, Ok(()))));
    bench.producer.begin_transaction().unwrap();
    bench.send("next");
    assert_eq!(bench.until(A::Produce).values(), [b"next"]);
}
