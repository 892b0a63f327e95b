//! What transactions do to a partition's readers: offsets that they skip, and the last stable offset.

use core::ops::Range;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::SortedMap;
use broker_core::types::{Offset, ProducerId};

use super::steps::Steps;
use crate::history::SimTime;

/// The transactions of one partition. Feed it what leaders append, and call [`Transactions::resolve`] at the end.
#[derive(Default)]
pub(super) struct Transactions {
    /// The transactional batches and the markers, by offset.
    batches: Vec<Batch>,
    /// One more than the last stable offset while that is behind the high watermark, and otherwise 0.
    held_back: Steps,
}

struct Batch {
    offsets: Range<i64>,
    producer: ProducerId,
    /// Whether it commits, if it is a marker.
    marker: Option<bool>,
    /// Whether its transaction was aborted; set by [`Transactions::resolve`].
    is_aborted: bool,
    /// How many markers and how many aborted records precede it; set likewise.
    markers_before: i64,
    aborted_before: i64,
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
                markers_before: 0,
                aborted_before: 0,
            });
        }
    }

    /// The last stable offset is `behind_at` an offset, or else at the high watermark.
    pub fn hold_back(&mut self, time: SimTime, behind_at: Option<Offset>) {
        self.held_back.set(time, behind_at.map_or(0, |offset| offset.0 + 1));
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
        let mut markers = 0;
        let mut aborted = 0;
        for batch in &mut self.batches {
            batch.markers_before = markers;
            batch.aborted_before = aborted;
            if batch.marker.is_some() {
                markers += batch.offsets.end - batch.offsets.start;
            } else if batch.is_aborted {
                aborted += batch.offsets.end - batch.offsets.start;
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// The last stable offset of a partition with this high watermark.
    pub fn last_stable_offset(&self, high_watermark: &Steps) -> Steps {
        high_watermark.combine(&self.held_back, |end, held_back| match held_back {
            0 => end,
            _ => end.min(held_back - 1),
        })
    }

    /// How many of the offsets below `end` are markers or, `with_aborted`, aborted records.
    pub fn skipped_below(&self, end: i64, with_aborted: bool) -> i64 {
        let below = self.batches.partition_point(|batch| batch.offsets.start < end);
        let Some(batch) = self.batches[..below].last() else {
            return 0;
        };
        let mut skipped = batch.markers_before;
        if with_aborted {
            skipped += batch.aborted_before;
        }
        if batch.marker.is_some() || with_aborted && batch.is_aborted {
            skipped += batch.offsets.end.min(end) - batch.offsets.start;
        }
        skipped
    }
}
