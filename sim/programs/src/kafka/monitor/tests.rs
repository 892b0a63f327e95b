//! These tests write segment files as a node would. `tests/interop/test_confirm.py` tests against a real node's files.

use std::fs;
use std::time::Duration;

use broker_core::protocol::{
    Acks, BatchBuilder, ErrorCode, OffsetAndMetadata, OffsetCommitRequest, ProducePartitionResponse, ProduceRequest,
    ProduceResponse, RecordBatch,
};
use broker_core::trace::{OffsetCommitted, PartitionChanged};
use broker_core::types::{GroupEpoch, LeaderEpoch, Offset, PartitionEpoch, Timestamp, TopicId};
use tempfile::{TempDir, tempdir};

use super::commits::Commits;
use super::segments::{Change, Log};
use super::*;

fn batch() -> RecordBatch {
    let mut batch = BatchBuilder::new();
    batch.push(Timestamp(0), None, Some(b"value"), &[]);
    batch.build()
}

/// A segment that starts at the offset `base`, with a one-record batch for each of the leader `epochs`.
fn segment(base: i64, epochs: &[i32]) -> Vec<u8> {
    let batches = (base..)
        .zip(epochs)
        .flat_map(|(offset, epoch)| batch().stamped(Offset(offset), LeaderEpoch(*epoch)).bytes().to_vec());
    batches.collect()
}

fn write(folder: &Path, base: i64, bytes: &[u8]) {
    fs::write(folder.join(format!("{base:020}.log")), bytes).unwrap();
}

fn read(log: &mut Log, folder: &Path) -> (Option<Offset>, Vec<Offset>) {
    let Change {
        truncated_to, appended, ..
    } = log.read(folder, &Log::default()).unwrap();
    (truncated_to, appended.iter().map(RecordBatch::base_offset).collect())
}

/// A folder with one segment of these leader `epochs`, and the log that has read it.
fn log_of(epochs: &[i32]) -> (TempDir, Log) {
    let folder = tempdir().unwrap();
    let mut log = Log::default();
    write(folder.path(), 0, &segment(0, epochs));
    read(&mut log, folder.path());
    (folder, log)
}

#[test]
fn a_batch_counts_once_it_is_whole() {
    let folder = tempdir().unwrap();
    let mut log = Log::default();
    let bytes = segment(0, &[0, 0]);
    write(folder.path(), 0, &bytes[..bytes.len() - 1]);
    assert_eq!(read(&mut log, folder.path()), (None, vec![Offset(0)]));
    write(folder.path(), 0, &bytes);
    write(folder.path(), 2, &segment(2, &[0]));
    assert_eq!(read(&mut log, folder.path()), (None, vec![Offset(1), Offset(2)]));
}

#[test]
fn a_truncation_is_seen_although_the_file_has_its_size_again() {
    let (folder, mut log) = log_of(&[0, 0]);
    write(folder.path(), 0, &segment(0, &[0, 1]));
    assert_eq!(read(&mut log, folder.path()), (Some(Offset(1)), vec![Offset(1)]));
}

#[test]
fn retention_is_no_truncation() {
    let (folder, mut log) = log_of(&[0, 0]);
    write(folder.path(), 2, &[]);
    fs::remove_file(folder.path().join(format!("{:020}.log", 0))).unwrap();
    let change = log.read(folder.path(), &Log::default()).unwrap();
    assert_eq!(
        (change.truncated_to, change.start, log.end()),
        (None, Offset(2), Offset(2))
    );
}

fn offsets(log: &Log) -> Vec<i64> {
    log.batches.iter().map(|batch| batch.base_offset().0).collect()
}

/// Writes offsets 0 and 1 to one segment and offset 2 to the next, and simulates a power loss that leaves `first` and
/// `second` bytes of them. Returns the log's offsets after it is read again, with a leader that has all three.
fn after_power_loss(first: u64, second: u64) -> Vec<i64> {
    let folder = tempdir().unwrap();
    let folder = folder.path();
    let mut log = Log::default();
    let mut leader = Log::default();
    write(folder, 0, &segment(0, &[0, 0]));
    write(folder, 2, &segment(2, &[0]));
    read(&mut log, folder);
    read(&mut leader, folder);
    log.scan_files(folder).unwrap();
    write(folder, 0, &segment(0, &[0, 0])[..first as usize]);
    write(folder, 2, &segment(2, &[0])[..second as usize]);
    log.lose_power(folder).unwrap();
    let change = log.read(folder, &leader).unwrap();
    assert_eq!((change.truncated_to, change.appended.len()), (None, 0));
    offsets(&log)
}

