//! Requests with which tools inspect the cluster's logs and its metadata quorum.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::ErrorCode;
use super::access::{Access, Authorized, Cluster};
use super::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};

/// Lists the logs in a broker's one log directory (KIP-113).
#[derive(Clone, Debug, Hash)]
pub struct DescribeLogDirsRequest;

#[derive(Clone, Debug, Hash)]
pub struct DescribeLogDirsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The size of each replica's segments, in bytes.
    pub sizes: Vec<(TopicPartition, u64)>,
}

impl Api for DescribeLogDirsRequest {
    type Response = DescribeLogDirsResponse;
    const KEY: i16 = 35;
    const VERSIONS: RangeInclusive<i16> = 1..=4;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Describe, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> DescribeLogDirsResponse {
        DescribeLogDirsResponse {
            error,
            sizes: Vec::new(),
        }
    }

    fn error_codes(response: &DescribeLogDirsResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Describes the metadata quorum (KIP-595, KIP-836).
#[derive(Clone, Debug, Hash)]
pub struct DescribeQuorumRequest;

#[derive(Clone, Debug, Hash)]
pub struct DescribeQuorumResponse {
    /// The quorum's description, or the error if its leader could not provide one.
    pub quorum: Result<Box<QuorumDescription>, ErrorCode>,
}

impl Api for DescribeQuorumRequest {
    type Response = DescribeQuorumResponse;
    const KEY: i16 = 55;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::Forwarded;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Describe, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> DescribeQuorumResponse {
        DescribeQuorumResponse { quorum: Err(error) }
    }

    fn error_codes(response: &DescribeQuorumResponse) -> Vec<ErrorCode> {
        response.quorum.as_ref().err().into_iter().copied().collect()
    }
}

/// The metadata quorum as its leader sees it.
#[derive(Clone, Debug, Hash)]
pub struct QuorumDescription {
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    pub high_watermark: Offset,
    /// Every voter, with its progress if it has fetched in this epoch.
    pub voters: Vec<(NodeId, Option<ReplicaProgress>)>,
    /// The other nodes that have fetched in the last five minutes.
    pub observers: Vec<(NodeId, ReplicaProgress)>,
}

/// The progress of a replica of the metadata log. Times are from the leader's wall clock.
#[derive(Clone, Copy, Debug, Hash)]
pub struct ReplicaProgress {
    /// The offset of the replica's last fetch.
    pub log_end_offset: Offset,
    /// When the last fetch arrived.
    pub last_fetch: Timestamp,
    /// The latest time at which the leader's log ended at or below the replica's current end offset.
    pub last_caught_up: Option<Timestamp>,
}
