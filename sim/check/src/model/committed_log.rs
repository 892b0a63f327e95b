//! The committed log of one partition: every committed batch in offset order, independent of any replica.
//!
//! When a leader's high watermark first passes a batch, the batch is frozen here and never changed. If a new leader
//! starts without it, the batch moves to a [`LostVersion`] together with the classification of that loss. Later commits
//! are compared with what remains.

use broker_core::packed_vec::PackedVec;
use broker_core::protocol::RecordBatch;
use broker_core::row;
use broker_core::types::{LeaderEpoch, Offset, ProducerId};
use codecs::CODECS;
use reports::record_counts::Cause;
use sim_events::history::{At, SimTime};
use sim_events::steps::Steps;

use crate::model::keys::Keys;
use crate::model::records::{Committed, Identity, Records, Stage, Uids, decode};
use crate::model::replica_log::{Batch, Kind, ReplicaLog, count_below};
use crate::model::replica_set::ReplicaSet;
use crate::model::transaction_index::{Marker, Status, TransactionIndex};
use crate::model::witness::Note;
use crate::verdict::{Classification, Clause};

/// The batches that are committed, and those that were committed and then lost.
#[derive(Default)]
pub(crate) struct CommittedLog {
    /// The committed batches, oldest first.
    pub batches: Vec<Batch>,
    /// The commit of each batch in `batches`.
    pub commits: PackedVec<Commit>,
    pub records: Records,
    /// The number of batches that have been matched to their sends.
    pub located: usize,
    /// The parts of the log that were committed and then lost.
    pub lost_versions: Vec<LostVersion>,
    /// The highest end offset that the log ever had.
    pub ever_end: Offset,
    /// Records below this offset were deleted. After a loss, new records may get lower offsets than deleted ones had.
    pub start: Offset,
    /// Every value that `start` has had.
    pub starts: Steps,
    /// When compaction first removed each record, in time order.
    pub compacted: PackedVec<(SimTime, Offset)>,
    pub identity: Identity,
    /// The record keys, if the partition is compacted.
    pub keys: Option<Keys>,
    pub transactions: TransactionIndex,
    /// The lost batches whose consequences `assess_losses` has yet to record.
    pub(super) newly_lost: Vec<LostBatch>,
    /// For records that carry no uids: the uid of the first record of each batch that a leader appended.
    pub uids: Option<Uids>,
    /// Leaders of lower epochs can no longer commit, because a later leader started without their records.
    pub floor: LeaderEpoch,
    /// Empty lost versions, created when an uncleanly elected leader had every committed batch. They collect the
    /// batches that a deposed leader commits afterwards, and each comes with the classification for losing those.
    abandoned: Vec<(LostVersion, Classification)>,
}

pub(super) struct LostBatch {
    pub batch: Batch,
    pub class: Classification,
    /// The offset and time at which the log was cut.
    pub cut: (Offset, SimTime),
}

/// When and by which replicas a batch was committed.
#[derive(Clone, Copy)]
pub(crate) struct Commit {
    pub at: At,
    /// The maximal ISR at the time of the commit. All of its members had the batch.
    pub isr: ReplicaSet,
}

row!(struct Commit { at, isr }, plain_rows = 256);

/// Batches that were committed and then lost.
pub(crate) struct LostVersion {
    /// The index that the first lost batch had in the committed log.
    pub first: usize,
    /// The offset of the first lost record.
    pub base: Offset,
    /// Records below this offset had been deleted before the loss.
    pub start: Offset,
    pub batches: Vec<Batch>,
    /// The classification of each batch's loss.
    pub classifications: Vec<Classification>,
    /// The cause of each batch's loss. Trailing batches that a deposed leader committed have no entry.
    causes: Vec<Cause>,
    pub records: Records,
    /// The commit of each batch. Trailing batches that a deposed leader committed have no entry.
    pub commits: PackedVec<Commit>,
    /// The time of the loss, when a new leader started without these batches.
    pub at: At,
    /// The new leader's epoch.
    epoch: LeaderEpoch,
    /// The recent events of the logs that had these batches.
    pub notes: Vec<Note>,
}

impl CommittedLog {
    /// Creates the log of a new partition, which tracks record keys if it `is_compacted`.
    pub fn of(is_compacted: bool) -> CommittedLog {
        CommittedLog {
            keys: is_compacted.then(Keys::default),
            ..CommittedLog::default()
        }
    }

