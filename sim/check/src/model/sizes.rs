//! The sizes that count against limits, computed apart from the core's own accounting.

use broker_core::protocol::FetchPartitionResponse;

/// The bytes of a log in a Fetch response, including a batch that is cut off.
pub(crate) fn fetched(partition: &FetchPartitionResponse) -> u64 {
    let whole: usize = partition.records.iter().map(|batch| batch.bytes().len()).sum();
    (whole + partition.partial_batch.len()) as u64
}
