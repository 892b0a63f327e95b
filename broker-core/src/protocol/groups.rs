//! The requests and responses between consumers and group coordinators.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use bytes::Bytes;

use super::access::{Access, Authorized, Cluster, Serve, serve_each};
use super::declaration::{Api, Route};
use crate::protocol::ErrorCode;
use crate::types::acl::Operation;
use crate::types::{
    AssignorName, Endpoint, GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, NodeId, Offset, TopicName,
    TopicPartition, TransactionalId,
};

/// Finds the broker that coordinates a group, a transactional id or a share partition.
#[derive(Clone, Debug)]
pub struct FindCoordinatorRequest {
    /// The key: a group id, or the text of a transactional id or a share partition.
    pub group: GroupId,
    pub key_type: CoordinatorType,
}

/// The kind of key in a [`FindCoordinatorRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Hash)]
pub enum CoordinatorType {
    #[default]
    Group,
    Transaction,
    /// The state of share partitions. A key is `group:topic id:partition`.
    Share,
}

impl FindCoordinatorRequest {
    /// Asks for the coordinator of a group.
    pub fn of_group(group: GroupId) -> FindCoordinatorRequest {
        FindCoordinatorRequest {
            group,
            key_type: CoordinatorType::Group,
        }
    }

    /// Asks for the coordinator of a transactional id.
    pub fn of_transaction(id: TransactionalId) -> FindCoordinatorRequest {
        FindCoordinatorRequest {
            group: GroupId(id.0),
            key_type: CoordinatorType::Transaction,
        }
    }

    /// Asks for the coordinator of the state that a share group has in a partition.
    pub fn of_share_partition(group: &GroupId, partition: TopicPartition) -> FindCoordinatorRequest {
        FindCoordinatorRequest {
            group: GroupId(format!("{group}:{}:{}", partition.topic, partition.partition).into()),
            key_type: CoordinatorType::Share,
        }
    }

    /// The key, if it is a well-formed share partition.
    pub fn share_partition(&self) -> Option<(GroupId, TopicPartition)> {
        let (rest, index) = self.group.0.rsplit_once(':')?;
        let (group, topic) = rest.rsplit_once(':')?;
        let partition = TopicPartition::new(topic.parse().ok()?, index.parse().ok()?);
        (self.key_type == CoordinatorType::Share && !group.trim().is_empty()).then(|| (group.into(), partition))
    }

    /// The key, if it is a transactional id.
    pub fn transactional_id(&self) -> Option<TransactionalId> {
        (self.key_type == CoordinatorType::Transaction).then(|| TransactionalId(self.group.0.clone()))
    }
}

#[derive(Clone, Debug, Hash)]
pub struct FindCoordinatorResponse {
    /// Success, or COORDINATOR_NOT_AVAILABLE while the internal topic does not exist or its partition has no leader.
    pub error: ErrorCode,
    /// On success, the coordinator and its endpoint for the listener that received the request.
    pub coordinator: Option<(NodeId, Endpoint)>,
}

