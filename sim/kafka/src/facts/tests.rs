//! Segment files are written here as a node writes them. `tests/interop/test_confirm.py` reads a real node's.

use std::fs;

use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::trace::PartitionChanged;
use broker_core::types::{LeaderEpoch, Offset, PartitionEpoch, Timestamp, TopicId};
use tempfile::tempdir;

use super::segments::{Change, Log};
use super::*;

/// A batch of one record for each leader epoch, from the offset `base`.
fn segment(base: i64, epochs: &[i32]) -> Vec<u8> {
    let batches = (base..).zip(epochs).flat_map(|(offset, epoch)| {
        let mut batch = BatchBuilder::new();
        batch.push(Timestamp(0), None, Some(b"value"), &[]);
        batch
            .build()
            .stamped(Offset(offset), LeaderEpoch(*epoch))
            .bytes()
            .to_vec()
    });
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
    let folder = tempdir().unwrap();
    let mut log = Log::default();
    write(folder.path(), 0, &segment(0, &[0, 0]));
    read(&mut log, folder.path());
    write(folder.path(), 0, &segment(0, &[0, 1]));
    assert_eq!(read(&mut log, folder.path()), (Some(Offset(1)), vec![Offset(1)]));
}

#[test]
fn retention_is_no_truncation() {
    let folder = tempdir().unwrap();
    let mut log = Log::default();
    write(folder.path(), 0, &segment(0, &[0, 0]));
    read(&mut log, folder.path());
    write(folder.path(), 2, &[]);
    fs::remove_file(folder.path().join(format!("{:020}.log", 0))).unwrap();
    let change = log.read(folder.path(), &Log::default()).unwrap();
    assert_eq!(
        (change.truncated_to, change.start, log.end()),
        (None, Offset(2), Offset(2))
    );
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
    let mut high_watermark_after = |node, epochs: &[i32]| {
        let folder = tempdir().unwrap();
        write(folder.path(), 0, &segment(0, epochs));
        let facts = partition.read(NodeId(node), folder.path()).unwrap();
        facts.into_iter().find_map(|(_, event)| match event {
            Event::HighWatermarkChanged(change) => Some(change.to),
            _ => None,
        })
    };
    assert_eq!(high_watermark_after(1, &[0, 0]), None);
    assert_eq!(high_watermark_after(2, &[0]), Some(Offset(1)));
    assert_eq!(high_watermark_after(2, &[0, 0]), Some(Offset(2)));
}
