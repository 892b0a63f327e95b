//! Before a transaction's first append to a partition, the leader asks the transaction coordinator to verify that the
//! partition was added (transaction version 1), or to add it (version 2). See KIP-890 and Kafka's
//! `ReplicaManager.handleProduceAppend`.
//!
//! The broker takes each request from [`Replicas::next_verification`], and passes its result to
//! [`Replicas::on_verified`] exactly once.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::config::millis;
use crate::log::{AppendOrigin, VerificationGuard, Writer};
use crate::machine::{Context, Instant, ReplyTo};
use crate::protocol::{ErrorCode, ProduceRequest, ProduceTransaction};
use crate::replica::purgatory::Parked;
use crate::replica::waiter::Waiter;
use crate::replica::{Replicas, not_led};
use crate::sorted::SortedMap;
use crate::types::{ProducerEpoch, ProducerId, Sequence, TopicPartition, TransactionVersion, TransactionalId};

/// Identifies a verification in progress.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct VerificationId(u64);

/// A leader's verification request to a transaction coordinator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verification {
    /// The id to pass to [`Replicas::on_verified`].
    pub id: VerificationId,
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// True to only check that the partitions were added, false to add them.
    pub verify_only: bool,
    /// The partitions in which the transaction is not open yet.
    pub partitions: Vec<TopicPartition>,
}

/// The result of a verification: the guard for the append, if it needs one, or the error that rejects the batch.
pub type Verified = Result<Option<VerificationGuard>, ErrorCode>;

/// The verifications in progress.
#[derive(Default)]
pub(super) struct Verifications {
    count: u64,
    pending: SortedMap<VerificationId, Pending>,
    unsent: VecDeque<Verification>,
    /// The verifications that back off after CONCURRENT_TRANSACTIONS.
    retries: Parked<VerificationId>,
    for_coordinator: VecDeque<(VerificationId, Verified)>,
}

struct Pending {
    transaction: ProduceTransaction,
    producer: (ProducerId, ProducerEpoch),
    /// Each partition with the base sequence of its batch.
    partitions: Vec<(TopicPartition, Sequence)>,
    /// The results of the latest attempt.
    results: SortedMap<TopicPartition, Verified>,
    /// The Produce request that waits; `None` if the group coordinator requested the verification.
    produce: Option<WaitingProduce>,
}

struct WaitingProduce {
    waiter: Waiter,
    request: ProduceRequest,
    retry_until: Instant,
}

impl Verifications {
    /// The waiters of the Produce requests that are being verified.
    pub(super) fn waiters(&mut self) -> impl Iterator<Item = &mut Waiter> {
        self.pending
            .values_mut()
            .filter_map(|pending| Some(&mut pending.produce.as_mut()?.waiter))
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.retries.deadline()
    }

    fn next_id(&mut self) -> VerificationId {
        self.count += 1;
        VerificationId(self.count)
    }
}

impl Replicas {
    /// The next request to send to a transaction coordinator.
    pub fn next_verification(&mut self) -> Option<Verification> {
        self.verifications.unsent.pop_front()
    }

    /// Handles the coordinator's response, or the errors that prevented one. Partitions without an error have passed.
    pub fn on_verified(&mut self, ctx: &mut Context<'_>, id: VerificationId, errors: &[(TopicPartition, ErrorCode)]) {
        let Some(mut pending) = self.verifications.pending.remove(&id) else {
            return;
        };
        for (partition, error) in errors {
            let error = match *error {
                ErrorCode::None => continue,
                ErrorCode::ProducerFenced | ErrorCode::TransactionAbortable
                    if self.quirks.late_produce_after_abort && pending.produce.is_some() =>
                {
                    continue;
                }
                ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
                error => error,
            };
            if let Some(result) = pending.results.get_mut(partition) {
                *result = Err(error);
            }
        }
        self.conclude(ctx, id, pending);
    }

    /// Starts a verification for a transactional offset commit. The result always comes from
    /// [`Replicas::next_verified`], even if it is known immediately.
    pub fn verify_for_coordinator(
        &mut self,
        ctx: &mut Context<'_>,
        partition: TopicPartition,
        transactional_id: TransactionalId,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        transaction_version: TransactionVersion,
    ) -> VerificationId {
        let pending = Pending {
            transaction: ProduceTransaction {
                transactional_id,
                transaction_version,
            },
            producer: (producer_id, producer_epoch),
            partitions: [(partition, Sequence::NONE)].into(),
            results: SortedMap::new(),
            produce: None,
        };
        let id = self.verifications.next_id();
        self.attempt(ctx, id, pending);
        id
    }

    /// The next result of [`Replicas::verify_for_coordinator`].
    pub fn next_verified(&mut self) -> Option<(VerificationId, Verified)> {
        self.verifications.for_coordinator.pop_front()
    }

