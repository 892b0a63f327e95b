//! Opening and closing share sessions, and their epochs.

use super::*;
use crate::config::{EntityName, QuotaEntity, QuotaKind};
use crate::fixtures;

#[test]
fn requests_outside_their_session_are_refused() {
    use ErrorCode as E;
    let mut queue = Queue::new(
        BrokerConfig {
            group_share_max_share_sessions: 1,
            ..config()
        },
        &[],
    );
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), [E::InvalidShareSessionEpoch]);
    let invalid: [fn(&mut ShareFetchRequest); 3] = [
        |request| request.partitions[0].1 = acknowledgements(0, &[Accept]),
        |request| request.is_renew_ack = true,
        |request| request.member = "".into(),
    ];
    for change in invalid {
        queue.epochs.clear();
        assert_eq!(queue.fetch_with(1, change).error, E::InvalidRequest);
    }
    for (member, epoch, error) in [
        (1, 1, E::ShareSessionNotFound),
        (1, -1, E::ShareSessionNotFound),
        (1, 0, E::None),
        (1, 2, E::InvalidShareSessionEpoch),
        (1, 1, E::None),
        (1, 1, E::InvalidShareSessionEpoch),
        (2, 0, E::ShareSessionLimitReached),
        (1, 0, E::None),
        (1, -1, E::None),
        (2, 0, E::None),
    ] {
        let response = queue.fetch_with(member, |request| request.session_epoch = ShareSessionEpoch(epoch));
        assert_eq!(response.error, error, "member {member}, epoch {epoch}");
    }
}

#[test]
fn the_final_request_acknowledges_and_then_releases_the_rest() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a", "b"]);
    queue.fetch(1);
    queue.epochs.insert(1, ShareSessionEpoch::FINAL);
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), []);
    assert_eq!(queue.fetch(2), [(1, 1, 2)]);
}

#[test]
fn a_lost_connection_releases_what_its_last_fetch_acquires() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    let request = queue.request(1);
    let id = queue.cluster.send_over(1, queue.leader, request);
    queue.cluster.close(queue.leader, 1);
    queue.produce(&["a"]);
    assert!(queue.cluster.wait(id, SECOND).is_none());
    assert_eq!(queue.last_cause(), Some(RecordCause::SessionClosed));
    assert_eq!(queue.changes().next_back(), Some(&SharePartitionChange::Unloaded));
    assert_eq!(queue.fetch(2), [(0, 0, 2)]);
}

#[test]
fn locks_outlast_a_replaced_session_and_a_forgotten_partition() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    queue.fetch(1);
    queue.fetch_with(3, |request| request.member = "1".into());
    queue.cluster.close(queue.leader, 1);
    assert_eq!(queue.fetch(2), []);
    let response = queue.fetch_with(3, |request| {
        request.member = "1".into();
        request.forgotten.push(request.partitions[0].0);
    });
    assert_eq!(response.error, ErrorCode::None);
    queue.cluster.close(queue.leader, 3);
    assert_eq!(queue.fetch(2), []);
}

#[test]
fn the_record_limit_spans_the_partitions_of_a_session() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    let first = queue.jobs;
    let second = TopicPartition::new(first.topic, 1);
    let grow = CreatePartitionsRequest {
        assignments: [[0, 1, 2].map(|step| NodeId((queue.leader - 1 + step) % 3 + 1)).into()].into(),
        ..fixtures::create_partitions("jobs".into(), 2)
    };
    assert_eq!(queue.cluster.request(1, grow).errors(), []);
    queue.cluster.pass(SECOND);
    for partition in [first, second] {
        queue.jobs = partition;
        queue.initialize(StateEpoch(1), None);
        assert_eq!(queue.fetch(1), []);
    }
    assert!(
        queue.fetch_with(1, |_| {}).partitions.is_empty(),
        "there is nothing new to report"
    );
    for partition in [first, second] {
        queue.jobs = partition;
        queue.produce(&["a", "b"]);
    }
    let response = queue.fetch_with(1, |request| {
        request.max_records = 3;
        request.acquire_mode = AcquireMode::RecordLimit;
    });
    assert_eq!(
        response.partitions[0].partition, second,
        "an odd epoch rotates two partitions"
    );
    assert_eq!(acquired(response.into()), [(0, 1, 1), (0, 0, 1)]);
}

#[test]
fn a_throttled_fetch_locks_records_that_it_does_not_deliver() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    let quota = AlterClientQuotasRequest {
        entity: Box::new(QuotaEntity {
            user: None,
            client_id: Some(EntityName::Default),
        }),
        changes: [(QuotaKind::Fetch, Some(100))].into(),
        validate_only: false,
    };
    assert_eq!(queue.cluster.request(1, quota).errors(), []);
    queue.cluster.pass(SECOND);
    queue.produce(&[&"a".repeat(2_000)]);
    let response = queue.fetch_with(1, |_| {});
    assert!(response.throttle_time_ms > 0);
    assert!(response.partitions.is_empty());
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), []);
}

#[test]
fn a_lost_connection_ends_an_idle_session() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    assert_eq!(queue.fetch(1), [(0, 0, 1)]);
    assert_eq!(queue.fetch(2), []);
    queue.cluster.close(queue.leader, 1);
    assert_eq!(queue.fetch(2), [(0, 0, 2)]);
    assert_eq!(queue.fetch_with(1, |_| {}).error, ErrorCode::ShareSessionNotFound);
}
