//! Handles the responses to a transactional producer's requests (the handlers of Kafka's `TransactionManager`).

use core::time::Duration;

use crate::client::network::Reply;
use crate::config::Behaviour;
use crate::protocol::{ErrorCode, OffsetAndMetadata, Response};
use crate::sorted::SortedMap;
use crate::types::{ProducerId, TopicPartition, TransactionResult, TransactionVersion};

use super::super::sequence::ProducerIdentity;
use super::manager::TransactionManager;
use super::requests::{InitReason, QueuedRequest, TxnRequest};
use super::state::{State, TransactionError};

/// The backoff for a transaction's first AddPartitionsToTxn while the previous transaction is still completing.
const ADD_PARTITIONS_BACKOFF: Duration = Duration::from_millis(20);
/// The retry limit for an unknown partition, in libraries that give up on one. This is sarama's default; the other
/// libraries' limits differ, which only changes how soon the transaction fails.
const UNKNOWN_PARTITION_RETRIES: u32 = 50;

/// The producer's reaction to an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Reaction {
    Retry,
    FindCoordinator,
    Abort,
    AbortAndBump,
    /// The call fails, and only `init_transactions` can follow.
    Uninitialize,
    Fail,
}

impl TransactionManager {
    /// Handles a request's response, or the loss of its connection. `version` is the cluster's `transaction.version`.
    pub(super) fn on_reply(&mut self, mut queued: QueuedRequest, reply: Reply, version: TransactionVersion) {
        let Reply::Response(response) = reply else {
            return self.retry_after_lookup(queued);
        };
        let error = error_of(&queued.kind, &response, &mut self.pending_offsets);
        if error.is_ok() {
            return self.succeeded(queued, &response, version);
        }
        let mut reaction = reaction(&queued.kind, error);
        if error == ErrorCode::UnknownTopicOrPartition
            && matches!(queued.kind, TxnRequest::AddPartitions(_))
            && self.library.has(Behaviour::GivesUpAddingPartitions)
        {
            queued.unknown_partitions += 1;
            if queued.unknown_partitions > UNKNOWN_PARTITION_RETRIES {
                reaction = Reaction::Abort;
            }
        }
        match reaction {
            Reaction::Retry
                if error == ErrorCode::ConcurrentTransactions
                    && matches!(queued.kind, TxnRequest::AddPartitions(_))
                    && !self.has_partitions =>
            {
                queued.backoff = Some(self.retry_backoff.min(ADD_PARTITIONS_BACKOFF));
                self.enqueue(queued);
            }
            Reaction::Retry => self.retry(queued),
            Reaction::FindCoordinator => self.retry_after_lookup(queued),
            Reaction::Abort => {
                self.require_abort(error);
                self.end_call(queued.call, Err(TransactionError::Abortable(error)));
            }
            Reaction::AbortAndBump => {
                self.require_abort_and_bump(error);
                self.end_call(queued.call, Err(TransactionError::Abortable(error)));
            }
            Reaction::Uninitialize => {
                self.transition(State::Uninitialized);
                self.end_call(queued.call, Err(TransactionError::Fatal(error)));
            }
            Reaction::Fail if error == ErrorCode::InvalidProducerEpoch => self.fail(ErrorCode::ProducerFenced),
            Reaction::Fail => self.fail(error),
        }
    }

    fn succeeded(&mut self, queued: QueuedRequest, response: &Response, version: TransactionVersion) {
        match (queued.kind, response) {
            (TxnRequest::FindCoordinator(request), Response::FindCoordinator(found)) => {
                *self.coordinator(request.key_type) = found.coordinator.map(|(node, _)| node);
            }
            (TxnRequest::InitProducerId(reason), Response::InitProducerId(given)) => {
                self.requester.identity = Some(ProducerIdentity {
                    id: given.producer_id,
                    epoch: given.producer_epoch,
                });
                self.requester.version = version.min(self.newest_version);
                match reason {
                    InitReason::First | InitReason::EpochBump => self.transition(State::Ready),
                    InitReason::MidTransaction => self.add_partitions_again(),
                }
            }
            (TxnRequest::AddPartitions(_), _) => (self.has_partitions, self.is_started) = (true, true),
            (TxnRequest::AddOffsets(offsets), _) => {
                self.is_started = true;
                let kind = self.commit_offsets(offsets);
                return self.enqueue(QueuedRequest::new(kind, queued.call));
            }
            (TxnRequest::EndTxn(_), Response::EndTxn(ended)) => {
                if self.requester.version == TransactionVersion::V2 && ended.producer_id != ProducerId::NONE {
                    self.requester.identity = Some(ProducerIdentity {
                        id: ended.producer_id,
                        epoch: ended.producer_epoch,
                    });
                }
                self.reset();
            }
            _ => {}
        }
        self.end_call(queued.call, Ok(()));
    }
}

