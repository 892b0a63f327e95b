//! The outline of one replica's log, kept from the facts that its node states.

use core::ops::{Deref, Range};
use std::collections::VecDeque;
use std::sync::Arc;

use broker_core::protocol::RecordBatch;
use broker_core::sorted::partition_point_near_end;
use broker_core::trace::LogRecovered;
use broker_core::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use sim_events::history::{Decision, SimTime};
use sim_events::words;

use crate::model::format;

#[cfg(test)]
mod tests;

/// A batch without its records. A long trial has millions, so the ledger and the replicas that agree share each one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Batch(Arc<Outline>);

impl Deref for Batch {
    type Target = Outline;

    #[inline]
    fn deref(&self) -> &Outline {
        &self.0
    }
}

/// What is known of a [`Batch`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Outline {
    /// The offset of its first record.
    pub base: Offset,
    /// The offset after its last record.
    pub next: Offset,
    /// The epoch of the leader that appended it.
    pub epoch: LeaderEpoch,
    /// Names its content: computed here, whatever its header says.
    pub crc: u32,
    /// Its idempotent producer, and how that numbered it.
    pub numbered: Option<Numbered>,
    /// The largest timestamp of its records.
    pub timestamp: Timestamp,
    /// In bytes.
    pub size: u32,
    /// Names it together with all batches before it: two logs with the same chain at the same index have the same
    /// batches up to there. So whole prefixes are compared in one step.
    pub chain: u64,
}

impl Outline {
    /// Its chain behind a batch with the chain `before`.
    #[inline]
    fn chain_behind(&self, before: u64) -> u64 {
        let content = (self.epoch.0 as u64) << 32 | u64::from(self.crc);
        mix(mix(mix(before, self.base.0 as u64), self.next.0 as u64), content)
    }
}

impl Batch {
    /// `batch` behind a batch with the chain `before`.
    pub fn behind(before: u64, batch: &RecordBatch) -> Batch {
        let outline = Outline {
            base: batch.base_offset(),
            next: batch.next_offset(),
            epoch: batch.leader_epoch(),
            crc: format::content(batch.bytes()),
            numbered: Numbered::of(batch),
            timestamp: batch.max_timestamp(),
            size: batch.size() as u32,
            chain: 0,
        };
        Batch::of(outline, before)
    }

    /// The same batch behind another.
    #[inline]
    fn moved_behind(self, before: u64) -> Batch {
        let chain = self.chain_behind(before);
        if chain == self.chain {
            return self;
        }
        Batch(Arc::new(Outline { chain, ..*self.0 }))
    }

    /// A batch with this outline behind a batch with the chain `before`.
    pub(super) fn of(outline: Outline, before: u64) -> Batch {
        let chain = outline.chain_behind(before);
        Batch(Arc::new(Outline { chain, ..outline }))
    }

    /// One batch that stands for a log from its start up to the end of this one.
    pub(super) fn as_prefix(&self) -> Batch {
        Batch(Arc::new(Outline {
            base: Offset::ZERO,
            ..*self.0
        }))
    }

    /// Its idempotent producer.
    pub fn producer(&self) -> Option<ProducerId> {
        self.numbered.map(|numbered| numbered.producer)
    }

    /// Whether it has records of this producer, and is no marker.
    pub fn is_sent_by(&self, producer: ProducerId) -> bool {
        self.numbered
            .is_some_and(|numbered| numbered.producer() == producer && !numbered.is_marker())
    }

    /// The same offsets, epoch and content, whatever came before.
    pub fn same(&self, other: &Batch) -> bool {
        (self.base, self.next, self.epoch, self.crc) == (other.base, other.next, other.epoch, other.crc)
    }
}

/// A batch that a restart found.
#[derive(Clone)]
pub(crate) enum Found<'a> {
    /// It was read.
    Read(&'a RecordBatch),
    /// An index speaks of it. So it is the one that was written, with its records if they are still kept.
    Known(Batch, Option<RecordBatch>),
}

impl Found<'_> {
    /// The offset of its first record.
    pub fn base_offset(&self) -> Offset {
        match self {
            Found::Read(batch) => batch.base_offset(),
            Found::Known(batch, _) => batch.base,
        }
    }

    /// The offset after its last record.
    pub fn next_offset(&self) -> Offset {
        match self {
            Found::Read(batch) => batch.next_offset(),
            Found::Known(batch, _) => batch.next,
        }
    }
}

