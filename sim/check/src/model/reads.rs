//! Every consumer's position in every partition.

use core::ops::Range;

use broker_core::config::IsolationLevel;
use broker_core::protocol::OffsetSpec;
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, PolledRecord};

use crate::model::committed_log::CommittedLog;
use crate::model::records::Committed;
use crate::model::transactions::Status;
use crate::model::{Context, Harm, Model, Partition};
use crate::verdict::Classification;

#[derive(Default)]
pub(crate) struct Reads {
    streams: Vec<Stream>,
    indexes: IndexedMap<(NodeId, usize), usize>,
    /// The nodes whose newest consumer is `read_committed`.
    read_committed: SortedSet<NodeId>,
    /// The number of records that applications received.
    pub consumed: u64,
}

/// The state of one consumer in one partition.
#[derive(Default)]
pub(crate) struct Stream {
    pub node: NodeId,
    /// The partition's index in the model.
    pub partition: usize,
    /// The incarnation of the consumer's process.
    pub process_incarnation: usize,
    pub isolation: IsolationLevel,
    pub is_paused: bool,
    pub cursor: Cursor,
    /// The offsets of the last poll. The application may process them even after it has lost the partition.
    pub last_poll: Range<Offset>,
    incarnation: Option<u32>,
    /// The offsets to which the consumer has reset since its last record, oldest first. Records that it fetched earlier
    /// may still be returned.
    resets: Vec<Offset>,
    /// The targets of the seeks that the consumer has not traced yet, oldest first.
    seek_targets: Vec<Offset>,
}

/// A stream's read position since its last seek or assignment.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cursor {
    /// The offset after the last record that the application received.
    pub position: Option<Offset>,
    /// The leader epoch of the last record received.
    pub epoch: Option<LeaderEpoch>,
    /// A seek to the beginning, the end or a timestamp that the consumer has not resolved yet, and its time.
    pub lookup: Option<(OffsetSpec, At)>,
    /// The committed offset from which the consumer resumed, with its leader epoch, until the first record arrives.
    pub resumed: Option<(Offset, LeaderEpoch)>,
    has_records: bool,
}

/// The result of applying a run of polled records from one partition to the model.
pub(crate) struct Poll {
    /// The partition's index in the model.
    pub partition: usize,
    pub before: Cursor,
    pub isolation: IsolationLevel,
    pub is_paused: bool,
    /// Whether a reset was pending before the run, and whether one is after it.
    pub pending_reset: (bool, bool),
    /// The jumps in the run, as (expected offset, actual offset).
    pub jumps: Vec<(Offset, Offset)>,
    /// The polled records that were never committed at their offsets.
    pub uncommitted: Vec<PolledRecord>,
}

impl Stream {
    /// The offset of the next record that the consumer expects.
    pub fn next(&self) -> Option<Offset> {
        self.resets.last().copied().or(self.cursor.position)
    }

    /// The lowest offset that the application may still receive without fetching it again.
    pub fn oldest_in_use(&self) -> Option<Offset> {
        self.resets.iter().copied().chain(self.cursor.position).min()
    }

    /// Whether the application has received nothing but probes since it got the partition.
    pub fn is_unread(&self) -> bool {
        !self.cursor.has_records
    }

    /// Whether records ahead of the consumer were deleted. It may have fetched them in time, so only its next polls
    /// show which of them it misses.
    pub fn is_overtaken(&self, partition: &Partition) -> bool {
        self.next().is_some_and(|next| {
            let mut deleted = partition.committed_log.records.between(next, partition.deleted_below);
            deleted.any(|record| record.is_for_programs(self.isolation))
        })
    }

    pub fn is_seeking(&self) -> bool {
        self.cursor.lookup.is_some()
    }

    /// Forgets the position, because the partition was assigned or revoked.
    pub fn restart(&mut self) {
        self.cursor = Cursor::default();
        self.seek_targets.clear();
        self.resets.clear();
    }

    pub fn seek(&mut self, to: Offset) {
        self.cursor = Cursor {
            position: Some(to),
            ..Cursor::default()
        };
        self.resets.clear();
        self.seek_targets.push(to);
    }

