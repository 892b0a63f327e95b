//! What a group's applications did with each record.

use core::ops::Range;

use broker_core::config::IsolationLevel;
use broker_core::row;
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, PolledRecord, ProcessOutcome, Processing, Uid};
use sim_events::sparse::SparseVec;

use crate::model::Partition;
use crate::model::ledger::Ledger;
use crate::model::records::Stage;

pub(crate) struct Work {
    pub(super) partitions: IndexedMap<TopicPartition, Progress>,
    /// Whether the group's applications report what they process.
    pub is_reported: bool,
    /// Whether a member ever received a record other than a probe.
    pub has_polled: bool,
    /// `read_committed` if any member has it, since the group then does not owe aborted records.
    pub isolation: IsolationLevel,
}

/// A group's work on one partition.
#[derive(Default)]
pub(crate) struct Progress {
    /// That of the group.
    isolation: IsolationLevel,
    /// The offset of the first mark.
    base: Offset,
    /// By offset.
    marks: SparseVec<Mark>,
    /// Every record below is finished, committed, or not meant for this group.
    frontier: Offset,
    /// Counts changes of owner and position. Between two of them a consumer receives each record once.
    pub stint: u32,
    /// The stint that each change of position began, and where.
    moves: Vec<(u32, Offset)>,
    /// The runs of records that each consumer received within one stint.
    polled: Vec<(NodeId, u32, Range<Offset>)>,
    /// The probes among them. A deposed leader may have served some that no committed log has.
    probes: SortedSet<Offset>,
    /// The highest and the latest offset whose commit was acknowledged, since the offset last expired or was deleted.
    pub acked: (Offset, Offset),
    /// What the group legitimately jumped over: up to its first position, and by seeks and resets.
    jumps: Vec<Range<Offset>>,
}

/// What became of one record.
#[derive(Clone, Copy, Default)]
pub(crate) struct Mark {
    /// After a loss, another record may take the same offset.
    pub uid: Option<Uid>,
    /// Who processed it last, in which stint and attempt.
    pub node: NodeId,
    pub stint: u32,
    pub attempt: u32,
    /// When processing last finished.
    pub ended: At,
    pub flags: Flags,
    /// The last attempt failed, and its worker has said that it will try again.
    awaits_retry: bool,
}

row!(struct Mark { uid, node, stint, attempt, ended, flags, awaits_retry }, plain_rows = 256);
row!(newtype Flags);

impl Mark {
    /// Whether this attempt follows the failed one, so that the record need not have been delivered again.
    pub fn is_retried_by(&self, node: NodeId, attempt: u32) -> bool {
        self.awaits_retry && self.node == node && attempt > self.attempt
    }
}

/// A set of things that happened to a record.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Flags(u8);

impl Flags {
    pub const PROCESSED: Flags = Flags(1);
    pub const RETRIED: Flags = Flags(2);
    pub const DEAD_LETTERED: Flags = Flags(4);
    pub const SKIPPED: Flags = Flags(8);
    /// Processing started again after it had finished.
    pub const REPROCESSED: Flags = Flags(16);
    /// Its offset was committed before processing finished.
    pub const COMMITTED_EARLY: Flags = Flags(32);
    /// It was delivered again after processing had started, whether or not that had finished.
    pub const REDELIVERED: Flags = Flags(64);

    #[inline]
    pub fn has(self, flag: Flags) -> bool {
        self.0 & flag.0 != 0
    }

    pub fn add(&mut self, flags: Flags) {
        self.0 |= flags.0;
    }

    pub fn was_started_twice(self) -> bool {
        self.has(Flags::REPROCESSED) || self.has(Flags::REDELIVERED)
    }

    /// Whether processing has finished, one way or another.
    pub fn is_finished(self) -> bool {
        self.0 & (Flags::REPROCESSED.0 - 1) != 0
    }
}

impl Progress {
    /// The group's first position.
    pub fn start(&self) -> Offset {
        self.jumps.first().map_or(self.base, |jump| jump.end)
    }

    /// The offset after the last record that the group has dealt with.
    pub fn reach(&self) -> Offset {
        self.frontier.max(Offset(self.marks.end() as i64))
    }

