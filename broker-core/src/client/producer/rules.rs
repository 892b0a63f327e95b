//! The batching rules that follow from a producer's settings and its library.

use core::time::Duration;

use crate::config::{Behaviour, Library, NEVER, ProducerConfig, millis};
use crate::protocol::Codecs;

use super::compressor::Compressor;

pub(super) struct Rules {
    pub library: Library,
    pub batch_size: u64,
    pub batch_records: usize,
    pub linger: Duration,
    pub linger_records: Option<u64>,
    /// The time from a batch's first record until it expires.
    pub delivery_timeout: Duration,
    pub max_request_size: u64,
    /// Whether a partition may have only one request in flight.
    pub one_in_flight: bool,
    pub idempotent: bool,
    pub retry_order: RetryOrder,
    pub compressor: Compressor,
}

/// Where a retry is inserted among its partition's waiting batches.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RetryOrder {
    /// At the front, so the last batch to fail is retried first.
    LastFailed,
    /// In the order of the sends.
    Position,
    /// Behind every batch that is due earlier.
    DueTime,
}

impl Rules {
    pub fn of(config: &ProducerConfig, idempotent: bool) -> Rules {
        let library = config.trial_client;
        let retry_order = if library.has(Behaviour::IndependentRetries) {
            RetryOrder::DueTime
        } else if idempotent || library.has(Behaviour::OrderedRetries) {
            RetryOrder::Position
        } else {
            RetryOrder::LastFailed
        };
        let delivery_timeout_ms = if library.has(Behaviour::ExpiresAfterAttempt) {
            NEVER
        } else {
            config.delivery_timeout_ms
        };
        let batch_records = config.trial_batch_records.get();
        Rules {
            library,
            batch_size: u64::from(config.batch_size),
            batch_records: batch_records.map_or(usize::MAX, |records| records as usize),
            linger: millis(config.linger_ms),
            linger_records: config.trial_linger_records.get(),
            delivery_timeout: millis(delivery_timeout_ms),
            max_request_size: u64::from(config.max_request_size),
            one_in_flight: config.max_in_flight_requests_per_connection <= 1
                || library.has(Behaviour::OneBatchInFlight)
                || idempotent && library.has(Behaviour::OneIdempotentBatchInFlight),
            idempotent,
            retry_order,
            compressor: Compressor::new(config.compression_type, Codecs::NONE),
        }
    }
}
