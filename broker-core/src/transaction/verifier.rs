//! A partition leader's requests to transaction coordinators (KIP-890; Kafka's `AddPartitionsToTxnManager`).
//!
//! Before a leader appends the first batch of a transaction, it asks the coordinator to add the partition, or to verify
//! that the producer did. Verifications that arrive while a request to the same coordinator is in flight are batched
//! into the next request.

use alloc::vec::Vec;

use crate::config::{BrokerConfig, millis};
use crate::coordinator::Sender;
use crate::machine::{Channel, Context, Instant, RequestId};
use crate::protocol::{AddPartitionsToTxnRequest, AddPartitionsToTxnTransaction, ErrorCode, Response};
use crate::replica::{Replicas, Verification};
use crate::sorted::SortedMap;
use crate::types::{NodeId, TransactionVersion};

/// Sends the replicas' verifications to their coordinators, and reports each result exactly once.
pub(crate) struct Verifier {
    /// For each coordinator, at most one verification per transactional id.
    queued: SortedMap<NodeId, Vec<Verification>>,
    sender: Sender<Vec<Verification>>,
}

impl Verifier {
    pub fn new(config: &BrokerConfig) -> Verifier {
        Verifier {
            queued: SortedMap::new(),
            sender: Sender::new(Channel::AddPartitionsToTxn, millis(config.request_timeout_ms)),
        }
    }

    /// Queues a verification for `coordinator`. Fails it immediately if the coordinator is unknown.
    pub fn add(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        coordinator: Option<NodeId>,
        new: Verification,
    ) {
        let Some(coordinator) = coordinator else {
            return fail(ctx, replicas, &new, ErrorCode::CoordinatorNotAvailable);
        };
        let queue = self.queued.entry(coordinator).or_default();
        let Some(old) = queue
            .iter_mut()
            .find(|old| old.transactional_id == new.transactional_id)
        else {
            return queue.push(new);
        };
        // With equal epochs, the producer has given up on its earlier request. Otherwise the lower epoch is fenced.
        let error = match old.producer_epoch == new.producer_epoch {
            true => ErrorCode::NetworkException,
            false => ErrorCode::InvalidProducerEpoch,
        };
        let superseded = match old.producer_epoch <= new.producer_epoch {
            true => core::mem::replace(old, new),
            false => new,
        };
        fail(ctx, replicas, &superseded, error);
    }

    /// Sends the queued verifications to the coordinators that have no request in flight.
    pub fn drive(&mut self, ctx: &mut Context<'_>) {
        if self.queued.is_empty() {
            return;
        }
        let ready: Vec<_> = self
            .queued
            .extract_if(|broker, _| self.sender.is_free(*broker))
            .collect();
        for (coordinator, verifications) in ready {
            let transaction = |verification: &Verification| AddPartitionsToTxnTransaction {
                transactional_id: verification.transactional_id.clone(),
                producer_id: verification.producer_id,
                producer_epoch: verification.producer_epoch,
                verify_only: verification.verify_only,
                partitions: verification.partitions.clone(),
            };
            let request = AddPartitionsToTxnRequest {
                transactions: verifications.iter().map(transaction).collect(),
                transaction_version: TransactionVersion::V2,
            };
            self.sender.send(ctx, coordinator, request.into(), verifications);
        }
    }

    pub fn on_response(
        &mut self,
        ctx: &mut Context<'_>,
        replicas: &mut Replicas,
        from: NodeId,
        id: RequestId,
        response: &Response,
    ) {
        let results = match response {
            Response::AddPartitionsToTxn(body) => &body.transactions[..],
            _ => &[],
        };
        for verification in self.sender.on_response(from, id).into_iter().flatten() {
            match results.iter().find(|(id, _)| *id == verification.transactional_id) {
                Some((_, errors)) => replicas.on_verified(ctx, verification.id, errors),
                None => fail(ctx, replicas, &verification, ErrorCode::UnknownServerError),
            }
        }
    }

    pub fn on_disconnected(&mut self, ctx: &mut Context<'_>, replicas: &mut Replicas, peer: NodeId) {
        for verification in self.sender.on_disconnected(peer).into_iter().flatten() {
            fail(ctx, replicas, &verification, ErrorCode::NetworkException);
        }
    }

    pub fn on_wake(&self, ctx: &mut Context<'_>) {
        self.sender.on_wake(ctx);
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.sender.deadline()
    }
}

fn fail(ctx: &mut Context<'_>, replicas: &mut Replicas, verification: &Verification, error: ErrorCode) {
    let partitions = verification.partitions.iter();
    let errors: Vec<_> = partitions.map(|partition| (*partition, error)).collect();
    replicas.on_verified(ctx, verification.id, &errors);
}
