//! Transactions (KIP-98, KIP-447, KIP-890): the application's calls, and the part of Kafka's `Sender` that serves them.
//!
//! One transactional request is in progress at a time, over the same connections as batches. From when it leaves the
//! queue until its response arrives, no batch is sent or expires, because Kafka's sender thread does nothing else
//! meanwhile.

use alloc::vec::Vec;

use crate::client::consumer::ConsumerGroupMetadata;
use crate::client::network::{Peer, Reply};
use crate::config::{Behaviour, ProducerConfig, millis};
use crate::machine::{Channel, Instant, Now, earliest};
use crate::protocol::{ErrorCode, OffsetAndMetadata, ProduceTransaction, Response};
use crate::types::{Listener, NodeId, ProducerEpoch, ProducerId, TopicPartition, TransactionResult, TransactionalId};

use super::Producer;
use super::sender::PendingRequest;

mod manager;
mod replies;
mod requests;
mod state;

use manager::TransactionManager;
use requests::QueuedRequest;
pub use state::{TransactionCall, TransactionError};

/// The additional state of a producer with a `transactional.id`.
pub(super) struct Transactions {
    pub manager: TransactionManager,
    /// The request in progress, which has left the queue.
    active: Option<(QueuedRequest, Phase)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Waiting until this coordinator (or any broker, if `None`) is ready. A coordinator that is not ready by the
    /// deadline is looked up again (`Sender.awaitNodeReady`).
    Connecting(Option<NodeId>, Instant),
    /// A retry that could be sent, but is backing off until the given time.
    BackingOff(Option<NodeId>, Instant),
    InFlight,
}

impl Transactions {
    pub fn new(id: TransactionalId, config: &ProducerConfig) -> Transactions {
        Transactions {
            manager: TransactionManager::new(id, config),
            active: None,
        }
    }

    /// The transaction fields of a Produce request.
    pub fn of_produce(&self) -> ProduceTransaction {
        ProduceTransaction {
            transactional_id: self.manager.requester.id.clone(),
            transaction_version: self.manager.requester.version,
        }
    }

    /// Looks the coordinator up again if the active request was waiting for the lost connection.
    pub fn connection_lost(&mut self, (node, _): Peer) {
        let waits = |(_, phase): &mut (QueuedRequest, Phase)| match *phase {
            Phase::Connecting(to, _) | Phase::BackingOff(to, _) => to == Some(node),
            Phase::InFlight => false,
        };
        if let Some((queued, _)) = self.active.take_if(waits) {
            self.manager.retry_after_lookup(queued);
        }
    }

    /// Times out the application's call, and the wait for the coordinator's connection.
    fn handle_timeouts(&mut self, now: Instant) {
        self.manager.expire_call(now);
        let is_over = |(_, phase): &mut (QueuedRequest, Phase)| matches!(*phase, Phase::Connecting(Some(_), until) if until <= now);
        if let Some((queued, _)) = self.active.take_if(is_over) {
            self.manager.retry_after_lookup(queued);
        }
    }
}

/// The calls of a transactional producer. Java's calls block, but these return once the work has begun, and the result
/// comes from [`Producer::next_transaction_result`] within `max.block.ms`. Drain
/// [`Machine::poll`](crate::machine::Machine::poll) after each call.
impl Producer {
    /// Gets a producer id and epoch. That fences earlier producers with the same `transactional.id`, and ends their transaction.
    pub fn init_transactions(&mut self, now: Now) -> Result<(), TransactionError> {
        self.call(now, TransactionManager::init)
    }

    /// Begins a transaction. This sends nothing, and has no later result.
    pub fn begin_transaction(&mut self) -> Result<(), TransactionError> {
        let transactions = self.transactions.as_mut().ok_or(TransactionError::NotTransactional)?;
        transactions.manager.begin()
    }

    /// Makes a group's offsets part of the transaction.
    pub fn send_offsets_to_transaction(
        &mut self,
        now: Now,
        offsets: Vec<(TopicPartition, OffsetAndMetadata)>,
        group: ConsumerGroupMetadata,
    ) -> Result<(), TransactionError> {
        self.call(now, |manager, expires| manager.send_offsets(expires, offsets, group))
    }