    pub fn reset(&mut self, event: &PositionReset) {
        if let Some(seek) = self
            .seek_targets
            .iter()
            .position(|seek_targets| *seek_targets == event.to)
        {
            self.seek_targets.drain(..=seek);
            return self.resets.clear();
        }
        if event.from.is_none() {
            // A newly assigned partition is not paused.
            self.is_paused = false;
            self.restart();
        } else if event.cause == ResetCause::Truncated {
            self.cursor.epoch = None;
        }
        self.cursor.lookup = None;
        self.cursor.resumed = event.leader_epoch.map(|epoch| (event.to, epoch));
        self.resets.push(event.to);
    }

    /// Moves past the record at `offset`. Returns the expected offset if neither the position nor a reset leads to this
    /// record.
    fn advance(&mut self, partition: &Partition, offset: Offset) -> Option<Offset> {
        // A consumer that has not reported a start position is expected to start at 0.
        let expected = self.cursor.position.replace(offset.next());
        let expected = expected.or(self.resets.is_empty().then_some(Offset::ZERO));
        let isolation = self.isolation;
        let leads_here = |from: &Offset| {
            *from == offset || *from < offset && partition.due(*from, offset, isolation).next().is_none()
        };
        if let Some(reset) = self.resets.iter().rposition(leads_here) {
            self.resets.drain(..=reset);
            return None;
        }
        expected
            .or(self.resets.first().copied())
            .filter(|from| !leads_here(from))
    }
}

impl Reads {
    /// Records that a node opened a new consumer.
    pub fn opened(&mut self, node: NodeId, isolation: IsolationLevel) {
        match isolation {
            IsolationLevel::ReadCommitted => self.read_committed.insert(node),
            IsolationLevel::ReadUncommitted => self.read_committed.remove(&node),
        };
    }

    pub fn isolation(&self, node: NodeId) -> IsolationLevel {
        match self.read_committed.contains(&node) {
            true => IsolationLevel::ReadCommitted,
            false => IsolationLevel::ReadUncommitted,
        }
    }

    pub fn find(&self, node: NodeId, partition: usize) -> Option<&Stream> {
        Some(&self.streams[*self.indexes.get(&(node, partition))?])
    }

    /// Every stream, oldest first.
    pub fn streams(&self) -> &[Stream] {
        &self.streams
    }

    fn stream(&mut self, ctx: &Context<'_>, partition: usize) -> &mut Stream {
        let (node, process_incarnation) = (ctx.node, ctx.nodes.incarnation(ctx.node));
        let new = || Stream {
            node,
            partition,
            process_incarnation,
            ..Stream::default()
        };
        let index = *self.indexes.entry((node, partition)).or_insert_with(|| {
            self.streams.push(new());
            self.streams.len() - 1
        });
        let isolation = self.isolation(node);
        let stream = &mut self.streams[index];
        if stream.process_incarnation != process_incarnation {
            *stream = new();
        }
        stream.isolation = isolation;
        stream
    }
}

impl Model {
    /// The stream of the context's node, for updating.
    pub(crate) fn stream(&mut self, ctx: &Context<'_>, partition: TopicPartition) -> &mut Stream {
        let index = self.partition_index(partition);
        self.reads.stream(ctx, index)
    }

    /// The partition of a reset and the cursor that it is about to change, unless the reset only confirms a seek.
    pub(crate) fn cursor_before(&self, ctx: &Context<'_>, event: &PositionReset) -> Option<(&Partition, Cursor)> {
        let stream = self.reads.find(ctx.node, self.index_of(event.partition)?)?;
        let is_changed =
            stream.process_incarnation == ctx.nodes.incarnation(ctx.node) && !stream.seek_targets.contains(&event.to);
        is_changed.then(|| (&self.partitions[stream.partition], stream.cursor))
    }

