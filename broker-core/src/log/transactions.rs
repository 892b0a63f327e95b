//! The transactions of a log: the last stable offset, and the index of aborted transactions (KIP-98; Kafka
//! `ProducerStateManager` and `TransactionIndex`).
//!
//! Like the producer state, all of this is derived from the batches. Kafka has a transaction index file per segment.
//! Here the segment's index identifies the markers, and recovery replays it.

use alloc::collections::VecDeque;
use core::ops::Range;

use super::Log;
use super::producer_state::{ProducerBatch, ProducerStates};
use super::segment::index_of;
use crate::protocol::RecordBatch;
use crate::sorted::SortedSet;
use crate::types::{Offset, ProducerId};

/// An entry of the index of aborted transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AbortedTxn {
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The offset of the abort marker.
    pub last_offset: Offset,
    /// No transaction that ends later starts below this offset.
    pub last_stable_offset: Offset,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// The first offsets of the open transactions in the producer state.
    open: SortedSet<Offset>,
    /// The first offset and the marker offset of completed transactions that may still be truncated, ordered by marker.
    unreplicated: VecDeque<(Offset, Offset)>,
    /// Ordered by marker. An entry stays for as long as its marker does.
    aborted: VecDeque<AbortedTxn>,
}

impl Transactions {
    /// Applies a transactional batch. Must be called before `producers` is updated with it. A marker without an open
    /// transaction is ignored.
    pub(super) fn track(&mut self, batch: &ProducerBatch, producers: &ProducerStates) {
        let entry = producers.get(batch.producer_id);
        match (entry.and_then(|entry| entry.current_txn_first_offset()), batch.marker) {
            (None, None) if !batch.is_control => {
                self.open.insert(batch.base_offset);
            }
            (Some(first_offset), Some(marker)) => {
                self.open.remove(&first_offset);
                self.unreplicated.push_back((first_offset, batch.last_offset));
                if !marker.committed {
                    self.aborted.push_back(AbortedTxn {
                        producer_id: batch.producer_id,
                        first_offset,
                        last_offset: batch.last_offset,
                        last_stable_offset: self.open.first().copied().unwrap_or(batch.last_offset.next()),
                    });
                }
            }
            _ => {}
        }
    }

    /// Resets the state to a log that ends at `end` with these producers, after a truncation or at the start of
    /// recovery.
    pub(super) fn reset(&mut self, end: Offset, producers: &ProducerStates) {
        self.open = producers.open_transactions().map(|(_, first)| first).collect();
        self.unreplicated.retain(|(_, marker)| *marker < end);
        self.aborted.retain(|aborted| aborted.last_offset < end);
    }

    /// Drops the aborted transactions whose markers were deleted with the segments below `base`.
    pub(super) fn deleted_below(&mut self, base: Offset) {
        self.aborted.drain(..self.aborted_below(base));
    }

    /// Drops the aborted transactions whose markers the cleaner removed when it reduced `offsets` to `batches`. A
    /// consumer that was told of such a transaction would never see its marker, and would skip everything that the
    /// producer wrote later.
    pub(super) fn cleaned(&mut self, offsets: Range<Offset>, batches: &[RecordBatch]) {
        let has_marker = |offset: Offset| {
            let found = batches.binary_search_by_key(&offset, RecordBatch::base_offset);
            found.is_ok_and(|index| batches[index].count() > 0)
        };
        self.aborted
            .retain(|aborted| !offsets.contains(&aborted.last_offset) || has_marker(aborted.last_offset));
    }

    /// How many aborted transactions have their marker below `offset`.
    fn aborted_below(&self, offset: Offset) -> usize {
        self.aborted.partition_point(|aborted| aborted.last_offset < offset)
    }
}

impl Log {
    /// Where `read_committed` consumers stop: at the first transaction that is open, or whose marker is not below the high
    /// watermark yet. It lies between the log's start and the high watermark.
    #[inline]
    pub fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let Transactions { open, unreplicated, .. } = &self.transactions;
        if open.is_empty() && unreplicated.is_empty() {
            return high_watermark;
        }
        let newest_first = unreplicated.iter().rev();
        let unreplicated = newest_first.take_while(|(_, marker)| *marker >= high_watermark);
        let first_unstable = unreplicated.map(|(first, _)| first).chain(open.first()).min();
        first_unstable.map_or(high_watermark, |first| self.start.max(*first).min(high_watermark))
    }

    /// Forgets the completed transactions below the high watermark. That is safe because the high watermark only falls
    /// if the log is truncated below it.
    #[inline]
    pub fn on_high_watermark(&mut self, high_watermark: Offset) {
        let unreplicated = &mut self.transactions.unreplicated;
        while unreplicated.front().is_some_and(|(_, marker)| *marker < high_watermark) {
            unreplicated.pop_front();
        }
    }

    /// The aborted transactions that overlap these offsets, ordered by marker.
    pub fn aborted_transactions(&self, offsets: Range<Offset>) -> impl Iterator<Item = AbortedTxn> + '_ {
        let from = self.transactions.aborted_below(offsets.start);
        let mut is_complete = false;
        let candidates = self.transactions.aborted.range(from..).copied();
        candidates
            .take_while(move |aborted| !core::mem::replace(&mut is_complete, aborted.last_stable_offset >= offsets.end))
            .filter(move |aborted| aborted.first_offset < offsets.end)
    }

    /// The offset after the batch that holds `offset`, if that batch is known without reading an index.
    pub(crate) fn end_of_batch(&self, offset: Offset) -> Option<Offset> {
        let batches = self.batches_in(&self.segments[self.segment_of(offset)])?;
        Some(batches.get(index_of(batches, offset))?.last_offset.next())
    }
}
