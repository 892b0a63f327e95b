//! What consumers and group coordinators say to each other.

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

/// Which broker coordinates this group or transactional id?
#[derive(Clone, Debug)]
pub struct FindCoordinatorRequest {
    /// The key: a group id, or the text of a transactional id or a share partition.
    pub group: GroupId,
    /// Which of these it is.
    pub key_type: CoordinatorType,
}

/// What a coordinator coordinates.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Hash)]
pub enum CoordinatorType {
    /// Groups.
    #[default]
    Group,
    /// Transactional ids.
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

/// The answer to a [`FindCoordinatorRequest`].
#[derive(Clone, Debug, Hash)]
pub struct FindCoordinatorResponse {
    /// Success, or COORDINATOR_NOT_AVAILABLE while the internal topic or its partition's leader is missing.
    pub error: ErrorCode,
    /// The coordinator, on success, and its endpoint of the listener that the request came over.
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
    /// The group.
    pub group: GroupId,
    /// A member that is silent for longer is dropped.
    pub session_timeout: Duration,
    /// How long a rebalance waits for this member to join again.
    pub rebalance_timeout: Duration,
    /// Its id; none on its first try (KIP-394).
    pub member: Option<MemberId>,
    /// Its instance id, if it is static (KIP-345).
    pub instance: Option<GroupInstanceId>,
    /// Names what the members agree on: `consumer`.
    pub protocol_type: String,
    /// The assignors that it supports, best first, each with its subscription
    /// ([`consumer_protocol`](crate::protocol::consumer_protocol)).
    pub protocols: Vec<(AssignorName, Bytes)>,
}

/// The answer to a [`JoinGroupRequest`], when the rebalance has gathered its members.
#[derive(Clone, Debug, Hash)]
pub struct JoinGroupResponse {
    /// Success, or why not; MEMBER_ID_REQUIRED brings the id to join with.
    pub error: ErrorCode,
    /// The new generation.
    pub generation: GroupEpoch,
    /// The assignor that all members support.
    pub protocol: Option<AssignorName>,
    /// The member that computes the assignment.
    pub leader: Option<MemberId>,
    /// The id of the asking member.
    pub member: Option<MemberId>,
    /// For the leader: all members.
    pub members: Vec<JoinGroupMember>,
    /// For the leader: the group has its assignment already (KIP-814).
    pub skip_assignment: bool,
}

impl JoinGroupResponse {
    /// A refusal, with the id that the member has or is to come back with.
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
    /// Its id.
    pub member: MemberId,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    /// Its subscription.
    pub metadata: Bytes,
}

/// A member asks for its assignment.
#[derive(Clone, Debug, Hash)]
pub struct SyncGroupRequest {
    /// The group.
    pub group: GroupId,
    /// The generation that it joined.
    pub generation: GroupEpoch,
    /// The member.
    pub member: MemberId,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    /// The protocol type and name that it was told, if it wants them checked (KIP-559).
    pub protocol: Option<Box<(String, AssignorName)>>,
    /// From the leader: the assignment of every member.
    pub assignments: Vec<(MemberId, Bytes)>,
}

/// The answer to a [`SyncGroupRequest`], once the leader has brought the assignments.
#[derive(Clone, Debug, Hash)]
pub struct SyncGroupResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// The member's assignment.
    pub assignment: Bytes,
}

impl SyncGroupResponse {
    /// Hands a member its assignment.
    pub(crate) fn assigned(assignment: Bytes) -> SyncGroupResponse {
        let error = ErrorCode::None;
        SyncGroupResponse { error, assignment }
    }

