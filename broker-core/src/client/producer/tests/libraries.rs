//! How the producers of other libraries differ from the Java producer with the same settings.

use super::*;
use crate::config::{Library, Limit};

fn of(library: Library) -> ProducerConfig {
    ProducerConfig {
        trial_client: library,
        enable_idempotence: false,
        retry_backoff_max_ms: 100,
        reconnect_backoff_max_ms: 50,
        ..config()
    }
}

/// Advances the clock while the brokers respond to Metadata requests.
fn pass_with_metadata(bench: &mut Bench, millis: u64) {
    for _ in 0..millis / 10 {
        bench.settle();
        bench.pass(ms(10));
    }
}

fn values(sent: &[Sent]) -> Vec<Vec<u8>> {
    let produced = sent.iter().filter(|sent| matches!(sent.body, Request::Produce(_)));
    produced.flat_map(Sent::values).collect()
}

#[test]
fn retries_run_out_while_the_leader_refuses_connections_or_is_unknown() {
    for (leader, error) in [
        (Some(1), ErrorCode::NetworkException),
        (None, ErrorCode::LeaderNotAvailable),
    ] {
        for (library, expected) in [(Library::Sarama, vec![Err((error, false))]), (Library::Java, vec![])] {
            let mut bench = Bench::warm(
                ProducerConfig {
                    retries: 3,
                    ..of(library)
                },
                1,
            );
            (bench.refusing, bench.leaders) = (vec![NodeId(1)], vec![leader]);
            bench.lose(1);
            pass_with_metadata(&mut bench, 200);
            bench.send("a");
            pass_with_metadata(&mut bench, 200);
            assert_eq!(bench.results(), [], "three backoffs take longer");
            pass_with_metadata(&mut bench, 400);
            assert_eq!(bench.results(), expected, "{library}");
        }
    }
}

#[test]
fn kafka_go_fails_one_batch_at_a_time() {
    let config = ProducerConfig {
        retries: 3,
        retry_backoff_max_ms: 1_000,
        max_in_flight_requests_per_connection: 1,
        ..of(Library::KafkaGo)
    };
    let mut bench = Bench::warm(config, 1);
    bench.refusing = vec![NodeId(1)];
    bench.lose(1);
    bench.send("a");
    bench.send("b");
    // The backoffs are 100, 400 and 900 ms.
    for (millis, failures) in [(1_300, 0), (300, 1), (1_000, 0), (600, 1)] {
        pass_with_metadata(&mut bench, millis);
        assert_eq!(bench.results().len(), failures, "after {millis} ms more");
    }
}

#[test]
fn librdkafka_finds_a_new_leader_while_it_backs_off_from_the_old_one() {
    for (library, expected) in [(Library::Librdkafka, 1), (Library::Java, 0)] {
        let config = ProducerConfig {
            reconnect_backoff_ms: 10_000,
            reconnect_backoff_max_ms: 10_000,
            ..of(library)
        };
        let mut bench = Bench::warm(config, 1);
        bench.refusing = vec![NodeId(1)];
        bench.lose(1);
        bench.send("a");
        pass_with_metadata(&mut bench, 1_000);
        (bench.leaders, bench.epoch) = (vec![Some(2)], 1);
        pass_with_metadata(&mut bench, 1_000);
        assert_eq!(values(&bench.requests()).len(), expected, "{library}");
    }
}

#[test]
fn franz_go_gives_up_on_a_partition_that_the_topic_lacks() {
    let failure = Err((ErrorCode::UnknownTopicOrPartition, false));
    for (library, expected) in [(Library::FranzGo, vec![failure]), (Library::Java, vec![])] {
        let mut bench = Bench::warm(of(library), 1);
        let elsewhere = record_to(1, "a");
        bench.producer.send(bench.now(), &elsewhere).unwrap();
        pass_with_metadata(&mut bench, 200);
        assert_eq!(bench.results(), []);
        pass_with_metadata(&mut bench, 500);
        assert_eq!(bench.results(), expected, "{library}");
    }
}

#[test]
fn aiokafka_without_a_delivery_timeout_gives_up_only_without_a_leader() {
    let failure = Err((ErrorCode::LeaderNotAvailable, false));
    for (leader, expected) in [(None, vec![failure]), (Some(1), vec![])] {
        let config = ProducerConfig {
            enable_idempotence: true,
            request_timeout_ms: 1_000,
            ..of(Library::Aiokafka)
        };
        let mut bench = Bench::warm(config, 1);
        (bench.refusing, bench.leaders) = (vec![NodeId(1)], vec![leader]);
        bench.lose(1);
        bench.send("a");
        pass_with_metadata(&mut bench, 2_000);
        assert_eq!(bench.results(), expected, "{leader:?}");
    }
}

