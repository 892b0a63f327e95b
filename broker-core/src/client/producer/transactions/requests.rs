//! The requests of a transactional producer, from the queue to the wire.

use alloc::vec::Vec;
use core::time::Duration;

use crate::client::consumer::ConsumerGroupMetadata;
use crate::protocol::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnTransaction, EndTxnRequest,
    FindCoordinatorRequest, InitProducerIdRequest, OffsetAndMetadata, Request, TxnOffsetCommitRequest,
};
use crate::types::{TopicPartition, TransactionResult, TransactionVersion, TransactionalId};

use super::super::sequence::ProducerIdentity;

/// The fields that identify the producer in transactional requests.
pub(super) struct Requester {
    pub id: TransactionalId,
    pub timeout: Duration,
    /// The newest version that both the cluster and the client support, once the producer is initialized.
    pub version: TransactionVersion,
    pub identity: Option<ProducerIdentity>,
}

/// An unfinished transactional request (Kafka's `TxnRequestHandler`).
pub(super) struct QueuedRequest {
    pub kind: TxnRequest,
    /// The number of the application call that this request completes.
    pub call: Option<u64>,
    /// The backoff before sending, if this is a retry.
    pub backoff: Option<Duration>,
    /// The number of UNKNOWN_TOPIC_OR_PARTITION responses so far.
    pub unknown_partitions: u32,
}

pub(super) enum TxnRequest {
    FindCoordinator(FindCoordinatorRequest),
    InitProducerId(InitReason),
    AddPartitions(Vec<usize>),
    AddOffsets(Offsets),
    CommitOffsets(Offsets),
    EndTxn(TransactionResult),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum InitReason {
    /// The application called `init_transactions`.
    First,
    /// After the abort of a transaction in which a send failed.
    EpochBump,
    /// The quirk `epoch-bump-mid-txn`.
    MidTransaction,
}

/// A group's offsets that are to become part of the transaction.
pub(super) struct Offsets {
    pub group: ConsumerGroupMetadata,
    pub offsets: Vec<(TopicPartition, OffsetAndMetadata)>,
}

impl QueuedRequest {
    pub fn new(kind: TxnRequest, call: Option<u64>) -> QueuedRequest {
        QueuedRequest {
            kind,
            call,
            backoff: None,
            unknown_partitions: 0,
        }
    }
}

impl TxnRequest {
    /// Requests with a lower number are sent first.
    pub fn priority(&self) -> u8 {
        match self {
            TxnRequest::FindCoordinator(_) => 0,
            TxnRequest::InitProducerId(InitReason::First | InitReason::MidTransaction) => 1,
            TxnRequest::AddPartitions(_) | TxnRequest::AddOffsets(_) | TxnRequest::CommitOffsets(_) => 2,
            TxnRequest::EndTxn(_) => 3,
            TxnRequest::InitProducerId(InitReason::EpochBump) => 4,
        }
    }

    /// The FindCoordinator request for this request's coordinator. `None` if any broker can serve it.
    pub fn lookup(&self, id: &TransactionalId) -> Option<FindCoordinatorRequest> {
        match self {
            TxnRequest::FindCoordinator(_) => None,
            TxnRequest::CommitOffsets(offsets) => Some(FindCoordinatorRequest::of_group(offsets.group.group.clone())),
            _ => Some(FindCoordinatorRequest::of_transaction(id.clone())),
        }
    }

    /// Builds the wire request. `id_of` maps an accumulator index to the partition's current id.
    pub fn request(&self, requester: &Requester, id_of: impl Fn(usize) -> TopicPartition) -> Request {
        let transactional_id = requester.id.clone();
        let transaction_version = requester.version;
        let identity = || {
            let identity = requester
                .identity
                .expect("a transaction begins only once there is a producer id");
            (identity.id, identity.epoch)
        };
        match self {
            TxnRequest::FindCoordinator(request) => request.clone().into(),
            TxnRequest::InitProducerId(reason) => InitProducerIdRequest {
                current: (*reason == InitReason::EpochBump).then(identity),
                transactional_id: Some(transactional_id),
                transaction_timeout: requester.timeout,
            }
            .into(),
            TxnRequest::AddPartitions(partitions) => {
                let (producer_id, producer_epoch) = identity();
                let transaction = AddPartitionsToTxnTransaction {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    verify_only: false,
                    partitions: partitions.iter().copied().map(id_of).collect(),
                };
                AddPartitionsToTxnRequest {
                    transactions: Vec::from([transaction]),
                    transaction_version,
                }
                .into()
            }
            TxnRequest::AddOffsets(offsets) => {
                let (producer_id, producer_epoch) = identity();
                AddOffsetsToTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    group: offsets.group.group.clone(),
                }
                .into()
            }
            TxnRequest::CommitOffsets(Offsets { group, offsets }) => {
                let (producer_id, producer_epoch) = identity();
                TxnOffsetCommitRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    group: group.group.clone(),
                    generation: group.generation,
                    member: group.member.clone(),
                    instance: group.instance.clone(),
                    partitions: offsets.clone(),
                    transaction_version,
                }
                .into()
            }
            TxnRequest::EndTxn(result) => {
                let (producer_id, producer_epoch) = identity();
                EndTxnRequest {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    result: *result,
                    transaction_version,
                }
                .into()
            }
        }
    }
}
