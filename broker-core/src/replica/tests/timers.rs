//! Tests that the timers of leaders and followers fire neither early nor late.

use super::scenarios::{CONTROLLER, FETCH_WAIT, TP, Trio, min_isr};
use crate::config::{ThrottleSide, ThrottledReplicas};
use crate::protocol::{Acks, BatchBuilder};
use crate::replica::*;
use crate::types::Timestamp;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

fn trio() -> Trio {
    Trio::new(min_isr(1), Quirks::NONE)
}

#[test]
fn followers_get_a_record_at_once_and_its_commit_after_the_fetch_wait() {
    let mut trio = trio();
    trio.produce(1, Acks::Leader);
    assert_eq!(trio.ends(), [(1, 1), (1, 0), (1, 0)]);
    trio.pass(FETCH_WAIT);
    assert_eq!(trio.ends(), [(1, 1); 3]);
}

#[test]
fn a_waiting_produce_request_ends_with_its_timeout_or_the_leadership() {
    let mut trio = trio();
    trio.cut.insert((3, 1));
    let first = trio.produce(1, Acks::All);
    trio.pass(30 * SECOND - MILLISECOND);
    assert_eq!(trio.result(first), None);
    trio.pass(MILLISECOND);
    assert_eq!(trio.result(first), Some(ErrorCode::RequestTimedOut));

    let second = trio.produce(1, Acks::All);
    assert_eq!(trio.result(second), None);
    trio.elect(2, &[1, 2], &[1]);
    assert_eq!(trio.result(second), Some(ErrorCode::NotLeaderOrFollower));
}

#[test]
fn a_lost_fetch_is_sent_again_after_the_request_timeout_and_the_backoff() {
    let mut trio = trio();
    trio.cut.insert((3, 1));
    trio.produce(1, Acks::Leader);
    trio.cut.clear();
    trio.produce(1, Acks::Leader);
    trio.pass(31 * SECOND - MILLISECOND);
    assert_eq!(trio.ends()[2].0, 1);
    trio.pass(MILLISECOND);
    assert_eq!(trio.ends()[2].0, 2);
}

#[test]
fn a_follower_stays_in_the_isr_until_it_has_lagged_for_the_maximum_time() {
    let mut trio = trio();
    let produce_for = |trio: &mut Trio, seconds| {
        for _ in 0..seconds {
            trio.produce(1, Acks::Leader);
            trio.pass(SECOND);
        }
    };
    produce_for(&mut trio, 100);
    trio.cut.insert((3, 1));
    produce_for(&mut trio, 30);
    assert!(trio.proposals.is_empty());
    // The leader checks for lagging followers twice per `replica.lag.time.max.ms`.
    produce_for(&mut trio, 15);
    let (_, _, request) = &trio.proposals[0];
    assert!(request.partitions[0].new_isr.iter().map(|(id, _)| id.0).eq([1, 2]));
}

#[test]
fn an_isr_proposal_is_sent_at_once_and_again_until_it_is_decided() {
    let mut trio = trio();
    trio.state.isr.pop();
    trio.state.partition_epoch.0 += 1;
    trio.notify(&[1, 2, 3]);
    trio.produce(1, Acks::Leader);
    assert_eq!(trio.proposals.len(), 1, "broker 3 has caught up");
    let assert_resent_after = |trio: &mut Trio, time: Duration, cause: &str| {
        trio.proposals.clear();
        trio.pass(time - MILLISECOND);
        assert_eq!(trio.proposals.len(), 0, "{cause}");
        trio.pass(MILLISECOND);
        assert_eq!(trio.proposals.len(), 1, "{cause}");
    };
    assert_resent_after(&mut trio, 30 * SECOND, "controller.socket.timeout.ms");

    trio.with(1, |replicas, ctx| replicas.on_alter_disconnected(ctx, CONTROLLER));
    assert_resent_after(&mut trio, 50 * MILLISECOND, "a lost connection");

    let (from, id, _) = trio.proposals.remove(0);
    trio.respond_to_proposal(from, id, ErrorCode::UnknownServerError);
    assert_resent_after(&mut trio, 50 * MILLISECOND, "an error");

    trio.with(1, |replicas, ctx| replicas.set_controller(ctx, Some(NodeId(2))));
    trio.run();
    assert_eq!(trio.proposals.len(), 2, "a new controller");
}

#[test]
fn every_replica_flushes_a_segment_when_it_rolls() {
    let config = TopicConfig {
        segment_bytes: 120,
        ..min_isr(1)
    };
    let mut trio = Trio::new(config, Quirks::NONE);
    for closed in 0..3 {
        trio.produce(1, Acks::All);
        let flushed = [1, 2, 3].map(|id| trio.with(id, |replicas, _| replicas.partitions[&TP].log().flushed_end()));
        assert_eq!(flushed, [Offset(closed); 3]);
    }
}

#[test]
fn a_new_replica_catches_up_at_the_throttled_rate() {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1), None, Some(&[7; 930]), &[]);
    let batch = builder.build();
    for (side, broker) in [(ThrottleSide::Leader, 1), (ThrottleSide::Follower, 3)] {
        let mut trio = trio();
        trio.with(3, |replicas, ctx| {
            replicas.remove(ctx, TP);
            // Each fetch gets one batch.
            replicas.config.replica_fetch_max_bytes = 1;
        });
        trio.elect(1, &[1, 2], &[1, 2]);
        for _ in 0..40 {
            trio.produce_batch(1, Acks::Leader, batch.clone());
        }
        trio.with(broker, |replicas, _| {
            let all = ThrottledReplicas::of(&[(side.replicas_key().into(), "*".into())]);
            replicas.set_throttled_replicas(TP.topic, all);
            replicas.set_throttled_rate(side, Some(2 * batch.size()));
        });
        trio.notify(&[3]);
        for second in 1..=10 {
            trio.pass(SECOND);
            // The bounds are loose because a broker throttles only once it is above its rate, and a leader counts
            // headers too.
            let expected = 2 * second - 2..=2 * second + 1;
            let (copied, _) = trio.ends()[2];
            assert!(expected.contains(&copied), "{side:?}: {copied} batches in {second} s");
        }
    }
}