    /// Flushes lingering batches, and commits the transaction once all its sends have succeeded.
    pub fn commit_transaction(&mut self, now: Now) -> Result<(), TransactionError> {
        let transactions = self.transactions.as_ref();
        let is_first_call = transactions.is_some_and(|transactions| transactions.manager.check_send().is_ok());
        self.call(now, |manager, expires| manager.end(expires, TransactionResult::Commit))?;
        if is_first_call {
            self.flush(now);
        }
        Ok(())
    }

    /// Fails the records that were never sent, and aborts the transaction once the other sends have completed.
    pub fn abort_transaction(&mut self, now: Now) -> Result<(), TransactionError> {
        self.call(now, |manager, expires| manager.end(expires, TransactionResult::Abort))
    }

    /// Takes the result of the latest transactional call, if it has finished.
    pub fn next_transaction_result(&mut self) -> Option<(TransactionCall, Result<(), TransactionError>)> {
        self.transactions.as_mut()?.manager.take_result()
    }

    /// The id and epoch of a transactional producer, once it is initialized.
    pub fn transactional_identity(&self) -> Option<(ProducerId, ProducerEpoch)> {
        let identity = self.transactions.as_ref()?.manager.requester.identity?;
        Some((identity.id, identity.epoch))
    }

    /// Reports that the application gave up on a record after waiting `max.block.ms` for buffer space. This fails an
    /// open transaction.
    pub fn give_up_send(&mut self, now: Now) {
        let now = self.record_time(now);
        self.fail_open_transaction(now, ErrorCode::RequestTimedOut);
    }

    /// Fails the open transaction, if any, after a record was refused with an error that Java reports through the
    /// send's future.
    pub(super) fn fail_open_transaction(&mut self, now: Instant, error: ErrorCode) {
        if let Some(Transactions { manager, .. }) = self.transactions.as_deref_mut()
            && manager.check_in_transaction().is_ok()
        {
            manager.send_failed(error);
            self.pump(now);
        }
    }

    /// Fails the transaction after an accepted send has failed.
    pub(super) fn fail_transaction(&mut self, error: ErrorCode) {
        if let Some(transactions) = &mut self.transactions {
            transactions.manager.send_failed(error);
        }
    }

    fn call(
        &mut self,
        now: Now,
        begin: impl FnOnce(&mut TransactionManager, Instant) -> Result<(), TransactionError>,
    ) -> Result<(), TransactionError> {
        let now = self.record_time(now);
        let transactions = self.transactions.as_mut().ok_or(TransactionError::NotTransactional)?;
        let timeout_ms = if self.config.trial_client.has(Behaviour::BlocksOnlyForRoom) {
            self.config.transaction_timeout_ms
        } else {
            self.config.max_block_ms
        };
        begin(&mut transactions.manager, now + millis(timeout_ms))?;
        self.pump(now);
        Ok(())
    }

    // ---- the sender

    /// Whether a transactional request keeps batches from being sent, and from expiring.
    pub(super) fn is_held_by_transaction(&self) -> bool {
        let transactions = self.transactions.as_ref();
        transactions.is_some_and(|transactions| transactions.active.is_some())
    }

    /// Performs all transaction work that is due.
    pub(super) fn pump_transaction(&mut self, now: Instant) {
        if let Some(transactions) = &mut self.transactions {
            transactions.handle_timeouts(now);
        }
        while let Some(transactions) = self.transactions.as_deref_mut() {
            if self.accumulator.take_epoch_need() {
                transactions.manager.require_abort_and_bump(ErrorCode::RequestTimedOut);
            }
            if let Some(error) = transactions.manager.fatal_error() {
                return self.stop(now, error);
            }
            if transactions.active.is_some() {
                return self.send_active(now);
            }
            if let Some(error) = transactions.manager.unsent_error() {
                self.fail_unsent(now, error);
            }
            if !self.activate_next(now) {
                return;
            }
        }
    }

