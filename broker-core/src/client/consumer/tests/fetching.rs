//! Which fetches are sent, and what the application gets from them.

use super::*;

#[test]
fn reads_from_the_earliest_record_on() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
    bench.logs[0].append(2);
    bench.logs[0].append(1);
    bench.assign();
    assert_eq!(bench.consumer.position(tp(0)), None);
    assert_eq!(
        bench.settle().len(),
        0,
        "nothing is fetched while records are there to be taken"
    );
    assert_eq!(bench.resets(), [(None, 0, ResetCause::NoPosition)]);
    assert_eq!(bench.consumer.lag(tp(0)), Some(3));
    assert_eq!(bench.take(), ["0@0", "1@0", "2@0"]);
    assert_eq!(
        (bench.consumer.position(tp(0)), bench.consumer.lag(tp(0))),
        (Some(Offset(3)), Some(0))
    );
    let held = bench.settle();
    assert_eq!(held[0].fetched(), [(0, 3)]);
    let request = &held[0].fetch();
    assert_eq!(
        (request.max_wait_ms, request.min_bytes, request.replica),
        (500, 1, None)
    );
    let partition = &request.partitions[0];
    assert_eq!(partition.current_leader_epoch, Some(LeaderEpoch(0)));
    // More records reach the held fetch.
    bench.logs[0].append(1);
    bench.serve_and_respond(&held[0]);
    assert_eq!(bench.take(), ["3@0"]);
}

#[test]
fn one_fetch_per_broker_once_all_that_it_gave_is_taken() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 3);
    bench.logs[2].leader = Some(2);
    bench.assign();
    let mut held = bench.settle();
    held.sort_by_key(|sent| sent.to);
    let fetched: Vec<_> = held.iter().map(|sent| (sent.to, sent.fetched())).collect();
    assert_eq!(fetched, [(NodeId(1), vec![(0, 0), (1, 0)]), (NodeId(2), vec![(2, 0)])]);
    // Partition 0 gets records. The idle partition 1 is not fetched alone, as that fetch would be parked at the broker
    // and delay partition 0.
    bench.logs[0].append(1);
    bench.serve_and_respond(&held[0]);
    assert!(bench.requests().is_empty());
    assert_eq!(bench.take(), ["0@0"]);
    assert_eq!(
        bench.request().fetched(),
        [(1, 0), (0, 1)],
        "the one that was served goes last"
    );
}

#[test]
fn records_of_a_paused_partition_stop_no_fetch() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 2);
    bench.logs[0].append(1);
    bench.assign();
    assert!(bench.settle().is_empty(), "records of 0 wait to be taken");
    bench.consumer.pause(bench.now(), &[tp(0)]);
    let held = bench.settle();
    assert_eq!(held[0].fetched(), [(1, 0)]);
    // After the resume, the buffered records are deliverable again and hold back the next fetch.
    bench.consumer.resume(bench.now(), &[tp(0)]);
    bench.logs[1].append(1);
    bench.serve_and_respond(&held[0]);
    assert!(bench.requests().is_empty());
    assert_eq!(bench.take(), ["0@0", "0@0"]);
    assert_eq!(bench.request().fetched(), [(0, 1), (1, 1)]);
}

#[test]
fn max_poll_records_bounds_a_poll_and_partitions_take_turns() {
    let config = ConsumerConfig {
        auto_offset_reset: AutoOffsetReset::Earliest,
        max_poll_records: 4,
        ..ConsumerConfig::default()
    };
    let mut bench = Bench::with(config, 2);
    for _ in 0..3 {
        bench.logs[0].append(2);
        bench.logs[1].append(1);
    }
    bench.assign();
    bench.settle();
    assert_eq!(bench.take(), ["0@0", "1@0", "2@0", "3@0"]);
    assert_eq!(bench.consumer.position(tp(0)), Some(Offset(4)));
    assert!(bench.requests().is_empty(), "partition 0 has records left");
    assert_eq!(bench.take(), ["4@0", "5@0", "0@0", "1@0"]);
    assert!(bench.requests().is_empty(), "partition 1 has a record left");
    assert_eq!(bench.take(), ["2@0"]);
    assert_eq!(bench.request().fetched(), [(0, 6), (1, 3)]);
    assert_eq!(bench.take(), [""; 0]);
}

