//! Random transaction requests.

use super::*;
use crate::types::{TransactionResult, TransactionalId};

impl Arbitrary<'_> {
    fn transactional_id(&mut self) -> TransactionalId {
        TransactionalId::from(self.one_of(&["payer", "payer", "copier", ""]))
    }

    pub(super) fn producer_id(&mut self) -> ProducerId {
        ProducerId(self.one_of(&[0, 0, 1, 1_000, -1, i64::MAX]))
    }

    pub(super) fn producer_epoch(&mut self) -> ProducerEpoch {
        ProducerEpoch(self.one_of(&[0, 0, 1, 2, -1, i16::MAX - 1, i16::MAX]))
    }

    pub(super) fn transaction_version(&mut self) -> TransactionVersion {
        self.one_of(&[TransactionVersion::V1, TransactionVersion::V2])
    }

    fn transaction_result(&mut self) -> TransactionResult {
        self.one_of(&[TransactionResult::Abort, TransactionResult::Commit])
    }

    pub(super) fn produce_transaction(&mut self) -> Option<ProduceTransaction> {
        self.0.chance(0.3).then(|| ProduceTransaction {
            transactional_id: self.transactional_id(),
            transaction_version: self.transaction_version(),
        })
    }

    pub(super) fn aborted_transaction(&mut self) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: self.producer_id(),
            first_offset: self.offset(),
        }
    }

    /// Generates WriteTxnMarkers requests only if `peers` is set.
    pub(super) fn transaction_request(&mut self, peers: bool) -> Request {
        let transactional_id = self.transactional_id();
        let (producer_id, producer_epoch) = (self.producer_id(), self.producer_epoch());
        let transaction_version = self.transaction_version();
        match self.0.below(if peers { 10 } else { 9 }) {
            0 => FindCoordinatorRequest::of_transaction(transactional_id).into(),
            1 => InitProducerIdRequest {
                current: self.bool().then_some((producer_id, producer_epoch)),
                transactional_id: Some(transactional_id),
                transaction_timeout: self.timeout(),
            }
            .into(),
            2 => AddPartitionsToTxnRequest {
                transactions: self.list(|draw| AddPartitionsToTxnTransaction {
                    transactional_id: draw.transactional_id(),
                    producer_id,
                    producer_epoch,
                    verify_only: draw.bool(),
                    partitions: draw.list(Self::partition),
                }),
                transaction_version,
            }
            .into(),
            3 => AddOffsetsToTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                group: self.group(),
            }
            .into(),
            4 => EndTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                result: self.transaction_result(),
                transaction_version,
            }
            .into(),
            5 => TxnOffsetCommitRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                group: self.group(),
                generation: self.group_epoch(),
                member: self.some(Self::member),
                instance: self.instance(),
                partitions: self.list(|draw| (draw.partition(), draw.position())),
                transaction_version,
            }
            .into(),
            6 => DescribeProducersRequest {
                partitions: self.list(Self::partition),
            }
            .into(),
            7 => DescribeTransactionsRequest { transactional_id }.into(),
            8 => ListTransactionsRequest {
                duration_filter: self.some(Self::timeout),
            }
            .into(),
            _ => WriteTxnMarkersRequest {
                markers: self.list(|draw| WritableTxnMarker {
                    producer_id: draw.producer_id(),
                    producer_epoch: draw.producer_epoch(),
                    result: draw.transaction_result(),
                    coordinator_epoch: draw.epoch(),
                    partitions: draw.list(Self::partition),
                }),
            }
            .into(),
        }
    }
}
