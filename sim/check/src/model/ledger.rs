//! The ledger of one partition: what was committed, in the order of offsets, as no replica can change it any more.
//!
//! When a leader's high watermark first passes a batch, the batch is frozen here. It is never changed. If a new
//! leader begins without it, the batch moves to a [`Version`] together with the ruling on that loss, and what is
//! committed from then on is compared with what is true then.

use broker_core::packed_vec::PackedVec;
use broker_core::protocol::RecordBatch;
use broker_core::row;
use broker_core::types::{LeaderEpoch, Offset, ProducerId};
use codecs::CODECS;
use reports::account::Cause;
use sim_events::history::{At, SimTime};
use sim_events::steps::Steps;

use crate::model::keys::Keys;
use crate::model::mirror::{Batch, Kind, Mirror, count_below};
use crate::model::records::{Committed, Identity, Records, Stage, Uids, decode};
use crate::model::replica_set::ReplicaSet;
use crate::model::transaction_index::{Marker, Status, TransactionIndex};
use crate::model::witness::Note;
use crate::verdict::{Clause, Ruling};

/// What is committed, and what was.
#[derive(Default)]
pub(crate) struct Ledger {
    /// The committed batches, oldest first.
    pub batches: Vec<Batch>,
    /// How each of them was committed.
    pub commits: PackedVec<Commit>,
    pub records: Records,
    /// How many of the batches have been matched with their sends.
    pub placed: usize,
    /// What was committed once and is not any more.
    pub versions: Vec<Version>,
    /// The largest end that it ever had.
    pub ever_end: Offset,
    /// Its records below this offset were deleted. After a loss, new records may take lower offsets than deleted ones had.
    pub start: Offset,
    /// Every value that `start` has had.
    pub starts: Steps,
    /// When compaction first removed each record, in that order.
    pub compacted: PackedVec<(SimTime, Offset)>,
    pub identity: Identity,
    /// The keys of its records, if the partition is compacted.
    pub keys: Option<Keys>,
    pub transactions: TransactionIndex,
    /// The losses whose damage is not recorded yet.
    pub(super) newly_lost: Vec<LostBatch>,
    /// If its records carry no uids: that of the first record of each batch that a leader appended.
    pub uids: Option<Uids>,
    /// Leaders of lower epochs do not decide any more: a later one began without what they had committed.
    pub floor: LeaderEpoch,
    /// Takes what those still commit, if a later one lacked nothing: empty versions, each with the ruling on what comes into it.
    abandoned: Vec<(Version, Ruling)>,
}

pub(super) struct LostBatch {
    pub batch: Batch,
    pub ruling: Ruling,
    /// Where the log was cut, and when.
    pub cut: (Offset, SimTime),
}

/// How a batch was committed.
#[derive(Clone, Copy)]
pub(crate) struct Commit {
    /// When.
    pub at: At,
    /// The maximal ISR then: all of them had it.
    pub isr: ReplicaSet,
}

row!(struct Commit { at, isr }, plain_rows = 256);

/// Batches that were committed and then lost.
pub(crate) struct Version {
    /// How many batches of the ledger came before its first.
    pub first: usize,
    /// The offset of its first record.
    pub base: Offset,
    /// Its records below this offset had been deleted before the loss.
    pub start: Offset,
    /// Its batches.
    pub batches: Vec<Batch>,
    /// Whether each may be lost.
    pub rulings: Vec<Ruling>,
    /// Why each was lost, up to those that a deposed leader committed.
    causes: Vec<Cause>,
    pub records: Records,
    /// How the first of them were committed; later ones only by a leader that was deposed already.
    pub commits: PackedVec<Commit>,
    /// When it was lost: a leader began without it.
    pub at: At,
    /// The epoch of that leader.
    epoch: LeaderEpoch,
    /// What happened to the logs that had it.
    pub notes: Vec<Note>,
}

impl Ledger {
    /// That of a new partition, with the keys of its records if it `is_compacted`.
    pub fn of(is_compacted: bool) -> Ledger {
        Ledger {
            keys: is_compacted.then(Keys::default),
            ..Ledger::default()
        }
    }