#[test]
fn sarama_with_many_retries_waits_for_a_failover_but_not_without_a_leader_or_a_broker() {
    let failure = Err((ErrorCode::LeaderNotAvailable, false));
    for (leader, refusing, expected) in [
        (Some(1), vec![1], vec![]),
        (None, vec![1], vec![failure]),
        (Some(1), vec![1, 2], vec![failure]),
    ] {
        let mut bench = Bench::warm(of(Library::Sarama), 1);
        (bench.refusing, bench.leaders) = (refusing.iter().copied().map(NodeId).collect(), vec![leader]);
        refusing.iter().for_each(|broker| bench.lose(*broker));
        bench.send("a");
        pass_with_metadata(&mut bench, 2_000);
        assert_eq!(bench.results(), expected, "{leader:?}, {refusing:?}");
    }
}

#[test]
fn a_full_queue_refuses_sends_until_one_ends() {
    let config = ProducerConfig {
        trial_queue_records: Limit::at(2),
        ..of(Library::Librdkafka)
    };
    let mut bench = Bench::warm(config, 1);
    bench.send("a");
    bench.send("b");
    assert_eq!(
        bench.producer.send(bench.now(), &record("c")),
        Err(SendRefused::BufferFull)
    );
    assert_eq!(bench.producer.buffered_bytes(), 2, "only the values count");
    let sent = bench.requests();
    bench.reply(&sent[0], ErrorCode::None, Some(1));
    bench.send("c");
}

#[test]
fn a_batch_with_its_number_of_records_does_not_linger() {
    let config = ProducerConfig {
        linger_ms: 1_000,
        trial_batch_records: Limit::at(2),
        ..of(Library::KafkaGo)
    };
    let mut bench = Bench::warm(config, 1);
    bench.send("a");
    assert!(bench.requests().is_empty());
    bench.send("b");
    assert_eq!(bench.request().values(), [b"a", b"b"]);
}

#[test]
fn enough_records_for_one_broker_end_the_linger_without_limiting_a_batch() {
    let config = ProducerConfig {
        linger_ms: 60_000,
        trial_linger_records: Limit::at(2),
        ..of(Library::Sarama)
    };
    let mut bench = Bench::warm(config, 2);
    bench.send("a");
    assert!(bench.requests().is_empty());
    let elsewhere = record_to(1, "b");
    bench.producer.send(bench.now(), &elsewhere).unwrap();
    let first = bench.request();
    assert_eq!(first.values(), [b"a", b"b"]);
    for value in ["c", "d", "e"] {
        bench.send(value);
    }
    bench.reply(&first, ErrorCode::None, Some(1));
    assert_eq!(bench.request().values(), [b"c", b"d", b"e"]);
}

#[test]
fn the_order_of_retries_depends_on_the_library() {
    for (library, expected) in [
        (Library::Java, [b"b", b"a", b"c"]),
        (Library::Librdkafka, [b"a", b"b", b"c"]),
        (Library::KafkaJs, [b"c", b"a", b"b"]),
    ] {
        let mut bench = Bench::warm(
            ProducerConfig {
                trial_batch_records: Limit::at(1),
                ..of(library)
            },
            1,
        );
        bench.send("a");
        bench.send("b");
        for sent in bench.requests() {
            bench.reply(&sent, ErrorCode::NotEnoughReplicas, None);
            bench.pass(ms(30));
        }
        bench.send("c");
        bench.pass(ms(200));
        assert_eq!(values(&bench.requests()), expected, "{library}");
    }
}

#[test]
fn kafkajs_gives_a_failed_attempts_sequence_number_to_the_next_batch() {
    for (library, first_value) in [(Library::Java, b"a"), (Library::KafkaJs, b"b")] {
        let config = ProducerConfig {
            enable_idempotence: true,
            max_in_flight_requests_per_connection: 1,
            trial_batch_records: Limit::at(1),
            ..of(library)
        };
        let mut bench = Bench::warm(config, 1);
        bench.send("a");
        bench.send("b");
        let failed = bench.request();
        bench.reply(&failed, ErrorCode::NotEnoughReplicasAfterAppend, None);
        bench.pass(ms(200));
        let next = bench.request();
        assert_eq!(next.sequences(), failed.sequences());
        assert_eq!(next.values(), [first_value], "{library}");
    }
}

#[test]
fn aiokafka_keeps_its_metadata_after_a_timeout_and_fails_only_the_batch_that_it_tried() {
    let config = ProducerConfig {
        delivery_timeout_ms: 30_000,
        max_in_flight_requests_per_connection: 1,
        ..of(Library::Aiokafka)
    };
    let mut bench = Bench::warm(config, 1);
    bench.send("a");
    bench.pass(ms(1));
    bench.send("b");
    bench.request();
    bench.pass(ms(31_000));
    assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, true))]);
    assert_eq!(bench.request().values(), [b"b"], "the only request");
}