#[test]
fn records_below_the_position_and_control_batches_are_skipped() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
    bench.logs[0].append(4);
    bench.logs[0].append_control();
    bench.logs[0].append(1);
    bench.assign();
    bench.settle();
    bench.consumer.seek(bench.now(), tp(0), Offset(2));
    bench.settle();
    assert_eq!(bench.take(), ["2@0", "3@0", "5@0"]);
    // Nothing but a control batch: the position moves, the application gets nothing.
    bench.logs[0].append_control();
    bench.settle();
    assert!(!bench.consumer.has_records());
    assert_eq!(bench.consumer.position(tp(0)), Some(Offset(7)));
}

#[test]
fn errors_of_a_fetch() {
    // These errors cause a metadata refresh and a retry. `tests/kafka/client` covers the others.
    let errors = [
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::FencedLeaderEpoch,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
        ErrorCode::KafkaStorageError,
        ErrorCode::OffsetNotAvailable,
        ErrorCode::ReplicaNotAvailable,
    ];
    for error in errors {
        let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
        bench.assign();
        let held = bench.settle();
        bench.pass(ms(200));
        let reply = FetchResponse::sessionless(vec![FetchPartitionResponse::error(tp(0), error)]);
        bench.respond(&held[0], reply.into());
        let sent = bench.requests();
        assert_eq!(sent.len(), 1, "{error:?}");
        assert!(matches!(sent[0].body, Request::Metadata(_)), "{error:?}");
        bench.serve_and_respond(&sent[0]);
        bench.pass(ms(79));
        assert!(bench.requests().is_empty(), "{error:?}: the back-off is at least 80 ms");
        bench.pass(ms(42));
        assert_eq!(bench.request().fetched(), [(0, 0)], "{error:?}");
        assert_eq!(bench.resets().len(), 1, "{error:?} does not move the position");
    }
}

#[test]
fn a_new_leader_in_the_answer_is_asked_at_once() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
    bench.logs[0].append(1);
    bench.assign();
    bench.settle();
    bench.take();
    let held = bench.settle();
    (bench.logs[0].leader, bench.logs[0].epoch) = (Some(2), 1);
    let mut reply = FetchPartitionResponse::error(tp(0), ErrorCode::NotLeaderOrFollower);
    reply.current_leader = Some(crate::types::LeaderIdAndEpoch {
        leader: Some(NodeId(2)),
        leader_epoch: LeaderEpoch(1),
    });
    let body = FetchResponse::sessionless(vec![reply]);
    bench.respond(&held[0], body.into());
    let sent = bench.request();
    assert_eq!(sent.to, NodeId(2));
    assert!(matches!(sent.body, Request::OffsetForLeaderEpoch(_)), "validated first");
}

#[test]
fn a_lost_connection_is_tried_again() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
    bench.logs[0].append(1);
    bench.assign();
    bench.settle();
    bench.take();
    bench.settle();
    // A fetch that times out closes its connection.
    bench.pass_and_settle(ms(30_000));
    bench.pass(ms(70));
    assert_eq!(bench.settle().len(), 1);
    for pause in [100, 200, 400, 800, 1000] {
        bench.lose(1);
        bench.settle();
        bench.pass(ms(pause * 6 / 5));
        let fetches = bench
            .requests()
            .into_iter()
            .filter(|sent| matches!(sent.body, Request::Fetch(_)));
        assert_eq!(fetches.count(), 1, "after {pause} ms");
    }
}

