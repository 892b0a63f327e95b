//! The producer's quirks. Each test runs one scenario with and without the injected bug.

use super::*;
use crate::config::Quirks;

fn quirky(config: ProducerConfig, partitions: usize, name: Option<&str>) -> Bench {
    let mut bench = Bench::warm(config, partitions);
    let mut quirks = Quirks::default();
    if let Some(name) = name {
        quirks.enable(name).unwrap();
    }
    bench.producer = bench.producer.with_quirks(quirks);
    bench
}

fn to(partition: i32, value: &str) -> ProducerRecord {
    record_to(partition, value)
}

#[test]
fn sequence_reset_on_metadata_loss() {
    let name = "sequence-reset-on-metadata-loss";
    for (quirk, sequence) in [(None, 1), (Some(name), 0)] {
        let mut bench = quirky(config(), 1, quirk);
        bench.connect(2);
        bench.lose(2);
        bench.pass(ms(200));
        let request = bench.request();
        let mut response = bench.metadata();
        response.topics.clear();
        bench.respond(&request, response.into());
        bench.send("a");
        bench.pass_and_settle(ms(1_000));
        assert_eq!(bench.request().sequences(), [(sequence, 1)], "{quirk:?}");
    }
}

#[test]
fn sequence_burned_for_unsent() {
    // (quirk, the next batch's sequence number after a batch expired unsent)
    for (quirk, sequence) in [(None, 1), (Some("sequence-burned-for-unsent"), 2)] {
        let config = ProducerConfig {
            delivery_timeout_ms: 1_000,
            ..config()
        };
        let mut bench = quirky(config, 1, quirk);
        bench.lose(1);
        bench.leaders[0] = None;
        bench.pass_and_settle(ms(200));
        bench.send("never sent");
        bench.pass_and_settle(ms(500));
        bench.pass_and_settle(ms(600));
        assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, false))]);
        (bench.leaders[0], bench.epoch) = (Some(1), 1);
        bench.send("next");
        bench.pass_and_settle(ms(900));
        assert_eq!(bench.request().sequences(), [(sequence, 1)], "{quirk:?}");
    }
}

#[test]
fn inflight_accounting() {
    // (quirk, what is sent after a connection broke with "a" in flight and "b" waiting)
    let rows = [
        (None, vec![("a", 1), ("b", 2)]),
        (Some("inflight-accounting"), vec![("b", 1), ("a", 2)]),
    ];
    for (quirk, order) in rows {
        let config = lingering(10);
        let mut bench = quirky(config, 1, quirk);
        bench.send("a");
        bench.producer.flush(bench.now());
        assert_eq!(bench.request().sequences(), [(1, 1)]);
        bench.send("b");
        bench.lose(1);
        let mut sent = Vec::new();
        for _ in 0..10 {
            bench.pass_and_settle(ms(50));
            for request in bench.requests() {
                let value = alloc::string::String::from_utf8(request.values()[0].clone()).unwrap();
                sent.push((value, request.sequences()[0].0));
                bench.reply(&request, ErrorCode::None, Some(1));
            }
        }
        let sent: Vec<_> = sent
            .iter()
            .map(|(value, sequence)| (value.as_str(), *sequence))
            .collect();
        assert_eq!(sent, order, "{quirk:?}");
    }
}

#[test]
fn buffer_reused_in_flight() {
    // (quirk, partition and value of each batch sent after a batch for partition 0 expired in flight)
    let rows = [
        (None, vec![(1, "b")]),
        (Some("buffer-reused-in-flight"), vec![(0, "b"), (1, "b")]),
    ];
    for (quirk, writes) in rows {
        let config = ProducerConfig {
            enable_idempotence: false,
            delivery_timeout_ms: 1_000,
            ..config()
        };
        let mut bench = quirky(config, 2, quirk);
        bench.send("a");
        bench.request();
        bench.pass(ms(1_000));
        assert_eq!(bench.results(), [Err((ErrorCode::RequestTimedOut, true))]);
        bench.producer.send(bench.now(), &to(1, "b")).unwrap();
        let mut found = Vec::new();
        for sent in bench.requests() {
            let (partition, _) = sent.produce().partitions[0];
            found.push((partition.partition.0, sent.values().remove(0)));
        }
        let expected: Vec<_> = writes
            .iter()
            .map(|(at, value)| (*at, value.as_bytes().to_vec()))
            .collect();
        assert_eq!(found, expected, "{quirk:?}");
    }
}

#[test]
fn flush_misses_split_batch() {
    // (quirk, the number of incomplete sends while the halves are in flight)
    for (quirk, pending) in [(None, 2), (Some("flush-misses-split-batch"), 0)] {
        let config = lingering(100);
        let mut bench = quirky(config, 1, quirk);
        bench.send("a");
        bench.send("b");
        bench.producer.flush(bench.now());
        let whole = bench.request();
        bench.reply(&whole, ErrorCode::MessageTooLarge, None);
        assert_eq!(bench.producer.pending(), pending, "{quirk:?}");
        assert_eq!(bench.results().len(), 2 - pending);
        let halves = bench.requests();
        for half in &halves {
            bench.reply(half, ErrorCode::CorruptMessage, None);
        }
        assert!(bench.producer.pending() <= pending);
    }
}

#[test]
fn what_waits_is_counted() {
    let mut bench = Bench::warm(config(), 2);
    let id = TopicPartition::new(TOPIC, 1);
    assert_eq!((bench.producer.buffered_bytes(), bench.producer.queued(id)), (0, 0));
    for value in ["a", "b", "c"] {
        bench.producer.send(bench.now(), &to(1, value)).unwrap();
    }
    assert_eq!(bench.producer.queued(id), 3);
    assert!(bench.producer.buffered_bytes() > 2 * 61);
    while bench.producer.pending() > 0 {
        for sent in bench.requests() {
            bench.reply(&sent, ErrorCode::None, Some(0));
        }
    }
    assert_eq!((bench.producer.buffered_bytes(), bench.producer.queued(id)), (0, 0));
    assert_eq!(bench.producer.queued(TopicPartition::new(TOPIC, 9)), 0);
}
