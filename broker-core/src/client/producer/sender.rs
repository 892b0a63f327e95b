//! The producer's sender: sends requests, handles responses and runs timers (Kafka's `Sender`).

use alloc::vec::Vec;
use core::time::Duration;

use crate::client::metadata::is_refused;
use crate::client::network::{Lost, Reply};
use crate::config::{AcksSetting, Behaviour, Failure, Reaction, millis};
use crate::machine::{Channel, Instant, earliest};
use crate::protocol::{Acks, ErrorCode, ProducePartitionResponse, ProduceRequest, ProduceResponse, Response};
use crate::trace::{self, Event};
use crate::types::{NodeId, Sequence, TopicPartition};

use super::completion::Attempt;
use super::partition::Partition;
use super::partitioner::QueueState;
use super::sequence::ProducerIdentity;
use super::{Producer, ProducerRecord, SendId};

/// librdkafka's `sticky.partitioning.linger.ms`.
const STICKY_LINGER: Duration = Duration::from_millis(10);

pub(super) enum PendingRequest {
    /// The batches in the request, as (partition index, batch position).
    Produce(Vec<(usize, u64)>),
    Metadata,
    /// InitProducerId for a non-transactional producer.
    ProducerId,
    /// The transaction manager's current request.
    Transaction,
}

impl Producer {
    /// Performs all work that is due after an input. Batches expire only while sending is allowed (`Sender.runOnce`).
    pub(super) fn run_once(&mut self, now: Instant) {
        self.handle_timeouts(now);
        while self.send_other_requests(now) {
            let overdue = self.fire_batch_timers(now);
            if overdue.is_empty() {
                return self.send_batches(now);
            }
            self.expire_batches(now, &overdue);
        }
    }

    /// Sends whatever may be sent now.
    pub(super) fn pump(&mut self, now: Instant) {
        if self.send_other_requests(now) {
            self.send_batches(now);
        }
    }

    /// Sends the requests that must precede batches. Returns true if batches may be sent.
    fn send_other_requests(&mut self, now: Instant) -> bool {
        if self.fatal.is_some() {
            return false;
        }
        if self.pending > 0
            && let Some(identity) = &mut self.identity
        {
            identity.ensure_id();
        }
        self.bump_epoch_if_needed(now);
        self.send_metadata_request(now);
        self.send_init_producer_id(now);
        if self.transactions.is_some() {
            self.pump_transaction(now);
            self.withhold_refused(now);
        }
        self.fatal.is_none() && !self.is_held_by_transaction()
    }

    fn send_batches(&mut self, now: Instant) {
        // The loop ends for a disconnected node too: `send_to` starts connecting, and the node is not ready until that
        // is done.
        while let Some(node) = self
            .accumulator
            .next_due_node(|node| self.network.is_ready(now, (node, Channel::Client)))
        {
            self.send_to(now, node);
        }
        if self.config.partitioner_availability_timeout_ms > 0 {
            self.accumulator.note_waiting(now);
        }
    }

    /// Expires timed-out requests, and records that have waited too long for metadata.
    fn handle_timeouts(&mut self, now: Instant) {
        while let Some(lost) = self.network.expire(&mut context!(self, now)) {
            self.connection_lost(now, lost);
        }
        while let Some(parked) = self.topics.take_expired(now) {
            self.fail_parked(&parked, parked.error);
            if parked.id != SendId::REFUSED {
                self.fail_transaction(parked.error);
            }
        }
        if self.exhausted_at.take().is_some() {
            self.accumulator.close_all(now);
        }
    }

    /// Fires the linger and backoff timers. Returns the partitions that have an overdue batch.
    fn fire_batch_timers(&mut self, now: Instant) -> Vec<usize> {
        let mut overdue = Vec::new();
        while let Some(index) = self.accumulator.next_timer(now) {
            if self.accumulator.is_overdue(now, index) {
                overdue.push(index);
            } else if self.accumulator.fails_leaderless_at(index).is_some() {
                self.metadata.request_update();
                self.fail_attempt(now, index, ErrorCode::LeaderNotAvailable);
            } else {
                self.accumulator.update(now, index);
            }
        }
        // Update overdue partitions only now: an update rearms a timer that is already due, so the loop would never
        // end.
        for index in &overdue {
            self.accumulator.update(now, *index);
        }
        overdue
    }

