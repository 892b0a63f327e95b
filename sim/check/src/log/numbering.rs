//! The sequence numbers of idempotent producers.

use core::ops::Range;

use broker_core::sorted::SortedMap;
use broker_core::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};

use super::producers::had_expired;
use crate::model::mirror::{Kind, Numbered};
use crate::model::{ReplicaRef, RoleChange, Scene, grown};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::Check;

/// S1, S2, X7: the committed batches of a producer have consecutive sequence numbers, and its epoch never falls (KIP-98).
#[derive(Default)]
pub(crate) struct Sequences(Vec<Numbering>);

impl Rule for Sequences {
    const EVIDENCE: Tier = Tier::Brokers;

    fn role_changed(&mut self, _: &mut Scene<'_>, leader: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let ledger = &leader.partition.ledger;
        if let Some(lost) = ledger.versions.last().filter(|_| change.has_lost) {
            let numbering = grown(&mut self.0, leader.partition.index);
            numbering.0.clear();
            for numbered in ledger.batches[..lost.first].iter().filter_map(|batch| batch.numbered) {
                numbering.follow(numbered);
            }
        }
    }

    fn committed(&mut self, scene: &mut Scene<'_>, leader: ReplicaRef<'_>, _: LeaderEpoch, indexes: &Range<usize>) {
        let (partition, batches) = (leader.partition, &leader.partition.ledger.batches);
        let numbering = grown(&mut self.0, partition.index);
        for index in indexes.clone() {
            let Some(numbered) = batches[index].numbered else {
                continue;
            };
            // A coordinator does not number its batches.
            let flaw = numbering.follow(numbered);
            let Some((check, shape)) = flaw.filter(|(check, _)| *check == Check::X7 || !partition.is_internal) else {
                continue;
            };
            // Any sequence number is right for a leader that has lost the producer's state. An earlier leader may have
            // appended the batch.
            let previous = batches[..index]
                .iter()
                .rfind(|batch| batch.producer() == Some(numbered.producer));
            let has_forgotten = |slot: &usize| {
                previous.is_some_and(|batch| {
                    partition.began_behind(*slot, batch.base, scene.at)
                        || leader
                            .peer(*slot)
                            .may_have_compacted(batch.producer(), partition.append_time(batch))
                })
            };
            let base = batches[index].base;
            let append = partition.append_of(base, scene.at);
            if !has_forgotten(&leader.slot)
                && !partition.leaders.get(&batches[index].epoch).is_some_and(has_forgotten)
                && !append.is_some_and(|append| had_expired(scene.nodes, partition, base, append.at))
            {
                let Numbered {
                    producer, epoch, first, ..
                } = numbered;
                violation!(scene, partition, check => shape,
                    "offset {base} has producer id {producer}, producer epoch {epoch} and base sequence {first}");
            }
        }
    }
}

/// The epoch and the next sequence number of each producer in one committed log.
#[derive(Default)]
struct Numbering(SortedMap<ProducerId, (ProducerEpoch, Sequence)>);

impl Numbering {
    /// The next batch. S1 or S2 if it does not continue what its producer has in the log: a log that has nothing of it
    /// may have lost that, so that any number is right.
    fn follow(&mut self, batch: Numbered) -> Option<(Check, &'static str)> {
        let next = match self.0.get(&batch.producer()) {
            _ if !batch.is_marker() => batch.first.plus(batch.records),
            Some(&(epoch, next)) if epoch == batch.epoch => next,
            _ => Sequence(0),
        };
        let (epoch, expected) = self.0.insert(batch.producer, (batch.epoch, next))?;
        let expected = if batch.epoch == epoch { expected } else { Sequence(0) };
        let ahead = batch.first.0.wrapping_sub(expected.0);
        if batch.epoch < epoch && batch.kind != Kind::Idempotent {
            Some((Check::X7, "a partition accepted a batch of a fenced epoch"))
        } else if batch.epoch < epoch {
            Some((Check::S1, "a batch of an earlier producer epoch was committed"))
        } else if ahead == 0 || batch.is_marker() {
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
            kind: Kind::Idempotent,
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
