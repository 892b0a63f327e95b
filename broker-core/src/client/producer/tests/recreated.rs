//! Producing to a topic that is deleted and recreated with the same name.

use super::*;
use crate::config::Library;

/// A Metadata response in which the topic has this id, or does not exist.
fn describe(bench: &Bench, id: Option<u128>) -> Response {
    let mut metadata = bench.metadata();
    let topic = &mut metadata.topics[0];
    topic.id = id.map(TopicId);
    if id.is_none() {
        topic.error = ErrorCode::UnknownTopicOrPartition;
        topic.partitions.clear();
    }
    metadata.into()
}

/// Responds to the next Metadata request with this topic id, and returns the other requests that were sent.
fn learn(bench: &mut Bench, id: Option<u128>) -> Vec<Sent> {
    let is_metadata = |sent: &Sent| matches!(sent.body, Request::Metadata(_));
    let mut sent = bench.requests();
    if !sent.iter().any(is_metadata) {
        bench.pass(ms(1_000));
        sent.extend(bench.requests());
    }
    let (requests, others): (Vec<Sent>, Vec<Sent>) = sent.into_iter().partition(is_metadata);
    let last = requests.last().expect("it asks for metadata");
    let response = describe(bench, id);
    bench.respond(last, response);
    others
}

#[test]
fn what_waits_goes_to_the_new_topic_under_its_numbers() {
    let mut bench = Bench::warm(config(), 1);
    bench.pass(ms(1_000));
    for value in ["a", "b"] {
        bench.send(value);
    }
    let sent = bench.requests();
    let numbers: Vec<_> = sent.iter().flat_map(Sent::sequences).collect();
    assert_eq!(numbers, [(1, 1), (2, 1)]);
    bench.reply(&sent[0], ErrorCode::UnknownTopicId, None);

    // Nothing is sent to a deleted topic. Records wait for the new one.
    assert!(learn(&mut bench, None).is_empty());
    bench.send("c");
    assert!(learn(&mut bench, None).is_empty());

    // A request for the old topic is still in flight. Sending before its response arrives could reorder records.
    assert!(learn(&mut bench, Some(200)).is_empty());
    bench.pass(ms(1_000));
    let waiting = bench.requests();
    assert!(waiting.iter().all(|sent| matches!(sent.body, Request::Metadata(_))));
    bench.reply(&sent[1], ErrorCode::UnknownTopicId, None);
    let mut arrived = Vec::new();
    // The first batch is sent alone, because the new log does not know the producer.
    for together in [1, 2] {
        // The second batch has just failed, and backs off.
        bench.pass(ms(200));
        let mut sent = bench.requests();
        sent.retain(|sent| matches!(sent.body, Request::Produce(_)));
        assert_eq!(sent.len(), together);
        for sent in sent {
            assert_eq!(sent.produce().partitions[0].0, TopicPartition::new(TopicId(200), 0));
            bench.reply(&sent, ErrorCode::None, Some(arrived.len() as i64));
            arrived.extend(sent.values().into_iter().zip(sent.sequences()));
        }
    }
    let expected = [("a", 1), ("b", 2), ("c", 3)].map(|(value, number)| (value.into(), (number, 1)));
    assert_eq!(arrived, expected);
    assert_eq!(bench.results(), [Ok(Some(0)), Ok(Some(1)), Ok(Some(2))]);
}

#[test]
fn an_ack_of_the_old_topic_stays_one() {
    let mut bench = Bench::warm(config(), 1);
    bench.send("a");
    let sent = bench.request();
    bench.producer.metadata.request_update();
    learn(&mut bench, Some(200));
    bench.reply(&sent, ErrorCode::None, Some(1));
    let ended = bench.producer.next_completion().expect("it has ended");
    assert_eq!(ended.partition, Some(TopicPartition::new(TOPIC, 0)));
}

/// A lagging broker may still describe the old topic, or not know the new one.
#[test]
fn the_topic_id_of_the_latest_metadata_counts() {
    let mut bench = Bench::warm(config(), 1);
    let goes_to = |bench: &mut Bench| {
        bench.send("x");
        let sent = bench.requests().pop().expect("it is sent at once");
        bench.reply(&sent, ErrorCode::None, Some(0));
        sent.produce().partitions[0].0.topic
    };
    for id in [200, 100] {
        bench.producer.metadata.request_update();
        learn(&mut bench, Some(id));
        assert_eq!(goes_to(&mut bench), TopicId(id));
    }
}

#[test]
fn ids_that_were_learnt_the_wrong_way_round_are_put_right() {
    let mut bench = Bench::warm(config(), 1);
    // The leader may have appended this record.
    bench.send("a");
    let first = bench.request();
    bench.reply(&first, ErrorCode::NotEnoughReplicasAfterAppend, None);
    bench.producer.metadata.request_update();
    let mut sent = learn(&mut bench, Some(50));
    sent.extend(bench.requests());
    for _ in 0..8 {
        for sent in sent.iter().filter(|sent| matches!(sent.body, Request::Produce(_))) {
            let (partition, batch) = &sent.produce().partitions[0];
            if partition.topic == TOPIC {
                assert_eq!(
                    (batch.producer_epoch().0, batch.base_sequence().0),
                    (0, 1),
                    "its leader must recognise the batch"
                );
                return;
            }
            bench.reply(sent, ErrorCode::UnknownTopicId, None);
        }
        bench.producer.metadata.request_update();
        sent = learn(&mut bench, Some(TOPIC.0));
    }
    panic!("it keeps to the topic that was deleted");
}

#[test]
fn a_new_topic_id_does_not_cut_a_back_off_short() {
    let config = ProducerConfig {
        retry_backoff_ms: 10_000,
        retry_backoff_max_ms: 10_000,
        ..config()
    };
    let mut bench = Bench::warm(config, 1);
    bench.pass(ms(20_000));
    bench.send("a");
    let sent = bench.request();
    bench.reply(&sent, ErrorCode::UnknownTopicId, None);
    let is_produce = |sent: &Sent| matches!(sent.body, Request::Produce(_));
    assert!(!learn(&mut bench, Some(200)).iter().any(is_produce));
    bench.pass(ms(5_000));
    assert!(!bench.requests().iter().any(is_produce));
    bench.pass(ms(8_000));
    assert!(bench.requests().iter().any(is_produce));
}

#[test]
fn franz_go_fails_all_sends_to_the_new_topic() {
    let config = ProducerConfig {
        trial_client: Library::FranzGo,
        ..config()
    };
    let mut bench = Bench::warm(config, 1);
    bench.pass(ms(1_000));
    bench.send("a");
    let sent = bench.request();
    bench.reply(&sent, ErrorCode::UnknownTopicId, None);
    learn(&mut bench, Some(200));
    bench.send("b");
    assert_eq!(bench.results(), [Err((ErrorCode::UnknownTopicId, false)); 2]);
}

#[test]
fn some_libraries_do_not_wait_for_a_missing_topic() {
    for (trial_client, fails) in [
        (Library::KafkaGo, true),
        (Library::Sarama, true),
        (Library::Java, false),
    ] {
        let config = ProducerConfig {
            trial_client,
            metadata_max_age_ms: 500,
            ..config()
        };
        let mut bench = Bench::warm(config, 1);
        learn(&mut bench, None);
        bench.send("a");
        bench.pass(ms(1_000));
        let failure = fails.then_some(Err((ErrorCode::UnknownTopicOrPartition, false)));
        assert_eq!(bench.results(), Vec::from_iter(failure), "{trial_client}");
    }
}
