//! The share session with one broker, and the acknowledgements that wait for it.

use alloc::vec::Vec;

use super::acknowledgements::Acknowledgements;
use crate::machine::Instant;
use crate::protocol::{AcknowledgementBatch, ErrorCode, ShareSessionEpoch};
use crate::sorted::SortedSet;
use crate::types::TopicPartition;

pub(super) struct Session {
    /// The epoch of the next request.
    pub epoch: ShareSessionEpoch,
    /// The partitions that the broker has in the session.
    pub partitions: SortedSet<TopicPartition>,
    /// Unsent acknowledgements, oldest first. Invariant: at most one entry per partition and [`SendMode`], apart from
    /// retries.
    pub waiting: Vec<PendingAcks>,
    /// The acknowledgements in the request in flight. `None` if no request is in flight.
    pub in_flight: Option<Vec<PendingAcks>>,
    /// The earliest time for the next request.
    pub retry_at: Instant,
}

/// One partition's acknowledgements that have no result yet.
pub(super) struct PendingAcks {
    pub partition: TopicPartition,
    pub acknowledgements: Acknowledgements,
    pub mode: SendMode,
    /// A commit is not retried after this time.
    pub deadline: Instant,
    pub failures: u32,
}

/// How acknowledgements reach the broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SendMode {
    /// With the next fetch, or the request that closes the session.
    Piggyback,
    Async,
    Sync,
}

impl Default for Session {
    fn default() -> Session {
        Session {
            epoch: ShareSessionEpoch::INITIAL,
            partitions: SortedSet::new(),
            waiting: Vec::new(),
            in_flight: None,
            retry_at: Instant(0),
        }
    }
}

impl Session {
    pub fn is_open(&self) -> bool {
        self.epoch != ShareSessionEpoch::INITIAL
    }

    pub fn reset(&mut self) {
        self.epoch = ShareSessionEpoch::INITIAL;
        self.partitions.clear();
    }

    pub fn enqueue(&mut self, new: PendingAcks) {
        let is_alike = |old: &&mut PendingAcks| old.partition == new.partition && old.mode == new.mode;
        match self.waiting.iter_mut().find(is_alike) {
            Some(old) => old.acknowledgements.merge(new.acknowledgements),
            None => self.waiting.push(new),
        }
    }

    pub fn has(&self, mode: SendMode) -> bool {
        let mut all = self.waiting.iter().chain(self.in_flight.iter().flatten());
        all.any(|pending| pending.mode == mode)
    }

    /// Starts a request with each partition's oldest acknowledgements of this mode. Returns their batches, and whether
    /// any renews a lock.
    pub fn begin_request(&mut self, mode: SendMode) -> (Vec<(TopicPartition, Vec<AcknowledgementBatch>)>, bool) {
        let mut seen = SortedSet::new();
        let is_next = |pending: &mut PendingAcks| pending.mode == mode && seen.insert(pending.partition);
        let sent = self.in_flight.insert(self.waiting.extract_if(.., is_next).collect());
        let batches = sent
            .iter()
            .map(|pending| (pending.partition, pending.acknowledgements.batches()));
        (
            batches.collect(),
            sent.iter().any(|pending| pending.acknowledgements.has_renewal()),
        )
    }

    /// Finishes the request in flight, given its top-level error, and returns its acknowledgements.
    pub fn end_request(&mut self, error: ErrorCode) -> Vec<PendingAcks> {
        let is_gone = matches!(
            error,
            ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch | ErrorCode::ShareSessionLimitReached
        );
        if is_gone || self.epoch == ShareSessionEpoch::FINAL {
            self.reset();
        } else {
            self.epoch = self.epoch.next();
        }
        self.in_flight.take().unwrap_or_default()
    }
}
