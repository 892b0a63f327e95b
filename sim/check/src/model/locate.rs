//! Locates each send in the committed logs. This happens once all unknown outcomes are resolved: at the end of a trial,
//! or before a record is [forgotten](super::forgetting).

use broker_core::types::Offset;
use reports::record::Totals;

use crate::model::records::{Committed, Stage};
use crate::model::{Model, Partition};

/// A committed batch whose records have been matched with their sends.
#[derive(Default)]
pub(crate) struct LocatedBatch {
    /// The partition's index in the model.
    pub partition: usize,
    /// The batch's index in the committed log.
    pub batch: usize,
    /// The batch's visible records.
    pub records: Vec<LocatedRecord>,
}

pub(crate) struct LocatedRecord {
    pub offset: Offset,
    pub record: Committed,
    /// The index of the record's send. `None` if nobody sent it.
    pub send: Option<usize>,
    /// The partition and offset of an earlier copy.
    pub earlier: Option<(usize, Offset)>,
}

impl Model {
    /// The producers' batches that have not been located yet, up to each partition's `end`, as (commit step, partition
    /// index, batch index). They are in commit order, which is nearly the order of the sends in memory.
    pub(crate) fn batches_by_commit(&self, end: impl Fn(&Partition) -> usize) -> Vec<(u64, usize, usize)> {
        let partitions = self
            .partitions
            .iter()
            .enumerate()
            .filter(|(_, partition)| !partition.is_internal);
        let batches = partitions.flat_map(|(index, partition)| {
            let unlocated = partition.committed_log.located..end(partition);
            unlocated.map(move |batch| (partition.committed_log.commits.at(batch).at.step, index, batch))
        });
        let mut batches: Vec<_> = batches.collect();
        if !self.shares.dead_letter_batches.is_empty() {
            batches.retain(|&(_, index, batch)| {
                let batch = &self.partitions[index].committed_log.batches[batch];
                !self
                    .shares
                    .dead_letter_batches
                    .contains(&(index, batch.epoch, batch.base))
            });
        }
        // The stable sort is fast here, because it merges the partitions' already sorted runs.
        batches.sort();
        batches
    }

    /// Records the location of each send in `located.batch`, and fills in `located.records`.
    pub(crate) fn locate_batch(&mut self, located: &mut LocatedBatch) {
        let committed_log = &mut self.partitions[located.partition].committed_log;
        let batch = &committed_log.batches[located.batch];
        committed_log.located = located.batch + 1;
        located.records.clear();
        for offset in (batch.base.0..batch.next.0).map(Offset) {
            // Skip records that are already located: a batch that was lost and committed again is not its own
            // duplicate.
            let record = self.partitions[located.partition].committed_log.at_mut(offset);
            let Some(record) = record.filter(|record| record.visible && record.stage == Stage::Committed) else {
                continue;
            };
            record.stage = Stage::Located;
            let record = *record;
            let partition = &self.partitions[located.partition];
            let sends = &mut self.sends;
            let send = record.uid.and_then(|uid| sends.index_of(uid));
            // The earlier copy may have been forgotten, or lost after it was located.
            let is_gone = |(index, first): (usize, Offset)| {
                (index, first) == (located.partition, offset)
                    || self.partitions[index]
                        .committed_log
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
                // A copy in a deleted topic is no duplicate: if its ack was lost, the producer resent the record to the
                // recreated topic.
                earlier = send
                    .location()
                    .filter(|(first, _)| !self.partitions[*first].is_replaced_by(partition));
                if earlier.is_none() {
                    send.locate(located.partition, offset);
                }
            }
            sends.totals.committed += u64::from(!record.is_probe);
            located.records.push(LocatedRecord {
                offset,
                record,
                send,
                earlier,
            });
        }
    }

    /// Records where each committed and then lost send used to be, and saves the uncommitted records.
    pub(crate) fn locate_lost(&mut self) {
        for (index, partition) in self.partitions.iter_mut().enumerate().filter(|(_, of)| !of.is_internal) {
            for slot in 0..partition.replicas.len() {
                partition.keep_uncommitted(slot);
            }
            for (number, version) in partition.committed_log.lost_versions.iter().enumerate() {
                for (offset, record) in version.records.kept() {
                    if let Some(uid) = record.uid {
                        self.sends.lost.insert(uid, (index, number, offset));
                    }
                }
            }
        }
    }

    /// The record totals without probes, and the number of records that a broker acknowledged.
    pub(crate) fn totals(&self) -> (Totals, u64) {
        let totals = Totals {
            consumed: self.reads.consumed,
            ..self.sends.totals
        };
        (totals, self.sends.guaranteed)
    }
}