    /// Fails overdue batches. Each node gets one request first, so an overdue batch can be both written and failed
    /// (`Sender.sendProducerData`).
    fn expire_batches(&mut self, now: Instant, overdue: &[usize]) {
        for node in Vec::from_iter(self.accumulator.due_nodes()) {
            self.send_to(now, node);
        }
        for &index in overdue {
            for batch in self.accumulator.take_expired(now, index) {
                if self.quirks.buffer_reused_in_flight {
                    self.free_buffer_early(index, &batch);
                }
                self.expire(index, batch);
            }
            self.accumulator.update(now, index);
        }
    }

    /// The producer's next deadline.
    pub(super) fn next_wake(&self) -> Option<Instant> {
        if self.fatal.is_some() {
            return earliest([self.network.deadline(), self.out.deadline()]);
        }
        let due_nodes = self.accumulator.due_nodes();
        let reconnect = due_nodes
            .filter_map(|node| self.network.ready_at((node, Channel::Client)))
            .min();
        let batches = earliest([reconnect, self.accumulator.deadline()]).filter(|_| !self.is_held_by_transaction());
        let timers = earliest([
            self.exhausted_at,
            self.transaction_deadline(),
            batches,
            self.topics.deadline(),
            self.network.deadline(),
            self.out.deadline(),
        ]);
        let identity = self.identity.as_ref().and_then(|identity| identity.due());
        let due = earliest([self.metadata.refresh_at(), identity]);
        earliest([timers, self.metadata.next_request_at(&self.network, due, timers)])
    }

    /// Handles a request's response, or the loss of its connection.
    pub(super) fn on_reply(&mut self, now: Instant, pending: PendingRequest, reply: Reply) {
        self.take_reply(now, pending, reply);
        if self.accumulator.take_has_moved() {
            self.follow_leaders(now);
        }
    }

    fn take_reply(&mut self, now: Instant, pending: PendingRequest, reply: Reply) {
        match (pending, reply) {
            (PendingRequest::Produce(batches), Reply::Response(Response::Produce(response))) => {
                self.produced(now, &batches, response);
            }
            (PendingRequest::Produce(batches), reply) => {
                for (index, position) in batches {
                    self.on_attempt_result(now, index, position, Attempt::lost(error_of(&reply)));
                }
            }
            (PendingRequest::Metadata, Reply::Response(Response::Metadata(response))) => {
                if self.quirks.sequence_reset_on_metadata_loss {
                    self.forget_lost_topics(&response);
                }
                for invalid in response.topics.iter().filter(|topic| is_refused(topic)) {
                    let topic = self.topics.index(&invalid.name);
                    if self.fail_topic(topic, invalid.error) {
                        self.fail_transaction(invalid.error);
                    }
                }
                if self.metadata.update(&mut context!(self, now), response) {
                    self.follow_metadata(now);
                }
                self.lacks_metadata_since = None;
                (0..self.topics.len()).for_each(|topic| self.fail_if_replaced(now, topic));
                self.count_unknown_topics(now);
                // A record or a batch may be for a partition that the topic does not have yet.
                if self.topics.deadline().is_some()
                    || self.accumulator.has_leaderless_batch()
                    || self.refreshes_for_down_leader(now)
                {
                    self.metadata.request_update();
                }
            }
            (PendingRequest::Metadata, _) => self.metadata.failed(&mut context!(self, now)),
            (PendingRequest::ProducerId, reply) => self.identity_replied(now, reply),
            (PendingRequest::Transaction, reply) => self.on_transaction_reply(now, reply),
        }
    }

    /// Whether a batch is waiting for the reconnect backoff to its leader, in a library that refreshes metadata
    /// meanwhile.
    fn refreshes_for_down_leader(&self, now: Instant) -> bool {
        let is_backing_off = |node| {
            self.network
                .ready_at((node, Channel::Client))
                .is_some_and(|at| at > now)
        };
        self.config.trial_client.has(Behaviour::AsksWhileLeaderIsDown)
            && self.accumulator.due_nodes().any(is_backing_off)
    }