    /// The offset after the last committed record.
    pub fn end(&self) -> Offset {
        self.batches.last().map_or(Offset::ZERO, |batch| batch.next)
    }

    /// Its end before that time.
    pub fn end_at(&self, time: SimTime) -> Offset {
        let count = self.commits.partition_point(|commit| commit.at.time < time);
        self.batches[..count].last().map_or(Offset::ZERO, |batch| batch.next)
    }

    /// Every record that was ever committed at `offset`, newest first, with the version that has it if it was lost.
    pub fn ever_at(&self, offset: Offset) -> impl Iterator<Item = (Committed, Option<&Version>)> {
        let lost = self
            .versions
            .iter()
            .rev()
            .filter_map(move |version| Some((version.at(offset)?, Some(version))));
        self.at(offset).map(|record| (record, None)).into_iter().chain(lost)
    }

    /// The record that was last committed at `offset` by that time, even if it has been lost since.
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

    /// Whether compaction has left all records of a committed batch.
    pub fn is_whole(&self, batch: &Batch) -> bool {
        !self
            .records
            .between(batch.base, batch.next)
            .any(|record| record.is_removed)
    }

    /// Whether a record that is or was committed at `offset` has been forgotten.
    pub fn has_forgotten(&self, offset: Offset) -> bool {
        self.ever_at(offset).any(|(record, _)| record.stage == Stage::Forgotten)
    }

    /// Freezes the next batch. `content` is the batch with its records; without it an earlier version may know them.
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

