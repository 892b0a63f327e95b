//! The state machine of one transactional id (Kafka's `TransactionMetadata`, and the decisions of `TransactionCoordinator`).
//!
//! ```text
//! Empty ─▶ Ongoing ─▶ PrepareCommit ─▶ CompleteCommit ─▶ Ongoing, Empty, or expired
//!                  └▶ PrepareAbort  ─▶ CompleteAbort  ─▶ likewise
//! ```
//!
//! Under KIP-890, a producer may also abort when no transaction is open. Each decision returns the next state, which
//! takes effect once its record is committed. Where Kafka throws an unexpected exception, the error here is
//! UNKNOWN_SERVER_ERROR.

use core::time::Duration;

use super::record::{NamedPartition, Stored};
use crate::config::{BrokerConfig, Difference, Quirks};
use crate::protocol::{EndTxnRequest, ErrorCode};
use crate::sorted::SortedSet;
use crate::types::{
    ProducerEpoch, ProducerId, Timestamp, TransactionResult, TransactionState as State, TransactionVersion,
};

/// The highest epoch that a producer is given. `i16::MAX` is reserved for fencing the producer.
const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// A producer id with its epoch.
pub(super) type Producer = (ProducerId, ProducerEpoch);

/// A coordinator's state for one transactional id. Only `stored` survives a failover.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Metadata {
    pub stored: Stored,
    /// The epoch before the last bump that the producer requested, used to recognise a retry.
    pub last_epoch: Option<ProducerEpoch>,
    /// Whether a transition is in progress: its record or its markers are not committed yet.
    pub is_pending: bool,
    /// Whether the epoch was bumped in memory but the write failed. The next fence then does not bump it again.
    pub has_failed_fence: bool,
}

/// The inputs to a decision other than the metadata and the request.
pub(super) struct Rules<'a> {
    pub now: Timestamp,
    pub config: &'a BrokerConfig,
    pub quirks: Quirks,
}

impl Rules<'_> {
    /// The bumped epoch with which a transaction ends, so that its producer can no longer write in the old one.
    fn epoch_after(&self, epoch: ProducerEpoch, result: TransactionResult) -> Result<ProducerEpoch, ErrorCode> {
        if result == TransactionResult::Abort && self.config.version.has(Difference::FencingAtLastEpoch) {
            Ok(ProducerEpoch(epoch.0.saturating_add(1)))
        } else {
            bumped(epoch)
        }
    }
}

/// Allocates a producer id.
pub(super) type NewId<'a> = &'a mut dyn FnMut() -> Result<ProducerId, ErrorCode>;

/// The state to write; `None` if the request has succeeded without a change.
pub(super) type Decision = Result<Option<Metadata>, ErrorCode>;

impl From<Stored> for Metadata {
    fn from(stored: Stored) -> Metadata {
        Metadata {
            stored,
            last_epoch: None,
            is_pending: false,
            has_failed_fence: false,
        }
    }
}

impl Metadata {
    /// A new id, which has no epoch until its first record is committed.
    pub fn new(producer_id: ProducerId, timeout: Duration, now: Timestamp) -> Metadata {
        Metadata::from(Stored {
            producer_id,
            producer_epoch: ProducerEpoch::NONE,
            timeout,
            state: State::Empty,
            partitions: SortedSet::new(),
            updated: now,
            started: Timestamp::NONE,
            client_version: TransactionVersion::V1,
            previous_producer_id: None,
            next_producer_id: None,
        })
    }

    pub fn producer(&self) -> Producer {
        (self.stored.producer_id, self.stored.producer_epoch)
    }

    /// The result of a prepared transaction, whose markers are being written; `None` in other states.
    pub fn prepared(&self) -> Option<TransactionResult> {
        match self.stored.state {
            State::PrepareCommit => Some(TransactionResult::Commit),
            State::PrepareAbort => Some(TransactionResult::Abort),
            _ => None,
        }
    }

