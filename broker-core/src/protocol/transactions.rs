//! The requests between transactional producers, their coordinators and partition leaders, and the admin requests about
//! transactions.
//!
//! Errors are those of the latest versions. `broker-core/wire` substitutes the ones that older versions know.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use super::access::{Access, Authorized, Cluster, Serve, serve_each};
use super::declaration::{Api, Route};
use crate::protocol::{ErrorCode, OffsetAndMetadata};
use crate::types::acl::Operation;
use crate::types::{
    GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, Offset, PartitionIndex, ProducerEpoch, ProducerId,
    Sequence, Timestamp, TopicName, TopicPartition, TransactionResult, TransactionState, TransactionVersion,
    TransactionalId,
};

/// The transaction that the batches of a [`ProduceRequest`](super::ProduceRequest) belong to.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct ProduceTransaction {
    pub transactional_id: TransactionalId,
    /// `V2` from request version 12 on, where the leader adds the partitions to the transaction. With `V1` it only
    /// verifies them.
    pub transaction_version: TransactionVersion,
}

/// An aborted transaction with records in the range that a fetch returns.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct AbortedTransaction {
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record in the partition.
    pub first_offset: Offset,
}

/// Adds partitions to transactions, or verifies that they were added.
#[derive(Clone, Debug, Hash)]
pub struct AddPartitionsToTxnRequest {
    /// A producer sends one transaction. A broker may send several, each with a different transactional id.
    pub transactions: Vec<AddPartitionsToTxnTransaction>,
    /// `V1` from a producer (up to version 3), and `V2` from a broker, even if it only verifies.
    pub transaction_version: TransactionVersion,
}

/// One transaction of an [`AddPartitionsToTxnRequest`].
#[derive(Clone, Debug, Hash)]
pub struct AddPartitionsToTxnTransaction {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// Only check that the partitions are in the open transaction. Producers never set it.
    pub verify_only: bool,
    pub partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct AddPartitionsToTxnResponse {
    /// The result for each partition of each transaction.
    pub transactions: Vec<(TransactionalId, Vec<(TopicPartition, ErrorCode)>)>,
}

impl Api for AddPartitionsToTxnRequest {
    type Response = AddPartitionsToTxnResponse;
    const KEY: i16 = 24;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        if self.transaction_version == TransactionVersion::V2 {
            return access.serve_if(Operation::ClusterAction, &Cluster);
        }
        // One denied topic fails the other partitions too.
        let mut refusal = self.error_response(ErrorCode::OperationNotAttempted);
        let mut is_refused = false;
        for (id, results) in &mut refusal.transactions {
            access.require(Operation::Write, id)?;
            for (partition, result) in results {
                if let Err(error) = access.require(Operation::Write, &partition.topic) {
                    *result = error;
                    is_refused = true;
                }
            }
        }
        Ok(if is_refused {
            Serve::Nothing(refusal)
        } else {
            Serve::All
        })
    }

    fn error_response(&self, error: ErrorCode) -> AddPartitionsToTxnResponse {
        let transactions = self.transactions.iter();
        let transactions = transactions
            .map(|transaction| {
                (
                    transaction.transactional_id.clone(),
                    each(&transaction.partitions, error),
                )
            })
            .collect();
        AddPartitionsToTxnResponse { transactions }
    }

    fn error_codes(response: &AddPartitionsToTxnResponse) -> Vec<ErrorCode> {
        response
            .transactions
            .iter()
            .flat_map(|transaction| &transaction.1)
            .map(|result| result.1)
            .collect()
    }
}

/// Adds a group's partition of `__consumer_offsets` to a transaction. Not sent under transaction version 2 (KIP-890).
#[derive(Clone, Debug, Hash)]
pub struct AddOffsetsToTxnRequest {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub group: GroupId,
}

#[derive(Clone, Debug, Hash)]
pub struct AddOffsetsToTxnResponse {
    pub error: ErrorCode,
}

