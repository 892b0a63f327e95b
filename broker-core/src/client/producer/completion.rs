//! Retries, completes or fails a batch after an attempt to send it (`Sender.completeBatch`, `failBatch`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::config::{Behaviour, Difference, Failure, Reaction, millis};
use crate::machine::Instant;
use crate::protocol::ErrorCode;
use crate::trace::{self, Event};
use crate::types::{LeaderIdAndEpoch, Offset};

use super::batch::Batch;
use super::outcome::{Outcome, excludes_append, outcome};
use super::sequence::ProducerIdentity;
use super::topics::Parked;
use super::{Producer, SendCompletion, SendFailed, SendId, SendOk};

/// The result of one attempt to send a batch.
pub(super) struct Attempt {
    pub error: ErrorCode,
    pub has_response: bool,
    pub base_offset: Option<Offset>,
    pub current_leader: Option<LeaderIdAndEpoch>,
}

impl Attempt {
    /// An attempt that got no response.
    pub fn lost(error: ErrorCode) -> Attempt {
        Attempt {
            error,
            has_response: false,
            base_offset: None,
            current_leader: None,
        }
    }
}

impl Producer {
    pub(super) fn on_attempt_result(&mut self, now: Instant, index: usize, position: u64, attempt: Attempt) {
        let id = self.accumulator.partition(index).id;
        if attempt.error.is_stale_metadata() {
            self.metadata.request_update();
        }
        if let Some(leader) = attempt.current_leader
            && !self.config.trial_client.has(Behaviour::IgnoresLeaderHints)
            && self.metadata.learn_leader(id, leader)
        {
            self.accumulator.set_leader(now, index, self.metadata.leader(id));
        }
        if let Some(batch) = self.accumulator.take_in_flight(index, position) {
            self.decide(now, index, batch, attempt);
        }
        self.accumulator.update(now, index);
    }

    /// Completes, retries, splits or fails a batch, depending on the attempt's result (`Sender.completeBatch`).
    fn decide(&mut self, now: Instant, index: usize, mut batch: Batch, attempt: Attempt) {
        let error = attempt.error;
        let is_idempotent = self.identity.is_some() || self.transactions.is_some();
        let outcome = match outcome(self.config.trial_client, error, is_idempotent) {
            outcome if self.transactions.is_some() => self.outcome_in_transaction(index, &batch, outcome, error),
            Outcome::Reorder if self.stops_at_gap(index, &batch, error) => Outcome::FailProducer,
            Outcome::Retry if self.quirks.epoch_bump_after_ambiguous_error && !attempt.has_response => {
                Outcome::Renumber
            }
            outcome => outcome,
        };
        if outcome == Outcome::Appended {
            return self.complete(index, batch, attempt.base_offset);
        }
        batch.maybe_appended |= !excludes_append(error);
        batch.has_lost_attempt |= !attempt.has_response;
        batch.is_indeterminate |= !attempt.has_response
            || matches!(
                error,
                ErrorCode::RequestTimedOut | ErrorCode::NotEnoughReplicasAfterAppend
            );
        // Such a library gives the sequence numbers to the next batch, unless a broker rejected this one in a
        // transaction.
        let is_overtaken = self.identity.is_some() || is_idempotent && !attempt.has_response;
        if self.config.trial_client.has(Behaviour::ReusesSequences) && is_overtaken {
            self.accumulator.partition_mut(index).close_gap(&batch);
            batch.sequence = None;
        }
        let may_retry = self.may_retry(now, &batch);
        match outcome {
            Outcome::Retry if may_retry && self.quirks.inflight_accounting && !attempt.has_response => {
                self.retry_behind(now, index, batch);
            }
            Outcome::Retry if may_retry => self.retry(now, index, batch),
            Outcome::RetryUncounted if now < batch.created + millis(self.config.delivery_timeout_ms) => {
                batch.uncounted += 1;
                self.retry(now, index, batch);
            }
            Outcome::Reorder if may_retry => {
                let sequence = &self.accumulator.partition(index).sequence;
                if batch
                    .sequence
                    .is_none_or(|(_, ordinal)| sequence.is_after_gap(ordinal, batch.is_renumbered))
                {
                    self.accumulator.request_new_epoch(index);
                }
                self.retry(now, index, batch);
            }
            Outcome::Renumber if may_retry => {
                if batch.sequence.is_some() && !batch.is_renumbered {
                    self.accumulator.request_new_epoch(index);
                }
                self.retry(now, index, batch);
            }
            Outcome::Split | Outcome::Halve if batch.count() > 1 => {
                if self.quirks.flush_misses_split_batch {
                    self.report_flushed(index, &mut batch);
                }
                // Without compression, a split at `batch.size` gives the same batch again (KAFKA-8350).
                let is_halved =
                    outcome == Outcome::Halve || batch.is_split && self.version.has(Difference::HalvedSplits);
                let part_size = if is_halved {
                    batch.records.size() / 2
                } else {
                    self.config.batch_size.into()
                };
                let compressor = &mut self.accumulator.partition_mut(index).compressor;
                for part in batch.split(compressor, part_size).into_iter().rev() {
                    self.accumulator.requeue(index, part);
                }
            }
            Outcome::FailInEpoch => self.fail(index, batch, error),
            Outcome::FailProducer => {
                self.fail(index, batch, error);
                self.stop(now, error);
            }
            outcome => {
                // A batch that has used up its retries may be in the log, so it is not taken to leave a gap in the
                // sequence.
                let leaves_gap = matches!(outcome, Outcome::Reorder | Outcome::Renumber) || self.has_retries(&batch);
                if batch.sequence.is_some() && leaves_gap && !self.quirks.sequence_burned_for_unsent {
                    match self.transactions {
                        Some(_) if error == ErrorCode::UnknownProducerId => {
                            self.accumulator.partition_mut(index).sequence.restart()
                        }
                        Some(_) => self.accumulator.partition_mut(index).close_gap(&batch),
                        None => self.accumulator.request_new_epoch(index),
                    }
                }
                self.fail(index, batch, error);
                if outcome == Outcome::FailPartition {
                    for batch in self.accumulator.take_where(now, index, |batch| batch.attempts == 0) {
                        self.fail(index, batch, error);
                    }
                }
                self.fail_transaction(error);
            }
        }
    }