    /// Whether the group legitimately jumped over an offset.
    pub fn was_jumped(&self, offset: Offset) -> bool {
        self.jumps.iter().any(|jump| jump.contains(&offset))
    }

    /// Where the last change of position led, if it was such a jump.
    pub fn last_jump(&self) -> Option<Offset> {
        let (_, position) = *self.moves.last()?;
        (self.jumps.last()?.end == position).then_some(position)
    }

    pub fn marks(&self) -> impl Iterator<Item = Mark> {
        self.marks.values()
    }

    pub fn frontier(&self) -> Offset {
        self.frontier
    }

    /// Whether the group has either left a record alone, or finished it before it committed its offset.
    pub fn is_settled(&self, offset: Offset) -> bool {
        let mark = self.mark(offset).filter(|mark| mark.uid.is_some());
        mark.is_none_or(|mark| mark.flags.is_finished() && !mark.flags.has(Flags::COMMITTED_EARLY))
    }

    pub(super) fn forget(&mut self, ledger: &Ledger, end: Offset) {
        self.marks
            .retain_below(end.min(self.frontier).0 as usize, |offset, mark| {
                let record = ledger.at(Offset(offset as i64));
                mark.flags.has(Flags::COMMITTED_EARLY) || record.is_none_or(|record| record.stage != Stage::Forgotten)
            });
    }

    /// The mark at an offset, whichever record it is of.
    pub fn mark(&self, offset: Offset) -> Option<Mark> {
        self.marks.get(usize::try_from(offset.0).ok()?)
    }

    /// Whether an owner has moved to `offset` or below it after that stint.
    pub fn went_back(&self, stint: u32, offset: Offset) -> bool {
        self.moves
            .iter()
            .rev()
            .take_while(|(began, _)| *began > stint)
            .any(|(_, to)| *to <= offset)
    }

    /// Whether any consumer has received an offset after that stint.
    pub fn was_polled_after(&self, stint: u32, offset: Offset) -> bool {
        let mut runs = self.polled.iter();
        runs.any(|(_, later, offsets)| *later > stint && offsets.contains(&offset))
    }

    /// Whether a consumer last received an offset before the partition's owner or position last changed.
    pub fn is_from_earlier_stint(&self, node: NodeId, offset: Offset) -> bool {
        let mut runs = self.polled.iter();
        let last = runs.rfind(|(by, _, offsets)| *by == node && offsets.contains(&offset));
        last.is_some_and(|(_, stint, _)| *stint < self.stint)
    }

    /// The consumers that have received an offset, the latest first.
    pub fn receivers(&self, offset: Offset) -> impl Iterator<Item = NodeId> {
        let runs = self.polled.iter().rev();
        runs.filter(move |(.., offsets)| offsets.contains(&offset))
            .map(|(node, ..)| *node)
    }

    /// Whether a consumer received an offset in more than one stint.
    pub fn was_polled_twice(&self, node: NodeId, offset: Offset) -> bool {
        let runs = self.polled.iter().rev();
        let mut runs = runs.filter(|(by, _, offsets)| *by == node && offsets.contains(&offset));
        let newest = runs.next().map(|(_, stint, _)| stint);
        runs.any(|(_, stint, _)| Some(stint) != newest)
    }

    /// The unfinished records that a commit of `end` would be the first to cover. All that is beyond the log counts as one.
    pub fn unfinished(&self, log: Option<&Partition>, end: Offset) -> impl Iterator<Item = (Offset, Option<Uid>)> {
        let log_end = log.map_or(Offset::ZERO, |log| log.ledger.ever_end);
        let offsets = (self.frontier.0..end.min(log_end.max(self.reach()).next()).0).map(Offset);
        offsets
            .filter(move |offset| !self.is_finished(log, *offset))
            .map(move |offset| (offset, log.and_then(|log| log.ledger.at(offset)?.uid)))
    }

    #[inline]
    fn is_finished(&self, log: Option<&Partition>, offset: Offset) -> bool {
        self.mark(offset).is_some_and(|mark| mark.flags.is_finished())
            || log.is_some_and(|log| self.may_be_hidden(&log.ledger, offset))
            || self.probes.contains(&offset)
    }

