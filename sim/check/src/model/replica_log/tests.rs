//! Tests which earlier version of a replica's log the model expects after a power loss.

use broker_core::protocol::{BatchBuilder, RecordBatch};
use broker_core::trace::{FoundSegment, LogRecovered};
use broker_core::types::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicPartition};
use bytes::Bytes;

use super::ReplicaLog;

fn batch(offset: i64, epoch: i32) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(0), None, None, &[]);
    builder.build().stamped(Offset(offset), LeaderEpoch(epoch))
}

/// Offset 1 is written in epochs 0 and 1, and truncated each time. A power loss then brings back a segment with an
/// index for that offset. Returns the epoch that the checks expect there.
fn expected_epoch(flushed_epoch: i32) -> LeaderEpoch {
    let mut log = ReplicaLog::default();
    log.append(&batch(0, 0), None);
    log.flushed = Offset(1);
    for epoch in [0, 1] {
        log.append(&batch(1, epoch), None);
        if epoch == flushed_epoch {
            log.flushed = Offset(2);
        }
        log.save_prior_log(Offset(1));
        log.truncate(Offset(1));
    }
    log.append(&batch(1, 2), None);
    let indexed = |base| FoundSegment {
        base_offset: Offset(base),
        known_end: Offset(base + 1),
        known_bytes: batch(base, 0).size(),
        bytes: Bytes::new(),
    };
    log.undo_truncations(&LogRecovered {
        partition: TopicPartition {
            topic: TopicId(100),
            partition: PartitionIndex(0),
        },
        log_start_offset: Offset::ZERO,
        log_end_offset: Offset(2),
        cut_bytes: 0,
        batches: Vec::new(),
        files: vec![indexed(0), indexed(1)],
    });
    log.batches()[1].epoch
}

#[test]
fn a_segment_that_returns_with_its_index_is_the_one_that_was_durable() {
    assert_eq!(expected_epoch(0), LeaderEpoch(0));
    // Once the segment of epoch 1 was synced, that of epoch 0 cannot return, so finding it would be a violation.
    assert_eq!(expected_epoch(1), LeaderEpoch(1));
}
