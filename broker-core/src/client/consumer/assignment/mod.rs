//! A consumer's assigned partitions, each with its position and its buffered records (Kafka's `SubscriptionState` and
//! `FetchBuffer`).
//!
//! Partitions are addressed by index, which is stable until one is added or removed. This module owns the state that
//! spans partitions: the map from id to index, and the order in which their records are delivered.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::ConsumerRecords;
use crate::protocol::{AbortedTransaction, ErrorCode, FetchPartitionResponse, RecordBatch};
use crate::sorted::{IndexedMap, SortedMap, SortedSet, sort_by_key};
use crate::types::{LeaderEpoch, NodeId, PartitionIndex, TopicName, TopicPartition};

mod aborted;
mod list;
mod partition;
mod positions;

use list::PartitionList;
pub(super) use partition::{Assigned, Ownership, Position, Stage};
pub(super) use positions::{Change, Outcome};

/// The partitions that a consumer reads.
#[derive(Default)]
pub(super) struct Assignment {
    partitions: PartitionList,
    /// The index of each partition whose id is known.
    by_id: IndexedMap<TopicPartition, usize>,
    /// The indexes of the partitions with deliverable records, in the order in which the records arrived.
    ready: VecDeque<usize>,
    /// The number of partitions ever assigned.
    assignments: u64,
    /// The number of times that fetched records were buffered, for any partition.
    buffered_count: u64,
    /// Whether partitions were removed or changed their ids since the last [`Assignment::take_removed`].
    has_removed: bool,
    /// Whether a fetch has returned only markers and aborted records since the application last checked.
    pub has_skipped: bool,
    /// Whether positions are never validated against the leader's log.
    pub skips_validation: bool,
    /// The number of polls whose records the application has finished processing.
    polls: u64,
    /// Whether the application has taken a partition's last buffered record since the last
    /// [`Assignment::take_batch_end`].
    has_batch_ended: bool,
}

impl Assignment {
    // ---- adding and removing partitions

    /// Creates a partition that starts in `stage`. Assign it with [`Assignment::set`] or [`Assignment::add_pending`].
    pub fn new_partition(&mut self, topic: TopicName, partition: PartitionIndex, stage: Stage) -> Assigned {
        self.assignments += 1;
        Assigned::new(topic, partition, stage, self.assignments)
    }

    /// Replaces all assigned partitions.
    pub fn set(&mut self, partitions: Vec<Assigned>) {
        self.partitions = partitions.into();
        self.by_id.clear();
        self.ready.clear();
        for (index, partition) in self.partitions.iter().enumerate() {
            self.by_id.extend(partition.id().map(|id| (id, index)));
            if partition.is_readable() {
                self.ready.push_back(index);
            }
        }
        let partitions = &self.partitions;
        sort_by_key(self.ready.make_contiguous(), |index| partitions[*index].buffered_at);
    }

    /// Removes and returns all partitions.
    pub fn take_all(&mut self) -> Vec<Assigned> {
        self.by_id.clear();
        self.ready.clear();
        self.has_removed = true;
        core::mem::take(&mut self.partitions).into_iter().collect()
    }

    /// Adds a partition that the application has yet to be notified of.
    pub fn add_pending(&mut self, mut partition: Assigned, id: TopicPartition, leader: Option<(NodeId, LeaderEpoch)>) {
        partition.ownership = Ownership::Pending;
        partition.id = Some(id);
        partition.set_leader(leader, self.skips_validation);
        self.by_id.insert(id, self.partitions.len());
        self.partitions.push(partition);
    }

    /// Marks the pending partitions as owned, now that the application has been notified, and returns them.
    pub fn accept_pending(&mut self) -> Vec<TopicPartition> {
        let pending = self.ids_with(Ownership::Pending);
        for id in &pending {
            self.partitions[self.by_id[id]].ownership = Ownership::Owned;
        }
        pending
    }

    /// The ids of the partitions in this ownership state.
    pub fn ids_with(&self, ownership: Ownership) -> Vec<TopicPartition> {
        let held = self
            .partitions
            .iter()
            .filter(|partition| partition.ownership == ownership);
        held.filter_map(Assigned::id).collect()
    }

    /// Starts revoking these partitions: from now on they are neither fetched nor delivered.
    pub fn begin_release(&mut self, ids: &[TopicPartition]) {
        for id in ids {
            if let Some(index) = self.index(*id) {
                self.partitions[index].ownership = Ownership::Revoking;
                self.ready.retain(|ready| *ready != index);
            }
        }
    }

