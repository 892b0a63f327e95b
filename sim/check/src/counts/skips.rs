//! Why a reader never processed a record.
//!
//! The cause is the first event that put the record out of the reader's reach. If that was a deletion, and the reader
//! would have jumped over the record anyway, the record gets both causes, since avoiding only one would not have saved
//! it.

use core::ops::Range;
use std::collections::BTreeMap;

use broker_core::config::AutoOffsetReset;
use broker_core::packed_vec::PackedVec;
use broker_core::sorted::SortedMap;
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{GroupId, Offset, TopicPartition};
use reports::record_counts::Cause;
use sim_events::history::{At, Uid};
use sim_scenario::scenario::CommitMode;

use super::losses::cause_of_loss;
use super::records::Due;
use super::topics::removed_before_loss;
use crate::model::groups::Group;
use crate::model::groups::work::Flags;
use crate::model::sends::Send;
use crate::model::share::Ending;
use crate::model::uid_set::{RecordsByCause, UidSet};
use crate::model::{Model, Nodes, Partition};

/// Data about one reader's unprocessed records that the model does not keep.
#[derive(Default)]
pub(super) struct Omissions {
    /// The records that the reader gave up on, identified by their originals.
    pub given_up: UidSet,
    /// The records that were still unprocessed when the model forgot them.
    pub forgotten: RecordsByCause,
    /// The sends of the `forgotten` records.
    pub forgotten_sends: PackedVec<Due>,
    /// The jumps of the reader's position in each partition, oldest first.
    jumps: SortedMap<TopicPartition, Vec<Jump>>,
}

