//! Maps the error in a Produce response to the batch's outcome.

use crate::config::{Exchange, Failure, Library, Reaction};
use crate::protocol::ErrorCode;

/// Whether this error guarantees that the attempt is in no log and never will be.
///
/// NOT_LEADER_OR_FOLLOWER does not: a leader that resigns while it waits for replication returns it after the append.
/// Nor do an unknown server error or a storage error, which can occur during the append. UNKNOWN_TOPIC_OR_PARTITION can
/// also follow an append, if the topic is deleted while the batch waits. It still counts, since the log is gone and
/// nobody has read the batch.
pub(super) fn excludes_append(error: ErrorCode) -> bool {
    use ErrorCode as E;
    matches!(
        error,
        E::CorruptMessage
            | E::UnknownTopicOrPartition
            | E::UnknownTopicId
            | E::MessageTooLarge
            | E::RecordListTooLarge
            | E::InvalidTopic
            | E::NotEnoughReplicas
            | E::InvalidRequiredAcks
            | E::InvalidRequest
            | E::OutOfOrderSequenceNumber
            | E::InvalidProducerEpoch
            | E::ProducerFenced
            | E::UnknownProducerId
            | E::InvalidRecord
            | E::InvalidTimestamp
            | E::InvalidTxnState
            | E::InvalidProducerIdMapping
            | E::ConcurrentTransactions
            | E::TransactionAbortable
            | E::TopicAuthorizationFailed
            | E::TransactionalIdAuthorizationFailed
    )
}

/// The outcome of an attempt, before `retries` and `delivery.timeout.ms` are taken into account.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// The batch is in the log.
    Appended,
    /// Retry the batch.
    Retry,
    /// Retry without counting the attempt against `retries`.
    RetryUncounted,
    /// Retry in two halves, if the batch has more than one record.
    Halve,
    /// Retry in smaller batches, if the batch has more than one record.
    Split,
    /// Retry in sequence order. The log may have a gap (idempotent producers only).
    Reorder,
    /// Retry under a new epoch, because the broker has lost the producer's state (idempotent producers only).
    Renumber,
    /// Fail the batch.
    Fail,
    /// Fail the batch, and leave the gap in the sequence numbers.
    FailInEpoch,
    /// Fail the batch and all unsent batches of its partition.
    FailPartition,
    /// Fail the batch and stop the producer.
    FailProducer,
}

/// The outcome according to the library's entry in the error table, or else the Java client's behaviour.
pub(super) fn outcome(library: Library, error: ErrorCode, idempotent: bool) -> Outcome {
    if matches!(error, ErrorCode::None | ErrorCode::DuplicateSequenceNumber) {
        return Outcome::Appended;
    }
    match library.on(Exchange::Produce, Failure::Error(error)) {
        Some(Reaction::Fail) => Outcome::Fail,
        Some(Reaction::FailForGood) => Outcome::FailInEpoch,
        Some(Reaction::FailPartition) => Outcome::FailPartition,
        Some(Reaction::Halve) => Outcome::Halve,
        Some(Reaction::RetryUncounted) => Outcome::RetryUncounted,
        _ => outcome_in_java(error, idempotent),
    }
}

/// `Sender.completeBatch` and `TransactionManager.canRetry`, as a table.
fn outcome_in_java(error: ErrorCode, idempotent: bool) -> Outcome {
    use ErrorCode as E;
    match error {
        E::MessageTooLarge => Outcome::Split,
        E::OutOfOrderSequenceNumber if idempotent => Outcome::Reorder,
        E::UnknownProducerId if idempotent => Outcome::Renumber,
        E::ProducerFenced | E::UnsupportedVersion if idempotent => Outcome::FailProducer,
        error if error.is_retriable() => Outcome::Retry,
        _ => Outcome::Fail,
    }
}
