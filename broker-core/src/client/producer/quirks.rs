//! Bugs that real producers have had ([`crate::config::Quirks`]). Each is enabled by a one-line check in the correct
//! code.

use alloc::vec::Vec;

use crate::machine::{Channel, Instant};
use crate::protocol::{ErrorCode, MetadataResponse, ProduceRequest};
use crate::types::{NodeId, TopicPartition};

use super::batch::Batch;
use super::{Producer, SendCompletion, SendOk};

impl Producer {
    /// `sequence-reset-on-metadata-loss`: when a topic is missing from the metadata, its sequence numbers are reset,
    /// although the producer id is kept.
    pub(super) fn forget_lost_topics(&mut self, response: &MetadataResponse) {
        for topic in 0..self.topics.len() {
            let name = self.topics.name(topic);
            let mut listed = response.topics.iter();
            if listed.any(|topic| topic.name == *name && topic.error.is_ok()) {
                continue;
            }
            for index in self.topics.partitions(topic) {
                let partition = self.accumulator.partition_mut(*index);
                if !partition.has_numbered()
                    && let Some(identity) = partition.sequence.identity
                {
                    partition.sequence.begin(identity);
                }
            }
        }
    }

    /// `sequence-burned-for-unsent`: a failed batch uses up sequence numbers even if it was never sent, and the gap
    /// goes unnoticed.
    pub(super) fn burn_sequence(&mut self, index: usize, batch: &Batch) {
        if batch.sequence.is_none() {
            self.accumulator.partition_mut(index).sequence.next += batch.count();
        }
    }

    /// `inflight-accounting`: a batch whose connection broke is treated as never sent. Later batches go first, and
    /// reuse its sequence numbers.
    pub(super) fn retry_behind(&mut self, now: Instant, index: usize, mut batch: Batch) {
        batch.retry_at = now + self.retry_backoff.after(batch.attempts - 1, &mut self.rng);
        let partition = self.accumulator.partition_mut(index);
        if let Some((_, ordinal)) = batch.sequence.take() {
            partition.sequence.next = partition.sequence.next.min(ordinal);
        }
        partition.close();
        partition.queue.push_back(batch);
    }

    /// `buffer-reused-in-flight`: frees the buffer of an expired batch whose request is still in flight.
    pub(super) fn free_buffer_early(&mut self, index: usize, batch: &Batch) {
        let partition = self.accumulator.partition(index);
        if batch.has_lost_attempt
            && let Some((leader, _)) = partition.leader()
        {
            self.freed_early.push((partition.id, leader));
        }
    }

    /// `buffer-reused-in-flight`: the next batch overwrites a buffer that was freed early, so the old request delivers
    /// the new records to the old partition.
    pub(super) fn reuse_buffer(&mut self, now: Instant, request: &ProduceRequest) {
        let Some((_, records)) = request.partitions.first() else {
            return;
        };
        let is_other = |(freed, _): &(TopicPartition, NodeId)| request.partitions.iter().all(|(id, _)| id != freed);
        let Some(at) = self.freed_early.iter().position(is_other) else {
            return;
        };
        let (partition, leader) = self.freed_early.remove(at);
        let to = (leader, Channel::Client);
        if !self.network.ready(&mut context!(self, now), to) {
            return;
        }
        let overwritten = ProduceRequest {
            partitions: Vec::from([(partition, records.clone())]),
            ..request.clone()
        };
        context!(self, now).request(to.1, to.0, overwritten.into());
    }

    /// `epoch-bump-mid-txn`: a transactional producer handles a leader change like an idempotent one, by bumping its
    /// epoch, and continues the transaction. Returns true if the batch is to be retried under the new epoch.
    pub(super) fn bump_mid_transaction(&mut self, batch: &Batch, error: ErrorCode) -> bool {
        let is_bumped = error.is_stale_metadata() || error == ErrorCode::OutOfOrderSequenceNumber;
        if let Some(transactions) = self.transactions.as_mut().filter(|_| is_bumped && !batch.is_retried) {
            transactions.manager.bump_mid_transaction();
        }
        is_bumped
    }

    /// Marks every partition's batches for renumbering under the next epoch.
    pub(super) fn renumber_all(&mut self) {
        for index in 0..self.accumulator.len() {
            self.accumulator.request_new_epoch(index);
        }
    }

    /// `flush-misses-split-batch`: a flush waits only for the original batch, and not for the parts that it was split
    /// into.
    pub(super) fn report_flushed(&mut self, index: usize, batch: &mut Batch) {
        let is_flushed = batch.sends.last().is_some_and(|last| last.0 < self.flushed);
        if batch.is_reported || !is_flushed {
            return;
        }
        batch.is_reported = true;
        self.report(SendCompletion {
            ids: batch.sends.clone(),
            partition: Some(self.accumulator.partition(index).id),
            result: Ok(SendOk { base_offset: None }),
        });
    }
}
