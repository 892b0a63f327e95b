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
    /// Oldest first. Invariant: at most one for each partition and [`Sending`], apart from retries.
    pub waiting: Vec<Pending>,
    /// The acknowledgements of the one request in flight, if there is such a request.
    pub in_flight: Option<Vec<Pending>>,
    /// Nothing is sent before.
    pub retry_at: Instant,
}

/// Acknowledgements that have not ended.
pub(super) struct Pending {
    pub partition: TopicPartition,
    pub acknowledgements: Acknowledgements,
    pub sending: Sending,
    /// A commit is not retried after this time.
    pub deadline: Instant,
    pub failures: u32,
}

/// How acknowledgements reach the broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sending {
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

    pub fn enqueue(&mut self, new: Pending) {
        let is_alike = |old: &&mut Pending| old.partition == new.partition && old.sending == new.sending;
        match self.waiting.iter_mut().find(is_alike) {
            Some(old) => old.acknowledgements.merge(new.acknowledgements),
            None => self.waiting.push(new),
        }
    }

    pub fn has(&self, sending: Sending) -> bool {
        let mut all = self.waiting.iter().chain(self.in_flight.iter().flatten());
        all.any(|pending| pending.sending == sending)
    }

    /// Puts a request in flight, with the oldest such acknowledgements of each partition. Returns them, and whether
    /// they renew a lock.
    pub fn begin_request(&mut self, sending: Sending) -> (Vec<(TopicPartition, Vec<AcknowledgementBatch>)>, bool) {
        let mut seen = SortedSet::new();
        let is_next = |pending: &mut Pending| pending.sending == sending && seen.insert(pending.partition);
        let sent = self.in_flight.insert(self.waiting.extract_if(.., is_next).collect());
        let batches = sent
            .iter()
            .map(|pending| (pending.partition, pending.acknowledgements.batches()));
        (
            batches.collect(),
            sent.iter().any(|pending| pending.acknowledgements.has_renewal()),
        )
    }

    /// The request in flight has ended with this top-level error. Returns its acknowledgements.
    pub fn end_request(&mut self, error: ErrorCode) -> Vec<Pending> {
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
