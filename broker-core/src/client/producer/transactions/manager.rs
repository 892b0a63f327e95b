//! The state machine of a transactional producer (Kafka's `TransactionManager`), independent of connections and
//! batches.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use crate::client::consumer::ConsumerGroupMetadata;
use crate::config::{Behaviour, Library, ProducerConfig, millis};
use crate::machine::Instant;
use crate::protocol::{CoordinatorType, ErrorCode, OffsetAndMetadata};
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{NodeId, TopicPartition, TransactionResult, TransactionVersion, TransactionalId};

use super::requests::{InitReason, Offsets, QueuedRequest, Requester, TxnRequest};
use super::state::{State, TransactionCall, TransactionError};

/// The application's calls queue requests. The sender takes them one at a time with
/// [`TransactionManager::next_request`], and reports each result with [`TransactionManager::on_reply`]. Partitions are
/// identified by their accumulator index, which survives the recreation of a topic, as a topic name does in Kafka.
pub(in super::super) struct TransactionManager {
    pub(super) requester: Requester,
    /// The newest protocol that the client supports.
    pub(super) newest_version: TransactionVersion,
    pub(super) retry_backoff: Duration,
    pub(super) library: Library,
    pub(super) state: State,
    /// Sorted by priority, and then by age.
    queue: VecDeque<QueuedRequest>,
    pub(super) transaction_coordinator: Option<NodeId>,
    pub(super) group_coordinator: Option<NodeId>,
    /// The partitions that the transaction has sent to, including `new_partitions`.
    partitions: SortedSet<usize>,
    /// The partitions for which no AddPartitionsToTxn is queued yet.
    new_partitions: Vec<usize>,
    /// Whether the coordinator has confirmed a partition of this transaction.
    pub(super) has_partitions: bool,
    /// Whether the coordinator may know the transaction, so that ending it takes an EndTxn.
    pub(super) is_started: bool,
    /// Whether the abort of this transaction must be followed by an InitProducerId (KIP-360). Not needed under KIP-890,
    /// where every EndTxn bumps the epoch.
    needs_epoch_bump: bool,
    /// The offsets that no response has accepted or rejected yet. Offsets of an abandoned request are sent with the
    /// next one, even in a later transaction (`pendingTxnOffsetCommits`).
    pub(super) pending_offsets: SortedMap<TopicPartition, OffsetAndMetadata>,
    call: Option<Call>,
    calls: u64,
}

/// The latest blocking call, kept until the application has taken its result.
struct Call {
    number: u64,
    kind: TransactionCall,
    result: Option<Result<(), TransactionError>>,
    wait: Wait,
}

/// Whether the application is still waiting for a call.
#[derive(Clone, Copy)]
enum Wait {
    Until(Instant),
    /// The call has timed out, but the application has not been told yet.
    Expired,
    /// The application has seen the timeout, and gets the result only by repeating the call.
    Abandoned,
}

impl TransactionManager {
    pub fn new(id: TransactionalId, config: &ProducerConfig) -> TransactionManager {
        TransactionManager {
            requester: Requester {
                id,
                timeout: millis(config.transaction_timeout_ms),
                version: TransactionVersion::V1,
                identity: None,
            },
            newest_version: match config.trial_transaction_version {
                ..2 => TransactionVersion::V1,
                2.. => TransactionVersion::V2,
            },
            retry_backoff: millis(config.retry_backoff_ms),
            library: config.trial_client,
            state: State::Uninitialized,
            queue: VecDeque::new(),
            transaction_coordinator: None,
            group_coordinator: None,
            partitions: SortedSet::new(),
            new_partitions: Vec::new(),
            has_partitions: false,
            is_started: false,
            needs_epoch_bump: false,
            pending_offsets: SortedMap::new(),
            call: None,
            calls: 0,
        }
    }

    // ---- application calls

    pub fn init(&mut self, expires: Instant) -> Result<(), TransactionError> {
        self.state.check()?;
        if self.resume(TransactionCall::Init, expires)? {
            return Ok(());
        }
        self.enter(State::Initializing)?;
        let call = self.begin_call(TransactionCall::Init, expires);
        self.enqueue(QueuedRequest::new(
            TxnRequest::InitProducerId(InitReason::First),
            Some(call),
        ));
        Ok(())
    }

