//! When a consumer fetches from a follower, and when it goes back to the leader.

use super::*;

const LEADER: NodeId = NodeId(1);
const FOLLOWER: NodeId = NodeId(2);

fn response(error: ErrorCode, preferred_read_replica: Option<NodeId>) -> Response {
    let partition = FetchPartitionResponse {
        preferred_read_replica,
        ..FetchPartitionResponse::error(tp(0), error)
    };
    FetchResponse::sessionless(vec![partition]).into()
}

/// A consumer at offset 2 that the leader has redirected to the follower, with its first fetch to the follower.
fn redirected() -> (Bench, Sent) {
    let config = ConsumerConfig {
        client_rack: Some("b".into()),
        metadata_max_age_ms: 10_000,
        ..ConsumerConfig::default()
    };
    let mut bench = Bench::with(config, 1);
    bench.logs[0].append(2);
    bench.assign();
    let held = bench.settle().remove(0);
    assert_eq!((held.to, held.fetch().rack.clone()), (LEADER, Some("b".into())));
    bench.resets();
    bench.respond(&held, response(ErrorCode::None, Some(FOLLOWER)));
    let fetch = bench.request();
    assert_eq!((fetch.to, fetch.fetched()), (FOLLOWER, vec![(0, 2)]));
    (bench, fetch)
}

#[track_caller]
fn assert_returns_to_leader(mut bench: Bench) {
    bench.pass(ms(200));
    let fetches: Vec<_> = bench.settle().iter().map(|sent| (sent.to, sent.fetched())).collect();
    assert_eq!(fetches, [(LEADER, vec![(0, 2)])]);
    assert_eq!(bench.resets(), []);
}

#[test]
fn an_error_of_the_follower_leads_back_to_the_leader_and_resets_nothing() {
    for error in [
        ErrorCode::OffsetOutOfRange,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::KafkaStorageError,
    ] {
        let (mut bench, fetch) = redirected();
        bench.respond(&fetch, response(error, None));
        assert_returns_to_leader(bench);
    }
}

#[test]
fn a_lost_connection_leads_back_to_the_leader() {
    let (mut bench, _) = redirected();
    bench.lose(FOLLOWER.0);
    assert_returns_to_leader(bench);
}

#[test]
fn a_follower_that_has_not_learned_the_epoch_is_asked_again() {
    let (mut bench, fetch) = redirected();
    bench.respond(&fetch, response(ErrorCode::UnknownLeaderEpoch, None));
    bench.pass(ms(200));
    assert_eq!(bench.request().to, FOLLOWER);
}

#[test]
fn the_choice_expires_after_metadata_max_age() {
    let (mut bench, fetch) = redirected();
    bench.pass(ms(9_000));
    bench.respond(&fetch, response(ErrorCode::None, None));
    let fetch = bench.request();
    assert_eq!(fetch.to, FOLLOWER);
    bench.pass(ms(1_001));
    bench.respond(&fetch, response(ErrorCode::None, None));
    assert_returns_to_leader(bench);
}

#[test]
fn out_of_range_resets_the_position_once_the_choice_has_expired() {
    let (mut bench, fetch) = redirected();
    bench.logs[0].append(3);
    bench.pass_and_settle(ms(10_001));
    bench.respond(&fetch, response(ErrorCode::OffsetOutOfRange, None));
    bench.settle();
    assert_eq!(bench.resets(), [(Some(2), 5, ResetCause::OutOfRange)]);
}

#[test]
fn out_of_range_resets_a_position_that_was_validated_in_a_new_epoch() {
    let (mut bench, fetch) = redirected();
    // A position is validated only after a record has given it an epoch.
    bench.logs[0].append(1);
    let records = bench.logs[0].read(LEADER, &fetch.fetch().partitions[0]);
    bench.respond(&fetch, FetchResponse::sessionless(vec![records]).into());
    assert_eq!(bench.take().len(), 1);
    let fetch = bench.request();
    assert_eq!((fetch.to, fetch.fetched()), (FOLLOWER, vec![(0, 3)]));

    bench.logs[0].epoch += 1;
    bench.consumer.metadata.request_update();
    bench.take();
    bench.pass_and_settle(ms(1_000));
    bench.logs[0].append(2);
    bench.respond(&fetch, response(ErrorCode::OffsetOutOfRange, None));
    bench.settle();
    assert_eq!(bench.resets(), [(Some(3), 5, ResetCause::OutOfRange)]);
}