    /// Handles InitProducerId: bumps the epoch, or aborts an open transaction, in which case the producer must retry.
    /// `current` is the id and epoch of a producer that is recovering from an error (KIP-360).
    pub fn init(
        &mut self,
        rules: &Rules<'_>,
        new_id: NewId<'_>,
        timeout: Duration,
        current: Option<Producer>,
    ) -> Result<Metadata, ErrorCode> {
        let (id, epoch) = self.producer();
        let is_known = |(its_id, its_epoch): Producer| {
            let is_before_rotation = Some(its_id) == self.stored.previous_producer_id && its_epoch >= LAST_EPOCH;
            epoch == ProducerEpoch::NONE || its_id == id || is_before_rotation
        };
        if self.is_pending {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if !current.is_none_or(is_known) {
            return Err(ErrorCode::ProducerFenced);
        }
        if self.prepared().is_some() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if self.stored.state == State::Ongoing {
            return self.fence(rules, new_id);
        }
        let expected = current.map(|(_, epoch)| epoch);
        let is_current = expected.is_none_or(|expected| expected == epoch);
        let (producer, last_epoch) = if epoch == ProducerEpoch::NONE {
            let first = rules.config.trial_transaction_initial_epoch.min(LAST_EPOCH.0 as u16);
            ((id, ProducerEpoch(first as i16)), None)
        } else if epoch >= LAST_EPOCH && is_current {
            ((new_id()?, ProducerEpoch(0)), expected)
        } else if epoch >= LAST_EPOCH {
            return Err(ErrorCode::UnknownServerError);
        } else if is_current {
            ((id, bumped(epoch)?), expected)
        } else if expected == self.last_epoch {
            ((id, epoch), expected)
        } else {
            return Err(ErrorCode::ProducerFenced);
        };
        let mut next = self.next(State::Empty, rules.now);
        (next.stored.producer_id, next.stored.producer_epoch) = producer;
        next.stored.timeout = timeout;
        next.stored.started = Timestamp::NONE;
        next.last_epoch = last_epoch;
        Ok(next)
    }

    /// Aborts the open transaction with a higher epoch, so that its producer can no longer write.
    pub fn fence(&mut self, rules: &Rules<'_>, new_id: NewId<'_>) -> Result<Metadata, ErrorCode> {
        let version = rules.config.transaction_protocol();
        let higher = rules.epoch_after(self.stored.producer_epoch, TransactionResult::Abort)?;
        // Under KIP-890 the abort itself bumps the epoch.
        if version == TransactionVersion::V1 || rules.quirks.txn_epoch_overflow {
            if !self.has_failed_fence {
                self.stored.producer_epoch = higher;
            }
            self.last_epoch = None;
            // The flag stays set until the transaction completes, and only matters if writing the abort fails.
            self.has_failed_fence = true;
        }
        let mut next = self.prepare(TransactionResult::Abort, version, rules)?;
        let is_exhausted = version == TransactionVersion::V2 && self.stored.producer_epoch >= LAST_EPOCH;
        if is_exhausted && rules.config.version.has(Difference::FencingAtLastEpoch) {
            next.stored.next_producer_id = Some(new_id()?);
        }
        Ok(next)
    }

    /// Handles AddPartitionsToTxn, which opens a transaction if there is none.
    pub fn add_partitions(
        &self,
        now: Timestamp,
        producer: Producer,
        version: TransactionVersion,
        partitions: &[NamedPartition],
    ) -> Decision {
        // Check this first, because a producer may already use the id that the pending transition assigns.
        if self.is_pending {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        self.admit(producer)?;
        let is_open = self.stored.state == State::Ongoing;
        if is_open && partitions.iter().all(|added| self.stored.partitions.contains(added)) {
            return Ok(None);
        }
        if self.stored.producer_epoch == ProducerEpoch::NONE {
            return Err(ErrorCode::UnknownServerError);
        }
        let mut next = self.next(State::Ongoing, now);
        next.stored.partitions.extend(partitions.iter().cloned());
        next.stored.client_version = version;
        if !is_open {
            next.stored.started = now;
        }
        Ok(Some(next))
    }

    /// Checks that the producer may write to `partition`. A pending transition is ignored.
    pub fn verify(&self, producer: Producer, partition: &NamedPartition) -> Result<(), ErrorCode> {
        self.admit(producer)?;
        match self.stored.partitions.contains(partition) {
            true => Ok(()),
            false => Err(ErrorCode::TransactionAbortable),
        }
    }

    fn admit(&self, producer: Producer) -> Result<(), ErrorCode> {
        self.identify(producer)?;
        match self.prepared() {
            Some(_) => Err(ErrorCode::ConcurrentTransactions),
            None => Ok(()),
        }
    }

    fn identify(&self, (id, epoch): Producer) -> Result<(), ErrorCode> {
        if id != self.stored.producer_id {
            Err(ErrorCode::InvalidProducerIdMapping)
        } else if epoch != self.stored.producer_epoch {
            Err(ErrorCode::ProducerFenced)
        } else {
            Ok(())
        }
    }

    /// Handles EndTxn.
    pub fn end(&self, rules: &Rules<'_>, new_id: NewId<'_>, request: &EndTxnRequest) -> Decision {
        let mut end = |epoch| match request.transaction_version {
            TransactionVersion::V1 => self.end_v1(rules, (request.producer_id, epoch), request.result),
            TransactionVersion::V2 => self.end_v2(rules, new_id, (request.producer_id, epoch), request.result),
        };
        match end(request.producer_epoch) {
            Err(ErrorCode::ProducerFenced) if rules.quirks.end_txn_lax_epoch => end(self.stored.producer_epoch),
            decision => decision,
        }
    }

    /// EndTxn in transaction version 1. The epoch does not change, so a retry is indistinguishable from a request to
    /// end the next transaction.
    fn end_v1(&self, rules: &Rules<'_>, producer: Producer, result: TransactionResult) -> Decision {
        self.identify(producer)?;
        if self.is_pending {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        match self.stored.state {
            State::Ongoing => self.prepare(result, TransactionVersion::V1, rules).map(Some),
            _ => self.repeat(result),
        }
    }

    /// EndTxn in transaction version 2 (KIP-890). Every transaction ends with an epoch bump, so a retry carries the
    /// previous epoch.
    fn end_v2(
        &self,
        rules: &Rules<'_>,
        new_id: NewId<'_>,
        (id, epoch): Producer,
        result: TransactionResult,
    ) -> Decision {
        let (state, current) = (self.stored.state, self.stored.producer_epoch);
        let is_before_bump = bumped(epoch) == Ok(current);
        let is_before_rotation =
            Some(id) == self.stored.previous_producer_id && epoch == LAST_EPOCH && current == ProducerEpoch(0);
        let is_retry = is_before_bump || is_before_rotation;
        let is_valid_epoch = match state {
            State::PrepareCommit | State::PrepareAbort => is_before_bump,
            State::CompleteCommit | State::CompleteAbort => is_retry || epoch == current,
            _ => epoch == current,
        };
        if self.is_pending {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if id != self.stored.producer_id && !is_before_rotation {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if !is_valid_epoch {
            return Err(ErrorCode::ProducerFenced);
        }
        if is_retry {
            return self.repeat(result);
        }
        // With no open transaction, only a commit fails: a producer may abort without knowing whether a broker opened
        // one.
        if state != State::Ongoing && result == TransactionResult::Commit {
            return Err(ErrorCode::InvalidTxnState);
        }
        let next_producer_id = (current >= LAST_EPOCH).then(new_id).transpose()?;
        let mut next = self.prepare(result, TransactionVersion::V2, rules)?;
        next.stored.next_producer_id = next_producer_id;
        Ok(Some(next))
    }

    /// Handles an EndTxn for a transaction that is already decided.
    fn repeat(&self, result: TransactionResult) -> Decision {
        match (self.stored.state, result) {
            (State::CompleteCommit, TransactionResult::Commit) | (State::CompleteAbort, TransactionResult::Abort) => {
                Ok(None)
            }
            _ if self.prepared() == Some(result) => Err(ErrorCode::ConcurrentTransactions),
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    fn prepare(
        &self,
        result: TransactionResult,
        version: TransactionVersion,
        rules: &Rules<'_>,
    ) -> Result<Metadata, ErrorCode> {
        let now = rules.now;
        let state = match result {
            TransactionResult::Commit => State::PrepareCommit,
            TransactionResult::Abort => State::PrepareAbort,
        };
        let mut next = self.next(state, now);
        next.stored.client_version = version;
        if version == TransactionVersion::V2 {
            next.stored.producer_epoch = rules.epoch_after(self.stored.producer_epoch, result)?;
            next.last_epoch = Some(self.stored.producer_epoch);
        }
        if self.stored.state != State::Ongoing {
            next.stored.started = now;
        }
        Ok(next)
    }

    /// The state after a prepared transaction's markers have been written.
    pub fn completed(&self, now: Timestamp) -> Metadata {
        let state = match self.stored.state {
            State::PrepareCommit => State::CompleteCommit,
            _ => State::CompleteAbort,
        };
        let mut next = self.next(state, now);
        next.stored.partitions.clear();
        next.has_failed_fence = false;
        if let Some(id) = next.stored.next_producer_id.take() {
            (next.stored.producer_id, next.stored.producer_epoch) = (id, ProducerEpoch(0));
        }
        next
    }

    pub fn has_timed_out(&self, now: Timestamp) -> bool {
        let is_open = self.stored.state == State::Ongoing && !self.is_pending;
        is_open && elapsed(self.stored.started, now) > Some(self.stored.timeout)
    }

    pub fn has_expired(&self, now: Timestamp, expiration: Duration) -> bool {
        let is_idle = matches!(
            self.stored.state,
            State::Empty | State::CompleteCommit | State::CompleteAbort
        );
        is_idle && !self.is_pending && elapsed(self.stored.updated, now) >= Some(expiration)
    }

    fn next(&self, state: State, now: Timestamp) -> Metadata {
        let mut next = self.clone();
        (next.stored.state, next.stored.updated) = (state, now);
        next.stored.previous_producer_id = Some(self.stored.producer_id);
        next.is_pending = false;
        next
    }
}

fn bumped(epoch: ProducerEpoch) -> Result<ProducerEpoch, ErrorCode> {
    let next = epoch.0.checked_add(1);
    next.map(ProducerEpoch).ok_or(ErrorCode::UnknownServerError)
}

/// The time from `since` to `now`; `None` if the wall clock has gone backwards.
pub(super) fn elapsed(since: Timestamp, now: Timestamp) -> Option<Duration> {
    let millis = now.0.saturating_sub(since.0).try_into();
    millis.ok().map(Duration::from_millis)
}