    /// A refusal.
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

/// A member is alive.
#[derive(Clone, Debug, Hash)]
pub struct HeartbeatRequest {
    /// The group.
    pub group: GroupId,
    /// The member's generation.
    pub generation: GroupEpoch,
    /// The member.
    pub member: MemberId,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
}

/// The answer to a [`HeartbeatRequest`].
#[derive(Clone, Debug, Hash)]
pub struct HeartbeatResponse {
    /// Success, or REBALANCE_IN_PROGRESS (join again), or why the member is none.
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

/// A member leaves.
#[derive(Clone, Debug, Hash)]
pub struct LeaveGroupRequest {
    /// The group.
    pub group: GroupId,
    /// The member; none when an administrator removes a static member by its instance id.
    pub member: Option<MemberId>,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
}

/// The answer to a [`LeaveGroupRequest`].
#[derive(Clone, Debug, Hash)]
pub struct LeaveGroupResponse {
    /// Success, or why not.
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

/// The one request of the consumer protocol (KIP-848).
#[derive(Clone, Debug, Hash)]
pub struct ConsumerGroupHeartbeatRequest {
    /// The group.
    pub group: GroupId,
    /// The id that the member drew for itself.
    pub member: MemberId,
    /// The epoch that the member has reached; 0 joins, -1 leaves, -2 leaves as a static member that comes back.
    pub member_epoch: GroupEpoch,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    /// How long it may take to release partitions; none if unchanged since the last heartbeat.
    pub rebalance_timeout: Option<Duration>,
    /// What it subscribes to; none if unchanged.
    pub subscribed_topics: Option<Vec<TopicName>>,
    /// The pattern of the topics that it subscribes to besides ([`TopicPattern`](crate::topic_pattern::TopicPattern)); empty for none
    /// any more, none if unchanged.
    pub subscribed_topic_regex: Option<String>,
    /// The server-side assignor that it wants; none for the group's default or if unchanged.
    pub server_assignor: Option<AssignorName>,
    /// The partitions that it owns; none if unchanged.
    pub owned: Option<Vec<TopicPartition>>,
}

/// The answer to a [`ConsumerGroupHeartbeatRequest`].
#[derive(Clone, Debug, Hash)]
pub struct ConsumerGroupHeartbeatResponse {
    /// Success, or why not.
    pub error: ErrorCode,
    /// The epoch that the member is at now.
    pub member_epoch: GroupEpoch,
    /// How often to send heartbeats.
    pub heartbeat_interval: Duration,
    /// What the member may own now; none if unchanged.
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

/// A position as a group stores it.
#[derive(PartialEq, Eq, Debug, Hash, serde::Serialize, serde::Deserialize)]
pub struct OffsetAndMetadata {
    /// The next offset to read.
    pub offset: Offset,
    /// The epoch of the last record before it, if known (KIP-320).
    pub leader_epoch: Option<LeaderEpoch>,
    /// A word of the committer's own, at most `offset.metadata.max.bytes` long.
    pub metadata: String,
}

impl Clone for OffsetAndMetadata {
    /// Each partition of each commit is cloned several times. Cloning a string is a call, even if it is empty.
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
    /// A position without epoch and word.
    pub fn at(offset: Offset) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset,
            leader_epoch: None,
            metadata: String::new(),
        }
    }
}

/// Store positions of a group.
#[derive(Clone, Debug, Hash)]
pub struct OffsetCommitRequest {
    /// The group.
    pub group: GroupId,
    /// The generation or member epoch of the committer; [`GroupEpoch::NONE`] without a member.
    pub generation_id_or_member_epoch: GroupEpoch,
    /// The member; none for a consumer that manages its partitions itself.
    pub member: Option<MemberId>,
    /// Its instance id, if it is static.
    pub instance: Option<GroupInstanceId>,
    /// The positions.
    pub partitions: Vec<(TopicPartition, OffsetAndMetadata)>,
    /// Its version is below 9, which a member of the consumer protocol may not use.
    pub is_classic_only: bool,
}

/// The answer to an [`OffsetCommitRequest`].
#[derive(Clone, Debug, Hash)]
pub struct OffsetCommitResponse {
    /// One answer per partition of the request.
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
        let asked = self.partitions.iter();
        let partitions = asked.map(|(partition, _)| (*partition, error)).collect();
        OffsetCommitResponse { partitions }
    }

    fn error_codes(response: &OffsetCommitResponse) -> Vec<ErrorCode> {
        // Commits are frequent, and one without an error needs no allocation.
        let codes = response.partitions.iter().map(|result| result.1);
        codes.filter(|code| !code.is_ok()).collect()
    }
}

/// The stored positions of a group.
#[derive(Clone, Debug, Hash)]
pub struct OffsetFetchRequest {
    /// The group.
    pub group: GroupId,
    /// The asking member of the consumer protocol, and its epoch; else none and [`GroupEpoch::NONE`].
    pub member: Option<MemberId>,
    /// The member's epoch.
    pub member_epoch: GroupEpoch,
    /// Which partitions; none for all that are stored.
    pub partitions: Option<Vec<TopicPartition>>,
    /// Refuse, rather than answer, while a transaction may still change a position (KIP-447).
    pub require_stable: bool,
}

/// The answer to an [`OffsetFetchRequest`].
#[derive(Clone, Debug)]
pub struct OffsetFetchResponse {
    /// An error for the request as a whole.
    pub error: ErrorCode,
    /// What is stored; a partition without a position has none.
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