#[test]
fn a_power_loss_leaves_the_log_that_kafka_recovers() {
    let size = batch().size();
    assert_eq!(after_power_loss(2 * size, size), [0, 1, 2]);
    assert_eq!(after_power_loss(2 * size, size - 1), [0, 1]);
    assert_eq!(after_power_loss(2 * size - 1, size), [0]);
    assert_eq!(after_power_loss(size, size), [0, 2]);
    assert_eq!(after_power_loss(size, 0), [0]);
}

#[test]
fn a_power_loss_can_undo_a_truncation() {
    let (folder, mut log) = log_of(&[0, 1]);
    log.scan_files(folder.path()).unwrap();
    write(folder.path(), 0, &segment(0, &[0, 0, 0]));
    log.lose_power(folder.path()).unwrap();
    assert_eq!((offsets(&log), log.lost_from), (vec![0, 1, 2], Some(Offset(1))));
}

#[test]
fn compacted_batches_are_not_blamed_on_a_power_loss() {
    let (folder, mut log) = log_of(&[0, 0]);
    write(folder.path(), 0, &segment(1, &[0]));
    log.scan_files(folder.path()).unwrap();
    log.lose_power(folder.path()).unwrap();
    assert_eq!(offsets(&log), [0, 1]);
}

#[test]
fn only_what_every_replica_has_is_committed() {
    let replicas = vec![NodeId(1), NodeId(2)];
    let mut partition = Partition::new(PartitionChanged {
        offset: Offset(1),
        partition: TopicPartition::new(TopicId(7), 0),
        isr: replicas.clone(),
        replicas,
        leader: Some(NodeId(1)),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        elr: Box::default(),
    });
    let mut high_watermark_after = |node, epochs: &[i32], unsynced_bytes| {
        let folder = tempdir().unwrap();
        write(folder.path(), 0, &segment(0, epochs));
        let observed = partition.read(NodeId(node), folder.path(), unsynced_bytes).unwrap();
        observed.into_iter().find_map(|(_, event)| match event {
            Event::HighWatermarkChanged(change) => Some(change.to),
            _ => None,
        })
    };
    assert_eq!(high_watermark_after(1, &[0, 0], 0), None);
    assert_eq!(high_watermark_after(2, &[0], 0), Some(Offset(1)));
    assert_eq!(high_watermark_after(2, &[0, 0], batch().size()), None);
    assert_eq!(high_watermark_after(2, &[0, 0], 0), Some(Offset(2)));
}

/// Broker 3 is down, so a commit that brokers 1 and 2 have stored times out. Returns whether the commit is served in
/// each of the later `states`, given as (leader epoch, ISR).
fn is_served_after_timeout(ignores_timed_out: bool, states: &[(i32, &[u32])]) -> Vec<bool> {
    let log = TopicPartition::new(TopicId(7), 0);
    let state = |epoch, isr: &[u32]| PartitionChanged {
        offset: Offset(1),
        partition: log,
        isr: isr.iter().copied().map(NodeId).collect(),
        replicas: [1, 2, 3].map(NodeId).into(),
        leader: Some(NodeId(isr[0])),
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(0),
        elr: Box::default(),
    };
    let mut partition = Partition::new(state(0, &[1, 2, 3]));
    for node in [1, 2] {
        let folder = tempdir().unwrap();
        write(folder.path(), 0, &segment(0, &[0]));
        partition.read(NodeId(node), folder.path(), 0).unwrap();
    }
    let mut logs = BTreeMap::from([(log, partition)]);
    let event = OffsetCommitted {
        group: "billing".into(),
        member: Some("m".into()),
        epoch: GroupEpoch(1),
        partition: TopicPartition::new(TopicId(8), 0),
        offset: Offset(40),
        at: (log, Offset(0)),
    };
    let mut commits = Commits::default();
    commits.ignores_timed_out = ignores_timed_out;
    commits.requested(&OffsetCommitRequest {
        group: event.group.clone(),
        member: event.member.clone(),
        instance: None,
        generation_id_or_member_epoch: event.epoch,
        partitions: vec![(event.partition, OffsetAndMetadata::at(event.offset))],
        is_classic_only: false,
    });
    let stored = batch().stamped(Offset(0), LeaderEpoch(0));
    commits.appended(
        (NodeId(1), &stored),
        (event.group.clone(), event.partition, event.offset),
        event.at,
    );
    commits.failed(NodeId(1), &event);

    let mut served = Vec::new();
    for (epoch, isr) in states {
        logs.get_mut(&log)
            .unwrap()
            .set_state(state(*epoch, isr), &mut Vec::new());
        let mut observed = Vec::new();
        commits.serve_replicated(&logs, 2, &mut observed);
        served.push(!observed.is_empty());
    }
    served
}