    pub fn begin(&mut self) -> Result<(), TransactionError> {
        self.check_no_retry_owed()?;
        self.state.check()?;
        self.enter(State::InTransaction)
    }

    /// Checks that a record may be sent. Unlike the other calls, a send reports an error state in preference to an
    /// earlier call's timeout.
    pub fn check_send(&self) -> Result<(), TransactionError> {
        self.state.check()?;
        self.check_in_transaction()
    }

    /// Checks that a transaction is open and has not failed.
    pub fn check_in_transaction(&self) -> Result<(), TransactionError> {
        self.check_no_retry_owed()?;
        self.state.check()?;
        match self.state {
            State::InTransaction => Ok(()),
            _ => Err(TransactionError::IllegalState),
        }
    }

    pub fn send_offsets(
        &mut self,
        expires: Instant,
        offsets: Vec<(TopicPartition, OffsetAndMetadata)>,
        group: ConsumerGroupMetadata,
    ) -> Result<(), TransactionError> {
        if offsets.is_empty() {
            self.check_no_retry_owed()?;
            let call = self.begin_call(TransactionCall::SendOffsets, expires);
            self.end_call(Some(call), Ok(()));
            return Ok(());
        }
        self.check_in_transaction()?;
        let offsets = Offsets { group, offsets };
        let kind = match self.requester.version {
            TransactionVersion::V1 => TxnRequest::AddOffsets(offsets),
            TransactionVersion::V2 => {
                self.is_started = true;
                self.commit_offsets(offsets)
            }
        };
        let call = self.begin_call(TransactionCall::SendOffsets, expires);
        self.enqueue(QueuedRequest::new(kind, Some(call)));
        Ok(())
    }

    /// The TxnOffsetCommit request for these offsets and all pending ones. Its retries carry the same offsets.
    pub(super) fn commit_offsets(&mut self, Offsets { group, offsets }: Offsets) -> TxnRequest {
        self.pending_offsets.extend(offsets);
        let pending = self.pending_offsets.iter();
        let offsets = pending
            .map(|(partition, offset)| (*partition, offset.clone()))
            .collect();
        TxnRequest::CommitOffsets(Offsets { group, offsets })
    }

    /// Commits or aborts.
    pub fn end(&mut self, expires: Instant, result: TransactionResult) -> Result<(), TransactionError> {
        let (kind, state) = match result {
            TransactionResult::Commit => (TransactionCall::Commit, State::Committing),
            TransactionResult::Abort => (TransactionCall::Abort, State::Aborting),
        };
        if self.resume(kind, expires)? {
            return Ok(());
        }
        if !self.state.can_transition_to(state) {
            self.state.check()?;
        }
        self.enter(state)?;
        if result == TransactionResult::Abort {
            self.new_partitions.clear();
        }
        let mut call = Some(self.begin_call(kind, expires));
        if self.needs_epoch_bump {
            self.enqueue(QueuedRequest::new(
                TxnRequest::InitProducerId(InitReason::EpochBump),
                call.take(),
            ));
        }
        self.enqueue(QueuedRequest::new(TxnRequest::EndTxn(result), call));
        Ok(())
    }

    /// Takes the result of the call that the application is waiting for, if it has finished or timed out.
    pub fn take_result(&mut self) -> Option<(TransactionCall, Result<(), TransactionError>)> {
        let call = self.call.as_mut()?;
        let kind = call.kind;
        match (call.wait, call.result) {
            (Wait::Until(_), Some(result)) => {
                self.call = None;
                Some((kind, result))
            }
            (Wait::Expired, _) => {
                call.wait = Wait::Abandoned;
                Some((kind, Err(TransactionError::TimedOut)))
            }
            (Wait::Until(_), None) | (Wait::Abandoned, _) => None,
        }
    }

    /// When the call that the application waits for times out.
    pub fn call_expires(&self) -> Option<Instant> {
        match self.call.as_ref().filter(|call| call.result.is_none())?.wait {
            Wait::Until(expires) => Some(expires),
            Wait::Expired | Wait::Abandoned => None,
        }
    }

