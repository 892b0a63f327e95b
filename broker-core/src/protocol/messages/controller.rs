//! Requests of brokers to the active controller.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::protocol::ErrorCode;
use crate::protocol::access::{Access, Authorized, Cluster};
use crate::protocol::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::{
    BrokerEpoch, DirectoryId, LeaderEpoch, Listeners, NodeId, Offset, PartitionEpoch, ProducerId, RackId,
    TopicPartition,
};

/// A block of producer ids, please.
#[derive(Clone, Debug, Hash)]
pub struct AllocateProducerIdsRequest {
    /// The broker.
    pub broker: NodeId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
}

/// The answer to an [`AllocateProducerIdsRequest`].
#[derive(Clone, Debug, Hash)]
pub struct AllocateProducerIdsResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// The first id of the block.
    pub start: ProducerId,
    /// How many ids it has.
    pub len: u32,
}

impl Api for AllocateProducerIdsRequest {
    type Response = AllocateProducerIdsResponse;
    const KEY: i16 = 67;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::Controller;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> AllocateProducerIdsResponse {
        AllocateProducerIdsResponse {
            error,
            start: ProducerId::NONE,
            len: 0,
        }
    }

    fn error_codes(response: &AllocateProducerIdsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A broker joins.
#[derive(Clone, Debug)]
pub struct BrokerRegistrationRequest {
    /// The broker.
    pub broker: NodeId,
    /// Names this run of the broker's process, drawn at its start.
    pub incarnation: u64,
    /// Its data folder (KIP-858).
    pub directory: DirectoryId,
    /// Where it listens for clients and other brokers.
    pub listeners: Listeners,
    /// The registration in which it last shut down cleanly (KIP-966).
    pub previous_broker_epoch: Option<BrokerEpoch>,
    /// Its `broker.rack`.
    pub rack: Option<RackId>,
}

/// The answer to a [`BrokerRegistrationRequest`].
#[derive(Clone, Debug, Hash)]
pub struct BrokerRegistrationResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// The epoch of the registration.
    pub broker_epoch: BrokerEpoch,
}

impl Api for BrokerRegistrationRequest {
    type Response = BrokerRegistrationResponse;
    const KEY: i16 = 62;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const ROUTE: Route = Route::Controller;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> BrokerRegistrationResponse {
        BrokerRegistrationResponse {
            error,
            broker_epoch: BrokerEpoch(-1),
        }
    }

    fn error_codes(response: &BrokerRegistrationResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A broker is alive.
#[derive(Clone, Debug, Hash)]
pub struct BrokerHeartbeatRequest {
    /// The broker.
    pub broker: NodeId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// The end of the metadata that it has applied.
    pub current_metadata_offset: Offset,
    /// It asks to stay fenced (or to be fenced).
    pub want_fence: bool,
    /// It asks for a controlled shutdown.
    pub want_shut_down: bool,
}

/// The answer to a [`BrokerHeartbeatRequest`].
#[derive(Clone, Debug, Hash)]
pub struct BrokerHeartbeatResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// It has applied the metadata up to its own registration.
    pub is_caught_up: bool,
    /// The controller holds it fenced.
    pub is_fenced: bool,
    /// It may stop now.
    pub should_shut_down: bool,
}

impl Api for BrokerHeartbeatRequest {
    type Response = BrokerHeartbeatResponse;
    const KEY: i16 = 63;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Controller;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> BrokerHeartbeatResponse {
        BrokerHeartbeatResponse {
            error,
            is_caught_up: false,
            is_fenced: true,
            should_shut_down: false,
        }
    }

    fn error_codes(response: &BrokerHeartbeatResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A leader proposes another ISR for some partitions.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionRequest {
    /// The leader.
    pub broker: NodeId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// The proposals.
    pub partitions: Vec<AlterPartition>,
}

/// A proposal for one partition.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartition {
    /// The partition.
    pub partition: TopicPartition,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The proposed ISR, each member with the registration in which it caught up (KIP-903).
    pub new_isr: Vec<(NodeId, BrokerEpoch)>,
    /// The partition epoch on which the proposal is based.
    pub partition_epoch: PartitionEpoch,
}

/// The answer to an [`AlterPartitionRequest`].
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionResponse {
    /// An error for the request as a whole (NOT_CONTROLLER, STALE_BROKER_EPOCH).
    pub error: ErrorCode,
    /// One answer per partition of the request, if there is no error.
    pub partitions: Vec<AlterPartitionResult>,
}

impl Api for AlterPartitionRequest {
    type Response = AlterPartitionResponse;
    const KEY: i16 = 56;
    const VERSIONS: RangeInclusive<i16> = 2..=3;
    const ROUTE: Route = Route::Controller;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> AlterPartitionResponse {
        AlterPartitionResponse {
            error,
            partitions: Vec::new(),
        }
    }

    fn error_codes(response: &AlterPartitionResponse) -> Vec<ErrorCode> {
        let of_partitions = response.partitions.iter().map(|result| result.error);
        of_partitions.chain([response.error]).collect()
    }
}

/// The state of one partition after a proposal.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionResult {
    /// The partition.
    pub partition: TopicPartition,
    /// Success, or why not; the rest is only meant on success.
    pub error: ErrorCode,
    /// Its leader.
    pub leader: Option<NodeId>,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The committed ISR.
    pub isr: Vec<NodeId>,
    /// The committed partition epoch.
    pub partition_epoch: PartitionEpoch,
}