#[test]
fn kafka_go_deals_keyed_records_out_in_turn() {
    let config = ProducerConfig {
        partitioner_ignore_keys: true,
        ..of(Library::KafkaGo)
    };
    let mut bench = Bench::warm(config, 3);
    let keyed = ProducerRecord {
        partition: None,
        key: Some(Bytes::from_static(b"k")),
        ..record("a")
    };
    for _ in 0..4 {
        bench.producer.send(bench.now(), &keyed).unwrap();
    }
    let partition = |sent: &Sent| sent.produce().partitions[0].0.partition.0;
    assert_eq!(bench.requests().iter().map(partition).collect::<Vec<_>>(), [0, 1, 2, 0]);
}

/// The leader has lost an acknowledged batch. Checks the result of the next send, and the sequence number of the one
/// after it.
#[test]
fn only_some_libraries_recover_from_a_gap_in_their_sequence_numbers() {
    let failure = Err((ErrorCode::OutOfOrderSequenceNumber, false));
    for (library, expected, next_sequence) in [
        (Library::Java, vec![], Some(0)),
        (Library::FranzGo, vec![], Some(0)),
        (Library::KafkaPython, vec![failure], Some(0)),
        (Library::KafkaJs, vec![failure], Some(1)),
        (Library::Aiokafka, vec![failure], Some(2)),
        (Library::Librdkafka, vec![failure], None),
    ] {
        let config = ProducerConfig {
            enable_idempotence: true,
            ..of(library)
        };
        let mut bench = Bench::warm(config, 1);
        bench.send("a");
        let refused = bench.request();
        assert_eq!(refused.sequences(), [(1, 1)]);
        bench.reply(&refused, ErrorCode::OutOfOrderSequenceNumber, None);
        assert_eq!(bench.results(), expected, "{library}");
        bench.pass(ms(200));
        let is_taken = bench.producer.send(bench.now(), &record("b")).is_ok();
        let sequence = is_taken.then(|| bench.requests()[0].sequences()[0].0);
        assert_eq!(sequence, next_sequence, "{library}");
    }
}

#[test]
fn librdkafka_goes_on_if_the_gap_is_a_batch_that_it_still_has() {
    let config = ProducerConfig {
        enable_idempotence: true,
        ..of(Library::Librdkafka)
    };
    let mut bench = Bench::warm(config, 1);
    bench.send("a");
    bench.send("b");
    let sent = bench.requests();
    bench.reply(&sent[0], ErrorCode::NotEnoughReplicas, None);
    bench.pass(ms(200));
    assert!(bench.requests().is_empty(), "the retry waits for the second response");
    bench.reply(&sent[1], ErrorCode::OutOfOrderSequenceNumber, None);
    for offset in [1, 2] {
        bench.pass(ms(200));
        let retry = bench.request();
        bench.reply(&retry, ErrorCode::None, Some(offset));
    }
    assert_eq!(bench.results(), [Ok(Some(1)), Ok(Some(2))]);
}

#[test]
fn franz_go_fails_the_records_that_grew_too_old_behind_an_unanswered_batch() {
    let config = ProducerConfig {
        enable_idempotence: true,
        max_in_flight_requests_per_connection: 1,
        delivery_timeout_ms: 5_000,
        ..of(Library::FranzGo)
    };
    let mut bench = Bench::warm(config, 1);
    bench.send("a");
    let first = bench.request();
    bench.send("b");
    bench.pass(ms(6_000));
    assert_eq!(bench.results(), []);
    bench.reply(&first, ErrorCode::None, Some(1));
    assert_eq!(bench.results(), [Ok(Some(1)), Err((ErrorCode::RequestTimedOut, false))]);
    assert!(values(&bench.requests()).is_empty());
}

#[test]
fn franz_go_stays_with_a_silent_leader_if_it_has_nothing_to_retry() {
    for (delivery_timeout_ms, refreshes) in [(5_000, false), (60_000, true)] {
        let config = ProducerConfig {
            delivery_timeout_ms,
            request_timeout_ms: 20_000,
            ..of(Library::FranzGo)
        };
        let mut bench = Bench::warm(config, 1);
        bench.send("a");
        bench.request();
        bench.pass(ms(21_000));
        let mut requests = bench.requests().into_iter();
        let has_refreshed = requests.any(|sent| matches!(sent.body, Request::Metadata(_)));
        assert_eq!(has_refreshed, refreshes, "with {delivery_timeout_ms} ms for a delivery");
    }
}