    /// Handles a lost connection, and fails the requests that were in flight on it.
    pub(super) fn connection_lost(&mut self, now: Instant, lost: Lost<PendingRequest>) {
        let reaction = self.reaction(Failure::of_connection(lost.error));
        match reaction {
            Some(Reaction::RetrySameLeader | Reaction::RefreshIfRetried) if !lost.requests.is_empty() => {}
            Some(Reaction::RetrySameConnection) if lost.requests.is_empty() => {}
            Some(Reaction::RetrySameConnection) => self.silent_leader = Some((lost.peer.0, now)),
            _ if self.is_silent(now, lost.peer.0) => {}
            _ => self.metadata.request_update(),
        }
        // A metadata poll that reaches no broker counts as failed, and the next follows the normal schedule.
        let is_poll = self.metadata.is_polled && lost.peer.1 == self.network.lookup_channel;
        if is_poll && !self.metadata.is_in_flight() && self.network.has_failed_all(self.metadata.brokers()) {
            self.metadata.failed(&mut context!(self, now));
        }
        if let Some(transactions) = &mut self.transactions {
            transactions.connection_lost(lost.peer);
        }
        for pending in lost.requests {
            self.on_reply(now, pending, Reply::Lost(lost.error));
        }
        if reaction == Some(Reaction::RefreshIfRetried) && self.accumulator.has_retried_batch() {
            self.metadata.request_update();
        }
        if let (node, Channel::Client) = lost.peer {
            self.leader_unreachable(now, node, lost.error);
        }
    }

    /// The record's partition. `None` while the metadata needed to choose it is missing.
    pub(super) fn choose_partition(&mut self, now: Instant, topic: usize, record: &ProducerRecord) -> Option<usize> {
        let partitions = self.topics.partitions(topic);
        let count = partitions.len();
        if let Some(chosen) = record.partition {
            let chosen = usize::try_from(chosen.0).ok()?;
            return partitions.get(chosen).copied();
        }
        if count == 0 {
            return None;
        }
        if let Some(key) = record.key.as_ref().filter(|_| !self.config.partitioner_ignore_keys) {
            return Some(partitions[self.config.partitioner_class.partition(key, count as u32) as usize]);
        }
        if self.config.trial_client.has(Behaviour::SpreadsRecords) {
            return Some(self.next_round_robin(now, topic));
        }
        let batch_size = u64::from(self.config.batch_size);
        let timeout = self.config.partitioner_availability_timeout_ms;
        loop {
            let (sticky, partitions) = self.topics.sticky(topic);
            let (accumulator, network) = (&self.accumulator, &self.network);
            let takes_nothing = |node| {
                let waits_since = accumulator.waits_since(node).filter(|_| timeout > 0);
                waits_since.is_some_and(|since| now > since + millis(timeout))
                    && !network.is_ready(now, (node, Channel::Client))
            };
            let queues = || partitions.iter().map(|index| accumulator.partition(*index));
            let adaptive = self.config.partitioner_adaptive_partitioning_enable && queues().all(Partition::was_used);
            let queues = queues().map(|partition| match (partition.leader(), partition.waiting_batches()) {
                (None, _) => QueueState::Leaderless,
                (Some((leader, _)), 1..) if takes_nothing(leader) => QueueState::Unavailable,
                (Some(_), waiting) => QueueState::Waiting(waiting),
            });
            let chosen = partitions[sticky.partition(queues, adaptive, &mut self.rng)];
            // If the record does not fit, the batch is full, and this is the moment to switch partitions. Send that
            // batch now, so that its request does not also take the batch that this record starts.
            if self.accumulator.close_if_full(chosen, record) {
                self.accumulator.update(now, chosen);
                self.pump(now);
            }
            let is_full = self.accumulator.all_batches_full(chosen);
            let (sticky, _) = self.topics.sticky(topic);
            if !sticky.leave_if_exhausted(batch_size, is_full) {
                return Some(chosen);
            }
        }
    }

