//! The processing state of each record, as reported by a group's applications.

use core::ops::Range;

use broker_core::config::IsolationLevel;
use broker_core::row;
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{At, PolledRecord, ProcessOutcome, Processing, Uid};
use sim_events::sparse::SparseVec;

use crate::model::Partition;
use crate::model::committed_log::CommittedLog;
use crate::model::records::Stage;

pub(crate) struct Work {
    pub(super) partitions: IndexedMap<TopicPartition, Progress>,
    /// Whether the group's applications report what they process.
    pub is_reported: bool,
    /// Whether a member ever received a record other than the probes sent at the end of a trial.
    pub has_polled: bool,
    /// `read_committed` if any member uses it, since the group then need not process aborted records.
    pub isolation: IsolationLevel,
}

/// A group's work on one partition.
#[derive(Default)]
pub(crate) struct Progress {
    /// A copy of [`Work::isolation`].
    isolation: IsolationLevel,
    /// The lowest offset in `states`.
    base: Offset,
    /// The processing state of each record, indexed by offset.
    states: SparseVec<ProcessingState>,
    /// Every record below this offset is finished, committed, or not meant for this group.
    frontier: Offset,
    /// Incremented at each change of owner or position. Within one position epoch, a consumer receives each record
    /// once.
    pub position_epoch: u32,
    /// For each change of position, the position epoch that it began and the new offset.
    moves: Vec<(u32, Offset)>,
    /// The offset ranges that each consumer received, with the position epoch.
    polled: Vec<(NodeId, u32, Range<Offset>)>,
    /// The offsets of the probe records received. A deposed leader may have served probes that were never committed.
    probes: SortedSet<Offset>,
    /// The highest and the most recent offset whose commit was acknowledged. Cleared when the committed offset expires
    /// or is deleted.
    pub acked: (Offset, Offset),
    /// The ranges that the group legitimately skipped: below its first position, and through seeks and resets.
    jumps: Vec<Range<Offset>>,
}

/// The processing state of one record in one group.
#[derive(Clone, Copy, Default)]
pub(crate) struct ProcessingState {
    /// Identifies the record, since another may take the same offset after data loss.
    pub uid: Option<Uid>,
    /// The node that last processed the record. The next two fields describe the same attempt.
    pub node: NodeId,
    pub position_epoch: u32,
    pub attempt: u32,
    /// When processing last finished.
    pub ended: At,
    pub flags: Flags,
    /// Whether the last attempt failed and its worker announced a retry.
    awaits_retry: bool,
}

row!(struct ProcessingState { uid, node, position_epoch, attempt, ended, flags, awaits_retry }, plain_rows = 256);
row!(newtype Flags);