    /// The offset after the last committed record.
    pub fn end(&self) -> Offset {
        self.batches.last().map_or(Offset::ZERO, |batch| batch.next)
    }

    /// The end offset just before `time`.
    pub fn end_at(&self, time: SimTime) -> Offset {
        let count = self.commits.partition_point(|commit| commit.at.time < time);
        self.batches[..count].last().map_or(Offset::ZERO, |batch| batch.next)
    }

    /// Every record that was ever committed at `offset`, newest first, each with its version if it was lost.
    pub fn ever_at(&self, offset: Offset) -> impl Iterator<Item = (Committed, Option<&LostVersion>)> {
        let lost = self
            .lost_versions
            .iter()
            .rev()
            .filter_map(move |version| Some((version.at(offset)?, Some(version))));
        self.at(offset).map(|record| (record, None)).into_iter().chain(lost)
    }

    /// The record that was last committed at `offset` as of `at`, even if it has been lost since.
    pub fn held_at(&self, offset: Offset, at: At) -> Option<Committed> {
        let held = self.ever_at(offset).find(|(_, version)| {
            let (batches, commits) =
                version.map_or((&self.batches, &self.commits), |lost| (&lost.batches, &lost.commits));
            commits
                .get(count_below(batches, offset))
                .is_none_or(|commit| commit.at <= at)
        });
        Some(held?.0)
    }

    /// How many committed batches lie wholly below `offset`.
    #[inline]
    pub fn count_below(&self, offset: Offset) -> usize {
        count_below(&self.batches, offset)
    }

    /// The committed record at `offset`.
    pub fn at(&self, offset: Offset) -> Option<Committed> {
        self.records.at(offset)
    }

    /// The committed record at `offset`, to mark it as observed.
    #[inline]
    pub fn at_mut(&mut self, offset: Offset) -> Option<&mut Committed> {
        self.records.at_mut(offset)
    }

    /// Whether compaction has removed none of a committed batch's records.
    pub fn is_intact(&self, batch: &Batch) -> bool {
        !self
            .records
            .between(batch.base, batch.next)
            .any(|record| record.is_removed)
    }

    /// Whether the model has dropped, to save memory, a record that is or was committed at `offset`.
    pub fn has_forgotten(&self, offset: Offset) -> bool {
        self.ever_at(offset).any(|(record, _)| record.stage == Stage::Forgotten)
    }

    /// Appends the next committed batch. `content` is the full batch with its records. If the batch was committed and
    /// lost before, the records are taken from the lost version instead.
    pub fn freeze(&mut self, batch: Batch, commit: Commit, content: Option<&RecordBatch>) {
        let mut records = core::mem::take(&mut self.records);
        records.append(&batch, |records| {
            match (self.version_with(self.batches.len(), &batch), content) {
                (Some(version), _) => records.extend(version.records.between(batch.base, batch.next)),
                (None, Some(content)) => decode(content, self.uids.as_ref(), self.identity, records),
                (None, None) => {}
            }
        });
        self.records = records;
        if let Some(keys) = &mut self.keys {
            keys.read(batch.chain, content);
            keys.commit(batch.chain);
        }
        self.ever_end = self.ever_end.max(batch.next);
        self.batches.push(batch);
        self.commits.push(commit);
        self.index(self.batches.len() - 1);
    }

    /// Adds a batch to the transaction and key indexes.
    #[inline]
    fn index(&mut self, index: usize) {
        let batch = &self.batches[index];
        let mut settle = |batch: &Batch, status: Status| {
            if status != Status::Plain {
                for offset in (batch.base.0..batch.next.0).map(Offset) {
                    self.records
                        .at_mut(offset)
                        .expect("transactional records are kept")
                        .status = status;
                }
            }
            if let Some(keys) = self.keys.as_mut().filter(|_| status.is_effective()) {
                keys.publish(batch);
            }
        };
        match batch
            .producer_info
            .map(|producer_info| (producer_info, producer_info.kind))
        {
            None | Some((_, Kind::Idempotent)) => settle(batch, Status::Plain),
            Some((producer_info, Kind::Transactional)) => {
                self.transactions.add(index, batch, producer_info);
                settle(batch, Status::Open);
            }
            Some((producer_info, Kind::Marker(decision))) => {
                let (offset, epoch) = (batch.base, producer_info.epoch);
                let span = self.transactions.end(
                    producer_info.producer,
                    Marker {
                        offset,
                        epoch,
                        decision,
                    },
                );
                for index in span.into_iter().flat_map(|span| &span.batches) {
                    settle(&self.batches[*index], Status::Ended(decision));
                }
            }
        }
    }

