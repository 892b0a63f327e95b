//! Handles responses to the consumer's requests, and lost connections.

use crate::client::metadata::is_refused;
use crate::client::network::{Lost, Reply};
use crate::config::{Behaviour, Exchange, Failure, Reaction, millis};
use crate::machine::{Channel, Instant};
use crate::protocol::{ErrorCode, FetchPartitionResponse, Response};
use crate::trace::{Event, ResetCause};
use crate::types::{NodeId, TopicName, TopicPartition};

use super::assignment::{Change, Outcome, Ownership, Stage};
use super::fetcher::Fetched;
use super::offset_fetcher;
use super::pending::PendingRequest;
use super::{Consumer, ConsumerNotice};

/// KafkaJS backs off five times before it restarts its consumer. This model repeats the fifth backoff instead.
const PAUSE_DOUBLINGS: u32 = 4;

impl Consumer {
    /// Closes the connections that were abandoned or have timed out.
    pub(super) fn close_connections(&mut self, now: Instant) {
        while let Some(lost) = self.network.expire(&mut context!(self, now)) {
            self.connection_lost(now, lost);
        }
    }

    /// Handles a lost connection, and fails the requests that were in flight on it.
    pub(super) fn connection_lost(&mut self, now: Instant, lost: Lost<PendingRequest>) {
        let keeps_metadata = |failure| self.on_fetch(failure) == Some(Reaction::KeepMetadata);
        let is_ignored =
            lost.is_idle && keeps_metadata(Failure::Idle) || keeps_metadata(Failure::Unused) && self.is_unused(&lost);
        if !is_ignored {
            self.metadata.request_update();
        }
        if let (node, Channel::Coordinator) = lost.peer {
            let failure = Failure::of_connection(lost.error);
            self.step(now, |session, step| session.coordinator_lost(step, node, failure));
        }
        if let (node, Channel::Client) = lost.peer {
            if self.on_fetch(Failure::of_connection(lost.error)) == Some(Reaction::PauseFetches)
                && !lost.is_idle
                && !self.is_unused(&lost)
            {
                self.pause_fetches(now);
            }
            self.read_replica_lost(node);
            if lost.error == ErrorCode::NetworkException && !lost.is_idle {
                self.metadata.skip_broker(node);
            }
            if self.network.has_failed_all(self.metadata.brokers()) {
                self.step(now, |session, step| {
                    session.failed(step, Exchange::Heartbeat, Failure::NoBroker)
                });
            }
        }
        for pending in lost.requests {
            self.on_reply(now, pending, Reply::Lost(lost.error));
        }
    }

    /// Pauses all fetches for the next backoff, unless they are paused already.
    fn pause_fetches(&mut self, now: Instant) {
        if self.fetches_paused_until <= now {
            let doublings = self.fetch_pauses.min(PAUSE_DOUBLINGS);
            self.fetches_paused_until = now + self.retry_backoff.after(doublings, &mut self.rng);
            self.fetch_pauses = doublings + 1;
        }
    }

    /// Whether no request, partition or group depended on a lost connection.
    fn is_unused(&self, lost: &Lost<PendingRequest>) -> bool {
        let (node, channel) = lost.peer;
        let mut sources = self.assigned.iter().filter_map(|partition| partition.source());
        channel == Channel::Client && lost.requests.is_empty() && sources.all(|(source, _)| source != node)
    }

    /// The library's reaction to this fetch failure, if it differs from the Java client's.
    fn on_fetch(&self, failure: Failure) -> Option<Reaction> {
        self.config.trial_client.on(Exchange::Fetch, failure)
    }

