//! The transaction version that each producer uses. An older client uses version 1 even on a version 2 cluster.

use broker_core::protocol::Request;
use broker_core::types::TransactionVersion::V1;
use broker_core::types::{ProducerEpoch, ProducerId};

use super::Transactions;
use crate::model::Model;

impl Transactions {
    /// Records the producer of a request that exists only in transaction version 1. Every such transaction begins and
    /// ends with one of these requests.
    #[inline]
    pub fn note_protocol(&mut self, request: &Request) {
        match request {
            Request::AddPartitionsToTxn(add) if add.transaction_version == V1 => {
                let producers = add
                    .transactions
                    .iter()
                    .map(|added| (added.producer_id, added.producer_epoch));
                self.old_protocol.extend(producers);
            }
            Request::AddOffsetsToTxn(add) => _ = self.old_protocol.insert((add.producer_id, add.producer_epoch)),
            Request::EndTxn(end) if end.transaction_version == V1 => {
                self.old_protocol.insert((end.producer_id, end.producer_epoch));
            }
            _ => {}
        }
    }
}

impl Model {
    /// Whether this producer uses transaction version 1. Its successor, with a later epoch, may use another version.
    pub fn has_old_protocol(&self, producer: (ProducerId, ProducerEpoch)) -> bool {
        self.config.transaction_version < 2 || self.transactions.old_protocol.contains(&producer)
    }
}