    /// Handles a Produce request with transactional batches. No batch is appended until all have been verified.
    pub(super) fn verify_produce(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: ProduceRequest) {
        let Some(transaction) = request.transaction.clone() else {
            return self.refuse_produce(ctx, reply_to, &request, ErrorCode::TransactionalIdAuthorizationFailed);
        };
        let batches = request.partitions.iter();
        let batches = batches.filter(|(_, batch)| batch.is_transactional() && batch.producer_id() >= ProducerId(0));
        let mut producers = batches
            .clone()
            .map(|(_, batch)| (batch.producer_id(), batch.producer_epoch()));
        let Some(producer) = producers.next() else {
            return self.produce(ctx, Waiter::Producer(reply_to), &request, &SortedMap::new());
        };
        if producers.any(|other| other != producer) {
            return self.refuse_produce(ctx, reply_to, &request, ErrorCode::InvalidProducerIdMapping);
        }
        let retry_ms = self.config.add_partitions_to_txn_retry_backoff_max_ms;
        let pending = Pending {
            transaction,
            producer,
            partitions: batches.map(|(id, batch)| (*id, batch.base_sequence())).collect(),
            results: SortedMap::new(),
            produce: Some(WaitingProduce {
                waiter: Waiter::Producer(reply_to),
                request,
                retry_until: ctx.now + millis(retry_ms.min(self.config.request_timeout_ms)),
            }),
        };
        let id = self.verifications.next_id();
        self.attempt(ctx, id, pending);
    }

    fn refuse_produce(&mut self, ctx: &mut Context<'_>, reply_to: ReplyTo, request: &ProduceRequest, error: ErrorCode) {
        let refused = request.partitions.iter().map(|(id, _)| (*id, Err(error)));
        self.produce(ctx, Waiter::Producer(reply_to), request, &refused.collect());
    }

    pub(super) fn retry_verifications(&mut self, ctx: &mut Context<'_>) {
        // Collect the due retries first. With a backoff of 0, an attempt that fails immediately would be due again, and
        // the loop would never end.
        let due: Vec<_> = core::iter::from_fn(|| self.verifications.retries.next_expired(ctx.now)).collect();
        for id in due {
            if let Some(pending) = self.verifications.pending.remove(&id) {
                self.attempt(ctx, id, pending);
            }
        }
    }

    /// The `AppendOrigin` that tells the log whether to check the verification guard.
    pub(super) fn origin(&self, writer: Writer, guard: Option<VerificationGuard>) -> AppendOrigin {
        AppendOrigin {
            writer,
            needs_guard: self.config.transaction_partition_verification_enable && !self.quirks.late_produce_after_abort,
            guard,
        }
    }

    /// Takes a guard for each partition in which the transaction is not open yet, and queues a coordinator request for
    /// those partitions.
    fn attempt(&mut self, ctx: &mut Context<'_>, id: VerificationId, mut pending: Pending) {
        let version = pending.transaction.transaction_version;
        let verify_only = version == TransactionVersion::V1;
        if verify_only && !self.config.transaction_partition_verification_enable {
            return self.conclude(ctx, id, pending);
        }
        for &(at, sequence) in &pending.partitions {
            let result = match self.partitions.get_mut(&at).filter(|partition| partition.leads()) {
                Some(led) => led
                    .log_mut()
                    .begin_verification(ctx.wall, pending.producer, sequence, version),
                None => Err(self.refine_error(at, not_led(self.partitions.get(&at)))),
            };
            pending.results.insert(at, result);
        }
        let guarded = pending
            .results
            .iter()
            .filter(|(_, result)| matches!(result, Ok(Some(_))));
        let partitions: Vec<TopicPartition> = guarded.map(|(at, _)| *at).collect();
        if partitions.is_empty() {
            return self.conclude(ctx, id, pending);
        }
        self.verifications.unsent.push_back(Verification {
            id,
            transactional_id: pending.transaction.transactional_id.clone(),
            producer_id: pending.producer.0,
            producer_epoch: pending.producer.1,
            verify_only,
            partitions,
        });
        self.verifications.pending.insert(id, pending);
    }

    /// Handles the results of an attempt: retries it, runs the Produce request, or passes the result to the group
    /// coordinator.
    fn conclude(&mut self, ctx: &mut Context<'_>, id: VerificationId, mut pending: Pending) {
        let Some(produce) = &pending.produce else {
            let result = pending.results.into_values().next().unwrap_or(Ok(None));
            return self.verifications.for_coordinator.push_back((id, result));
        };
        let adds_partitions = pending.transaction.transaction_version == TransactionVersion::V2;
        let is_concurrent = |result: &Verified| *result == Err(ErrorCode::ConcurrentTransactions);
        if adds_partitions && ctx.now < produce.retry_until && pending.results.values().any(is_concurrent) {
            let backoff = millis(self.config.add_partitions_to_txn_retry_backoff_ms);
            self.verifications.retries.insert(ctx.now + backoff, id);
            self.verifications.pending.insert(id, pending);
            return;
        }
        for result in pending.results.values_mut() {
            *result = result.map_err(|error| produce_error(error, adds_partitions));
        }
        self.produce(ctx, produce.waiter, &produce.request, &pending.results);
    }
}

/// Maps coordinator errors, which producers do not expect in Produce responses, to the retriable NOT_ENOUGH_REPLICAS.
fn produce_error(error: ErrorCode, adds_partitions: bool) -> ErrorCode {
    match error {
        ErrorCode::NetworkException
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NotCoordinator => ErrorCode::NotEnoughReplicas,
        ErrorCode::ConcurrentTransactions if !adds_partitions => ErrorCode::NotEnoughReplicas,
        error => error,
    }
}
