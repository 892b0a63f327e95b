//! Holds each partition's batches from their first record until they complete, and decides which may be sent to which
//! broker, and when (Kafka's `RecordAccumulator`).

use alloc::vec::Vec;

use crate::config::{Behaviour, Exchange, Failure};
use crate::machine::Instant;
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{LeaderEpoch, NodeId, Timestamp, TopicId, TopicPartition};

use super::batch::{Batch, OpenBatch};
use super::compressor::Compressor;
use super::partition::Partition;
use super::rules::{RetryOrder, Rules};
use super::sequence::ProducerIdentity;
use super::{ProducerRecord, SendId, size_upper_bound};

/// The batches of all partitions. Call [`Accumulator::update`] after every change to a partition, to maintain the
/// indexes that avoid scans: each node's set of sendable partitions, and one timer per partition for its linger, its
/// backoff and the expiry of its oldest batch.
pub(super) struct Accumulator {
    rules: Rules,
    partitions: Vec<Partition>,
    by_id: SortedMap<TopicPartition, usize>,
    nodes: SortedMap<NodeId, NodeQueue>,
    timers: SortedSet<(Instant, usize)>,
    open: SortedSet<usize>,
    /// The producer id and epoch, once assigned.
    identity: Option<ProducerIdentity>,
    /// The partitions that need new sequence numbers under a new epoch.
    to_renumber: SortedSet<usize>,
    /// Whether some partition has switched to a recreated topic, and so needs its leader set.
    has_moved: bool,
}

/// The partitions led by one node that have a sendable batch, apart from linger and backoff.
#[derive(Default)]
struct NodeQueue {
    sendable: SortedSet<usize>,
    /// The subset of `sendable` whose linger or backoff is over. Any of them triggers a request.
    due: SortedSet<usize>,
    /// Where the next request begins, so that a full request does not starve the same partitions each time.
    cursor: usize,
    /// When a batch was last sent to this node, or first waited for it (Kafka's `NodeLatencyStats.drainTimeMs`).
    drained_at: Option<Instant>,
}

impl Accumulator {
    pub fn new(rules: Rules) -> Accumulator {
        Accumulator {
            rules,
            partitions: Vec::new(),
            by_id: SortedMap::new(),
            nodes: SortedMap::new(),
            timers: SortedSet::new(),
            open: SortedSet::new(),
            identity: None,
            to_renumber: SortedSet::new(),
            has_moved: false,
        }
    }

    pub fn set_compressor(&mut self, compressor: Compressor) {
        self.rules.compressor = compressor;
    }

    /// The index of a partition, which is added if it is new.
    pub fn index(&mut self, id: TopicPartition) -> usize {
        *self.by_id.entry(id).or_insert_with(|| {
            self.partitions.push(Partition::new(id, self.rules.compressor));
            self.partitions.len() - 1
        })
    }

    /// Redirects the batches of a deleted topic to the recreated one, keeping their order.
    pub fn replace_topic(&mut self, now: Instant, old: TopicId, new: TopicId) {
        let first = TopicPartition::new(old, 0);
        let of_old = self.by_id.range(first..).take_while(|(id, _)| id.topic == old);
        let of_old: Vec<(TopicPartition, usize)> = of_old.map(|(id, index)| (*id, *index)).collect();
        for (id, index) in of_old {
            let next = TopicPartition { topic: new, ..id };
            self.by_id.remove(&id);
            self.by_id.insert(next, index);
            self.partitions[index].next_id = Some(next);
            self.update(now, index);
        }
    }

    /// Whether some partition has switched to a recreated topic since the last call.
    pub fn take_has_moved(&mut self) -> bool {
        core::mem::take(&mut self.has_moved)
    }

    /// The number of incomplete sends to a partition.
    pub fn queued(&self, id: TopicPartition) -> u64 {
        let index = self.by_id.get(&id);
        index.map_or(0, |index| self.partitions[*index].queued())
    }