    /// Adds a batch to the transactions and the keys.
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
        match batch.numbered.map(|numbered| (numbered, numbered.kind)) {
            None | Some((_, Kind::Idempotent)) => settle(batch, Status::Plain),
            Some((numbered, Kind::Transactional)) => {
                self.transactions.add(index, batch, numbered);
                settle(batch, Status::Open);
            }
            Some((numbered, Kind::Marker(decision))) => {
                let (offset, epoch) = (batch.base, numbered.epoch);
                let span = self.transactions.end(
                    numbered.producer,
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

    /// The highest last stable offset that a replica may have if its log starts at `start`. It need not know the batches
    /// below that.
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

    /// Takes all batches from index `first` on out of what is committed.
    pub fn lose(&mut self, first: usize, blame: Vec<(Ruling, Cause)>, at: At, notes: Vec<Note>, epoch: LeaderEpoch) {
        let (rulings, causes): (Vec<Ruling>, Vec<Cause>) = blame.into_iter().unzip();
        let base = self.batches[first].base;
        for (batch, ruling) in self.batches[first..].iter().zip(&rulings) {
            let cut = (base, at.time);
            self.newly_lost.push(LostBatch {
                batch: batch.clone(),
                ruling: ruling.clone(),
                cut,
            });
        }
        self.versions.push(Version {
            first,
            base,
            start: self.start,
            batches: self.batches.split_off(first),
            rulings,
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
        self.placed = self.placed.min(first);
        self.set_start(at.time, self.start.min(base));
        self.compacted = self.compacted.iter().filter(|(_, offset)| *offset < base).collect();
        self.transactions = TransactionIndex::default();
        (0..first).for_each(|index| self.index(index));
        self.floor = self.floor.max(epoch);
    }

    /// A leader from outside the ISR begins, and has all that is committed so far. Its predecessor may go on without it.
    pub fn abandon(&mut self, ruling: Ruling, at: At, epoch: LeaderEpoch) {
        let version = Version {
            first: self.batches.len(),
            base: self.end(),
            start: self.start,
            batches: Vec::new(),
            rulings: Vec::new(),
            causes: Vec::new(),
            records: Records::starting_at(self.end()),
            commits: PackedVec::new(),
            at,
            epoch,
            notes: Vec::new(),
        };
        self.abandoned.push((version, ruling));
        self.floor = self.floor.max(epoch);
    }

    /// The version that the log of the deposed leader of `epoch` continues: when it was lost, and the index of its next batch.
    pub fn continued_by(&self, log: &Mirror, epoch: LeaderEpoch) -> Option<(At, usize)> {
        let continues = |next: usize| {
            let is_lost = |last| {
                log.batches()
                    .get(last)
                    .is_some_and(|batch| self.was_committed(last, batch))
            };
            log.shares(&self.batches, next) || is_lost(next - 1)
        };
        let abandoned = self.abandoned.iter().map(|(version, _)| version);
        let later = self.versions.iter().chain(abandoned).filter(|lost| lost.epoch > epoch);
        let ends = later.map(|lost| (lost.at, lost.first + lost.batches.len()));
        ends.filter(|(_, next)| continues(*next)).min()
    }

    /// A deposed leader that does not know it yet committed that batch after the loss `at`: it belongs to what was lost, under
    /// the same ruling.
    pub fn freeze_lost(&mut self, at: At, batch: Batch, content: Option<&RecordBatch>) {
        let index = self.versions.partition_point(|lost| lost.at < at);
        let abandoned = self.abandoned.iter().position(|(version, _)| version.at == at);
        let (begun, ruling) = abandoned.map(|found| self.abandoned.remove(found)).unzip();
        self.versions.splice(index..index, begun);
        let Some(version) = self.versions.get_mut(index) else {
            return;
        };
        let Some(ruling) = ruling.or_else(|| version.rulings.last().cloned()) else {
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
            ruling: ruling.clone(),
            cut,
        });
        self.ever_end = self.ever_end.max(batch.next);
        version.batches.push(batch);
        version.rulings.push(ruling);
    }

    /// Marks the records from `start` on that a cleaned batch lacks. Returns those that no replica had removed before.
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

    /// The same for a replica that still has lost records: what it removed need not be delivered, lost or not.
    pub fn cleaned_by_stale(&mut self, batch: &RecordBatch) {
        for offset in gaps(batch) {
            let lost = self.versions.iter_mut().filter_map(|version| version.at_mut(offset));
            for record in lost.chain(self.records.at_mut(offset)) {
                record.is_removed |= record.epoch == batch.leader_epoch();
            }
        }
    }

    /// Whether the batch at `index` was committed once, with all that came before it.
    pub fn was_committed(&self, index: usize, batch: &Batch) -> bool {
        self.version_with(index, batch).is_some()
    }

    fn version_with(&self, index: usize, batch: &Batch) -> Option<&Version> {
        self.versions.iter().rfind(|version| {
            let of_version = index.checked_sub(version.first).and_then(|at| version.batches.get(at));
            of_version.is_some_and(|lost| lost.chain == batch.chain)
        })
    }
}

impl Version {
    /// The record that it had at `offset`.
    pub fn at(&self, offset: Offset) -> Option<Committed> {
        self.records.at(offset)
    }

    /// The record that it had at `offset`, to mark it as observed.
    pub fn at_mut(&mut self, offset: Offset) -> Option<&mut Committed> {
        self.records.at_mut(offset)
    }

    /// How the record that it had at `offset` was committed.
    pub fn commit(&self, offset: Offset) -> Option<Commit> {
        self.commits.get(count_below(&self.batches, offset))
    }

    /// Why the record that it had at `offset` was lost.
    pub fn cause(&self, offset: Offset) -> Cause {
        let cause = self.causes.get(count_below(&self.batches, offset)).copied();
        let election = || cause_of_election(self.ruling(offset));
        cause
            .or_else(election)
            .or(self.causes.last().copied())
            .unwrap_or(Cause::Unexplained)
    }

    /// Whether the record that it had at `offset` may be lost.
    pub fn ruling(&self, offset: Offset) -> &Ruling {
        &self.rulings[count_below(&self.batches, offset).min(self.rulings.len() - 1)]
    }
}

/// The unclean election that this ruling on a loss names, if it does.
pub(super) fn cause_of_election(ruling: &Ruling) -> Option<Cause> {
    match ruling {
        Ruling::Allowed(Clause::UncleanElection, _) => Some(Cause::UncleanElection),
        Ruling::Allowed(Clause::ForcedElection, _) => Some(Cause::ForcedElection),
        _ => None,
    }
}

/// The offsets of a cleaned batch at which it has no record.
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
