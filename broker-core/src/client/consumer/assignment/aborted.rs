//! Finds the batches of aborted transactions in a fetch (Kafka's `CompletedFetch`).

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::protocol::{AbortedTransaction, RecordBatch};
use crate::sorted::{SortedSet, sort_by_key};
use crate::types::ProducerId;

/// The aborted transactions that a broker listed for one partition. Every batch of that fetch must be passed to it, in
/// order.
#[derive(Default)]
pub(super) struct AbortedTransactions {
    /// The transactions that begin after the batches seen so far, earliest last.
    ahead: Vec<AbortedTransaction>,
    /// The producers whose aborted transaction has begun, until their abort marker is seen.
    open: SortedSet<ProducerId>,
}

impl AbortedTransactions {
    pub fn new(mut listed: Vec<AbortedTransaction>) -> AbortedTransactions {
        sort_by_key(&mut listed, |transaction| Reverse(transaction.first_offset));
        AbortedTransactions {
            ahead: listed,
            open: SortedSet::new(),
        }
    }

    /// Processes the next batch. Returns true if it belongs to an aborted transaction.
    pub fn pass(&mut self, batch: &RecordBatch) -> bool {
        if !batch.is_transactional() {
            return false;
        }
        while let Some(begun) = self.ahead.pop_if(|next| next.first_offset < batch.next_offset()) {
            self.open.insert(begun.producer_id);
        }
        if batch.end_txn_marker().is_some_and(|marker| !marker.committed) {
            self.open.remove(&batch.producer_id());
        }
        self.open.contains(&batch.producer_id())
    }
}