impl Api for AddOffsetsToTxnRequest {
    type Response = AddOffsetsToTxnResponse;
    const KEY: i16 = 25;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Write, &self.transactional_id)?;
        access.serve_if(Operation::Read, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> AddOffsetsToTxnResponse {
        AddOffsetsToTxnResponse { error }
    }

    fn error_codes(response: &AddOffsetsToTxnResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Commits or aborts a transaction.
#[derive(Clone, Debug, Hash)]
pub struct EndTxnRequest {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub result: TransactionResult,
    /// `V2` from request version 5 on, where the coordinator bumps the producer epoch.
    pub transaction_version: TransactionVersion,
}

/// The response to an [`EndTxnRequest`], sent once the decision is durable. The markers are written afterwards.
#[derive(Clone, Debug, Hash)]
pub struct EndTxnResponse {
    pub error: ErrorCode,
    /// The producer id for the next transaction. Only meaningful on success under `V2`.
    pub producer_id: ProducerId,
    /// The producer epoch for the next transaction. Only meaningful on success under `V2`.
    pub producer_epoch: ProducerEpoch,
}

impl EndTxnResponse {
    pub fn error(error: ErrorCode) -> EndTxnResponse {
        EndTxnResponse {
            error,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
        }
    }
}

impl Api for EndTxnRequest {
    type Response = EndTxnResponse;
    const KEY: i16 = 26;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Write, &self.transactional_id)
    }

    fn error_response(&self, error: ErrorCode) -> EndTxnResponse {
        EndTxnResponse::error(error)
    }

    fn error_codes(response: &EndTxnResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Appends commit or abort markers. Sent by transaction coordinators, and by administrators to abort a hanging
/// transaction.
#[derive(Clone, Debug, Hash)]
pub struct WriteTxnMarkersRequest {
    pub markers: Vec<WritableTxnMarker>,
}

/// The marker of one transaction, and the partitions that get it.
#[derive(Clone, Debug, Hash)]
pub struct WritableTxnMarker {
    pub producer_id: ProducerId,
    /// The epoch in the marker.
    pub producer_epoch: ProducerEpoch,
    pub result: TransactionResult,
    /// The leader epoch of the sender's `__transaction_state` partition. It must not be below that of the last marker.
    pub coordinator_epoch: LeaderEpoch,
    /// Partitions that the receiver leads.
    pub partitions: Vec<TopicPartition>,
}

/// The response to a [`WriteTxnMarkersRequest`], sent once the markers are committed.
#[derive(Clone, Debug, Hash)]
pub struct WriteTxnMarkersResponse {
    /// The result for each partition of each producer.
    pub markers: Vec<(ProducerId, Vec<(TopicPartition, ErrorCode)>)>,
}

impl Api for WriteTxnMarkersRequest {
    type Response = WriteTxnMarkersResponse;
    const KEY: i16 = 27;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        let is_broker = access.has(Operation::ClusterAction, &Cluster);
        access.require_unless(is_broker, Operation::Alter, &Cluster)?;
        Ok(Serve::All)
    }

    fn error_response(&self, error: ErrorCode) -> WriteTxnMarkersResponse {
        let markers = self.markers.iter();
        let markers = markers
            .map(|marker| (marker.producer_id, each(&marker.partitions, error)))
            .collect();
        WriteTxnMarkersResponse { markers }
    }

    fn error_codes(response: &WriteTxnMarkersResponse) -> Vec<ErrorCode> {
        response
            .markers
            .iter()
            .flat_map(|result| &result.1)
            .map(|result| result.1)
            .collect()
    }
}

/// Commits a group's offsets as part of a transaction.
#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetCommitRequest {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub group: GroupId,
    /// The consumer's generation or member epoch (KIP-447); [`GroupEpoch::NONE`] without a member.
    pub generation: GroupEpoch,
    /// The consumer's member id, if the producer was given one.
    pub member: Option<MemberId>,
    /// The consumer's instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    pub partitions: Vec<(TopicPartition, OffsetAndMetadata)>,
    /// `V2` from request version 5 on, where the group coordinator adds its partition to the transaction. With `V1` it
    /// only verifies the partition.
    pub transaction_version: TransactionVersion,
}

