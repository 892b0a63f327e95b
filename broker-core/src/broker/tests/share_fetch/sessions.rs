//! The beginning, the epochs and the end of share sessions.

use super::*;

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
