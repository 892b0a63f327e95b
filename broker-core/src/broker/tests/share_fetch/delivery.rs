//! Record delivery across offset resets, failed writes, leader changes and log changes.

use super::*;
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence, TransactionResult, TransactionVersion};

#[test]
fn a_new_group_starts_at_the_end_and_a_waiting_fetch_gets_the_next_record() {
    let mut queue = Queue::new(config(), &[]);
    queue.produce(&["old"]);
    assert_eq!(queue.fetch(1), []);
    let request = queue.request(1);
    let id = queue.cluster.send_over(1, queue.leader, request);
    assert!(queue.cluster.wait(id, SECOND / 10).is_none());
    queue.produce(&["new"]);
    assert_eq!(acquired(queue.cluster.wait(id, SECOND / 10).unwrap()), [(1, 1, 1)]);
}

#[test]
fn a_reset_by_duration_needs_a_recent_record_and_reads_it_from_the_disk() {
    let config = BrokerConfig {
        log_tail_cache_bytes: 0,
        ..config()
    };
    let mut queue = Queue::new(config, &[("share.auto.offset.reset", "by_duration:PT2S")]);
    queue.produce(&["old"]);
    queue.cluster.pass(3 * SECOND);
    assert_eq!(
        queue.fetch_with(1, |_| {}).partitions[0].error,
        ErrorCode::OffsetNotAvailable
    );
    queue.produce(&["new"]);
    queue.produce(&["newer"]);
    queue.cluster.stuck.insert(queue.leader);
    assert_eq!(queue.fetch(1), []);
    queue.cluster.release_disk(queue.leader);
    assert_eq!(queue.fetch(1), [(1, 2, 1)]);
}

#[test]
fn a_waiting_fetch_gets_a_record_when_its_renewed_lock_expires() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    assert_eq!(queue.fetch_with(1, |_| {}).acquisition_lock_timeout_ms, 30_000);
    queue.configure(
        ConfigResource::Group,
        GROUP,
        &[("share.record.lock.duration.ms", "15000")],
    );
    assert_eq!(queue.acknowledge(1, 0, &[Renew]), []);
    let renewed_at = queue.cluster.now;
    let response = queue.fetch_with(2, |request| request.max_wait_ms = 50_000);
    assert_eq!(acquired(response.into()), [(0, 0, 2)]);
    assert_eq!(queue.cluster.now.since(renewed_at), 15 * SECOND);
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), [ErrorCode::InvalidRecordState]);
}

#[test]
fn a_new_leader_knows_what_was_acknowledged_but_not_what_was_held() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["held", "accepted", "rejected", "released"]);
    queue.fetch(1);
    assert_eq!(queue.acknowledge(1, 1, &[Accept, Reject, Release]), []);
    queue.kill_leader();
    assert_eq!(queue.fetch(2), [(0, 0, 1), (3, 3, 2)]);
}

#[test]
fn a_former_leader_unloads_the_partition_and_names_its_successor() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    queue.fetch(1);
    let successor = NodeId(queue.leader % 3 + 1);
    let reassign = AlterPartitionReassignmentsRequest {
        partitions: [(queue.jobs, Some([successor].into()))].into(),
        allow_replication_factor_change: true,
    };
    queue.cluster.request(1, reassign);
    queue.cluster.pass(2 * SECOND);
    assert_eq!(queue.changes().next_back(), Some(&SharePartitionChange::Unloaded));
    let response = queue.fetch_with(1, |request| request.partitions[0].1 = acknowledgements(0, &[Accept]));
    let result = &response.partitions[0];
    assert_eq!(result.error, ErrorCode::NotLeaderOrFollower);
    assert_eq!(result.acknowledge_error, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(result.current_leader.unwrap().leader, Some(successor));
}

#[test]
fn a_failed_write_is_undone_and_a_fenced_one_causes_a_reload() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a", "b"]);
    queue.fetch(1);
    queue.refuse(ApiKey::WriteShareGroupState, ErrorCode::InvalidRequest);
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), [ErrorCode::UnknownServerError]);
    assert_eq!(queue.last_cause(), Some(RecordCause::RolledBack));
    queue.cluster.forger = None;
    assert_eq!(queue.acknowledge(1, 0, &[Accept]), []);
    queue.initialize(StateEpoch(2), Some(Offset::ZERO));
    assert_eq!(queue.acknowledge(1, 1, &[Accept]), [ErrorCode::NotLeaderOrFollower]);
    assert_eq!(queue.fetch(1), [(0, 1, 1)]);
}

