//! Whether idempotent producers' sequence numbers go on along a log: S1 and S2.

use broker_core::sorted::SortedMap;
use broker_core::types::{ProducerEpoch, ProducerId, Sequence};

use crate::model::mirror::Numbered;
use crate::verdict::Check;

/// How far each producer is in one committed log.
#[derive(Default)]
pub(crate) struct Numbering(SortedMap<ProducerId, (ProducerEpoch, Sequence)>);

impl Numbering {
    /// That of a log with these batches.
    pub fn replay(batches: impl Iterator<Item = Numbered>) -> Numbering {
        let mut numbering = Numbering::default();
        for batch in batches {
            let _known = numbering.follow(batch);
        }
        numbering
    }

    /// Any number is right for the next batch of this producer.
    pub fn forget(&mut self, producer: ProducerId) {
        self.0.remove(&producer);
    }

    /// The next batch. S1 or S2 if it does not continue what its producer has in the log: a log that has nothing of it
    /// may have lost that, so that any number is right.
    pub fn follow(&mut self, batch: Numbered) -> Option<(Check, &'static str)> {
        let next = (batch.epoch, batch.first.plus(batch.records));
        let (epoch, expected) = self.0.insert(batch.producer, next)?;
        let expected = if batch.epoch == epoch { expected } else { Sequence(0) };
        let ahead = batch.first.0.wrapping_sub(expected.0);
        if batch.epoch < epoch {
            Some((Check::S1, "a batch of an earlier producer epoch was committed"))
        } else if ahead == 0 {
            None
        } else if ahead < 0 && batch.epoch == epoch {
            Some((Check::S2, "a sequence number of a producer was committed twice"))
        } else {
            Some((Check::S1, "the sequence numbers of a producer have a gap"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_go_on_in_an_epoch_and_begin_anew_in_the_next() {
        let batch = |epoch, first, records| Numbered {
            producer: ProducerId(7),
            epoch: ProducerEpoch(epoch),
            first: Sequence(first),
            records,
        };
        for (name, batches, expected) in [
            ("consecutive", vec![(0, 0, 3), (0, 3, 1), (0, 4, 1)], None),
            ("the log has lost what came before", vec![(2, 17, 3), (2, 20, 1)], None),
            ("a new epoch", vec![(0, 0, 3), (1, 0, 1), (1, 1, 1)], None),
            ("over the largest number", vec![(0, i32::MAX - 1, 3), (0, 1, 1)], None),
            ("a gap", vec![(0, 0, 3), (0, 4, 1)], Some(Check::S1)),
            (
                "a gap at the beginning of an epoch",
                vec![(0, 0, 3), (1, 1, 1)],
                Some(Check::S1),
            ),
            ("an epoch that has ended", vec![(1, 0, 3), (0, 3, 1)], Some(Check::S1)),
            ("twice", vec![(0, 0, 3), (0, 0, 3)], Some(Check::S2)),
            ("partly twice", vec![(0, 0, 3), (0, 2, 3)], Some(Check::S2)),
        ] {
            let mut numbering = Numbering::default();
            let found = batches.into_iter().filter_map(|(epoch, first, records)| {
                let found = numbering.follow(batch(epoch, first, records));
                found.map(|(check, _)| check)
            });
            assert_eq!(found.last(), expected, "{name}");
        }
    }
}