impl Api for FindCoordinatorRequest {
    type Response = FindCoordinatorResponse;
    const KEY: i16 = 10;
    const VERSIONS: RangeInclusive<i16> = 0..=6;
    const ROUTE: Route = Route::Broker;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        match self.key_type {
            CoordinatorType::Share => access.serve_if(Operation::ClusterAction, &Cluster),
            CoordinatorType::Group => access.serve_if(Operation::Describe, &self.group),
            CoordinatorType::Transaction => {
                access.serve_if(Operation::Describe, &TransactionalId(self.group.0.clone()))
            }
        }
    }

    fn error_response(&self, error: ErrorCode) -> FindCoordinatorResponse {
        FindCoordinatorResponse {
            error,
            coordinator: None,
        }
    }

    fn error_codes(response: &FindCoordinatorResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A member joins a group of the classic protocol.
#[derive(Clone, Debug, Hash)]
pub struct JoinGroupRequest {
    pub group: GroupId,
    /// The member is removed if it sends no heartbeat for this long.
    pub session_timeout: Duration,
    /// How long a rebalance waits for this member to join again.
    pub rebalance_timeout: Duration,
    /// The member id. `None` on the first attempt (KIP-394).
    pub member: Option<MemberId>,
    /// Set for a static member (KIP-345).
    pub instance: Option<GroupInstanceId>,
    /// The embedded protocol that the members use, such as `consumer`.
    pub protocol_type: String,
    /// The supported assignors in order of preference, each with its subscription
    /// ([`consumer_protocol`](crate::protocol::consumer_protocol)).
    pub protocols: Vec<(AssignorName, Bytes)>,
}

/// The response to a [`JoinGroupRequest`], sent when the join phase ends.
#[derive(Clone, Debug, Hash)]
pub struct JoinGroupResponse {
    /// With MEMBER_ID_REQUIRED, `member` has the id to join with.
    pub error: ErrorCode,
    /// The new generation.
    pub generation: GroupEpoch,
    /// The chosen assignor, which all members support.
    pub protocol: Option<AssignorName>,
    /// The member that computes the assignment.
    pub leader: Option<MemberId>,
    /// The id of the joining member.
    pub member: Option<MemberId>,
    /// For the leader: all members.
    pub members: Vec<JoinGroupMember>,
    /// For the leader: the group already has an assignment, so none needs computing (KIP-814).
    pub skip_assignment: bool,
}

impl JoinGroupResponse {
    /// An error response, with the member's id or the id that it should rejoin with.
    pub fn error(error: ErrorCode, member: Option<MemberId>) -> JoinGroupResponse {
        JoinGroupResponse {
            error,
            generation: GroupEpoch::NONE,
            protocol: None,
            leader: None,
            member,
            members: Vec::new(),
            skip_assignment: false,
        }
    }
}

impl Api for JoinGroupRequest {
    type Response = JoinGroupResponse;
    const KEY: i16 = 11;
    const VERSIONS: RangeInclusive<i16> = 0..=9;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Read, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> JoinGroupResponse {
        JoinGroupResponse::error(error, self.member.clone())
    }

    fn error_codes(response: &JoinGroupResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A member as the leader of a classic group sees it.
#[derive(Clone, Debug, Hash)]
pub struct JoinGroupMember {
    pub member: MemberId,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    /// The member's subscription.
    pub metadata: Bytes,
}

/// A member asks for its assignment.
#[derive(Clone, Debug, Hash)]
pub struct SyncGroupRequest {
    pub group: GroupId,
    /// The generation that the member joined.
    pub generation: GroupEpoch,
    pub member: MemberId,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    /// The protocol type and name from the JoinGroup response, if the member wants them validated (KIP-559).
    pub protocol: Option<Box<(String, AssignorName)>>,
    /// From the leader: the assignment of every member.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// The response to a [`SyncGroupRequest`], sent once the leader has provided the assignments.
#[derive(Clone, Debug, Hash)]
pub struct SyncGroupResponse {
    pub error: ErrorCode,
    pub assignment: Bytes,
}

impl SyncGroupResponse {
    pub(crate) fn assigned(assignment: Bytes) -> SyncGroupResponse {
        let error = ErrorCode::None;
        SyncGroupResponse { error, assignment }
    }

    pub fn error(error: ErrorCode) -> SyncGroupResponse {
        SyncGroupResponse {
            error,
            assignment: Bytes::new(),
        }
    }
}

impl Api for SyncGroupRequest {
    type Response = SyncGroupResponse;
    const KEY: i16 = 14;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Read, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> SyncGroupResponse {
        SyncGroupResponse::error(error)
    }

    fn error_codes(response: &SyncGroupResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Keeps the session of a classic group member alive.
#[derive(Clone, Debug, Hash)]
pub struct HeartbeatRequest {
    pub group: GroupId,
    /// The member's generation.
    pub generation: GroupEpoch,
    pub member: MemberId,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
}

#[derive(Clone, Debug, Hash)]
pub struct HeartbeatResponse {
    /// Success, REBALANCE_IN_PROGRESS if the member must rejoin, or the reason why it is not a valid member.
    pub error: ErrorCode,
}

impl Api for HeartbeatRequest {
    type Response = HeartbeatResponse;
    const KEY: i16 = 12;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Read, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> HeartbeatResponse {
        HeartbeatResponse { error }
    }

    fn error_codes(response: &HeartbeatResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// Removes a member from its group.
#[derive(Clone, Debug, Hash)]
pub struct LeaveGroupRequest {
    pub group: GroupId,
    /// `None` when an administrator removes a static member by its instance id.
    pub member: Option<MemberId>,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
}

#[derive(Clone, Debug, Hash)]
pub struct LeaveGroupResponse {
    pub error: ErrorCode,
}

impl Api for LeaveGroupRequest {
    type Response = LeaveGroupResponse;
    const KEY: i16 = 13;
    const VERSIONS: RangeInclusive<i16> = 0..=5;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.serve_if(Operation::Read, &self.group)
    }

    fn error_response(&self, error: ErrorCode) -> LeaveGroupResponse {
        LeaveGroupResponse { error }
    }

    fn error_codes(response: &LeaveGroupResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// The only request of the consumer protocol (KIP-848).
#[derive(Clone, Debug, Hash)]
pub struct ConsumerGroupHeartbeatRequest {
    pub group: GroupId,
    /// The member id, which the member generates itself.
    pub member: MemberId,
    /// The member's current epoch. 0 joins, -1 leaves, and -2 leaves temporarily as a static member.
    pub member_epoch: GroupEpoch,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    /// How long the member may take to revoke partitions. `None` if unchanged since the last heartbeat.
    pub rebalance_timeout: Option<Duration>,
    /// `None` if unchanged.
    pub subscribed_topics: Option<Vec<TopicName>>,
    /// A pattern of topics to subscribe to in addition ([`TopicPattern`](crate::topic_pattern::TopicPattern)). Empty
    /// removes the pattern, and `None` leaves it unchanged.
    pub subscribed_topic_regex: Option<String>,
    /// The preferred server-side assignor. `None` for the group's default, or if unchanged.
    pub server_assignor: Option<AssignorName>,
    /// The partitions that the member owns. `None` if unchanged.
    pub owned: Option<Vec<TopicPartition>>,
}

#[derive(Clone, Debug, Hash)]
pub struct ConsumerGroupHeartbeatResponse {
    pub error: ErrorCode,
    /// The member's current epoch.
    pub member_epoch: GroupEpoch,
    /// How often to send heartbeats.
    pub heartbeat_interval: Duration,
    /// The partitions that the member may own now. `None` if unchanged.
    pub assignment: Option<Vec<TopicPartition>>,
}

impl Api for ConsumerGroupHeartbeatRequest {
    type Response = ConsumerGroupHeartbeatResponse;
    const KEY: i16 = 68;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        for topic in self.subscribed_topics.iter().flatten() {
            access.require(Operation::Describe, topic)?;
        }
        Ok(Serve::All)
    }

    fn error_response(&self, error: ErrorCode) -> ConsumerGroupHeartbeatResponse {
        ConsumerGroupHeartbeatResponse {
            error,
            member_epoch: GroupEpoch::ZERO,
            heartbeat_interval: Duration::ZERO,
            assignment: None,
        }
    }

    fn error_codes(response: &ConsumerGroupHeartbeatResponse) -> Vec<ErrorCode> {
        [response.error].into()
    }
}

/// A committed offset, as a group stores it.
#[derive(PartialEq, Eq, Debug, Hash, serde::Serialize, serde::Deserialize)]
pub struct OffsetAndMetadata {
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record before `offset`, if known (KIP-320).
    pub leader_epoch: Option<LeaderEpoch>,
    /// Arbitrary text from the committer, at most `offset.metadata.max.bytes` long.
    pub metadata: String,
}

impl Clone for OffsetAndMetadata {
    /// Skips the call to `String::clone` for empty metadata, since each partition of each commit is cloned several
    /// times.
    #[inline]
    fn clone(&self) -> Self {
        let metadata = if self.metadata.is_empty() {
            String::new()
        } else {
            self.metadata.clone()
        };
        OffsetAndMetadata { metadata, ..*self }
    }
}

impl OffsetAndMetadata {
    /// An offset without leader epoch or metadata.
    pub fn at(offset: Offset) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset,
            leader_epoch: None,
            metadata: String::new(),
        }
    }
}

/// Commits offsets for a group.
#[derive(Clone, Debug, Hash)]
pub struct OffsetCommitRequest {
    pub group: GroupId,
    /// The generation or member epoch of the committer; [`GroupEpoch::NONE`] without a member.
    pub generation_id_or_member_epoch: GroupEpoch,
    /// `None` for a consumer that assigns its partitions manually.
    pub member: Option<MemberId>,
    /// Set for a static member.
    pub instance: Option<GroupInstanceId>,
    pub partitions: Vec<(TopicPartition, OffsetAndMetadata)>,
    /// The request's version is below 9, which members of the consumer protocol may not use.
    pub is_classic_only: bool,
}

#[derive(Clone, Debug, Hash)]
pub struct OffsetCommitResponse {
    /// The result for each partition of the request.
    pub partitions: Vec<(TopicPartition, ErrorCode)>,
}

impl Api for OffsetCommitRequest {
    type Response = OffsetCommitResponse;
    const KEY: i16 = 8;
    const VERSIONS: RangeInclusive<i16> = 2..=9;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Read, &self.group)?;
        serve_each!(self.partitions, |(partition, _)| {
            access.require(Operation::Read, &partition.topic)
        })
    }

    fn error_response(&self, error: ErrorCode) -> OffsetCommitResponse {
        let requested = self.partitions.iter();
        let partitions = requested.map(|(partition, _)| (*partition, error)).collect();
        OffsetCommitResponse { partitions }
    }

    fn error_codes(response: &OffsetCommitResponse) -> Vec<ErrorCode> {
        // Filter out successes, so that the frequent case of a commit without errors does not allocate.
        let codes = response.partitions.iter().map(|result| result.1);
        codes.filter(|code| !code.is_ok()).collect()
    }
}

/// Reads a group's committed offsets.
#[derive(Clone, Debug, Hash)]
pub struct OffsetFetchRequest {
    pub group: GroupId,
    /// Set only by members of the consumer protocol.
    pub member: Option<MemberId>,
    /// The member's epoch, or [`GroupEpoch::NONE`] without a `member`.
    pub member_epoch: GroupEpoch,
    /// `None` for all partitions that have an offset.
    pub partitions: Option<Vec<TopicPartition>>,
    /// Return UNSTABLE_OFFSET_COMMIT instead of an offset that an open transaction may still change (KIP-447).
    pub require_stable: bool,
}

#[derive(Clone, Debug)]
pub struct OffsetFetchResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// The committed offset of each partition, or `None` if it has none.
    pub partitions: Vec<(TopicPartition, Option<OffsetAndMetadata>)>,
    /// With `require_stable`: the partitions whose error is UNSTABLE_OFFSET_COMMIT. They are not in `partitions`.
    pub unstable: Vec<TopicPartition>,
    /// The partitions whose error is TOPIC_AUTHORIZATION_FAILED. They are not in `partitions` either.
    pub denied: Vec<TopicPartition>,
}

impl OffsetFetchResponse {
    /// A response without unstable partitions.
    pub fn of(error: ErrorCode, partitions: Vec<(TopicPartition, Option<OffsetAndMetadata>)>) -> OffsetFetchResponse {
        OffsetFetchResponse {
            error,
            partitions,
            unstable: Vec::new(),
            denied: Vec::new(),
        }
    }
}

impl Api for OffsetFetchRequest {
    type Response = OffsetFetchResponse;
    const KEY: i16 = 9;
    const VERSIONS: RangeInclusive<i16> = 1..=9;
    const ROUTE: Route = Route::GroupCoordinator;

    fn authorize(&mut self, access: &mut dyn Access) -> Authorized<Self::Response> {
        access.require(Operation::Describe, &self.group)?;
        let Some(partitions) = &mut self.partitions else {
            return Serve::amended(|response: &mut OffsetFetchResponse, access| {
                response
                    .partitions
                    .retain(|(partition, _)| access.has(Operation::Describe, &partition.topic));
                response
                    .unstable
                    .retain(|partition| access.has(Operation::Describe, &partition.topic));
            });
        };
        let denied = partitions.extract_if(.., |partition| {
            access.require(Operation::Describe, &partition.topic).is_err()
        });
        let denied = denied.collect();
        Serve::amended(|response: &mut OffsetFetchResponse, _| {
            if response.error.is_ok() {
                response.denied = denied;
            }
        })
    }

    fn error_response(&self, error: ErrorCode) -> OffsetFetchResponse {
        OffsetFetchResponse::of(error, Vec::new())
    }

    fn error_codes(response: &OffsetFetchResponse) -> Vec<ErrorCode> {
        let unstable = response.unstable.iter().map(|_| ErrorCode::UnstableOffsetCommit);
        let denied = response.denied.iter().map(|_| ErrorCode::TopicAuthorizationFailed);
        unstable.chain(denied).chain([response.error]).collect()
    }
}