/// The error that determines how a response is handled.
fn error_of(
    kind: &TxnRequest,
    response: &Response,
    pending: &mut SortedMap<TopicPartition, OffsetAndMetadata>,
) -> ErrorCode {
    match (kind, response) {
        (TxnRequest::FindCoordinator(_), Response::FindCoordinator(body)) => match (body.error, body.coordinator) {
            (ErrorCode::None, None) => ErrorCode::CoordinatorNotAvailable,
            (error, _) => error,
        },
        (TxnRequest::InitProducerId(_), Response::InitProducerId(body)) => body.error,
        (kind @ TxnRequest::AddPartitions(_), Response::AddPartitionsToTxn(body)) => {
            let partitions = body.transactions.iter().flat_map(|(_, partitions)| partitions);
            let errors = partitions.map(|(_, error)| *error).filter(|error| !error.is_ok());
            // Prefer an error whose reaction is not `Abort`: when one partition fails, the others get
            // OPERATION_NOT_ATTEMPTED, which would hide the real error.
            let decisive = errors.min_by_key(|error| reaction(kind, *error) == Reaction::Abort);
            decisive.unwrap_or(ErrorCode::None)
        }
        (TxnRequest::AddOffsets(_), Response::AddOffsetsToTxn(body)) => body.error,
        (TxnRequest::CommitOffsets(_), Response::TxnOffsetCommit(body)) => confirm(pending, &body.partitions),
        (TxnRequest::EndTxn(_), Response::EndTxn(body)) => body.error,
        _ => ErrorCode::UnknownServerError,
    }
}

/// Removes the accepted offsets from `pending`, and returns the most severe error among the others.
fn confirm(
    pending: &mut SortedMap<TopicPartition, OffsetAndMetadata>,
    results: &[(TopicPartition, ErrorCode)],
) -> ErrorCode {
    for (partition, _) in results.iter().filter(|(_, error)| error.is_ok()) {
        pending.remove(partition);
    }
    let errors = || results.iter().map(|(_, error)| *error).filter(|error| !error.is_ok());
    if let Some(error) = errors().find(|error| !error.is_retriable()) {
        pending.clear();
        return error;
    }
    if pending.is_empty() {
        return ErrorCode::None;
    }
    let retriable = errors().min_by_key(|error| !loses_group_coordinator(*error));
    // A partition that the response leaves out is retried too.
    retriable.unwrap_or(ErrorCode::UnknownTopicOrPartition)
}

fn loses_group_coordinator(error: ErrorCode) -> bool {
    use ErrorCode as E;
    matches!(
        error,
        E::CoordinatorNotAvailable | E::NotCoordinator | E::RequestTimedOut
    )
}

fn reaction(kind: &TxnRequest, error: ErrorCode) -> Reaction {
    use ErrorCode as E;
    match (kind, error) {
        (TxnRequest::CommitOffsets(_), error) if loses_group_coordinator(error) => Reaction::FindCoordinator,
        (_, E::CoordinatorNotAvailable | E::NotCoordinator) => Reaction::FindCoordinator,
        (_, error) if error.is_retriable() => Reaction::Retry,
        (TxnRequest::InitProducerId(InitReason::First), E::TransactionalIdAuthorizationFailed) => {
            Reaction::Uninitialize
        }
        // This is fatal, because an application that reacted with another abort would loop forever.
        (TxnRequest::EndTxn(TransactionResult::Abort), E::TransactionAbortable) => Reaction::Fail,
        (_, E::TransactionAbortable | E::GroupAuthorizationFailed) => Reaction::Abort,
        (TxnRequest::AddPartitions(_) | TxnRequest::AddOffsets(_) | TxnRequest::EndTxn(_), E::UnknownProducerId) => {
            Reaction::AbortAndBump
        }
        (TxnRequest::CommitOffsets(_), E::UnknownMemberId | E::IllegalGeneration | E::FencedInstanceId) => {
            Reaction::Abort
        }
        (
            _,
            E::InvalidProducerEpoch
            | E::ProducerFenced
            | E::InvalidTxnState
            | E::InvalidProducerIdMapping
            | E::TransactionalIdAuthorizationFailed,
        ) => Reaction::Fail,
        (TxnRequest::AddPartitions(_), _) => Reaction::Abort,
        _ => Reaction::Fail,
    }
}