    /// Whether a commit of this offset covers only what is finished or covered already.
    pub fn has_passed(&self, end: Offset) -> bool {
        end <= self.frontier
    }

    /// Whether a member may have passed an offset without getting a record, perhaps at a deposed leader.
    fn may_be_hidden(&self, ledger: &Ledger, offset: Offset) -> bool {
        let may_be_aborted = self.isolation == IsolationLevel::ReadCommitted && !ledger.transactions.is_empty();
        let mut records = ledger.ever_at(offset);
        records.any(|(record, lost)| !record.is_for_programs(self.isolation) || lost.is_some() && may_be_aborted)
    }

    pub(super) fn advance(&mut self, log: Option<&Partition>) {
        while self.is_finished(log, self.frontier) {
            self.frontier = self.frontier.next();
        }
    }

    fn mark_mut(&mut self, offset: Offset) -> &mut Mark {
        if self.marks.end() == 0 {
            self.base = offset;
            self.marks = SparseVec::starting_at(offset.0 as usize);
        }
        self.base = self.base.min(offset);
        self.marks.get_or_fill(offset.0 as usize, Mark::default())
    }

    fn mark_of_mut(&mut self, offset: Offset, uid: Option<Uid>) -> &mut Mark {
        let mark = self.mark_mut(offset);
        if mark.uid != uid {
            *mark = Mark { uid, ..Mark::default() };
        }
        mark
    }
}

impl Work {
    pub(super) fn new(is_reported: bool) -> Work {
        Work {
            partitions: IndexedMap::new(),
            is_reported,
            has_polled: false,
            isolation: IsolationLevel::ReadUncommitted,
        }
    }

    pub fn bytes(&self) -> usize {
        self.partitions.values().map(|progress| progress.marks.bytes()).sum()
    }

    pub fn of(&self, partition: TopicPartition) -> Option<&Progress> {
        self.partitions.get(&partition)
    }

    /// The progress in a partition, which starts at `frontier` if it is new.
    #[inline]
    fn progress(&mut self, partition: TopicPartition, frontier: Offset) -> &mut Progress {
        let progress = self.partitions.entry(partition).or_insert_with(|| Progress {
            frontier,
            ..Progress::default()
        });
        progress.isolation = self.isolation;
        progress
    }

    /// The mark of this very record.
    #[inline]
    pub fn mark(&self, partition: TopicPartition, offset: Offset, uid: Option<Uid>) -> Option<Mark> {
        self.of(partition)?.mark(offset).filter(|mark| mark.uid == uid)
    }

    /// Its flags; none without a mark.
    pub fn flags(&self, partition: TopicPartition, offset: Offset, uid: Uid) -> Flags {
        self.mark(partition, offset, Some(uid))
            .map_or(Flags::default(), |mark| mark.flags)
    }

    pub(super) fn owner_changed(&mut self, partition: TopicPartition) {
        if let Some(progress) = self.partitions.get_mut(&partition) {
            progress.stint += 1;
        }
    }

    /// An owner's position moved. After a seek or a reset (`is_jump`) the group no longer owes what lies below.
    pub(super) fn moved(&mut self, partition: TopicPartition, to: Offset, is_jump: bool) {
        let is_first = !self.partitions.contains_key(&partition);
        let progress = self.progress(partition, Offset::ZERO);
        progress.stint += 1;
        progress.moves.push((progress.stint, to));
        if (is_first || is_jump) && to >= progress.frontier {
            progress.jumps.push(progress.frontier..to);
            progress.frontier = to;
        }
    }

    /// An operator has reset the committed offset. The group's own commits beyond it are void, and it owes nothing below.
    pub(super) fn reset(&mut self, log: Option<&Partition>, partition: TopicPartition, from: Offset, to: Offset) {
        let Some(progress) = self.partitions.get_mut(&partition) else {
            return;
        };
        progress.acked = (progress.acked.0.min(to), progress.acked.1.min(to));
        // Finished work beyond the old offset may be in a transaction that never commits.
        let start = from.min(progress.frontier);
        if start < to {
            progress.jumps.push(start..to);
        }
        self.cover(log, partition, to, Flags::default());
    }

