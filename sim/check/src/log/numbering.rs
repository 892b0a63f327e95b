//! The sequence numbers of idempotent producers.

use core::ops::Range;

use broker_core::sorted::SortedMap;
use broker_core::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};

use super::producers::had_expired;
use crate::model::replica_log::{Kind, ProducerInfo};
use crate::model::{Context, ReplicaRef, RoleChange, get_or_grow};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::Check;

/// S1, S2, X7: a producer's committed batches have consecutive sequence numbers, and its epoch never decreases
/// (KIP-98).
#[derive(Default)]
pub(crate) struct Sequences(Vec<Numbering>);

impl Rule for Sequences {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn role_changed(&mut self, _: &mut Context<'_>, leader: ReplicaRef<'_>, change: &RoleChange<'_>) {
        let committed_log = &leader.partition.committed_log;
        if let Some(lost) = committed_log.lost_versions.last().filter(|_| change.has_lost) {
            let numbering = get_or_grow(&mut self.0, leader.partition.index);
            numbering.0.clear();
            for producer_info in committed_log.batches[..lost.first]
                .iter()
                .filter_map(|batch| batch.producer_info)
            {
                numbering.follow(producer_info);
            }
        }
    }

    fn committed(&mut self, ctx: &mut Context<'_>, leader: ReplicaRef<'_>, _: LeaderEpoch, indexes: &Range<usize>) {
        let (partition, batches) = (leader.partition, &leader.partition.committed_log.batches);
        let numbering = get_or_grow(&mut self.0, partition.index);
        for index in indexes.clone() {
            let Some(producer_info) = batches[index].producer_info else {
                continue;
            };
            // In internal topics, check only the epoch (X7), since a coordinator's batches have no sequence numbers.
            let flaw = numbering.follow(producer_info);
            let Some((check, category)) = flaw.filter(|(check, _)| *check == Check::X7 || !partition.is_internal)
            else {
                continue;
            };
            // A leader that has lost the producer's state accepts any sequence number. The batch may have been appended
            // by an earlier leader.
            let previous = batches[..index]
                .iter()
                .rfind(|batch| batch.producer() == Some(producer_info.producer));
            let has_forgotten = |slot: &usize| {
                previous.is_some_and(|batch| {
                    partition.was_reset_past(*slot, batch.base, ctx.at)
                        || leader
                            .peer(*slot)
                            .may_have_compacted(batch.producer(), partition.append_time(batch))
                })
            };
            let base = batches[index].base;
            let append = partition.append_of(base, ctx.at);
            if !has_forgotten(&leader.slot)
                && !partition.leaders.get(&batches[index].epoch).is_some_and(has_forgotten)
                && !append.is_some_and(|append| had_expired(ctx.nodes, partition, base, append.at))
            {
                let ProducerInfo {
                    producer, epoch, first, ..
                } = producer_info;
                violation!(ctx, partition, check => category,
                    "offset {base} has producer id {producer}, producer epoch {epoch} and base sequence {first}");
            }
        }
    }
}

/// The epoch and the next sequence number of each producer in one committed log.
#[derive(Default)]
struct Numbering(SortedMap<ProducerId, (ProducerEpoch, Sequence)>);

impl Numbering {
    /// Applies the next batch, and returns the violated check if it does not continue its producer's sequence. Any
    /// number is valid for an unknown producer, since the log may have lost its batches.
    fn follow(&mut self, batch: ProducerInfo) -> Option<(Check, &'static str)> {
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
        let batch = |epoch, first, records| ProducerInfo {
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