    /// The highest last stable offset that a replica may have if its log starts at `start`. The replica need not know
    /// about earlier batches.
    pub fn stable_end(&self, start: Offset) -> Offset {
        let firsts = self.transactions.open().filter_map(|span| {
            let mut batches = span.batches.iter().map(|index| &self.batches[*index]);
            Some(batches.find(|batch| batch.next > start)?.base.max(start))
        });
        firsts.fold(self.end(), Offset::min)
    }

    /// The idempotent producer of the committed record at `offset`.
    pub fn producer_at(&self, offset: Offset) -> Option<ProducerId> {
        self.batches.get(self.count_below(offset))?.producer()
    }

    /// Every committed marker of a producer, oldest first.
    pub fn markers_of(&self, producer: ProducerId) -> &[Marker] {
        self.transactions.markers(producer, self.end())
    }

    pub fn set_start(&mut self, now: SimTime, start: Offset) {
        self.start = start;
        self.starts.set(now, start.0);
    }

    /// Moves all batches from index `first` on to a new lost version.
    pub fn lose(
        &mut self,
        first: usize,
        blame: Vec<(Classification, Cause)>,
        at: At,
        notes: Vec<Note>,
        epoch: LeaderEpoch,
    ) {
        let (classifications, causes): (Vec<Classification>, Vec<Cause>) = blame.into_iter().unzip();
        let base = self.batches[first].base;
        for (batch, class) in self.batches[first..].iter().zip(&classifications) {
            let cut = (base, at.time);
            self.newly_lost.push(LostBatch {
                batch: batch.clone(),
                class: class.clone(),
                cut,
            });
        }
        self.lost_versions.push(LostVersion {
            first,
            base,
            start: self.start,
            batches: self.batches.split_off(first),
            classifications,
            causes,
            records: self.records.split_off(base),
            commits: self.commits.split_off(first),
            at,
            epoch,
            notes,
        });
        if let Some(keys) = &mut self.keys {
            keys.lose(base);
        }
        self.located = self.located.min(first);
        self.set_start(at.time, self.start.min(base));
        self.compacted = self.compacted.iter().filter(|(_, offset)| *offset < base).collect();
        self.transactions = TransactionIndex::default();
        (0..first).for_each(|index| self.index(index));
        self.floor = self.floor.max(epoch);
    }

    /// Records that a leader from outside the ISR started with everything committed so far. Its predecessor may still
    /// commit batches that the new leader lacks.
    pub fn abandon(&mut self, class: Classification, at: At, epoch: LeaderEpoch) {
        let version = LostVersion {
            first: self.batches.len(),
            base: self.end(),
            start: self.start,
            batches: Vec::new(),
            classifications: Vec::new(),
            causes: Vec::new(),
            records: Records::starting_at(self.end()),
            commits: PackedVec::new(),
            at,
            epoch,
            notes: Vec::new(),
        };
        self.abandoned.push((version, class));
        self.floor = self.floor.max(epoch);
    }

    /// Finds the lost version that the log of the deposed leader of `epoch` continues. Returns the time of the loss and
    /// the index of the version's next batch.
    pub fn continued_by(&self, log: &ReplicaLog, epoch: LeaderEpoch) -> Option<(At, usize)> {
        let continues = |next: usize| {
            let is_lost = |last| {
                log.batches()
                    .get(last)
                    .is_some_and(|batch| self.was_committed(last, batch))
            };
            log.shares(&self.batches, next) || is_lost(next - 1)
        };
        let abandoned = self.abandoned.iter().map(|(version, _)| version);
        let later = self
            .lost_versions
            .iter()
            .chain(abandoned)
            .filter(|lost| lost.epoch > epoch);
        let ends = later.map(|lost| (lost.at, lost.first + lost.batches.len()));
        ends.filter(|(_, next)| continues(*next)).min()
    }

