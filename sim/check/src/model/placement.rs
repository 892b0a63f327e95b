//! Where each send ended up. This is worked out when every unknown outcome has shown itself: at the end of a trial, or
//! before a record is [forgotten](super::forgetting).

use broker_core::types::Offset;
use reports::record::Totals;

use crate::model::records::{Committed, Stage};
use crate::model::{Model, Partition};

/// A committed batch whose records have been matched with their sends.
#[derive(Default)]
pub(crate) struct PlacedBatch {
    /// The partition's index in the model.
    pub partition: usize,
    /// The batch's index in the ledger.
    pub batch: usize,
    /// Its visible records.
    pub records: Vec<Placed>,
}

pub(crate) struct Placed {
    pub offset: Offset,
    pub record: Committed,
    /// The index of its send; `None` if nobody sent it.
    pub send: Option<usize>,
    /// The partition and offset of an earlier copy.
    pub earlier: Option<(usize, Offset)>,
}

impl Model {
    /// The partition and batch index of the producers' batches that are not placed yet, up to each partition's `end`.
    /// They are in commit order, which is nearly the order of the sends in memory.
    pub(crate) fn batches_by_commit(&self, end: impl Fn(&Partition) -> usize) -> Vec<(u64, usize, usize)> {
        let partitions = self
            .partitions
            .iter()
            .enumerate()
            .filter(|(_, partition)| !partition.is_internal);
        let batches = partitions.flat_map(|(index, partition)| {
            let unplaced = partition.ledger.placed..end(partition);
            unplaced.map(move |batch| (partition.ledger.commits.at(batch).at.step, index, batch))
        });
        let mut batches: Vec<_> = batches.collect();
        if !self.shares.dead_letter_batches.is_empty() {
            batches.retain(|&(_, index, batch)| {
                let batch = &self.partitions[index].ledger.batches[batch];
                !self
                    .shares
                    .dead_letter_batches
                    .contains(&(index, batch.epoch, batch.base))
            });
        }
        // A stable sort merges the runs of the partitions.
        batches.sort();
        batches
    }

    /// Gives the sends of `placed.batch` their places, and fills in its records.
    pub(crate) fn place_batch(&mut self, placed: &mut PlacedBatch) {
        let ledger = &mut self.partitions[placed.partition].ledger;
        let batch = &ledger.batches[placed.batch];
        ledger.placed = placed.batch + 1;
        placed.records.clear();
        for offset in (batch.base.0..batch.next.0).map(Offset) {
            // A batch that was placed, lost and committed again is not its own duplicate.
            let record = self.partitions[placed.partition].ledger.at_mut(offset);
            let Some(record) = record.filter(|record| record.visible && record.stage == Stage::Committed) else {
                continue;
            };
            record.stage = Stage::Placed;
            let record = *record;
            let partition = &self.partitions[placed.partition];
            let sends = &mut self.sends;
            let send = record.uid.and_then(|uid| sends.place_of(uid));
            // The earlier copy may have been forgotten, or lost after it was placed.
            let is_gone = |(index, first): (usize, Offset)| {
                (index, first) == (placed.partition, offset)
                    || self.partitions[index]
                        .ledger
                        .at(first)
                        .is_none_or(|copy| copy.uid != record.uid)
            };
            let lacks_earlier_copy = match send {
                Some(send) => sends.sends.at(send).location().is_some_and(is_gone),
                None => record.uid.is_some_and(|uid| sends.has_forgotten(uid)),
            };
            if lacks_earlier_copy {
                self.forgetting.miss(partition, offset);
                continue;
            }
            let mut earlier = None;
            if let Some(send) = send.map(|send| sends.sends.at_mut(send)) {
                // If the ack was lost with a deleted topic, the producer sent the record again to its successor.
                earlier = send
                    .location()
                    .filter(|(first, _)| !self.partitions[*first].is_replaced_by(partition));
                if earlier.is_none() {
                    send.locate(placed.partition, offset);
                }
            }
            sends.totals.committed += u64::from(!record.is_probe);
            placed.records.push(Placed {
                offset,
                record,
                send,
                earlier,
            });
        }
    }

    /// Gives each send that was committed and then lost the place of its loss, and notes where uncommitted ones are.
    pub(crate) fn place_lost(&mut self) {
        for (index, partition) in self.partitions.iter_mut().enumerate().filter(|(_, of)| !of.is_internal) {
            for slot in 0..partition.replicas.len() {
                partition.keep_uncommitted(slot);
            }
            for (number, version) in partition.ledger.versions.iter().enumerate() {
                for (offset, record) in version.records.kept() {
                    if let Some(uid) = record.uid {
                        self.sends.lost.insert(uid, (index, number, offset));
                    }
                }
            }
        }
    }

    /// The counts of records without probes, and how many were acknowledged by a broker.
    pub(crate) fn totals(&self) -> (Totals, u64) {
        let totals = Totals {
            consumed: self.reads.consumed,
            ..self.sends.totals
        };
        (totals, self.sends.promised)
    }
}
