//! Share group events, emitted by group coordinators and share coordinators.

use alloc::vec::Vec;

use super::group::RemovalCause;
use crate::protocol::ShareState;
use crate::types::{GroupEpoch, GroupId, LeaderEpoch, MemberId, Offset, TopicName, TopicPartition};

/// A member of a share group joined, or its epoch, subscription or assignment changed. Emitted before the change is
/// committed.
#[derive(Clone, Debug, Hash)]
pub struct ShareMemberChanged {
    pub group: GroupId,
    pub member: MemberId,
    /// The member epoch.
    pub epoch: GroupEpoch,
    /// The subscribed topics.
    pub topics: Vec<TopicName>,
    pub assigned: Vec<TopicPartition>,
}

/// A member was removed from a share group.
#[derive(Clone, Debug, Hash)]
pub struct ShareMemberRemoved {
    pub group: GroupId,
    pub member: MemberId,
    /// Either the member left, or its session timed out.
    pub cause: RemovalCause,
}

/// A share coordinator wrote a record to `__share_group_state`. Emitted before the record is committed.
#[derive(Clone, Debug, Hash)]
pub struct ShareStateWritten {
    pub group: GroupId,
    /// The partition that the group consumes.
    pub partition: TopicPartition,
    /// The partition and offset of the record in `__share_group_state`.
    pub at: (TopicPartition, Offset),
    /// The leader epoch of that `__share_group_state` partition.
    pub coordinator_epoch: LeaderEpoch,
    /// How the record affects the stored state.
    pub kind: ShareRecordKind,
    /// The record's contents; the default for a tombstone.
    pub state: ShareState,
}

/// The kinds of records in `__share_group_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum ShareRecordKind {
    /// A snapshot with which a group coordinator has created or reset the state.
    Initialized,
    /// The whole state.
    Snapshot,
    /// The start offset and some batches. On overlap, the higher delivery count wins, then the higher state number.
    Update,
    /// A tombstone.
    Deleted,
}
