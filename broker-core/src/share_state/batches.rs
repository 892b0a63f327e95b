//! Merges the states of offset ranges (Kafka's `PersisterStateBatchCombiner`).
//!
//! Writes may arrive in any order. Where two overlap, the higher delivery count wins, then the higher state number.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::protocol::StateBatch;
use crate::types::Offset;

/// State batches, keyed by first offset. Invariant: none overlap, and adjacent batches differ in state or delivery
/// count.
#[derive(Clone, Default)]
pub(super) struct Batches(BTreeMap<Offset, StateBatch>);

impl Batches {
    /// Adds `batches`, and drops everything before `start_offset`.
    pub fn combine(&mut self, batches: &[StateBatch], start_offset: Option<Offset>) {
        for batch in batches {
            // Exclude offset `i64::MAX`, which no log reaches, so that the offset after a batch cannot overflow.
            let last_offset = batch.last_offset.min(Offset(i64::MAX - 1));
            if batch.first_offset <= last_offset {
                self.add(StateBatch { last_offset, ..*batch });
            }
        }
        let Some(start_offset) = start_offset else { return };
        self.split_at(start_offset);
        while let Some(first) = self.0.first_entry().filter(|first| *first.key() < start_offset) {
            first.remove();
        }
    }

    pub fn to_vec(&self) -> Vec<StateBatch> {
        self.0.values().copied().collect()
    }

    fn add(&mut self, new: StateBatch) {
        let end = new.last_offset.next();
        self.split_at(new.first_offset);
        self.split_at(end);
        let mut first_offset = new.first_offset;
        while first_offset < end {
            let chunk = match self.0.remove(&first_offset) {
                Some(old) if (old.delivery_count, old.state) > (new.delivery_count, new.state) => old,
                Some(old) => StateBatch {
                    first_offset,
                    last_offset: old.last_offset,
                    ..new
                },
                None => {
                    let next = self.0.range(first_offset..end).next();
                    let last_offset = next.map_or(end, |(offset, _)| *offset).plus(-1);
                    StateBatch {
                        first_offset,
                        last_offset,
                        ..new
                    }
                }
            };
            self.insert(chunk);
            first_offset = chunk.last_offset.next();
        }
        if let Some(successor) = self.0.remove(&end) {
            self.insert(successor);
        }
    }

    /// Inserts a batch into a gap, merging it with its predecessor if possible.
    fn insert(&mut self, batch: StateBatch) {
        if let Some((_, previous)) = self.0.range_mut(..batch.first_offset).next_back()
            && previous.last_offset.next() == batch.first_offset
            && (previous.delivery_count, previous.state) == (batch.delivery_count, batch.state)
        {
            previous.last_offset = batch.last_offset;
        } else {
            self.0.insert(batch.first_offset, batch);
        }
    }

    fn split_at(&mut self, first_offset: Offset) {
        if let Some((_, head)) = self.0.range_mut(..first_offset).next_back()
            && head.last_offset >= first_offset
        {
            let tail = StateBatch { first_offset, ..*head };
            head.last_offset = first_offset.plus(-1);
            self.0.insert(first_offset, tail);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::RecordState;
    use crate::random::Random;

    #[test]
    fn each_offset_keeps_its_highest_count_and_state_in_the_fewest_batches() {
        let mut rng = Random::new(1, "batches");
        for _ in 0..200 {
            let mut batches = Batches::default();
            let mut expected = [None; 32];
            for start in 0..10 {
                let first = rng.below(24) as usize;
                let last = first + rng.below(8) as usize;
                let batch = StateBatch {
                    first_offset: Offset(first as i64),
                    last_offset: Offset(last as i64),
                    state: RecordState::ALL[2 * rng.below(3) as usize],
                    delivery_count: rng.below(2) as u16,
                };
                batches.combine(&[batch], Some(Offset(start as i64)));
                for record in &mut expected[first..=last] {
                    *record = (*record).max(Some((batch.delivery_count, batch.state)));
                }
                expected[..start].fill(None);
                let mut actual = [None; 32];
                for batch in batches.to_vec() {
                    let range = batch.first_offset.0 as usize..=batch.last_offset.0 as usize;
                    actual[range].fill(Some((batch.delivery_count, batch.state)));
                }
                assert_eq!(actual, expected);
                let runs = expected.chunk_by(PartialEq::eq).filter(|run| run[0].is_some());
                assert_eq!(batches.0.len(), runs.count());
            }
        }
    }
}