    /// A poll returned this run of records of one partition.
    pub(super) fn polled(&mut self, node: NodeId, records: &[PolledRecord]) {
        self.has_polled |= records.iter().any(|record| !record.is_probe);
        let Some(progress) = self.partitions.get_mut(&records[0].partition) else {
            return;
        };
        let probes = records.iter().filter(|record| record.is_probe);
        progress.probes.extend(probes.map(|record| record.offset));
        let offsets = records[0].offset..records[records.len() - 1].offset.next();
        match progress.polled.last_mut() {
            Some((by, stint, last)) if (*by, *stint) == (node, progress.stint) && last.end <= offsets.start => {
                last.end = offsets.end;
            }
            _ => progress.polled.push((node, progress.stint, offsets)),
        }
    }

    pub(super) fn begun(&mut self, node: NodeId, processing: &Processing) {
        self.is_reported = true;
        if processing.offset < Offset::ZERO {
            return;
        }
        let progress = self.progress(processing.partition, processing.offset);
        let stint = progress.stint;
        let mark = progress.mark_of_mut(processing.offset, processing.uid);
        if mark.attempt > 0 && (mark.node, mark.stint) != (node, stint) && !mark.is_retried_by(node, processing.attempt)
        {
            mark.flags.add(Flags::REDELIVERED);
        }
        (mark.attempt, mark.node, mark.stint) = (processing.attempt, node, stint);
        mark.awaits_retry = false;
        if mark.flags.is_finished() {
            mark.flags.add(Flags::REPROCESSED);
        }
    }

    /// An attempt ended. Returns the record's flags, unless it will be tried again.
    pub(super) fn ended(
        &mut self,
        (at, node): (At, NodeId),
        log: Option<&Partition>,
        processing: &Processing,
        outcome: ProcessOutcome,
    ) -> Option<Flags> {
        let flag = match outcome {
            _ if processing.offset < Offset::ZERO => return None,
            ProcessOutcome::WillRetry => {
                let progress = self.partitions.get_mut(&processing.partition)?;
                let mark = progress.mark_of_mut(processing.offset, processing.uid);
                mark.awaits_retry |= mark.node == node;
                return None;
            }
            ProcessOutcome::Processed => Flags::PROCESSED,
            ProcessOutcome::Retried(_) => Flags::RETRIED,
            ProcessOutcome::DeadLettered(_) => Flags::DEAD_LETTERED,
            ProcessOutcome::Skipped => Flags::SKIPPED,
        };
        let progress = self.progress(processing.partition, Offset::ZERO);
        let mark = progress.mark_of_mut(processing.offset, processing.uid);
        (mark.node, mark.ended) = (node, at);
        mark.awaits_retry = false;
        mark.flags.add(flag);
        let flags = mark.flags;
        progress.advance(log);
        Some(flags)
    }

    /// Whether a commit of `end` covers offsets that are not known to be finished or covered already.
    #[inline]
    pub fn is_ahead(&self, partition: TopicPartition, end: Offset) -> bool {
        self.is_reported && self.of(partition).is_some_and(|progress| !progress.has_passed(end))
    }

    /// A coordinator accepted a commit.
    pub(super) fn committed(&mut self, log: Option<&Partition>, partition: TopicPartition, end: Offset) {
        self.cover(log, partition, end, Flags::COMMITTED_EARLY);
    }

    /// Moves the frontier to `end`, and marks the unfinished records that it passes.
    fn cover(&mut self, log: Option<&Partition>, partition: TopicPartition, end: Offset, flags: Flags) {
        let Some(progress) = self.partitions.get_mut(&partition).filter(|_| self.is_reported) else {
            return;
        };
        if progress.has_passed(end) {
            return;
        }
        let unfinished: Vec<_> = progress.unfinished(log, end).collect();
        for (offset, uid) in unfinished.into_iter().filter(|(offset, _)| *offset >= Offset::ZERO) {
            progress.mark_of_mut(offset, uid).flags.add(flags);
        }
        progress.frontier = progress.frontier.max(end);
    }
}