    pub fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Whether a batch waits for a partition without a known leader.
    pub fn has_leaderless_batch(&self) -> bool {
        let mut partitions = self.partitions.iter();
        partitions.any(|partition| partition.leader().is_none() && partition.waiting_batches() > 0)
    }

    /// Whether a batch waits for another attempt.
    pub fn has_retried_batch(&self) -> bool {
        let mut firsts = self.partitions.iter().filter_map(|partition| partition.queue.front());
        firsts.any(|batch| batch.is_retried)
    }

    #[inline]
    pub fn partition(&self, index: usize) -> &Partition {
        &self.partitions[index]
    }

    pub fn partition_mut(&mut self, index: usize) -> &mut Partition {
        &mut self.partitions[index]
    }

    /// Whether the partition has no open batch, so that the sticky partitioner may switch (KIP-794).
    pub fn all_batches_full(&self, index: usize) -> bool {
        self.partitions[index].open.is_none()
    }

    /// Adds a record to the partition's open batch, or to a new one, and charges `memory` as computed by
    /// [`Accumulator::memory_for`]. Returns the record's size in the batch, and whether a batch may have become ready
    /// to send.
    pub fn append(
        &mut self,
        now: Instant,
        index: usize,
        record: &ProducerRecord,
        timestamp: Timestamp,
        send: SendId,
        memory: u64,
    ) -> (u64, bool) {
        let needs_batch = if self.rules.library.has(Behaviour::CountsRecordBytes) {
            !self.fits(index, record) || self.has_closed_on_time(now, index)
        } else {
            memory > 0
        };
        let partition = &mut self.partitions[index];
        let mut is_changed = needs_batch && partition.open.is_some();
        if is_changed {
            partition.close();
        }
        let mut before = 0;
        let open = match &mut partition.open {
            Some(open) => {
                before = open.builder.size();
                open.charged += memory;
                open
            }
            none => {
                is_changed = true;
                self.open.insert(index);
                none.insert(OpenBatch {
                    due: now + self.rules.linger,
                    ..OpenBatch::new(now, partition.last_size, memory)
                })
            }
        };
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        open.builder.push(timestamp, key, value, &record.headers);
        open.sends.push(send);
        let size = open.builder.size();
        if partition.compressor.expected(size) >= self.rules.batch_size || open.sends.len() >= self.rules.batch_records
        {
            partition.close();
            is_changed = true;
        }
        if is_changed {
            if self.rules.retry_order == RetryOrder::DueTime {
                partition.overtake_retries(now);
            }
            self.update(now, index);
        }
        if let Some(enough) = self.rules.linger_records {
            is_changed |= self.end_linger_at(enough, now, index);
        }
        (size - before, is_changed)
    }

    /// Ends the linger of the partition's open batch if at least `enough` records are lingering for its leader. Returns
    /// true if it did.
    #[cold]
    fn end_linger_at(&mut self, enough: u64, now: Instant, index: usize) -> bool {
        let leader_of = |partition: &Partition| partition.leader.map(|(leader, _)| leader);
        let leader = leader_of(&self.partitions[index]);
        let lingering = self.open.iter().map(|other| &self.partitions[*other]);
        let for_leader = lingering.filter(|other| leader_of(other) == leader);
        let records: usize = for_leader
            .filter_map(|other| Some(other.open.as_ref()?.sends.len()))
            .sum();
        let open = self.partitions[index].open.as_mut();
        let Some(open) = open.filter(|open| open.due > now && records as u64 >= enough) else {
            return false;
        };
        open.due = now;
        self.update(now, index);
        true
    }

    /// Closes the partition's open batch if the record does not fit. Returns true if it did.
    pub fn close_if_full(&mut self, index: usize, record: &ProducerRecord) -> bool {
        let is_full = self.partitions[index].open.is_some() && !self.fits(index, record);
        if is_full {
            self.partitions[index].close();
        }
        is_full
    }

