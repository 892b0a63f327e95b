//! Batching, and writes that are not replicated in time.

use super::*;

fn send_commit(bench: &mut Bench, offset: i64) -> u64 {
    bench.send(commit_of(GROUP, &[(orders(0), OffsetAndMetadata::at(Offset(offset)))]))
}

fn leading(config: BrokerConfig, topic: TopicConfig) -> Bench {
    let mut bench = Bench::idle(config, Quirks::default(), topic);
    bench.lead(&[1], &[1]);
    bench
}

#[test]
fn commits_within_the_linger_share_a_batch() {
    let mut bench = Bench::new();
    send_commit(&mut bench, 1);
    bench.pass(LINGER / 2);
    send_commit(&mut bench, 2);
    assert_eq!((bench.log_end(), bench.responses.len()), (0, 0));
    bench.pass(LINGER / 2);
    assert_eq!((bench.last_batch().count(), bench.responses.len()), (2, 2));
}

#[test]
fn without_linger_a_commit_is_appended_at_once() {
    let config = BrokerConfig {
        group_coordinator_append_linger_ms: 0,
        ..BrokerConfig::default()
    };
    let mut bench = leading(config, TopicConfig::default());
    send_commit(&mut bench, 1);
    assert_eq!((bench.log_end(), bench.responses.len()), (1, 1));
}

#[test]
fn a_full_batch_does_not_wait() {
    let topic = TopicConfig {
        max_message_bytes: 300,
        ..TopicConfig::default()
    };
    let mut bench = leading(BrokerConfig::default(), topic);
    for offset in 0..20 {
        send_commit(&mut bench, offset);
    }
    assert!((1..20).contains(&bench.log_end()), "{}", bench.log_end());
    bench.pass(LINGER);
    assert_eq!((bench.log_end(), bench.responses.len()), (20, 20));
}

#[test]
fn a_refused_batch_is_undone() {
    let mut bench = Bench::new();
    bench.commit(1);
    let refused = send_commit(&mut bench, 2);
    let tiny = TopicConfig {
        max_message_bytes: 1,
        ..TopicConfig::default()
    };
    bench.with(|replicas, _, ctx| replicas.configure(ctx, OFFSETS.topic, &tiny));
    bench.pass(LINGER);
    let Response::OffsetCommit(body) = &bench.responses[&refused] else {
        panic!("another answer")
    };
    assert_eq!(body.partitions[0].1, ErrorCode::NotCoordinator);
    assert_eq!(bench.fetch(GROUP), Ok([(orders(0), 1)].into()));
}

#[test]
fn a_commit_below_min_isr_times_out_and_takes_effect_later() {
    let mut bench = Bench::new();
    bench.commit(1);
    bench.lead(&[1, 2], &[1]);
    let set_min_isr = |bench: &mut Bench, min_insync_replicas| {
        let config = TopicConfig {
            min_insync_replicas,
            ..TopicConfig::default()
        };
        bench.with(|replicas, _, ctx| replicas.configure(ctx, OFFSETS.topic, &config));
    };
    let replicated = |bench: &mut Bench| {
        let request = OffsetFetchRequest {
            require_stable: false,
            ..fetch_of(GROUP, None)
        };
        let body = OffsetFetchResponse::try_from(bench.call(request)).unwrap();
        body.partitions[0].1.as_ref().map(|position| position.offset.0)
    };
    set_min_isr(&mut bench, 2);
    let commit = send_commit(&mut bench, 2);
    bench.pass(4 * SECOND);
    assert_eq!((bench.log_end(), bench.responses.len()), (2, 0));
    bench.pass(SECOND);
    let Response::OffsetCommit(body) = &bench.responses[&commit] else {
        panic!("another answer")
    };
    assert_eq!(body.partitions[0].1, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(replicated(&mut bench), Some(1));

    set_min_isr(&mut bench, 1);
    assert_eq!(replicated(&mut bench), Some(2));
}