    /// Adds a batch that a deposed leader committed after the loss at `at` to that loss's version, with the same
    /// classification.
    pub fn freeze_lost(&mut self, at: At, batch: Batch, content: Option<&RecordBatch>) {
        let index = self.lost_versions.partition_point(|lost| lost.at < at);
        let abandoned = self.abandoned.iter().position(|(version, _)| version.at == at);
        let (begun, class) = abandoned.map(|found| self.abandoned.remove(found)).unzip();
        self.lost_versions.splice(index..index, begun);
        let Some(version) = self.lost_versions.get_mut(index) else {
            return;
        };
        let Some(class) = class.or_else(|| version.classifications.last().cloned()) else {
            return;
        };
        version.records.append(&batch, |records| {
            if let Some(content) = content {
                decode(content, self.uids.as_ref(), self.identity, records);
            }
        });
        if let Some(keys) = &mut self.keys {
            keys.read(batch.chain, content);
        }
        let cut = (version.base, at.time);
        self.newly_lost.push(LostBatch {
            batch: batch.clone(),
            class: class.clone(),
            cut,
        });
        self.ever_end = self.ever_end.max(batch.next);
        version.batches.push(batch);
        version.classifications.push(class);
    }

    /// Marks the records from `start` on that a cleaned batch lacks as removed. Returns those that no replica had
    /// removed before.
    pub fn compact(&mut self, now: SimTime, batch: &RecordBatch, start: Offset) -> Vec<Offset> {
        let mut removed = gaps(batch);
        removed.retain(|offset| {
            let record = self.at_mut(*offset).filter(|record| *offset >= start && record.visible);
            record.is_some_and(|record| !core::mem::replace(&mut record.is_removed, true))
        });
        for offset in &removed {
            self.compacted.push((now, *offset));
        }
        removed
    }

    /// Like `compact`, for a replica that still holds lost records. Consumers need not receive the records that it
    /// removed, whether they are committed or lost.
    pub fn cleaned_by_stale(&mut self, batch: &RecordBatch) {
        for offset in gaps(batch) {
            let lost = self
                .lost_versions
                .iter_mut()
                .filter_map(|version| version.at_mut(offset));
            for record in lost.chain(self.records.at_mut(offset)) {
                record.is_removed |= record.epoch == batch.leader_epoch();
            }
        }
    }

    /// Whether this batch was committed at `index` and then lost, with the same batches before it.
    pub fn was_committed(&self, index: usize, batch: &Batch) -> bool {
        self.version_with(index, batch).is_some()
    }

    fn version_with(&self, index: usize, batch: &Batch) -> Option<&LostVersion> {
        self.lost_versions.iter().rfind(|version| {
            let of_version = index.checked_sub(version.first).and_then(|at| version.batches.get(at));
            of_version.is_some_and(|lost| lost.chain == batch.chain)
        })
    }
}

impl LostVersion {
    /// The lost record at `offset`.
    pub fn at(&self, offset: Offset) -> Option<Committed> {
        self.records.at(offset)
    }

    /// The lost record at `offset`, to mark it as observed.
    pub fn at_mut(&mut self, offset: Offset) -> Option<&mut Committed> {
        self.records.at_mut(offset)
    }

    /// The commit of the lost record at `offset`.
    pub fn commit(&self, offset: Offset) -> Option<Commit> {
        self.commits.get(count_below(&self.batches, offset))
    }

    /// Why the record at `offset` was lost.
    pub fn cause(&self, offset: Offset) -> Cause {
        let cause = self.causes.get(count_below(&self.batches, offset)).copied();
        let election = || cause_of_election(self.class(offset));
        cause
            .or_else(election)
            .or(self.causes.last().copied())
            .unwrap_or(Cause::Unexplained)
    }

    /// The classification of the loss of the record at `offset`.
    pub fn class(&self, offset: Offset) -> &Classification {
        &self.classifications[count_below(&self.batches, offset).min(self.classifications.len() - 1)]
    }
}

/// The kind of unclean election that a loss's classification names, if any.
pub(super) fn cause_of_election(class: &Classification) -> Option<Cause> {
    match class {
        Classification::Allowed(Clause::UncleanElection, _) => Some(Cause::UncleanElection),
        Classification::Allowed(Clause::ForcedElection, _) => Some(Cause::ForcedElection),
        _ => None,
    }
}

/// The offsets in a cleaned batch that have no record.
fn gaps(batch: &RecordBatch) -> Vec<Offset> {
    let plain = batch.decompressed(CODECS);
    let mut left = plain
        .iter()
        .flat_map(RecordBatch::views)
        .map_while(Result::ok)
        .peekable();
    let offsets = (batch.base_offset().0..batch.next_offset().0).map(Offset);
    offsets
        .filter(|offset| left.next_if(|record| record.offset == *offset).is_none())
        .collect()
}
