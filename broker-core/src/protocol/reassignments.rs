//! Admin requests that move partitions between brokers (KIP-455), and that unregister a broker.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::ErrorCode;
use super::access::{Access, Authorized, Cluster};
use super::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::{NodeId, Reassignment, TopicPartition};

/// Starts, changes or cancels reassignments.
#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionReassignmentsRequest {
    /// Each partition with its target replicas, or `None` to cancel its reassignment.
    pub partitions: Vec<(TopicPartition, Option<Vec<NodeId>>)>,
    /// If false, a target with a different number of replicas is rejected (KIP-860).
    pub allow_replication_factor_change: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct AlterPartitionReassignmentsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result for each partition, in the order of the request.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for AlterPartitionReassignmentsRequest {
    type Response = AlterPartitionReassignmentsResponse;
    const KEY: i16 = 45;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self.partitions.iter().map(|(id, _)| (*id, error)).collect();
        AlterPartitionReassignmentsResponse { error, partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        let errors = response.partitions.iter().map(|(_, error)| *error);
        errors.chain([response.error]).collect()
    }
}

/// Lists the reassignments in progress.
#[derive(Clone, Debug, Hash)]
pub struct ListPartitionReassignmentsRequest {
    /// The partitions to list. `None` for all.
    pub partitions: Option<Vec<TopicPartition>>,
}

#[derive(Clone, Debug, Hash)]
pub struct ListPartitionReassignmentsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The partitions that are being reassigned.
    pub partitions: Vec<OngoingReassignment>,
}

/// A partition that is being reassigned.
#[derive(Clone, Debug, Hash)]
pub struct OngoingReassignment {
    pub partition: TopicPartition,
    /// The target replicas, followed by those that are being removed.
    pub replicas: Vec<NodeId>,
    /// The replicas being added and removed.
    pub reassignment: Reassignment,
}

impl Api for ListPartitionReassignmentsRequest {
    type Response = ListPartitionReassignmentsResponse;
    const KEY: i16 = 46;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Describe, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = Vec::new();
        ListPartitionReassignmentsResponse { error, partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Deletes a broker's registration. Its replicas stay assigned to it.
#[derive(Clone, Debug, Hash)]
pub struct UnregisterBrokerRequest {
    pub broker: NodeId,
}

#[derive(Clone, Debug, Hash)]
pub struct UnregisterBrokerResponse {
    /// Success, or BROKER_ID_NOT_REGISTERED.
    pub error: ErrorCode,
}

impl Api for UnregisterBrokerRequest {
    type Response = UnregisterBrokerResponse;
    const KEY: i16 = 64;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Alter, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        UnregisterBrokerResponse { error }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        [response.error].into()
    }
}
