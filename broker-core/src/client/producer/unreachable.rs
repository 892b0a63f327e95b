//! Sends that fail before a request is made. Java's producer waits for a leader until `delivery.timeout.ms`; other libraries
//! use up their retries meanwhile.

use core::time::Duration;

use crate::config::{Behaviour, Exchange, Failure, Reaction, millis};
use crate::machine::Instant;
use crate::protocol::ErrorCode;
use crate::types::NodeId;

use super::Producer;
use super::batch::Batch;

/// How long sarama looks for a leader: `Metadata.Retry.Max` times `Metadata.Retry.Backoff`.
const LEADER_LOOKUP: Duration = Duration::from_millis(750);
/// A request that has waited this long is blocking its connection, which some libraries also use for Metadata requests.
const HELD_UP: Duration = Duration::from_millis(50);
/// How often KafkaJS repeats a Metadata request by default.
const LOOKUP_RETRIES: u32 = 5;
/// franz-go's `UnknownTopicRetries`.
const UNKNOWN_TOPIC_RETRIES: u32 = 4;

impl Producer {
    /// The library's reaction to this failure of a Produce request, if it differs from the Java client's.
    pub(super) fn reaction(&self, failure: Failure) -> Option<Reaction> {
        self.config.trial_client.on(Exchange::Produce, failure)
    }

    /// Whether the library would still be waiting on its connection to `node`, on which a request has timed out.
    pub(super) fn is_silent(&self, now: Instant, node: NodeId) -> bool {
        let timeout = millis(self.config.request_timeout_ms);
        self.silent_leader
            .is_some_and(|(leader, since)| leader == node && now < since + timeout)
    }

    /// Handles a connection to `node` that was lost or could not be established.
    pub(super) fn leader_unreachable(&mut self, now: Instant, node: NodeId, error: ErrorCode) {
        let Some(reaction) = self.reaction(Failure::Disconnected) else {
            return;
        };
        if error == ErrorCode::NetworkException {
            self.lacks_metadata_since.get_or_insert(now);
        }
        // Such a library retries only after a Metadata response, which may be stuck behind Produce requests.
        let lacks_metadata = self.metadata.is_in_flight()
            || self.network.has_waited(now, HELD_UP)
            || self.network.has_connection() && self.metadata.responses() == self.responses_at_attempt;
        let awaits_metadata = reaction == Reaction::RetryAfterMetadata && error == ErrorCode::NetworkException;
        if awaits_metadata && lacks_metadata || self.is_silent(now, node) {
            return;
        }
        self.responses_at_attempt = self.metadata.responses();
        if let Some((_, since)) = self.silent_leader.as_mut().filter(|(leader, _)| *leader == node) {
            *since = now;
        }
        for index in 0..self.accumulator.len() {
            let leader = self.accumulator.partition(index).leader();
            if leader.is_some_and(|(leader, _)| leader == node) {
                self.fail_attempt(now, index, error);
            }
        }
    }

    /// Counts a failed attempt against each of the partition's due batches.
    #[cold]
    pub(super) fn fail_attempt(&mut self, now: Instant, index: usize, error: ErrorCode) {
        for mut batch in self.accumulator.take_due(now, index) {
            batch.attempts += 1;
            if !self.may_retry(now, &batch) {
                self.give_up(index, batch, error);
            } else if self.has_expired_leaderless(now, index, &batch) {
                self.give_up(index, batch, ErrorCode::LeaderNotAvailable);
            } else {
                self.retry(now, index, batch);
            }
        }
        self.accumulator.update(now, index);
    }

