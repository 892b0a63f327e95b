//! Compresses the old part of the metadata log, which grows by two batches per second even in an idle cluster.
//!
//! Once every node has the same committed batches, one placeholder batch replaces them in each node's copy of the log.
//! They are restored before anything can refer to them, so the rules are unaffected.

use broker_core::packed_vec::PackedVec;
use broker_core::row;
use broker_core::types::{LeaderEpoch, Offset, Timestamp};

use super::replica_log::{Batch, BatchSummary, chain};

/// The first batches of the metadata log.
#[derive(Default)]
pub(super) struct Archive(PackedVec<Archived>);

/// An archived batch. The other fields of its summary follow from the previous batch.
#[derive(Clone, Copy)]
struct Archived {
    next: Offset,
    epoch: LeaderEpoch,
    crc: u32,
    timestamp: Timestamp,
    size: u32,
}

row!(struct Archived { next, epoch, crc, timestamp, size });

impl Archive {
    /// The offset after the last archived record.
    pub fn end(&self) -> Offset {
        self.0.last().map_or(Offset::ZERO, |last| last.next)
    }

    /// Archives the batches of the prefix `log` that are not archived yet. Archives none and returns false if they
    /// could not be restored later.
    pub fn extend(&mut self, log: &[Batch]) -> bool {
        let batches = &log[usize::from(!self.0.is_empty())..];
        let mut end = self.end();
        for batch in batches {
            if batch.base != end || batch.producer_info.is_some() {
                return false;
            }
            end = batch.next;
        }
        for batch in batches {
            self.0.push(Archived {
                next: batch.next,
                epoch: batch.epoch,
                crc: batch.crc,
                timestamp: batch.timestamp,
                size: batch.size,
            });
        }
        true
    }

    /// Removes and returns all archived batches.
    pub fn restore(&mut self) -> Vec<Batch> {
        let mut batches: Vec<Batch> = Vec::with_capacity(self.0.len());
        for archived in core::mem::take(&mut self.0).iter() {
            let summary = BatchSummary {
                base: batches.last().map_or(Offset::ZERO, |last| last.next),
                next: archived.next,
                epoch: archived.epoch,
                crc: archived.crc,
                producer_info: None,
                timestamp: archived.timestamp,
                size: archived.size,
                chain: 0,
            };
            batches.push(Batch::of(summary, chain(&batches)));
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    use broker_core::protocol::BatchBuilder;

    use super::*;

    #[test]
    fn batches_are_restored_as_they_were_and_a_gap_is_refused() {
        let mut log: Vec<Batch> = Vec::new();
        for offset in 0..5_000 {
            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(offset * 500), None, Some(b"no-op"), &[]);
            let batch = builder
                .build()
                .stamped(Offset(offset), LeaderEpoch(offset as i32 / 900));
            log.push(Batch::after(chain(&log), &batch));
        }
        let continued_at = |start: usize| [&[log[2_999].as_prefix()], &log[start..]].concat();
        let mut archive = Archive::default();
        assert!(archive.extend(&log[..3_000]));
        assert!(!archive.extend(&continued_at(3_001)));
        assert!(archive.extend(&continued_at(3_000)));
        assert_eq!(archive.restore(), log);
        assert_eq!(archive.end(), Offset::ZERO);
    }
}