    pub fn expire_call(&mut self, now: Instant) {
        if self.call_expires().is_some_and(|expires| expires <= now)
            && let Some(call) = &mut self.call
        {
            call.wait = Wait::Expired;
        }
    }

    /// Waits again for an unfinished call of this kind; false if there is none.
    fn resume(&mut self, kind: TransactionCall, expires: Instant) -> Result<bool, TransactionError> {
        match &mut self.call {
            Some(call) if call.kind == kind => call.wait = Wait::Until(expires),
            _ => return self.check_no_retry_owed().map(|()| false),
        }
        Ok(true)
    }

    fn check_no_retry_owed(&self) -> Result<(), TransactionError> {
        match &self.call {
            Some(call) if call.kind != TransactionCall::SendOffsets => Err(TransactionError::MustRetry(call.kind)),
            _ => Ok(()),
        }
    }

    fn begin_call(&mut self, kind: TransactionCall, expires: Instant) -> u64 {
        self.calls += 1;
        self.call = Some(Call {
            number: self.calls,
            kind,
            result: None,
            wait: Wait::Until(expires),
        });
        self.calls
    }

    pub(super) fn end_call(&mut self, number: Option<u64>, result: Result<(), TransactionError>) {
        if let Some(call) = self.call.as_mut().filter(|call| Some(call.number) == number) {
            call.result.get_or_insert(result);
        }
    }

    /// Makes a state transition for an application call. An invalid one returns an error.
    fn enter(&mut self, next: State) -> Result<(), TransactionError> {
        if !self.state.can_transition_to(next) {
            return Err(TransactionError::IllegalState);
        }
        self.state = next;
        Ok(())
    }

    // ---- batches

    /// Adds a record's partition to the transaction. Returns true if it was not in the transaction yet.
    pub fn add_partition(&mut self, index: usize) -> bool {
        let is_new = self.partitions.insert(index);
        match self.requester.version {
            TransactionVersion::V1 => self.new_partitions.extend(is_new.then_some(index)),
            TransactionVersion::V2 => self.is_started = true,
        }
        is_new
    }

    /// Whether the transaction has accepted a record for this partition.
    pub fn includes(&self, index: usize) -> bool {
        self.partitions.contains(&index)
    }

    /// Fails the transaction after a send has failed (`maybeTransitionToErrorState`).
    pub fn send_failed(&mut self, error: ErrorCode) {
        use ErrorCode as E;
        match error {
            E::ProducerFenced
            | E::InvalidProducerIdMapping
            | E::TransactionalIdAuthorizationFailed
            | E::UnsupportedVersion => self.fail(error),
            _ if self.state.is_completing() && !self.library.has(Behaviour::BumpsAfterFailedCommit) => {
                self.require_abort(error)
            }
            _ => self.require_abort_and_bump(error),
        }
    }

    /// The error with which to fail unsent batches, if they must no longer be sent.
    pub fn unsent_error(&self) -> Option<ErrorCode> {
        match self.state {
            // A retriable error would invite the application to send the record again in this transaction.
            State::Abortable(error) if !error.is_retriable() && error != ErrorCode::InvalidTxnState => Some(error),
            State::Abortable(_) | State::Aborting => Some(ErrorCode::TransactionAbortable),
            _ => None,
        }
    }

    /// `epoch-bump-mid-txn`: requests a new epoch, which makes the coordinator abort the transaction so far.
    pub fn bump_mid_transaction(&mut self) {
        let is_queued = |queued: &QueuedRequest| matches!(queued.kind, TxnRequest::InitProducerId(_));
        if matches!(self.state, State::InTransaction | State::Committing) && !self.queue.iter().any(is_queued) {
            self.enqueue(QueuedRequest::new(
                TxnRequest::InitProducerId(InitReason::MidTransaction),
                None,
            ));
        }
    }

    /// Adds the transaction's partitions once more, as if it had just begun.
    pub(super) fn add_partitions_again(&mut self) {
        if self.requester.version == TransactionVersion::V1 {
            self.new_partitions = self.partitions.iter().copied().collect();
        }
    }