/// A batch as its idempotent producer numbered it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
// Without its padding, each batch's outline fits an allocation of 80 bytes instead of 96.
#[repr(Rust, packed(4))]
pub(crate) struct Numbered {
    /// Who.
    pub producer: ProducerId,
    /// In which epoch.
    pub epoch: ProducerEpoch,
    /// The number of its first record.
    pub first: Sequence,
    /// How many it has.
    pub records: i32,
    pub kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Idempotent,
    Transactional,
    /// It has no sequence numbers.
    Marker(Decision),
}

impl Numbered {
    /// The numbers of a batch; none of a producer without idempotence, and of a control batch that is no marker.
    pub fn of(batch: &RecordBatch) -> Option<Numbered> {
        let kind = match batch.is_transactional() {
            _ if batch.producer_id() < ProducerId(0) => return None,
            _ if batch.is_control() => Kind::Marker(Decision::of(batch.end_txn_marker()?)),
            true => Kind::Transactional,
            false => Kind::Idempotent,
        };
        Some(Numbered {
            producer: batch.producer_id(),
            epoch: batch.producer_epoch(),
            first: batch.base_sequence(),
            records: batch.count(),
            kind,
        })
    }

    /// A packed field cannot be borrowed, as comparing it would.
    pub fn producer(&self) -> ProducerId {
        self.producer
    }

    pub fn is_marker(&self) -> bool {
        matches!(self.kind, Kind::Marker(_))
    }
}

/// A batch for people: its offsets and its epoch.
pub(crate) fn span(batch: &RecordBatch) -> String {
    let (first, last, epoch) = (batch.base_offset(), batch.last_offset(), batch.leader_epoch());
    format!("{} (leader epoch {epoch})", words::offsets(first, last))
}

/// The round of a multiplicative hash, with the high half folded back so that every bit counts.
fn mix(state: u64, part: u64) -> u64 {
    let product = (state.rotate_left(23) ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ product >> 32
}

/// The chain at the end of `batches`.
pub(crate) fn chain(batches: &[Batch]) -> u64 {
    batches.last().map_or(0, |batch| batch.chain)
}

/// The batches of `written` that the cleaner made this one of; none if it is as it was written.
pub(crate) fn originals<'a>(written: &'a [Batch], cleaned: &RecordBatch) -> Option<&'a [Batch]> {
    let first = count_below(written, cleaned.base_offset());
    let next = count_below(written, cleaned.next_offset());
    let originals = written.get(first..next)?;
    let covers = originals.first()?.base == cleaned.base_offset() && originals.last()?.next == cleaned.next_offset();
    let is_as_written = originals.len() == 1 && originals[0].same(&Batch::behind(0, cleaned));
    (covers && !is_as_written).then_some(originals)
}

/// The size of `batches`.
pub(crate) fn bytes(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| u64::from(batch.size)).sum()
}

/// How many of `batches` lie wholly below `offset`.
#[inline]
pub(crate) fn count_below(batches: &[Batch], offset: Offset) -> usize {
    partition_point_near_end(batches, |batch| batch.next <= offset)
}

/// One replica's log.
#[derive(Default)]
pub(crate) struct Mirror {
    /// With those that retention has deleted.
    batches: Vec<Batch>,
    /// The first offset that it still has.
    pub start: Offset,
    /// When retention last moved it.
    pub start_raised: SimTime,
    /// Where its segments begin; also some that retention has deleted.
    segments: Vec<Offset>,
    /// The newest batches with their records, as far as they are not settled elsewhere.
    recent: VecDeque<RecordBatch>,
    outline_only: bool,
    /// The cleaner has replaced a segment, in this log or in one that this was copied from.
    pub is_cleaned: bool,
    /// The cleaner has gone over everything below, since the log was opened.
    pub cleaned_end: Offset,
    /// The log before each of its cuts, the oldest first. A cut is durable only with the next sync, so a power loss may undo it.
    uncut: Vec<Uncut>,
    /// What had been written behind a cut that was undone, until the recovery is judged.
    pub undone: Option<Range<Offset>>,
    /// The node said that everything below is durable.
    pub flushed: Offset,
    /// The damaged batches in its files, by their first offsets.
    pub damaged: Vec<Offset>,
    /// Where a restart cut it for that reason.
    pub cut_by_damage: Option<Offset>,
    /// The run of its node that last said anything about this log.
    pub life: usize,
    /// A disk operation failed: the log takes no part until it is recovered.
    pub offline: bool,
    /// What power losses and new disks took from this log and no leader has given back yet.
    pub lost: Option<Range<Offset>>,
}

