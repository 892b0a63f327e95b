//! A program's transactional calls, their results, and their events in the history.

use core::num::NonZeroU32;

use broker_core::client::consumer::ConsumerGroupMetadata;
use broker_core::client::producer::{TransactionCall, TransactionError};
use broker_core::protocol::{ErrorCode, OffsetAndMetadata};
use broker_core::types::{Offset, TopicPartition, TransactionalId};
use sim_events::history::{Decision, TransactionNumber, TransactionStep, Transactional, What};

use super::SharedState;

/// A transactional call that waits for the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Call {
    Init,
    SendOffsets(Vec<(TopicPartition, Offset)>, ConsumerGroupMetadata),
    End(Decision),
}

/// Identifies one accepted [`Call`] of a producer.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct CallId(u64);

/// The state between a transactional producer and its program.
pub(super) struct TransactionState {
    id: TransactionalId,
    /// The open transaction, if any.
    pub(super) open: Option<TransactionNumber>,
    latest_call: CallId,
    /// The result of the latest call, once it has completed.
    result: Option<Result<(), TransactionError>>,
    /// Whether the producer's fatal error has been written to the history.
    has_failed: bool,
}

impl TransactionState {
    pub(super) fn new(id: TransactionalId) -> TransactionState {
        TransactionState {
            id,
            open: None,
            latest_call: CallId::default(),
            result: None,
            has_failed: false,
        }
    }
}

impl SharedState {
    /// Begins a transaction on the producer of client `index`.
    pub(crate) fn begin_transaction(&mut self, index: usize) -> Result<(), TransactionError> {
        let producer = self.producer(index);
        producer.begin_transaction()?;
        let (id, epoch) = producer.transactional_identity().expect("it is initialized");
        let number = TransactionNumber(NonZeroU32::MIN.saturating_add(self.transactions));
        self.transactions += 1;
        self.transacting(index).open = Some(number);
        self.write_step(index, TransactionStep::Begun(number, id, epoch));
        Ok(())
    }

    /// Starts a call on the producer of client `index`. [`SharedState::call_result`] returns its result.
    pub(crate) fn call(&mut self, index: usize, call: Call) -> Result<CallId, TransactionError> {
        let now = self.local_time(index);
        let producer = self.producer(index);
        match &call {
            Call::Init => producer.init_transactions(now),
            Call::SendOffsets(offsets, group) => {
                let stored =
                    |(partition, offset): &(TopicPartition, Offset)| (*partition, OffsetAndMetadata::at(*offset));
                producer.send_offsets_to_transaction(now, offsets.iter().map(stored).collect(), group.clone())
            }
            Call::End(Decision::Commit) => producer.commit_transaction(now),
            Call::End(Decision::Abort) => producer.abort_transaction(now),
        }?;
        self.touch(index);
        let transacting = self.transacting(index);
        transacting.latest_call.0 += 1;
        transacting.result = None;
        let id = transacting.latest_call;
        match (call, transacting.open) {
            (Call::SendOffsets(offsets, group), Some(number)) if !offsets.is_empty() => {
                self.write_step(index, TransactionStep::OffsetsSent(number, group.group, offsets));
            }
            (Call::End(decision), Some(number)) => {
                self.write_step(index, TransactionStep::EndInvoked(number, decision))
            }
            _ => {}
        }
        Ok(id)
    }

    /// The result of a call, if it has completed. A call that another task has superseded with a later one fails with
    /// `IllegalState`.
    pub(crate) fn call_result(&mut self, index: usize, call: CallId) -> Option<Result<(), TransactionError>> {
        let transacting = self.transacting(index);
        match transacting.latest_call == call {
            true => transacting.result,
            false => Some(Err(TransactionError::IllegalState)),
        }
    }

    /// Collects the transaction results of client `index`, and writes them to the history. True if a call has
    /// completed.
    pub(super) fn collect_transaction_results(&mut self, index: usize) -> bool {
        let producer = self.producer(index);
        let (ended, identity, failure) = (
            producer.next_transaction_result(),
            producer.transactional_identity(),
            producer.fatal_error(),
        );
        if let Some((call, result)) = ended {
            self.transacting(index).result = Some(result);
            match (call, result, identity) {
                (TransactionCall::Init, Ok(()), Some((id, epoch))) => {
                    self.write_step(index, TransactionStep::Initialized(id, epoch));
                }
                (TransactionCall::Commit, ..) => self.write_end(index, Decision::Commit, result),
                (TransactionCall::Abort, ..) => self.write_end(index, Decision::Abort, result),
                _ => {}
            }
        }
        if let Some(error) = failure
            && !std::mem::replace(&mut self.transacting(index).has_failed, true)
        {
            self.write_step(index, TransactionStep::Failed(error));
        }
        ended.is_some()
    }

    fn write_end(&mut self, index: usize, decision: Decision, result: Result<(), TransactionError>) {
        let Some(number) = self.transacting(index).open else {
            return;
        };
        if result.is_ok() {
            self.transacting(index).open = None;
        }
        let error = result.map_or_else(code_of, |()| ErrorCode::None);
        self.write_step(index, TransactionStep::Ended(number, decision, error));
    }

    fn write_step(&mut self, index: usize, step: TransactionStep) {
        let transactional_id = self.transacting(index).id.clone();
        self.write(index, What::Transaction(Transactional { transactional_id, step }));
    }

    fn transacting(&mut self, index: usize) -> &mut TransactionState {
        let transacting = self.clients[index].transacting.as_mut();
        transacting.expect("only a transactional producer accepts these calls")
    }
}

/// The error code under which `error` is recorded in the history.
pub(super) fn code_of(error: TransactionError) -> ErrorCode {
    match error {
        TransactionError::Abortable(error) | TransactionError::Fatal(error) => error,
        TransactionError::TimedOut => ErrorCode::RequestTimedOut,
        TransactionError::MustRetry(_) | TransactionError::IllegalState | TransactionError::NotTransactional => {
            ErrorCode::InvalidTxnState
        }
    }
}
