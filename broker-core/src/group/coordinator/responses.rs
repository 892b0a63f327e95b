//! Error-only responses, and which responses wait for replication.

use alloc::vec::Vec;

use crate::protocol::{
    ConsumerGroupHeartbeatResponse, DeleteGroupsResponse, DeleteShareGroupOffsetsResponse, ErrorCode,
    HeartbeatResponse, JoinGroupResponse, LeaveGroupResponse, OffsetDeleteResponse, OffsetFetchResponse, Request,
    Response, ShareGroupHeartbeatResponse, SyncGroupResponse,
};
use crate::types::{GroupEpoch, GroupId, MemberId, TopicPartition};

/// The group that a request is about, if any.
pub(super) fn group_of(request: &Request) -> Option<&GroupId> {
    match request {
        Request::JoinGroup(body) => Some(&body.group),
        Request::SyncGroup(body) => Some(&body.group),
        Request::Heartbeat(body) => Some(&body.group),
        Request::LeaveGroup(body) => Some(&body.group),
        Request::ConsumerGroupHeartbeat(body) => Some(&body.group),
        Request::OffsetCommit(body) => Some(&body.group),
        Request::OffsetFetch(body) => Some(&body.group),
        Request::DescribeGroups(body) => Some(&body.group),
        Request::DeleteGroups(body) => Some(&body.group),
        Request::OffsetDelete(body) => Some(&body.group),
        Request::ShareGroupHeartbeat(body) => Some(&body.group),
        Request::ShareGroupDescribe(body) => Some(&body.group),
        Request::DescribeShareGroupOffsets(body) => Some(&body.group),
        Request::AlterShareGroupOffsets(body) => Some(&body.group),
        Request::DeleteShareGroupOffsets(body) => Some(&body.group),
        _ => None,
    }
}

/// The sender of a join, sync or heartbeat, if it has a member id.
pub(super) fn member_of(request: &Request) -> Option<&MemberId> {
    match request {
        Request::JoinGroup(body) => body.member.as_ref(),
        Request::SyncGroup(body) => Some(&body.member),
        Request::Heartbeat(body) => Some(&body.member),
        Request::ConsumerGroupHeartbeat(body) => Some(&body.member),
        _ => None,
    }
}

/// Whether a response that wrote no records is sent at once, without waiting for earlier records to be committed. Kafka
/// does so for errors, and for all JoinGroup responses.
pub(super) fn is_immediate(response: &Response) -> bool {
    match response {
        Response::JoinGroup(_) => true,
        Response::SyncGroup(body) => !body.error.is_ok(),
        Response::Heartbeat(body) => !matches!(body.error, ErrorCode::None | ErrorCode::RebalanceInProgress),
        Response::ConsumerGroupHeartbeat(body) => !body.error.is_ok(),
        _ => false,
    }
}

/// Replaces a response that can no longer be sent with an error response of the same API.
pub(super) fn failed(response: Response, error: ErrorCode) -> Response {
    match response {
        Response::JoinGroup(body) => JoinGroupResponse::error(error, body.member).into(),
        Response::SyncGroup(_) => SyncGroupResponse::error(error).into(),
        Response::Heartbeat(_) => HeartbeatResponse { error }.into(),
        Response::LeaveGroup(_) => LeaveGroupResponse { error }.into(),
        Response::ConsumerGroupHeartbeat(body) => ConsumerGroupHeartbeatResponse {
            error,
            member_epoch: GroupEpoch::ZERO,
            assignment: None,
            ..body
        }
        .into(),
        Response::OffsetCommit(mut body) => {
            for (_, result) in &mut body.partitions {
                *result = error;
            }
            body.into()
        }
        Response::TxnOffsetCommit(mut body) => {
            fail_known(&mut body.partitions, error);
            body.into()
        }
        Response::OffsetFetch(_) => OffsetFetchResponse::of(error, Vec::new()).into(),
        Response::DeleteGroups(_) => DeleteGroupsResponse { error }.into(),
        Response::OffsetDelete(_) => OffsetDeleteResponse {
            error,
            partitions: Vec::new(),
        }
        .into(),
        Response::ShareGroupHeartbeat(_) => ShareGroupHeartbeatResponse::error(error).into(),
        Response::DeleteShareGroupOffsets(_) => DeleteShareGroupOffsetsResponse {
            error,
            topics: Vec::new(),
        }
        .into(),
        other => unreachable!("{:?} is no answer of a group's coordinator", other.api_key()),
    }
}

/// Sets `error` on the partitions of a TxnOffsetCommit, except unknown ones, which Kafka rejects before they reach the
/// coordinator.
pub(super) fn fail_known(partitions: &mut [(TopicPartition, ErrorCode)], error: ErrorCode) {
    for (_, result) in partitions {
        if *result != ErrorCode::UnknownTopicOrPartition {
            *result = error;
        }
    }
}