#[derive(Clone, Debug, Hash)]
pub struct TxnOffsetCommitResponse {
    /// The result for each partition of the request.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for TxnOffsetCommitRequest {
    type Response = TxnOffsetCommitResponse;
    const KEY: i16 = 28;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Write, &self.transactional_id)?;
        access.require(Operation::Read, &self.group)?;
        serve_each!(self.partitions, |(partition, _)| {
            access.require(Operation::Read, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> TxnOffsetCommitResponse {
        let partitions = self.partitions.iter().map(|commit| (commit.0, error)).collect();
        TxnOffsetCommitResponse { partitions }
    }

    fn error_codes(response: &TxnOffsetCommitResponse) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}

/// Describes a transactional id (KIP-664).
#[derive(Clone, Debug, Hash)]
pub struct DescribeTransactionsRequest {
    pub transactional_id: TransactionalId,
}

#[derive(Clone, Debug, Hash)]
pub struct DescribeTransactionsResponse {
    /// The description, or TRANSACTIONAL_ID_NOT_FOUND or a coordinator error.
    pub transaction: Result<Box<TransactionDescription>, ErrorCode>,
}

impl Api for DescribeTransactionsRequest {
    type Response = DescribeTransactionsResponse;
    const KEY: i16 = 65;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Describe, &self.transactional_id)?;
        Serve::amended(|response: &mut DescribeTransactionsResponse, access| {
            if let Ok(transaction) = &mut response.transaction {
                transaction
                    .partitions
                    .retain(|(topic, _)| access.has(Operation::Describe, topic));
            }
        })
    }

    fn error_response(&self, error: ErrorCode) -> DescribeTransactionsResponse {
        DescribeTransactionsResponse {
            transaction: Err(error),
        }
    }

    fn error_codes(response: &DescribeTransactionsResponse) -> Vec<ErrorCode> {
        response.transaction.as_ref().err().into_iter().copied().collect()
    }
}

/// A transactional id as its coordinator knows it.
#[derive(Clone, Debug, Hash)]
pub struct TransactionDescription {
    pub transactional_id: TransactionalId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub state: TransactionState,
    /// The producer's `transaction.timeout.ms`.
    pub timeout: Duration,
    /// When the latest transaction began; [`Timestamp::NONE`] if there is none.
    pub start_time: Timestamp,
    /// The partitions of the open transaction, or those that still lack their marker. Their topics may have been deleted.
    pub partitions: Vec<(TopicName, PartitionIndex)>,
}

/// Lists the transactional ids that the broker coordinates (KIP-664).
#[derive(Clone, Debug, Hash)]
pub struct ListTransactionsRequest {
    /// List only transactions that started more than this long ago (KIP-994).
    pub duration_filter: Option<Duration>,
}

#[derive(Clone, Debug, Hash)]
pub struct ListTransactionsResponse {
    /// Success, or COORDINATOR_LOAD_IN_PROGRESS.
    pub error: ErrorCode,
    /// The transactional ids, except those in the Dead state.
    pub transactions: Vec<TransactionDescription>,
}

impl Api for ListTransactionsRequest {
    type Response = ListTransactionsResponse;
    const KEY: i16 = 66;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn authorize(&mut self, _: &mut dyn Access) -> Authorized<Self::Response> {
        Serve::amended(|response: &mut ListTransactionsResponse, access| {
            response
                .transactions
                .retain(|listed| access.has(Operation::Describe, &listed.transactional_id));
        })
    }

    fn error_response(&self, error: ErrorCode) -> ListTransactionsResponse {
        ListTransactionsResponse {
            error,
            transactions: Vec::new(),
        }
    }

    fn error_codes(response: &ListTransactionsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Describes the producer state of partitions, at any replica (KIP-664).
#[derive(Clone, Debug, Hash)]
pub struct DescribeProducersRequest {
    pub partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct DescribeProducersResponse {
    /// The producers of each partition of the request, or an error.
    pub partitions: Vec<(TopicPartition, Result<Vec<ActiveProducer>, ErrorCode>)>,
}

impl Api for DescribeProducersRequest {
    type Response = DescribeProducersResponse;
    const KEY: i16 = 61;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        serve_each!(self.partitions, |partition| {
            access.require(Operation::Read, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> DescribeProducersResponse {
        DescribeProducersResponse {
            partitions: each(&self.partitions, Err(error)),
        }
    }

    fn error_codes(response: &DescribeProducersResponse) -> Vec<ErrorCode> {
        response
            .partitions
            .iter()
            .filter_map(|result| result.1.as_ref().err().copied())
            .collect()
    }
}

/// A producer as a replica knows it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct ActiveProducer {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of the producer's last record in this epoch, or [`Sequence::NONE`].
    pub last_sequence: Sequence,
    /// The timestamp of the producer's last batch or marker.
    pub last_timestamp: Timestamp,
    /// The coordinator epoch of the producer's last marker, or [`LeaderEpoch::NONE`].
    pub coordinator_epoch: LeaderEpoch,
    /// The first offset of the producer's open transaction.
    pub current_txn_start_offset: Option<Offset>,
}

fn each<T: Clone>(partitions: &[TopicPartition], result: T) -> Vec<(TopicPartition, T)> {
    partitions
        .iter()
        .map(|partition| (*partition, result.clone()))
        .collect()
}