    /// The topic's next partition in round-robin order.
    fn next_round_robin(&mut self, now: Instant, topic: usize) -> usize {
        let (round_robin, partitions) = self.topics.round_robin(topic);
        let library = self.config.trial_client;
        let is_available = |index: usize| {
            library.has(Behaviour::ChoosesLeaderless)
                || self.accumulator.partition(partitions[index]).leader().is_some()
        };
        let period = if library.has(Behaviour::SticksBriefly) {
            STICKY_LINGER
        } else {
            Duration::ZERO
        };
        partitions[round_robin.partition(now, period, partitions.len(), is_available)]
    }

    fn send_metadata_request(&mut self, now: Instant) {
        if self.metadata.refresh_at().is_some_and(|due| due <= now) {
            let mut cx = context!(self, now);
            if let Some(node) = self.metadata.any_broker(&mut cx, &mut self.network) {
                let request = self.metadata.request();
                let to = (node, self.network.lookup_channel);
                self.network
                    .request(&mut cx, to, request.into(), PendingRequest::Metadata);
            }
        }
    }

    fn send_init_producer_id(&mut self, now: Instant) {
        let Some(identity) = &mut self.identity else {
            return;
        };
        if identity.due().is_some_and(|due| due <= now) {
            let mut cx = context!(self, now);
            if let Some(node) = self.metadata.any_broker(&mut cx, &mut self.network) {
                let request = identity.request();
                let to = (node, self.network.lookup_channel);
                self.network
                    .request(&mut cx, to, request.into(), PendingRequest::ProducerId);
            }
        }
    }

    /// Sends one request with a batch of each partition that the node leads, or starts connecting to the node.
    fn send_to(&mut self, now: Instant, node: NodeId) {
        if !self.network.ready(&mut context!(self, now), (node, Channel::Client)) {
            return;
        }
        let drained = self.accumulator.drain(now, node);
        if drained.is_empty() {
            return;
        }
        let mut partitions = Vec::with_capacity(drained.len());
        let mut batches = Vec::with_capacity(drained.len());
        for index in drained {
            let partition = self.accumulator.partition(index);
            let batch = partition.last_in_flight().expect("draining puts a batch in flight");
            let base_sequence = batch.sequence.map_or(Sequence::NONE, |_| batch.records.base_sequence());
            self.out.trace(Event::BatchSent(trace::BatchSent {
                partition: partition.id,
                to: node,
                attempt: batch.attempts,
                base_sequence,
                records: batch.count() as u32,
            }));
            let records = match self.transactions {
                Some(_) => batch.records.clone().into_transactional(),
                None => batch.records.clone(),
            };
            partitions.push((partition.id, records));
            batches.push((index, batch.position));
        }
        let acks = match self.config.acks {
            AcksSetting::None => Acks::None,
            AcksSetting::Leader => Acks::Leader,
            AcksSetting::All => Acks::All,
        };
        let request = ProduceRequest {
            acks,
            timeout: millis(
                self.config
                    .trial_produce_timeout_ms
                    .unwrap_or(self.config.request_timeout_ms),
            ),
            partitions,
            transaction: self.transactions.as_ref().map(|transactions| transactions.of_produce()),
        };
        if self.quirks.buffer_reused_in_flight {
            self.reuse_buffer(now, &request);
        }
        let mut cx = context!(self, now);
        let to = (node, Channel::Client);
        self.network
            .request(&mut cx, to, request.into(), PendingRequest::Produce(batches));
    }

    /// Completes the sends of an `acks=0` request once it has been written to the connection.
    pub(super) fn sent(&mut self, now: Instant, pending: PendingRequest) {
        let PendingRequest::Produce(batches) = pending else {
            return;
        };
        for (index, position) in batches {
            if let Some(batch) = self.accumulator.take_in_flight(index, position) {
                self.complete(index, batch, None);
            }
            self.accumulator.update(now, index);
        }
    }

