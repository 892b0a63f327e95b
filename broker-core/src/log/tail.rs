//! The tail cache: a log's newest batches in memory, which serve the consumers and followers that keep up.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::protocol::RecordBatch;
use crate::types::Offset;

/// How many of the newest batches a lookup checks before it falls back to binary search.
const NEWEST: usize = 4;
/// The cache holds at most one batch per this many bytes of capacity, since small batches use much more memory than
/// their size.
const BYTES_PER_BATCH: u64 = 1 << 10;
/// The lower bound on the cache's batch limit, whatever its capacity.
const MIN_BATCHES: u64 = 4_096;

/// Consecutive batches, bounded in bytes and in number.
///
/// Invariant: at most `max_bytes` and `max_batches`, or a single batch.
#[derive(Clone, Debug)]
pub(super) struct Tail {
    batches: VecDeque<RecordBatch>,
    bytes: u64,
    max_bytes: u64,
    max_batches: u64,
}

impl Tail {
    pub(super) fn new(max_bytes: u64) -> Tail {
        Tail {
            batches: VecDeque::new(),
            bytes: 0,
            max_bytes,
            max_batches: (max_bytes / BYTES_PER_BATCH).max(MIN_BATCHES),
        }
    }

    /// Adds the log's newest batch, and evicts the oldest ones to stay within the limits.
    pub(super) fn push(&mut self, batch: RecordBatch) {
        self.bytes += batch.size();
        while (self.bytes > self.max_bytes || self.batches.len() as u64 >= self.max_batches)
            && let Some(oldest) = self.batches.pop_front()
        {
            self.bytes -= oldest.size();
        }
        self.batches.push_back(batch);
    }

    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    /// Copies the batches out of the larger buffers that they are slices of.
    pub(super) fn detach(&mut self) {
        for batch in &mut self.batches {
            *batch = batch.detached();
        }
    }

    pub(super) fn clear(&mut self) {
        self.batches.clear();
        self.bytes = 0;
    }

    /// Drops the batches that end below `start`.
    pub(super) fn drop_below(&mut self, start: Offset) {
        while self.batches.front().is_some_and(|oldest| oldest.last_offset() < start) {
            let oldest = self.batches.pop_front().expect("there is one");
            self.bytes -= oldest.size();
        }
    }

    /// Drops the batches that begin at `to` or later.
    pub(super) fn cut(&mut self, to: Offset) {
        while self.batches.back().is_some_and(|newest| newest.base_offset() >= to) {
            let newest = self.batches.pop_back().expect("there is one");
            self.bytes -= newest.size();
        }
    }

    /// The batches from the one that contains `from` that lie entirely below `limit`: up to `max_bytes`, but at least
    /// one. `None` if the first of them has been evicted.
    pub(super) fn read(&self, from: Offset, limit: Offset, max_bytes: u64) -> Option<Vec<RecordBatch>> {
        if self.batches.front()?.base_offset() > from {
            return None;
        }
        let first = self.index_of(from);
        let mut batches = Vec::with_capacity(NEWEST.min(self.batches.len() - first));
        let mut budget = max_bytes;
        for batch in self.batches.range(first..) {
            let fits = batch.size() <= budget || batches.is_empty();
            if batch.last_offset() >= limit || !fits {
                break;
            }
            budget = budget.saturating_sub(batch.size());
            batches.push(batch.clone());
        }
        Some(batches)
    }

    /// The batch that begins at `offset`, if it is cached.
    pub(super) fn batch_at(&self, offset: Offset) -> Option<&RecordBatch> {
        self.batches
            .get(self.index_of(offset))
            .filter(|batch| batch.base_offset() == offset)
    }

    /// The last offset and the size in bytes of each batch from the one that contains `from`. `None` if that batch has
    /// been evicted.
    pub(super) fn sizes_from(&self, from: Offset) -> Option<impl Iterator<Item = (Offset, u64)>> {
        if self.batches.front()?.base_offset() > from {
            return None;
        }
        let batches = self.batches.range(self.index_of(from)..);
        Some(batches.map(|batch| (batch.last_offset(), batch.size())))
    }

    /// The index of the batch that contains `from`, or else of the next batch. Most readers keep up, so the newest
    /// batches are checked first: a binary search would touch memory that is cold in the CPU caches.
    fn index_of(&self, from: Offset) -> usize {
        let is_before = |batch: &RecordBatch| batch.last_offset() < from;
        let len = self.batches.len();
        for index in (len.saturating_sub(NEWEST)..len).rev() {
            if is_before(&self.batches[index]) {
                return index + 1;
            }
        }
        self.batches.partition_point(is_before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::BatchBuilder;
    use crate::types::{LeaderEpoch, Timestamp};

    fn oldest_of_small_batches(max_bytes: u64) -> Offset {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(1), None, Some(b"small"), &[]);
        let batch = builder.build();
        let mut tail = Tail::new(max_bytes);
        for offset in 0..10_000 {
            tail.push(batch.stamped(Offset(offset), LeaderEpoch(0)));
        }
        tail.batches[0].base_offset()
    }

    #[test]
    fn the_number_of_small_batches_is_bounded_and_grows_with_a_large_tail() {
        assert_eq!(oldest_of_small_batches(1), Offset(9_999));
        assert_eq!(oldest_of_small_batches(1 << 20), Offset(10_000 - 4_096));
        assert_eq!(oldest_of_small_batches(8 << 20), Offset(10_000 - 8_192));
    }
}