    /// Counts consecutive Metadata responses that lack a needed topic or partition, and fails its records after too
    /// many.
    pub(super) fn count_unknown_topics(&mut self, now: Instant) {
        let error = ErrorCode::UnknownTopicOrPartition;
        if self.reaction(Failure::Error(error)) != Some(Reaction::FailAfterFiveLookups) {
            return;
        }
        let is_unknown = |producer: &Producer, index: usize| {
            let partition = producer.accumulator.partition(index);
            partition.waiting_batches() > 0 && partition.on_wire == 0 && !producer.metadata.knows(partition.id)
        };
        let has_parked = self.topics.deadline().is_some();
        if !has_parked && !(0..self.accumulator.len()).any(|index| is_unknown(self, index)) {
            self.unknown_topic_responses = 0;
            return;
        }
        self.unknown_topic_responses += 1;
        if self.unknown_topic_responses <= UNKNOWN_TOPIC_RETRIES {
            return;
        }
        self.unknown_topic_responses = 0;
        for topic in 0..self.topics.len() {
            if self.fail_topic(topic, error) {
                self.fail_transaction(error);
            }
        }
        for index in 0..self.accumulator.len() {
            if is_unknown(self, index) {
                for batch in self.accumulator.take_where(now, index, |_| true) {
                    self.give_up(index, batch, error);
                }
            }
        }
    }

    /// How long a record waits for a nonexistent topic, if the library treats that like a topic without leaders.
    pub(super) fn missing_topic_timeout(&mut self, topic: usize) -> Option<Duration> {
        let name = self.topics.name(topic);
        let is_missing = self.metadata.is_resolved(name) && self.metadata.topic(name).is_none();
        Some(match self.reaction(Failure::NoLeader).filter(|_| is_missing)? {
            Reaction::Fail => Duration::ZERO,
            Reaction::FailAfterLookup => LEADER_LOOKUP,
            _ if self.config.trial_client.has(Behaviour::ExpiresAfterAttempt) => millis(self.config.request_timeout_ms),
            _ => {
                let retries = 0..self.config.retries.min(LOOKUP_RETRIES);
                retries
                    .map(|retry| self.retry_backoff.after(retry, &mut self.rng))
                    .sum()
            }
        })
    }

    /// Fails all records for a topic that was recreated, if the library keeps the id of the deleted one.
    pub(super) fn fail_if_replaced(&mut self, now: Instant, topic: usize) {
        let replaced = self.metadata.replaced_id(self.topics.name(topic));
        let Some(deleted) = replaced.filter(|_| self.metadata.hides_replaced) else {
            return;
        };
        let error = ErrorCode::UnknownTopicId;
        if self.fail_topic(topic, error) {
            self.fail_transaction(error);
        }
        for index in 0..self.accumulator.len() {
            if self.accumulator.partition(index).id.topic == deleted {
                for batch in self.accumulator.take_where(now, index, |_| true) {
                    self.give_up(index, batch, error);
                }
            }
        }
    }

    /// Whether the library stops looking for the batch's leader, although retries are left.
    fn has_expired_leaderless(&self, now: Instant, index: usize, batch: &Batch) -> bool {
        let failure = if self.accumulator.partition(index).leader().is_none() {
            Failure::NoLeader
        } else if !self.network.has_connection()
            && self
                .lacks_metadata_since
                .is_some_and(|since| since + LEADER_LOOKUP <= now)
        {
            Failure::NoBroker
        } else {
            return false;
        };
        match self.reaction(failure) {
            Some(Reaction::Fail) => true,
            Some(Reaction::FailAfterLookup) => batch.created + LEADER_LOOKUP <= now,
            Some(_) if self.config.trial_client.has(Behaviour::ExpiresAfterAttempt) => {
                batch.created + millis(self.config.request_timeout_ms) <= now
            }
            _ => false,
        }
    }

    fn give_up(&mut self, index: usize, batch: Batch, error: ErrorCode) {
        // Bump the epoch: if this batch never reached the leader, the gap in the sequence would make it refuse the
        // next.
        if batch.sequence.is_some() && self.transactions.is_none() {
            self.accumulator.request_new_epoch(index);
        }
        self.fail(index, batch, error);
        self.fail_transaction(error);
    }
}