    /// Removes these partitions. Returns those that were assigned, in index order.
    pub fn remove(&mut self, ids: &[TopicPartition]) -> Vec<TopicPartition> {
        let is_selected = |partition: &Assigned| partition.id.is_some_and(|id| ids.contains(&id));
        if !self.partitions.iter().any(is_selected) {
            return Vec::new();
        }
        let (gone, kept): (Vec<Assigned>, Vec<Assigned>) = self.take_all().into_iter().partition(is_selected);
        self.set(kept);
        gone.iter().filter_map(Assigned::id).collect()
    }

    fn set_id(&mut self, index: usize, id: TopicPartition) {
        let partition = &mut self.partitions[index];
        if let Some(old) = partition.id.replace(id) {
            partition.fetched = None;
            self.has_removed = true;
            self.by_id.remove(&old);
        }
        self.by_id.insert(id, index);
    }

    // ---- lookups

    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    /// The assigned partitions, in index order.
    pub fn iter(&self) -> impl Iterator<Item = &Assigned> {
        self.partitions.iter()
    }

    /// The ids of the partitions whose topic id is known.
    pub fn ids(&self) -> impl Iterator<Item = TopicPartition> {
        self.partitions.iter().filter_map(Assigned::id)
    }

    /// The ids of the partitions that the application has been notified of.
    pub fn owned(&self) -> impl Iterator<Item = TopicPartition> {
        let owned = self.partitions.iter();
        let owned = owned.filter(|partition| partition.ownership != Ownership::Pending);
        owned.filter_map(Assigned::id)
    }

    pub fn index(&self, id: TopicPartition) -> Option<usize> {
        self.by_id.get(&id).copied()
    }

    pub fn find(&self, id: TopicPartition) -> Option<&Assigned> {
        Some(&self.partitions[self.index(id)?])
    }

    /// The index of a fetch response's partition, unless the response from this broker is stale.
    pub fn awaiting(&self, response: &FetchPartitionResponse, from: NodeId) -> Option<usize> {
        self.index(response.partition).filter(|index| {
            let partition = &self.partitions[*index];
            partition.awaits_records(from)
                || response.error == ErrorCode::OffsetOutOfRange && partition.is_at_fetch_offset(from)
        })
    }

    #[inline]
    pub fn at(&self, index: usize) -> &Assigned {
        &self.partitions[index]
    }

    /// Mutable access to a partition, for changes that affect no other.
    pub fn at_mut(&mut self, index: usize) -> &mut Assigned {
        &mut self.partitions[index]
    }

    // ---- stages and requests

    /// Moves a partition to a stage, which invalidates its earlier requests. Buffered records are kept only for
    /// [`Stage::Fetch`].
    pub fn enter(&mut self, index: usize, stage: Stage) {
        self.partitions[index].enter(stage);
        if stage != Stage::Fetch {
            self.drop_records(index);
        }
    }

    /// Sets a partition's position and stage, and drops its buffered records.
    pub fn go_to(&mut self, index: usize, position: Position, stage: Stage) {
        self.drop_records(index);
        self.partitions[index].position = Some(position);
        self.partitions[index].after_record = None;
        self.partitions[index].enter(stage);
    }

    /// Sets a partition's leader. If the leader epoch changed, a position with a known epoch must be validated first.
    pub fn set_leader(&mut self, index: usize, leader: Option<(NodeId, LeaderEpoch)>) {
        if self.partitions[index].leader != leader && self.partitions[index].set_leader(leader, self.skips_validation) {
            self.drop_records(index);
        }
    }

    /// The indexes of the partitions that have changed or are waiting, ascending. The others need no work.
    #[inline]
    pub fn unsettled(&self) -> impl Iterator<Item = usize> {
        self.partitions.unsettled()
    }

    /// Marks a partition as needing no work until it changes.
    pub fn settle(&mut self, index: usize) {
        self.partitions.settle(index);
    }

    /// Records which broker a partition is now fetched from, if any.
    pub fn set_fetched(&mut self, index: usize, from: Option<NodeId>) {
        let partition = &mut self.partitions[index];
        partition.fetched = from.map(|from| (from, partition.token));
        partition.fetch_offset = partition.position.map(|position| position.offset);
    }

    /// Whether partitions were removed or changed their ids since the last call.
    pub fn take_removed(&mut self) -> bool {
        core::mem::take(&mut self.has_removed)
    }