impl ProcessingState {
    /// Whether `attempt` on `node` is a local retry of the failed attempt, which needs no new delivery.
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
    /// The record's offset was committed before processing finished.
    pub const COMMITTED_EARLY: Flags = Flags(32);
    /// The record was delivered again after processing had started, whether or not it had finished.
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
        self.frontier.max(Offset(self.states.end() as i64))
    }

    /// Whether the group legitimately skipped an offset.
    pub fn was_jumped(&self, offset: Offset) -> bool {
        self.jumps.iter().any(|jump| jump.contains(&offset))
    }

    /// The target of the last change of position, if that change legitimately skipped records.
    pub fn last_jump(&self) -> Option<Offset> {
        let (_, position) = *self.moves.last()?;
        (self.jumps.last()?.end == position).then_some(position)
    }

    pub fn states(&self) -> impl Iterator<Item = ProcessingState> {
        self.states.values()
    }

    pub fn frontier(&self) -> Offset {
        self.frontier
    }

    /// Whether the group either never touched a record, or finished it before committing its offset.
    pub fn is_settled(&self, offset: Offset) -> bool {
        let state = self.state(offset).filter(|state| state.uid.is_some());
        state.is_none_or(|state| state.flags.is_finished() && !state.flags.has(Flags::COMMITTED_EARLY))
    }

    pub(super) fn forget(&mut self, committed_log: &CommittedLog, end: Offset) {
        self.states
            .retain_below(end.min(self.frontier).0 as usize, |offset, state| {
                let record = committed_log.at(Offset(offset as i64));
                state.flags.has(Flags::COMMITTED_EARLY) || record.is_none_or(|record| record.stage != Stage::Forgotten)
            });
    }

    /// The state stored at an offset, regardless of which record it belongs to.
    pub fn state(&self, offset: Offset) -> Option<ProcessingState> {
        self.states.get(usize::try_from(offset.0).ok()?)
    }

    /// Whether an owner has moved to `offset` or below after the given position epoch.
    pub fn went_back(&self, position_epoch: u32, offset: Offset) -> bool {
        self.moves
            .iter()
            .rev()
            .take_while(|(began, _)| *began > position_epoch)
            .any(|(_, to)| *to <= offset)
    }

    /// Whether any consumer has received `offset` after the given position epoch.
    pub fn was_polled_after(&self, position_epoch: u32, offset: Offset) -> bool {
        let mut runs = self.polled.iter();
        runs.any(|(_, later, offsets)| *later > position_epoch && offsets.contains(&offset))
    }

    /// Whether a consumer last received an offset before the partition's owner or position last changed.
    pub fn is_stale_delivery(&self, node: NodeId, offset: Offset) -> bool {
        let mut runs = self.polled.iter();
        let last = runs.rfind(|(by, _, offsets)| *by == node && offsets.contains(&offset));
        last.is_some_and(|(_, position_epoch, _)| *position_epoch < self.position_epoch)
    }

    /// The consumers that have received an offset, the latest first.
    pub fn receivers(&self, offset: Offset) -> impl Iterator<Item = NodeId> {
        let runs = self.polled.iter().rev();
        runs.filter(move |(.., offsets)| offsets.contains(&offset))
            .map(|(node, ..)| *node)
    }

    /// Whether a consumer received an offset in more than one position epoch.
    pub fn was_polled_twice(&self, node: NodeId, offset: Offset) -> bool {
        let runs = self.polled.iter().rev();
        let mut runs = runs.filter(|(by, _, offsets)| *by == node && offsets.contains(&offset));
        let newest = runs.next().map(|(_, position_epoch, _)| position_epoch);
        runs.any(|(_, position_epoch, _)| Some(position_epoch) != newest)
    }

    /// The unfinished records that a commit of `end` would newly cover. Offsets beyond the log end yield a single
    /// entry.
    pub fn unfinished(&self, log: Option<&Partition>, end: Offset) -> impl Iterator<Item = (Offset, Option<Uid>)> {
        let log_end = log.map_or(Offset::ZERO, |log| log.committed_log.ever_end);
        let offsets = (self.frontier.0..end.min(log_end.max(self.reach()).next()).0).map(Offset);
        offsets
            .filter(move |offset| !self.is_finished(log, *offset))
            .map(move |offset| (offset, log.and_then(|log| log.committed_log.at(offset)?.uid)))
    }

    #[inline]
    fn is_finished(&self, log: Option<&Partition>, offset: Offset) -> bool {
        self.state(offset).is_some_and(|state| state.flags.is_finished())
            || log.is_some_and(|log| self.may_be_hidden(&log.committed_log, offset))
            || self.probes.contains(&offset)
    }

    /// Whether a commit of `end` covers only records that are already finished or committed.
    pub fn has_passed(&self, end: Offset) -> bool {
        end <= self.frontier
    }

    /// Whether a member may have passed `offset` without its application seeing a record, possibly while fetching from
    /// a deposed leader.
    fn may_be_hidden(&self, committed_log: &CommittedLog, offset: Offset) -> bool {
        let may_be_aborted = self.isolation == IsolationLevel::ReadCommitted && !committed_log.transactions.is_empty();
        let mut records = committed_log.ever_at(offset);
        records.any(|(record, lost)| !record.is_for_programs(self.isolation) || lost.is_some() && may_be_aborted)
    }

    pub(super) fn advance(&mut self, log: Option<&Partition>) {
        while self.is_finished(log, self.frontier) {
            self.frontier = self.frontier.next();
        }
    }

    fn state_mut(&mut self, offset: Offset) -> &mut ProcessingState {
        if self.states.end() == 0 {
            self.base = offset;
            self.states = SparseVec::starting_at(offset.0 as usize);
        }
        self.base = self.base.min(offset);
        self.states.get_or_fill(offset.0 as usize, ProcessingState::default())
    }

    fn state_of_mut(&mut self, offset: Offset, uid: Option<Uid>) -> &mut ProcessingState {
        let state = self.state_mut(offset);
        if state.uid != uid {
            *state = ProcessingState {
                uid,
                ..ProcessingState::default()
            };
        }
        state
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
        self.partitions.values().map(|progress| progress.states.bytes()).sum()
    }

    pub fn of(&self, partition: TopicPartition) -> Option<&Progress> {
        self.partitions.get(&partition)
    }

    /// Returns the progress in a partition, creating it at `frontier` if it is new.
    #[inline]
    fn progress(&mut self, partition: TopicPartition, frontier: Offset) -> &mut Progress {
        let progress = self.partitions.entry(partition).or_insert_with(|| Progress {
            frontier,
            ..Progress::default()
        });
        progress.isolation = self.isolation;
        progress
    }

    /// The state at `offset`, if it belongs to the record `uid`.
    #[inline]
    pub fn state(&self, partition: TopicPartition, offset: Offset, uid: Option<Uid>) -> Option<ProcessingState> {
        self.of(partition)?.state(offset).filter(|state| state.uid == uid)
    }

    /// A record's flags. Empty if the record has no state.
    pub fn flags(&self, partition: TopicPartition, offset: Offset, uid: Uid) -> Flags {
        self.state(partition, offset, Some(uid))
            .map_or(Flags::default(), |state| state.flags)
    }

    pub(super) fn owner_changed(&mut self, partition: TopicPartition) {
        if let Some(progress) = self.partitions.get_mut(&partition) {
            progress.position_epoch += 1;
        }
    }

    /// Records a change of the owner's position. After a seek or reset (`is_jump`), the group need not process the
    /// records below `to`.
    pub(super) fn moved(&mut self, partition: TopicPartition, to: Offset, is_jump: bool) {
        let is_first = !self.partitions.contains_key(&partition);
        let progress = self.progress(partition, Offset::ZERO);
        progress.position_epoch += 1;
        progress.moves.push((progress.position_epoch, to));
        if (is_first || is_jump) && to >= progress.frontier {
            progress.jumps.push(progress.frontier..to);
            progress.frontier = to;
        }
    }

    /// Handles an operator's offset reset. The group's own commits beyond `to` are void, and it need not process the
    /// records below `to`.
    pub(super) fn reset(&mut self, log: Option<&Partition>, partition: TopicPartition, from: Offset, to: Offset) {
        let Some(progress) = self.partitions.get_mut(&partition) else {
            return;
        };
        progress.acked = (progress.acked.0.min(to), progress.acked.1.min(to));
        // Count the skip from the old committed offset: work beyond it may be in a transaction that never commits.
        let start = from.min(progress.frontier);
        if start < to {
            progress.jumps.push(start..to);
        }
        self.cover(log, partition, to, Flags::default());
    }

    /// Records that a poll returned `records`, all from one partition.
    pub(super) fn polled(&mut self, node: NodeId, records: &[PolledRecord]) {
        self.has_polled |= records.iter().any(|record| !record.is_probe);
        let Some(progress) = self.partitions.get_mut(&records[0].partition) else {
            return;
        };
        let probes = records.iter().filter(|record| record.is_probe);
        progress.probes.extend(probes.map(|record| record.offset));
        let offsets = records[0].offset..records[records.len() - 1].offset.next();
        match progress.polled.last_mut() {
            Some((by, position_epoch, last))
                if (*by, *position_epoch) == (node, progress.position_epoch) && last.end <= offsets.start =>
            {
                last.end = offsets.end;
            }
            _ => progress.polled.push((node, progress.position_epoch, offsets)),
        }
    }

    pub(super) fn begun(&mut self, node: NodeId, processing: &Processing) {
        self.is_reported = true;
        if processing.offset < Offset::ZERO {
            return;
        }
        let progress = self.progress(processing.partition, processing.offset);
        let position_epoch = progress.position_epoch;
        let state = progress.state_of_mut(processing.offset, processing.uid);
        if state.attempt > 0
            && (state.node, state.position_epoch) != (node, position_epoch)
            && !state.is_retried_by(node, processing.attempt)
        {
            state.flags.add(Flags::REDELIVERED);
        }
        (state.attempt, state.node, state.position_epoch) = (processing.attempt, node, position_epoch);
        state.awaits_retry = false;
        if state.flags.is_finished() {
            state.flags.add(Flags::REPROCESSED);
        }
    }

    /// Records the end of a processing attempt. Returns the record's flags, or `None` if it will be retried.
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
                let state = progress.state_of_mut(processing.offset, processing.uid);
                state.awaits_retry |= state.node == node;
                return None;
            }
            ProcessOutcome::Processed => Flags::PROCESSED,
            ProcessOutcome::Retried(_) => Flags::RETRIED,
            ProcessOutcome::DeadLettered(_) => Flags::DEAD_LETTERED,
            ProcessOutcome::Skipped => Flags::SKIPPED,
        };
        let progress = self.progress(processing.partition, Offset::ZERO);
        let state = progress.state_of_mut(processing.offset, processing.uid);
        (state.node, state.ended) = (node, at);
        state.awaits_retry = false;
        state.flags.add(flag);
        let flags = state.flags;
        progress.advance(log);
        Some(flags)
    }

    /// Whether a commit of `end` covers records that are not known to be finished or already committed.
    #[inline]
    pub fn is_ahead(&self, partition: TopicPartition, end: Offset) -> bool {
        self.is_reported && self.of(partition).is_some_and(|progress| !progress.has_passed(end))
    }

    /// Handles an accepted commit: flags the unfinished records below `end` as committed early.
    pub(super) fn committed(&mut self, log: Option<&Partition>, partition: TopicPartition, end: Offset) {
        self.cover(log, partition, end, Flags::COMMITTED_EARLY);
    }

    /// Moves the frontier to `end`, adding `flags` to the unfinished records that it passes.
    fn cover(&mut self, log: Option<&Partition>, partition: TopicPartition, end: Offset, flags: Flags) {
        let Some(progress) = self.partitions.get_mut(&partition).filter(|_| self.is_reported) else {
            return;
        };
        if progress.has_passed(end) {
            return;
        }
        let unfinished: Vec<_> = progress.unfinished(log, end).collect();
        for (offset, uid) in unfinished.into_iter().filter(|(offset, _)| *offset >= Offset::ZERO) {
            progress.state_of_mut(offset, uid).flags.add(flags);
        }
        progress.frontier = progress.frontier.max(end);
    }
}
