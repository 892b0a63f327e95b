//! Which protocol each transactional producer uses. An older client keeps to version 1 on a cluster of version 2.

use broker_core::protocol::Request;
use broker_core::types::TransactionVersion::V1;
use broker_core::types::{ProducerEpoch, ProducerId};

use super::Transactions;
use crate::model::Model;

impl Transactions {
    /// Notes the producer of a request that only version 1 has. Each of its transactions begins and ends with one.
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
    /// Whether this producer uses the protocol of transaction version 1. A successor, with its later epoch, need not.
    pub fn has_old_protocol(&self, producer: (ProducerId, ProducerEpoch)) -> bool {
        self.config.transaction_version < 2 || self.transactions.old_protocol.contains(&producer)
    }
}
