//! The sizes that count against limits, computed independently of the core's own accounting.

use broker_core::protocol::{FetchPartitionResponse, FetchResponse, ProduceRequest};

// The estimates that quotas use for the parts of a message other than its records.
const ENVELOPE: u64 = 32;
const PARTITION_ENTRY: u64 = 48;
const ABORTED_TRANSACTION: u64 = 16;

/// The bytes of a request that count against `producer_byte_rate`.
pub(crate) fn produce_request(request: &ProduceRequest) -> u64 {
    let records: usize = request.partitions.iter().map(|(_, batch)| batch.bytes().len()).sum();
    ENVELOPE + PARTITION_ENTRY * request.partitions.len() as u64 + records as u64
}

/// The bytes of a response that count against `consumer_byte_rate`.
pub(crate) fn fetch_response(response: &FetchResponse) -> u64 {
    let mut bytes = ENVELOPE;
    for partition in &response.partitions {
        bytes +=
            PARTITION_ENTRY + fetched(partition) + ABORTED_TRANSACTION * partition.aborted_transactions.len() as u64;
    }
    bytes
}

/// The record bytes of one partition in a Fetch response, including a partial batch.
#[inline]
pub(crate) fn fetched(partition: &FetchPartitionResponse) -> u64 {
    let complete: usize = partition.records.iter().map(|batch| batch.bytes().len()).sum();
    (complete + partition.partial_batch.len()) as u64
}
