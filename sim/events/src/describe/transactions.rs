//! Describes transactions: the events of coordinators and leaders, and the steps of producers.

use broker_core::trace::{
    LastStableOffsetChanged, TransactionCause, TransactionChanged, TransactionPhase, TxnOffsetCommitted,
};
use broker_core::types::{ProducerEpoch, ProducerId, TransactionalId};

use super::{Describer, error_name};
use crate::history::{Decision, TransactionStep, Transactional, Transformed};

impl Describer<'_> {
    pub(super) fn transaction_changed(&self, event: &TransactionChanged) -> String {
        let entry = &event.entry;
        let cause = transaction_cause(event.cause);
        format!(
            "moved {} to {} {cause} ({}; {})",
            transactional_id(&entry.transactional_id),
            transaction_phase(entry.phase),
            producer(entry.producer_id, entry.producer_epoch),
            self.partitions(&entry.partitions)
        )
    }

    pub(super) fn txn_offset_committed(&self, event: &TxnOffsetCommitted) -> String {
        let commit = &event.commit;
        format!(
            "accepted a TxnOffsetCommit{} for group {}: {} at {} ({})",
            self.committer(commit.member.as_ref()),
            commit.group,
            self.0.partition(commit.partition),
            commit.offset,
            producer(event.producer_id, event.producer_epoch)
        )
    }

    pub(super) fn last_stable_offset(&self, event: &LastStableOffsetChanged) -> String {
        let (log, stable, end) = (
            self.0.partition(event.partition),
            event.last_stable_offset,
            event.high_watermark,
        );
        match stable < end {
            true => format!("holds the last stable offset of {log} at {stable} (high watermark {end})"),
            false => format!("advanced the last stable offset of {log} to the high watermark, {end}"),
        }
    }

    pub(super) fn transactional(&self, call: &Transactional) -> String {
        let id = transactional_id(&call.transactional_id);
        match &call.step {
            TransactionStep::Initialized(producer_id, epoch) => {
                format!("initialised {id} ({})", producer(*producer_id, *epoch))
            }
            TransactionStep::Begun(number, producer_id, epoch) => {
                let producer = producer(*producer_id, *epoch);
                format!("began transaction {} of {id} ({producer})", number.0)
            }
            TransactionStep::OffsetsSent(number, group, offsets) => format!(
                "sent offsets of group {group} to transaction {}: {}",
                number.0,
                self.commit(offsets)
            ),
            TransactionStep::EndInvoked(number, end) => {
                format!("requested the {} of transaction {}", decision(*end), number.0)
            }
            TransactionStep::Ended(number, end, error) => match (error.is_ok(), end) {
                (true, Decision::Commit) => format!("committed transaction {}", number.0),
                (true, Decision::Abort) => format!("aborted transaction {}", number.0),
                (false, _) => format!(
                    "received {} for the {} of transaction {}",
                    error_name(*error),
                    decision(*end),
                    number.0
                ),
            },
            TransactionStep::Failed(error) => format!("can no longer use {id}: {}", error_name(*error)),
        }
    }

    pub(super) fn transformed(&self, step: &Transformed) -> String {
        let input = step.input.map(|uid| format!("uid {} at ", uid.0));
        format!(
            "transformed {}offset {} of {} into uid {}",
            input.unwrap_or_default(),
            step.offset,
            self.0.partition(step.partition),
            step.output.0
        )
    }
}

/// Formats an id as `transactional id "billing-1"`. Any text is a valid id, so it is quoted and escaped.
pub fn transactional_id(id: &TransactionalId) -> String {
    format!("transactional id {id:?}")
}

/// Formats as `producer id 7, epoch 2`.
pub fn producer(id: ProducerId, epoch: ProducerEpoch) -> String {
    format!("producer id {id}, epoch {epoch}")
}

pub fn decision(decision: Decision) -> &'static str {
    match decision {
        Decision::Commit => "commit",
        Decision::Abort => "abort",
    }
}

/// Kafka's name of a transaction state.
pub fn transaction_phase(phase: TransactionPhase) -> &'static str {
    match phase {
        TransactionPhase::Empty => "Empty",
        TransactionPhase::Ongoing => "Ongoing",
        TransactionPhase::PrepareCommit => "PrepareCommit",
        TransactionPhase::PrepareAbort => "PrepareAbort",
        TransactionPhase::CompleteCommit => "CompleteCommit",
        TransactionPhase::CompleteAbort => "CompleteAbort",
    }
}

/// Why a coordinator changed a state: `because the transaction timed out`.
pub fn transaction_cause(cause: TransactionCause) -> String {
    match cause {
        TransactionCause::InitProducerId => "for InitProducerId".to_owned(),
        TransactionCause::AddPartitions => "to add partitions".to_owned(),
        TransactionCause::EndTxn(epoch) => format!("for an EndTxn of epoch {epoch}"),
        TransactionCause::Timeout => "because the transaction timed out".to_owned(),
        TransactionCause::MarkersWritten => "after the last marker".to_owned(),
    }
}

/// `a COMMIT` or `an ABORT`, to be followed by `marker`.
pub fn marker(decision: Decision) -> &'static str {
    match decision {
        Decision::Commit => "a COMMIT",
        Decision::Abort => "an ABORT",
    }
}
