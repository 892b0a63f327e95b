//! Requests from brokers to the active controller.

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

/// Requests a block of producer ids.
#[derive(Clone, Debug, Hash)]
pub struct AllocateProducerIdsRequest {
    pub broker: NodeId,
    pub broker_epoch: BrokerEpoch,
}

#[derive(Clone, Debug, Hash)]
pub struct AllocateProducerIdsResponse {
    pub error: ErrorCode,
    /// The first id of the block.
    pub start: ProducerId,
    /// The number of ids in the block.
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

/// Registers a broker with the controller.
#[derive(Clone, Debug)]
pub struct BrokerRegistrationRequest {
    pub broker: NodeId,
    /// Identifies this run of the broker process. Chosen at random on startup.
    pub incarnation: u64,
    /// The id of the broker's log directory (KIP-858).
    pub directory: DirectoryId,
    /// The endpoints on which the broker listens for clients and other brokers.
    pub listeners: Listeners,
    /// The broker epoch at the broker's last clean shutdown (KIP-966).
    pub previous_broker_epoch: Option<BrokerEpoch>,
    /// The value of `broker.rack`.
    pub rack: Option<RackId>,
}

#[derive(Clone, Debug, Hash)]
pub struct BrokerRegistrationResponse {
    pub error: ErrorCode,
    /// The epoch assigned to this registration.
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

/// Tells the controller that a broker is alive.
#[derive(Clone, Debug, Hash)]
pub struct BrokerHeartbeatRequest {
    pub broker: NodeId,
    pub broker_epoch: BrokerEpoch,
    /// The end offset of the metadata that the broker has applied.
    pub current_metadata_offset: Offset,
    /// The broker asks to be fenced, or to stay fenced.
    pub want_fence: bool,
    /// The broker asks for a controlled shutdown.
    pub want_shut_down: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct BrokerHeartbeatResponse {
    pub error: ErrorCode,
    /// The broker has applied the metadata log up to its own registration.
    pub is_caught_up: bool,
    /// The controller considers the broker fenced.
    pub is_fenced: bool,
    /// The broker may shut down now.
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

/// A leader proposes a new ISR for some partitions.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionRequest {
    /// The leader.
    pub broker: NodeId,
    pub broker_epoch: BrokerEpoch,
    pub partitions: Vec<AlterPartition>,
}

/// The proposed ISR change for one partition.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartition {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    /// The proposed ISR. Each member comes with the broker epoch in which it caught up (KIP-903).
    pub new_isr: Vec<(NodeId, BrokerEpoch)>,
    /// The partition epoch on which the proposal is based.
    pub partition_epoch: PartitionEpoch,
}

#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionResponse {
    /// An error for the request as a whole (NOT_CONTROLLER, STALE_BROKER_EPOCH).
    pub error: ErrorCode,
    /// One result per requested partition. Empty if `error` is set.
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
        let partition_errors = response.partitions.iter().map(|result| result.error);
        partition_errors.chain([response.error]).collect()
    }
}

/// The state of one partition after a proposal.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionResult {
    pub partition: TopicPartition,
    /// The fields below are only meaningful on success.
    pub error: ErrorCode,
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    /// The committed ISR.
    pub isr: Vec<NodeId>,
    /// The committed partition epoch.
    pub partition_epoch: PartitionEpoch,
}