/// A log as it was before a cut.
struct Uncut {
    batches: Vec<Batch>,
    recent: VecDeque<RecordBatch>,
    start: Offset,
    cleaned_end: Offset,
    flushed: Offset,
    /// Where it was cut.
    to: Offset,
}

impl Uncut {
    /// Whether a log that was reset, and so starts at `start`, was found with its old beginning.
    fn is_back(&self, start: Offset, found: &LogRecovered) -> bool {
        // The old log may end exactly where the new one starts.
        let is_below = found.log_start_offset < self.to && found.log_end_offset <= self.to;
        start >= self.to && self.start < self.to && is_below
    }
}

impl Mirror {
    /// An empty log whose records nobody will ask for.
    pub fn outline(life: usize) -> Mirror {
        Mirror {
            outline_only: true,
            life,
            ..Mirror::default()
        }
    }

    /// Its batches, oldest first, with those that retention has deleted: what is gone was what it was.
    #[inline]
    pub fn batches(&self) -> &[Batch] {
        &self.batches
    }

    /// Those that retention has left.
    pub fn kept(&self) -> &[Batch] {
        &self.batches[count_below(&self.batches, self.start)..]
    }

    /// The next batches are in a segment of their own.
    pub fn segment_begun(&mut self, base: Offset) {
        self.segments.push(base);
    }

    /// One segment has taken the place of all between `base` and `end`.
    pub fn segments_joined(&mut self, base: Offset, end: Offset) {
        self.segments.retain(|segment| *segment <= base || end <= *segment);
    }

    /// Where the newest segment begins that was there when the log ended at `known`.
    pub fn closed_end(&self, known: Offset) -> Offset {
        let older = self.segments.iter().filter(|base| **base < known);
        older.max().copied().unwrap_or(self.start)
    }

    /// A restart found these segments.
    pub fn segments_found(&mut self, bases: Vec<Offset>) {
        self.segments = bases;
    }

    /// Whether a segment begins there.
    pub fn begins_segment(&self, offset: Offset) -> bool {
        self.segments.contains(&offset)
    }

    /// The batches of the oldest segment that it still has, with those before the log's start.
    pub fn oldest_segment(&self) -> &[Batch] {
        let base = self.segments.iter().filter(|base| **base <= self.start).max();
        let [first, next] =
            [base.copied().unwrap_or(Offset::ZERO), self.oldest_end()].map(|offset| count_below(&self.batches, offset));
        &self.batches[first..next]
    }

    /// Where the oldest segment ends that it still has.
    pub fn oldest_end(&self) -> Offset {
        let later = self.segments.iter().filter(|base| **base > self.start);
        later.min().copied().unwrap_or(self.end())
    }

    /// The offset after its last record.
    #[inline]
    pub fn end(&self) -> Offset {
        // A log may be reset in the middle of a batch that it does not have yet.
        self.batches
            .last()
            .map_or(self.start, |batch| batch.next.max(self.start))
    }

    /// Adds a batch, whose outline may be known from another log. One that overlaps the log replaces its tail.
    pub fn append(&mut self, batch: &RecordBatch, outline: Option<Batch>) {
        if batch.base_offset() < self.end() {
            self.truncate(batch.base_offset());
        }
        let before = chain(&self.batches);
        let known = outline.map(|outline| outline.moved_behind(before));
        self.batches.push(known.unwrap_or_else(|| Batch::behind(before, batch)));
        if !self.outline_only {
            self.recent.push_back(batch.clone());
        }
    }

    /// Adds batches that the cleaner has made into one.
    pub fn append_originals(&mut self, originals: &[Batch]) {
        for original in originals {
            self.batches.push(original.clone().moved_behind(chain(&self.batches)));
        }
        self.recent.clear();
    }

    /// Cuts every batch that reaches beyond `to`; returns how many batches stay.
    pub fn truncate(&mut self, to: Offset) -> usize {
        let stay = count_below(&self.batches, to);
        let cut = self.batches.len() - stay;
        self.batches.truncate(stay);
        self.recent.truncate(self.recent.len().saturating_sub(cut));
        self.flushed = self.flushed.min(to);
        self.cleaned_end = self.cleaned_end.min(to);
        self.damaged.retain(|damaged| *damaged < to);
        // The next batch goes on in the segment before, unless its node says otherwise.
        self.segments.retain(|base| *base < to);
        stay
    }