    /// Handles a request's response, or the loss of its connection.
    pub(super) fn on_reply(&mut self, now: Instant, pending: PendingRequest, reply: Reply) {
        match (pending, reply) {
            (PendingRequest::Metadata, Reply::Response(Response::Metadata(response))) => {
                if let Some(topic) = response.topics.iter().find(|topic| is_refused(topic)) {
                    self.notices.push_back(ConsumerNotice::Error(topic.error));
                }
                // A denied topic is retried only if it is assigned. One that is merely subscribed waits for
                // `metadata.max.age.ms`.
                let is_assigned =
                    |name: &TopicName| (0..self.assigned.len()).any(|index| self.assigned.at(index).topic == *name);
                if response
                    .topics
                    .iter()
                    .any(|topic| topic.error.is_denial() && is_assigned(&topic.name))
                {
                    self.metadata.request_update();
                }
                let has_denial = response.topics.iter().any(|topic| topic.error.is_denial());
                if self.metadata.update(&mut context!(self, now), response) || has_denial {
                    self.follow_metadata(now);
                }
                if self
                    .session
                    .coordinator()
                    .is_some_and(|node| !self.metadata.is_online(node))
                {
                    self.step(now, |session, step| {
                        session.failed(step, Exchange::Heartbeat, Failure::Unlisted)
                    });
                }
            }
            (PendingRequest::Metadata, _) => self.metadata.failed(&mut context!(self, now)),
            (PendingRequest::Fetch { to }, reply) => self.fetch_replied(now, to, reply),
            (PendingRequest::Partitions { kind, tokens }, reply) => {
                let indexes = self.assigned.end_request(tokens);
                for (index, outcome) in offset_fetcher::on_reply(&mut self.assigned, kind, indexes, reply, &self.config)
                {
                    self.handle_outcome(now, index, outcome);
                }
            }
            (PendingRequest::Coordinator, reply) => self.coordinator_found(now, reply),
            (PendingRequest::Committed { to, tokens }, reply) => self.committed_found(now, to, tokens, reply),
            (PendingRequest::Group { to, pending: request }, reply) => {
                self.step(now, |session, step| session.on_reply(step, to, request, reply))
            }
        }
    }

    /// Applies the topic ids and leaders of new metadata to the assigned partitions.
    pub(super) fn follow_metadata(&mut self, now: Instant) {
        for index in 0..self.assigned.len() {
            let partition = self.assigned.at(index);
            let Some(topic) = self.metadata.topic(&partition.topic) else {
                self.assigned.set_leader(index, None);
                continue;
            };
            let id = TopicPartition {
                topic: topic.id,
                partition: partition.partition,
            };
            let is_readable = !self.config.trial_client.has(Behaviour::KeepsTopicIds)
                || self.metadata.replaced_id(&partition.topic).is_none();
            if partition.id() != Some(id) {
                self.set_partition_id(now, index, id);
            }
            self.assigned
                .set_leader(index, self.metadata.leader(id).filter(|_| is_readable));
        }
        self.session.follow_metadata(&self.metadata);
    }

    /// Sets a partition's topic id, when the topic is first seen or has been recreated. Kafka's consumer identifies
    /// partitions by name, so it does not notice a recreation.
    fn set_partition_id(&mut self, now: Instant, index: usize, id: TopicPartition) {
        let partition = self.assigned.at(index);
        if let Some(old) = partition.id().filter(|_| partition.ownership() != Ownership::Pending) {
            self.step(now, |session, step| session.partition_recreated(step, old, id));
        }
        let (first_stage, policy) = (self.first_stage(), self.config.auto_offset_reset);
        let change = self.assigned.identify(index, id, first_stage, policy);
        self.report_change(change);
    }

    fn fetch_replied(&mut self, now: Instant, from: NodeId, reply: Reply) {
        match self.fetcher.on_reply(&self.assigned, from, reply) {
            Fetched::Partitions(partitions) => {
                for partition in partitions {
                    if let Some(index) = self.assigned.awaiting(&partition, from) {
                        self.fetched(now, index, partition);
                    }
                }
            }
            Fetched::Failed(indexes) => {
                for index in indexes {
                    self.back_off(now, index);
                }
            }
        }
    }

