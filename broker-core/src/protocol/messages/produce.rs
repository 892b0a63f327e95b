//! Appending records, and the producer id that makes it idempotent.

use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use crate::protocol::access::{Access, Authorized, Cluster, Serve, serve_each};
use crate::protocol::declaration::{Api, Route};
use crate::protocol::{ErrorCode, ProduceTransaction, RecordBatch};
use crate::types::acl::Operation;
use crate::types::{LeaderIdAndEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionalId};

/// How many replicas must have a batch before the producer is answered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum Acks {
    /// Nobody is asked and nothing is answered.
    None,
    /// The leader alone.
    Leader,
    /// Every member of the ISR, and at least `min.insync.replicas` of them.
    All,
}

/// Append one batch to each of some partitions that the receiver leads.
#[derive(Clone, Debug)]
pub struct ProduceRequest {
    /// When to answer.
    pub acks: Acks,
    /// How long to wait for replicas at `acks=all` (the client's `request.timeout.ms`).
    pub timeout: Duration,
    /// One batch per partition.
    pub partitions: Vec<(TopicPartition, RecordBatch)>,
    /// Set by a transactional producer.
    pub transaction: Option<ProduceTransaction>,
}

/// The answer to a [`ProduceRequest`] with acks other than none.
#[derive(Clone, Debug)]
pub struct ProduceResponse {
    /// How long the client should pause, because it is above its quota (KIP-219).
    pub throttle_time_ms: u32,
    /// One answer per partition of the request.
    pub partitions: Vec<ProducePartitionResponse>,
}

impl Api for ProduceRequest {
    type Response = ProduceResponse;
    const KEY: i16 = 0;
    const VERSIONS: RangeInclusive<i16> = 3..=13;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        if let Some(transaction) = &self.transaction
            && self.partitions.iter().any(|(_, batch)| batch.is_transactional())
        {
            access.require(Operation::Write, &transaction.transactional_id)?;
        }
        serve_each!(self.partitions, |(partition, _)| {
            access.require(Operation::Write, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> ProduceResponse {
        let refused = |(partition, _): &(_, _)| ProducePartitionResponse {
            partition: *partition,
            error,
            base_offset: None,
            log_append_time: None,
            log_start_offset: Offset(-1),
            current_leader: None,
        };
        let partitions = self.partitions.iter().map(refused).collect();
        ProduceResponse {
            throttle_time_ms: 0,
            partitions,
        }
    }

    fn error_codes(response: &ProduceResponse) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.error).collect()
    }
}

/// What became of one batch.
#[derive(Clone, Debug, Hash)]
pub struct ProducePartitionResponse {
    /// The partition.
    pub partition: TopicPartition,
    /// Success, or why not.
    pub error: ErrorCode,
    /// The offset of the batch's first record; `None` on errors and where the broker no longer knows it.
    pub base_offset: Option<Offset>,
    /// The timestamp that the leader gave the records, if the topic uses `LogAppendTime`.
    pub log_append_time: Option<Timestamp>,
    /// The first offset of the log.
    pub log_start_offset: Offset,
    /// With NOT_LEADER_OR_FOLLOWER: who leads now, if the broker knows (KIP-951).
    pub current_leader: Option<LeaderIdAndEpoch>,
}

/// Asks for a producer id. The default is the request of a producer that is only idempotent.
#[derive(Clone, Default, Debug)]
pub struct InitProducerIdRequest {
    /// The id and epoch that a transactional producer has, to get the next epoch of it (KIP-360); means nothing for others.
    pub current: Option<(ProducerId, ProducerEpoch)>,
    /// Set by a transactional producer, which must send the request to its coordinator.
    pub transactional_id: Option<TransactionalId>,
    /// Its `transaction.timeout.ms`. Zero is invalid with a transactional id.
    pub transaction_timeout: Duration,
}

/// The answer to an [`InitProducerIdRequest`].
#[derive(Clone, Debug, Hash)]
pub struct InitProducerIdResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// The producer's id.
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
}

impl Api for InitProducerIdRequest {
    type Response = InitProducerIdResponse;
    const KEY: i16 = 22;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::TransactionCoordinator;

    fn route(&self) -> Route {
        match self.transactional_id {
            Some(_) => Self::ROUTE,
            None => Route::Broker,
        }
    }

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        if let Some(id) = &self.transactional_id {
            return access.serve_if(Operation::Write, id);
        }
        let may_write = access.may_write_some_topic();
        access.require_unless(may_write, Operation::IdempotentWrite, &Cluster)?;
        Ok(Serve::All)
    }

    fn error_response(&self, error: ErrorCode) -> InitProducerIdResponse {
        InitProducerIdResponse {
            error,
            producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
        }
    }

    fn error_codes(response: &InitProducerIdResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}