    fn produced(&mut self, now: Instant, batches: &[(usize, u64)], response: ProduceResponse) {
        let mut responses = response.partitions;
        for (at, (index, position)) in batches.iter().enumerate() {
            let id = self.accumulator.partition(*index).id;
            let attempt = match find_response(&mut responses, at, id) {
                Some(response) => Attempt {
                    error: response.error,
                    has_response: true,
                    base_offset: response.base_offset,
                    current_leader: response.current_leader,
                },
                // A partition that the response omits is treated as if the response were lost.
                None => Attempt::lost(ErrorCode::UnknownServerError),
            };
            self.on_attempt_result(now, *index, *position, attempt);
        }
    }

    fn identity_replied(&mut self, now: Instant, reply: Reply) {
        let Some(identity) = &mut self.identity else {
            return;
        };
        match reply {
            Reply::Response(Response::InitProducerId(response)) if response.error.is_ok() => {
                let assigned = ProducerIdentity {
                    id: response.producer_id,
                    epoch: response.producer_epoch,
                };
                identity.on_assigned(assigned);
                self.set_identity(now, Some(assigned));
            }
            // The pending sends fail, but the producer keeps requesting an id
            // (`Sender.shouldHandleAuthorizationError`).
            Reply::Response(Response::InitProducerId(response)) if response.error.is_denial() => {
                identity.failed(&mut context!(self, now));
                self.fail_unsent(now, response.error);
            }
            Reply::Response(Response::InitProducerId(response)) if !response.error.is_retriable() => {
                self.stop(now, response.error);
            }
            _ => identity.failed(&mut context!(self, now)),
        }
    }

    /// Applies new metadata: updates partitions and leaders, and releases the records that waited for them.
    fn follow_metadata(&mut self, now: Instant) {
        for topic in 0..self.topics.len() {
            let Some(known) = self.metadata.topic(self.topics.name(topic)) else {
                // The topic is not known yet, or was deleted. Records wait until it exists.
                self.topics.set_partitions(topic, Vec::new());
                continue;
            };
            if let Some(old) = self.topics.set_id(topic, known.id) {
                self.accumulator.replace_topic(now, old, known.id);
            }
            let ids = (0..known.partitions).map(|partition| TopicPartition::new(known.id, partition as i32));
            let partitions: Vec<usize> = ids.map(|id| self.accumulator.index(id)).collect();
            self.topics.set_partitions(topic, partitions);
        }
        self.follow_leaders(now);
        for topic in 0..self.topics.len() {
            self.release_parked(now, topic);
        }
    }

    fn follow_leaders(&mut self, now: Instant) {
        for index in 0..self.accumulator.len() {
            let leader = self.metadata.leader(self.accumulator.partition(index).id);
            self.accumulator.set_leader(now, index, leader);
        }
    }

    fn release_parked(&mut self, now: Instant, topic: usize) {
        let (parked, is_flushed) = self.topics.take_parked(topic);
        for parked in parked {
            match self.choose_partition(now, topic, &parked.record) {
                Some(partition) => {
                    self.buffered -= parked.charged;
                    // This may exceed the free memory, in which case later records must wait.
                    let memory = self.accumulator.memory_for(partition, &parked.record);
                    self.append(now, topic, partition, &parked.record, parked.id, memory);
                }
                None => self.topics.park(topic, parked),
            }
        }
        if is_flushed {
            self.accumulator.close_all(now);
            self.topics.flush_parked();
        }
    }
}

/// The response for a partition. Brokers usually keep the order of the request, so index `at` is tried first.
fn find_response(
    responses: &mut [ProducePartitionResponse],
    at: usize,
    id: TopicPartition,
) -> Option<ProducePartitionResponse> {
    let found = match responses.get(at) {
        Some(response) if response.partition == id => Some(at),
        _ => responses.iter().position(|response| response.partition == id),
    };
    found.map(|found| responses[found].clone())
}

fn error_of(reply: &Reply) -> ErrorCode {
    match reply {
        Reply::Response(_) => ErrorCode::UnknownServerError,
        Reply::Lost(error) => *error,
    }
}