    /// Applies a run of records of one partition that a poll returned.
    pub(crate) fn poll(&mut self, ctx: &Context<'_>, entry: &Entry, records: &[PolledRecord]) -> Poll {
        let index = self.partition_index(records[0].partition);
        let count = records.iter().filter(|record| !record.is_probe).count();
        self.reads.consumed += count as u64;
        self.groups.polled(ctx.node, ctx.at.time, records);
        self.clients.polled(ctx.node, records, ctx.at.time);
        let (partition, stream) = (&mut self.partitions[index], self.reads.stream(ctx, index));
        if stream
            .incarnation
            .replace(entry.incarnation)
            .is_some_and(|before| before != entry.incarnation)
        {
            (stream.cursor.position, stream.cursor.has_records) = (None, false);
        }
        let (before, was_reset) = (stream.cursor, !stream.resets.is_empty());
        let (mut jumps, mut uncommitted) = (Vec::new(), Vec::new());
        for record in records {
            if let Some(due) = stream.advance(partition, record.offset) {
                jumps.push((due, record.offset));
            }
            if observe(&mut partition.committed_log, record) {
                continue;
            }
            if partition.committed_log.has_forgotten(record.offset) {
                self.forgetting.miss(partition, record.offset);
            } else {
                uncommitted.push(*record);
            }
        }
        stream.last_poll = records[0].offset..records[records.len() - 1].offset.next();
        stream.seek_targets.clear();
        stream.cursor = Cursor {
            position: stream.cursor.position,
            epoch: records.last().map(|last| last.leader_epoch),
            has_records: before.has_records || count > 0,
            ..Cursor::default()
        };
        Poll {
            partition: index,
            before,
            isolation: stream.isolation,
            is_paused: stream.is_paused,
            pending_reset: (was_reset, !stream.resets.is_empty()),
            jumps,
            uncommitted,
        }
    }
}

/// Marks a polled record as observed. Returns false if it was never committed at its offset.
fn observe(committed_log: &mut CommittedLog, record: &PolledRecord) -> bool {
    let (uid, fingerprint) = committed_log.identity.of(record.uid, record.fingerprint);
    let mark_observed = |committed: Option<&mut Committed>| {
        let polled = (uid, fingerprint, record.leader_epoch);
        let same = committed.filter(|of| of.visible && (of.uid, of.fingerprint, of.epoch) == polled);
        same.map(|committed| committed.observed = true).is_some()
    };
    // A deposed leader may still serve what was committed and then lost.
    mark_observed(committed_log.at_mut(record.offset))
        || committed_log
            .lost_versions
            .iter_mut()
            .rev()
            .any(|lost| mark_observed(lost.at_mut(record.offset)))
}

impl Partition {
    /// The committed records between two offsets that a consumer must receive.
    pub fn due(&self, from: Offset, to: Offset, isolation: IsolationLevel) -> impl Iterator<Item = Committed> {
        let committed_log = &self.committed_log;
        let may_be_aborted = move |offset: Offset| {
            isolation == IsolationLevel::ReadCommitted
                && (self.is_damaged(Harm::LostRecords.at(offset))
                    || self.classify_disagreement(offset, None) != Classification::Violation)
        };
        (from.0..to.min(committed_log.end()).0)
            .map(Offset)
            .filter_map(move |offset| {
                // A deposed leader may serve its own version of lost offsets, with records compacted away or markers in
                // other places.
                let may_be_absent = committed_log
                    .lost_versions
                    .iter()
                    .any(|lost| lost.at(offset).is_some_and(|of| of.is_removed || !of.visible));
                let record = committed_log
                    .at(offset)
                    .filter(|record| record.is_due(isolation) && !may_be_absent);
                record.filter(|record| record.status == Status::Plain || !may_be_aborted(offset))
            })
    }

    /// Whether a consumer at this position has received every visible record that is still in the log.
    pub fn is_drained(&self, position: Offset, isolation: IsolationLevel) -> bool {
        self.next_due(position, isolation).is_none()
    }

    /// The offset of the next record that a consumer at this position will receive.
    pub fn next_due(&self, position: Offset, isolation: IsolationLevel) -> Option<Offset> {
        let index = self
            .rest(position, isolation)
            .position(|record| record.is_due(isolation))?;
        Some(position.max(self.deleted_below).plus(index as i64))
    }

    /// Whether a program that has worked up to this position has no records left, ignoring probes.
    pub fn is_fully_processed(&self, position: Offset, isolation: IsolationLevel) -> bool {
        !self
            .rest(position, isolation)
            .any(|record| record.is_for_programs(isolation))
    }

    /// The remaining records that a consumer at this position can fetch now.
    fn rest(&self, position: Offset, isolation: IsolationLevel) -> impl Iterator<Item = Committed> {
        let (committed_log, next) = (&self.committed_log, position.max(self.deleted_below));
        let end = match isolation {
            IsolationLevel::ReadUncommitted => committed_log.end(),
            IsolationLevel::ReadCommitted => {
                let leader = self.state.as_ref().and_then(|state| state.leader);
                self.min_stable_offset(leader.map(|slot| self.replicas[slot].node), committed_log.end())
            }
        };
        committed_log
            .records
            .between(next, if end <= committed_log.end() { end } else { next })
    }
}