    /// Whether the leader has lost an acknowledged batch, and the library treats that as fatal.
    fn stops_at_gap(&self, index: usize, batch: &Batch, error: ErrorCode) -> bool {
        let sequence = &self.accumulator.partition(index).sequence;
        self.reaction(Failure::Error(error)) == Some(Reaction::StopAtGap)
            && !batch.is_renumbered
            && batch.sequence.is_some_and(|(_, ordinal)| ordinal == sequence.acked)
    }

    /// A transactional producer cannot bump its epoch to get past a gap: the batch fails, and the transaction with it.
    fn outcome_in_transaction(&mut self, index: usize, batch: &Batch, outcome: Outcome, error: ErrorCode) -> Outcome {
        let sequence = &self.accumulator.partition(index).sequence;
        let is_after_gap = |(_, ordinal)| sequence.is_after_gap(ordinal, batch.is_renumbered);
        let is_hopeless = sequence.unresolved.is_some() || batch.sequence.is_some_and(is_after_gap);
        match outcome {
            _ if self.quirks.epoch_bump_mid_txn && self.bump_mid_transaction(batch, error) => Outcome::Retry,
            Outcome::Reorder if !is_hopeless => Outcome::Retry,
            // The transaction manager knows which errors are fatal.
            Outcome::Reorder | Outcome::Renumber | Outcome::FailInEpoch | Outcome::FailProducer => Outcome::Fail,
            outcome => outcome,
        }
    }

    pub(super) fn may_retry(&self, now: Instant, batch: &Batch) -> bool {
        now < batch.created + millis(self.config.delivery_timeout_ms) && self.has_retries(batch)
            || self.accumulator.must_resolve(batch)
    }

    fn has_retries(&self, batch: &Batch) -> bool {
        batch.attempts - batch.uncounted <= self.config.retries
    }

    /// The delay before retrying a batch that has had `attempts` attempts.
    fn backoff(&mut self, attempts: u32) -> Duration {
        if self.config.trial_client.has(Behaviour::QuadraticBackoff) {
            let pause = self
                .retry_backoff
                .initial
                .saturating_mul(attempts.saturating_mul(attempts));
            pause.min(self.retry_backoff.max)
        } else {
            self.retry_backoff.after(attempts - 1, &mut self.rng)
        }
    }

    pub(super) fn retry(&mut self, now: Instant, index: usize, mut batch: Batch) {
        let leader = self.accumulator.partition(index).leader();
        batch.retry_at = if self.config.trial_client.has(Behaviour::CountsFailedConnections) {
            // Without a pause, a leaderless partition would use up any number of retries at one instant.
            now + self.backoff(batch.attempts).max(millis(1))
        } else if leader.is_some_and(|(_, epoch)| batch.sent_epoch < epoch) {
            now
        } else {
            now + self.backoff(batch.attempts)
        };
        batch.is_retried = true;
        self.accumulator.requeue(index, batch);
    }

