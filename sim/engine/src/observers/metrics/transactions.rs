//! What transactions do to a partition's readers: offsets that they skip, and the last stable offset.

use core::ops::Range;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::types::{Offset, ProducerId};

use super::steps::{Levels, Steps};

/// The transactions of one partition. Feed it what leaders append, and call [`Transactions::resolve`] at the end.
#[derive(Default)]
pub(super) struct Transactions {
    /// The transactional batches and the markers, by offset.
    batches: Vec<Batch>,
    /// The last stable offset while it is behind the high watermark, and otherwise `i64::MAX`.
    held_back: Steps,
}

struct Batch {
    offsets: Range<i64>,
    producer: ProducerId,
    /// Whether it commits, if it is a marker.
    marker: Option<bool>,
    /// Whether its transaction was aborted; set by [`Transactions::resolve`].
    is_aborted: bool,
}

impl Transactions {
    /// A leader appended a batch, which replaces whatever an earlier leader had from that offset on.
    pub fn append(&mut self, batch: &RecordBatch) {
        let offsets = batch.base_offset().0..batch.next_offset().0;
        let kept = self
            .batches
            .partition_point(|earlier| earlier.offsets.end <= offsets.start);
        self.batches.truncate(kept);
        if batch.is_transactional() {
            self.batches.push(Batch {
                offsets,
                producer: batch.producer_id(),
                marker: batch.end_txn_marker().map(|marker| marker.committed),
                is_aborted: false,
            });
        }
    }

    /// The last stable offset is `behind_at` an offset, or else at the high watermark.
    pub fn hold_back(&mut self, bucket: usize, behind_at: Option<Offset>) {
        self.held_back
            .set(bucket, behind_at.map_or(i64::MAX, |offset| offset.0));
    }

    /// Two buckets become one.
    pub fn halve(&mut self) {
        self.held_back.halve();
    }

    /// Gives each batch the outcome of its producer's next marker.
    pub fn resolve(&mut self) {
        let mut next_marker = SortedMap::new();
        for batch in self.batches.iter_mut().rev() {
            match batch.marker {
                Some(commits) => drop(next_marker.insert(batch.producer, commits)),
                None => batch.is_aborted = next_marker.get(&batch.producer) == Some(&false),
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The bound that open transactions put on the last stable offset.
    pub fn held_back(&self) -> Levels<'_> {
        self.held_back.levels(i64::MAX)
    }

    /// How many of these offsets are markers or, `with_aborted`, aborted records.
    pub fn skipped(&self, offsets: Range<i64>, with_aborted: bool) -> u64 {
        let first = self.batches.partition_point(|batch| batch.offsets.end <= offsets.start);
        let within = self.batches[first..]
            .iter()
            .take_while(|batch| batch.offsets.start < offsets.end);
        let skipped = within.filter(|batch| batch.marker.is_some() || with_aborted && batch.is_aborted);
        skipped
            .map(|batch| (batch.offsets.end.min(offsets.end) - batch.offsets.start.max(offsets.start)) as u64)
            .sum()
    }
}
