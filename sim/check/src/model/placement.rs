//! Where each send ended up. This is worked out at the end of a trial, when every unknown outcome has shown itself.

use broker_core::types::Offset;
use reports::record::Totals;

use crate::model::Model;
use crate::model::ledger::Committed;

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
    /// The partition and batch index of every committed batch that a producer sent, in commit order. That is nearly
    /// the order of the sends in memory.
    pub(crate) fn batches_by_commit(&self) -> Vec<(u64, usize, usize)> {
        let partitions = self
            .partitions
            .iter()
            .enumerate()
            .filter(|(_, partition)| !partition.is_internal);
        let batches = partitions.flat_map(|(index, partition)| {
            let commits = partition.ledger.commits.iter().enumerate();
            commits.map(move |(batch, commit)| (commit.at.step, index, batch))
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
        let (partition, sends) = (&self.partitions[placed.partition], &mut self.sends);
        let batch = &partition.ledger.batches[placed.batch];
        let records = &partition.ledger.records[batch.base.0 as usize..batch.next.0 as usize];
        placed.records.clear();
        for (offset, &record) in (batch.base.0..)
            .map(Offset)
            .zip(records)
            .filter(|(_, record)| record.visible)
        {
            let send = record.uid.and_then(|uid| sends.place_of(uid));
            let mut earlier = None;
            if let Some(send) = send.map(|send| &mut sends.sends[send]) {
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

    /// Gives each send that was committed and then lost the place of its loss.
    pub(crate) fn place_lost(&mut self) {
        for (index, partition) in self.partitions.iter().enumerate().filter(|(_, of)| !of.is_internal) {
            for (number, version) in partition.ledger.versions.iter().enumerate() {
                for (offset, record) in (version.base.0..).map(Offset).zip(&version.records) {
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