    /// Whether the partition has an open batch that the record fits into.
    fn fits(&self, index: usize, record: &ProducerRecord) -> bool {
        let partition = &self.partitions[index];
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        partition.open.as_ref().is_some_and(|open| {
            let size = open.builder.size_with(key, value, &record.headers);
            partition.compressor.expected(size) <= self.rules.batch_size
        })
    }

    /// Whether the partition has an unsent batch that the record does not fit into.
    pub fn has_full_batch(&self, index: usize, record: &ProducerRecord) -> bool {
        let partition = &self.partitions[index];
        // Only unsent batches count: the library takes a batch out of its queue to send it, which makes room.
        match (&partition.open, partition.queue.back()) {
            (Some(_), _) => !self.fits(index, record),
            (None, last) => last.is_some_and(|batch| batch.attempts == 0),
        }
    }

    fn has_closed_on_time(&self, now: Instant, index: usize) -> bool {
        self.rules.library.has(Behaviour::ClosesBatchesOnTime) && self.has_lingered(now, index)
    }

    /// Whether the partition has an open batch whose linger time has ended.
    fn has_lingered(&self, now: Instant, index: usize) -> bool {
        let open = self.partitions[index].open.as_ref();
        open.is_some_and(|open| open.due <= now)
    }

    /// The bytes of `buffer.memory` that the record takes. With Java's buffer pool, that is 0 if it fits into the open
    /// batch, and otherwise the size of a new batch.
    pub fn memory_for(&self, index: usize, record: &ProducerRecord) -> u64 {
        if self.rules.library.has(Behaviour::CountsRecordBytes) {
            return record.value.as_ref().map_or(0, |value| value.len() as u64);
        }
        match self.fits(index, record) {
            true => 0,
            false => self.rules.batch_size.max(size_upper_bound(record)),
        }
    }

    pub fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// Closes every open batch, so that none lingers.
    pub fn close_all(&mut self, now: Instant) {
        while let Some(index) = self.open.pop_first() {
            self.partitions[index].close();
            self.update(now, index);
        }
    }

    /// Sets the partition's leader. A batch that failed in an earlier leader epoch is retried without backoff
    /// (KIP-951).
    pub fn set_leader(&mut self, now: Instant, index: usize, leader: Option<(NodeId, LeaderEpoch)>) {
        let partition = &mut self.partitions[index];
        if partition.leader == leader {
            return;
        }
        partition.leader = leader;
        if let Some((_, epoch)) = leader
            && !self.rules.library.has(Behaviour::CountsFailedConnections)
        {
            for batch in partition.queue.iter_mut().take_while(|batch| batch.attempts > 0) {
                if batch.sent_epoch < epoch {
                    batch.retry_at = Instant(0);
                }
            }
        }
        self.update(now, index);
    }

    /// Blocks or unblocks the sending of the partition's batches.
    pub fn set_withheld(&mut self, now: Instant, index: usize, is_withheld: bool) {
        if core::mem::replace(&mut self.partitions[index].is_withheld, is_withheld) != is_withheld {
            self.update(now, index);
        }
    }

    /// Sets the producer id and epoch. `None` stops all sending.
    pub fn set_identity(&mut self, now: Instant, identity: Option<ProducerIdentity>) {
        self.identity = identity;
        if let Some(identity) = identity {
            while let Some(index) = self.to_renumber.pop_first() {
                self.partitions[index].renumber(identity);
            }
        }
        for index in 0..self.partitions.len() {
            self.update(now, index);
        }
    }

    /// Marks the partition's batches as needing new sequence numbers under the next epoch.
    pub fn request_new_epoch(&mut self, index: usize) {
        self.to_renumber.insert(index);
    }

    /// Whether some partition waits for the next epoch.
    #[inline]
    pub fn needs_new_epoch(&self) -> bool {
        self.identity.is_some() && !self.to_renumber.is_empty()
    }

    /// Returns and clears the need for a new epoch. For a transactional producer, which aborts instead of bumping its
    /// epoch.
    pub fn take_epoch_need(&mut self) -> bool {
        !core::mem::take(&mut self.to_renumber).is_empty()
    }