    /// Takes the next request from the queue. False if there is nothing more to do.
    fn activate_next(&mut self, now: Instant) -> bool {
        let Some(Transactions { manager, active }) = self.transactions.as_deref_mut() else {
            return false;
        };
        let Some(next) = manager.next_request(self.pending > 0) else {
            return false;
        };
        let lookup = next.kind.lookup(&manager.requester.id);
        let until = now + millis(self.config.request_timeout_ms);
        match lookup.map(|lookup| *manager.coordinator(lookup.key_type)) {
            Some(None) => manager.retry_after_lookup(next),
            to => *active = Some((next, Phase::Connecting(to.flatten(), until))),
        }
        true
    }

    fn send_active(&mut self, now: Instant) {
        let Some(Transactions {
            manager,
            active: Some((queued, phase)),
        }) = self.transactions.as_deref_mut()
        else {
            return;
        };
        let to = match *phase {
            Phase::InFlight => return,
            Phase::BackingOff(_, until) if until > now => return,
            Phase::BackingOff(to, _) => {
                *phase = Phase::Connecting(to, now + millis(self.config.request_timeout_ms));
                to
            }
            Phase::Connecting(to, _) => to,
        };
        let mut cx = context!(self, now);
        let ready = match to {
            Some(node) => self.network.ready(&mut cx, (node, Channel::Client)).then_some(node),
            None => self.metadata.any_broker(&mut cx, &mut self.network),
        };
        let Some(node) = ready else { return };
        if let Some(backoff) = queued.backoff.take().filter(|backoff| !backoff.is_zero()) {
            *phase = Phase::BackingOff(to, now + backoff);
            return;
        }
        *phase = Phase::InFlight;
        let request = queued
            .kind
            .request(&manager.requester, |index| self.accumulator.partition(index).id);
        self.network
            .request(&mut cx, (node, Channel::Client), request, PendingRequest::Transaction);
    }

    /// Handles the response to the transactional request in flight, or the loss of its connection.
    pub(super) fn on_transaction_reply(&mut self, now: Instant, reply: Reply) {
        let Some(Transactions { manager, active }) = self.transactions.as_deref_mut() else {
            return;
        };
        let Some((queued, _)) = active.take() else { return };
        match &reply {
            Reply::Response(Response::FindCoordinator(found)) => {
                if let Some((node, endpoint)) = found.coordinator {
                    self.out.learn(node, Listener::Broker, endpoint);
                }
            }
            // The request names topics by their ids, which change when they are recreated.
            Reply::Response(Response::AddPartitionsToTxn(added)) => {
                let mut results = added.transactions.iter().flat_map(|(_, partitions)| partitions);
                if results.any(|(_, error)| error.is_stale_metadata()) {
                    self.metadata.request_update();
                }
            }
            _ => {}
        }
        let before = manager.requester.identity;
        manager.on_reply(queued, reply, self.network.transaction_version());
        let identity = manager.requester.identity;
        if identity != before {
            if self.quirks.epoch_bump_mid_txn {
                self.renumber_all();
            }
            self.set_identity(now, identity);
        }
    }

    /// The next deadline of the active request or the application's call.
    pub(super) fn transaction_deadline(&self) -> Option<Instant> {
        let transactions = self.transactions.as_ref()?;
        let sends_at = transactions.active.as_ref().and_then(|(_, phase)| match *phase {
            Phase::Connecting(Some(node), until)
                if self.quirks.sleeps_past_throttle && self.network.was_throttled((node, Channel::Client)) =>
            {
                Some(until)
            }
            Phase::Connecting(Some(node), until) => {
                earliest([self.network.ready_at((node, Channel::Client)), Some(until)])
            }
            Phase::Connecting(None, _) => self.metadata.next_request_at(&self.network, Some(Instant(0)), None),
            Phase::BackingOff(_, until) => Some(until),
            Phase::InFlight => None,
        });
        earliest([sends_at, transactions.manager.call_expires()])
    }
}