    /// Marks these partitions as having a request in flight. Returns their request tokens, to be checked when the
    /// response arrives.
    pub fn begin_request(&mut self, indexes: &[usize]) -> Vec<(TopicPartition, u64)> {
        let mut tokens = Vec::with_capacity(indexes.len());
        for index in indexes {
            let partition = &mut self.partitions[*index];
            partition.is_in_flight = true;
            tokens.extend(partition.id.map(|id| (id, partition.token)));
        }
        tokens
    }

    /// Completes a request. Returns the partitions whose tokens are still current, with their indexes.
    pub fn end_request(&mut self, tokens: Vec<(TopicPartition, u64)>) -> SortedMap<TopicPartition, usize> {
        let mut current = SortedMap::new();
        for (id, token) in tokens {
            if let Some(index) = self.index(id)
                && self.partitions[index].token == token
            {
                self.partitions[index].is_in_flight = false;
                current.insert(id, index);
            }
        }
        current
    }

    // ---- buffered records

    pub fn set_paused(&mut self, id: TopicPartition, is_paused: bool) {
        let Some(index) = self.index(id) else { return };
        let partition = &mut self.partitions[index];
        if core::mem::replace(&mut partition.is_paused, is_paused) == is_paused {
            return;
        }
        self.ready.retain(|ready| *ready != index);
        if self.partitions[index].is_readable() {
            self.ready.push_back(index);
        }
    }

    /// Buffers fetched batches, to be delivered after the records of other partitions.
    pub fn buffer(&mut self, index: usize, batches: Vec<RecordBatch>, aborted: Vec<AbortedTransaction>) {
        if batches.is_empty() {
            return;
        }
        self.buffered_count += 1;
        let partition = &mut self.partitions[index];
        partition.buffered_at = self.buffered_count;
        let is_transactional = batches.iter().any(RecordBatch::is_transactional);
        partition.buffer(batches, aborted);
        self.has_skipped |= is_transactional && !partition.has_records();
        if partition.is_readable() {
            self.ready.push_back(index);
        }
    }

    fn drop_records(&mut self, index: usize) {
        self.partitions[index].drop_records();
        self.ready.retain(|ready| *ready != index);
    }

    /// Whether the application can get records.
    #[inline]
    pub fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes up to `limit` records and advances the positions past them. Also returns whether that emptied some
    /// partition's buffer.
    pub fn take(&mut self, limit: usize) -> (Vec<ConsumerRecords>, bool) {
        let mut records = Vec::new();
        let mut left = limit;
        let mut is_some_empty = false;
        while left > 0
            && let Some(index) = self.ready.front()
        {
            let partition = &mut self.partitions[*index];
            if partition.before_poll.is_none_or(|(poll, _)| poll != self.polls) {
                partition.before_poll = partition.position.map(|position| (self.polls, position));
            }
            partition.take(&mut left, &mut records);
            if !partition.has_records() {
                self.ready.pop_front();
                is_some_empty = true;
            }
        }
        self.has_batch_ended |= is_some_empty;
        (records, is_some_empty)
    }

    /// Marks the records taken so far as processed.
    pub fn finish_poll(&mut self) {
        self.polls += 1;
    }

    /// A partition's valid position, without the records that the application is still processing.
    pub fn finished_position(&self, partition: &Assigned) -> Option<Position> {
        let position = partition.valid_position()?;
        match partition.before_poll {
            Some((poll, before)) if poll == self.polls && before.offset < position.offset => Some(before),
            _ => Some(position),
        }
    }

    /// Whether records from this broker wait for the application, or are being processed.
    pub fn has_unfinished_from(&self, broker: NodeId) -> bool {
        self.iter().any(|partition| {
            let is_in_progress = partition.before_poll.is_some_and(|(poll, _)| poll == self.polls);
            (is_in_progress || partition.has_records()) && partition.source().is_some_and(|(node, _)| node == broker)
        })
    }

    /// Whether the application has taken a partition's last buffered record since the last call.
    pub fn take_batch_end(&mut self) -> bool {
        core::mem::take(&mut self.has_batch_ended)
    }

    /// The source brokers of the partitions that have deliverable records.
    pub fn ready_sources(&self) -> SortedSet<NodeId> {
        let sources = self.ready.iter().filter_map(|index| self.partitions[*index].source());
        sources.map(|(node, _)| node).collect()
    }
}
