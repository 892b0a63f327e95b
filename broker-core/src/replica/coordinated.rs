//! Coordinators, which keep their state in the partitions of an internal topic: append for them, read for them, and
//! notify them when this broker begins or stops to lead such a partition.
//!
//! Partitions of other topics pay for this with one look at the list of watched topics, when their high watermark
//! moves.

use alloc::vec::Vec;

use crate::log::{AppendOutcome, Read, VerificationGuard, Writer};
use crate::machine::Context;
use crate::protocol::{Acks, Codecs, ErrorCode, RecordBatch};
use crate::replica::partition::Partition;
use crate::replica::reads::ReadFor;
use crate::replica::{ReplicaFact, Replicas, produce};
use crate::types::{Offset, TopicId, TopicPartition};

/// How much of a log is read at once (Kafka's `offsets.load.buffer.size`).
const READ_BYTES: u64 = 5_242_880;

impl Replicas {
    /// From now on a coordinator keeps its state in this topic: facts about its partitions are reported, and producers may
    /// not write there.
    pub fn watch(&mut self, topic: TopicId) {
        if !self.watched.contains(&topic) {
            self.watched.push(topic);
        }
    }

    /// How the batches that a coordinator reads are decompressed.
    pub fn codecs(&self) -> Codecs {
        self.own.codecs
    }

    /// Whether [`Replicas::next_fact`] has one.
    #[inline]
    pub(crate) fn has_facts(&self) -> bool {
        !self.facts.is_empty()
    }

    /// The next fact about a partition of a watched topic, in the order in which they became true.
    pub fn next_fact(&mut self) -> Option<ReplicaFact> {
        self.facts.pop_front()
    }

    /// Appends a coordinator's batch, under the same checks as a producer's at `acks=1`: also below `min.insync.replicas`.
    /// Returns the offset of its first record; [`ReplicaFact::Committed`] says when it is committed.
    pub fn append_for_coordinator(
        &mut self,
        ctx: &mut Context<'_>,
        id: TopicPartition,
        batch: &RecordBatch,
    ) -> Result<Offset, ErrorCode> {
        self.append_transactional_for_coordinator(ctx, id, batch, None)
    }

    /// The same with the guard from [`Replicas::next_verified`], which a transaction's first batch needs.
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
        let (outcome, moved) = produce::append(ctx, self.own.view(), partition, Acks::Leader, batch, origin)?;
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

    /// Asks for batches of a led partition's log from `from` on, committed or not; [`ReplicaFact::Read`] answers,
    /// unless leadership is lost before. They come from the disk even if the tail in memory has them: a coordinator
    /// that loads takes its time in Kafka too.
    pub fn read_for_coordinator(&mut self, ctx: &mut Context<'_>, partition: TopicPartition, from: Offset) {
        let Some(log) = self.partitions.get(&partition).map(Partition::log) else {
            return;
        };
        match log.read_files(from, log.log_end_offset(), READ_BYTES) {
            Ok(Read::OnDisk(read)) => self.reads.begin(ctx, partition, read, ReadFor::Coordinator),
            Ok(Read::Batches(batches)) => self.facts.push_back(ReplicaFact::Read { partition, batches }),
            Err(_) => self.facts.push_back(ReplicaFact::Read {
                partition,
                batches: Vec::new(),
            }),
        }
    }

    /// A watched partition is led here in a new epoch, or not any more, or its coordinator has to load it again.
    pub(crate) fn report_leadership(&mut self, id: TopicPartition) {
        if !self.watched.contains(&id.topic) {
            return;
        }
        self.reads.forget_coordinator(id);
        let led = self.partitions.get(&id);
        let fact = match led.filter(|partition| partition.leads()) {
            Some(partition) => ReplicaFact::BecameLeader {
                partition: id,
                leader_epoch: partition.leader_epoch(),
                log_start_offset: partition.log().log_start_offset(),
                log_end_offset: partition.log().log_end_offset(),
                high_watermark: partition.high_watermark(),
            },
            None => ReplicaFact::StoppedLeading { partition: id },
        };
        self.facts.push_back(fact);
    }

    /// The high watermark of a watched partition moved.
    pub(super) fn report_committed(&mut self, id: TopicPartition) {
        if !self.watched.contains(&id.topic) {
            return;
        }
        if let Some(partition) = self.partitions.get(&id).filter(|partition| partition.leads()) {
            self.facts.push_back(ReplicaFact::Committed {
                partition: id,
                high_watermark: partition.high_watermark(),
            });
        }
    }
}