    // ---- transitions caused by responses

    /// Makes an internal state transition. An invalid one is fatal, because there is no caller to handle the error.
    pub(super) fn transition(&mut self, next: State) {
        match self.state.can_transition_to(next) {
            true => self.state = next,
            false => self.fail(ErrorCode::InvalidTxnState),
        }
    }

    pub(super) fn require_abort(&mut self, error: ErrorCode) {
        if self.state != State::Aborting {
            self.transition(State::Abortable(error));
        }
    }

    /// Requires an abort and then an epoch bump, after an error that leaves sequence numbers in doubt. During an abort
    /// it is too late for the bump: the producer then stays in [`State::Initializing`] forever, as Kafka's does.
    pub fn require_abort_and_bump(&mut self, error: ErrorCode) {
        self.needs_epoch_bump |= self.requester.version == TransactionVersion::V1;
        self.require_abort(error);
    }

    /// Enters the fatal state. The first fatal error is kept.
    pub(super) fn fail(&mut self, error: ErrorCode) {
        if self.fatal_error().is_none() {
            self.state = State::Fatal(error);
            self.end_call(Some(self.calls), Err(TransactionError::Fatal(error)));
        }
    }

    pub fn fatal_error(&self) -> Option<ErrorCode> {
        match self.state {
            State::Fatal(error) => Some(error),
            _ => None,
        }
    }

    /// Clears the state of a finished transaction (`resetTransactionState`).
    pub(super) fn reset(&mut self) {
        match mem::take(&mut self.needs_epoch_bump) {
            true => self.transition(State::Initializing),
            false => self.transition(State::Ready),
        }
        (self.is_started, self.has_partitions) = (false, false);
        self.partitions.clear();
        self.new_partitions.clear();
    }

    // ---- requests

    pub(super) fn enqueue(&mut self, queued: QueuedRequest) {
        let priority = queued.kind.priority();
        let at = self.queue.partition_point(|other| other.kind.priority() <= priority);
        self.queue.insert(at, queued);
    }

    /// The next request to send. An EndTxn waits until no send is pending.
    pub(super) fn next_request(&mut self, has_pending_sends: bool) -> Option<QueuedRequest> {
        if !self.new_partitions.is_empty() {
            let partitions = mem::take(&mut self.new_partitions);
            self.enqueue(QueuedRequest::new(TxnRequest::AddPartitions(partitions), None));
        }
        loop {
            if matches!(self.queue.front()?.kind, TxnRequest::EndTxn(_)) && has_pending_sends {
                return None;
            }
            let next = self.queue.pop_front()?;
            match (&next.kind, self.state.check()) {
                // Look up the coordinator even after an abortable error, since the abort will need it.
                (TxnRequest::FindCoordinator(_), Err(TransactionError::Abortable(_))) => return Some(next),
                (_, Err(error)) => self.end_call(next.call, Err(error)),
                (TxnRequest::EndTxn(_), Ok(())) if !self.is_started => {
                    self.end_call(next.call, Ok(()));
                    self.reset();
                }
                (_, Ok(())) => return Some(next),
            }
        }
    }

    pub(super) fn coordinator(&mut self, kind: CoordinatorType) -> &mut Option<NodeId> {
        match kind {
            CoordinatorType::Transaction => &mut self.transaction_coordinator,
            CoordinatorType::Group => &mut self.group_coordinator,
            CoordinatorType::Share => unreachable!("a producer never looks for a share coordinator"),
        }
    }

    /// Queues a request for a retry after the backoff.
    pub(super) fn retry(&mut self, mut queued: QueuedRequest) {
        queued.backoff = Some(self.retry_backoff);
        self.enqueue(queued);
    }

    /// Queues a request for a retry after its coordinator has been looked up again.
    pub(super) fn retry_after_lookup(&mut self, queued: QueuedRequest) {
        if let Some(lookup) = queued.kind.lookup(&self.requester.id) {
            *self.coordinator(lookup.key_type) = None;
            self.enqueue(QueuedRequest::new(TxnRequest::FindCoordinator(lookup), None));
        }
        self.retry(queued);
    }
}