    /// Replaces the log by what a restart found: it starts at `start`, and its first batch begins at `first`.
    pub fn replace(&mut self, start: Offset, first: Offset, found: &[Found<'_>]) {
        let kept = count_below(&self.batches, first);
        let written = self.batches.split_off(kept);
        self.recent.clear();
        if self.undone.take().is_some() {
            self.uncut.clear();
        }
        let end = found.last().map_or(start, Found::next_offset);
        self.cleaned_end = if self.cleaned_end <= end {
            self.cleaned_end.max(start)
        } else {
            start
        };
        self.start = start;
        for batch in found {
            match batch {
                Found::Read(batch) => match self.is_cleaned.then(|| originals(&written, batch)).flatten() {
                    Some(originals) => self.append_originals(originals),
                    None => self.append(batch, None),
                },
                Found::Known(batch, Some(records)) => self.append(records, Some(batch.clone())),
                Found::Known(batch, None) => self.append_originals(core::slice::from_ref(batch)),
            }
        }
        // Batches that were found unchanged stay shared.
        for (batch, written) in self.batches.iter_mut().skip(kept).zip(written) {
            if *batch == written {
                *batch = written;
            }
        }
    }

    /// The batches of an indexed segment from `start` to `end`, as they were written.
    pub fn between<'a>(&self, start: Offset, end: Offset) -> impl Iterator<Item = Found<'a>> {
        // Only what is durable has an index. After a truncation that is not, the segment is one that it deleted.
        let has_segment = |uncut: &&Uncut| uncut.to < start && uncut.batches.iter().any(|batch| batch.next == end);
        let may_be_stale = self.has_unsynced_cut() && self.undone.is_none() && self.flushed < start;
        let uncut = self.uncut.iter().rfind(has_segment).filter(|_| may_be_stale);
        let batches = uncut.map_or(&self.batches, |uncut| &uncut.batches);
        (count_below(batches, start)..count_below(batches, end)).map(move |index| {
            let records = self.records(index).filter(|_| uncut.is_none());
            Found::Known(batches[index].clone(), records.cloned())
        })
    }

    /// What a restart found, as it was written.
    pub fn recognise(&self, first: Offset, found: &[Found<'_>]) -> Vec<Batch> {
        let mut before = chain(&self.batches[..count_below(&self.batches, first)]);
        let mut recognised = Vec::with_capacity(found.len());
        for batch in found {
            let (originals, one) = match batch {
                Found::Known(batch, _) => (None, [batch.clone()]),
                Found::Read(batch) => (
                    self.is_cleaned.then(|| originals(&self.batches, batch)).flatten(),
                    [Batch::behind(before, batch)],
                ),
            };
            for batch in originals.unwrap_or(&one) {
                let batch = batch.clone().moved_behind(before);
                before = batch.chain;
                recognised.push(batch);
            }
        }
        recognised
    }

    /// The log goes on at `next`. What lies below is deleted, and counts as the batches of `committed`.
    pub fn go_on_at(&mut self, next: Offset, committed: &[Batch]) {
        let count = count_below(committed, next);
        if !self.shares(committed, count) && committed[..count].last().is_some_and(|last| last.next == next) {
            self.batches = committed[..count].to_vec();
            self.recent.clear();
        }
    }

    /// The log is reset to `start`, where its leader's starts: what lay below was what was committed there.
    pub fn start_over(&mut self, start: Offset, committed: &[Batch]) {
        self.batches = committed[..count_below(committed, start)].to_vec();
        self.recent.clear();
        self.start = start;
        self.flushed = start;
        self.segments.push(start);
    }

    /// This run of its node has deleted the log. A power loss may bring it back, as after a reset.
    pub fn delete(&mut self, life: usize) {
        (self.life, self.offline) = (life, false);
        self.remember_uncut(Offset::ZERO);
        self.start_over(Offset::ZERO, &[]);
        self.truncate(Offset::ZERO);
        (self.lost, self.cut_by_damage, self.cleaned_end) = (None, None, Offset::ZERO);
    }

    /// The log from before it was reset is back.
    pub fn go_back(&mut self, start: Offset, end: Offset) {
        self.truncate(end);
        self.start = start;
    }

    /// Its node is about to cut it there, or to reset it.
    pub fn remember_uncut(&mut self, to: Offset) {
        self.forget_durable_cuts();
        // A follower can fetch and truncate the same batches without end.
        self.uncut.pop_if(|last| {
            (last.to, last.start, last.flushed, chain(&last.batches))
                == (to, self.start, self.flushed, chain(&self.batches))
        });
        self.uncut.push(Uncut {
            batches: self.batches.clone(),
            recent: self.recent.clone(),
            start: self.start,
            cleaned_end: self.cleaned_end,
            flushed: self.flushed,
            to,
        });
    }

    /// Replaces its first `count` batches, which no truncation may have touched.
    pub(super) fn replace_prefix(&mut self, count: usize, prefix: &[Batch]) {
        let earlier_logs = self.uncut.iter_mut().map(|uncut| &mut uncut.batches);
        for batches in earlier_logs.chain([&mut self.batches]) {
            batches.splice(..count, prefix.iter().cloned());
        }
    }

    /// How many first batches it has in common with `others`, whichever of its truncations a power loss undoes.
    pub(super) fn lasting_common(&mut self, others: &[Batch]) -> usize {
        self.forget_durable_cuts();
        if self.uncut.is_empty() { self.common(others) } else { 0 }
    }

    /// Its log start offset and its batches before its last truncation.
    pub fn before_truncation(&self) -> (Offset, &[Batch]) {
        self.uncut
            .last()
            .map_or((self.start, &self.batches), |uncut| (uncut.start, &uncut.batches))
    }

    /// The batches whose records it still keeps: those that are not committed.
    pub fn recent(&self) -> impl Iterator<Item = &RecordBatch> {
        self.recent.iter()
    }

    /// Lets go of the segments that a restart has read, of which its few recent batches are a part.
    pub fn detach(&mut self) {
        self.recent = self.recent.iter().map(RecordBatch::detached).collect();
    }

    /// Whether nothing behind its last cut is known to be durable.
    #[inline]
    pub fn has_unsynced_cut(&self) -> bool {
        self.uncut.last().is_some_and(|last| last.to >= self.flushed)
    }

    /// The lowest offset at which a truncation is not known to be durable.
    pub fn lowest_unsynced_cut(&self) -> Option<Offset> {
        let cuts = self.uncut.iter().map(|uncut| uncut.to);
        cuts.filter(|to| *to >= self.flushed).min()
    }

    fn forget_durable_cuts(&mut self) {
        if !self.has_unsynced_cut() {
            self.uncut.clear();
        }
    }

    /// Goes back to the log before a cut, if that is the one whose files a restart after a power loss has found.
    pub fn undo_cuts(&mut self, found: &LogRecovered) {
        self.forget_durable_cuts();
        let is_cleaned = self.is_cleaned;
        let has = |log: &[Batch], batch: &RecordBatch| match originals(log, batch) {
            Some(originals) => is_cleaned && originals[0].epoch == batch.leader_epoch(),
            None => log
                .get(count_below(log, batch.base_offset()))
                .is_some_and(|written| written.same(&Batch::behind(0, batch))),
        };
        let fits = |log: &[Batch], start: Offset| {
            found.log_end_offset <= log.last().map_or(start, |last| last.next.max(start))
                && found.batches.iter().all(|batch| has(log, batch))
        };
        // Only what is durable has an index, or is deleted.
        let indexed = found
            .files
            .iter()
            .filter(|file| file.known_bytes > 0 && file.known_end <= found.log_end_offset)
            .map(|file| file.known_end);
        let indexed_end = indexed.max().unwrap_or_default();
        let durable = indexed_end.max(found.log_start_offset);
        if self.uncut.last().is_none_or(|last| {
            !last.is_back(self.start, found) && durable <= last.to.max(self.start) && fits(&self.batches, self.start)
        }) {
            return;
        }
        // Recovery does not read indexed batches, so several logs can fit. Only a durable one had an index.
        let fitting = self
            .uncut
            .iter()
            .enumerate()
            .filter(|(_, uncut)| fits(&uncut.batches, uncut.start));
        let Some((index, _)) = fitting.max_by_key(|(index, uncut)| (uncut.flushed >= indexed_end, *index)) else {
            return;
        };
        let uncut = self.uncut.swap_remove(index);
        let shared = uncut.batches[..self.common(&uncut.batches)]
            .last()
            .map_or(Offset::ZERO, |last| last.next);
        // A log that is reset has its files removed, however durable they were.
        let shared = if self.start >= uncut.to {
            shared.min(found.log_end_offset)
        } else {
            shared
        };
        self.undone = Some(shared..self.end());
        self.cleaned_end = uncut.cleaned_end;
        (self.batches, self.recent, self.start) = (
            uncut.batches,
            uncut.recent,
            uncut.start.max(self.start).min(found.log_start_offset),
        );
        self.flushed = self.flushed.min(shared);
    }

    /// Whether the segments that a restart found from `base` on were deleted by a truncation that is not durable, and
    /// follow what was appended since without a step back in leader epochs.
    pub fn are_stale_segments(&self, found: &LogRecovered, base: Offset) -> bool {
        let previous = self.batches[..count_below(&self.batches, base)].last();
        let has_returned = |uncut: &Uncut| {
            let deleted = |offset| uncut.batches.get(count_below(&uncut.batches, offset));
            let mut stale = found.batches.iter().filter(|batch| batch.base_offset() >= base);
            uncut.to < base
                && previous
                    .zip(deleted(base))
                    .is_some_and(|(previous, first)| previous.epoch <= first.epoch)
                && stale.all(|batch| deleted(batch.base_offset()).is_some_and(|old| old.same(&Batch::behind(0, batch))))
        };
        self.has_unsynced_cut()
            && found.files.iter().any(|file| file.base_offset == base)
            && self.uncut.iter().any(has_returned)
    }

    /// Whether its first `count` batches are those of `others`.
    #[inline]
    pub fn shares(&self, others: &[Batch], count: usize) -> bool {
        let Some(last) = count.checked_sub(1) else { return true };
        match (self.batches.get(last), others.get(last)) {
            (Some(mine), Some(theirs)) => mine.chain == theirs.chain,
            _ => false,
        }
    }

    /// How many first batches it has in common with `others`.
    pub fn common(&self, others: &[Batch]) -> usize {
        let most = self.batches.len().min(others.len());
        if self.shares(others, most) {
            return most;
        }
        let (mut equal, mut different) = (0, most);
        while different - equal > 1 {
            let middle = equal + (different - equal) / 2;
            if self.shares(others, middle) {
                equal = middle;
            } else {
                different = middle;
            }
        }
        equal
    }

    /// The batch at `index` with its records, if they are still kept.
    pub fn records(&self, index: usize) -> Option<&RecordBatch> {
        let first = self.batches.len() - self.recent.len();
        self.recent.get(index.checked_sub(first)?)
    }

    /// The outline of the batch at `index`, if that is this very piece of memory.
    pub fn outline_of(&self, index: usize, batch: &RecordBatch) -> Option<Batch> {
        let (mine, theirs) = (self.records(index)?.bytes(), batch.bytes());
        (mine.as_ptr() == theirs.as_ptr() && mine.len() == theirs.len()).then(|| self.batches[index].clone())
    }

    /// Forgets the records of the first batches, as far as they are those of `settled`.
    pub fn forget_records(&mut self, settled: &[Batch]) {
        loop {
            let index = self.batches.len() - self.recent.len();
            let pair = self.batches.get(index).zip(settled.get(index));
            if pair.is_none_or(|(mine, settled)| mine.chain != settled.chain) {
                return;
            }
            self.recent.pop_front();
        }
    }

    /// Takes back from [`Mirror::lost`] what the log has again, judged by `committed`.
    #[inline]
    pub fn regain(&mut self, committed: &[Batch]) {
        let Some(lost) = &self.lost else { return };
        let held = self.common(committed);
        let from = committed[..held]
            .last()
            .map_or(Offset::ZERO, |batch| batch.next)
            .max(lost.start);
        self.lost = (from < lost.end).then_some(from..lost.end);
    }

    /// Its node has another disk since the run before `life`, and nothing of the log is left.
    pub fn lose_all(&mut self, life: usize) {
        let earlier = self.lost.as_ref().map_or(Offset::ZERO, |lost| lost.end);
        let lost = Offset::ZERO..self.end().max(earlier);
        *self = Mirror {
            outline_only: self.outline_only,
            life,
            lost: (!lost.is_empty()).then_some(lost),
            ..Mirror::default()
        };
    }

    /// Whether a restart cut the record at `offset` off behind damage, and nobody has given it back.
    pub fn has_lost_to_damage(&self, offset: Offset) -> bool {
        self.has_lost(offset) && self.cut_by_damage.is_some_and(|damaged| damaged <= offset)
    }

    /// Whether a power loss took the record at `offset`, and nobody has given it back.
    pub fn has_lost(&self, offset: Offset) -> bool {
        self.lost.as_ref().is_some_and(|lost| lost.contains(&offset))
    }
}