#[test]
fn an_idle_consumer_waits_for_its_fetch() {
    let mut bench = Bench::new(AutoOffsetReset::Latest, 1);
    assert_eq!(bench.consumer.deadline(), None);
    bench.assign();
    let held = bench.settle();
    assert_eq!(held.len(), 1);
    let wait = bench.consumer.deadline().unwrap().since(bench.now);
    assert_eq!(wait, ms(30_000), "the request timeout");
    bench.serve_and_respond(&held[0]);
    assert_eq!(
        bench.request().fetched(),
        [(0, 0)],
        "an empty answer is followed by the next fetch"
    );
    assert_eq!(bench.consumer.lag(tp(0)), Some(0));
}

/// KIP-227: an incremental fetch lists only what changed, including partitions that were paused or unassigned.
#[test]
fn within_a_session_a_fetch_names_what_changed() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 2);
    bench.assign();
    let first = bench.settle().remove(0);
    assert_eq!(first.fetched(), [(0, 0), (1, 0)]);
    let reply = |bench: &mut Bench, to: &Sent, of: &[i32]| {
        let mut reply = FetchResponse::try_from(bench.serve(&first)).unwrap();
        reply.session_id = 9;
        reply
            .partitions
            .retain(|reply| of.contains(&reply.partition.partition.0));
        bench.respond(to, reply.into());
    };
    let next = |bench: &mut Bench, epoch: i32| {
        let sent = bench.request();
        let metadata = sent.fetch().metadata;
        assert_eq!((metadata.session_id, metadata.epoch), (9, epoch));
        sent
    };
    reply(&mut bench, &first, &[0, 1]);
    let second = next(&mut bench, 1);
    assert_eq!(second.fetched(), []);
    bench.logs[1].append(1);
    reply(&mut bench, &second, &[1]);
    assert_eq!(bench.take(), ["0@0"]);
    let third = next(&mut bench, 2);
    assert_eq!(third.fetched(), [(1, 1)]);
    bench.consumer.pause(bench.now(), &[tp(0)]);
    reply(&mut bench, &third, &[]);
    let fourth = next(&mut bench, 3);
    assert_eq!((fourth.fetched(), &*fourth.fetch().forgotten), (vec![], &[tp(0)][..]));
    bench.consumer.resume(bench.now(), &[tp(0)]);
    bench.consumer.seek(bench.now(), tp(1), Offset(0));
    reply(&mut bench, &fourth, &[]);
    let fifth = next(&mut bench, 4);
    assert_eq!(fifth.fetched(), [(0, 0), (1, 0)]);
    // The broker has lost the session, so a full fetch follows at once.
    let lost = FetchResponse {
        throttle_time_ms: 0,
        error: ErrorCode::FetchSessionIdNotFound,
        ..FetchResponse::sessionless(vec![])
    };
    bench.respond(&fifth, lost.into());
    let again = bench.request();
    assert_eq!(
        (again.fetched(), again.fetch().metadata.epoch),
        (vec![(0, 0), (1, 0)], 0)
    );
}

#[test]
fn a_corrupt_batch_stops_its_partition() {
    let mut bench = Bench::new(AutoOffsetReset::Earliest, 1);
    bench.assign();
    let mut fetch = bench.settle().remove(0);
    bench.logs[0].append(1);
    bench.logs[0].append(1);
    let respond_with_last_corrupt = |bench: &mut Bench, fetch: &Sent| {
        let mut body = FetchResponse::try_from(bench.serve(fetch)).unwrap();
        let last = body.partitions[0].records.last_mut().expect("there are records");
        let mut bytes = last.bytes().to_vec();
        // Corrupt the value's last byte, so that the record still decodes.
        *bytes.iter_mut().nth_back(1).expect("it has a record") ^= 1;
        *last = RecordBatch::parse_unverified(&bytes.into()).expect("only the checksum is wrong");
        bench.respond(fetch, body.into());
    };
    respond_with_last_corrupt(&mut bench, &fetch);
    assert_eq!(bench.take(), ["0@0"]);
    fetch = bench.request();
    respond_with_last_corrupt(&mut bench, &fetch);
    assert_eq!(bench.notices(), [ConsumerNotice::Error(ErrorCode::CorruptMessage)]);
    assert!(bench.take().is_empty() && bench.requests().is_empty());
}
