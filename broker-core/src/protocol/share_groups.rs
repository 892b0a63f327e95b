//! Requests about share groups to the group coordinator (KIP-932).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use super::access::{Access, Authorized, Serve};
use super::admin::GroupDescription;
use super::declaration::{Api, Route};
use crate::protocol::ErrorCode;
use crate::types::acl::Operation;
use crate::types::{GroupEpoch, GroupId, LeaderEpoch, MemberId, Offset, RackId, TopicName, TopicPartition};

/// A member of a share group joins, stays or leaves.
#[derive(Clone, Debug, Hash)]
pub struct ShareGroupHeartbeatRequest {
    pub group: GroupId,
    /// The id that the member has generated.
    pub member: MemberId,
    /// The member's epoch; 0 joins, and -1 leaves.
    pub member_epoch: GroupEpoch,
    /// The member's `client.rack`. `None` if unchanged.
    pub rack: Option<RackId>,
    /// The topics that the member subscribes to. `None` if unchanged since the last heartbeat.
    pub subscribed_topics: Option<Vec<TopicName>>,
}

#[derive(Clone, Debug, Hash)]
pub struct ShareGroupHeartbeatResponse {
    pub error: ErrorCode,
    /// The member's epoch from now on.
    pub member_epoch: GroupEpoch,
    /// How often to send heartbeats.
    pub heartbeat_interval: Duration,
    /// The partitions to fetch from. `None` if unchanged.
    pub assignment: Option<Vec<TopicPartition>>,
}

impl ShareGroupHeartbeatResponse {
    /// A response with nothing but an error code.
    pub fn error(error: ErrorCode) -> ShareGroupHeartbeatResponse {
        ShareGroupHeartbeatResponse {
            error,
            member_epoch: GroupEpoch::ZERO,
            heartbeat_interval: Duration::ZERO,
            assignment: None,
        }
    }
}

impl Api for ShareGroupHeartbeatRequest {
    type Response = ShareGroupHeartbeatResponse;
    const KEY: i16 = 76;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        for topic in self.subscribed_topics.iter().flatten() {
            access.require(Operation::Describe, topic)?;
        }
        Ok(Serve::All)
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        ShareGroupHeartbeatResponse::error(error)
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Describes a share group.
#[derive(Clone, Debug, Hash)]
pub struct ShareGroupDescribeRequest {
    pub group: GroupId,
}

#[derive(Clone, Debug, Hash)]
pub struct ShareGroupDescribeResponse {
    /// The group; GROUP_ID_NOT_FOUND also for a group of another type.
    pub group: Result<Box<GroupDescription>, ErrorCode>,
}

impl Api for ShareGroupDescribeRequest {
    type Response = ShareGroupDescribeResponse;
    const KEY: i16 = 77;
    const VERSIONS: RangeInclusive<i16> = 1..=1;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Describe, &self.group)?;
        Serve::amended(|response: &mut Self::Response, access| GroupDescription::redact(&mut response.group, access))
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        ShareGroupDescribeResponse { group: Err(error) }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        response.group.as_ref().err().into_iter().copied().collect()
    }
}

/// Reads the start offsets and the lag of a share group.
#[derive(Clone, Debug, Hash)]
pub struct DescribeShareGroupOffsetsRequest {
    pub group: GroupId,
    /// `None` for all partitions that have state. Only that case needs the group's coordinator.
    pub partitions: Option<Vec<TopicPartition>>,
}

#[derive(Clone, Debug, Hash)]
pub struct DescribeShareGroupOffsetsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result for each partition, in the order of the request.
    pub partitions: Vec<SharePartitionOffset>,
}

/// A share group's progress in one partition.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct SharePartitionOffset {
    pub partition: TopicPartition,
    /// The error from looking up the partition's end offset. Share state that cannot be read is not an error, but
    /// counts as absent.
    pub error: ErrorCode,
    /// The start offset in the share coordinator, which may lag behind the one in the partition leader's memory.
    pub start_offset: Option<Offset>,
    /// The epoch of the last leader that has read the state.
    pub leader_epoch: LeaderEpoch,
    /// The number of records that are not finished yet (KIP-1226).
    pub lag: Option<i64>,
}