    pub(super) fn complete(&mut self, index: usize, batch: Batch, base_offset: Option<Offset>) {
        if let Some(next) = batch.next_ordinal() {
            let sequence = &mut self.accumulator.partition_mut(index).sequence;
            sequence.acked = sequence.acked.max(next);
        }
        self.end(index, batch, ErrorCode::None, Ok(SendOk { base_offset }));
    }

    /// Fails a batch after `delivery.timeout.ms`. Only a retried batch marks its sequence numbers as unresolved. If a
    /// first attempt expires and leaves a gap, the producer does not notice, and the broker rejects the next batch
    /// until that expires too (`Sender.failExpiredBatches`).
    pub(super) fn expire(&mut self, index: usize, batch: Batch) {
        if self.quirks.sequence_burned_for_unsent {
            self.burn_sequence(index, &batch);
        } else if batch.is_retried {
            let sequence = &mut self.accumulator.partition_mut(index).sequence;
            sequence.unresolved = sequence.unresolved.max(batch.next_ordinal());
        }
        self.fail(index, batch, ErrorCode::RequestTimedOut);
        self.fail_transaction(ErrorCode::RequestTimedOut);
    }

    pub(super) fn fail(&mut self, index: usize, batch: Batch, error: ErrorCode) {
        let failed = SendFailed {
            error,
            maybe_appended: batch.maybe_appended,
        };
        self.end(index, batch, error, Err(failed));
    }

    fn end(&mut self, index: usize, batch: Batch, error: ErrorCode, result: Result<SendOk, SendFailed>) {
        let partition = self.accumulator.partition(index).id;
        self.out.trace(Event::BatchCompleted(trace::BatchCompleted {
            partition,
            error,
            base_offset: result.ok().and_then(|ok| ok.base_offset),
            attempts: batch.attempts,
        }));
        self.buffered -= batch.charged;
        if batch.is_reported {
            return;
        }
        self.report(SendCompletion {
            ids: batch.sends,
            partition: Some(partition),
            result,
        });
    }

    /// Fails the send of a record that never got a partition.
    pub(super) fn fail_parked(&mut self, parked: &Parked, error: ErrorCode) {
        self.buffered -= parked.charged;
        self.report(SendCompletion {
            ids: Vec::from([parked.id]),
            partition: None,
            result: Err(SendFailed {
                error,
                maybe_appended: false,
            }),
        });
    }

    /// Fails the sends that wait for a topic's metadata. Returns false if none of them had been accepted.
    pub(super) fn fail_topic(&mut self, topic: usize, error: ErrorCode) -> bool {
        let (parked, _) = self.topics.take_parked(topic);
        parked.iter().for_each(|parked| self.fail_parked(parked, error));
        parked.iter().any(|parked| parked.id != SendId::REFUSED)
    }

    /// Stops the producer on a fatal error, and fails all sends.
    pub(super) fn stop(&mut self, now: Instant, error: ErrorCode) {
        self.fatal = Some(error);
        self.fail_where(now, error, |_| true);
    }

    /// Fails the sends that were never in a request (`RecordAccumulator.abortUndrainedBatches`).
    pub(super) fn fail_unsent(&mut self, now: Instant, error: ErrorCode) {
        self.fail_where(now, error, |batch| batch.sequence.is_none());
    }

    /// Fails the sends that have no batch yet, and the batches that match `is_failed`.
    fn fail_where(&mut self, now: Instant, error: ErrorCode, is_failed: fn(&Batch) -> bool) {
        for topic in 0..self.topics.len() {
            self.fail_topic(topic, error);
        }
        for index in 0..self.accumulator.len() {
            for batch in self.accumulator.take_where(now, index, is_failed) {
                self.fail(index, batch, error);
            }
        }
    }

    /// Bumps the producer epoch if some partition needs that.
    pub(super) fn bump_epoch_if_needed(&mut self, now: Instant) {
        while self.accumulator.needs_new_epoch()
            && let Some(identity) = &mut self.identity
        {
            let next = identity.next_epoch();
            self.set_identity(now, next);
        }
    }

    /// Uses this producer id and epoch for all further sequence numbers.
    pub(super) fn set_identity(&mut self, now: Instant, identity: Option<ProducerIdentity>) {
        if let Some(news) = identity {
            self.out.trace(Event::ProducerIdAssigned(trace::ProducerIdAssigned {
                producer_id: news.id,
                producer_epoch: news.epoch,
            }));
        }
        self.accumulator.set_identity(now, identity);
    }
}
