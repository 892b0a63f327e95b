//! Produce, and InitProducerId, which makes producing idempotent.

use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use crate::protocol::access::{Access, Authorized, Cluster, Serve, serve_each};
use crate::protocol::declaration::{Api, Route};
use crate::protocol::{ErrorCode, ProduceTransaction, RecordBatch};
use crate::types::acl::Operation;
use crate::types::{LeaderIdAndEpoch, Offset, ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionalId};

/// How many replicas must have a batch before the leader responds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub enum Acks {
    /// `acks=0`: the leader sends no response.
    None,
    /// `acks=1`: only the leader.
    Leader,
    /// `acks=all`: every member of the ISR, which must have at least `min.insync.replicas` members.
    All,
}

/// Append one batch to each of the listed partitions, which the receiver must lead.
#[derive(Clone, Debug)]
pub struct ProduceRequest {
    pub acks: Acks,
    /// How long to wait for replicas at `acks=all` (the client's `request.timeout.ms`).
    pub timeout: Duration,
    /// The batch for each partition.
    pub partitions: Vec<(TopicPartition, RecordBatch)>,
    /// Set by a transactional producer.
    pub transaction: Option<ProduceTransaction>,
}

/// The response to a [`ProduceRequest`]. Not sent with `acks=0`.
#[derive(Clone, Debug)]
pub struct ProduceResponse {
    /// How long the client should pause, because it is above its quota (KIP-219).
    pub throttle_time_ms: u32,
    /// One result per requested partition.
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

/// The result of appending one batch.
#[derive(Clone, Debug, Hash)]
pub struct ProducePartitionResponse {
    pub partition: TopicPartition,
    pub error: ErrorCode,
    /// The offset of the batch's first record; `None` on errors, or if the broker no longer knows the offset.
    pub base_offset: Option<Offset>,
    /// The timestamp that the leader gave the records, if the topic uses `LogAppendTime`.
    pub log_append_time: Option<Timestamp>,
    pub log_start_offset: Offset,
    /// With NOT_LEADER_OR_FOLLOWER: the current leader, if the broker knows it (KIP-951).
    pub current_leader: Option<LeaderIdAndEpoch>,
}

/// Requests a producer id. The default value is the request of an idempotent, non-transactional producer.
#[derive(Clone, Default, Debug)]
pub struct InitProducerIdRequest {
    /// The current id and epoch of a transactional producer that wants an epoch bump (KIP-360). Ignored for other
    /// producers.
    pub current: Option<(ProducerId, ProducerEpoch)>,
    /// Set by a transactional producer, which must send the request to its coordinator.
    pub transactional_id: Option<TransactionalId>,
    /// The producer's `transaction.timeout.ms`. Zero is invalid with a transactional id.
    pub transaction_timeout: Duration,
}

#[derive(Clone, Debug, Hash)]
pub struct InitProducerIdResponse {
    pub error: ErrorCode,
    pub producer_id: ProducerId,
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