/// A consumer moved its position past these offsets.
struct Jump {
    at: At,
    offsets: Range<Offset>,
    cause: Cause,
    /// Whether the jump happened only because the old position had been deleted.
    is_out_of_range: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    Group(&'a Group),
    ShareGroup(&'a GroupId),
    /// Consumers without a group, with their positions by the index of the partition.
    Consumers(&'a [Option<Offset>]),
}

/// Finds the causes of one reader's skipped records.
pub(super) struct Skips<'a> {
    model: &'a Model,
    nodes: &'a Nodes,
    reader: Reader<'a>,
    /// The last copy that the group made of each record. Built on first use.
    last_copies: Option<BTreeMap<Uid, Send>>,
}

/// A record with its current location, or its last one if it was deleted.
#[derive(Clone, Copy)]
struct Stored<'a> {
    send: Send,
    log: &'a Partition,
    offset: Offset,
}

impl Omissions {
    /// Records a position reset by a consumer with this reset `policy`. `next_unhandled` is the first offset that its
    /// group has not handled.
    pub fn position_reset(
        &mut self,
        at: At,
        event: &PositionReset,
        policy: AutoOffsetReset,
        next_unhandled: Option<Offset>,
    ) {
        let cause = match (event.cause, policy) {
            // Only for consumers without a group. A group's seeks are recorded in its `Progress` instead.
            (ResetCause::Seek, _) if next_unhandled.is_none() => Cause::Seek,
            (ResetCause::NoPosition, AutoOffsetReset::Latest) => Cause::StartedAtLatest,
            (ResetCause::OutOfRange, AutoOffsetReset::Latest) => Cause::ResetToLatest,
            (ResetCause::NoPosition | ResetCause::OutOfRange, AutoOffsetReset::ByDuration(_)) => Cause::ResetByDuration,
            // A reset to the earliest offset only skips records that were already deleted.
            (ResetCause::NoPosition | ResetCause::OutOfRange, _) => Cause::Unexplained,
            _ => return,
        };
        // The event holds the fetcher's position, which may be ahead of the application's.
        let from = match (event.cause, event.from) {
            (ResetCause::OutOfRange, Some(from)) => {
                next_unhandled.map_or(from, |next_unhandled| next_unhandled.min(from))
            }
            _ => Offset::ZERO,
        };
        if from < event.to {
            let offsets = from..event.to;
            let jumps = self.jumps.entry(event.partition).or_default();
            jumps.push(Jump {
                at,
                offsets,
                cause,
                is_out_of_range: event.cause == ResetCause::OutOfRange,
            });
        }
    }
}

impl<'a> Skips<'a> {
    pub fn new(model: &'a Model, nodes: &'a Nodes, reader: Reader<'a>) -> Skips<'a> {
        Skips {
            model,
            nodes,
            reader,
            last_copies: None,
        }
    }

    /// Whether the reader itself dropped a record that was still in the log.
    pub fn has_dropped(&self, omissions: &Omissions, send: Send) -> bool {
        let model = self.model;
        if omissions.given_up.contains(send.uid) {
            return true;
        }
        let Some((index, offset)) = send.location() else {
            return false;
        };
        let partition = model.partitions[index].id;
        match self.reader {
            Reader::Group(group) => group
                .work
                .flags(partition, offset, send.uid)
                .has(Flags::COMMITTED_EARLY),
            Reader::ShareGroup(id) => {
                let share = model.shares.find(id, partition);
                match share.and_then(|share| share.ending(model, offset)) {
                    Some((_, Ending::Accepted | Ending::Rejected)) => true,
                    // An offset whose record was compacted away is archived too, but before the delivery limit is
                    // reached.
                    Some((_, Ending::Exhausted(deliveries))) => deliveries >= model.share_settings(id).delivery_limit,
                    _ => false,
                }
            }
            Reader::Consumers(_) => false,
        }
    }

    pub fn cause(&mut self, omissions: &Omissions, original: Send) -> Cause {
        if omissions.given_up.contains(original.uid) {
            return Cause::GaveUp;
        }
        let model = self.model;
        // A record that was forwarded to a retry or dead-letter topic has the same outcome as its copy.
        let send = self.last_copy(original.uid).unwrap_or(original);
        let deleted_location = || {
            let &(index, _, offset) = model.sends.lost.get(&send.uid)?;
            removed_before_loss(model, send.uid).map(|_| (index, offset))
        };
        let Some((index, offset)) = send.location().or_else(deleted_location) else {
            let ack = model.sends.ack(send);
            return ack.map_or(Cause::Unexplained, |ack| cause_of_loss(model, self.nodes, send, ack));
        };
        let log = &model.partitions[index];
        let record = Stored { send, log, offset };
        let cause = match self.reader {
            Reader::Group(group) => self.cause_in_group(group, omissions, record),
            Reader::ShareGroup(id) => self.cause_in_share_group(id, record),
            Reader::Consumers(positions) => {
                let has_passed = positions.get(index).is_some_and(|position| Some(offset) < *position);
                let stale_position = || record.stale_position(model).filter(|_| has_passed);
                let jump = record.first_jump(omissions);
                jump.map(|jump| record.deletion_or((jump.at, jump.cause)))
                    .or_else(stale_position)
            }
        };
        let deletion = || record.deletion().map(|(_, cause)| cause);
        cause.or_else(deletion).unwrap_or(Cause::Unexplained)
    }

    /// Why a consumer group skipped the record. `None` if the group did nothing to move past it.
    fn cause_in_group(&self, group: &Group, omissions: &Omissions, record: Stored<'_>) -> Option<Cause> {
        let Stored { send, log, offset } = record;
        let flags = group.work.flags(log.id, offset, send.uid);
        let stale_position = record.stale_position(self.model);
        if flags.has(Flags::COMMITTED_EARLY) {
            let is_begun = group
                .work
                .state(log.id, offset, Some(send.uid))
                .is_some_and(|state| state.attempt > 0);
            if (is_begun || stale_position.is_none()) && group.commits_on_delivery(self.model, log.id, offset) {
                return Some(Cause::BackgroundCommit);
            }
            // Committing a stale position also looks like an early commit, so blame it unless the workers commit early.
            let mut workers = self.model.groups.workers.of_group(&group.id);
            let commits_early =
                workers.any(|workers| matches!(workers.commit, CommitMode::Before | CommitMode::AsyncPool { .. }));
            return Some(stale_position.filter(|_| !commits_early).unwrap_or(Cause::EarlyCommit));
        }
        let jump = record.first_jump(omissions).map(|jump| (jump.at, jump.cause));
        if let Some(jump) = record.operator_reset(group).into_iter().chain(jump).min() {
            return Some(record.deletion_or(jump));
        }
        let progress = group.work.of(log.id).filter(|progress| offset < progress.frontier())?;
        if flags.is_finished() {
            // The work on the record, or its copy, was part of a transaction that was aborted.
            return record.deletion().is_none().then_some(Cause::TornTransaction);
        }
        stale_position.or(progress.was_jumped(offset).then_some(Cause::Seek))
    }

    /// Why a share group skipped the record. `None` if the group did nothing to move past it.
    fn cause_in_share_group(&self, id: &GroupId, record: Stored<'_>) -> Option<Cause> {
        let model = self.model;
        let share = model.shares.find(id, record.log.id)?;
        let is_reused = share.is_reused(model, record.offset);
        let Some((at, ending)) = share.ending(model, record.offset) else {
            return (is_reused && record.offset < share.start()).then_some(Cause::ReusedOffset);
        };
        match ending {
            _ if is_reused && at < record.send.invoked => Some(Cause::ReusedOffset),
            Ending::Accepted if is_reused => Some(Cause::ReusedOffset),
            Ending::Accepted => Some(Cause::EarlyCommit),
            Ending::Rejected => Some(Cause::GaveUp),
            Ending::Exhausted(_) => Some(Cause::DeliveryLimit),
            Ending::Deleted => None,
            Ending::BeforeStart(_) | Ending::ResetAgain(_) => Some(record.deletion_or((at, self.share_reset(id)?))),
        }
    }

    /// Why a share group's start offset is past some records. `None` if it starts at the earliest offset.
    fn share_reset(&self, id: &GroupId) -> Option<Cause> {
        match self.model.share_settings(id).reset {
            _ if self.model.shares.groups[id].altered.is_some() => Some(Cause::OperatorReset),
            AutoOffsetReset::Latest => Some(Cause::ShareStartedAtLatest),
            AutoOffsetReset::ByDuration(_) => Some(Cause::ResetByDuration),
            AutoOffsetReset::Earliest | AutoOffsetReset::None => None,
        }
    }

    /// The jump that would have skipped a record even if its `first` cause, a deletion, had not happened.
    pub fn second_cause(&self, omissions: &Omissions, send: Send, first: Cause) -> Option<Cause> {
        if !matches!(first, Cause::Retention | Cause::DeleteRecords) {
            return None;
        }
        let (index, offset) = send.location()?;
        let log = &self.model.partitions[index];
        let record = Stored { send, log, offset };
        let jump = record.first_jump(omissions);
        let jump = jump.filter(|jump| !jump.is_out_of_range && jump.cause != Cause::Unexplained);
        let jump = jump.map(|jump| jump.cause);
        match self.reader {
            Reader::Group(group) => jump.or_else(|| Some(record.operator_reset(group)?.1)),
            Reader::Consumers(_) => jump,
            Reader::ShareGroup(id) => match self.model.shares.find(id, log.id)?.ending(self.model, offset)? {
                (_, Ending::BeforeStart(_) | Ending::ResetAgain(_)) => self.share_reset(id),
                _ => None,
            },
        }
    }

    /// The last copy of a record that the group could rely on, meaning acknowledged and not aborted.
    fn last_copy(&mut self, original: Uid) -> Option<Send> {
        let (model, Reader::Group(group)) = (self.model, self.reader) else {
            return None;
        };
        let last_copies = self.last_copies.get_or_insert_with(|| {
            let mut last_copies = BTreeMap::new();
            for copy in model.groups.copies.all().filter(|copy| copy.group == Some(group.index)) {
                if let Some(send) = model.sends.find(copy.uid)
                    && (model.has_taken_effect(copy.uid)
                        || send.location().is_none() && model.sends.ack(send).is_some())
                {
                    last_copies.insert(copy.input, send);
                }
            }
            last_copies
        });
        last_copies.get(&original).copied()
    }
}

impl Stored<'_> {
    /// The first jump over this record. Jumps from before the send are ignored: they concerned another record at the
    /// same offset.
    fn first_jump<'a>(&self, omissions: &'a Omissions) -> Option<&'a Jump> {
        let jumps = omissions.jumps.get(&self.log.id)?;
        let later = &jumps[jumps.partition_point(|jump| jump.at < self.send.invoked)..];
        later.iter().find(|jump| jump.offsets.contains(&self.offset))
    }

    fn operator_reset(&self, group: &Group) -> Option<(At, Cause)> {
        let mut resets = group.offsets.resets_of(self.log.id);
        let reset = resets.find(|reset| reset.at >= self.send.invoked && (reset.from..reset.to).contains(&self.offset));
        reset.map(|reset| (reset.at, Cause::OperatorReset))
    }

    /// When and why the record was deleted, alone or with its topic.
    fn deletion(&self) -> Option<(At, Cause)> {
        let deletions = &self.log.deletions;
        let later = &deletions[deletions.partition_point(|deletion| deletion.at < self.send.invoked)..];
        match later.iter().find(|deletion| self.offset < deletion.start) {
            Some(deletion) if deletion.was_requested => Some((deletion.at, Cause::DeleteRecords)),
            Some(deletion) => Some((deletion.at, Cause::Retention)),
            None => self.log.deleted.map(|at| (at, Cause::TopicDeleted)),
        }
    }

    /// The cause of a jump over the record, or of the record's deletion if that came first.
    fn deletion_or(&self, (jumped_at, cause): (At, Cause)) -> Cause {
        match self.deletion() {
            Some((deleted_at, deletion)) if deleted_at <= jumped_at => deletion,
            _ => cause,
        }
    }

    /// Why a reader's position may have been past the record's offset before the record was written.
    fn stale_position(&self, model: &Model) -> Option<Cause> {
        let mut versions = self.log.committed_log.lost_versions.iter();
        if versions.any(|lost| lost.at(self.offset).is_some()) {
            return Some(Cause::ReusedOffset);
        }
        let is_inherited = |old: &Partition| {
            old.id.partition == self.log.id.partition
                && old.deleted <= Some(self.send.invoked)
                && self.offset < old.committed_log.ever_end
        };
        let mut predecessors = model.predecessors(self.log).filter(|old| old.id != self.log.id);
        predecessors.any(is_inherited).then_some(Cause::RecreatedTopic)
    }
}