#[test]
fn deleted_records_are_skipped() {
    let mut queue = Queue::new(config(), &[]);
    assert_eq!(queue.fetch(1), []);
    queue.produce(&["a", "b", "c"]);
    let delete = DeleteRecordsRequest {
        partitions: [(queue.jobs, Some(Offset(2)))].into(),
        timeout: 5 * SECOND,
    };
    assert_eq!(queue.cluster.request(queue.leader, delete).errors(), []);
    assert_eq!(queue.fetch(1), []);
    assert_eq!(queue.last_cause(), Some(RecordCause::LogStart));
    assert_eq!(queue.fetch(1), [(2, 2, 1)]);
}

#[test]
fn read_committed_waits_for_the_marker_and_hides_aborted_records() {
    let config = BrokerConfig {
        transaction_partition_verification_enable: false,
        ..config()
    };
    let mut queue = Queue::new(config, &[EARLIEST, ("share.isolation.level", "read_committed")]);
    for (sequence, result, expected) in [
        (0, TransactionResult::Abort, (1, 1, 1)),
        (1, TransactionResult::Commit, (2, 3, 1)),
    ] {
        let batch = queue
            .batch(&["a"])
            .with_producer(ProducerId(7), ProducerEpoch(0), Sequence(sequence));
        let transaction = ProduceTransaction {
            transactional_id: "job".into(),
            transaction_version: TransactionVersion::V1,
        };
        queue.append(batch.into_transactional(), Some(transaction));
        assert_eq!(queue.fetch(1), []);
        let marker = WritableTxnMarker {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            result,
            coordinator_epoch: LeaderEpoch(0),
            partitions: [queue.jobs].into(),
        };
        queue.cluster.request(
            queue.leader,
            WriteTxnMarkersRequest {
                markers: [marker].into(),
            },
        );
        assert_eq!(queue.fetch(1), [expected]);
    }
}

#[test]
fn any_acknowledgement_gets_a_response() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"; 6]);
    queue.fetch(1);
    let mut rng = Random::new(1, "acknowledgements");
    let mut errors = SortedSet::new();
    for _ in 0..300 {
        let response = queue.fetch_with(1, |request| {
            request.max_wait_ms = 0;
            request.partitions[0].1 = arbitrary::Arbitrary(&mut rng, &[]).acknowledgements();
        });
        errors.extend(Response::from(response).errors());
    }
    assert_eq!(
        Vec::from_iter(errors),
        [ErrorCode::InvalidRequest, ErrorCode::InvalidRecordState]
    );
}

#[test]
fn a_fetch_gets_what_was_released_by_the_end_of_its_wait() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    assert_eq!(queue.fetch(1), [(0, 0, 1)]);
    let start = queue.cluster.now;
    assert_eq!(queue.fetch(2), []);
    assert_eq!(queue.cluster.now.since(start), LATENCY + SECOND / 2);

    let request = queue.request(2);
    let id = queue.cluster.send_over(2, queue.leader, request);
    assert!(queue.cluster.wait(id, SECOND / 10).is_none());
    assert_eq!(queue.acknowledge(1, 0, &[Release]), []);
    // Releasing a record does not wake the waiting fetch, which gets the record only when its wait times out.
    assert_eq!(acquired(queue.cluster.wait(id, SECOND * 4 / 10).unwrap()), [(0, 0, 2)]);
}

#[test]
fn a_new_leader_knows_of_a_delivery_whose_lock_expired() {
    let mut queue = Queue::new(config(), &[EARLIEST]);
    queue.produce(&["a"]);
    assert_eq!(queue.fetch(1), [(0, 0, 1)]);
    queue.cluster.pass(31 * SECOND);
    queue.kill_leader();
    assert_eq!(queue.fetch(2), [(0, 0, 2)]);
}
