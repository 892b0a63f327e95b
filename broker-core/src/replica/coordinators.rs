//! Log access for coordinators, which keep their state in the partitions of an internal topic: appending, reading, and
//! notifying them when this broker gains or loses the leadership of such a partition.
//!
//! The only cost to other topics is one lookup in the list of watched topics whenever a high watermark moves.

use alloc::vec::Vec;

use crate::log::{AppendOutcome, Read, VerificationGuard, Writer};
use crate::machine::Context;
use crate::protocol::{Acks, Codecs, ErrorCode, RecordBatch};
use crate::replica::partition::Partition;
use crate::replica::reads::ReadFor;
use crate::replica::{ReplicaEvent, Replicas, produce};
use crate::types::{Offset, TopicId, TopicPartition};

/// How much of a log is read at once (Kafka's `offsets.load.buffer.size`).
const READ_BYTES: u64 = 5_242_880;

impl Replicas {
    /// Marks a topic as holding a coordinator's state. Events are then reported for its partitions, and producers may
    /// not write to it.
    pub fn watch(&mut self, topic: TopicId) {
        if !self.watched.contains(&topic) {
            self.watched.push(topic);
        }
    }

    /// The codecs with which a coordinator decompresses the batches that it reads.
    pub fn codecs(&self) -> Codecs {
        self.local.codecs
    }

    #[inline]
    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Pops the oldest event about a partition of a watched topic.
    pub fn next_event(&mut self) -> Option<ReplicaEvent> {
        self.events.pop_front()
    }

    /// Appends a coordinator's batch with the same checks as a produce at `acks=1`, so it succeeds even below
    /// `min.insync.replicas`. Returns the base offset. [`ReplicaEvent::Committed`] reports when the batch is committed.
    pub fn append_for_coordinator(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        batch: &RecordBatch,
    ) -> Result<Offset, ErrorCode> {
        self.append_transactional_for_coordinator(ctx, id, batch, None)
    }

    /// Like [`Replicas::append_for_coordinator`], with the guard from [`Replicas::next_verified`] that a transaction's
    /// first batch needs.
    pub fn append_transactional_for_coordinator(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        batch: &RecordBatch,
        guard: Option<VerificationGuard>,
    ) -> Result<Offset, ErrorCode> {
        let origin = self.origin(Writer::Coordinator, guard);
        let led = self.partitions.get_mut(&id).filter(|partition| partition.leads());
        let Some(partition) = led else {
            return Err(super::not_led(self.partitions.get(&id)));
        };
        let (outcome, moved) = produce::append(ctx, self.local.view(), partition, Acks::Leader, batch, origin)?;
        self.moved.push((id, moved));
        self.settle(ctx);
        let (AppendOutcome::Appended { base_offset, .. } | AppendOutcome::Duplicate { base_offset, .. }) = outcome;
        Ok(base_offset)
    }

    /// Whether a partition's ISR is large enough for an append with `acks=all`.
    pub fn has_min_isr(&self, id: TopicPartition) -> bool {
        let partition = self.partitions.get(&id);
        partition.is_some_and(|partition| partition.isr().len() >= partition.min_insync_replicas())
    }

    /// The size in bytes of the largest batch that a coordinator may append.
    pub(crate) fn max_message_bytes(&self, id: TopicPartition) -> Option<u64> {
        self.partitions.get(&id).map(Partition::max_message_bytes)
    }

    /// Starts reading a led partition's log at `from`, including uncommitted batches. The result arrives as
    /// [`ReplicaEvent::Read`], unless the leadership is lost first. The read bypasses the in-memory tail, so that
    /// loading a coordinator takes time, as it does in Kafka.
    pub fn read_for_coordinator(&mut self, ctx: &mut Context<'_>, partition: TopicPartition, from: Offset) {
        let Some(log) = self.partitions.get(&partition).map(Partition::log) else {
            return;
        };
        match log.read_files(from, log.log_end_offset(), READ_BYTES) {
            Ok(Read::OnDisk(read)) => self.reads.begin(ctx, partition, read, ReadFor::Coordinator),
            Ok(Read::Batches(batches)) => self.events.push_back(ReplicaEvent::Read { partition, batches }),
            Err(_) => self.events.push_back(ReplicaEvent::Read {
                partition,
                batches: Vec::new(),
            }),
        }
    }

    /// Reports whether this broker leads a watched partition. Called when that or the epoch changes, and when the
    /// coordinator must reload the partition.
    pub(crate) fn report_leadership(&mut self, id: TopicPartition) {
        if !self.watched.contains(&id.topic) {
            return;
        }
        self.reads.forget_coordinator(id);
        let led = self.partitions.get(&id);
        let event = match led.filter(|partition| partition.leads()) {
            Some(partition) => ReplicaEvent::BecameLeader {
                partition: id,
                leader_epoch: partition.leader_epoch(),
                log_start_offset: partition.log().log_start_offset(),
                log_end_offset: partition.log().log_end_offset(),
                high_watermark: partition.high_watermark(),
            },
            None => ReplicaEvent::StoppedLeading { partition: id },
        };
        self.events.push_back(event);
    }

    /// Reports the new high watermark of a watched partition.
    pub(super) fn report_committed(&mut self, id: TopicPartition) {
        if !self.watched.contains(&id.topic) {
            return;
        }
        if let Some(partition) = self.partitions.get(&id).filter(|partition| partition.leads()) {
            self.events.push_back(ReplicaEvent::Committed {
                partition: id,
                high_watermark: partition.high_watermark(),
            });
        }
    }
}
