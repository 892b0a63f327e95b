//! The sizes that count against limits, computed apart from the core's own accounting.

use broker_core::protocol::{FetchPartitionResponse, FetchResponse, ProduceRequest};

// The estimates that quotas use for the parts of a message other than its records.
const ENVELOPE: u64 = 32;
const PARTITION_ENTRY: u64 = 48;
const ABORTED_TRANSACTION: u64 = 16;

/// What a request counts against `producer_byte_rate`.
pub(crate) fn produce_request(request: &ProduceRequest) -> u64 {
    let records: usize = request.partitions.iter().map(|(_, batch)| batch.bytes().len()).sum();
    ENVELOPE + PARTITION_ENTRY * request.partitions.len() as u64 + records as u64
}

/// What a response counts against `consumer_byte_rate`.
pub(crate) fn fetch_response(response: &FetchResponse) -> u64 {
    let mut bytes = ENVELOPE;
    for partition in &response.partitions {
        bytes +=
            PARTITION_ENTRY + fetched(partition) + ABORTED_TRANSACTION * partition.aborted_transactions.len() as u64;
    }
    bytes
}

/// The bytes of a log in a Fetch response, including a batch that is cut off.
#[inline]
pub(crate) fn fetched(partition: &FetchPartitionResponse) -> u64 {
    let whole: usize = partition.records.iter().map(|batch| batch.bytes().len()).sum();
    (whole + partition.partial_batch.len()) as u64
}
