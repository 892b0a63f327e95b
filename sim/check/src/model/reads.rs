//! Every consumer's position in every partition.

use core::ops::Range;

use broker_core::config::IsolationLevel;
use broker_core::protocol::OffsetSpec;
use broker_core::sorted::{IndexedMap, SortedSet};
use broker_core::trace::{PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, TopicPartition};
use sim_events::history::{At, Entry, PolledRecord};

use crate::model::ledger::Ledger;
use crate::model::records::Committed;
use crate::model::transactions::Status;
use crate::model::{Harm, Model, Partition, Scene};
use crate::verdict::Ruling;

#[derive(Default)]
pub(crate) struct Reads {
    streams: Vec<Stream>,
    indexes: IndexedMap<(NodeId, usize), usize>,
    /// The nodes whose newest consumer is `read_committed`.
    read_committed: SortedSet<NodeId>,
    /// How many records applications received.
    pub consumed: u64,
}

/// One consumer's reading of one partition.
#[derive(Default)]
pub(crate) struct Stream {
    pub node: NodeId,
    /// The partition's index in the model.
    pub partition: usize,
    /// The run of the consumer's process.
    pub life: usize,
    pub isolation: IsolationLevel,
    pub is_paused: bool,
    pub cursor: Cursor,
    /// The offsets of the last poll. The application may process them even after it has lost the partition.
    pub last_poll: Range<Offset>,
    incarnation: Option<u32>,
    /// Where the consumer has moved since its last record, oldest first. Records fetched before may still be returned.
    resets: Vec<Offset>,
    /// The targets of the seeks that the consumer has not traced yet, oldest first.
    sought: Vec<Offset>,
}

/// Where a stream is, since its last seek or assignment.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cursor {
    /// The offset after the last record that the application received.
    pub position: Option<Offset>,
    /// The leader epoch of that record.
    pub epoch: Option<LeaderEpoch>,
    /// A seek to the beginning, the end or a timestamp that the consumer has not resolved yet, and its time.
    pub lookup: Option<(OffsetSpec, At)>,
    /// The committed offset from which it resumed, with its leader epoch, until the first record arrives.
    pub resumed: Option<(Offset, LeaderEpoch)>,
    has_records: bool,
}

/// What the model made of a run of polled records from one partition.
pub(crate) struct Poll {
    /// The partition's index in the model.
    pub partition: usize,
    pub before: Cursor,
    pub isolation: IsolationLevel,
    pub is_paused: bool,
    /// Whether a reset was pending before the run, and after it.
    pub pending_reset: (bool, bool),
    /// Each offset that was due next, with the offset that came in its place.
    pub jumps: Vec<(Offset, Offset)>,
    /// The records that were never committed at their offsets.
    pub uncommitted: Vec<PolledRecord>,
}

impl Stream {
    /// The offset of the next record that it wants.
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

    /// Whether records ahead of it were deleted. It may have fetched them in time, so only its next polls show which
    /// of them it misses.
    pub fn is_overtaken(&self, partition: &Partition) -> bool {
        self.next().is_some_and(|next| {
            let mut deleted = partition.ledger.records.between(next, partition.deleted_below);
            deleted.any(|record| record.is_for_programs(self.isolation))
        })
    }

    pub fn is_seeking(&self) -> bool {
        self.cursor.lookup.is_some()
    }

    /// Forgets the position: the partition was assigned or revoked.
    pub fn restart(&mut self) {
        self.cursor = Cursor::default();
        self.sought.clear();
        self.resets.clear();
    }

    pub fn seek(&mut self, to: Offset) {
        self.cursor = Cursor {
            position: Some(to),
            ..Cursor::default()
        };
        self.resets.clear();
        self.sought.push(to);
    }

    pub fn reset(&mut self, fact: &PositionReset) {
        if let Some(seek) = self.sought.iter().position(|sought| *sought == fact.to) {
            self.sought.drain(..=seek);
            return self.resets.clear();
        }
        if fact.from.is_none() {
            // A newly assigned partition is not paused.
            self.is_paused = false;
            self.restart();
        } else if fact.cause == ResetCause::Truncated {
            self.cursor.epoch = None;
        }
        self.cursor.lookup = None;
        self.cursor.resumed = fact.leader_epoch.map(|epoch| (fact.to, epoch));
        self.resets.push(fact.to);
    }

    /// Moves past the record at `offset`. Returns the offset that was due, if neither it nor a reset leads there.
    fn advance(&mut self, partition: &Partition, offset: Offset) -> Option<Offset> {
        // A consumer that has not said where it starts has no reason to leave anything out.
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
    /// A node has a new consumer.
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

    fn stream(&mut self, scene: &Scene<'_>, partition: usize) -> &mut Stream {
        let (node, life) = (scene.node, scene.nodes.life(scene.node));
        let new = || Stream {
            node,
            partition,
            life,
            ..Stream::default()
        };
        let index = *self.indexes.entry((node, partition)).or_insert_with(|| {
            self.streams.push(new());
            self.streams.len() - 1
        });
        let isolation = self.isolation(node);
        let stream = &mut self.streams[index];
        if stream.life != life {
            *stream = new();
        }
        stream.isolation = isolation;
        stream
    }
}

impl Model {
    /// The stream of the scene's node, to update it.
    pub(crate) fn stream(&mut self, scene: &Scene<'_>, partition: TopicPartition) -> &mut Stream {
        let index = self.place(partition);
        self.reads.stream(scene, index)
    }

