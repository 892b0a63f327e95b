//! What the consumer does with the replies to its requests.

use crate::client::metadata::is_refused;
use crate::client::network::{Lost, Reply};
use crate::config::{Behaviour, Exchange, Failure, Reaction, millis};
use crate::machine::{Channel, Instant};
use crate::protocol::{ErrorCode, FetchPartitionResponse, Response};
use crate::trace::{Event, ResetCause};
use crate::types::{NodeId, TopicName, TopicPartition};

use super::asked::Asked;
use super::assignment::{Change, Outcome, Stage, Tenure};
use super::fetcher::Fetched;
use super::offset_fetcher;
use super::{Consumer, ConsumerNotice};

/// KafkaJS pauses five times before it restarts its consumer. The model keeps to the last of those pauses.
const PAUSE_DOUBLINGS: u32 = 4;

impl Consumer {
    /// Closes the connections that were given up, and those whose oldest request has waited for too long.
    pub(super) fn close_connections(&mut self, now: Instant) {
        while let Some(lost) = self.network.expire(&mut context!(self, now)) {
            self.connection_lost(now, lost);
        }
    }

    /// A connection was lost, and all requests on it.
    pub(super) fn connection_lost(&mut self, now: Instant, lost: Lost<Asked>) {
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
        for asked in lost.requests {
            self.replied(now, asked, Reply::Lost(lost.error));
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
    fn is_unused(&self, lost: &Lost<Asked>) -> bool {
        let (node, channel) = lost.peer;
        let mut sources = self.assigned.iter().filter_map(|partition| partition.source());
        channel == Channel::Client && lost.requests.is_empty() && sources.all(|(source, _)| source != node)
    }

    /// What the library does about this failure of a fetch, if it differs from Java's client.
    fn on_fetch(&self, failure: Failure) -> Option<Reaction> {
        self.config.trial_client.on(Exchange::Fetch, failure)
    }

    /// A request was answered, or its connection was lost.
    pub(super) fn replied(&mut self, now: Instant, asked: Asked, reply: Reply) {
        match (asked, reply) {
            (Asked::Metadata, Reply::Answer(Response::Metadata(answer))) => {
                if let Some(topic) = answer.topics.iter().find(|topic| is_refused(topic)) {
                    self.notices.push_back(ConsumerNotice::Error(topic.error));
                }
                // A partition without a leader keeps asking, but a subscription alone waits for metadata.max.age.ms.
                let is_assigned =
                    |name: &TopicName| (0..self.assigned.len()).any(|index| self.assigned.at(index).topic == *name);
                if answer
                    .topics
                    .iter()
                    .any(|topic| topic.error.is_denial() && is_assigned(&topic.name))
                {
                    self.metadata.request_update();
                }
                let has_denial = answer.topics.iter().any(|topic| topic.error.is_denial());
                if self.metadata.update(&mut context!(self, now), answer) || has_denial {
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
            (Asked::Metadata, _) => self.metadata.failed(&mut context!(self, now)),
            (Asked::Fetch { to }, reply) => self.fetch_replied(now, to, reply),
            (Asked::Partitions { kind, turns }, reply) => {
                let places = self.assigned.end_turns(turns);
                for (place, outcome) in offset_fetcher::replied(&mut self.assigned, kind, places, reply, &self.config) {
                    self.conclude(now, place, outcome);
                }
            }
            (Asked::Coordinator, reply) => self.coordinator_found(now, reply),
            (Asked::Committed { to, turns }, reply) => self.committed_found(now, to, turns, reply),
            (Asked::Group { to, what }, reply) => {
                self.step(now, |session, step| session.replied(step, to, what, reply))
            }
        }
    }

    /// Takes new metadata over: ids and leaders.
    pub(super) fn follow_metadata(&mut self, now: Instant) {
        for place in 0..self.assigned.len() {
            let partition = self.assigned.at(place);
            let Some(topic) = self.metadata.topic(&partition.topic) else {
                self.assigned.follow(place, None);
                continue;
            };
            let id = TopicPartition {
                topic: topic.id,
                partition: partition.partition,
            };
            let is_readable = !self.config.trial_client.has(Behaviour::KeepsTopicIds)
                || self.metadata.replaced_id(&partition.topic).is_none();
            if partition.id() != Some(id) {
                self.identify(now, place, id);
            }
            self.assigned
                .follow(place, self.metadata.leader(id).filter(|_| is_readable));
        }
        self.session.follow_metadata(&self.metadata);
    }

    /// A partition's topic is known now, or was recreated. Kafka's consumer knows its partitions by name, and does not notice that.
    fn identify(&mut self, now: Instant, index: usize, id: TopicPartition) {
        let partition = self.assigned.at(index);
        if let Some(old) = partition.id().filter(|_| partition.tenure() != Tenure::Coming) {
            self.step(now, |session, step| session.partition_recreated(step, old, id));
        }
        let (first_stage, policy) = (self.first_stage(), self.config.auto_offset_reset);
        let change = self.assigned.identify(index, id, first_stage, policy);
        self.announce(change);
    }

    fn fetch_replied(&mut self, now: Instant, from: NodeId, reply: Reply) {
        match self.fetcher.replied(&self.assigned, from, reply) {
            Fetched::Partitions(partitions) => {
                for partition in partitions {
                    if let Some(place) = self.assigned.awaiting(&partition, from) {
                        self.fetched(now, place, partition);
                    }
                }
            }
            Fetched::Failed(places) => {
                for place in places {
                    self.back_off(now, place);
                }
            }
        }
    }

    fn fetched(&mut self, now: Instant, place: usize, mut answer: FetchPartitionResponse) {
        let reaction = self.on_fetch(Failure::Error(answer.error));
        if reaction == Some(Reaction::RefreshMetadata) {
            self.metadata.request_update();
        }
        // A leader that has only just returned refuses the first fetch, which fails that attempt too.
        if !answer.error.is_ok() && self.fetch_pauses > 0 {
            self.pause_fetches(now);
            self.fetch_pauses = 0;
        }
        if reaction == Some(Reaction::BackOff) {
            self.metadata.postpone(now + self.retry_backoff.initial);
        } else if let Some(leader) = answer.current_leader
            && self.metadata.learn_leader(answer.partition, leader)
        {
            // KIP-951: the new leader is asked without back-off.
            self.assigned.follow(place, self.metadata.leader(answer.partition));
            if !answer.error.is_ok() || self.assigned.at(place).stage() != Stage::Fetch {
                return;
            }
        }
        // The leader may well have the offset, so the position stays. Java goes by the preference, not by who responded:
        // once that is gone, a follower's error resets the position (`FetchCollector.handleInitializeErrors`).
        if answer.error == ErrorCode::OffsetOutOfRange && self.assigned.at_mut(place).read_replica.take().is_some() {
            return self.back_off(now, place);
        }
        if reaction == Some(Reaction::RejoinIfRead) && self.assigned.at(place).was_read() {
            self.session.rejoin();
        }
        if let Some(replica) = answer.preferred_read_replica.filter(|_| answer.error.is_ok()) {
            self.prefer_read_replica(now, place, replica);
        }
        // The batches before a corrupt one are delivered, so that it comes first in the next fetch.
        if let Some(corrupt) = answer.records.iter().position(|batch| !batch.is_intact()) {
            if corrupt == 0 {
                let change = self.assigned.halt_at_corrupt_batch(place);
                return self.announce(Some(change));
            }
            answer.records.truncate(corrupt);
        }
        for batch in &mut answer.records {
            // One that cannot be read stops the partition when its turn comes.
            if let Ok(plain) = batch.decompressed(self.codecs) {
                *batch = plain;
            }
        }
        if self.config.trial_client.has(Behaviour::KeepsAbortedRecords) {
            answer.aborted_transactions = Default::default();
        }
        let outcome = self.assigned.fetched(place, answer, self.config.auto_offset_reset);
        self.conclude(now, place, outcome);
    }

    /// Does what an answer about a partition calls for.
    fn conclude(&mut self, now: Instant, place: usize, outcome: Outcome) {
        match outcome {
            Outcome::Done(change) => self.announce(change),
            Outcome::Failed => {
                self.assigned.at_mut(place).read_replica = None;
                self.metadata.request_update();
                if self.quirks.reset_on_transient_error && self.assigned.at(place).stage() == Stage::Fetch {
                    let policy = self.config.auto_offset_reset;
                    let change = self.assigned.reset(place, ResetCause::OutOfRange, policy);
                    self.announce(change);
                }
                self.back_off(now, place);
            }
            Outcome::Unanswered => self.back_off(now, place),
            Outcome::Unexpected(error) => {
                if self.assigned.at(place).stage() != Stage::Fetch {
                    self.metadata.request_update();
                }
                self.notices.push_back(ConsumerNotice::Error(error));
                self.back_off(now, place);
            }
            Outcome::NoOffset => self.assigned.at_mut(place).retry_at = now + millis(self.config.request_timeout_ms),
        }
    }

    /// Makes known what became of a position.
    pub(super) fn announce(&mut self, change: Option<Change>) {
        match change {
            Some(Change::Moved(reset)) => self.out.trace(Event::PositionReset(reset)),
            Some(Change::Halted(notice)) => self.notices.push_back(notice),
            None => {}
        }
    }

    /// Nothing is asked about a partition for a while.
    pub(super) fn back_off(&mut self, now: Instant, place: usize) {
        let partition = self.assigned.at_mut(place);
        partition.retry_at = now + self.retry_backoff.after(partition.failures, &mut self.rng);
        partition.failures = partition.failures.saturating_add(1);
    }
}