impl Api for DescribeShareGroupOffsetsRequest {
    type Response = DescribeShareGroupOffsetsResponse;
    const KEY: i16 = 90;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Describe, &self.group)?;
        let Some(partitions) = &mut self.partitions else {
            return Serve::amended(|response: &mut Self::Response, access| {
                response
                    .partitions
                    .retain(|result| access.has(Operation::Describe, &result.partition.topic));
            });
        };
        let denied = partitions.extract_if(.., |partition| {
            access.require(Operation::Describe, &partition.topic).is_err()
        });
        let refusals = denied.map(|partition| SharePartitionOffset {
            partition,
            error: ErrorCode::TopicAuthorizationFailed,
            start_offset: None,
            leader_epoch: LeaderEpoch(0),
            lag: None,
        });
        let refusals: Vec<_> = refusals.collect();
        Serve::amended(|response: &mut Self::Response, _| response.partitions.extend(refusals))
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = Vec::new();
        DescribeShareGroupOffsetsResponse { error, partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        let errors = response.partitions.iter().map(|result| result.error);
        errors.chain([response.error]).collect()
    }
}

/// Sets start offsets of an empty share group, which is created if need be.
#[derive(Clone, Debug, Hash)]
pub struct AlterShareGroupOffsetsRequest {
    pub group: GroupId,
    /// Each partition with its start offset. With -1, `share.auto.offset.reset` applies again.
    pub partitions: Vec<(TopicPartition, Offset)>,
}

#[derive(Clone, Debug, Hash)]
pub struct AlterShareGroupOffsetsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result for each partition, in the order of the request.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for AlterShareGroupOffsetsRequest {
    type Response = AlterShareGroupOffsetsResponse;
    const KEY: i16 = 91;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        let denied = self.partitions.extract_if(.., |(partition, _)| {
            access.require(Operation::Read, &partition.topic).is_err()
        });
        let refusals: Vec<_> = denied
            .map(|(partition, _)| (partition, ErrorCode::TopicAuthorizationFailed))
            .collect();
        Serve::amended(|response: &mut Self::Response, _| response.partitions.extend(refusals))
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let partitions = Vec::new();
        AlterShareGroupOffsetsResponse { error, partitions }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        let errors = response.partitions.iter().map(|result| result.1);
        errors.chain([response.error]).collect()
    }
}

/// Deletes the state that an empty share group has in topics.
#[derive(Clone, Debug, Hash)]
pub struct DeleteShareGroupOffsetsRequest {
    pub group: GroupId,
    pub topics: Vec<TopicName>,
}

#[derive(Clone, Debug, Hash)]
pub struct DeleteShareGroupOffsetsResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The result for each topic; UNKNOWN_TOPIC_OR_PARTITION also for one without state.
    pub topics: Vec<(TopicName, ErrorCode)>,
}

impl Api for DeleteShareGroupOffsetsRequest {
    type Response = DeleteShareGroupOffsetsResponse;
    const KEY: i16 = 92;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Delete, &self.group)?;
        let denied = self
            .topics
            .extract_if(.., |topic| access.require(Operation::Read, topic).is_err());
        let refusals: Vec<_> = denied
            .map(|topic| (topic, ErrorCode::TopicAuthorizationFailed))
            .collect();
        Serve::amended(|response: &mut Self::Response, _| {
            if response.error.is_ok() {
                response.topics.extend(refusals);
            }
        })
    }

    fn error_response(&self, error: ErrorCode) -> Self::Response {
        let topics = Vec::new();
        DeleteShareGroupOffsetsResponse { error, topics }
    }

    fn error_codes(response: &Self::Response) -> Vec<ErrorCode> {
        let errors = response.topics.iter().map(|result| result.1);
        errors.chain([response.error]).collect()
    }
}