    /// The partition of a reset and the cursor that it is about to change, unless the reset only confirms a seek.
    pub(crate) fn cursor_before(&self, scene: &Scene<'_>, fact: &PositionReset) -> Option<(&Partition, Cursor)> {
        let stream = self.reads.find(scene.node, self.place_of(fact.partition)?)?;
        let is_changed = stream.life == scene.nodes.life(scene.node) && !stream.sought.contains(&fact.to);
        is_changed.then(|| (&self.partitions[stream.partition], stream.cursor))
    }

    /// A poll returned this run of records of one partition.
    pub(crate) fn poll(&mut self, scene: &Scene<'_>, entry: &Entry, records: &[PolledRecord]) -> Poll {
        let index = self.place(records[0].partition);
        let count = records.iter().filter(|record| !record.is_probe).count();
        self.reads.consumed += count as u64;
        self.groups.polled(scene.node, scene.at.time, records);
        self.clients.polled(scene.node, records, scene.at.time);
        let (partition, stream) = (&mut self.partitions[index], self.reads.stream(scene, index));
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
            if observe(&mut partition.ledger, record) {
                continue;
            }
            if partition.ledger.has_forgotten(record.offset) {
                self.forgetting.miss(partition, record.offset);
            } else {
                uncommitted.push(*record);
            }
        }
        stream.last_poll = records[0].offset..records[records.len() - 1].offset.next();
        stream.sought.clear();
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
fn observe(ledger: &mut Ledger, record: &PolledRecord) -> bool {
    let (uid, fingerprint) = ledger.identity.of(record.uid, record.fingerprint);
    let mark = |committed: Option<&mut Committed>| {
        let polled = (uid, fingerprint, record.leader_epoch);
        let same = committed.filter(|of| of.visible && (of.uid, of.fingerprint, of.epoch) == polled);
        same.map(|committed| committed.observed = true).is_some()
    };
    // A deposed leader may still serve what was committed and then lost.
    mark(ledger.at_mut(record.offset))
        || ledger
            .versions
            .iter_mut()
            .rev()
            .any(|lost| mark(lost.at_mut(record.offset)))
}

impl Partition {
    /// The committed records between two offsets that a consumer must receive.
    pub fn due(&self, from: Offset, to: Offset, isolation: IsolationLevel) -> impl Iterator<Item = Committed> {
        let ledger = &self.ledger;
        let may_be_aborted = move |offset: Offset| {
            isolation == IsolationLevel::ReadCommitted
                && (self.is_damaged(Harm::LostRecords.at(offset))
                    || self.ruling_of_disagreement(offset, None) != Ruling::Violation)
        };
        (from.0..to.min(ledger.end()).0).map(Offset).filter_map(move |offset| {
            // A deposed leader serves lost records as it has compacted them, and its markers may be at other offsets.
            let may_be_absent = ledger
                .versions
                .iter()
                .any(|lost| lost.at(offset).is_some_and(|of| of.is_removed || !of.visible));
            let record = ledger
                .at(offset)
                .filter(|record| record.is_due(isolation) && !may_be_absent);
            record.filter(|record| record.status == Status::Plain || !may_be_aborted(offset))
        })
    }

    /// Whether a consumer at this position has got everything visible that is still there.
    pub fn is_drained(&self, position: Offset, isolation: IsolationLevel) -> bool {
        self.next_due(position, isolation).is_none()
    }

    /// The offset of the next record that a consumer at this position gets.
    pub fn next_due(&self, position: Offset, isolation: IsolationLevel) -> Option<Offset> {
        let index = self
            .rest(position, isolation)
            .position(|record| record.is_due(isolation))?;
        Some(position.max(self.deleted_below).plus(index as i64))
    }

    /// Whether a program whose work ends at this position has got everything that is for programs.
    pub fn is_worked_off(&self, position: Offset, isolation: IsolationLevel) -> bool {
        !self
            .rest(position, isolation)
            .any(|record| record.is_for_programs(isolation))
    }

    /// What a consumer at this position has still to get, and can get now.
    fn rest(&self, position: Offset, isolation: IsolationLevel) -> impl Iterator<Item = Committed> {
        let (ledger, next) = (&self.ledger, position.max(self.deleted_below));
        let end = match isolation {
            IsolationLevel::ReadUncommitted => ledger.end(),
            IsolationLevel::ReadCommitted => {
                let leader = self.state.as_ref().and_then(|state| state.leader);
                self.least_stable_offset(leader.map(|slot| self.replicas[slot].node), ledger.end())
            }
        };
        ledger
            .records
            .between(next, if end <= ledger.end() { end } else { next })
    }
}