    /// A node that has a due batch and satisfies `is_ready`.
    #[inline]
    pub fn next_due_node(&self, is_ready: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let due = self.nodes.iter().filter(|(_, queue)| !queue.due.is_empty());
        due.map(|(node, _)| *node).find(|node| is_ready(*node))
    }

    /// The nodes that have a due batch.
    #[inline]
    pub fn due_nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        let due = self.nodes.iter().filter(|(_, queue)| !queue.due.is_empty());
        due.map(|(node, _)| *node)
    }

    /// Starts the wait timer of each node that has a due batch and has never been drained.
    pub fn note_waiting(&mut self, now: Instant) {
        let due = self.nodes.values_mut().filter(|queue| !queue.due.is_empty());
        for queue in due {
            queue.drained_at.get_or_insert(now);
        }
    }

    /// If the node has due batches, the time since which it has not been drained.
    pub fn waits_since(&self, node: NodeId) -> Option<Instant> {
        let queue = self.nodes.get(&node).filter(|queue| !queue.due.is_empty());
        queue.and_then(|queue| queue.drained_at)
    }

    /// Puts one batch of each of the node's partitions in flight, up to `max.request.size`. This includes lingering
    /// batches, since the request is sent anyway. Returns the partitions, each of which has the batch as its last in
    /// flight.
    pub fn drain(&mut self, now: Instant, node: NodeId) -> Vec<usize> {
        let Some(queue) = self.nodes.get(&node) else {
            return Vec::new();
        };
        let from_cursor = queue
            .sendable
            .range(queue.cursor..)
            .chain(queue.sendable.range(..queue.cursor));
        let (mut size, mut cursor) = (0, 0);
        let (mut drained, mut held_back) = (Vec::new(), Vec::new());
        for index in from_cursor.copied() {
            let partition = &mut self.partitions[index];
            let Some(next) = partition.next_size(now) else {
                held_back.push(index);
                continue;
            };
            if size + next > self.rules.max_request_size && !drained.is_empty() {
                cursor = index;
                break;
            }
            size += next;
            partition.put_in_flight(self.identity.filter(|_| self.rules.idempotent));
            drained.push(index);
        }
        if let Some(queue) = self.nodes.get_mut(&node) {
            queue.cursor = cursor;
            queue.drained_at = Some(now);
        }
        // Also update the partitions skipped for their backoff: after the clock was set back, they may still be marked
        // due.
        for index in drained.iter().chain(&held_back) {
            self.update(now, *index);
        }
        drained
    }

    /// Removes a batch whose request has finished. Returns `None` if the batch has already expired.
    pub fn take_in_flight(&mut self, index: usize, position: u64) -> Option<Batch> {
        let partition = &mut self.partitions[index];
        partition.on_wire -= 1;
        let at = partition
            .in_flight
            .iter()
            .position(|batch| batch.position == position)?;
        Some(partition.in_flight.remove(at))
    }

    /// Queues a batch for a retry.
    pub fn requeue(&mut self, index: usize, batch: Batch) {
        let queue = &mut self.partitions[index].queue;
        let at = match self.rules.retry_order {
            RetryOrder::LastFailed => 0,
            RetryOrder::Position => queue.partition_point(|other| other.position < batch.position),
            RetryOrder::DueTime if batch.sequence.is_some() => 0,
            RetryOrder::DueTime => queue.partition_point(|other| other.retry_at <= batch.retry_at),
        };
        queue.insert(at, batch);
    }

    /// Takes out the batches that would be sent now if the partition's leader could be reached.
    pub fn take_due(&mut self, now: Instant, index: usize) -> Vec<Batch> {
        if self.due_at(index).is_none_or(|at| at > now) {
            return Vec::new();
        }
        let is_serial = self.rules.library.has(Behaviour::SerialBatches);
        if self.has_lingered(now, index) && (!is_serial || self.partitions[index].queue.is_empty()) {
            self.partitions[index].close();
        }
        let queue = &mut self.partitions[index].queue;
        let count = match self.rules.retry_order {
            _ if is_serial => 1,
            RetryOrder::DueTime => queue.partition_point(|batch| batch.retry_at <= now),
            RetryOrder::LastFailed | RetryOrder::Position => queue.len(),
        };
        queue.drain(..count).collect()
    }

    /// When the partition's next attempt fails for lack of a leader, in a library that counts this as an attempt.
    #[inline]
    pub fn fails_leaderless_at(&self, index: usize) -> Option<Instant> {
        if self.partitions[index].leader.is_none()
            && self.rules.library.on(Exchange::Produce, Failure::NoLeader).is_some()
        {
            self.due_at(index)
        } else {
            None
        }
    }

    /// The next partition whose timer has fired. [`Accumulator::update`] sets its timer again.
    #[inline]
    pub fn next_timer(&mut self, now: Instant) -> Option<usize> {
        let (at, index) = *self.timers.first()?;
        if at > now {
            return None;
        }
        self.timers.pop_first();
        self.partitions[index].timer = None;
        Some(index)
    }

    /// When the next timer fires.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Whether a batch of the partition has exceeded `delivery.timeout.ms`.
    pub fn is_overdue(&self, now: Instant, index: usize) -> bool {
        self.expires_at(index).is_some_and(|at| at <= now)
    }

    #[inline]
    fn expires_at(&self, index: usize) -> Option<Instant> {
        let partition = &self.partitions[index];
        if self.rules.library.has(Behaviour::ExpiresOnlyUnsent)
            && (!partition.in_flight.is_empty()
                || partition.queue.front().is_some_and(|batch| self.must_resolve(batch)))
        {
            return None;
        }
        partition.oldest().map(|oldest| oldest + self.rules.delivery_timeout)
    }

    /// Whether the library fails the partition's next batch instead of sending it, because it has expired. The Java
    /// client sends it first.
    #[inline]
    fn is_too_old_to_send(&self, now: Instant, index: usize) -> bool {
        if !self.rules.library.has(Behaviour::ExpiresOnlyUnsent) {
            return false;
        }
        let partition = &self.partitions[index];
        let created = match partition.queue.front() {
            Some(batch) => (!self.must_resolve(batch)).then_some(batch.created),
            None => partition.open.as_ref().map(|open| open.created),
        };
        created.is_some_and(|created| created + self.rules.delivery_timeout <= now)
    }

    /// Whether the library retries this batch, regardless of its limits, until it knows whether it was appended.
    pub fn must_resolve(&self, batch: &Batch) -> bool {
        batch.is_indeterminate && self.rules.idempotent && self.rules.library.has(Behaviour::ExpiresOnlyUnsent)
    }

    /// Removes and returns the partition's expired batches.
    pub fn take_expired(&mut self, now: Instant, index: usize) -> Vec<Batch> {
        if self.rules.library.has(Behaviour::ExpiresOnlyUnsent) {
            return match self.is_overdue(now, index) {
                true => self.take_where(now, index, |_| true),
                false => Vec::new(),
            };
        }
        let timeout = self.rules.delivery_timeout;
        let partition = &mut self.partitions[index];
        if partition
            .open
            .as_ref()
            .is_some_and(|open| open.created + timeout <= now)
        {
            partition.close();
            self.open.remove(&index);
        }
        partition.take_where(|batch| batch.created + timeout <= now)
    }

    /// Closes the open batch, then removes and returns the batches that match the predicate.
    pub fn take_where(&mut self, now: Instant, index: usize, is_selected: fn(&Batch) -> bool) -> Vec<Batch> {
        let partition = &mut self.partitions[index];
        partition.close();
        self.open.remove(&index);
        let batches = partition.take_where(is_selected);
        self.update(now, index);
        batches
    }

    /// Updates the node queues and the timer after a change to a partition.
    pub fn update(&mut self, now: Instant, index: usize) {
        self.has_moved |= self.partitions[index].take_next_id();
        self.settle_sequence(index);
        let ready_at = self.ready_at(index).filter(|_| !self.is_too_old_to_send(now, index));
        let fails_at = self.fails_leaderless_at(index);
        let expires = self.expires_at(index);
        let partition = &mut self.partitions[index];
        if partition.open.is_none() {
            self.open.remove(&index);
        }

        let node = ready_at.and(partition.leader).map(|(leader, _)| leader);
        if let Some(old) = partition.listed_at.filter(|old| node != Some(*old))
            && let Some(queue) = self.nodes.get_mut(&old)
        {
            queue.sendable.remove(&index);
            queue.due.remove(&index);
        }
        partition.listed_at = node;
        if let (Some(node), Some(ready_at)) = (node, ready_at) {
            let queue = self.nodes.entry(node).or_default();
            queue.sendable.insert(index);
            if ready_at <= now {
                queue.due.insert(index);
            } else {
                queue.due.remove(&index);
            }
        }

        let wait = ready_at.filter(|at| *at > now).or(fails_at);
        let timer = expires.into_iter().chain(wait).min().filter(|at| *at < Instant::NEVER);
        if timer != partition.timer {
            if let Some(old) = partition.timer {
                self.timers.remove(&(old, index));
            }
            self.timers.extend(timer.map(|at| (at, index)));
            partition.timer = timer;
        }
    }

    /// Does nothing while the partition has batches with sequence numbers. After that, requests a new epoch if an
    /// expired batch may have left a gap in the sequence, and adopts the producer's current id and epoch
    /// (`TransactionManager.maybeResolveSequences`, `maybeUpdateProducerIdAndEpoch`).
    fn settle_sequence(&mut self, index: usize) {
        let partition = &mut self.partitions[index];
        if partition.has_numbered() {
            return;
        }
        let sequence = &mut partition.sequence;
        if sequence.unresolved.take().is_some() && sequence.acked != sequence.next {
            self.to_renumber.insert(index);
        }
        if let Some(identity) = self.identity.filter(|identity| sequence.identity != Some(*identity)) {
            sequence.begin(identity);
        }
    }

    /// The earliest time to send the partition's first batch. `None` while it is blocked by something other than time.
    fn ready_at(&self, index: usize) -> Option<Instant> {
        let partition = &self.partitions[index];
        let at = self.due_at(index)?;
        let may_send = partition.leader.is_some() && (!self.rules.idempotent || self.is_in_sequence(partition));
        may_send.then_some(at)
    }

    /// Like `ready_at`, but ignoring whether the partition has a leader and usable sequence numbers.
    #[inline]
    fn due_at(&self, index: usize) -> Option<Instant> {
        let partition = &self.partitions[index];
        let at = match (partition.queue.front(), &partition.open) {
            (Some(batch), _) => batch.retry_at,
            (None, Some(open)) => open.due,
            (None, None) => return None,
        };
        let is_muted = partition.is_withheld || self.rules.one_in_flight && partition.on_wire > 0;
        (!is_muted).then_some(at)
    }

    /// Whether an idempotent producer can send the partition's next batch without breaking the order
    /// (`RecordAccumulator.shouldStopDrainBatchesForPartition`).
    fn is_in_sequence(&self, partition: &Partition) -> bool {
        let sequence = &partition.sequence;
        if self.identity.is_none() {
            return false;
        }
        match partition.queue.front().filter(|batch| batch.sequence.is_some()) {
            Some(_) if self.rules.library.has(Behaviour::DrainsBeforeRetry) => partition.in_flight.is_empty(),
            // A retry waits until it is the oldest incomplete batch, and blocks all later batches meanwhile.
            Some(retry) => partition.in_flight.iter().all(|batch| batch.position > retry.position),
            None => sequence.identity == self.identity && sequence.unresolved.is_none(),
        }
    }
}
