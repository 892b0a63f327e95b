//! Group events, emitted by group coordinators.

use alloc::vec::Vec;

use crate::protocol::ErrorCode;
use crate::types::{GroupEpoch, GroupId, GroupInstanceId, LeaderEpoch, MemberId, NodeId, Offset, TopicPartition};

/// The state of a group, under either protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, serde::Serialize, serde::Deserialize)]
pub enum GroupState {
    /// The group has no members, but may have committed offsets.
    Empty,
    /// Classic protocol: waiting for the members to rejoin.
    PreparingRebalance,
    /// Classic protocol: the members have joined, and wait for the leader's assignment.
    CompletingRebalance,
    /// Consumer protocol: the target assignment has not been computed for the group epoch yet.
    Assigning,
    /// Consumer protocol: the members are converging on the target assignment.
    Reconciling,
    /// Every member has its assignment.
    Stable,
    /// The group no longer exists.
    Dead,
}

impl GroupState {
    /// The state's name in Kafka's responses.
    pub fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Assigning => "Assigning",
            GroupState::Reconciling => "Reconciling",
            GroupState::Stable => "Stable",
            GroupState::Dead => "Dead",
        }
    }
}

/// Why a member was removed from its group.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum RemovalCause {
    /// The member left voluntarily.
    Left,
    /// The member sent no heartbeat within its session timeout.
    SessionTimeout,
    /// The member did not join, sync or release its partitions in time.
    RebalanceTimeout,
    /// Another process took over the member's instance id.
    Replaced,
}

/// A coordinator became the leader of an offsets topic partition, and started loading it.
#[derive(Clone, Debug, Hash)]
pub struct CoordinatorLoading {
    /// The partition of the offsets topic.
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
}

/// A coordinator finished loading an offsets topic partition, and now serves its groups.
#[derive(Clone, Debug, Hash)]
pub struct CoordinatorLoaded {
    pub partition: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    /// The offset up to which the log was loaded.
    pub end: Offset,
    /// A digest of the loaded groups and offsets. It must equal the [`Compacted`](crate::protocol::Compacted) digest of
    /// the committed log up to `end`.
    pub digest: u64,
}

/// A coordinator lost the leadership of an offsets topic partition, and dropped its state.
#[derive(Clone, Debug, Hash)]
pub struct CoordinatorUnloaded {
    pub partition: TopicPartition,
    /// The epoch in which the coordinator was the leader.
    pub leader_epoch: LeaderEpoch,
}

/// A group's state or epoch changed.
#[derive(Clone, Debug, Hash)]
pub struct GroupChanged {
    pub group: GroupId,
    pub state: GroupState,
    /// The generation or group epoch.
    pub epoch: GroupEpoch,
    /// The number of members.
    pub members: u32,
}

/// A member joined, or its epoch or assignment changed. Emitted when the coordinator decides the change. The member
/// learns of it only later, once the change is committed.
#[derive(Clone, Debug, Hash)]
pub struct MemberChanged {
    pub group: GroupId,
    pub member: MemberId,
    /// The instance id of a static member.
    pub instance: Option<GroupInstanceId>,
    /// The generation (classic protocol) or member epoch (consumer protocol).
    pub epoch: GroupEpoch,
    /// The partitions that the member may own in this epoch.
    pub assigned: Vec<TopicPartition>,
    /// The partitions that the member must release first (consumer protocol).
    pub revoking: Vec<TopicPartition>,
}

/// A member was removed from its group.
#[derive(Clone, Debug, Hash)]
pub struct MemberRemoved {
    pub group: GroupId,
    pub member: MemberId,
    pub cause: RemovalCause,
}

/// A coordinator accepted a heartbeat, which renews the member's session.
#[derive(Clone, Debug, Hash)]
pub struct HeartbeatTaken {
    pub group: GroupId,
    pub member: MemberId,
    /// The generation or member epoch in the request.
    pub epoch: GroupEpoch,
}

/// A coordinator rejected a heartbeat, so the sender must rejoin.
#[derive(Clone, Debug, Hash)]
pub struct HeartbeatRefused {
    pub group: GroupId,
    pub member: MemberId,
    /// The generation or member epoch in the request.
    pub epoch: GroupEpoch,
    /// The partitions that the sender reported owning, if it reported any (consumer protocol).
    pub owned: Option<Vec<TopicPartition>>,
    pub error: ErrorCode,
}

/// A coordinator accepted an offset commit and wrote it to its log.
#[derive(Clone, Debug, Hash)]
pub struct OffsetCommitted {
    pub group: GroupId,
    /// `None` if the committer is not a member.
    pub member: Option<MemberId>,
    /// The committer's generation or member epoch.
    pub epoch: GroupEpoch,
    pub partition: TopicPartition,
    pub offset: Offset,
    /// The partition and offset of the commit record in the offsets topic.
    pub at: (TopicPartition, Offset),
}

/// A coordinator rejected an OffsetCommit or TxnOffsetCommit, because the sender may not commit for the group now.
#[derive(Clone, Debug, Hash)]
pub struct CommitRefused {
    pub group: GroupId,
    /// `None` if the sender is not a member.
    pub member: Option<MemberId>,
    /// The sender's generation or member epoch.
    pub epoch: GroupEpoch,
    pub error: ErrorCode,
}

/// A coordinator responded to an OffsetFetch that requires stable offsets.
#[derive(Clone, Debug)]
pub struct OffsetsFetched {
    pub group: GroupId,
    pub client: NodeId,
    /// The committed offsets of the requested partitions, except those that got UNSTABLE_OFFSET_COMMIT.
    pub partitions: Vec<(TopicPartition, Option<Offset>)>,
    /// The coordinator's log end offset at the time of the lookup. The response waits until the log is replicated that
    /// far.
    pub read_at: Offset,
}

hash_fields!(OffsetsFetched {
    group,
    client,
    partitions
});

/// A committed offset was deleted.
#[derive(Clone, Debug, Hash)]
pub struct OffsetDeleted {
    pub group: GroupId,
    pub partition: TopicPartition,
    /// True if an administrator deleted the offset, false if its topic was deleted.
    pub is_requested: bool,
}

/// A committed offset expired.
#[derive(Clone, Debug, Hash)]
pub struct OffsetExpired {
    pub group: GroupId,
    pub partition: TopicPartition,
}
