//! Requests from brokers to the share coordinator, which stores the progress of share groups (KIP-932).
//!
//! Each request is about one group. Its response has one result for each partition, in the same order.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::access::{Access, Authorized, Cluster};
use super::declaration::{Api, Route};
use crate::protocol::ErrorCode;
use crate::types::acl::Operation;
use crate::types::{GroupId, LeaderEpoch, Offset, StateEpoch, TopicPartition};

/// The state of a record for one share group, with Kafka's numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash, Serialize, Deserialize)]
pub enum RecordState {
    /// The record can be delivered.
    Available = 0,
    /// A member holds the record's lock. Leaders never store this state.
    Acquired = 1,
    /// A member has accepted the record.
    Acknowledged = 2,
    /// The record is being written to the dead-letter topic.
    Archiving = 3,
    /// The record is finished without having been accepted.
    Archived = 4,
}

impl RecordState {
    /// Every state, indexed by its number.
    pub const ALL: [RecordState; 5] = [
        RecordState::Available,
        RecordState::Acquired,
        RecordState::Acknowledged,
        RecordState::Archiving,
        RecordState::Archived,
    ];
}

/// Consecutive records with the same state and delivery count.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, Serialize, Deserialize)]
pub struct StateBatch {
    pub first_offset: Offset,
    /// The last offset, inclusive.
    pub last_offset: Offset,
    pub state: RecordState,
    /// How many times the records were delivered.
    pub delivery_count: u16,
}

/// The stored state of one partition for one share group, or a change to it.
#[derive(Clone, PartialEq, Eq, Default, Debug, Hash, Serialize, Deserialize)]
pub struct ShareState {
    /// The epoch with which the group coordinator initialized the state.
    pub state_epoch: StateEpoch,
    /// The epoch of the partition's leader that has read the state, or that writes the change.
    pub leader_epoch: LeaderEpoch,
    /// All records below this offset are finished. If `None`, the leader applies `share.auto.offset.reset`.
    pub start_offset: Option<Offset>,
    /// How many records from the start offset on are finished, if that is known (KIP-1226).
    pub delivery_complete_count: Option<u32>,
    /// The states of records from the start offset on. Stored batches are in order, and do not overlap.
    pub batches: Vec<StateBatch>,
}

/// A group coordinator creates the state of partitions, or resets it.
#[derive(Clone, Debug, Hash)]
pub struct InitializeShareGroupStateRequest {
    pub group: GroupId,
    /// Each partition with its state epoch and its start offset.
    pub partitions: Vec<(TopicPartition, StateEpoch, Option<Offset>)>,
}

#[derive(Clone, Debug, Hash)]
pub struct InitializeShareGroupStateResponse {
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for InitializeShareGroupStateRequest {
    type Response = InitializeShareGroupStateResponse;
    const KEY: i16 = 83;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::ShareCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self.partitions.iter().map(|entry| (entry.0, error)).collect();
        InitializeShareGroupStateResponse { partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}

/// A leader reads the state of its partitions, and thereby fences earlier leaders.
#[derive(Clone, Debug, Hash)]
pub struct ReadShareGroupStateRequest {
    pub group: GroupId,
    /// Each partition with the epoch in which the sender leads it.
    pub partitions: Vec<(TopicPartition, LeaderEpoch)>,
}

#[derive(Clone, Debug, Hash)]
pub struct ReadShareGroupStateResponse {
    /// The state of each partition; INVALID_REQUEST for one that was never initialized.
    pub partitions: Vec<(TopicPartition, Result<ShareState, ErrorCode>)>,
}

impl Api for ReadShareGroupStateRequest {
    type Response = ReadShareGroupStateResponse;
    const KEY: i16 = 84;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::ShareCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self.partitions.iter().map(|entry| (entry.0, Err(error))).collect();
        ReadShareGroupStateResponse { partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        errors(&response.partitions)
    }
}

/// A leader stores changes of state.
#[derive(Clone, Debug, Hash)]
pub struct WriteShareGroupStateRequest {
    pub group: GroupId,
    /// Each partition with the batches that have changed.
    pub partitions: Vec<(TopicPartition, ShareState)>,
}

#[derive(Clone, Debug, Hash)]
pub struct WriteShareGroupStateResponse {
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for WriteShareGroupStateRequest {
    type Response = WriteShareGroupStateResponse;
    const KEY: i16 = 85;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::ShareCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self.partitions.iter().map(|entry| (entry.0, error)).collect();
        WriteShareGroupStateResponse { partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}

/// A group coordinator deletes the state of partitions.
#[derive(Clone, Debug, Hash)]
pub struct DeleteShareGroupStateRequest {
    pub group: GroupId,
    pub partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteShareGroupStateResponse {
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for DeleteShareGroupStateRequest {
    type Response = DeleteShareGroupStateResponse;
    const KEY: i16 = 86;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::ShareCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self.partitions.iter().map(|partition| (*partition, error)).collect();
        DeleteShareGroupStateResponse { partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        response.partitions.iter().map(|result| result.1).collect()
    }
}

/// A group coordinator reads the start offsets of partitions, without fencing any leader.
#[derive(Clone, Debug, Hash)]
pub struct ReadShareGroupStateSummaryRequest {
    pub group: GroupId,
    pub partitions: Vec<TopicPartition>,
}

#[derive(Clone, Debug, Hash)]
pub struct ReadShareGroupStateSummaryResponse {
    /// The state of each partition without its batches; the default for one that was never initialized.
    pub partitions: Vec<(TopicPartition, Result<ShareState, ErrorCode>)>,
}

impl Api for ReadShareGroupStateSummaryRequest {
    type Response = ReadShareGroupStateSummaryResponse;
    const KEY: i16 = 87;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::ShareCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::ClusterAction, &Cluster)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = self
            .partitions
            .iter()
            .map(|partition| (*partition, Err(error)))
            .collect();
        ReadShareGroupStateSummaryResponse { partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        errors(&response.partitions)
    }
}

fn errors(results: &[(TopicPartition, Result<ShareState, ErrorCode>)]) -> Vec<ErrorCode> {
    results
        .iter()
        .filter_map(|result| result.1.as_ref().err().copied())
        .collect()
}