#[test]
fn a_commit_that_timed_out_is_served_once_the_isr_has_it() {
    let states: [(i32, &[u32]); 4] = [(0, &[1, 2, 3]), (0, &[1]), (0, &[1, 2]), (1, &[2, 1])];
    assert_eq!(is_served_after_timeout(false, &states), [false, false, true, false]);
    // Kafka 3.9 needs an election too.
    assert_eq!(is_served_after_timeout(true, &states), [false, false, false, true]);
}

/// A metadata log in which node 1 creates `orders` as topic 7, deletes it, and creates it again as topic 8.
fn log_of_recreation() -> Vec<u8> {
    const NODE: &[u8] = &[0, 0, 0, 1];
    let record = |record_type: u8, fields: &[&[u8]]| [&[1, record_type, 0], &fields.concat()[..]].concat();
    let topic = |id: u128| record(2, &[b"\x07orders", &id.to_be_bytes()]);
    // The fields of a PartitionRecord: index, topic, replicas, ISR, no reassignment, leader and both epochs.
    let partition = |id: u128| {
        let id = id.to_be_bytes();
        record(3, &[&[0; 4], &id, &[2], NODE, &[2], NODE, &[1, 1], NODE, &[0; 8]])
    };
    let removal = record(9, &[&7u128.to_be_bytes()]);

    let mut election = BatchBuilder::control();
    election.push(Timestamp(0), Some(&[0, 0, 0, 2]), Some(&[&[0, 0], NODE].concat()), &[]);
    let mut changes = BatchBuilder::new();
    for value in [topic(7), partition(7), removal, topic(8), partition(8)] {
        changes.push(Timestamp(0), None, Some(&value), &[]);
    }
    let bytes =
        |(offset, batch): (i64, BatchBuilder)| batch.build().stamped(Offset(offset), LeaderEpoch(1)).bytes().to_vec();
    (0..).zip([election, changes]).flat_map(bytes).collect()
}

#[test]
fn an_ack_for_a_deleted_topic_counts_for_the_recreated_one() {
    let node = NodeId(1);
    let disk = tempdir().unwrap();
    let mut observed = Monitor::with([node].into_iter(), TopicConfig::default()).unwrap();
    observed.disk_formatted(node, disk.path()).unwrap();
    for (name, bytes) in [(METADATA_FOLDER, log_of_recreation()), ("orders-0", segment(0, &[0]))] {
        let folder = disk.path().join(name);
        fs::create_dir(&folder).unwrap();
        write(&folder, 0, &bytes);
    }
    observed.read_logs(&|_, _| None).unwrap();

    let mut acknowledged_topic = |topic| {
        let partition = TopicPartition::new(TopicId(topic), 0);
        let request = ProduceRequest {
            acks: Acks::All,
            timeout: Duration::ZERO,
            partitions: vec![(partition, batch())],
            transaction: None,
        };
        let result = ProducePartitionResponse {
            partition,
            error: ErrorCode::None,
            base_offset: Some(Offset(0)),
            log_append_time: None,
            log_start_offset: Offset(0),
            current_leader: None,
        };
        let response = ProduceResponse {
            throttle_time_ms: 0,
            partitions: vec![result],
        };
        observed.response(node, &request.into(), &response.into());
        observed.take().into_iter().find_map(|(_, event)| match event {
            Event::ProduceAnswered(ack) => Some(ack.partition.topic),
            _ => None,
        })
    };
    assert_eq!(acknowledged_topic(7), Some(TopicId(8)));
    assert_eq!(acknowledged_topic(8), Some(TopicId(8)));
    assert_eq!(acknowledged_topic(9), None);
}

#[test]
fn metadata_is_committed_once_a_majority_has_synced_it() {
    let disks = [1, 2, 3].map(|node| (NodeId(node), tempdir().unwrap()));
    let mut observed = Monitor::with(disks.iter().map(|(node, _)| *node), TopicConfig::default()).unwrap();
    for (node, disk) in &disks {
        observed.disk_formatted(*node, disk.path()).unwrap();
        let folder = disk.path().join(METADATA_FOLDER);
        fs::create_dir(&folder).unwrap();
        write(&folder, 0, &log_of_recreation());
    }
    let mut is_committed_with = |synced| {
        observed.read_logs(&|node, _| (node.0 > synced).then_some(0)).unwrap();
        observed
            .take()
            .iter()
            .any(|(_, event)| matches!(event, Event::TopicCreated(_)))
    };
    assert!(!is_committed_with(1));
    assert!(is_committed_with(2));
}