    fn fetched(&mut self, now: Instant, index: usize, mut response: FetchPartitionResponse) {
        let reaction = self.on_fetch(Failure::Error(response.error));
        if reaction == Some(Reaction::RefreshMetadata) {
            self.metadata.request_update();
        }
        // Fetches were paused for a lost leader. Just after restarting, it rejects the first fetch, so pause once more.
        if !response.error.is_ok() && self.fetch_pauses > 0 {
            self.pause_fetches(now);
            self.fetch_pauses = 0;
        }
        if reaction == Some(Reaction::BackOff) {
            self.metadata.postpone(now + self.retry_backoff.initial);
        } else if let Some(leader) = response.current_leader
            && self.metadata.learn_leader(response.partition, leader)
        {
            // KIP-951: fetch from the new leader without backoff.
            self.assigned
                .set_leader(index, self.metadata.leader(response.partition));
            if !response.error.is_ok() || self.assigned.at(index).stage() != Stage::Fetch {
                return;
            }
        }
        // The offset is out of range on the read replica, but the leader may have it: keep the position and go back to
        // the leader. Like Java, this checks whether a read replica is set, not which broker responded. So a follower's
        // error that arrives after the read replica was cleared does reset the position
        // (`FetchCollector.handleInitializeErrors`).
        if response.error == ErrorCode::OffsetOutOfRange && self.assigned.at_mut(index).read_replica.take().is_some() {
            return self.back_off(now, index);
        }
        if reaction == Some(Reaction::RejoinIfRead) && self.assigned.at(index).was_read() {
            self.session.rejoin();
        }
        if let Some(replica) = response.preferred_read_replica.filter(|_| response.error.is_ok()) {
            self.prefer_read_replica(now, index, replica);
        }
        // Deliver the batches before a corrupt one, so that the corrupt batch comes first in the next fetch.
        if let Some(corrupt) = response.records.iter().position(|batch| !batch.is_intact()) {
            if corrupt == 0 {
                let change = self.assigned.halt_at_corrupt_batch(index);
                return self.report_change(Some(change));
            }
            response.records.truncate(corrupt);
        }
        for batch in &mut response.records {
            // A batch that fails to decompress halts the partition later, when the consumer reaches it.
            if let Ok(plain) = batch.decompressed(self.codecs) {
                *batch = plain;
            }
        }
        if self.config.trial_client.has(Behaviour::KeepsAbortedRecords) {
            response.aborted_transactions = Default::default();
        }
        let outcome = self.assigned.fetched(index, response, self.config.auto_offset_reset);
        self.handle_outcome(now, index, outcome);
    }

    /// Acts on the outcome of a response for one partition.
    fn handle_outcome(&mut self, now: Instant, index: usize, outcome: Outcome) {
        match outcome {
            Outcome::Done(change) => self.report_change(change),
            Outcome::Failed => {
                self.assigned.at_mut(index).read_replica = None;
                self.metadata.request_update();
                if self.quirks.reset_on_transient_error && self.assigned.at(index).stage() == Stage::Fetch {
                    let policy = self.config.auto_offset_reset;
                    let change = self.assigned.reset(index, ResetCause::OutOfRange, policy);
                    self.report_change(change);
                }
                self.back_off(now, index);
            }
            Outcome::Retry => self.back_off(now, index),
            Outcome::Unexpected(error) => {
                if self.assigned.at(index).stage() != Stage::Fetch {
                    self.metadata.request_update();
                }
                self.notices.push_back(ConsumerNotice::Error(error));
                self.back_off(now, index);
            }
            Outcome::NoOffset => self.assigned.at_mut(index).retry_at = now + millis(self.config.request_timeout_ms),
        }
    }

    /// Reports a moved position to the trace, or a halted partition to the application.
    pub(super) fn report_change(&mut self, change: Option<Change>) {
        match change {
            Some(Change::Moved(reset)) => self.out.trace(Event::PositionReset(reset)),
            Some(Change::Halted(notice)) => self.notices.push_back(notice),
            None => {}
        }
    }

    /// Delays the next request for a partition.
    pub(super) fn back_off(&mut self, now: Instant, index: usize) {
        let partition = self.assigned.at_mut(index);
        partition.retry_at = now + self.retry_backoff.after(partition.failures, &mut self.rng);
        partition.failures = partition.failures.saturating_add(1);
    }
}
