//! Elections of the metadata quorum.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::protocol::ErrorCode;
use crate::protocol::access::{Access, Authorized, Cluster};
use crate::protocol::declaration::{Api, Route};
use crate::types::acl::Operation;
use crate::types::{LeaderEpoch, NodeId, Offset};

/// A candidate requests a vote.
#[derive(Clone, Debug, Hash)]
pub struct VoteRequest {
    /// The epoch of the election (for a pre-vote: the candidate's current epoch).
    pub epoch: LeaderEpoch,
    pub candidate: NodeId,
    /// The epoch of the candidate's last entry.
    pub last_epoch: LeaderEpoch,
    /// The end of the candidate's log.
    pub last_epoch_end_offset: Offset,
    /// A pre-vote only asks whether the vote would be granted, and the voter stores nothing (KIP-996).
    pub pre_vote: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct VoteResponse {
    pub error: ErrorCode,
    /// The voter's epoch.
    pub epoch: LeaderEpoch,
    /// The leader of `epoch`, if the voter knows it.
    pub leader: Option<NodeId>,
    pub granted: bool,
    /// Copied from the request.
    pub pre_vote: bool,
}

impl Api for VoteRequest {
    type Response = VoteResponse;
    const KEY: i16 = 52;
    const VERSIONS: RangeInclusive<i16> = 0..=2;
    const ROUTE: Route = Route::Quorum;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> VoteResponse {
        VoteResponse {
            error,
            epoch: LeaderEpoch::NONE,
            leader: None,
            granted: false,
            pre_vote: self.pre_vote,
        }
    }

    fn error_codes(response: &VoteResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Announces that `leader` leads the quorum in `epoch`.
#[derive(Clone, Debug, Hash)]
pub struct BeginQuorumEpochRequest {
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
}

#[derive(Clone, Debug, Hash)]
pub struct BeginQuorumEpochResponse {
    /// Success, or FENCED_LEADER_EPOCH.
    pub error: ErrorCode,
    /// The receiver's epoch.
    pub epoch: LeaderEpoch,
    /// The leader of `epoch`, if the receiver knows it.
    pub leader: Option<NodeId>,
}

impl Api for BeginQuorumEpochRequest {
    type Response = BeginQuorumEpochResponse;
    const KEY: i16 = 53;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Quorum;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> BeginQuorumEpochResponse {
        BeginQuorumEpochResponse {
            error,
            epoch: LeaderEpoch::NONE,
            leader: None,
        }
    }

    fn error_codes(response: &BeginQuorumEpochResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Announces that the leader of `epoch` resigns.
#[derive(Clone, Debug, Hash)]
pub struct EndQuorumEpochRequest {
    /// The leader that resigns.
    pub leader: NodeId,
    pub epoch: LeaderEpoch,
    /// The voters that should run for election next, best first.
    pub preferred_successors: Vec<NodeId>,
}

#[derive(Clone, Debug, Hash)]
pub struct EndQuorumEpochResponse {
    /// Success, or FENCED_LEADER_EPOCH.
    pub error: ErrorCode,
    /// The receiver's epoch.
    pub epoch: LeaderEpoch,
}

impl Api for EndQuorumEpochRequest {
    type Response = EndQuorumEpochResponse;
    const KEY: i16 = 54;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::Quorum;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> EndQuorumEpochResponse {
        EndQuorumEpochResponse {
            error,
            epoch: LeaderEpoch::NONE,
        }
    }

    fn error_codes(response: &EndQuorumEpochResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}
